#include "client/session/client_runs.h"

#include <algorithm>
#include <deque>
#include <map>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "client/session/machine/session_machine.h"
#include "client/session/owed_results.h"
#include "client/session/session_setup.h"
#include "common/base/lifetime.h"
#include "common/base/mutex.h"
#include "common/base/status_macros.h"
#include "common/wire/check_in.h"
#include "common/wire/failure.h"
#include "common/wire/protocol.h"

namespace parley {
namespace {

// A site that serves a queue stays, so its rows may be corrected meanwhile.
bool IsWorthRetrying(const absl::Status& status) {
  return MayBeTemporary(status) || CauseOf(status).code() == v1::Cause::NO_ROWS;
}

// One file for all runs, as with --save-model, would not show which is there.
SessionDriverOptions WithOwedResults(SessionDriverOptions options) {
  if (options.saves_final_model && options.save_model.empty() &&
      !options.state_folder.empty() && !options.once) {
    options.owed_results = std::make_shared<OwedResults>(options.state_folder);
  }
  return options;
}

}  // namespace

// All but Start, Stop, Leave and the destructor runs on the sequence.
class ClientRuns::Impl {
 public:
  Impl(SessionDriverOptions options, ClientRunsSeams seams,
       TrainerFactory factory)
      : options_(WithOwedResults(std::move(options))),
        seams_(std::move(seams)),
        factory_(std::move(factory)),
        sequence_(seams_.control) {}

  ~Impl() {
    lifetime_.AwaitEnd([this] { Stop("the client is shutting down"); });
    MutexLock lock(mu_);
    while (disposals_ > 0) disposed_.Wait(mu_);
  }

  // The first session, whose options are everybody's.
  absl::Status Open() {
    const uint64_t id = ++last_part_;
    SessionDriverOptions options = options_;
    options.except_runs.assign(declined_.begin(), declined_.end());
    for (const std::string& run : declined_) {
      if (temporary_.contains(run)) options.retry_runs.push_back(run);
    }
    for (const auto& [other, part] : parts_) {
      options.except_runs.push_back(part.run);
    }
    // Of the session's sequence: its run, for the log.
    const auto run = std::make_shared<std::string>();
    // A device has only one session, so that it can be without a connection.
    const bool may_check_in = IsDevice(MachineOptions(options, false).hello);
    options.on_joined = [this, id, run, may_check_in](const v1::Registered& r) {
      const std::string& name = r.config().name();
      const bool more = r.more_runs() && !options_.once;
      const absl::Duration longest = absl::Seconds(
          may_check_in ? r.config().cohort().check_in_seconds() : 0);
      if (more) *run = name;
      sequence_.Post([this, id, name, more, longest] {
        OnJoined(id, name, more, longest);
      });
    };
    options.pace = pace_;
    options.on_away = [this](const CheckInPace& pace) {
      if (options_.on_away) options_.on_away(pace);
      sequence_.Post([this, pace] { pace_ = pace; });
    };
    options.log = [this, run](LogLevel level, absl::string_view text) {
      Say(level,
          run->empty() ? std::string(text) : absl::StrCat(*run, ": ", text));
    };
    Part part;
    part.transport = seams_.make_transport();
    if (seams_.make_peer) part.peer = seams_.make_peer();
    PARLEY_ASSIGN_OR_RETURN(
        part.session,
        SessionDriver::Create(std::move(options),
                              {part.transport.get(), seams_.clock,
                               seams_.control, seams_.work, part.peer.get()},
                              factory_));
    waiting_ = id;
    parts_[id] = std::move(part);
    return absl::OkStatus();
  }

  void Start(Done done) {
    lifetime_.Start();
    sequence_.Post([this, done = std::move(done)]() mutable {
      done_ = std::move(done);
      StartWaiting();
    });
  }

  void Stop(std::string reason) {
    sequence_.Post([this, reason = std::move(reason)] { StopAll(reason); });
  }

  void Leave(std::string reason) {
    sequence_.Post([this, reason = std::move(reason)] {
      stopping_ = true;
      for (auto& [id, part] : parts_) part.session->Leave(reason);
    });
  }

 private:
  // One session. The members go in the reverse order.
  struct Part {
    std::unique_ptr<CoordinatorTransport> transport;
    std::unique_ptr<PeerHost> peer = {};  // may be null
    std::unique_ptr<SessionDriver> session;
    std::string run = {};    // empty before it has joined
    bool more_runs = false;  // the coordinator may have others
  };

  void StartWaiting() {
    parts_[waiting_].session->Start([this, id = waiting_](absl::Status status) {
      sequence_.Post([this, id, status] { OnDone(id, status); });
    });
  }

  // Waits for a further run, unless a session does or there may be none.
  void OpenNext() {
    if (waiting_ != 0 || stopping_ || !replaced_.empty() ||
        parts_.size() >= kMaxRuns)
      return;
    PARLEY_CHECK(Open().ok());  // as the first one was
    StartWaiting();
    TellWaiting();
  }

  // `longest` is as in CheckInPace, and zero unless the client is a device.
  void OnJoined(uint64_t id, const std::string& run, bool more_runs,
                absl::Duration longest) {
    const auto part = parts_.find(id);
    if (part == parts_.end()) return;
    std::erase(declined_, run);  // it was taken up again
    part->second.run = run;
    part->second.more_runs = more_runs;
    if (longest > absl::ZeroDuration()) {
      if (pace_.longest == absl::ZeroDuration())
        pace_.longest = std::max(longest, absl::Seconds(1));
      return;
    }
    if (waiting_ != id || !more_runs) return;
    pace_ = {};
    waiting_ = 0;
    OpenNext();
  }

  void OnDone(uint64_t id, const absl::Status& status) {
    const auto it = parts_.find(id);
    Part part = std::move(it->second);
    parts_.erase(it);
    if (replaced_.erase(id) > 0) {
      OpenNext();
    } else if (part.more_runs) {
      if (waiting_ == id) waiting_ = 0;
      if (!status.ok()) Decline(part.run, status);
      // The waiting session still excludes the run, so it has to be replaced.
      if (IsWorthRetrying(status) && waiting_ != 0 && !stopping_) {
        replaced_.insert(waiting_);
        parts_[std::exchange(waiting_, 0)].session->Stop("reconnecting");
      }
      OpenNext();
    } else if (!stopping_) {  // else the others take leave, each in its time
      end_ = status;
      StopAll("the client is shutting down");
    }
    TellWaiting();
    Dispose(std::move(part));
    if (!parts_.empty() || !done_) return;
    Done done = std::exchange(done_, nullptr);
    lifetime_.End();
    std::move(done)(end_);
  }

  void TellWaiting() {
    const auto waiting = parts_.find(waiting_);
    if (waiting == parts_.end()) return;
    std::vector<std::string> runs;
    for (const auto& [id, part] : parts_) {
      if (!part.run.empty() && id != waiting_) runs.push_back(part.run);
    }
    waiting->second.session->SetInRuns(std::move(runs));
  }

  void Decline(const std::string& run, const absl::Status& why) {
    Say(LogLevel::kWarning,
        absl::StrCat(run,
                     ": no longer taking part in this run: ", why.message()));
    declined_.push_back(run);
    temporary_.erase(run);
    if (IsWorthRetrying(why)) temporary_.insert(run);
    if (declined_.size() <= kMaxExceptRuns - kMaxRuns) return;
    temporary_.erase(declined_.front());
    declined_.pop_front();
  }

  // From any sequence.
  void Say(LogLevel level, const std::string& text) {
    if (options_.log) {
      options_.log(level, text);
    } else {
      Log(level, text);
    }
  }

  void StopAll(const std::string& reason) {
    stopping_ = true;
    for (auto& [id, part] : parts_) part.session->Stop(reason);
  }

  // Elsewhere: it waits for the session's own last closures.
  void Dispose(Part part) {
    {
      MutexLock lock(mu_);
      ++disposals_;
    }
    seams_.work->Post([this, part = std::move(part)]() mutable {
      part.session.reset();
      part.peer.reset();
      part.transport.reset();
      MutexLock lock(mu_);
      --disposals_;
      disposed_.SignalAll();
    });
  }

  // Constant after construction.
  const SessionDriverOptions options_;
  const ClientRunsSeams seams_;
  const TrainerFactory factory_;

  // Of the sequence.
  Done done_;
  absl::Status end_;
  bool stopping_ = false;
  uint64_t last_part_ = 0;
  uint64_t waiting_ = 0;  // for its run; 0: none
  CheckInPace pace_ = options_.pace;
  std::map<uint64_t, Part> parts_;
  std::deque<std::string> declined_;  // runs
  std::set<std::string> temporary_;   // of these, the ones to try again
  std::set<uint64_t> replaced_;       // waiting sessions that were stopped

  Lifetime lifetime_;
  Mutex mu_;
  CondVar disposed_;
  int disposals_ GUARDED_BY(mu_) = 0;

  Sequence sequence_;  // last: goes first
};

absl::StatusOr<std::unique_ptr<ClientRuns>> ClientRuns::Create(
    SessionDriverOptions options, ClientRunsSeams seams,
    TrainerFactory trainer_factory) {
  auto impl = std::make_unique<Impl>(std::move(options), std::move(seams),
                                     std::move(trainer_factory));
  PARLEY_RETURN_IF_ERROR(impl->Open());
  return std::unique_ptr<ClientRuns>(new ClientRuns(std::move(impl)));
}

ClientRuns::ClientRuns(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}
ClientRuns::~ClientRuns() = default;

void ClientRuns::Start(Done done) { impl_->Start(std::move(done)); }
void ClientRuns::Stop(std::string reason) { impl_->Stop(std::move(reason)); }
void ClientRuns::Leave(std::string reason) { impl_->Leave(std::move(reason)); }

}  // namespace parley

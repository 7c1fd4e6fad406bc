#include "server/host/surveyed_run.h"

#include <algorithm>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/config/client_features.h"
#include "common/config/load.h"
#include "common/config/wanted_clients.h"
#include "common/wire/protocol.h"
#include "server/round/farewell.h"
#include "server/run/run_files.h"
#include "server/store/resumed_run.h"
#include "server/store/run_store.h"

namespace parley {
namespace {

// So many answers of clients that are away are kept; each takes up to 1 MiB.
constexpr size_t kMostAway = 20;
constexpr absl::Duration kRoomEvery = absl::Seconds(1);

v1::Goodbye FarewellFor(const absl::Status& why) {
  v1::Goodbye goodbye;
  goodbye.set_reason(std::string(why.message()));
  return goodbye;
}

bool AnswersSurveys(const v1::Register& client) {
  const auto& features = client.features();
  return std::find(features.begin(), features.end(), kSurveyFeature) !=
         features.end();
}

// Why this client cannot take part.
absl::Status CheckAsked(const v1::Register& client,
                        const v1::RunConfig& config) {
  if (client.wants_part()) {
    return absl::FailedPreconditionError(
        "the run has no data.train to take a part of: give the client data of "
        "its own with --data");
  }
  if (!AnswersSurveys(client) && !ComparesColumns(config)) {
    return absl::FailedPreconditionError(
        "this run asks its clients about their data before it begins, which "
        "this one cannot answer: use a parley-client of release 0.2 or later");
  }
  return CheckFeatures(RequiredFeatures(config), client);
}

}  // namespace

absl::StatusOr<std::unique_ptr<SurveyedRun>> SurveyedRun::Create(
    SurveyedRunOptions options) {
  PARLEY_ASSIGN_OR_RETURN(std::unique_ptr<FolderLock> lock,
                          FolderLock::Take(options.folder));
  if (!options.resume && HasBegun(options.folder)) {
    return absl::AlreadyExistsError(
        absl::StrCat(options.folder,
                     " has a run already: go on with it by --resume, or name "
                     "another folder"));
  }
  // --resume begins anew by it, where this one ends before the run is made.
  PARLEY_RETURN_IF_ERROR(ReplaceFile(
      absl::StrCat(options.folder, "/", kRunFile), PrintRun(options.config)));
  return std::unique_ptr<SurveyedRun>(
      new SurveyedRun(std::move(options), std::move(lock)));
}

SurveyedRun::SurveyedRun(SurveyedRunOptions options,
                         std::unique_ptr<FolderLock> lock)
    : options_(std::move(options)),
      clients_(std::max(SurveyedClients(options_.config), 1)),
      wanted_(WantedText(options_.config.cohort())),
      patience_(absl::Seconds(options_.config.limits().has_unfit_seconds()
                                  ? options_.config.limits().unfit_seconds()
                                  : 86400)),
      started_(options_.clock->Now()),
      lock_(std::move(lock)),
      lobby_(static_cast<size_t>(options_.config.limits().clients())),
      misfits_(patience_, wanted_),
      sequence_(std::make_unique<Sequence>(options_.control)),
      setup_(sequence_.get(), options_.control, options_.setup),
      timer_(options_.clock, sequence_.get()),
      room_timer_(options_.clock, sequence_.get()) {
  status_.set_run(options_.config.name());
  status_.set_state(v1::WAITING);
  status_.set_rounds(options_.config.stop().rounds());
  status_.set_folder(options_.folder);
  *status_.mutable_tags() = options_.config.tags();
  status_.set_submitted_by(options_.submitted_by);
}

SurveyedRun::~SurveyedRun() {
  closing_ = true;
  setup_.Close();
  timer_.Close();
  room_timer_.Close();
  sequence_->AwaitIdle();
}

void SurveyedRun::OnSequence(Closure f) {
  sequence_->Post([this, f = std::move(f)]() mutable {
    if (!closing_) std::move(f)();
  });
}

void SurveyedRun::WithRun(ForRun f) {
  if (run_ != nullptr) return f(run_.get());
  if (making_) waiting_.push_back(std::move(f));
}

void SurveyedRun::Start() {
  OnSequence([this] { Look({}); });
}

void SurveyedRun::Stop(const std::string& reason) {
  OnSequence([this, reason] {
    if (asks()) return End(v1::STOPPED, reason, /*resumes=*/false);
    WithRun([reason](RunDriver* run) { run->Stop(reason); });
  });
}

void SurveyedRun::Suspend(const std::string& reason) {
  OnSequence([this, reason] {
    if (asks()) return End(v1::STOPPED, reason, /*resumes=*/true);
    WithRun([reason](RunDriver* run) { run->Suspend(reason); });
  });
}

void SurveyedRun::NoteMisfit(const std::string& client,
                             const std::string& reason) {
  OnSequence([this, client, reason] {
    if (!asks()) {
      return WithRun([client, reason](RunDriver* run) {
        run->NoteMisfit(client, reason);
      });
    }
    misfits_.Add(client, reason, /*asked=*/false);
    Look({});
  });
}

// ------------------------------------------------------------------- watchers

uint64_t SurveyedRun::Watch(StatusCallback on_change) {
  OnSequence([this, on_change = std::move(on_change)]() mutable {
    if (run_ != nullptr) {
      run_->Watch(std::move(on_change));
      return;
    }
    on_change(status_);
    watchers_.push_back(std::move(on_change));
  });
  return ++last_watch_;
}

void SurveyedRun::HurryChange() {
  OnSequence([this] {
    if (run_ != nullptr) run_->HurryChange();
  });
}

void SurveyedRun::Tell(const std::string& detail, bool no_client_fits) {
  if (detail == status_.detail()) return;
  status_.set_detail(detail);
  status_.set_no_client_fits(no_client_fits);
  status_.set_clients(static_cast<int32_t>(lobby_.guests().size()));
  status_.set_seconds(absl::ToDoubleSeconds(options_.clock->Now() - started_));
  const LogLevel level = no_client_fits ? LogLevel::kWarning : LogLevel::kInfo;
  options_.say ? options_.say(level, detail) : Log(level, detail);
  for (StatusCallback& watcher : watchers_) watcher(status_);
}

// ------------------------------------------------------------------- sessions

SessionId SurveyedRun::OpenSession(PeerIdentity peer,
                                   std::shared_ptr<SessionSink> sink) {
  const SessionId id = ++last_session_;
  OnSequence([this, id, peer = std::move(peer), sink = std::move(sink)] {
    if (over_) return sink->Close(absl::UnavailableError("the run is over"));
    if (!asks()) {
      return WithRun([this, id, peer, sink](RunDriver* run) {
        sessions_[id] = run->OpenSession(peer, sink);
      });
    }
    Answers out;
    lobby_.Open(id, peer, sink, options_.clock->Now(), &out);
    Look(std::move(out));
  });
  return id;
}

void SurveyedRun::Receive(SessionId session, v1::ClientMessage message) {
  OnSequence([this, session, message = std::move(message)]() mutable {
    if (asks()) return Hear(session, std::move(message));
    WithRun(
        [this, session, message = std::move(message)](RunDriver* run) mutable {
          const auto known = sessions_.find(session);
          if (known == sessions_.end() || message.has_surveyed()) return;
          run->Receive(known->second, std::move(message));
        });
  });
}

void SurveyedRun::CloseSession(SessionId session, const absl::Status& why) {
  OnSequence([this, session, why] {
    if (asks()) {
      lobby_.Close(session);
      return Look({});
    }
    WithRun([this, session, why](RunDriver* run) {
      const auto known = sessions_.find(session);
      if (known == sessions_.end()) return;
      run->CloseSession(known->second, why);
      sessions_.erase(known);
    });
  });
}

void SurveyedRun::OpenDownload(const v1::DownloadRequest& request,
                               DownloadReady ready, BreakOff break_off) {
  OnSequence([this, request, ready = std::move(ready),
              break_off = std::move(break_off)]() mutable {
    if (run_ == nullptr) {
      return std::move(ready)(absl::NotFoundError("the run has not begun"));
    }
    run_->OpenDownload(request, std::move(ready), std::move(break_off));
  });
}

void SurveyedRun::OpenUpload(const v1::TransferHeader& header,
                             UploadReady ready, BreakOff break_off) {
  OnSequence([this, header, ready = std::move(ready),
              break_off = std::move(break_off)]() mutable {
    if (run_ == nullptr) {
      return std::move(ready)(absl::NotFoundError("the run has not begun"));
    }
    run_->OpenUpload(header, std::move(ready), std::move(break_off));
  });
}

// ------------------------------------------------------------------ the survey

void SurveyedRun::Hear(SessionId session, v1::ClientMessage message) {
  Answers out;
  const absl::Time now = options_.clock->Now();
  if (message.has_surveyed() && lobby_.Find(session) != nullptr) {
    v1::Surveyed surveyed = std::move(*message.mutable_surveyed());
    const bool ours = message.run() == options_.config.name();
    message.clear_surveyed();
    lobby_.Hear(session, std::move(message), now, &out);  // has its bounds
    if (ours) Take(session, std::move(surveyed), &out);
  } else if (lobby_.Hear(session, std::move(message), now, &out) != nullptr) {
    Ask(session, &out);
  }
  Look(std::move(out));
}

void SurveyedRun::Ask(SessionId session, Answers* out) {
  const Guest& guest = *lobby_.Find(session);
  const v1::Register& client = guest.hello.register_();
  absl::Status why =
      CheckWanted(options_.config.cohort(), client.name(), client.labels());
  const bool asked = why.ok();
  if (asked) why = CheckAsked(client, options_.config);
  if (!why.ok()) {
    misfits_.Add(client.name(), why.message(), asked);
    return lobby_.SendAway(session, FarewellFor(why), why, out);
  }
  const auto told = told_.find(client.name());
  if (told != told_.end() && told->second.incarnation == client.incarnation()) {
    return;
  }
  if (!AnswersSurveys(client)) {  // it has no names to compare
    told_[client.name()] = {client.incarnation(), {}};
    return;
  }
  v1::ServerMessage message;
  message.set_run(options_.config.name());
  v1::RunConfig& config = *message.mutable_survey()->mutable_config();
  config = options_.config;
  if (config.has_gossip()) config.clear_cohort();  // as in MakeWelcome
  out->Send(guest.sink, std::move(message));
}

void SurveyedRun::Take(SessionId session, v1::Surveyed surveyed, Answers* out) {
  const Guest* const guest = lobby_.Find(session);
  if (guest == nullptr) return;
  const v1::Register& client = guest->hello.register_();
  if (surveyed.has_summary()) {
    misfits_.Clear();
    if (told_.size() > 2 * lobby_.guests().size() + kMostAway) ForgetAbsent();
    told_[client.name()] = {client.incarnation(),
                            std::move(*surveyed.mutable_summary())};
    return;
  }
  const absl::Status why =
      absl::FailedPreconditionError(Printable(surveyed.failure()));
  misfits_.Add(client.name(), why.message());
  lobby_.SendAway(session, FarewellFor(why), why, out);
}

void SurveyedRun::ForgetAbsent() {
  std::set<std::string> there;
  for (const SessionId session : lobby_.guests()) {
    there.insert(lobby_.Find(session)->hello.register_().name());
  }
  std::erase_if(told_,
                [&](const auto& told) { return !there.contains(told.first); });
}

std::vector<ClientSummary> SurveyedRun::Summaries() const {
  std::vector<ClientSummary> summaries;
  for (const SessionId session : lobby_.guests()) {
    const v1::Register& client = lobby_.Find(session)->hello.register_();
    const auto told = told_.find(client.name());
    if (told == told_.end() ||
        told->second.incarnation != client.incarnation()) {
      continue;
    }
    summaries.push_back({client.name(), told->second.summary});
  }
  return summaries;
}

void SurveyedRun::Look(Answers out) {
  if (!asks()) return;
  const absl::Time now = options_.clock->Now();
  lobby_.Tick(now, &out);
  const std::vector<SessionId> guests = lobby_.guests();
  misfits_.Look(guests.size(), now);
  std::vector<ClientSummary> summaries = Summaries();
  const int missing = clients_ - static_cast<int>(summaries.size());
  at_odds_.clear();
  // Clients without column names do not wait for a comparison of names.
  const bool unnamed = ComparesColumns(options_.config) &&
                       std::any_of(summaries.begin(), summaries.end(),
                                   [](const ClientSummary& client) {
                                     return client.summary.column().empty();
                                   });
  if (missing <= 0 || unnamed) {
    Apply(std::move(summaries));
    if (making_) return std::move(out).Deliver();
  }
  if (at_odds_.empty()) {
    at_odds_since_ = absl::InfiniteFuture();
  } else {
    at_odds_since_ = std::min(at_odds_since_, now);
  }
  const absl::Time gives_up =
      std::min(misfits_.gives_up_at(), at_odds_since_ + patience_);
  if (misfits_.nobody_fits() || !at_odds_.empty()) {
    Tell(misfits_.nobody_fits() ? misfits_.Text() : at_odds_, true);
  } else {
    Tell(absl::StrCat("asks the clients about their data: waiting for ",
                      missing, " of ", clients_,
                      wanted_.empty() ? "" : " clients", wanted_),
         false);
  }
  if (lobby_.TakeNotice(now)) {
    for (const SessionId guest : guests) {
      lobby_.Tell(guest, status_.detail(), &out);
    }
  }
  std::move(out).Deliver();
  if (now >= gives_up) {
    return End(v1::FAILED, status_.detail(), /*resumes=*/false);
  }
  timer_.Set(std::min(lobby_.NextTimer(), gives_up), [this] { Look({}); });
}

void SurveyedRun::Apply(std::vector<ClientSummary> summaries) {
  complete_ = options_.config;
  const absl::StatusOr<std::vector<std::string>> notes =
      ApplySurvey(std::move(summaries), &complete_);
  if (!notes.ok()) {
    at_odds_ = std::string(notes.status().message());
    return;
  }
  for (const std::string& note : *notes) {
    options_.say ? options_.say(LogLevel::kWarning, note)
                 : Log(LogLevel::kWarning, note);
  }
  making_ = true;
  timer_.Cancel();
  Tell(
      ComparesColumns(complete_)
          ? "a client has no column names, so none are compared (set "
            "data.columns to require them): the run begins"
          : absl::StrCat("the clients' data has ", complete_.model().features(),
                         " features for the model: the run begins"),
      false);
  Make();
}

// ------------------------------------------------------------------ the run

void SurveyedRun::Make() {
  lock_.reset();  // for the run's own
  const auto made =
      std::make_shared<absl::StatusOr<std::unique_ptr<RunDriver>>>();
  setup_.Run([this, made] { *made = options_.make(complete_); },
             [this, made] { OnMade(std::move(*made)); });
}

void SurveyedRun::OnMade(absl::StatusOr<std::unique_ptr<RunDriver>> run) {
  if (IsDiskFull(run.status())) {
    Tell(absl::StrCat("waiting for room on the disk of ", options_.folder),
         false);
    return room_timer_.Set(options_.clock->Now() + kRoomEvery,
                           [this] { Make(); });
  }
  if (!run.ok()) {
    making_ = false;
    return End(v1::FAILED, std::string(run.status().message()),
               /*resumes=*/false);
  }
  run_ = *std::move(run);
  for (StatusCallback& watcher : watchers_) run_->Watch(std::move(watcher));
  watchers_.clear();
  run_->Start();
  for (auto& [session, guest] : lobby_.TakeAll()) {
    const SessionId id = run_->OpenSession(guest.peer, guest.sink);
    sessions_[session] = id;
    if (guest.hello.has_register_()) run_->Receive(id, std::move(guest.hello));
  }
  told_.clear();
  for (ForRun& f : std::exchange(waiting_, {})) f(run_.get());
}

void SurveyedRun::End(v1::RunState state, const std::string& reason,
                      bool resumes) {
  over_ = true;
  timer_.Cancel();
  status_.set_state(state);
  status_.set_detail(reason);
  options_.on_over();
  Answers out;
  lobby_.CloseAll(FarewellOf(state, reason, resumes), &out);
  std::move(out).Deliver();
  WriteEnd();
}

void SurveyedRun::WriteEnd() {
  const auto written = std::make_shared<absl::Status>();
  setup_.Run(
      [this, written, text = StatusJson(status_)] {
        *written =
            ReplaceFile(absl::StrCat(options_.folder, "/", kStatusFile), text);
      },
      [this, written] {
        if (IsDiskFull(*written)) {
          return room_timer_.Set(options_.clock->Now() + kRoomEvery,
                                 [this] { WriteEnd(); });
        }
        if (!written->ok()) Log(LogLevel::kError, written->message());
        lock_.reset();
        for (StatusCallback& watcher : watchers_) watcher(status_);
        options_.on_end(status_);
        if (options_.on_dismissed) options_.on_dismissed();
      });
}

}  // namespace parley

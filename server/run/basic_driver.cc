#include "server/run/basic_driver.h"

#include <algorithm>
#include <filesystem>
#include <system_error>
#include <utility>

#include "absl/strings/str_cat.h"
#include "common/base/data_root.h"
#include "common/base/status_macros.h"
#include "common/config/run_queries.h"
#include "common/config/run_text.h"
#include "common/config/workload.h"
#include "common/features/rules/ineffective_settings.h"
#include "common/files/file_io.h"
#include "common/report/html_report.h"
#include "common/report/result_files.h"
#include "common/report/run_status.h"
#include "common/setup/hooks.h"
#include "common/wire/failure.h"
#include "common/wire/warnings.h"
#include "server/run/run_files.h"
#include "server/store/data_hash.h"
#include "server/store/movable_paths.h"

namespace parley {
namespace {

// How often a full disk is tried again.
constexpr absl::Duration kRoomEvery = absl::Seconds(1);

// Returns whether the run cannot proceed until clients arrive, whenever that
// is.
bool IsStalled(const v1::RunStatus& status) {
  return status.state() != v1::RUNNING || status.awaited() > 0 ||
         status.blocked();
}

}  // namespace

BasicDriver::BasicDriver(BasicDriverOptions options,
                         std::unique_ptr<RunStore> store)
    : options_(std::move(options)),
      store_(std::move(store)),
      rounds_before_(store_ == nullptr ? 0 : store_->committed_rounds()),
      elapsed_before_(store_ == nullptr ? absl::ZeroDuration()
                                        : store_->elapsed()),
      started_(options_.clock->Now()),
      sequence_(std::make_unique<Sequence>(options_.control)),
      files_(sequence_.get(), options_.control, options_.work),
      machine_timer_(options_.clock, sequence_.get()),
      watch_timer_(options_.clock, sequence_.get()),
      room_timer_(options_.clock, sequence_.get()) {
  status_.set_run(options_.config.name());
  status_.set_state(v1::WAITING);
  status_.set_rounds(options_.config.stop().rounds());
}

absl::Status BasicDriver::OpenFiles() {
  if (store_ == nullptr) return absl::OkStatus();
  PARLEY_ASSIGN_OR_RETURN(metrics_,
                          MetricsLog::Open(store_->Path(kMetricsFile)));
  if (rounds_before_ == 0) {
    PARLEY_RETURN_IF_ERROR(RecordDataHash(options_.config, options_.folder));
  } else {
    // The totals and warnings are of the whole run, as far as it is readable.
    ForEachRound(store_->Path(kMetricsFile), [this](const RoundReport& round) {
      warnings_->Add(round);
      bytes_up_before_ += round.bytes_up;
      bytes_down_before_ += round.bytes_down;
    }).IgnoreError();
  }
  v1::RunConfig config = options_.config;
  if (config.model().has_exported()) {
    PARLEY_RETURN_IF_ERROR(KeepExported(config.mutable_model()));
  }
  PARLEY_RETURN_IF_ERROR(ReplaceFile(store_->Path(kRunFile),
                                     PrintStoredRun(config, options_.folder)));
  if (Describes(config) && config.data().has_train() && rounds_before_ == 0) {
    PARLEY_ASSIGN_OR_RETURN(
        const Json description,
        HooksOf<SetupHooks>().describe_train(options_.config));
    PARLEY_RETURN_IF_ERROR(ReplaceFile(store_->Path(kDescriptionFile),
                                       description.ToString() + "\n"));
  }
  log_.emplace(store_->Path(kLogFile));
  PARLEY_RETURN_IF_ERROR(store_->AppendOpened());
  // A term that clients have heard of must not come again.
  return store_->Sync();
}

// The run's own copy, from which clients get it, and a resumed run goes on. Its
// run file names it by its place beside it.
absl::Status BasicDriver::KeepExported(v1::Model* model) {
  PARLEY_ASSIGN_OR_RETURN(const DataPath from,
                          DataPath::Find(model->exported().path()));
  const std::string kept = store_->Path(kExportedFile);
  std::error_code error;
  if (!std::filesystem::equivalent(from.place(), kept, error)) {
    PARLEY_RETURN_IF_ERROR(ReplaceWithCopy(kept, from.place()));
  }
  model->mutable_exported()->set_path(kExportedFile);
  return absl::OkStatus();
}

void BasicDriver::EndClose() {
  files_.Close();
  machine_timer_.Close();
  watch_timer_.Close();
  room_timer_.Close();
  sequence_->AwaitIdle();
}

void BasicDriver::OnSequence(Closure f) {
  sequence_->Post([this, f = std::move(f)]() mutable {
    if (!closing_) std::move(f)();
  });
}

void BasicDriver::Start() {
  OnSequence([this] {
    for (const std::string& warning : IneffectiveSettings(config())) {
      Say(LogLevel::kWarning, warning);
    }
    Bring(event::TimerFired{});
    OnStart();
  });
}

void BasicDriver::Detach() {
  closing_ = true;
  sessions_.clear();
  machine_timer_.Cancel();
  watch_timer_.Cancel();
}

void BasicDriver::Stop(const std::string& reason) {
  OnSequence([this, reason] { Bring(event::StopRequested{reason}); });
}

void BasicDriver::Suspend(const std::string& reason) {
  OnSequence([this, reason] {
    Bring(event::StopRequested{reason, v1::STOPPED, /*resumes=*/true});
  });
}

void BasicDriver::NoteMisfit(const std::string& client,
                             const absl::Status& why) {
  OnSequence([this, client, why] {
    if (run_over_) return;
    Bring(event::MisfitNoted{client, std::string(why.message()),
                             CauseOf(why).code()});
  });
}

// ------------------------------------------------------------------- sessions

SessionId BasicDriver::OpenSession(PeerIdentity peer,
                                   std::shared_ptr<SessionSink> sink) {
  const SessionId id = ++last_session_;
  OnSequence([this, id, peer = std::move(peer), sink = std::move(sink)] {
    sessions_[id] = sink;
    Bring(event::SessionOpened{id, peer});
  });
  return id;
}

void BasicDriver::Receive(SessionId session, v1::ClientMessage message) {
  OnSequence([this, session, message = std::move(message)]() mutable {
    if (!sessions_.contains(session)) return;  // crossed its end
    Bring(event::MessageReceived{session, std::move(message)});
  });
}

void BasicDriver::CloseSession(SessionId session, const absl::Status& why) {
  OnSequence([this, session, why] {
    if (sessions_.erase(session) == 0) return;
    Bring(event::SessionClosed{session, why});
  });
}

void BasicDriver::OpenDownload(const v1::DownloadRequest&, DownloadReady ready,
                               BreakOff) {
  std::move(ready)(
      absl::NotFoundError("this run has no model for clients to download"));
}

void BasicDriver::OpenUpload(const v1::TransferHeader&, UploadReady ready,
                             BreakOff) {
  std::move(ready)(
      absl::NotFoundError("this run does not accept uploads from clients"));
}

void BasicDriver::Perform(effect::Send& e) {
  const auto it = sessions_.find(e.session);
  if (it == sessions_.end()) return;
  if (e.chunks != nullptr) {
    it->second->SendWithChunks(std::move(e.message), std::move(e.chunks));
  } else if (e.ahead) {
    it->second->SendAhead(std::move(e.message));
  } else {
    it->second->Send(std::move(e.message));
  }
}

void BasicDriver::Perform(effect::EndSession& e) {
  const auto it = sessions_.find(e.session);
  if (it == sessions_.end()) return;
  const std::shared_ptr<SessionSink> sink = std::move(it->second);
  sessions_.erase(it);
  sink->Close(e.why);
}

// ----------------------------------------------------------- timer, log, files

void BasicDriver::Perform(effect::SetTimer& e) {
  machine_timer_.Set(e.when, [this] { Bring(event::TimerFired{}); });
}

void BasicDriver::Say(LogLevel level, const std::string& text) {
  if (log_) log_->Add(options_.clock->Now(), level, text);
  options_.say ? options_.say(level, text) : Log(level, text);
}

template <typename Log, typename Entry>
void BasicDriver::AppendTo(Log* log, const Entry& entry) {
  if (log == nullptr) return;
  if (unwritten_.empty()) {
    const absl::Status status = log->Append(entry);
    if (status.ok()) return;
    if (!AwaitRoom(status)) return Fail(status);
  }
  unwritten_.push_back([log, entry] { return log->Append(entry); });
}

void BasicDriver::Append(const v1::JournalRecord& record) {
  AppendTo(store_.get(), record);
}

void BasicDriver::Append(const RoundReport& report) {
  if (const auto warning = warnings_->Add(report)) {
    Say(LogLevel::kWarning, *warning);
  }
  for (const Warning& warning : report.warnings)
    Say(LogLevel::kWarning, warning.text);
  AppendTo(metrics_.get(), report);
}

void BasicDriver::DropRoundsAfter(int64_t round) {
  if (metrics_ == nullptr) return;
  const auto drop = [this, round]() -> absl::Status {
    PARLEY_RETURN_IF_ERROR(metrics_->DropAfter(round).status());
    warnings_.emplace(options_.config);
    ForEachRound(store_->Path(kMetricsFile), [this](const RoundReport& report) {
      warnings_->Add(report);
    }).IgnoreError();
    return absl::OkStatus();
  };
  if (!unwritten_.empty()) return unwritten_.push_back(drop);
  if (const absl::Status status = drop(); !status.ok()) Fail(status);
}

void BasicDriver::SyncJournal() {
  if (store_ == nullptr) return;
  unsynced_ = true;
  if (std::exchange(syncing_, true)) return;
  unsynced_ = false;
  WriteFile([this] { return store_->Sync(); },
            [this](const absl::Status& status) {
              syncing_ = false;
              if (!status.ok()) return Fail(status);
              // The end syncs once more by itself.
              if (unsynced_ && !run_over_) SyncJournal();
            });
}

void BasicDriver::WriteFile(std::function<absl::Status()> write,
                            std::function<void(const absl::Status&)> done) {
  writes_.push_back({std::move(write), std::move(done)});
  WriteNext();
}

void BasicDriver::WriteResult(const std::string& file, std::string contents) {
  if (store_ == nullptr) return;
  WriteFile(
      [path = store_->Path(file), contents = std::move(contents)] {
        return ReplaceFile(path, contents);
      },
      [this](const absl::Status& written) {
        if (!written.ok()) Fail(written);
      });
}

void BasicDriver::WriteNext() {
  if (writing_ || writes_.empty() || !unwritten_.empty() ||
      room_timer_.pending()) {
    return;
  }
  writing_ = true;
  const auto status = std::make_shared<absl::Status>();  // with the job
  files_.Run([write = writes_.front().write, status] { *status = write(); },
             [this, status] {
               writing_ = false;
               if (AwaitRoom(*status)) return;  // the same again then
               const auto done = std::move(writes_.front().done);
               writes_.pop_front();
               EndAwaitRoom();
               done(*status);
               WriteNext();
             });
}

bool BasicDriver::AwaitRoom(const absl::Status& status) {
  // In virtual time, where nothing is durable, nobody could make room.
  if (!IsDiskFull(status) || !store_->durable()) return false;
  if (!std::exchange(awaits_room_, true)) {
    Say(LogLevel::kWarning, absl::StrCat("waiting for disk space in ", folder(),
                                         ": ", status.message()));
    TellWatchers();
  }
  if (!room_timer_.pending()) {
    room_timer_.Set(options_.clock->Now() + kRoomEvery, [this] { TryAgain(); });
  }
  return true;
}

void BasicDriver::TryAgain() {
  while (!unwritten_.empty()) {
    const absl::Status status = unwritten_.front()();
    if (AwaitRoom(status)) return;
    unwritten_.pop_front();
    if (!status.ok()) Fail(status);
  }
  EndAwaitRoom();
  WriteNext();
}

void BasicDriver::EndAwaitRoom() {
  if (!awaits_room_ || !unwritten_.empty() || !writes_.empty()) return;
  awaits_room_ = false;
  Say(LogLevel::kInfo, "disk space is available again; continuing");
  TellWatchers();
  OnRoom();
}

// ------------------------------------------------------------------- watchers

uint64_t BasicDriver::Watch(StatusCallback on_change) {
  const uint64_t id = board_.Add(std::move(on_change));
  OnSequence([this, id] {
    // Between the end and the last file the final status is still to be told.
    if (!run_over_ || finished_ || awaits_room_) board_.Tell(id, ShownStatus());
  });
  return id;
}

void BasicDriver::HurryChange() {
  OnSequence([this] { told_at_ = absl::InfinitePast(); });
}

void BasicDriver::Perform(effect::StatusChanged& e) {
  const double now = Seconds();
  if (IsStalled(status_)) stalled_seconds_ += now - status_at_;
  status_at_ = now;
  status_ = std::move(e.status);
  status_.set_bytes_up(bytes_up_before_ + status_.bytes_up());
  status_.set_bytes_down(bytes_down_before_ + status_.bytes_down());
  const int64_t over = status_.round() - 1;
  if (std::exchange(rounds_over_, over) != over) over_at_ = WorkSeconds();
  // The end is reported once all files are written.
  if (!HasEnded(status_.state())) return TellWatchers();
  if (options_.on_over) std::exchange(options_.on_over, nullptr)();
}

void BasicDriver::TellWatchers() {
  constexpr absl::Duration kEvery = absl::Milliseconds(100);
  if (watch_timer_.pending() || board_.empty()) return;
  if (run_over_ && !awaits_room_) return;
  const absl::Time now = options_.clock->Now();
  if (now < told_at_ + kEvery) {
    watch_timer_.Set(told_at_ + kEvery, [this] { TellWatchers(); });
    return;
  }
  told_at_ = now;
  board_.TellAll(ShownStatus());
}

double BasicDriver::Seconds() {
  return absl::ToDoubleSeconds(elapsed_before_ + options_.clock->Now() -
                               started_);
}

double BasicDriver::WorkSeconds() {
  return (IsStalled(status_) ? status_at_ : Seconds()) - stalled_seconds_ -
         absl::ToDoubleSeconds(elapsed_before_);
}

v1::RunStatus BasicDriver::Status() {
  if (finished_) return status_;
  v1::RunStatus status = status_;
  status.set_seconds(Seconds());
  const int64_t over = status.round() - 1;
  if (!IsStalled(status) && over > rounds_before_ &&
      !WorkloadOf(options_.config).has_app) {
    const double a_round =
        over_at_ / static_cast<double>(over - rounds_before_);
    // The round under way has taken a part of its time.
    const double left = std::max(a_round - (WorkSeconds() - over_at_), 0.0);
    status.set_eta_seconds(
        left + a_round * static_cast<double>(status.rounds() - over - 1));
  }
  status.set_folder(options_.folder);
  *status.mutable_tags() = options_.config.tags();
  status.set_submitted_by(options_.submitted_by);
  SetStudy(options_.config, &status);
  warnings_->loop().Describe(status);
  if (!run_over_)
    AddPublicWarnings(warnings_->stated(), status.mutable_warnings());
  return status;
}

v1::RunStatus BasicDriver::ShownStatus() {
  v1::RunStatus status = Status();
  if (awaits_room_ && !finished_) {
    if (status.state() == v1::RUNNING) status.set_round(status.round() - 1);
    status.set_state(v1::WAITING);
    status.set_detail(absl::StrCat("waiting for disk space in ", folder()));
    status.clear_eta_seconds();
    status.clear_awaited();
  }
  return status;
}

// -------------------------------------------------------------------- the end

void BasicDriver::Fail(const absl::Status& status) {
  if (!failure_.ok()) return;
  failure_ = status;
  Log(LogLevel::kError, status.message());
  if (log_) {
    log_->Add(options_.clock->Now(), LogLevel::kError, status.message());
  }
  if (!run_over_) {
    Bring(event::StopRequested{std::string(status.message()), v1::FAILED});
  }
}

void BasicDriver::BeginEnd(const effect::EndRun& e) {
  run_over_ = true;
  machine_timer_.Cancel();
  watch_timer_.Cancel();
  status_.set_state(e.state);
  status_.set_detail(e.reason);
  if (e.state == v1::FAILED) status_.mutable_cause()->set_code(e.cause);
  if (!options_.is_replay) warnings_->FailIfDiverged(status_);
  if (const BestRound* const best = warnings_->chosen()) {
    SetEvaluation(warnings_->scores(), &status_);
    (*status_.mutable_measures())[kBestRound] =
        static_cast<double>(best->round);
  }
  if (awaits_room_) TellWatchers();
}

void BasicDriver::Perform(effect::EndRun& e) {
  BeginEnd(e);
  // This follows the write in progress, which may still fail.
  WriteFile([] { return absl::OkStatus(); },
            [this](const absl::Status&) { FinishEnd(); });
}

void BasicDriver::FinishEnd(Warnings unreported) {
  status_ = Status();
  RecordEnd();
  const auto ended = std::make_shared<v1::RunStatus>(status_);
  AddPublicWarnings(warnings_->Get(), ended->mutable_warnings());
  WriteFile([this, ended,
             late = std::move(unreported)] { return WriteEnd(*ended, late); },
            [this, ended](const absl::Status& written) {
              *status_.mutable_warnings() = ended->warnings();
              for (const v1::Warning& warning : status_.warnings()) {
                // Those about settings have been logged at the start.
                if (options_.is_replay || warning.code() == kSettingWarning)
                  continue;
                Say(LogLevel::kWarning, warning.text());
              }
              if (!written.ok()) {
                Fail(written);
                RecordEnd();
              }
              TellEnd();
            });
}

// The journal's last word is the status's, where it can be written at all.
void BasicDriver::RecordEnd() {
  const bool failed = !failure_.ok();
  if (failed) {
    status_.set_state(v1::FAILED);
    status_.set_detail(std::string(failure_.message()));
    *status_.mutable_cause() = CauseOf(failure_);
  }
  v1::JournalRecord record;
  v1::RunEnded& ended = *record.mutable_run_ended();
  ended.set_state(v1::RunState_Name(status_.state()));
  ended.set_reason(status_.detail());
  if (status_.has_cause()) *ended.mutable_cause() = status_.cause();
  Append(record);
  if (!failed && !failure_.ok()) RecordEnd();
}

absl::Status BasicDriver::WriteEnd(v1::RunStatus& status,
                                   const Warnings& unreported) {
  if (store_ == nullptr) return absl::OkStatus();
  PARLEY_RETURN_IF_ERROR(store_->SyncAll());
  // It only shows what the other files say: the run is good without it.
  if (const absl::Status report =
          WriteReport(options_.config, status, options_.folder);
      !report.ok()) {
    if (IsDiskFull(report)) return report;
    LogWarning("cannot write ", kReportFile, ": ", report.message());
  }
  AddPublicWarnings(unreported, status.mutable_warnings());
  PARLEY_RETURN_IF_ERROR(
      AnnotateModels(options_.config, status, options_.folder));
  // This comes last, so that a run that has it also has its report.
  return ReplaceFile(store_->Path(kStatusFile), StatusJson(status));
}

void BasicDriver::TellEnd() {
  finished_ = true;
  watch_timer_.Cancel();
  board_.TellAll(status_);
  Bring(event::RunWritten{status_.state(), status_.cause().code(),
                          ModelWarnings(options_.config, status_)});
  if (options_.on_end) options_.on_end(status_);
  end_told_ = true;
  TellDismissed();
  MutexLock lock(mu_);
  ended_ = true;
  changed_.SignalAll();
}

void BasicDriver::Perform(effect::Dismissed&) {
  dismissed_ = true;
  TellDismissed();
}

void BasicDriver::TellDismissed() {
  if (!end_told_ || !dismissed_ || !options_.on_dismissed) return;
  std::exchange(options_.on_dismissed, nullptr)();
}

v1::RunStatus BasicDriver::Wait() {
  MutexLock lock(mu_);
  while (!ended_) changed_.Wait(mu_);
  return status_;  // does not change any more
}

}  // namespace parley

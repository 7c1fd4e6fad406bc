#include "client/session/machine/task_runner.h"

#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "client/session/discretion.h"
#include "client/session/machine/same_work.h"
#include "client/tasks/failure_marks.h"
#include "common/config/workload.h"
#include "common/features/pooled_answer.h"
#include "common/model/shared_loss.h"

namespace parley::session_internal {
namespace {

absl::Status PublicFailure(absl::string_view reason) {
  return Marked(absl::FailedPreconditionError(reason), kPublicMark);
}

}  // namespace

void TaskRunner::OnTask(v1::Task task) {
  const v1::TaskId& id = task.task();
  if (run_->config().has_gossip()) {  // The peer is using the trainer.
    return step_->Log(
        LogLevel::kWarning,
        "ignoring an invalid request from the coordinator: it "
        "must not request training or evaluation in a gossip run");
  }
  if (id.client() != run_->client().name() || id.run() != run_->name() ||
      id.term() != run_->term()) {
    return step_->Log(
        LogLevel::kWarning,
        "ignoring a training or evaluation request that is meant for "
        "another client or run, or is from before the coordinator restarted");
  }
  if (IsCurrent(id)) return MaybeSendAnswer();
  if (MaybeReuse(task)) return;
  DropJob();
  if (offer_->AdmitTask(id.round())) StartJob(std::move(task));
}

bool TaskRunner::IsCurrent(const v1::TaskId& id) const {
  if (!job_) return false;
  const v1::TaskId& own = job_->id;
  return id.run() == own.run() && id.client() == own.client() &&
         id.term() == own.term() && id.round() == own.round() &&
         id.phase() == own.phase() && id.attempt() == own.attempt();
}

// Returns whether the job holds work that another attempt or term can use.
bool TaskRunner::IsReusable() const {
  return job_->stage != Stage::kDownloading && job_->stage != Stage::kFailed;
}

// If `task` asks for the job's work again, makes the job answer it.
bool TaskRunner::MaybeReuse(const v1::Task& task) {
  if (!job_ || !IsReusable() ||
      !IsSameWork(job_->work, WorkOf(task),
                  job_->id.term() == task.task().term())) {
    return false;
  }
  step_->Log(LogLevel::kInfo,
             absl::StrCat("the coordinator requested the ", JobName(),
                          " again; reusing the work already done"));
  transfers_.Stop();
  job_->id = task.task();
  job_->wanted = job_->without_chunks = true;
  if (job_->stage > Stage::kComputed) job_->stage = Stage::kComputed;
  MaybeSendAnswer();
  return true;
}

void TaskRunner::StartJob(v1::Task task) {
  const int64_t round = task.task().round();
  if (task.kind() == v1::TRAIN &&
      (round != ahead_round_ || task.state_round() != ahead_round_ - 1)) {
    CancelAhead();
  }
  ++job_number_;
  job_ = Job{.id = task.task(), .work = WorkOf(task)};
  transfers_.OnNewTask();
  const bool needs_model = task.kind() != v1::SECURE_SUM;
  // A site has reviewed the run either for opaque messages or for models.
  const bool is_message = task.kind() == v1::MESSAGE;
  if (needs_model && is_message != (WorkloadOf(run_->config()).answers ==
                                    Workload::Answers::kOpaque)) {
    return Fail(PublicFailure(
        is_message ? "the coordinator sends a message in a run without messages"
                   : "the coordinator sends a model in a run with messages"));
  }
  if (needs_model) {
    const bool is_for_trainers = is_message || task.kind() == v1::CATCH_UP ||
                                 task.values().contains(kFinalLoss);
    if (!absl::c_linear_search(run_->client().kinds(),
                               is_for_trainers ? v1::TRAIN : task.kind())) {
      return Fail(PublicFailure(absl::StrCat(
          "this client does not support the requested type of task (kind ",
          task.kind(), "); use the same Parley version as the coordinator")));
    }
    job_->masks_only = std::exchange(measured_round_, {}) == round &&
                       task.secure().mask().purpose() != kRangePurpose;
  }
  // A site may have approved the run because no update would leave it.
  if (task.kind() == v1::TRAIN && run_->config().evaluation().only()) {
    return Fail(PublicFailure(
        "the coordinator requests training, but the run sets evaluation.only"));
  }
  job_->open = true;
  step_->Emit(session_effect::OpenJob{job_number_, std::move(task)});
  if (needs_model) return transfers_.StartDownload(job_->id);
  job_->stage = Stage::kDownloaded;
  MaybeStartWork();
}

void TaskRunner::OnGrant(const v1::GrantUpload& grant) {
  if (!IsCurrent(grant.task()) || !job_->wanted) return;
  if (job_->stage == Stage::kFailed) return MaybeSendAnswer();
  if (job_->stage < Stage::kComputed) {
    return step_->Log(
        LogLevel::kWarning,
        absl::StrCat(
            "ignoring the coordinator's request to upload a result: the ",
            JobName(), " is not done yet"));
  }
  job_->stage = Stage::kUploading;
  transfers_.StartUpload(job_->id, grant.offset());
}

void TaskRunner::OnVerdict(const v1::Verdict& verdict) {
  if (!IsCurrent(verdict.task()) || job_->stage < Stage::kComputed ||
      job_->stage == Stage::kFailed) {
    return;
  }
  if (!verdict.accepted()) {
    step_->Log(LogLevel::kWarning,
               absl::StrCat("the coordinator rejected the result of the ",
                            JobName(), ": ", verdict.reason()));
    ReleaseTensors();
    job_->stage = Stage::kFailed;
    job_->failure.set_reason(WithoutValues(absl::StrCat(
        "the coordinator already rejected this result: ", verdict.reason())));
    return;
  }
  // The verdict may overtake the end of the upload.
  if (job_->result.payloads_size() > 0) transfers_.OnUploadAccepted();
  transfers_.Stop();
  job_->stage = Stage::kAccepted;
}

void TaskRunner::OnTaskOver(const v1::TaskOver& over) {
  if (!IsCurrent(over.task())) return;
  if (!over.counted()) {
    step_->Log(LogLevel::kInfo, absl::StrCat("the ", JobName(),
                                             " was not used: ", over.reason()));
    if (job_->work.kind() == v1::TRAIN) CancelAhead();
  }
  DropJob();
}

void TaskRunner::OnTransferEnded(const session_event::TransferEnded& event) {
  if (transfers_.IsCurrent(event.transfer)) EndTransfer(event.status);
}

void TaskRunner::OnTransferMoved(const session_event::TransferMoved& event) {
  if (!transfers_.IsCurrent(event.transfer)) return;
  const absl::Status status = transfers_.OnMoved(event.chunks);
  if (!status.ok()) EndTransfer(status);
}

void TaskRunner::EndTransfer(const absl::Status& status) {
  using Outcome = TaskTransfers::Outcome;
  const bool download = job_->stage == Stage::kDownloading;
  const Outcome outcome = transfers_.OnEnded(status, JobName());
  switch (outcome.kind) {
    case Outcome::kSucceeded:
      job_->stage = download ? Stage::kDownloaded : Stage::kUploaded;
      return MaybeStartWork();
    case Outcome::kInterrupted:
      if (!download) job_->stage = Stage::kComputed;
      return;
    case Outcome::kAbandoned:
      return DropJob();
    case Outcome::kFailed:
      return Fail(PublicFailure(outcome.reason));
  }
}

void TaskRunner::MaybeStartWork() {
  if (!job_ || job_->stage != Stage::kDownloaded || !run_->has_trainer()) {
    return;
  }
  job_->stage = Stage::kWorking;
  step_->Emit(session_effect::Work{job_number_});
}

absl::Status TaskRunner::OnWorked(session_event::Worked event) {
  if (!job_ || event.job != job_number_ || job_->stage != Stage::kWorking) {
    return absl::OkStatus();
  }
  if (event.result.ok()) {
    OnComputed(*std::move(event.result));
    return absl::OkStatus();
  }
  const absl::Status& error = event.result.status();
  job_->failure.set_unable(job_->work.kind() == v1::EVALUATE &&
                           absl::IsUnimplemented(error) &&
                           !run_->config().privacy().has_dp());
  job_->failure.set_keys_lost(HasMark(error, kKeysLostMark));
  job_->failure.set_model_missing(HasMark(error, kModelMissingMark));
  Fail(error);
  over_limit_ = HasMark(error, kOverLimitMark) ? over_limit_ + 1 : 0;
  return over_limit_ >= kMaxOverLimit ? error : absl::OkStatus();
}

void TaskRunner::OnComputed(v1::UpdateReady result) {
  if (job_->work.secure().mask().purpose() == kRangePurpose) {
    measured_round_ = job_->id.round();
  }
  if (job_->work.kind() != v1::SECURE_SUM) {
    // A site that refuses a sum's clients still offers keys for the next sum,
    // so the steps of a secure sum do not reset the count.
    over_limit_ = 0;
    LogResult(result);
  }
  result.set_base_version(job_->work.model_version());
  result.set_contributors(1);
  if (run_->config().has_privacy()) result.clear_seconds();
  job_->result = std::move(result);
  job_->stage = Stage::kComputed;
  MaybeSendAnswer();
  MaybeTrainAhead();
}

void TaskRunner::LogResult(const v1::UpdateReady& result) {
  std::string metrics;
  for (const auto& [name, value] : result.scalars()) {
    absl::StrAppend(&metrics, ", ", name, " ", value);
  }
  const v1::Task& work = job_->work;
  if (work.kind() != v1::TRAIN || work.question().empty() ||
      !work.payloads().empty()) {
    return step_->Log(
        LogLevel::kInfo,
        absl::StrCat("done: ", JobName(), ", ",
                     SecondsText(absl::Seconds(result.seconds())), metrics));
  }
  // Trees ask a question for each level, and do not say which is the last.
  if (std::exchange(logged_round_, job_->id.round()) != job_->id.round()) {
    step_->Log(LogLevel::kInfo, absl::StrCat("started: ", JobName(), metrics));
  }
}

// Sends the job's result or failure, if it has one. Repeating it is harmless.
void TaskRunner::MaybeSendAnswer() {
  if (!link_->Is(LinkState::kJoined) || !job_->wanted ||
      job_->stage < Stage::kComputed) {
    return;
  }
  v1::ClientMessage message;
  if (job_->stage == Stage::kFailed) {
    *message.mutable_task_failed() = job_->failure;
    *message.mutable_task_failed()->mutable_task() = job_->id;
  } else {
    *message.mutable_update_ready() = job_->result;
    *message.mutable_update_ready()->mutable_task() = job_->id;
  }
  transfers_.CancelRetry();
  link_->Send(std::move(message), job_->without_chunks);
}

void TaskRunner::Fail(const absl::Status& error) {
  ReleaseTensors();
  job_->stage = Stage::kFailed;
  job_->failure.set_reason(
      WithoutValues(ReasonToReport(run_->config(), error)));
  *job_->failure.mutable_cause() = CauseToReport(run_->config(), error);
  if (job_->failure.model_missing()) {
    step_->Log(LogLevel::kInfo,
               absl::StrCat("requesting the whole model for the ", JobName(),
                            ": ", error.message()));
  } else if (job_->failure.unable()) {
    step_->Log(LogLevel::kInfo,
               absl::StrCat("skipping the ", JobName(), ": ", error.message()));
  } else {
    step_->Log(LogLevel::kWarning,
               absl::StrCat("the ", JobName(), " failed: ", error.message()));
  }
  MaybeSendAnswer();
}

void TaskRunner::OnDisconnected() {
  transfers_.OnDisconnected();
  if (job_ && job_->stage == Stage::kUploading) job_->stage = Stage::kComputed;
}

void TaskRunner::OnJoined(JoinedRun::Change change) {
  using Change = JoinedRun::Change;
  logged_round_.reset();
  if (job_ && change == Change::kTerm && IsReusable()) {
    job_->wanted = false;
  } else if (job_ && change != Change::kNone) {
    step_->Log(LogLevel::kInfo,
               absl::StrCat("discarding the ", JobName(),
                            ": the coordinator restarted or the run changed"));
    DropJob();
  }
  if (change == Change::kTrainer) CancelAhead();
  if (job_) Resume();
}

// An upload resumes when the coordinator responds to the answer with a grant.
void TaskRunner::Resume() {
  if (job_->stage == Stage::kDownloading) {
    transfers_.StartDownload(job_->id);
  } else {
    MaybeSendAnswer();
  }
}

void TaskRunner::Poll() {
  if (transfers_.retry_is_due()) Resume();
  transfers_.Poll();
}

void TaskRunner::Cancel() {
  DropJob();
  CancelAhead();
}

void TaskRunner::DropJob() {
  if (!job_) return;
  ReleaseTensors();
  job_.reset();
}

void TaskRunner::ReleaseTensors() {
  transfers_.Stop();
  if (std::exchange(job_->open, false)) step_->Emit(session_effect::DropJob{});
}

void TaskRunner::MaybeTrainAhead() {
  if (job_->work.kind() != v1::TRAIN) return;
  ahead_round_ = 0;
  const v1::RunConfig& config = run_->config();
  if (!config.wire().overlap() || offer_->is_outside_hours() ||
      job_->id.round() >= config.stop().rounds()) {
    return;
  }
  ahead_round_ = job_->id.round() + 1;
  step_->Emit(session_effect::TrainAhead{});
}

void TaskRunner::CancelAhead() {
  if (std::exchange(ahead_round_, 0) == 0) return;
  step_->Emit(session_effect::CancelAhead{});
}

v1::ClientMessage TaskRunner::Heartbeat() const {
  v1::ClientMessage message;
  if (job_ && job_->wanted && job_->stage == Stage::kWorking &&
      job_->fraction && ReportsProgress(run_->config())) {
    *message.mutable_progress()->mutable_task() = job_->id;
    message.mutable_progress()->set_fraction(*job_->fraction);
  } else {
    message.mutable_heartbeat();
  }
  return message;
}

std::string TaskRunner::Describe() const {
  if (!job_ || job_->stage == Stage::kDownloaded) return "";
  const std::string job = JobName();
  switch (job_->stage) {
    case Stage::kDownloading:
      return "downloading the model for the " + job;
    case Stage::kWorking:
      if (!job_->fraction) return "working on the " + job;
      return absl::StrFormat("working on the %s, %.0f %% done", job,
                             100 * *job_->fraction);
    case Stage::kComputed:
      return "waiting for the coordinator to request the result of the " + job;
    case Stage::kUploading:
      return "uploading the result of the " + job;
    case Stage::kUploaded:
      return "waiting for the coordinator to accept the " + job;
    default:
      return "waiting for the round to end after the " + job;
  }
}

std::string TaskRunner::JobName() const {
  const v1::TaskKind kind = job_->work.kind();
  return absl::StrCat(kind == v1::SECURE_SUM ? "secure sum"
                      : kind == v1::EVALUATE ? "evaluation"
                      : kind == v1::MESSAGE  ? "reply"
                      : kind == v1::CATCH_UP ? "catch-up"
                      : job_->masks_only     ? "masking"
                                             : "training",
                      " of round ", job_->id.round());
}

}  // namespace parley::session_internal

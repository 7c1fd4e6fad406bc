// The machine's dealings with its task, from the download to TaskOver.
#include <algorithm>
#include <tuple>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "client/session/discretion.h"
#include "client/session/same_work.h"
#include "client/session/session_machine.h"
#include "client/session/site.h"
#include "client/tasks/failure_marks.h"
#include "common/features/pooled_answer.h"

namespace parley {
namespace {

bool SameTask(const v1::TaskId& a, const v1::TaskId& b) {
  return std::tie(a.run(), a.client()) == std::tie(b.run(), b.client()) &&
         a.term() == b.term() && a.round() == b.round() &&
         a.phase() == b.phase() && a.attempt() == b.attempt();
}

// A transfer that failed for a reason that may pass.
bool MayPass(const absl::Status& status) {
  switch (status.code()) {
    case absl::StatusCode::kInvalidArgument:
    case absl::StatusCode::kFailedPrecondition:
    case absl::StatusCode::kOutOfRange:
    case absl::StatusCode::kUnimplemented:
      return false;
    default:
      return true;
  }
}

// The coordinator wants the transfer no more, or never did.
bool IsOver(const absl::Status& status) {
  return absl::IsAborted(status) || absl::IsNotFound(status);
}

absl::Status PublicFailure(absl::string_view reason) {
  return Marked(absl::FailedPreconditionError(reason), kPublicMark);
}

}  // namespace

// ------------------------------------------------------- transfers and work

void SessionMachine::On(const session_event::TransferEnded& event) {
  if (event.transfer != transfer_ || !job_) return;
  transfer_ = 0;
  const absl::Status& status = event.status;
  const bool download = job_->stage == Stage::kDownloading;
  if (status.ok()) {
    job_->failures = job_->refusals = 0;
    ClearRefusal(download);
    job_->stage = download ? Stage::kFetched : Stage::kUploaded;
    return WorkIfReady();
  }
  if (const auto refusal = FindProxyRefusal(status.message())) {
    return OnTransferRefused(download, *refusal);
  }
  if (!download && absl::IsUnavailable(status)) OnUploadCut();
  const std::string what =
      absl::StrCat(download ? "download" : "upload", " failed for the ",
                   JobText(), ": ", status.ToString());
  if (IsOver(status)) {
    Say(LogLevel::kInfo, absl::StrCat(what, "; abandoning the task"));
    return DropJob();
  }
  if (!download) job_->stage = Stage::kAnswered;
  if (MayPass(status)) {
    // For an upload: asks again for leave, unless it is granted anew before.
    const absl::Duration delay = Delay(job_->failures++, kMaxDelay);
    job_->retry_at = now_ + delay;
    return Say(LogLevel::kWarning,
               absl::StrCat(what, "; retrying in ", Text(delay)));
  }
  if (download) {
    return FailJob(PublicFailure(
        absl::StrCat("cannot download the model: ", status.ToString())));
  }
  Say(LogLevel::kWarning, what);  // the verdict follows
}

void SessionMachine::OnTransferRefused(bool download,
                                       const ProxyRefusal& refusal) {
  const std::string text = absl::StrCat(download ? "download" : "upload",
                                        " refused: ", refusal.ToString());
  const bool is_certain = refusal.http_status != 0;
  const bool is_repeated = ++job_->refusals >= kMaxRefusals;
  if (is_certain || is_repeated) ReportRefusal(download, text);
  // A download that is reset may have made progress.
  if (is_repeated && (is_certain || !download)) {
    return FailJob(PublicFailure(text));
  }
  if (!download) job_->stage = Stage::kAnswered;
  const absl::Duration delay = Delay(job_->failures++, kMaxDelay);
  job_->retry_at = now_ + delay;
  Say(LogLevel::kWarning, absl::StrCat("the ", JobText(), ": ", text,
                                       "; retrying in ", Text(delay)));
}

// The task does not fail, because its result has to survive an outage.
void SessionMachine::OnUploadCut() {
  if (++job_->cut_uploads < kMaxRefusals) return;
  ReportRefusal(/*download=*/false,
                "the connection breaks during every upload; look for a proxy "
                "or firewall that limits the size of requests");
}

void SessionMachine::ReportRefusal(bool download, std::string text) {
  download_was_refused_ = download;
  On(session_event::NoticeChanged{v1::SiteNotice::TRANSFER_REFUSED,
                                  std::move(text)});
}

// Downloads usually work while uploads are refused, and prove nothing then.
void SessionMachine::ClearRefusal(bool download) {
  if (download == download_was_refused_) ReportRefusal(download, "");
}

void SessionMachine::On(const session_event::TransferMoved& event) {
  if (event.transfer != transfer_) return;
  if (transfer_chunks_ != event.chunks) {
    transfer_chunks_ = event.chunks;
    transfer_progress_ = now_;
  } else if (now_ - transfer_progress_ >= StallTime()) {
    effects_.push_back(session_effect::StopTransfer{});
    On(session_event::TransferEnded{
        transfer_,
        absl::DeadlineExceededError(absl::StrCat(
            "the transfer made no progress for ", Text(StallTime())))});
  }
}

void SessionMachine::On(session_event::Worked& event) {
  if (!job_ || event.job != job_->number || job_->stage != Stage::kWorking) {
    return;
  }
  if (!event.result.ok()) {
    const absl::Status& why = event.result.status();
    job_->unable = job_->kind == v1::EVALUATE && absl::IsUnimplemented(why) &&
                   !registered_.config().privacy().has_dp();
    job_->keys_lost = HasMark(why, kKeysLostMark);
    job_->model_missing = HasMark(why, kModelMissingMark);
    FailJob(why);
    over_limit_ = IsOverLimit(why) ? over_limit_ + 1 : 0;
    if (over_limit_ >= kMostOverLimit) Leave(why.message(), why);
    return;
  }
  const bool computed = job_->kind != v1::SECURE_SUM;
  // A site that refuses the sum's clients still offers keys for the next sum.
  if (computed) over_limit_ = 0;
  if (job_->work.secure().mask().purpose() == kRangePurpose) {
    measured_round_ = job_->task.round();
  }
  job_->result = *std::move(event.result);
  *job_->result.mutable_task() = job_->task;
  job_->result.set_base_version(job_->model_version);
  job_->result.set_contributors(1);
  job_->stage = Stage::kAnswered;
  if (computed) {
    const auto& scalars = job_->result.scalars();
    Say(LogLevel::kInfo,
        absl::StrCat("done: ", JobText(), ", ",
                     Text(absl::Seconds(job_->result.seconds())),
                     scalars.empty() ? "" : ", ",
                     absl::StrJoin(scalars, ", ", absl::PairFormatter(" "))));
  }
  if (registered_.config().has_privacy()) job_->result.clear_seconds();
  Answer();
  MaybeTrainAhead();
}

void SessionMachine::MaybeTrainAhead() {
  if (job_->kind != v1::TRAIN) return;
  ahead_round_ = 0;
  const v1::RunConfig& config = registered_.config();
  if (!config.wire().overlap() || offer_.closed_until ||
      job_->task.round() >= config.stop().rounds()) {
    return;
  }
  ahead_round_ = job_->task.round() + 1;
  effects_.push_back(session_effect::TrainAhead{});
}

void SessionMachine::CancelAhead() {
  if (std::exchange(ahead_round_, 0) == 0) return;
  effects_.push_back(session_effect::CancelAhead{});
}

// ----------------------------------------------------------------- messages

void SessionMachine::OnTask(v1::Task& task) {
  const v1::TaskId& id = task.task();
  if (id.client() != options_.hello.name() || id.run() != run_ ||
      id.term() != term_) {
    return Say(
        LogLevel::kWarning,
        "ignoring a training or evaluation request that is meant for "
        "another client or run, or is from before the coordinator restarted");
  }
  if (IsCurrent(id)) return Answer();
  if (TakeOver(task)) return;
  DropJob();
  if (DeclinesTask(task)) return;
  if (task.kind() == v1::TRAIN &&
      (id.round() != ahead_round_ || task.state_round() != ahead_round_ - 1)) {
    CancelAhead();
  }
  job_ = Job{.number = ++last_job_,
             .task = id,
             .kind = task.kind(),
             .model_version = task.model_version(),
             .work = WorkOf(task)};
  const auto& kinds = options_.hello.kinds();
  const bool computes = task.kind() != v1::SECURE_SUM;
  if (computes &&
      std::find(kinds.begin(), kinds.end(), task.kind()) == kinds.end()) {
    return FailJob(PublicFailure(absl::StrCat(
        "this client does not support the requested type of task (kind ",
        task.kind(), "); use the same Parley version as the coordinator")));
  }
  if (computes) {
    job_->masks_only = std::exchange(measured_round_, {}) == id.round() &&
                       task.secure().mask().purpose() != kRangePurpose;
  }
  // A site may have approved the run because no update would leave it.
  if (task.kind() == v1::TRAIN && registered_.config().evaluation().only()) {
    return FailJob(PublicFailure(
        "the coordinator requests training, but the run sets evaluation.only"));
  }
  job_->open = true;
  effects_.push_back(session_effect::OpenJob{job_->number, std::move(task)});
  if (computes) return StartDownload();
  job_->stage = Stage::kFetched;
  WorkIfReady();
}

void SessionMachine::OnGrant(const v1::GrantUpload& grant) {
  if (!IsCurrent(grant.task())) return;
  switch (job_->stage) {
    case Stage::kAnswered:
    case Stage::kUploading:
    case Stage::kUploaded:
    case Stage::kAccepted:
      break;
    case Stage::kFailed:
      return Answer();
    default:
      return Say(
          LogLevel::kWarning,
          absl::StrCat(
              "ignoring the coordinator's request to upload a result: the ",
              JobText(), " is not done yet"));
  }
  if (grant.offset() > job_->uploaded) {
    job_->uploaded = grant.offset();
    job_->refusals = job_->cut_uploads = 0;
  }
  StopTransfer();
  job_->stage = Stage::kUploading;
  job_->retry_at = absl::InfiniteFuture();
  effects_.push_back(session_effect::StartUpload{
      BeginTransfer(), registered_.token(), grant.offset(), job_->task});
}

void SessionMachine::OnVerdict(const v1::Verdict& verdict) {
  if (!IsCurrent(verdict.task()) || job_->stage < Stage::kAnswered ||
      job_->stage == Stage::kFailed) {
    return;
  }
  if (!verdict.accepted()) {
    Say(LogLevel::kWarning,
        absl::StrCat("the coordinator rejected the result of the ", JobText(),
                     ": ", verdict.reason()));
    FreeNumbers();
    job_->stage = Stage::kFailed;
    job_->reason = absl::StrCat(
        "the coordinator already rejected this result: ", verdict.reason());
    job_->retry_at = absl::InfiniteFuture();
    return;
  }
  // The verdict may overtake the end of the upload.
  if (job_->result.payloads_size() > 0) ClearRefusal(/*download=*/false);
  StopTransfer();
  job_->retry_at = absl::InfiniteFuture();
  job_->stage = Stage::kAccepted;
}

void SessionMachine::OnTaskOver(const v1::TaskOver& over) {
  if (!IsCurrent(over.task())) return;
  if (!over.counted()) {
    Say(LogLevel::kInfo,
        absl::StrCat("the ", JobText(), " was not used: ", over.reason()));
    if (job_->kind == v1::TRAIN) CancelAhead();
  }
  DropJob();
}

// ------------------------------------------------------------------ the job

bool SessionMachine::IsCurrent(const v1::TaskId& task) const {
  return job_ && SameTask(job_->task, task);
}

// Whether work is in it that the next term may ask for too.
bool SessionMachine::MayOutliveTerm() const {
  return job_->stage != Stage::kDownloading && job_->stage != Stage::kFailed;
}

// The coordinator asks for what the job is or was about, as another attempt or
// in another term: the work goes on, or its result answers this too.
bool SessionMachine::TakeOver(const v1::Task& task) {
  if (!job_ || !MayOutliveTerm() ||
      !IsSameWork(job_->work, WorkOf(task),
                  job_->task.term() == task.task().term())) {
    return false;
  }
  Say(LogLevel::kInfo, absl::StrCat("the coordinator requested the ", JobText(),
                                    " again; reusing the work already done"));
  StopTransfer();
  job_->task = task.task();
  job_->wanted = job_->by_upload = true;
  if (job_->stage < Stage::kAnswered) return true;
  *job_->result.mutable_task() = job_->task;
  job_->stage = Stage::kAnswered;
  Answer();
  return true;
}

void SessionMachine::StartDownload() {
  job_->retry_at = absl::InfiniteFuture();
  effects_.push_back(session_effect::StartDownload{
      BeginTransfer(), registered_.token(), job_->task});
}

uint64_t SessionMachine::BeginTransfer() {
  transfer_ = ++last_transfer_;
  transfer_chunks_.reset();
  next_look_ = now_ + StallTime() / 4;
  return transfer_;
}

void SessionMachine::StopTransfer() {
  if (std::exchange(transfer_, 0) == 0) return;
  effects_.push_back(session_effect::StopTransfer{});
}

void SessionMachine::WorkIfReady() {
  if (!job_ || job_->stage != Stage::kFetched ||
      trainer_state_ != TrainerState::kReady) {
    return;
  }
  job_->stage = Stage::kWorking;
  effects_.push_back(session_effect::Work{job_->number});
}

// Tells how the task went, if that is known. To say it twice does no harm.
void SessionMachine::Answer() {
  if (link_ != Link::kUp || !job_->wanted) return;
  v1::ClientMessage message;
  if (job_->stage == Stage::kFailed) {
    *message.mutable_task_failed()->mutable_task() = job_->task;
    message.mutable_task_failed()->set_reason(WithoutValues(job_->reason));
    message.mutable_task_failed()->set_unable(job_->unable);
    message.mutable_task_failed()->set_keys_lost(job_->keys_lost);
    message.mutable_task_failed()->set_model_missing(job_->model_missing);
  } else if (job_->stage >= Stage::kAnswered) {
    *message.mutable_update_ready() = job_->result;
  } else {
    return;
  }
  job_->retry_at = absl::InfiniteFuture();
  Send(std::move(message));
  std::get<session_effect::Send>(effects_.back()).without_chunks =
      job_->by_upload;
}

void SessionMachine::FailJob(const absl::Status& why) {
  const absl::string_view reason = why.message();
  FreeNumbers();
  job_->stage = Stage::kFailed;
  job_->reason = std::string(ReasonToReport(registered_.config(), why));
  job_->retry_at = absl::InfiniteFuture();
  if (job_->model_missing) {
    Say(LogLevel::kInfo, absl::StrCat("requesting the whole model for the ",
                                      JobText(), ": ", reason));
  } else if (job_->unable) {
    Say(LogLevel::kInfo,
        absl::StrCat("skipping the ", JobText(), ": ", reason));
  } else {
    Say(LogLevel::kWarning,
        absl::StrCat("the ", JobText(), " failed: ", reason));
  }
  Answer();
}

void SessionMachine::DropJob() {
  if (!job_) return;
  FreeNumbers();
  job_.reset();
}

void SessionMachine::FreeNumbers() {
  StopTransfer();
  if (!std::exchange(job_->open, false)) return;
  effects_.push_back(session_effect::DropJob{});
}

std::string SessionMachine::JobText() const {
  return absl::StrCat(job_->kind == v1::SECURE_SUM ? "secure sum"
                      : job_->kind == v1::EVALUATE ? "evaluation"
                      : job_->masks_only           ? "masking"
                                                   : "training",
                      " of round ", job_->task.round());
}

}  // namespace parley

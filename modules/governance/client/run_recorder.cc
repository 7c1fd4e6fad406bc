#include "modules/governance/client/run_recorder.h"

#include <utility>

#include "absl/time/clock.h"
#include "client/privacy/dp_request.h"
#include "client/state/ledger.h"
#include "common/base/log.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/files/file_io.h"
#include "google/protobuf/io/coded_stream.h"
#include "modules/governance/client/offer_review.h"
#include "modules/governance/client/request_text.h"
#include "modules/tables/client/datasets.h"

namespace parley {
namespace {

constexpr char kNotRecorded[] =
    "this site sends nothing while it cannot write its record; the reason is "
    "in its own log";

// Returns whether `next` belongs in the entry of `run`.
bool ContinuesEntry(const v1::RecordedRun& run, const v1::RecordedRun& next) {
  v1::RunRequest request = next.request();
  // Without an offer, the rounds have another ID than their survey.
  if (run.request().survey() && !request.survey()) {
    request.set_run_id(run.request().run_id());
  }
  return run.has_rejection() == next.has_rejection() &&
         run.approval().SerializeAsString() ==
             next.approval().SerializeAsString() &&
         Covers(run.request(), std::move(request));
}

// Returns the reason of a failure or a refusal, or null for other messages.
const std::string* ErrorOfMessage(const v1::ClientMessage& message) {
  const v1::Surveyed& surveyed = message.surveyed();
  if (surveyed.has_failure()) return &surveyed.failure();
  if (surveyed.has_failed()) return &surveyed.failed().reason();
  if (message.has_task_failed()) return &message.task_failed().reason();
  return message.leave().unfit() ? &message.leave().reason() : nullptr;
}

// Returns by how much a message grows if its `update` gets the tally.
size_t AddedBytes(const v1::UpdateReady& update, const v1::Tally& tally) {
  const auto varint = google::protobuf::io::CodedOutputStream::VarintSize64;
  const size_t before = update.ByteSizeLong(), size = tally.ByteSizeLong();
  const size_t field =
      varint(v1::UpdateReady::kTallyFieldNumber << 3) + varint(size) + size;
  return field + varint(before + field) - varint(before);
}

}  // namespace

absl::Status DecideAndRecord(const ApprovalFolder& folder,
                             const ApprovalFolder::Entry& entry,
                             Decision decision, const std::string& by,
                             const std::string& state,
                             DifferenceChoice differences) {
  v1::RecordedRun run;
  PARLEY_ASSIGN_OR_RETURN(*run.mutable_request(), folder.Read(entry));
  if (!run.request().plan() && differences != v1::SmallDifference::ASK) {
    return absl::InvalidArgumentError(
        "this request is for a run, and only a study's plan has a choice for "
        "its differences");
  }
  for (auto& difference : *run.mutable_request()->mutable_differences())
    difference.clear_persons();
  const bool records =
      run.request().plan() && folder.Changes(entry, decision, differences);
  if (records && state.empty()) {
    LogWarning(
        "this decision will not be in the site's record, which needs the "
        "client's --state");
  }
  PARLEY_RETURN_IF_ERROR(folder.Decide(entry, decision, by, differences));
  if (!records || state.empty()) return absl::OkStatus();
  v1::Approval made;
  made.set_request_id(entry.id);
  made.set_differences(differences);
  made.set_by(Printable(by));
  made.set_unix_seconds(absl::ToUnixSeconds(absl::Now()));
  *(decision == Decision::kApproved ? run.mutable_approval()
                                    : run.mutable_rejection()) = made;
  *run.mutable_text() = DescribeRequest(run.request());
  v1::RequestText::Line& line = *run.mutable_text()->add_facts();
  line.set_label("Decision");
  line.set_text(
      decision == Decision::kPending
          ? "The decision on the plan was withdrawn."
          : absl::StrCat("The plan was ", DecisionName(decision), "."));
  if (decision == Decision::kApproved && !run.request().differences().empty())
    absl::StrAppend(line.mutable_text(),
                    " Differences: ", WordsOfChoice(differences).name, ".");
  const absl::Status added =
      RecordWriter(RecordFolder(state), std::move(run)).Add(0, 0);
  if (added.ok()) return added;
  return absl::DataLossError(absl::StrCat(
      "the decision holds, but is not in the record: ", added.message()));
}

absl::Status RecordHold(const SessionDriverOptions& options,
                        const v1::RunRequest& request) {
  if (!options.keeps_record) return absl::OkStatus();
  v1::RecordedRun run;
  *run.mutable_request() = request;
  *run.mutable_text() = DescribeRequest(request);
  *run.mutable_holds() = request.holds();
  if (run.holds().empty()) {
    run.add_holds(request.outside_budget()
                      ? "The run is outside the privacy budget."
                      : "This site approves each run.");
    v1::RequestText::Line& line = *run.mutable_text()->add_facts();
    line.set_label("Held");
    line.set_text(run.holds(0));
  }
  return RecordWriter(RecordFolder(options.state_folder), std::move(run))
      .Add(0, 0);
}

void RunRecorder::Serve(v1::RunRequest request) {
  expected_ = request;
  (expected_->survey() ? survey_ : rounds_) = std::move(request);
  selected_ = nullptr;
}

void RunRecorder::SetApproved(const std::optional<v1::RecordedRun>& approved) {
  const auto key = [](const std::optional<v1::RecordedRun>& run) {
    return run ? run->approval().SerializeAsString() : "";
  };
  if (key(approved) == key(approved_)) return;
  approved_ = approved;
  selected_ = nullptr;
}

bool RunRecorder::Record(v1::ClientMessage& message,
                         const v1::Tally* attached) {
  if (!options_.keeps_record) return true;
  uint64_t bytes = message.ByteSizeLong();
  if (const std::string* const error = ErrorOfMessage(message)) {
    CountError(*error, bytes);
  } else if (message.has_surveyed()) {
    if (Count(survey_, 1, bytes).ok()) return true;
    message.mutable_surveyed()->set_failure(kNotRecorded);
    return false;
  } else if (message.has_update_ready()) {
    for (const v1::Payload& payload : message.update_ready().payloads()) {
      bytes += payload.bytes();
    }
    if (attached != nullptr)
      bytes += AddedBytes(message.update_ready(), *attached);
    if (Count(rounds_, 1, bytes).ok()) return true;
    v1::TaskFailed failed;
    *failed.mutable_task() = message.update_ready().task();
    failed.set_reason(kNotRecorded);
    *message.mutable_task_failed() = std::move(failed);
    return false;
  } else if (message.has_peer_reports() || message.has_peer_done() ||
             message.has_result_piece()) {
    Count(rounds_, 0, bytes).IgnoreError();  // The peer's start made the entry.
  }
  return true;
}

void RunRecorder::Select(const v1::RunRequest& request) {
  v1::RecordedRun run = approved_.value_or(v1::RecordedRun());
  if (rejection_) {
    run.Clear();
    *run.mutable_rejection() = *rejection_;
  }
  if (!run.has_request()) *run.mutable_request() = request;
  if (entry_ && ContinuesEntry(entry_->run(), run)) return;
  *run.mutable_text() = DescribeRequest(run.request());
  entry_.emplace(RecordFolder(options_.state_folder), std::move(run));
}

absl::Status RunRecorder::Count(const v1::RunRequest& request, uint64_t answers,
                                uint64_t bytes) {
  if (!options_.keeps_record) return absl::OkStatus();
  if (selected_ != &request) {
    selected_ = nullptr;
    Select(request);
    if (request.outside_budget())
      PARLEY_RETURN_IF_ERROR(Logged(AddToLedgers()));
    selected_ = &request;
  }
  return Logged(entry_->Add(answers, bytes));
}

// A site must be able to refuse a run even if its disk is full.
void RunRecorder::CountError(const std::string& error, uint64_t bytes) {
  if (!expected_) return;
  if (!entry_ || rejection_ ||
      entry_->run().request().config().name() != expected_->config().name()) {
    selected_ = nullptr;
    Select(*expected_);
  }
  Logged(entry_->Add(0, bytes, Printable(error, 2000))).IgnoreError();
}

absl::Status RunRecorder::AddToLedgers() const {
  const v1::RunRequest& request = entry_->run().request();
  v1::LedgerException exception;
  exception.set_approved_by(entry_->run().approval().by());
  v1::LedgerRun& run = *exception.mutable_run();
  run.set_client(request.client());
  run.set_name(Printable(request.config().name()));
  run.set_id(request.run_id());
  run.set_submitted_by(Printable(request.submitted_by()));
  PARLEY_ASSIGN_OR_RETURN(
      const RunData data,
      DataForRun(options_.site, options_.own_data, request.config()));
  const PrivacySetup site = {options_.name, data.site, options_.state_folder};
  for (const auto& setup : {DatasetSetupOf(site), std::optional(site)}) {
    if (!setup || !setup->site.has_max_epsilon()) continue;
    PARLEY_RETURN_IF_ERROR(MakeFolders(setup->state_folder));
    PARLEY_ASSIGN_OR_RETURN(const auto ledger,
                            Ledger::Open(LedgerOptionsOf(*setup)));
    PARLEY_RETURN_IF_ERROR(ledger->AddException(exception, absl::Now()));
  }
  return absl::OkStatus();
}

absl::Status RunRecorder::Logged(const absl::Status& status) {
  const bool is_new = std::exchange(last_logged_, status) != status;
  if (status.ok()) return status;
  if (is_new) {
    LogError("cannot record run ",
             Printable(entry_->run().request().config().name()), ": ",
             status.message());
  }
  // With this code, the site tries the run again.
  return absl::ResourceExhaustedError(kNotRecorded);
}

}  // namespace parley

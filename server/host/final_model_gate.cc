#include "server/host/final_model_gate.h"

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/features/rules/wanted_clients.h"
#include "common/files/file_io.h"
#include "common/report/description_file.h"
#include "server/run/run_files.h"
#include "server/store/journal.h"
#include "server/store/run_store.h"

namespace parley {

absl::Status FinalModelGate::NoFinalModel() {
  return absl::NotFoundError(
      "there is no final model, because there is no such run or it has not "
      "finished");
}

absl::Status FinalModelGate::Check(const std::string& folder,
                                   const std::string* site, v1::RunFile file) {
  const auto text = ReadWhole(absl::StrCat(folder, "/", kStatusFile));
  const auto status = text.ok() ? ReadStatusJson(*text) : text.status();
  if (!status.ok()) return NoFinalModel();
  const bool is_stopped = status->state() == v1::STOPPED;
  if (status->state() != v1::FINISHED && !is_stopped) return NoFinalModel();
  if (site == nullptr && !is_stopped) return absl::OkStatus();
  if (key_ != folder + *text) {
    key_.clear();
    const absl::Status read = ReadRun(folder);
    if (!read.ok()) return is_stopped ? NoFinalModel() : read;
    key_ = folder + *text;
  }
  // The peers that saw the stop have saved their average, so one that missed it
  // must get the same.
  if (is_stopped && !gossips_) return NoFinalModel();
  if (site == nullptr) return absl::OkStatus();
  // The site may have saved a later average, which this would replace.
  if (absl::StrContains(status->detail(), kEarlierModelNote))
    return NoFinalModel();
  // Clients choose their own labels, so only the name can exclude one.
  const bool is_member = file == v1::RUN_FILE_FINAL_MODEL &&
                         cohort_.check_in_seconds() > 0 &&
                         CheckWanted(cohort_, *site, cohort_.label()).ok();
  if (!is_member && !sites_.contains(*site)) {
    return absl::PermissionDeniedError(absl::StrCat(
        "the final model is for the sites that took part in a round of the "
        "run, and ",
        *site, " took part in none"));
  }
  if (!withheld_) return absl::OkStatus();
  return absl::PermissionDeniedError(
      "the run withholds its final model from the sites "
      "(checkpoints.withhold_final_model)");
}

absl::Status FinalModelGate::ReadRun(const std::string& folder) {
  sites_.clear();
  cohort_.Clear();
  gossips_ = false;
  withheld_ = true;  // Unless the journal has the run's configuration.
  v1::JournalRecord record;
  const auto take = [&](absl::string_view bytes) {
    if (!record.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) {
      return;
    }
    if (record.has_run_opened()) {
      cohort_ = CohortWithinStudy(record.run_opened().config());
      gossips_ = record.run_opened().config().has_gossip();
      withheld_ =
          record.run_opened().config().checkpoints().withhold_final_model();
    }
    for (const v1::TaskOutcome& outcome : record.round_committed().outcomes()) {
      sites_.insert(outcome.client());
    }
    for (const auto& peer : record.membership().member()) {
      sites_.insert(peer.name());
    }
  };
  PARLEY_RETURN_IF_ERROR(
      ScanJournal(absl::StrCat(folder, "/", kJournalFile), take).status());
  if (!sites_.empty()) return absl::OkStatus();
  const absl::StatusOr<Json> description = ReadDescription(folder);
  if (absl::IsNotFound(description.status())) return absl::OkStatus();
  PARLEY_RETURN_IF_ERROR(description.status());
  if (const Json* const sites = description->Find("sites")) {
    for (const Json& site : sites->items()) {
      if (site.AsString() != nullptr) sites_.insert(*site.AsString());
    }
  }
  return absl::OkStatus();
}

}  // namespace parley

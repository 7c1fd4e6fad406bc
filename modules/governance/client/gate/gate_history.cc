// The part of the gate that compares a run with the site's history.
#include <algorithm>
#include <optional>
#include <string>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "client/session/site.h"
#include "client/tasks/failure_marks.h"
#include "common/base/log.h"
#include "common/base/printable.h"
#include "common/config/workload.h"
#include "common/files/file_io.h"
#include "common/wire/checksum.h"
#include "modules/governance/client/gate/gate.h"
#include "modules/governance/client/gate/gated_trainer.h"
#include "modules/governance/rules/model_choice.h"

namespace parley {
namespace {

std::optional<v1::RunOfChoice> PlaceInChoice(const v1::RunConfig& config) {
  std::optional<v1::RunConfig> whole = WholeChoiceOf(config);
  if (!whole) return std::nullopt;
  // The other settings determine the rows, and which of them are held out.
  v1::Data& data = *whole->mutable_data();
  data.clear_columns();
  data.clear_prepare();
  data.clear_by_name();
  v1::RunOfChoice place;
  place.set_settings(
      Checksum(absl::StrCat(config.choice().id(), " ", config.seed(), " ",
                            data.SerializeAsString())));
  if (!Describes(config)) {
    place.set_step(config.data().held_out() > 0 ? v1::RunOfChoice::TRIAL
                                                : v1::RunOfChoice::RESULT);
  }
  return place;
}

}  // namespace

v1::RowHistory Gate::Entries() const {
  v1::RowHistory run = table_->pending();
  // The folds' held-out rows are close to each other, which is part of what has
  // been accepted.
  const bool is_accepted_fold =
      !accepted_.empty() && absl::StrContains(config_.data().where(), "fold(");
  run.mutable_sets()->Assign(
      census_.sets.begin(),
      is_accepted_fold ? census_.sets.begin() + 1 : census_.sets.end());
  run.mutable_sets(0)->set_partners(rules_.partners);
  run.mutable_sets(0)->set_pooled(rules_.is_pooled);
  run.mutable_sets(0)->set_pooled_terms(table_->has_pooled_terms());
  const std::optional<v1::RunOfChoice> choice = PlaceInChoice(config_);
  const auto label = [&, &rows = census_.sets[0]](auto& entry) {
    entry.set_run(rows.run());
    entry.set_rows(DigestOf(rows));
    if (choice) *entry.mutable_choice() = *choice;
  };
  std::ranges::for_each(*run.mutable_groups(), label);
  std::ranges::for_each(*run.mutable_sketches(), label);
  run.MergeFrom(other_folds_);
  return run;
}

void Gate::ListAsSimilar(const Holds& differences, bool refused, bool held,
                         v1::RowHistory& history) const {
  const std::string& run = census_.sets[0].run();
  for (v1::SimilarRun& listed : *history.mutable_similar()) {
    if (refused || listed.refused() || listed.run() != run ||
        !std::ranges::equal(listed.differences(), differences))
      continue;
    return listed.set_held(listed.held() && held);
  }
  for (const std::string& difference : differences)
    LogWarning("run ", run, " could single people out. ", difference);
  v1::SimilarRun& similar = *history.add_similar();
  similar.set_time(absl::ToUnixSeconds(absl::Now()));
  similar.set_run(run);
  similar.set_dataset(config_.data().dataset());
  similar.set_submitted_by(Printable(submitter_));
  similar.mutable_differences()->Add(differences.begin(), differences.end());
  similar.set_refused(refused);
  similar.set_held(held);
}

Holds Gate::Preview(const RunData& data, const v1::RunConfig& config,
                    RowReader reader, const std::string& submitted_by) {
  submitter_ = submitted_by;
  // A session keeps its trainer, and so its rows, if the run is offered again.
  const bool keeps_rows = has_trainer_ && reader == RowReader::kTrainer;
  if (!ChecksRows(data, config) ||
      !(keeps_rows ? ApplyChoice(reader) : Check(data, config, reader)).ok() ||
      !ComparesRows())
    return {};
  // Otherwise a hold for the model's terms comes when the site has joined the
  // first round, which then waits. That is only worth it for a large table.
  constexpr size_t kMaxPreviewedRows = 100'000;
  const Workload& workload = WorkloadOf(config);
  if (reader == RowReader::kTrainer && !keeps_rows && table_->compares() &&
      !gap_.left_out() && census_.persons.size() <= kMaxPreviewedRows &&
      !config.evaluation().only() &&
      (workload.is_exact_analysis ||
       workload.answers == Workload::Answers::kUpdates)) {
    const TableSnapshot::Scope scope(snapshot_);
    if (!DeclareGradients(data.spec, config, *table_).ok()) return {};
  }
  absl::StatusOr<v1::RowHistory> copy = history_->Read();
  if (!copy.ok()) return {};
  Holds holds =
      RunComparison(rules_, accepted_, *copy).Add(Entries(), census_.left_out);
  if (holds.empty()) return holds;
  // Commit reports a history that cannot be written.
  history_
      ->Update([&](v1::RowHistory& history) {
        ListAsSimilar(holds, /*refused=*/false, /*held=*/true, history);
      })
      .IgnoreError();
  return holds;
}

absl::StatusOr<Holds> Gate::Commit() {
  if (!ComparesRows()) return Holds();
  if (committed_ && table_->pending().ByteSizeLong() == 0) return *committed_;
  const v1::Site::SimilarRows policy = rules_.similar_rows;
  Holds differences;
  bool refused = false;
  const absl::Status recorded = history_->Update([&](v1::RowHistory& history) {
    v1::RowHistory next = history;
    RunComparison comparison(rules_, accepted_, next);
    differences = comparison.Add(Entries(), census_.left_out);
    const bool approved =
        std::ranges::all_of(differences, [this](const std::string& hold) {
          return std::ranges::count(decisions_.approved, hold) > 0;
        });
    refused = policy == v1::Site::REFUSE && !differences.empty();
    is_held_ = policy == v1::Site::HOLD && !approved;
    if (approved) comparison.Accept(!differences.empty());
    if (!refused && !is_held_) history.Swap(&next);
    if (!differences.empty())
      ListAsSimilar(differences, refused, is_held_, history);
  });
  if (!recorded.ok()) {
    LogWarning("cannot record the rows of run ", census_.sets[0].run(), ": ",
               recorded.message());
    if (policy != v1::Site::RECORD) {
      // With this code, the site tries the run again.
      if (IsDiskFull(recorded)) {
        return Marked(absl::ResourceExhaustedError("this site's disk is full"),
                      kPublicMark);
      }
      return RefusedBySite(
          "this site cannot compare the run's rows with those of earlier runs, "
          "and its log has the reason",
          "similar_rows");
    }
  }
  if (refused) {
    return RefusedBySite(
        absl::StrCat("the run's rows or groups may differ from those of an "
                     "earlier run or export, or from the whole data set, by ",
                     rules_.TooFew(),
                     "; with --state and the setting HOLD, this site's "
                     "administrator could approve it"),
        "similar_rows");
  }
  if (is_held_) return differences;
  table_->pending().Clear();
  committed_ = policy == v1::Site::HOLD ? differences : Holds();
  return *committed_;
}

}  // namespace parley

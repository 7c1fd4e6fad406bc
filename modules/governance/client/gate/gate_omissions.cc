// The part of the gate that lets a site take part in spite of rare persons.
#include <algorithm>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "client/session/site.h"
#include "common/base/status_macros.h"
#include "common/config/model_options.h"
#include "common/config/run_queries.h"
#include "modules/governance/client/gate/extreme_values.h"
#include "modules/governance/client/gate/gate.h"
#include "modules/governance/client/gate/rare_persons.h"
#include "modules/governance/client/gate/withheld_features.h"
#include "modules/governance/rules/model_choice.h"

namespace parley {
namespace {

// A site leaves out at most one of so many persons, and otherwise refuses. The
// coordinator has a stricter limit for all sites together.
constexpr int64_t kPersonsPerRarePerson = 3;
// Rather than lose more than one of so many, it holds out none.
constexpr int64_t kPersonsPerRarePersonOfSplit = 10;
// To avoid a hold, it stays within the coordinator's limit.
constexpr int64_t kPersonsPerCompanion = 20;

}  // namespace

absl::Status Gate::TakeCensus(RowReader reader) {
  return UpdateCensus(data_.spec, config_, reader, rules_, census_, may_split_)
      .status();
}

void Gate::Omit(const std::set<uint64_t>& persons, PersonHasher hash_of) {
  snapshot_.LeaveOut([persons, hash_of](const CsvRows& rows) mutable {
    return persons.contains(hash_of(rows));
  });
}

bool Gate::IsNearEarlierRows() const {
  v1::RowHistory history = history_->Read().value_or(v1::RowHistory());
  const RunComparison comparison(rules_, accepted_, history);
  return std::ranges::any_of(census_.sets, [&](const v1::RowSet& rows) {
    return comparison.IsNearAny(rows);
  });
}

// The runs of a choice all leave out the same persons. They would otherwise
// differ by a few, and be held for that.
absl::Status Gate::LeaveOut(std::set<uint64_t> persons, RowReader reader) {
  const bool is_final = config_.has_choice() && HasModel(config_) &&
                        config_.data().held_out() == 0;
  if (!is_final) return LeaveOutForRun(persons, reader);
  const v1::RunConfig own = config_;
  config_.mutable_data()->set_held_out(kChoiceHeldOut);
  config_.mutable_data()->set_held_out_by_content(true);
  const absl::Status status = LeaveOutForRun(persons, reader);
  config_ = own;
  may_split_ = true;
  return status;
}

absl::Status Gate::LeaveOutForRun(const std::set<uint64_t>& persons,
                                  RowReader reader) {
  const bool searches = checks_rows_ && LeavesOutRarePersons(rules_, config_) &&
                        AllowsSettings(data_.site, config_).ok();
  may_split_ = true;
  if (std::exchange(has_left_out_rare_, false)) census_.key.clear();
  if (persons.empty() && !searches) return absl::OkStatus();
  const TableSnapshot::Scope scope(snapshot_);
  PARLEY_ASSIGN_OR_RETURN(const PersonHasher hash_of,
                          PersonHasher::Create(data_.spec, rules_.unit_column));
  if (!persons.empty()) Omit(persons, hash_of);
  // CheckRows reports any error of these readings.
  if (!searches || !TakeCensus(reader).ok()) return absl::OkStatus();
  rows_with_rare_ = std::ssize(census_.used);
  const int64_t used = census_.PersonsIn(census_.used);
  const int64_t most = used / kPersonsPerRarePerson;
  if (rules_.pools_model) {
    // A rare class is left to the totals, unless the site can spare its rows.
    const bool has_classes = TargetKindOf(config_.model()) != TargetKind::kReal;
    PARLEY_RETURN_IF_ERROR(
        LeaveOutRare(persons, hash_of, reader, used,
                     has_classes ? used / kPersonsPerCompanion : most)
            .status());
    return ReplaceExtremeValues(reader);
  }
  // Among fewer training rows, a wide model isolates more persons.
  if (census_.trains != census_.used) {
    const int64_t few =
        std::max(2 * rules_.min_persons, used / kPersonsPerRarePersonOfSplit);
    PARLEY_ASSIGN_OR_RETURN(
        may_split_,
        LeaveOutRare(persons, hash_of, reader, used, std::min(most, few)));
    if (may_split_) return absl::OkStatus();
  }
  PARLEY_ASSIGN_OR_RETURN(const bool suffices,
                          LeaveOutRare(persons, hash_of, reader, used, most));
  if (!suffices) may_split_ = true;  // CheckRows refuses the run as it is.
  return absl::OkStatus();
}

absl::Status Gate::ReplaceExtremeValues(RowReader reader) {
  // CheckRows reports any error of these readings.
  if (!TakeCensus(reader).ok()) return absl::OkStatus();
  auto edits = FindExtremeValues(data_.spec, config_, rules_, census_);
  if (!edits.ok() || edits->empty()) return edits.status();
  snapshot_.Edit(std::make_shared<TableSnapshot::CellEdits>(*std::move(edits)));
  return absl::OkStatus();
}

absl::StatusOr<std::set<uint64_t>> Gate::FindRare(int64_t most) const {
  // Whomever only rare terms isolate stays in a predictive model, and the site
  // withholds those features instead.
  RareSearch search = OnlyPredicts(config_) ? RareSearch::kCommonTerms
                                            : RareSearch::kAllColumns;
  if (rules_.pools_model) search = RareSearch::kNoColumns;
  const auto find = [&](const std::vector<bool>& rows, RareSearch columns) {
    return FindRarePersons(data_.spec, config_, rules_, census_, rows, columns,
                           most);
  };
  PARLEY_ASSIGN_OR_RETURN(std::set<uint64_t> rare,
                          find(census_.trains, search));
  if (!rare.empty() || census_.trains == census_.used) return rare;
  // A choice ends with a model of all rows.
  if (config_.has_choice()) {
    PARLEY_ASSIGN_OR_RETURN(rare, find(census_.used, search));
  }
  if (!rare.empty() || rules_.pools_model ||
      TargetKindOf(config_.model()) != TargetKind::kReal)
    return rare;
  return find(census_.HeldOut(), RareSearch::kNoColumns);
}

absl::StatusOr<bool> Gate::LeaveOutRare(const std::set<uint64_t>& persons,
                                        const PersonHasher& hash_of,
                                        RowReader reader, int64_t used,
                                        int64_t most) {
  std::set<uint64_t> all = persons;
  // Without some persons, others may be held out than before.
  while (TakeCensus(reader).ok()) {
    absl::StatusOr<std::set<uint64_t>> rare = FindRare(most);
    if (!rare.ok()) break;
    int64_t lacking =
        has_left_out_rare_ ? 0 : rules_.min_persons - std::ssize(*rare);
    if (rare->empty()) {
      // The site's own omissions should not make the run similar to another.
      lacking = rules_.min_persons;
      const int64_t omitted = std::ssize(all) - std::ssize(persons);
      if (!has_left_out_rare_ ||
          omitted + lacking > used / kPersonsPerCompanion ||
          !IsNearEarlierRows())
        break;
    }
    all.merge(*rare);
    if (lacking > 0) {
      Omit(all, hash_of);
      PARLEY_ASSIGN_OR_RETURN(
          std::set<uint64_t> companions,
          FindCompanions(data_.spec, config_, rules_, lacking));
      all.merge(companions);
    }
    has_left_out_rare_ = std::cmp_less_equal(all.size() - persons.size(), most);
    Omit(has_left_out_rare_ ? all : persons, hash_of);
    census_.key.clear();
    if (!has_left_out_rare_) return false;
  }
  return true;
}

}  // namespace parley

#include "modules/governance/client/gate/similar_runs.h"

#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "modules/governance/client/gate/row_census.h"

namespace parley {
namespace {

constexpr size_t kMaxNamedRuns = 3;
// The persons of a larger difference are accepted only where the rows differ.
constexpr size_t kMaxFewPersons = 50;

void AddSketch(absl::Span<const double> basis, ColumnSpace& space) {
  for (size_t i = 0; i < basis.size(); i += kRowBuckets) {
    space.Add(basis.subspan(i, kRowBuckets));
  }
}

bool Determines(const v1::ColumnSketch& wide, const v1::ColumnSketch& narrow) {
  // Parley 0.5 did not list times, weights and strata.
  if (!wide.accepted() || wide.too_wide() != 0 || narrow.too_wide() != 0 ||
      !(std::ranges::includes(wide.sources(), narrow.sources()) ||
        (wide.rows() == 0 &&
         std::ranges::includes(narrow.sources(), wide.sources()))))
    return false;
  ColumnSpace both(kRowBuckets);
  AddSketch(wide.basis(), both);
  AddSketch(narrow.basis(), both);
  return std::ssize(both.basis()) == wide.basis_size();
}

// Returns the buckets that the sketches isolate together, and neither alone.
std::vector<int> IsolatedTogether(absl::Span<const double> a,
                                  absl::Span<const double> b, double limit) {
  ColumnSpace first(kRowBuckets), second(kRowBuckets);
  AddSketch(a, first);
  AddSketch(b, second);
  ColumnSpace both = first;
  AddSketch(b, both);
  std::vector<int> buckets;
  for (int i = 0; i < kRowBuckets; ++i) {
    // A person with many rows may have a high leverage in one sketch alone.
    const double rest =
        1 - std::max(first.leverages()[i], second.leverages()[i]);
    if (rest > 1e-9 && 1 - both.leverages()[i] < (1 - limit) * rest)
      buckets.push_back(i);
  }
  return buckets;
}

bool IsSameEntry(const v1::RowSet& a, const v1::RowSet& b) {
  return a.run() == b.run() && std::ranges::equal(a.counts(), b.counts());
}

// Sketches are large, so runs share them.
bool IsSameEntry(const v1::ColumnSketch& a, const v1::ColumnSketch& b) {
  return std::ranges::equal(a.sources(), b.sources()) &&
         a.too_wide() == b.too_wide() &&
         std::ranges::equal(a.basis(), b.basis());
}

// Returns the index of the first entry that is the same, which it may append.
template <typename T>
int FindOrAppend(google::protobuf::RepeatedPtrField<T>& list, const T& entry) {
  int index = 0;
  while (index < list.size() && !IsSameEntry(list[index], entry)) ++index;
  if (index == list.size()) *list.Add() = entry;
  return index;
}

// These count as one run. A trial lacks the held-out rows, which are drawn at
// random like a batch of SGD, and the first step only counts the outcome.
template <typename Entry>
bool AreStepsOfOneChoice(const Entry& a, const Entry& b) {
  return a.has_choice() && b.has_choice() &&
         a.choice().settings() == b.choice().settings() &&
         a.choice().step() != b.choice().step();
}

template <typename Entry>
std::string CombinedWith(const Entry& own, const Entry& other) {
  return "Its sums, combined with " + (other.run() == own.run()
                                           ? "each other"
                                           : "those of run " + other.run());
}

}  // namespace

RunComparison::RunComparison(const DisclosureRules& rules,
                             const SmallDifferences& accepted,
                             v1::RowHistory& history)
    : rules_(rules),
      history_(history),
      rule_{rules.min_persons, !rules.unit_column.empty()},
      accepts_(!accepted.empty()) {
  for (const v1::SmallDifference& difference : accepted) {
    std::vector<uint64_t> persons(difference.persons().begin(),
                                  difference.persons().end());
    if (!rule_.by_person) SeparateEqualRows(persons);
    for (const uint64_t person : persons) {
      rule_.accepted.push_back(person);
      if (persons.size() <= kMaxFewPersons) few_.push_back(person);
    }
  }
  for (int i = 0; i < history.sets_size(); ++i) {
    first_.emplace(DigestOf(history.sets(i)), i);
    if (history.sets(i).approved()) approved_[DigestOf(history.sets(i))] = i;
  }
}

template <typename Entry>
const v1::RowSet* RunComparison::RowsOf(const Entry& entry) const {
  if (first_.contains(entry.rows()))
    return &history_.sets(first_.at(entry.rows()));
  const auto named =
      std::ranges::find(history_.sets(), entry.run(), &v1::RowSet::run);
  return entry.rows() != 0 || named == history_.sets().end() ? nullptr
                                                             : &*named;
}

bool RunComparison::AreDecided(const v1::RowSet& own,
                               const v1::RowSet* other) const {
  const int64_t apart = other == nullptr ? 0 : rule_.Apart(own, *other);
  if (apart < rule_.min_persons) return apart > 0;
  // An approval covers the sets that existed then.
  const auto precedes_approval = [this](const v1::RowSet& a,
                                        const v1::RowSet& b) {
    const auto first = first_.find(DigestOf(a)),
               approved = approved_.find(DigestOf(b));
    return first != first_.end() && approved != approved_.end() &&
           first->second < approved->second;
  };
  return precedes_approval(*other, own) || precedes_approval(own, *other);
}

void RunComparison::Prepare(const v1::RowSet& rows,
                            Declarations::Options& options) const {
  options.rule = rule_;
  const uint64_t digest = DigestOf(rows);
  for (const v1::GroupSketch& groups : history_.groups()) {
    if (AreDecided(rows, RowsOf(groups)) ||
        (groups.terms() && groups.rows() != digest))
      continue;
    // An administrator who decides each time also decides about other rows.
    const bool avoids = rules_.similar_rows == v1::Site::REFUSE ||
                        (rules_.similar_rows == v1::Site::HOLD &&
                         (accepts_ || groups.rows() == digest));
    (avoids ? options.avoided : options.others).push_back(groups);
  }
}

bool RunComparison::IsNearAny(const v1::RowSet& rows) const {
  bool is_near = false;
  for (const v1::RowSet& set : history_.sets()) {
    const int64_t apart = rule_.Apart(set, rows);
    if (apart == 0 && set.accepted()) return false;
    is_near |= rule_.IsSmall(apart) && !rule_.Accepts(set, rows);
  }
  return is_near;
}

Holds RunComparison::Add(const v1::RowHistory& run, int64_t left_out) {
  if (rules_.has_plan || rules_.is_automatic) left_out = 0;
  for (const v1::RowSet& rows : run.sets())
    CompareRows(rows, std::exchange(left_out, 0));
  if (!own_sets_.empty()) {
    ComparePartners(own_sets_.front());
    ComparePooledTerms(own_sets_.front(), run.sets(0).pooled_terms());
  }
  for (const v1::GroupSketch& sketch : run.groups()) CompareGroups(sketch);
  for (const v1::ColumnSketch& sketch : run.sketches()) CompareSums(sketch);
  return holds_;
}

void RunComparison::Accept(bool by_administrator) {
  for (const int i : own_sets_) {
    history_.mutable_sets(i)->set_accepted(true);
    if (by_administrator && differs_in_rows_)
      history_.mutable_sets(i)->set_approved(true);
  }
  for (const int i : own_sketches_)
    history_.mutable_sketches(i)->set_accepted(true);
}

void RunComparison::CompareRows(const v1::RowSet& rows, int64_t left_out) {
  const int own =
      own_sets_.emplace_back(FindOrAppend(*history_.mutable_sets(), rows));
  first_.emplace(DigestOf(rows), own);
  std::vector<std::pair<int64_t, int>> near;  // Distances and indices.
  for (int i = own - 1; i >= 0; --i) {
    const v1::RowSet& set = history_.sets(i);
    const int64_t apart = rule_.Apart(set, rows);
    if (apart == 0 && set.accepted()) return;
    if (rule_.IsSmall(apart) && !rule_.Accepts(set, rows))
      near.emplace_back(apart, i);
  }
  // The oldest of the nearest rarely changes while a request waits.
  if (!near.empty() && holds_.size() < kMaxNamedRuns) {
    const auto [apart, i] = std::ranges::min(near);
    const v1::RowSet& set = history_.sets(i);
    Note(apart,
         absl::StrCat("those of run ", set.run(),
                      set.dataset().empty() ? "" : " on ", set.dataset()));
  }
  if (rule_.IsSmall(left_out)) Note(left_out, "the whole data set");
  if (near.empty()) CompareSizes(own);
}

// A new column or date in every row changes all hashes, which leaves only the
// sizes to compare.
void RunComparison::CompareSizes(int own) {
  const v1::RowSet& rows = history_.sets(own);
  std::map<int64_t, const v1::RowSet*> unmatched;
  bool is_known_export = false;
  for (int i = 0; i < own && rows.first_row() != 0; ++i) {
    const v1::RowSet& set = history_.sets(i);
    if (set.dataset() != rows.dataset()) continue;
    if (set.first_row() == rows.first_row()) {
      unmatched.erase(SizeOf(set));
      is_known_export |= set.accepted();
    } else if (set.first_row() != 0 && ShareFewRows(rows, set)) {
      unmatched.emplace(SizeOf(set), &set);
    }
  }
  for (const auto& [size, set] : unmatched) {
    const int64_t apart = std::abs(size - SizeOf(rows));
    if (!rule_.IsSmall(apart) || unmatched.contains(SizeOf(rows))) continue;
    return Hold(
        absl::StrCat("The table has been rewritten since run ", set->run(),
                     ", whose rows may differ from this run's by only ", apart,
                     "."),
        /*for_rows=*/true);
  }
  // One person may have been added or corrected, so each such export takes a
  // decision.
  if (unmatched.empty() || is_known_export) return;
  Hold(absl::StrCat("The table has been rewritten since run ",
                    unmatched.begin()->second->run(),
                    ", so this site cannot tell whether only a few rows or "
                    "values have changed."),
       /*for_rows=*/true);
}

void RunComparison::ComparePartners(int own) {
  const v1::RowSet& rows = history_.sets(own);
  const v1::RowSet* other = nullptr;
  for (int i = 0; i < own && !rows.partners().empty(); ++i) {
    const v1::RowSet& set = history_.sets(i);
    if (set.dataset() != rows.dataset()) continue;
    if (set.partners() == rows.partners()) {
      if (set.pooled() || !rows.pooled()) return;
    } else if (other == nullptr && (set.pooled() || rows.pooled())) {
      other = &set;
    }
  }
  if (other == nullptr) return;
  Hold(absl::StrCat(
           "Its other sites are ", rows.partners(), ", but those of run ",
           other->run(), " were ",
           other->partners().empty() ? "not recorded" : other->partners(),
           ". If they differ, that could show a site's small groups."),
       /*for_rows=*/false);
}

// However many rows two runs differ by, a term's few persons may be among them,
// while the other sites' sums for that term stay the same.
void RunComparison::ComparePooledTerms(int own, bool has_pooled_terms) {
  v1::RowSet& rows = *history_.mutable_sets(own);
  // The survey has added the set before the terms were known.
  if (has_pooled_terms) rows.set_pooled_terms(true);
  const v1::RowSet* other = nullptr;
  for (int i = 0; i < own; ++i) {
    const v1::RowSet& set = history_.sets(i);
    if (set.dataset() != rows.dataset()) continue;
    if (DigestOf(set) == DigestOf(rows)) {
      if (set.pooled_terms() || !rows.pooled_terms()) return;
    } else if (other == nullptr &&
               (set.pooled_terms() || rows.pooled_terms())) {
      other = &set;
    }
  }
  if (other == nullptr) return;
  Hold(absl::StrCat("Its rows differ from those of run ", other->run(),
                    ", and one of the two has a term for only one or two "
                    "persons of this site. The difference could show them."),
       /*for_rows=*/false);
}

// A hold for other rows covers all sums that differ in their rows.
bool RunComparison::NeedsComparing(const v1::RowSet& own,
                                   const v1::RowSet* other) const {
  return !AreDecided(own, other) && !(differs_in_rows_ && other != nullptr &&
                                      rule_.Apart(own, *other) > 0);
}

void RunComparison::CompareGroups(const v1::GroupSketch& sketch) {
  auto& all = *history_.mutable_groups();
  const auto same =
      std::ranges::find_if(all, [&](const v1::GroupSketch& other) {
        return other.rows() == sketch.rows() &&
               other.terms() == sketch.terms() &&
               std::ranges::equal(other.pooled(), sketch.pooled(), {}, DigestOf,
                                  DigestOf) &&
               std::ranges::equal(other.cells(), sketch.cells(), {}, DigestOf,
                                  DigestOf) &&
               std::ranges::equal(other.groups(), sketch.groups(), {}, DigestOf,
                                  DigestOf);
      });
  v1::GroupSketch added = sketch;
  added.clear_columns();
  std::set<std::vector<const v1::GroupSketch*>> compared;
  for (const std::string& column : sketch.columns()) {
    if (same != all.end() && std::ranges::count(same->columns(), column) > 0)
      continue;
    added.add_columns(column);
    std::vector<const v1::GroupSketch*> known;
    for (const v1::GroupSketch& other : all) {
      if (std::ranges::count(other.columns(), column) > 0 &&
          !AreStepsOfOneChoice(sketch, other) &&
          (other.rows() == sketch.rows() ||
           !(other.terms() || sketch.terms() ||
             (accepts_ && other.predicted()))) &&
          NeedsComparing(*RowsOf(sketch), RowsOf(other)))
        known.push_back(&other);
    }
    if (!compared.insert(known).second) continue;
    int close = -1;
    for (int i = 0; i < std::ssize(known) && close < 0; ++i) {
      if (rule_.CouldComplete(sketch, *known[i]) ||
          rule_.CouldComplete(*known[i], sketch) ||
          rule_.HasCloseCell(sketch, *known[i]) ||
          rule_.HasCloseCell(*known[i], sketch))
        close = i;
    }
    for (int size = 1; size <= sketch.groups_size() && close < 0; ++size)
      close = rule_.FindTooClose(
          absl::MakeConstSpan(sketch.groups().data(), size), known);
    if (close < 0) continue;
    Hold(absl::StrCat(CombinedWith(sketch, *known[close]), ", give sums over ",
                      rules_.TooFew(), "."),
         known[close]->rows() != sketch.rows());
  }
  if (same == all.end()) {
    all.Add(std::move(added));
  } else {
    same->mutable_columns()->MergeFrom(added.columns());
  }
}

// Several persons share a bucket, so the second sketches must confirm the
// person.
bool RunComparison::IsolatesAccepted(const v1::ColumnSketch& a,
                                     const v1::ColumnSketch& b, int bucket,
                                     double limit) const {
  const std::vector<int> second =
      IsolatedTogether(a.second_basis(), b.second_basis(), limit);
  return std::ranges::any_of(few_, [&](uint64_t person) {
    return std::cmp_equal(person % kRowBuckets, bucket) &&
           (second.empty() ||
            std::ranges::count(second,
                               static_cast<int>((person >> kSecondSketchShift) %
                                                kRowBuckets)) > 0);
  });
}

void RunComparison::CompareSums(const v1::ColumnSketch& sketch) {
  const int own = own_sketches_.emplace_back(
      FindOrAppend(*history_.mutable_sketches(), sketch));
  if (history_.sketches(own).accepted()) return;
  const double limit = std::max(rules_.max_leverage, kDefaultMaxLeverage);
  const v1::RowSet& rows = *RowsOf(sketch);
  for (int i = 0; i < own; ++i) {
    const v1::ColumnSketch& other = history_.sketches(i);
    const v1::RowSet* const other_rows = RowsOf(other);
    // Only sums over the same column can be subtracted.
    if (std::ranges::find_first_of(sketch.sources(), other.sources()) ==
            sketch.sources().end() ||
        AreStepsOfOneChoice(sketch, other) || !NeedsComparing(rows, other_rows))
      continue;
    if (sketch.too_wide() != 0 || other.too_wide() != 0) {
      // The run's own survey has summed the same rows and columns.
      if (other.run() == sketch.run() &&
          (sketch.too_wide() == 0 || other.too_wide() == 0))
        continue;
      return Hold(CombinedWith(sketch, other) +
                      ", have too many columns for this site to tell whether "
                      "they single out one person.",
                  /*for_rows=*/false);
    }
    const auto differs_in = [&](int bucket) {
      return other_rows != nullptr &&
             rows.counts(bucket) != other_rows->counts(bucket);
    };
    if (std::ranges::all_of(
            IsolatedTogether(sketch.basis(), other.basis(), limit),
            [&](int bucket) {
              return (accepts_ && differs_in(bucket)) ||
                     IsolatesAccepted(sketch, other, bucket, limit);
            }))
      continue;
    if (std::ranges::any_of(history_.sketches(), [&](const auto& wide) {
          return Determines(wide, sketch);
        }))
      return;
    const bool differs =
        other_rows != nullptr && rule_.Apart(rows, *other_rows) > 0;
    Hold(CombinedWith(sketch, other) + ", could single out one person.",
         differs);
    if (!differs) return;
  }
}

void RunComparison::Note(int64_t count, absl::string_view other) {
  const bool explains = rules_.similar_rows == v1::Site::HOLD && holds_.empty();
  Hold(absl::StrCat("Its rows differ from ", other, " by ", count,
                    rule_.by_person ? " person" : " row",
                    count == 1 ? "." : "s.",
                    explains ? " If you approve it, later runs on either set "
                               "of rows are not held for that."
                             : ""),
       /*for_rows=*/true);
}

void RunComparison::Hold(std::string text, bool for_rows) {
  differs_in_rows_ = differs_in_rows_ || for_rows;
  if (std::ranges::count(holds_, text) == 0) holds_.push_back(std::move(text));
}

}  // namespace parley

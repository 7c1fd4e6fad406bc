#include "modules/governance/client/gate/similar_runs.h"

#include <algorithm>
#include <cstdint>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "common/base/printable.h"

namespace parley {
namespace {

constexpr size_t kMaxNamedRuns = 3;
constexpr int kSketchSize = RowHistory::kSketchBuckets;
// With more columns, buckets would have a high leverage by chance.
constexpr int64_t kMaxSketchedColumns = 100;

void AddSketch(const v1::ColumnSketch& sketch, ColumnSpace& space) {
  for (int i = 0; i < sketch.basis_size(); i += kSketchSize) {
    space.Add(absl::MakeConstSpan(sketch.basis()).subspan(i, kSketchSize));
  }
}

// Returns whether the sketches isolate a bucket that neither does alone.
bool IsolateTogether(const v1::ColumnSketch& a, const v1::ColumnSketch& b,
                     double limit) {
  ColumnSpace first(kSketchSize), second(kSketchSize);
  AddSketch(a, first);
  AddSketch(b, second);
  ColumnSpace both = first;
  AddSketch(b, both);
  for (int i = 0; i < kSketchSize; ++i) {
    // A person with many rows may have a high leverage in one sketch alone.
    const double rest =
        1 - std::max(first.leverages()[i], second.leverages()[i]);
    if (rest > 1e-9 && 1 - both.leverages()[i] < (1 - limit) * rest)
      return true;
  }
  return false;
}

bool IsSameEntry(const v1::RowSet& a, const v1::RowSet& b) {
  return a.run() == b.run() && RowsApart(a, b) == 0;
}

// Sketches are large, so runs share them.
bool IsSameEntry(const v1::ColumnSketch& a, const v1::ColumnSketch& b) {
  return std::ranges::equal(a.sources(), b.sources()) &&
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

class RunComparison {
 public:
  RunComparison(const DisclosureRules& rules, v1::RowHistory& history)
      : rules_(rules), history_(history) {}

  // `left_out` is the set's distance from the whole data set, or 0 to ignore
  // it.
  void CompareRows(const v1::RowSet& rows, int64_t left_out) {
    const int own = FindOrAppend(*history_.mutable_sets(), rows);
    std::vector<std::pair<int64_t, int>> near;  // Distances and indices.
    bool repeats = false;
    for (int i = own - 1; i >= 0; --i) {
      const v1::RowSet& set = history_.sets(i);
      const int64_t apart = rules_.unit_column.empty()
                                ? RowsApart(set, rows)
                                : PersonsApart(set, rows);
      repeats = repeats || (apart == 0 && set.accepted());
      if (!IsSmall(apart)) continue;
      near.emplace_back(apart, i);
      near_runs_.insert(set.run());
    }
    if (rules_.complete && repeats) return;
    // The oldest of the nearest rarely changes while a request waits.
    if (rules_.complete && !near.empty()) near = {std::ranges::min(near)};
    for (const auto& [apart, i] : near) {
      if (holds_.size() >= kMaxNamedRuns) break;
      const v1::RowSet& set = history_.sets(i);
      Note(apart,
           absl::StrCat("those of run ", set.run(),
                        set.dataset().empty() ? "" : " on ", set.dataset()));
    }
    if (IsSmall(left_out)) Note(left_out, "the whole data set");
  }

  void CompareSums(const v1::ColumnSketch& sketch) {
    const int own = FindOrAppend(*history_.mutable_sketches(), sketch);
    const v1::ColumnSketch& first = history_.sketches(own);
    if (first.accepted() && first.run() != sketch.run()) return;
    const double limit = std::max(rules_.max_leverage, kDefaultMaxLeverage);
    for (int i = 0; i < own && holds_.empty(); ++i) {
      const v1::ColumnSketch& other = history_.sketches(i);
      // Only sums over the same column can be subtracted.
      if (!near_runs_.contains(other.run()) &&
          std::ranges::find_first_of(sketch.sources(), other.sources()) !=
              sketch.sources().end() &&
          IsolateTogether(sketch, other, limit)) {
        holds_.push_back(absl::StrCat("Its sums, combined with ",
                                      other.run() == sketch.run()
                                          ? "each other"
                                          : "those of run " + other.run(),
                                      ", could single out one person."));
      }
    }
  }

  const Holds& holds() const { return holds_; }

 private:
  bool IsSmall(int64_t count) const {
    return count > 0 && count < rules_.min_persons;
  }

  void Note(int64_t count, absl::string_view other) {
    std::string text =
        absl::StrCat("Its rows differ from ", other, " by ", count,
                     rules_.unit_column.empty() ? " row" : " person",
                     count == 1 ? "." : "s.");
    if (rules_.complete && rules_.similar_rows == v1::Site::HOLD &&
        holds_.empty()) {
      text +=
          " If you approve it, later runs on either set of rows are not held "
          "for that.";
    }
    if (std::ranges::count(holds_, text) == 0)
      holds_.push_back(std::move(text));
  }

  const DisclosureRules& rules_;
  v1::RowHistory& history_;
  std::set<std::string> near_runs_;  // CompareRows has decided about these.
  Holds holds_;
};

}  // namespace

void SketchBuilder::Add(const std::vector<double>& column) {
  std::vector<double> buckets(kSketchSize);
  for (size_t i = 0; i < census_.hashes.size(); ++i) {
    const uint64_t hash = census_.hashes[i];
    buckets[hash % kSketchSize] +=
        hash / kSketchSize % 2 == 0 ? column[i] : -column[i];
  }
  space_.Add(buckets);
}

void SketchBuilder::Finish(const std::set<std::string>& sources,
                           std::vector<v1::ColumnSketch>& sketches) const {
  const std::vector<double>& basis = space_.basis();
  if (basis.empty() || std::ssize(basis) > kMaxSketchedColumns * kSketchSize)
    return;
  v1::ColumnSketch& sketch = sketches.emplace_back();
  sketch.set_run(census_.sets[0].run());
  for (const std::string& name : sources) sketch.add_sources(Printable(name));
  sketch.mutable_basis()->Assign(basis.begin(), basis.end());
}

Holds CompareAndRemember(const RowCensus& census,
                         const std::vector<v1::ColumnSketch>& sketches,
                         const DisclosureRules& rules,
                         v1::RowHistory& history) {
  RunComparison comparison(rules, history);
  for (const v1::RowSet& rows : census.sets) {
    const bool is_first = &rows == census.sets.data();
    comparison.CompareRows(rows,
                           is_first && !rules.has_plan ? census.left_out : 0);
  }
  for (const v1::ColumnSketch& sketch : sketches)
    comparison.CompareSums(sketch);
  return comparison.holds();
}

void AcceptRun(const RowCensus& census,
               const std::vector<v1::ColumnSketch>& sketches,
               v1::RowHistory& history) {
  const auto accept = [](auto& list, const auto& entries) {
    for (const auto& entry : entries)
      list[FindOrAppend(list, entry)].set_accepted(true);
  };
  accept(*history.mutable_sets(), census.sets);
  accept(*history.mutable_sketches(), sketches);
}

}  // namespace parley

#include "client/session/gate/similar_runs.h"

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
    if (both.leverages()[i] > limit &&
        std::max(first.leverages()[i], second.leverages()[i]) <= limit)
      return true;
  }
  return false;
}

// Returns the index of the first entry that is the same, which it may append.
template <typename T, typename Same>
int FindOrAppend(google::protobuf::RepeatedPtrField<T>& list, const T& entry,
                 Same is_same) {
  const auto index =
      static_cast<int>(std::ranges::find_if(list, is_same) - list.begin());
  if (index == list.size()) *list.Add() = entry;
  return index;
}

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
  Holds found;
  const bool persons = !rules.unit_column.empty();
  const auto note = [&](int64_t count, absl::string_view other) {
    if (count == 0 || count >= rules.min_persons) return;
    std::string text =
        absl::StrCat("Its rows differ from ", other, " by ", count,
                     persons ? " person" : " row", count == 1 ? "." : "s.");
    if (std::ranges::count(found, text) == 0) found.push_back(std::move(text));
  };
  for (const v1::RowSet& rows : census.sets) {
    int i =
        FindOrAppend(*history.mutable_sets(), rows, [&](const v1::RowSet& set) {
          return set.run() == rows.run() && RowsApart(set, rows) == 0;
        });
    while (--i >= 0 && found.size() < kMaxNamedRuns) {
      const v1::RowSet& set = history.sets(i);
      note(persons ? PersonsApart(set, rows) : RowsApart(set, rows),
           absl::StrCat("those of run ", set.run(),
                        set.dataset().empty() ? "" : " on ", set.dataset()));
    }
  }
  if (!rules.has_plan) note(census.left_out, "the whole data set");
  const double limit = std::max(rules.max_leverage, kDefaultMaxLeverage);
  for (const v1::ColumnSketch& sketch : sketches) {
    const int own = FindOrAppend(
        *history.mutable_sketches(), sketch,
        [&](const v1::ColumnSketch& other) {
          return std::ranges::equal(other.sources(), sketch.sources()) &&
                 std::ranges::equal(other.basis(), sketch.basis());
        });
    for (int i = 0; i < own && found.empty(); ++i) {
      const v1::ColumnSketch& other = history.sketches(i);
      // Only sums over the same column can be subtracted.
      if (std::ranges::find_first_of(sketch.sources(), other.sources()) !=
              sketch.sources().end() &&
          IsolateTogether(sketch, other, limit)) {
        found.push_back(absl::StrCat("Its sums, combined with those of run ",
                                     other.run(),
                                     ", could single out one person."));
      }
    }
  }
  return found;
}

}  // namespace parley

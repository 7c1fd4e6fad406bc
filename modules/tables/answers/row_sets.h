// Sketches of sets of rows, and the rule for their differences.
// modules/governance/FORMAT.md specifies the sketches.
#ifndef PARLEY_MODULES_TABLES_ANSWERS_ROW_SETS_H_
#define PARLEY_MODULES_TABLES_ANSWERS_ROW_SETS_H_

#include <cstdint>
#include <vector>

#include "absl/types/span.h"
#include "parley/v1/row_history.pb.h"

namespace parley {

inline constexpr int kRowTables = 3;
inline constexpr int kRowBuckets = 512;  // In each table.

// Returns a set without rows.
v1::RowSet EmptyRowSet();

// Adds the row with that hash to `set`, which began as EmptyRowSet.
void AddToRowSet(uint64_t hash, v1::RowSet& set);

uint64_t DigestOf(const v1::RowSet& set);
int64_t SizeOf(const v1::RowSet& set);

// Estimates whether the sets share less than half of their rows.
bool ShareFewRows(const v1::RowSet& a, const v1::RowSet& b);

// Decides whether sums over some groups, subtracted from each other, would
// leave a sum over too few persons. Distances are lower bounds, which are exact
// if one set contains the other, and almost always if they are small.
struct DifferenceRule {
  // Returns the number of persons whose rows differ.
  int64_t Apart(const v1::RowSet& a, const v1::RowSet& b) const;
  bool IsSmall(int64_t persons) const {
    return persons > 0 && persons < min_persons;
  }

  // Returns whether the sets differ only in a few `accepted` persons.
  bool Accepts(const v1::RowSet& a, const v1::RowSet& b) const;

  // Compares the last of `groups` with all sums and differences of the others
  // and of the groups of one of the `known` answers. Returns the index of an
  // answer to which it is too close, or -1. A group that follows exactly from
  // one of them is too close to none.
  int FindTooClose(absl::Span<const v1::RowSet* const> groups,
                   absl::Span<const v1::GroupSketch* const> known) const;

  // Returns whether a group of `other` is nearly a union of some of
  // table.pooled, and so could be what the coordinator has withheld to hide the
  // few other rows.
  bool CouldComplete(const v1::GroupSketch& table,
                     const v1::GroupSketch& other) const;

  // Returns whether one of table.cells is a group or cell of `other` but for a
  // few persons. The coordinator may release both, if the other sites add
  // enough.
  bool HasCloseCell(const v1::GroupSketch& table,
                    const v1::GroupSketch& other) const;

  int64_t min_persons = 1;
  bool by_person = false;               // All rows of a person have one hash.
  std::vector<uint64_t> accepted = {};  // The hashes of some persons.
};

bool ShareColumn(const v1::GroupSketch& a, const v1::GroupSketch& b);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_ANSWERS_ROW_SETS_H_

// Finds earlier runs whose answers, subtracted from those of a new run, could
// single people out. modules/governance/FORMAT.md specifies what is remembered.
#ifndef PARLEY_MODULES_GOVERNANCE_CLIENT_GATE_SIMILAR_RUNS_H_
#define PARLEY_MODULES_GOVERNANCE_CLIENT_GATE_SIMILAR_RUNS_H_

#include <map>
#include <set>
#include <string>
#include <vector>

#include "client/session/disclosure_rules.h"
#include "modules/tables/answers/declarations.h"
#include "parley/v1/row_history.pb.h"
#include "parley/v1/site.pb.h"

namespace parley {

// Why a run needs approval, for the site's administrator alone.
using Holds = std::vector<std::string>;

using SmallDifferences = std::vector<v1::SmallDifference>;

// Thread-compatible.
class RunComparison {
 public:
  // Borrows the rules and the history. `accepted` has the differences of a plan
  // that the administrator has accepted.
  RunComparison(const DisclosureRules& rules, const SmallDifferences& accepted,
                v1::RowHistory& history);

  // Tells the workload of a run on these rows which groups to keep away from.
  void Prepare(const v1::RowSet& rows, Declarations::Options& options) const;

  // Returns whether a run on these rows would be held for a small difference.
  bool IsNearAny(const v1::RowSet& rows) const;

  // Adds a run's sets, groups and sketches to the history unless they are
  // there, and compares them with the entries before them. Later runs do not
  // count, so the result is the same if a run is resumed. `left_out` is the
  // distance of its first set from the whole data set.
  Holds Add(const v1::RowHistory& run, int64_t left_out);
  // Lets other runs repeat what Add has added.
  void Accept(bool by_administrator);

 private:
  // Returns the rows of the run that made an entry, or null if they are
  // forgotten.
  template <typename Entry>
  const v1::RowSet* RowsOf(const Entry& entry) const;
  // Returns whether a decision on these sets covers all sums over them.
  bool AreDecided(const v1::RowSet& own, const v1::RowSet* other) const;
  bool NeedsComparing(const v1::RowSet& own, const v1::RowSet* other) const;

  void CompareRows(const v1::RowSet& rows, int64_t left_out);
  // Compares the set with that index with those of other exports of the table.
  void CompareSizes(int own);
  void ComparePartners(int own);
  void ComparePooledTerms(int own, bool has_pooled_terms);
  void CompareGroups(const v1::GroupSketch& sketch);
  void CompareSums(const v1::ColumnSketch& sketch);
  bool IsolatesAccepted(const v1::ColumnSketch& a, const v1::ColumnSketch& b,
                        int bucket, double limit) const;
  void Note(int64_t count, absl::string_view other);
  void Hold(std::string text, bool for_rows);

  const DisclosureRules& rules_;
  v1::RowHistory& history_;
  DifferenceRule rule_;
  const bool accepts_;
  std::vector<uint64_t> few_;  // The persons of the small accepted differences.
  // By their digests, where each set first stands in the history, and where it
  // was last approved.
  std::map<uint64_t, int> first_, approved_;
  std::vector<int> own_sets_, own_sketches_;
  Holds holds_;
  bool differs_in_rows_ = false;  // A hold is about a run with other rows.
};

}  // namespace parley

#endif  // PARLEY_MODULES_GOVERNANCE_CLIENT_GATE_SIMILAR_RUNS_H_

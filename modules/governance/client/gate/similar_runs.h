// Finds earlier runs whose answers, subtracted from those of a new run, could
// single people out. modules/governance/FORMAT.md specifies what is remembered.
#ifndef PARLEY_MODULES_GOVERNANCE_CLIENT_GATE_SIMILAR_RUNS_H_
#define PARLEY_MODULES_GOVERNANCE_CLIENT_GATE_SIMILAR_RUNS_H_

#include <set>
#include <string>
#include <vector>

#include "client/session/disclosure_rules.h"
#include "modules/governance/client/gate/row_census.h"
#include "modules/governance/client/row_history.h"
#include "modules/tables/answers/leverage.h"
#include "parley/v1/row_history.pb.h"

namespace parley {

// Why a run needs approval, for the site's administrator alone.
using Holds = std::vector<std::string>;

// Adds each person's values, with a random sign, into one of a few buckets.
// That is linear, so a combination of columns that isolates a person also
// isolates a bucket. Thread-compatible.
class SketchBuilder {
 public:
  // Borrows the census, whose rows the columns have.
  explicit SketchBuilder(const RowCensus& census) : census_(census) {}

  void Add(const std::vector<double>& column);
  // Appends the sketch, unless it is empty or has too many columns to be
  // useful.
  void Finish(const std::set<std::string>& sources,
              std::vector<v1::ColumnSketch>& sketches) const;

 private:
  const RowCensus& census_;
  ColumnSpace space_{RowHistory::kSketchBuckets};
};

// Adds the run's rows and sketches to `history` unless they are there, and
// compares them with the entries before them. Later runs do not count, so the
// result is the same if a run is resumed.
Holds CompareAndRemember(const RowCensus& census,
                         const std::vector<v1::ColumnSketch>& sketches,
                         const DisclosureRules& rules, v1::RowHistory& history);

// Marks the entries of a run that needs no further approval. With complete
// rules, other runs may then repeat its rows and its sums.
void AcceptRun(const RowCensus& census,
               const std::vector<v1::ColumnSketch>& sketches,
               v1::RowHistory& history);

}  // namespace parley

#endif  // PARLEY_MODULES_GOVERNANCE_CLIENT_GATE_SIMILAR_RUNS_H_

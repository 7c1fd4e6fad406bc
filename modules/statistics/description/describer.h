// The coordinator's side of a description: which questions follow the column
// names, and what their answers yield.
#ifndef PARLEY_MODULES_STATISTICS_DESCRIPTION_DESCRIBER_H_
#define PARLEY_MODULES_STATISTICS_DESCRIPTION_DESCRIBER_H_

#include <map>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "common/base/json.h"
#include "modules/statistics/description/description_counts.h"
#include "modules/statistics/description/description_result.h"
#include "modules/statistics/description/site_table.h"
#include "modules/statistics/fit/result_notes.h"

namespace parley {

// Each question depends only on the options, the names and the earlier answers,
// so a resumed coordinator asks the same. Thread-compatible.
class Describer {
 public:
  // `names` has each site's answer to NAMES, and at least one. Returns
  // InvalidArgument if they have too many columns, or lack one of the options.
  static absl::StatusOr<Describer> Create(
      DescriptionOptions options,
      std::map<std::string, v1::DescribeAnswer> names);

  bool done() const { return done_; }
  // Requires that it is not done.
  const v1::DescribeQuestion& question() const { return question_; }
  // Returns a name for the question, which no other question has.
  std::string purpose() const;
  // Returns whether the question must be answered by all sites that are in the
  // table, because the difference of two secure sums would reveal a site's
  // part.
  bool needs_all() const { return options_.secure && !sites_.empty(); }
  // Takes the answers of `sites`, by name. With a secure sum, there is one
  // answer for all. Returns InvalidArgument if the description cannot continue.
  absl::Status Take(const std::map<std::string, DescriptionCounts>& answers,
                    const std::vector<std::string>& sites);

  // Returns description.json (modules/statistics/FORMAT.md), which names the
  // `absent` clients with their reasons. Requires that it is done.
  Json Result(const std::map<std::string, std::string>& absent = {}) const;

 private:
  Describer() = default;
  absl::Status TakeKinds(const DescriptionCounts& sum);
  void TakeLevels(const DescriptionCounts& sum);
  void TakeSize(const DescriptionCounts& sum, int64_t sites);
  Warnings SiteWarnings() const;
  // Fails if the table shows a strong sign of bad data.
  absl::Status CheckTable(const DescriptionCounts& sum) const;
  absl::Status TakeTable(DescriptionCounts sum);
  absl::Status TakeProducts(DescriptionCounts sum);
  absl::Status TakeCurves(const DescriptionCounts& sum);
  absl::Status AskAfterTable();
  absl::Status AskForProducts();
  bool IsCorrelated(int column) const;
  void AskForCurves();
  void AskForSize();
  // Returns a column's levels in the run's order, or else in that of the files.
  // Adds any warning to `provenance`, unless it is null.
  std::vector<std::string> OrderLevels(
      int column, const StringCounts& levels,
      v1::Provenance* provenance = nullptr) const;
  void NoteColumns(v1::Provenance& provenance, ResultNotes& notes) const;
  void NoteSites(v1::Provenance& provenance, ResultNotes& notes) const;

  DescriptionOptions options_;
  std::map<std::string, v1::DescribeAnswer> names_;
  std::vector<DescribedColumn> columns_;  // The question's, and the target.
  v1::DescribeQuestion question_;
  DescriptionCounts kinds_;  // The sum of the answers to KINDS and LEVELS.
  // The sites that have answered TABLE, their answers, and all that is known of
  // their sum.
  std::vector<std::string> sites_;
  std::map<std::string, DescriptionCounts> by_site_;
  DescriptionCounts sum_;
  int refinements_ = 0;  // QUARTILES has been answered so often.
  bool done_ = false;
};

// Describes tables that are all in this process, by site name.
absl::StatusOr<Json> DescribeTables(
    const DescriptionOptions& options,
    const std::map<std::string, SiteTable>& tables);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_DESCRIPTION_DESCRIBER_H_

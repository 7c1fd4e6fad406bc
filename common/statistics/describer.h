// The coordinator's side of a description: which questions follow the column
// names, and what their answers yield.
#ifndef PARLEY_COMMON_STATISTICS_DESCRIBER_H_
#define PARLEY_COMMON_STATISTICS_DESCRIBER_H_

#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "common/base/json.h"
#include "common/statistics/description_counts.h"
#include "common/statistics/site_table.h"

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

  bool done() const { return result_.has_value(); }
  // Requires that it is not done.
  const v1::DescribeQuestion& question() const { return question_; }
  // Takes the answers of `sites`, by name. With a secure sum, there is one
  // answer for all. Returns InvalidArgument if the description cannot continue.
  absl::Status Take(const std::map<std::string, DescriptionCounts>& answers,
                    const std::vector<std::string>& sites);

  // Returns description.json (server/store/SCHEMA.md), with a note that names
  // the `absent` clients. Requires that it is done.
  Json Result(const std::vector<std::string>& absent = {}) const;

 private:
  Describer() = default;
  absl::Status TakeKinds(const DescriptionCounts& sum);
  void TakeSize(const DescriptionCounts& sum, int64_t sites);
  void NoteNames(const std::vector<std::string>& sites);

  DescriptionOptions options_;
  std::map<std::string, v1::DescribeAnswer> names_;
  v1::DescribeQuestion question_;
  std::vector<std::string> notes_;
  std::optional<Json> result_;  // Without the notes.
};

// Describes tables that are all in this process, by site name.
absl::StatusOr<Json> DescribeTables(
    const DescriptionOptions& options,
    const std::map<std::string, SiteTable>& tables);

}  // namespace parley

#endif  // PARLEY_COMMON_STATISTICS_DESCRIBER_H_

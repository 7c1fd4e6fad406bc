// Matches a table's values to the categories of a prepared text column.
#ifndef PARLEY_MODULES_TABLES_PREPARE_CATEGORIES_H_
#define PARLEY_MODULES_TABLES_PREPARE_CATEGORIES_H_

#include <optional>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "modules/tables/csv/table_cell.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Returns a category for display. If numbers match by value, 100000 is stored
// in its shortest form, 1e+05, which is not how files usually write it.
std::string ShownCategory(const std::string& category);

// Immutable and thread-safe.
class Categories {
 public:
  static constexpr int kReference = -1;

  // `for_new_rows` is as in Prepare.
  explicit Categories(const v1::PreparedText& as = {},
                      bool for_new_rows = false);

  // Returns the index of the value's category in as.text(), or kReference, or
  // nullopt if it has none.
  std::optional<int> Find(const TableCell& cell) const;

  // Like Find, for a formula's factor. If its only levels are no and yes, or
  // false and true, it takes all such words in any case, and 0 and 1.
  std::optional<int> FindLevel(const TableCell& cell) const;

  // Returns whether Find takes the value only because it ignores letter case.
  bool IsRespelled(const TableCell& cell) const;

  // These return the share of each entry of as.text() if such a
  // value gets the average effect. Otherwise the list is empty.
  absl::Span<const double> SharesIfMissing() const {
    return averages_missing_ ? absl::MakeConstSpan(shares_)
                             : absl::Span<const double>();
  }
  absl::Span<const double> SharesIfUnknown() const {
    return averages_unknown_ ? absl::MakeConstSpan(shares_)
                             : absl::Span<const double>();
  }

 private:
  std::optional<int> FindExactly(const TableCell& cell) const;
  void IgnoreCase();
  void AverageRareValues(const v1::PreparedText& as);

  bool as_written_;
  std::optional<bool> reference_truth_;  // Only of such a logical factor.
  absl::flat_hash_map<std::string, int> indices_;
  // By CaseKey. Several categories with one key have no index.
  absl::flat_hash_map<std::string, std::optional<int>> in_any_case_;
  std::vector<double> shares_;
  bool averages_missing_ = false;
  bool averages_unknown_ = false;
};

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_PREPARE_CATEGORIES_H_

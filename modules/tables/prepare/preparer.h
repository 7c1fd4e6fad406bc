// Converts a table's values to features with a run's fitted preparation.
#ifndef PARLEY_MODULES_TABLES_PREPARE_PREPARER_H_
#define PARLEY_MODULES_TABLES_PREPARE_PREPARER_H_

#include <cstdint>
#include <string>
#include <vector>

#include "modules/tables/csv/csv.h"
#include "modules/tables/prepare/categories.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Immutable and thread-safe.
class Preparer final : public FeatureMaker {
 public:
  // If `lenient` is set, a numeric column's unreadable values count as missing.
  explicit Preparer(
      const google::protobuf::RepeatedPtrField<v1::PreparedColumn>& columns,
      bool lenient = false, bool for_new_rows = false);

  const std::vector<std::string>& columns() const override { return names_; }
  int64_t features() const override { return static_cast<int64_t>(features_); }
  const char* Make(size_t column, const TableCell& cell,
                   double* row) const override;
  bool Imputes(size_t column, const TableCell& cell) const override;

 private:
  struct Column {
    v1::PreparedColumn as;
    size_t first;  // its first feature
    Categories categories;
  };

  const bool lenient_;
  const bool for_new_rows_;
  std::vector<std::string> names_;
  std::vector<Column> columns_;
  size_t features_ = 0;
};

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_PREPARE_PREPARER_H_

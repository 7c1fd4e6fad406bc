// Finds values that do not fit a run's fitted preparation.
#ifndef PARLEY_MODULES_TABLES_PREPARE_FOREIGN_VALUES_H_
#define PARLEY_MODULES_TABLES_PREPARE_FOREIGN_VALUES_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "absl/strings/string_view.h"
#include "modules/tables/prepare/categories.h"
#include "modules/tables/prepare/column_origin.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Counts, by column, the categories that the model does not know and the
// numbers that are far from those of its training. Thread-compatible.
class ForeignValues {
 public:
  // `takes_options` is as for ColumnOrigins.
  explicit ForeignValues(const v1::Data& data, bool takes_options = true);

  // Takes a value of the column data.prepare.prepared(column).
  void Add(size_t column, const TableCell& cell);
  // Returns at most two warnings for each column. They quote values, so they
  // must not leave the site.
  std::vector<std::string> Warnings() const;
  // Returns only those about codes, such as 0420 where the category is 420.
  std::vector<std::string> CodeWarnings() const;

 private:
  struct Column {
    v1::PreparedColumn as;
    int64_t values = 0;   // that are not missing
    int64_t foreign = 0;  // of those
    std::string example;  // the first foreign one

    bool has_scale = false;     // The offset and scale describe the data.
    bool standardized = false;  // They are its mean and deviation.
    int64_t dates = 0;
    int64_t unreadable = 0;  // Not among `values`. Only privacy.dp allows them.
    std::string first_unreadable;    // The value, and what is wrong with it.
    double sum = 0, square_sum = 0;  // of the numbers that are not dates

    Categories categories;
    absl::flat_hash_set<std::string> declared;  // as CodeText
    // A code that only its value matches to a category, and that category.
    std::string guessed, guessed_as;
    // The categories of the model by their SpellingKey.
    absl::flat_hash_map<std::string, std::string> spellings;
    int64_t respelled = 0;
    std::string respelled_example;
  };

  static void AddNumber(Column& column, const TableCell& cell);
  void AddCategory(Column& column, const TableCell& cell) const;
  std::string NumberWarning(const Column& column) const;
  std::string CategoryWarning(const Column& column) const;

  ColumnOrigins origins_;
  bool has_formula_;
  std::vector<Column> columns_;
};

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_PREPARE_FOREIGN_VALUES_H_

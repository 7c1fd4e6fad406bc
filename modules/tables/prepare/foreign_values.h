// Finds values that do not fit a run's fitted preparation.
#ifndef PARLEY_MODULES_TABLES_PREPARE_FOREIGN_VALUES_H_
#define PARLEY_MODULES_TABLES_PREPARE_FOREIGN_VALUES_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "common/base/warning.h"
#include "modules/tables/prepare/categories.h"
#include "modules/tables/prepare/column_origin.h"
#include "modules/tables/prepare/measurements.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Compares a table with the data from which a model's columns were prepared.
// Thread-compatible.
class ForeignValues {
 public:
  enum class Table {
    kToPredict,
    kOfSite,       // The coordinator has judged it, unless it has joined late.
    kInSecureSum,  // It is a part of that data, and nobody else has seen it.
  };

  // `takes_options` is as for ColumnOrigins.
  explicit ForeignValues(const v1::Data& data, bool takes_options = true);

  // Takes a value of the column data.prepare.prepared(column).
  void Add(size_t column, const TableCell& cell);

  // Returns the strong signs of bad data, with the code kBadData, for the
  // columns that are not `confirmed`. A site's signs have none of its figures,
  // and depend on no rare value.
  Warnings Signs(Table table, const std::vector<std::string>& confirmed) const;
  // Returns how much larger each measurement is than that of the model.
  std::vector<double> SizeRatios() const;

  // Returns a few warnings for each column. They quote values, so they
  // must not leave the site.
  std::vector<std::string> Doubts() const;
  // Returns only those about codes, such as 0420 where the category is 420.
  std::vector<std::string> CodeWarnings() const;

 private:
  struct Column {
    Measurement Own() const;
    Measurement Usual() const;
    bool IsMeasurement() const;

    v1::PreparedColumn as;
    int64_t values = 0;  // that are not missing
    int64_t missing = 0;
    int64_t foreign = 0;  // of those
    std::string example;  // the first foreign one

    bool has_scale = false;     // The offset and scale describe the data.
    bool standardized = false;  // They are its mean and deviation.
    int64_t dates = 0;
    int64_t unreadable = 0;  // Not among `values`. Only privacy.dp allows them.
    std::string first_unreadable;  // The value, and what is wrong with it.
    double sum = 0, square_sum = 0;
    std::set<double> some;  // The first few different numbers.
    // The distance from the offset, in scales, of each usual code for a missing
    // value, and the largest one of the other numbers.
    std::map<double, double> codes;
    double farthest = 0;

    Categories categories;
    std::vector<std::string> known;                  // The model's categories.
    absl::flat_hash_set<std::string> declared;       // as CodeText
    absl::flat_hash_map<std::string, int64_t> rows;  // By category.
    // A code that only its value matches to a category, and that category.
    std::string guessed, guessed_as;
    // The categories of the model by their SpellingKey.
    absl::flat_hash_map<std::string, std::string> spellings;
    std::string respelled_example;
    int64_t other_case = 0;  // The values that match in another letter case.
    int64_t averaged_missing = 0;
  };

  static void AddNumber(Column& column, const TableCell& cell);
  void AddCategory(Column& column, const TableCell& cell) const;
  std::string CodeSign(const Column& column) const;
  std::string NumberSign(const Column& column, Table table) const;
  std::string CategorySign(const Column& column, Table table) const;
  std::string NumberWarning(const Column& column) const;
  std::string CategoryWarning(const Column& column) const;

  ColumnOrigins origins_;
  bool has_formula_;
  int64_t min_rows_;
  std::vector<Column> columns_;
};

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_PREPARE_FOREIGN_VALUES_H_

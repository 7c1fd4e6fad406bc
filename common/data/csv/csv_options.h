// Options for reading a table. The reader is in the module `tables`.
#ifndef PARLEY_COMMON_DATA_CSV_CSV_OPTIONS_H_
#define PARLEY_COMMON_DATA_CSV_CSV_OPTIONS_H_

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "common/data/csv/csv_number.h"
#include "common/data/csv/syntax.h"

namespace parley {

class TableCell;

// Converts columns to features. Immutable and thread-safe.
class FeatureMaker {
 public:
  virtual ~FeatureMaker() = default;
  virtual const std::vector<std::string>& columns() const = 0;  // its inputs
  virtual int64_t features() const = 0;
  // Writes the features of columns()[column] to their positions in `row`.
  // Returns null on success, or else what is wrong with the value.
  virtual const char* Make(size_t column, const TableCell& cell,
                           double* row) const = 0;
  // Returns whether the value is missing, or is a category that Make takes for
  // another one.
  virtual bool Imputes(size_t, const TableCell&) const { return false; }
};

// The model behind predict() in a derived column. Immutable and thread-safe.
class RowModel {
 public:
  struct Prediction {
    double value = 0;             // NaN if the model has none for the row.
    const char* error = nullptr;  // What is wrong with the value `input`.
    size_t input = 0;
  };

  virtual ~RowModel() = default;

  // Takes a value for each argument of predict().
  virtual Prediction Predict(const std::vector<TableCell>& inputs) const = 0;
};

// Returns a maker without features, for reading only targets and column names.
std::shared_ptr<const FeatureMaker> NoFeatures();

// How to read a file if the rows that a question selects must not decide
// whether reading fails. A bad value in an expression is missing, a row that
// training would refuse is incomplete, and no row need remain.
struct CsvLeniency {
  bool numeric_features = false;  // Whether features must be numbers.
  bool checks_target = true;      // Whether the following two apply.
  // The target must be one of these sorted names if there are any, or else a
  // whole number below `classes` unless that is 0, or else any number.
  std::vector<std::string> class_names = {};
  int64_t classes = 0;
};

// Where a table is in its file. The fields are those of CsvOptions.
struct TableLocation {
  std::string name = {};
  int header_row = 0;
  std::string encoding = {};

  bool operator==(const TableLocation&) const = default;
};

struct CsvOptions {
  TableLocation location() const { return {table, header_row, encoding}; }
  bool HasQuestion() const {
    return !outcome_column.empty() || where || !derived.empty() ||
           !auxiliary.empty();
  }

  std::string path;
  std::string target;
  // Columns that are not features.
  std::vector<std::string> ignore = {};
  // The column for SourceTargets::groups, or empty if there are no groups.
  std::string group = {};

  // If unset, these three are detected from the first rows (csv_layout.h).
  std::optional<char> separator = {};
  std::optional<bool> decimal_comma = {};
  // Without a header the columns are called 1, 2, ...
  std::optional<bool> header = {};
  // The order in dates that do not begin with the year. Dates are features
  // only with a FeatureMaker.
  DateOrder dates = DateOrder::kUnknown;
  // If true, rows that lack a value are skipped instead of refused.
  bool skip_missing = false;
  // Pairs of a column's name in the file and its name in the run. `target`,
  // `ignore` and `group` may use either.
  std::vector<std::pair<std::string, std::string>> renamed = {};
  // Replaces a value in a column, which is named as in the run. A number
  // matches however it is written.
  struct Replaced {
    std::string column, from, to;
  };
  std::vector<Replaced> replaced = {};
  // Factors for the numbers of columns, applied unless a value is replaced.
  std::vector<std::pair<std::string, double>> scaled = {};

  // The next three fields make this data set match another one. `columns` lists
  // the features in order, and other columns are not read. If it is empty, all
  // remaining columns are features, in file order or sorted `by_name`.
  std::vector<std::string> columns = {};
  bool by_name = false;
  // The allowed targets, in ascending order; they map to 0, 1, ... If it is
  // empty, targets must be numbers. If unset, they may be numbers or any text.
  std::optional<std::vector<std::string>> labels = {};

  // If null, the columns are used as features directly. If the maker lists any
  // columns, they replace `columns`.
  std::shared_ptr<const FeatureMaker> maker = {};
  // If true, as for prediction, the target column may be absent. All targets
  // are then 0.
  bool without_target = false;
  // The column that names each row's person, or empty. It is not a feature.
  // Examples::unit gets a hash of its values.
  std::string unit = {};

  // What the targets must be: counts are >= 0, and events 0, 1, no or yes.
  enum class Outcome { kAny, kCount, kEvent };
  Outcome outcome = Outcome::kAny;
  // The column with the exposure of each count or the time of each event, or
  // empty. Its number follows the features in each row of Examples, but is not
  // among the features or columns of SourceTargets.
  std::string duration = {};
  // Whether to fill in Examples::imputed, and to warn of such rows.
  bool marks_imputed = false;
  // Whether a category that would count as the reference is an error.
  bool refuses_unknown = false;
  // Whether to fill in SourceTargets::row_keys.
  bool keys_rows = false;
  // Whether the rows of one person get the same key, even without `group`.
  bool finds_persons = false;

  // What numeric targets stand for. If they are the names of classes, they
  // become text when a number cannot tell them apart, as 0420 and 420. If they
  // are the indices of classes, that only causes a warning.
  enum class Numerals { kQuantities, kClassIndices, kClassNames };
  Numerals numerals = Numerals::kQuantities;

  // If not empty, only these columns and `target` exist for a run.
  std::vector<std::string> use = {};
  // Whether `ignore` is a site's decision, so that a question cannot reach
  // those columns either. `group` and `unit` still can.
  bool hides_ignored = false;

  // The run's question; see ApplyQuestion. Names are those after `renamed`.

  // The column that replaces `target`, or empty. Unless they are listed,
  // neither `target` nor the columns from which this one is derived are
  // features.
  std::string outcome_column = {};
  // Rows for which it is not true are left out.
  std::optional<Syntax> where = {};
  // Each may use those before it, and replaces a column of the same name.
  std::vector<std::pair<std::string, Syntax>> derived = {};
  // Rows that lack a value in one of these columns are left out.
  std::vector<std::string> required = {};
  // Whether None and nil are categories, except in a column of numbers.
  bool keeps_none = false;
  // Columns whose numbers follow the features and any duration in each row of
  // Examples. They are required, and are features only if they are listed.
  std::vector<std::string> auxiliary = {};
  // Features that skip_missing does not look at.
  std::vector<std::string> may_lack = {};
  std::optional<CsvLeniency> lenient = {};
  // The sheet or table to read, if the file has several.
  std::string table = {};
  // The models of the derived columns that call predict(), by their names.
  std::map<std::string, std::shared_ptr<const RowModel>> models = {};
  // The value of site() in expressions, or empty if it is unknown.
  std::string site = {};
  // The column that identifies persons, whose rows fold() keeps together.
  std::string person = {};
  // An error from making these options, which reading returns.
  absl::Status status = {};
  // Whether to fill in Examples::stratum_labels. The last of `auxiliary` must
  // then be derived by strata().
  bool labels_strata = false;
  // Pairs of a column and the type that the site declares for it.
  std::vector<std::pair<std::string, std::string>> types = {};
  // Whether a text such as NA is a value, as in the output of a database.
  std::optional<bool> only_empty_is_missing = {};
  int header_row = 0;  // From 1, or 0 if it is to be detected.
  // A name that iconv knows, or empty for UTF-8. A byte order mark overrides
  // it.
  std::string encoding = {};
  // Whether a row that may be totals is totals. If false, no sums are looked
  // for.
  std::optional<bool> totals = {};
  // The columns whose values are right, although they look like bad data.
  std::vector<std::string> confirmed = {};
  // The files that a command has left out because they are copies of this one.
  std::vector<std::string> copies = {};
};

}  // namespace parley

#endif  // PARLEY_COMMON_DATA_CSV_CSV_OPTIONS_H_

// An expression on the first line, as a derived column and as a filter. The
// other lines are rows of a table with the columns a, b, c and y.
#include "modules/tables/expressions/expression.h"

#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "common/base/log.h"
#include "common/data/csv/syntax.h"
#include "modules/tables/csv/csv.h"
#include "tests/fuzz/memory_file.h"
#include "tests/fuzz/target.h"

namespace parley {

PARLEY_FUZZ(expression) {
  const std::pair<absl::string_view, absl::string_view> parts =
      absl::StrSplit(input, absl::MaxSplits('\n', 1));
  const absl::StatusOr<Syntax> syntax = ParseSyntax(parts.first);
  if (!syntax.ok()) return;
  // Printing may add spaces and parentheses, and so exceed a limit.
  const std::string printed = Deparse(*syntax);
  if (const absl::StatusOr<Syntax> again = ParseSyntax(printed); again.ok()) {
    PARLEY_CHECK(Deparse(*again) == printed);
  }
  if (const auto checked = CheckExpression(*syntax); checked.ok()) {
    LevelsOf(*checked);
  }

  constexpr char kTable[] =
      "a,b,c,y\n1,x,2020-01-01,0\n-0.5,,1999-12-31,1\nNA,0420,7,1\n";
  const MemoryFile file(absl::StrCat(kTable, parts.second));
  CsvOptions csv = {.path = file.path(), .target = "y", .columns = {"d"}};
  csv.derived = {{"d", *syntax}};
  LoadCsvWhole<double>(csv).IgnoreError();
  csv.where = *syntax;
  LoadCsvWhole<double>(csv).IgnoreError();

  // With privacy.dp, the rows must not decide whether reading fails.
  const MemoryFile fixed(kTable), empty("a,b,c,y\n");
  csv.where.reset();
  csv.lenient = {.numeric_features = true};
  csv.path = empty.path();
  const bool valid = LoadCsvWhole<float>(csv).ok();
  csv.path = fixed.path();
  PARLEY_CHECK(LoadCsvWhole<float>(csv).ok() == valid);
}

}  // namespace parley

#include "tools/cli/csv_argument.h"

#include <variant>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "common/config/ranges.h"
#include "common/setup/own_data_form.h"
#include "common/setup/sources.h"

namespace parley {

absl::StatusOr<CsvOptions> ReadCsvArgument(const std::string& argument,
                                           const std::string& target) {
  const auto form = ReadOwnDataForm(argument);
  if (form.ok()) {
    if (const auto* csv = std::get_if<CsvOptions>(&*form)) return *csv;
    return absl::InvalidArgumentError(absl::StrCat(
        argument, ": expected a CSV file or a folder of pictures"));
  }
  if (!absl::StartsWith(argument, "csv:")) {
    return CsvOptions{.path = argument, .target = target};
  }
  const auto completed = ReadOwnDataForm(absl::StrCat(argument, ",target=?"));
  if (!completed.ok()) return form.status();
  CsvOptions csv = std::get<CsvOptions>(*completed);
  csv.target = target;
  return csv;
}

std::string CsvArgumentOf(const CsvOptions& csv) {
  std::string text = absl::StrCat("csv:", csv.path, ",target=", csv.target);
  const auto add = [&text](const auto&... parts) {
    absl::StrAppend(&text, ",", parts...);
  };
  for (const std::string& column : csv.ignore) add("ignore=", column);
  for (const auto separator :
       {v1::Csv::COMMA, v1::Csv::SEMICOLON, v1::Csv::TAB, v1::Csv::PIPE}) {
    if (csv.separator != SeparatorOf(separator)) continue;
    add("separator=",
        absl::AsciiStrToLower(v1::Csv::Separator_Name(separator)));
  }
  if (csv.decimal_comma)
    add("decimal_comma=", *csv.decimal_comma ? "yes" : "no");
  if (csv.header) add("header=", *csv.header ? "yes" : "no");
  if (csv.skip_missing) add("skip_missing=yes");
  if (csv.dates == DateOrder::kDay) add("dates=day_first");
  if (csv.dates == DateOrder::kMonth) add("dates=month_first");
  for (const auto& [from, to] : csv.renamed) add("rename=", from, "=", to);
  for (const auto& [column, from, to] : csv.replaced) {
    add("replace=", column, ":", from, "=", to);
  }
  for (const auto& [column, factor] : csv.scaled) {
    add("scale=", column, ":", FormatNumber(factor));
  }
  return text;
}

}  // namespace parley

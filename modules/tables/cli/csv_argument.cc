#include "modules/tables/cli/csv_argument.h"

#include <algorithm>
#include <filesystem>
#include <map>
#include <utility>
#include <variant>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/config/ranges.h"
#include "common/files/file_hash.h"
#include "common/setup/own_data_form.h"
#include "common/setup/sources.h"
#include "modules/tables/sources/table_file.h"

namespace parley {
namespace {

bool IsCopy(const CsvOptions& a, const CsvOptions& b) {
  std::error_code error;
  const uintmax_t size = std::filesystem::file_size(a.path, error);
  if (error || a.table != b.table ||
      size != std::filesystem::file_size(b.path, error))
    return false;
  int64_t bytes = 0;
  const absl::StatusOr<std::string> hash = HashFile(a.path, &bytes);
  return hash.ok() && hash == HashFile(b.path, &bytes);
}

}  // namespace

bool HasTablePrefix(const std::string& argument) {
  return argument.starts_with("csv:") || argument.starts_with("table:");
}

bool NamesQueue(const std::string& argument) {
  std::error_code ignored;
  if (HasTablePrefix(argument)) return false;
  if (std::filesystem::exists(argument, ignored)) {
    return std::filesystem::is_directory(argument, ignored) &&
           !IsParquetFolder(argument);
  }
  return absl::StrContains(argument, ':');
}

absl::StatusOr<CsvOptions> ReadCsvArgument(const std::string& argument,
                                           const std::string& target) {
  auto form = ReadOwnDataForm(argument);
  if (form.ok()) {
    if (auto* csv = std::get_if<CsvOptions>(&*form)) {
      if (csv->target.empty()) csv->target = target;
      return *csv;
    }
    return absl::InvalidArgumentError(absl::StrCat(
        argument, ": expected a CSV file or a folder of pictures"));
  }
  if (HasTablePrefix(argument)) return form.status();
  // A shell completes a folder's name with a slash.
  return CsvOptions{.path = std::string(absl::StripSuffix(argument, "/")),
                    .target = target};
}

absl::StatusOr<std::vector<SiteCsvFile>> ReadSiteFiles(
    absl::Span<const std::string> arguments, const std::string& target) {
  std::vector<SiteCsvFile> files;
  std::map<std::string, int> uses;  // Of each stem.
  for (const std::string& argument : arguments) {
    PARLEY_ASSIGN_OR_RETURN(CsvOptions csv, ReadCsvArgument(argument, target));
    std::string stem = std::filesystem::path(csv.path).stem();
    if (!csv.table.empty()) stem += "-" + csv.table;
    if (!csv.site.empty()) stem = csv.site;
    ++uses[stem];
    files.push_back({stem, std::move(csv)});
  }
  for (auto file = files.begin(); file != files.end(); ++file) {
    if (uses[file->site] > 1) {
      file->site = file->csv.path;
      if (!file->csv.table.empty()) file->site += "-" + file->csv.table;
    }
    const auto is_same = [&file](const SiteCsvFile& other) {
      std::error_code ignored;
      return other.site == file->site ||
             (absl::EqualsIgnoreCase(other.csv.table, file->csv.table) &&
              std::filesystem::equivalent(other.csv.path, file->csv.path,
                                          ignored));
    };
    if (std::any_of(files.begin(), file, is_same)) {
      return absl::InvalidArgumentError(file->csv.path + " is named twice");
    }
  }
  std::vector<SiteCsvFile> distinct;
  for (SiteCsvFile& file : files) {
    const auto original =
        std::ranges::find_if(distinct, [&file](const SiteCsvFile& other) {
          return IsCopy(file.csv, other.csv);
        });
    if (original == distinct.end()) {
      distinct.push_back(std::move(file));
    } else {
      LogWarning(file.csv.path, " is a copy of ", original->csv.path,
                 ", and is left out so that no row counts twice");
      original->csv.copies.push_back(
          std::filesystem::path(file.csv.path).filename());
    }
  }
  return distinct;
}

std::string CsvArgumentOf(const CsvOptions& csv) {
  std::string text = absl::StrCat("csv:", csv.path);
  const auto add = [&text](const auto&... parts) {
    absl::StrAppend(&text, ",", parts...);
  };
  if (!csv.table.empty()) add("table=", csv.table);
  if (!csv.site.empty()) add("site=", csv.site);
  if (!csv.target.empty()) add("target=", csv.target);
  for (const std::string& column : csv.use) add("use=", column);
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
  if (csv.header_row > 0) add("header=", csv.header_row);
  for (const auto& [column, type] : csv.types) add("type=", column, ":", type);
  if (csv.only_empty_is_missing)
    add("missing=", *csv.only_empty_is_missing ? "empty" : "na");
  if (!csv.encoding.empty()) add("encoding=", csv.encoding);
  if (csv.totals) add("totals=", *csv.totals ? "yes" : "no");
  for (const std::string& column : csv.confirmed) add("confirm=", column);
  for (const std::string& copy : csv.copies) add("copy=", copy);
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

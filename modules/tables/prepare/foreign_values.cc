#include "modules/tables/prepare/foreign_values.h"

#include <algorithm>
#include <cmath>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "common/base/printable.h"
#include "common/data/csv/codes.h"
#include "common/data/spelling.h"
#include "modules/tables/prepare/column_summarizer.h"
#include "modules/tables/prepare/declared.h"
#include "modules/tables/prepare/site_checks.h"

namespace parley {
namespace {

// A number is far if it is this many times the scale from the offset.
// Skewed measurements reach 12 standard deviations in a few hundred rows.
constexpr double kFarScales = 20;
// From so many numbers on, their mean and deviation are compared too.
constexpr double kEnoughForMean = 20;

}  // namespace

ForeignValues::ForeignValues(const v1::Data& data, bool takes_options)
    : origins_(data, takes_options), has_formula_(!data.formula().empty()) {
  const v1::Prepare& prepare = data.prepare();
  absl::flat_hash_map<std::string, const v1::PrepareColumn*> ways;
  for (const v1::PrepareColumn& way : prepare.column())
    ways[ComposedText(way.name())] = &way;
  for (const v1::PreparedColumn& as : prepare.prepared()) {
    Column& column = columns_.emplace_back();
    column.as = as;
    const v1::PrepareColumn* const listed = ways[ComposedText(as.name())];
    const v1::PrepareColumn& way =
        listed ? *listed : v1::PrepareColumn::default_instance();
    const v1::PrepareNumber::Scale scale = way.number().scale();
    column.has_scale = scale != v1::PrepareNumber::NONE;
    column.standardized = scale <= v1::PrepareNumber::STANDARDIZE &&
                          !IsDeclared(way) && !as.number().log();
    column.categories = Categories(as.text());
    for (const std::string& text : way.text().categories())
      column.declared.insert(CodeText(text));
    std::vector<std::string> known(as.text().text().begin(),
                                   as.text().text().end());
    if (!as.text().reference().empty()) known.push_back(as.text().reference());
    for (const std::string& text : known) {
      std::string& usual = column.spellings[SpellingKey(text)];
      if (usual.empty() || text < usual) usual = text;
    }
  }
}

void ForeignValues::Add(size_t column, const TableCell& cell) {
  if (cell.missing() || (cell.is_none() && !has_formula_)) return;
  Column& at = columns_[column];
  at.as.has_number() ? AddNumber(at, cell) : AddCategory(at, cell);
}

void ForeignValues::AddNumber(Column& column, const TableCell& cell) {
  const v1::PreparedNumber& as = column.as.number();
  double x = 0;
  const bool date = cell.content() == TableCell::Kind::kDate;
  if (const char* const wrong = ReadPrepared(cell, as.log(), x)) {
    if (!cell.is_none() && ++column.unreadable == 1) {
      column.first_unreadable =
          absl::StrCat(QuoteValue(Printable(cell.text(), 40)), " ", wrong);
    }
    return;
  }
  ++column.values;
  column.dates += date ? 1 : 0;
  column.sum += date ? 0 : x;
  column.square_sum += date ? 0 : x * x;
  if (!column.has_scale ||
      std::fabs(x - as.offset()) <= kFarScales * as.scale()) {
    return;
  }
  // A rare flag or small count among zeros is many deviations from their mean.
  const bool sparse = as.fill() >= 0 && as.fill() < as.scale();
  const bool flag =
      x == std::floor(x) && x >= 0 && as.fill() <= 1 && x <= (sparse ? 20 : 1);
  if (!flag && ++column.foreign == 1) column.example = std::string(cell.text());
}

void ForeignValues::AddCategory(Column& column, const TableCell& cell) const {
  ++column.values;
  const std::string text = cell.Category();
  if (has_formula_ ? column.categories.FindLevel(cell)
                   : column.categories.Find(cell)) {
    if (!column.as.text().as_written() && column.guessed.empty() &&
        IsCode(text) && !column.declared.contains(text)) {
      column.guessed = text;
      column.guessed_as = cell.CategoryByValue();
    }
    return;
  }
  if (++column.foreign == 1) column.example = text;
  if (column.spellings.contains(SpellingKey(text)) && ++column.respelled == 1) {
    column.respelled_example = text;
  }
}

std::string ForeignValues::NumberWarning(const Column& column) const {
  const v1::PreparedNumber& as = column.as.number();
  const std::string name = Printable(column.as.name());
  const auto numbers = static_cast<double>(column.values - column.dates);
  const double mean = numbers > 0 ? column.sum / numbers : 0;
  const bool enough = column.standardized && numbers >= kEnoughForMean;
  const bool shifted = enough && std::fabs(mean - as.offset()) > 3 * as.scale();
  // The model does not record which columns held dates.
  const bool like_serials = numbers > 0 && !as.log() && as.fill() > -10'000 &&
                            as.fill() < 30'000 &&
                            std::fabs(mean - kSpreadsheetEpoch - as.fill()) <
                                std::clamp(3 * as.scale(), 3650.0, 12'000.0);
  if (like_serials && (column.foreign > 0 || column.dates > 0 || shifted)) {
    return absl::StrFormat(
        "column %s: %.0f of %d values are numbers around %.0f, far from the "
        "training data; if the column held dates, these are a spreadsheet's "
        "serial numbers: export them as dates, such as 2026-12-23",
        name, numbers, column.values, mean);
  }
  const std::string source = origins_.FileColumn(column.as.name());
  const std::string remedy = absl::StrCat(
      "; if that is a mistake, ",
      origins_.Remedy(
          column.as.name(),
          absl::StrCat("scale=", source,
                       ":FACTOR for another unit, or with replace=", source,
                       ":CODE=NA for a missing value's code")));
  if (column.foreign > 0) {
    return absl::StrFormat(
        "column %s: %d of %d values, such as %s, are far outside the range of "
        "the training data, whose values are around %.4g%s",
        name, column.foreign, column.values,
        QuoteValue(Printable(column.example, 40)),
        as.log() ? std::expm1(as.offset()) : as.offset(), remedy);
  }
  if (!enough) return "";
  // In a larger unit, all values crowd near 0, which need not be far away.
  const double deviation =
      std::sqrt(std::max(0.0, column.square_sum / numbers - mean * mean));
  const bool shrunk = deviation > 0 && 6 * deviation < as.scale() &&
                      6 * std::fabs(mean) < std::fabs(as.offset()) &&
                      std::fabs(as.offset()) > as.scale() / 2;
  if (!shifted && !shrunk) return "";
  return absl::StrFormat(
      "column %s: its %.0f values have the mean %.4g (SD %.3g), but the "
      "training data has %.4g (SD %.3g)%s",
      name, numbers, mean, deviation, as.offset(), as.scale(), remedy);
}

std::string ForeignValues::CategoryWarning(const Column& column) const {
  const std::string name = Printable(column.as.name());
  const auto replace = [&](absl::string_view from, absl::string_view to) {
    return origins_.Remedy(
        column.as.name(),
        absl::StrCat("replace=", origins_.FileColumn(column.as.name()), ":",
                     from, "=", to));
  };
  if (column.respelled > 0) {
    const std::string from = Printable(column.respelled_example);
    const std::string to =
        Printable(column.spellings.at(SpellingKey(column.respelled_example)));
    return absl::StrCat("column ", name, ": ", column.foreign, " of ",
                        column.values,
                        " values are not categories of the model", ", such as ",
                        QuoteValue(from), ", which it knows as ",
                        QuoteValue(to), "; ", replace(from, to));
  }
  if (!column.guessed.empty()) {
    return absl::StrCat(
        "column ", name, ": values such as ", QuoteValue(column.guessed),
        " are taken for the category ", QuoteValue(column.guessed_as),
        ", which is the same number; if they are different codes, a new run "
        "must have both as categories");
  }
  // With a feature for other categories, the training data had rare ones too.
  const int64_t expected = column.as.text().others() ? column.values / 4 : 0;
  if (column.foreign <= expected) return "";
  return absl::StrCat(
      "column ", name, ": ", column.foreign, " of ", column.values,
      " values are not categories of the model, such as ",
      QuoteValue(Printable(column.example, 40)),
      "; if it knows them by another name, ", replace("OLD", "NEW"));
}

std::vector<std::string> ForeignValues::Warnings() const {
  std::vector<std::string> warnings;
  for (const Column& column : columns_) {
    if (column.unreadable > 0) {
      warnings.push_back(absl::StrCat(
          "column ", Printable(column.as.name()), ": ", column.unreadable,
          " of ", column.values + column.unreadable,
          " values count as missing, because a model with privacy.dp takes the "
          "column for numbers and ",
          column.first_unreadable,
          "; categories must be declared in data.prepare.column"));
    }
    warnings.push_back(column.as.has_number() ? NumberWarning(column)
                                              : CategoryWarning(column));
  }
  std::erase(warnings, "");
  return warnings;
}

std::vector<std::string> ForeignValues::CodeWarnings() const {
  std::vector<std::string> warnings;
  for (const Column& column : columns_) {
    if (!column.guessed.empty() || ValueOfCode(column.respelled_example))
      warnings.push_back(CategoryWarning(column));
  }
  return warnings;
}

}  // namespace parley

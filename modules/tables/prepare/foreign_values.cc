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
#include "modules/tables/prepare/other_words.h"
#include "modules/tables/prepare/reference.h"
#include "modules/tables/prepare/site_checks.h"
#include "modules/tables/prepare/yes_or_no.h"

namespace parley {
namespace {

// A number is far if it is this many times the scale from the offset.
// Skewed measurements reach 12 standard deviations in a few hundred rows.
constexpr double kFarScales = 20;
// Fewer different numbers may be codes or doses, which have no unit.
constexpr size_t kFewestDifferent = 6;
constexpr size_t kMostCounted = 2000;
// What the number of a date in SAS or Stata exceeds its days since 1970 by.
constexpr double kSasEpoch = 3653;

}  // namespace

Measurement ForeignValues::Column::Own() const {
  return Measurement::OfSums(static_cast<double>(values), sum, square_sum);
}

Measurement ForeignValues::Column::Usual() const {
  return {INFINITY, as.number().offset(), as.number().scale()};
}

bool ForeignValues::Column::IsMeasurement() const {
  return standardized && some.size() == kFewestDifferent;
}

ForeignValues::ForeignValues(const v1::Data& data, bool takes_options)
    : origins_(data, takes_options),
      has_formula_(!data.formula().empty()),
      min_rows_(std::max<int64_t>(data.prepare().min_rows(), 10)) {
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
    column.standardized =
        scale <= v1::PrepareNumber::STANDARDIZE && !IsDeclared(way);
    column.categories = Categories(as.text(), prepare.for_new_rows());
    for (const std::string& text : way.text().categories())
      column.declared.insert(CodeText(text));
    std::vector<std::string>& known = column.known;
    known.assign(as.text().text().begin(), as.text().text().end());
    if (!as.text().reference().empty()) known.push_back(as.text().reference());
    for (const std::string& text : known) {
      std::string& usual = column.spellings[SpellingKey(text)];
      if (usual.empty() || text < usual) usual = text;
    }
  }
}

void ForeignValues::Add(size_t column, const TableCell& cell) {
  Column& at = columns_[column];
  if (cell.missing() || (cell.is_none() && !has_formula_)) {
    ++at.missing;
    at.averaged_missing +=
        !has_formula_ && !at.categories.SharesIfMissing().empty() &&
        !at.categories.Find(TableCell::Text(kMissingCategory));
    return;
  }
  at.as.has_number() ? AddNumber(at, cell) : AddCategory(at, cell);
}

void ForeignValues::AddNumber(Column& column, const TableCell& cell) {
  const v1::PreparedNumber& as = column.as.number();
  double x = 0;
  if (const char* const wrong = ReadPrepared(cell, as.log(), x)) {
    if (!cell.is_none() && ++column.unreadable == 1) {
      column.first_unreadable =
          absl::StrCat(QuoteValue(Printable(cell.text(), 40)), " ", wrong);
    }
    return;
  }
  ++column.values;
  column.dates += cell.content() == TableCell::Kind::kDate;
  column.sum += x;
  column.square_sum += x * x;
  if (column.some.size() < kFewestDifferent) column.some.insert(x);
  if (!column.has_scale) return;
  const double distance = std::fabs(x - as.offset()) / as.scale();
  double raw = 0;
  if (distance > 3 && cell.ToNumber(raw) == nullptr && IsMissingCode(raw)) {
    column.codes[raw] = distance;
  } else {
    column.farthest = std::max(column.farthest, distance);
  }
  if (distance <= kFarScales) return;
  // A rare flag or small count among zeros is many deviations from their mean.
  const bool sparse = as.fill() >= 0 && as.fill() < as.scale();
  const bool flag =
      x == std::floor(x) && x >= 0 && as.fill() <= 1 && x <= (sparse ? 20 : 1);
  if (!flag && ++column.foreign == 1) column.example = std::string(cell.text());
}

void ForeignValues::AddCategory(Column& column, const TableCell& cell) const {
  ++column.values;
  const std::string text = cell.Category();
  if (column.rows.size() < kMostCounted || column.rows.contains(text))
    ++column.rows[text];
  if (has_formula_ ? column.categories.FindLevel(cell)
                   : column.categories.Find(cell)) {
    column.other_case += column.categories.IsRespelled(cell);
    if (!column.as.text().as_written() && column.guessed.empty() &&
        IsCode(text) && !column.declared.contains(text)) {
      column.guessed = text;
      column.guessed_as = cell.CategoryByValue();
    }
    return;
  }
  if (++column.foreign == 1) column.example = text;
  if (column.respelled_example.empty() &&
      column.spellings.contains(SpellingKey(text))) {
    column.respelled_example = text;
  }
  if (double x = 0; cell.ToNumber(x) == nullptr && x <= -9 && IsMissingCode(x))
    column.codes[x] = INFINITY;
}

// BadValues needs many rows, but the model shows a code even in a single one.
std::string ForeignValues::CodeSign(const Column& column) const {
  const bool is_positive = column.Usual().mean > 3 * column.Usual().deviation;
  for (const auto& [code, distance] : column.codes) {
    // Many measurements can be 99, and a skewed one reaches it from afar.
    const double limit = code < -9    ? 5
                         : code > 100 ? 10
                         : code > 0   ? 2.5 * kFarScales
                                      : kFarScales;
    const bool is_apart = distance > limit && distance > 2 * column.farthest;
    if (!is_apart && !(code < 0 && is_positive && column.standardized))
      continue;
    return absl::StrCat(
        "has the value ", code,
        ", apart from the model's data, as a code for a missing value is",
        origins_.Advise(column.as.name(), "replace",
                        {absl::StrCat(code, "=NA")}));
  }
  return "";
}

std::string ForeignValues::NumberSign(const Column& column, Table table) const {
  const std::string& name = column.as.name();
  const bool log = column.as.number().log();
  const Measurement own = column.Own().WithoutLog(log, name);
  const Measurement usual = column.Usual().WithoutLog(log, name);
  const bool predicts = table == Table::kToPredict;
  const bool has_enough = column.standardized && own.rows >= kFewestNumbers;
  if (!predicts && !has_enough) return "";
  const auto sign = [&](const Mismatch& found) {
    return absl::StrCat(
        predicts
            ? absl::StrFormat("has the mean %.4g, but the model's data has "
                              "%.4g, so ",
                              own.mean, usual.mean)
            : "differs between this site and the others, so ",
        found.Advice(name, origins_, /*tells_factor=*/predicts));
  };
  // Had a site been surveyed, its small numbers would have spread the pooled
  // ones, and the coordinator would have judged them.
  const bool may_be_small =
      table == Table::kInSecureSum || usual.mean > 2.5 * usual.deviation;
  // If half of all rows are 0, the deviation is a little above the mean. A
  // table may well lack flags or small counts.
  if (has_enough && column.square_sum == 0 && may_be_small &&
      usual.mean >= 10 && usual.mean > 0.9 * usual.deviation) {
    return absl::StrCat(
        "is 0 in all rows, unlike the other data, so it may not have been "
        "measured",
        origins_.Advise(name, "replace", {"0=NA"}));
  }
  if (has_enough && column.IsMeasurement() &&
      (predicts || may_be_small || own.mean > usual.mean)) {
    const Mismatch found = CompareMeasurements(own, usual);
    // Numbers that are smaller than the pooled ones may be the right ones.
    if (found.is_strong &&
        (table != Table::kInSecureSum || own.mean > usual.mean))
      return sign(found);
    if (predicts && column.dates == 0 && usual.mean > 10'000 &&
        usual.mean < 25'000 && usual.deviation < kSasEpoch / 3 &&
        std::abs(own.mean - usual.mean - kSasEpoch) < usual.deviation) {
      return sign({Mismatch::kSerialDates});
    }
  }
  // A skewed column has its few large values at some sites only.
  const bool is_dwarfed =
      column.IsMeasurement() && may_be_small && own.deviation < own.mean &&
      8 * own.deviation < usual.deviation &&
      8 * own.mean < std::hypot(usual.mean, usual.deviation);
  if (is_dwarfed && table == Table::kInSecureSum) {
    return absl::StrCat(
        "may have different units at the sites; the secure sum hides which is "
        "the odd one, so it need not be this site",
        origins_.Advise(name, "scale", {"FACTOR"}));
  }
  const Mismatch unit = {Mismatch::kUnit, true, usual.mean / own.mean};
  if (is_dwarfed) return sign(unit);
  // The fewer the rows, the farther they must be to be more than unusual. Later
  // dates are to be expected.
  const double gap = std::abs(column.Own().mean - column.Usual().mean);
  const bool is_far = 2 * column.foreign > column.values &&
                      gap * std::sqrt(own.rows) > 50 * column.Usual().deviation;
  if (!is_far || (column.dates > 0 && gap < 20 * 365)) return "";
  const Mismatch found =
      CompareMeasurements({own.rows, own.mean, usual.deviation}, usual);
  if (found.is_strong) return sign(found);
  return sign(column.dates > 0 ? Mismatch{Mismatch::kSerialDates} : unit);
}

std::string ForeignValues::CategorySign(const Column& column,
                                        Table table) const {
  // If the model knows none of the values to predict from, even one is a sign.
  const bool is_unusable =
      table == Table::kToPredict && column.foreign == column.values;
  std::map<std::string, int64_t> own;
  for (const auto& [text, rows] : column.rows) {
    if (is_unusable || rows >= min_rows_) own[text] = rows;
  }
  const auto level = [&column](const std::string& text) {
    return column.categories.FindLevel(TableCell::Read(text));
  };
  const bool is_pooled =
      table == Table::kInSecureSum && column.declared.empty();
  TwoLists lists;
  std::set<int> used;
  std::set<std::string> spellings;
  int64_t unknown_rows = 0;
  for (const auto& [text, rows] : own) {
    // The model has the frequent categories of every site that was surveyed.
    if (!level(text) || is_pooled) spellings.insert(SpellingKey(text));
    if (level(text)) {
      used.insert(*level(text));
    } else {
      lists.own.push_back(text);
      unknown_rows += rows;
    }
  }
  const std::string& name = column.as.name();
  bool is_respelled = false;
  for (const std::string& theirs : column.known) {
    if (used.contains(level(theirs).value_or(-2))) continue;
    lists.theirs.push_back(theirs);
    if (!spellings.contains(SpellingKey(theirs))) continue;
    is_respelled = true;
    if (is_pooled) {
      return absl::StrCat(
          "has several spellings of ", QuotedTexts({theirs}),
          " at the sites; the secure sum hides which is the odd one, so it "
          "need not be this site",
          origins_.Advise(name, "replace", {"OLD=NEW"}));
    }
  }
  lists.shared = used.size();
  const bool has_other_words =
      5 * unknown_rows >= column.values &&
      lists.Judge(column.as.text().others()
                      ? TwoLists::kHaveOwnLists
                      : TwoLists::kHaveEither) == TwoLists::kOtherWords;
  if (!is_respelled && !has_other_words) return "";
  constexpr size_t kMostShown = 5;
  std::vector<std::string> replacements = {"OLD=NEW"};
  if (table == Table::kToPredict && lists.own.size() <= kMostShown)
    replacements = lists.Replacements();
  lists.theirs.resize(std::min(lists.theirs.size(), kMostShown));
  return absl::StrCat("seems to have other words or spellings for the model's ",
                      QuotedTexts(lists.theirs),
                      origins_.Advise(name, "replace", replacements));
}

Warnings ForeignValues::Signs(Table table,
                              const std::vector<std::string>& confirmed) const {
  Warnings signs;
  for (const Column& column : columns_) {
    const std::string& name = column.as.name();
    const std::string source = origins_.FileColumn(name);
    if (column.values == 0 || IsConfirmed(confirmed, name) ||
        IsConfirmed(confirmed, source)) {
      continue;
    }
    std::string sign = table == Table::kToPredict ? CodeSign(column) : "";
    if (sign.empty()) {
      sign = column.as.has_number() ? NumberSign(column, table)
                                    : CategorySign(column, table);
    }
    if (sign.empty()) continue;
    signs.push_back(
        PublicWarning(kBadData, name, "column ", Printable(name), " ", sign,
                      HowToConfirm(source.empty() ? Printable(name) : source)));
  }
  return signs;
}

std::vector<double> ForeignValues::SizeRatios() const {
  std::vector<double> ratios;
  for (const Column& column : columns_) {
    if (!column.IsMeasurement() || column.values < min_rows_ ||
        column.as.number().log()) {
      continue;
    }
    const Measurement own = column.Own(), usual = column.Usual();
    ratios.push_back(std::hypot(own.mean, own.deviation) /
                     std::hypot(usual.mean, usual.deviation));
  }
  return ratios;
}

std::string ForeignValues::NumberWarning(const Column& column) const {
  const std::string& name = column.as.name();
  const Measurement own = column.Own(), usual = column.Usual();
  // The model does not record the range of its data. A skewed column had a few
  // far values then too, but never more than one in 400.
  const bool has_far = column.standardized
                           ? 100 * column.foreign > column.values
                           : 4 * column.foreign > column.values;
  if (has_far) {
    return absl::StrFormat(
        "column %s: %d of %d values, such as %s, are unusually far from the "
        "centre of the model's data, %.4g%s",
        Printable(name), column.foreign, column.values,
        QuoteValue(Printable(column.example, 40)),
        usual.WithoutLog(column.as.number().log(), "").mean,
        origins_.Advise(name, "replace", {"CODE=NA"}));
  }
  if (!column.standardized || column.as.number().log() ||
      own.rows < kFewestNumbers ||
      std::fabs(own.mean - usual.mean) <= 3 * usual.deviation) {
    return "";
  }
  return absl::StrFormat(
      "column %s: its %.0f values have the mean %.4g (SD %.3g), but the "
      "model's data has %.4g (SD %.3g)%s",
      Printable(name), own.rows, own.mean, own.deviation, usual.mean,
      usual.deviation, origins_.Advise(name, "scale", {"FACTOR"}));
}

std::string ForeignValues::CategoryWarning(const Column& column) const {
  const std::string name = Printable(column.as.name());
  if (const std::string& from = column.respelled_example; !from.empty()) {
    const std::string& to = column.spellings.at(SpellingKey(from));
    return absl::StrCat(
        "column ", name, ": ", column.foreign, " of ", column.values,
        " values are not categories of the model, such as ",
        QuotedTexts({from}), ", which it knows as ", QuotedTexts({to}),
        origins_.Advise(column.as.name(), "replace", {from + "=" + to}));
  }
  if (!column.guessed.empty()) {
    return absl::StrCat(
        "column ", name, ": values such as ", QuoteValue(column.guessed),
        " are taken for the category ", QuoteValue(column.guessed_as),
        ", which is the same number; if they are different codes, a new run "
        "must have both as categories");
  }
  // With a feature for other categories, the training data had rare ones too.
  const bool averages = !column.categories.SharesIfUnknown().empty();
  const int64_t expected =
      column.as.text().others() && !averages ? column.values / 4 : 0;
  if (column.foreign <= expected) return "";
  return absl::StrCat(
      "column ", name, ": ", column.foreign, " of ", column.values,
      " values are not categories of the model, such as ",
      QuoteValue(Printable(column.example, 40)),
      averages ? ", and get the average effect" : "",
      origins_.Advise(column.as.name(), "replace", {"OLD=NEW"}));
}

std::vector<std::string> ForeignValues::Doubts() const {
  std::vector<std::string> warnings;
  for (const Column& column : columns_) {
    if (column.unreadable > 0) {
      warnings.push_back(absl::StrCat(
          "column ", Printable(column.as.name()), ": ", column.unreadable,
          " of ", column.values + column.unreadable,
          MayBeYesOrNo(column.as.number())
              ? " values are neither yes nor no, and count as missing in "
                "predictions: "
              : " values cannot be read; replace=COLUMN:TEXT=NA makes them "
                "missing, which a private run does itself: ",
          column.first_unreadable));
    }
    if (column.as.has_number() && column.values + column.unreadable == 0 &&
        column.missing >= kFewestNumbers) {
      warnings.push_back(absl::StrCat("column ", Printable(column.as.name()),
                                      ": all ", column.missing,
                                      " values are missing"));
    }
    for (const auto& [count, what] :
         {std::pair(column.other_case,
                    " values match a category in another letter case"),
          std::pair(column.averaged_missing,
                    " empty values get the average effect")}) {
      if (count == 0) continue;
      warnings.push_back(absl::StrCat("column ", Printable(column.as.name()),
                                      ": ", count, what));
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

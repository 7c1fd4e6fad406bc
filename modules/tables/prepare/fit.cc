#include "modules/tables/prepare/fit.h"

#include <algorithm>
#include <cmath>
#include <limits>
#include <map>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/data/csv/codes.h"
#include "common/data/csv/csv_number.h"
#include "common/measures/exact_sum.h"
#include "common/measures/wide.h"
#include "modules/tables/prepare/column_summarizer.h"
#include "modules/tables/prepare/declared.h"
#include "modules/tables/prepare/mixed_column.h"
#include "modules/tables/prepare/quantiles.h"

namespace parley {
namespace {

using Number = v1::PrepareNumber;

// No client has more rows, and a sum over a million clients cannot overflow.
constexpr int64_t kMaxReportedRows = int64_t{1} << 40;

// With fewer rows, the average is a better guess than a category's own effect.
constexpr int64_t kRowsToLearn = 10;

absl::Status CheckRows(const ClientColumn& column) {
  const v1::ColumnSummary& reported = *column.summary;
  int64_t sum = 0;
  bool possible = true;
  const auto add = [&](int64_t rows) {
    possible = possible && rows >= 0 && rows <= kMaxReportedRows - sum;
    if (possible) sum += rows;
  };
  add(reported.numbers());
  add(reported.texts());
  add(reported.missing());
  add(reported.other_texts());
  for (const v1::TextCount& text : reported.text()) add(text.rows());
  if (possible) return absl::OkStatus();
  return absl::InvalidArgumentError(absl::StrCat(
      "invalid column statistics (a bug in the client?): ",
      column.client.empty() ? "a client" : column.client,
      " reported a negative or impossibly large row count for column ",
      reported.name()));
}

// Pools the numeric statistics of all clients that report them.
struct Numbers {
  int64_t rows = 0;
  int64_t missing = 0;
  ExactSum sum, square_sum;
  double low = std::numeric_limits<double>::infinity();
  double high = -std::numeric_limits<double>::infinity();
  Quantiles quantiles;

  absl::Status Add(const v1::ColumnSummary& column) {
    missing += column.missing();
    if (!column.has_sum()) return absl::OkStatus();
    if (column.numbers() < 1) {
      return absl::InvalidArgumentError(absl::StrCat(
          "invalid column statistics (a bug in the client?): a client reported "
          "a sum without a positive row count for column ",
          column.name()));
    }
    rows += column.numbers();
    PARLEY_ASSIGN_OR_RETURN(const ExactSum one,
                            ExactSum::FromProto(column.sum()));
    sum.Merge(one);
    PARLEY_ASSIGN_OR_RETURN(const ExactSum squares,
                            ExactSum::FromProto(column.square_sum()));
    square_sum.Merge(squares);
    // A site with few values withholds its range.
    const double mean = one.ToDouble() / static_cast<double>(column.numbers());
    const double deviation = std::sqrt(std::max(
        0.0, squares.ToDouble() / static_cast<double>(column.numbers()) -
                 mean * mean));
    low = std::min(low, column.has_low() ? column.low() : mean - deviation);
    high = std::max(high, column.has_high() ? column.high() : mean + deviation);
    return quantiles.Add(column.quantiles());
  }

  // Updates the statistics as if every missing value were `x`.
  void Fill(double x) {
    if (missing == 0) return;
    rows += missing;
    const auto times = static_cast<double>(missing);
    sum.AddProduct(x, times);
    const Wide square = ExactlyMultiply(x, x);
    square_sum.AddProduct(square.high, times);
    square_sum.AddProduct(square.low, times);
    low = std::min(low, x);
    high = std::max(high, x);
    if (quantiles.rows() > 0) quantiles.Add(x, missing);
    missing = 0;
  }

  Wide Mean() const { return WideOf(sum) / static_cast<double>(rows); }
  double Deviation() const {
    const Wide mean = Mean();
    const Wide variance =
        WideOf(square_sum) / static_cast<double>(rows) - mean * mean;
    return std::sqrt(std::max(0.0, variance.Round()));
  }
};

double FillOf(const Number& as, const Numbers& numbers) {
  switch (as.missing()) {
    case Number::MEDIAN:
      return numbers.quantiles.At(0.5);
    case Number::CONSTANT:
      return as.log() ? std::log1p(as.constant()) : as.constant();
    default:
      return numbers.Mean().Round();
  }
}

absl::StatusOr<FittedColumn> FitNumber(
    const v1::PrepareColumn& as, const std::vector<ClientColumn>& reports) {
  FittedColumn fitted;
  Numbers numbers;
  for (const ClientColumn& column : reports) {
    if (column.summary->texts() > 0) {
      return absl::InvalidArgumentError(absl::StrCat(
          "column ", as.name(), " contains text in the data of ",
          column.client.empty() ? "a client" : column.client,
          ", so it cannot be prepared as a numeric column (number {})"));
    }
    PARLEY_RETURN_IF_ERROR(numbers.Add(*column.summary));
  }
  // Only 0 and 1 equal their squares.
  if (const double ones = numbers.sum.ToDouble();
      ones == numbers.square_sum.ToDouble())
    fitted.rarer_rows =
        std::min(ones, static_cast<double>(numbers.rows) - ones);
  fitted.low = numbers.low;
  fitted.high = numbers.high;
  fitted.quantiles = numbers.quantiles;
  const Number& number = as.number();
  const bool quantiles =
      number.scale() == Number::ROBUST || number.missing() == Number::MEDIAN;
  if (numbers.rows == 0 || (quantiles && numbers.quantiles.rows() == 0)) {
    fitted.Drop(as.name(),
                "no client has enough numeric values to "
                "report statistics (see data.prepare.min_rows)");
    return fitted;
  }
  v1::PreparedNumber& out = *fitted.prepared.mutable_number();
  out.set_log(number.log());
  out.set_indicator(number.indicator());
  out.set_fill(FillOf(number, numbers));
  numbers.Fill(out.fill());
  double offset = 0, scale = 1;
  switch (number.scale()) {
    case Number::MIN_MAX:
      offset = numbers.low;
      scale = numbers.high - numbers.low;
      break;
    case Number::ROBUST:
      offset = numbers.quantiles.At(0.5);
      scale = numbers.quantiles.At(0.75) - numbers.quantiles.At(0.25);
      break;
    case Number::NONE:
      break;
    default:
      offset = numbers.Mean().Round();
      scale = numbers.Deviation();
  }
  // A deviation this small is the rounding error of a constant column.
  if (!(scale > std::fabs(offset) * 1e-15)) {
    scale = 1;
    fitted.note =
        absl::StrCat("column ", as.name(), " has the same value in all rows");
  }
  if (!std::isfinite(out.fill()) || !std::isfinite(offset) ||
      !std::isfinite(scale)) {
    return absl::InvalidArgumentError(absl::StrCat(
        "the statistics that clients reported for column ", as.name(),
        " are not finite: check the column for extremely large values"));
  }
  out.set_offset(offset);
  out.set_scale(scale);
  if (number.has_clip()) {
    out.set_low(number.scale() == Number::MIN_MAX ? 0 : -number.clip());
    out.set_high(number.clip());
  }
  return fitted;
}

// Returns "'A' and 'B'" for the first two reported spellings of one value for
// which `matters` holds, or else "".
template <typename Predicate>
std::string FindTwoSpellings(const std::vector<ClientColumn>& reports,
                             Predicate matters) {
  std::map<std::string, std::set<std::string>> spellings;
  for (const ClientColumn& column : reports) {
    for (const v1::TextCount& text : column.summary->text()) {
      spellings[text.text()].insert(TextOf(text, true));
    }
  }
  for (const auto& [value, all] : spellings) {
    for (auto b = all.begin(), a = b++; b != all.end(); a = b++) {
      if (matters(*a, *b)) {
        return absl::StrCat(QuoteValue(Printable(*a, 40)), " and ",
                            QuoteValue(Printable(*b, 40)));
      }
    }
  }
  return "";
}

// Returns a warning if it is a guess whether two spellings are one category.
std::string DoubtCodes(const std::string& name,
                       const std::vector<ClientColumn>& reports,
                       bool as_written) {
  if (!as_written) return "";
  // CheckSites compares the sites' spellings, unless they are added up.
  const std::string two = FindTwoSpellings(reports, [&](const auto& a,
                                                        const auto& b) {
    return ValueOfCode(a) && (reports[0].client.empty() ||
                              WithoutZeroFraction(a) == WithoutZeroFraction(b));
  });
  if (two.empty()) return "";
  return absl::StrCat(
      "column ", name, " has both ", two,
      ", which are different categories; if they are one, correct "
      "the file or read it as csv:FILE,replace=COLUMN:OLD=NEW");
}

FittedColumn FitText(const v1::PrepareColumn& as,
                     const std::vector<ClientColumn>& reports) {
  FittedColumn fitted = {.is_text = true};
  std::map<std::string, int64_t> rows;
  int64_t others = 0, missing = 0;
  const bool as_written = std::ranges::any_of(
      reports, &v1::ColumnSummary::as_written, &ClientColumn::summary);
  for (const ClientColumn& column : reports) {
    others += column.summary->other_texts();
    missing += column.summary->missing();
    for (const v1::TextCount& text : column.summary->text()) {
      rows[TextOf(text, as_written)] += text.rows();
    }
  }
  fitted.has_missing = missing > 0;
  std::vector<std::pair<int64_t, std::string>> order;
  for (const auto& [text, count] : rows) order.emplace_back(-count, text);
  std::sort(order.begin(), order.end());
  const size_t most = static_cast<size_t>(as.text().most());
  for (size_t i = most; i < order.size(); ++i) others -= order[i].first;
  order.resize(std::min(order.size(), most));
  if (order.empty()) {
    fitted.Drop(as.name(),
                "no client has a value that occurs in enough "
                "rows to be reported (see data.prepare.min_rows)");
    return fitted;
  }
  fitted.most_frequent = order[0].second;
  v1::PreparedText& out = *fitted.prepared.mutable_text();
  for (auto& [count, text] : order) out.add_text(std::move(text));
  std::sort(out.mutable_text()->begin(), out.mutable_text()->end());
  out.set_others(others > 0);
  out.set_learned_others(others >= kRowsToLearn);
  out.set_learned_missing(missing >= kRowsToLearn);
  fitted.category_rows = std::move(rows);
  out.set_as_written(as_written);
  fitted.note = DoubtCodes(as.name(), reports, as_written);
  return fitted;
}

// Returns the last in byte order of the reported words such as "yes", or "" if
// a reported value is neither such a word nor 0 or 1.
std::string FindTruth(const std::vector<ClientColumn>& reports) {
  std::string word;
  for (const ClientColumn& column : reports) {
    for (const v1::TextCount& value : column.summary->text()) {
      if (TruthOf(value.text())) {
        word = std::max(word, value.text());
      } else if (value.text() != "0" && value.text() != "1") {
        return "";
      }
    }
  }
  return word;
}

// They would be different categories, each at only some of the sites.
bool MixesBooleans(const std::vector<ClientColumn>& reports) {
  bool has_letter = false, has_word = false;
  for (const ClientColumn& column : reports) {
    for (const v1::TextCount& value : column.summary->text()) {
      if (!SqlTruthOf(value.text())) return false;
      (TruthOf(value.text()) ? has_word : has_letter) = true;
    }
  }
  return has_letter && has_word;
}

}  // namespace

void FittedColumn::SetShares() {
  if (!prepared.has_text()) return;
  v1::PreparedText& as = *prepared.mutable_text();
  const auto rows_of = [this](const std::string& category) {
    const auto found = category_rows.find(category);
    return found == category_rows.end() ? 0.0
                                        : static_cast<double>(found->second);
  };
  double total = as.reference().empty() ? 0 : rows_of(as.reference());
  for (const std::string& category : as.text()) total += rows_of(category);
  if (total == 0) return;
  for (const std::string& category : as.text())
    as.add_shares(std::round(1000 * rows_of(category) / total) / 1000);
}

void FittedColumn::SortAsDeclared(std::vector<std::string>& levels) {
  const std::string doubt = order.Sort("column " + prepared.name(), levels);
  absl::StrAppend(&note, note.empty() || doubt.empty() ? "" : "; ", doubt);
}

std::string FindTwoCodes(const std::vector<ClientColumn>& reports) {
  return FindTwoSpellings(reports, [](const auto& a, const auto& b) {
    return IsClearlyCode(a) || IsClearlyCode(b);
  });
}

absl::StatusOr<FittedColumn> FitColumn(
    const v1::PrepareColumn& as, const std::vector<ClientColumn>& reports) {
  if (IsDeclared(as)) return FittedColumn{PrepareDeclared(as), ""};
  for (const ClientColumn& column : reports) {
    PARLEY_RETURN_IF_ERROR(CheckRows(column));
  }
  if (MixesBooleans(reports)) {
    return absl::InvalidArgumentError(
        absl::StrCat("column ", as.name(),
                     " has t and f at some sites, but true and false at "
                     "others; the former must add type=",
                     as.name(), ":boolean to the options of their data"));
  }
  v1::PrepareColumn found = as;
  if (as.kind_case() == v1::PrepareColumn::KIND_NOT_SET) {
    const bool text = std::any_of(
        reports.begin(), reports.end(),
        [](const ClientColumn& c) { return c.summary->texts() > 0; });
    text ? (void)found.mutable_text()->set_most(kMostTexts)
         : (void)found.mutable_number();
  }
  FittedColumn fitted;
  if (found.has_text()) {
    fitted = FitText(found, reports);
    if (!as.has_text()) {
      PARLEY_ASSIGN_OR_RETURN(const std::string doubt,
                              CheckMixedColumn(as.name(), reports));
      if (fitted.note.empty()) fitted.note = doubt;
    }
  } else {
    PARLEY_ASSIGN_OR_RETURN(fitted, FitNumber(found, reports));
    fitted.truth = FindTruth(reports);
    const std::string two = FindTwoCodes(reports);
    if (!as.has_number() && !two.empty()) {
      fitted.note = absl::StrCat(
          "column ", as.name(), " has both ", two,
          ", which are read as one number; if they are "
          "codes, add column { name: \"",
          as.name(),
          "\" text {} } to data.prepare, or in a formula write factor(",
          as.name(), ")");
    }
  }
  fitted.prepared.set_name(as.name());
  for (const ClientColumn& column : reports) {
    for (const std::string& placed : column.summary->levels())
      fitted.order.Add(placed);
  }
  if (!fitted.order.empty() && !fitted.is_text && fitted.truth.empty() &&
      fitted.note.empty()) {
    fitted.note =
        absl::StrCat("column ", as.name(),
                     " is read as numbers, although a site's file has labels "
                     "for it; if other sites have the codes, they can map them "
                     "with csv:FILE,replace=COLUMN:OLD=NEW");
  }
  return fitted;
}

}  // namespace parley

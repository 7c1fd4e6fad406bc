#include "modules/tables/prepare/column_summarizer.h"

#include <algorithm>
#include <cmath>
#include <tuple>
#include <utility>

#include "absl/strings/str_cat.h"
#include "common/base/printable.h"
#include "common/data/csv/codes.h"
#include "modules/tables/prepare/declared.h"

namespace parley {
namespace {

// The largest magnitude allowed. Its square is far from overflowing a double.
constexpr double kMost = 1e120;

template <typename Queue>
void KeepMost(Queue& queue, double x, size_t most) {
  if (queue.size() < most) {
    queue.push(x);
  } else if (typename Queue::value_compare()(x, queue.top())) {
    queue.pop();
    queue.push(x);
  }
}

}  // namespace

const std::string& TextOf(const v1::TextCount& value, bool as_written) {
  return as_written && !value.written().empty() ? value.written()
                                                : value.text();
}

const char* ReadPrepared(const TableCell& cell, bool log, double& x) {
  if (const char* const wrong = cell.ToQuantity(x)) return wrong;
  if (std::fabs(x) > kMost) return "is too large";
  if (!log) return nullptr;
  if (x <= -1) {
    return "must be greater than -1 with log: true, which computes log(1 + x)";
  }
  x = std::log1p(x);
  return nullptr;
}

ColumnSummarizer::ColumnSummarizer(v1::PrepareColumn as, int64_t min_rows)
    : as_(std::move(as)),
      min_rows_(min_rows),
      quantiles_wanted_(as_.number().scale() == v1::PrepareNumber::ROBUST ||
                        as_.number().missing() == v1::PrepareNumber::MEDIAN),
      texts_wanted_(!as_.has_number() && !IsDeclared(as_)) {}

double ColumnSummarizer::Add(const TableCell& given) {
  // The run file's choice overrides the table's type.
  TableCell cell = given;
  if (as_.has_number()) cell = given.WithNone(false).WithLiteral(false);
  if (as_.has_text()) cell = given.WithLiteral(true);
  double x = NAN;
  if (!cell.missing()) {
    // Under auto {}, only an unclear date is an error. Other texts are
    // categories.
    const bool must_be_number =
        as_.has_number() ||
        (!cell.is_literal() && cell.date_kind() == DateKind::kUnclear);
    const bool is_text =
        cell.kind() == TableCell::Kind::kText && !must_be_number;
    const char* const wrong =
        is_text ? "" : ReadPrepared(cell, as_.number().log(), x);
    if (wrong == nullptr) {
      AddNumber(x);
    } else {
      x = 0;
      cell = cell.WithLiteral(true);
      if (typer_.texts() == 0) first_text_ = std::string(cell.text());
      if (must_be_number && wrong_.empty())
        wrong_ =
            absl::StrCat(QuoteValue(cell.text().substr(0, 40)), " ", wrong);
    }
  }
  typer_.Add(cell);
  if (texts_wanted_ && !cell.missing()) CountValue(given);
  return x;
}

void ColumnSummarizer::AddNumber(double x) {
  sum_.Add(x);
  square_sum_.AddProduct(x, x);
  const auto most = static_cast<size_t>(min_rows_);
  KeepMost(low_, x, most);
  KeepMost(high_, x, most);
  if (quantiles_wanted_) quantiles_.Add(x);
}

void ColumnSummarizer::CountValue(const TableCell& cell) {
  double x = 0;
  if (cell.IsPlainNumber() && cell.ToNumber(x) == nullptr &&
      plain_numbers_.size() < kMostTexts) {
    ++plain_numbers_[x];
  } else {
    CountCategory(cell, 1);
  }
  // A column with this many distinct numbers is not categorical.
  if (typer_.texts() == 0 &&
      texts_.size() + plain_numbers_.size() > kMaxReported) {
    texts_wanted_ = false;
    texts_.clear();
    plain_numbers_.clear();
  }
}

void ColumnSummarizer::CountCategory(const TableCell& cell, int64_t rows) {
  std::string code = cell.Category();
  decomposed_ = decomposed_ || (code != cell.text() && !ValueOfCode(code));
  marked_ = marked_ || cell.is_literal();
  const auto found = texts_.find(code);
  if (found != texts_.end()) {
    found->second.rows += rows;
  } else if (texts_.size() < kMostTexts) {
    texts_.emplace(std::move(code), Value{cell.CategoryByValue(), rows});
  } else {
    texts_left_out_ += rows;
  }
}

void ColumnSummarizer::ReportTexts(v1::ColumnSummary* summary) const {
  absl::flat_hash_map<absl::string_view, int> spellings;
  for (const auto& [code, value] : texts_)
    ++spellings[WithoutZeroFraction(code)];
  std::vector<std::tuple<int64_t, absl::string_view, absl::string_view>> order;
  int64_t left_out = texts_left_out_;
  bool as_written = decomposed_;
  for (const auto& [code, value] : texts_) {
    // 7.0 is 7, unless the column has both.
    const absl::string_view whole = WithoutZeroFraction(code);
    const bool has_both = spellings[whole] > 1 || (marked_ && whole != code);
    as_written = as_written || has_both || IsCode(code) ||
                 (marked_ && code != value.text);
    if (value.rows >= min_rows_) {
      order.emplace_back(-value.rows, value.text, has_both ? code : whole);
    } else {
      left_out += value.rows;
    }
  }
  std::sort(order.begin(), order.end());
  for (size_t i = kMaxReported; i < order.size(); ++i)
    left_out -= std::get<0>(order[i]);
  order.resize(std::min(order.size(), kMaxReported));
  for (const auto& [rows, text, written] : order) {
    v1::TextCount& reported = *summary->add_text();
    reported.set_text(std::string(text));
    reported.set_rows(-rows);
    if (written != text) reported.set_written(std::string(written));
  }
  summary->set_as_written(as_written);
  summary->set_other_texts(left_out);
}

absl::StatusOr<v1::ColumnSummary> ColumnSummarizer::Finish() && {
  if (!wrong_.empty()) {
    return absl::InvalidArgumentError(
        absl::StrCat("column ", as_.name(), ": ", wrong_));
  }
  for (const auto& [x, rows] : std::exchange(plain_numbers_, {}))
    CountCategory(TableCell::Read(UsualDigits(x)), rows);
  const int64_t numbers = typer_.quantities(), others = typer_.texts();
  v1::ColumnSummary summary;
  summary.set_name(as_.name());
  if (IsDeclared(as_)) return summary;
  summary.set_numbers(numbers);
  summary.set_texts(others);
  summary.set_missing(typer_.count(TableCell::Kind::kMissing));
  if (numbers >= min_rows_ && others == 0) {
    *summary.mutable_sum() = sum_.ToProto();
    *summary.mutable_square_sum() = square_sum_.ToProto();
    // With fewer values, the two bounds would pass each other and approach the
    // extremes.
    if (numbers - min_rows_ >= min_rows_ - 1) {
      summary.set_low(low_.top());
      summary.set_high(high_.top());
    }
    if (quantiles_wanted_) {
      *summary.mutable_quantiles() = quantiles_.ToProto(min_rows_);
    }
  }
  if (texts_wanted_) {
    ReportTexts(&summary);
  } else if (others > 0) {
    summary.set_other_texts(numbers + others);
  }
  texts_.clear();  // A wide table has thousands of these.
  return summary;
}

}  // namespace parley

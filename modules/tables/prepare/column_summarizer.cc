#include "modules/tables/prepare/column_summarizer.h"

#include <algorithm>
#include <charconv>
#include <cmath>
#include <tuple>
#include <utility>

#include "absl/hash/hash.h"
#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "common/base/printable.h"
#include "common/base/text_mark.h"
#include "common/data/csv/codes.h"
#include "modules/tables/prepare/declared.h"

namespace parley {
namespace {

// The largest magnitude allowed. Its square is far from overflowing a double.
constexpr double kMost = 1e120;

// Each deferred value sets one of this many bits. The number of set bits is a
// lower bound on the number of distinct values.
constexpr size_t kHashBits = 1 << 14;

constexpr char kUnclearDate[] =
    "is a date, but the order of day and month is unknown: set dates to "
    "day_first or month_first, or convert it to the form 2020-12-31";

bool MayBeNumber(absl::string_view field) {
  return std::ranges::any_of(field, absl::ascii_isdigit);
}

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

std::string FieldText(absl::string_view field, FieldForm form) {
  double x;
  field = Unmarked(field);
  if (!MayBeNumber(field) || ReadNumber(field, form.decimal, x) != nullptr) {
    return std::string(field);
  }
  if (x == 0) x = 0;  // Turns -0 into 0.
  char text[32];
  const auto end = std::to_chars(text, text + sizeof text, x).ptr;
  return std::string(text, end);
}

const std::string& TextOf(const v1::TextCount& value, bool as_written) {
  return as_written && !value.written().empty() ? value.written()
                                                : value.text();
}

const char* ReadPrepared(absl::string_view field, FieldForm form, bool log,
                         double& x) {
  const bool has_point =
      form.decimal == Decimal::kPoint || form.decimal == Decimal::kPerhapsPoint;
  if (double quick = 0; has_point && !log && ParseShortNumber(field, quick)) {
    x = quick;
    return nullptr;
  }
  if (const char* wrong = ReadNumber(field, form.decimal, x)) {
    if (!MayBeNumber(field)) return wrong;
    const DateKind date = ReadDate(field, form.dates, x);
    if (date == DateKind::kUnclear) return kUnclearDate;
    if (date == DateKind::kNone) return wrong;
  }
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

double ColumnSummarizer::Add(absl::string_view field, FieldForm form) {
  if (IsMissing(field, form.keeps_none && !as_.has_number())) {
    ++missing_;
    return NAN;
  }
  double x = 0;
  const bool is_text =
      as_.has_text() || (IsMarkedText(field) && !as_.has_number());
  const char* const wrong =
      is_text ? "" : ReadPrepared(field, form, as_.number().log(), x);
  if (wrong == nullptr) {
    AddNumber(x);
    if (deferred_) {
      DeferText(field, form, x);
      return x;
    }
  } else {
    x = 0;
    StopDeferring();
    if (++others_ == 1) first_text_ = std::string(Unmarked(field));
    if ((as_.has_number() || wrong == kUnclearDate) && wrong_.empty()) {
      wrong_ = absl::StrCat(QuoteValue(field.substr(0, 40)), " ", wrong);
    }
  }
  if (!texts_wanted_) return x;
  AddText(field, form);
  // A wide table with few rows or few values needs no memory for deferring.
  constexpr int64_t kSample = 64;
  if (numbers_ == kSample && others_ == 0 && texts_.size() > kSample / 2) {
    deferred_ = {{}, {}, std::vector<bool>(kHashBits)};
  }
  return x;
}

void ColumnSummarizer::AddNumber(double x) {
  ++numbers_;
  sum_.Add(x);
  square_sum_.AddProduct(x, x);
  const auto most = static_cast<size_t>(min_rows_);
  KeepMost(low_, x, most);
  KeepMost(high_, x, most);
  if (quantiles_wanted_) quantiles_.Add(x);
}

void ColumnSummarizer::AddText(absl::string_view field, FieldForm form) {
  std::string code = CodeText(field, form);
  decomposed_ = decomposed_ || (code != Unmarked(field) && !ValueOfCode(code));
  marked_ = marked_ || IsMarkedText(field);
  const auto found = texts_.find(code);
  if (found != texts_.end()) {
    ++found->second.rows;
  } else if (texts_.size() < kMostTexts) {
    texts_.emplace(std::move(code), Value{FieldText(field, form), 1});
  } else {
    ++texts_left_out_;
  }
  // A column with this many distinct numbers is not categorical.
  if (others_ == 0 && texts_.size() > kMaxReported) {
    texts_wanted_ = false;
    texts_.clear();
  }
}

void ColumnSummarizer::DeferText(absl::string_view field, FieldForm form,
                                 double x) {
  auto& [text, fields, hashes, distinct] = *deferred_;
  text.append(field.data(), field.size());
  fields.emplace_back(field.size(), form);
  auto seen = hashes[absl::HashOf(x) % kHashBits];
  distinct += seen ? 0 : 1;
  seen = true;
  if (distinct > kMaxReported) {  // There are at least as many spellings.
    texts_wanted_ = false;
    deferred_.reset();
  } else if (fields.size() > 2 * distinct) {
    StopDeferring();
  }
}

void ColumnSummarizer::StopDeferring() {
  if (!deferred_) return;
  absl::string_view text = deferred_->text;
  for (const auto& [size, form] : deferred_->fields) {
    if (texts_wanted_) AddText(text.substr(0, size), form);
    text.remove_prefix(size);
  }
  deferred_.reset();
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
  StopDeferring();
  v1::ColumnSummary summary;
  summary.set_name(as_.name());
  if (IsDeclared(as_)) return summary;
  summary.set_numbers(numbers_);
  summary.set_texts(others_);
  summary.set_missing(missing_);
  if (numbers_ >= min_rows_ && others_ == 0) {
    *summary.mutable_sum() = sum_.ToProto();
    *summary.mutable_square_sum() = square_sum_.ToProto();
    // With fewer values, the two bounds would pass each other and approach the
    // extremes.
    if (numbers_ - min_rows_ >= min_rows_ - 1) {
      summary.set_low(low_.top());
      summary.set_high(high_.top());
    }
    if (quantiles_wanted_) {
      *summary.mutable_quantiles() = quantiles_.ToProto(min_rows_);
    }
  }
  if (texts_wanted_) {
    ReportTexts(&summary);
  } else if (others_ > 0) {
    summary.set_other_texts(numbers_ + others_);
  }
  return summary;
}

}  // namespace parley

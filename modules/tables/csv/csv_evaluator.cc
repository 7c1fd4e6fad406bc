#include "modules/tables/csv/csv_evaluator.h"

#include <algorithm>
#include <charconv>
#include <cmath>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/base/text_mark.h"
#include "common/data/csv/codes.h"
#include "common/data/spelling.h"
#include "common/data/splits/stable_split.h"

namespace parley {
namespace {

constexpr size_t kMostCachedKeys = 10'000;
constexpr char kNotANumber[] = "is not a number";  // ToNumber's message.
constexpr char kNotADate[] =
    "is not a date such as 2020-12-31 or 2020-12-31 14:05:00+01:00; for "
    "another "
    "form, write as.Date(x, format = ...), or as.Date(x, origin = ...) for a "
    "number of days";
constexpr char kOnlyOneZone[] =
    "has no time zone, but the other time has one; export both with their "
    "offsets, or write as.POSIXct(x, tz = \"UTC\") if it is in UTC";
constexpr char kShortYear[] =
    "has no century; give its format, as in as.Date(x, format = \"%d-%b-%y\"), "
    "which takes 69 to 99 for 1969 to 1999, and other years for 2000 to 2068";

bool IsTextConstant(const Expression& x) {
  return x.op == Expression::Op::kConstant && x.type == Expression::Type::kText;
}

std::string ComparisonKey(const TableCell& cell) {
  // Sites may export the same boolean as t or as TRUE.
  if (const auto truth = cell.truth(); truth && cell.text().size() > 3)
    return *truth ? "t" : "f";
  return std::string(WithoutZeroFraction(cell.Category()));
}

// The rows have only the labels. Those such as Yes and 10 would be read as
// numbers, but not as their codes.
absl::Status CheckLabelsAsNumbers(const Expression& x,
                                  const CsvLayout& layout) {
  using Op = Expression::Op;
  constexpr Op kNumeric[] = {Op::kMath,    Op::kAdd, Op::kSubtract, Op::kOrder,
                             Op::kExtreme, Op::kCut, Op::kAsNumber};
  const bool numeric = absl::c_linear_search(kNumeric, x.op) ||
                       ((x.op == Op::kEqual || x.op == Op::kMatch) &&
                        std::ranges::count(x.args, Expression::Type::kNumber,
                                           &Expression::type) > 0);
  for (const Expression& arg : x.args) {
    PARLEY_RETURN_IF_ERROR(CheckLabelsAsNumbers(arg, layout));
    const std::optional<size_t> column = LabelledSource(arg, layout);
    if (!numeric || !column) continue;
    return absl::InvalidArgumentError(
        absl::StrCat("column ", layout.names[*column],
                     " has labels, but an expression uses it as a number; "
                     "compare it with a label in quotes, or number the labels "
                     "with as.numeric(factor(x, levels = c(...)))"));
  }
  return absl::OkStatus();
}

}  // namespace

std::optional<size_t> LabelledSource(const Expression& x,
                                     const CsvLayout& layout) {
  using Op = Expression::Op;
  const Expression* source = &x;
  while (source->op == Op::kSame || source->op == Op::kDerived) {
    source = source->op == Op::kSame
                 ? &source->args.front()
                 : &layout.derived[source->index].expression;
  }
  if (source->op != Op::kColumn || source->index >= layout.declared.size() ||
      layout.declared[source->index].type != ColumnType::kCategory) {
    return std::nullopt;
  }
  return source->index;
}

absl::Status CheckCsvTexts(const Expression& expression, bool keeps_none) {
  if (IsTextConstant(expression) && IsMissing(expression.text, keeps_none)) {
    return absl::InvalidArgumentError(absl::StrCat(
        "the text \"", expression.text,
        "\" counts as a missing value; write NA or is.na(...) if you mean "
        "that, or choose another label, such as \"absent\"; a site can rename "
        "such a code with replace="));
  }
  for (const Expression& arg : expression.args) {
    // A prefix is not a value.
    if (expression.op == Expression::Op::kStartsWith && IsTextConstant(arg))
      continue;
    PARLEY_RETURN_IF_ERROR(CheckCsvTexts(arg, keeps_none));
  }
  return absl::OkStatus();
}

// A hash does not depend on other rows. A double holds its 48 bits.
double StratumKey(absl::string_view label) {
  return static_cast<double>(KeyOfId(label) >> 16);
}

CsvEvaluator::CsvEvaluator(const CsvLayout& layout, const CsvOptions& options)
    : names_(layout.names),
      form_(layout.decimal, options.dates),
      lenient_(options.lenient.has_value()),
      filter_(layout.filter),
      derived_(layout.derived),
      in_filter_(derived_.size()),
      as_numbers_(derived_.size()),
      values_(derived_.size()),
      written_(derived_.size()) {
  form_.keeps_none = options.keeps_none;
  for (const FieldForm& form : layout.forms)
    has_words_.push_back(form.keeps_none && options.keeps_none && !lenient_);
  if (filter_) status_ = CheckLabelsAsNumbers(*filter_, layout);
  if (filter_) Prepare(*filter_, true);
  for (size_t i = derived_.size(); i-- > 0;) {
    status_.Update(CheckLabelsAsNumbers(derived_[i].expression, layout));
    Prepare(derived_[i].expression, in_filter_[i]);
    const size_t column = layout.file_columns + i;
    as_numbers_[i] = column == layout.target || column == layout.duration;
  }
}

void CsvEvaluator::Prepare(Expression& x, bool in_filter) {
  using Op = Expression::Op;
  if (x.op == Op::kDerived && in_filter) in_filter_[x.index] = true;
  if (x.op == Op::kFold && x.args.empty()) needs_row_key_ = true;
  if (IsTextConstant(x)) {
    x.key = ComparisonKey(
        TableCell::Read(x.text, ValueOfCode(x.text) ? FieldForm() : form_));
  }
  for (Expression& arg : x.args) {
    Prepare(arg, in_filter);
    if (x.op == Op::kStartsWith && arg.op == Op::kColumn && form_.keeps_none) {
      has_words_[arg.index] = true;
    }
    if ((x.op == Op::kEqual || x.op == Op::kMatch) &&
        x.args[0].op == Op::kColumn && IsTextConstant(arg)) {
      compared_[x.args[0].index].texts.insert(arg.key);
      if (form_.keeps_none) has_words_[x.args[0].index] = true;
    }
  }
}

absl::StatusOr<bool> CsvEvaluator::Keeps(const TableRow& row) {
  if (!status_.ok()) return status_;
  row_ = row;
  uncached_keys_.clear();
  if (!filter_) return true;
  for (size_t i = 0; i < derived_.size(); ++i) {
    if (in_filter_[i]) values_[i] = Evaluate(derived_[i].expression);
  }
  const Value keep = Truth(*filter_);
  if (keep.kind == Value::kBad) return Error("data.where", keep);
  return keep.kind == Value::kNumber && keep.number == 1;
}

absl::Status CsvEvaluator::Derive(absl::Span<absl::string_view> derived) {
  for (size_t i = 0; i < derived_.size(); ++i) {
    if (!in_filter_[i]) values_[i] = Evaluate(derived_[i].expression);
    if (values_[i].kind == Value::kBad) {
      return Error("cannot derive " + Printable(derived_[i].name), values_[i]);
    }
    const bool logical =
        derived_[i].expression.type == Expression::Type::kLogical;
    derived[i] = Write(values_[i], logical && !as_numbers_[i], written_[i]);
  }
  return absl::OkStatus();
}

absl::string_view CsvEvaluator::Write(const Value& value, bool logical,
                                      std::string& buffer) const {
  if (value.kind == Value::kDate) {
    return buffer = TimestampText(value.timestamp());
  }
  if (value.kind != Value::kNumber) return value.cell.field();
  const double x = value.number + 0.0;
  if (logical) return x != 0 ? "TRUE" : "FALSE";
  if (std::isinf(x)) return lenient_ ? "" : x < 0 ? "-Inf" : "Inf";
  // With an exponent, the decimal mark cannot be taken for a thousands mark.
  const bool whole = std::abs(x) < 1e15 && x == std::floor(x);
  char text[32];
  char* const end = std::to_chars(text, text + sizeof text, x,
                                  whole ? std::chars_format::fixed
                                        : std::chars_format::scientific)
                        .ptr;
  if (form_.decimal == Decimal::kComma) std::replace(text, end, '.', ',');
  return buffer.assign(text, end);
}

CsvEvaluator::Value CsvEvaluator::Evaluate(const Expression& x) {
  using Op = Expression::Op;
  using Type = Expression::Type;
  const auto number = [](double result) {
    return std::isnan(result) ? Value() : Value{Value::kNumber, result};
  };
  switch (x.op) {
    case Op::kConstant:
      if (x.type == Type::kMissing) return {};
      if (x.type == Type::kText)
        return {Value::kText, 0, TableCell::Text(x.text), x.key};
      if (x.type != Type::kDate) return {Value::kNumber, x.number};
      return Dated({}, {x.number, absl::StrContains(x.text, ':'),
                        x.flag ? std::optional(0) : std::nullopt});
    case Op::kColumn: {
      const TableCell cell = row_[x.index].WithNone(has_words_[x.index]);
      if (cell.missing()) return {};
      return {Value::kField, 0, cell, {}, x.index};
    }
    case Op::kDerived:
      return values_[x.index];
    case Op::kSame:
      return Evaluate(x.args[0]);
    case Op::kMath: {
      const Value a = Number(x.args[0]), b = Number(x.args[1]);
      if (a.kind == Value::kBad || b.kind == Value::kBad) return Mismatch(a, b);
      // NA^0 and 1^NA are 1, as the powers of NaN are. Zero has no sign.
      return number(
          x.function(a.kind == Value::kMissing ? NAN : a.number + 0.0,
                     b.kind == Value::kMissing ? NAN : b.number + 0.0));
    }
    case Op::kAdd:
    case Op::kSubtract:
      return Sum(x);
    case Op::kEqual:
      return Equal(Evaluate(x.args[0]), Evaluate(x.args[1]));
    case Op::kOrder: {
      const Value a = Quantity(Evaluate(x.args[0]));
      const Value b = Comparable(a, Quantity(Evaluate(x.args[1])));
      if (a.kind != b.kind || a.kind >= Value::kMissing) return Mismatch(a, b);
      return number(x.function(a.number, b.number));
    }
    case Op::kExtreme:
      return Extreme(x);
    case Op::kAnd:
    case Op::kOr:
    case Op::kNot:
      return Logic(x);
    case Op::kIsMissing: {
      const Value a = Evaluate(x.args[0]);
      return a.kind == Value::kBad ? a : number(a.kind == Value::kMissing);
    }
    case Op::kIfElse: {
      const Value test = Truth(x.args[0]);
      if (test.kind != Value::kNumber) return test;
      return Evaluate(x.args[test.number == 1 ? 1 : 2]);
    }
    case Op::kStartsWith:
      return StartsWith(Evaluate(x.args[0]), Evaluate(x.args[1]));
    case Op::kMatch:
      return Match(x);
    case Op::kCut:
      return Cut(x);
    case Op::kStratum:
      return Stratum(x);
    case Op::kFold:
      return Fold(x);
    case Op::kPredict:
      return Predict(x);
    case Op::kSite:
      break;
    case Op::kChoose: {
      const Value position = Evaluate(x.args[0]);
      if (position.kind != Value::kNumber) return position;
      return Evaluate(x.args[static_cast<size_t>(position.number)]);
    }
    case Op::kAsNumber: {
      const Value given = Evaluate(x.args[0]), a = Quantity(given);
      if (a.kind < Value::kMissing) {
        return number(a.timestamp().DaysIn(0));
      }
      // Text becomes NA as in R, but an ambiguous number or date stays bad.
      return given.kind == Value::kField && given.cell.IsWord() ? Value() : a;
    }
    case Op::kAsDate:
    case Op::kAsTime:
      return AsDate(x);
  }
  return {};
}

CsvEvaluator::Value CsvEvaluator::AsDate(const Expression& x) {
  const bool keeps_time = x.op == Expression::Op::kAsTime;
  Value a = Evaluate(x.args[0]);
  const absl::string_view text = a.cell.field();
  if (a.kind == Value::kField && text == kTextMark) return {};  // As in R.
  if (a.kind == Value::kField && !x.text.empty()) {
    std::optional<Timestamp> read = ReadTimestampAs(text, x.text);
    // As in R, as.Date ignores a time that follows the format.
    const size_t hour = text.substr(0, text.find(':')).find_last_of(" T");
    for (const size_t end : {text.find(':'), hour}) {
      if (read || keeps_time) break;
      read = ReadTimestampAs(text.substr(0, end), x.text);
    }
    // Another site may write its dates in a form that needs no format.
    if (!read && ReadTimestamp(text, DateOrder::kUnknown, read.emplace()) !=
                     DateKind::kDate) {
      return Bad(a, "does not have the given date format");
    }
    a = Dated(a, *read);
  }
  a = Quantity(a);
  if (a.kind != Value::kDate) return Mismatch(a, {Value::kDate});
  if (!keeps_time) return Dated(a, {std::floor(a.number)});
  if (x.flag && !a.zone) a.zone = 0;
  return a;
}

CsvEvaluator::Value CsvEvaluator::Sum(const Expression& x) {
  const Value a = Quantity(Evaluate(x.args[0]));
  const Value b = Aligned(a, Quantity(Evaluate(x.args[1])));
  if (a.kind >= Value::kMissing || b.kind >= Value::kMissing) {
    return Mismatch(a, b);
  }
  const int sign = x.op == Expression::Op::kAdd ? 1 : -1;
  const int dates =
      (a.kind == Value::kDate ? 1 : 0) + (b.kind == Value::kDate ? sign : 0);
  if (dates == 2) return Bad(b, "is a date, and cannot be added to one");
  if (dates == -1) return Mismatch(a, b);
  const double sum = a.number + sign * b.number;
  if (std::isnan(sum)) return {};
  if (dates == 1) {
    const Value& date = a.kind == Value::kDate ? a : b;
    return Dated(date,
                 {sum, date.has_time || sum != std::floor(sum), date.zone});
  }
  if (a.kind != Value::kDate) return {Value::kNumber, sum};
  if (const Value& timed = a.has_time && a.column ? a : b;
      !x.flag && timed.has_time && timed.column) {
    subtracted_times_.insert(*timed.column);
  }
  return {Value::kNumber, RoundToMilliseconds(sum)};
}

CsvEvaluator::Value CsvEvaluator::Extreme(const Expression& x) {
  std::optional<Value> result;
  for (const Expression& arg : x.args) {
    const Value a = Quantity(Evaluate(arg));
    if (x.flag && a.kind == Value::kMissing) continue;
    const Value b = result ? Aligned(*result, a) : a;
    if (result && (b.kind != result->kind || b.kind >= Value::kMissing)) {
      result = Mismatch(*result, b);
    } else if (!result ||
               x.function(result->number, b.number) != result->number) {
      result = a;
    }
  }
  return result.value_or(Value());
}

CsvEvaluator::Value CsvEvaluator::Logic(const Expression& x) {
  const Value a = Truth(x.args[0]);
  if (x.op == Expression::Op::kNot) {
    return a.kind == Value::kNumber ? Value{a.kind, 1 - a.number} : a;
  }
  const Value b = Truth(x.args[1]);
  const double decisive = x.op == Expression::Op::kOr ? 1 : 0;
  if (a.kind == Value::kNumber) return a.number == decisive ? a : b;
  if (b.kind == Value::kNumber) return b.number == decisive ? b : a;
  return Mismatch(a, b);
}

CsvEvaluator::Value CsvEvaluator::Match(const Expression& x) {
  Value a = Evaluate(x.args[0]);
  for (size_t i = 1; i < x.args.size() && a.kind != Value::kBad; ++i) {
    const Value b = Evaluate(x.args[i]);
    // The field is converted only once.
    if (a.kind == Value::kField && b.kind == Value::kText) {
      a = {Value::kText, 0, a.cell, KeyOf(a), a.column};
    } else if (b.kind < Value::kText) {
      a = Quantity(a);
    }
    const Value equal = Equal(a, b);
    if (equal.kind == Value::kBad) return equal;
    if (equal.number == 1 || (a.kind == Value::kMissing && b.kind == a.kind)) {
      return {Value::kNumber, static_cast<double>(i)};
    }
  }
  return a.kind == Value::kBad ? a : Value();
}

CsvEvaluator::Value CsvEvaluator::Cut(const Expression& x) {
  const Value a = Number(x.args[0]);
  if (a.kind != Value::kNumber) return a;
  const auto breaks = absl::MakeConstSpan(x.args).subspan(1);
  const auto is_below = [&](const Expression& at) {
    return x.flag ? at.number < a.number : at.number <= a.number;
  };
  auto below = absl::c_partition_point(breaks, is_below) - breaks.begin();
  if (x.number == 1 && a.number == breaks.front().number) below = 1;
  if (x.number == 1 && a.number == breaks.back().number) {
    below = std::ssize(breaks) - 1;
  }
  if (below == 0 || below == std::ssize(breaks)) return {};
  return {Value::kNumber, static_cast<double>(below)};
}

CsvEvaluator::Value CsvEvaluator::Stratum(const Expression& x) {
  std::string keys;
  for (const Expression& arg : x.args) {
    const Value a = Evaluate(arg);
    if (a.kind >= Value::kMissing) return a;
    keys += LabelLine(a);
  }
  return {Value::kNumber, StratumKey(keys)};
}

std::string CsvEvaluator::LabelLine(const Value& value) {
  return absl::StrCat(
      value.kind < Value::kText ? UsualDigits(value.number) : "", KeyOf(value),
      "\n");
}

std::string CsvEvaluator::StratumLabel(size_t index) {
  std::string label;
  for (const Expression& arg : derived_[index].expression.args) {
    if (!IsTextConstant(arg)) label += LabelLine(Evaluate(arg));
  }
  return label;
}

CsvEvaluator::Value CsvEvaluator::Fold(const Expression& x) {
  uint64_t key = row_key_;
  if (!x.args.empty()) {
    const Value by = Evaluate(x.args[0]);
    if (by.kind != Value::kNumber) return by;
    key = static_cast<uint64_t>(by.number);
  }
  return {Value::kNumber,
          static_cast<double>(1 + key % static_cast<uint64_t>(x.number))};
}

CsvEvaluator::Value CsvEvaluator::Predict(const Expression& x) {
  if (x.model == nullptr) return Bad({}, "needs the model of predict()");
  std::vector<std::string> buffers(x.args.size());
  std::vector<TableCell> inputs(x.args.size());
  for (size_t i = 0; i < inputs.size(); ++i) {
    const Expression& arg = x.args[i];
    const Value value = Evaluate(arg);
    if (value.kind == Value::kBad) return value;
    // The model knows whether a word such as None is one of its categories.
    inputs[i] = arg.op == Expression::Op::kColumn
                    ? row_[arg.index]
                    : TableCell::Read(
                          Write(value, arg.type == Expression::Type::kLogical,
                                buffers[i]),
                          form_);
  }
  const auto [value, error, input] = x.model->Predict(inputs);
  if (error != nullptr) return Bad(Evaluate(x.args[input]), error);
  return std::isnan(value) ? Value() : Value{Value::kNumber, value};
}

CsvEvaluator::Value CsvEvaluator::StartsWith(const Value& a,
                                             const Value& prefix) const {
  if (a.kind >= Value::kMissing || prefix.kind >= Value::kMissing) {
    return Mismatch(a, prefix);
  }
  if (a.kind < Value::kText || prefix.kind < Value::kText) {
    return Bad({}, "is not a text, which startsWith needs");
  }
  const auto written = [](const Value& value) {
    return ComposedText(absl::StripPrefix(value.cell.field(), kTextMark));
  };
  return {Value::kNumber, written(a).starts_with(written(prefix)) ? 1.0 : 0.0};
}

CsvEvaluator::Value CsvEvaluator::Equal(Value a, Value b) {
  if (a.kind >= Value::kMissing || b.kind >= Value::kMissing) {
    return Mismatch(a, b);
  }
  if (a.kind >= Value::kText && b.kind >= Value::kText && a.cell.is_literal() &&
      (b.kind == Value::kText || b.cell.is_literal())) {
    // Numerals in a frame's strings are equal only as written.
    const bool same = KeyOf(a) == KeyOf(b) && !ValueOfCode(KeyOf(a));
    return {Value::kNumber, same || a.cell.text() == b.cell.text() ? 1.0 : 0.0};
  }
  // So are the levels of a factor.
  if (a.kind == Value::kText && b.kind == Value::kText && !a.column &&
      !b.column && ValueOfCode(a.key)) {
    return {Value::kNumber, a.cell.text() == b.cell.text() ? 1.0 : 0.0};
  }
  if (a.kind != Value::kText && b.kind != Value::kText) {
    const Value x = Quantity(a), y = Comparable(x, Quantity(b));
    if (x.kind == y.kind && x.kind < Value::kMissing &&
        !(a.kind == b.kind && IsLongCode(a.cell.field()))) {
      return {Value::kNumber, x.number == y.number ? 1.0 : 0.0};
    }
    if (a.kind != Value::kField || b.kind != a.kind ||
        (x.kind == Value::kDate && y.key == kOnlyOneZone)) {
      return Mismatch(x, y);
    }
  }
  return {Value::kNumber, KeyOf(a) == KeyOf(b) ? 1.0 : 0.0};
}

CsvEvaluator::Value CsvEvaluator::Quantity(Value value) const {
  if (value.kind != Value::kField) return value;
  const TableCell cell = value.cell;
  const DateKind date = cell.date_kind();
  if (date == DateKind::kUnclear) {
    return Bad(
        value,
        "is a date whose order is unknown; set the dates option to "
        "day_first or month_first, or convert it to the form 2020-12-31");
  }
  if (date == DateKind::kDate) return Dated(value, cell.timestamp());
  value.kind = Value::kNumber;
  const char* const wrong = cell.ToNumber(value.number);
  if (wrong == nullptr) return value;
  if (const std::optional<bool> truth = cell.sql_truth()) {
    value.number = *truth ? 1 : 0;
    return value;
  }
  if (date == DateKind::kShortYear) return Bad(value, kShortYear);
  return cell.is_none() ? Value() : Bad(value, wrong);
}

CsvEvaluator::Value CsvEvaluator::Dated(Value value,
                                        const Timestamp& timestamp) {
  value.kind = Value::kDate;
  value.number = RoundToMilliseconds(timestamp.days);
  value.has_time = timestamp.has_time;
  value.zone = timestamp.zone;
  return value;
}

CsvEvaluator::Value CsvEvaluator::Aligned(const Value& a, Value b) const {
  if (a.kind != Value::kDate || b.kind != Value::kDate) return b;
  if (a.zone && b.zone) {
    return Dated(b, {b.timestamp().DaysIn(*a.zone), b.has_time, a.zone});
  }
  // A whole day, or a time in the expression, is on the other value's clock.
  const Value& local = a.zone ? b : a;
  return (a.zone || b.zone) && local.has_time && local.column
             ? Bad(local, kOnlyOneZone)
             : b;
}

CsvEvaluator::Value CsvEvaluator::Comparable(const Value& a, Value b) {
  if (a.kind != Value::kDate || b.kind != a.kind || a.has_time == b.has_time ||
      a.number == b.number || std::floor(a.number) != std::floor(b.number)) {
    return Aligned(a, b);
  }
  const Value& timed = a.has_time ? a : b;
  if (timed.column) compared_times_.insert(*timed.column);
  b.number = a.number;
  return b;
}

CsvEvaluator::Value CsvEvaluator::Number(const Expression& x) {
  const Value a = Quantity(Evaluate(x));
  return a.kind == Value::kDate ? Bad(a, "is a date, not a number") : a;
}

CsvEvaluator::Value CsvEvaluator::Truth(const Expression& x) {
  const Value given = Evaluate(x);
  if (given.kind != Value::kField) return given;
  const Value a = Quantity(given);
  return a.kind == Value::kNumber && (a.number == 0 || a.number == 1)
             ? a
             : Bad(given, "is not 0, 1, yes, no, true or false");
}

absl::string_view CsvEvaluator::KeyOf(const Value& value) {
  if (value.kind != Value::kField) return value.key;
  auto& keys = compared_[*value.column].keys;
  if (const auto known = keys.find(value.cell.field()); known != keys.end()) {
    return known->second;
  }
  std::string& key = keys.size() < kMostCachedKeys
                         ? keys[value.cell.field()]
                         : uncached_keys_.emplace_back();
  return key = ComparisonKey(value.cell);
}

CsvEvaluator::Value CsvEvaluator::Bad(Value value,
                                      absl::string_view what) const {
  if (lenient_) return {};
  return {Value::kBad, 0, value.cell, what, value.column};
}

// Returns the result of an operation whose arguments are incompatible.
CsvEvaluator::Value CsvEvaluator::Mismatch(const Value& a,
                                           const Value& b) const {
  if (a.kind == Value::kBad || b.kind == Value::kBad) {
    const Value& bad = a.kind == Value::kBad ? a : b;
    const bool dated = a.kind == Value::kDate || b.kind == Value::kDate;
    return dated && bad.key == kNotANumber ? Bad(bad, kNotADate) : bad;
  }
  if (a.kind == Value::kMissing || b.kind == Value::kMissing) return {};
  const Value& field = a.column ? a : b;
  return Bad(field, field.kind == Value::kDate ? "is a date, not a number"
                                               : kNotADate);
}

absl::Status CsvEvaluator::Error(absl::string_view where,
                                 const Value& bad) const {
  return absl::InvalidArgumentError(absl::StrCat(
      where, ": ",
      bad.column ? absl::StrCat("column ", names_[*bad.column], ": ",
                                QuoteValue(Printable(bad.cell.field(), 40)))
                 : "a computed value",
      " ", bad.key,
      bad.key == kNotANumber
          ? "; compare it with a text in quotes, read it as a date with "
            "as.Date(x, format = ...), or make such values missing with "
            "as.numeric(...)"
          : ""));
}

absl::StatusOr<std::vector<std::string>> CsvEvaluator::Warnings() const {
  std::vector<std::string> warnings;
  for (const size_t column : subtracted_times_) {
    warnings.push_back(absl::StrCat(
        "column ", names_[column],
        " has a time of day, so its differences are days with a fraction; "
        "difftime(a, b, units = \"hours\") names the unit, and as.Date(x) "
        "gives "
        "whole days"));
  }
  for (const size_t column : compared_times_) {
    warnings.push_back(
        absl::StrCat("column ", names_[column],
                     " has a time of day, which is ignored where it is "
                     "compared with a whole date; write as.Date(x) if you mean "
                     "that, or give the time, as in \"2020-12-31 00:00\""));
  }
  for (const auto& [index, column] : compared_) {
    if (column.keys.empty() || column.keys.size() == kMostCachedKeys) continue;
    std::set<std::string> found;
    std::set<std::string> ambiguous;
    for (const auto& [field, key] : column.keys) {
      if (!found.insert(key).second && column.texts.contains(key) &&
          ValueOfCode(key) && !IsMarkedText(field)) {
        ambiguous.insert(key);
      }
    }
    for (const std::string& key : ambiguous) {
      warnings.push_back(absl::StrCat(
          "column ", names_[index], " is compared with \"", Printable(key, 40),
          "\", which matches several spellings of that number in the file; if "
          "they are different codes, rename one with the replace option"));
    }
    std::map<std::string, std::string> others;
    for (const std::string& key : found) {
      if (!column.texts.contains(key)) others.emplace(SpellingKey(key), key);
    }
    bool any_found = column.texts.empty();
    for (const std::string& text : column.texts) {
      any_found = any_found || found.contains(text);
      const auto other = others.find(SpellingKey(text));
      if (other == others.end()) continue;
      warnings.push_back(absl::StrCat(
          "column ", names_[index], " is compared with \"", Printable(text, 40),
          "\", but has the value ", QuoteValue(Printable(other->second, 40)),
          ", which differs only in spelling; name both in the expression, or "
          "use the replace option"));
      if (!lenient_ && !found.contains(text)) {
        return absl::InvalidArgumentError(warnings.back());
      }
    }
    if (any_found) continue;
    warnings.push_back(absl::StrCat(
        "column ", names_[index], " is compared with \"",
        Printable(*column.texts.begin(), 40), "\", but has no such value"));
  }
  return warnings;
}

}  // namespace parley

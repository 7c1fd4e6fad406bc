#include "modules/tables/expressions/expression.h"

#include <algorithm>
#include <charconv>
#include <cmath>
#include <optional>
#include <set>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "common/base/nearest.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/base/text_mark.h"
#include "common/data/csv/dates.h"
#include "modules/tables/expressions/functions.h"

namespace parley {
namespace {

using Op = Expression::Op;
using Type = Expression::Type;
using Checked = absl::StatusOr<Expression>;
using Constants = std::vector<Expression>;

// The units of R's difftime, in milliseconds.
constexpr std::pair<absl::string_view, double> kTimeUnits[] = {
    {"secs", 1e3},
    {"mins", 60e3},
    {"hours", 3600e3},
    {"days", 86400e3},
    {"weeks", 604800e3}};

Expression NumberConstant(double x) {
  return {.type = Type::kNumber, .number = x};
}

template <typename... Args>
Expression Operation(Op op, Type type, Args... args) {
  Expression result{.op = op, .type = type};
  (result.args.push_back(std::move(args)), ...);
  return result;
}

Expression Negated(Expression x) {
  return Operation(Op::kNot, Type::kLogical, std::move(x));
}

Expression Listing(Op op, Type type, Expression x, const Constants& list) {
  Expression result = Operation(op, type, std::move(x));
  result.args.insert(result.args.end(), list.begin(), list.end());
  return result;
}

std::string TextOf(const Expression& constant) {
  if (constant.type == Type::kText) return std::string(Unmarked(constant.text));
  if (constant.type == Type::kDate) return constant.text;
  if (constant.type == Type::kLogical) {
    return constant.number != 0 ? "TRUE" : "FALSE";
  }
  char text[400];  // Any double fits.
  return {text, std::to_chars(text, text + sizeof text, constant.number + 0.0,
                              std::chars_format::fixed)
                    .ptr};
}

Expression DateConstant(const Timestamp& timestamp) {
  return {.type = Type::kDate,
          .number = RoundToMilliseconds(timestamp.DaysIn(0)),
          .text = TimestampText(timestamp),
          .flag = timestamp.zone.has_value()};
}

// Turns a constant text that begins with YYYY-MM-DD into a date, if it is one.
void TakeAsDate(Expression& x) {
  Timestamp timestamp;
  if (x.op == Op::kConstant && x.type == Type::kText && x.text.size() >= 10 &&
      x.text[4] == '-' && x.text[7] == '-' &&
      ReadTimestamp(x.text, DateOrder::kUnknown, timestamp) ==
          DateKind::kDate) {
    x = DateConstant(timestamp);
  }
}

// Returns the type that fits values of both types, if there is one.
std::optional<Type> CommonType(Type a, Type b) {
  if (a > b) std::swap(a, b);
  if (a == b || a == Type::kMissing) return b;
  if (b == Type::kField || b == Type::kQuantity) {
    return a == Type::kLogical ? Type::kNumber : a;
  }
  if (b == Type::kNumber) return b;
  return std::nullopt;
}

const char* NameOf(const Expression& x) {
  return x.is_factor             ? "a category"
         : x.type == Type::kText ? "a text"
         : x.type == Type::kDate ? "a date"
                                 : "a number";
}

// Returns R's labels, with enough digits to distinguish the breaks.
Constants IntervalLabels(const Constants& breaks, int digits, bool right,
                         bool closed) {
  std::vector<std::string> texts;
  do {
    texts.clear();
    for (const Expression& at : breaks) {
      texts.push_back(absl::StrFormat("%.*g", digits, at.number + 0.0));
    }
  } while (absl::c_adjacent_find(texts) != texts.end() && ++digits <= 17);
  if (texts.front() == "-inf") texts.front() = "-Inf";
  if (texts.back() == "inf") texts.back() = texts[0] == "-Inf" ? " Inf" : "Inf";
  Constants labels;
  for (size_t i = 1; i < texts.size(); ++i) {
    labels.push_back(
        {.type = Type::kText,
         .text = absl::StrCat(
             !right || (closed && i == 1) ? "[" : "(", texts[i - 1], ",",
             texts[i],
             right || (closed && i + 1 == texts.size()) ? "]" : ")")});
  }
  return labels;
}

// Checks one expression.
class ExpressionChecker {
 public:
  explicit ExpressionChecker(absl::Span<const DerivedColumn> derived)
      : derived_(derived) {}

  Checked Check(const Syntax& syntax) {
    switch (syntax.kind) {
      case Syntax::Kind::kNumber:
        return NumberConstant(syntax.number);
      case Syntax::Kind::kText:
        return Expression{.type = Type::kText, .text = syntax.text};
      case Syntax::Kind::kConstant:
        if (syntax.text == "NA") return Expression();
        return Expression{.type = Type::kLogical,
                          .number = syntax.text == "TRUE" ? 1.0 : 0.0};
      case Syntax::Kind::kName:
        return CheckName(syntax);
      case Syntax::Kind::kCall:
        break;
    }
    // The parser allows deeper trees, but these stack frames are large.
    if (++depth_ > kMaxDepth) {
      return absl::InvalidArgumentError(absl::StrCat(
          "more than ", kMaxDepth,
          " operations depend on each other; use "
          "%in% for a list of values, or split it into derived columns"));
    }
    Checked result = CheckCall(syntax);
    --depth_;
    return result;
  }

  static absl::Status RequireLogical(const Syntax& part, const Expression& x) {
    if (!x.is_factor && (x.type <= Type::kLogical || x.type == Type::kField)) {
      return absl::OkStatus();
    }
    return BadExpression(
        part, absl::StrCat("expected a condition, but got ", NameOf(x),
                           "; write each comparison in "
                           "full, or use %in% c(...)"));
  }

 private:
  static constexpr int kMaxDepth = 100;

  absl::Status Count(const Syntax& part, double values) {
    listed_ += values;
    if (listed_ <= kMaxListedValues) return absl::OkStatus();
    return BadExpression(part, absl::StrCat("the expression lists more than ",
                                            kMaxListedValues, " values"));
  }

  Checked CheckName(const Syntax& name) {
    for (size_t i = derived_.size(); i-- > 0;) {
      if (derived_[i].name != name.text) continue;
      const Expression& x = derived_[i].expression;
      PARLEY_RETURN_IF_ERROR(Count(name, static_cast<double>(x.levels.size())));
      return Expression{.op = Op::kDerived,
                        .type = x.type,
                        .index = i,
                        .is_factor = x.is_factor,
                        .levels = x.levels,
                        .reference = x.reference};
    }
    return Expression{
        .op = Op::kColumn, .type = Type::kField, .text = name.text};
  }

  Checked CheckCall(const Syntax& call) {
    PARLEY_ASSIGN_OR_RETURN(const ExpressionFunction* function,
                            FindFunction(call));
    if (function->op == Op::kPredict) return Prediction(call);
    if (function->op == Op::kSite) {
      if (!call.args.empty())
        return BadExpression(call, "it takes no arguments");
      return Operation(Op::kSite, Type::kText);
    }
    PARLEY_ASSIGN_OR_RETURN(
        const CallArguments args,
        MatchArguments(call, function->parameters, function->required));
    if (call.text == "difftime") return TimeDifference(call, args);
    if (function->op == Op::kFold) return Fold(call, args);
    PARLEY_ASSIGN_OR_RETURN(Expression x, Check(*args.ordered[0]));
    if (function->op == Op::kAsDate || function->op == Op::kAsTime) {
      return ConvertToDate(call, args, function->op, std::move(x));
    }
    if (call.text == "year" || call.text == "month") {
      PARLEY_ASSIGN_OR_RETURN(x, AsDate(call, Op::kAsDate, std::move(x)));
      x = Operation(Op::kAsNumber, Type::kNumber, std::move(x));
    }
    if (call.text == "%in%") {
      PARLEY_ASSIGN_OR_RETURN(const Constants list, CheckList(*args["table"]));
      PARLEY_ASSIGN_OR_RETURN(x, Match(call, std::move(x), list));
      return Negated(Operation(Op::kIsMissing, Type::kLogical, std::move(x)));
    }
    if (call.text == "relevel") return Relevel(call, args, std::move(x));
    if (function->op == Op::kSame) return x;
    if (function->op == Op::kCut) return Cut(call, args, std::move(x));
    if (function->op == Op::kChoose) return Factor(call, args, std::move(x));
    Expression result = Operation(function->op, Type::kLogical, std::move(x));
    result.function = function->apply;
    for (size_t i = 1; i < args.ordered.size(); ++i) {
      PARLEY_ASSIGN_OR_RETURN(result.args.emplace_back(),
                              Check(*args.ordered[i]));
    }
    if (function->op == Op::kMath && result.args.size() == 1) {
      result.args.push_back(NumberConstant(function->second));
    }
    PARLEY_ASSIGN_OR_RETURN(result.flag, Flag(args["na.rm"], false));
    PARLEY_RETURN_IF_ERROR(SetType(call, result));
    if (call.text == "!=") return Negated(std::move(result));
    return result;
  }

  static absl::Status RequireNumbers(const Syntax& call,
                                     absl::Span<const Expression> args,
                                     bool or_dates) {
    for (const Expression& x : args) {
      if (!x.is_factor && x.type != Type::kText &&
          (or_dates || x.type != Type::kDate)) {
        continue;
      }
      return BadExpression(call,
                           absl::StrCat("expected a number without quotes",
                                        or_dates ? " or a date such as "
                                                   "\"2020-12-31\""
                                                 : "",
                                        ", but got ", NameOf(x)));
    }
    return absl::OkStatus();
  }

  // Returns the type that all of `args` fit.
  static absl::StatusOr<Type> Unify(const Syntax& call,
                                    absl::Span<const Expression> args) {
    Expression all;
    for (const Expression& x : args) {
      const std::optional<Type> common = CommonType(all.type, x.type);
      if (!common || (std::min(all.type, x.type) == Type::kQuantity &&
                      std::max(all.type, x.type) == Type::kText)) {
        return BadExpression(call,
                             absl::StrCat("cannot mix ", NameOf(all), " and ",
                                          NameOf({.type = x.type})));
      }
      all.type = *common;
    }
    return all.type;
  }

  // Checks a test of `args[0]` for equality with each of the others.
  static absl::Status CheckEquality(const Syntax& call, Constants& args) {
    const Expression& x = args[0];
    const std::vector<std::string> levels =
        x.is_factor ? LevelsOf(x) : std::vector<std::string>();
    for (size_t i = 1; i < args.size(); ++i) {
      if (x.type != Type::kText) TakeAsDate(args[i]);
      // As in R, a number stands for the level that has it as its label.
      if (!levels.empty() && x.type == Type::kText &&
          args[i].op == Op::kConstant && args[i].type == Type::kNumber) {
        args[i] = {.type = Type::kText, .text = TextOf(args[i])};
      }
      if (levels.empty() || args[i].op != Op::kConstant ||
          args[i].type == Type::kMissing ||
          absl::c_linear_search(levels, TextOf(args[i]))) {
        continue;
      }
      return BadExpression(call, Printable(NoSuch("the factor", "level",
                                                  TextOf(args[i]), levels)));
    }
    return Unify(call, args).status();
  }

  static absl::Status SetSumType(const Syntax& call, Expression& sum) {
    Constants& args = sum.args;
    if (args.size() == 1) {
      PARLEY_RETURN_IF_ERROR(RequireNumbers(call, args, false));
      if (args[0].op == Op::kConstant && args[0].type == Type::kNumber) {
        sum = NumberConstant(args[0].number * (sum.op == Op::kAdd ? 1 : -1));
        return absl::OkStatus();
      }
      args.insert(args.begin(), NumberConstant(0));
    }
    absl::c_for_each(args, TakeAsDate);
    PARLEY_RETURN_IF_ERROR(RequireNumbers(call, args, true));
    const Type a = args[0].type, b = args[1].type;
    if (b == Type::kDate && (sum.op == Op::kAdd ? a == b : a < b)) {
      return BadExpression(call,
                           "a date can only be subtracted from a date, or "
                           "shifted by a number of days");
    }
    if (sum.op == Op::kSubtract && (a < Type::kDate || b == Type::kDate)) {
      sum.type = Type::kNumber;
    } else {
      sum.type = std::clamp(std::max(a, b), Type::kNumber, Type::kQuantity);
    }
    return absl::OkStatus();
  }

  // Checks the arguments of `x`, and sets its type unless it is logical.
  static absl::Status SetType(const Syntax& call, Expression& x) {
    Constants& args = x.args;
    switch (x.op) {
      case Op::kMath:
        x.type = Type::kNumber;
        return RequireNumbers(call, args, false);
      case Op::kAdd:
      case Op::kSubtract:
        return SetSumType(call, x);
      case Op::kEqual:
        if (args[0].op == Op::kConstant) std::swap(args[0], args[1]);
        if (args[1].type == Type::kMissing) {
          return BadExpression(call,
                               "test for a missing value with is.na(...)");
        }
        return CheckEquality(call, args);
      case Op::kOrder:
      case Op::kExtreme: {
        absl::c_for_each(args, TakeAsDate);
        PARLEY_RETURN_IF_ERROR(RequireNumbers(call, args, true));
        PARLEY_ASSIGN_OR_RETURN(const Type type, Unify(call, args));
        if (x.op == Op::kOrder) break;
        x.type = std::clamp(type, Type::kNumber, Type::kQuantity);
        break;
      }
      case Op::kIfElse: {
        PARLEY_ASSIGN_OR_RETURN(
            x.type, Unify(call, absl::MakeConstSpan(args).subspan(1)));
        // A field may be a condition too.
        if (std::min(args[1].type, args[2].type) == Type::kLogical &&
            std::max(args[1].type, args[2].type) == Type::kField) {
          x.type = Type::kField;
        }
        return RequireLogical(call, args[0]);
      }
      case Op::kAnd:
      case Op::kOr:
      case Op::kNot:
        PARLEY_RETURN_IF_ERROR(RequireLogical(call, args.front()));
        return RequireLogical(call, args.back());
      case Op::kAsNumber:
        x.type = Type::kNumber;
        if (args[0].levels.empty()) return RequireNumbers(call, args, true);
        x = Listing(Op::kMatch, x.type, args[0], args[0].levels);
        break;
      case Op::kStartsWith:
        if (std::min(args[0].type, args[1].type) >= Type::kText) break;
        return BadExpression(call, "expected a column or a text in quotes");
      case Op::kStratum:
        x.type = Type::kNumber;
        break;
      default:
        break;
    }
    return absl::OkStatus();
  }

  // Returns the text of an argument, or "" if it is not given.
  static absl::StatusOr<std::string> Option(const Syntax* option) {
    if (option == nullptr) return "";
    if (option->kind == Syntax::Kind::kText) return option->text;
    return BadExpression(*option, "expected a text in quotes");
  }

  // Returns `x` as the result of `op`, which is kAsDate or kAsTime.
  static Checked AsDate(const Syntax& call, Op op, Expression x,
                        const std::string& format = "") {
    TakeAsDate(x);
    if (x.op == Op::kConstant && !format.empty()) {
      if (const auto given = ReadTimestampAs(x.text, format)) {
        x = DateConstant(*given);
      }
    }
    if (x.type != Type::kDate && x.type != Type::kField &&
        x.type != Type::kQuantity) {
      return BadExpression(
          call, "expected a column or a date such as \"2020-12-31\"");
    }
    if (x.op == Op::kConstant) {
      if (op == Op::kAsDate) return DateConstant({std::floor(x.number)});
      return x.flag ? x : DateConstant({x.number, /*has_time=*/true});
    }
    Expression date = Operation(op, Type::kDate, std::move(x));
    date.text = format;
    return date;
  }

  Checked ConvertToDate(const Syntax& call, const CallArguments& args, Op op,
                        Expression x) {
    PARLEY_ASSIGN_OR_RETURN(const std::string format, Option(args["format"]));
    PARLEY_ASSIGN_OR_RETURN(const std::string zone, Option(args["tz"]));
    if (args["format"] != nullptr && !IsDateFormat(format)) {
      return BadExpression(
          call,
          "the format must have a year (%Y, %y), a month (%m, %b, %B) and a "
          "day "
          "(%d, %e), and may have %a, %A, %H, %I with %p, %M, %S, %OS and %z");
    }
    if (!zone.empty() && zone != "UTC" && zone != "GMT") {
      return BadExpression(
          call,
          "tz can only be \"UTC\"; for other zones, export the times with "
          "their offsets, as in 2020-12-31 14:05:00+01:00");
    }
    if (args["origin"] != nullptr) {
      if (!format.empty()) {
        return BadExpression(call, "give either a format or an origin");
      }
      PARLEY_RETURN_IF_ERROR(RequireNumbers(call, {&x, 1}, false));
      PARLEY_ASSIGN_OR_RETURN(Expression origin, Check(*args["origin"]));
      PARLEY_ASSIGN_OR_RETURN(origin,
                              AsDate(call, Op::kAsTime, std::move(origin)));
      // As in R, as.Date counts days from the origin, and as.POSIXct seconds.
      x = Operation(Op::kMath, Type::kNumber, std::move(x),
                    NumberConstant(op == Op::kAsDate ? 1 : 86400));
      x.function = [](double count, double per_day) { return count / per_day; };
      x = Operation(Op::kAdd, Type::kDate, std::move(origin), std::move(x));
    }
    PARLEY_ASSIGN_OR_RETURN(x, AsDate(call, op, std::move(x), format));
    x.flag = x.flag || !zone.empty();
    return x;
  }

  // By now, the model's inputs have replaced the name of its run.
  Checked Prediction(const Syntax& call) {
    Expression prediction = Operation(Op::kPredict, Type::kNumber);
    for (const Syntax& arg : call.args) {
      PARLEY_ASSIGN_OR_RETURN(prediction.args.emplace_back(), Check(arg));
    }
    return prediction;
  }

  Checked Fold(const Syntax& call, const CallArguments& args) {
    Expression fold = Operation(Op::kFold, Type::kNumber);
    PARLEY_ASSIGN_OR_RETURN(fold.number, Number(*args["k"]));
    if (fold.number < 2 || fold.number > kMaxFolds ||
        fold.number != std::floor(fold.number)) {
      return BadExpression(
          call,
          absl::StrCat("the number of folds must be from 2 to ", kMaxFolds));
    }
    if (args["by"] != nullptr) {
      PARLEY_ASSIGN_OR_RETURN(Expression by, Check(*args["by"]));
      fold.args.push_back(
          Operation(Op::kStratum, Type::kNumber, std::move(by)));
    }
    return fold;
  }

  Checked TimeDifference(const Syntax& call, const CallArguments& args) {
    const auto* unit = absl::c_find_if(kTimeUnits, [&args](const auto& each) {
      return each.first == args["units"]->text;
    });
    if (unit == std::end(kTimeUnits)) {
      return BadExpression(call,
                           "units must be \"secs\", \"mins\", \"hours\", "
                           "\"days\" or \"weeks\"");
    }
    Expression days = {
        .op = Op::kSubtract, .type = Type::kNumber, .flag = true};
    for (const char* name : {"time1", "time2"}) {
      PARLEY_ASSIGN_OR_RETURN(Expression x, Check(*args[name]));
      PARLEY_ASSIGN_OR_RETURN(days.args.emplace_back(),
                              AsDate(call, Op::kAsTime, std::move(x)));
    }
    Expression result = Operation(Op::kMath, Type::kNumber, std::move(days),
                                  NumberConstant(unit->second));
    result.function = [](double x, double milliseconds) {
      return std::nearbyint(x * kMillisecondsPerDay) / milliseconds;
    };
    return result;
  }

  absl::StatusOr<double> Number(const Syntax& syntax) {
    PARLEY_ASSIGN_OR_RETURN(const Expression x, Check(syntax));
    if (x.op == Op::kConstant && x.type == Type::kNumber) return x.number;
    return BadExpression(syntax, "expected a number");
  }

  static absl::StatusOr<bool> Flag(const Syntax* flag, bool otherwise) {
    if (flag == nullptr) return otherwise;
    const std::string& text = flag->text;
    if (text == "TRUE" || text == "T") return true;
    if (text == "FALSE" || text == "F") return false;
    return BadExpression(*flag, "expected TRUE or FALSE");
  }

  absl::StatusOr<Constants> CheckSequence(const Syntax& call) {
    PARLEY_ASSIGN_OR_RETURN(const CallArguments args,
                            MatchArguments(call, "from to by", 2));
    PARLEY_ASSIGN_OR_RETURN(const double from, Number(*args["from"]));
    PARLEY_ASSIGN_OR_RETURN(const double to, Number(*args["to"]));
    double by = from <= to ? 1 : -1;
    if (args["by"] != nullptr) {
      PARLEY_ASSIGN_OR_RETURN(by, Number(*args["by"]));
    }
    const double steps = std::floor((to - from) / by + 1e-10);
    if (!(steps >= 0) || std::isinf(by)) {
      return BadExpression(call, "the steps do not reach the end");
    }
    PARLEY_RETURN_IF_ERROR(Count(call, steps + 1));
    Constants list;
    for (int i = 0; i <= steps; ++i) {
      const double x = from + i * by;
      list.push_back(
          NumberConstant(by > 0 ? std::min(x, to) : std::max(x, to)));
    }
    return list;
  }

  absl::StatusOr<Constants> CheckList(const Syntax& syntax) {
    if (syntax.IsCall(":") || syntax.IsCall("seq")) {
      return CheckSequence(syntax);
    }
    Constants list;
    if (syntax.IsCall("c") || syntax.IsCall("(")) {
      for (const Syntax& arg : syntax.args) {
        PARLEY_ASSIGN_OR_RETURN(const Constants part, CheckList(arg));
        list.insert(list.end(), part.begin(), part.end());
      }
      if (list.empty()) return BadExpression(syntax, "the list is empty");
      return list;
    }
    PARLEY_RETURN_IF_ERROR(Count(syntax, 1));
    PARLEY_ASSIGN_OR_RETURN(list.emplace_back(), Check(syntax));
    if (list[0].op == Op::kConstant) return list;
    return BadExpression(syntax,
                         "a list takes constants; put a text in quotes");
  }

  static Checked Match(const Syntax& call, Expression x,
                       const Constants& list) {
    Expression match = Listing(Op::kMatch, Type::kNumber, std::move(x), list);
    PARLEY_RETURN_IF_ERROR(CheckEquality(call, match.args));
    return match;
  }

  // Returns the factor that has one of `labels` for each `position`.
  static Checked Labelled(const Syntax& call, Expression position,
                          const Constants& labels, size_t count) {
    if (labels.size() != count) {
      return BadExpression(
          call,
          absl::StrCat("expected ", count, " labels, but got ", labels.size()));
    }
    PARLEY_ASSIGN_OR_RETURN(const Type type, Unify(call, labels));
    Expression factor = Listing(Op::kChoose, type, std::move(position), labels);
    factor.is_factor = true;
    std::set<std::string> seen;
    for (Expression level : labels) {
      if (level.type == Type::kMissing)
        return BadExpression(call, "NA cannot be a level");
      level.type = type;
      if (seen.insert(TextOf(level)).second) factor.levels.push_back(level);
    }
    return factor;
  }

  Checked Factor(const Syntax& call, const CallArguments& args, Expression x) {
    if (args["levels"] == nullptr) {
      if (args["labels"] != nullptr) {
        return BadExpression(call,
                             "labels need levels, since sites may have "
                             "different values");
      }
      if (x.type == Type::kLogical && x.levels.empty()) {
        x.levels = {{.type = x.type}, {.type = x.type, .number = 1}};
      }
      return AsFactor(std::move(x));
    }
    PARLEY_ASSIGN_OR_RETURN(const Constants levels, CheckList(*args["levels"]));
    Constants labels = levels;
    if (args["labels"] != nullptr) {
      PARLEY_ASSIGN_OR_RETURN(labels, CheckList(*args["labels"]));
    }
    // As in R, the list may have levels that a factor lacks.
    if (x.is_factor && !x.levels.empty())
      x.levels.insert(x.levels.end(), levels.begin(), levels.end());
    PARLEY_ASSIGN_OR_RETURN(x, Match(call, std::move(x), levels));
    return Labelled(call, std::move(x), labels, levels.size());
  }

  static Expression AsFactor(Expression x) {
    Expression factor{.op = Op::kSame,
                      .type = x.type,
                      .is_factor = true,
                      .levels = std::move(x.levels),
                      .reference = std::move(x.reference)};
    factor.args.push_back(std::move(x));
    return factor;
  }

  Checked Relevel(const Syntax& call, const CallArguments& args, Expression x) {
    PARLEY_ASSIGN_OR_RETURN(const Expression ref, Check(*args["ref"]));
    // In R, a number would be the position of a level.
    if (ref.op != Op::kConstant || ref.type != Type::kText) {
      return BadExpression(call, "write the reference level in quotes");
    }
    Expression factor = AsFactor(std::move(x));
    factor.reference = TextOf(ref);
    if (factor.levels.empty()) return factor;
    const auto first = std::ranges::find(factor.levels, TextOf(ref), TextOf);
    if (first == factor.levels.end()) {
      return BadExpression(call, Printable(NoSuch("the factor", "level",
                                                  ref.text, LevelsOf(factor))));
    }
    std::rotate(factor.levels.begin(), first, first + 1);
    return factor;
  }

  Checked Cut(const Syntax& call, const CallArguments& args, Expression x) {
    PARLEY_RETURN_IF_ERROR(RequireNumbers(call, {&x, 1}, false));
    PARLEY_ASSIGN_OR_RETURN(Constants breaks, CheckList(*args["breaks"]));
    std::ranges::sort(breaks, {}, &Expression::number);
    if (breaks.size() < 2 ||
        absl::c_any_of(breaks,
                       [](auto& at) { return at.type != Type::kNumber; }) ||
        std::ranges::adjacent_find(breaks, {}, &Expression::number) !=
            breaks.end()) {
      return BadExpression(call,
                           "the breaks must be two or more different numbers, "
                           "such as c(0, 65, Inf)");
    }
    Expression cut = Listing(Op::kCut, Type::kNumber, std::move(x), breaks);
    PARLEY_ASSIGN_OR_RETURN(const bool right, Flag(args["right"], true));
    PARLEY_ASSIGN_OR_RETURN(const bool closed,
                            Flag(args["include.lowest"], false));
    cut.flag = right;
    cut.number = closed ? 1 : 0;
    double digits = 3;
    if (args["dig.lab"] != nullptr) {
      PARLEY_ASSIGN_OR_RETURN(digits, Number(*args["dig.lab"]));
    }
    Constants labels = IntervalLabels(
        breaks, static_cast<int>(std::clamp(digits, 1.0, 17.0)), right, closed);
    if (args["labels"] != nullptr) {
      if (Deparse(*args["labels"]) == "FALSE") return cut;
      PARLEY_ASSIGN_OR_RETURN(labels, CheckList(*args["labels"]));
    }
    return Labelled(call, std::move(cut), labels, breaks.size() - 1);
  }

  const absl::Span<const DerivedColumn> derived_;
  double listed_ = 0;
  int depth_ = 0;
};

}  // namespace

Checked CheckExpression(const Syntax& syntax,
                        absl::Span<const DerivedColumn> derived) {
  return ExpressionChecker(derived).Check(syntax);
}

Checked CheckCondition(const Syntax& syntax,
                       absl::Span<const DerivedColumn> derived) {
  PARLEY_ASSIGN_OR_RETURN(Expression x, CheckExpression(syntax, derived));
  PARLEY_RETURN_IF_ERROR(ExpressionChecker::RequireLogical(syntax, x));
  return x;
}

std::vector<std::string> LevelsOf(const Expression& expression) {
  if (expression.levels.empty() && expression.type == Type::kLogical) {
    return {"FALSE", "TRUE"};
  }
  std::vector<std::string> levels;
  for (const Expression& level : expression.levels) {
    levels.push_back(TextOf(level));
  }
  return levels;
}

}  // namespace parley

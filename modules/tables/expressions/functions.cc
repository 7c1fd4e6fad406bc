#include "modules/tables/expressions/functions.h"

#include <algorithm>
#include <cmath>

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/time/civil_time.h"
#include "common/base/nearest.h"
#include "common/base/printable.h"

namespace parley {
namespace {

using Op = Expression::Op;

// Takes the nearer candidate, and the even one in a tie (R's help on "Round").
double RoundToDigits(double x, double digits) {
  const double scale = std::pow(10, std::nearbyint(digits));
  if (scale == 0) return 0 * x;
  if (!(std::abs(x * scale) < 1e15)) return std::isnan(digits) ? digits : x;
  const double below = std::floor(x * scale);
  const double low = below / scale, high = std::ceil(x * scale) / scale;
  if (x - low == high - x) return std::fmod(below, 2) == 0 ? low : high;
  return x - low < high - x ? low : high;
}

// The result has the sign of the divisor.
double Modulo(double x, double y) {
  const double rest = std::fmod(x, y);
  return rest != 0 && (rest < 0) != (y < 0) ? rest + y : rest;
}

double Quotient(double x, double y) {
  const double rest = Modulo(x, y);
  return std::isnan(rest) ? x / y
         : std::isinf(y)  ? (rest == x ? 0 : -1)
                          : std::round((x - rest) / y);
}

double Logarithm(double x, double base) {
  if (base == 10) return std::log10(x);
  return base == 2 ? std::log2(x) : std::log(x) / std::log(base);
}

template <bool kMonth>
double YearOrMonth(double days, double) {
  if (!(std::abs(days) < 1e15)) return NAN;
  const absl::CivilDay day =
      absl::CivilDay(1970, 1, 1) + static_cast<int64_t>(days);
  return static_cast<double>(kMonth ? day.month() : day.year());
}

// clang-format off
constexpr ExpressionFunction kFunctions[] = {
    {"(", "x", 1, Op::kSame},
    {"+", "x y", 1, Op::kAdd},
    {"-", "x y", 1, Op::kSubtract},
    {"*", "x y", 2, Op::kMath, [](double x, double y) { return x * y; }},
    {"/", "x y", 2, Op::kMath, [](double x, double y) { return x / y; }},
    {"^", "x y", 2, Op::kMath, [](double x, double y) { return std::pow(x, y); }},
    {"%%", "x y", 2, Op::kMath, Modulo},
    {"%/%", "x y", 2, Op::kMath, Quotient},
    {"==", "x y", 2, Op::kEqual},
    {"!=", "x y", 2, Op::kEqual},
    {"<", "x y", 2, Op::kOrder, [](double x, double y) { return x < y ? 1.0 : 0; }},
    {"<=", "x y", 2, Op::kOrder, [](double x, double y) { return x <= y ? 1.0 : 0; }},
    {">", "x y", 2, Op::kOrder, [](double x, double y) { return x > y ? 1.0 : 0; }},
    {">=", "x y", 2, Op::kOrder, [](double x, double y) { return x >= y ? 1.0 : 0; }},
    {"&", "x y", 2, Op::kAnd},
    {"|", "x y", 2, Op::kOr},
    {"!", "x", 1, Op::kNot},
    {"%in%", "x table", 2, Op::kMatch},
    {"I", "x", 1, Op::kSame},
    {"abs", "x", 1, Op::kMath, [](double x, double) { return std::abs(x); }},
    {"as.Date", "x format origin", 1, Op::kAsDate},
    {"as.POSIXct", "x tz format origin", 1, Op::kAsTime},
    {"as.factor", "x", 1, Op::kChoose},
    {"as.numeric", "x", 1, Op::kAsNumber},
    {"ceiling", "x", 1, Op::kMath, [](double x, double) { return std::ceil(x); }},
    {"cut", "x breaks labels include.lowest right dig.lab", 2, Op::kCut},
    {"difftime", "time1 time2 units", 3, Op::kSubtract},
    {"exp", "x", 1, Op::kMath, [](double x, double) { return std::exp(x); }},
    {"factor", "x levels labels", 1, Op::kChoose},
    {"floor", "x", 1, Op::kMath, [](double x, double) { return std::floor(x); }},
    {"fold", "k by", 1, Op::kFold},
    {"ifelse", "test yes no", 3, Op::kIfElse},
    {"is.na", "x", 1, Op::kIsMissing},
    {"log", "x base", 1, Op::kMath, Logarithm, M_E},
    {"log10", "x", 1, Op::kMath, Logarithm, 10},
    {"log1p", "x", 1, Op::kMath, [](double x, double) { return std::log1p(x); }},
    {"log2", "x", 1, Op::kMath, Logarithm, 2},
    {"month", "x", 1, Op::kMath, YearOrMonth<true>},
    {"plogis", "q", 1, Op::kMath, [](double x, double) { return 1 / (1 + std::exp(-x)); }},
    {"pmax", "na.rm ...", 0, Op::kExtreme, [](double x, double y) { return std::max(x, y); }},
    {"pmin", "na.rm ...", 0, Op::kExtreme, [](double x, double y) { return std::min(x, y); }},
    {"predict", "...", 0, Op::kPredict},
    {"qlogis", "p", 1, Op::kMath, [](double p, double) { return std::log(p / (1 - p)); }},
    {"relevel", "x ref", 2, Op::kSame},
    {"round", "x digits", 1, Op::kMath, RoundToDigits},
    {"site", "", 0, Op::kSite},
    {"sqrt", "x", 1, Op::kMath, [](double x, double) { return std::sqrt(x); }},
    {"startsWith", "x prefix", 2, Op::kStartsWith},
    {"strata", "...", 0, Op::kStratum},
    {"year", "x", 1, Op::kMath, YearOrMonth<false>},
};
// clang-format on

}  // namespace

absl::Status BadExpression(const Syntax& part, absl::string_view what) {
  return absl::InvalidArgumentError(
      absl::StrCat("in ", Printable(Deparse(part), 80), ": ", what));
}

absl::StatusOr<const ExpressionFunction*> FindFunction(const Syntax& call) {
  for (const ExpressionFunction& function : kFunctions) {
    if (call.text == function.name) return &function;
  }
  if (call.text == "~") return BadExpression(call, "write ! to negate");
  if (call.text == "poly" || call.text == "bs" || call.text == "rcs" ||
      call.text == "pspline") {
    return BadExpression(
        call,
        "write x + I(x^2) for a polynomial, or ns(x, df = 3) for a spline");
  }
  if (call.text == "c" || call.text == ":" || call.text == "seq") {
    return BadExpression(call,
                         "a list is not a single value; test it with %in%");
  }
  std::vector<std::string> names;
  for (const ExpressionFunction& function : kFunctions) {
    if (absl::ascii_isalpha(function.name[0])) {
      names.emplace_back(function.name);
    }
  }
  return BadExpression(call, NoSuch("the language", "function",
                                    Printable(call.text, 40), names));
}

absl::StatusOr<CallArguments> MatchArguments(const Syntax& call,
                                             absl::string_view parameters,
                                             size_t required) {
  const std::vector<std::string> names = absl::StrSplit(parameters, ' ');
  const auto mistake = [&] {
    return BadExpression(call, absl::StrCat(call.text, " takes the arguments ",
                                            absl::StrJoin(names, ", "),
                                            "; write == for a comparison"));
  };
  CallArguments args;
  for (size_t i = 0; i < call.args.size(); ++i) {
    const std::string& name = call.arg_names[i];
    if (name.empty()) continue;
    if (name == "..." || !absl::c_linear_search(names, name) ||
        !args.named.emplace(name, &call.args[i]).second) {
      return mistake();
    }
  }
  for (size_t i = 0, next = 0; i < call.args.size(); ++i) {
    if (!call.arg_names[i].empty()) continue;
    if (names.back() == "...") {
      args.ordered.push_back(&call.args[i]);
      continue;
    }
    while (next < names.size() && args[names[next]] != nullptr) ++next;
    if (next == names.size()) return mistake();
    args.named[names[next]] = &call.args[i];
  }
  for (size_t i = 0; names.back() != "..." && i < names.size(); ++i) {
    if (args[names[i]] != nullptr) {
      args.ordered.push_back(args[names[i]]);
    } else if (i < required) {
      return BadExpression(call, "the argument " + names[i] + " is missing");
    }
  }
  if (args.ordered.empty()) return BadExpression(call, "it needs arguments");
  return args;
}

}  // namespace parley

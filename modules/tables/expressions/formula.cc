#include "modules/tables/expressions/formula.h"

#include <algorithm>
#include <cmath>
#include <functional>
#include <initializer_list>
#include <iterator>
#include <set>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "modules/tables/expressions/functions.h"

namespace parley {
namespace {

using Term = std::vector<int>;  // Ascending indices of variables.
using Terms = std::vector<Term>;

// Bounds the work of one operator, whose products may be mostly duplicates.
constexpr size_t kMaxTermPairs = 10'000;
constexpr size_t kMaxInteractionOrder = 10;

absl::Status BadPart(const Syntax& part, absl::string_view why) {
  return absl::InvalidArgumentError(
      absl::StrCat(Printable(Deparse(part)), " ", why));
}

std::string ColumnNameOf(const Syntax& syntax) {
  return syntax.kind == Syntax::Kind::kName ? syntax.text : Deparse(syntax);
}

// Appends a finite number, or a c() of them. Returns false for anything else.
bool AppendLiterals(const Syntax& syntax, std::vector<double>& numbers) {
  if (syntax.IsCall("c")) {
    return std::ranges::all_of(syntax.args, [&numbers](const Syntax& arg) {
      return AppendLiterals(arg, numbers);
    });
  }
  const bool negative = syntax.IsCall("-") && syntax.args.size() == 1;
  const Syntax& digits = negative ? syntax.args[0] : syntax;
  numbers.push_back(negative ? -digits.number : digits.number);
  return digits.kind == Syntax::Kind::kNumber && std::isfinite(digits.number);
}

bool IsWholeUpTo(const Syntax& syntax, int most) {
  return syntax.kind == Syntax::Kind::kNumber && syntax.number >= 1 &&
         syntax.number <= most && syntax.number == std::floor(syntax.number);
}

absl::Status ReadSpline(const Syntax& call, FormulaVariable& variable) {
  const auto args = MatchArguments(call, "x df knots Boundary.knots", 1);
  if (!args.ok()) {
    return BadPart(call,
                   "must have the form ns(x, df = 3) or ns(x, knots = c(40, "
                   "60), Boundary.knots = c(20, 90))");
  }
  const Syntax* const df = (*args)["df"];
  const Syntax* const knots = (*args)["knots"];
  const Syntax* const boundary = (*args)["Boundary.knots"];
  variable.value = *(*args)["x"];
  SplineArguments& spline = variable.spline.emplace();
  if ((knots != nullptr && !AppendLiterals(*knots, spline.knots)) ||
      (boundary != nullptr && (!AppendLiterals(*boundary, spline.boundary) ||
                               spline.boundary.size() != 2))) {
    return BadPart(call, "must list numbers as knots, two as Boundary.knots");
  }
  std::ranges::sort(spline.knots);
  std::ranges::sort(spline.boundary);
  std::vector<double> all = spline.knots;
  if (!spline.boundary.empty()) {
    all.insert(all.begin(), spline.boundary[0]);
    all.push_back(spline.boundary[1]);
  }
  if (std::ranges::adjacent_find(all, std::greater_equal()) != all.end()) {
    return BadPart(call, "must have distinct knots inside its Boundary.knots");
  }
  if (df != nullptr && knots != nullptr) {
    return BadPart(call, "must have either df or knots, not both");
  }
  if (std::ssize(spline.knots) >= kMaxSplineDegrees ||
      (df != nullptr && !IsWholeUpTo(*df, kMaxSplineDegrees))) {
    return BadPart(call, absl::StrCat("must have 1 to ", kMaxSplineDegrees,
                                      " degrees of freedom"));
  }
  spline.degrees = df != nullptr ? static_cast<int>(df->number)
                                 : static_cast<int>(spline.knots.size()) + 1;
  return absl::OkStatus();
}

absl::StatusOr<FormulaVariable> ReadVariable(const Syntax& syntax) {
  FormulaVariable variable = {Deparse(syntax), ColumnNameOf(syntax), syntax};
  if (syntax.IsCall("ns")) PARLEY_RETURN_IF_ERROR(ReadSpline(syntax, variable));
  return variable;
}

absl::Status ReadResponse(const Syntax& response, Formula& formula) {
  formula.outcome = response;
  if (response.IsCall("cbind")) {
    return BadPart(response, "is not supported: use one row for each outcome");
  }
  if (!response.IsCall("Surv")) return absl::OkStatus();
  const std::vector<const Syntax*> args =
      MatchArguments(response, "time time2 event", 1)
          .value_or(CallArguments())
          .ordered;
  if (args.size() < 2) {
    return BadPart(
        response,
        "must have the form Surv(time, event) or Surv(entry, time, event)");
  }
  formula.outcome = *args.back();
  formula.time = *args[args.size() - 2];
  if (args.size() == 3) formula.entry = *args[0];
  return absl::OkStatus();
}

Term UnionOf(const Term& a, const Term& b) {
  Term both;
  std::ranges::set_union(a, b, std::back_inserter(both));
  return both;
}

// Expands the right-hand side of a formula by the rules of Chambers and Hastie,
// Statistical Models in S, chapter 2.
class TermExpander {
 public:
  // `adds` is false inside a subtraction, where 0 and 1 swap their meanings.
  absl::StatusOr<Terms> Expand(const Syntax& syntax, bool adds) {
    // A long sum is a deep tree, so the left operands are taken in a loop.
    std::vector<const Syntax*> operators;
    const Syntax* first = &syntax;
    for (; IsOperator(*first); first = first->args.data()) {
      operators.push_back(first);
    }
    PARLEY_ASSIGN_OR_RETURN(Terms terms, ExpandOperand(*first, adds));
    for (; !operators.empty(); operators.pop_back()) {
      PARLEY_RETURN_IF_ERROR(Apply(*operators.back(), adds, terms));
    }
    return terms;
  }

  const std::vector<const Syntax*>& variables() const { return variables_; }
  bool intercept() const { return intercept_; }

 private:
  static bool IsOperator(const Syntax& syntax) {
    return syntax.args.size() == 2 &&
           std::ranges::any_of(
               std::initializer_list<const char*>{"+", "-", "*", ":", "/", "^",
                                                  "%in%"},
               [&syntax](const char* name) { return syntax.IsCall(name); });
  }

  static absl::Status TooLarge() {
    return absl::InvalidArgumentError(absl::StrCat(
        "it is too large: the limits are ", kMaxFormulaTerms, " terms, and ",
        kMaxInteractionOrder, " variables in an interaction"));
  }

  // Appends those of `more` that `terms` does not have yet.
  static absl::Status Append(const Terms& more, Terms& terms) {
    for (const Term& term : more) {
      if (std::ranges::find(terms, term) == terms.end()) terms.push_back(term);
    }
    return std::ssize(terms) > kMaxFormulaTerms ? TooLarge() : absl::OkStatus();
  }

  static absl::StatusOr<Terms> Interact(const Terms& left, const Terms& right) {
    if (left.size() * right.size() > kMaxTermPairs) return TooLarge();
    Terms terms;
    std::set<Term> known;
    for (const Term& a : left) {
      for (const Term& b : right) {
        Term both = UnionOf(a, b);
        if (known.insert(both).second) terms.push_back(std::move(both));
        if (std::ssize(terms) > kMaxFormulaTerms ||
            terms.back().size() > kMaxInteractionOrder) {
          return TooLarge();
        }
      }
    }
    return terms;
  }

  static Terms Merged(const Terms& terms) {
    Term all;
    for (const Term& term : terms) all = UnionOf(all, term);
    return {all};
  }

  absl::Status Apply(const Syntax& call, bool adds, Terms& terms) {
    if (call.IsCall("^")) {
      if (!IsWholeUpTo(call.args[1], kMaxInteractionOrder) ||
          terms.size() < 2) {
        return BadPart(call,
                       "must cross several terms, as (a + b)^2 does; for a "
                       "power of a number, write it inside I()");
      }
      const Terms base = terms;
      for (int i = 1; i < static_cast<int>(call.args[1].number); ++i) {
        PARLEY_ASSIGN_OR_RETURN(terms, Interact(base, terms));
      }
      return absl::OkStatus();
    }
    PARLEY_ASSIGN_OR_RETURN(const Terms right,
                            Expand(call.args[1], adds != call.IsCall("-")));
    if (call.IsCall("+")) return Append(right, terms);
    if (call.IsCall("-")) {
      for (const Term& term : right) std::erase(terms, term);
      return absl::OkStatus();
    }
    if (terms.empty() || right.empty()) {
      return BadPart(call,
                     "needs a variable on both sides; for arithmetic, "
                     "write it inside I()");
    }
    PARLEY_ASSIGN_OR_RETURN(
        const Terms products,
        Interact(call.IsCall("/") ? Merged(terms) : terms,
                 call.IsCall("%in%") ? Merged(right) : right));
    if (call.IsCall("*")) PARLEY_RETURN_IF_ERROR(Append(right, terms));
    if (call.IsCall(":") || call.IsCall("%in%")) terms.clear();
    return Append(products, terms);
  }

  absl::StatusOr<Terms> ExpandOperand(const Syntax& syntax, bool adds) {
    const bool unary = syntax.args.size() == 1;
    if (unary && (syntax.IsCall("(") || syntax.IsCall("+"))) {
      return Expand(syntax.args[0], adds);
    }
    if (unary && syntax.IsCall("-")) {
      PARLEY_RETURN_IF_ERROR(Expand(syntax.args[0], !adds).status());
      return Terms();
    }
    if (syntax.kind == Syntax::Kind::kNumber &&
        (syntax.number == 0 || syntax.number == 1)) {
      intercept_ = (syntax.number == 1) == adds;
      return Terms();
    }
    if (syntax.IsCall("|")) {
      return BadPart(syntax,
                     "is not supported: there are no random effects; for a "
                     "logical or, write it inside I()");
    }
    const std::vector<std::string> columns = ColumnsOf(syntax);
    if (std::ranges::count(columns, ".") > 0) {
      return absl::InvalidArgumentError(
          "\".\" for all other columns is not supported, because sites may "
          "have different columns: list the variables");
    }
    if (syntax.IsCall("cluster")) {
      return BadPart(syntax,
                     "is not a term: use --cluster or local.newton.cluster");
    }
    if ((columns.empty() && FindCall(syntax, "site") == nullptr) ||
        syntax.IsCall("c")) {
      return BadPart(syntax,
                     "is not a variable; write arithmetic and %in% inside I(), "
                     "and an unusual column name in `backticks`");
    }
    const std::string label = Deparse(syntax);
    const auto index = std::ranges::find(labels_, label) - labels_.begin();
    if (index == std::ssize(labels_)) {
      labels_.push_back(label);
      variables_.push_back(&syntax);
    }
    return Terms{{static_cast<int>(index)}};
  }

  std::vector<const Syntax*> variables_;  // In the order of their first use.
  std::vector<std::string> labels_;       // One for each of them.
  bool intercept_ = true;
};

bool UsesVariable(const Terms& terms, int index) {
  return std::ranges::any_of(terms, [index](const Term& term) {
    return std::ranges::binary_search(term, index);
  });
}

// Moves an offset() or strata() out of the terms.
absl::Status TakeSpecial(const Syntax& call, int index, Terms& terms,
                         Formula& formula) {
  const bool offset = call.IsCall("offset");
  if (std::erase(terms, Term{index}) == 0 || UsesVariable(terms, index)) {
    return BadPart(call, "must be added as a term, outside any interaction");
  }
  if (!offset && !formula.time) {
    return BadPart(call, "requires a response of the form Surv(time, event)");
  }
  if ((offset && call.args.size() != 1) ||
      !std::ranges::all_of(call.arg_names, &std::string::empty)) {
    return BadPart(call, "must have the form offset(x) or strata(x, ...)");
  }
  std::ranges::copy(
      call.args, std::back_inserter(offset ? formula.offsets : formula.strata));
  return absl::OkStatus();
}

// Returns each column that the formula reads, with its values.
std::vector<std::pair<std::string, Syntax>> AllColumnsOf(
    const Formula& formula) {
  std::vector<std::pair<std::string, Syntax>> columns;
  std::set<std::string> known;
  const auto add = [&](const std::string& name, const Syntax& value) {
    if (known.insert(name).second) columns.emplace_back(name, value);
  };
  add(OutcomeColumn(formula), formula.outcome);
  if (formula.time) add(TimeColumn(formula), *formula.time);
  if (formula.entry) add(EntryColumn(formula), *formula.entry);
  for (const auto* variables : {&formula.variables, &formula.removed}) {
    for (const FormulaVariable& one : *variables) add(one.column, one.value);
  }
  if (!formula.offsets.empty()) {
    add(OffsetColumn(formula), SumOfOffsets(formula));
  }
  if (!formula.strata.empty()) {
    add(StratumColumn(formula), MakeCall("strata", formula.strata));
  }
  return columns;
}

}  // namespace

absl::StatusOr<Formula> ParseFormula(absl::string_view text) {
  PARLEY_ASSIGN_OR_RETURN(const Syntax syntax, ParseSyntax(text));
  if (!syntax.IsCall("~") || syntax.args.size() != 2) {
    return absl::InvalidArgumentError(
        "it must have the form OUTCOME ~ TERMS, such as died ~ age + sex");
  }
  Formula formula;
  PARLEY_RETURN_IF_ERROR(ReadResponse(syntax.args[0], formula));
  TermExpander expander;
  PARLEY_ASSIGN_OR_RETURN(Terms terms, expander.Expand(syntax.args[1], true));
  formula.intercept = expander.intercept() || formula.time.has_value();
  std::ranges::stable_sort(terms, {}, &Term::size);

  std::vector<int> places;  // In formula.variables, for each of the expander's.
  for (const Syntax* part : expander.variables()) {
    const int index = static_cast<int>(places.size());
    places.push_back(static_cast<int>(formula.variables.size()));
    if (part->IsCall("offset") || part->IsCall("strata")) {
      PARLEY_RETURN_IF_ERROR(TakeSpecial(*part, index, terms, formula));
      continue;
    }
    PARLEY_ASSIGN_OR_RETURN(FormulaVariable variable, ReadVariable(*part));
    if (variable.column == OutcomeColumn(formula) ||
        variable.column == TimeColumn(formula)) {
      return BadPart(*part, "must not be on both sides of the ~");
    }
    const bool used = UsesVariable(terms, index);
    (used ? formula.variables : formula.removed).push_back(std::move(variable));
  }
  for (Term& term : terms) {
    std::vector<std::string> labels;
    for (int& index : term) {
      index = places[index];
      labels.push_back(formula.variables[index].label);
    }
    formula.terms.push_back({std::move(term), absl::StrJoin(labels, ":")});
  }
  if (!formula.terms.empty()) return formula;
  if (formula.time || !formula.intercept) {
    return absl::InvalidArgumentError(
        "it must have a variable after the ~, besides any offset or strata, "
        "since it has no intercept");
  }
  formula.variables = {{kNoVariable, kNoVariable, Syntax()}};
  formula.terms = {{{0}, kNoVariable}};
  return formula;
}

std::string OutcomeColumn(const Formula& formula) {
  return ColumnNameOf(formula.outcome);
}

std::string TimeColumn(const Formula& formula) {
  return formula.time ? ColumnNameOf(*formula.time) : "";
}

std::string EntryColumn(const Formula& formula) {
  return formula.entry ? Deparse(MakeCall("entry", {*formula.entry})) : "";
}

Syntax SumOfOffsets(const Formula& formula) {
  Syntax sum = formula.offsets[0];
  for (size_t i = 1; i < formula.offsets.size(); ++i) {
    sum = MakeCall("+", {std::move(sum), formula.offsets[i]});
  }
  return sum;
}

std::string OffsetColumn(const Formula& formula) {
  if (formula.offsets.empty()) return "";
  return Deparse(MakeCall("offset", {SumOfOffsets(formula)}));
}

std::string StratumColumn(const Formula& formula) {
  if (formula.strata.empty()) return "";
  return Deparse(MakeCall("strata", formula.strata));
}

std::vector<std::pair<std::string, Syntax>> DerivedColumnsOf(
    const Formula& formula) {
  auto columns = AllColumnsOf(formula);
  std::erase_if(columns, [](const auto& column) {
    return column.first == ColumnNameOf(column.second) &&
           column.second.kind == Syntax::Kind::kName;
  });
  return columns;
}

std::vector<std::string> RequiredColumnsOf(const Formula& formula) {
  std::vector<std::string> names;
  for (auto& column : AllColumnsOf(formula)) {
    names.push_back(std::move(column.first));
  }
  return names;
}

}  // namespace parley

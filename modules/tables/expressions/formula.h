// Model formulas as in R, such as "died ~ age + sex * treatment".
#ifndef PARLEY_MODULES_TABLES_EXPRESSIONS_FORMULA_H_
#define PARLEY_MODULES_TABLES_EXPRESSIONS_FORMULA_H_

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "common/data/csv/syntax.h"

namespace parley {

inline constexpr int kMaxFormulaTerms = 500;
inline constexpr int kMaxSplineDegrees = 50;
// A model needs a feature, and a run that lists no columns reads all. So y ~ 1
// gets a variable and a term of this name, which are 0 in every row.
inline constexpr char kNoVariable[] = "(no variable)";

// The arguments of ns().
struct SplineArguments {
  bool HasAllKnots() const {
    return std::ssize(knots) == degrees - 1 && !boundary.empty();
  }

  int degrees = 1;               // One more than there are inner knots.
  std::vector<double> knots;     // The inner ones, ascending, or none.
  std::vector<double> boundary;  // Two, ascending, or none.
};

struct FormulaVariable {
  std::string label;   // As R prints it.
  std::string column;  // The CSV column or derived column with its values.
  Syntax value;        // The variable itself, or what is inside ns().
  std::optional<SplineArguments> spline = {};
};

struct FormulaTerm {
  std::vector<int> variables;  // Ascending indices of Formula::variables.
  std::string label;           // Such as "sex:age".
};

struct Formula {
  bool IsInterceptOnly() const { return terms[0].label == kNoVariable; }

  Syntax outcome;  // With Surv(), the event.
  std::optional<Syntax> time, entry;
  std::vector<FormulaVariable> variables;  // Those that the terms use.
  std::vector<FormulaTerm> terms;          // In R's order. Never empty.
  std::vector<Syntax> offsets, strata;     // The arguments of those calls.
  // Variables whose terms were subtracted. As in R, rows must still have them.
  std::vector<FormulaVariable> removed;
  // Always true with Surv(), where the baseline hazard takes its place.
  bool intercept = true;
};

// Expands the terms as R's terms() does, without checking the expressions in
// them. Returns InvalidArgument for a mistake or more than kMaxFormulaTerms.
absl::StatusOr<Formula> ParseFormula(absl::string_view text);

// Each returns the name of a CSV column or derived column, or "" if the formula
// has no such part.
std::string OutcomeColumn(const Formula& formula);
std::string TimeColumn(const Formula& formula);
// These three are always derived, so they are never features as well.
std::string EntryColumn(const Formula& formula);
std::string OffsetColumn(const Formula& formula);  // The sum of all offsets.
// A number that identifies the combination of the strata's values.
std::string StratumColumn(const Formula& formula);

// Requires at least one offset.
Syntax SumOfOffsets(const Formula& formula);

// Returns the columns that a site must compute, each once, with their names.
std::vector<std::pair<std::string, Syntax>> DerivedColumnsOf(
    const Formula& formula);

// Returns the columns, including derived ones, that a complete row has.
std::vector<std::string> RequiredColumnsOf(const Formula& formula);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_EXPRESSIONS_FORMULA_H_

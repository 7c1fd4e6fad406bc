#include "modules/tables/prepare/formula_design.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <functional>
#include <numeric>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/data/spelling.h"
#include "modules/tables/prepare/categories.h"
#include "modules/tables/prepare/column_summarizer.h"

namespace parley {
namespace {

// Returns whether a factor in the term `index` is coded by contrasts: if the
// rest of the term is empty or within an earlier term (Chambers and Hastie,
// Statistical Models in S, section 2.4.1).
bool HasMargin(const Formula& formula, size_t index, int variable) {
  std::vector<int> rest = formula.terms[index].variables;
  std::erase(rest, variable);
  return rest.empty() ||
         std::ranges::any_of(absl::MakeConstSpan(formula.terms).first(index),
                             [&rest](const FormulaTerm& earlier) {
                               return std::ranges::includes(earlier.variables,
                                                            rest);
                             });
}

// Returns "stage" for factor(stage) and "age^2" for I(age^2).
std::string ReadableName(const FormulaVariable& variable) {
  const Syntax* value = &variable.value;
  while ((value->IsCall("factor") || value->IsCall("as.factor") ||
          value->IsCall("relevel") || value->IsCall("I")) &&
         !value->args.empty() && value->arg_names[0].empty()) {
    value = value->args.data();
  }
  return value->kind == Syntax::Kind::kName ? value->text : Deparse(*value);
}

// R reads a column of true and false as logical, however they are written.
std::string LevelInR(const std::vector<std::string>& levels, int index) {
  const bool logical = std::ranges::all_of(levels, [](const auto& level) {
    return level.size() > 3 && TruthOf(level).has_value();
  });
  return logical ? absl::AsciiStrToUpper(levels[index]) : levels[index];
}

bool AreKnotsOf(const SplineArguments& spline, const v1::PreparedNumber& as) {
  const auto& knots = as.knots();
  return knots.size() == spline.degrees + 1 &&
         std::ranges::all_of(knots,
                             [](double x) { return std::isfinite(x); }) &&
         std::ranges::adjacent_find(knots, std::greater_equal()) ==
             knots.end() &&
         std::ranges::equal(spline.knots, absl::MakeConstSpan(knots).subspan(
                                              1, spline.knots.size())) &&
         (spline.boundary.empty() ||
          spline.boundary == std::vector{knots[0], knots[spline.degrees]});
}

// Applies the bounds, which are on the prepared scale, in the original units.
double Clipped(const v1::PreparedNumber& as, double x) {
  if (as.has_low()) x = std::max(x, as.offset() + as.scale() * as.low());
  if (as.has_high()) x = std::min(x, as.offset() + as.scale() * as.high());
  return x;
}

}  // namespace

absl::StatusOr<std::shared_ptr<const FormulaDesign>> FormulaDesign::Create(
    const v1::Data& data, bool lenient) {
  PARLEY_ASSIGN_OR_RETURN(const Formula formula, ParseFormula(data.formula()));
  const auto& prepared = data.prepare().prepared();
  if (prepared.size() != std::ssize(formula.variables)) {
    return absl::InvalidArgumentError(
        absl::StrCat("the number of variables was ", prepared.size(),
                     " when the columns were prepared, but is now ",
                     formula.variables.size()));
  }
  FormulaDesign design(lenient);
  for (int i = 0; i < prepared.size(); ++i) {
    PARLEY_RETURN_IF_ERROR(design.AddVariable(formula.variables[i], prepared[i],
                                              data.prepare().for_new_rows()));
  }
  // Without an intercept, all levels of the first factor take its place.
  bool has_constant = formula.intercept;
  for (size_t i = 0; i < formula.terms.size(); ++i) {
    std::vector<int> first_parts;
    for (const int variable : formula.terms[i].variables) {
      const bool is_factor = !design.variables_[variable].levels.empty();
      const bool contrasts = is_factor && std::exchange(has_constant, true) &&
                             HasMargin(formula, i, variable);
      first_parts.push_back(contrasts ? 1 : 0);
    }
    PARLEY_RETURN_IF_ERROR(
        design.AddTerm(formula, formula.terms[i], first_parts));
  }
  return std::make_shared<const FormulaDesign>(std::move(design));
}

absl::Status FormulaDesign::AddVariable(const FormulaVariable& variable,
                                        const v1::PreparedColumn& as,
                                        bool for_new_rows) {
  names_.push_back(as.name());
  Variable& added = variables_.emplace_back(
      Variable{as, Categories(as.text(), for_new_rows)});
  const v1::PreparedNumber& number = as.number();
  bool matches = as.has_number() && !number.log() && !number.indicator() &&
                 number.scale() > 0 &&
                 (variable.spline ? AreKnotsOf(*variable.spline, number)
                                  : number.knots().empty());
  if (matches && variable.spline) added.spline.emplace(number.knots());
  if (as.has_text()) {
    added.levels.assign(as.text().text().begin(), as.text().text().end());
    added.levels.insert(added.levels.begin(), as.text().reference());
    if (as.text().others()) added.levels.emplace_back("(other)");
    matches = !variable.spline && added.levels.size() > 1 &&
              !as.text().reference().empty();
  }
  if (matches && NameKey(as.name()) == NameKey(variable.column)) {
    return absl::OkStatus();
  }
  return absl::InvalidArgumentError(
      absl::StrCat("the entry for ", as.name(), " in data.prepare.prepared ",
                   "does not match the variable ", variable.label));
}

absl::Status FormulaDesign::AddTerm(const Formula& formula,
                                    const FormulaTerm& term,
                                    const std::vector<int>& first_parts) {
  const size_t order = term.variables.size();
  std::vector<int64_t> widths;
  int64_t count = 1;
  for (size_t i = 0; i < order; ++i) {
    const Variable& variable = variables_[term.variables[i]];
    widths.push_back(variable.spline
                         ? variable.spline->size()
                         : std::max<int64_t>(1, std::ssize(variable.levels) -
                                                    first_parts[i]));
    count *= widths.back();
    if (features() + count > kMaxFormulaFeatures) {
      return absl::InvalidArgumentError(
          absl::StrCat("with the term ", term.label, ", the formula has more ",
                       "than ", kMaxFormulaFeatures, " coefficients"));
    }
  }
  for (int64_t cell = 0; cell < count; ++cell) {
    FormulaFeature feature = {
        .term = term.label,
        .column = order == 1 ? names_[term.variables[0]] : term.label,
        .may_be_empty = formula.IsInterceptOnly()};
    int64_t rest = cell;  // As in R, the first variable varies fastest.
    for (size_t i = 0; i < order; rest /= widths[i++]) {
      const FormulaVariable& source = formula.variables[term.variables[i]];
      Variable& variable = variables_[term.variables[i]];
      const int part = first_parts[i] + static_cast<int>(rest % widths[i]);
      variable.uses.push_back({features_.size(), part, i == 0, i + 1 == order});
      absl::StrAppend(&feature.name, i > 0 ? " × " : "", ReadableName(source));
      absl::StrAppend(&feature.r_name, i > 0 ? ":" : "", source.label);
      if (variable.spline) {
        absl::StrAppend(&feature.name, ": spline ", part + 1);
        if (widths[i] > 1) absl::StrAppend(&feature.r_name, part + 1);
      }
      if (variable.levels.empty()) continue;
      absl::StrAppend(&feature.name, ": ",
                      ShownCategory(variable.levels[part]));
      absl::StrAppend(&feature.r_name, LevelInR(variable.levels, part));
      if (first_parts[i] > 0) {
        absl::StrAppend(&feature.name, " (vs ",
                        ShownCategory(variable.levels[0]), ")");
      }
      feature.is_cell = order > 1;
      feature.may_be_empty = order > 1 || count > 1;
    }
    ChooseScale(term, formula.intercept, feature);
    features_.push_back(std::move(feature));
  }
  return absl::OkStatus();
}

// Standardizes the product as if its numbers were independent. A feature with
// a level is not centred, so that it stays 0 if no row has the level.
void FormulaDesign::ChooseScale(const FormulaTerm& term, bool centres,
                                FormulaFeature& feature) const {
  double mean = 1;
  double deviation = 0;
  for (const int index : term.variables) {
    const Variable& variable = variables_[index];
    if (variable.spline || !variable.levels.empty()) {
      centres = false;
      continue;
    }
    const v1::PreparedNumber& as = variable.as.number();
    deviation = std::hypot(deviation * as.scale(), deviation * as.offset(),
                           mean * as.scale());
    mean *= as.offset();
  }
  feature.offset = centres ? mean : 0;
  feature.scale = centres ? deviation : std::hypot(mean, deviation);
}

std::optional<int> FormulaDesign::FindLevel(const Variable& variable,
                                            const TableCell& cell) {
  if (const std::optional<int> index = variable.categories.FindLevel(cell)) {
    return *index - Categories::kReference;
  }
  const int last = static_cast<int>(variable.levels.size()) - 1;
  if (variable.as.text().others()) return last;
  return std::nullopt;
}

const char* FormulaDesign::Make(size_t column, const TableCell& cell,
                                double* row) const {
  const Variable& variable = variables_[column];
  const auto multiply = [&](auto part_value) {
    for (const Use& use : variable.uses) {
      double& x = row[use.feature];
      x = use.first ? part_value(use.part) : x * part_value(use.part);
      const FormulaFeature& feature = features_[use.feature];
      if (use.last) x = (x - feature.offset) / feature.scale;
    }
  };
  static constexpr char kMissing[] =
      "is missing; correct it, or add skip_missing=yes to the data source";
  if (!variable.levels.empty()) {
    // The model knows whether a word such as None is one of its levels.
    const bool is_level = cell.is_none() && variable.categories.Find(cell);
    if (!lenient_ && cell.missing() && !is_level) return kMissing;
    if (const auto shares = variable.categories.SharesIfUnknown();
        !shares.empty() && !variable.categories.FindLevel(cell)) {
      // The reference comes first, and any other levels last.
      const double rest = 1 - std::reduce(shares.begin(), shares.end());
      multiply([&](int part) {
        return part == 0                    ? rest
               : part <= std::ssize(shares) ? shares[part - 1]
                                            : 0;
      });
      return nullptr;
    }
    const int level = FindLevel(variable, cell).value_or(0);
    multiply([level](int part) { return part == level ? 1.0 : 0.0; });
    return nullptr;
  }
  double x = 0;
  if (const char* wrong = ReadPrepared(cell, /*log=*/false, x)) {
    if (!lenient_) return cell.WithNone(false).missing() ? kMissing : wrong;
    x = variable.as.number().fill();
  }
  x = Clipped(variable.as.number(), x);
  if (variable.spline) {
    std::array<double, kMaxSplineDegrees> basis = {};
    variable.spline->Evaluate(x, basis.data());
    multiply([&basis](int part) { return basis[part]; });
  } else {
    multiply([x](int) { return x; });
  }
  return nullptr;
}

bool FormulaDesign::Imputes(size_t column, const TableCell& cell) const {
  const Variable& variable = variables_[column];
  return !variable.levels.empty() && !FindLevel(variable, cell);
}

}  // namespace parley

#include "modules/statistics/cli/fit_flags.h"

#include <string>

#include "absl/algorithm/container.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "modules/statistics/cli/question_flags.h"
#include "modules/statistics/cli/validation_run.h"
#include "modules/tables/expressions/formula.h"
#include "modules/tables/prepare/formula_columns.h"

namespace parley {
namespace {

absl::Status SetFitModel(const Formula& formula, const std::string& family,
                         v1::Model& model) {
  if (formula.time.has_value()) {
    if (!family.empty()) {
      return absl::InvalidArgumentError(
          "a formula with Surv() is a Cox regression; leave out --family");
    }
    model.mutable_cox();
  } else if (family.empty() || family == "gaussian") {
    model.mutable_linear_regression();
  } else if (family == "binomial") {
    model.mutable_logistic();
  } else if (family == "poisson") {
    model.mutable_poisson();
  } else {
    return absl::InvalidArgumentError(absl::StrCat(
        "--family must be gaussian, binomial or poisson, got \"", family,
        "\"; for a Cox regression, write Surv(TIME, EVENT) ~ TERMS"));
  }
  return absl::OkStatus();
}

absl::Status SetNewton(const FitFlags& what, v1::Newton& newton) {
  newton.set_weights(what.weights);
  newton.set_robust(what.robust);
  newton.set_cluster(what.cluster);
  newton.set_by_site(what.by_site);
  newton.set_term_tests(what.term_tests);
  if (what.hazards_test == "identity") {
    newton.set_hazards_test(v1::Newton::IDENTITY);
  } else if (what.hazards_test == "log") {
    newton.set_hazards_test(v1::Newton::LOG);
  } else if (!what.hazards_test.empty()) {
    return absl::InvalidArgumentError(
        absl::StrCat("--hazards-test must be identity or log, got \"",
                     what.hazards_test, "\""));
  }
  if (what.lacking == "omit-term") {
    newton.set_lacking(v1::Newton::OMIT_TERM);
  } else if (what.lacking == "omit-site") {
    newton.set_lacking(v1::Newton::OMIT_SITE);
  } else if (!what.lacking.empty()) {
    return absl::InvalidArgumentError(
        absl::StrCat("--lacking must be omit-term or omit-site, got \"",
                     what.lacking, "\""));
  }
  return ReadNumberFlag("--horizon", what.horizons, *newton.mutable_horizons());
}

// The formula only lists the outcome and the columns of the trees.
absl::Status SetTrees(const FitFlags& what, const Formula& formula,
                      v1::RunConfig& config) {
  const bool has_classes = config.model().has_logistic();
  if (what.HasRegressionFlags() ||
      !(has_classes || config.model().has_linear_regression())) {
    return absl::InvalidArgumentError(
        "--trees takes the family gaussian or binomial, and none of a "
        "regression's tests, errors or estimates by site");
  }
  if (formula.IsInterceptOnly() || !formula.offsets.empty() ||
      absl::c_any_of(
          formula.terms,
          [](const auto& term) { return term.variables.size() > 1; }) ||
      absl::c_any_of(formula.variables,
                     [](const auto& x) { return x.spline.has_value(); })) {
    return absl::InvalidArgumentError(
        "with --trees, the formula lists variables, without an offset; trees "
        "find interactions and curves themselves");
  }
  v1::Trees& trees = *config.mutable_model()->mutable_trees();
  if (!has_classes) trees.set_loss(v1::Mlp::SQUARED);
  trees.set_weights(what.weights);
  config.set_name("trees");
  config.mutable_stop()->set_rounds(what.trees.value_or(0));

  v1::Data& data = *config.mutable_data();
  PARLEY_ASSIGN_OR_RETURN(const FormulaColumns columns,
                          FormulaColumns::Create(data));
  for (const std::string& level : columns.outcome_levels())
    config.mutable_model()->add_class_names(level);
  data.clear_formula();
  data.set_outcome(ColumnWithValue(formula.outcome, config));
  data.mutable_prepare()->mutable_auto_();
  for (size_t i = 0; i < formula.variables.size(); ++i) {
    const Syntax& value = formula.variables[i].value;
    const std::string name = ColumnWithValue(
        value.IsCall("factor") && value.args.size() == 1 ? value.args[0]
                                                         : value,
        config);
    data.add_columns(name);
    if (!columns.Implied(i, {}).has_text()) continue;
    v1::PrepareColumn& column = *data.mutable_prepare()->add_column();
    column.set_name(name);
    column.mutable_text();
  }
  return absl::OkStatus();
}

}  // namespace

void FitFlags::AddTo(Flags& flags) {
  flags.Section("Model");
  flags.Add("family", &family, "FAMILY",
            "gaussian (linear regression), binomial (logistic) or\n"
            "poisson. Default: gaussian, or Cox regression if the\n"
            "formula has Surv().");
  flags.Add("weights", &weights, "COLUMN", "Weight each row by this column.");
  flags.Add("robust", &robust, "", "Use sandwich standard errors.");
  flags.Add("cluster", &cluster, "COLUMN",
            "Use sandwich standard errors for rows that share this\n"
            "column, such as a patient ID.");
  flags.Add("by-site", &by_site, "",
            "Add each site's estimates, and their meta-analysis.");
  flags.Add("lacking", &lacking, "CHOICE",
            "With --by-site, if a site lacks a covariate: omit-term or\n"
            "omit-site. Default: the fit fails.");
  flags.Add("term-tests", &term_tests, "",
            "Add a likelihood-ratio test of each term.");
  flags.Add("hazards-test", &hazards_test, "SCALE",
            "Test for proportional hazards along the time (identity)\n"
            "or its logarithm (log).");
  flags.Add("horizon", &horizons, "TIME",
            "Estimate a Cox model's baseline hazard at this time, for\n"
            "absolute risks; may be repeated.");
  flags.Add("trees", &trees, "N",
            "Grow N boosted trees instead of fitting a regression.\n"
            "With --set stop.patience=10, they stop early.");
}

absl::Status FitFlags::Apply(const std::string& text,
                             v1::RunConfig& config) const {
  const absl::StatusOr<Formula> formula = ParseFormula(text);
  if (!formula.ok()) {
    return absl::InvalidArgumentError(absl::StrCat(
        "the formula \"", text, "\": ", formula.status().message()));
  }
  config.set_name("fit");
  config.mutable_data()->set_formula(text);
  PARLEY_RETURN_IF_ERROR(
      SetFitModel(*formula, family, *config.mutable_model()));
  return trees ? SetTrees(*this, *formula, config)
               : SetNewton(*this, *config.mutable_local()->mutable_newton());
}

}  // namespace parley

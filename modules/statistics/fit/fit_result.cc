#include "modules/statistics/fit/fit_result.h"

#include <Eigen/Core>
#include <algorithm>
#include <cmath>
#include <numbers>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "modules/statistics/fit/fit_file.h"
#include "modules/statistics/fit/original_units.h"
#include "modules/statistics/fit/site_effects.h"
#include "modules/tables/expressions/formula.h"
#include "modules/tables/survey/fit_gaps.h"

namespace parley {
namespace {

void DescribeFittedModel(const v1::RunConfig& config, v1::Fit& fit) {
  const v1::Model& model = config.model();
  const v1::Data& data = config.data();
  fit.set_format(kFitFormat);
  fit.set_model(
      v1::Model::descriptor()->FindFieldByNumber(model.kind_case())->name());
  fit.set_target(
      data.outcome().empty()
          ? (data.has_train() ? data.train() : data.test()).csv().target()
          : data.outcome());
  fit.set_time(model.cox().time());
  fit.set_exposure(model.poisson().exposure());
  if (model.has_logistic()) {
    fit.set_positive_class(model.class_names_size() == 2 ? model.class_names(1)
                                                         : "1");
  }
  fit.set_formula(data.formula());
  fit.set_weights(config.local().newton().weights());
  fit.set_cluster(config.local().newton().cluster());
  fit.set_ridge(config.local().newton().ridge());
  fit.set_intercept_per_site(config.local().newton().intercept_per_site());
}

void AddOriginalTerms(const FitDesign& design, const NewtonSolution& solution,
                      double variance, v1::Fit& fit) {
  const int64_t terms = design.shape.terms();
  const OriginalUnits units(design, solution.used);
  const Eigen::VectorXd coefficients =
      units.map * Eigen::VectorXd::Map(solution.coefficients.data(), terms);
  for (const int64_t j : units.shown) {
    v1::FitTerm& term = *fit.add_terms();
    term.set_name(design.terms[j].name);
    term.set_column(design.terms[j].column);
    term.set_r_name(design.terms[j].r_name);
    term.set_group(design.terms[j].group);
    term.set_intercept(j == design.shape.features);
    term.set_coefficient(coefficients[fit.terms_size() - 1]);
  }
  SetCovariance(
      variance * units.map *
          Eigen::MatrixXd::Map(solution.inverse.data(), terms, terms) *
          units.map.transpose(),
      fit);
}

}  // namespace

absl::StatusOr<v1::Fit> FitOf(const v1::RunConfig& config,
                              const v1::NewtonState& state,
                              const Derivatives& at,
                              const NewtonSolution& solution) {
  const FitDesign design = FitDesignOf(config);
  const FitShape& shape = design.shape;
  v1::Fit fit;
  DescribeFittedModel(config, fit);
  *fit.mutable_lacking() = state.lacking();
  for (const std::string& site : state.sites()) {
    if (IsInPooledFit(GapOf(fit, site))) fit.add_sites(site);
  }
  const bool poisson = shape.family == Family::kPoisson;
  if (poisson ? at.extras.size() == 1 : shape.family != Family::kCox) {
    const double saturated = poisson ? at.extras[0] : 0;
    fit.set_deviance(2 * (saturated - at.log_likelihood));
    fit.set_null_deviance(2 * (saturated - state.null_log_likelihood()));
  }
  fit.set_rows(static_cast<uint32_t>(at.rows));
  fit.set_imputed_rows(static_cast<uint32_t>(at.imputed_rows));
  for (int64_t j = 0; j < shape.features; ++j) {
    // It is usual that no row has a level other than the reported ones.
    if (solution.used[j] || !design.from_formula ||
        design.terms[j].group == kNoVariable ||
        absl::StrContains(design.terms[j].name, ": (other)")) {
      continue;
    }
    fit.add_aliased_terms(design.terms[j].name);
  }
  const int64_t used = std::ranges::count(solution.used, true);
  const int64_t coefficients =
      used + (fit.intercept_per_site() ? fit.sites_size() : 0);
  fit.set_model_degrees(
      static_cast<uint32_t>(used - (shape.terms() - shape.features)));
  fit.set_residual_degrees(
      static_cast<uint32_t>(std::max<int64_t>(0, at.rows - coefficients)));
  if (shape.family != Family::kLinear) {
    fit.set_events(at.events);
    fit.set_log_likelihood(at.log_likelihood);
    fit.set_null_log_likelihood(state.null_log_likelihood());
    AddOriginalTerms(design, solution, 1, fit);
    CheckSiteEffects(config, design, at, solution, fit);
    return fit;
  }

  if (fit.residual_degrees() == 0) {
    return absl::FailedPreconditionError(absl::StrCat(
        "standard errors need more rows than coefficients, but there are ",
        at.rows, " rows for ", coefficients, ": use fewer columns"));
  }
  // The residuals were summed at the solution itself, so nothing cancels.
  const double squares = std::abs(2 * at.log_likelihood);
  const double null_squares = std::abs(2 * state.null_log_likelihood());
  const auto gaussian = [&at](double sum) {
    const auto rows = static_cast<double>(at.rows);
    return at.sums().log_weights / 2 -
           rows / 2 * (std::log(2 * std::numbers::pi * sum / rows) + 1);
  };
  if (squares > 0) fit.set_log_likelihood(gaussian(squares));
  if (null_squares > 0) fit.set_null_log_likelihood(gaussian(null_squares));
  fit.set_residual_variance(squares / fit.residual_degrees());
  AddOriginalTerms(design, solution, fit.residual_variance(), fit);
  CheckSiteEffects(config, design, at, solution, fit);
  return fit;
}

}  // namespace parley

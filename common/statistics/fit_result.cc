#include "common/statistics/fit_result.h"

#include <Eigen/Core>
#include <algorithm>
#include <cmath>
#include <numbers>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/statistics/fit_file.h"

namespace parley {
namespace {

void DescribeFittedModel(const v1::RunConfig& config, v1::Fit& fit) {
  const v1::Model& model = config.model();
  const v1::Data& data = config.data();
  fit.set_format(kFitFormat);
  fit.set_model(
      v1::Model::descriptor()->FindFieldByNumber(model.kind_case())->name());
  fit.set_target(
      (data.has_train() ? data.train() : data.test()).csv().target());
  fit.set_time(model.cox().time());
  fit.set_exposure(model.poisson().exposure());
  if (model.has_logistic()) {
    fit.set_positive_class(model.class_names_size() == 2 ? model.class_names(1)
                                                         : "1");
  }
  fit.set_ridge(config.local().newton().ridge());
  fit.set_intercept_per_site(config.local().newton().intercept_per_site());
}

// The coefficients in the original units are a linear map of the model's.
void AddOriginalTerms(const FitDesign& design, const NewtonSolution& solution,
                      double variance, v1::Fit& fit) {
  const int64_t features = design.shape.features;
  const int64_t terms = design.shape.terms();
  std::vector<int64_t> shown;
  if (terms > features) shown.push_back(features);
  for (int64_t j = 0; j < features; ++j) {
    if (solution.used[j]) shown.push_back(j);
  }
  Eigen::MatrixXd map = Eigen::MatrixXd::Zero(std::ssize(shown), terms);
  for (int64_t i = 0; i < std::ssize(shown); ++i) {
    const DesignTerm& term = design.terms[shown[i]];
    map(i, shown[i]) = 1 / term.scale;
    if (terms > features && i > 0) map(0, shown[i]) = -term.offset / term.scale;
  }
  const Eigen::VectorXd coefficients =
      map * Eigen::VectorXd::Map(solution.coefficients.data(), terms);
  const Eigen::MatrixXd covariance =
      variance * map *
      Eigen::MatrixXd::Map(solution.inverse.data(), terms, terms) *
      map.transpose();
  for (int64_t i = 0; i < std::ssize(shown); ++i) {
    v1::FitTerm& term = *fit.add_terms();
    term.set_name(design.terms[shown[i]].name);
    term.set_column(design.terms[shown[i]].column);
    term.set_intercept(shown[i] == features);
    term.set_coefficient(coefficients[i]);
    term.set_standard_error(std::sqrt(std::max(0.0, covariance(i, i))));
    for (int64_t j = 0; j < std::ssize(shown); ++j) {
      term.add_covariance(covariance(std::min(i, j), std::max(i, j)));
    }
  }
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
  *fit.mutable_sites() = state.sites();
  fit.set_rows(static_cast<uint32_t>(at.rows));
  fit.set_imputed_rows(static_cast<uint32_t>(at.imputed_rows));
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
  const auto gaussian = [rows = static_cast<double>(at.rows)](double sum) {
    return -rows / 2 * (std::log(2 * std::numbers::pi * sum / rows) + 1);
  };
  if (squares > 0) fit.set_log_likelihood(gaussian(squares));
  if (null_squares > 0) fit.set_null_log_likelihood(gaussian(null_squares));
  fit.set_residual_variance(squares / fit.residual_degrees());
  AddOriginalTerms(design, solution, fit.residual_variance(), fit);
  return fit;
}

}  // namespace parley

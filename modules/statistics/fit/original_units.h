// The linear map from a model's coefficients to those that users see. Only this
// folder's sources include it.
#ifndef PARLEY_MODULES_STATISTICS_FIT_ORIGINAL_UNITS_H_
#define PARLEY_MODULES_STATISTICS_FIT_ORIGINAL_UNITS_H_

#include <Eigen/Core>
#include <algorithm>
#include <cmath>
#include <cstdint>
#include <vector>

#include "modules/statistics/fit/fit_design.h"
#include "parley/v1/fit.pb.h"

namespace parley {

struct OriginalUnits {
  OriginalUnits(const FitDesign& design, const std::vector<bool>& used) {
    const int64_t features = design.shape.features;
    const int64_t terms = design.shape.terms();
    if (terms > features) shown.push_back(features);
    for (int64_t j = 0; j < features; ++j) {
      if (used[j]) shown.push_back(j);
    }
    map = Eigen::MatrixXd::Zero(std::ssize(shown), terms);
    for (int64_t i = 0; i < std::ssize(shown); ++i) {
      const DesignTerm& term = design.terms[shown[i]];
      map(i, shown[i]) = 1 / term.scale;
      if (terms > features && i > 0) {
        map(0, shown[i]) = -term.offset / term.scale;
      }
    }
  }

  std::vector<int64_t> shown;  // The design's term for each of Fit.terms.
  Eigen::MatrixXd map;         // It has a row for each of those.
};

// Returns whether moving the coefficients in the direction changes the one that
// `map` gives.
inline bool ChangesCoefficient(const double* direction,
                               const Eigen::VectorXd& map) {
  const Eigen::VectorXd parts =
      map.cwiseProduct(Eigen::VectorXd::Map(direction, map.size()));
  return std::abs(parts.sum()) > 1e-6 * parts.cwiseAbs().sum();
}

// Sets the standard errors and the covariances of the fit's terms.
inline void SetCovariance(const Eigen::MatrixXd& covariance, v1::Fit& fit) {
  for (int i = 0; i < fit.terms_size(); ++i) {
    v1::FitTerm& term = *fit.mutable_terms(i);
    term.set_standard_error(std::sqrt(std::max(0.0, covariance(i, i))));
    term.clear_covariance();
    for (int j = 0; j < fit.terms_size(); ++j) {
      term.add_covariance(covariance(std::min(i, j), std::max(i, j)));
    }
  }
}

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_FIT_ORIGINAL_UNITS_H_

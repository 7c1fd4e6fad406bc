#include "modules/statistics/fit/fit_tests.h"

#include <Eigen/Cholesky>
#include <algorithm>
#include <cmath>

#include "absl/algorithm/container.h"
#include "modules/statistics/fit/sandwich.h"
#include "modules/statistics/math/distributions.h"

namespace parley {
namespace {

using Eigen::MatrixXd;
using Eigen::VectorXd;

void SetChiSquared(double statistic, v1::FitTest& test) {
  test.set_statistic(statistic);
  test.set_p_value(ChiSquaredTail(statistic, test.degrees()));
}

}  // namespace

void AddTests(const v1::Fit& fit, const std::vector<std::string>& except,
              google::protobuf::RepeatedPtrField<v1::FitTest>& tests) {
  for (const v1::FitTerm& term : fit.terms()) {
    if (term.intercept() || absl::c_linear_search(except, term.group())) {
      continue;
    }
    const auto found =
        std::ranges::find(tests, term.group(), &v1::FitTest::term);
    v1::FitTest& test = found == tests.end() ? *tests.Add() : *found;
    test.set_term(term.group());
    test.set_degrees(test.degrees() + 1);
  }
}

void SetTermTest(const v1::Fit& fit, double loss, v1::FitTest& test) {
  const double twice = std::max(0.0, 2 * loss);
  if (!fit.has_residual_variance()) return SetChiSquared(twice, test);
  const double f = twice / test.degrees() / fit.residual_variance();
  if (!std::isfinite(f)) return test.set_failure("the model fits exactly");
  test.set_statistic(f);
  test.set_p_value(FisherTail(f, test.degrees(), fit.residual_degrees()));
}

void SetHazardsTests(const FitDesign& design, const std::vector<bool>& used,
                     const Derivatives& squared, v1::FitProgress& progress) {
  const MatrixXd mixed = SquareMatrix(progress.time_information(), design);
  const MatrixXd own = SquareMatrix(squared.information, design);
  const MatrixXd variance =
      own - mixed * SquareMatrix(progress.inverse(), design) * mixed;
  const VectorXd score =
      VectorXd::Map(progress.time_gradient().data(), design.shape.terms());
  auto& tests = *progress.mutable_fit()->mutable_hazards_tests();
  for (v1::FitTest& test : tests) {
    const bool global = &test == &*tests.rbegin();
    std::vector<int> terms;
    for (int j = 0; j < design.shape.features; ++j) {
      if (used[j] && (global || design.terms[j].group == test.term())) {
        terms.push_back(j);
      }
    }
    const Eigen::LLT<MatrixXd> factor(variance(terms, terms));
    const VectorXd scores = score(terms);
    const double statistic = factor.matrixL().solve(scores).squaredNorm();
    if (factor.info() == Eigen::Success && std::isfinite(statistic) &&
        (factor.matrixLLT().diagonal().array().square() >
         1e-10 * own.diagonal()(terms).array())
            .all()) {
      SetChiSquared(statistic, test);
    } else {
      test.set_failure("the events' times vary too little");
    }
  }
}

}  // namespace parley

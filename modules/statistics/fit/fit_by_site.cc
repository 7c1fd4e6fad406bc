// The part of FitAnalyses that fits the model to each site alone.
#include <cmath>
#include <string>
#include <utility>

#include "absl/algorithm/container.h"
#include "modules/statistics/fit/fit_analyses.h"
#include "modules/statistics/fit/sandwich.h"
#include "modules/tables/survey/fit_gaps.h"

namespace parley {
namespace {

using Eigen::MatrixXd;
using Eigen::VectorXd;

constexpr char kExactSiteFit[] = "the model fits the site's rows exactly";

// A site outside the pooled fit may have categories that have no rows there.
std::vector<bool> UsedAtSite(const FitDesign& design, const v1::SiteGap& gap,
                             std::vector<bool> used) {
  for (int j = 0; j < design.shape.features && !IsInPooledFit(gap); ++j) {
    used[j] = !absl::c_linear_search(gap.terms(), design.terms[j].group);
  }
  return used;
}

void LeaveOut(std::string reason, v1::SiteEstimate& estimate) {
  if (!estimate.failure().empty()) return;
  estimate.clear_coefficient();
  estimate.clear_standard_error();
  estimate.set_failure(std::move(reason));
}

void SetSiteErrors(const MatrixXd& covariance, int site, v1::Fit& fit) {
  for (int i = 0; i < fit.terms_size(); ++i) {
    v1::SiteEstimate& estimate = *fit.mutable_terms(i)->mutable_by_site(site);
    if (!std::isnormal(covariance(i, i)) || covariance(i, i) < 0) {
      LeaveOut(kExactSiteFit, estimate);
    }
    if (!estimate.failure().empty()) continue;
    estimate.set_standard_error(std::sqrt(covariance(i, i)));
  }
}

// Unlike R, this gives no estimate for any term of a collinear set. If a site
// lacks the reference category, the others would be compared with another one.
void SetSiteCoefficients(const OriginalUnits& units,
                         const NewtonSolution& solution,
                         const v1::NewtonState& state, int site, v1::Fit& fit) {
  for (int i = 0; i < fit.terms_size(); ++i) {
    v1::SiteEstimate& estimate = *fit.mutable_terms(i)->mutable_by_site(site);
    const VectorXd map = units.map.row(i);
    if (!estimate.failure().empty()) continue;
    estimate.set_coefficient(
        map.dot(VectorXd::Map(solution.coefficients.data(), map.size())));
    for (int64_t k = 0; k < state.aliases_size(); k += map.size()) {
      if (!ChangesCoefficient(state.aliases().data() + k, map)) continue;
      LeaveOut("the term is constant or collinear at the site", estimate);
    }
    if (!solution.divergence.empty() &&
        ChangesCoefficient(solution.divergence.data(), map)) {
      LeaveOut("the site's estimate is infinite (separation)", estimate);
    }
  }
}

}  // namespace

void FitAnalyses::StartSites(const v1::NewtonState& state, v1::Fit& fit) {
  fit.set_by_site(true);
  for (v1::FitTerm& term : *fit.mutable_terms()) {
    for (const std::string& site : state.sites()) {
      v1::SiteEstimate& estimate = *term.add_by_site();
      estimate.set_site(site);
      const v1::SiteGap& gap = GapOf(fit, site);
      if (gap.left_out() || absl::c_linear_search(gap.terms(), term.group())) {
        LeaveOut("the site " + GapText(gap), estimate);
      }
    }
  }
}

bool FitAnalyses::TakeSite(const Derivatives& at, const std::vector<bool>& used,
                           int site, const v1::SiteGap& gap, v1::Refit& refit,
                           v1::Fit& fit) const {
  if (gap.left_out()) return true;
  const OriginalUnits units(design_, used);
  const auto fail = [&](const char* reason) {
    for (v1::FitTerm& term : *fit.mutable_terms()) {
      LeaveOut(reason, *term.mutable_by_site(site));
    }
    return true;
  };
  if (!refit.inverse().empty()) {
    if (design_.shape.cluster &&
        ExtraCount(at, 0) <
            ClustersNeeded(absl::c_count(refit.state().used(), true))) {
      return fail("the site has too few clusters");
    }
    for (v1::FitTerm& term : *fit.mutable_terms()) {
      if (design_.shape.cluster)
        term.mutable_by_site(site)->set_clusters(ExtraCount(at, 0));
    }
    SetSiteErrors(Sandwich(design_, units, refit.inverse(), at), site, fit);
    return true;
  }
  for (v1::FitTerm& term : *fit.mutable_terms()) {
    term.mutable_by_site(site)->set_rows(static_cast<uint32_t>(at.rows));
  }
  refit.mutable_state()->set_partial(true);
  const auto step = Step(at, UsedAtSite(design_, gap, used), refit);
  if (absl::IsDeadlineExceeded(step.status())) {
    return fail("the site's fit has not converged within stop.rounds");
  }
  if (!step.ok()) {
    return fail(refit.state().rows() == 0
                    ? "all the site's rows have the same outcome"
                    : "the site's fit has no finite solution (separation)");
  }
  if (!*step) return false;

  const NewtonSolution& solution = **step;
  double variance = 1;
  if (design_.shape.family == Family::kLinear) {
    const int64_t degrees = at.rows - absl::c_count(solution.used, true) -
                            (fit.intercept_per_site() ? 1 : 0);
    if (degrees < 1) return fail("the site has too few rows");
    variance = std::abs(2 * at.log_likelihood) / static_cast<double>(degrees);
    // Such residuals are only rounding errors, as for a constant outcome.
    if (variance < 1e-16 * fit.residual_variance()) return fail(kExactSiteFit);
  }
  SetSiteCoefficients(units, solution, refit.state(), site, fit);
  if (design_.shape.robust) {
    refit.mutable_inverse()->Assign(solution.inverse.begin(),
                                    solution.inverse.end());
    return false;
  }
  SetSiteErrors(variance * units.map * SquareMatrix(solution.inverse, design_) *
                    units.map.transpose(),
                site, fit);
  return true;
}

}  // namespace parley

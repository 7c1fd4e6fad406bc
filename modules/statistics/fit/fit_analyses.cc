#include "modules/statistics/fit/fit_analyses.h"

#include <Eigen/Cholesky>
#include <Eigen/Core>
#include <algorithm>
#include <cmath>
#include <string>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/data/encoding.h"
#include "modules/statistics/fit/baselines.h"
#include "modules/statistics/fit/fit_options.h"
#include "modules/statistics/fit/original_units.h"
#include "modules/statistics/math/distributions.h"
#include "modules/statistics/math/meta_analysis.h"
#include "modules/tables/prepare/set_sketch.h"
#include "modules/tables/question/site_intercept.h"
#include "modules/tables/survey/fit_gaps.h"

namespace parley {
namespace {

using Eigen::MatrixXd;
using Eigen::VectorXd;

constexpr char kGlobalTest[] = "GLOBAL";
constexpr int64_t kMinClusters = 10;
constexpr char kCollinearTerm[] =
    "only the penalty determines it (constant or collinear)";
constexpr char kSeparatingTerm[] =
    "only the penalty determines it (separation)";
constexpr char kExactSiteFit[] = "the model fits the site's rows exactly";

template <typename Numbers>
MatrixXd SquareMatrix(const Numbers& numbers, const FitDesign& design) {
  return MatrixXd::Map(numbers.data(), design.shape.terms(),
                       design.shape.terms());
}

// Returns the covariance of White 1980, in the original units.
template <typename Numbers>
MatrixXd Sandwich(const FitDesign& design, const OriginalUnits& units,
                  const Numbers& inverse, const Derivatives& products) {
  const MatrixXd bread = units.map * SquareMatrix(inverse, design);
  return bread * SquareMatrix(products.information, design) * bread.transpose();
}

// Returns a count among the extra sums, or 0 if it is missing or invalid.
uint32_t ExtraCount(const Derivatives& at, size_t index) {
  const double count = index < at.extras.size() ? at.extras[index] : 0;
  return count > 0 && count <= static_cast<double>(at.rows)
             ? static_cast<uint32_t>(count)
             : 0;
}

// The clusters' gradients add up to 0, so the sandwich is singular unless they
// outnumber the coefficients.
int64_t ClustersNeeded(int64_t coefficients) {
  return std::max(kMinClusters, coefficients + 1);
}

int64_t InterceptChunks(const v1::Fit& fit) {
  return std::min(kMaxSketchChunks,
                  fit.sites_size() * SketchChunks(kMaxSealedInterceptBytes));
}

// Returns the valid texts in a sum of answers, or none if there are too many.
std::vector<std::string> TextsIn(const Derivatives& at, int64_t capacity) {
  std::vector<std::string> texts;
  for (const auto& [text, sites] :
       ReadSetSketch(at.texts, capacity).value_or(StringCounts())) {
    if (AsUtf8(text) == text) texts.push_back(text);
  }
  return texts;
}

// Turns the job into that for the baselines of the strata.
absl::Status TakeStratumLabels(const FitShape& shape, const Derivatives& at,
                               v1::FitJob& job) {
  const std::vector<std::string> labels = TextsIn(at, kStratumLabelChunks);
  if (labels.empty() || labels.size() * shape.horizons.size() > kMaxBaselines) {
    return absl::FailedPreconditionError(absl::StrCat(
        "the strata are too small or too many for absolute risks: a stratum "
        "needs min_rows rows at a site, and a fit can have ",
        kMaxBaselines,
        " pairs of a stratum and a horizon; merge strata, or leave out "
        "--horizon (local.newton.horizons)"));
  }
  job.set_kind(v1::FitJob::BASELINES);
  job.mutable_strata()->Assign(labels.begin(), labels.end());
  return absl::OkStatus();
}

// A site outside the pooled fit may have categories that have no rows there.
std::vector<bool> UsedAtSite(const FitDesign& design, const v1::SiteGap& gap,
                             std::vector<bool> used) {
  for (int j = 0; j < design.shape.features && !IsInPooledFit(gap); ++j) {
    used[j] = !absl::c_linear_search(gap.terms(), design.terms[j].group);
  }
  return used;
}

// Adds a test for each group of the fit's terms that is not in `except`.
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

void SetChiSquared(double statistic, v1::FitTest& test) {
  test.set_statistic(statistic);
  test.set_p_value(ChiSquaredTail(statistic, test.degrees()));
}

// `loss` is the log-likelihood that is lost without the term.
void SetTermTest(const v1::Fit& fit, double loss, v1::FitTest& test) {
  const double twice = std::max(0.0, 2 * loss);
  if (!fit.has_residual_variance()) return SetChiSquared(twice, test);
  const double f = twice / test.degrees() / fit.residual_variance();
  if (!std::isfinite(f)) return test.set_failure("the model fits exactly");
  test.set_statistic(f);
  test.set_p_value(FisherTail(f, test.degrees(), fit.residual_degrees()));
}

// The score tests of Grambsch and Therneau 1994 for adding the products of
// terms and time. `squared` is the answer to FitRequest.SQUARED_TIMES.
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

// Returns whether moving the coefficients in the direction changes the one that
// `map` gives.
bool Changes(const double* direction, const VectorXd& map) {
  const VectorXd parts = map.cwiseProduct(VectorXd::Map(direction, map.size()));
  return std::abs(parts.sum()) > 1e-6 * parts.cwiseAbs().sum();
}

// Gives a failure to the terms that change along any of the directions.
void MarkPenalized(const OriginalUnits& units,
                   absl::Span<const double> directions, const char* cause,
                   v1::Fit& fit) {
  for (int i = 0; i < fit.terms_size(); ++i) {
    const VectorXd map = units.map.row(i);
    for (int64_t k = 0; k < std::ssize(directions); k += map.size()) {
      if (Changes(&directions[k], map))
        fit.mutable_terms(i)->set_failure(cause);
    }
  }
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
      if (!Changes(state.aliases().data() + k, map)) continue;
      LeaveOut("the term is constant or collinear at the site", estimate);
    }
    if (!solution.divergence.empty() &&
        Changes(solution.divergence.data(), map)) {
      LeaveOut("the site's estimate is infinite (separation)", estimate);
    }
  }
}

}  // namespace

void FitAnalyses::Start(v1::Fit fit, const Derivatives& at,
                        const NewtonSolution& solution, bool has_site_effects,
                        v1::NewtonState& state) const {
  const v1::Newton& newton = config_.local().newton();
  v1::FitProgress& progress = *state.mutable_progress();
  const auto add = [&progress](v1::FitJob::Kind kind, int refits) {
    v1::FitJob* const job = progress.add_jobs();
    job->set_kind(kind);
    for (int i = 0; i < refits; ++i) job->add_refits();
    return job;
  };
  if (newton.by_site()) {
    add(v1::FitJob::BY_SITE, state.sites_size());
    fit.set_by_site(true);
    for (v1::FitTerm& term : *fit.mutable_terms()) {
      for (const std::string& site : state.sites()) {
        v1::SiteEstimate& estimate = *term.add_by_site();
        estimate.set_site(site);
        const v1::SiteGap& gap = GapOf(fit, site);
        if (gap.left_out() ||
            absl::c_linear_search(gap.terms(), term.group())) {
          LeaveOut("the site " + GapText(gap), estimate);
        }
      }
    }
  }
  if (RefitsNullModel(design_.shape)) add(v1::FitJob::NULL_MODEL, 1);
  if (design_.shape.robust) add(v1::FitJob::ROBUST, 0);
  if (!newton.horizons().empty()) {
    const bool labels =
        has_site_effects && !StrataWithinSites(fit.formula()).empty();
    v1::FitJob* const job =
        add(labels ? v1::FitJob::STRATUM_LABELS : v1::FitJob::BASELINES, 0);
    if (has_site_effects) job->add_strata("");
  }
  if (newton.intercept_per_site() && has_site_effects)
    add(v1::FitJob::INTERCEPTS, 0);
  if (newton.intercept_per_site() && !has_site_effects) {
    fit.add_cautions(
        "a site runs Parley 0.5 or earlier, so all sites will predict with "
        "their mean intercept");
  }
  if (newton.ridge() > 0) {
    v1::NewtonState unpenalized = state;
    unpenalized.set_partial(true);
    DropAliases(design_, at, unpenalized);
    MarkPenalized(OriginalUnits(design_, solution.used), unpenalized.aliases(),
                  kCollinearTerm, fit);
    if (design_.shape.family != Family::kLinear && has_site_effects)
      add(v1::FitJob::WITHOUT_PENALTY, 1);
  }
  if (newton.hazards_test() != 0) {
    add(v1::FitJob::HAZARDS_TEST, 0);
    fit.set_hazards_time_scale(absl::AsciiStrToLower(
        v1::Newton::TimeScale_Name(newton.hazards_test())));
    AddTests(fit, {}, *fit.mutable_hazards_tests());
    v1::FitTest& global = *fit.add_hazards_tests();
    global.set_term(kGlobalTest);
    global.set_degrees(fit.model_degrees());
  }
  if (newton.term_tests()) {
    AddTests(fit, MarginalTerms(config_), *fit.mutable_term_tests());
    for (int i = 0; i < fit.term_tests_size(); ++i) {
      if (design_.shape.robust || fit.sampling_weights()) {
        fit.mutable_term_tests(i)->set_failure(
            design_.shape.robust ? "the test does not allow for robust errors"
                                 : "the test does not allow for such weights");
      } else {
        add(v1::FitJob::TERM_TEST, 1)->set_test(i);
      }
    }
  }
  *progress.mutable_fit() = std::move(fit);
  progress.mutable_inverse()->Assign(solution.inverse.begin(),
                                     solution.inverse.end());
  progress.set_log_likelihood(at.log_likelihood);
}

bool FitAnalyses::IsValid(const v1::NewtonState& state) const {
  if (!state.has_progress()) return true;
  const v1::FitProgress& progress = state.progress();
  const v1::Fit& fit = progress.fit();
  const int64_t terms = design_.shape.terms();
  const auto is_refit = [&](const v1::Refit& refit) {
    return (!refit.has_state() || IsStateOf(design_, refit.state())) &&
           (refit.inverse().empty() || refit.inverse_size() == terms * terms);
  };
  const auto is_job = [&](const v1::FitJob& job) {
    const auto kind = job.kind();
    if (kind == v1::FitJob::ROBUST || kind == v1::FitJob::BASELINES ||
        kind == v1::FitJob::HAZARDS_TEST ||
        kind == v1::FitJob::STRATUM_LABELS || kind == v1::FitJob::INTERCEPTS) {
      return job.refits().empty();
    }
    if (!absl::c_all_of(job.refits(), is_refit)) return false;
    if (kind == v1::FitJob::BY_SITE) {
      return fit.by_site() && job.refits_size() == state.sites_size();
    }
    return job.refits_size() == 1 &&
           (kind == v1::FitJob::NULL_MODEL ||
            kind == v1::FitJob::WITHOUT_PENALTY ||
            (job.test() >= 0 && job.test() < fit.term_tests_size()));
  };
  const auto is_term = [&](const v1::FitTerm& term) {
    return term.by_site_size() == (fit.by_site() ? state.sites_size() : 0);
  };
  const int64_t timed = progress.time_gradient().empty() ? 0 : terms;
  return state.rows() > 0 && !state.sites().empty() &&
         fit.terms_size() == absl::c_count(state.used(), true) &&
         (design_.shape.features == terms || *state.used().rbegin()) &&
         fit.by_site() == config_.local().newton().by_site() &&
         progress.inverse_size() == terms * terms &&
         progress.time_gradient_size() == timed &&
         progress.time_information_size() == timed * terms &&
         absl::c_all_of(fit.terms(), is_term) &&
         absl::c_all_of(progress.jobs(), is_job);
}

v1::FitQuestion FitAnalyses::Question(const v1::NewtonState& state,
                                      int site) const {
  v1::FitQuestion question;
  question.set_terms(state.coefficients_size());
  for (const v1::FitJob& job : state.progress().jobs()) {
    if (question.requests_size() == design_.shape.requests) break;
    v1::FitRequest& request = *question.add_requests();
    *request.mutable_coefficients() = state.coefficients();
    if (job.kind() == v1::FitJob::ROBUST) {
      request.set_kind(v1::FitRequest::GRADIENT_PRODUCTS);
    } else if (job.kind() == v1::FitJob::BASELINES) {
      request.set_kind(job.strata().empty()
                           ? v1::FitRequest::BASELINES
                           : v1::FitRequest::STRATUM_BASELINES);
      *request.mutable_strata() = job.strata();
    } else if (job.kind() == v1::FitJob::STRATUM_LABELS) {
      request.set_kind(v1::FitRequest::STRATUM_LABELS);
      request.set_capacity(kStratumLabelChunks);
    } else if (job.kind() == v1::FitJob::INTERCEPTS) {
      request.set_kind(v1::FitRequest::INTERCEPT);
      request.set_capacity(InterceptChunks(state.progress().fit()));
    } else if (job.kind() == v1::FitJob::HAZARDS_TEST) {
      request.set_kind(state.progress().time_gradient().empty()
                           ? v1::FitRequest::TIMES
                           : v1::FitRequest::SQUARED_TIMES);
    } else if (const v1::Refit& refit =
                   job.refits(job.kind() == v1::FitJob::BY_SITE ? site : 0);
               !refit.done()) {
      // A refit starts at zeros.
      *request.mutable_coefficients() = refit.state().coefficients();
      request.mutable_coefficients()->Resize(state.coefficients_size(), 0);
      if (refit.inverse().empty()) continue;
      request.set_kind(v1::FitRequest::GRADIENT_PRODUCTS);
    }
  }
  return question;
}

absl::StatusOr<std::optional<NewtonSolution>> FitAnalyses::Step(
    const Derivatives& at, const std::vector<bool>& used,
    v1::Refit& refit) const {
  v1::NewtonState& state = *refit.mutable_state();
  if (state.rows() == 0) {
    state.mutable_coefficients()->Resize(static_cast<int>(used.size()), 0);
    state.mutable_used()->Assign(used.begin(), used.end());
  }
  refit.set_rounds(refit.rounds() + 1);
  auto solution = TakeNewtonStep(design_, at, state);
  if (solution.ok() && !*solution &&
      refit.rounds() >= config_.stop().rounds()) {
    return absl::DeadlineExceededError("has not converged within stop.rounds");
  }
  return solution;
}

absl::StatusOr<bool> FitAnalyses::TakeSum(const Derivatives& at,
                                          std::vector<bool> used,
                                          v1::FitJob& job,
                                          v1::FitProgress& progress) const {
  v1::Fit& fit = *progress.mutable_fit();
  if (job.kind() == v1::FitJob::BASELINES) {
    PARLEY_RETURN_IF_ERROR(SetBaselines(
        design_, used, {job.strata().begin(), job.strata().end()}, at, fit));
    return true;
  }
  if (job.kind() == v1::FitJob::STRATUM_LABELS) {
    PARLEY_RETURN_IF_ERROR(TakeStratumLabels(design_.shape, at, job));
    return false;
  }
  if (job.kind() == v1::FitJob::INTERCEPTS) {
    for (const std::string& entry : TextsIn(at, InterceptChunks(fit)))
      fit.add_sealed_intercepts(entry);
    if (fit.sealed_intercepts_size() != fit.sites_size())
      fit.add_cautions(
          "some sites' intercepts are missing from their answers, so those "
          "sites will predict with the mean intercept");
    return true;
  }
  if (job.kind() == v1::FitJob::WITHOUT_PENALTY)
    return TakeWithoutPenalty(at, used, *job.mutable_refits(0), fit);
  if (job.kind() == v1::FitJob::ROBUST) {
    const MatrixXd covariance =
        Sandwich(design_, OriginalUnits(design_, used), progress.inverse(), at);
    if (at.overflows > 0 || !covariance.allFinite()) {
      return absl::FailedPreconditionError(
          "the data has numbers too large for local.newton.robust: use other "
          "units for the outcome and the weights");
    }
    if (design_.shape.cluster) fit.set_clusters(ExtraCount(at, 0));
    if (const int64_t needed = ClustersNeeded(fit.terms_size());
        fit.has_clusters() && fit.clusters() < needed) {
      return absl::FailedPreconditionError(
          absl::StrCat("clustered standard errors of this model need at least ",
                       needed, " clusters, but ", fit.cluster(), " gives ",
                       fit.clusters(), "; use that column as a term instead"));
    }
    for (v1::FitTerm& term : *fit.mutable_terms()) {
      term.set_model_standard_error(term.standard_error());
    }
    SetCovariance(covariance, fit);
    fit.set_robust(true);
    return true;
  }
  if (job.kind() == v1::FitJob::HAZARDS_TEST) {
    if (at.overflows > 0) {
      for (v1::FitTest& test : *fit.mutable_hazards_tests()) {
        test.set_failure(design_.shape.hazards_test == FitShape::TimeScale::kLog
                             ? "an event's time is 0, which has no logarithm"
                             : "the times are too large to be summed");
      }
    } else if (!progress.time_gradient().empty()) {
      SetHazardsTests(design_, used, at, progress);
    } else {
      progress.mutable_time_gradient()->Assign(at.gradient.begin(),
                                               at.gradient.end());
      progress.mutable_time_information()->Assign(at.information.begin(),
                                                  at.information.end());
      return false;
    }
    return true;
  }

  v1::FitTest* const test = job.kind() == v1::FitJob::NULL_MODEL
                                ? nullptr
                                : fit.mutable_term_tests(job.test());
  for (int j = 0; j < design_.shape.features; ++j) {
    used[j] =
        used[j] && test != nullptr && design_.terms[j].group != test->term();
  }
  const auto solution = Step(at, used, *job.mutable_refits(0));
  if (solution.ok() && !*solution) return false;
  if (test == nullptr) {
    fit.set_null_log_likelihood(at.log_likelihood);
    fit.set_null_deviance(-2 * at.log_likelihood);
    if (!solution.ok()) {
      fit.clear_null_log_likelihood();
      fit.clear_null_deviance();
    }
  } else if (solution.ok()) {
    SetTermTest(fit, progress.log_likelihood() - at.log_likelihood, *test);
  } else {
    test->set_failure("the fit without the term has not converged");
  }
  return true;
}

bool FitAnalyses::TakeWithoutPenalty(const Derivatives& at,
                                     const std::vector<bool>& used,
                                     v1::Refit& refit, v1::Fit& fit) const {
  refit.mutable_state()->set_partial(true);
  const auto solution = Step(at, used, refit);
  if (absl::IsDeadlineExceeded(solution.status())) {
    fit.add_cautions(
        "without the penalty, the fit has not converged within stop.rounds, so "
        "the penalty alone may determine " +
        MovingTerms(design_, refit.state()));
    return true;
  }
  if (solution.ok() && !*solution) return false;
  MarkPenalized(OriginalUnits(design_, used),
                solution.ok() ? absl::MakeConstSpan((*solution)->divergence)
                              : absl::MakeConstSpan(refit.state().step()),
                kSeparatingTerm, fit);
  return true;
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

absl::Status FitAnalyses::Take(absl::Span<const Derivatives> sums,
                               absl::Span<const Derivatives> by_site,
                               v1::NewtonState& state) const {
  v1::FitProgress& progress = *state.mutable_progress();
  const std::vector<bool> used(state.used().begin(), state.used().end());
  // Backwards, so that a complete job can be removed.
  for (auto i = static_cast<int>(sums.size()); i-- > 0;) {
    PARLEY_RETURN_IF_ERROR(CheckSameRows(sums[i], state));
    v1::FitJob& job = *progress.mutable_jobs(i);
    bool done = true;
    if (job.kind() == v1::FitJob::BY_SITE) {
      if (std::ssize(by_site) != job.refits_size()) {
        return absl::FailedPreconditionError(
            "local.newton.by_site needs each site's own answer");
      }
      for (int site = 0; site < job.refits_size(); ++site) {
        v1::Refit& refit = *job.mutable_refits(site);
        if (refit.done()) continue;
        if (TakeSite(by_site[site], used, site,
                     GapOf(progress.fit(), state.sites(site)), refit,
                     *progress.mutable_fit())) {
          refit.Clear();
          refit.set_done(true);
        }
        done = done && refit.done();
      }
    } else {
      PARLEY_ASSIGN_OR_RETURN(done, TakeSum(sums[i], used, job, progress));
    }
    if (done) progress.mutable_jobs()->DeleteSubrange(i, 1);
  }
  if (progress.jobs().empty()) {
    absl::c_for_each(*progress.mutable_fit()->mutable_terms(), AddMetaAnalysis);
  }
  return absl::OkStatus();
}

}  // namespace parley

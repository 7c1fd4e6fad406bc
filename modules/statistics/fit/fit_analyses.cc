#include "modules/statistics/fit/fit_analyses.h"

#include <Eigen/Core>
#include <algorithm>
#include <string>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/base/utf8.h"
#include "modules/statistics/fit/baselines.h"
#include "modules/statistics/fit/fit_options.h"
#include "modules/statistics/fit/fit_tests.h"
#include "modules/statistics/fit/original_units.h"
#include "modules/statistics/fit/sandwich.h"
#include "modules/statistics/math/meta_analysis.h"
#include "modules/tables/prepare/set_sketch.h"
#include "modules/tables/question/site_intercept.h"
#include "modules/tables/survey/fit_gaps.h"

namespace parley {
namespace {

using Eigen::MatrixXd;
using Eigen::VectorXd;

constexpr char kGlobalTest[] = "GLOBAL";
constexpr char kCollinearTerm[] =
    "only the penalty determines it (constant or collinear)";
constexpr char kSeparatingTerm[] =
    "only the penalty determines it (separation)";

int64_t InterceptChunks(const v1::Fit& fit) {
  return std::min(kMaxSketchChunks,
                  fit.sites_size() * SketchChunks(kMaxSealedInterceptBytes));
}

// Returns the valid texts in a sum of answers, or none if there are too many.
std::vector<std::string> TextsIn(const Derivatives& at, int64_t capacity) {
  std::vector<std::string> texts;
  for (const auto& [text, sites] :
       ReadSetSketch(at.texts, capacity).value_or(StringCounts())) {
    if (IsUtf8(text)) texts.push_back(text);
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

// Gives a failure to the terms that change along any of the directions.
void MarkPenalized(const OriginalUnits& units,
                   absl::Span<const double> directions, const char* cause,
                   v1::Fit& fit) {
  for (int i = 0; i < fit.terms_size(); ++i) {
    const VectorXd map = units.map.row(i);
    for (int64_t k = 0; k < std::ssize(directions); k += map.size()) {
      if (ChangesCoefficient(&directions[k], map))
        fit.mutable_terms(i)->set_failure(cause);
    }
  }
}

}  // namespace

void FitAnalyses::Start(v1::Fit fit, const Derivatives& at,
                        const NewtonSolution& solution,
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
    StartSites(state, fit);
  }
  if (RefitsNullModel(design_.shape)) add(v1::FitJob::NULL_MODEL, 1);
  if (design_.shape.robust) add(v1::FitJob::ROBUST, 0);
  if (!newton.horizons().empty()) {
    const bool labels = !StrataWithinSites(fit.formula()).empty();
    v1::FitJob* const job =
        add(labels ? v1::FitJob::STRATUM_LABELS : v1::FitJob::BASELINES, 0);
    job->add_strata("");
  }
  if (newton.intercept_per_site()) add(v1::FitJob::INTERCEPTS, 0);
  if (newton.ridge() > 0) {
    v1::NewtonState unpenalized = state;
    unpenalized.set_partial(true);
    DropAliases(design_, at, unpenalized);
    MarkPenalized(OriginalUnits(design_, solution.used), unpenalized.aliases(),
                  kCollinearTerm, fit);
    if (design_.shape.family != Family::kLinear)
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

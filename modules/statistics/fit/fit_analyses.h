// The analyses that follow a fit: robust standard errors, tests, and estimates
// by site. They take further rounds, in which the model does not change.
#ifndef PARLEY_MODULES_STATISTICS_FIT_FIT_ANALYSES_H_
#define PARLEY_MODULES_STATISTICS_FIT_FIT_ANALYSES_H_

#include <optional>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "modules/statistics/fit/derivatives.h"
#include "modules/statistics/fit/fit_design.h"
#include "modules/statistics/fit/newton.h"
#include "parley/v1/fit.pb.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Keeps all its progress in NewtonState.progress, which is complete once it has
// no jobs. Thread-safe.
class FitAnalyses {
 public:
  // Borrows the run.
  FitAnalyses(const v1::RunConfig* config, const FitDesign* design)
      : config_(*config), design_(*design) {
    design_.ridge = 0;
  }

  // Sets state.progress for a fit that has just converged.
  void Start(v1::Fit fit, const Derivatives& at, const NewtonSolution& solution,
             v1::NewtonState& state) const;

  // Returns whether the arrays of state.progress have the design's size. The
  // methods below require that.
  bool IsValid(const v1::NewtonState& state) const;

  // Returns the round's question for one of state.sites. It has no requests
  // before Start. With estimates by site, those use the first request.
  v1::FitQuestion Question(const v1::NewtonState& state, int site) const;

  // Takes the sum of the answers to each request and, for estimates by site,
  // each site's own answer to the first. Returns FailedPrecondition if the data
  // has changed or the fit cannot be completed. A test or a site that fails
  // only gets a `failure` in the result.
  absl::Status Take(absl::Span<const Derivatives> sums,
                    absl::Span<const Derivatives> by_site,
                    v1::NewtonState& state) const;

 private:
  // Gives each term an entry for each site's estimate.
  static void StartSites(const v1::NewtonState& state, v1::Fit& fit);

  // Takes a step of a refit with the terms `used`. Also fails once the refit
  // has had stop.rounds rounds.
  absl::StatusOr<std::optional<NewtonSolution>> Step(
      const Derivatives& at, const std::vector<bool>& used,
      v1::Refit& refit) const;

  // Each returns whether the job, or the site's part of it, is complete.
  absl::StatusOr<bool> TakeSum(const Derivatives& at, std::vector<bool> used,
                               v1::FitJob& job,
                               v1::FitProgress& progress) const;
  bool TakeWithoutPenalty(const Derivatives& at, const std::vector<bool>& used,
                          v1::Refit& refit, v1::Fit& fit) const;
  bool TakeSite(const Derivatives& at, const std::vector<bool>& used, int site,
                const v1::SiteGap& gap, v1::Refit& refit, v1::Fit& fit) const;

  const v1::RunConfig& config_;
  FitDesign design_;  // Without the penalty, which no refit has.
};

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_FIT_FIT_ANALYSES_H_

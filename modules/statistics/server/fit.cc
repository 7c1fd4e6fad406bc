// local.newton: each round is one iteration of Newton's method on the sum of
// the sites' derivatives, or one step of the analyses that follow the fit.
#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/wire/failure.h"
#include "modules/statistics/fit/fit_analyses.h"
#include "modules/statistics/fit/fit_file.h"
#include "modules/statistics/fit/fit_result.h"
#include "modules/statistics/fit/newton.h"
#include "modules/statistics/fit/site_effects.h"
#include "modules/statistics/rules/workloads.h"
#include "modules/statistics/server/inquiries.h"
#include "modules/tables/survey/fit_gaps.h"
#include "server/aggregators/tally_sum.h"
#include "server/algorithms/hooks.h"
#include "server/algorithms/sums/sum_program.h"
#include "tools/modules/table.h"

namespace parley {
namespace {

class FitProtocol final : public ModelProtocol {
 public:
  FitProtocol(const v1::RunConfig& config, SumHost* host)
      : config_(config),
        host_(*host),
        design_(FitDesignOf(config_)),
        analyses_(&config_, &design_),
        state_(FirstNewtonState(design_)) {}

  bool Restore(const v1::Checkpoint& head) override {
    if (!state_.ParseFromString(head.newton_state())) return false;
    if (state_.converged()) finished_ = "the fit has already converged";
    return IsStateOf(design_, state_) && analyses_.IsValid(state_);
  }

  void Save(v1::Checkpoint& head) override {
    head.set_newton_state(state_.SerializeAsString());
  }

  std::vector<std::string> sites() const override {
    return {state_.sites().begin(), state_.sites().end()};
  }

  std::string finished() const override { return finished_; }

  void Restart() override {
    done_ = false;
    requests_ = analyses_.Question(state_, /*site=*/0).requests_size();
  }

  bool done() const override { return done_; }

  SumQuestion Question() const override {
    v1::FitQuestion common = analyses_.Question(state_, /*site=*/0);
    common.set_saturated(design_.shape.family == Family::kPoisson);
    if (common.requests().empty()) {
      common.set_site_effects(true);
      if (const auto feature = WeightsOriginOf(config_, design_).treatment)
        common.set_treatment(*feature);
    }
    SumQuestion question = {common.SerializeAsString(), "train"};
    question.keeps_answers = config_.local().newton().lacking() != 0;
    if (!state_.progress().fit().by_site()) return question;
    question.keeps_answers = true;
    for (int i = 0; i < state_.sites_size(); ++i) {
      question.by_site[state_.sites(i)] =
          analyses_.Question(state_, i).SerializeAsString();
    }
    return question;
  }

  absl::Status Check(const v1::UpdateReady& answer) const override {
    return PartsOf(answer).status();
  }

  absl::Status Take(SiteSum sum) override {
    v1::NewtonState next = state_;
    if (config_.local().newton().lacking() != 0) {
      PARLEY_RETURN_IF_ERROR(TakeGaps(sum, next));
    }
    PARLEY_ASSIGN_OR_RETURN(values_, Iterate(sum, next));
    state_ = std::move(next);
    done_ = true;
    return absl::OkStatus();
  }

  ModelChange Finish(const std::vector<std::string>&, int64_t) override {
    return {.values = values_};
  }

 private:
  // Returns the answer to each request, or else the derivatives.
  absl::StatusOr<std::vector<Derivatives>> PartsOf(const Tally& tally) const {
    std::vector<Derivatives> parts;
    for (int part = requests_ == 0 ? 0 : 1; part <= requests_; ++part) {
      PARLEY_ASSIGN_OR_RETURN(parts.emplace_back(),
                              DerivativesOfTally(tally, design_.shape, part));
    }
    return parts;
  }

  absl::StatusOr<std::vector<Derivatives>> PartsOf(
      const v1::UpdateReady& answer) const {
    PARLEY_ASSIGN_OR_RETURN(const v1::SiteGap gap, GapIn(answer));
    if (gap.left_out()) return std::vector<Derivatives>(1);
    PARLEY_ASSIGN_OR_RETURN(const Tally tally,
                            Tally::FromProto(answer.tally()));
    return PartsOf(tally);
  }

  absl::StatusOr<v1::SiteGap> GapIn(const v1::UpdateReady& answer) const {
    v1::SiteGap gap;
    const auto blob = answer.blobs().find(kLackingBlob);
    if (blob == answer.blobs().end()) return gap;
    if (config_.local().newton().lacking() == 0 ||
        !gap.ParseFromString(blob->second)) {
      return absl::InvalidArgumentError(
          "protocol error (a bug or a Parley version mismatch): the answer to "
          "local.newton.lacking is invalid");
    }
    gap.set_site(answer.task().client());
    return gap;
  }

  // Sets state.lacking, and limits the sum to the sites of the pooled fit.
  absl::Status TakeGaps(SiteSum& sum, v1::NewtonState& state) const {
    state.clear_lacking();
    TallySum pooled;
    for (const auto& [site, answer] : sum.answers) {
      PARLEY_ASSIGN_OR_RETURN(const v1::SiteGap gap, GapIn(answer));
      if (!gap.site().empty()) *state.add_lacking() = gap;
      if (IsInPooledFit(gap)) PARLEY_RETURN_IF_ERROR(pooled.Accumulate(answer));
    }
    if (state.rows() > 0 &&
        !std::ranges::equal(state.lacking(), state_.lacking(), {},
                            &v1::SiteGap::SerializeAsString,
                            &v1::SiteGap::SerializeAsString)) {
      return absl::FailedPreconditionError(
          "what a site lacks has changed during the fit; start a new run");
    }
    sum.tally = pooled.Take();
    return CheckAnyIsPooled(state.lacking(), std::ssize(sum.sites));
  }

  // Takes the round's sum into `state`, and returns the next model.
  absl::StatusOr<std::vector<double>> Iterate(const SiteSum& sum,
                                              v1::NewtonState& state) {
    state.mutable_sites()->Assign(sum.sites.begin(), sum.sites.end());
    PARLEY_ASSIGN_OR_RETURN(const std::vector<Derivatives> sums,
                            PartsOf(sum.tally));
    std::vector<Derivatives> by_site;  // The answers to the first request.
    for (const auto& [site, answer] : sum.answers) {
      PARLEY_ASSIGN_OR_RETURN(std::vector<Derivatives> parts, PartsOf(answer));
      by_site.push_back(std::move(parts[0]));
    }
    double mean_intercept = state.progress().mean_intercept();
    if (state.has_progress()) {
      PARLEY_RETURN_IF_ERROR(analyses_.Take(sums, by_site, state));
    } else {
      const Derivatives& at = sums[0];
      PARLEY_RETURN_IF_ERROR(Step(sum.round, at, state));
      const int64_t rows = std::max<int64_t>(at.intercept_rows, 1);
      mean_intercept = at.intercept_sum / static_cast<double>(rows);
    }
    if (state.has_progress()) {
      state.mutable_progress()->set_mean_intercept(mean_intercept);
      if (state.progress().jobs().empty()) Conclude(sum.round, state);
    }
    std::vector<double> values(state.coefficients().begin(),
                               state.coefficients().end());
    if (design_.shape.intercept == FitShape::Intercept::kPerSite) {
      values.push_back(mean_intercept);
    }
    return values;
  }

  absl::Status Step(int64_t round, const Derivatives& at,
                    v1::NewtonState& state) {
    if (state.rows() == 0) WarnOfRows(at);
    PARLEY_ASSIGN_OR_RETURN(const std::optional<NewtonSolution> solution,
                            TakeNewtonStep(design_, at, state));
    if (!solution) {
      return round < config_.stop().rounds() ? absl::OkStatus()
                                             : NotConverged(state);
    }
    PARLEY_ASSIGN_OR_RETURN(v1::Fit fit, FitOf(config_, state, at, *solution));
    fit.set_rounds(static_cast<uint32_t>(round));
    analyses_.Start(std::move(fit), at, *solution, state);
    return absl::OkStatus();
  }

  void Conclude(int64_t round, v1::NewtonState& state) {
    v1::Fit fit = state.progress().fit();
    for (const std::string& site : host_.LateSites()) fit.add_late_sites(site);
    host_.WriteResult(kFitFile, FitToJson(fit));
    finished_ = absl::StrCat(
        "the fit converged in round ", fit.rounds(), ", on ", fit.rows(),
        " rows of ", fit.sites_size(),
        fit.sites_size() == 1 ? " site" : " sites",
        round > fit.rounds() ? "; its further analyses are complete" : "");
    state.clear_progress();
    state.set_converged(true);
  }

  absl::Status NotConverged(const v1::NewtonState& state) const {
    const std::string moving = MovingTerms(design_, state);
    return WithCause(absl::FailedPreconditionError(absl::StrCat(
                         "the fit has not converged within stop.rounds",
                         moving.empty() ? "" : "; still moving: ", moving,
                         ". Raise stop.rounds if it is below 30. Otherwise, "
                         "look for extreme values and for columns that predict "
                         "the outcome perfectly")),
                     v1::Cause::NO_SOLUTION);
  }

  void WarnOfRows(const Derivatives& at) {
    if (at.imputed_rows > 0) {
      host_.Warn(absl::StrCat(
          at.imputed_rows, " of the fit's ", at.rows,
          " rows have a missing value or an unknown category; to use only "
          "complete rows, as R does, set skip_missing on the data"));
    }
    if (at.uniform_sites > 0) {
      host_.Warn(absl::StrCat(
          "at ", at.uniform_sites,
          " of the sites, all rows have the same outcome; with "
          "local.newton.intercept_per_site, they add nothing to the fit"));
    }
  }

  const v1::RunConfig& config_;
  SumHost& host_;
  const FitDesign design_;
  const FitAnalyses analyses_;
  v1::NewtonState state_;
  int requests_ = 0;            // In the current question.
  std::vector<double> values_;  // The next model, once the sum is taken.
  bool done_ = false;
  std::string finished_;
};

}  // namespace

void StatisticsModule::AddTo(ServerHooks& hooks) {
  hooks.programs[kFitSetting] = MakeSumProgram<FitProtocol>;
  // A description precedes the survey.
  hooks.inquiries.insert(hooks.inquiries.begin(),
                         {MakeDescription, MakeValidation});
}

}  // namespace parley

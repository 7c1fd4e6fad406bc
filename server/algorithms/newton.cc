// local.newton: each round is one iteration of Newton's method on the sum of
// the sites' derivatives, or one step of the analyses that follow the fit.
#include "common/statistics/newton.h"

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "common/base/status_macros.h"
#include "common/statistics/fit_analyses.h"
#include "common/statistics/fit_file.h"
#include "common/statistics/fit_result.h"
#include "server/aggregators/tally_sum.h"
#include "server/algorithms/attendance.h"
#include "server/algorithms/programs.h"
#include "server/algorithms/training.h"
#include "server/round/totals.h"

namespace parley {
namespace {

// Adds up the answers to a FitQuestion. With estimates by site, it also keeps
// each site's answer to the first request.
class FitAnswers final : public Accumulator {
 public:
  FitAnswers(const FitShape& shape, int requests, bool by_site)
      : shape_(shape), requests_(requests), by_site_(by_site) {}

  absl::Status Accumulate(const v1::UpdateReady& answer) override {
    PARLEY_ASSIGN_OR_RETURN(Tally tally, Tally::FromProto(answer.tally()));
    PARLEY_ASSIGN_OR_RETURN(std::vector<Derivatives> parts, PartsOf(tally));
    if (by_site_) of_sites_[answer.task().client()] = std::move(parts[0]);
    sum_.Add(std::move(tally));
    return absl::OkStatus();
  }

  // Returns the sum for each request, or else that of the derivatives.
  absl::StatusOr<std::vector<Derivatives>> TakeSums() {
    return PartsOf(sum_.Take());
  }
  // Returns the sites' answers in the order of their names.
  std::vector<Derivatives> TakeBySite() {
    std::vector<Derivatives> answers;
    for (auto& [site, answer] : of_sites_) answers.push_back(std::move(answer));
    return answers;
  }

 private:
  absl::StatusOr<std::vector<Derivatives>> PartsOf(const Tally& tally) const {
    std::vector<Derivatives> parts;
    for (int part = requests_ == 0 ? 0 : 1; part <= requests_; ++part) {
      PARLEY_ASSIGN_OR_RETURN(parts.emplace_back(),
                              DerivativesOfTally(tally, shape_, part));
    }
    return parts;
  }

  const FitShape shape_;
  const int requests_;
  const bool by_site_;
  TallySum sum_;
  std::map<std::string, Derivatives> of_sites_;
};

// The sites of round 1 are those of the whole fit, and a lost one is waited
// for. Going on without it would fit other data than the study has; and two
// secure sums at nearly the same model would reveal that site's share.
class NewtonProgram final : public TrainingProgram {
 public:
  explicit NewtonProgram(RoundContext* context)
      : TrainingProgram(context),
        config_(context->options.config),
        design_(FitDesignOf(config_)),
        analyses_(&config_, &design_),
        state_(FirstNewtonState(design_)) {
    if (context->options.committed_rounds == 0) return;
    damaged_ =
        !state_.ParseFromString(context->options.checkpoint.newton_state()) ||
        !IsStateOf(design_, state_) || !analyses_.IsValid(state_);
  }

  ProgramStep Begin(Round& round) override {
    if (damaged_) {
      return step::End{v1::FAILED,
                       "cannot resume: the checkpoint lacks a valid state of "
                       "local.newton"};
    }
    if (state_.converged()) {
      return step::End{v1::FINISHED, "the fit has already converged"};
    }
    if (context().options.script.empty()) {
      if (auto wait = AwaitSites(round)) return *std::move(wait);
    }
    return TrainingProgram::Begin(round);
  }

  ProgramStep AfterPhase(Round& round, const PhaseOutcome& outcome) override {
    if (!std::exchange(fitting_, false) || outcome.hopeless) {
      return TrainingProgram::AfterPhase(round, outcome);
    }
    // A failed round must leave the state as the checkpoint's model has it.
    v1::NewtonState next = state_;
    absl::StatusOr<std::vector<double>> values = Iterate(round, outcome, next);
    if (!values.ok()) {
      return step::End{v1::FAILED, absl::StrCat("round ", round.number, ": ",
                                                values.status().message())};
    }
    state_ = std::move(next);
    return step::UpdateModel{.rules = {}, .values = *std::move(values)};
  }

  void Save(v1::Checkpoint& head) override {
    if (!damaged_) head.set_newton_state(state_.SerializeAsString());
  }

 private:
  std::optional<step::Wait> AwaitSites(const Round& round) {
    const Attendance sites({state_.sites().begin(), state_.sites().end()},
                           state_.sites_size(),
                           [this](const std::string& site) {
                             return context().pool.Contains(site);
                           });
    if (sites.suffices()) return std::nullopt;
    return sites.Wait(absl::StrCat(
        "round ", round.number, ": waiting for ", NameSome(sites.missing()),
        ", because local.newton needs the same sites in every round; to "
        "fit without a site, start a new run"));
  }

  void AdaptTraining(const Round&, step::RunPhase& phase) override {
    if (!state_.sites().empty() && recorded() == nullptr) {
      phase.members.assign(state_.sites().begin(), state_.sites().end());
      phase.policy.needed = phase.policy.quorum = state_.sites_size();
      phase.policy.replace = false;
      WarnOfLateSites();
    }
    const v1::FitQuestion question = analyses_.Question(state_, /*site=*/0);
    phase.task.set_question(question.SerializeAsString());
    const bool by_site = state_.progress().fit().by_site();
    if (by_site) {
      phase.customize = [this](const std::string& client, v1::Task& task) {
        const auto site = absl::c_find(state_.sites(), client);
        if (site == state_.sites().end()) return;  // In a damaged journal.
        const auto index = static_cast<int>(site - state_.sites().begin());
        task.set_question(
            analyses_.Question(state_, index).SerializeAsString());
      };
    }
    phase.payloads.clear();
    phase.check = nullptr;
    phase.accumulator =
        &answers_.emplace(design_.shape, question.requests_size(), by_site);
    fitting_ = true;
  }

  std::vector<std::string> LateSites(const v1::NewtonState& state) {
    std::vector<std::string> late;
    absl::c_set_difference(context().pool.Sorted(), state.sites(),
                           std::back_inserter(late));
    return late;
  }

  void WarnOfLateSites() {
    if (std::cmp_less_equal(context().pool.size(), state_.sites_size()) ||
        std::exchange(warned_of_late_sites_, true)) {
      return;
    }
    context().out.Warn(absl::StrCat(
        "the fit does not use ", absl::StrJoin(LateSites(state_), ", "),
        ", which joined after round 1 had begun; raise cohort.min to wait for "
        "all sites"));
  }

  // Takes the round's sum into `state`, and returns the next model.
  absl::StatusOr<std::vector<double>> Iterate(Round& round,
                                              const PhaseOutcome& outcome,
                                              v1::NewtonState& state) {
    const std::vector<std::string> sites = CountedClients(round.record);
    if (state.sites().empty()) {
      state.mutable_sites()->Assign(sites.begin(), sites.end());
    }
    if (!outcome.complete || !absl::c_equal(sites, state.sites())) {
      return absl::FailedPreconditionError(absl::StrCat(
          "local.newton needs every site in every round, but only ",
          outcome.answered, " of ", outcome.asked, " responded"));
    }
    PARLEY_ASSIGN_OR_RETURN(const std::vector<Derivatives> sums,
                            answers_->TakeSums());
    double mean_intercept = state.progress().mean_intercept();
    if (state.has_progress()) {
      PARLEY_RETURN_IF_ERROR(
          analyses_.Take(sums, answers_->TakeBySite(), state));
    } else {
      const Derivatives& at = sums[0];
      PARLEY_RETURN_IF_ERROR(Step(round, at, state));
      const int64_t rows = std::max<int64_t>(at.intercept_rows, 1);
      mean_intercept = at.intercept_sum / static_cast<double>(rows);
    }
    if (state.has_progress()) {
      state.mutable_progress()->set_mean_intercept(mean_intercept);
      if (state.progress().jobs().empty()) Finish(round, state);
    }
    std::vector<double> values(state.coefficients().begin(),
                               state.coefficients().end());
    if (design_.shape.intercept == FitShape::Intercept::kPerSite) {
      values.push_back(mean_intercept);
    }
    return values;
  }

  absl::Status Step(const Round& round, const Derivatives& at,
                    v1::NewtonState& state) {
    if (state.rows() == 0) WarnOfRows(at);
    PARLEY_ASSIGN_OR_RETURN(const std::optional<NewtonSolution> solution,
                            TakeNewtonStep(design_, at, state));
    if (!solution) {
      return round.number < config_.stop().rounds() ? absl::OkStatus()
                                                    : NotConverged(state);
    }
    PARLEY_ASSIGN_OR_RETURN(v1::Fit fit, FitOf(config_, state, at, *solution));
    fit.set_rounds(static_cast<uint32_t>(round.number));
    analyses_.Start(std::move(fit), at, *solution, state);
    return absl::OkStatus();
  }

  void Finish(Round& round, v1::NewtonState& state) {
    v1::Fit fit = state.progress().fit();
    for (const std::string& site : LateSites(state)) fit.add_late_sites(site);
    context().out.Add(effect::WriteResult{kFitFile, FitToJson(fit)});
    round.finished = absl::StrCat(
        "the fit converged in round ", fit.rounds(), ", on ", fit.rows(),
        " rows of ", fit.sites_size(),
        fit.sites_size() == 1 ? " site" : " sites",
        round.number > fit.rounds() ? "; its further analyses are complete"
                                    : "");
    state.clear_progress();
    state.set_converged(true);
  }

  absl::Status NotConverged(const v1::NewtonState& state) const {
    const std::string moving = MovingTerms(design_, state);
    return absl::FailedPreconditionError(absl::StrCat(
        "the fit has not converged within stop.rounds",
        moving.empty() ? "" : "; still moving: ", moving,
        ". Raise stop.rounds if it is below 30. Otherwise, look for extreme "
        "values and for columns that predict the outcome perfectly, or set "
        "local.newton.ridge"));
  }

  void WarnOfRows(const Derivatives& at) {
    if (at.imputed_rows > 0) {
      context().out.Warn(absl::StrCat(
          at.imputed_rows, " of the fit's ", at.rows,
          " rows have a missing value or an unknown category; to use only "
          "complete rows, as R does, set skip_missing on the data"));
    }
    if (at.uniform_sites > 0) {
      context().out.Warn(absl::StrCat(
          "at ", at.uniform_sites,
          " of the sites, all rows have the same outcome; with "
          "local.newton.intercept_per_site, they add nothing to the fit"));
    }
  }

  const v1::RunConfig& config_;
  const FitDesign design_;
  const FitAnalyses analyses_;
  v1::NewtonState state_;
  bool damaged_ = false;
  std::optional<FitAnswers> answers_;
  bool fitting_ = false;  // The current phase asks for derivatives.
  bool warned_of_late_sites_ = false;
};

}  // namespace

std::unique_ptr<RoundProgram> MakeNewtonProgram(RoundContext* context) {
  return std::make_unique<NewtonProgram>(context);
}

}  // namespace parley

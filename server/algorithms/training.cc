#include "server/algorithms/training.h"

#include <algorithm>
#include <string>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "common/base/map_lookup.h"
#include "common/config/goals.h"
#include "common/config/run_queries.h"
#include "common/config/workload.h"
#include "common/features/client_state.h"
#include "common/features/rules/strategy_rules.h"
#include "common/model/shared_loss.h"
#include "common/wire/protocol.h"
#include "server/round/totals.h"
#include "server/strategies/builtin_strategies.h"

namespace parley {

TrainingProgram::TrainingProgram(RoundContext* context)
    : context_(*context),
      config_(context->options.config),
      selector_(context),
      states_(context->options.checkpoint, context->options.script,
              context->fleet ? &context->fleet->devices : nullptr),
      evaluation_(context),
      next_values_(context->options.committed_rounds == 0
                       ? FirstValues(config_)
                       : context->options.next_values) {
  if (!config_.privacy().has_dp()) return;
  const absl::StatusOr<DpPlan> plan = PlanDp(config_);
  planned_ = plan.status();
  if (plan.ok()) privacy_.emplace(*plan, context);
}

absl::Status TrainingProgram::Admits(const v1::Register& client) const {
  if (absl::c_linear_search(client.kinds(), v1::TRAIN)) return absl::OkStatus();
  if (privacy_ && privacy_->budget().plan().evaluations == 0) {
    return absl::FailedPreconditionError(
        "the client does not train, but the run's privacy.dp has no budget for "
        "evaluations: the run needs data.held_out for those");
  }
  if (absl::c_linear_search(client.kinds(), v1::EVALUATE)) {
    return absl::OkStatus();
  }
  return absl::FailedPreconditionError(
      "this run needs clients that support training or evaluation, but the "
      "client supports neither");
}

void TrainingProgram::Save(v1::Checkpoint& head) {
  if (privacy_) privacy_->budget().Save(head);
  states_.Save(head);
  head.set_largest_norm(largest_norm_);
}

void TrainingProgram::NameClientStates(step::RunPhase& phase) const {
  if (!KeepsClientState(config_)) return;
  phase.customize = [this, other = std::move(phase.customize)](
                        const std::string& client, v1::Task& task) {
    states_.Describe(client, task);
    if (other) other(client, task);
  };
}

bool TrainingProgram::BudgetIsSpent() {
  const int64_t retired = privacy_ ? privacy_->RetireExhausted() : 0;
  return retired > 0 && !context_.fleet && !selector_.SufficesWithout(retired);
}

std::optional<ProgramStep> TrainingProgram::SelectCohort(
    Round& current, step::RunPhase& phase) {
  const int64_t round = current.number;
  const int32_t spent = privacy_ ? privacy_->NoteDeparted(current) : 0;
  // Clients that have left for lack of budget are not waited for.
  const bool complete = spent > 0 && !context_.fleet &&
                        selector_.HasTrainers() &&
                        std::cmp_greater_equal(context_.registry.size() + spent,
                                               config_.cohort().min());
  if (auto wait = selector_.Gate(round); wait && !complete) {
    // The gate waits for a client that can train if all are exhausted.
    if (selector_.HasTrainers() || !BudgetIsSpent()) return *std::move(wait);
  }
  // Even an exhausted client may repeat its answer, unless its share of the
  // noise depends on a cohort that is drawn anew.
  const bool again = std::exchange(selected_, round) == round;
  const bool retires =
      privacy_ && (privacy_->WasRefused(round) ||
                   (!selector_.Repeats(round) &&
                    (!again || privacy_->budget().plan().shares_noise)));
  if (retires && BudgetIsSpent()) {
    return step::End{v1::FINISHED,
                     NoBudgetFor(round, privacy_->budget().plan().updates)};
  }
  selector_.Select(round, phase, retires ? privacy_->RetireExhausted() : 0);
  return std::nullopt;
}

ProgramStep TrainingProgram::Begin(Round& round) {
  if (!planned_.ok()) {
    return step::End{v1::FAILED, std::string(planned_.message())};
  }
  step::RunPhase phase;
  if (const auto& script = context_.options.script; script.empty()) {
    if (auto step = SelectCohort(round, phase)) return *std::move(step);
  } else if (replayed_ < script.size()) {
    round.recorded = recorded_ = &script[replayed_++];
    round.number = recorded_->round();
    for (const v1::CohortMember& member : recorded_->cohort()) {
      phase.members.push_back(member.client());
    }
    phase.policy.needed = phase.policy.quorum = recorded_->cohort_size();
    phase.policy.wait = true;
  } else {
    return step::End{v1::FINISHED, "all recorded rounds were replayed"};
  }
  phase.name = phase.purpose = "train";
  phase.title = absl::StrCat("round ", round.number);
  phase.activity = "training";
  phase.task = ModelTask(context_, round, v1::TRAIN, round.number - 1);
  phase.task.mutable_values()->insert(next_values_.begin(), next_values_.end());
  phase.payloads = {kModelPayload};
  if (config_.aggregation().leave_out_outliers())
    phase.largest_earlier_norm = largest_norm_;
  phase.check = [this, task = phase.task](v1::UpdateReady& answer) {
    if (next_values_.contains(kLogLoss) &&
        !answer.scalars().contains(kLogLoss)) {
      return absl::InvalidArgumentError(
          absl::StrCat("the client did not report the value '", kLogLoss,
                       "', which local.step_size.loss_normalised requires"));
    }
    return PrepareForStrategy(config_, task, answer);
  };
  AdaptTraining(round, phase);
  NameClientStates(phase);
  if (privacy_) privacy_->Watch(round, phase);
  evaluating_ = scoring_ = false;
  asynchronous_ = phase.buffering.has_value();
  return phase;
}

ProgramStep TrainingProgram::AfterPhase(Round& round,
                                        const PhaseOutcome& outcome) {
  if (scoring_) {
    // The model is complete, so a site that is lost now costs only the score.
    if (outcome.last_cause != v1::Cause::DIVERGED) return step::Commit{};
    return step::End{
        v1::FAILED,
        absl::StrCat("round ", round.number, ": ", outcome.last_failure),
        v1::Cause::DIVERGED};
  }
  if (!evaluating_) return AfterTraining(round, outcome);
  if (auto end = evaluation_.Finish(round, outcome)) return *std::move(end);
  return step::Commit{};
}

std::optional<step::End> TrainingProgram::CheckOutliers(const Round& round) {
  if (const v1::TaskOutcome* const total = TotalOf(round.record, v1::TRAIN)) {
    largest_norm_ = std::max(largest_norm_, total->norm());
  }
  for (const v1::TaskOutcome& outcome : round.record.outcomes()) {
    if (outcome.counted())
      largest_norm_ = std::max(largest_norm_, outcome.norm());
    if (outcome.cause().code() != v1::Cause::OUTLIER ||
        !outliers_[outcome.client()].Add(round.number)) {
      continue;
    }
    return step::End{
        v1::FAILED,
        absl::StrCat(
            "round ", round.number, ": ",
            OutlierFailure(outcome.client(), "aggregation.leave_out_outliers"),
            // The latest model is no result, and so is not offered.
            HowToResume(context_, /*round=*/1)),
        v1::Cause::OUTLIER};
  }
  return std::nullopt;
}

ProgramStep TrainingProgram::AfterTraining(Round& round,
                                           const PhaseOutcome& outcome) {
  if (!outcome.complete && !outcome.refusals.empty() &&
      selector_.PolicyFor(1).wait) {
    round.record.clear_outcomes();
    return Begin(round);  // It continues without those clients, or finishes.
  }
  if (outcome.hopeless) {
    return step::End{
        v1::FAILED,
        absl::StrCat("round ", round.number,
                     ": every client failed repeatedly; last error: ",
                     outcome.last_failure, HowToResume(context_, round.number)),
        outcome.last_cause};
  }
  if (!outcome.complete) {
    const std::string what =
        absl::StrCat("round ", round.number,
                     ": too few clients responded: ", outcome.answered, " of ",
                     outcome.asked);
    if (config_.cohort().too_few() == v1::Cohort::FAIL) {
      return step::End{
          v1::FAILED,
          absl::StrCat(
              what, outcome.last_failure.empty() ? "" : "; last error: ",
              outcome.last_failure, HowToResume(context_, round.number)),
          outcome.last_cause};
    }
    context_.out.Warn(absl::StrCat(what, "; skipping the round"));
  }
  if (auto end = CheckOutliers(round)) return *std::move(end);
  next_values_ = NextValuesOf(config_, round.record, next_values_);
  round.record.mutable_next_values()->insert(next_values_.begin(),
                                             next_values_.end());
  round.skipped = !outcome.complete || outcome.answered == 0;
  // If clients are away, the next round's gate waits for them first.
  if (round.number < config_.stop().rounds() && BudgetIsSpent() &&
      std::cmp_greater_equal(context_.registry.size(),
                             config_.cohort().min())) {
    round.finished =
        NoBudgetFor(round.number + 1, privacy_->budget().plan().updates);
  }
  if (round.skipped) return step::Commit{};
  if (config_.local().has_lbfgs() &&
      convergence_.Add(
          FindValue(WeightedMeans(round.record, v1::TRAIN), "loss"))) {
    round.finished = kHasConverged;
  }
  const v1::Aggregation& aggregation = config_.aggregation();
  if (outcome.answered < MinUpdates(aggregation)) {  // In a damaged journal.
    return step::End{v1::FAILED, absl::StrCat("round ", round.number,
                                              " has too few updates for ",
                                              StrategyPath(aggregation))};
  }
  if (ToleratedFaults(aggregation, outcome.answered) == 0 &&
      ToleratedFaults(aggregation, PlanCohort(config_).needed) > 0) {
    context_.out.Warn(absl::StrCat(
        "round ", round.number, ": ", StrategyPath(aggregation),
        " tolerates no faulty client among only ", outcome.answered));
  }
  if (KeepsClientState(config_)) states_.Advance(round.number, round.record);
  return PlanUpdate(round);
}

ProgramStep TrainingProgram::ScoreLastModel(const Round& round) {
  const bool is_last =
      IsLastRound(config_, round.number) || !round.finished.empty();
  // Devices have left by now, and asynchronous clients are still training.
  if (!is_last || !NeedsFinalLoss(config_) || context_.fleet || asynchronous_) {
    return step::Commit{};
  }
  step::RunPhase phase = evaluation_.Plan(round, round.number);
  phase.members = CountedNames(round.record, v1::TRAIN);
  const auto can_score = [this](const std::string& name) {
    const Client* const client = context_.registry.Find(name);
    return client != nullptr && client->has_final_loss;
  };
  if (phase.members.empty() || !std::ranges::all_of(phase.members, can_score)) {
    return step::Commit{};
  }
  // The loss weights the classes as training has done.
  phase.task.mutable_values()->insert(next_values_.begin(), next_values_.end());
  (*phase.task.mutable_values())[kFinalLoss] = 1;
  phase.policy =
      selector_.PolicyFor(static_cast<int32_t>(phase.members.size()));
  phase.policy.optional = true;
  phase.policy.replace = false;
  NameClientStates(phase);
  scoring_ = true;
  return phase;
}

ProgramStep TrainingProgram::AfterUpdate(Round& round) {
  if (recorded_ != nullptr) return step::Commit{};
  const bool held_out = config_.evaluation().held_out();
  if (!held_out && context_.evaluators.empty()) return ScoreLastModel(round);
  if (!(EvaluationIsDue(config_, round, /*changed=*/true) || BudgetIsSpent())) {
    return step::Commit{};
  }
  const PrivacyBudget* const budget = privacy_ ? &privacy_->budget() : nullptr;
  step::RunPhase phase =
      budget ? evaluation_.PlanNoised(round, round.number, budget->plan())
             : evaluation_.Plan(round, round.number);
  const auto add = [&](const std::string& name) {
    const Client* client = context_.registry.Find(name);
    if (client != nullptr && client->Can(v1::EVALUATE) &&
        (budget == nullptr || budget->MayEvaluate(name))) {
      phase.members.push_back(name);
    }
  };
  for (const v1::TaskOutcome& task : round.record.outcomes()) {
    const std::string& name = task.client();
    const bool trains = context_.pool.Contains(name) ||
                        (budget && budget->exhausted().contains(name));
    if (held_out && task.counted() && trains) add(name);
  }
  absl::c_for_each(context_.evaluators, add);
  if (phase.members.empty()) {
    context_.out.Warn(
        absl::StrCat("round ", round.number,
                     ": none of the selected clients can evaluate the model"));
    return step::Commit{};
  }
  phase.policy =
      selector_.PolicyFor(static_cast<int32_t>(phase.members.size()));
  phase.policy.optional = true;
  // The other clients have no rows held out, are still training, or may have no
  // budget for it.
  if (!held_out || asynchronous_ || privacy_) phase.policy.replace = false;
  NameClientStates(phase);
  if (privacy_) privacy_->Watch(round, phase);
  evaluating_ = true;
  return phase;
}

}  // namespace parley

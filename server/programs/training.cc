#include "server/programs/training.h"

#include <string>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "common/wire/protocol.h"

namespace parley {

TrainingProgram::TrainingProgram(RoundContext* context)
    : context_(*context),
      config_(context->options.config),
      selector_(context),
      evaluation_(context),
      next_values_(context->options.committed_rounds == 0
                       ? FirstValues(config_)
                       : context->options.next_values) {}

absl::Status TrainingProgram::Admits(const v1::Register& client) const {
  if (absl::c_linear_search(client.kinds(), v1::TRAIN) ||
      absl::c_linear_search(client.kinds(), v1::EVALUATE)) {
    return absl::OkStatus();
  }
  return absl::FailedPreconditionError(
      "this run needs clients that support training or evaluation, but the "
      "client supports neither");
}

ProgramStep TrainingProgram::Begin(Round& round) {
  step::RunPhase phase;
  if (const auto& script = context_.options.script; script.empty()) {
    if (auto wait = selector_.Gate(round.number)) return *std::move(wait);
    selector_.Select(round.number, phase);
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
  if (next_values_.contains(kLogLoss)) {
    phase.check = [](const v1::UpdateReady& answer) {
      if (answer.scalars().contains(kLogLoss)) return absl::OkStatus();
      return absl::InvalidArgumentError(
          absl::StrCat("the client did not report the value '", kLogLoss,
                       "', which local.step_size.loss_normalised requires"));
    };
  }
  AdaptTraining(round, phase);
  evaluating_ = false;
  asynchronous_ = phase.buffering.has_value();
  return phase;
}

ProgramStep TrainingProgram::AfterPhase(Round& round,
                                        const PhaseOutcome& outcome) {
  if (!evaluating_) return AfterTraining(round, outcome);
  if (auto end = evaluation_.Finish(round, outcome)) return *std::move(end);
  return step::Commit{};
}

ProgramStep TrainingProgram::AfterTraining(Round& round,
                                           const PhaseOutcome& outcome) {
  if (outcome.hopeless) {
    return step::End{
        v1::FAILED,
        absl::StrCat("round ", round.number,
                     ": every client failed repeatedly; last error: ",
                     outcome.last_failure)};
  }
  if (!outcome.complete) {
    const std::string what =
        absl::StrCat("round ", round.number,
                     ": too few clients responded: ", outcome.answered, " of ",
                     outcome.asked);
    if (config_.cohort().too_few() == v1::Cohort::FAIL) {
      return step::End{v1::FAILED, what};
    }
    context_.out.Warn(absl::StrCat(what, "; skipping the round"));
  }
  next_values_ = NextValuesOf(config_, round.record, next_values_);
  round.record.mutable_next_values()->insert(next_values_.begin(),
                                             next_values_.end());
  round.skipped = !outcome.complete || outcome.answered == 0;
  if (round.skipped) return step::Commit{};
  return PlanUpdate(round);
}

ProgramStep TrainingProgram::AfterUpdate(Round& round) {
  const bool held_out = config_.evaluation().federated();
  if (recorded_ != nullptr || (!held_out && context_.evaluators.empty()) ||
      !EvaluationIsDue(config_, round.number, /*changed=*/true)) {
    return step::Commit{};
  }
  step::RunPhase phase = evaluation_.Plan(round, round.number);
  const auto add = [&](const std::string& name) {
    const Client* client = context_.registry.Find(name);
    if (client != nullptr && client->Can(v1::EVALUATE)) {
      phase.members.push_back(name);
    }
  };
  for (const v1::TaskOutcome& task : round.record.outcomes()) {
    if (held_out && task.counted() && context_.pool.Contains(task.client())) {
      add(task.client());
    }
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
  // The other clients have no rows held out, or are still training.
  if (!held_out || asynchronous_) phase.policy.replace = false;
  evaluating_ = true;
  return phase;
}

}  // namespace parley

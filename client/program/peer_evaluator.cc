#include "client/program/peer_evaluator.h"

#include <utility>

#include "common/base/log.h"

namespace parley {
namespace {

constexpr int kMostWaiting = 3;  // models

}  // namespace

PeerEvaluator::PeerEvaluator(v1::RunConfig config, std::string client,
                             Trainer* trainer, Executor* work,
                             bool evaluates_average)
    : config_(std::move(config)),
      evaluates_average_(evaluates_average),
      client_(std::move(client)),
      trainer_(trainer),
      sequence_(work) {}

bool PeerEvaluator::Evaluates(int64_t round) const {
  const int64_t every = config_.evaluation().every();
  return evaluates() && every > 0 && round % every == 0;
}

void PeerEvaluator::Tell(const GossipRound& round,
                         std::optional<ParameterVector> model, Callback tell) {
  pending_ = {round.round, std::move(model), std::move(tell)};
  if (!round.evaluation_follows) OnAverage(nullptr);
}

void PeerEvaluator::OnAverage(std::shared_ptr<const ParameterVector> average) {
  Pending pending = std::exchange(pending_, {});
  if ((pending.model || average) && waiting_ >= kMostWaiting) {
    pending.model.reset();
    average.reset();
    if (!said_.exchange(true)) {
      LogWarning(
          "evaluation cannot keep up with training, so some evaluations are "
          "skipped; raise evaluation.every");
    }
  }
  const bool evaluates = pending.model || average;
  if (evaluates) ++waiting_;
  sequence_.Post([this, evaluates, pending = std::move(pending),
                  average = std::move(average)]() mutable {
    Findings own;
    std::optional<Findings> of_average;
    if (pending.model && !stopped_) {
      own = Evaluate(pending.round, *pending.model,
                     !evaluates_average_ && !config_.privacy().has_dp());
    }
    if (average && !stopped_) of_average = Evaluate(pending.round, *average);
    pending.model.reset();
    average.reset();
    if (evaluates) --waiting_;
    std::move(pending.tell)(std::move(own), std::move(of_average));
  });
}

PeerEvaluator::Findings PeerEvaluator::Evaluate(int64_t round,
                                                const ParameterVector& model,
                                                bool on_held_out) {
  if (config_.evaluation().test_set() && !std::exchange(tried_, true)) {
    auto evaluator = MakeTestEvaluator(config_, nullptr);
    if (evaluator.ok()) {
      evaluator_ = *std::move(evaluator);
    } else {
      LogInfo("leaving the evaluation on data.test to the coordinator: ",
              evaluator.status().message());
    }
  }
  Findings found;
  if (evaluator_ != nullptr) {
    found.test_set = evaluator_->Evaluate(model);
    found.confusion = evaluator_->confusion();
  }
  if (!config_.evaluation().held_out() || !on_held_out || !has_rows_) {
    return found;
  }
  TrainTask task;
  task.round = round;
  task.client = client_;
  task.cancelled = &stopped_;
  absl::StatusOr<TrainResult> result = trainer_->Evaluate(task, model);
  if (result.ok() && result->examples > 0) {
    found.held_out = *std::move(result);
  } else if (!absl::IsCancelled(result.status())) {
    has_rows_ = false;
    LogWarning("skipping evaluation on held-out rows: ",
               result.ok() ? "this peer has no held-out rows"
                           : result.status().message());
  }
  return found;
}

}  // namespace parley

#include "client/program/peer_evaluator.h"

#include <utility>

#include "common/base/log.h"

namespace parley {
namespace {

constexpr int kMostWaiting = 3;  // models

}  // namespace

PeerEvaluator::PeerEvaluator(v1::RunConfig config, std::string client,
                             Trainer* trainer, Executor* work)
    : config_(std::move(config)),
      client_(std::move(client)),
      trainer_(trainer),
      sequence_(work) {}

bool PeerEvaluator::Evaluates(int64_t round) const {
  const int64_t every = config_.evaluation().every();
  return evaluates() && every > 0 && round % every == 0;
}

void PeerEvaluator::Tell(int64_t round, std::optional<ParameterVector> model,
                         absl::AnyInvocable<void(Findings) &&> tell) {
  if (model && waiting_ >= kMostWaiting) {
    model.reset();
    if (!said_.exchange(true)) {
      LogWarning(
          "evaluation cannot keep up with training, so some evaluations are "
          "skipped; raise evaluation.every");
    }
  }
  if (model) ++waiting_;
  sequence_.Post([this, round, model = std::move(model),
                  tell = std::move(tell)]() mutable {
    Findings found;
    if (model) {
      if (!stopped_) found = Evaluate(round, *model);
      model.reset();
      --waiting_;
    }
    std::move(tell)(std::move(found));
  });
}

PeerEvaluator::Findings PeerEvaluator::Evaluate(int64_t round,
                                                const ParameterVector& model,
                                                bool on_held_out) {
  if (config_.evaluation().central() && !std::exchange(tried_, true)) {
    auto evaluator = MakeTestEvaluator(config_, nullptr);
    if (evaluator.ok()) {
      evaluator_ = *std::move(evaluator);
    } else {
      LogWarning("skipping evaluation on data.test: ",
                 evaluator.status().message());
    }
  }
  Findings found;
  if (evaluator_ != nullptr) {
    found.test_set = evaluator_->Evaluate(model);
    found.confusion = evaluator_->confusion();
  }
  if (!config_.evaluation().federated() || !on_held_out || !has_rows_) {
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

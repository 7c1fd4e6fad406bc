#include "client/program/bridge_trainer.h"

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <cstring>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "client/program/bridge_dp_sgd.h"
#include "client/sdk/loop_trainer.h"
#include "client/sdk/message_responder.h"
#include "common/base/status_macros.h"
#include "common/bridge/shared_bytes.h"
#include "common/config/model_options.h"
#include "common/config/run_queries.h"
#include "common/measures/model_measures.h"
#include "common/wire/spec.h"

namespace parley {
namespace {

// Returns `vector` if it is shared, and otherwise a shared `copy` of it.
absl::StatusOr<const ParameterVector*> SharedOrCopy(
    const ParameterVector& vector, ParameterVector& copy) {
  if (vector.descriptor() >= 0) return &vector;
  copy = vector.Clone();
  PARLEY_RETURN_IF_ERROR(copy.Share());
  return &copy;
}

// Returns the serialized measures of the predictions that a script has written.
absl::StatusOr<std::string> MeasuresOfPredictions(
    const v1::BridgeResult& result, const ParameterVector& block) {
  const absl::Status invalid =
      absl::InvalidArgumentError("the script's predictions are malformed");
  const int64_t width = result.prediction_width();
  if (width < 1 || width > ClassMeasures::kCountedClasses) return invalid;
  const auto is_probability = [](double p) { return p >= 0 && p <= 1; };
  const size_t row_bytes = (width + 1) * sizeof(double);
  const int64_t rows_at_once = (1 << 16) / (width + 1);
  std::vector<double> numbers(width + 1);
  const auto values = absl::MakeConstSpan(numbers).first(width);
  const double& target = numbers.back();
  ModelMeasures measures;
  for (int64_t row = 0; row < result.prediction_rows(); row += rows_at_once) {
    const int64_t rows = std::min(rows_at_once, result.prediction_rows() - row);
    PARLEY_ASSIGN_OR_RETURN(
        const std::string bytes,
        ReadSharedBytes(block, row * row_bytes, rows * row_bytes));
    for (size_t at = 0; at < bytes.size(); at += row_bytes) {
      std::memcpy(numbers.data(), bytes.data() + at, row_bytes);
      if (width > 1 && !(std::ranges::all_of(values, is_probability) &&
                         target >= 0 && target < static_cast<double>(width))) {
        return invalid;
      }
      const auto said = static_cast<double>(std::ranges::max_element(values) -
                                            values.begin());
      measures.Add(Predictions<double>{.rows = 1,
                                       .width = width,
                                       .values = values.data(),
                                       .said = &said,
                                       .target = &target});
    }
  }
  return measures.ToBytes();
}

class BridgeTrainer final : public Trainer,
                            private MessageResponder,
                            private LoopTrainer {
 public:
  BridgeTrainer(Bridge* bridge, uint64_t run, v1::RunConfig config,
                std::optional<int32_t> part)
      : bridge_(bridge),
        run_(run),
        part_(part),
        measures_(Measures(config)),
        config_(std::move(config)) {
    if (!config_.model().has_custom()) {
      width_ = std::max<int64_t>(1, StatedFacts(config_.model()).classes);
    }
  }

  ~BridgeTrainer() override {
    v1::BridgeRequest request;
    request.mutable_end()->set_run(run_);
    bridge_->Notify(request);
  }

  absl::Status Begin(const TrainerStart& start) override {
    v1::BridgeRequest request;
    v1::BridgeBegin& begin = *request.mutable_begin();
    begin.set_run(run_);
    if (part_) begin.set_part(*part_);
    *begin.mutable_config() = std::move(config_);
    *begin.mutable_spec() = SpecToProto(start.spec);
    begin.set_state_folder(start.state_folder);
    std::vector<const ParameterVector*> memory;
    if (start.initial != nullptr) {
      PARLEY_RETURN_IF_ERROR(start.initial->Share());
      memory.push_back(start.initial);
    }
    return bridge_->Call(request, {.memory = memory}).status();
  }

  absl::StatusOr<TrainResult> Train(const TrainTask& task,
                                    ParameterVector& parameters) override {
    if (task.pull_towards != nullptr) {
      return absl::FailedPreconditionError(
          "a script's trainer does not support personal.ditto");
    }
    PARLEY_RETURN_IF_ERROR(parameters.Share());
    v1::BridgeRequest request;
    return Call(task, {&parameters}, *request.mutable_train(), request);
  }

  absl::StatusOr<TrainResult> Evaluate(
      const TrainTask& task, const ParameterVector& parameters) override {
    ParameterVector copy;
    PARLEY_ASSIGN_OR_RETURN(const ParameterVector* const shared,
                            SharedOrCopy(parameters, copy));
    v1::BridgeRequest request;
    if (!measures_) {
      return Call(task, {shared}, *request.mutable_evaluate(), request);
    }
    PARLEY_ASSIGN_OR_RETURN(const ParameterVector predictions, ShareBytes(""));
    return Call(task, {shared, &predictions}, *request.mutable_evaluate(),
                request);
  }

  bool KeepsOptimizerState() const override { return true; }
  MessageResponder* AsResponder() override { return this; }
  LoopTrainer* AsLoop() override { return this; }

 private:
  absl::StatusOr<TrainResult> TrainFragment(const TrainTask& task,
                                            const Exchange& exchange) override {
    v1::BridgeRequest request;
    auto& fragment = *request.mutable_train()->mutable_fragment();
    fragment.set_begin(exchange.begin);
    fragment.set_end(exchange.end);
    fragment.set_model_hash(exchange.model_hash);
    return Call(task, {&exchange.model, &exchange.trained},
                *request.mutable_train(), request);
  }

  void End(const absl::Status& outcome) override {
    v1::BridgeRequest request;
    request.mutable_end()->set_run(run_);
    v1::BridgeExit& exit = *request.mutable_end()->mutable_outcome();
    exit.set_code(static_cast<int32_t>(outcome.code()));
    exit.set_message(std::string(outcome.message()));
    bridge_->Notify(request);
  }

  absl::StatusOr<std::string> Reply(const TrainTask& task,
                                    absl::string_view header,
                                    absl::string_view body) override {
    v1::BridgeRequest request;
    v1::BridgeMessage& message = *request.mutable_message();
    message.set_run(run_);
    message.set_client(task.client);
    message.set_header(std::string(header));
    message.set_bytes(body.size());
    PARLEY_ASSIGN_OR_RETURN(const ParameterVector in, ShareBytes(body));
    PARLEY_ASSIGN_OR_RETURN(const ParameterVector out, ShareBytes(""));
    PARLEY_ASSIGN_OR_RETURN(
        const v1::BridgeResult result,
        bridge_->Call(request,
                      {.memory = {&in, &out}, .cancelled = task.cancelled}));
    return ReadSharedBytes(out, 0, result.reply_bytes());
  }

  // Fills in `message`, which is a part of `request`, and makes the call.
  absl::StatusOr<TrainResult> Call(const TrainTask& task,
                                   std::vector<const ParameterVector*> memory,
                                   v1::BridgeTask& message,
                                   const v1::BridgeRequest& request) {
    message.set_run(run_);
    message.set_round(task.round);
    message.set_min_rows(task.min_batch_rows);
    message.set_state_round(task.state_round);
    message.mutable_keep_state_rounds()->Assign(task.keep_state_rounds.begin(),
                                                task.keep_state_rounds.end());
    message.set_client(task.client);
    message.mutable_values()->insert(task.values.begin(), task.values.end());
    ParameterVector copy;
    message.set_has_correction(task.gradient_correction != nullptr);
    if (task.shift != nullptr)
      message.set_shift_step_size(task.shift_step_size);
    if (const ParameterVector* const second =
            task.shift != nullptr ? task.shift : task.gradient_correction) {
      PARLEY_ASSIGN_OR_RETURN(memory.emplace_back(),
                              SharedOrCopy(*second, copy));
    }
    const absl::StatusOr<v1::BridgeResult> result =
        bridge_->Call(request, {.memory = memory,
                                .cancelled = task.cancelled,
                                .fraction = task.fraction});
    // A loop cannot compute its result again.
    const bool keeps = result.ok() && message.has_fragment();
    if (task.cancelled != nullptr && *task.cancelled && !keeps) {
      return absl::CancelledError("the task was cancelled");
    }
    PARLEY_RETURN_IF_ERROR(result.status());
    TrainResult found = {
        .examples = result->examples(),
        .local_steps = result->local_steps(),
        .metrics = {result->metrics().begin(), result->metrics().end()},
        .step_size = result->step_size(),
        .state_lost = result->state_lost(),
        .took_shift = result->took_shift(),
        .classifies = result->classifies()};
    // A script's loss may treat a built-in classifier as a regression.
    if (request.has_evaluate() && measures_ && result->prediction_rows() > 0 &&
        (!width_ || *width_ == result->prediction_width())) {
      PARLEY_ASSIGN_OR_RETURN(found.blobs[kMeasuresBlob],
                              MeasuresOfPredictions(*result, *memory[1]));
    }
    return found;
  }

  Bridge* const bridge_;
  const uint64_t run_;
  const std::optional<int32_t> part_;
  const bool measures_;
  std::optional<int64_t> width_;  // Of a built-in model's predictions.
  v1::RunConfig config_;          // Until Begin.
};

}  // namespace

std::unique_ptr<Trainer> MakeBridgeTrainer(Bridge* bridge, v1::RunConfig config,
                                           std::optional<int32_t> part) {
  static std::atomic<uint64_t> runs = 0;
  const uint64_t run = ++runs;
  auto script = std::make_unique<BridgeTrainer>(bridge, run, config, part);
  if (!ProtectsRows(config)) return script;
  return MakePrivateBridgeTrainer(std::move(script), bridge, run,
                                  part.value_or(0), std::move(config));
}

}  // namespace parley

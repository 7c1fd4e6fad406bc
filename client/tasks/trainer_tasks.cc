// The handlers that train and evaluate through a Trainer.
#include <algorithm>
#include <cmath>
#include <cstring>
#include <optional>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "client/sdk/loop_trainer.h"
#include "client/tasks/loop_model.h"
#include "client/tasks/personal_state.h"
#include "client/tasks/task_handler.h"
#include "common/base/status_macros.h"
#include "common/kernels/kernels.h"
#include "common/wire/encoding.h"
#include "common/wire/failure.h"
#include "common/wire/protocol.h"

namespace parley {
namespace {

constexpr char kNotFiniteParameters[] =
    "the parameters contain NaN or infinity; a smaller step size may help";

// Turns trained parameters into the update, in place at the front: changes of
// MEAN tensors, values of COPY tensors. LOCAL ones go to `local`. Returns the
// elements of the update; none where a trained number is not finite.
template <typename T>
std::optional<int64_t> MakeUpdate(const ParameterSpec& spec,
                                  absl::Span<const T> base,
                                  absl::Span<T> trained, absl::Span<T> local) {
  int64_t to = 0, to_local = 0;  // `to` never overtakes what is read
  for (size_t i = 0; i < spec.tensors().size(); ++i) {
    const TensorSpec& tensor = spec.tensors()[i];
    const T* const from = trained.data() + spec.offset(i);
    const int64_t n = tensor.elements();
    const bool mean = tensor.merge == MergeRule::kMean;
    if (!mean && !KernelsFor<T>().all_finite(n, from)) return std::nullopt;
    if (tensor.merge == MergeRule::kLocal) {
      std::copy_n(from, n, local.data() + to_local);
      to_local += n;
      continue;
    }
    T* const out = trained.data() + to;
    if (out != from) std::memmove(out, from, n * sizeof(T));
    if (mean && !KernelsFor<T>().subtract(n, base.data() + to, out)) {
      return std::nullopt;
    }
    to += n;
  }
  return to;
}

std::optional<int64_t> MakeUpdate(const ParameterSpec& spec,
                                  const ParameterVector& base,
                                  ParameterVector& trained,
                                  ParameterVector& local) {
  return spec.dtype() == DType::kFloat32
             ? MakeUpdate(spec, base.As<float>(), trained.As<float>(),
                          local.As<float>())
             : MakeUpdate(spec, base.As<double>(), trained.As<double>(),
                          local.As<double>());
}

absl::StatusOr<v1::UpdateReady> ToMessage(const TrainResult& result) {
  v1::UpdateReady message;
  if (!std::isfinite(result.examples) || result.examples <= 0) {
    return absl::InternalError(
        absl::StrCat("the trainer reported ", result.examples,
                     " examples; expected a finite number above 0"));
  }
  message.set_weight(result.examples);
  message.set_local_steps(result.local_steps);
  for (const auto& [name, value] : result.metrics) {
    if (!std::isfinite(value)) {
      const bool diverged = absl::EndsWith(name, "loss");
      return WithCause(
          absl::InternalError(absl::StrCat(
              "the trainer's metric ", name, " is ", value,
              "; metrics must be finite",
              diverged ? ", so training has probably diverged" : "")),
          diverged ? v1::Cause::DIVERGED : v1::Cause::OTHER);
    }
    (*message.mutable_scalars())[name] = value;
  }
  message.mutable_blobs()->insert(result.blobs.begin(), result.blobs.end());
  return message;
}

}  // namespace

ParameterVector AssembleParameters(const ParameterSpec& spec,
                                   const ParameterVector& travelled,
                                   const ParameterVector& local,
                                   SpareVectors& spares) {
  ParameterVector all = spares.Take(spec.dtype(), spec.elements());
  const StreamCopy copy = CopyToFill(all.bytes());
  const size_t size = SizeOf(spec.dtype());
  const char* next_travelled = travelled.data();
  const char* next_local = local.data();
  char* out = all.data();
  for (const TensorSpec& tensor : spec.tensors()) {
    const bool is_local = tensor.merge == MergeRule::kLocal;
    const size_t bytes = tensor.elements() * size;
    if (bytes == 0) continue;
    const char*& from = is_local ? next_local : next_travelled;
    copy(bytes, from, out);
    from += bytes;
    out += bytes;
  }
  return all;
}

absl::StatusOr<TaskOutput> HandleTraining(TaskInput& input) {
  PARLEY_RETURN_IF_ERROR(CheckEncoding(input.task.update_encoding()));
  Workbench& bench = input.bench;
  const ParameterVector& base = input.payloads[0];
  if (bench.personal.ditto_pull) PARLEY_RETURN_IF_ERROR(TrainDitto(input));
  PARLEY_ASSIGN_OR_RETURN(ParameterVector trained, WithLocalTensors(input));
  PARLEY_ASSIGN_OR_RETURN(
      const TrainResult result,
      TrainWithOptimizerState(input, input.for_trainer, "optimizer", trained));
  if (*input.for_trainer.cancelled) {
    return absl::CancelledError("the task was cancelled");
  }
  TaskOutput output;
  output.step_size = result.step_size;
  PARLEY_ASSIGN_OR_RETURN(output.answer, ToMessage(result));
  if (trained.dtype() != bench.spec.dtype() ||
      trained.elements() != bench.spec.elements()) {
    return absl::InternalError("the trainer changed the parameters' shape");
  }
  ParameterVector local(bench.spec.dtype(), bench.local.latest().elements());
  if (local.elements() > 0) SavePersonalModel(input, trained);
  if (!MakeUpdate(bench.spec, base, trained, local)) {
    return DivergedError(kNotFiniteParameters);
  }
  if (local.elements() > 0) {
    PARLEY_RETURN_IF_ERROR(KeepLocalTensors(input, std::move(local)));
  }
  output.payloads.push_back({kModelPayload, std::move(trained)});
  return output;
}

absl::StatusOr<TaskOutput> HandleLoop(TaskInput& input) {
  PARLEY_RETURN_IF_ERROR(CheckEncoding(input.task.update_encoding()));
  const LoopModel& loop = *input.bench.loop;
  const auto& [begin, end, spec, name] =
      ForRound(loop.fragments(), input.task.task().round());
  PARLEY_ASSIGN_OR_RETURN(const TrainResult result,
                          input.bench.trainer->AsLoop()->TrainFragment(
                              input.for_trainer, {*loop.model(), loop.hash(),
                                                  begin, end, *loop.update()}));
  TaskOutput output;
  PARLEY_ASSIGN_OR_RETURN(output.answer, ToMessage(result));
  auto update = ParameterVector::Slice(loop.update(), 0, end - begin);
  ParameterVector no_local;
  if (!MakeUpdate(spec, ParameterVector::Slice(loop.model(), begin, end),
                  update, no_local)) {
    return DivergedError(kNotFiniteParameters);
  }
  output.payloads.push_back({kModelPayload, std::move(update)});
  return output;
}

absl::StatusOr<TaskOutput> HandleEvaluation(TaskInput& input) {
  const Workbench& bench = input.bench;
  ParameterVector& model = input.payloads[0];
  if (model.elements() != bench.spec.elements()) {
    PARLEY_ASSIGN_OR_RETURN(ParameterVector whole, WithLocalTensors(input));
    input.spares.Keep(std::exchange(model, std::move(whole)));
    // Layers that were lost must not replace those that the file still has.
    if (!input.state_lost) SavePersonalModel(input, model);
  }
  PARLEY_ASSIGN_OR_RETURN(TrainResult result,
                          bench.trainer->Evaluate(input.for_trainer, model));
  if (result.examples == 0) {
    return absl::UnimplementedError("there are no rows to evaluate on");
  }
  if (bench.personal.ditto_pull) {
    PARLEY_RETURN_IF_ERROR(EvaluateDitto(input, result));
  }
  PARLEY_ASSIGN_OR_RETURN(v1::UpdateReady answer, ToMessage(result));
  return TaskOutput{std::move(answer)};
}

}  // namespace parley

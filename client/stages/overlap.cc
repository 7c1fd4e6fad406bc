#include "client/stages/overlap.h"

#include <algorithm>
#include <utility>

#include "client/stages/stage_table.h"
#include "client/tasks/failure_marks.h"
#include "common/base/status_macros.h"
#include "common/config/round_values.h"
#include "common/features/personal.h"
#include "common/wire/spec.h"

namespace parley {
namespace {

constexpr char kAheadState[] = "ahead";
constexpr double kOwnUpdateShare = 0.5;

}  // namespace

std::optional<double> AheadJob::FractionOf(const v1::Task& task) const {
  const double done = fraction.load(std::memory_order_relaxed);
  if (task.task().round() != answered.task().round() + 1 || !(done >= 0)) {
    return std::nullopt;
  }
  return std::min(done, 1.0);
}

Overlap::Overlap(const v1::RunConfig& config, const ParameterSpec& spec)
    : shared_(TravellingSpec(spec)),
      buffers_(SharedBuffersOf(config, spec)),
      round_values_(config.round_values().begin(),
                    config.round_values().end()) {}

template <typename T>
void Overlap::Advance(const ParameterVector& model, ParameterVector& update,
                      ParameterVector& start) const {
  const T* const x = model.As<T>().data();
  T* const u = update.As<T>().data();
  T* const s = start.As<T>().data();
  auto buffer = buffers_.begin();
  for (size_t t = 0; t < shared_.tensors().size(); ++t) {
    const int64_t begin = shared_.offset(t);
    const int64_t end = begin + shared_.tensors()[t].elements();
    while (buffer != buffers_.end() && buffer->end <= begin) ++buffer;
    if (shared_.tensors()[t].merge == MergeRule::kCopy) {
      std::copy(u + begin, u + end, s + begin);
    } else if (buffer != buffers_.end() && buffer->begin <= begin) {
      // The coordinator then averages the values of running statistics. Their
      // changes from an older start could make a variance negative.
      for (int64_t i = begin; i < end; ++i) {
        s[i] += u[i];
        u[i] = s[i] - x[i];
      }
    } else {
      for (int64_t i = begin; i < end; ++i) {
        s[i] = x[i] + static_cast<T>(kOwnUpdateShare) * u[i];
      }
    }
  }
}

absl::StatusOr<TaskOutput> Overlap::TrainFrom(ParameterVector& start,
                                              TaskInput& input,
                                              Earlier earlier) {
  std::optional<Prepared> prepared = std::exchange(prepared_, std::nullopt);
  const int64_t round = input.task.task().round();
  if (prepared &&
      prepared->work == Work{round, start.Hash(), input.for_trainer.values}) {
    if (prepared->local.elements() > 0) {
      PARLEY_RETURN_IF_ERROR(input.bench.local.Keep(
          round, std::move(prepared->local),
          [&input] { return WaitForDiskSpace(input.for_trainer); }));
    }
    if (prepared->personal_model.elements() > 0) {
      input.bench.personal.save(prepared->personal_model, round);
    }
    input.state_lost |= prepared->state_lost;
    return std::move(prepared->output);
  }
  prepared.reset();
  std::swap(input.payloads[0], start);
  absl::StatusOr<TaskOutput> output = earlier();
  std::swap(input.payloads[0], start);
  return output;
}

absl::StatusOr<TaskOutput> Overlap::Run(TaskInput& input, Earlier earlier) {
  if (input.task.kind() != v1::TRAIN) return earlier();
  if (input.handler.result != TaskHandler::Result::kUpdate) {
    return InvalidRequest(
        "the coordinator requests training that wire.overlap does not support");
  }
  const ParameterVector& model = input.payloads[0];
  ParameterVector start = model.Clone();
  const int64_t last = input.task.state_round();
  if (last > 0 && last == input.task.task().round() - 1) {
    PARLEY_ASSIGN_OR_RETURN(const bool found,
                            input.ReadState(kAheadState, start));
    if (!found) start = model.Clone();
  } else {
    prepared_.reset();
  }
  PARLEY_ASSIGN_OR_RETURN(TaskOutput output, TrainFrom(start, input, earlier));
  if (model.dtype() == DType::kFloat32) {
    Advance<float>(model, output.payloads[0].values, start);
  } else {
    Advance<double>(model, output.payloads[0].values, start);
  }
  PARLEY_RETURN_IF_ERROR(input.WriteState(kAheadState, std::move(start)));
  return output;
}

void Overlap::TrainAhead(AheadJob& job, Workbench& bench) {
  prepared_.reset();
  const absl::StatusOr<TaskHandler> handler = FindTaskHandler(job.answered);
  if (job.cancelled || !handler.ok()) return;
  v1::Task task = job.answered;
  const int64_t round = task.task().round() + 1;
  task.mutable_task()->set_round(round);
  task.set_state_round(round - 1);
  TrainTask for_trainer = {.round = round,
                           .client = task.task().client(),
                           .values = {},
                           .cancelled = &job.cancelled,
                           .fraction = &job.fraction};
  for (const v1::RoundValue& value : round_values_) {
    for_trainer.values[value.name()] = ValueInRound(value, round);
  }
  const std::shared_ptr<SpareVectors> spares = SpareVectors::Shared();
  std::vector<ParameterVector> start;
  start.push_back(spares->Take(shared_.dtype(), shared_.elements()));
  if (!bench.state.Read(kAheadState, round - 1, start[0]).ok()) return;
  Prepared prepared;
  prepared.work = {round, start[0].Hash(), for_trainer.values};

  // What is not versioned advances only when the round's task arrives. Until
  // then, an evaluation or a repeated round needs it as it is.
  LocalTensors local = std::exchange(bench.local, LocalTensors());
  bench.local.StartFrom(local.latest().Clone());
  auto save = bench.personal.save;
  if (save) {
    bench.personal.save = [&prepared](const ParameterVector& model, int64_t) {
      prepared.personal_model = model.Clone();
    };
  }
  TaskInput input{task, start, std::move(for_trainer), bench, *spares};
  absl::StatusOr<TaskOutput> output = handler->run(input);
  job.fraction = -1;
  if (bench.local.round() == round) {
    prepared.local = bench.local.latest().Clone();
  }
  bench.local = std::move(local);
  bench.personal.save = std::move(save);
  if (output.ok()) {
    prepared.output = *std::move(output);
    prepared.state_lost = input.state_lost;
    prepared_ = std::move(prepared);
  }
  spares->Keep(std::move(start[0]));
}

std::shared_ptr<TaskStage> MakeOverlapStage(const StageSetup& setup) {
  // A valid run never has both. Training ahead would bypass the noise stage,
  // which must control every call of the trainer.
  if (!setup.config.wire().overlap() || setup.privacy.dp) return nullptr;
  setup.bench.overlap =
      std::make_shared<Overlap>(setup.config, setup.bench.spec);
  return setup.bench.overlap;
}

}  // namespace parley

// The client's side of SCAFFOLD (Karimireddy et al. 2020, algorithm 1, option
// II). With the server's control variate c and its own c_i, the client takes K
// steps y -= η(g(y) - c_i + c) from the model x, and then sets
// c_i += (x - y)/(Kη) - c. It sends the changes of y and of c_i.
#include <utility>

#include "client/tasks/combine.h"
#include "client/tasks/task_handler.h"
#include "common/base/status_macros.h"
#include "common/privacy/tally.h"
#include "common/wire/protocol.h"

namespace parley {
namespace {

// In a secure sum, the coordinator cannot follow the client's weight. So the
// client sends it the first time, and reports a change as a lost state.
absl::Status TrackWeight(TaskInput& input, v1::UpdateReady& answer) {
  constexpr char kWeightState[] = "weight";
  VersionedState& state = input.bench.state;
  const int64_t from = input.task.state_round();
  ParameterVector weight(DType::kFloat64, 1);
  if (from != 0 && (!state.Read(kWeightState, from, weight).ok() ||
                    weight.As<double>()[0] != answer.weight())) {
    answer.set_state_lost(true);
  }
  ExactSum new_weight;
  new_weight.Add(from == 0 ? answer.weight() : 0);
  Tally tally;
  tally.SetReals(kNewWeightEntry, {new_weight});
  *answer.mutable_tally() = tally.ToProto();
  weight.As<double>()[0] = answer.weight();
  return input.WriteState(kWeightState, std::move(weight));
}

}  // namespace

absl::StatusOr<TaskOutput> HandleScaffold(TaskInput& input) {
  Workbench& bench = input.bench;
  const ParameterVector& server = input.payloads[1];
  ParameterVector own(server.dtype(), server.elements());
  PARLEY_ASSIGN_OR_RETURN(const bool found,
                          input.ReadState(kControlPayload, own));
  if (!found && input.task.state_round() != 0) {
    own = server.Clone();  // The steps of this round are not corrected.
  }

  ParameterVector change(server.dtype(), server.elements());
  Combine(1, server, -1, own, change);
  const ParameterVector correction = AssembleParameters(
      bench.spec, change,
      ParameterVector(own.dtype(), bench.local.latest().elements()),
      input.spares);
  input.for_trainer.gradient_correction = &correction;
  PARLEY_ASSIGN_OR_RETURN(TaskOutput output, HandleTraining(input));
  const double distance =
      static_cast<double>(output.answer.local_steps()) * output.step_size;
  if (!(distance > 0)) {
    return absl::FailedPreconditionError(
        "aggregation.scaffold needs a trainer that applies "
        "TrainTask::gradient_correction and reports its local_steps and "
        "step_size");
  }

  Combine(-1 / distance, output.payloads[0].values, -1, server, change);
  Combine(1, own, 1, change, own);
  PARLEY_RETURN_IF_ERROR(input.WriteState(kControlPayload, std::move(own)));
  output.payloads.push_back({kControlPayload, std::move(change)});
  if (input.masked) {
    PARLEY_RETURN_IF_ERROR(TrackWeight(input, output.answer));
  }
  return output;
}

}  // namespace parley

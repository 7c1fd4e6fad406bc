// A site's steps end at y, and the next round starts from the mean x of all
// sites. The site sums the differences, h = kMemory·h + kGain·(x − y), and adds
// h to its next steps. The sites' h have the mean 0, so they do not move the
// shared model. But they keep each site near it, where the mean of the sites'
// gradients is that of the pooled rows. This is the correction of VRL-SGD
// (Liang et al. 2019), damped, and applied to the parameters so that it suits
// Adam too.
#include "client/tasks/drift_correction.h"

#include <algorithm>
#include <set>
#include <utility>

#include "absl/time/clock.h"
#include "client/sdk/forwarding_trainer.h"
#include "client/state/versioned_state.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"

namespace parley {
namespace {

// A higher gain helps more with small step sizes, but makes a convolutional
// network oscillate with large ones. These values remove up to three quarters
// of the drift. The mean that a lost state or a missed round leaves in h fades
// too.
constexpr double kGain = 0.15;
constexpr double kMemory = 0.95;
// The sites' steps are equal only from this round on.
constexpr int64_t kFirstRound = 2;
// The state is kMemory·h − kGain·y, so that one vector is enough. A last
// element holds the round's step size.
constexpr char kStateName[] = "shift";

// Sets x = a·x + b·y.
void Blend(double a, ParameterVector& x, double b, const ParameterVector& y) {
  const auto blend = [&]<typename T>(absl::Span<T> values) {
    const absl::Span<const T> others = y.As<T>();
    for (size_t i = 0; i < values.size(); ++i) {
      // Rounding each term makes h exactly 0 where nothing has moved.
      const auto term = static_cast<T>(b * others[i]);
      values[i] = static_cast<T>(a * values[i] + term);
    }
  };
  x.dtype() == DType::kFloat32 ? blend(x.As<float>()) : blend(x.As<double>());
}

double LastOf(const ParameterVector& x) {
  return x.dtype() == DType::kFloat32 ? x.As<float>().back()
                                      : x.As<double>().back();
}

void SetLast(double value, ParameterVector& x) {
  if (x.dtype() == DType::kFloat32) {
    x.As<float>().back() = static_cast<float>(value);
  } else {
    x.As<double>().back() = value;
  }
}

class DriftCorrection final : public ForwardingTrainer {
 public:
  DriftCorrection(std::unique_ptr<Trainer> inner, bool gossips)
      : ForwardingTrainer(std::move(inner)), gossips_(gossips) {}

  absl::Status Begin(const TrainerStart& start) override {
    if (!start.state_folder.empty()) {
      state_ = VersionedState(start.state_folder + "/drift");
    }
    return ForwardingTrainer::Begin(start);
  }

  absl::StatusOr<TrainResult> Train(const TrainTask& task,
                                    ParameterVector& parameters) override {
    if (is_ignored_ || task.round < kFirstRound) {
      return ForwardingTrainer::Train(task, parameters);
    }
    DropOldStates(task);
    const int64_t size = parameters.elements();
    const auto state =
        std::make_shared<ParameterVector>(parameters.dtype(), size + 1);
    ParameterVector shift = ParameterVector::Slice(state, 0, size);
    const absl::StatusOr<bool> found = ReadState(task, *state);
    const absl::Status& read = found.status();
    if (!read.ok() && !absl::IsNotFound(read) && !absl::IsDataLoss(read)) {
      return read;
    }
    if (found.value_or(false)) Blend(1, shift, kGain, parameters);
    TrainTask shifted = task;
    shifted.shift = &shift;
    shifted.shift_step_size = LastOf(*state);
    PARLEY_ASSIGN_OR_RETURN(TrainResult result,
                            ForwardingTrainer::Train(shifted, parameters));
    is_ignored_ = !result.took_shift;
    if (is_ignored_ || parameters.bytes() != shift.bytes()) return result;
    if (!read.ok()) {
      LogWarning("this client's correction of its drift starts anew: ",
                 read.message());
    }
    Blend(kMemory * shifted.ShareOfShift(result.step_size), shift, -kGain,
          parameters);
    SetLast(result.step_size, *state);
    const auto wait_for_disk_space = [&task] {
      absl::SleepFor(absl::Seconds(1));
      return task.cancelled == nullptr || !*task.cancelled;
    };
    PARLEY_RETURN_IF_ERROR(state_.Write(
        kStateName, task.round, std::move(*state), wait_for_disk_space));
    return result;
  }

 private:
  void DropOldStates(const TrainTask& task) {
    std::set<int64_t> keep = {task.round - 1, task.round};
    keep.insert(task.keep_state_rounds.begin(), task.keep_state_rounds.end());
    state_.KeepOnly(keep);
  }

  // `state` stays 0 unless the site's last steps are a part of the task's
  // model.
  absl::StatusOr<bool> ReadState(const TrainTask& task,
                                 ParameterVector& state) const {
    const bool has_counted =
        gossips_ ? !task.was_left_out : task.state_round == task.round - 1;
    if (task.round == kFirstRound || !has_counted) return false;
    ParameterVector stored(state.dtype(), state.elements());
    PARLEY_RETURN_IF_ERROR(state_.Read(kStateName, task.round - 1, stored));
    std::copy_n(stored.data(), stored.bytes(), state.data());
    return true;
  }

  const bool gossips_;
  VersionedState state_;
  bool is_ignored_ = false;  // The trainer cannot apply a shift.
};

}  // namespace

std::unique_ptr<Trainer> WithDriftCorrection(std::unique_ptr<Trainer> trainer,
                                             const v1::RunConfig& config) {
  if (!config.correct_drift()) return trainer;
  return std::make_unique<DriftCorrection>(std::move(trainer),
                                           config.has_gossip());
}

}  // namespace parley

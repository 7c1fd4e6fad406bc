// A site adds a shift h to its steps, which then end at y + h, and reports y.
// The next round starts from the mean x of all sites' y, and the site sets h =
// memory·h + gain·(x − y − h). This keeps each site near the shared model,
// where the mean of the sites' gradients is that of the pooled rows. It is the
// correction of VRL-SGD (Liang et al. 2019), damped, and applied to the
// parameters so that it suits Adam too. Because y lacks h, the mean of the
// sites' h returns to 0 within a few rounds if one of them has lost its own or
// missed a round.
//
// A regression's gradient has no bound, so the steps of a site that is held
// where its errors are large can become unstable. Its loss then rises above
// that of the shared model, and the site halves h instead.
#include "client/tasks/drift_correction.h"

#include <algorithm>
#include <cmath>
#include <optional>
#include <set>
#include <utility>

#include "absl/strings/match.h"
#include "client/sdk/forwarding_trainer.h"
#include "client/state/versioned_state.h"
#include "client/tasks/combine.h"
#include "client/tasks/task_handler.h"
#include "common/base/log.h"
#include "common/base/map_lookup.h"
#include "common/base/status_macros.h"
#include "common/model/moments.h"
#include "common/model/shared_loss.h"

namespace parley {
namespace {

// The correction removes up to gain / (gain + 1 − memory) of the drift.
struct Strength {
  double gain;
  double memory;
};

// A linear model stays stable with the whole correction. A network with
// momentum or Adam then oscillates, and a convolutional, recurrent or deep one
// does so sooner.
Strength StrengthFor(const ParameterSpec& spec) {
  constexpr Strength kWhole = {0.5, 1}, kStrong = {0.35, 0.99},
                     kGentle = {0.15, 0.95};
  constexpr int kMostMatrices = 3;
  int matrices = 0;
  for (const TensorSpec& tensor : spec.tensors()) {
    const bool is_recurrent = absl::StrContains(tensor.name, "weight_hh");
    if (tensor.shape.size() > 2 || is_recurrent) return kGentle;
    if (tensor.shape.size() == 2 && !IsMoment(tensor.name)) ++matrices;
  }
  if (matrices <= 1) return kWhole;
  return matrices <= kMostMatrices ? kStrong : kGentle;
}

// The sites' steps are equal only from this round on.
constexpr int64_t kFirstRound = 2;
constexpr char kStateName[] = "shift";

// The next h is gain·(state + x), so that one vector is enough. These numbers
// follow that vector.
struct Trailer {
  static constexpr int64_t kElements = 3;

  static Trailer Of(const ParameterVector& state) {
    const auto read = [](auto values) {
      const auto own = values.last(kElements);
      return Trailer{own[0], own[1], own[2] != 0};
    };
    return state.dtype() == DType::kFloat32 ? read(state.As<float>())
                                            : read(state.As<double>());
  }

  void WriteTo(ParameterVector& state) const {
    const double own[kElements] = {step_size, shared_loss, is_halved ? 1. : 0.};
    if (state.dtype() == DType::kFloat32) {
      std::ranges::copy(own, state.As<float>().end() - kElements);
    } else {
      std::ranges::copy(own, state.As<double>().end() - kElements);
    }
  }

  double step_size = 0;
  double shared_loss = 0;  // A moving mean of kFirstLoss.
  bool is_halved = false;  // The next h is gain·state.
};

// Returns the trailer after a round with this result.
Trailer After(const TrainResult& result, std::optional<Trailer> before) {
  Trailer after = {.step_size = result.step_size};
  const std::optional<double> loss = FindValue(result.metrics, "loss");
  const std::optional<double> first = FindValue(result.metrics, kFirstLoss);
  if (result.classifies || !loss || !first) return after;
  // The loss of a single batch is too noisy.
  after.shared_loss =
      before ? std::lerp(before->shared_loss, *first, 0.3) : *first;
  const double level = std::max(after.shared_loss, *first);
  after.is_halved = *loss > level + std::abs(level) / 2;
  return after;
}

class DriftCorrection final : public ForwardingTrainer {
 public:
  DriftCorrection(std::unique_ptr<Trainer> inner, bool gossips)
      : ForwardingTrainer(std::move(inner)), gossips_(gossips) {}

  absl::Status Begin(const TrainerStart& start) override {
    strength_ = StrengthFor(start.spec);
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
    const auto state = std::make_shared<ParameterVector>(
        parameters.dtype(), parameters.elements() + Trailer::kElements);
    absl::StatusOr<bool> found = ReadState(task, *state);
    if (absl::IsNotFound(found.status()) || absl::IsDataLoss(found.status())) {
      PARLEY_RETURN_IF_ERROR(Rebuild(task, parameters, state));
      if (!is_ignored_) {
        LogWarning(
            "this client has computed the correction of its drift again: ",
            found.status().message());
      }
      found = !is_ignored_;
    }
    PARLEY_RETURN_IF_ERROR(found.status());
    PARLEY_ASSIGN_OR_RETURN(TrainResult result,
                            TrainShifted(task, parameters, state, *found));
    if (is_ignored_) return result;
    PARLEY_RETURN_IF_ERROR(
        state_.Write(kStateName, task.round, std::move(*state),
                     [&task] { return WaitForDiskSpace(task); }));
    return result;
  }

 private:
  // Replaces `state`, which is 0 unless `has_state`, with that after this
  // round.
  absl::StatusOr<TrainResult> TrainShifted(
      TrainTask task, ParameterVector& parameters,
      const std::shared_ptr<ParameterVector>& state, bool has_state) {
    const auto [gain, memory] = strength_;
    ParameterVector shift =
        ParameterVector::Slice(state, 0, parameters.elements());
    const Trailer before = Trailer::Of(*state);
    if (has_state) {
      Combine(gain, shift, before.is_halved ? 0 : gain, parameters, shift);
    }
    task.shift = &shift;
    task.shift_step_size = before.step_size;
    PARLEY_ASSIGN_OR_RETURN(TrainResult result,
                            ForwardingTrainer::Train(task, parameters));
    is_ignored_ = !result.took_shift || parameters.bytes() != shift.bytes();
    if (is_ignored_) return result;
    const Trailer after =
        After(result, has_state ? std::optional(before) : std::nullopt);
    const double taken = task.ShareOfShift(result.step_size);
    if (after.is_halved) {
      Combine(taken / 2 / gain, shift, 0, parameters, shift);
    } else {
      Combine((memory - gain) * taken / gain, shift, -1, parameters, shift);
    }
    after.WriteTo(*state);
    return result;
  }

  // Without its shift, this site's update would not balance the others', and
  // the model would jump. Repeating the round from `start` gives about the same
  // shift.
  absl::Status Rebuild(TrainTask task, const ParameterVector& start,
                       const std::shared_ptr<ParameterVector>& state) {
    constexpr int64_t kMostRepeats = 30;
    task.optimizer_state = nullptr;  // Only the real round may advance it.
    const int64_t repeats = std::min(task.round - kFirstRound, kMostRepeats);
    for (int64_t i = 0; i < repeats && !is_ignored_; ++i) {
      ParameterVector parameters = start.Clone();
      PARLEY_RETURN_IF_ERROR(
          TrainShifted(task, parameters, state, /*has_state=*/i > 0).status());
    }
    return absl::OkStatus();
  }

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
  Strength strength_ = {};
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

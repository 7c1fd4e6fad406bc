// Such a site's updates have the usual size, and its classes may have the usual
// shares. But the shared model, which follows the majority, ranks its rows in
// reverse. The site sees that itself, so it also works under a secure sum.
#include "client/tasks/exchanged_classes.h"

#include <bit>
#include <cmath>
#include <utility>

#include "absl/strings/str_cat.h"
#include "client/sdk/forwarding_trainer.h"
#include "client/tasks/failure_marks.h"
#include "common/base/map_lookup.h"
#include "common/features/outliers.h"
#include "common/model/shared_loss.h"
#include "common/wire/failure.h"

namespace parley {
namespace {

constexpr int kMostSites = 16;  // Among more, one does little harm.
constexpr double kReversed = -0.15;
// The model has learned from the site's rows too, so chance favours agreement.
constexpr double kStandardErrors = 2.8;
// A model that was drawn at random may rank the rows in reverse by chance.
// So training must also have lowered kClassGap by this much.
constexpr double kLeastDecline = 0.03;

class CheckOfClasses final : public ForwardingTrainer {
 public:
  CheckOfClasses(std::unique_ptr<Trainer> inner, const v1::RunConfig& config)
      : ForwardingTrainer(std::move(inner)),
        last_round_(config.stop().rounds()),
        gossips_(config.has_gossip()) {}

  absl::StatusOr<TrainResult> Train(const TrainTask& task,
                                    ParameterVector& parameters) override {
    if (is_binary_ && refusal_.ok() && IsChecked(task.round)) {
      refusal_ = Check(task, parameters);
    }
    if (!refusal_.ok()) return refusal_;
    return ForwardingTrainer::Train(task, parameters);
  }

 private:
  // A check costs a forward pass, so it is made in rounds 1, 2, 4, 16, 64 and
  // so on. It is most sensitive before the model has found a compromise.
  bool IsChecked(int64_t round) const {
    const auto bits = static_cast<uint64_t>(round);
    return round == 2 || round == last_round_ ||
           (std::has_single_bit(bits) && std::countr_zero(bits) % 2 == 0);
  }

  absl::Status Check(TrainTask task, const ParameterVector& parameters) {
    task.values[kFinalLoss] = task.values[kClassCorrelation] = 1;
    task.fraction = nullptr;
    const absl::StatusOr<TrainResult> result =
        ForwardingTrainer::Evaluate(task, parameters);
    // The training that follows reports a cancellation or a real error.
    if (absl::IsCancelled(result.status())) return absl::OkStatus();
    is_binary_ = result.ok() && result->metrics.contains(kClassCorrelation);
    if (!is_binary_) return absl::OkStatus();
    const double correlation = result->metrics.at(kClassCorrelation);
    const double gap = FindValue(result->metrics, kClassGap).value_or(0);
    if (task.round == 1) first_gap_ = gap;
    if (correlation > kReversed || gap > first_gap_ - kLeastDecline ||
        correlation * std::sqrt(result->examples) > -kStandardErrors) {
      return absl::OkStatus();
    }
    // This cause ends the run, and makes its model no result.
    return WithCause(
        Marked(absl::FailedPreconditionError(absl::StrCat(
                   "the shared model predicts the opposite of the classes at ",
                   task.client,
                   ", so the sites seem to have exchanged them; code the "
                   "outcome alike at all sites or, if it is right, set ",
                   gossips_ ? "gossip" : "aggregation",
                   ".leave_out_outliers: false")),
               kPublicMark),
        v1::Cause::DIVERGED);
  }

  const int64_t last_round_;
  const bool gossips_;
  bool is_binary_ = true;  // Until the trainer has shown otherwise.
  // After a restart, it is unknown. An untrained model hardly has a lower one.
  double first_gap_ = -0.12;
  absl::Status refusal_;
};

}  // namespace

std::unique_ptr<Trainer> WithCheckOfClasses(std::unique_ptr<Trainer> trainer,
                                            const v1::RunConfig& config) {
  const int sites = config.has_gossip() ? config.data().partition().parts()
                                        : config.cohort().min();
  // With wire.overlap, a site does not train from the shared model.
  if (!NeedsEverySite(config) || config.wire().overlap()) return trainer;
  // No exact figure may decide what the coordinator of a private run sees, and
  // personal models are meant for sites that contradict each other.
  if (!ComparesUnits(config) || sites < 2 || sites > kMostSites ||
      config.model().classes() > 2 || config.privacy().has_dp() ||
      config.has_personal() || config.has_faults()) {
    return trainer;
  }
  return std::make_unique<CheckOfClasses>(std::move(trainer), config);
}

}  // namespace parley

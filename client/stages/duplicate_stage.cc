// Helps to find sites that send identical updates. The coordinator compares
// fingerprints. In a secure sum it must not learn them, so each site checks
// whether the first round has moved the model exactly along its own update.
#include <algorithm>
#include <cmath>
#include <utility>
#include <vector>

#include "client/stages/stage_table.h"
#include "common/base/status_macros.h"
#include "common/wire/fingerprint.h"

namespace parley {
namespace {

class DuplicateStage final : public TaskStage {
 public:
  absl::StatusOr<TaskOutput> Run(TaskInput& input, Earlier earlier) override {
    const int64_t round = input.task.task().round();
    PARLEY_ASSIGN_OR_RETURN(TaskOutput output, earlier());
    if (input.task.kind() != v1::TRAIN || output.payloads.empty() ||
        input.payloads.empty())
      return output;
    const ParameterVector &model = input.payloads[0],
                          &update = output.payloads[0].values;
    if (!input.masked) {
      output.answer.set_fingerprint(FingerprintOf(round, update));
    } else if (round == 1) {
      Sample(model, update);
    } else if (round == 2 && HasFollowedUpdate(model)) {
      input.bench.warnings.push_back(IdenticalUpdates());
    }
    return output;
  }

 private:
  static constexpr int64_t kSamples = 64;
  struct Element {
    int64_t index;
    double before, update;
  };

  static double At(const ParameterVector& vector, int64_t i) {
    return vector.dtype() == DType::kFloat32
               ? reinterpret_cast<const float*>(vector.data())[i]
               : reinterpret_cast<const double*>(vector.data())[i];
  }

  // Keeps the largest change in each block of the update.
  void Sample(const ParameterVector& model, const ParameterVector& update) {
    sample_.clear();
    const int64_t size = std::min(model.elements(), update.elements());
    for (int64_t block = 0; block < kSamples; ++block) {
      Element largest = {0, 0, 0};
      for (int64_t i = size * block / kSamples;
           i < size * (block + 1) / kSamples; ++i) {
        if (std::abs(At(update, i)) > std::abs(largest.update))
          largest = {i, At(model, i), At(update, i)};
      }
      if (largest.update != 0) sample_.push_back(largest);
    }
  }

  // The server optimizer may have scaled the mean of the updates.
  bool HasFollowedUpdate(const ParameterVector& model) const {
    double product = 0, own = 0, moved = 0;
    for (const auto& [index, before, update] : sample_) {
      const double change = At(model, index) - before;
      product += change * update;
      own += update * update;
      moved += change * change;
    }
    if (sample_.size() < 4 || !(product > (1 - 1e-8) * std::sqrt(own * moved)))
      return false;
    // A few huge elements, such as running variances, can decide the angle.
    const auto follows = [&](const Element& element) {
      const double expected = element.update * product / own;
      return std::abs(At(model, element.index) - element.before - expected) <=
             0.01 * std::abs(expected);
    };
    return 2 * std::ranges::count_if(sample_, follows) > std::ssize(sample_);
  }

  std::vector<Element> sample_;
};

}  // namespace

// With privacy.dp, nothing may leave the site without noise.
std::shared_ptr<TaskStage> MakeDuplicateStage(const StageSetup& setup) {
  if (setup.config.privacy().has_dp()) return nullptr;
  return std::make_shared<DuplicateStage>();
}

}  // namespace parley

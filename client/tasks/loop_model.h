// A site's copy of the coordinator's model, in a federated run with `loop`.
#ifndef PARLEY_CLIENT_TASKS_LOOP_MODEL_H_
#define PARLEY_CLIENT_TASKS_LOOP_MODEL_H_

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "common/features/fragments.h"
#include "common/wire/codec.h"
#include "parley/v1/coordinator.pb.h"

namespace parley {

// Holds the model and one fragment's update, both in memory that the loop can
// map. Downloads write into the model itself, so none may run during a task's
// work. Thread-compatible.
class LoopModel {
 public:
  // Returns InvalidArgument if a loop cannot serve the run, or the system's
  // error if there is no shared memory.
  static absl::StatusOr<std::shared_ptr<LoopModel>> Create(
      const v1::RunConfig& config, const ParameterSpec& spec,
      std::string folder);

  // Returns the part of the model that a plain payload is to be written to, or
  // InvalidArgument.
  absl::StatusOr<ParameterVector> TargetOf(const v1::Payload& payload);
  // Completes a task's download, which is `chain` if it is coded. Fails as
  // HeldModel::Advance does.
  absl::Status Advance(const v1::Task& task, absl::string_view chain);

  const std::vector<Fragment>& fragments() const { return fragments_; }
  const std::shared_ptr<ParameterVector>& model() const { return model_; }
  uint64_t hash() const { return hash_; }  // As of the last Advance.
  const std::shared_ptr<ParameterVector>& update() const { return update_; }
  // Where earlier updates are kept; empty without --state.
  const std::string& folder() const { return folder_; }

 private:
  ParameterSpec spec_;
  std::string folder_;
  std::vector<Fragment> fragments_;
  std::vector<Codec> codecs_;
  std::shared_ptr<ParameterVector> model_, update_;
  std::optional<int64_t> version_;
  uint64_t hash_ = 0;
};

}  // namespace parley

#endif  // PARLEY_CLIENT_TASKS_LOOP_MODEL_H_

// Restricts the model's changes to what wire.compress can send.
#ifndef PARLEY_SERVER_AGGREGATORS_STEP_CODER_H_
#define PARLEY_SERVER_AGGREGATORS_STEP_CODER_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "common/model/parameters.h"
#include "common/wire/codec.h"
#include "server/aggregators/step_filter.h"

namespace parley {

// If aggregation would move the model x by d, the model moves by the decoded
// step Q(d + e) instead, and the residual e becomes d + e - Q(d + e). Clients
// that apply the coded steps therefore hold exactly the coordinator's model.
// It keeps one vector of the model's size, and another during a step.
class StepCoder final : public StepFilter {
 public:
  // It codes the fragment with this index. The residual is a ScratchVector.
  explicit StepCoder(Codec codec, size_t fragment = 0,
                     const std::string& scratch_folder = "");

  void BeforeStep(const ParameterVector& model) override;
  // Replaces the change since BeforeStep with the decoded step.
  absl::StatusOr<std::string> AfterStep(ParameterVector& model) override;

  // Checkpoints hold the residual.
  void Save(std::vector<CheckpointSection>& sections) const override;
  absl::Status Restore(const CheckpointReader& checkpoint) override;

 private:
  template <typename T>
  void SubtractPrevious(ParameterVector& model) const;

  const Codec codec_;
  const std::string section_;  // Of the residual in a checkpoint.
  ParameterVector previous_;
  ParameterVector residual_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_AGGREGATORS_STEP_CODER_H_

#include "client/tasks/loop_model.h"

#include <algorithm>
#include <utility>

#include "client/tasks/failure_marks.h"
#include "client/tasks/held_model.h"
#include "common/base/status_macros.h"
#include "common/features/compression.h"
#include "common/wire/coded_payload.h"
#include "common/wire/encoding.h"
#include "common/wire/protocol.h"
#include "common/wire/spec.h"

namespace parley {

absl::StatusOr<std::shared_ptr<LoopModel>> LoopModel::Create(
    const v1::RunConfig& config, const ParameterSpec& spec,
    std::string folder) {
  // A valid run has none of these, whose stages expect whole updates.
  if (TravellingSpec(spec) != spec || config.privacy().has_dp() ||
      config.wire().overlap()) {
    return InvalidRequest(
        "the run combines `loop` with LOCAL tensors, privacy.dp or "
        "wire.overlap");
  }
  auto loop = std::make_shared<LoopModel>();
  loop->spec_ = spec;
  loop->folder_ = std::move(folder);
  loop->fragments_ = FragmentsOf(config, spec);
  loop->codecs_ = DownloadCodecs(config, spec);
  loop->model_ =
      std::make_shared<ParameterVector>(spec.dtype(), spec.elements());
  PARLEY_RETURN_IF_ERROR(loop->model_->Share());
  loop->update_ = std::make_shared<ParameterVector>(
      spec.dtype(), LargestFragment(loop->fragments_));
  PARLEY_RETURN_IF_ERROR(loop->update_->Share());
  return loop;
}

absl::StatusOr<ParameterVector> LoopModel::TargetOf(
    const v1::Payload& payload) {
  const auto fragment =
      std::ranges::find(fragments_, payload.name(), &Fragment::payload);
  if (fragment != fragments_.end()) {
    // If this download breaks off, the next one has the fragment again.
    PARLEY_RETURN_IF_ERROR(CheckPayload(payload, fragment->spec));
    return ParameterVector::Slice(model_, fragment->begin, fragment->end);
  }
  PARLEY_RETURN_IF_ERROR(CheckPayload(payload, spec_));
  version_.reset();
  return ParameterVector::Slice(model_, 0, spec_.elements());
}

absl::Status LoopModel::Advance(const v1::Task& task, absl::string_view chain) {
  const v1::Payload& payload = task.payloads(0);
  // After an error, the model is useless.
  const std::optional<int64_t> held = std::exchange(version_, std::nullopt);
  const bool whole = !payload.coded() && payload.name() == kModelPayload;
  if (!whole && held < payload.base_version()) {
    return ModelMissing("this client does not hold the previous model");
  }
  PARLEY_ASSIGN_OR_RETURN(const std::vector<CodedStep> steps,
                          ParseChain(chain));
  for (const CodedStep& step : steps) {
    if (step.version <= held || codecs_.empty()) continue;
    const Fragment& fragment = ForRound(fragments_, step.version);
    auto part = ParameterVector::Slice(model_, fragment.begin, fragment.end);
    PARLEY_RETURN_IF_ERROR(
        ForRound(codecs_, step.version).Apply(step.coded, &part));
  }
  hash_ = model_->Hash();
  if (hash_ != task.model_hash() &&
      payload.encoding() == NativeEncoding(spec_.dtype())) {
    return ModelMissing("this client's model differs from the coordinator's");
  }
  version_ = task.model_version();
  return absl::OkStatus();
}

}  // namespace parley

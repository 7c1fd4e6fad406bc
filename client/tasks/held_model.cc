#include "client/tasks/held_model.h"

#include <algorithm>
#include <vector>

#include "absl/types/span.h"
#include "client/tasks/failure_marks.h"
#include "common/base/status_macros.h"
#include "common/wire/coded_payload.h"

namespace parley {

absl::Status ModelMissing(absl::string_view why) {
  return Marked(Marked(absl::FailedPreconditionError(why), kModelMissingMark),
                kPublicMark);
}

void HeldModel::Replace(const v1::Task& task, const ParameterVector& model) {
  model_ = model.Clone();
  version_ = task.model_version();
}

absl::StatusOr<ParameterVector> HeldModel::Advance(const v1::Task& task,
                                                   absl::string_view chain,
                                                   SpareVectors& spares) {
  if (version_ == kNoVersion && task.payloads(0).base_version() == 0 &&
      derive_start_ != nullptr) {
    absl::StatusOr<ParameterVector> start =
        std::exchange(derive_start_, nullptr)();
    if (!start.ok()) {
      return ModelMissing("this client cannot compute the initial model");
    }
    model_ = *std::move(start);
    version_ = 0;
  }
  // After an error, the held model is useless.
  const int64_t held = std::exchange(version_, kNoVersion);
  if (held == kNoVersion || held < task.payloads(0).base_version()) {
    return ModelMissing("this client does not hold the previous model");
  }
  PARLEY_ASSIGN_OR_RETURN(const std::vector<CodedStep> steps,
                          ParseChain(chain));
  for (const CodedStep& step : steps) {
    if (step.version <= held) continue;
    PARLEY_RETURN_IF_ERROR(codec_.Apply(step.coded, &model_));
  }
  if (model_.Hash() != task.model_hash()) {
    return ModelMissing("this client's model differs from the coordinator's");
  }
  version_ = task.model_version();
  ParameterVector copy = spares.Take(model_.dtype(), model_.elements());
  std::copy_n(model_.data(), model_.bytes(), copy.data());
  return copy;
}

}  // namespace parley

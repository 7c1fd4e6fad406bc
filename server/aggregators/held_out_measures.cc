#include "server/aggregators/held_out_measures.h"

#include "common/config/model_options.h"

namespace parley {

absl::Status HeldOutMeasures::Take(
    const v1::Model& model, absl::string_view bytes,
    google::protobuf::Map<std::string, double>* scalars) {
  if (bytes.empty()) return absl::OkStatus();
  const int64_t classes = model.has_custom() ? ClassesOfMeasures(bytes)
                                             : StatedFacts(model).classes;
  const auto read = ModelMeasures::FromBytes(bytes, classes, model.has_cox());
  if (!read.ok()) return model.has_custom() ? absl::OkStatus() : read.status();
  const ModelMeasures& measures = *read;
  if (!sum_.Fits(measures)) {
    return absl::InvalidArgumentError(
        "the client's model predicts another number of classes than those of "
        "the other clients");
  }
  for (const auto& [name, value] : measures.Numbers()) {
    // How far off they may be is told of the sum.
    if (name == "auc_error" || name == "average_precision_error") continue;
    scalars->insert({name, value});
  }
  sum_.Merge(measures);
  return absl::OkStatus();
}

}  // namespace parley

#include "server/aggregators/held_out_measures.h"

#include "common/base/status_macros.h"
#include "common/config/model_options.h"

namespace parley {

absl::Status HeldOutMeasures::Take(
    const v1::Model& model, absl::string_view bytes,
    google::protobuf::Map<std::string, double>* scalars) {
  if (bytes.empty() || model.has_custom()) return absl::OkStatus();
  PARLEY_ASSIGN_OR_RETURN(
      const ModelMeasures measures,
      ModelMeasures::FromBytes(bytes, StatedFacts(model).classes,
                               model.has_cox()));
  for (const auto& [name, value] : measures.Numbers()) {
    // How far off they may be is told of the sum.
    if (name == "auc_error" || name == "average_precision_error") continue;
    scalars->insert({name, value});
  }
  sum_.Merge(measures);
  return absl::OkStatus();
}

}  // namespace parley

#include "server/aggregators/variance_reflector.h"

#include <cmath>

#include "absl/strings/match.h"

namespace parley {

absl::StatusOr<std::string> VarianceReflector::AfterStep(
    ParameterVector& model) {
  for (size_t i = 0; i < spec_.tensors().size(); ++i) {
    const TensorSpec& tensor = spec_.tensors()[i];
    if (!absl::EndsWith(tensor.name, "running_var") &&
        !absl::EndsWith(tensor.name, "moving_variance")) {
      continue;
    }
    const auto reflect = [&](auto values) {
      for (auto& value : values.subspan(spec_.offset(i), tensor.elements())) {
        value = std::abs(value);
      }
    };
    spec_.dtype() == DType::kFloat32 ? reflect(model.As<float>())
                                     : reflect(model.As<double>());
  }
  return std::string();
}

}  // namespace parley

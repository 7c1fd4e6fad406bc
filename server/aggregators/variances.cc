#include "server/aggregators/variances.h"

#include <cmath>

#include "absl/strings/match.h"

namespace parley {

void ReflectVariances(const ParameterSpec& spec, ParameterVector& model) {
  for (size_t i = 0; i < spec.tensors().size(); ++i) {
    const TensorSpec& tensor = spec.tensors()[i];
    if (!absl::EndsWith(tensor.name, "running_var") &&
        !absl::EndsWith(tensor.name, "moving_variance")) {
      continue;
    }
    const auto reflect = [&](auto values) {
      for (auto& value : values.subspan(spec.offset(i), tensor.elements())) {
        value = std::abs(value);
      }
    };
    spec.dtype() == DType::kFloat32 ? reflect(model.As<float>())
                                    : reflect(model.As<double>());
  }
}

}  // namespace parley

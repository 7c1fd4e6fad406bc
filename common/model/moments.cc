#include "common/model/moments.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"

namespace parley {
namespace {

constexpr char kMomentsPrefix[] = "parley.moments/";

}  // namespace

bool IsMoment(absl::string_view tensor) {
  return absl::StartsWith(tensor, kMomentsPrefix);
}

absl::StatusOr<ParameterSpec> WithMoments(const ParameterSpec& spec,
                                          int64_t learned) {
  std::vector<TensorSpec> tensors = spec.tensors();
  for (const char* kind : {"/running_mean", "/root_running_var"}) {
    for (size_t i = 0; i < spec.tensors().size(); ++i) {
      if (spec.offset(i) >= learned) break;
      const TensorSpec& weight = spec.tensors()[i];
      tensors.push_back(
          {absl::StrCat(kMomentsPrefix, weight.name, kind), weight.shape});
    }
  }
  return ParameterSpec::Create(spec.dtype(), std::move(tensors));
}

ParameterSpec WithoutMoments(const ParameterSpec& spec) {
  std::vector<TensorSpec> tensors = spec.tensors();
  std::erase_if(tensors, [](const auto& one) { return IsMoment(one.name); });
  // A part of a valid spec is valid.
  return *ParameterSpec::Create(spec.dtype(), std::move(tensors));
}

ParameterVector WithoutMoments(const ParameterSpec& spec,
                               const ParameterVector& values) {
  ParameterVector weights(spec.dtype(), WithoutMoments(spec).elements());
  const size_t size = SizeOf(spec.dtype());
  char* next = weights.data();
  for (size_t i = 0; i < spec.tensors().size(); ++i) {
    const TensorSpec& tensor = spec.tensors()[i];
    if (IsMoment(tensor.name)) continue;
    next = std::copy_n(values.data() + spec.offset(i) * size,
                       tensor.elements() * size, next);
  }
  return weights;
}

}  // namespace parley

#include "common/features/personal.h"

#include <fnmatch.h>

#include <algorithm>
#include <set>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "common/base/log.h"
#include "common/base/printable.h"
#include "common/model/moments.h"
#include "common/wire/spec.h"

namespace parley {
namespace {

// Splits "block.norm.weight" into "block.norm." and "weight".
std::pair<std::string, std::string> LayerAndMember(const std::string& tensor) {
  const size_t member = tensor.rfind('.') + 1;  // 0 if there is no dot.
  return {tensor.substr(0, member), tensor.substr(member)};
}

std::string TensorNames(const ParameterSpec& spec) {
  constexpr size_t kListed = 40;
  std::string names;
  for (size_t i = 0; i < spec.tensors().size(); ++i) {
    if (i == kListed) return absl::StrCat(names, ", ...");
    absl::StrAppend(&names, i == 0 ? "" : ", ", spec.tensors()[i].name);
  }
  return names;
}

// A batch normalization layer is recognized by its running mean.
absl::Status MarkBatchNorm(std::vector<TensorSpec>& tensors) {
  std::set<std::string> layers;
  for (const TensorSpec& tensor : tensors) {
    const auto [layer, member] = LayerAndMember(tensor.name);
    if (member == "running_mean") layers.insert(layer);
  }
  if (layers.empty()) {
    return absl::InvalidArgumentError(
        "personal.batch_norm is true, but the model has no batch normalization "
        "layer with running statistics; name its layers in personal.tensors");
  }
  for (TensorSpec& tensor : tensors) {
    if (layers.contains(LayerAndMember(tensor.name).first)) {
      tensor.merge = MergeRule::kLocal;
    }
  }
  return absl::OkStatus();
}

ParameterVector PartOfParameters(const ParameterSpec& spec,
                                 const ParameterVector& all, bool local) {
  PARLEY_CHECK(all.dtype() == spec.dtype() &&
               all.elements() == spec.elements());
  const int64_t shared = TravellingSpec(spec).elements();
  ParameterVector part(spec.dtype(), local ? spec.elements() - shared : shared);
  const size_t size = SizeOf(spec.dtype());
  char* out = part.data();
  for (size_t i = 0; i < spec.tensors().size(); ++i) {
    const TensorSpec& tensor = spec.tensors()[i];
    if ((tensor.merge == MergeRule::kLocal) != local) continue;
    out = std::copy_n(all.data() + spec.offset(i) * size,
                      tensor.elements() * size, out);
  }
  return part;
}

}  // namespace

absl::StatusOr<ParameterSpec> MarkPersonalLayers(const v1::Personal& personal,
                                                 const ParameterSpec& model) {
  if (personal.tensors().empty() && !personal.batch_norm()) return model;
  std::vector<TensorSpec> tensors = model.tensors();
  for (const std::string& pattern : personal.tensors()) {
    bool matched = false;
    for (TensorSpec& tensor : tensors) {
      if (fnmatch(pattern.c_str(), tensor.name.c_str(), 0) != 0) continue;
      tensor.merge = MergeRule::kLocal;
      matched = true;
    }
    if (!matched) {
      return absl::InvalidArgumentError(
          absl::StrCat("personal.tensors has \"", Printable(pattern),
                       "\", which matches none of the model's tensors: ",
                       TensorNames(model)));
    }
  }
  if (personal.batch_norm()) {
    if (absl::Status marked = MarkBatchNorm(tensors); !marked.ok()) {
      return marked;
    }
  }
  if (std::ranges::none_of(tensors, [](const TensorSpec& tensor) {
        return tensor.merge == MergeRule::kMean;
      })) {
    return absl::InvalidArgumentError(
        absl::StrCat("personal leaves no tensor for the clients to share; the "
                     "model's tensors are ",
                     TensorNames(model)));
  }
  return ParameterSpec::Create(model.dtype(), std::move(tensors));
}

std::string PersonalModelPath(const std::string& run_folder,
                              const std::string& client) {
  return absl::StrCat(run_folder, "/", kPersonalFolder, "/", client,
                      ".safetensors");
}

ParameterSpec LocalSpec(const ParameterSpec& spec) {
  std::vector<TensorSpec> tensors = spec.tensors();
  std::erase_if(tensors, [](const TensorSpec& tensor) {
    return tensor.merge != MergeRule::kLocal;
  });
  return *ParameterSpec::Create(spec.dtype(), std::move(tensors));
}

ParameterVector LocalPart(const ParameterSpec& spec,
                          const ParameterVector& all) {
  return PartOfParameters(spec, all, /*local=*/true);
}

ParameterVector SharedPart(const ParameterSpec& spec,
                           const ParameterVector& all) {
  return PartOfParameters(spec, all, /*local=*/false);
}

std::vector<ElementRange> SharedBuffersOf(const v1::RunConfig& config,
                                          const ParameterSpec& spec) {
  const int64_t shared = TravellingSpec(spec).elements();
  if (config.model().has_custom()) return BuffersOf(config);
  if (!config.model().has_exported()) {
    if (!config.local().adam_w().share_moments()) return {};
    return {{WithoutMoments(spec).elements(), shared}};
  }
  int64_t learned = config.model().exported().learned();
  for (size_t i = 0; i < spec.tensors().size(); ++i) {
    const TensorSpec& tensor = spec.tensors()[i];
    if (tensor.merge == MergeRule::kLocal &&
        spec.offset(i) < config.model().exported().learned()) {
      learned -= tensor.elements();
    }
  }
  return {{learned, shared}};
}

}  // namespace parley

#include "common/setup/start.h"

#include "common/base/queue_models.h"
#include "common/base/random.h"
#include "common/base/status_macros.h"
#include "common/config/dp_target.h"
#include "common/config/model_options.h"
#include "common/features/personal.h"
#include "common/files/parameter_file.h"
#include "common/model/model.h"
#include "common/model/moments.h"
#include "common/setup/build.h"
#include "common/wire/spec.h"

namespace parley {
namespace {

template <typename T>
absl::StatusOr<std::unique_ptr<Model<T>>> ModelOf(const v1::RunConfig& config) {
  return MakeModelOf<T>(config, StatedFacts(config.model()));
}

template <typename T>
absl::Status Initialize(const v1::RunConfig& config, absl::string_view peer,
                        ParameterVector* start) {
  PARLEY_ASSIGN_OR_RETURN(const auto model, ModelOf<T>(config));
  const bool per_peer = config.start().random().per_peer();
  Rng rng(config.seed(), per_peer ? peer : "", 0, "init");
  model->Initialize(rng, start->As<T>().first(model->spec().elements()));
  if (!per_peer || !config.model().has_exported()) return absl::OkStatus();
  // An exported model has weights but no initializer. If a tensor's values were
  // drawn independently, a permutation of them is an equally likely draw.
  const ParameterSpec& spec = model->spec();
  for (size_t i = 0; i < spec.tensors().size(); ++i) {
    if (spec.offset(i) >= model->learned()) break;
    rng.Shuffle(
        start->As<T>().subspan(spec.offset(i), spec.tensors()[i].elements()));
  }
  return absl::OkStatus();
}

// `start` has all parameters of the model.
void StartInterceptAtMean(const v1::RunConfig& config, ParameterVector& start) {
  const v1::DpTarget& target = config.privacy().dp().target();
  if (!target.has_mean() || !HasIntercept(config.model())) return;
  if (start.dtype() == DType::kFloat32) {
    start.As<float>().back() = static_cast<float>(target.mean());
  } else {
    start.As<double>().back() = target.mean();
  }
}

// Returns all parameters of `spec`, as the seed draws them.
absl::StatusOr<ParameterVector> DrawStart(const v1::RunConfig& config,
                                          const ParameterSpec& spec,
                                          absl::string_view peer) {
  ParameterVector start(spec.dtype(), spec.elements());
  PARLEY_RETURN_IF_ERROR(spec.dtype() == DType::kFloat32
                             ? Initialize<float>(config, peer, &start)
                             : Initialize<double>(config, peer, &start));
  StartInterceptAtMean(config, start);
  return start;
}

}  // namespace

absl::StatusOr<ParameterSpec> RunSpecOf(const v1::RunConfig& config,
                                        const ParameterSpec& model,
                                        int64_t learned) {
  if (config.local().adam_w().share_moments())
    return WithMoments(model, learned);
  return MarkPersonalLayers(config.personal(), model);
}

absl::StatusOr<ParameterSpec> ModelSpecOf(const v1::RunConfig& config) {
  if (config.model().has_custom()) {
    return SpecFromProto(config.model().custom().spec());
  }
  if (DTypeOf(config) == DType::kFloat32) {
    PARLEY_ASSIGN_OR_RETURN(const auto model, ModelOf<float>(config));
    return RunSpecOf(config, model->spec(), model->learned());
  }
  PARLEY_ASSIGN_OR_RETURN(const auto model, ModelOf<double>(config));
  return RunSpecOf(config, model->spec(), model->learned());
}

absl::StatusOr<ParameterVector> StartOf(const v1::RunConfig& config,
                                        absl::string_view peer) {
  PARLEY_ASSIGN_OR_RETURN(const ParameterSpec all, ModelSpecOf(config));
  const ParameterSpec spec = TravellingSpec(all);
  const v1::Start& from = config.start();
  switch (from.kind_case()) {
    case v1::Start::kFile:
      if (IsParameterFile(from.file())) {
        const ReadingStartModel reading;
        return LoadParameters(from.file(), spec, all.tensors());
      }
      [[fallthrough]];
    case v1::Start::kRun:
      return absl::FailedPreconditionError(
          "start.run and checkpoint files can only be loaded by a coordinator: "
          "convert the model with `parley model export` and set start.file to "
          "the "
          ".safetensors file");
    case v1::Start::kRandom:
    case v1::Start::kZeros:
    case v1::Start::KIND_NOT_SET:
      break;
  }
  if (!from.has_random()) {
    ParameterVector zeros(spec.dtype(), spec.elements());
    if (spec.elements() == all.elements()) StartInterceptAtMean(config, zeros);
    return zeros;
  }
  PARLEY_ASSIGN_OR_RETURN(ParameterVector start, DrawStart(config, all, peer));
  if (spec.elements() == all.elements()) return start;
  return SharedPart(all, start);
}

absl::StatusOr<ParameterVector> UntrainedPersonalLayers(
    const v1::RunConfig& config) {
  PARLEY_ASSIGN_OR_RETURN(const ParameterSpec all, ModelSpecOf(config));
  if (config.start().has_zeros()) {
    return ParameterVector(all.dtype(), LocalSpec(all).elements());
  }
  PARLEY_ASSIGN_OR_RETURN(const ParameterVector start,
                          DrawStart(config, all, ""));
  return LocalPart(all, start);
}

}  // namespace parley

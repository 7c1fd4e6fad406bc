// model.k_means: the centroids as a model, and the traffic.
#include <algorithm>
#include <cmath>
#include <memory>
#include <utility>

#include "common/base/status_macros.h"
#include "common/setup/workloads/workload_model.h"

namespace parley {
namespace {

// It only gives the centroids their shape.
class CentroidModel final : public Model<float> {
 public:
  CentroidModel(ParameterSpec spec, int64_t features, TargetKind target_kind)
      : spec_(std::move(spec)), features_(features), kind_(target_kind) {}

  const ParameterSpec& spec() const override { return spec_; }
  int64_t features() const override { return features_; }
  TargetKind target_kind() const override { return kind_; }
  void Initialize(Rng&, absl::Span<float> w) const override {
    std::ranges::fill(w, 0.0F);
  }
  double LossAndGradient(absl::Span<const float>, const Batch<float>&,
                         absl::Span<float>,
                         Workspace<float>& workspace) const override {
    return Refuse(workspace);
  }
  void HessianVectorProduct(absl::Span<const float>, absl::Span<const float>,
                            const Batch<float>&, absl::Span<float>,
                            Workspace<float>& workspace) const override {
    Refuse(workspace);
  }
  EvalSums Evaluate(absl::Span<const float>, const Batch<float>& batch,
                    Workspace<float>& workspace,
                    PredictionSink<float>*) const override {
    return {.examples = static_cast<double>(batch.rows),
            .loss = Refuse(workspace)};
  }

 private:
  static double Refuse(Workspace<float>& workspace) {
    workspace.Fail(
        absl::FailedPreconditionError("model.k_means predicts no outcome"));
    return NAN;
  }

  const ParameterSpec spec_;
  const int64_t features_;
  const TargetKind kind_;
};

absl::StatusOr<std::unique_ptr<Model<float>>> MakeCentroidModel(
    const v1::RunConfig& config, const DataFacts& facts) {
  PARLEY_RETURN_IF_ERROR(ModelOptionsOf(config, facts).status());
  const int64_t clusters = config.model().k_means().clusters();
  PARLEY_ASSIGN_OR_RETURN(
      ParameterSpec spec,
      ParameterSpec::Create(DType::kFloat32,
                            {{"centroids", {clusters, facts.features}}}));
  return std::make_unique<CentroidModel>(std::move(spec), facts.features,
                                         TargetKindOf(config.model()));
}

SumTraffic KMeansTraffic(const v1::RunConfig& config, int64_t model_bytes) {
  constexpr int64_t kRealBytes = 280;  // See Tally::SetReals.
  return {.bytes_down = model_bytes,
          .bytes_up = config.model().k_means().clusters() *
                      (8 + kRealBytes * config.model().features())};
}

}  // namespace

WorkloadModel KMeansModel() {
  return {.traffic = KMeansTraffic, .make_model = MakeCentroidModel};
}

}  // namespace parley

// What is measured of models that provide only gradients, as exported ones do.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <memory>
#include <tuple>
#include <utility>
#include <vector>

#include "modules/onnx/model/gradient_difference.h"
#include "modules/papers/curvature/average_direction.h"
#include "modules/papers/curvature/batch_norm.h"
#include "modules/papers/curvature/sharpness.h"
#include "modules/papers/curvature/training_loss.h"
#include "modules/papers/tests/curvature/small_problem.h"
#include "tests/support/status_matchers.h"

namespace parley {
namespace {

class GradientsOnly : public Model<float> {
 public:
  int64_t features() const override { return 1; }
  TargetKind target_kind() const override { return TargetKind::kReal; }
  void Initialize(Rng&, absl::Span<float>) const override { ADD_FAILURE(); }
  void HessianVectorProduct(absl::Span<const float> w,
                            absl::Span<const float> v,
                            const Batch<float>& batch, absl::Span<float> out,
                            Workspace<float>& workspace) const override {
    HessianTimesByDifference(*this, w, v, batch, out, workspace);
  }
  EvalSums Evaluate(absl::Span<const float>, const Batch<float>& batch,
                    Workspace<float>&, PredictionSink<float>*) const override {
    return {.examples = static_cast<double>(batch.rows)};
  }
};

// A built-in model in float32, without its exact Hessian.
class BuiltInGradients final : public GradientsOnly {
 public:
  explicit BuiltInGradients(const ModelOptions& options)
      : model_(*MakeModel<float>(options)) {}
  const ParameterSpec& spec() const override { return model_->spec(); }
  double LossAndGradient(absl::Span<const float> w, const Batch<float>& batch,
                         absl::Span<float> gradient,
                         Workspace<float>& workspace) const override {
    return model_->LossAndGradient(w, batch, gradient, workspace);
  }

 private:
  std::unique_ptr<Model<float>> model_;
};

// Its loss is w². It tracks the mean of x·w·constant − frozen.running_mean with
// two momenta, and fails if w is negative.
class TracksMeans final : public GradientsOnly {
 public:
  const ParameterSpec& spec() const override { return spec_; }
  int64_t learned() const override { return 1; }
  double LossAndGradient(absl::Span<const float> w, const Batch<float>& batch,
                         absl::Span<float> out,
                         Workspace<float>& workspace) const override {
    if (w[0] < 0) workspace.Fail(absl::InternalError("negative"));
    const auto mean = static_cast<float>(Sum(batch.rows, batch.dense) /
                                         static_cast<double>(batch.rows));
    const float statistic = mean * w[0] * w[1] - w[2];
    std::copy(w.begin(), w.end(), out.begin());
    out[0] = 2 * w[0];
    out[3] = 0.99F * w[3] + 0.01F * statistic;
    out[4] = statistic;
    out[5] = w[5] + 1;
    return w[0] * w[0];
  }

  static ParameterVector At(float w, float running = 9) {
    ParameterVector all(DType::kFloat32, 6);
    const std::vector<float> values = {w, 3, 5, running, running, 7};
    std::copy(values.begin(), values.end(), all.As<float>().begin());
    return all;
  }

 private:
  const ParameterSpec spec_ =
      *ParameterSpec::Create(DType::kFloat32, {{"w", {}},
                                               {"constant", {}},
                                               {"frozen.running_mean", {}},
                                               {"slow.running_mean", {}},
                                               {"running_mean", {}},
                                               {"num_batches_tracked", {}}});
};

// Returns the rows x = 0, 1, 2, ...
template <typename T>
Dataset<T> CountingRows(int rows) {
  Examples<T> examples;
  examples.rows = rows;
  examples.features = 1;
  for (int i = 0; i < rows; ++i) examples.dense.push_back(static_cast<T>(i));
  examples.target.resize(rows);
  return Dataset<T>(std::move(examples));
}

TEST(GradientsOnlyTest, SharpnessIsCloseToTheExactHessians) {
  // With ReLU, differences include the kinks, which the exact Hessian omits.
  for (const auto& [activation, of_eigenvalue, of_trace] :
       {std::tuple{"tanh", 0.02, 0.02}, std::tuple{"relu", 0.15, 0.5}}) {
    SCOPED_TRACE(activation);
    const ModelOptions options = {.kind = "mlp",
                                  .features = 3,
                                  .classes = 3,
                                  .hidden = {16, 16},
                                  .activation = activation};
    SmallProblem problem(options);
    for (int step = 0; step < 200; ++step) {
      AddMultiple(-0.05, problem.GradientAt(problem.w), &problem.w);
    }
    const BuiltInGradients gradients(options);
    const auto model = TrainingLossOf(
        &gradients, ParameterVector(DType::kFloat32, gradients.learned()));
    ProbeLoss exact = problem.Loss(), differences(model.get(), problem.rows);
    const Rng rng(1, "directions");
    EXPECT_NEAR(LargestEigenvalue(differences, problem.w, 16, rng) /
                    LargestEigenvalue(exact, problem.w, 16, rng),
                1, of_eigenvalue);
    EXPECT_NEAR(EstimateTraces(differences, problem.w, 32, rng).whole.mean() /
                    EstimateTraces(exact, problem.w, 32, rng).whole.mean(),
                1, of_trace);
  }
}

TEST(GradientsOnlyTest, MeasurementsIgnoreBuffersAndPassOnFailures) {
  const TracksMeans tracks;
  const auto measure = [&](float second) {
    const ParameterVector a = TracksMeans::At(4, 100),
                          b = TracksMeans::At(second, -100);
    const auto model = TrainingLossOf(&tracks, a);
    ProbeLoss loss(model.get(), CountingRows<double>(257));
    PathPoint path;
    return MeasureAverageDirection(loss, {{"a", &a}, {"b", &b}},
                                   {.lanczos_steps = 3}, &path);
  };
  ASSERT_OK_AND_ASSIGN(const AverageDirectionReport report, measure(2));
  EXPECT_EQ(report.layers.size(), 1);
  EXPECT_EQ(report.numbers.at("consensus"), 1);
  EXPECT_NEAR(report.numbers.at("loss"), 9, 1e-9);
  EXPECT_NEAR(report.numbers.at("gap_peers"), 1, 1e-9);
  EXPECT_NEAR(report.numbers.at("largest_eigenvalue"), 2, 1e-4);
  EXPECT_THAT(measure(-2).status(),
              StatusIs(absl::StatusCode::kInternal, "negative"));
}

TEST(BatchNormTest, RecomputesLiveStatisticsWhateverTheirMomentum) {
  const TracksMeans tracks;
  ParameterVector w = TracksMeans::At(2);
  ASSERT_OK(RecomputeBatchNorm(tracks, CountingRows<float>(600), &w));
  const auto mean = testing::FloatNear(299.5F * 2 * 3 - 5, 0.02F);
  EXPECT_THAT(w.As<float>(), testing::ElementsAre(2, 3, 5, mean, mean, 7));
  EXPECT_THAT(RecomputeBatchNorm(tracks, CountingRows<float>(1), &w),
              StatusIs(absl::StatusCode::kInvalidArgument, "got 1"));
}

}  // namespace
}  // namespace parley

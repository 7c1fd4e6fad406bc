#include "modules/papers/curvature/average_direction.h"

#include <cmath>
#include <map>
#include <utility>

#include "common/base/random.h"
#include "modules/papers/curvature/disagreement.h"
#include "modules/papers/curvature/sample_mean.h"
#include "modules/papers/curvature/sharpness.h"

namespace parley {
namespace {

using Numbers = std::map<std::string, double>;

std::vector<const ParameterVector*> ModelsOf(
    const std::vector<NamedModel>& peers) {
  std::vector<const ParameterVector*> models;
  models.reserve(peers.size());
  for (const NamedModel& peer : peers) models.push_back(peer.model);
  return models;
}

void KeepFinite(Numbers* numbers) {
  std::erase_if(*numbers, [](const auto& number) {
    return !std::isfinite(number.second);
  });
}

class Measurement {
 public:
  Measurement(ProbeLoss& loss, const std::vector<NamedModel>& peers,
              const AverageDirectionOptions& options)
      : loss_(loss),
        options_(options),
        spread_(ModelsOf(peers), loss.model().learned()),
        share_(1.0 / spread_.peers()) {
    for (const NamedModel& peer : peers) {
      report_.peers.push_back({peer.peer, {}});
    }
  }

  absl::StatusOr<AverageDirectionReport> Take(PathPoint* path) && {
    MeasureMean();
    for (int j = 0; j < spread_.peers(); ++j) MeasurePeer(j);
    Point peers_gradient = MeasureGradients();
    MeasureSharpness();
    if (!loss_.failure().ok()) return loss_.failure();
    if (loss_.stopped())
      return absl::CancelledError(
          "the peer that computes this diagnostic was interrupted");
    if (!path->mean.empty()) {
      const double way = DistanceBetween(spread_.mean(), path->mean);
      Number("gradient_change") =
          DistanceBetween(gradient_, path->gradient) / way;
      Number("peers_gradient_change") =
          DistanceBetween(peers_gradient, path->peers_gradient) / way;
    }
    *path = {spread_.mean(), std::move(gradient_), std::move(peers_gradient)};
    KeepFinite(&report_.numbers);
    for (auto& layer : report_.layers) KeepFinite(&layer.numbers);
    for (auto& peer : report_.peers) KeepFinite(&peer.numbers);
    return std::move(report_);
  }

 private:
  double& Number(const std::string& name) { return report_.numbers[name]; }
  void RecordMean(const std::string& name, const SampleMean& drawn) {
    Number(name) = drawn.mean();
    if (const auto error = drawn.error()) Number(name + "_error") = *error;
  }
  Rng Stream(const char* purpose) const {
    return {options_.seed, "", options_.round, purpose};
  }
  Point MeanPlus(double factor, const Point& offset) const {
    Point w = spread_.mean();
    AddMultiple(factor, offset, &w);
    return w;
  }
  Numbers QualityOf(const EvalSums& sums) const {
    Numbers found = {{"loss", sums.loss / sums.examples}};
    if (loss_.model().target_kind() != TargetKind::kReal && sums.measurable) {
      found["accuracy"] = sums.correct / sums.Counted();
    }
    return found;
  }

  void MeasureMean() {
    const Point& mean = spread_.mean();
    const EvalSums sums = loss_.Evaluate(mean);
    report_.numbers = quality_ = QualityOf(sums);
    Number("rows") = sums.examples;
    at_mean_ = loss_.Gradient(mean, &gradient_);
    Number("gradient_norm") = LengthOf(gradient_);
    const ParameterSpec& spec = loss_.model().spec();
    const std::vector<double> squares = InnerProductsByLayer(spec, mean, mean);
    for (size_t l = 0; l < squares.size(); ++l) {
      report_.layers.push_back(
          {spec.tensors()[l].name, {{"squared_norm", squares[l]}}});
    }
  }

  void MeasurePeer(int j) {
    const Point offset = spread_.Offset(j);
    const double squared = InnerProduct(offset, offset);
    Numbers& own = report_.peers[j].numbers;
    own = squared == 0 ? quality_
                       : QualityOf(loss_.Evaluate(MeanPlus(1, offset)));
    for (const auto& [name, value] : own) {
      Number("peers_" + name) += share_ * value;
    }
    own["squared_distance"] = squared;
    Number("consensus") += share_ * squared;
    Number("third_moment") += share_ * squared * std::sqrt(squared);
    Number("gap_peers") += share_ * (own["loss"] - quality_["loss"]);
    const double bend =
        squared == 0
            ? 0
            : InnerProduct(offset, loss_.HessianTimes(spread_.mean(), offset));
    Number("gap_hessian") += share_ * bend / 2;
    const std::vector<double> layers =
        InnerProductsByLayer(loss_.model().spec(), offset, offset);
    for (size_t l = 0; l < layers.size(); ++l) {
      report_.layers[l].numbers["consensus"] += share_ * layers[l];
    }
  }

  // With w = w̄ + scale·offset: adds weight·(∇L(w) − ∇L(w̄)) to `shift`, and
  // returns L(w) − L(w̄).
  double AddShift(double scale, const Point& offset, double weight,
                  Point* shift) {
    if (LengthOf(offset) == 0) return 0;
    Point gradient;
    const double there = loss_.Gradient(MeanPlus(scale, offset), &gradient);
    AddMultiple(-1, gradient_, &gradient);
    AddMultiple(weight, gradient, shift);
    return there - at_mean_;
  }

  // mean_j ∇L(w̄ + scale·δ_j) − ∇L(w̄)
  Point ShiftByPeers(double scale) {
    Point shift(gradient_.size());
    for (int j = 0; j < spread_.peers(); ++j) {
      AddShift(scale, spread_.Offset(j), share_, &shift);
    }
    return shift;
  }

  // E_ε ∇L(w̄ + scale·ε) − ∇L(w̄), and the same of L; the same ε at any scale.
  struct Sampled {
    Point shift;
    SampleMean gap;
  };
  Sampled Sample(double scale) {
    Sampled sampled = {Point(gradient_.size()), {}};
    Rng rng = Stream("perturbations");
    for (int i = 0; i < options_.draws; ++i) {
      const NormalDraw draw = DrawNormal(spread_.peers(), rng);
      double rise = 0;
      for (const Point& z : draw.z) {
        if (loss_.stopped()) return sampled;
        const Point epsilon = spread_.Perturbation(z);
        for (const double side : {scale, -scale}) {
          rise += AddShift(side, epsilon, draw.weight / options_.draws,
                           &sampled.shift);
        }
      }
      sampled.gap.Add(draw.weight * rise);
    }
    return sampled;
  }

  // Returns mean_j ∇L(w_j).
  Point MeasureGradients() {
    Point shift = ShiftByPeers(1);
    Number("gradient_shift") = LengthOf(shift);
    if (options_.draws > 0) {
      const Sampled sampled = Sample(1);
      RecordMean("gap_sampled", sampled.gap);
      const double residual = DistanceBetween(shift, sampled.shift);
      Number("gradient_residual") = residual;
      const double rounding = 1e-12 * (1 + LengthOf(gradient_));
      if (options_.smooth && residual > rounding) {
        Number("residual_order") = std::log2(
            residual / DistanceBetween(ShiftByPeers(0.5), Sample(0.5).shift));
      }
    }
    AddMultiple(1, gradient_, &shift);
    return shift;
  }

  void MeasureSharpness() {
    if (options_.lanczos_steps > 0) {
      Number("largest_eigenvalue") = LargestEigenvalue(
          loss_, spread_.mean(), options_.lanczos_steps, Stream("lanczos"));
    }
    if (options_.hutchinson_draws == 0) return;
    const HessianTraces traces = EstimateTraces(
        loss_, spread_.mean(), options_.hutchinson_draws, Stream("hutchinson"));
    RecordMean("hessian_trace", traces.whole);
    RecordMean("scale_free_sharpness", traces.scale_free);
    for (size_t l = 0; l < traces.layers.size(); ++l) {
      report_.layers[l].numbers["hessian_trace"] = traces.layers[l].mean();
    }
  }

  ProbeLoss& loss_;
  const AverageDirectionOptions options_;
  const Disagreement spread_;
  const double share_;  // each peer's weight in a mean
  // These are measured at w̄.
  Numbers quality_;
  double at_mean_ = 0;  // L, rounded as it is beside a gradient
  Point gradient_;

  AverageDirectionReport report_;
};

}  // namespace

absl::StatusOr<AverageDirectionReport> MeasureAverageDirection(
    ProbeLoss& loss, const std::vector<NamedModel>& peers,
    const AverageDirectionOptions& options, PathPoint* path) {
  return Measurement(loss, peers, options).Take(path);
}

}  // namespace parley

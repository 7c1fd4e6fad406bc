// ClippedGossip (He, Karimireddy and Jaggi 2022, arXiv 2202.01545): with
// z = x + Δ, or with heavy-ball momentum in place of Δ,
//   x_j ← z_j + Σ_k W_jk·Clip(z_k − z_j, τ_j),  Clip(d, τ) = min(1, τ/‖d‖)·d.
// Unless it is fixed, τ_j is the largest distance that remains without those
// of the `faulty` farthest neighbours.
//
// The two ends of an edge may clip differently, so mixing does not conserve the
// sum over the peers, and the audit counts it as a local change. For the same
// reason, an exchange whose outcome is in doubt is simply left out.
#include <algorithm>
#include <cmath>
#include <functional>
#include <utility>
#include <vector>

#include "client/gossip/algorithms/algorithms.h"
#include "client/gossip/number_chunks.h"
#include "client/gossip/vectors.h"

namespace parley {
namespace {

// D-SGD in which the neighbours' models are held until all have arrived.
class ClippedGossip final : public Algorithm, public EdgeStates {
 public:
  ClippedGossip(const AlgorithmOptions& options, DType dtype, int64_t elements)
      : radius_(options.radius),
        faulty_(static_cast<size_t>(options.faulty)),
        d_sgd_(MakeDSgd(options, dtype, elements)),
        own_(std::make_shared<ParameterVector>(dtype, elements)) {}

  void Prepare(int64_t round, const ParameterVector& x,
               const ParameterVector& delta, ParameterVector* sent) override {
    d_sgd_->Prepare(round, x, delta, sent);
    if (!HeldAlone(own_)) {  // An aborted transfer still reads it.
      own_ = std::make_shared<ParameterVector>(x.dtype(), x.elements());
    }
    CopyInto(*sent, own_.get());
    arrived_.clear();
  }

  void Fold(int, double weight, const ParameterVector& staged,
            const ParameterVector& sent, ParameterVector*) override {
    const Comparison compared = Compare(1, staged, 1, sent);
    arrived_.push_back({staged.Clone(), weight,
                        std::sqrt(compared.squared_distance),
                        compared.sum_a - compared.sum_b});
  }

  void Mix(ParameterVector* delta, const ParameterVector& sent,
           ParameterVector* mixed, ParameterVector* x) override {
    const double radius = Radius();
    for (const Arrival& arrival : arrived_) {
      const double weight = arrival.ClippedWeight(radius);
      if (weight > 0) AddDifference(weight, arrival.model, sent, mixed);
    }
    d_sgd_->Mix(delta, sent, mixed, x);
  }

  double LocalSum(const ParameterVector& delta, const ParameterVector& sent,
                  const ParameterVector& x) const override {
    double sum = d_sgd_->LocalSum(delta, sent, x);
    const double radius = Radius();
    for (const Arrival& arrival : arrived_) {
      const double weight = arrival.ClippedWeight(radius);
      if (weight > 0) sum += weight * arrival.sum;
    }
    return sum;
  }

  void FoldDoubt(int, double, const ParameterVector&, const ParameterVector&,
                 ParameterVector*) override {}
  void MixLate(int, int64_t, const ParameterVector&, int64_t,
               ParameterVector*) override {}

  EdgeStates* edge_states() override { return this; }
  std::shared_ptr<ChunkSource> SourceFor(int) override {
    return std::make_shared<NumberSource>(own_, 0, own_->elements());
  }
  std::shared_ptr<PayloadSink> SinkFor(
      int, std::shared_ptr<ParameterVector> staged) override {
    return std::make_shared<NumberSink>(std::move(staged));
  }
  uint64_t BytesFor(int) override {
    return static_cast<uint64_t>(own_->bytes());
  }

  void Visit(StateVisitor& visitor) override { d_sgd_->Visit(visitor); }

 private:
  struct Arrival {
    double ClippedWeight(double radius) const {
      return distance <= radius ? weight : weight * (radius / distance);
    }

    ParameterVector model;  // z_k
    double weight;          // W_jk
    double distance;        // ‖z_k − z_j‖
    double sum;             // of the elements of z_k − z_j
  };

  // Returns 0 if all neighbours that have answered may be faulty.
  double Radius() const {
    if (radius_ > 0) return radius_;
    if (arrived_.size() <= faulty_) return 0;
    std::vector<double> distances;
    distances.reserve(arrived_.size());
    for (const Arrival& arrival : arrived_) {
      distances.push_back(arrival.distance);
    }
    std::sort(distances.begin(), distances.end(), std::greater<>());
    return distances[faulty_];
  }

  const double radius_;
  const size_t faulty_;
  const std::unique_ptr<Algorithm> d_sgd_;
  std::shared_ptr<ParameterVector> own_;  // z_j; shared with transfers
  std::vector<Arrival> arrived_;          // in this round, in the edges' order
};

}  // namespace

std::unique_ptr<Algorithm> MakeClippedGossip(const AlgorithmOptions& options,
                                             DType dtype, int64_t elements) {
  return std::make_unique<ClippedGossip>(options, dtype, elements);
}

}  // namespace parley

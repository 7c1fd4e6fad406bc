// Momentum on what mixing and the local steps change together:
// d = W·(x + Δ) − x; m ← μ·m + d; x ← x + η·m, or Nesterov's x + η·(μ·m + d).
// This is gossip.outer. With η = 1 it is also DecentLaM (Yuan et al. 2021,
// arXiv 2104.11981, algorithm 2), which heterogeneous data do not bias.
#include <cmath>

#include "client/gossip/algorithms/algorithms.h"
#include "client/gossip/vectors.h"

namespace parley {
namespace {

class OuterStep final : public Algorithm {
 public:
  OuterStep(const OuterStepOptions& options, DType dtype, int64_t elements)
      : momentum_(options.momentum),
        m_weight_(options.step_size * (options.nesterov ? momentum_ : 1)),
        d_weight_(options.nesterov ? options.step_size : 0),
        minus_m_(dtype, elements) {}

  void Prepare(int64_t, const ParameterVector& x, const ParameterVector& delta,
               ParameterVector* sent) override {
    CopyInto(x, sent);
    AddScaled(1, delta, sent);
  }

  // d = Δ + mixed.
  void Mix(ParameterVector* delta, const ParameterVector&,
           ParameterVector* mixed, ParameterVector* x) override {
    ScaleBy(momentum_, &minus_m_);
    AddScaled(-1, *delta, &minus_m_);
    AddScaled(-1, *mixed, &minus_m_);
    AddScaled(-m_weight_, minus_m_, x);
    if (d_weight_ == 0) return;
    AddScaled(1, *mixed, delta);
    AddScaled(d_weight_, *delta, x);
  }

  // What was missed would have gone on in m: 1 + μ + μ² + ...
  void MixLate(int, int64_t, const ParameterVector& missed, int64_t rounds,
               ParameterVector* x) override {
    const double last = std::pow(momentum_, static_cast<double>(rounds - 1));
    const double series = (1 - last * momentum_) / (1 - momentum_);
    AddScaled(m_weight_ * series + d_weight_, missed, x);
    AddScaled(-last, missed, &minus_m_);
  }

  double LocalSum(const ParameterVector& delta, const ParameterVector&,
                  const ParameterVector&) const override {
    return gain() * SumOf(delta) - m_weight_ * momentum_ * SumOf(minus_m_);
  }
  double gain() const override { return m_weight_ + d_weight_; }
  bool carries_on() const override { return true; }
  ParameterVector* copied_state() override { return &minus_m_; }

  void Visit(StateVisitor& visitor) override { visitor.Vector(&minus_m_); }

 private:
  const double momentum_;
  // A step adds m_weight_·m + d_weight_·d to x.
  const double m_weight_;
  const double d_weight_;
  ParameterVector minus_m_;  // −m, which is DecentLaM's γ·m
};

}  // namespace

std::unique_ptr<Algorithm> MakeOuterStep(const OuterStepOptions& options,
                                         DType dtype, int64_t elements) {
  return std::make_unique<OuterStep>(options, dtype, elements);
}

}  // namespace parley

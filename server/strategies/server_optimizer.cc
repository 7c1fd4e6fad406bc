#include "server/strategies/server_optimizer.h"

#include <algorithm>
#include <cmath>
#include <functional>
#include <utility>

#include "common/base/log.h"
#include "common/config/step_schedule.h"
#include "common/kernels/kernels.h"

namespace parley {
namespace {

// The step size η of each round.
class ServerStepSize {
 public:
  ServerStepSize(double initial, v1::ServerSchedule schedule)
      : initial_(initial), schedule_(std::move(schedule)) {}

  double In(int64_t round) const {
    return ScheduledStepSize(initial_, schedule_, round);
  }

 private:
  const double initial_;
  const v1::ServerSchedule schedule_;
};

// x += η·d
template <typename T>
class Plain final : public ServerOptimizer {
 public:
  Plain(const v1::Aggregation& config, const ParameterVector&)
      : step_size_(config.plain().step_size(), config.schedule()) {}

  void Step(int64_t round, int64_t begin, absl::Span<const double> d,
            ParameterVector& model) override {
    KernelsFor<T>().apply(static_cast<int64_t>(d.size()), step_size_.In(round),
                          d.data(), &model.As<T>()[begin]);
  }
  std::vector<NamedArray> state() override { return {}; }

 private:
  const ServerStepSize step_size_;
};

// m = μ·m + d; x += η·m  (Hsu, Qi and Brown 2019, FedAvgM), or with Nesterov's
// momentum x += η·(μ·m + d), as in torch.optim.SGD.
template <typename T>
class Momentum final : public ServerOptimizer {
 public:
  Momentum(const v1::Aggregation& config, const ParameterVector& start)
      : step_size_(config.momentum().step_size(), config.schedule()),
        momentum_(config.momentum().momentum()),
        nesterov_(config.momentum().nesterov()),
        m_(DTypeOf<T>(), start.elements()) {}

  void Step(int64_t round, int64_t begin, absl::Span<const double> d,
            ParameterVector& model) override {
    T* const x = &model.As<T>()[begin];
    T* const m = &m_.As<T>()[begin];
    const double eta = step_size_.In(round);
    for (size_t i = 0; i < d.size(); ++i) {
      const double next = momentum_ * m[i] + d[i];
      m[i] = static_cast<T>(next);
      const double step = nesterov_ ? momentum_ * next + d[i] : next;
      x[i] = static_cast<T>(x[i] + eta * step);
    }
  }
  std::vector<NamedArray> state() override { return {{"momentum", &m_}}; }

 private:
  const ServerStepSize step_size_;
  const double momentum_;
  const bool nesterov_;
  ParameterVector m_;
};

// The three rules for the second moment v in Reddi et al. 2021, algorithm 2.
double SecondMoment(const v1::Adagrad&, double v, double d) {
  return v + d * d;
}
double SecondMoment(const v1::Yogi& config, double v, double d) {
  const double sign = (v > d * d) - (v < d * d);
  return v - (1 - config.beta2()) * d * d * sign;
}
double SecondMoment(const v1::Adam& config, double v, double d) {
  return config.beta2() * v + (1 - config.beta2()) * d * d;
}

// FedAdagrad, FedYogi and FedAdam, Reddi et al. 2021, algorithm 2, without bias
// correction as there: m = β₁·m + (1 − β₁)·d; x += η·m / (√v + τ).
// m starts at 0 and v at τ², the least that they allow; τ is `epsilon`.
template <typename T, typename Config>
class Adaptive final : public ServerOptimizer {
 public:
  Adaptive(Config config, const v1::ServerSchedule& schedule,
           const ParameterVector& start)
      : config_(std::move(config)),
        step_size_(config_.step_size(), schedule),
        m_(DTypeOf<T>(), start.elements()),
        v_(DTypeOf<T>(), start.elements()) {
    std::ranges::fill(v_.template As<T>(),
                      static_cast<T>(config_.epsilon() * config_.epsilon()));
  }

  void Step(int64_t round, int64_t begin, absl::Span<const double> d,
            ParameterVector& model) override {
    T* const x = &model.As<T>()[begin];
    T* const m = &m_.template As<T>()[begin];
    T* const v = &v_.template As<T>()[begin];
    const double eta = step_size_.In(round);
    const double beta1 = config_.beta1();
    const double tau = config_.epsilon();
    for (size_t i = 0; i < d.size(); ++i) {
      const double m1 = beta1 * m[i] + (1 - beta1) * d[i];
      const double v1 = SecondMoment(config_, v[i], d[i]);
      m[i] = static_cast<T>(m1);
      v[i] = static_cast<T>(v1);
      x[i] = static_cast<T>(x[i] + eta * m1 / (std::sqrt(v1) + tau));
    }
  }
  std::vector<NamedArray> state() override {
    return {{"adam.m", &m_}, {"adam.v", &v_}};
  }

 private:
  const Config config_;
  const ServerStepSize step_size_;
  ParameterVector m_, v_;
};

// Halpern's iteration: x = (1 − α)·x₀ + α·(x + d), α = 1 − (k + 1)^−power.
template <typename T>
class Anchored final : public ServerOptimizer {
 public:
  Anchored(const v1::Aggregation& config, const ParameterVector& start)
      : power_(config.anchored().power()), anchor_(start.Clone()) {}

  void Step(int64_t round, int64_t begin, absl::Span<const double> d,
            ParameterVector& model) override {
    T* const x = &model.As<T>()[begin];
    const T* const anchor = &anchor_.As<T>()[begin];
    const double pull = std::pow(static_cast<double>(round) + 1, -power_);
    for (size_t i = 0; i < d.size(); ++i) {
      x[i] = static_cast<T>(pull * anchor[i] + (1 - pull) * (x[i] + d[i]));
    }
  }
  std::vector<NamedArray> state() override { return {{"anchor", &anchor_}}; }

 private:
  const double power_;
  ParameterVector anchor_;  // x₀
};

// Collects the whole gradient, because each element of a step depends on it.
class LbfgsOptimizer final : public ServerOptimizer {
 public:
  LbfgsOptimizer(const LbfgsOptions& options, int64_t elements)
      : lbfgs_(options, elements), gradient_(elements) {}

  void Step(int64_t, int64_t begin, absl::Span<const double> d,
            ParameterVector&) override {
    std::ranges::transform(d, gradient_.begin() + begin, std::negate());
  }
  bool FinishRound(ParameterVector& model) override {
    lbfgs_.Step(absl::MakeSpan(gradient_), model.As<double>());
    return true;
  }
  std::vector<NamedArray> state() override {
    return {{"lbfgs", &lbfgs_.state()}};
  }

 private:
  Lbfgs lbfgs_;
  std::vector<double> gradient_;
};

template <typename T>
std::unique_ptr<ServerOptimizer> MakeOptimizerOf(const v1::Aggregation& config,
                                                 const ParameterVector& start) {
  const auto adaptive = [&]<typename Config>(const Config& rule) {
    return std::make_unique<Adaptive<T, Config>>(rule, config.schedule(),
                                                 start);
  };
  switch (config.optimizer_case()) {
    case v1::Aggregation::kPlain:
      return std::make_unique<Plain<T>>(config, start);
    case v1::Aggregation::kMomentum:
      return std::make_unique<Momentum<T>>(config, start);
    case v1::Aggregation::kAdam:
      return adaptive(config.adam());
    case v1::Aggregation::kYogi:
      return adaptive(config.yogi());
    case v1::Aggregation::kAdagrad:
      return adaptive(config.adagrad());
    case v1::Aggregation::kAnchored:
      return std::make_unique<Anchored<T>>(config, start);
    case v1::Aggregation::OPTIMIZER_NOT_SET:
      break;
  }
  Fatal(__FILE__, __LINE__,
        "a bug in Parley: the aggregation settings were used before their "
        "defaults were filled in");
}

}  // namespace

std::unique_ptr<ServerOptimizer> MakeServerOptimizer(
    const v1::Aggregation& config, const ParameterVector& start) {
  return start.dtype() == DType::kFloat32
             ? MakeOptimizerOf<float>(config, start)
             : MakeOptimizerOf<double>(config, start);
}

std::unique_ptr<ServerOptimizer> MakeLbfgsOptimizer(const LbfgsOptions& options,
                                                    int64_t elements) {
  return std::make_unique<LbfgsOptimizer>(options, elements);
}

}  // namespace parley

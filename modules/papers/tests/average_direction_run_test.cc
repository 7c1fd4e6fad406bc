// What arXiv 2306.02913 says of D-SGD, in simulated runs.
#include <gtest/gtest.h>

#include <array>
#include <cmath>
#include <memory>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/base/random.h"
#include "common/setup/load.h"
#include "tests/support/status_matchers.h"
#include "tools/sim/simulator.h"

namespace parley {
namespace {

// A step of SGD on L(w) = ½ wᵀHw − b·w, with noise that `noises` peers from
// `first` on draw, averaged.
void QuadraticStep(int64_t round, int64_t first, int noises,
                   absl::Span<double> w) {
  const std::array gradient = {2 * w[0] + w[1] - 1, w[0] + 3 * w[1] + 2};
  for (int64_t peer = first; peer < first + noises; ++peer) {
    Rng rng(peer, "", round, "noise");
    for (int i = 0; i < 2; ++i)
      w[i] -= 0.1 * (gradient[i] + rng.Normal()) / noises;
  }
}

class SharedQuadratic final : public Trainer {
 public:
  explicit SharedQuadratic(int64_t peer) : peer_(peer) {}
  absl::StatusOr<TrainResult> Train(const TrainTask& task,
                                    ParameterVector& w) override {
    QuadraticStep(task.round, peer_, 1, w.As<double>());
    return TrainResult{.examples = 1};
  }
  absl::StatusOr<TrainResult> Evaluate(const TrainTask&,
                                       const ParameterVector&) override {
    return absl::UnimplementedError("no rows");
  }

 private:
  const int64_t peer_;
};

TEST(AverageDirectionRun, OnASharedQuadraticLossTheMeanFollowsPlainSgd) {
  SimulatorOptions options;
  ASSERT_OK_AND_ASSIGN(options.config, LoadRunText(R"(
model { linear_regression {} } precision: FLOAT64 start { zeros {} }
data { train { regression { rows: 80 features: 1 } } partition { parts: 8 }
       test { regression { rows: 30 features: 1 } } }
local { gd {} step_size { initial: 0.1 } }
gossip { d_sgd { order: ADAPT_WHILE_COMMUNICATING } topology { ring {} } }
diagnostics { average_direction { every: 1 } } stop { rounds: 40 })",
                                                   "x.textproto"));
  options.make_trainer = [](int64_t peer) {
    return std::make_unique<SharedQuadratic>(peer);
  };
  std::array<double, 2> plain = {};
  options.on_round = [&plain](const RoundReport& report) {
    QuadraticStep(report.round, 0, 8, absl::MakeSpan(plain));
    const auto& [numbers, layers, peers] = report.average_direction;
    for (int i = 0; i < 2; ++i) {
      EXPECT_NEAR(layers.at(i).numbers.at("squared_norm"), plain[i] * plain[i],
                  1e-14);
    }
    EXPECT_GT(numbers.at("gap_hessian"), 1e-3);
    EXPECT_NEAR(numbers.at("gap_peers"), numbers.at("gap_hessian"), 1e-13);
    EXPECT_NEAR(numbers.at("gap_sampled"), numbers.at("gap_hessian"), 1e-13);
  };
  ASSERT_OK_AND_ASSIGN(const SimulatorResult result, Simulate(options));
  for (int i = 0; i < 2; ++i)
    EXPECT_NEAR(result.model.As<double>()[i], plain[i], 1e-14);
}

TEST(AverageDirectionRun, TheGapsAgreeToSecondOrderAsTheStepSizeFalls) {
  std::vector<std::map<std::string, double>> found;
  for (const char* step_size : {"0.01", "0.001"}) {
    SimulatorOptions options;
    ASSERT_OK_AND_ASSIGN(
        options.config,
        LoadRunText(R"(
model { mlp { hidden: 6 activation: TANH } } precision: FLOAT64
data { train { mixture { rows: 400 features: 5 classes: 3 } } partition { parts: 8 }
       test { mixture { rows: 100 features: 5 classes: 3 } } }
local { sgd { batch_size: 4 steps: 1 } }
gossip { d_sgd { order: ADAPT_WHILE_COMMUNICATING } topology { ring {} } }
diagnostics { average_direction { every: 5 } } stop { rounds: 5 })",
                    "x.textproto",
                    {absl::StrCat("local.step_size.initial=", step_size)}));
    auto& last = found.emplace_back();
    options.on_round = [&last](const RoundReport& report) {
      last = report.average_direction.numbers;
    };
    ASSERT_OK(Simulate(options));
    last["peers_off"] = last.at("gap_peers") - last.at("gap_hessian");
    last["sampled_off"] = last.at("gap_sampled") - last.at("gap_hessian");
  }
  const auto order = [&found](const char* name) {
    return std::log10(std::abs(found[0].at(name) / found[1].at(name)));
  };
  EXPECT_NEAR(order("gap_hessian"), 2, 0.1);
  EXPECT_NEAR(order("peers_off"), 3, 0.3);
  EXPECT_GT(order("sampled_off"), 3.7);  // ε has no third moment
  EXPECT_NEAR(order("gradient_residual"), 3, 0.1);
  EXPECT_NEAR(found[1].at("residual_order"), 3, 0.02);
}

}  // namespace
}  // namespace parley

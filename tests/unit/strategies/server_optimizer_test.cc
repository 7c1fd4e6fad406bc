#include "server/strategies/server_optimizer.h"

#include <gmock/gmock.h>
#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>

#include <cmath>

#include "common/features/descriptors/feature.h"
#include "tests/unit/strategies/aggregations.h"
#include "tests/unit/strategies/updates.h"

namespace parley {
namespace {

v1::Aggregation Config(const std::string& kind) {
  v1::Aggregation config;
  if (kind == "plain") config.mutable_plain()->set_step_size(0.5);
  if (kind == "momentum") {
    config.mutable_momentum()->set_step_size(0.5);
    config.mutable_momentum()->set_momentum(0.75);
  }
  if (kind == "adam") {
    config.mutable_adam()->set_step_size(0.1);
    config.mutable_adam()->set_beta1(0.9);
    config.mutable_adam()->set_beta2(0.99);
    config.mutable_adam()->set_epsilon(0.01);
  }
  if (kind == "anchored") config.mutable_anchored()->set_power(0.5);
  return config;
}

TEST(ServerOptimizer, FollowsTheFormulas) {
  const std::vector<double> changes = {1, -2, 0.25, 0, 3};
  for (const char* kind : {"plain", "momentum", "adam", "anchored"}) {
    ParameterVector model(DType::kFloat64, 1);
    model.As<double>()[0] = 4;
    const auto optimizer = MakeServerOptimizer(Config(kind), model);
    double x = 4, m = 0, v = 0.01 * 0.01;
    int64_t round = 0;
    for (double d : changes) {
      ++round;
      if (kind == std::string("plain")) {
        x += 0.5 * d;
      } else if (kind == std::string("momentum")) {
        m = 0.75 * m + d;
        x += 0.5 * m;
      } else if (kind == std::string("anchored")) {
        const double pull = 1 / std::sqrt(round + 1.0);
        x = pull * 4 + (1 - pull) * (x + d);
      } else {
        m = 0.9 * m + 0.1 * d;
        v = 0.99 * v + 0.01 * d * d;
        x += 0.1 * m / (std::sqrt(v) + 0.01);
      }
      optimizer->Step(round, 0, {d}, model);
      EXPECT_NEAR(model.As<double>()[0], x, 1e-12) << kind;
    }
  }
}

// Returns the model after each of four rounds, starting from 4.
std::vector<double> Trajectory(const std::string& aggregation) {
  v1::Aggregation config;
  EXPECT_TRUE(
      google::protobuf::TextFormat::ParseFromString(aggregation, &config));
  ParameterVector model(DType::kFloat64, 1);
  model.As<double>()[0] = 4;
  const auto optimizer = MakeServerOptimizer(config, model);
  std::vector<double> models;
  for (const double change : {1.0, -2.0, 0.125, 0.0}) {
    optimizer->Step(std::ssize(models) + 1, 0, {change}, model);
    models.push_back(model.As<double>()[0]);
  }
  return models;
}

auto IsTrajectory(const std::vector<double>& models) {
  return testing::Pointwise(testing::DoubleNear(1e-12), models);
}

// The expected values follow algorithm 2 of Reddi et al. 2021, in NumPy.
TEST(ServerOptimizer, YogiAndAdagradFollowThePaper) {
  EXPECT_THAT(
      Trajectory(
          "yogi { step_size: 0.1 beta1: 0.9 beta2: 0.99 epsilon: 0.01 }"),
      IsTrajectory({4.0904987562112085, 4.04345609178289, 4.0064081066785695,
                    3.973064920084681}));
  EXPECT_THAT(Trajectory("adagrad { step_size: 0.1 epsilon: 0.01 }"),
              IsTrajectory({4.099004999875007, 4.0099613863522965,
                            4.015517975596179, 4.015517975596179}));
}

// torch.optim.SGD(lr=0.5, momentum=0.75, nesterov=True) with gradient -change.
TEST(ServerOptimizer, NesterovMatchesPyTorch) {
  EXPECT_THAT(
      Trajectory("momentum { step_size: 0.5 momentum: 0.75 nesterov: true }"),
      IsTrajectory({4.875, 3.40625, 3.1640625, 2.935546875}));
  EXPECT_EQ(Trajectory("momentum { step_size: 1 momentum: 0 nesterov: true }"),
            Trajectory("plain { step_size: 1 }"));
}

TEST(ServerOptimizer, ScheduleScalesTheStepSize) {
  EXPECT_THAT(Trajectory("plain { step_size: 1 } schedule { warmup_rounds: 1 "
                         "step_decay { at_rounds: 2 factor: 0.5 } }"),
              IsTrajectory({4.5, 2.5, 2.5625, 2.5625}));
  // Round 2 has half the step size, and the moments do not depend on it.
  for (const std::string rule :
       {"plain { step_size: 1 }", "momentum { step_size: 1 momentum: 0.5 }",
        "adagrad { step_size: 1 epsilon: 1 }"}) {
    const std::vector<double> whole = Trajectory(rule);
    const std::vector<double> scaled =
        Trajectory(rule + " schedule { over_rounds { scale: 1 } }");
    EXPECT_DOUBLE_EQ(scaled[0], whole[0]) << rule;
    EXPECT_NEAR(scaled[1] - scaled[0], (whole[1] - whole[0]) / 2, 1e-12)
        << rule;
  }
}

TEST(ServerOptimizer, RangesInAnyOrderGiveTheSameBits) {
  const int64_t n = 1000;
  const std::vector<double> change = RandomValues(1, n);
  for (const v1::Aggregation& config : EveryAggregation("optimizer")) {
    ParameterVector whole(DType::kFloat32, n), pieces(DType::kFloat32, n);
    const auto a = MakeServerOptimizer(config, whole);
    const auto b = MakeServerOptimizer(config, whole);
    for (int round = 1; round <= 3; ++round) {
      a->Step(round, 0, change, whole);
      for (int64_t begin : {512, 0, 256, 768}) {
        const int64_t size = std::min<int64_t>(256, n - begin);
        b->Step(round, begin, absl::MakeSpan(change).subspan(begin, size),
                pieces);
      }
    }
    EXPECT_EQ(whole.Hash(), pieces.Hash()) << config.ShortDebugString();
  }
}

TEST(ServerOptimizer, EachMovesTheModelAndGoesOnAlikeFromItsState) {
  const std::vector<double> change = RandomValues(2, 50);
  for (const v1::Aggregation& config : EveryAggregation("optimizer")) {
    SCOPED_TRACE(config.ShortDebugString());
    ParameterVector x(DType::kFloat32, 50);
    const auto b = MakeServerOptimizer(config, x);
    x.As<float>()[0] = 5;
    const auto a = MakeServerOptimizer(config, x);
    const uint64_t start = x.Hash();
    a->Step(1, 0, change, x);
    EXPECT_NE(x.Hash(), start);
    EXPECT_TRUE(x.AllFinite());
    ParameterVector y = x.Clone();
    const auto from = a->state(), to = b->state();
    v1::RunConfig run;
    *run.mutable_aggregation() = config;
    EXPECT_EQ(static_cast<int64_t>(from.size()),
              features::CostOf(run).coordinator_vectors);
    ASSERT_EQ(from.size(), to.size());
    for (size_t i = 0; i < from.size(); ++i) {
      EXPECT_EQ(from[i].name, to[i].name);
      *to[i].values = from[i].values->Clone();
    }
    a->Step(2, 0, change, x);
    b->Step(2, 0, change, y);
    EXPECT_EQ(x.Hash(), y.Hash());
  }
}

}  // namespace
}  // namespace parley

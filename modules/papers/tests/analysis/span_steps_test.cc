#include "modules/papers/analysis/span_steps.h"

#include <gtest/gtest.h>

#include <vector>

#include "modules/papers/tests/analysis/rows.h"
#include "tests/support/status_matchers.h"

namespace parley {
namespace {

TEST(SpanStepsTest, AreTheStepsOnTheParameters) {
  const Dataset<double> data = Noise(11, 50, 3);
  const auto always = [] { return true; };
  const LocalSolverOptions all[] = {
      {.batch_size = 1, .steps = 40},
      {.batch_size = 4, .epochs = 5, .proximal = 0.7},
      {.full_batch = true, .steps = 30, .proximal = 2}};
  for (const LocalSolverOptions& options : all) {
    ASSERT_TRUE(SpanSteps::Suits(Signed(data), options));
    for (const bool logistic : {true, false}) {
      ASSERT_OK_AND_ASSIGN(
          const auto model,
          MakeModel<double>({.kind = "logistic",
                             .features = 50,
                             .bias = false,
                             .loss = logistic ? "logistic" : "exponential"}));
      std::vector<double> w(50, 0.02), v = w;
      Rng one(7, "batches"), other = one;
      DatasetSource<double> source(data);
      ASSERT_OK_AND_ASSIGN(const LocalResult plain,
                           Solve<double>(*model, options, 0.05, source, one,
                                         absl::MakeSpan(w), always));
      const SpanSteps steps(
          Signed(data),
          logistic ? MarginLoss::kLogistic : MarginLoss::kExponential, options);
      ASSERT_OK_AND_ASSIGN(const LocalResult span,
                           steps.Take(0.05, other, absl::MakeSpan(v), always));
      EXPECT_LT(Distance(v, w), 1e-13);
      EXPECT_EQ(span.steps, plain.steps);
      EXPECT_NEAR(span.first_loss, plain.first_loss, 1e-13);
      EXPECT_NEAR(span.mean_loss, plain.mean_loss, 1e-13);
    }
  }
}

TEST(SpanStepsTest, LeaveAloneWhatTheyCannotDoOrDoSlower) {
  const SignedRows wide = Signed(Noise(11, 50, 3));
  EXPECT_FALSE(SpanSteps::Suits(wide, {.steps = 40, .momentum = 0.5}));
  EXPECT_FALSE(SpanSteps::Suits(wide, {.steps = 40, .weight_decay = 0.1}));
  EXPECT_FALSE(SpanSteps::Suits(wide, {.batch_size = 1, .steps = 2}));
  EXPECT_FALSE(SpanSteps::Suits(Signed(Noise(50, 11, 3)), {.steps = 40}));
}

}  // namespace
}  // namespace parley

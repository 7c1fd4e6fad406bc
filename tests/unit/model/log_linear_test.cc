// The Poisson and Cox models against their formulas and finite differences.
#include <cmath>
#include <vector>

#include "tests/unit/model/examples.h"

namespace parley::log_linear_test {
namespace {

constexpr int64_t kRows = 40;
constexpr int64_t kFeatures = 4;  // The last is the exposure or the time.

// The times have many ties.
TestData<double> Rows() {
  TestData<double> data{.rows = kRows, .features = kFeatures};
  Rng rng(1, "rows");
  for (int64_t i = 0; i < kRows; ++i) {
    for (int j = 1; j < kFeatures; ++j) data.dense.push_back(rng.Normal());
    data.dense.push_back(1 + static_cast<double>(rng.Below(6)));
    data.target.push_back(static_cast<double>(rng.Below(2)));
  }
  return data;
}

double LossByFormula(bool cox, const TestData<double>& data,
                     const std::vector<double>& w) {
  const auto duration = [&](int64_t i) {
    return data.dense[i * kFeatures + 3];
  };
  const auto risk = [&](int64_t i) {
    const double* const x = &data.dense[i * kFeatures];
    return std::exp(w[0] * x[0] + w[1] * x[1] + w[2] * x[2] + (cox ? 0 : w[3]));
  };
  double sum = 0;
  for (int64_t i = 0; i < kRows; ++i) {
    if (!cox) {
      const double mean = duration(i) * risk(i);
      sum += mean - data.target[i] * std::log(mean);
      continue;
    }
    if (data.target[i] == 0) continue;
    double at_risk = 0, tied = 0, ties = 0, earlier_ties = 0;
    for (int64_t j = 0; j < kRows; ++j) {
      if (duration(j) >= duration(i)) at_risk += risk(j);
      if (duration(j) != duration(i) || data.target[j] == 0) continue;
      tied += risk(j);
      ++ties;
      earlier_ties += j < i;
    }
    sum -= std::log(risk(i) / (at_risk - earlier_ties / ties * tied));
  }
  return sum / kRows;
}

TEST(LogLinear, LossesAndDerivativesFollowTheFormulas) {
  const TestData<double> data = Rows();
  for (const bool cox : {false, true}) {
    const auto model = MakeModel<double>({.kind = cox ? "cox" : "poisson",
                                          .features = kFeatures,
                                          .exposure = true});
    ASSERT_OK(model.status());
    EXPECT_OK((*model)->CheckInputs(data.Dense()));
    std::vector<double> w = {0.3, -0.5, 0.2, -1};
    w.resize((*model)->spec().elements());
    Workspace<double> workspace;
    const auto gradient_at = [&](const std::vector<double>& at) {
      std::vector<double> gradient(at.size());
      EXPECT_NEAR((*model)->LossAndGradient(
                      at, data.Dense(), absl::MakeSpan(gradient), workspace),
                  LossByFormula(cox, data, at), 1e-12);
      return gradient;
    };
    EXPECT_NEAR((*model)->Evaluate(w, data.Dense(), workspace).loss / kRows,
                LossByFormula(cox, data, w), 1e-12);
    constexpr double kStep = 1e-5;
    for (size_t j = 0; j < w.size(); ++j) {
      std::vector<double> up = w, down = w, unit(w.size()), column(w.size());
      up[j] += kStep;
      down[j] -= kStep;
      unit[j] = 1;
      EXPECT_NEAR(gradient_at(w)[j] * 2 * kStep,
                  LossByFormula(cox, data, up) - LossByFormula(cox, data, down),
                  1e-12);
      (*model)->HessianVectorProduct(w, unit, data.Dense(),
                                     absl::MakeSpan(column), workspace);
      for (size_t k = 0; k < w.size(); ++k) {
        EXPECT_NEAR(column[k] * 2 * kStep,
                    gradient_at(up)[k] - gradient_at(down)[k], 1e-12);
      }
    }
    TestData<double> negative = data;
    negative.target[2] = -1;
    EXPECT_THAT((*model)->CheckInputs(negative.Dense()),
                StatusIs(absl::StatusCode::kInvalidArgument, "row 3"));
  }
}

}  // namespace
}  // namespace parley::log_linear_test

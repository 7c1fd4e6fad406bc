// The CPU time of exact noise for an MLP 784-200-10, and of the accountant for
// a run that trains it in 450 steps.
#include <algorithm>
#include <cstdint>
#include <cstdio>
#include <ctime>

#include "common/model/parameters.h"
#include "common/privacy/accountant.h"
#include "common/privacy/crypto.h"
#include "common/privacy/noise.h"

namespace parley {
namespace {

constexpr int64_t kParameters = 159010;
constexpr int kSteps = 450;

// Returns the mean CPU seconds of work(1) to work(calls).
template <typename Work>
double MeanSeconds(int calls, const Work& work) {
  const std::clock_t start = std::clock();
  for (int i = 1; i <= calls; ++i) work(i);
  return static_cast<double>(std::clock() - start) / CLOCKS_PER_SEC / calls;
}

void Run() {
  GaussianMechanism mechanism = {.planned_units = 200,
                                 .sharing = {.sharers = 6, .clients = 10}};
  const double calibration = MeanSeconds(1, [&](int) {
    mechanism.noise_multiplier =
        CalibrateNoise({{1.0 / 30, 1, kSteps}}, 3, 1e-5);
  });
  std::printf("CalibrateNoise   %6.1f ms\n", 1e3 * calibration);
  const double round = MeanSeconds(kSteps, [&](int steps) {
    PlannedEpsilon({{1.0 / 30, mechanism.noise_multiplier, steps}}, 1e-5);
  });
  std::printf("PlannedEpsilon   %6.1f ms per round\n", 1e3 * round);

  KeyStream random(RandomKey(), "bench");
  ParameterVector sum(DType::kFloat32, kParameters);
  const auto time_noise = [&](const char* name, const auto& add_noise) {
    const double seconds = MeanSeconds(kSteps, [&](int) {
      std::fill_n(sum.As<float>().begin(), kParameters, 0.25f);
      add_noise();
    });
    std::printf("%-16s %6.1f ns per number\n", name,
                1e9 * seconds / kParameters);
  };
  time_noise("NoiseToIntegers",
             [&] { NoiseToIntegers(mechanism, random, sum); });
  time_noise("AddNoise", [&] { AddNoise(mechanism, random, sum.As<float>()); });
}

}  // namespace
}  // namespace parley

int main() { parley::Run(); }

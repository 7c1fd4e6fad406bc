#include "common/config/measured_rounds.h"

#include <cmath>

namespace parley {

bool IsMeasured(int64_t round, int32_t per_decade) {
  if (round <= 1) return round == 1;
  // How many of the marks 10^(j/per_decade) a round has reached; a little more
  // than it says, so that rounding does not take a power of ten from a round.
  const auto marks = [per_decade](int64_t r) {
    return std::floor(per_decade * std::log10(static_cast<double>(r)) + 1e-9);
  };
  return marks(round) > marks(round - 1);
}

bool MeasuresAverageDirection(const v1::RunConfig& config, int64_t round,
                              int64_t last_round) {
  if (!config.diagnostics().has_average_direction()) return false;
  if (round >= last_round) return round == last_round;
  const v1::AverageDirection& asked = config.diagnostics().average_direction();
  return asked.every() > 0 ? round % asked.every() == 0
                           : IsMeasured(round, asked.per_decade());
}

}  // namespace parley

// Run files for the tests of `privacy`.
#ifndef PARLEY_TESTS_UNIT_CONFIG_PRIVACY_RUNS_H_
#define PARLEY_TESTS_UNIT_CONFIG_PRIVACY_RUNS_H_

#include <string>
#include <utility>
#include <vector>

#include "tests/support/status_matchers.h"
#include "tests/unit/config/run_errors.h"

namespace parley {

inline constexpr char kOwnData[] = R"(model { logistic {} }
data { held_out: 0.2 }
local { sgd { batch_size: 10 } step_size { initial: 0.1 } }
cohort { min: 3 }
stop { rounds: 20 }
)";

using Settings = std::vector<std::string>;  // As for --set.

inline constexpr char kSecureSum[] = "privacy.secure_sum={}";
inline constexpr char kDp[] = "privacy.dp.epsilon=3";

inline Settings With(Settings settings, std::string setting) {
  settings.push_back(std::move(setting));
  return settings;
}

inline v1::RunConfig LoadPrivate(absl::string_view text,
                                 const Settings& settings) {
  const auto config = LoadRunText(text, "x.textproto", settings);
  EXPECT_OK(config);
  return config.value_or(v1::RunConfig());
}

}  // namespace parley

#endif  // PARLEY_TESTS_UNIT_CONFIG_PRIVACY_RUNS_H_

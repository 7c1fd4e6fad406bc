#include <cmath>
#include <cstdint>
#include <optional>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "common/base/flags.h"
#include "common/base/json.h"
#include "common/base/status_macros.h"
#include "common/privacy/accountant.h"
#include "tools/cli/command.h"
#include "tools/cli/site/privacy_ledger.h"

namespace parley {
namespace {

// The flags that `epsilon` and `noise` share.
struct AccountingFlags {
  void AddTo(Flags& flags) {
    flags.Add("sampling-rate", &sampling_rate, "Q",
              "Probability that a step uses a given unit; 1 means no "
              "sampling. Required.");
    flags.Add("steps", &steps, "T", "Number of noised steps. Required.");
    flags.Add("delta", &delta, "D", "Delta, such as 1e-5. Required.");
    flags.Add("json", &json, "", "Print one JSON object.");
  }

  std::optional<double> sampling_rate;
  std::optional<int64_t> steps;
  std::optional<double> delta;
  bool json = false;
};

template <typename T>
absl::Status RequirePositive(const char* flag, const std::optional<T>& value) {
  if (!value) {
    return absl::InvalidArgumentError(absl::StrCat(flag, " is missing"));
  }
  if (*value > 0 && std::isfinite(*value)) return absl::OkStatus();
  return absl::InvalidArgumentError(
      absl::StrCat(flag, " must be a finite number above 0, not ", *value));
}

// Checks the shared flags and the command's own.
absl::Status CheckAccountingFlags(const AccountingFlags& given,
                                  const char* own_flag,
                                  const std::optional<double>& own_value) {
  PARLEY_RETURN_IF_ERROR(RequirePositive(own_flag, own_value));
  PARLEY_RETURN_IF_ERROR(
      RequirePositive("--sampling-rate", given.sampling_rate));
  PARLEY_RETURN_IF_ERROR(RequirePositive("--steps", given.steps));
  PARLEY_RETURN_IF_ERROR(RequirePositive("--delta", given.delta));
  if (*given.sampling_rate > 1) {
    return absl::InvalidArgumentError(absl::StrCat(
        "--sampling-rate must be at most 1, not ", *given.sampling_rate));
  }
  if (*given.delta >= 1) {
    return absl::InvalidArgumentError(
        absl::StrCat("--delta must be below 1, not ", *given.delta));
  }
  return absl::OkStatus();
}

// Rounds up to six digits, so that a printed bound is still a bound.
double RoundedUpForPrinting(double value) {
  if (!std::isnormal(value)) return value;
  const double unit = std::pow(10, std::floor(std::log10(value)) - 5);
  return std::ceil(value / unit * (1 - 1e-15)) * unit;
}

int PrintAccount(const AccountingFlags& given, double noise) {
  const GaussianSteps steps = {*given.sampling_rate, noise, *given.steps};
  const double epsilon = PlannedEpsilon({steps}, *given.delta);
  if (!std::isfinite(epsilon)) {
    return Complain(absl::OutOfRangeError(
        absl::StrCat("a noise multiplier of ", noise,
                     " gives no finite epsilon; raise --noise")));
  }
  const double renyi = BestRenyiEpsilon({steps}, *given.delta);
  if (given.json) {
    Json json = Json::Object();
    json.Set("epsilon", epsilon)
        .Set("epsilon_rdp", renyi)
        .Set("delta", *given.delta)
        .Set("noise", noise)
        .Set("sampling_rate", steps.sampling_rate)
        .Set("steps", steps.steps);
    absl::PrintF("%s\n", json.ToString());
  } else {
    absl::PrintF(
        "epsilon           %g\n"
        "epsilon by RDP    %g\n"
        "delta             %g\n"
        "noise multiplier  %g\n",
        RoundedUpForPrinting(epsilon), RoundedUpForPrinting(renyi),
        *given.delta, RoundedUpForPrinting(noise));
  }
  return kExitOk;
}

int PrivacyEpsilon(int argc, const char* const* argv) {
  Flags flags(
      {"parley privacy epsilon", "",
       "Prints the epsilon of steps that each add Gaussian noise to a sum\n"
       "over a Poisson sample. It is an upper bound for adding or removing\n"
       "one protected unit, such as a row. The looser bound of Renyi\n"
       "differential privacy (RDP) is printed beside it.\n",
       "Example:\n"
       "  $ parley privacy epsilon --sampling-rate 0.01 --noise 4 --steps "
       "10000 --delta 1e-5\n"});
  std::optional<double> noise;
  flags.Add("noise", &noise, "Z",
            "Noise multiplier: the noise's standard deviation divided by the "
            "clipping norm. Required.");
  AccountingFlags given;
  given.AddTo(flags);
  if (const std::optional<int> code = flags.ParseMain(argc, argv)) return *code;
  const absl::Status valid = CheckAccountingFlags(given, "--noise", noise);
  if (!valid.ok()) return flags.UsageError(valid);
  return PrintAccount(given, *noise);
}

int PrivacyNoise(int argc, const char* const* argv) {
  Flags flags(
      {"parley privacy noise", "",
       "Prints the least noise multiplier, to within 0.1 %, for which\n"
       "`parley privacy epsilon` gives at most the given epsilon.\n",
       "Example:\n"
       "  $ parley privacy noise --epsilon 3 --sampling-rate 0.01 --steps "
       "10000 --delta 1e-5\n"});
  std::optional<double> epsilon;
  flags.Add("epsilon", &epsilon, "E", "Epsilon of all steps. Required.");
  AccountingFlags given;
  given.AddTo(flags);
  if (const std::optional<int> code = flags.ParseMain(argc, argv)) return *code;
  const absl::Status valid = CheckAccountingFlags(given, "--epsilon", epsilon);
  if (!valid.ok()) return flags.UsageError(valid);
  const GaussianSteps steps = {*given.sampling_rate, 1, *given.steps};
  const double noise = CalibrateNoise({steps}, *epsilon, *given.delta);
  if (!std::isfinite(noise)) {
    return Complain(absl::OutOfRangeError(
        absl::StrCat("no noise multiplier gives an epsilon of ", *epsilon,
                     "; raise --epsilon or --delta")));
  }
  return PrintAccount(given, noise);
}

constexpr Command kPrivacyCommands[] = {
    {"epsilon", "Compute the epsilon that a noise multiplier gives.",
     PrivacyEpsilon},
    {"noise", "Compute the noise multiplier that an epsilon needs.",
     PrivacyNoise},
    {"ledger", "Print what runs have used of a site's privacy budget.",
     PrivacyLedger},
};

}  // namespace

int PrivacyCommand(int argc, const char* const* argv) {
  return Dispatch("parley privacy", kPrivacyCommands,
                  "Accounts for differential privacy.\n",
                  "`parley explain` shows the noise of a whole run file.\n",
                  argc, argv);
}

}  // namespace parley

// The flags with which `parley fit` chooses its model.
#ifndef PARLEY_MODULES_STATISTICS_CLI_FIT_FLAGS_H_
#define PARLEY_MODULES_STATISTICS_CLI_FIT_FLAGS_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "common/base/flags.h"
#include "parley/v1/run.pb.h"

namespace parley {

struct FitFlags {
  // This object must outlive `flags`.
  void AddTo(Flags& flags);

  // Returns whether a flag is set that only a regression has.
  bool HasRegressionFlags() const {
    return robust || by_site || term_tests || !lacking.empty() ||
           !hazards_test.empty() || !horizons.empty();
  }

  // Gives `config` the model of the formula. Returns InvalidArgument if that or
  // a flag is invalid.
  absl::Status Apply(const std::string& text, v1::RunConfig& config) const;

  std::string family, weights, cluster, lacking, hazards_test;
  bool robust = false, by_site = false, term_tests = false;
  std::vector<std::string> horizons;
  std::optional<int64_t> trees;
};

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_CLI_FIT_FLAGS_H_

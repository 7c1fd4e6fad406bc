// Reads the peers' models that a gossip run saved (gossip.keep_ensemble).
#ifndef PARLEY_TOOLS_CLI_MODELS_ENSEMBLE_SOURCE_H_
#define PARLEY_TOOLS_CLI_MODELS_ENSEMBLE_SOURCE_H_

#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "common/base/flags.h"
#include "tools/shared/model_source.h"

namespace parley {

struct SourcedEnsemble {
  std::string moment;  // kBeforeDecay or kAtEnd
  // Two or more finite models of the same architecture, sorted by file name.
  std::vector<SourcedModel> members;
  std::set<int64_t> rounds;  // the rounds recorded in the members' files

  // Returns a phrase that gives the number of models and when they were saved.
  std::string Describe() const;
};

// Adds --ensemble WHEN. *moment stays empty if the flag is not given.
void AddEnsembleFlag(Flags& flags, std::string* moment);
// Returns InvalidArgument if `moment` is unknown or conflicts with `choice`.
absl::Status CheckEnsembleFlag(const std::string& moment,
                               const ModelChoice& choice);

// Reads the models of `moment` from the run folder `run`. Returns NotFound if
// there are fewer than two, InvalidArgument if they are incompatible or not
// finite, or an error of ReadModel.
absl::StatusOr<SourcedEnsemble> ReadEnsemble(const std::string& run,
                                             const std::string& moment);

}  // namespace parley

#endif  // PARLEY_TOOLS_CLI_MODELS_ENSEMBLE_SOURCE_H_

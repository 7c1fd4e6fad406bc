// Writes the model files of gossip.keep_ensemble.
#ifndef PARLEY_CLIENT_GOSSIP_ENSEMBLE_H_
#define PARLEY_CLIENT_GOSSIP_ENSEMBLE_H_

#include <cstdint>
#include <string>

#include "absl/status/status.h"
#include "common/files/safetensors.h"
#include "common/model/parameters.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Returns the first round after which the step size decreases, or 0 if none.
int64_t RoundBeforeDecay(const v1::StepSize& step_size);

// Immutable.
class Ensemble {
 public:
  // `config` must have its facts stated. Files go to `folder`/ensemble.
  Ensemble(const v1::RunConfig& config, ParameterSpec spec,
           const std::string& folder);

  // True if the step size first decreases after `round`, which is not the last.
  bool IsBeforeDecay(int64_t round, int64_t last_round) const {
    return round == before_decay_ && round < last_round;
  }
  // `when` is kBeforeDecay or kAtEnd (common/files/peer_models.h).
  std::string PathOf(const char* when, const std::string& peer) const;
  // Saves `model`. May return any file system error.
  absl::Status Keep(const char* when, const std::string& peer, int64_t round,
                    const ParameterVector& model) const;

 private:
  const ParameterSpec spec_;
  const std::string folder_;
  const FileNotes notes_;
  const int64_t before_decay_;
};

}  // namespace parley

#endif  // PARLEY_CLIENT_GOSSIP_ENSEMBLE_H_

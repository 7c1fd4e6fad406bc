#include "client/gossip/ensemble.h"

#include <filesystem>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/config/local_options.h"
#include "common/files/file_io.h"
#include "common/files/peer_models.h"
#include "common/setup/model_notes.h"

namespace parley {

int64_t RoundBeforeDecay(const v1::StepSize& step_size) {
  // Between these rounds no schedule turns downwards.
  std::set<int64_t> rounds = {1, step_size.warmup_rounds() + 1};
  for (const int64_t at : step_size.step_decay().at_rounds()) rounds.insert(at);
  for (const int64_t round : rounds) {
    if (StepSizeOf(step_size, round + 1, 1) <
        (1 - 1e-14) * StepSizeOf(step_size, round, 1)) {
      return round;
    }
  }
  return 0;
}

Ensemble::Ensemble(const v1::RunConfig& config, ParameterSpec spec,
                   const std::string& folder)
    : spec_(std::move(spec)),
      folder_(std::filesystem::path(folder) / kEnsembleFolder),
      notes_(ModelNotes(config)),
      before_decay_(RoundBeforeDecay(config.local().step_size())) {}

std::string Ensemble::PathOf(const char* when, const std::string& peer) const {
  return absl::StrCat(folder_, "/", when, "/", peer, ".safetensors");
}

absl::Status Ensemble::Keep(const char* when, const std::string& peer,
                            int64_t round, const ParameterVector& model) const {
  PARLEY_RETURN_IF_ERROR(MakeFolders(absl::StrCat(folder_, "/", when)));
  FileNotes notes = notes_;
  notes[kRoundNote] = absl::StrCat(round);
  return WriteSafetensors(PathOf(when, peer), spec_, model, notes);
}

}  // namespace parley

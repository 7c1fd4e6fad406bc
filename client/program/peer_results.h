// Saves the models with which a peer of a coordinator's gossip run ends.
#ifndef PARLEY_CLIENT_PROGRAM_PEER_RESULTS_H_
#define PARLEY_CLIENT_PROGRAM_PEER_RESULTS_H_

#include <cstdint>
#include <functional>
#include <string>

#include "absl/status/status.h"
#include "common/files/safetensors.h"
#include "common/model/parameters.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Several peers of one machine may write the same files. A path that ends in
// model.safetensors is taken to be in a run's folder.
struct PeerResults {
  // Saves the final average, which is that of `round`, and the `best` model if
  // that is not null. Outside a run's folder, the best model takes the place of
  // the average. If there is a `best_round` but no such model, readers refuse
  // the average there.
  absl::Status SaveAverage(const ParameterVector& average, int64_t round,
                           const ParameterVector* best,
                           int64_t best_round) const;
  // Undoes SaveAverage outside a run's folder, whose coordinator marks the
  // model itself. Logs the outcome.
  void DiscardAverage() const;
  // Adds the run's warnings to that file, unless it is in the run's own folder.
  void NoteWarnings(const std::string& json) const;
  // For an algorithm without an average. A run's folder gets every peer's
  // model, and that of the `first` peer as its own.
  absl::Status SaveWithoutAverage(const ParameterVector& model,
                                  bool first) const;
  // Saves a model whose average has failed, and logs the outcome.
  void KeepOwn(const ParameterVector& model, double omega) const;
  // Returns the folder in which the ensemble's folder is made.
  std::string FolderOfModels() const;

  // These three are as in RendezvousPeerOptions.
  std::string save_model;
  std::string state;
  bool no_results = false;
  v1::RunConfig config;
  ParameterSpec spec;
  std::string name;  // Of this peer.
  // Waits while the disk is full, or returns false to give up.
  std::function<bool()> pause;
};

}  // namespace parley

#endif  // PARLEY_CLIENT_PROGRAM_PEER_RESULTS_H_

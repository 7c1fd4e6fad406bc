// The table of round observers.
#ifndef PARLEY_SERVER_OBSERVERS_OBSERVERS_H_
#define PARLEY_SERVER_OBSERVERS_OBSERVERS_H_

#include <cstdint>
#include <map>
#include <string>

#include "common/base/executor.h"
#include "common/files/safetensors.h"
#include "parley/v1/run.pb.h"
#include "server/round/round_observer.h"

namespace parley {

struct ObserverOptions {
  ParameterSpec spec;
  std::string folder;  // Empty if the run has none.
  FileNotes notes;     // For model files.
  int64_t committed_rounds = 0;
  std::map<std::string, double> next_values =
      {};  // Of the last committed round.
  // The first model, for diagnostics.direction_gap.
  ParameterVector start = {};
  Executor* parallel = nullptr;
};

// Returns the observers that the run's configuration asks for. They borrow
// `config` and `host`.
Observers MakeObservers(const v1::RunConfig& config, ObserverOptions options,
                        ObserverHost* host);

}  // namespace parley

#endif  // PARLEY_SERVER_OBSERVERS_OBSERVERS_H_

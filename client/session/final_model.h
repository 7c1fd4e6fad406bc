// Saves the model with which a run has finished at the site.
#ifndef PARLEY_CLIENT_SESSION_FINAL_MODEL_H_
#define PARLEY_CLIENT_SESSION_FINAL_MODEL_H_

#include <functional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "client/session/coordinator_transport.h"
#include "client/session/owed_results.h"
#include "client/session/session_driver.h"
#include "common/base/log.h"
#include "common/model/parameters.h"
#include "parley/v1/coordinator.pb.h"

namespace parley {

// Returns the file for a run's final model: `save_model`, or else a file in the
// state folder. Returns "" if neither is given.
std::string FinalModelPath(const std::string& save_model,
                           const std::string& state_folder,
                           const std::string& run);

// Creates the folder of `path`. If `exported` is not empty, copies that file of
// an exported model to where `parley predict` looks for it, beside `path`.
absl::Status PrepareModelFile(const std::string& path,
                              const std::string& exported);

struct FinalModelOutcome {
  LogLevel level = LogLevel::kInfo;
  std::string text =
      {};              // For the log. It is empty if there is nothing to say.
  bool fails = false;  // The client should exit with `text` as its error.
};

// Acts on what the Goodbye of a run says about its final model: downloads and
// saves it, or explains why not. `exported` is as above. Retries for a minute
// while the coordinator is unreachable, and ends if `goes_on` returns false.
FinalModelOutcome ReceiveFinalModel(CoordinatorTransport& transport,
                                    v1::Goodbye::FinalModel offer,
                                    const SessionDriverOptions& options,
                                    const v1::Registered& run,
                                    const ParameterSpec& spec,
                                    const std::string& exported,
                                    const std::function<bool()>& goes_on);

// Downloads the model of a fleet's run that finished at `end`, unless its file
// has been written since then. `personal` is as in FinishedFleet.
FinalModelOutcome ReceiveFleetModel(CoordinatorTransport& transport,
                                    const SessionDriverOptions& options,
                                    const std::string& run, absl::Time end,
                                    bool personal,
                                    const std::function<bool()>& goes_on);

// Downloads a run's report in the same way, and saves it with its tables.
FinalModelOutcome ReceiveResults(CoordinatorTransport& transport,
                                 const std::string& state_folder,
                                 const v1::RunConfig& config,
                                 const std::function<bool()>& goes_on);

// Downloads what `options.owed_results` has due, and returns the log's lines.
std::vector<FinalModelOutcome> ReceiveOwedResults(
    CoordinatorTransport& transport, const SessionDriverOptions& options,
    absl::Time now, const std::function<bool()>& goes_on);

}  // namespace parley

#endif  // PARLEY_CLIENT_SESSION_FINAL_MODEL_H_

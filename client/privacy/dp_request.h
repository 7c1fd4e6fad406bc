// Describes a run with privacy.dp to the site's ledger.
#ifndef PARLEY_CLIENT_PRIVACY_DP_REQUEST_H_
#define PARLEY_CLIENT_PRIVACY_DP_REQUEST_H_

#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "client/privacy/privacy_setup.h"
#include "client/state/ledger.h"
#include "parley/v1/run.pb.h"

namespace parley {

// In a client's state folder. It has a state folder for each data set's ledger.
inline constexpr char kDatasetsFolder[] = "datasets";

// Says where the client's ledger is, and what limits it.
Ledger::Options LedgerOptionsOf(const PrivacySetup& setup);

// kComposedSurvey is a survey with Survey.composes.
enum class Stage { kSurvey, kComposedSurvey, kRounds };

// Returns what the run's survey, or its rounds, ask of the budget. Returns
// InvalidArgument if a setting on which the noise depends is out of range, or
// the errors of PlanDp.
absl::StatusOr<LedgerRequest> RequestOf(const PrivacySetup& setup,
                                        const v1::RunConfig& config,
                                        Stage stage);

// Returns a digest of the client, its version, the run, an exported model's
// file, and all settings except those that a resumed run may change.
std::string SettingsDigest(const PrivacySetup& setup, v1::RunConfig config,
                           absl::string_view model_file);

// If the run is on a data set that has a ledger, returns `setup` with the data
// set's budget and state folder instead of the site's.
std::optional<PrivacySetup> DatasetSetupOf(const PrivacySetup& setup);

}  // namespace parley

#endif  // PARLEY_CLIENT_PRIVACY_DP_REQUEST_H_

// Matches a run's data.dataset with the data sets that clients offer.
#ifndef PARLEY_COMMON_FEATURES_RULES_OFFERED_DATASETS_H_
#define PARLEY_COMMON_FEATURES_RULES_OFFERED_DATASETS_H_

#include <google/protobuf/repeated_ptr_field.h>

#include <cstddef>
#include <string>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "common/config/complaints.h"
#include "parley/v1/coordinator.pb.h"
#include "parley/v1/run.pb.h"

namespace parley {

using OfferedDatasets = google::protobuf::RepeatedPtrField<v1::OfferedDataset>;

inline constexpr int kMaxDatasets = 64;
// Of the serialized names and columns of all data sets of one client.
inline constexpr size_t kMaxOfferedBytes = 32000;

// Reports a name that is not 1 to 64 characters from A-Z a-z 0-9 . _ -, of
// which the first is a letter or a digit.
void CheckDatasetName(const std::string& path, absl::string_view name,
                      Complaints& complaints);

// Returns InvalidArgument for an invalid name, or if a limit is exceeded.
absl::Status CheckOfferedDatasets(const OfferedDatasets& datasets);
absl::Status CheckOfferedApps(
    const google::protobuf::RepeatedPtrField<std::string>& apps);

bool IsDatasetName(absl::string_view name);

// Returns the data set that a client must offer: data.dataset, or
// kPlannedDataset if the run's plan defines it. Only a site can tell whether it
// has its tables. For a run with `messages`, it returns the app as in
// Register.apps.
inline constexpr char kPlannedDataset[] = "*";
std::string WantedOffer(const v1::RunConfig& config);
inline bool IsAppName(const std::string& wanted) {
  return wanted.starts_with('@');
}

// Returns FailedPrecondition, listing what the client offers instead, if it has
// no data for a run with this data.dataset, which may be empty.
absl::Status CheckHasOffer(const std::string& dataset,
                           const v1::Register& client);

// Called by CheckRules (rules.h).
void CheckDatasetRules(const v1::RunConfig& config, Complaints& complaints);

}  // namespace parley

#endif  // PARLEY_COMMON_FEATURES_RULES_OFFERED_DATASETS_H_

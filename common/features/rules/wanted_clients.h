// Selects the clients that may join a run, by cohort.clients and cohort.label.
#ifndef PARLEY_COMMON_FEATURES_RULES_WANTED_CLIENTS_H_
#define PARLEY_COMMON_FEATURES_RULES_WANTED_CLIENTS_H_

#include <google/protobuf/map.h>

#include <cstddef>
#include <string>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "common/config/complaints.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Limits on the name and labels with which a client registers.
inline constexpr size_t kMaxClientName = 128;
inline constexpr int kMaxLabels = 1000;
inline constexpr size_t kMaxLabelBytes = 256;  // of a key, and of a value

// Returns whether `name` has 1 to 128 characters from A-Z a-z 0-9 . _ -.
bool IsClientName(absl::string_view name);

// Returns the run's cohort, without the clients that its study does not list.
v1::Cohort CohortWithinStudy(const v1::RunConfig& config);

// Returns whether the cohort accepts every client.
bool WantsAnybody(const v1::Cohort& cohort);

// Returns FailedPrecondition if the cohort excludes a client with this name and
// these labels. The message names no other client, so it is safe to send.
absl::Status CheckWanted(
    const v1::Cohort& cohort, absl::string_view name,
    const google::protobuf::Map<std::string, std::string>& labels);

// Returns a suffix for the word "clients", such as " named north-* or west-1,
// labelled country=de", or an empty string if every client is accepted.
std::string WantedText(const v1::Cohort& cohort);
// Returns the suffix " with the data set "labs"", or "" for an empty name.
std::string DatasetText(const std::string& dataset);
// Returns both suffixes of a run.
std::string WantedText(const v1::RunConfig& config);

// Called by CheckRules (rules.h).
void CheckWantedRules(const v1::RunConfig& config, Complaints& complaints);

// A-Z a-z 0-9 . _ -, of which the names of runs, tags and clients are made.
bool IsNameCharacter(char c);

}  // namespace parley

#endif  // PARLEY_COMMON_FEATURES_RULES_WANTED_CLIENTS_H_

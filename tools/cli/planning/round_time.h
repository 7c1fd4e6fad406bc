// Predicts the time of a round from the bytes and round trips of the protocol.
#ifndef PARLEY_TOOLS_CLI_PLANNING_ROUND_TIME_H_
#define PARLEY_TOOLS_CLI_PLANNING_ROUND_TIME_H_

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "common/costs/explain.h"
#include "common/model/parameters.h"
#include "parley/v1/run.pb.h"

namespace parley {

// The link of each site. The coordinator's own link is never the bottleneck.
struct SiteLink {
  double bits_per_second = 0;  // In each direction.
  double round_trip_seconds = 0;
};

// Parses a rate and a round-trip time, such as "20Mb/s,40ms". Returns
// InvalidArgument with the expected form.
absl::StatusOr<SiteLink> ParseSiteLink(absl::string_view text);

// The seconds that the computations of a round take.
struct RoundWork {
  double training = 0;  // Of the slowest client.
  double held_out = 0;  // Its evaluation on held-out rows.
  double test_set = 0;  // The evaluation on data.test.
  double encoding = 0;  // Of one update, with wire.compress.
  double decoding = 0;
};

// Means over the rounds after the first, in seconds. The round is shorter than
// the sum of its parts if they overlap.
struct RoundTime {
  double round = 0;
  double computing = 0;
  double sending = 0;  // Bytes on the link.
  double waiting = 0;  // Round trips, and turns for limits.transfers.
};

// `config` has its defaults filled in, and `spec` is its model's. Of `costs`,
// a federated run uses only what does not depend on `wire` or `limits`.
RoundTime PredictRoundTime(const v1::RunConfig& config, const RunCosts& costs,
                           const ParameterSpec& spec, const RoundWork& work,
                           const SiteLink& link);

}  // namespace parley

#endif  // PARLEY_TOOLS_CLI_PLANNING_ROUND_TIME_H_

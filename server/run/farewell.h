// The Goodbye that clients receive when a run ends.
#ifndef PARLEY_SERVER_RUN_FAREWELL_H_
#define PARLEY_SERVER_RUN_FAREWELL_H_

#include <optional>
#include <string>

#include "absl/time/time.h"
#include "parley/v1/admin.pb.h"
#include "parley/v1/coordinator.pb.h"

namespace parley {

// How long clients try by default to reconnect to a suspended run.
inline constexpr absl::Duration kResumeWithin = absl::Minutes(10);

// How long a coordinator waits after its run to notify disconnected clients,
// which redial at least every 15 s.
inline constexpr absl::Duration kLinger = absl::Seconds(20);

// If `resumes` is true, a stopped run tells its clients to reconnect later.
// The Goodbye never has the run's own reason, which may quote a site's errors
// or columns.
// A diverged run withholds its model, so gossip peers remove their copies.
v1::Goodbye FarewellOf(v1::RunState state, v1::Cause::Code cause, bool resumes);

// Returns the offer that the run makes to all its members once it has finished,
// or nothing if it has no devices or no model for them.
std::optional<v1::FinishedFleet> FinishedFleetOf(const v1::RunConfig& config);

// Returns the Notice with that offer.
v1::ServerMessage OfferFinalModel(const std::string& run,
                                  const v1::FinishedFleet& fleet,
                                  absl::Duration age);

}  // namespace parley

#endif  // PARLEY_SERVER_RUN_FAREWELL_H_

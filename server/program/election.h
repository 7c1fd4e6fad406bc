// Decides which of the coordinators that share a folder leads.
#ifndef PARLEY_SERVER_PROGRAM_ELECTION_H_
#define PARLEY_SERVER_PROGRAM_ELECTION_H_

#include <memory>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"

namespace parley {

// An election need not be exclusive at all times, because a Fence keeps a
// former leader from doing harm. Its destructor gives up the lead.
// Thread-compatible.
class Election {
 public:
  virtual ~Election() = default;

  // Takes the lead if it is free, or renews it. Returns the empty string if
  // this process leads, and otherwise a description of the leader. Unavailable
  // means that the next call may succeed.
  virtual absl::StatusOr<std::string> Campaign() = 0;

  // How often the leader must call Campaign, and for how long it may continue
  // to lead while the calls fail.
  virtual absl::Duration renew_every() const = 0;
  virtual absl::Duration renew_within() const = 0;
};

// The leader is the process that holds a flock on a file in the folder.
absl::StatusOr<std::unique_ptr<Election>> MakeLockElection(
    const std::string& folder);

struct LeaseOptions {
  std::string name;
  absl::Duration duration;
  std::string account;  // The folder with ca.crt, namespace and token.
};

// The leader is the holder of a Kubernetes Lease, by the rules of client-go's
// package leaderelection. Returns FailedPrecondition outside a pod.
absl::StatusOr<std::unique_ptr<Election>> MakeLeaseElection(
    LeaseOptions options);

}  // namespace parley

#endif  // PARLEY_SERVER_PROGRAM_ELECTION_H_

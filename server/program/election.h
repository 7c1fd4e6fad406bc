// Decides which of the coordinators that share a folder leads.
#ifndef PARLEY_SERVER_PROGRAM_ELECTION_H_
#define PARLEY_SERVER_PROGRAM_ELECTION_H_

#include <memory>
#include <string>
#include <utility>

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

  // A leader that has not called Campaign for this long is replaced.
  virtual absl::Duration duration() const = 0;
  // For how long after its last successful call the leader may continue.
  virtual absl::Duration renew_within() const = 0;
  // How often the leader must call Campaign. As in client-go, it is 2 s of 15.
  absl::Duration renew_every() const { return duration() * 2 / 15; }
};

// A candidate's view of the record that the leader renews. Clocks may differ,
// so a record expires when it has not changed for long by the candidate's own.
class ObservedRecord {
 public:
  absl::Duration UnchangedFor(const std::string& record, absl::Time now) {
    if (std::exchange(record_, record) != record) since_ = now;
    return now - since_;
  }

 private:
  std::string record_;
  absl::Time since_;
};

// The leader is the process that holds a flock on a file in the folder, and
// keeps changing that file. Otherwise a candidate replaces the file.
absl::StatusOr<std::unique_ptr<Election>> MakeLockElection(
    const std::string& folder, absl::Duration duration);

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

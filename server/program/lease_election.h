// The seam between the election by a Lease and the Kubernetes API server.
#ifndef PARLEY_SERVER_PROGRAM_LEASE_ELECTION_H_
#define PARLEY_SERVER_PROGRAM_LEASE_ELECTION_H_

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "server/program/election.h"

namespace parley {

struct LeaseReply {
  int status = 0;
  std::string body = {};
  std::string retry_after = {};  // The value of that header.
};

// Thread-compatible.
class LeaseApi {
 public:
  virtual ~LeaseApi() = default;

  // Reads the Lease with GET, creates it with POST or replaces it with PUT.
  // Fails if the whole reply has not arrived within `timeout`.
  virtual absl::StatusOr<LeaseReply> Send(const std::string& method,
                                          const std::string& body,
                                          absl::Duration timeout) = 0;
  // Reads a monotonic clock.
  virtual absl::Time Now() = 0;
};

// Like the function in election.h, for the candidate named `identity`.
std::unique_ptr<Election> MakeLeaseElection(LeaseOptions options,
                                            std::string identity,
                                            std::unique_ptr<LeaseApi> api);

}  // namespace parley

#endif  // PARLEY_SERVER_PROGRAM_LEASE_ELECTION_H_

// What a person's tools ask of a running coordinator.
#ifndef PARLEY_CLIENT_RPC_ADMIN_CLIENT_H_
#define PARLEY_CLIENT_RPC_ADMIN_CLIENT_H_

#include <atomic>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "common/rpc/channel.h"
#include "parley/v1/admin.grpc.pb.h"

namespace parley {

// Blocking calls. Unavailable: nobody answers at the address.
// DeadlineExceeded: no answer within the timeout. NotFound: the coordinator has
// no such run; an empty one means what StatusRequest says. FailedPrecondition:
// the coordinator speaks another version of the protocol. Thread-safe.
class AdminClient {
 public:
  // Errors are those of Dial. Nothing is sent yet.
  static absl::StatusOr<std::unique_ptr<AdminClient>> Create(
      const std::string& address, const DialOptions& options,
      absl::Duration timeout = absl::Seconds(10));

  absl::StatusOr<v1::RunStatus> GetStatus(const std::string& run = "");

  // Calls `on_change` with the present status, then with each change, until it
  // returns false or the run ends.
  absl::Status Watch(
      const std::string& run,
      absl::FunctionRef<bool(const v1::RunStatus& status)> on_change);

  // The name of the run.
  absl::StatusOr<std::string> Stop(const std::string& run,
                                   const std::string& reason);

  // InvalidArgument: what is wrong with the run file, a line each.
  // FailedPrecondition: the coordinator has no queue. Waits for its answer
  // however long it reads the data.
  absl::StatusOr<v1::SubmitReply> Submit(v1::SubmitRequest request);

  // Deletes a run and returns the size of its files, however long that takes.
  // Fails as RunAdmin::Remove does.
  absl::StatusOr<uint64_t> Remove(const std::string& run);

  // As RunAdmin::Runs.
  absl::StatusOr<std::vector<v1::RunStatus>> ListRuns();

  absl::StatusOr<v1::ListSitesReply> ListSites();
  absl::Status ForgetSite(const std::string& name);

  // Hands a run's file over as it comes, from `offset` on, until `take` fails,
  // whose error is returned. NotFound also where there is no such file, or not
  // yet. OutOfRange: it is shorter, as it was begun anew. However long it
  // takes.
  absl::Status ReadFile(
      const std::string& run, v1::RunFile file, uint64_t offset,
      absl::FunctionRef<absl::Status(absl::string_view bytes)> take);

 private:
  AdminClient(std::string address, std::unique_ptr<v1::Admin::Stub> stub,
              TlsFiles tls, absl::Duration timeout)
      : address_(std::move(address)),
        stub_(std::move(stub)),
        tls_(std::move(tls)),
        timeout_(timeout) {}
  absl::Status Ended(const grpc::Status& status) const;
  // Precedes every call, and asks the coordinator until it has agreed once.
  absl::Status Greet();
  void SetDeadline(grpc::ClientContext* context) const;

  const std::string address_;  // for people
  const std::unique_ptr<v1::Admin::Stub> stub_;
  const TlsFiles tls_;
  const absl::Duration timeout_;
  std::atomic<bool> greeted_ = false;
};

}  // namespace parley

#endif  // PARLEY_CLIENT_RPC_ADMIN_CLIENT_H_

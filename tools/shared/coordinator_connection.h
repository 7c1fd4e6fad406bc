// The connection through which every command reaches a coordinator.
#ifndef PARLEY_TOOLS_SHARED_COORDINATOR_CONNECTION_H_
#define PARLEY_TOOLS_SHARED_COORDINATOR_CONNECTION_H_

#include <functional>
#include <memory>
#include <string>
#include <type_traits>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "client/rpc/admin_client.h"
#include "common/base/status_macros.h"
#include "tools/shared/admin_target.h"

namespace parley {

// Returns whether an error means that no coordinator has responded.
bool IsUnreachable(const absl::Status& error);

struct CoordinatorLocation {
  std::string address;
  std::string run;  // The run in the folder, if the target is a run's folder.
  // A folder with the coordinator's socket, if this user may open one.
  std::string socket_folder = {};
};

// Finds the coordinator of a run's folder, a queue's folder or HOST:PORT.
// Returns Unavailable if the folder has no coordinator at present, and NotFound
// if `target` is none of these.
absl::StatusOr<CoordinatorLocation> LocateCoordinator(
    const std::string& target);

// Looks for the coordinator at the first call, and again after a call that did
// not reach it, so that it finds one that has restarted or taken over. It uses
// the first of a kit's addresses that responds, and a folder's socket if no
// certificates are given. If none responds, but the kit has several addresses
// or the folder has a standby, it waits for a takeover. Thread-compatible.
class CoordinatorConnection {
 public:
  // `timeout` is as for AdminClient.
  explicit CoordinatorConnection(AdminTarget target,
                                 absl::Duration timeout = absl::Seconds(10))
      : target_(std::move(target)), timeout_(timeout) {}
  CoordinatorConnection(const CoordinatorConnection&) = delete;
  CoordinatorConnection& operator=(const CoordinatorConnection&) = delete;
  ~CoordinatorConnection() { Close(); }

  // Invokes `method` with an AdminClient and `arguments`, as in
  // Call(&AdminClient::Stop, run, reason). If the coordinator is lost
  // meanwhile, a query is repeated at its successor. Other calls are not, since
  // they may have had their effect. Also fails as LocateCoordinator and Dial
  // do.
  template <typename Method, typename... Arguments>
  std::invoke_result_t<Method, AdminClient&, Arguments...> Call(
      Method method, Arguments&&... arguments) {
    auto result = CallOnce(method, arguments...);
    if constexpr (std::is_same_v<Method, decltype(&AdminClient::GetStatus)> ||
                  std::is_same_v<Method, decltype(&AdminClient::ListRuns)> ||
                  std::is_same_v<Method, decltype(&AdminClient::ListSites)>) {
      if (lost_in_call_ && MayHaveStandby())
        return CallOnce(method, arguments...);
    }
    return result;
  }

  // As AdminClient::ReadFile. It is repeated like a query, unless bytes have
  // arrived, because the successor's file may differ.
  absl::Status ReadFile(
      const std::string& run, v1::RunFile file, uint64_t offset,
      absl::FunctionRef<absl::Status(absl::string_view)> take);

  // Looks for the coordinator once, for a caller that does its own waiting.
  absl::Status TryConnect();

  // Returns `run`, or if that is empty, the run in the target's folder. An
  // empty result leaves the choice to the coordinator. Fails as Call does.
  absl::StatusOr<std::string> ResolveRun(const std::string& run);

  // Makes the next call look for the coordinator again. It starts at the kit's
  // next address, because a coordinator that hangs takes the whole timeout to
  // fail.
  void Disconnect();

  const AdminTarget& target() const { return target_; }
  bool has_responded() const { return has_responded_; }

 private:
  template <typename Method, typename... Arguments>
  std::invoke_result_t<Method, AdminClient&, Arguments&...> CallOnce(
      Method method, Arguments&... arguments) {
    lost_in_call_ = false;
    PARLEY_RETURN_IF_ERROR(Connect());
    auto result = std::invoke(method, *client_, arguments...);
    if constexpr (std::is_same_v<decltype(result), absl::Status>) {
      NoteOutcome(result);
    } else {
      NoteOutcome(result.status());
    }
    return result;
  }

  bool MayHaveStandby() const;
  void Close();
  absl::Status Connect();
  absl::Status ConnectToKit();
  absl::Status ConnectTo(const std::string& address, const Security& security);
  void NoteOutcome(const absl::Status& outcome);

  const AdminTarget target_;
  const absl::Duration timeout_;
  std::unique_ptr<AdminClient> client_;  // Null while disconnected.
  int socket_folder_ = -1;               // The descriptor that client_ uses.
  std::string folder_run_;
  bool has_responded_ = false;
  bool lost_in_call_ = false;  // The last call was sent, but not answered.
};

}  // namespace parley

#endif  // PARLEY_TOOLS_SHARED_COORDINATOR_CONNECTION_H_

// Connects a run with `messages` to its app, which runs in the script that
// started the coordinator, or in a child process.
#ifndef PARLEY_SERVER_ROUND_MESSAGE_RELAY_H_
#define PARLEY_SERVER_ROUND_MESSAGE_RELAY_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "common/model/parameters.h"
#include "server/round/round_events.h"

namespace parley {

class AppProcess;
class Bridge;

// Call Start once, and Close before whatever its function uses is destroyed.
// Call the other methods one at a time. They block until the script has read.
class MessageRelay {
 public:
  // Removes the masks from a sum's vector, and is otherwise as SumStore::Open.
  using Unmask = absl::StatusOr<Tally> (*)(const effect::OpenSum& request,
                                           ParameterVector& vector);

  // The app runs in `process`, or else behind the borrowed `bridge`.
  MessageRelay(std::unique_ptr<AppProcess> process, Bridge* bridge,
               Unmask unmask);
  ~MessageRelay();

  // Calls `on_step` with each step of the app, on a thread of its own. An error
  // is the last call, and means that the app has failed. A child's output goes
  // to `on_line`.
  void Start(std::function<void(absl::StatusOr<event::AppStep>)> on_step,
             std::function<void(std::string)> on_line);
  void Close();

  // Tells the app a message's reply, or an error as in effect::Deliver.
  void Deliver(int64_t id, const absl::StatusOr<absl::string_view>& reply,
               const std::vector<std::string>& summed_clients = {},
               double unit = 0);
  void Announce(const effect::Presence& presence);

  // These add up the masked vectors of an AppSum, which all have one size, and
  // remove the masks.
  void DiscardSum() { sum_ = ParameterVector(); }
  void AddToSum(absl::string_view masked);
  absl::StatusOr<Tally> OpenSum(const effect::OpenSum& request) {
    return unmask_(request, sum_);
  }
  void DeliverSum(const effect::DeliverSum& result);

 private:
  // Waits for the app's next step. Returns Aborted if the script is gone.
  absl::StatusOr<event::AppStep> Collect();

  const std::unique_ptr<AppProcess> process_;  // May be null.
  Bridge& bridge_;
  const Unmask unmask_;
  ParameterVector sum_;
  std::atomic<bool> closing_ = false;
  int64_t last_id_ = 0;  // Only thread_ uses it.
  std::thread thread_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_ROUND_MESSAGE_RELAY_H_

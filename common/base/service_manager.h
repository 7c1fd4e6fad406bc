// Notifies systemd, or another service manager, with sd_notify(3) datagrams.
#ifndef PARLEY_COMMON_BASE_SERVICE_MANAGER_H_
#define PARLEY_COMMON_BASE_SERVICE_MANAGER_H_

#include <functional>
#include <string>

#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "common/base/executor.h"
#include "common/base/mutex.h"

namespace parley {

// Sends nothing if no service manager is listening. Thread-safe after
// construction.
class ServiceManager {
 public:
  // Construct it in main before any threads start. It removes its variables
  // from the environment so that children do not inherit them.
  ServiceManager();
  ~ServiceManager();
  ServiceManager(const ServiceManager&) = delete;
  ServiceManager& operator=(const ServiceManager&) = delete;

  // Sets the text that `systemctl status` shows.
  void TellStatus(absl::string_view status) { Notify("", status); }

 private:
  friend class ServiceBeat;

  // `status` is omitted if it is empty or unchanged.
  void Notify(absl::string_view state, absl::string_view status);
  bool Send(absl::string_view text, int flags) REQUIRES(mu_);

  std::string socket_;  // empty without a service manager
  absl::Duration watchdog_ = absl::InfiniteDuration();

  Mutex mu_;
  int fd_ GUARDED_BY(mu_) = -1;
  bool failed_ GUARDED_BY(mu_) = false;  // and logged
  std::string status_ GUARDED_BY(mu_);   // as last sent
};

// Sends watchdog pings while a service runs. Main calls Beat repeatedly, and
// each ping passes through the event loop, so the service manager restarts the
// program if that loop hangs.
class ServiceBeat {
 public:
  // Reports that the service is ready. Borrows all pointers. `status` is called
  // on `loop` and returns the program's current status.
  ServiceBeat(ServiceManager* manager, Executor* loop,
              std::function<std::string()> status);

  // Returns how often to call Beat: infinite without a service manager.
  absl::Duration every() const;
  void Beat();

  // Reports that the program is shutting down.
  void TellStopping() { manager_->Notify("STOPPING=1\n", ""); }

 private:
  ServiceManager* const manager_;
  const std::function<std::string()> status_;
  Sequence loop_;  // its destructor waits for running closures
};

}  // namespace parley

#endif  // PARLEY_COMMON_BASE_SERVICE_MANAGER_H_

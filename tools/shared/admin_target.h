// The flags and arguments with which a command names a coordinator.
#ifndef PARLEY_TOOLS_SHARED_ADMIN_TARGET_H_
#define PARLEY_TOOLS_SHARED_ADMIN_TARGET_H_

#include <atomic>
#include <cstddef>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "common/base/flags.h"
#include "common/rpc/tls/credentials.h"
#include "tools/shared/event_printer.h"

namespace parley {

struct AdminTarget {
  // Returns `name`, or the kit's address that is in use.
  const std::string& current() const {
    return kit_addresses.empty()
               ? name
               : kit_addresses[*failovers % kit_addresses.size()];
  }

  // A run's folder, a queue's folder or HOST:PORT. Some commands also accept a
  // file.
  std::string name;
  Security security = {};
  // All of a kit's addresses, if `name` was taken from it. It is the first.
  std::vector<std::string> kit_addresses = {};
  // Copies share this count, so that a command passes a dead address only once.
  std::shared_ptr<std::atomic<size_t>> failovers =
      std::make_shared<std::atomic<size_t>>(0);
  // This is twice the default time until a silent leader is replaced.
  // python/parley/_connection.py has the same limit.
  absl::Duration takeover_patience = absl::Seconds(30);
  EventPrinter events = {};  // Reports a wait for a takeover.
};

// Adds --run, for coordinators with several.
void AddRunFlag(Flags& flags, std::string* run);

// Adds --kit, the --tls-* flags and --insecure.
void AddSecurityFlags(Flags& flags, Security* security);

// Returns the target `named`, or if that is empty, the coordinator in --kit.
// The result's name is empty if there is neither. All errors are usage errors,
// such as an unreadable kit.
//
// If no TLS flag is given, and no other coordinator, the result has the kit
// with which this user has joined. A kit from `parley join` is refreshed. The
// folder of `parley serve` stands for its queue.
absl::StatusOr<AdminTarget> TargetOrKit(const std::string& named,
                                        const Security& security,
                                        const EventPrinter& events = {});

// Like TargetOrKit, for a target that is the command's first argument and is
// followed by `others` more. `flags` must allow it to be left out. If it is and
// there is no kit, the error says that `usage` is missing.
absl::StatusOr<AdminTarget> TargetArgument(
    const Flags& flags, const Security& security,
    absl::string_view usage = "RUN_FOLDER|HOST:PORT", size_t others = 0);

}  // namespace parley

#endif  // PARLEY_TOOLS_SHARED_ADMIN_TARGET_H_

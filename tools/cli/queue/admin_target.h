// Which coordinator a command talks to, about which of its runs, and how.
#ifndef PARLEY_TOOLS_CLI_QUEUE_ADMIN_TARGET_H_
#define PARLEY_TOOLS_CLI_QUEUE_ADMIN_TARGET_H_

#include <memory>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "client/rpc/admin_client.h"
#include "common/base/flags.h"
#include "common/rpc/tls/credentials.h"
#include "parley/v1/admin.pb.h"

namespace parley {

// How the run ended, where `target` is the folder of one that did; nullopt
// where that is not known here. InvalidArgument: the folder's status is
// damaged.
absl::StatusOr<std::optional<v1::RunStatus>> FinalStatusOf(
    const std::string& target);

// "run NAME finished: all rounds are done".
std::string FormatEnd(const v1::RunStatus& status);

// A coordinator, and its run that is meant; empty: as StatusRequest says.
struct AdminTarget {
  std::string address;
  std::string run;
  // Of its socket, where we may use that: it needs no certificates. Valid while
  // this program runs. Empty: there is none.
  std::string socket = {};
};

// Of a run's folder on this machine, the folder of a queue, or HOST:PORT.
// FailedPrecondition: the folder has no coordinator at present. NotFound:
// neither such a folder nor an address.
absl::StatusOr<AdminTarget> TargetOf(const std::string& target);

// Adds --run, for coordinators with several.
void AddRunFlag(Flags& flags, std::string* run);

// Adds --kit, the --tls-* flags and --insecure.
void AddSecurityFlags(Flags& flags, Security* security);

// Returns `given`, or if that is empty, the coordinator's address in --kit: the
// first that responds, if the kit has several. Returns an empty string if there
// is neither. All errors are usage errors, such as an unreadable kit.
//
// If no TLS flag is given, and no other coordinator, `security` gets the kit
// with which this user has joined. A kit from `parley join` is renewed if that
// is due. The folder of `parley serve` stands for its queue.
absl::StatusOr<std::string> TargetOrKit(const std::string& given,
                                        Security& security);

// Like TargetOrKit, for a target that is the command's first argument and is
// followed by `others` more. `flags` must allow it to be left out. If it is and
// there is no kit, the error says that `usage` is missing.
absl::StatusOr<std::string> TargetArgument(
    const Flags& flags, Security& security,
    absl::string_view usage = "RUN_FOLDER|HOST:PORT", size_t others = 0);

// As TargetOf and AdminClient::Create, by the socket where there is one and no
// certificates are given; `run`, where it is empty, is then the target's.
absl::StatusOr<std::unique_ptr<AdminClient>> ConnectTo(
    const std::string& target, const Security& security, std::string* run);

// Shows how a run goes, by lines for people or JSON, until it has ended. The
// last status; Unavailable: the coordinator left before.
absl::StatusOr<v1::RunStatus> ShowRun(AdminClient& client,
                                      const std::string& run, bool json);

// Prints how a run ended, unless `json`, or the error. Returns the exit code.
int ReportEnd(const absl::StatusOr<v1::RunStatus>& last, bool json);

}  // namespace parley

#endif  // PARLEY_TOOLS_CLI_QUEUE_ADMIN_TARGET_H_

// Makes all authorization decisions of a coordinator.
#ifndef PARLEY_SERVER_ACCESS_ACCESS_H_
#define PARLEY_SERVER_ACCESS_ACCESS_H_

#include <atomic>
#include <cstddef>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "common/base/mutex.h"
#include "common/rpc/tls/credentials.h"
#include "parley/v1/admin.pb.h"
#include "server/access/audit_log.h"
#include "server/access/policy.h"
#include "server/access/refusal_count.h"
#include "server/access/run_viewer.h"

namespace parley {

class TrustStore;

// The identity of a caller, as reported by the transport.
struct Caller {
  std::string name = {};         // from its certificate; empty if it has none
  std::string certificate = {};  // PEM
  std::string address = {};      // for logs
  bool is_owner = false;         // owns the coordinator's folder; unrestricted
  // An error if it speaks another version of the protocol, and may do nothing.
  absl::Status version = absl::OkStatus();
};

// A long-lived call, whose caller may lose authorization while it is open.
class OpenCall {
 public:
  OpenCall(Caller caller, Action action)
      : caller_(std::move(caller)), action_(action) {}
  virtual ~OpenCall() = default;

  const Caller& caller() const { return caller_; }
  Action action() const { return action_; }

  // The run that the call takes part in, for the audit log. May be empty.
  virtual std::string run() { return ""; }

  // Ends the call. May be called repeatedly, from any thread, at any time.
  virtual void Expel(const absl::Status& why) = 0;
  // Like Expel, but the caller is expected to reconnect.
  virtual void Interrupt(const absl::Status& why) { Expel(why); }
  // Asks the caller to refresh its kit, if it can.
  virtual void OnKitOutdated() {}

 private:
  friend class Access;

  const Caller caller_;
  const Action action_;
  std::atomic<bool> ended_ = false;         // by Access
  std::atomic<bool> kit_outdated_ = false;  // Likewise.
};

// Without a policy, a caller whose certificate chain verifies may do what the
// certificate's role allows, or everything if it has none. Thread-safe.
class Access {
 public:
  // If `tls` has an authority, callers are verified against the current
  // contents of its files.
  explicit Access(std::unique_ptr<AuditLog> audit = nullptr, TlsFiles tls = {})
      : audit_(std::move(audit)), tls_(std::move(tls)) {}
  ~Access() { RecordOmittedRefusals(absl::InfiniteFuture()); }

  // Returns a shared instance without policy, revocations or audit log.
  static Access* Unrestricted();

  // Replaces the policy and expels the open calls that it does not allow.
  void SetPolicy(Policy policy);

  // Returns PermissionDenied if the caller lacks the role or is revoked, and
  // Unauthenticated if its chain fails for a reason that new files may repair.
  absl::Status Decide(const Caller& caller, Action action);
  // Like Decide, but also logs a refusal, with the `run` that it concerns.
  absl::Status Check(const Caller& caller, Action action,
                     absl::string_view run = "");
  // Like Check, for stopping `run`, which the caller may have submitted.
  absl::Status CheckStop(const Caller& caller, const v1::RunStatus& run);

  // Whoever may stop any run counts as an operator.
  RunViewer ViewerOf(const Caller& caller) {
    return {caller.name, Decide(caller, Action::kStopAny).ok()};
  }

  // Returns whether the certificate name `name` may view the live page.
  bool MayView(absl::string_view name);
  // Returns false if the role in this PEM certificate decides, and does not
  // allow that. A visitor must pass both checks.
  bool RoleMayView(const std::string& certificate);

  // Decides again on each open call. Expels those that are denied, and
  // interrupts those that are unauthenticated, so that they can reconnect with
  // renewed files.
  void ReviewOpenCalls();

  // Makes the next reviews tell the open calls that their kits are outdated.
  void MarkKitsOutdated();

  // Tracks an admitted call, and expels it once it is no longer allowed.
  void Follow(const std::shared_ptr<OpenCall>& call);

  // Writes the event `what` to the audit log, if there is one.
  void Record(absl::string_view what, const Caller& caller,
              absl::string_view run, absl::string_view reason);

  // All refusals reach the audit log here. Returns false if the caller has been
  // refused so often that this one is only counted.
  bool RecordRefusal(const Caller& caller, absl::string_view run,
                     absl::string_view reason);
  // Writes the counts of the minutes that are over at `now`.
  void RecordOmittedRefusals(absl::Time now);

 private:
  struct Rules {
    std::shared_ptr<const Policy> policy;  // may be null
    // Null if callers need no certificate.
    absl::StatusOr<std::shared_ptr<const TrustStore>> trust;

    absl::Status Check(const Caller& caller, absl::string_view role,
                       Action action) const;
  };
  Rules rules();
  std::vector<std::shared_ptr<OpenCall>> OpenCalls();
  std::string RoleOf(const std::string& certificate);
  void End(OpenCall& call, const absl::Status& why);

  const std::unique_ptr<AuditLog> audit_;  // may be null
  const TlsFiles tls_;
  Mutex mu_;
  std::shared_ptr<const Policy> policy_ GUARDED_BY(mu_);
  std::vector<std::weak_ptr<OpenCall>> open_ GUARDED_BY(mu_);
  // By certificate, because parsing one for each decision would be slow.
  std::map<std::string, std::string> roles_ GUARDED_BY(mu_);
  RefusalCount refusals_;
  size_t tidy_at_ GUARDED_BY(mu_) = 0;  // size at which open_ is pruned
};

}  // namespace parley

#endif  // PARLEY_SERVER_ACCESS_ACCESS_H_

// Who may what at a coordinator: the one place that decides it.
#ifndef PARLEY_SERVER_ACCESS_ACCESS_H_
#define PARLEY_SERVER_ACCESS_ACCESS_H_

#include <atomic>
#include <cstddef>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "common/base/mutex.h"
#include "common/rpc/credentials.h"
#include "parley/v1/admin.pb.h"
#include "server/access/audit_log.h"
#include "server/access/policy.h"
#include "server/access/refusal_count.h"

namespace parley {

class TrustStore;

// As far as the transport can tell.
struct Caller {
  std::string name = {};         // in its certificate; empty: it has none
  std::string certificate = {};  // PEM
  std::string address = {};      // for people
  bool is_owner = false;         // of the coordinator's folder: may do all
};

// A call that goes on for long. Its caller may lose the right to it meanwhile.
class OpenCall {
 public:
  OpenCall(Caller caller, Action action)
      : caller_(std::move(caller)), action_(action) {}
  virtual ~OpenCall() = default;

  const Caller& caller() const { return caller_; }
  Action action() const { return action_; }

  // The run that the call takes part in, for the audit log. May be empty.
  virtual std::string run() { return ""; }

  // Ends it. May come from any thread, at any time, and more than once.
  virtual void Expel(const absl::Status& why) = 0;
  // Breaks it off, for the caller to come again. The same holds.
  virtual void Interrupt(const absl::Status& why) { Expel(why); }

 private:
  friend class Access;

  const Caller caller_;
  const Action action_;
  std::atomic<bool> ended_ = false;  // by Access
};

// Without a policy everybody may do everything, provided that their certificate
// chain verifies. Thread-safe.
class Access {
 public:
  // If `tls` has an authority, callers are verified against the current
  // contents of its files.
  explicit Access(std::unique_ptr<AuditLog> audit = nullptr, TlsFiles tls = {})
      : audit_(std::move(audit)), tls_(std::move(tls)) {}
  ~Access() { RecordOmittedRefusals(absl::InfiniteFuture()); }

  // Of a coordinator without policy, revocations and audit log.
  static Access* Unrestricted();

  // From now on. Calls that are open and not allowed any more are expelled.
  void SetPolicy(Policy policy);

  // Returns PermissionDenied if the caller lacks the role or is revoked, and
  // Unauthenticated if its chain fails for a reason that new files may repair.
  absl::Status Decide(const Caller& caller, Action action);
  // As Decide, but also logs a refusal, with the `run` that it was about.
  absl::Status Check(const Caller& caller, Action action,
                     absl::string_view run = "");
  // Of this very run, which may be the caller's.
  absl::Status CheckStop(const Caller& caller, const v1::RunStatus& run);

  // For the live view.
  bool MayView(absl::string_view name);

  // Decides again on each open call. Expels those that are denied, and
  // interrupts those that are unauthenticated, so that they can reconnect with
  // renewed files.
  void ReviewOpenCalls();

  // Has an open call, which was let in, expelled once it is not allowed.
  void Follow(const std::shared_ptr<OpenCall>& call);

  // For the audit log.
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

    absl::Status Check(const Caller& caller, Action action) const;
  };
  Rules rules();
  void End(OpenCall& call, const absl::Status& why);

  const std::unique_ptr<AuditLog> audit_;  // null: nobody wants one
  const TlsFiles tls_;
  Mutex mu_;
  std::shared_ptr<const Policy> policy_ GUARDED_BY(mu_);
  std::vector<std::weak_ptr<OpenCall>> open_ GUARDED_BY(mu_);
  RefusalCount refusals_;
  size_t tidy_at_ GUARDED_BY(mu_) = 0;  // so many, of which some are over
};

}  // namespace parley

#endif  // PARLEY_SERVER_ACCESS_ACCESS_H_

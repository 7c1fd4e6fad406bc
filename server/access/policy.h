// The access policy, which maps certificate names to permitted actions.
#ifndef PARLEY_SERVER_ACCESS_POLICY_H_
#define PARLEY_SERVER_ACCESS_POLICY_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace parley {

enum class Action {
  kTakePart,    // in runs, as a client
  kFetchModel,  // the exported model that a run's clients train
  kView,
  kViewProgress,  // of runs, without what their sites have reported
  kSubmit,
  kStopOwn,
  kStopAny,
  kForgetSite,
  kRemoveOwn,
  kRemoveAny,
  kRenew,  // the caller's own certificate
};

// Decides for a coordinator without a policy, by the `role` that `parley certs`
// has put into the caller's certificate. Without one, everything is allowed.
absl::Status CheckCertificateRole(absl::string_view name,
                                  absl::string_view role, Action action);

// A validated v1::AccessPolicy. Immutable once parsed.
class Policy {
 public:
  // Returns InvalidArgument, with one line per problem, if `text` is invalid.
  // `path` is used only in error messages.
  static absl::StatusOr<Policy> Parse(absl::string_view text,
                                      const std::string& path);

  // Returns PermissionDenied, with the required role, unless `name` may perform
  // `action`. `name` is from a certificate, or empty if the caller has none.
  // If the `role` in the certificate is "viewer", only a rule that spells out
  // the name can allow more than viewing.
  absl::Status Check(absl::string_view name, Action action,
                     absl::string_view role = "") const;

  // Returns whether the rule for `name` has the role FROM_CERTIFICATE.
  bool UsesCertifiedRole(absl::string_view name) const;

 private:
  struct Rule {
    std::vector<std::string> patterns;  // name_pattern.h
    unsigned roles = 0;                 // a bit for each v1::Role
  };
  const Rule* Find(absl::string_view name) const;

  std::vector<Rule> rules_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_ACCESS_POLICY_H_

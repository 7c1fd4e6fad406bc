// Authentication of visitors to the live page.
#ifndef PARLEY_COMMON_HTTP_LOGIN_H_
#define PARLEY_COMMON_HTTP_LOGIN_H_

#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "common/base/mutex.h"
#include "common/http/guess_limit.h"

namespace parley {

// Returns the file's tokens, one per line, skipping blank lines and # comments.
// Returns InvalidArgument if the file is unreadable, is accessible to other
// users, has no token, or has a line that is malformed or too short.
absl::StatusOr<std::vector<std::string>> ReadTokens(const std::string& path);

// Returns the NAME of the line "user=NAME TOKEN", or "" for other lines.
std::string UserOfToken(absl::string_view line);

// The NAME of a personal token that shows the runs of all studies.
inline constexpr char kEveryUser[] = "*";
// The NAME of a token that is valid only for this path.
inline constexpr char kMetricsUser[] = "/metrics";

// Admits visitors who have a token that is currently in the file, or a verified
// certificate whose name `may_view` accepts. Thread-safe.
class Login {
 public:
  using MayView = std::function<bool(const std::string& name)>;

  // If `token_file` is empty, only certificates are accepted. A null `may_view`
  // accepts every name. Fails like ReadTokens.
  static absl::StatusOr<std::unique_ptr<Login>> Make(std::string token_file,
                                                     MayView may_view);

  struct Visitor {
    std::string authorization = "";  // the HTTP header; empty if absent
    bool has_certificate = false;
    std::string certificate_name = "";
    std::string address = "";
    bool role_may_view = true;  // by the role in the certificate
  };
  // Returns Unauthenticated for a missing or invalid token, PermissionDenied if
  // a required certificate is missing or not authorized, ResourceExhausted
  // after too many invalid tokens, or an error of ReadTokens. If a token admits
  // the visitor, sets *user to the NAME of its line "user=NAME TOKEN", or to ""
  // if the token is shared.
  absl::Status Check(const Visitor& visitor,
                     std::optional<std::string>* user = nullptr);

 private:
  Login(std::string token_file, MayView may_view)
      : token_file_(std::move(token_file)), may_view_(std::move(may_view)) {}

  const std::string token_file_;
  const MayView may_view_;
  Mutex mu_;
  GuessLimit limit_ GUARDED_BY(mu_);
  std::set<std::string> wrong_tokens_ GUARDED_BY(mu_);  // Their digests.
};

}  // namespace parley

#endif  // PARLEY_COMMON_HTTP_LOGIN_H_

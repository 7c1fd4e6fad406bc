// A member's calls to a coordinator's authority (enrolment.proto), and the kit
// in which it keeps the results.
#ifndef PARLEY_COMMON_RPC_MEMBER_CLIENT_H_
#define PARLEY_COMMON_RPC_MEMBER_CLIENT_H_

#include <atomic>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "common/rpc/tls/credentials.h"
#include "common/rpc/tls/kit.h"
#include "parley/v1/enrolment.pb.h"

namespace parley {

// Returns the errors of ReadWhole and ParseKit, with the path.
absl::StatusOr<Kit> ReadKit(const std::string& path);

// Sends `request` only to a server that MakeEnrolmentChannelCredentials accepts
// with these arguments.
absl::StatusOr<v1::MemberCredentials> CallEnrol(
    const std::string& address, const std::string& authority,
    const std::string& placeholder, const v1::EnrolRequest& request);

// Writes `kit` with these credentials to `path`, and their revocation lists
// beside it. Revocations that are already there are kept. Changes nothing
// unless the certificate is valid and is for the key in `key_file`.
absl::Status StoreCredentials(const v1::MemberCredentials& credentials, Kit kit,
                              const std::string& path,
                              const std::string& key_file);

// Puts the address that has `responded` first, and applies the coordinator's
// announcement to the others.
std::vector<std::string> UpdatedAddresses(
    const std::vector<std::string>& known, const std::string& responded,
    const v1::CoordinatorAddresses& announced);

struct RefreshOptions {
  std::vector<std::string> addresses = {};  // If empty, it tries the kit's.
  bool forgets_addresses = false;  // Whether to drop those that the kit had.
  absl::Duration timeout = absl::Seconds(30);  // For each address.
  const std::atomic<bool>* stopping =
      nullptr;  // It gives up once this is true.
};

// If `files` has a kit that renews automatically, stores the coordinator's
// current credentials and addresses in it. If the coordinator has lost
// revocations, hands them back.
absl::Status RefreshKit(const TlsFiles& files,
                        const RefreshOptions& options = {});

// Asks the coordinator of the kit in `files`.
absl::StatusOr<v1::SiteKeys> FetchSiteKeys(const TlsFiles& files);

}  // namespace parley

#endif  // PARLEY_COMMON_RPC_MEMBER_CLIENT_H_

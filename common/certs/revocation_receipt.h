// Lets a command see which revocation list the running coordinators enforce.
#ifndef PARLEY_COMMON_CERTS_REVOCATION_RECEIPT_H_
#define PARLEY_COMMON_CERTS_REVOCATION_RECEIPT_H_

#include <memory>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"

namespace parley {

// A file in the authority's subfolder `.coordinators`, which a coordinator
// keeps locked. It holds the digest of the list, and the coordinator's folder.
// Unlike a socket, it works for every user and machine that can change the
// authority. Thread-compatible.
class RevocationReceipt {
 public:
  // Replaces the receipt of any earlier coordinator of `folder`.
  static absl::StatusOr<std::unique_ptr<RevocationReceipt>> Create(
      const std::string& authority, const std::string& folder);
  ~RevocationReceipt();
  RevocationReceipt(const RevocationReceipt&) = delete;
  RevocationReceipt& operator=(const RevocationReceipt&) = delete;

  // States that the coordinator enforces these PEM lists.
  absl::Status Confirm(const std::string& lists) const;

  // Waits until all running coordinators have confirmed the authority's
  // crl.pem, and returns their number. Returns DeadlineExceeded if one does
  // not.
  static absl::StatusOr<int> AwaitAll(const std::string& authority,
                                      absl::Duration patience);

 private:
  RevocationReceipt(std::string path, std::string folder, int fd)
      : path_(std::move(path)), folder_(std::move(folder)), fd_(fd) {}

  const std::string path_, folder_;
  const int fd_;
};

}  // namespace parley

#endif  // PARLEY_COMMON_CERTS_REVOCATION_RECEIPT_H_

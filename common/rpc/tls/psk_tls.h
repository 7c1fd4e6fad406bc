// TLS 1.3 with a pre-shared key (RFC 8446, section 2.2), using OpenSSL.
#ifndef PARLEY_COMMON_RPC_TLS_PSK_TLS_H_
#define PARLEY_COMMON_RPC_TLS_PSK_TLS_H_

#include <openssl/ssl.h>

#include <cstddef>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "common/rpc/tls/openssl_ptr.h"

namespace parley {

// Reads from a non-blocking socket and appends its output to a string, so that
// one system call sends many records. Errors are Unavailable.
// Thread-compatible.
class PskTls {
 public:
  enum class Role { kClient, kServer };

  // Borrows `fd` and `out`.
  static absl::StatusOr<std::unique_ptr<PskTls>> Create(Role role,
                                                        absl::string_view key,
                                                        int fd,
                                                        std::string* out);

  // True once the other end has proved that it has the key.
  absl::StatusOr<bool> Handshake();
  // Returns the number of bytes read, or 0 if none are available yet.
  absl::StatusOr<size_t> Read(absl::Span<char> into);
  absl::Status Write(absl::string_view bytes);

 private:
  PskTls() = default;
  // Converts a failed call's result. Returns OK if the call would block.
  absl::Status Outcome(int result);

  OpensslPtr<SSL_SESSION, SSL_SESSION_free> key_;
  OpensslPtr<SSL, SSL_free> ssl_;
  size_t written_ = 0;  // with the current traffic key
};

}  // namespace parley

#endif  // PARLEY_COMMON_RPC_TLS_PSK_TLS_H_

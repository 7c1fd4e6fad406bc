// An accepted socket, with or without TLS, whose operations have deadlines.
#ifndef PARLEY_COMMON_HTTP_CONNECTION_H_
#define PARLEY_COMMON_HTTP_CONNECTION_H_

#include <openssl/ssl.h>
#include <sys/types.h>

#include <chrono>
#include <string>

#include "common/rpc/tls/openssl_ptr.h"

namespace parley {

// Borrows a non-blocking socket. Thread-compatible.
class Connection {
 public:
  using Deadline = std::chrono::steady_clock::time_point;

  explicit Connection(int socket) : socket_(socket) {}

  // Performs a TLS handshake if the peer starts one; tls() is then non-null.
  // Returns false if the handshake fails or times out.
  bool Secure(SSL_CTX* context, Deadline deadline);
  const SSL* tls() const { return tls_.get(); }

  // Waits for data and reads at most `size` bytes. Returns their number, 0 at
  // the end of the stream, or -1 on a timeout or a broken connection.
  ssize_t Read(char* out, size_t size, Deadline deadline);
  // Writes all bytes. Returns false on a timeout or a broken connection.
  bool Write(const char* data, size_t size, Deadline deadline);

  // Returns false once the peer has closed or half-closed the connection.
  bool IsOpen() const;
  // Ends the output and gives the peer time to read it. Closing immediately
  // could discard the response if some of the request is still unread.
  void Linger();

  int socket() const { return socket_; }
  std::string PeerHost() const;  // its address, without a port

 private:
  // Retries an OpenSSL operation while it waits for the socket. The result is
  // as for Read.
  template <typename Operation>
  int Drive(Operation operation, Deadline deadline);

  const int socket_;
  OpensslPtr<SSL, SSL_free> tls_;
};

}  // namespace parley

#endif  // PARLEY_COMMON_HTTP_CONNECTION_H_

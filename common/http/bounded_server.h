// cpp-httplib's server with bounds: what a peer can take of memory, time,
// threads and descriptors.
#ifndef PARLEY_COMMON_HTTP_BOUNDED_SERVER_H_
#define PARLEY_COMMON_HTTP_BOUNDED_SERVER_H_

#include <httplib.h>

#include <chrono>
#include <functional>
#include <set>
#include <string>
#include <utility>

#include "common/base/mutex.h"
#include "common/http/server_tls.h"

namespace parley {

// One request a connection, without a body: at most kMaxRequestBytes, which
// have to arrive within kReadTime, as has all of TLS's handshake. Each write
// has kWriteTime; a peer that takes longer is cut off. At most kMaxConnections
// at once: others wait to be accepted. Accepts by itself, as httplib ends for
// good where the machine lacks memory or descriptors for a moment. Bind, Serve
// on a thread of its own, Stop. Thread-safe once it is bound.
class BoundedServer final : public httplib::Server {
 public:
  static constexpr size_t kMaxRequestBytes = 32 << 10;
  static constexpr std::chrono::seconds kReadTime{5};
  static constexpr std::chrono::seconds kWriteTime{10};

  // With `tls`, which is borrowed, a request has its `ssl`; one that came
  // without TLS has none, and is to be told so.
  BoundedServer(int max_connections, ServerTls* tls);
  ~BoundedServer() override;

  // Has `handler` called for each TLS handshake that fails. Call before Serve.
  using FailedHandshakeHandler =
      std::function<void(const std::string& host, const std::string& reason)>;
  void SetFailedHandshakeHandler(FailedHandshakeHandler handler) {
    on_failed_handshake_ = std::move(handler);
  }

  // Answers until Stop, and returns when no connection is left.
  void Serve();
  // Ends all connections, whatever they do, and takes none any more.
  void Stop();

 private:
  bool process_and_close_socket(socket_t socket) override;
  bool Answer(int socket);

  const int max_connections_;
  ServerTls* const tls_;
  FailedHandshakeHandler on_failed_handshake_;
  const int wake_;  // an eventfd: stop
  Mutex mu_;
  bool stopped_ GUARDED_BY(mu_) = false;
  std::set<int> open_ GUARDED_BY(mu_);
};

}  // namespace parley

#endif  // PARLEY_COMMON_HTTP_BOUNDED_SERVER_H_

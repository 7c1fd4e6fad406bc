// Blocking TCP sockets over loopback, for what benchmarks compare Parley with.
// Any error ends the program.
#ifndef PARLEY_TESTS_BENCH_LOOPBACK_H_
#define PARLEY_TESTS_BENCH_LOOPBACK_H_

#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>

#include "common/base/log.h"

namespace parley {

inline sockaddr_in Loopback(int port) {
  sockaddr_in address = {};
  address.sin_family = AF_INET;
  address.sin_port = htons(static_cast<uint16_t>(port));
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  return address;
}

// Sends at once, as do the sockets that it accepts.
inline int EagerSocket() {
  const int fd = socket(AF_INET, SOCK_STREAM, 0), on = 1;
  PARLEY_CHECK(setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on)) == 0);
  return fd;
}

// At any free port, which it tells.
inline int ListenOnLoopback(int* port) {
  const int fd = EagerSocket();
  sockaddr_in address = Loopback(0);
  auto* const at = reinterpret_cast<sockaddr*>(&address);
  socklen_t size = sizeof(address);
  PARLEY_CHECK(bind(fd, at, size) == 0 && listen(fd, SOMAXCONN) == 0 &&
               getsockname(fd, at, &size) == 0);
  *port = ntohs(address.sin_port);
  return fd;
}

inline int DialLoopback(int port) {
  const int fd = EagerSocket();
  const sockaddr_in to = Loopback(port);
  PARLEY_CHECK(
      connect(fd, reinterpret_cast<const sockaddr*>(&to), sizeof(to)) == 0);
  return fd;
}

inline void WriteAll(int fd, const void* data, size_t size) {
  for (const char* at = static_cast<const char*>(data); size > 0;) {
    const ssize_t n = write(fd, at, std::min<size_t>(size, 1 << 20));
    PARLEY_CHECK(n > 0);
    at += n;
    size -= n;
  }
}

inline void ReadAll(int fd, void* data, size_t size) {
  PARLEY_CHECK(recv(fd, data, size, MSG_WAITALL) == static_cast<ssize_t>(size));
}

}  // namespace parley

#endif  // PARLEY_TESTS_BENCH_LOOPBACK_H_

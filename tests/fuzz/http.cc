// Requests of the live view, as its server gets them: over a socket.
#include <arpa/inet.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

#include <cerrno>
#include <string>

#include "absl/strings/match.h"
#include "common/base/log.h"
#include "server/http/http_server.h"
#include "tests/fuzz/target.h"
#include "tests/unit/http/live_runs.h"

namespace parley {
namespace {

std::unique_ptr<HttpServer> StartServer(LiveRuns* runs) {
  v1::RunStatus status;
  status.set_run("a");
  status.set_folder("/nowhere/a");
  runs->Tell(status);
  auto server = HttpServer::Start(HttpServer::Options(), runs);
  PARLEY_CHECK(server.ok());
  return *std::move(server);
}

// On a port of this machine's own.
int Connect(int port) {
  const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  sockaddr_in address = {};
  address.sin_family = AF_INET;
  address.sin_port = htons(static_cast<uint16_t>(port));
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  if (connect(fd, reinterpret_cast<const sockaddr*>(&address),
              sizeof(address)) != 0) {
    PARLEY_CHECK(errno == EINTR);  // libFuzzer's timer sends signals.
    close(fd);
    return Connect(port);
  }
  const timeval patience = {.tv_sec = 0, .tv_usec = 100'000};
  setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof(patience));
  return fd;
}

}  // namespace

PARLEY_FUZZ(http) {
  static LiveRuns runs;
  static const std::unique_ptr<HttpServer> server = StartServer(&runs);
  const int fd = Connect(server->port());
  // Whole, as the server would wait for the rest of it.
  const std::string request = absl::StrCat(input, "\r\n\r\n");
  send(fd, request.data(), request.size(), MSG_NOSIGNAL);
  char answer[16 << 10];
  ssize_t got;
  do {
    got = recv(fd, answer, sizeof(answer), 0);
  } while (got > 0 && !absl::StrContains(absl::string_view(answer, got),
                                         "event-stream"));  // has no end
  close(fd);
}

}  // namespace parley

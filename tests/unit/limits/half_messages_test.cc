// Messages that never end, held by a client of few words: gRPC's own would send
// them whole.
#include <arpa/inet.h>
#include <gtest/gtest.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstdint>
#include <map>
#include <string>

#include "absl/strings/str_cat.h"
#include "client/rpc/coordinator_client.h"
#include "server/rpc/server.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/rpc/fake_coordinator.h"

namespace parley {
namespace {

constexpr int64_t kQuota = 64 << 20;
constexpr int kStreams = 100;
constexpr int64_t kMessage = 4 << 20;

uint32_t Number(const void* bytes, int size) {
  uint32_t x = 0;
  for (int i = 0; i < size; ++i)
    x = x << 8 | static_cast<const uint8_t*>(bytes)[i];
  return x;
}
std::string Bytes(uint32_t x, int size) {
  std::string bytes;
  while (size-- > 0) bytes += static_cast<char>(x >> 8 * size);
  return bytes;
}

// RFC 9113, as far as it takes to send.
class Http2 {
 public:
  enum Type : uint8_t {
    kData = 0,
    kHeaders = 1,
    kReset = 3,
    kSettings = 4,
    kPing = 6,
    kGoAway = 7,
    kWindow = 8
  };

  explicit Http2(int port) : socket_(socket(AF_INET, SOCK_STREAM, 0)) {
    sockaddr_in address = {};
    address.sin_family = AF_INET;
    address.sin_port = htons(static_cast<uint16_t>(port));
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    EXPECT_EQ(connect(socket_, reinterpret_cast<sockaddr*>(&address),
                      sizeof(address)),
              0);
    Write("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
    Send(kSettings, 0, 0, "");
  }
  ~Http2() { close(socket_); }

  void Call(uint32_t stream, const std::string& path) {
    const auto field = [](const std::string& name, const std::string& value) {
      return std::string(1, '\0') + static_cast<char>(name.size()) + name +
             static_cast<char>(value.size()) + value;
    };
    Send(
        kHeaders, /*END_HEADERS*/ 4, stream,
        absl::StrCat("\x83\x86", field(":path", path), field(":authority", "x"),
                     field("content-type", "application/grpc"),
                     field("te", "trailers")));
    windows_[stream] = 0;
  }
  // As much of `left` bytes as there is a window for.
  int64_t SendZeros(uint32_t stream, int64_t left, const std::string& first) {
    const int64_t n =
        std::min({left, int64_t{16384}, window_, initial_ + windows_[stream]});
    if (n <= 0) return 0;
    std::string data = first;
    data.resize(n, '\0');
    Send(kData, 0, stream, data);
    window_ -= n;
    windows_[stream] -= n;
    return n;
  }
  // Takes one frame in. False: a call was broken off, or the connection.
  bool Hear() {
    std::array<uint8_t, 9> head;
    if (!Read(head.data(), head.size())) return false;
    std::string body(Number(head.data(), 3), '\0');
    if (!Read(body.data(), body.size())) return false;
    const uint8_t type = head[3], flags = head[4];
    const uint32_t stream = Number(&head[5], 4);
    if (type == kWindow) {
      (stream == 0 ? window_ : windows_[stream]) += Number(body.data(), 4);
    } else if (type == kSettings && flags == 0) {
      for (size_t i = 0; i < body.size(); i += 6) {
        if (Number(&body[i], 2) != 4) continue;
        initial_ = Number(&body[i + 2], 4);
      }
      Send(kSettings, /*ACK*/ 1, 0, "");
    } else if (type == kPing && flags == 0) {
      Send(kPing, /*ACK*/ 1, 0, body);
    }
    return type != kReset && type != kGoAway && type != kHeaders;
  }

 private:
  void Write(const std::string& bytes) {
    // What the other end has closed already is told by Read.
    (void)!send(socket_, bytes.data(), bytes.size(), MSG_NOSIGNAL);
  }
  void Send(uint8_t type, uint8_t flags, uint32_t stream,
            const std::string& body) {
    Write(absl::StrCat(Bytes(static_cast<uint32_t>(body.size()), 3),
                       Bytes(type, 1), Bytes(flags, 1), Bytes(stream, 4),
                       body));
  }
  bool Read(void* out, size_t size) {
    return size == 0 ||
           recv(socket_, out, size, MSG_WAITALL) == static_cast<ssize_t>(size);
  }

  const int socket_;
  int64_t window_ = 65535, initial_ = 65535;
  std::map<uint32_t, int64_t> windows_;  // beyond initial_
};

TEST(HalfMessagesTest, ManyTakeNoMoreMemoryThanTheyMay) {
  FakeCoordinator coordinator;
  coordinator.echo = true;
  ASSERT_OK_AND_ASSIGN(
      const auto server,
      RpcServer::Start({.memory_bytes = kQuota}, &coordinator, &coordinator));
  {
    Http2 greedy(server->port());
    std::map<uint32_t, int64_t> sent;
    for (int i = 0; i < kStreams; ++i) {
      greedy.Call(2 * i + 1, "/parley.v1.Coordinator/Upload");
      sent[2 * i + 1] = 0;
    }
    const std::string prefix("\0\0\x40\0\0", 5);  // of a message of kMessage
    int64_t all = 0;
    do {
      for (bool moves = true; moves;) {
        moves = false;
        for (auto& [stream, bytes] : sent) {
          const int64_t n = greedy.SendZeros(stream, kMessage - bytes,
                                             bytes == 0 ? prefix : "");
          moves |= n > 0;
          bytes += n;
          all += n;
        }
      }
      ASSERT_LT(all, 3 * kQuota) << "it takes whatever comes";
    } while (greedy.Hear());
    // How much gRPC accepts before it pushes back depends on its version.
    EXPECT_GT(all, kMessage / 2);
  }
  // Others are served.
  CoordinatorClient client{DialOptions()};
  absl::Status closed;
  for (int tries = 0; tries < 100; ++tries) {
    RecordingListener listener;
    const auto session = client.OpenSession(
        absl::StrCat("127.0.0.1:", server->port()), &listener);
    v1::ClientMessage message;
    message.mutable_heartbeat();
    session->Send(message);
    if (!listener.AwaitMessages(1).empty()) return;
    closed = listener.AwaitClosed();
  }
  FAIL() << closed;
}

}  // namespace
}  // namespace parley

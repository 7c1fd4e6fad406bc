#include "common/rpc/process.h"

#include <gmock/gmock.h>
#include <grpc/support/log.h>
#include <grpcpp/version_info.h>
#include <gtest/gtest.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <string>

#include "absl/strings/str_cat.h"
#include "common/rpc/channel.h"
#include "common/rpc/library_log.h"
#include "parley/v1/admin.pb.h"
#include "tests/unit/rpc/test_certificates.h"

namespace parley {
namespace {

void MakeProtobufComplain() {
  TuneProcess();
  v1::RunStatus latin1;
  latin1.set_detail("\xE9");
  for (int i = 0; i < 1000; ++i) (void)latin1.SerializeAsString();
  for (int i = 0; i < 1000; ++i) {
#ifdef GOOGLE_LOG
    GOOGLE_LOG(WARNING) << "number " << i;
#else
    ABSL_LOG(WARNING).AtLocation("google/protobuf/a.cc", 1) << "number " << i;
#endif
  }
  _exit(0);
}

// The limit on lines applies to the whole process, so this needs a new one.
TEST(ProcessTest, WhatProtobufSaysIsInTheLogAndDoesNotFillIt) {
  GTEST_FLAG_SET(death_test_style, "threadsafe");
  EXPECT_EXIT(MakeProtobufComplain(), testing::ExitedWithCode(0),
              "^[^\n]* W protobuf: [^\n]*parley.v1.RunStatus.detail[^\n]*\n"
              "([^\n]* W protobuf: number [0-3]\n){4}$");
}

void MakeGrpcComplain() {
  TuneProcess();
  for (const char* reason : {"Handshake timed out", "another reason"}) {
#if GRPC_CPP_VERSION_MINOR >= 65
    ABSL_LOG(ERROR) << "cancel_check_peer error: " << reason;
#else
    gpr_log(GPR_ERROR, "cancel_check_peer error: %s", reason);
#endif
  }
  _exit(0);
}

TEST(ProcessTest, AHandshakeThatTimesOutIsNotLogged) {
  GTEST_FLAG_SET(death_test_style, "threadsafe");
  EXPECT_EXIT(MakeGrpcComplain(), testing::ExitedWithCode(0),
              "^[^\n]* gRPC: [^\n]*another reason\n$");
}

TEST(ProcessTest, FindsFailedHandshakesInTheLogsOfOldAndNewGrpc) {
  EXPECT_EQ(HandshakeFailureIn(
                "Handshake failed with fatal error SSL_ERROR_SSL: "
                "error:0A000086:SSL routines::certificate verify failed."),
            "certificate verify failed");
  EXPECT_EQ(HandshakeFailureIn(
                "Handshake failed with error SSL_ERROR_SSL: "
                "error:0A000086:SSL routines::certificate verify failed: "
                "unable to get local issuer certificate"),
            "certificate verify failed");
  EXPECT_EQ(HandshakeFailureIn("Subchannel failed: a:b:c:d:e:f"), "");
}

TEST(ProcessTest, HangingUpDuringAHandshakeIsNotLogged) {
  TuneProcess();
  const int listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  sockaddr_in address = {};
  address.sin_family = AF_INET;
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  auto* const name = reinterpret_cast<sockaddr*>(&address);
  socklen_t size = sizeof(address);
  ASSERT_EQ(bind(listener, name, size), 0);
  ASSERT_EQ(getsockname(listener, name, &size), 0);
  ASSERT_EQ(listen(listener, 1), 0);
  const TestCertificates certificates;
  DialOptions options;
  options.security.tls.ca = certificates.authority();
  auto channel =
      Dial(absl::StrCat("127.0.0.1:", ntohs(address.sin_port)), options);
  ASSERT_TRUE(channel.ok());

  (*channel)->GetState(/*try_to_connect=*/true);
  const int connection = accept(listener, nullptr, nullptr);
  char byte;
  while (recv(connection, &byte, 1, MSG_DONTWAIT) < 0 && errno == EAGAIN) {
    // A channel without calls advances only while somebody waits for it.
    (*channel)->WaitForConnected(std::chrono::system_clock::now() +
                                 std::chrono::milliseconds(10));
  }
  testing::internal::CaptureStderr();
  channel->reset();
  while (read(connection, &byte, 1) > 0) continue;
  EXPECT_EQ(testing::internal::GetCapturedStderr(), "");
  close(connection);
  close(listener);
}

}  // namespace
}  // namespace parley

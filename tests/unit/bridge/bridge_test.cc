#include "common/bridge/bridge.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <csignal>
#include <cstdlib>
#include <cstring>
#include <future>
#include <string>
#include <utility>
#include <vector>

#include "common/base/stop_signals.h"
#include "common/bridge/app_process.h"

namespace parley {
namespace {

using ::testing::HasSubstr;

// The test plays the script.
class BridgeTest : public ::testing::Test {
 protected:
  void SetUp() override {
    std::array<int, 2> ends = {};
    ASSERT_EQ(socketpair(AF_UNIX, SOCK_STREAM, 0, ends.data()), 0);
    script_ = ends[1];
    bridge_ = *Bridge::Create(ends[0]);
  }
  void TearDown() override {
    bridge_.reset();
    close(script_);
  }

  std::future<absl::StatusOr<v1::BridgeResult>> StartCall(
      const BridgeCallOptions& options = {}) {
    return std::async(std::launch::async, [this, options] {
      v1::BridgeRequest request;
      request.mutable_train()->set_round(7);
      return bridge_->Call(request, options);
    });
  }

  // Sets memory_ to the request's descriptor, if it has one.
  v1::BridgeRequest Receive() {
    uint32_t size = 0;
    iovec into = {&size, sizeof(size)};
    std::vector<char> control(CMSG_SPACE(sizeof(int)));
    msghdr message = {};
    message.msg_iov = &into;
    message.msg_iovlen = 1;
    message.msg_control = control.data();
    message.msg_controllen = control.size();
    EXPECT_EQ(recvmsg(script_, &message, MSG_WAITALL), 4);
    if (const cmsghdr* const header = CMSG_FIRSTHDR(&message)) {
      std::memcpy(&memory_, CMSG_DATA(header), sizeof(int));
    }
    std::string bytes(size, '\0');
    EXPECT_EQ(recv(script_, bytes.data(), size, MSG_WAITALL), size);
    v1::BridgeRequest request;
    EXPECT_TRUE(request.ParseFromString(bytes));
    return request;
  }

  void Write(const std::string& bytes) const {
    ASSERT_EQ(write(script_, bytes.data(), bytes.size()), bytes.size());
  }
  void Send(const v1::BridgeReply& reply) const {
    const auto size = static_cast<uint32_t>(reply.ByteSizeLong());
    Write(std::string(reinterpret_cast<const char*>(&size), sizeof(size)) +
          reply.SerializeAsString());
  }

  StopSignals signals_;
  std::unique_ptr<Bridge> bridge_;
  int script_ = -1;
  int memory_ = -1;
};

TEST_F(BridgeTest, ChildsAnswerToACancelledCallIsDiscarded) {
  TearDown();
  std::array<int, 2> ends = {};
  ASSERT_EQ(socketpair(AF_UNIX, SOCK_STREAM, 0, ends.data()), 0);
  script_ = ends[1];
  bridge_ = Bridge::ToChild(ends[0], getpid());
  const std::atomic<bool> cancelled = true;
  EXPECT_TRUE(
      absl::IsCancelled(StartCall({.cancelled = &cancelled}).get().status()));
  EXPECT_TRUE(Receive().has_train());
  EXPECT_TRUE(Receive().has_cancel());
  auto next = StartCall();
  v1::BridgeReply reply;
  reply.mutable_result()->set_examples(1);
  Send(reply);
  EXPECT_TRUE(Receive().has_train());
  reply.mutable_result()->set_examples(2);
  Send(reply);
  EXPECT_EQ(next.get()->examples(), 2);
}

TEST_F(BridgeTest, EndOfAnAppFailsItsCallsButNotTheProgram) {
  setenv("PARLEY_APP_PYTHON", "echo", /*replace=*/1);
  auto app = AppProcess::Start({"\nold\r\033[92mlast\033[0m\n"}, "");
  unsetenv("PARLEY_APP_PYTHON");
  ASSERT_TRUE(app.ok());
  std::vector<std::string> lines;
  (*app)->ForwardOutput(
      [&lines](std::string line) { lines.push_back(std::move(line)); });
  EXPECT_TRUE(absl::IsAborted((*app)->bridge().Call({}).status()));
  EXPECT_THAT(std::string((*app)->End().message()),
              HasSubstr("exited with code 0"));
  EXPECT_THAT(lines, testing::Contains("last"));
  EXPECT_EQ(signals_.Wait(absl::ZeroDuration()), 0);
}

TEST_F(BridgeTest, ScriptChangesSharedVectorInPlace) {
  ParameterVector vector(DType::kFloat32, 3);
  vector.As<float>()[1] = 2;
  ASSERT_TRUE(vector.Share().ok());
  const ParameterVector* const shared = &vector;
  std::atomic<double> fraction = -1;
  auto call = StartCall({.memory = {&shared, 1}, .fraction = &fraction});
  EXPECT_EQ(Receive().train().round(), 7);
  EXPECT_NE(ftruncate(memory_, 0), 0);
  float value = 0;
  ASSERT_EQ(pread(memory_, &value, sizeof(value), sizeof(float)), 4);
  ASSERT_EQ(pwrite(memory_, &value, sizeof(value), 2 * sizeof(float)), 4);
  close(memory_);
  v1::BridgeReply reply;
  reply.set_progress(0.5);
  Send(reply);
  reply.mutable_result()->set_examples(12);
  Send(reply);
  EXPECT_EQ(call.get()->examples(), 12);
  EXPECT_EQ(fraction, 0.5);
  EXPECT_THAT(vector.As<float>(), ::testing::ElementsAre(0, 2, 2));
}

TEST_F(BridgeTest, CancelledCallWaitsForTheAnswer) {
  const std::atomic<bool> cancelled = true;
  auto call = StartCall({.cancelled = &cancelled});
  EXPECT_TRUE(Receive().has_train());
  EXPECT_TRUE(Receive().has_cancel());
  v1::BridgeReply reply;
  reply.set_failure("cancelled here");
  Send(reply);
  EXPECT_THAT(
      call.get().status(),
      StatusIs(absl::StatusCode::kFailedPrecondition, "cancelled here"));
}

TEST_F(BridgeTest, EndOfScriptFailsCallsAndStopsTheProgram) {
  auto call = StartCall();
  Receive();
  shutdown(script_, SHUT_RDWR);
  EXPECT_THAT(call.get().status().ToString(), HasSubstr("has ended"));
  EXPECT_TRUE(absl::IsAborted(StartCall().get().status()));
  EXPECT_EQ(signals_.Wait(), SIGTERM);
}

TEST_F(BridgeTest, OversizedFrameIsRefusedAtOnce) {
  auto call = StartCall();
  Receive();
  Write("\xff\xff\xff\xff");
  EXPECT_THAT(call.get().status().ToString(), HasSubstr("4294967295 bytes"));
  EXPECT_EQ(signals_.Wait(), SIGTERM);
}

TEST_F(BridgeTest, AnswerWithoutCallStopsTheProgram) {
  v1::BridgeReply reply;
  reply.mutable_result();
  Send(reply);
  EXPECT_EQ(signals_.Wait(), SIGTERM);
  EXPECT_THAT(StartCall().get().status().ToString(),
              HasSubstr("without a call"));
}

TEST(BridgeCreateTest, RefusesWhatIsNotASocket) {
  std::array<int, 2> ends = {};
  ASSERT_EQ(pipe(ends.data()), 0);
  for (const int64_t descriptor : {int64_t{ends[0]}, int64_t{-1}, 1L << 40}) {
    EXPECT_TRUE(absl::IsInvalidArgument(Bridge::Create(descriptor).status()));
  }
  close(ends[0]);
  close(ends[1]);
}

}  // namespace
}  // namespace parley

#include "common/base/service_manager.h"

#include <gtest/gtest.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <cstddef>
#include <cstdlib>
#include <cstring>
#include <string>

#include "absl/strings/str_cat.h"
#include "common/base/log.h"
#include "tests/support/manual_executor.h"

namespace parley {
namespace {

// The manager's end of the socket, which has no file.
class ServiceManagerTest : public testing::Test {
 protected:
  ServiceManagerTest() {
    const std::string name = absl::StrCat("@parley-test-", getpid());
    setenv("NOTIFY_SOCKET", name.c_str(), 1);
    sockaddr_un address = {};
    address.sun_family = AF_UNIX;
    std::memcpy(address.sun_path + 1, name.data() + 1, name.size() - 1);
    PARLEY_CHECK(bind(fd_, reinterpret_cast<const sockaddr*>(&address),
                      offsetof(sockaddr_un, sun_path) + name.size()) == 0);
  }
  ~ServiceManagerTest() override { close(fd_); }

  // What came next; empty: nothing has come.
  std::string Heard() {
    char text[1000];
    const ssize_t size = recv(fd_, text, sizeof(text), MSG_DONTWAIT);
    return size < 0 ? "" : std::string(text, size);
  }

  const int fd_ = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  ManualExecutor loop_;
  std::string status_ = "waits";
};

TEST_F(ServiceManagerTest, HearsOfAServiceFromItsEventLoop) {
  setenv("WATCHDOG_USEC", "3000000", 1);
  ServiceManager manager;
  EXPECT_EQ(std::getenv("NOTIFY_SOCKET"), nullptr);  // not for children
  EXPECT_EQ(std::getenv("WATCHDOG_USEC"), nullptr);
  manager.TellStatus("reads\nits data");
  EXPECT_EQ(Heard(), "STATUS=reads its data\n");

  ServiceBeat beat(&manager, &loop_, [this] { return status_; });
  EXPECT_EQ(Heard(), "READY=1\n");
  EXPECT_EQ(beat.every(), absl::Seconds(1));
  beat.Beat();
  EXPECT_EQ(Heard(), "");  // as the loop does not run
  loop_.RunAll();
  EXPECT_EQ(Heard(), "WATCHDOG=1\nSTATUS=waits\n");
  beat.Beat();
  loop_.RunAll();
  EXPECT_EQ(Heard(), "WATCHDOG=1\n");
  beat.TellStopping();
  EXPECT_EQ(Heard(), "STOPPING=1\n");
  EXPECT_EQ(Heard(), "");
}

TEST_F(ServiceManagerTest, WithoutAWatchdogItHearsWhatIsNew) {
  setenv("WATCHDOG_USEC", "3000000", 1);
  setenv("WATCHDOG_PID", "1", 1);  // another process is watched
  ServiceManager manager;
  ServiceBeat beat(&manager, &loop_, [this] { return status_; });
  EXPECT_EQ(Heard(), "READY=1\n");
  for (const char* status : {"waits", "waits", "works"}) {
    status_ = status;
    beat.Beat();
    loop_.RunAll();
  }
  EXPECT_EQ(Heard(), "STATUS=waits\n");
  EXPECT_EQ(Heard(), "STATUS=works\n");
  EXPECT_EQ(Heard(), "");
}

TEST_F(ServiceManagerTest, NobodyIsToldWhereNobodyAsked) {
  unsetenv("NOTIFY_SOCKET");
  ServiceManager manager;
  ServiceBeat beat(&manager, &loop_, [this] { return status_; });
  EXPECT_EQ(beat.every(), absl::InfiniteDuration());
  beat.Beat();
  EXPECT_TRUE(loop_.idle());
  EXPECT_EQ(Heard(), "");
}

TEST_F(ServiceManagerTest, OneThatIsNotThereIsNamedOnce) {
  setenv("NOTIFY_SOCKET", "/nowhere/notify", 1);
  ServiceManager manager;
  testing::internal::CaptureStderr();
  manager.TellStatus("reads");
  manager.TellStatus("reads");
  const std::string said = testing::internal::GetCapturedStderr();
  const std::string want =
      "the service manager at NOTIFY_SOCKET=/nowhere/notify: No "
      "such file or directory";
  EXPECT_NE(said.find(want), std::string::npos) << said;
  EXPECT_EQ(said.find(want), said.rfind(want)) << said;
}

}  // namespace
}  // namespace parley

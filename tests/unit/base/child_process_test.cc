#include "common/base/child_process.h"

#include <gtest/gtest.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <fstream>
#include <string>
#include <thread>

namespace parley {
namespace {

int WaitStatusOf(pid_t child) {
  int status = -1;
  if (child > 0) waitpid(child, &status, 0);
  return status;
}

int ShellStatus(const std::string& script, const ChildOptions& options = {}) {
  return WaitStatusOf(StartChild({"/bin/sh", "-c", script}, options).first);
}

TEST(StartChildTest, SearchesOnlyOnRequest) {
  const ChildOptions search = {.lookup = ChildOptions::kSearchPath};
  EXPECT_EQ(StartChild({"true"}, {.folder = "/"}).second, ENOENT);
  EXPECT_EQ(WaitStatusOf(StartChild({"true"}, search).first), 0);
  EXPECT_EQ(StartChild({"no-such-program"}, search).second, ENOENT);
  EXPECT_EQ(StartChild({"true"}, {.folder = "/dev/null"}).second, ENOTDIR);
}

TEST(StartChildTest, ScriptWithoutInterpreterLine) {
  std::string path = ::testing::TempDir() + "/scriptXXXXXX";
  close(mkstemp(path.data()));
  std::ofstream(path) << "exit 0\n";
  EXPECT_EQ(StartChild({path}, {}).second, EACCES);
  chmod(path.c_str(), 0700);
  EXPECT_EQ(StartChild({path}, {.lookup = ChildOptions::kSearchPath}).second,
            ENOEXEC);
  EXPECT_EQ(WaitStatusOf(
                StartChild({path}, {.lookup = ChildOptions::kLikeShell}).first),
            0);
  unlink(path.c_str());
}

TEST(StartChildTest, SetsAndUnsetsVariables) {
  for (const char* name : {"CHILD_A", "CHILD_B"}) setenv(name, "old", 1);
  EXPECT_EQ(ShellStatus("[ $CHILD_A$CHILD_B = newold ]",
                        {.variables = {"CHILD_A=new"}}),
            0);
  EXPECT_EQ(
      ShellStatus("[ $CHILD_A$CHILD_B = new ]",
                  {.variables = {"CHILD_A=new"}, .unset_prefix = "CHILD_"}),
      0);
}

TEST(StartChildTest, KeepsDescriptor) {
  const int fd = memfd_create("kept", MFD_CLOEXEC);
  const std::string script = "[ -e /dev/fd/" + std::to_string(fd) + " ]";
  EXPECT_EQ(ShellStatus(script, {.keep_fds = {fd}}), 0);
  EXPECT_NE(ShellStatus(script), 0);
  close(fd);
}

TEST(StartChildTest, ResetsIgnoredSignals) {
  const auto on_pipe = signal(SIGPIPE, SIG_IGN),
             on_hup = signal(SIGHUP, SIG_IGN);
  const std::string script = "kill -HUP $$; kill -PIPE $$";
  EXPECT_EQ(ShellStatus(script), 0);
  EXPECT_EQ(ShellStatus(script, {.reset = ChildOptions::kSigpipe}), SIGPIPE);
  EXPECT_EQ(ShellStatus(script, {.reset = ChildOptions::kAllSignals}), SIGHUP);
  EXPECT_EQ(signal(SIGPIPE, on_pipe), SIG_IGN);
  EXPECT_EQ(signal(SIGHUP, on_hup), SIG_IGN);
}

TEST(StartChildTest, InheritsOrReplacesSignalMask) {
  sigset_t hangup = {}, before;
  sigaddset(&hangup, SIGHUP);
  pthread_sigmask(SIG_SETMASK, &hangup, &before);
  const auto blocks = [](const std::string& bits, const ChildOptions& options) {
    return WaitStatusOf(StartChild({"/bin/grep", "-qx", "SigBlk:.0*" + bits,
                                    "/proc/self/status"},
                                   options)
                            .first) == 0;
  };
  EXPECT_TRUE(blocks("0", {.mask = &ChildOptions::kEmptyMask}));
  EXPECT_TRUE(blocks("1", {}));
  pthread_sigmask(SIG_SETMASK, &before, nullptr);
}

TEST(StartChildTest, SetsGroupAndDiesWithCaller) {
  for (const auto group : {ChildOptions::kSameGroup, ChildOptions::kNewGroup,
                           ChildOptions::kNewSession}) {
    pid_t child = 0;
    std::thread([&] {
      child = StartChild({"/bin/sleep", "60"},
                         {.group = group, .death_signal = SIGKILL})
                  .first;
      EXPECT_EQ(getpgid(child) == child, group != ChildOptions::kSameGroup);
      EXPECT_EQ(getsid(child) == child, group == ChildOptions::kNewSession);
    }).join();
    EXPECT_EQ(WaitStatusOf(child), SIGKILL);
  }
}

TEST(RunChildTest, SeparatesOutputAndErrors) {
  std::string output;
  const auto append = [&](absl::string_view text) {
    output += std::string(text);
    return absl::OkStatus();
  };
  EXPECT_EQ(RunChild({{"sh", "-c", "cat; pwd; echo note >&2"}, "/"}, append)
                .value_or("failed"),
            "note");
  EXPECT_EQ(output, "/\n");
  EXPECT_EQ(RunChild({{"no-such-program"}}, append).status(),
            absl::ErrnoToStatus(ENOENT, "cannot run no-such-program"));
}

}  // namespace
}  // namespace parley

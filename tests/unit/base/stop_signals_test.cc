#include "common/base/stop_signals.h"

#include <gtest/gtest.h>
#include <unistd.h>

#include <csignal>
#include <filesystem>
#include <fstream>
#include <string>
#include <thread>

#include "common/base/log.h"

namespace parley {
namespace {

TEST(StopSignalsTest, TellsTheSignal) {
  StopSignals signals;
  kill(getpid(), SIGTERM);
  EXPECT_EQ(signals.Wait(), SIGTERM);
  kill(getpid(), SIGINT);
  EXPECT_EQ(signals.Wait(), SIGINT);
}

TEST(StopSignalsTest, SighupStopsWhereNobodySaysOtherwise) {
  {
    StopSignals signals;
    kill(getpid(), SIGHUP);
    EXPECT_EQ(signals.Wait(), SIGHUP);
    kill(getpid(), SIGHUP);  // the shell after its terminal
    kill(getpid(), SIGTERM);
    EXPECT_EQ(signals.Wait(), SIGTERM);
  }
  std::signal(SIGHUP, SIG_IGN);  // as nohup does
  StopSignals signals;
  kill(getpid(), SIGHUP);
  kill(getpid(), SIGTERM);
  EXPECT_EQ(signals.Wait(), SIGTERM);
  std::signal(SIGHUP, SIG_DFL);
}

std::string Text(const std::string& path) {
  std::ifstream file(path);
  return std::string(std::istreambuf_iterator<char>(file), {});
}

// In a process of its own, as its log stays in a file.
TEST(StopSignalsTest, SighupOpensTheLogAnew) {
  const std::string path =
      testing::TempDir() + "/log" + std::to_string(getpid());
  const std::string moved = path + ".1";
  EXPECT_EXIT(
      {
        StopSignals signals;
        if (!LogToFile(path).ok()) _exit(1);
        LogInfo("before");
        std::filesystem::rename(path, moved);
        LogInfo("between");
        kill(getpid(), SIGHUP);
        kill(getpid(), SIGTERM);
        if (signals.Wait() != SIGTERM) _exit(2);
        LogInfo("after");
        _exit(0);
      },
      testing::ExitedWithCode(0), "");
  EXPECT_NE(Text(moved).find("between"), std::string::npos);
  EXPECT_EQ(Text(moved).find("after"), std::string::npos);
  EXPECT_NE(Text(path).find("after"), std::string::npos);
  std::filesystem::remove(path);
  std::filesystem::remove(moved);
}

TEST(StopSignalsTest, ASignalEndsAProgramThatPrepares) {
  EXPECT_EXIT(
      {
        StopSignals signals;
        bool prepared = false;
        PrepareUnlessStopped(signals, "prepares", 1, [&] { prepared = true; });
        if (!prepared) _exit(2);
        PrepareUnlessStopped(signals, "prepares", 3, [] {
          kill(getpid(), SIGTERM);
          pause();
        });
      },
      testing::ExitedWithCode(3), "exiting: Terminated");
}

TEST(StopSignalsTest, WakeEndsTheWait) {
  StopSignals signals;
  signals.Wake();
  EXPECT_EQ(signals.Wait(), 0);
  std::thread waker([&signals] { signals.Wake(); });
  EXPECT_EQ(signals.Wait(), 0);
  waker.join();
}

TEST(StopSignalsTest, TimesOut) {
  StopSignals signals;
  EXPECT_EQ(signals.Wait(absl::Milliseconds(5)), 0);
  EXPECT_EQ(signals.Wait(absl::ZeroDuration()), 0);
}

}  // namespace
}  // namespace parley

#include "common/bridge/app_process.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cstdlib>
#include <future>
#include <string>
#include <utility>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/cli/temp_folder.h"

namespace parley::app_process_test {
namespace {

TEST(AppProcess, EndsAHungAppAndItsChildren) {
  const TempFolder dir;
  const std::string pipe = dir.Path("pipe");
  const std::string app = dir.WriteScript("app", R"(
    exec 9>pipe
    trap '' INT TERM
    sleep 600 &
    printf '10 %%\r\033[1mready\033[0m\n'
    wait)");
  ASSERT_EQ(mkfifo(pipe.c_str(), 0600), 0);
  pollfd writers = {open(pipe.c_str(), O_RDONLY | O_NONBLOCK), POLLIN, 0};
  std::promise<std::string> line;

  setenv("PARLEY_APP_PYTHON", app.c_str(), 1);
  const auto process = AppProcess::Start({}, dir.path());
  unsetenv("PARLEY_APP_PYTHON");
  ASSERT_OK(process.status());
  auto printed = line.get_future();
  (*process)->ForwardOutput(
      [&line](std::string text) { line.set_value(std::move(text)); });
  EXPECT_EQ(printed.get(), "ready");

  EXPECT_THAT((*process)->End(),
              StatusIs(absl::StatusCode::kInternal, "signal 9"));
  // The pipe is closed only when the child has ended too.
  EXPECT_EQ(poll(&writers, 1, 60'000), 1);
  close(writers.fd);
}

}  // namespace
}  // namespace parley::app_process_test

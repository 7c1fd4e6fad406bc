#include "tools/shared/await_run.h"

#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/cli/temp_folder.h"

namespace parley::await_run_test {
namespace {

class AwaitRunTest : public testing::Test {
 protected:
  absl::StatusOr<v1::RunStatus> Await(const AdminTarget& target,
                                      const AwaitOptions& options = {}) {
    CoordinatorConnection coordinator(target);
    const auto on_event = [this](const WaitEvent& event) {
      events_.push_back(event.kind);
      if (event.kind == WaitEvent::kRetryFailed) EndRun();
      return true;
    };
    return AwaitRun(coordinator, "ours", on_event, options);
  }

  void EndRun() {
    temp_.Write("status.json", R"({"run": "ours", "state": "finished"})");
  }

  // Nothing listens there.
  std::string Address(const std::string& name) const {
    return "unix:" + temp_.Path(name);
  }

  TempFolder temp_;
  std::vector<WaitEvent::Kind> events_;
};

TEST_F(AwaitRunTest, WaitsOnlyForATakeoverIfNoAddressHasEverResponded) {
  const auto last =
      Await({.name = Address("first"),
             .kit_addresses = {Address("first"), Address("second")},
             .takeover_patience = absl::Milliseconds(1)});
  EXPECT_THAT(last, StatusIs(absl::StatusCode::kUnavailable, "/first"));
  EXPECT_THAT(last, StatusIs(absl::StatusCode::kUnavailable, "/second"));
  EXPECT_THAT(events_, testing::IsEmpty());
}

TEST_F(AwaitRunTest, NamesTheOtherRunThatAFolderHas) {
  temp_.Write("status.json", R"({"run": "theirs", "state": "finished"})");
  EXPECT_THAT(Await({temp_.Path("")}),
              StatusIs(absl::StatusCode::kNotFound, "is theirs, not ours"));
}

TEST_F(AwaitRunTest, GivesUpOnAnAbsentCoordinator) {
  EXPECT_THAT(Await({Address("none")}, {.patience = absl::Milliseconds(1),
                                        .await_first_response = true}),
              StatusIs(absl::StatusCode::kUnavailable, "did not return"));
  EXPECT_THAT(events_, testing::ElementsAre(WaitEvent::kDisconnected));
}

TEST_F(AwaitRunTest, ReadsAnEndThatItMissedFromTheFolder) {
  temp_.Write("journal", "");
  ASSERT_OK_AND_ASSIGN(const v1::RunStatus last,
                       Await({temp_.path()}, {.await_first_response = true}));
  EXPECT_EQ(last.state(), v1::FINISHED);
  EXPECT_THAT(events_, testing::ElementsAre(WaitEvent::kDisconnected,
                                            WaitEvent::kRetryFailed,
                                            WaitEvent::kStatus));
}

}  // namespace
}  // namespace parley::await_run_test

#include "server/algorithms/attendance.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

namespace parley {
namespace {

TEST(Attendance, WaitsUntilEnoughOfTheNamedClientsArePresent) {
  const auto is_present = [](const std::string& name) {
    return name == "b" || name == "other";
  };
  EXPECT_TRUE(Attendance({"c", "b", "a"}, 1, is_present).suffices());
  const Attendance clients({"c", "b", "a"}, 2, is_present);
  EXPECT_FALSE(clients.suffices());
  EXPECT_THAT(clients.present(), ::testing::ElementsAre("b"));
  EXPECT_THAT(clients.missing(), ::testing::ElementsAre("c", "a"));
  const step::Wait wait = clients.Wait("why");
  EXPECT_EQ(wait.awaited, 1);
  EXPECT_TRUE(wait.started);
  EXPECT_EQ(wait.until, absl::InfiniteFuture());
}

TEST(Attendance, NamesAtMostFiveClients) {
  EXPECT_EQ(NameSome({"a", "b", "c", "d", "e"}), "a, b, c, d, e");
  EXPECT_EQ(NameSome({"a", "b", "c", "d", "e", "f"}),
            "a, b, c, d, e and others");
}

}  // namespace
}  // namespace parley

// No site hears what another site has reported.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "server/run/farewell.h"
#include "tests/unit/round_machine/round_world.h"

namespace parley {
namespace {

TEST(Discretion, AWaitingSiteDoesNotHearAnothersError) {
  for (const bool leaves : {false, true}) {
    RoundWorld world(SmallRun(leaves ? 3 : 2, 1));
    std::string heard;
    world.on_message = [&heard](const std::string& name,
                                const v1::ServerMessage& message) {
      if (name == "a") heard += message.DebugString();
    };
    world.Join("a");
    world.Join("b");
    if (leaves) {
      v1::ClientMessage message;
      message.mutable_leave()->set_reason("cannot read ward_seven.csv");
      message.mutable_leave()->set_unfit(true);
      world.Say("b", message);
      world.Advance(absl::Seconds(12), {"a"});
    } else {
      world.Answer("a");
      world.Fail("b", "cannot read ward_seven.csv");
      world.Advance(absl::Seconds(25), {"a", "b"});
    }
    EXPECT_THAT(world.status->detail(), testing::HasSubstr("ward_seven"));
    EXPECT_THAT(heard, testing::HasSubstr("waiting for"));
    EXPECT_THAT(heard, testing::Not(testing::HasSubstr("ward_seven")));
  }
}

TEST(Discretion, AFarewellHasNoDetails) {
  const auto told = [](v1::RunState state, const std::string& reason) {
    return FarewellOf(state, reason, /*resumes=*/false).reason();
  };
  EXPECT_THAT(told(v1::FAILED, "round 1: b: no column hiv"),
              testing::Not(testing::HasSubstr("hiv")));
  EXPECT_EQ(told(v1::FINISHED, "2 of 3 peers completed: b left: /data/b.csv"),
            "2 of 3 peers completed");
  EXPECT_EQ(told(v1::FINISHED, "all rounds are done"), "all rounds are done");
  EXPECT_EQ(told(v1::STOPPED, "stopped: Terminated"), "stopped: Terminated");
}

}  // namespace
}  // namespace parley

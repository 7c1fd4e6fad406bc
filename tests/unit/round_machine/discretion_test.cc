// No site hears what another site has reported.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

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

}  // namespace
}  // namespace parley

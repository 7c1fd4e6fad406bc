// A peer at work, whose rendezvous tells it of members that are none, come and
// go as they like, or stand in another order.
#include <gtest/gtest.h>

#include <atomic>
#include <memory>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "client/program/rendezvous_peer.h"
#include "client/session/config_trainer.h"
#include "client/session/machine/message_check.h"
#include "common/base/clock.h"
#include "common/setup/load.h"
#include "common/setup/start.h"
#include "common/wire/spec.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/files/files_testing.h"
#include "tests/unit/limits/nonsense.h"
#include "tests/unit/rpc/fake_coordinator.h"

namespace parley {
namespace {

constexpr char kPeerRun[] = R"(
    name: "run"
    model { logistic {} features: 2 }
    data { partition { parts: 2 } }
    local { sgd { batch_size: 2 steps: 3 } step_size { initial: 0.1 } }
    gossip { topology { ring {} } edge_seconds: 0.1 }
    stop { rounds: 1000000 })";

v1::Membership Members(int64_t epoch, int count) {
  v1::Membership members;
  members.set_epoch(epoch);
  members.set_first_round(1);
  for (int i = 0; i < count; ++i) {
    v1::Membership::Member& member = *members.add_member();
    member.set_index(i);
    member.set_name(i == 0 ? "ann" : absl::StrCat("peer-", epoch, "-", i));
    member.set_address("127.0.0.1:1");  // nobody listens there
  }
  return members;
}

TEST(LyingRendezvousTest, ItsPeerEndsInOrder) {
  const v1::RunConfig config = *LoadRunText(kPeerRun, "run.textproto");
  const std::string data =
      "csv:" + WriteBytes(NewPath("mine.csv"), "a,b,y\n1,2,0\n2,1,1\n") +
      ",target=y";
  ASSERT_OK_AND_ASSIGN(const auto trainer,
                       MakeConfigTrainer(config, std::nullopt, data));
  const TempFolder state;
  const std::unique_ptr<Clock> clock = MakeRealClock();
  RendezvousPeerOptions options;
  options.state = state.path();
  options.clock = clock.get();
  const auto peer = MakeRendezvousPeer(options);
  ASSERT_OK(peer->Listen("127.0.0.1:1"));

  int begun = 0;
  for (uint64_t seed = 0; seed < 30; ++seed) {
    SCOPED_TRACE(seed);
    Rng rng(seed, "members");
    const auto next = [&](int64_t epoch) {
      v1::ServerMessage message;
      *message.mutable_membership() =
          Members(epoch, 1 + static_cast<int>(rng.Below(5)));
      if (rng.Below(3) == 0) Garble(rng, message.mutable_membership());
      if (rng.Below(10) == 0 && message.membership().member_size() > 0) {
        message.mutable_membership()->mutable_member(0)->set_index(7);
      }
      // What the session lets through.
      return WhyNotTaken(&message).empty() ? message.membership()
                                           : Members(epoch, 3);
    };
    DoneStatus done;
    PeerHost::Setup setup;
    *setup.registered.mutable_config() = config;
    setup.registered.set_spec_hash(ModelSpecOf(config)->Hash());
    setup.registered.set_lease_ms(100);
    setup.membership = Members(0, 3);
    setup.name = "ann";
    setup.incarnation = 7;
    setup.trainer = trainer.get();
    setup.on_report = [](const v1::PeerReport&) {};
    setup.on_done =
        [heard = done.callback()](absl::StatusOr<v1::PeerDone> ended) mutable {
          std::move(heard)(ended.status());
        };
    ASSERT_OK(peer->Begin(std::move(setup)));
    ++begun;
    for (int64_t epoch = 1; epoch < 50; ++epoch) peer->Update(next(epoch));
    peer->Stop("the test is over");
    EXPECT_FALSE(done.Await().ok());
  }
  EXPECT_EQ(begun, 30);
}

}  // namespace
}  // namespace parley

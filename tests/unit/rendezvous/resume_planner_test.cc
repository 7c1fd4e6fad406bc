#include "server/rendezvous/resume_planner.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "common/wire/peer_checkpoint.h"

namespace parley {
namespace {

// Peer b has left, and returns with a checkpoint that it shares with peer a.
bool RollsBackForAFormerPeer(const std::vector<std::string>& members) {
  v1::Membership membership;
  membership.set_epoch(2);
  for (int index = 0; const std::string& name : members) {
    v1::Membership::Member& member = *membership.add_member();
    member.set_index(index++);
    member.set_name(name);
    member.set_incarnation(1);
  }
  PeerTable peers(2, /*stays=*/false, membership, /*told_rounds=*/300);
  const std::vector<std::string> first = {"a", "b"};
  for (int index = 0; index < 2; ++index) {
    v1::Register request;
    request.set_name(first[index]);
    request.set_incarnation(1);
    request.set_peer_address("host:1");
    v1::PeerStatus& status = *request.mutable_peer_status();
    status.set_keeps_checkpoints(true);
    if (index == 0) status.set_running_epoch(2);
    *status.add_checkpoint() = CheckpointHead(0, 0, 70, first, index);
    peers.Register(request, std::nullopt, absl::UnixEpoch());
    peers.Find(first[index])->connected = true;
  }
  const v1::RunConfig config;
  return ResumePlanner(&config, &peers)
      .Decide(1, absl::UnixEpoch())
      .has_value();
}

TEST(ResumePlannerTest, AFormerPeerDoesNotDisplaceANewerOne) {
  EXPECT_TRUE(RollsBackForAFormerPeer({"a"}));
  EXPECT_FALSE(RollsBackForAFormerPeer({"a", "c"}));
}

}  // namespace
}  // namespace parley

// Numbers that both ends of the protocol must agree on.
#ifndef PARLEY_COMMON_WIRE_PROTOCOL_H_
#define PARLEY_COMMON_WIRE_PROTOCOL_H_

#include <cstdint>

namespace parley {

// Raise it, also in python/parley/_wire.py, whenever an older program would
// compute something else or skip a check.
inline constexpr uint32_t kProtocolVersion = 2;
inline constexpr int64_t kChunkBytes = 1 << 20;  // what a sender aims at
// Between peers, who fold each chunk while it is in the cache.
inline constexpr int64_t kPeerChunkBytes = 512 << 10;
inline constexpr int64_t kMaxChunkBytes = 4 << 20;  // what a receiver takes
// A chunk's data and what precedes it: what a server, or a peer, takes at once.
inline constexpr int64_t kMaxMessageBytes = kMaxChunkBytes + (64 << 10);
// One control message of a client, and of one peer to another.
inline constexpr int64_t kMaxControlBytes = 4 << 20;
inline constexpr int64_t kMaxPeerControlBytes = 1 << 20;
// One message of a coordinator: it may name a hundred thousand tensors, twice.
inline constexpr int64_t kMaxServerMessageBytes = 64 << 20;
// A payload's spec is left out of an UpdateReady where it is longer: its hash
// stands for it.
inline constexpr int64_t kMaxSpecBytes = 256 << 10;
// A transfer that completes no chunk for so many leases is broken off.
inline constexpr int kStallLeases = 2;
inline constexpr int kMaxExceptRuns = 100;  // of a Register
// So many bytes of payloads may travel within their Task or UpdateReady.
inline constexpr int64_t kInlineBytes = 512 << 10;
inline constexpr int kMaxPeerCheckpoints = 8;  // In a PeerStatus.
inline constexpr char kModelPayload[] = "model";
inline constexpr char kControlPayload[] = "control";  // SCAFFOLD's variate
inline constexpr char kMessagePayload[] = "message";  // Opaque bytes.

// In Task.values, with equal_steps: the number of local steps to take.
inline constexpr char kEqualStepsValue[] = "local_steps";

// In Register.features, of a client that
inline constexpr char kGossipFeature[] = "gossip";  // can be a peer
inline constexpr char kInlineFeature[] = "inline";  // reads Task.chunks
inline constexpr char kQuietFeature[] = "quiet";    // may say nothing for long
inline constexpr char kTablesFeature[] = "tables";  // reads its own table
inline constexpr char kSurveyFeature[] = "survey";  // answers Survey

// The client accepts a second Registered with another part before round 1.
inline constexpr char kPartChangeFeature[] = "part_change";
// The client understands Pulse.
inline constexpr char kPulseFeature[] = "pulse";
// The client understands KitOutdated.
inline constexpr char kKitOutdatedFeature[] = "kit_outdated";
// The client understands SecureTask.Mask.follow_up.
inline constexpr char kFollowUpSumsFeature[] = "follow_up_sums";

}  // namespace parley

#endif  // PARLEY_COMMON_WIRE_PROTOCOL_H_

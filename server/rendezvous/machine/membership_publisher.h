// Keeps the journal, the relay and the peers up to date with the peer table.
#ifndef PARLEY_SERVER_RENDEZVOUS_MACHINE_MEMBERSHIP_PUBLISHER_H_
#define PARLEY_SERVER_RENDEZVOUS_MACHINE_MEMBERSHIP_PUBLISHER_H_

#include <cstdint>
#include <map>
#include <string>

#include "server/rendezvous/machine/run_state.h"

namespace parley::rendezvous_parts {

// No event sends a membership. Instead, each step ends with Publish, which
// compares the table with what was published last, and gives a change the next
// version. The relay derives its members from the journal's records.
class MembershipPublisher {
 public:
  explicit MembershipPublisher(RunState* state);

  // The client listens for peers, and needs the current version.
  void Subscribe(const std::string& name) { sent_[name] = 0; }
  // Makes the next Publish send the current version to everybody again.
  void Repeat();
  // Records the membership if it has changed.
  void Record();
  // Calls Record, and sends the current version to those that lack it.
  void Publish();

 private:
  void UpdateMessage();
  bool IsWithheldFrom(const std::string& name) const;

  RunState& state_;
  int64_t revision_ = -1;  // That of the table when it was last compared.
  v1::Membership recorded_;
  v1::ServerMessage message_;
  bool is_outdated_ = true;  // `message_` may differ from `recorded_`.
  std::map<std::string, int64_t> sent_;  // The version that each client has.
};

}  // namespace parley::rendezvous_parts

#endif  // PARLEY_SERVER_RENDEZVOUS_MACHINE_MEMBERSHIP_PUBLISHER_H_

// A client's secrets in one secure sum, and the rules by which it uses them.
#ifndef PARLEY_COMMON_PRIVACY_SUM_MEMBER_H_
#define PARLEY_COMMON_PRIVACY_SUM_MEMBER_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "common/privacy/crypto.h"
#include "common/privacy/masks.h"
#include "common/privacy/shamir.h"
#include "common/privacy/sum_graph.h"
#include "parley/v1/privacy.pb.h"

namespace parley {

// A sealed message with the shares of a client's two secrets.
inline constexpr size_t kDealtBytes = 2 * kShareBytes + 16;
inline constexpr size_t kConfirmationBytes = 16;

// The steps are Join, Receive, Mask, Accept, and then Confirm or Unmask. Its
// keys serve one roster, its masks cover one result, and its shares open one
// list of survivors, whatever the coordinator asks for. All steps but Mask may
// be repeated with the same arguments. Errors are InvalidArgument, and change
// nothing. Thread-compatible.
class SumMember {
 public:
  // Draws new keys. The caller signs them.
  explicit SumMember(uint32_t min_clients);

  const v1::OneTimeKeys& keys() const { return keys_; }
  const std::string& roster_id() const { return roster_id_; }  // After Join.
  const SumGraph& graph() const { return graph_; }
  bool masked() const { return !binding_.empty(); }

  // Deals shares to the neighbours. The caller has authenticated their keys.
  absl::Status Join(const v1::Roster& roster, uint32_t index);
  const std::vector<v1::Sealed>& dealt() const { return dealt_; }

  // Takes the shares that the neighbours have dealt. They also prove that each
  // of these dealers has joined this very roster.
  absl::Status Receive(const v1::SecureTask::Mask& task);
  // Returns NamesDigest of the dealers. The graph must be complete.
  std::string DealersDigest() const;

  // `context` is a digest of all that the members must agree on besides the
  // roster and the dealers.
  Masks Mask(absl::string_view context);
  const std::string& binding() const { return binding_; }

  // Checks the list of survivors, and refuses any other from then on.
  absl::Status Accept(const v1::SecureTask::Survivors& survivors);
  void Confirm(v1::SecureAnswer& answer) const;
  // If a dealer is lost, it requires the confirmations of enough neighbours.
  absl::Status Unmask(const v1::SecureTask::Survivors& survivors,
                      v1::SecureAnswer& answer) const;

  // Returns whether the survivors can have a follow-up sum of this number,
  // which must be higher than any that this member has masked.
  bool CanFollowUp(uint64_t number) const {
    return !survivors_.empty() && graph_.complete() && number > follow_ups_;
  }
  // Returns its masks, which cancel only in the sum of all survivors.
  Masks MaskFollowUp(uint64_t number, absl::string_view context);
  const std::string& survivors_digest() const { return survivors_digest_; }

 private:
  struct Peer {  // A neighbour, or this member itself.
    std::string name;
    std::string mask_secret;
    std::string seal_secret;  // No share of the keys behind it is ever dealt.
    std::string seal_key;
  };

  std::string ConfirmationContext() const;

  const AgreementKey mask_key_;
  const AgreementKey seal_key_;
  const std::string own_seed_ = RandomKey();
  v1::OneTimeKeys keys_;

  std::string roster_id_;
  SumGraph graph_;
  uint32_t index_ = 0;
  std::map<uint32_t, Peer> peers_;
  std::vector<v1::Sealed> dealt_;
  // By dealer: the share of its own seed, and then that of its mask key.
  std::map<uint32_t, std::string> held_;

  std::string binding_;
  std::vector<uint32_t> survivors_;
  std::string survivors_digest_;
  uint64_t follow_ups_ = 0;  // The number of the latest one.
};

}  // namespace parley

#endif  // PARLEY_COMMON_PRIVACY_SUM_MEMBER_H_

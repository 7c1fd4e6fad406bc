// Forwards the clients' one-time keys and secret shares for the next sum.
#ifndef PARLEY_SERVER_ALGORITHMS_SECURE_KEY_EXCHANGE_H_
#define PARLEY_SERVER_ALGORITHMS_SECURE_KEY_EXCHANGE_H_

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/types/span.h"
#include "common/privacy/sum_graph.h"
#include "server/round/round_context.h"

namespace parley {

// Keys become a roster, its members deal their shares, and the sum then takes
// the roster. Keys and shares hold only as long as the process that sent them
// is registered. Not thread-safe.
class KeyExchange {
 public:
  using Names = absl::Span<const std::string>;

  explicit KeyExchange(RoundContext* context) : context_(*context) {}

  // Takes the keys and the shares that an answer has. Returns InvalidArgument
  // and changes nothing if they are malformed.
  absl::Status Take(const std::string& client, const v1::SecureAnswer& answer);

  bool HasKeysOf(Names clients) const;
  // Uses up the keys of these clients, which it must have.
  void NewRoster(Names clients);
  void DropRoster();
  // Returns whether the roster has exactly these clients, and all have dealt.
  bool IsDealtBy(Names clients) const;

  // The following require a roster.
  const SumGraph& graph() const { return graph_; }
  // Returns the roster as one of its members sees it.
  v1::Roster ViewOf(const std::string& member) const;
  // Sets the roster's id and the shares that were dealt to the member.
  void Address(const std::string& member, v1::SecureTask::Mask& task) const;
  // Returns whether enough survivors to open their sum are still connected, and
  // have not restarted.
  bool CanOpen(Names survivors) const;
  // Sets the sum's roster, dealers and survivors, and drops the roster.
  void Seal(Names survivors, v1::SealedSum& sum);

 private:
  struct Offer {
    uint64_t incarnation;
    v1::OneTimeKeys keys;
  };
  struct Seat {
    uint32_t index;
    uint64_t incarnation;
    bool dealt = false;
  };

  bool IsCurrent(const std::string& client, uint64_t incarnation) const;

  RoundContext& context_;
  std::map<std::string, Offer> offers_;
  uint64_t rosters_ = 0;
  v1::Roster roster_;
  SumGraph graph_;
  std::map<std::string, Seat> seats_;
  std::vector<std::vector<v1::Sealed>> inboxes_;  // By the receiver's index.
};

// Returns whether there is one message of `bytes` bytes for each of `receivers`
// but the sender, in their order.
bool AddressesEach(const google::protobuf::RepeatedPtrField<v1::Sealed>& sent,
                   std::vector<uint32_t> receivers, uint32_t sender,
                   size_t bytes);

}  // namespace parley

#endif  // PARLEY_SERVER_ALGORITHMS_SECURE_KEY_EXCHANGE_H_

// Collects what it takes to open one sealed sum: the survivors' confirmations
// of each other, and then their shares.
#ifndef PARLEY_SERVER_ALGORITHMS_SECURE_OPENING_H_
#define PARLEY_SERVER_ALGORITHMS_SECURE_OPENING_H_

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "common/privacy/shamir.h"
#include "common/privacy/sum_graph.h"
#include "parley/v1/journal.pb.h"

namespace parley {

// Returns the names of the sum's survivors.
std::vector<std::string> SurvivorsOf(const v1::SealedSum& sum);

// Not thread-safe.
class Opening {
 public:
  explicit Opening(v1::SealedSum sum);

  const v1::SealedSum& sum() const { return sum_; }
  const SumGraph& graph() const { return graph_; }
  // Whether the survivors must confirm the list before they send shares.
  bool needs_confirming() const {
    return graph_.complete() && sum_.survivors_size() < sum_.dealers_size();
  }

  v1::SecureTask::Survivors RequestFor(const std::string& survivor) const;
  // These two return InvalidArgument if the answer is malformed.
  absl::Status TakeConfirmations(const std::string& survivor,
                                 const v1::SecureAnswer& answer);
  absl::Status TakeShares(const std::string& survivor,
                          const v1::SecureAnswer& answer);

  bool HasAllShares() const;
  const std::vector<KeyShares>& shares() const { return shares_; }

 private:
  // Returns those of `members` that are the survivor or its neighbours.
  std::vector<uint32_t> Near(
      uint32_t survivor,
      const google::protobuf::RepeatedField<uint32_t>& members) const;

  const v1::SealedSum sum_;
  const SumGraph graph_;
  const std::string digest_;
  std::map<std::string, uint32_t> index_of_;
  std::map<uint32_t, std::map<uint32_t, std::string>> confirmations_;
  std::vector<KeyShares> shares_;  // By their owner's index.
};

}  // namespace parley

#endif  // PARLEY_SERVER_ALGORITHMS_SECURE_OPENING_H_

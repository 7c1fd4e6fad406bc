// The sums that may follow an opened secure sum without new keys, and that take
// one exchange each. common/privacy/FORMAT.md specifies them.
#ifndef PARLEY_SERVER_ALGORITHMS_SECURE_FOLLOW_UP_SUMS_H_
#define PARLEY_SERVER_ALGORITHMS_SECURE_FOLLOW_UP_SUMS_H_

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "parley/v1/journal.pb.h"
#include "server/round/round_context.h"

namespace parley {

// They last as long as the processes of the opened sum's survivors.
// Not thread-safe.
class FollowUpSums {
 public:
  // Borrows `context`.
  explicit FollowUpSums(RoundContext* context) : context_(*context) {}

  // Allows follow-up sums of `opened`, if the run and its clients support them.
  void Begin(const v1::SealedSum& opened);
  void End() { incarnations_.clear(); }
  // Returns whether exactly these clients can have a follow-up sum.
  bool Covers(const std::vector<std::string>& clients) const;

  // Returns a sum that has only the roster, the dealers and the survivors.
  const v1::SealedSum& base_sum() const { return base_sum_; }
  // Makes `task` ask for the next follow-up sum.
  void AskForNext(v1::SecureTask::Mask& task);

 private:
  RoundContext& context_;
  v1::SealedSum base_sum_;
  std::map<std::string, uint64_t> incarnations_;  // By survivor.
  uint64_t asked_ = 0;
};

}  // namespace parley

#endif  // PARLEY_SERVER_ALGORITHMS_SECURE_FOLLOW_UP_SUMS_H_

// The coordinator's account of how much of privacy.dp each client has used.
#ifndef PARLEY_SERVER_ALGORITHMS_PRIVACY_BUDGET_H_
#define PARLEY_SERVER_ALGORITHMS_PRIVACY_BUDGET_H_

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "common/features/dp_plan.h"
#include "parley/v1/journal.pb.h"
#include "parley/v1/privacy.pb.h"

namespace parley {

// Clients count what they send, and enforce the plan themselves. Their counts
// are cumulative, so a lost answer is made up for by the next one. Pure, and
// thread-compatible.
class PrivacyBudget {
 public:
  // Resumes from a checkpoint's head, which may be empty.
  PrivacyBudget(const DpPlan& plan, const v1::Checkpoint& checkpoint);

  const DpPlan& plan() const { return plan_; }

  void Observe(const std::string& client, const v1::PrivacyUse& use);
  // Makes Epsilon cover one more update, and evaluation if `evaluated`, that
  // the client may have sent unobserved. Its budget stays as it is.
  void AssumeRound(const std::string& client, bool evaluated);
  // Makes Epsilon cover a device that has taken part in so many rounds.
  void Cover(int64_t rounds) {
    AddPeak({rounds, std::min(rounds, plan_.evaluations)});
  }
  // The clients that have no update left.
  const std::set<std::string>& exhausted() const { return exhausted_; }
  bool MayEvaluate(const std::string& client) const;
  // Returns the privacy loss of the client that has used most.
  double Epsilon();

  void Save(v1::Checkpoint& checkpoint) const;

 private:
  struct Use {
    int64_t updates = 0;
    int64_t evaluations = 0;

    bool Covers(const Use& other) const {
      return updates >= other.updates && evaluations >= other.evaluations;
    }
  };
  // A use that no other covers. Only these need the accountant, which is slow.
  struct Peak {
    Use use;
    std::optional<double> epsilon;
  };

  Use UseOf(const std::string& client) const;
  void AddPeak(const Use& total);

  const DpPlan plan_;
  std::map<std::string, v1::Checkpoint::PrivacyUses> records_;  // By client.
  std::set<std::string> exhausted_;
  std::vector<Peak> peaks_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_ALGORITHMS_PRIVACY_BUDGET_H_

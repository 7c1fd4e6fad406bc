// Sets a part of a site's privacy budget aside for a run in progress, so that a
// second run is refused at its start instead of both being refused midway.
#ifndef PARLEY_CLIENT_STATE_BUDGET_HOLD_H_
#define PARLEY_CLIENT_STATE_BUDGET_HOLD_H_

#include <memory>
#include <string>
#include <vector>

#include "client/state/ledger_accounts.h"

namespace parley {

// A hold is a file beside the ledger that lists a run's plans. It counts while
// its owner locks it, so it ends with the object or with the process. The
// ledger checks each charge whatever the holds say. If the file cannot be
// written, the hold is therefore only logged as missing. Thread-compatible.
class BudgetHold {
 public:
  // Replaces any earlier hold of the request's run.
  static std::unique_ptr<BudgetHold> Take(const std::string& ledger,
                                          const LedgerRequest& request);
  BudgetHold(const BudgetHold&) = delete;
  BudgetHold& operator=(const BudgetHold&) = delete;
  ~BudgetHold();

  // Returns the plans of the other runs that hold a part of the same ledger.
  std::vector<v1::LedgerPlan> OtherPlans() const;

 private:
  BudgetHold() = default;

  std::string prefix_;  // Of the paths of all holds of the ledger.
  std::string path_;
  int fd_ = -1;
};

}  // namespace parley

#endif  // PARLEY_CLIENT_STATE_BUDGET_HOLD_H_

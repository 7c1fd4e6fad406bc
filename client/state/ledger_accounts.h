// What the entries of a privacy ledger add up to, and which further answers its
// budget allows.
#ifndef PARLEY_CLIENT_STATE_LEDGER_ACCOUNTS_H_
#define PARLEY_CLIENT_STATE_LEDGER_ACCOUNTS_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "parley/v1/ledger.pb.h"

namespace parley {

struct AnswerCounts {
  double survey_share = 0;
  int64_t questions = 0;
  int64_t updates = 0;
  int64_t evaluations = 0;

  void Add(const AnswerCounts& other);
};

// What a run asks of the budget.
struct LedgerRequest {
  v1::LedgerPlan plan;
  // The rounds that follow a survey. They must fit too, but are admitted later.
  std::optional<v1::LedgerPlan> rounds = {};
  bool rounds_estimated = false;  // They may cost more than `rounds` says.
  // The plans of other runs in progress. What remains of them must fit too.
  std::vector<v1::LedgerPlan> others = {};
};

bool IsValidPlan(const v1::LedgerPlan& plan);
bool IsSameRun(const v1::LedgerRun& a, const v1::LedgerRun& b);

// A budget is spent in two stages. At first, a plan may reserve its whole
// epsilon and delta, and reservations add up (Rogers et al. 2016). The first
// plan that does not reserve fixes a Rényi order, and all that remains of the
// budget then limits the sum of the divergences of that order (Feldman and
// Zrnic 2021). Both rules hold if each plan is chosen after earlier results.
//
// Refusals are FailedPrecondition, or ResourceExhausted if the budget is too
// small. Thread-compatible.
class LedgerAccounts {
 public:
  struct Account {
    v1::LedgerAdmission admission;
    AnswerCounts sent = {};
    int64_t first_seconds = 0;  // Unix times of its charges.
    int64_t last_seconds = 0;
  };
  struct Cost {
    double epsilon = 0;  // If the ledger held nothing else.
    double share = 0;    // Of the budget. Unlike epsilons, shares add up.
  };

  // These two return DataLoss if the entry is malformed.
  absl::Status Check(const v1::LedgerEntry& entry) const;
  absl::Status Apply(const v1::LedgerEntry& entry);

  // Returns how the request's plan is paid for, if the rest of it fits.
  absl::StatusOr<v1::LedgerAdmission> Admit(const v1::LedgerBudget& budget,
                                            const LedgerRequest& request) const;
  // Returns the entry for one more answer, if the plan and the budget allow it.
  absl::StatusOr<v1::LedgerEntry> Charge(const v1::LedgerBudget& budget,
                                         const LedgerRequest& request,
                                         const v1::LedgerCharge& charge) const;

  // Returns the digest of the answer that this noise covers, or null.
  const std::string* AnswerWith(const std::string& noise) const;
  // Under all plans of the run.
  AnswerCounts SentIn(const v1::LedgerRun& run) const;
  // Returns whether the plan, or the survey that it follows, has been charged.
  bool HasBegun(const v1::LedgerPlan& plan) const;

  // These two are for the delta and the unit of `budget`.
  double UsedEpsilon(const v1::LedgerBudget& budget) const {
    return EpsilonWith(budget, order_, 0);
  }
  Cost CostOf(const v1::LedgerBudget& budget, const Account& account) const;
  // Estimates the Cost::share of a request that has not begun. `budget` has a
  // limit.
  double ShareOf(const v1::LedgerBudget& budget,
                 const LedgerRequest& request) const;

  const v1::LedgerBudget& budget() const { return budget_; }  // The last.
  int order() const { return order_; }  // 0 until it is fixed.
  const std::vector<Account>& accounts() const { return accounts_; }
  const std::vector<v1::LedgerEntry>& refusals() const { return refusals_; }
  const std::vector<v1::LedgerEntry>& exceptions() const { return exceptions_; }

 private:
  const Account* Find(const v1::LedgerPlan& plan) const;
  // Returns the survey of the same run, if no rounds have followed it yet.
  const Account* SurveyBefore(const v1::LedgerPlan& rounds) const;
  // Returns whether the reservation for the run's survey covers these rounds.
  bool IsPrepaid(const v1::LedgerPlan& rounds) const;
  // Returns the divergence of all that the request may still send.
  double Need(const v1::LedgerBudget& budget, const LedgerRequest& request,
              int order) const;
  // Returns the epsilon of all accounts and of a further divergence.
  double EpsilonWith(const v1::LedgerBudget& budget, int order,
                     double divergence) const;
  // Returns the total divergence at which `epsilon` is reached.
  double Capacity(double epsilon, double delta, int order) const;
  int ChooseOrder(const v1::LedgerBudget& budget,
                  const LedgerRequest& request) const;
  bool CanReserve(const v1::LedgerBudget& budget,
                  const LedgerRequest& request) const;
  absl::Status Exceeded(const v1::LedgerBudget& budget, double epsilon) const;

  v1::LedgerBudget budget_;
  int order_ = 0;
  double reserved_epsilon_ = 0;
  double reserved_delta_ = 0;
  std::vector<Account> accounts_;
  std::vector<v1::LedgerEntry> refusals_;
  std::vector<v1::LedgerEntry> exceptions_;
  std::map<std::string, std::string> answers_;  // By their noise.
};

}  // namespace parley

#endif  // PARLEY_CLIENT_STATE_LEDGER_ACCOUNTS_H_

#include "tests/faults/charges.h"

#include <cmath>
#include <cstdint>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "client/state/ledger.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/features/dp_plan.h"

namespace parley {
namespace {

// Returns whether Gaussian mechanisms whose multipliers z have the sum of 1/z²
// `precision` are (epsilon, kSiteDelta)-private (Balle and Wang 2018).
bool IsPrivate(double precision, double epsilon) {
  const double mu = std::sqrt(precision);
  const auto normal = [](double x) { return std::erfc(-x / std::sqrt(2)) / 2; };
  return normal(mu / 2 - epsilon / mu) -
             std::exp(epsilon) * normal(-mu / 2 - epsilon / mu) <=
         kSiteDelta * (1 + 1e-6);
}

}  // namespace

void Charges::OnRun(const v1::RunConfig& config) {
  if (!config.privacy().has_dp()) return;
  const absl::StatusOr<DpPlan> plan = PlanDp(config);
  PARLEY_CHECK(plan.ok() && plan->per_client);
  noise_multipliers_[config.name()] = plan->noise_multiplier;
}

absl::Status Charges::OnSent(const NoisedUpdate& update,
                             absl::FunctionRef<std::string()> synced_ledger) {
  auto& runs = sent_[update.site];
  if (!runs[update.run].insert(update.identity).second) return absl::OkStatus();
  PARLEY_ASSIGN_OR_RETURN(const LedgerAccounts ledger,
                          Ledger::Read(synced_ledger()));
  int64_t charged = 0;
  for (const LedgerAccounts::Account& account : ledger.accounts()) {
    if (account.admission.plan().run().name() != update.run) continue;
    charged += account.sent.updates;
  }
  if (charged < std::ssize(runs[update.run])) {
    return absl::InternalError(absl::StrCat(
        update.site, " has sent ", runs[update.run].size(), " updates to ",
        update.run, ", but has charged only ", charged));
  }
  double precision = 0;
  for (const auto& [run, updates] : runs) {
    precision += static_cast<double>(updates.size()) /
                 std::pow(noise_multipliers_.at(run), 2);
  }
  // One row may move a clipped update by twice the clipping norm.
  return IsPrivate(4 * precision, kSiteEpsilon)
             ? absl::OkStatus()
             : absl::InternalError(update.site + " has exceeded max_epsilon");
}

void Charges::OnArrived(const NoisedUpdate& update) {
  arrived_[update.site][update.run].insert(update.identity);
}

absl::Status Charges::CheckEpsilon(const v1::RunStatus& status) const {
  for (const auto& [site, runs] : arrived_) {
    const auto run = runs.find(status.run());
    if (run == runs.end()) continue;
    const auto updates = static_cast<double>(run->second.size());
    if (!IsPrivate(updates / std::pow(noise_multipliers_.at(run->first), 2),
                   status.epsilon())) {
      return absl::InternalError(
          absl::StrCat(status.run(), " reports the epsilon ", status.epsilon(),
                       ", but has received ", updates, " updates of ", site));
    }
  }
  return absl::OkStatus();
}

bool Charges::SharesBudget(const std::string& run) const {
  return absl::c_any_of(sent_, [&run](const auto& site) {
    return site.second.size() > site.second.count(run);
  });
}

}  // namespace parley

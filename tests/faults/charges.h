// Counts the different noised updates of runs with client-level privacy.dp, and
// compares them with the sites' ledgers and with the coordinator's epsilon.
#ifndef PARLEY_TESTS_FAULTS_CHARGES_H_
#define PARLEY_TESTS_FAULTS_CHARGES_H_

#include <map>
#include <set>
#include <string>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "parley/v1/admin.pb.h"
#include "parley/v1/run.pb.h"

namespace parley {

// The budget of each site's ledger. It protects rows, and just pays for one run
// that protects clients with an epsilon of 3.
inline constexpr double kSiteEpsilon = 9.5;
inline constexpr double kSiteDelta = 1e-5;

struct NoisedUpdate {
  std::string site;  // Whatever has a ledger of its own.
  std::string run;
  std::string identity;  // Updates that differ in it have different noise.
};

// Epsilons are calculated without the product's accountant.
class Charges {
 public:
  // Call it before the run's first update.
  void OnRun(const v1::RunConfig& config);

  // Returns an error if the site has sent more updates than its ledger has
  // charged, or than its budget covers. `synced_ledger` returns the path of the
  // ledger as a power failure would leave it now.
  absl::Status OnSent(const NoisedUpdate& update,
                      absl::FunctionRef<std::string()> synced_ledger);
  void OnArrived(const NoisedUpdate& update);

  // Returns an error if the status understates the updates that have arrived.
  absl::Status CheckEpsilon(const v1::RunStatus& status) const;
  // Returns whether another run has used a part of some site's budget.
  bool SharesBudget(const std::string& run) const;

 private:
  // By site and run.
  using Updates =
      std::map<std::string, std::map<std::string, std::set<std::string>>>;

  std::map<std::string, double> noise_multipliers_;  // By run.
  Updates sent_;
  Updates arrived_;
};

}  // namespace parley

#endif  // PARLEY_TESTS_FAULTS_CHARGES_H_

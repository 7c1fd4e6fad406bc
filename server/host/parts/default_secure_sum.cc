#include "server/host/parts/default_secure_sum.h"

#include <set>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "common/config/run_queries.h"
#include "common/config/workload.h"
#include "common/features/client_features.h"
#include "common/privacy/sum_graph.h"

namespace parley {
namespace {

// Returns the first complaint about a run file, without its place in the file.
std::string FirstComplaint(absl::string_view errors) {
  errors = errors.substr(0, errors.find('\n'));
  const size_t place = errors.find(": ");
  return std::string(place == errors.npos ? errors : errors.substr(place + 2));
}

absl::StatusOr<WrittenRun> WithSecureSum(
    const v1::RunConfig& config, const std::vector<v1::Register>& clients,
    absl::FunctionRef<absl::StatusOr<WrittenRun>()> load_secure) {
  if (config.privacy().has_dp()) {
    // Sites would share the noise, and so depend on each other's honesty.
    return absl::FailedPreconditionError(
        "with privacy.dp, each site adds all the noise itself");
  }
  if (config.cohort().has_min_to_continue() &&
      config.cohort().min_to_continue() < kMinSumClients) {
    return absl::FailedPreconditionError(
        "cohort.min_to_continue is less than 3");
  }
  if (config.model().has_custom() &&
      std::ssize(clients) < config.cohort().min()) {
    return absl::FailedPreconditionError(
        "some sites were not connected, and the pure-Python client has none");
  }
  absl::StatusOr<WrittenRun> secure = load_secure();
  if (!secure.ok())
    return absl::FailedPreconditionError(
        FirstComplaint(secure.status().message()));
  const std::vector<ClientFeature> plain = RequiredFeatures(config);
  const std::vector<ClientFeature> needed = RequiredFeatures(secure->config);
  for (const v1::Register& client : clients) {
    if (CheckFeatures(needed, client).ok() ||
        !CheckFeatures(plain, client).ok())
      continue;
    return absl::FailedPreconditionError(absl::StrCat(
        "the client of ", client.name(), " cannot take part in one"));
  }
  return secure;
}

}  // namespace

bool WantsSecureSum(const v1::RunConfig& config) {
  const Workload& workload = WorkloadOf(config);
  // The point of an evaluation is to compare the sites.
  const bool evaluates = config.evaluation().only() ||
                         workload.analysis == v1::StudyPlan::EVALUATION;
  return !config.privacy().has_secure_sum() && config.no_secure_sum().empty() &&
         !config.has_gossip() && !config.data().has_train() &&
         !workload.has_app && !ChecksIn(config) && !evaluates;
}

void ChooseSecureSum(
    const std::vector<v1::Register>& clients,
    absl::FunctionRef<absl::StatusOr<WrittenRun>()> load_secure,
    WrittenRun& run) {
  std::set<std::string> names;
  for (const v1::Register& client : clients) names.insert(client.name());
  if (std::ssize(names) < kMinSumClients &&
      run.config.cohort().min() < kMinSumClients)
    return;
  absl::StatusOr<WrittenRun> secure =
      WithSecureSum(run.config, clients, load_secure);
  if (secure.ok()) {
    run = *std::move(secure);
    return;
  }
  for (v1::RunConfig* config : {&run.written, &run.config})
    config->set_no_secure_sum(std::string(secure.status().message()));
}

}  // namespace parley

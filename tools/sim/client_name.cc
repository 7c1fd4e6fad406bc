#include "tools/sim/client_name.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "common/config/run_queries.h"
#include "common/features/rules/wanted_clients.h"

namespace parley {

std::string ClientNameOf(int64_t index, int64_t clients) {
  const int digits =
      std::max(4, static_cast<int>(absl::StrCat(clients).size()));
  return absl::StrFormat("client-%0*d", digits, index + 1);
}

absl::StatusOr<std::vector<int64_t>> AskedHere(const v1::RunConfig& config,
                                               int64_t clients) {
  const v1::Cohort& cohort = config.cohort();
  std::vector<int64_t> asked;
  for (int64_t i = 0; i < clients; ++i) {
    // They say nothing of themselves.
    if (CheckWanted(cohort, ClientNameOf(i, clients), {}).ok()) {
      asked.push_back(i);
    }
  }
  const int64_t awaited = config.has_gossip() ? clients : cohort.min();
  if (WantsAnybody(cohort) ||
      static_cast<int64_t>(asked.size()) >= std::max<int64_t>(awaited, 1)) {
    return asked;
  }
  return absl::InvalidArgumentError(absl::StrCat(
      "the run needs ", awaited, awaited == 1 ? " client" : " clients",
      WantedText(cohort), ", but ", asked.size(),
      " of the local clients match (they are named ", ClientNameOf(0, clients),
      " to ", ClientNameOf(clients - 1, clients),
      " and have no labels); to accept all of them, add --set "
      "'cohort.clients=[]' --set 'cohort.label=[]'"));
}

bool ShouldExpect(const v1::RunConfig& config, int64_t clients) {
  const v1::Cohort& cohort = config.cohort();
  return !config.has_gossip() && cohort.has_min() && cohort.min() < clients &&
         cohort.expected() == 0 && !ChecksIn(config);
}

}  // namespace parley

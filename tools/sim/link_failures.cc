#include "tools/sim/link_failures.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "common/base/random.h"

namespace parley {

std::optional<int64_t> LinkFailures::BreaksPayloadAfter(
    int from, int to, const v1::PeerBegin& begin) {
  const v1::PeerStep& step = begin.step();
  if (step.use() == v1::COPY_MODEL || step.use() == v1::EVALUATED_AVERAGE ||
      (!options_.round_of(from) && !options_.round_of(to))) {
    return std::nullopt;
  }
  // With ad_psgd, the step's round counts the exchanges over this link.
  Rng link(options_.seed,
           absl::StrCat(std::min(from, to), "-", std::max(from, to)),
           step.round(), "link loss");
  if (link.Uniform() < options_.link_loss || DropsOut(from) || DropsOut(to)) {
    return 0;
  }
  return std::nullopt;
}

bool LinkFailures::DropsOut(int peer) const {
  const std::optional<int64_t> round = options_.round_of(peer);
  return round &&
         Rng(options_.seed, absl::StrCat(peer), *round, "dropout").Uniform() <
             options_.dropout;
}

}  // namespace parley

#include "common/privacy/sum_graph.h"

#include <algorithm>
#include <numeric>
#include <utility>

#include "common/base/log.h"
#include "common/privacy/crypto.h"

namespace parley {

SumGraph SumGraph::Of(int32_t size) {
  PARLEY_CHECK(size >= kMinSumClients && size <= kMaxSumClients);
  const int32_t survivors = 2 * size / 3 + 1;
  if (size <= kMaxCompleteClients) {
    return {size, size - 1, survivors, survivors};
  }
  // These meet the conditions of Bell et al. 2020, section 3, if 5 % of the
  // clients collude and a third are lost: privacy fails with a probability
  // below 2^-40, and unmasking with one below 2^-20.
  if (size <= 1000) return {size, 74, 25, survivors};
  if (size <= 10'000) return {size, 86, 29, survivors};
  return {size, 104, 34, survivors};
}

SumGraph SumGraph::Of(const v1::Roster& roster) {
  SumGraph graph = Of(static_cast<int32_t>(roster.size()));
  if (!graph.complete()) return graph;
  for (const v1::Roster::Member& member : roster.members()) {
    const uint32_t required = member.keys().min_clients();
    if (required > roster.size()) continue;
    graph.threshold = std::max(graph.threshold, static_cast<int32_t>(required));
  }
  graph.survivors = graph.threshold;
  return graph;
}

std::vector<uint32_t> SumGraph::Around(uint32_t member) const {
  std::vector<uint32_t> around(degree + 1);
  std::iota(around.begin(), around.end(), member + size - degree / 2);
  for (uint32_t& index : around) index %= size;
  std::sort(around.begin(), around.end());
  return around;
}

std::string RosterId(const v1::Roster& roster) {
  Transcript transcript("parley roster");
  for (const v1::Roster::Member& member : roster.members()) {
    transcript.Add(member.name())
        .Add(member.keys().mask_key())
        .Add(member.keys().seal_key())
        .Add(member.keys().min_clients());
  }
  return transcript.Digest();
}

std::string NamesDigest(std::vector<std::string> names) {
  std::sort(names.begin(), names.end());
  Transcript transcript("parley names");
  for (const std::string& name : names) transcript.Add(name);
  return transcript.Digest();
}

}  // namespace parley

#include "common/topology/topology.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/topology/graphs/graphs.h"
#include "common/topology/schedule.h"
#include "common/topology/schedule_hash.h"

namespace parley {
namespace {

enum Edges { kBothWays, kOneWay, kAsOptionsSay };
enum Rounds { kOneGraph, kManyGraphs };

struct Entry {
  const char* kind;  // of its field in message Topology of run.proto
  Edges edges;
  Rounds rounds;
  Fault (*check)(const TopologyOptions&, int64_t peers);
  ScheduleOr (*make)(const TopologyOptions&, const ScheduleKey&);
};

// A new kind is a field of run.proto, a row here and a file in graphs/. What
// else has to know of it, but for README.md, does not compile or fails a test.
constexpr Entry kTopologies[] = {
    {"ring", kAsOptionsSay, kOneGraph, CheckAny, MakeRing},
    {"path", kBothWays, kOneGraph, CheckAny, MakePath},
    {"grid", kBothWays, kOneGraph, CheckGrid, MakeGrid},
    {"torus", kBothWays, kOneGraph, CheckGrid, MakeTorus},
    {"star", kBothWays, kOneGraph, CheckAny, MakeStar},
    {"complete", kBothWays, kOneGraph, CheckAny, MakeComplete},
    {"hypercube", kBothWays, kOneGraph, CheckHypercube, MakeHypercube},
    {"static_exponential", kOneWay, kOneGraph, CheckAny, MakeStaticExponential},
    {"random_regular", kBothWays, kOneGraph, CheckRandomRegular,
     MakeRandomRegular},
    {"erdos_renyi", kBothWays, kOneGraph, CheckErdosRenyi, MakeErdosRenyi},
    {"small_world", kBothWays, kOneGraph, CheckSmallWorld, MakeSmallWorld},
    {"edges", kBothWays, kOneGraph, CheckEdges, MakeEdges},
    {"one_peer_exponential", kOneWay, kManyGraphs, CheckAny,
     MakeOnePeerExponential},
    {"random_matching", kBothWays, kManyGraphs, CheckAny, MakeRandomMatching},
    {"base", kBothWays, kManyGraphs, CheckBase, MakeBase},
};

const Entry* Find(const std::string& kind) {
  for (const Entry& entry : kTopologies) {
    if (kind == entry.kind) return &entry;
  }
  return nullptr;
}

const Entry& Get(const TopologyOptions& options) {
  const Entry* entry = Find(options.kind);
  PARLEY_CHECK(entry != nullptr);
  return *entry;
}

}  // namespace

std::vector<absl::string_view> TopologyKinds() {
  std::vector<absl::string_view> kinds;
  for (const Entry& entry : kTopologies) kinds.push_back(entry.kind);
  return kinds;
}

bool IsDirected(const TopologyOptions& options) {
  const Edges edges = Get(options).edges;
  return edges == kOneWay || (edges == kAsOptionsSay && options.directed);
}

bool ChangesByRound(const TopologyOptions& options) {
  return Get(options).rounds == kManyGraphs;
}

Fault FindTopologyFault(const TopologyOptions& options, int64_t peers) {
  const Entry& entry = Get(options);
  if (peers < 1 || peers > kMostPeers) {
    return TopologyFault{
        "", absl::StrCat("supports 1 to ", kMostPeers, " peers, got ", peers)};
  }
  return entry.check(options, peers);
}

absl::Status CheckTopology(const TopologyOptions& options, int64_t peers) {
  if (Find(options.kind) == nullptr) {
    return absl::InvalidArgumentError(
        absl::StrCat("unknown topology '", options.kind, "': expected one of ",
                     absl::StrJoin(TopologyKinds(), ", ")));
  }
  const Fault fault = FindTopologyFault(options, peers);
  if (!fault.has_value()) return absl::OkStatus();
  return absl::InvalidArgumentError(
      absl::StrCat(options.kind, fault->field.empty() ? "" : ".", fault->field,
                   " ", fault->text));
}

Fault CheckAny(const TopologyOptions&, int64_t) { return std::nullopt; }

absl::StatusOr<std::unique_ptr<const Schedule>> Schedule::Create(
    const TopologyOptions& options, const ScheduleKey& key) {
  PARLEY_RETURN_IF_ERROR(CheckTopology(options, key.peers));
  PARLEY_ASSIGN_OR_RETURN(std::unique_ptr<Schedule> schedule,
                          key.peers == 1 ? MakeComplete(options, key)
                                         : Get(options).make(options, key));
  schedule->lazy_ = options.lazy;
  schedule->consensus_step_ = options.consensus_step;
  schedule->hash_ = ScheduleHash(options, key);
  return std::unique_ptr<const Schedule>(std::move(schedule));
}

MixingRow Schedule::Row(int64_t round, int64_t peer) const {
  PARLEY_CHECK(round >= 0 && peer >= 0 && peer < peers_);
  MixingRow row = RowOf(round, peer);
  if (!lazy_) return row;
  for (std::vector<PeerWeight>* side : {&row.in, &row.out}) {
    for (PeerWeight& weight : *side) {
      weight.weight /= 2;
      if (weight.peer == peer) weight.weight += 0.5;
    }
  }
  return row;
}

}  // namespace parley

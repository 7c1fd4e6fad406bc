#include "common/costs/gossip_costs.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <memory>

#include "common/base/status_macros.h"
#include "common/config/saturating.h"
#include "common/features/descriptors/feature.h"
#include "common/features/rules/diagnostics_rules.h"
#include "common/features/run_gossip.h"
#include "common/topology/schedule.h"

namespace parley {
namespace {

// Of how many rounds of a schedule that never repeats itself payloads are
// counted.
constexpr int64_t kCountedRounds = 16;

// Payloads that a peer sends in a round, averaged over peers and rounds.
double MeanDegree(const Schedule& schedule) {
  const int64_t rounds =
      schedule.period() > 0 ? schedule.period() : kCountedRounds;
  int64_t payloads = 0;
  for (int64_t round = 0; round < rounds; ++round) {
    for (int64_t peer = 0; peer < schedule.peers(); ++peer) {
      for (const PeerWeight& to : schedule.Row(round, peer).out) {
        payloads += to.peer != peer && to.weight != 0 ? 1 : 0;
      }
    }
  }
  return static_cast<double>(payloads) /
         static_cast<double>(rounds * schedule.peers());
}

// Of `count` places that are drawn (Rng::Sample): they, and a hash table of 17
// bytes a slot, which is rebuilt as it grows.
int64_t DrawnBytes(int64_t count) {
  const auto slots =
      static_cast<int64_t>(std::bit_ceil(static_cast<uint64_t>(count)) * 2);
  return Plus(Times(count, 8), Times(slots, 17) * 3 / 4);
}

// Of the places that a compressor puts down: `top` sorts those of all numbers,
// `random` draws its own and those of what arrives, and the allocators of
// other threads may still hold two earlier draws.
int64_t PlacesBytes(const AlgorithmOptions& options, int64_t elements) {
  switch (CompressorOf(options)) {
    case v1::Choco::kTop:
      return Times(elements, 4);
    case v1::Choco::kRandom:
      return Times(DrawnBytes(SentNumbers(options, elements)), 4);
    case v1::Choco::kCompress:  // a copy of the vector, and its factors
      return Times(elements, 8);
    case v1::Choco::kInt8:
    case v1::Choco::kBfloat16:
    case v1::Choco::COMPRESSOR_NOT_SET:
      break;
  }
  return 0;
}

// What is shortened: two payloads that it made, the last one and this round's,
// one that arrives, and two that the heap may keep.
int64_t CompressionBytes(const AlgorithmOptions& options, int64_t payload_bytes,
                         int64_t elements) {
  if (options.compressor.empty()) return 0;
  return Plus(Times(payload_bytes, 5), PlacesBytes(options, elements));
}

int64_t MostNeighbours(const Schedule& schedule) {
  size_t most = 1;
  for (int64_t peer = 0; peer < schedule.peers(); ++peer) {
    most = std::max(most, schedule.Row(0, peer).in.size());
  }
  return static_cast<int64_t>(most) - 1;
}

}  // namespace

absl::Status CountGossip(const v1::RunConfig& config, int64_t model_bytes,
                         RunCosts* costs) {
  if (config.data().partition().parts() == 0) {
    return absl::InvalidArgumentError(
        "the number of peers is unknown: set data.partition.parts");
  }
  const AlgorithmOptions algorithm = AlgorithmOptionsOf(config);
  const AlgorithmTraits traits = TraitsOf(algorithm);
  costs->gossip = true;
  costs->clients = config.data().partition().parts();
  PARLEY_ASSIGN_OR_RETURN(
      const std::unique_ptr<const Schedule> schedule,
      Schedule::Create(GossipTopologyOf(config),
                       {.seed = config.seed(), .peers = costs->clients}));
  const double m = static_cast<double>(costs->clients);
  const double ring = 2 * (m - 1) / m;  // models, of a ring all-reduce
  const double share =
      traits.averages ? 1
      : config.gossip().average_every() > 0
          ? 1 / static_cast<double>(config.gossip().average_every())
          : 0;
  const int64_t size = config.precision() == v1::FLOAT64 ? 8 : 4;
  costs->payload_bytes =
      algorithm.compressor.empty()
          ? Times(model_bytes, traits.sent_models)
          : CompressedBytes(algorithm, size, model_bytes / size);
  // Of pairs: an exchange of its own in each step, and as many of others'.
  const double gossip =
      traits.pairs ? std::min(2.0, 2 * (m - 1)) : MeanDegree(*schedule);
  costs->payloads_per_peer = share * ring + (1 - share) * gossip;
  costs->bytes_per_peer = static_cast<int64_t>(
      costs->payloads_per_peer * static_cast<double>(costs->payload_bytes));
  const v1::PeerSettings settings =
      PeerSettingsOf(config, static_cast<int>(costs->clients));
  if (const int64_t every = config.evaluation().every();
      settings.evaluates_average() && every > 0 && !HoldsAverage(algorithm)) {
    costs->bytes_per_peer = Plus(
        costs->bytes_per_peer,
        static_cast<int64_t>(ring * static_cast<double>(model_bytes)) / every);
  }
  costs->bytes_in_all = Times(Times(costs->bytes_per_peer, costs->clients),
                              config.stop().rounds());
  if (StartsInFull(algorithm)) {
    const auto exchanges = static_cast<int64_t>(std::round(m * gossip));
    costs->bytes_in_all =
        Plus(costs->bytes_in_all,
             Times(exchanges,
                   std::max<int64_t>(model_bytes - costs->payload_bytes, 0)));
  }
  // Local steps hold the gradient, and what their options add.
  costs->peer_vectors = PeerVectors(traits, MostNeighbours(*schedule)) + 1 +
                        features::CostOf(config).client_models +
                        (config.evaluation().test_set() ? 1 : 0) +
                        (settings.evaluates_average() ? 1 : 0) +
                        (settings.keeps_best() ? 1 : 0);
  if (config.has_loop()) --costs->peer_vectors;  // The script has the gradient.
  costs->client_memory = Plus(
      Times(model_bytes, costs->peer_vectors),
      CompressionBytes(algorithm, costs->payload_bytes, model_bytes / size));
  costs->doubt_memory = Times(model_bytes, traits.sent_models);
  const bool begins_empty = traits.flows || !schedule->symmetric();
  costs->copy_memory = begins_empty || traits.pairs
                           ? 0
                           : Times(model_bytes, traits.copied_models);
  if (config.diagnostics().has_average_direction()) {
    costs->measuring_memory =
        MeasuringBytes(costs->clients, model_bytes, model_bytes / size);
  }
  return absl::OkStatus();
}

}  // namespace parley

// Gossip and its algorithms, and the diagnostics. What an algorithm requires of
// the graph, and the state that it keeps, are in its AlgorithmTraits.
#include "absl/strings/str_cat.h"
#include "common/config/run_queries.h"
#include "common/config/workload.h"
#include "common/features/descriptors/tables.h"
#include "common/features/run_gossip.h"
#include "common/wire/protocol.h"

namespace parley::features {
namespace {

static_assert(ReviewedForProperties(31));

std::string ModelsToPeers(const Request& request) {
  if (DescribesOnly(request.run)) return "";
  const v1::Gossip& gossip = request.run.gossip();
  return absl::StrCat(
      request.noised ? "This site's whole model, which it trains with noise, "
                       "to its neighbours"
                     : "This site's whole model, to its neighbours",
      request.run.diagnostics().has_average_direction()
          ? " and, in measured rounds, to the first peer"
          : "",
      gossip.has_outer() ? ". Its outer momentum, to peers that join" : "",
      ". In exact averages, a part of it to every peer. ",
      request.noised ? "Sketches" : "The number of rows, losses and sketches",
      " of the model, which can reveal a small model, to "
      "the coordinator.",
      gossip.weights() == v1::Gossip::ROWS
          ? " The number of rows and the size of the first update, also to "
            "every peer."
          : "",
      gossip.send_result()
          ? " At the end, the peers' average model, and that of any best "
            "round, to the coordinator."
          : "");
}

struct AlgorithmDescriptor {
  Declared<Claims> removes;
  Declared<Capability> capability;
  std::vector<Exclusion> excludes = {};
};

AlgorithmDescriptor DescribeAlgorithm(v1::Gossip::AlgorithmCase algorithm) {
  // For an algorithm that does more with a peer's change than add and mix it.
  Claim steps_buffers = {
      kRunningStatistics, "this gossip algorithm would corrupt them",
      "use push_sum, choco, ad_psgd, exact_average, or d_sgd without momentum"};
  switch (algorithm) {
    case v1::Gossip::kDSgd:
      steps_buffers.when = [](Run r) {
        return r.gossip().d_sgd().momentum() != 0;
      };
      return {.removes = Claims{steps_buffers}, .capability = kNone};
    case v1::Gossip::kDecentLam:
    case v1::Gossip::kGradientTracking:
    case v1::Gossip::kD2:
      return {.removes = Claims{steps_buffers}, .capability = kNone};
    case v1::Gossip::kChoco:
      return {.removes = kNone,
              .capability = kNone,
              .excludes = {{"gossip.average_every",
                            "its peers track their neighbours' models through "
                            "compressed updates"}}};
    case v1::Gossip::kAdPsgd:
      return {
          .removes = Claims{{kPeersInStep, "these peers run asynchronously"}},
          .capability = kNone};
    case v1::Gossip::kExactAverage:
      return {.removes = kNone,
              .capability = kNone,
              .excludes = {{"gossip.average_every",
                            "it already averages in every round"}}};
    case v1::Gossip::kClippedGossip:
      // A faulty neighbour can push a variance below 0 within the radius.
      return {.removes = Claims{steps_buffers,
                                {kGlobalAverage,
                                 "clipped gossip never averages all peers, "
                                 "because one faulty peer can ruin an average, "
                                 "so they end with their own models"}},
              .capability = Capability{By::kProgram}};
    case v1::Gossip::kPushSum:
    case v1::Gossip::ALGORITHM_NOT_SET:
      break;
  }
  return {.removes = kNone, .capability = kNone};
}

Feature AlgorithmFeature(const google::protobuf::FieldDescriptor& field) {
  const auto kind = static_cast<v1::Gossip::AlgorithmCase>(field.number());
  const AlgorithmDescriptor descriptor = DescribeAlgorithm(kind);
  Feature feature = ClientOption(
      {"gossip." + std::string(field.name()),
       [kind](Run r) { return r.gossip().algorithm_case() == kind; }},
      *descriptor.capability);
  feature.removes = descriptor.removes;
  feature.excludes = descriptor.excludes;
  if (kind != v1::Gossip::kDSgd && kind != v1::Gossip::kExactAverage) {
    feature.excludes.push_back({"gossip.outer",
                                "the outer step needs a plain mean of the "
                                "trained models; use d_sgd or exact_average"});
  }
  return feature;
}

constexpr char kAverages[] = "it averages all peers' models of a round";

// The settings that decide what the result is, and who sees it.
std::vector<Feature> ResultFeatures() {
  return {
      {.setting = {"gossip.weights",
                   [](Run r) {
                     return r.gossip().weights() == v1::Gossip::ROWS;
                   },
                   "ROWS"},
       .needs =
           Claims{{kNoiselessReports, "it sends each peer's number of rows",
                   "remove it; with noise, larger peers already take larger "
                   "steps"}},
       .removes = kNone,
       .capability = kNone,
       .sends = kNone,
       .keeps_state = kNone,
       .cost = kNone,
       .excludes = {{"gossip.clipped_gossip",
                     "a faulty peer could claim any number of rows"}}},

      // CountGossip counts the traffic and the memory.
      {.setting = {"gossip.evaluate_average",
                   [](Run r) { return r.gossip().evaluate_average(); }},
       .needs = Claims{{kPeersInStep, kAverages}, {kGlobalAverage, kAverages}},
       .removes = kNone,
       .capability =
           Capability{.by = By::kProgram,
                      .advice = ". The best round and stop.patience need it",
                      .when =
                          [](Run r) {
                            return r.gossip().evaluate_average() ||
                                   (r.has_gossip() && RanksRounds(r));
                          }},
       .sends = kNone,
       .keeps_state = kNone,
       .cost = kNone},

      {.setting = {"gossip.send_result",
                   [](Run r) { return r.gossip().send_result(); }},
       .needs = Claims{{kGlobalAverage, "it sends the final average"}},
       .removes = kNone,
       .capability = kNone,
       .sends = kNone,
       .keeps_state = kNone,
       .cost = kNone},
  };
}

}  // namespace

std::vector<Feature> GossipFeatures() {
  static constexpr char kReadsAll[] =
      "it reads all rows and each client's own update";
  static constexpr char kSameStart[] =
      "it assumes that all updates start from the same model";
  std::vector<Feature> table = {
      {.setting = {"gossip", [](Run r) { return r.has_gossip(); }},
       .needs = kNone,
       .removes = Claims{{kCoordinator,
                          "gossip peers run their rounds and exchange their "
                          "models on their own"}},
       .capability = kNone,
       .sends = Disclosures{{Topic::kEachRound, ModelsToPeers}},
       .keeps_state = kNone,
       .cost = kNone},

      Constraint({"gossip.average_every",
                  [](Run r) { return r.gossip().average_every() > 0; }},
                 {{kPeersInStep, kAverages}, {kGlobalAverage, kAverages}}),

      ClientOption({"gossip.direct_only",
                    [](Run r) { return r.gossip().direct_only(); }},
                   {By::kProgram}),

      // AlgorithmTraits counts the memory of the momentum.
      {.setting = {"gossip.outer",
                   [](Run r) { return r.gossip().has_outer(); }},
       .needs = kNone,
       .removes =
           Claims{{kRunningStatistics, "the outer step would corrupt them",
                   "remove it, or use a model without them"}},
       .capability = Capability{By::kProgram},
       .sends = kNone,
       .keeps_state = kNone,
       .cost = kNone},

      {.setting = {"gossip.keep_ensemble",
                   [](Run r) { return r.gossip().keep_ensemble(); }},
       .needs = Claims{{kGlobalAverage,
                        "it saves the models before the final average"}},
       .removes = kNone,
       .capability = Capability{By::kProgram},
       .sends = kNone,
       .keeps_state = kNone,
       .cost = kNone},

      ClientOption({"start.random.per_peer",
                    [](Run r) { return r.start().random().per_peer(); }},
                   {By::kProgram}),

      // MeasuringBytes gives the memory of the one peer that measures.
      {.setting = {"diagnostics.average_direction",
                   [](Run r) {
                     return r.diagnostics().has_average_direction();
                   }},
       .needs = Claims{{kPeersInStep, kAverages},
                       {kGlobalAverage, kAverages},
                       {kNoiselessReports, "it reads rows without noise"},
                       {kBuiltinTrainer,
                        "it needs the loss and its gradient at other "
                        "parameters",
                        "use a built-in or exported model"}},
       .removes = kNone,
       .capability = Capability{By::kTrainer},
       .sends = kNone,
       .keeps_state = kNone,
       .cost = kNone},

      {.setting = {"diagnostics.direction_gap",
                   [](Run r) { return r.diagnostics().has_direction_gap(); }},
       .needs = Claims{{kCoordinator, "it measures the global model"},
                       {kModelUpdates, "it measures updates"},
                       {kIndividualUpdates, kReadsAll},
                       {kNoiselessReports, kReadsAll},
                       {kSynchronousRounds, kSameStart},
                       {kCurrentModel, kSameStart},
                       {kEqualRows, "it assumes that all rows count equally"}},
       .removes = kNone,
       .capability = kNone,
       .sends = kNone,
       .keeps_state = kNone,
       // The reference, the drift and centralized descent.
       .cost = Cost{.coordinator_float64_vectors = 8}}};
  for (Feature& feature : ResultFeatures()) table.push_back(std::move(feature));
  for (const auto* field : ChoicesOf<v1::Gossip>("algorithm")) {
    table.push_back(AlgorithmFeature(*field));
  }
  table.push_back(
      ClientOption({"gossip.choco.compress",
                    [](Run r) { return r.gossip().choco().has_compress(); }},
                   {By::kProgram}));
  table.push_back(ClientOption(
      {"gossip.d_sgd.adaptive_consensus",
       [](Run r) { return r.gossip().d_sgd().has_adaptive_consensus(); }},
      {By::kProgram}));
  return table;
}

}  // namespace parley::features

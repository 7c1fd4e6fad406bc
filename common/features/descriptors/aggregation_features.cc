// Strategies, server optimizers and the other settings of `aggregation`.
#include "common/features/descriptors/aggregation_features.h"

#include <google/protobuf/descriptor.h>

#include <algorithm>
#include <map>

#include "common/config/goals.h"
#include "common/features/aggregation_traits.h"
#include "common/features/descriptors/tables.h"

namespace parley::features {
namespace {

using v1::Aggregation;

static_assert(ReviewedForProperties(31));

constexpr char kReadsEachUpdate[] = "it reads each client's update";

int64_t AnyMinority(const Aggregation&, int64_t updates) {
  return (updates - 1) / 2;
}

int64_t TrimmedFaults(const Aggregation& a, int64_t updates) {
  return TrimmedAtEachEnd(a.trimmed_mean().trim(), updates);
}

MinimumUpdates TrimmedMinimum(const Aggregation& a) {
  return {a.trimmed_mean().trim() > 0 ? 3 : 1,
          "one at each end, and one to keep"};
}

int64_t KrumFaults(const Aggregation& a, int64_t) { return a.krum().faulty(); }

MinimumUpdates KrumMinimum(const Aggregation& a) {
  const int32_t faulty = a.krum().faulty(), keep = a.krum().keep();
  if (keep > faulty + 3) return {keep + faulty, "keep + faulty"};
  return {2 * faulty + 3, "2·faulty + 3"};
}

int64_t BulyanFaults(const Aggregation& a, int64_t) {
  return a.bulyan().faulty();
}

MinimumUpdates BulyanMinimum(const Aggregation& a) {
  return {4 * a.bulyan().faulty() + 3, "4·faulty + 3"};
}

std::string SentStepCount(const Request& request) {
  return request.trains ? "The number of local steps in each round." : "";
}

std::string SentStartLoss(const Request& request) {
  return request.trains ? "The loss before the first step of each round." : "";
}

std::string SentControlVariate(const Request& request) {
  if (!request.trains) return "";
  return "In each round, the change to this site's control variate, an "
         "estimate of its gradient that is as large as the model.";
}

// Describes a strategy that concerns only the coordinator.
StrategyDescriptor AtCoordinator(Combines combines, bool clients_alike,
                                 Robustness robustness = {}, Claims needs = {},
                                 Cost cost = {}) {
  return {.combines = combines,
          .clients_alike = clients_alike,
          .robustness = robustness,
          .needs = std::move(needs),
          .removes = kNone,
          .capability = kNone,
          .sends = kNone,
          .keeps_state = kNone,
          .cost = cost};
}

StrategyDescriptor DescribeStrategy(Aggregation::StrategyCase strategy) {
  using enum Combines;
  constexpr bool kAlike = true, kByExamples = false;
  constexpr Claim kSortsCoordinates = {
      kDenseUpdates, "it would discard rare nonzero values as outliers",
      "use aggregation.geometric_median"};
  constexpr Cost kDistances = {.coordinator_bytes_per_pair = 8};
  switch (strategy) {
    case Aggregation::kFedAvg:
      return AtCoordinator(kMean, kByExamples);
    case Aggregation::kPooled:
      return AtCoordinator(kAdjustedSum, kByExamples, {},
                           {{kNoiselessReports,
                             "it needs each client's own number of steps, "
                             "which would reveal its number of rows",
                             "use fed_avg"}});
    case Aggregation::kUniform:
      return AtCoordinator(kMean, kAlike);
    case Aggregation::kMedian:
      return AtCoordinator(kAllAtOnce, kAlike, {AnyMinority},
                           {kSortsCoordinates});
    case Aggregation::kTrimmedMean:
      return AtCoordinator(kAllAtOnce, kAlike, {TrimmedFaults, TrimmedMinimum},
                           {kSortsCoordinates});
    case Aggregation::kKrum:
      return AtCoordinator(kAllAtOnce, kAlike, {KrumFaults, KrumMinimum}, {},
                           kDistances);
    case Aggregation::kBulyan:
      return AtCoordinator(kAllAtOnce, kAlike, {BulyanFaults, BulyanMinimum},
                           {kSortsCoordinates}, kDistances);
    case Aggregation::kGeometricMedian:
      return AtCoordinator(kAllAtOnce, kAlike, {AnyMinority});
    case Aggregation::kFedNova: {
      static constexpr char kNormalization[] =
          "its normalization is defined only for plain, momentum or proximal "
          "gradient steps that start anew in each round";
      StrategyDescriptor nova = AtCoordinator(
          kEachInTurn, kByExamples, {},
          {{kGradientSteps, kNormalization},
           {kLinearSteps, kNormalization},
           {kNoiselessReports,
            "it needs each client's own number of steps, which would reveal "
            "its number of rows",
            "use fed_avg"}});
      nova.sends = Disclosures{{Topic::kStrategy, SentStepCount}};
      nova.excludes = {{"local.step_size.over_steps",
                        "both divide an update by its number of steps"}};
      return nova;
    }
    case Aggregation::kQFedAvg:
      return {
          .combines = kEachInTurn,
          .clients_alike = kAlike,
          .robustness = kNone,
          .needs = Claims{{kNoiselessReports, "it needs each client's own loss",
                           "use uniform"}},
          .removes = kNone,
          .capability =
              Capability{.by = By::kTrainer,
                         .advice =
                             "; training code of your own must list this "
                             "feature, and report its training loss before "
                             "the first step as the metric start_loss"},
          .sends = Disclosures{{Topic::kStrategy, SentStartLoss}},
          .keeps_state = kNone,
          .cost = kNone};
    case Aggregation::kScaffold: {
      static constexpr char kPlain[] =
          "its control variates assume plain gradient steps";
      return {.combines = kAdjustedSum,
              .clients_alike = kByExamples,
              .robustness = kNone,
              .needs = Claims{{kGradientSteps, kPlain},
                              {kPlainSteps, kPlain},
                              {kExactNumbers,
                               "its control variates accumulate any rounding "
                               "errors"},
                              {kNoiselessReports,
                               "it sends control variates without noise",
                               "use fed_avg"},
                              {kCurrentModel, kNeedsPreviousRound}},
              .removes = kNone,
              .capability = Capability{By::kTrainer},
              .sends = Disclosures{{Topic::kStrategy, SentControlVariate}},
              .keeps_state = Always,
              .cost = Cost{.payloads = 1}};
    }
    case Aggregation::kFedBuff:
      return {.combines = kAdjustedSum,
              .clients_alike = kByExamples,
              .robustness = kNone,
              .needs = kNone,
              .removes = Claims{{kSynchronousRounds,
                                 "asynchronous rounds take whichever updates "
                                 "arrive, from whichever model"},
                                {kRunningStatistics,
                                 "its delayed updates can make a running "
                                 "variance negative",
                                 "use another aggregation, such as fed_avg"}},
              .capability = kNone,
              .sends = kNone,
              .keeps_state = kNone,
              .cost = kNone};
    case Aggregation::kCustom:
    case Aggregation::STRATEGY_NOT_SET:
      break;
  }
  return AtCoordinator(kEachInTurn, kByExamples, {},
                       {{kIndividualUpdates, kReadsEachUpdate,
                         "use fed_avg, uniform or scaffold (in Python, do not "
                         "pass aggregate)"}});
}

Feature StrategyFeature(const google::protobuf::FieldDescriptor& field) {
  const auto strategy = static_cast<Aggregation::StrategyCase>(field.number());
  const StrategyDescriptor descriptor = DescribeStrategy(strategy);
  Feature feature = {.setting = {"aggregation." + std::string(field.name()),
                                 [strategy](Run r) {
                                   return r.aggregation().strategy_case() ==
                                          strategy;
                                 }},
                     .needs = descriptor.needs,
                     .removes = descriptor.removes,
                     .capability = descriptor.capability,
                     .sends = descriptor.sends,
                     .keeps_state = descriptor.keeps_state,
                     .cost = descriptor.cost,
                     .excludes = descriptor.excludes};
  // Runs without updates have the default strategy, and never call it.
  if (strategy != Aggregation::kFedAvg) {
    feature.needs->push_back(
        {kModelUpdates, "it combines updates", "use the default, fed_avg"});
  }
  const Combines combines = *descriptor.combines;
  if (combines != Combines::kMean) {
    feature.removes->push_back(
        {kWeightedMean, "this strategy computes no weighted mean"});
  }
  if (combines == Combines::kEachInTurn || combines == Combines::kAllAtOnce) {
    feature.needs->push_back({kIndividualUpdates, kReadsEachUpdate,
                              "use fed_avg, uniform or scaffold"});
  }
  return feature;
}

struct OptimizerDescriptor {
  Declared<int64_t> vectors;  // That it keeps between rounds.
  // Whether it has momentum or a step size above 1. On a quadratic whose local
  // steps cover the share a of the way to its minimum, momentum m and step size
  // s give late updates the characteristic polynomial (z + a/2)(z - 1)(z - m) +
  // s·a·z. With m = 0.9 and s = 1, it has roots outside the unit circle from
  // about a = 0.15 on.
  Declared<Predicate> overshoots;
};

OptimizerDescriptor DescribeOptimizer(Aggregation::OptimizerCase optimizer) {
  switch (optimizer) {
    case Aggregation::kMomentum:
      return {1, +[](Run r) {
                const v1::ServerMomentum& server = r.aggregation().momentum();
                return server.momentum() > 0 || server.step_size() > 1;
              }};
    case Aggregation::kAdam:
      return {2, +[](Run r) { return r.aggregation().adam().beta1() > 0; }};
    case Aggregation::kYogi:
      return {2, +[](Run r) { return r.aggregation().yogi().beta1() > 0; }};
    case Aggregation::kAdagrad:
      return {2, +[](Run r) { return r.aggregation().adagrad().beta1() > 0; }};
    case Aggregation::kAnchored:
      return {1, kNone};
    case Aggregation::kPlain:
    case Aggregation::OPTIMIZER_NOT_SET:
      break;
  }
  return {0, +[](Run r) { return r.aggregation().plain().step_size() > 1; }};
}

Feature OptimizerFeature(const google::protobuf::FieldDescriptor& field) {
  const auto kind = static_cast<Aggregation::OptimizerCase>(field.number());
  const OptimizerDescriptor descriptor = DescribeOptimizer(kind);
  // The default, a plain step of size 1, leaves the aggregate as it is.
  const auto used = [kind](Run r) {
    return r.aggregation().optimizer_case() == kind &&
           r.aggregation().plain().step_size() != 1;
  };
  Feature feature =
      Constraint({"aggregation." + std::string(field.name()), used},
                 {{kAdjustableSteps, "it changes the coordinator's step"}});
  if (*descriptor.overshoots != nullptr) {
    feature.needs->push_back(
        {kCurrentModel,
         "momentum or a server step size above 1 can make training diverge if "
         "updates are late",
         "", *descriptor.overshoots});
  }
  feature.cost = Cost{.coordinator_vectors = *descriptor.vectors};
  return feature;
}

}  // namespace

const StrategyDescriptor& StrategyOf(const Aggregation& aggregation) {
  static const auto& table = *[] {
    auto* const all = new std::map<int, StrategyDescriptor>;
    all->emplace(0, DescribeStrategy(Aggregation::STRATEGY_NOT_SET));
    for (const auto* field : ChoicesOf<Aggregation>("strategy")) {
      const auto kind = static_cast<Aggregation::StrategyCase>(field->number());
      all->emplace(kind, DescribeStrategy(kind));
    }
    return all;
  }();
  return table.at(aggregation.strategy_case());
}

std::vector<Feature> AggregationFeatures() {
  std::vector<Feature> table = {
      Constraint(
          {"aggregation", [](Run r) { return r.has_aggregation(); }},
          {{kCoordinator, "it says how a coordinator combines updates"}}),

      {.setting = {"aggregation.schedule",
                   [](Run r) { return r.aggregation().has_schedule(); }},
       .needs = Claims{{kAdjustableSteps, "it scales the coordinator's step"}},
       .removes = kNone,
       .capability = kNone,
       .sends = kNone,
       .keeps_state = kNone,
       .cost = kNone,
       .excludes = {{"aggregation.anchored", "it has no step size to scale"}}},

      {.setting = {"aggregation.max_update_norm",
                   [](Run r) { return r.aggregation().has_max_update_norm(); }},
       .needs = Claims{{kModelUpdates, "it bounds updates"},
                       {kIndividualUpdates, kReadsEachUpdate}},
       .removes = kNone,
       .capability = kNone,
       .sends = kNone,
       .keeps_state = kNone,
       .cost = kNone,
       .excludes = {{"aggregation.scaffold",
                     "it would not bound the control variates"}}},

      Constraint(
          {"aggregation.leave_out_outliers",
           [](Run r) { return r.aggregation().leave_out_outliers(); }},
          {{kModelUpdates, "it compares updates"},
           {kNoiselessReports, "it needs each update's exact size"},
           {kSynchronousRounds, "it compares the updates of one round"}}),

      Constraint(
          {"equal_steps", [](Run r) { return r.equal_steps(); }},
          {
              {kModelUpdates, "it concerns local training"},
              {kNoiselessReports, "it needs each client's own number of steps"},
          }),

      {.setting = {"correct_drift", [](Run r) { return r.correct_drift(); }},
       .needs = Claims{{kModelUpdates, "it concerns local training"},
                       {kCarriedState, "a round starts from an earlier state"}},
       .removes = kNone,
       .capability = kNone,
       .sends = kNone,
       .keeps_state = Always,
       .cost = Cost{.client_models = 2}},

      {.setting = {"aggregation.custom",
                   [](Run r) {
                     return r.aggregation().custom().name() == kScriptStrategy;
                   },
                   "in Python"},
       .needs = kNone,
       .removes = kNone,
       .capability = kNone,
       .sends = kNone,
       .keeps_state = kNone,
       // In the memory that the coordinator shares with the script.
       .cost = Cost{.coordinator_vectors = 2,
                    .coordinator_vectors_per_update = 1}}};
  for (const auto* field : ChoicesOf<Aggregation>("strategy")) {
    table.push_back(StrategyFeature(*field));
  }
  for (const auto* field : ChoicesOf<Aggregation>("optimizer")) {
    table.push_back(OptimizerFeature(*field));
  }
  return table;
}

}  // namespace parley::features

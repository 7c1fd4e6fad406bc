// The sites' own training loops.
#include "absl/strings/str_cat.h"
#include "common/features/descriptors/tables.h"

namespace parley::features {
namespace {

std::string FragmentUpdates(const Request& request) {
  return absl::StrCat(
      "The change to ",
      request.run.loop().fragments() > 1 ? "one fragment of " : "",
      "the model after every ", request.run.loop().steps(),
      " steps of this site's own training loop, the number of ",
      request.run.loop().weight() == v1::Loop::TOKENS ? "steps and tokens"
                                                      : "steps",
      ", its speed, and its training and validation losses.");
}

}  // namespace

static_assert(ReviewedForProperties(31));

// CheckLoopRules refuses the settings that have no descriptor.
std::vector<Feature> LoopFeatures() {
  static constexpr char kEveryRound[] =
      "a site's loop waits for the result of every round";
  static constexpr char kOwnSteps[] =
      "the sites' own optimizers take the steps";
  static constexpr Claim kNeedsCoordinator = {
      kCoordinator, "it changes how a site's model follows a coordinator's"};
  Feature fragments =
      Constraint({"loop.fragments",
                  [](Run r) { return r.loop().fragments() > 1; }, "above 1"},
                 {kNeedsCoordinator});
  fragments.excludes = {
      {"aggregation.custom", "a custom strategy expects whole models"}};
  Feature parts = Constraint(
      {"loop.parts", [](Run r) { return r.loop().parts() > 0; }}, {});
  parts.capability = Capability{.by = By::kTrainer};
  return {
      {.setting = {"loop", [](Run r) { return r.has_loop(); }},
       .needs = Claims{{kModelUpdates, "it sends changes to the model"},
                       {kSynchronousRounds, kEveryRound},
                       {kAllSelected, kEveryRound},
                       {kCurrentModel, kEveryRound, "set loop.delay instead"},
                       {kPeersInStep, kEveryRound}},
       .removes = Claims{{kPlainSteps, kOwnSteps},
                         {kLinearSteps, kOwnSteps},
                         {kClientEvaluation,
                          "a site's own loop decides when it evaluates",
                          "evaluate in the loop, or with evaluate_central"}},
       .capability = Capability{.by = By::kTrainer,
                                .advice = ", started by parley.torch.Site"},
       .sends = Disclosures{{Topic::kEachRound, FragmentUpdates}},
       .keeps_state = kNone,
       .cost = kNone,
       .excludes =
           {{"privacy.dp",
             "a site's optimizer carries information about its data from round "
             "to round without noise; use parley.torch.client"},
            {"round_values", kOwnSteps},
            {"aggregation.q_fed_avg",
             "it needs each site's loss before its first step"}}},
      std::move(fragments),
      std::move(parts),
      Constraint({"loop.delay", [](Run r) { return r.loop().delay() > 0; }},
                 {kNeedsCoordinator}),
      Constraint({"loop.keep", [](Run r) { return r.loop().keep() > 0; }},
                 {kNeedsCoordinator}),
      Constraint(
          {"loop.weight",
           [](Run r) { return r.loop().weight() == v1::Loop::TOKENS; },
           "TOKENS"},
          {{kCoordinator, "it sets the weights of a coordinator's mean"}})};
}

}  // namespace parley::features

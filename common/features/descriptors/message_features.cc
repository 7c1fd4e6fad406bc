// Opaque messages, with which a Flower app runs its own rounds.
#include <string>
#include <vector>

#include "common/features/descriptors/tables.h"

namespace parley::features {
namespace {

std::string OpaqueReplies(const Request&) {
  return "OPAQUE MESSAGES: whatever this site's copy of the app replies, which "
         "may be anything that it can read, including rows. Parley records "
         "their number and size, but cannot check their contents.";
}

}  // namespace

static_assert(ReviewedForProperties(31));

// CheckMessageRules refuses the settings that these claims do not cover.
std::vector<Feature> MessageFeatures() {
  return {{.setting = {"messages", [](Run r) { return r.has_messages(); }},
           .needs = Claims{{kCoordinator, "its app runs at a coordinator"},
                           {kIndividualUpdates, "its app reads each reply"},
                           {kNoiselessReports, "its replies are opaque"},
                           {kExactNumbers, "its replies are opaque"}},
           .removes = kNone,
           .capability =
               Capability{.by = By::kTrainer,
                          .advice = ", started by `parley run APP --kit FILE`"},
           .sends = Disclosures{{Topic::kEachRound, OpaqueReplies}},
           .keeps_state = kNone,
           .cost = kNone}};
}

}  // namespace parley::features

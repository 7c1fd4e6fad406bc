// Opaque messages, with which a Flower app runs its own rounds.
#include <string>
#include <vector>

#include "common/features/descriptors/tables.h"

namespace parley::features {
namespace {

std::string WhatRepliesReveal(const Request& request) {
  if (request.run.privacy().has_secure_sum()) {
    return "The arrays, metrics and numbers of examples that this site's copy "
           "of the app replies, only in secure sums. Its texts and bytes are "
           "not sent. IN THE CLEAR: the names, shapes and types of a reply's "
           "entries, infinities and the order of magnitude of array values "
           "beyond 16 million, "
           "and the text of any exception in the app, which may quote "
           "data. If this site fails in a round, the totals of two rounds show "
           "its number of examples.";
  }
  return "OPAQUE MESSAGES: whatever this site's copy of the app replies, which "
         "may be anything that it can read, including rows. Parley records "
         "their number and size, but cannot check their contents.";
}

}  // namespace

static_assert(ReviewedForProperties(31));

// CheckMessageRules refuses the settings that these claims do not cover.
std::vector<Feature> MessageFeatures() {
  return {
      {.setting = {"messages", [](Run r) { return r.has_messages(); }},
       .needs = Claims{{kCoordinator, "its app runs at a coordinator"},
                       {kNoiselessReports, "its replies are opaque"},
                       {kExactNumbers, "its replies are opaque"}},
       .removes = kNone,
       .capability = Capability{.by = By::kTrainer,
                                .advice = ", with the app in its site file"},
       .sends = Disclosures{{Topic::kEachRound, WhatRepliesReveal}},
       .keeps_state = kNone,
       .cost = kNone},

      {.setting = {"messages",
                   [](Run r) {
                     return r.has_messages() && r.privacy().has_secure_sum();
                   },
                   "with secure sums"},
       .needs = kNone,
       .removes = kNone,
       .capability = Capability{.by = By::kTrainer,
                                .name = "messages.secure_sum",
                                .advice = ", with its Python package"},
       .sends = kNone,
       .keeps_state = kNone,
       .cost = kNone}};
}

}  // namespace parley::features

#include "common/features/rules/loop_rules.h"

#include "absl/strings/str_cat.h"
#include "common/features/aggregation_traits.h"
#include "common/features/fragments.h"
#include "common/wire/spec.h"

namespace parley {

void CheckLoopRules(const v1::RunConfig& config, Complaints& complaints) {
  if (!config.has_loop()) return;
  const v1::Loop& loop = config.loop();
  if (loop.steps() > 0 && loop.delay() >= loop.steps()) {
    complaints.Conflict(
        "loop.delay",
        absl::StrCat("is ", loop.delay(),
                     ": must be below loop.steps, which is ", loop.steps()));
  }
  if (const int64_t rounds = config.stop().rounds();
      rounds > 0 && rounds < loop.fragments()) {
    complaints.Conflict("stop.rounds",
                        absl::StrCat("is ", rounds,
                                     ": must be at least loop.fragments, or a "
                                     "part of the model is never updated"));
  }
  const auto refuse = [&complaints](bool used, const char* path,
                                    const char* why) {
    if (used) complaints.Incompatible(path, "loop", why);
  };
  refuse(!config.model().has_custom(), "model",
         "the model is that of the sites' own code; remove it, or use "
         "model.custom");
  refuse(config.has_local(), "local",
         "the sites' own optimizers take the steps");
  constexpr char kOwnData[] = "the sites' own code reads their data";
  refuse(config.data().has_train(), "data.train", kOwnData);
  refuse(config.data().has_test(), "data.test", kOwnData);
  refuse(config.data().has_prepare(), "data.prepare", kOwnData);
  refuse(config.checkpoints().withhold_final_model(),
         "checkpoints.withhold_final_model",
         "each site's loop ends with the final model");
  if (loop.weight() == v1::Loop::TOKENS && !config.has_gossip() &&
      TraitsOf(config.aggregation()).clients_alike) {
    complaints.Conflict("loop.weight",
                        "is TOKENS, but the run's strategy gives all updates "
                        "the same weight; use aggregation.fed_avg");
  }

  const auto spec = SpecFromProto(config.model().custom().spec());
  if (!spec.ok() || spec->tensors().empty()) return;  // Another rule says so.
  refuse(TravellingSpec(*spec) != *spec, "model.custom.merge",
         "a loop has no LOCAL tensors; leave them out of the module that you "
         "pass to parley.torch.Site");
  for (const Fragment& fragment : FragmentsOf(config, *spec)) {
    if (fragment.begin < fragment.end) continue;
    return complaints.Conflict(
        "loop.fragments",
        absl::StrCat(
            "is ", loop.fragments(),
            ": the model's tensors have too few rows for so many fragments"));
  }
}

}  // namespace parley

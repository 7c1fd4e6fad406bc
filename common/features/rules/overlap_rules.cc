#include "common/features/rules/overlap_rules.h"

#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"

namespace parley {

void CheckOverlapRules(const v1::RunConfig& config, Complaints& complaints) {
  // Gossip refuses all of `wire`.
  if (!config.wire().overlap() || config.has_gossip()) return;
  const auto exclude = [&](bool present, absl::string_view setting,
                           absl::string_view why) {
    if (!present) return;
    complaints.Conflict("wire.overlap", absl::StrCat("cannot be combined with ",
                                                     setting, ": ", why));
  };
  exclude(config.evaluation().only(), "evaluation.only",
          "the clients do not train");
  exclude(config.aggregation().has_fed_buff(), "aggregation.fed_buff",
          "its clients already train while other updates travel");

  constexpr char kNeedsResult[] =
      "its next round needs the result of the previous one";
  exclude(config.local().has_newton(), "local.newton", kNeedsResult);
  exclude(config.local().step_size().has_loss_normalised(),
          "local.step_size.loss_normalised", kNeedsResult);
  exclude(config.aggregation().has_scaffold(), "aggregation.scaffold",
          kNeedsResult);
  exclude(config.diagnostics().has_direction_gap(), "diagnostics.direction_gap",
          "it assumes that all updates start from the same model");

  constexpr char kNotSelected[] =
      "clients would train ahead for rounds in which they are not selected";
  const v1::Cohort& cohort = config.cohort();
  exclude(cohort.fraction() < 1, "cohort.fraction below 1", kNotSelected);
  exclude(cohort.max() > 0, "cohort.max", kNotSelected);

  // On a quadratic whose local steps cover the share a of the way to its
  // minimum, momentum m and step size s give the characteristic polynomial
  // (z + a/2)(z - 1)(z - m) + s·a·z. With m = 0.9 and s = 1, it has roots
  // outside the unit circle from about a = 0.15 on.
  const v1::Aggregation& server = config.aggregation();
  constexpr char kDiverges[] =
      "on updates that are one round late, it can make training diverge";
  exclude(server.momentum().momentum() > 0 || server.adam().beta1() > 0 ||
              server.yogi().beta1() > 0 || server.adagrad().beta1() > 0,
          "a server optimizer with momentum", kDiverges);
  exclude(server.plain().step_size() > 1 || server.momentum().step_size() > 1,
          "a server step size above 1", kDiverges);

  exclude(config.privacy().has_dp(), "privacy.dp",
          "a client would train on from an update that has no noise");
  exclude(config.privacy().has_secure_sum(), "privacy.secure_sum",
          "the steps that open the sum would wait for the next training");
}

}  // namespace parley

// Secure sums and differential privacy.
#include "common/config/run_queries.h"
#include "common/config/workload.h"
#include "common/features/descriptors/tables.h"

namespace parley::features {

static_assert(ReviewedForProperties(31));

std::vector<Feature> PrivacyFeatures() {
  return {
      {.setting = {"privacy.secure_sum",
                   [](Run r) { return r.privacy().has_secure_sum(); }},
       .needs = Claims{{kCoordinator,
                        "only a coordinator's sum over many clients cancels "
                        "their masks",
                        "use privacy.dp, or remove gossip"},
                       {kSynchronousRounds,
                        "masks cancel only among the clients of one round",
                        "use fed_avg, with cohort.deadline_seconds and "
                        "cohort.quorum for slow clients"}},
       .removes = Claims{{kIndividualUpdates,
                          "the coordinator learns only the sum over clients"},
                         {kUploadEncoding,
                          "masked updates are random-looking integers as wide "
                          "as the model's precision"}},
       .capability = Capability{.by = By::kProgram, .advice = kNativeClient},
       .sends = kNone,
       .keeps_state = kNone,
       .cost = Cost{.copies_per_payload = 1}},

      {.setting = {"privacy.dp", [](Run r) { return r.privacy().has_dp(); }},
       .needs = Claims{{kTraining, "it plans its budget for a run that trains",
                        "evaluate on data.test, or remove privacy.dp"},
                       {kGradientSteps, "it clips gradient steps", "",
                        [](Run r) { return WorkloadOf(r).samples_rows; }}},
       .removes =
           Claims{{kNoiselessReports,
                   "only clipped and noised values may leave a client"},
                  {kCarriedState,
                   "the coordinator names that state, and could learn about "
                   "the data by repeating a round with another one"}},
       .capability = Capability{.by = By::kProgram, .advice = kNativeClient},
       .sends = kNone,
       .keeps_state = kNone,
       .cost = kNone},

      {.setting = {"privacy.dp", ProtectsRows, "for rows"},
       .needs = Claims{{kRowGradients, "it clips each row's gradient",
                        "protect whole clients with privacy.dp.unit: CLIENT"}},
       .removes = Claims{{kRawRows,
                          "a client that protects its rows never trains "
                          "without noise",
                          "set privacy.dp.unit: CLIENT"}},
       .capability = Capability{.by = By::kTrainer,
                                .name = "privacy.dp.rows",
                                .advice = " with --data, or a client from "
                                          "parley.torch.client without an "
                                          "evaluate function of your own; any "
                                          "other training code needs "
                                          "privacy.dp.unit: CLIENT"},
       .sends = kNone,
       .keeps_state = kNone,
       .cost = kNone},

      Constraint(
          {"privacy.dp.unit",
           [](Run r) { return r.privacy().dp().unit() == v1::Dp::CLIENT; },
           "CLIENT"},
          {{kCoordinator, "its noise is only small in a sum over many clients",
            "protect rows or persons"}},
          {{kClientEvaluation,
            "noise that hides a whole client would drown its evaluation",
            "remove it, and evaluate on data.test (in Python, pass "
            "evaluate_central instead of evaluate)"}}),

      ClientOption({"privacy.dp.max_loss",
                    [](Run r) { return r.privacy().dp().has_max_loss(); }},
                   {.by = By::kProgram, .advice = kNativeClient}),
      ClientOption(
          {"privacy.dp.target",
           [](Run r) { return r.privacy().dp().target().has_deviation(); }},
          {.by = By::kProgram, .advice = kNativeClient})};
}

}  // namespace parley::features

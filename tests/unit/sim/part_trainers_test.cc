#include "tools/sim/part_trainers.h"

#include "common/setup/facts.h"
#include "common/setup/probe_data.h"
#include "tests/unit/sim/runs.h"

namespace parley {
namespace {

TEST(PartTrainers, RowsThatAreMadeLateAreTheSame) {
  // Of two clients a round, few are ever asked in one round and all in many.
  const auto trained = [](int rounds, bool late) {
    v1::RunConfig config = RunOf(
        "LOGISTIC",
        "train { mixture { rows: 200 features: 7 } } partition { parts: 20 }",
        "sgd { batch_size: 3 steps: 5 } step_size { initial: 0.1 }", "",
        rounds);
    config.mutable_cohort()->set_max(2);
    StateFacts(*ProbeData(config), &config);
    const auto trainer = (*PartTrainers(config, nullptr))(13);
    EXPECT_EQ((*trainer)->PlannedSteps(), late ? 0 : 5);
    ParameterVector model(DType::kFloat64, 7);
    EXPECT_OK(
        (*trainer)->Train({.round = 1, .client = "a", .values = {}}, model));
    return model.Hash();
  };
  EXPECT_EQ(trained(1, /*late=*/true), trained(100, /*late=*/false));
}

}  // namespace
}  // namespace parley

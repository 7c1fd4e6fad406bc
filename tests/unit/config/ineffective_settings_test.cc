#include "common/features/rules/ineffective_settings.h"

#include <string>
#include <vector>

#include "common/setup/load.h"
#include "tests/support/status_matchers.h"

namespace parley::ineffective_settings_test {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;
using ::testing::StartsWith;

using Sets = std::vector<std::string>;

constexpr char kPartitioned[] = R"(
  model { softmax {} } stop { rounds: 10 }
  data { train { mixture { rows: 99 features: 2 } } partition { parts: 4 } }
  local { gd {} step_size { initial: 0.1 } })";
constexpr char kOwnData[] = R"(
  model { logistic {} } stop { rounds: 10 }
  local { gd {} step_size { initial: 0.1 } })";
constexpr char kDescription[] = "describe {} cohort { min: 4 }";

std::vector<std::string> WarningsWith(const char* run, const Sets& sets) {
  const auto config = LoadRunText(run, "x.textproto", sets);
  EXPECT_OK(config);
  return config.ok() ? IneffectiveSettings(*config) : Sets();
}

TEST(IneffectiveSettingsTest, WarnsOnlyWhileTheSettingDoesNothing) {
  struct Case {
    const char* run;
    Sets sets;
    const char* named;   // The warning starts with it.
    const char* remedy;  // Gives the setting an effect.
  };
  const char* const kSteps = "local.gd.steps=2";
  for (Case c : std::vector<Case>{
           {kPartitioned, {"local.proximal=1"}, "local.proximal", kSteps},
           {kPartitioned,
            {"local.momentum=0.9"},
            "local.momentum",
            "local.keep_optimizer_state=true"},
           {kPartitioned,
            {"local.adam_w.beta1=0.5"},
            "local.adam_w.beta1",
            kSteps},
           {kPartitioned,
            {"aggregation.scaffold={}"},
            "aggregation.scaffold",
            "cohort.max=2"},
           {kPartitioned,
            {"local.step_size.step_decay.at_rounds=[5, 10]"},
            "local.step_size.step_decay at round 10",
            "stop.rounds=11"},
           {kPartitioned,
            {"aggregation.schedule.step_decay.at_rounds=[12]"},
            "aggregation.schedule.step_decay at round 12",
            "stop.rounds=13"},
           {kPartitioned,
            {"aggregation.momentum={momentum: 0 nesterov: true}"},
            "aggregation.momentum.nesterov",
            "aggregation.momentum.momentum=0.5"},
           {kPartitioned, {"cohort.max=4"}, "cohort.max", "cohort.max=3"},
           {kPartitioned,
            {"cohort.fraction=0.8"},
            "cohort.fraction",
            "cohort.fraction=0.75"},
           {kPartitioned,
            {"cohort.over_selection=0.5"},
            "cohort.over_selection",
            "cohort.max=2"},
           {kOwnData,
            {"cohort={min: 2 over_selection: 0.5}"},
            "cohort.over_selection",
            "cohort.max=2"},
           {kOwnData,
            {"cohort={min: 3 expected: 2}"},
            "cohort.expected",
            "cohort.expected=4"},
           {kPartitioned,
            {"evaluation.measures=true"},
            "evaluation.measures",
            "data.held_out=0.2"},
           {kPartitioned,
            {"data.held_out=0.2", "evaluation.every=10", "stop.auc=0.9"},
            "stop.auc",
            "evaluation.every=9"},
           {kPartitioned,
            {"data.held_out=0.2", "evaluation.every=10",
             "checkpoints.best_by=AUC"},
            "checkpoints.best_by",
            "evaluation.every=9"},
           {kPartitioned,
            {"checkpoints={every: 0 keep: 5}"},
            "checkpoints.keep",
            "checkpoints.every=1"},
           {kPartitioned,
            {"gossip.average_every=11"},
            "gossip.average_every",
            "stop.rounds=20"},
           {kOwnData,
            {"gossip={}", "data.partition={parts: 4 shards {}}"},
            "the kind of data.partition",
            "data.partition.iid={}"},
           {kOwnData,
            {"cohort.min=2",
             "data.test.csv={path: 'a' target: 'y' dates: DAY_FIRST}"},
            "data.test.csv.dates",
            "data.prepare.auto={}"},
           {kPartitioned,
            {"gossip={}", "start.random.per_peer=true"},
            "start.random.per_peer",
            "model.mlp.hidden=[2]"},
           {kPartitioned,
            {"aggregation.q_fed_avg={q: 0 lipschitz: 3}"},
            "aggregation.q_fed_avg.lipschitz",
            "aggregation.q_fed_avg.q=1"},
           {kPartitioned,
            {"aggregation.fed_buff={size: 4 staleness_power: 3}"},
            "aggregation.fed_buff.staleness_power",
            "aggregation.fed_buff.size=3"},
           {kPartitioned,
            {"privacy.dp.epsilon=3", "limits.max_weight=2"},
            "limits.max_weight",
            "limits.max_weight=1e9"},
           {kDescription,
            {"cohort.fraction=0.5"},
            "cohort.fraction",
            "cohort.fraction=1"},
           {kDescription,
            {"aggregation.adam={}"},
            "aggregation",
            "aggregation.plain={}"}}) {
    SCOPED_TRACE(c.named);
    EXPECT_THAT(WarningsWith(c.run, c.sets), ElementsAre(StartsWith(c.named)));
    c.sets.push_back(c.remedy);
    EXPECT_THAT(WarningsWith(c.run, c.sets), IsEmpty());
  }
}

}  // namespace
}  // namespace parley::ineffective_settings_test

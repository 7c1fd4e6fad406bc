// Checks the descriptors and their checker, and keeps docs/combinations.md in
// step with them. With PARLEY_UPDATE=1, the test rewrites that page.
#include "common/features/combinations.h"

#include <gmock/gmock.h>
#include <google/protobuf/text_format.h>

#include <cstdlib>
#include <fstream>
#include <map>
#include <set>
#include <sstream>
#include <string>
#include <type_traits>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "common/config/defaults.h"
#include "common/features/descriptors/aggregation_features.h"
#include "common/features/descriptors/feature.h"
#include "common/features/rules/validate.h"
#include "tests/unit/config/run_errors.h"

namespace parley::features::combinations_test {
namespace {

using ::testing::HasSubstr;
using ::testing::IsEmpty;
using Texts = std::vector<std::string>;

// A descriptor compiles only if it declares every member up to `cost`.
template <typename F>
concept CompilesInFull = requires(Setting s) {
  F{s, kNone, kNone, kNone, kNone, kNone, kNone};
};
template <typename F>
concept CompilesWithoutCost = requires(Setting s) {
  F{s, kNone, kNone, kNone, kNone, kNone};
};
template <typename... Members>
constexpr bool kAllRequired = (!std::is_default_constructible_v<Members> &&
                               ...);
static_assert(CompilesInFull<Feature> && !CompilesWithoutCost<Feature>);
static_assert(
    kAllRequired<decltype(Feature::setting), decltype(Feature::needs),
                 decltype(Feature::removes), decltype(Feature::capability),
                 decltype(Feature::sends), decltype(Feature::keeps_state),
                 decltype(StrategyDescriptor::combines),
                 decltype(StrategyDescriptor::clients_alike),
                 decltype(StrategyDescriptor::robustness)>);

TEST(DescriptorsTest, NamesAreUniqueAndExclusionsNameFeatures) {
  std::set<std::string> names;
  for (const Feature& feature : AllFeatures()) {
    EXPECT_TRUE(names.insert(feature.setting.Name()).second)
        << feature.setting.Name();
  }
  for (const Feature& feature : AllFeatures()) {
    for (const Exclusion& exclusion : feature.excludes) {
      EXPECT_TRUE(names.contains(exclusion.name)) << exclusion.name;
    }
  }
}

TEST(DescriptorsTest, EveryPropertyIsNeededAndRemoved) {
  // A model's tensors need this one; see WhatRemoves.
  std::set<Property> needed = {Property::kRunningStatistics}, removed;
  for (const Feature& feature : AllFeatures()) {
    for (const Claim& claim : *feature.needs) needed.insert(claim.property);
    for (const Claim& claim : *feature.removes) removed.insert(claim.property);
  }
  EXPECT_EQ(needed.size(), static_cast<size_t>(Property::kCount));
  EXPECT_EQ(removed, needed);
}

TEST(CombinationsTest, AnErrorHasBothSettingsBothReasonsAndAdvice) {
  EXPECT_EQ(
      ErrorsAdding("privacy { secure_sum {} }\naggregation { median {} }"),
      "x.textproto:9: aggregation.median cannot be combined with "
      "privacy.secure_sum: it reads each client's update, but the "
      "coordinator learns only the sum over clients; use fed_avg, "
      "uniform or scaffold");
}

TEST(CombinationsTest, ARefusedSectionIsReportedOnce) {
  const std::string errors = ErrorsAdding(
      "gossip {} wire { overlap: true up: ENCODING_BFLOAT16 compress {} }");
  EXPECT_THAT(errors, HasSubstr("wire cannot be combined with gossip"));
  EXPECT_FALSE(absl::StrContains(errors, "\n")) << errors;
}

TEST(CombinationsTest, AValueOutOfRangeConflictsWithNothing) {
  EXPECT_EQ(ErrorsAdding("wire { overlap: true } cohort { fraction: -1 }"),
            "x.textproto:8: cohort.fraction is -1: must be > 0 and <= 1");
}

TEST(CombinationsTest, MessagesRefuseEverySettingThatTheyWouldIgnore) {
  constexpr char kRun[] = "model { custom { name: 'm' } } messages {} ";
  EXPECT_EQ(ErrorsOf(absl::StrCat(kRun, "cohort { min: 3 clients: 'a*' }")),
            "");
  for (const char* more :
       {"privacy { secure_sum {} } precision: FLOAT32", "wire { compress {} }",
        "seed: 2", "stop { rounds: 3 }", "aggregation { median {} }",
        "checkpoints { every: 1 }", "evaluation { held_out: true }"}) {
    EXPECT_THAT(ErrorsOf(absl::StrCat(kRun, "cohort { min: 3 } ", more)),
                testing::AllOf(HasSubstr("cannot be combined with"),
                               HasSubstr("messages")));
  }
}

TEST(CombinationsTest, RunningStatisticsAreRefusedByName) {
  constexpr char kRun[] =
      "model { custom { name: 'm' spec { tensors { name: 'bn.running_var' } } "
      "} } stop { rounds: 3 } ";
  for (const char* more :
       {"gossip { d_sgd { momentum: 0.5 } }",
        "aggregation { fed_buff { size: 1 } } cohort { min: 2 }"}) {
    EXPECT_THAT(ErrorsOf(absl::StrCat(kRun, more)),
                HasSubstr("running statistics, such as bn.running_var"));
  }
  EXPECT_EQ(ErrorsOf(absl::StrCat(kRun, "gossip {}")), "");
}

// ------------------------------------------------------------------ the page

// Ways to use a feature, if an empty message at its path is not enough. Two
// features combine if any of their ways do.
const std::map<std::string, Texts>& Examples() {
  static const auto& examples = *new std::map<std::string, Texts>{
      {"aggregation.bulyan", {"aggregation { bulyan { faulty: 1 } }"}},
      {"aggregation.custom", {"aggregation { custom { name: 'a' } }"}},
      {"aggregation.fed_buff", {"aggregation { fed_buff { size: 3 } }"}},
      {"aggregation.krum", {"aggregation { krum { faulty: 1 } }"}},
      {"aggregation.leave_out_outliers",
       {"aggregation { leave_out_outliers: true }"}},
      {"local.pooled_classes",
       {"local { class_weight: BALANCED pooled_classes: true }"}},
      {"equal_steps", {"equal_steps: true local { sgd {} }"}},
      {"correct_drift",
       {"correct_drift: true local { sgd {} } data { dataset: 'd' }",
        "correct_drift: true local { sgd {} } data { dataset: 'd' } gossip { "
        "exact_average {} }"}},
      {"aggregation.max_update_norm", {"aggregation { max_update_norm: 1 }"}},
      {"aggregation.plain", {"aggregation { plain { step_size: 0.5 } }"}},
      {"aggregation.q_fed_avg", {"aggregation { q_fed_avg { lipschitz: 1 } }"}},
      {"aggregation.schedule",
       {"aggregation { schedule { warmup_rounds: 1 } }"}},
      {"checkpoints.best", {"checkpoints { best: true }"}},
      {"checkpoints.best_by",
       {"checkpoints { best_by: LOSS } evaluation { every: 1 }",
        "checkpoints { best_by: LOSS } evaluation { every: 1 custom: true }",
        "checkpoints { best_by: LOSS } evaluation { every: 1 } "
        "data { held_out: 0.2 }"}},
      {"cohort.check_in_seconds", {"cohort { check_in_seconds: 9 max: 8 }"}},
      {"cohort.deadline_seconds above 0", {"cohort { deadline_seconds: 9 }"}},
      {"cohort.fraction below 1", {"cohort { fraction: 0.8 }"}},
      {"cohort.max above 0", {"cohort { max: 8 }"}},
      {"cohort.min_to_continue", {"cohort { min_to_continue: 8 }"}},
      {"cohort.over_selection above 0", {"cohort { over_selection: 0.1 }"}},
      {"cohort.quorum below 1", {"cohort { quorum: 0.8 }"}},
      {"cohort.too_few FAIL", {"cohort { too_few: FAIL }"}},
      {"cohort.too_few SKIP", {"cohort { too_few: SKIP }"}},
      {"data.dataset", {"data { dataset: 'a' }"}},
      {"data.formula", {"data { formula: 'y ~ 0 + I(x > 1)' }"}},
      {"data.derive", {"data { derive { name: 'd' expression: 'b + 1' } }"}},
      {"data.outcome", {"data { outcome: 'y' }"}},
      {"data.where", {"data { where: 'b > 1' }"}},
      {"data.held_out", {"data { held_out: 0.2 }"}},
      {"data.held_out_by_class",
       {"data { held_out: 0.2 held_out_by_class: true }"}},
      {"diagnostics.average_direction",
       {"diagnostics { average_direction {} } gossip {}"}},
      {"evaluation.custom", {"evaluation { custom: true }"}},
      {"evaluation.only", {"evaluation { only: true } start { run: 'a' }"}},
      {"evaluation.test_set", {"evaluation { test_set: true }"}},
      {"faults", {"faults { clients: 1 flip_labels {} }"}},
      {"faults.flip_signs", {"faults { clients: 1 flip_signs {} }"}},
      {"faults.noise", {"faults { clients: 1 noise {} }"}},
      {"faults.scale", {"faults { clients: 1 scale {} }"}},
      {"gossip.average_every", {"gossip { average_every: 2 }"}},
      {"gossip.evaluate_average", {"gossip { evaluate_average: true }"}},
      {"gossip.direct_only", {"gossip { direct_only: true }"}},
      {"gossip.keep_ensemble", {"gossip { keep_ensemble: true }"}},
      {"gossip.send_result", {"gossip { send_result: true }"}},
      {"gossip.weights ROWS", {"gossip { weights: ROWS }"}},
      {"local.class_weight", {"local { class_weight: BALANCED }"}},
      {"local.class_weights", {"local { class_weights: [1, 2] }"}},
      {"local.clip_norm", {"local { clip_norm: 1 }"}},
      {"local.exact_prox",
       {"local { exact_prox {} } model { logistic { loss: EXPONENTIAL } }"}},
      {"local.keep_optimizer_state",
       {"local { keep_optimizer_state: true momentum: 0.5 }",
        "local { keep_optimizer_state: true adam_w {} }"}},
      {"local.momentum", {"local { momentum: 0.5 }"}},
      {"local.proximal", {"local { proximal: 0.5 }"}},
      {"local.weight_decay", {"local { weight_decay: 0.5 }"}},
      {"model.custom",
       {"model { custom { name: 'a' spec { tensors { name: 'w' } } } }"}},
      {"model.exported",
       {"model { exported { path: 'a' } classes: 2 } precision: FLOAT32"}},
      {"model.trees", {"model { trees {} } precision: FLOAT32"}},
      {"model.trees.decreasing",
       {"model { trees { decreasing: 'd' } } precision: FLOAT32"}},
      {"model.trees.increasing",
       {"model { trees { increasing: 'i' } } precision: FLOAT32"}},
      {"model.trees.weights",
       {"model { trees { weights: 'w' } } precision: FLOAT32"}},
      {"personal.tensors", {"personal { tensors: 'w' }"}},
      {"privacy.dp in gossip", {"privacy { dp { epsilon: 1 } } gossip {}"}},
      {"privacy.dp for rows", {"privacy { dp { epsilon: 1 unit: ROW } }"}},
      {"privacy.dp.unit CLIENT",
       {"privacy { dp { epsilon: 1 unit: CLIENT } }"}},
      {"predict()",
       {"data { derive { name: 'p' expression: 'predict(b)' model: 'm' } }"}},
      {"round_values", {"round_values { name: 'a' }"}},
      {"stop.loss",
       {"stop { loss: 1 } evaluation { every: 1 }",
        "stop { loss: 1 } evaluation { every: 1 custom: true }",
        "stop { loss: 1 } evaluation { every: 1 } data { held_out: 0.2 }"}},
      {"stop.patience",
       {"stop { patience: 1 } evaluation { every: 1 }",
        "stop { patience: 1 } evaluation { every: 1 custom: true }",
        "stop { patience: 1 } evaluation { every: 1 } data { held_out: 0.2 }"}},
      {"stop.wall_seconds", {"stop { wall_seconds: 9 }"}},
      {"wire.compress for downloads",
       {"wire { compress { direction: DOWN } }",
        "wire { compress { direction: BOTH } }"}},
      {"wire.compress for uploads",
       {"wire { compress { direction: UP } }",
        "wire { compress { direction: BOTH } }"}},
      {"loop", {"loop { steps: 2 }"}},
      {"wire.down", {"wire { down: ENCODING_BFLOAT16 }"}},
      {"wire.overlap", {"wire { overlap: true }"}},
      {"wire.up", {"wire { up: ENCODING_BFLOAT16 }"}}};
  return examples;
}

// Returns whether the feature has a row. Sections and features that another
// row stands for have none.
bool HasRow(const Feature& feature) {
  const std::string name = feature.setting.Name();
  if (Examples().contains(name)) return true;
  for (const char* const family :
       {"checkpoints", "cohort.", "evaluation.held_out", "local.newton.",
        "loop.", "messages", "personal.batch_norm", "privacy.dp", "stop.",
        "wire"}) {
    if (absl::StartsWith(name, family)) return false;
  }
  for (const char* const section :
       {"aggregation", "local.step_size", "personal", "privacy"}) {
    if (name == section) return false;
  }
  return !feature.needs->empty() || !feature.removes->empty() ||
         !feature.excludes.empty() || name == "local.step_size.over_steps";
}

Texts WaysToUse(const Feature& feature) {
  const auto found = Examples().find(feature.setting.Name());
  if (found != Examples().end()) return found->second;
  const Texts parts = absl::StrSplit(feature.setting.path, '.');
  return {absl::StrCat(absl::StrJoin(parts, " { "), " { ",
                       std::string(parts.size(), '}'))};
}

// Merges the texts, and adds what else they need to make a run.
v1::RunConfig RunOf(const Texts& texts) {
  v1::RunConfig run;
  const auto merge = [&run](const std::string& text) {
    v1::RunConfig part;
    EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(text, &part))
        << text;
    run.MergeFrom(part);
  };
  merge(R"(name: "a" precision: FLOAT64 model { logistic { bias: false } }
           data { train { csv { path: "a" target: "y" } }
                  test { csv { path: "b" target: "y" } }
                  partition { parts: 9 } }
           stop { rounds: 1 })");
  if (std::ranges::count(texts, Examples().at("loop")[0]) > 0) {
    run.mutable_data()->clear_train();
    run.mutable_data()->clear_test();
    merge("model { custom { spec { tensors { name: 'x' } } } }");
  }
  for (const std::string& text : texts) merge(text);
  if (run.local().kind_case() == v1::LocalAlgorithm::KIND_NOT_SET &&
      !run.model().has_trees() && !run.has_loop() && !run.local().has_lbfgs()) {
    merge("local { gd {} }");
  }
  if (run.local().has_gd() || run.local().has_sgd()) {
    merge("local { step_size { initial: 0.1 } }");
  }
  if (run.has_gossip() && !run.gossip().has_exact_average() &&
      !run.local().has_lbfgs()) {
    merge("gossip { topology { ring {} } }");
  }
  if (!run.data().dataset().empty() || run.has_loop()) {
    run.mutable_data()->clear_train();
    if (run.has_gossip()) {
      run.mutable_data()->clear_test();
    } else {
      run.mutable_data()->clear_partition();
      merge("cohort { min: 9 }");
    }
  }
  FillDefaults(&run);
  return run;
}

// Ordered from best to worst, except that kNotBoth means no information.
enum class Verdict { kAccepted, kRefusedByRule, kRefusedByChecker, kNotBoth };

Verdict VerdictOn(const Feature& a, const Feature& b) {
  Verdict best = Verdict::kNotBoth;
  for (const std::string& first : WaysToUse(a)) {
    for (const std::string& second : WaysToUse(b)) {
      v1::RunConfig run = RunOf({first, second});
      // The second text may have replaced the model that the first one names.
      if (!a.setting.used(run)) run = RunOf({second, first});
      if (!a.setting.used(run) || !b.setting.used(run)) continue;
      std::vector<Problem> problems;
      Complaints complaints(&problems);
      CheckCombinations(run, complaints);
      const bool accepted = ValidateRun(run).empty();
      EXPECT_TRUE(problems.empty() || !accepted) << first << second;
      best = std::min(best, accepted           ? Verdict::kAccepted
                            : problems.empty() ? Verdict::kRefusedByRule
                                               : Verdict::kRefusedByChecker);
    }
  }
  return best;
}

class CombinationsPage {
 public:
  CombinationsPage() {
    for (const Feature& feature : AllFeatures()) {
      if (HasRow(feature)) rows_[feature.setting.Name()] = &feature;
    }
  }

  std::string Text() const {
    std::string text = kIntroduction;
    std::string section;
    for (const auto& [name, feature] : rows_) {
      const std::string top = name.substr(0, name.find('.'));
      if (std::exchange(section, top) != top) text += Heading(top);
      text += Row(name, *feature);
    }
    return text;
  }

  const std::map<std::string, const Feature*>& rows() const { return rows_; }

 private:
  static constexpr char kIntroduction[] = R"(# What combines with what

<!-- Generated from common/features/descriptors: run config_test with PARLEY_UPDATE=1. -->

Each row shows whether a run file may use a setting together with the most far-reaching other ones, and lists the rest that it is refused with.
`parley explain` gives the reason for a refusal and says what to do instead. Defaults such as `fed_avg` have no row.

| Mark | Meaning |
|---|---|
| ✓ | accepted |
| ✗ | refused |
| † | refused because one of the two requires a certain model, precision or other value; see the [reference](run-file-reference.md) |
| – | the two are alternatives or the same, or one makes the other irrelevant |

The columns are `gossip`, `privacy.secure_sum`, `privacy.dp` for rows or persons and for whole clients, `wire.compress` for uploads, `wire.overlap`,
`local.newton`, `evaluation.only` and `model.custom`. A setting that requires gossip is also refused with everything that gossip is.

`messages` has no row, because it is refused with every setting for training but `privacy.secure_sum`. A [Flower app](flower.md) uses it.

The tables assume default values, and these values change a verdict:

- `wire.compress` with a `ratio` of at most 10 works with `median`, `trimmed_mean` and `bulyan`.
- `wire.overlap` works with any server optimizer that has no momentum (`momentum` or `beta1` is 0), unless `plain` or `momentum` has a step size above 1.
- `loop` works with `gossip` only without `fragments`, `delay`, `keep` and `weight: TOKENS`, and with `aggregation.custom` only without `fragments`.
- `local.newton` works with a deadline if `cohort.too_few` is `FAIL`. With `by_site`, it is refused with `privacy.secure_sum`.
- `aggregation.fed_nova` works with `local.momentum` or `local.proximal`, but not with both.
- `model.trees` with `privacy.secure_sum` and without `privacy.dp` needs every client in every round, as `local.newton` does.

`aggregation.plain` means a step size other than 1, and `wire.up` and `wire.down` an encoding narrower than the model's precision. `stop.loss` stands for all
goals of `stop`, `checkpoints.best_by` also for `best_by_metric`, `personal.tensors` also for `batch_norm`, and `faults` alone for `flip_labels`.
)";

  static constexpr std::pair<const char*, const char*> kColumns[] = {
      {"gossip", "Gossip"},
      {"privacy.secure_sum", "Secure sum"},
      {"privacy.dp for rows", "DP, rows"},
      {"privacy.dp.unit CLIENT", "DP, clients"},
      {"wire.compress for uploads", "Compress"},
      {"wire.overlap", "Overlap"},
      {"local.newton", "Newton"},
      {"evaluation.only", "Evaluate only"},
      {"model.custom", "Custom model"}};

  static std::string Heading(const std::string& section) {
    std::string titles, rule;
    for (const auto& column : kColumns) {
      absl::StrAppend(&titles, column.second, " | ");
      rule += ":-:|";
    }
    return absl::StrCat("\n## `", section, "`\n\n| Setting | ", titles,
                        "Also refused with |\n|---|", rule, "---|\n");
  }

  static std::string Label(const Setting& setting) {
    return absl::StrCat("`", setting.path, "`",
                        setting.qualifier.empty() ? "" : " ",
                        setting.qualifier);
  }

  static bool RequiresGossip(const Feature& feature) {
    return RunOf({WaysToUse(feature).front()}).has_gossip();
  }

  std::string Row(const std::string& name, const Feature& feature) const {
    constexpr const char* kMarks[] = {"✓", "†", "✗", "–"};
    std::string row = absl::StrCat("| ", Label(feature.setting), " | ");
    std::map<std::string, const Feature*> others = rows_;
    for (const auto& column : kColumns) {
      const Verdict verdict = name == column.first
                                  ? Verdict::kNotBoth
                                  : VerdictOn(feature, *rows_.at(column.first));
      absl::StrAppend(&row, kMarks[static_cast<int>(verdict)], " | ");
      // Column rows would repeat their columns.
      if (name == column.first) others.clear();
      others.erase(column.first);
    }
    const bool is_column = others.empty();
    Texts refused;
    for (const auto& entry : others) {
      if (entry.first == name) continue;
      const Feature& other = *entry.second;
      const Verdict verdict = VerdictOn(feature, other);
      if (verdict == Verdict::kAccepted || verdict == Verdict::kNotBoth)
        continue;
      // The column of gossip already says so.
      const bool needs = RequiresGossip(feature);
      if (needs != RequiresGossip(other) &&
          VerdictOn(needs ? other : feature, *rows_.at("gossip")) !=
              Verdict::kAccepted) {
        continue;
      }
      refused.push_back(Label(other.setting) +
                        (verdict == Verdict::kRefusedByRule ? " †" : ""));
    }
    return absl::StrCat(
        row, is_column ? "see its column" : absl::StrJoin(refused, ", "),
        " |\n");
  }

  std::map<std::string, const Feature*> rows_;
};

TEST(CombinationsPageTest, EachRowIsValidByItself) {
  const CombinationsPage page;
  for (const auto& [name, feature] : page.rows()) {
    for (const std::string& text : WaysToUse(*feature)) {
      const v1::RunConfig run = RunOf({text});
      EXPECT_TRUE(feature->setting.used(run)) << name;
      EXPECT_THAT(std::string(CheckRun(run).message()), IsEmpty()) << name;
    }
  }
}

// The page records the verdict on every pair, so a change to any shows here.
TEST(CombinationsPageTest, IsCurrent) {
  const std::string text = CombinationsPage().Text();
  if (std::getenv("PARLEY_UPDATE") != nullptr) {
    std::ofstream(PARLEY_COMBINATIONS_PAGE) << text;
  }
  std::stringstream page;
  page << std::ifstream(PARLEY_COMBINATIONS_PAGE).rdbuf();
  EXPECT_EQ(page.str(), text)
      << "run this test with PARLEY_UPDATE=1, and review the page's changes";
}

}  // namespace
}  // namespace parley::features::combinations_test

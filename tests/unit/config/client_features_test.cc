#include "common/features/client_features.h"

#include <google/protobuf/text_format.h>
#include <google/protobuf/unknown_field_set.h>

#include <fstream>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/algorithm/container.h"
#include "common/config/field_path.h"
#include "common/config/run_text.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/config/run_fields.h"

namespace parley::client_features_test {
namespace {

using ::absl::StatusCode;

v1::RunConfig Parse(const std::string& text) {
  v1::RunConfig config;
  EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(text, &config));
  return config;
}

absl::Status Check(const std::string& run,
                   const std::vector<std::string>& features,
                   bool wants_part = true) {
  v1::Register client;
  client.mutable_features()->Assign(features.begin(), features.end());
  client.set_wants_part(wants_part);
  return CheckFeatures(RequiredFeatures(Parse(run)), client);
}

// The paths of the fields that a release had, from its defaults.txt.
std::set<std::string> FieldsOfRelease(const char* path) {
  std::set<std::string> fields;
  std::ifstream file(path);
  for (std::string line; std::getline(file, line);) {
    fields.insert(WithCurrentNames(line.substr(0, line.find(": "))));
  }
  EXPECT_GT(fields.size(), 60u);
  return fields;
}

TEST(ClientFeaturesTest, EachOptionRequiresItsOwnFeature) {
  const std::map<std::string, std::string> runs = {
      {"model.exported", "model { exported {} }"},
      {"data.prepare", "data { prepare {} }"},
      {"data.held_out_by_column", "data { held_out_by_column: 'id' }"},
      {"data.held_out_by_class", "data { held_out_by_class: true }"},
      {"data.train.libsvm.zero_based",
       "data { train { libsvm { zero_based: true } } }"},
      {"data.test.csv.decimal_comma",
       "data { test { csv { decimal_comma: true } } } gossip {}"},
      {"local.clip_norm", "local { clip_norm: 1 }"},
      {"local.adam_w", "local { adam_w {} }"},
      {"local.class_weight", "local { class_weight: BALANCED }"},
      {"local.class_weights", "local { class_weights: 2 }"},
      {"stop.auc", "stop { auc: 0.9 }"},
      {"checkpoints.best_by", "checkpoints { best_by: F1 }"},
      {"gossip.d_sgd.adaptive_consensus",
       "gossip { d_sgd { adaptive_consensus {} } }"},
      {"gossip.keep_ensemble", "gossip { keep_ensemble: true }"},
      {"diagnostics.average_direction",
       "diagnostics { average_direction {} }"}};
  for (const auto& [feature, run] : runs) {
    SCOPED_TRACE(feature);
    std::vector<std::string> others = ClientFeatureNames();
    ASSERT_EQ(std::erase(others, feature), 1u);
    EXPECT_THAT(Check(run, others),
                StatusIs(StatusCode::kFailedPrecondition,
                         absl::StrCat("the run uses ", feature, ",")));
    EXPECT_OK(Check(run, {feature}));
  }
}

TEST(ClientFeaturesTest, AClientIsRefusedForWhatItLacks) {
  for (const auto& [feature, run] : std::map<std::string, std::string>{
           {"aggregation.scaffold", "aggregation { scaffold {} }"},
           {"data.dataset", "data { dataset: 'a' }"},
           {"data.formula", "data { formula: 'y ~ x' }"},
           {"data.derive", "data { derive { name: 'a' expression: 'b' } }"},
           {"data.outcome", "data { outcome: 'a' }"},
           {"data.where", "data { where: 'a' }"},
           {"study", "study {}"},
           {"purpose", "purpose: 'a'"},
           {"data.images", "data { images {} }"},
           {"data.partition.consecutive",
            "data { partition { consecutive {} } }"},
           {"data.train.regression.true_models",
            "data { train { regression { true_models: 2 } } }"},
           {"data.test.regression.true_models",
            "data { test { regression { true_models: 2 } } } gossip {}"},
           {"gossip.outer", "gossip { exact_average {} outer {} }"},
           {"start.random.per_peer", "start { random { per_peer: true } }"},
           {"data.train.image_folder", "data { train { image_folder {} } }"},
           {"evaluation.only", "evaluation { only: true }"}}) {
    const auto refused = StatusIs(StatusCode::kFailedPrecondition, feature);
    EXPECT_THAT(Check(run, {"inline", "gossip"}), refused);
    EXPECT_OK(Check(run, ClientFeatureNames()));
  }
  EXPECT_OK(Check("aggregation { fed_buff { size: 2 } }", {}));
  EXPECT_THAT(Check("study { query {} }", {"study"}),
              StatusIs(StatusCode::kFailedPrecondition, "study.query"));
  EXPECT_THAT(
      Check("study { query { duckdb: 'SELECT 1' } }", {"study", "study.query"}),
      StatusIs(StatusCode::kFailedPrecondition, "study.query.duckdb"));
  EXPECT_THAT(Check("study { weights: 'w' }", {"study"}),
              StatusIs(StatusCode::kFailedPrecondition, "study.weights"));
}

TEST(ClientFeaturesTest, OnlyNewSettingsOfADescriptionNeedANewClient) {
  EXPECT_OK(Check("describe { survival { time: 't' times: 1 by: 'x' } }",
                  {"describe"}));
  EXPECT_THAT(Check("describe { by: 'x' }", {"describe"}),
              StatusIs(StatusCode::kFailedPrecondition, "describe.by"));
  EXPECT_THAT(
      Check("describe { survival { time: 't' } }", {"describe"}),
      StatusIs(StatusCode::kFailedPrecondition, "describe.survival.times"));
}

TEST(ClientFeaturesTest, OnlySomeFeaturesAreIndependentOfTheTrainer) {
  const std::vector<std::string> independent = TrainerIndependentFeatureNames();
  for (const char* name :
       {"gossip.d_sgd.adaptive_consensus", "gossip.keep_ensemble", "stop.auc",
        "checkpoints.best_by", "data.test.arrays"}) {
    EXPECT_TRUE(absl::c_linear_search(independent, name)) << name;
  }
  for (const char* name :
       {"model.exported", "local.clip_norm", "aggregation.scaffold",
        "data.images", "data.train.arrays", "diagnostics.average_direction"}) {
    EXPECT_FALSE(absl::c_linear_search(independent, name)) << name;
  }
}

TEST(ClientFeaturesTest, SourceOptionsConcernOnlyClientsThatReadTheSource) {
  const std::string train = "data { train { csv { header: false } } }";
  EXPECT_FALSE(Check(train, {}).ok());
  EXPECT_OK(Check(train, {}, /*wants_part=*/false));
  EXPECT_OK(Check("data { test { csv { header: false } } }", {}));
}

TEST(ClientFeaturesTest, CodesAndSkippedPicturesNeedTheirOwnFeatures) {
  for (const auto& [feature, run] : std::map<std::string, std::string>{
           {"data.prepare.codes",
            "data { prepare { prepared { text { as_written: true } } } }"},
           {"startsWith()", "data { where: '!startsWith(a, b)' }"},
           {"plogis()", "data { derive { expression: 'plogis()' } }"},
           {"qlogis()", "data { derive { expression: 'qlogis()' } }"},
           {"predict()", "data { derive { expression: 'predict()' } }"},
           {"fold()", "data { derive { expression: 'fold()' } }"},
           {"site()", "data { derive { expression: 'site()' } }"},
           {"year()", "data { formula: 'y ~ factor(year(a))' }"},
           {"month()", "data { derive { expression: 'month(a)' } }"},
           {"data.prepare.knots",
            "data { prepare { prepared { number { knots: [0, 1] } } } }"},
           {"data.train.csv.table", "data { train { csv { table: 'a' } } }"},
           {"data.test.csv.table",
            "data { test { csv { table: 'a' } } } gossip {}"},
           {"data.train.csv.header_row",
            "data { train { csv { header_row: 2 } } }"},
           {"data.test.csv.header_row",
            "data { test { csv { header_row: 2 } } } gossip {}"},
           {"data.train.csv.encoding",
            "data { train { csv { encoding: 'a' } } }"},
           {"data.test.csv.encoding",
            "data { test { csv { encoding: 'a' } } } gossip {}"},
           {"data.train.csv.totals",
            "data { train { csv { totals: false } } }"},
           {"data.test.csv.totals",
            "data { test { csv { totals: false } } } gossip {}"},
           {"data.train.csv.confirm",
            "data { train { csv { confirm: 'a' } } }"},
           {"data.test.csv.confirm",
            "data { test { csv { confirm: 'a' } } } gossip {}"},
           {"data.train.image_folder.skip_damaged",
            "data { train { image_folder { skip_damaged: true } } }"},
           {"data.test.image_folder.skip_damaged",
            "data { test { image_folder { skip_damaged: true } } } gossip "
            "{}"}}) {
    std::vector<std::string> features = ClientFeatureNames();
    EXPECT_OK(Check(run, features));
    std::erase(features, feature);
    EXPECT_THAT(Check(run, features),
                StatusIs(StatusCode::kFailedPrecondition, feature));
  }
}

TEST(ClientFeaturesTest, ColumnNamedYearNeedsNoFeature) {
  EXPECT_OK(Check("data { where: 'year > 2000' }", {"data.where"}));
}

// Fails for a new field until it has a feature or is listed here.
TEST(ClientFeaturesTest, EveryFieldAddedSince01HasAFeatureOrNeedsNone) {
  std::vector<std::string> covered = {
      // Only the coordinator acts on these.
      "aggregation", "cohort", "checkpoints", "limits", "evaluation.custom",
      "stop.patience", "stop.min_improvement", "no_secure_sum", "site_files",
      // Only predictions use these.
      "data.prepare.for_new_rows", "data.prepare.prepared[0].text.shares",
      "data.prepare.prepared[0].text.learned_missing",
      "data.prepare.prepared[0].text.learned_others",
      // Only runs with `choice` have this.
      "data.prepare.prepared[0].text.averages_rare",
      // Only simulated runs have this.
      "faults",
      // The coordinator passes these on under their names of 0.1.
      "evaluation.test_set", "evaluation.held_out",
      // Measures are left out if a client does not send its counts.
      "evaluation.measures",
      // The features data.prepare.range and data.prepare.categories.
      "data.prepare.column[0].number.low", "data.prepare.column[0].number.high",
      "data.prepare.column[0].text.categories",
      // The feature data.prepare.reference.
      "data.prepare.column[0].text.reference",
      "data.prepare.prepared[0].text.reference",
      // The feature data.prepare.codes.
      "data.prepare.prepared[0].text.as_written",
      // The feature data.prepare.knots.
      "data.prepare.prepared[0].number.knots",
      // The feature model.trees.
      "data.prepare.prepared[0].number.keep_missing",
      // Every client that reads its own table applies these.
      "data.held_out_by_content", "model.class_names", "data.columns",
      "data.by_name",
      // Every client of this protocol applies these.
      "equal_steps", "correct_drift", "gossip.weights", "gossip.send_result",
      "gossip.leave_out_outliers", "gossip.gradient_tracking.order",
      "local.pooled_classes", "local.adam_w.share_moments"};
  const std::vector<std::string>& features = ClientFeatureNames();
  const std::set<std::string> in_01 = FieldsOfRelease(PARLEY_DEFAULTS_01);
  const std::set<std::string> in_02 = FieldsOfRelease(PARLEY_DEFAULTS_02);
  for (const FieldPath& path : AllFields()) {
    const std::string name = NameOf(path);
    // An empty `privacy` or `personal` is refused.
    if (in_01.contains(name) || name == "privacy" || name == "personal") {
      continue;
    }
    const auto encloses = [&name](const std::string& outer) {
      return IsWithin(name, outer);
    };
    // A later field inside an option of 0.2 needs a feature of its own.
    const auto gates = [&](const std::string& feature) {
      return encloses(feature) &&
             (in_02.contains(name) ||
              !(in_02.contains(feature) || in_02.contains(feature + "[0]")));
    };
    EXPECT_TRUE(absl::c_any_of(covered, encloses) ||
                absl::c_any_of(features, gates))
        << name << " needs a capability in common/features/descriptors";
  }
}

TEST(ClientFeaturesTest, UnknownFieldIsRefusedWhereverClientsAct) {
  int refused = 0;
  for (const FieldPath& path : AllFields()) {
    v1::RunConfig config;
    Message* const holder = HolderOf(path, &config);
    ASSERT_OK(CheckKnownFields(config));
    holder->GetReflection()->MutableUnknownFields(holder)->AddVarint(999, 1);
    const std::string section(path.front()->name());
    if (path.size() > 1 && (section == "aggregation" || section == "cohort" ||
                            section == "checkpoints" || section == "limits")) {
      EXPECT_OK(CheckKnownFields(config));
    } else {
      EXPECT_THAT(CheckKnownFields(config),
                  StatusIs(StatusCode::kFailedPrecondition, "number 999"))
          << NameOf(path);
      ++refused;
    }
  }
  EXPECT_GT(refused, 200);
}

TEST(ClientFeaturesTest, UnknownEnumValueIsRefused) {
  EXPECT_THAT(CheckKnownFields(Parse("model { mlp { activation: 77 } }")),
              StatusIs(StatusCode::kFailedPrecondition,
                       "value number 77 of model.mlp.activation"));
}

}  // namespace
}  // namespace parley::client_features_test

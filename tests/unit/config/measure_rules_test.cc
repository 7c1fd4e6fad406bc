// The rules for measures, class weights and held-out rows.
#include <gmock/gmock.h>

#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "common/config/local_options.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/config/run_errors.h"

namespace parley {
namespace {

TEST(MeasureRulesTest, TheyAreThoseOfTheModel) {
  const auto with_test = [](const char* more) {
    return ErrorsOf(
        absl::StrCat(absl::StrReplaceAll(
                         kGood, {{"  partition",
                                  "  test { mixture { rows: 9 features: 5 } }"
                                  "  partition"},
                                 {"stop { rounds: 3 }", ""}}),
                     more));
  };
  EXPECT_EQ(with_test("stop { rounds: 3 auc: 0.9 brier: 0.1 } "
                      "checkpoints { best_by: F1 }"),
            "");
  EXPECT_EQ(with_test("stop { rounds: 3 rmse: 1 }"),
            "x.textproto:8: stop.rmse needs a regression model, but this is a "
            "classification model");
  EXPECT_EQ(with_test("evaluation { measures: false }\n"
                      "stop { rounds: 3 f1: 0.5 accuracy: 0.5 }"),
            "x.textproto:9: stop.f1 needs evaluation.measures: true");
  EXPECT_EQ(ErrorsAdding("checkpoints { best_by: AUC }"),
            "x.textproto:8: checkpoints.best_by needs an evaluation: set "
            "data.test, or data.held_out > 0");
  EXPECT_EQ(with_test("checkpoints { best: false best_by: AUC }\n"
                      "stop { rounds: 3 }"),
            "x.textproto:8: checkpoints.best_by must not be set with best: "
            "false, which disables saving the best model");
}

TEST(MeasureRulesTest, ClassWeightsGoWithClasses) {
  const auto local = [](const char* more) {
    return ErrorsWith("local { sgd {} ", absl::StrCat("local { sgd {} ", more));
  };
  EXPECT_EQ(local("class_weight: BALANCED "), "");
  EXPECT_EQ(local("class_weights: [1, 2] "), "");
  EXPECT_EQ(local("class_weights: [1, 0] "),
            "x.textproto:6: local.class_weights[1] is 0: must be > 0 and "
            "finite");
  EXPECT_EQ(local("class_weight: BALANCED class_weights: [1, 2] "),
            "x.textproto:6: local.class_weights must not be set with "
            "local.class_weight");
  EXPECT_EQ(ErrorsOf(absl::StrReplaceAll(
                kGood, {{"softmax {}", "softmax {} classes: 3"},
                        {"sgd {} ", "sgd {} class_weights: [1, 2] "}})),
            "x.textproto:6: local.class_weights has 2 entries: must have one "
            "for each of the 3 classes");
  EXPECT_EQ(ErrorsOf(absl::StrReplaceAll(
                kGood, {{"softmax", "linear_regression"},
                        {"mixture", "regression"},
                        {"sgd {} ", "sgd {} class_weight: BALANCED "}})),
            "x.textproto:6: local.class_weight must not be set for a "
            "regression model");
}

TEST(MeasureRulesTest, RowsAreHeldOutByWhatTheDataHas) {
  EXPECT_EQ(ErrorsWith("parts: 4 }", "parts: 4 } held_out_by_class: true"),
            "x.textproto:4: data.held_out_by_class is true: needs "
            "data.held_out > 0");
  EXPECT_EQ(ErrorsWith("parts: 4 }",
                       "parts: 4 } held_out: 0.2 held_out_by_class: true"),
            "");
  EXPECT_EQ(ErrorsWith("parts: 4 }",
                       "parts: 4 } held_out: 0.2 held_out_by_column: \"id\""),
            "x.textproto:4: data.held_out_by_column requires data.train.csv");
}

TEST(ClassWeightsTest, BalancedOnesAreScikitLearns) {
  v1::RunConfig config;
  config.mutable_model()->mutable_softmax();
  config.mutable_model()->set_classes(4);
  const auto weights = [&] {
    const auto found = ClassWeightsOf(config, {10, 30, 5});
    EXPECT_OK(found);
    return found.value_or(std::vector<double>());
  };
  EXPECT_TRUE(weights().empty());
  config.mutable_local()->set_class_weight(v1::LocalAlgorithm::BALANCED);
  // compute_class_weight("balanced", classes=[0, 1, 2], y=...) of these counts;
  // the model has a class that the rows lack.
  EXPECT_EQ(weights(), (std::vector<double>{1.5, 0.5, 3, 1}));
  config.mutable_local()->clear_class_weight();
  for (const double weight : {1, 2, 3}) {
    config.mutable_local()->add_class_weights(weight);
  }
  EXPECT_THAT(ClassWeightsOf(config, {10, 30, 5}),
              StatusIs(absl::StatusCode::kInvalidArgument, "has 3 entries"));
}

}  // namespace
}  // namespace parley

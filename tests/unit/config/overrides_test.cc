#include "common/config/overrides.h"

#include "parley/v1/run.pb.h"
#include "tests/support/status_matchers.h"

namespace parley {
namespace {

class OverridesTest : public ::testing::Test {
 protected:
  void Set(const std::string& text) {
    EXPECT_THAT(ApplyOverride(text, &config_),
                StatusIs(absl::StatusCode::kOk, ""))
        << text;
  }
  std::string ErrorOf(const std::string& text) {
    return std::string(ApplyOverride(text, &config_).status().message());
  }

  v1::RunConfig config_;
};

TEST_F(OverridesTest, SetsScalars) {
  Set("stop.rounds=5");
  Set("data.partition.dirichlet.alpha = 0.1");
  Set("precision=FLOAT64");
  Set("seed=18446744073709551615");
  Set("evaluation.test_set=false");
  Set("cohort.over_selection=1e-3");
  EXPECT_EQ(config_.stop().rounds(), 5);
  EXPECT_EQ(config_.data().partition().dirichlet().alpha(), 0.1);
  EXPECT_EQ(config_.precision(), v1::FLOAT64);
  EXPECT_EQ(config_.seed(), 18446744073709551615u);
  EXPECT_TRUE(config_.evaluation().has_test_set());
  EXPECT_EQ(config_.cohort().over_selection(), 1e-3);
  Set("cohort.over_selection=0");
  EXPECT_EQ(config_.cohort().over_selection(), 0);
}

TEST_F(OverridesTest, StringsGoWithOrWithoutQuotes) {
  Set("name=a b\"c");
  EXPECT_EQ(config_.name(), "a b\"c");
  Set("name=\"x\"");
  EXPECT_EQ(config_.name(), "x");
  Set("name=");
  EXPECT_EQ(config_.name(), "");
  Set("start.file=/a/b=c.npz");
  EXPECT_EQ(config_.start().file(), "/a/b=c.npz");
}

TEST_F(OverridesTest, ReplacesLists) {
  Set("model.mlp.hidden=[300,100]");
  Set("model.mlp.hidden=[20, 10]");
  EXPECT_THAT(config_.model().mlp().hidden(), ::testing::ElementsAre(20, 10));
  Set("model.mlp.hidden[1]=7");
  Set("model.mlp.hidden[2]=8");
  EXPECT_THAT(config_.model().mlp().hidden(), ::testing::ElementsAre(20, 7, 8));
  EXPECT_EQ(ErrorOf("model.mlp.hidden[4]=1"),
            "hidden index is out of range: the list has 3 elements");
  EXPECT_EQ(ErrorOf("model.mlp.hidden[0]=[1,2]"),
            "model.mlp.hidden[0] must be a single element, not a list");
  Set("model.mlp.hidden=5");
  EXPECT_THAT(config_.model().mlp().hidden(), ::testing::ElementsAre(5));
  Set("model.mlp.hidden=[]");
  EXPECT_TRUE(config_.model().mlp().hidden().empty());
}

TEST_F(OverridesTest, ReachesElementsAndMaps) {
  Set("round_values[0].name=a");
  Set("round_values[1]={name: \"b\" initial: 2}");
  Set("round_values[0].initial=3");
  EXPECT_EQ(config_.round_values(0).initial(), 3);
  EXPECT_EQ(config_.round_values(1).name(), "b");
  EXPECT_EQ(
      ErrorOf("round_values.name=a"),
      "round_values is a list: specify an index, such as round_values[0]");
  Set("model.custom.params.depth=3");
  Set("model.custom.params.width=\"4\"");
  Set("model.custom.params.depth=5");
  EXPECT_EQ(config_.model().custom().params().at("depth"), "5");
  EXPECT_EQ(config_.model().custom().params().at("width"), "4");
}

TEST_F(OverridesTest, ChoosesTheArmOfAOneof) {
  Set("data.partition.dirichlet.alpha=1");
  Set("data.partition.parts=3");
  Set("data.partition.iid={}");
  EXPECT_TRUE(config_.data().partition().has_iid());
  EXPECT_EQ(config_.data().partition().parts(), 3);
  Set("data.partition.shards.per_part=1");
  EXPECT_TRUE(config_.data().partition().has_shards());
  Set("data.partition={dirichlet {alpha: 2}}");
  EXPECT_EQ(config_.data().partition().dirichlet().alpha(), 2);
  EXPECT_FALSE(config_.data().partition().has_parts());
  Set("local.sgd.epochs=2");
  Set("local.sgd.steps=4");
  EXPECT_EQ(config_.local().sgd().length_case(), v1::Sgd::kSteps);
}

TEST_F(OverridesTest, ErrorsSayWhatIsAllowed) {
  EXPECT_EQ(ErrorOf("stop.rouns=1"),
            "Stop has no field rouns; did you mean rounds? It has rounds, "
            "accuracy, loss, wall_seconds, balanced_accuracy, f1, auc, "
            "average_precision, ece, brier, rmse, mae, r2, patience, "
            "min_improvement");
  EXPECT_EQ(ErrorOf("data.partition.iid.x=1"),
            "Iid has no field x; it has none");
  EXPECT_EQ(ErrorOf("stop.rounds=many"),
            "stop.rounds must be an integer, got many");
  EXPECT_EQ(ErrorOf("stop.rounds=1.5"),
            "stop.rounds must be an integer, got 1.5");
  EXPECT_EQ(ErrorOf("stop.rounds="),
            "stop.rounds must be an integer, got an empty value");
  EXPECT_EQ(ErrorOf("seed=-1"), "seed must be an integer >= 0, got -1");
  EXPECT_EQ(ErrorOf("stop.loss=x"), "stop.loss must be a number, got x");
  EXPECT_EQ(ErrorOf("evaluation.test_set=maybe"),
            "evaluation.test_set must be true or false, got maybe");
  EXPECT_EQ(ErrorOf("precision=FLOAT16"),
            "DType has no value FLOAT16; did you mean FLOAT32? It has FLOAT32, "
            "FLOAT64");
  EXPECT_EQ(ErrorOf("data.partition.iid=1"),
            "data.partition.iid must be a block in braces, such as {}, got 1");
  EXPECT_EQ(ErrorOf("stop.rounds=1 loss: 2"),
            "stop.rounds must be an integer, got 1 loss: 2");
  EXPECT_EQ(
      ErrorOf("model.mlp.hidden=[a]"),
      "model.mlp.hidden must be an integer, or a list of such values, got [a]");
  EXPECT_EQ(ErrorOf("stop.rounds.x=1"),
            "rounds is a single value and has no subfields");
  EXPECT_EQ(ErrorOf("stop[0].rounds=1"), "stop is not a list");
  EXPECT_EQ(ErrorOf("stop"), "expected field.path=value");
  EXPECT_EQ(ErrorOf("=1"),
            "invalid field path \"\": expected a path such as data.train or "
            "round_values[0].name");
  EXPECT_EQ(ErrorOf("a[x]=1"),
            "invalid field path \"a[x]\": expected a path such as data.train "
            "or round_values[0].name");
}

}  // namespace
}  // namespace parley

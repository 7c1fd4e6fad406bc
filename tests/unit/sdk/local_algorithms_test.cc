// Goes through every local algorithm and option that a run file can have, so
// that one that is added and does nothing, or is taken for gradient descent,
// fails here.
#include <google/protobuf/descriptor.h>

#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "client/session/config_trainer.h"
#include "common/config/defaults.h"
#include "common/config/local_options.h"
#include "common/model/direction.h"
#include "common/setup/load.h"
#include "parley/v1/run.pb.h"
#include "tests/support/status_matchers.h"

namespace parley {
namespace {

using ::google::protobuf::FieldDescriptor;

constexpr int64_t kPartRows = 40;

// What a client makes of zeros in the first round.
std::vector<double> TrainedBy(const std::string& local) {
  const auto config = LoadRunText(
      absl::StrCat("model { logistic { loss: EXPONENTIAL bias: false } "
                   "features: 3 } precision: FLOAT64 data { train { separable "
                   "{ rows: ",
                   kPartRows,
                   " features: 3 } } partition { parts: 1 } } stop { rounds: 1 "
                   "} local { ",
                   local, " }"),
      "x.textproto");
  EXPECT_OK(config);
  if (!config.ok()) return {};
  const auto trainer = MakeConfigTrainer(*config, 0, "");
  EXPECT_OK(trainer);
  if (!trainer.ok()) return {};
  ParameterVector w(DType::kFloat64, 3);
  TrainTask task;
  task.round = 1;
  EXPECT_OK((*trainer)->Train(task, w));
  return {w.As<double>().begin(), w.As<double>().end()};
}

std::string Descent(int64_t steps) {
  return absl::StrCat("gd { steps: ", steps, " } step_size { initial: 0.1 }");
}

TEST(LocalAlgorithmsTest, OnlyARunThatNeedsItGetsTheLossOnTheTrainingRows) {
  for (const bool holds_out : {false, true}) {
    ASSERT_OK_AND_ASSIGN(
        const v1::RunConfig config,
        LoadRunText(
            absl::StrCat("model { logistic { bias: false } features: 3 } "
                         "precision: FLOAT64 "
                         "data { train { separable { rows: 50 features: 3 } } "
                         "partition { parts: 1 } ",
                         holds_out ? "held_out: 0.2" : "",
                         " } stop { rounds: 2 } local { ", Descent(1), " }"),
            "x.textproto"));
    ASSERT_OK_AND_ASSIGN(const auto trainer, MakeConfigTrainer(config, 0, ""));
    TrainTask task;
    task.values["final_loss"] = 1;
    const auto result =
        trainer->Evaluate(task, ParameterVector(DType::kFloat64, 3));
    ASSERT_EQ(result.ok(), !holds_out);
    if (result.ok()) {
      EXPECT_NEAR(result->metrics.at("final_loss"), 0.693147, 1e-6);
    }
  }
}

TEST(LocalAlgorithmsTest, EachKindMovesTheModelInItsOwnWay) {
  const auto& kinds =
      *v1::LocalAlgorithm::descriptor()->FindOneofByName("kind");
  for (int i = 0; i < kinds.field_count(); ++i) {
    const std::string name(kinds.field(i)->name());
    if (name == "newton") continue;  // The coordinator takes its steps.
    SCOPED_TRACE(name);
    v1::RunConfig filled;
    v1::LocalAlgorithm* const local = filled.mutable_local();
    local->GetReflection()->MutableMessage(local, kinds.field(i));
    FillDefaults(&filled);
    const LocalSolverOptions solver = SolverOptionsOf(filled.local());
    const int64_t steps = PlannedSteps(solver, kPartRows);
    const std::vector<double> w = TrainedBy(absl::StrCat(
        name, " {}", steps > 0 ? " step_size { initial: 0.1 }" : ""));
    ASSERT_EQ(w.size(), 3u);
    EXPECT_GT(Norm(w), 0.01);
    const bool plain =
        steps > 0 && Distance(w, TrainedBy(Descent(steps))) < 1e-9;
    EXPECT_EQ(IsPlainDescent(solver), plain);
  }
}

TEST(LocalAlgorithmsTest, EachOptionChangesTheSteps) {
  const std::vector<double> plain = TrainedBy(Descent(3));
  const auto& fields = *v1::LocalAlgorithm::descriptor();
  for (int i = 0; i < fields.field_count(); ++i) {
    const FieldDescriptor& field = *fields.field(i);
    if (field.real_containing_oneof() != nullptr ||
        field.number() == v1::LocalAlgorithm::kStepSizeFieldNumber) {
      continue;
    }
    // It changes only later rounds, which personal_test.py checks.
    if (field.number() == v1::LocalAlgorithm::kKeepOptimizerStateFieldNumber) {
      continue;
    }
    // The same holds for this one and own_data_test.py.
    if (field.name() == "pooled_classes") continue;
    // The coordinator takes its steps, as choice_test.py checks.
    if (field.name() == "lbfgs") continue;
    SCOPED_TRACE(field.name());
    // Weights of classes depend on the data.
    if (field.number() == v1::LocalAlgorithm::kClassWeightFieldNumber ||
        field.number() == v1::LocalAlgorithm::kClassWeightsFieldNumber) {
      const std::vector<double> w = TrainedBy(
          absl::StrCat(Descent(3), " ", field.name(),
                       field.is_repeated() ? ": [0.2, 3]" : ": BALANCED"));
      ASSERT_EQ(w.size(), 3u);
      EXPECT_GT(Distance(w, plain), 1e-4);
      continue;
    }
    if (field.number() == v1::LocalAlgorithm::kAdamWFieldNumber) {
      v1::LocalAlgorithm local;
      local.mutable_gd()->set_steps(3);
      local.mutable_adam_w();
      EXPECT_FALSE(IsPlainDescent(SolverOptionsOf(local)));
      const std::vector<double> w = TrainedBy(
          absl::StrCat(Descent(3), " adam_w { share_moments: false }"));
      ASSERT_EQ(w.size(), 3u);
      EXPECT_GT(Distance(w, plain), 1e-3);
      continue;
    }
    ASSERT_EQ(field.cpp_type(), FieldDescriptor::CPPTYPE_DOUBLE)
        << "teach this test the type";
    v1::LocalAlgorithm local;
    local.mutable_gd()->set_steps(3);
    local.GetReflection()->SetDouble(&local, &field, 0.5);
    EXPECT_FALSE(IsPlainDescent(SolverOptionsOf(local)));
    const std::vector<double> w =
        TrainedBy(absl::StrCat(Descent(3), " ", field.name(), ": 0.5"));
    ASSERT_EQ(w.size(), 3u);
    EXPECT_GT(Distance(w, plain), 1e-3);
  }
}

}  // namespace
}  // namespace parley

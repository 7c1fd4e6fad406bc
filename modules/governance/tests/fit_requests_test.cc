// The handler of sums, and the trainers of fits and trees behind it.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "client/sdk/sum_trainer.h"
#include "client/session/config_trainer.h"
#include "client/session/site.h"
#include "client/tasks/task_handler.h"
#include "common/base/status_macros.h"
#include "common/setup/load.h"
#include "parley/v1/fit.pb.h"
#include "tests/support/status_matchers.h"

namespace parley {
namespace {

using Request = v1::FitRequest;

constexpr char kTrees[] =
    "model { trees {} features: 1 classes: 2 } stop { rounds: 1 }";

std::string FitWith(const std::string& options) {
  return absl::StrCat(
      "model { logistic { bias: false } features: 1 } local { newton { ",
      options, " } }");
}

v1::RunConfig RunOf(const std::string& text) {
  return LoadRunText("name: 'run' cohort { min: 1 } " + text, "run.textproto")
      .value();
}

std::unique_ptr<Trainer> TrainerOf(const std::string& run) {
  RowsInMemory rows = {.features = 1};
  for (int row = 0; row < 12; ++row) {
    rows.values.push_back(static_cast<float>(row));
    rows.targets.push_back(static_cast<float>(row % 2));
  }
  return MakeRowsTrainer(RunOf(run), rows).value();
}

// An empty `kinds` asks for the derivatives at the model.
absl::StatusOr<TaskOutput> Ask(std::unique_ptr<Trainer> trainer,
                               const std::vector<Request::Kind>& kinds) {
  v1::FitQuestion question;
  question.set_terms(1);
  for (const Request::Kind kind : kinds) {
    Request& request = *question.add_requests();
    request.set_kind(kind);
    request.add_coefficients(0);
  }
  v1::Task task;
  task.set_kind(v1::TRAIN);
  task.set_question(question.SerializeAsString());
  std::vector<ParameterVector> payloads;
  payloads.emplace_back(DType::kFloat64, 1).As<double>()[0] = 0;
  Workbench bench;
  bench.trainer = std::move(trainer);
  SpareVectors spares;
  TaskInput input = {task, payloads, {}, bench, spares};
  return HandleSums(input);
}

TEST(FitRequestsTest, AreAnsweredOnlyIfTheRunAnnouncesThem) {
  const auto ask = [](const char* options, Request::Kind kind) {
    return Ask(TrainerOf(FitWith(options)), {kind}).status();
  };
  const auto refused =
      StatusIs(absl::StatusCode::kInvalidArgument, "does not match the run");
  EXPECT_THAT(ask("", Request::DERIVATIVES), refused);
  EXPECT_OK(ask("term_tests: true", Request::DERIVATIVES));
  EXPECT_OK(ask("robust: true", Request::GRADIENT_PRODUCTS));
  EXPECT_THAT(ask("term_tests: true", Request::GRADIENT_PRODUCTS), refused);
  for (const auto kind : {Request::TIMES, Request::SQUARED_TIMES,
                          static_cast<Request::Kind>(99)}) {
    EXPECT_THAT(ask("robust: true", kind), refused);
  }
}

TEST(SumsTest, FitNeedsTheSameClientsInEverySecureSum) {
  ASSERT_OK_AND_ASSIGN(const TaskOutput output,
                       Ask(TrainerOf(FitWith("")), {}));
  EXPECT_TRUE(output.same_clients);
  EXPECT_EQ(output.answer.weight(), 12);
}

TEST(SumsTest, RowsHashIgnoresOnlyTheOrder) {
  const auto hash = [](const std::vector<float>& values) {
    RowsInMemory rows = {.features = 1};
    for (const float value : values) {
      rows.values.push_back(value);
      rows.targets.push_back(value < 2 ? 0 : 1);
    }
    return Ask(MakeRowsTrainer(RunOf(FitWith("")), rows).value(), {})
        .value()
        .rows_hash;
  };
  EXPECT_EQ(hash({1, 2, 3}), hash({3, 1, 2}));
  EXPECT_NE(hash({1, 2, 3}), hash({1, 2, 4}));
  EXPECT_NE(hash({1, 2, 3}), hash({1, 2, 3, 3}));
}

TEST(SumsTest, MinRowsAppliesToFitsAndTrees) {
  for (const std::string& run : {FitWith(""), std::string(kTrees)}) {
    v1::Site site;
    site.set_min_rows(12);
    EXPECT_OK(AllowsSums(site, RunOf(run), *TrainerOf(run)));
    site.set_min_rows(13);
    EXPECT_THAT(AllowsSums(site, RunOf(run), *TrainerOf(run)),
                StatusIs(absl::StatusCode::kFailedPrecondition,
                         "fewer than 13 training rows"));
  }
}

}  // namespace
}  // namespace parley

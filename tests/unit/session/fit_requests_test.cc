// A site answers only the requests of a fit that the run's settings announce.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <vector>

#include "client/sdk/likelihood_trainer.h"
#include "client/tasks/task_handler.h"
#include "parley/v1/fit.pb.h"
#include "tests/support/status_matchers.h"

namespace parley {
namespace {

class EmptyLikelihood final : public Trainer, public LikelihoodTrainer {
 public:
  explicit EmptyLikelihood(const FitShape& shape) : shape_(shape) {}

  absl::StatusOr<TrainResult> Train(const TrainTask&,
                                    ParameterVector&) override {
    return absl::UnimplementedError("a fit takes no local steps");
  }
  absl::StatusOr<TrainResult> Evaluate(const TrainTask&,
                                       const ParameterVector&) override {
    return absl::UnimplementedError("there are no rows");
  }
  LikelihoodTrainer* AsLikelihood() override { return this; }
  const FitShape& shape() const override { return shape_; }
  double rows() const override { return 0; }
  Derivatives Differentiate(absl::Span<const double>,
                            v1::FitRequest::Kind) override {
    return {};
  }
  Derivatives ValueAt(absl::Span<const double>) override { return {}; }

 private:
  const FitShape shape_;
};

absl::Status AskOfFit(const FitShape& shape, v1::FitRequest::Kind kind) {
  v1::FitQuestion question;
  question.set_terms(1);
  v1::FitRequest& request = *question.add_requests();
  request.set_kind(kind);
  request.add_coefficients(0);
  v1::Task task;
  task.set_question(question.SerializeAsString());
  std::vector<ParameterVector> payloads;
  payloads.emplace_back(DType::kFloat64, 1).As<double>()[0] = 0;
  Workbench bench;
  bench.trainer = std::make_unique<EmptyLikelihood>(shape);
  SpareVectors spares;
  TaskInput input = {task, payloads, {}, bench, spares};
  return HandleNewton(input).status();
}

TEST(FitRequestsTest, AreAnsweredOnlyIfTheRunAnnouncesThem) {
  using Request = v1::FitRequest;
  const auto refused =
      StatusIs(absl::StatusCode::kInvalidArgument, "does not match the run");
  EXPECT_THAT(AskOfFit({.features = 1}, Request::DERIVATIVES), refused);
  const FitShape plain = {.features = 1, .requests = 1};
  FitShape robust = plain, timed = plain;
  robust.robust = true;
  timed.hazards_test = FitShape::TimeScale::kLog;
  EXPECT_OK(AskOfFit(plain, Request::DERIVATIVES));
  EXPECT_OK(AskOfFit(robust, Request::GRADIENT_PRODUCTS));
  EXPECT_THAT(AskOfFit(timed, Request::GRADIENT_PRODUCTS), refused);
  for (const auto kind : {Request::TIMES, Request::SQUARED_TIMES}) {
    EXPECT_OK(AskOfFit(timed, kind));
    EXPECT_THAT(AskOfFit(robust, kind), refused);
  }
  EXPECT_THAT(AskOfFit(robust, static_cast<Request::Kind>(99)), refused);
}

}  // namespace
}  // namespace parley

#include "client/tasks/task_stage.h"

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "tests/support/status_matchers.h"

namespace parley {
namespace {

using ::testing::ElementsAre;

// Appends its name to the result's blob "path".
class FakeStage final : public TaskStage {
 public:
  enum Role { kComputes, kChanges, kHides, kFails, kRefuses };

  FakeStage(std::string name, Role role, std::vector<std::string>* finished)
      : name_(std::move(name)), role_(role), finished_(finished) {}

  bool IsPrivate() const override { return role_ == kHides; }

  absl::StatusOr<TaskOutput> Run(TaskInput& input, Earlier earlier) override {
    if (role_ == kRefuses) return absl::InvalidArgumentError(name_);
    TaskOutput output;
    if (role_ == kComputes) {
      output.answer.set_local_steps(7);
      input.state_lost = true;
    } else {
      PARLEY_ASSIGN_OR_RETURN(output, earlier());
    }
    if (role_ == kFails) return absl::InternalError(name_);
    if (role_ == kHides) output = {};
    (*output.answer.mutable_blobs())["path"] += name_;
    finished_->push_back(name_);
    return output;
  }

 private:
  const std::string name_;
  const Role role_;
  std::vector<std::string>* const finished_;
};

class TaskStageTest : public testing::Test {
 protected:
  // The stages are named a, b, c and so on.
  absl::StatusOr<TaskOutput> RunFakes(std::vector<FakeStage::Role> roles) {
    char name = 'a';
    for (const FakeStage::Role role : roles) {
      bench_.stages.push_back(std::make_shared<FakeStage>(
          std::string(1, name++), role, &finished_));
    }
    return RunStages(bench_.stages, input_);
  }

  v1::Task task_;
  std::vector<ParameterVector> payloads_;
  Workbench bench_;
  SpareVectors spares_;
  TaskInput input_{task_, payloads_, {}, bench_, spares_};
  std::vector<std::string> finished_;
};

TEST_F(TaskStageTest, ResultPassesFromFirstToLast) {
  ASSERT_OK_AND_ASSIGN(const TaskOutput output,
                       RunFakes({FakeStage::kComputes, FakeStage::kChanges,
                                 FakeStage::kChanges}));
  EXPECT_EQ(output.answer.blobs().at("path"), "abc");
  EXPECT_TRUE(output.answer.state_lost());
  EXPECT_FALSE(HasPrivateStage(bench_.stages));
}

TEST_F(TaskStageTest, FailureInTheMiddleYieldsNoResult) {
  EXPECT_THAT(
      RunFakes({FakeStage::kComputes, FakeStage::kFails, FakeStage::kChanges}),
      StatusIs(absl::StatusCode::kInternal, "b"));
  EXPECT_THAT(finished_, ElementsAre("a"));
}

TEST_F(TaskStageTest, RefusalComesBeforeAnyWork) {
  EXPECT_THAT(RunFakes({FakeStage::kComputes, FakeStage::kRefuses}),
              StatusIs(absl::StatusCode::kInvalidArgument, "b"));
  EXPECT_THAT(finished_, ElementsAre());
}

TEST_F(TaskStageTest, EmptyListYieldsNoResult) {
  EXPECT_THAT(RunFakes({}), StatusIs(absl::StatusCode::kInternal, "no stage"));
}

TEST_F(TaskStageTest, NothingIsAddedAfterAPrivateStage) {
  ASSERT_OK_AND_ASSIGN(
      const TaskOutput output,
      RunFakes({FakeStage::kComputes, FakeStage::kHides, FakeStage::kChanges}));
  EXPECT_FALSE(output.answer.state_lost());
  EXPECT_EQ(output.answer.local_steps(), 0);
  EXPECT_EQ(input_.local_steps, 7);  // For the site's own limit.
  EXPECT_TRUE(HasPrivateStage(bench_.stages));
}

}  // namespace
}  // namespace parley

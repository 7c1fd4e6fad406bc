#include "modules/papers/study/pipeline/study_runner.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <string>
#include <thread>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/files/file_io.h"
#include "modules/papers/study/implicit_bias/plan.h"
#include "modules/papers/study/implicit_bias/report.h"
#include "modules/papers/study/implicit_bias/results.h"
#include "modules/papers/study/pipeline/cell_folder.h"
#include "server/run/run_files.h"
#include "tests/support/status_matchers.h"

namespace parley::implicit_bias {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

constexpr char kStudy[] = R"(
run {
  data {
    train { separable { rows: 16 features: 4 margin: 0.5 } }
    partition { parts: 2 }
  }
  stop { rounds: 20 }
}
implicit_bias {
  algorithm { local_gd {} }
  algorithm { one_shot {} }
  local_steps: [1, 3, 5]
  step_size { fixed: 0.1 }
}
)";

class StudyRunnerTest : public ::testing::Test {
 protected:
  void SetUp() override {
    folder_ = absl::StrCat(
        testing::TempDir(), "/study-",
        testing::UnitTest::GetInstance()->current_test_info()->name());
    std::filesystem::remove_all(folder_);
    auto study = LoadPlan(kStudy, "s.textproto");
    ASSERT_OK(study);
    study_ = *std::move(study);
    ASSERT_OK(StateDataFacts(absl::MakeSpan(study_.cells)));
  }

  StudyRunner::Options OptionsOf(int threads = 1) {
    StudyRunner::Options options;
    options.folder = folder_;
    options.threads = threads;
    if (threads > 1) return options;
    options.on_change = [this](size_t cell, const CellState& state) {
      if (state.kind == CellState::kRunning) ran_.push_back(cell);
    };
    return options;
  }
  std::string Numbers(const std::vector<CellState>& states) {
    auto results = ReadStudyResults(study_, folder_, states);
    EXPECT_OK(results);
    return ReportOf(*results).csv;
  }

  std::string folder_;
  Plan study_;
  std::vector<size_t> ran_;
};

TEST_F(StudyRunnerTest, RunsEveryCellOnceAndAgainOnlyWhatHasChanged) {
  {
    StudyRunner runner(study_.cells, OptionsOf());
    runner.Run();
    EXPECT_EQ(ran_.size(), 4);
    for (const CellState& state : runner.states()) {
      EXPECT_EQ(state.kind, CellState::kFinished) << state.reason;
      EXPECT_FALSE(state.reused);
    }
    EXPECT_EQ(runner.Remaining(), absl::ZeroDuration());
  }
  ran_.clear();
  {
    StudyRunner runner(study_.cells, OptionsOf());
    runner.Run();
    EXPECT_THAT(ran_, IsEmpty());
    EXPECT_TRUE(runner.states()[0].reused);
  }
  study_.cells[1].config.mutable_stop()->set_rounds(25);
  StudyRunner runner(study_.cells, OptionsOf());
  runner.Run();
  EXPECT_THAT(ran_, ElementsAre(1));
  EXPECT_EQ(runner.states()[1].rounds, 25);
}

TEST_F(StudyRunnerTest, AnInterruptedStudyGoesOnAndEndsWithTheSameNumbers) {
  std::string whole;
  {
    StudyRunner runner(study_.cells, OptionsOf(2));
    runner.Run();
    whole = Numbers(runner.states());
  }
  std::filesystem::remove_all(folder_);
  {
    StudyRunner::Options options = OptionsOf();
    StudyRunner* self = nullptr;
    // In the midst of the second cell.
    options.on_change = [&](size_t cell, const CellState& state) {
      if (cell == 1 && state.kind == CellState::kRunning) self->Stop();
    };
    StudyRunner runner(study_.cells, std::move(options));
    self = &runner;
    runner.Run();
    EXPECT_TRUE(runner.stopping());
    EXPECT_EQ(runner.states()[0].kind, CellState::kFinished);
    EXPECT_EQ(runner.states()[1].kind, CellState::kStopped);
    EXPECT_LT(runner.states()[1].rounds, 20);
    EXPECT_EQ(runner.states()[2].kind, CellState::kWaiting);
    // A report of what there is.
    const auto results = ReadStudyResults(study_, folder_, runner.states());
    ASSERT_OK(results);
    EXPECT_THAT(results->notes[0], HasSubstr("3 of 4 runs have not finished"));
  }
  StudyRunner runner(study_.cells, OptionsOf());
  runner.Run();
  EXPECT_THAT(ran_, ElementsAre(1, 2, 3));
  EXPECT_EQ(Numbers(runner.states()), whole);
}

TEST_F(StudyRunnerTest, AnInterruptedCellGoesOnFromItsCheckpoint) {
  ASSERT_OK_AND_ASSIGN(
      study_, LoadPlan(kStudy, "s.textproto",
                       {"implicit_bias.local_steps=[3]",
                        "implicit_bias.algorithm=[{local_sgd {batch_size: "
                        "3}}, {anchored_local_gd {}}, {modified_local_gd "
                        "{}}, {loss_normalised {step_size: 0.1}}]"}));
  ASSERT_OK(StateDataFacts(absl::MakeSpan(study_.cells)));
  StudyRunner at_once(study_.cells, OptionsOf());
  at_once.Run();
  const std::string whole = Numbers(at_once.states());
  std::filesystem::remove_all(folder_);
  int rounds = 0;
  std::vector<CellState> states;
  for (int turn = 0; turn < 5; ++turn) {  // each cell is interrupted once
    bool interrupt = false;
    StudyRunner::Options options = OptionsOf();
    options.interrupted = [&] { return interrupt; };
    options.rules.simulate = [&](SimulatorOptions run) {
      run.on_round = [&](const RoundReport& report) {
        ++rounds;
        interrupt |= report.round == 7;
      };
      return Simulate(std::move(run)).status();
    };
    StudyRunner runner(study_.cells, std::move(options));
    runner.Run();
    EXPECT_EQ(runner.stopping(), turn < 4);
    states = runner.states();
  }
  EXPECT_EQ(rounds, 4 * 20);
  EXPECT_EQ(Numbers(states), whole);
}

// Of a first round that would take hours there is a guess, and an end.
TEST_F(StudyRunnerTest, ALongRoundIsBrokenOff) {
  study_.cells[0].config.mutable_local()->mutable_gd()->set_steps(
      1'000'000'000'000);
  StudyRunner::Options options = OptionsOf();
  std::vector<std::string> said;
  options.say = [&said](const std::string& text) { said.push_back(text); };
  StudyRunner runner(study_.cells, std::move(options));
  std::thread running([&runner] { runner.Run(); });
  while (runner.Remaining() == absl::ZeroDuration()) std::this_thread::yield();
  EXPECT_EQ(runner.states()[0].rounds, 0);
  EXPECT_GT(runner.states()[0].share, 0);
  EXPECT_LT(runner.states()[0].share, 1);
  runner.Stop();
  running.join();
  EXPECT_EQ(runner.states()[0].kind, CellState::kStopped);
  EXPECT_EQ(runner.states()[0].reason, "interrupted");
  EXPECT_EQ(runner.states()[1].kind, CellState::kWaiting);
  EXPECT_THAT(said, IsEmpty());
}

TEST_F(StudyRunnerTest, ACellThatFailsIsToldAndRunAgain) {
  // No client can answer in so short a time.
  study_.cells[2].config.mutable_cohort()->set_deadline_seconds(1e-6);
  for (int turn = 0; turn < 2; ++turn) {
    ran_.clear();
    StudyRunner runner(study_.cells, OptionsOf());
    runner.Run();
    EXPECT_EQ(ran_.size(), turn == 0 ? 4 : 1);
    EXPECT_EQ(runner.states()[2].kind, CellState::kFailed);
    EXPECT_EQ(runner.states()[3].kind, CellState::kFinished);
    const auto results = ReadStudyResults(study_, folder_, runner.states());
    ASSERT_OK(results);
    EXPECT_THAT(results->verdict[0],
                HasSubstr("Failed runs: local_gd-L5-fixed0.1 ("));
  }
  // A study can accept divergence as a result, but no other failure.
  StudyRunner::Options options = OptionsOf();
  options.rules.accepts_divergence = true;
  EXPECT_FALSE(StudyRunner(study_.cells, options).states()[2].reused);
  const Cell& cell = study_.cells[2];
  const std::string folder = CellFolder(folder_, cell);
  ASSERT_OK_AND_ASSIGN(v1::RunStatus status, EndOfCell(folder, cell));
  // The coordinator's advice on resuming does not apply to a study.
  EXPECT_THAT(status.detail(), HasSubstr("parley-server"));
  EXPECT_THAT(StateOfCell(folder, cell).reason,
              testing::Not(HasSubstr("parley-server")));
  status.mutable_cause()->set_code(v1::Cause::DIVERGED);
  ASSERT_OK(ReplaceFile(folder + "/status.json", StatusJson(status)));
  EXPECT_TRUE(StudyRunner(study_.cells, options).states()[2].reused);
  EXPECT_FALSE(StudyRunner(study_.cells, OptionsOf()).states()[2].reused);
}

TEST_F(StudyRunnerTest, CostGrowsWithStepsAndRounds) {
  EXPECT_LT(CostOf(study_.cells[0].config), CostOf(study_.cells[2].config));
  v1::RunConfig more = study_.cells[0].config;
  more.mutable_stop()->set_rounds(40);
  EXPECT_EQ(CostOf(more), 2 * CostOf(study_.cells[0].config));
}

}  // namespace
}  // namespace parley::implicit_bias

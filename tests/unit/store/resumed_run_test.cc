// Runs that a release with other defaults began.
#include "server/store/resumed_run.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/config/run_text.h"
#include "common/setup/facts.h"
#include "common/setup/load.h"
#include "server/store/run_store.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/store/folder.h"

namespace parley {
namespace {

using absl::StatusCode;
using ::testing::HasSubstr;

constexpr char kWrote[] =
    "model { softmax {} features: 2 classes: 2 }  # ours\n"
    "local { sgd {} step_size { initial: 0.1 } }\n"
    "aggregation { adam {} }\n"
    "cohort { min: 2 }\n"
    "stop { rounds: 10 }\n";

class ResumedRunTest : public ::testing::Test {
 protected:
  ResumedRunTest() : folder_(TestFolder()), file_(folder_ + "/ours.textproto") {
    WriteAll(file_, kWrote);
  }

  // As a coordinator leaves it that dies in round 1.
  void Begin(const v1::RunConfig& config, const std::string& written) {
    ASSERT_OK_AND_ASSIGN(const auto store,
                         RunStore::Open({.folder = folder_, .config = config}));
    if (!written.empty()) WriteAll(store->Path(kWrittenFile), written);
    WriteAll(store->Path(kRunFile), PrintRun(config));
    ASSERT_OK(store->AppendOpened());
    v1::JournalRecord record;
    record.mutable_round_opened()->set_round(1);
    ASSERT_OK(store->Append(record));
  }

  // One that had another default, which nobody wrote.
  void BeginWithOtherDefaults() {
    ASSERT_OK_AND_ASSIGN(WrittenRun run, LoadWrittenRun(file_));
    run.config.mutable_aggregation()->mutable_adam()->set_beta1(0.5);
    run.config.mutable_limits()->set_lease_seconds(77);
    Begin(run.config, PrintWritten(run));
  }

  // `--run-file PATH --resume` with these overrides, up to the first round.
  absl::StatusOr<v1::RunConfig> Resume(
      const std::string& path, const std::vector<std::string>& overrides = {}) {
    PARLEY_ASSIGN_OR_RETURN(const WrittenRun run,
                            LoadWrittenRun(path, overrides));
    PARLEY_ASSIGN_OR_RETURN(ResumedRun resumed,
                            ResumeRun(folder_, path, overrides, run));
    PARLEY_RETURN_IF_ERROR(
        RunStore::Open(
            {.folder = folder_, .config = resumed.config, .resume = true})
            .status());
    if (!resumed.text.empty()) {
      WriteAll(folder_ + "/" + kWrittenFile, resumed.text);
    }
    WriteAll(folder_ + "/" + kRunFile, PrintRun(resumed.config));
    return std::move(resumed.config);
  }

  std::string Written() const { return ReadAll(folder_ + "/" + kWrittenFile); }

  const std::string folder_;
  const std::string file_;
};

TEST_F(ResumedRunTest, GoesOnWithTheDefaultsThatItBeganWith) {
  BeginWithOtherDefaults();
  for (int turn = 0; turn < 2; ++turn) {
    ASSERT_OK_AND_ASSIGN(const v1::RunConfig config, Resume(file_));
    EXPECT_EQ(config.aggregation().adam().beta1(), 0.5);
    EXPECT_EQ(config.limits().lease_seconds(), 77);
    EXPECT_EQ(Written(), absl::StrCat(kWrote, "name: \"ours\"\n"));
  }
}

TEST_F(ResumedRunTest, WhatMayChangeChangesAndTheRestIsRefused) {
  BeginWithOtherDefaults();
  ASSERT_OK_AND_ASSIGN(
      const v1::RunConfig config,
      Resume(file_, {"stop.rounds=20", "limits.transfers=9", "cohort.min=1",
                     // As it is.
                     "aggregation.adam.beta1=0.5"}));
  EXPECT_EQ(config.stop().rounds(), 20);
  EXPECT_EQ(config.limits().transfers(), 9);
  EXPECT_EQ(config.limits().lease_seconds(), 77);
  EXPECT_EQ(config.cohort().min(), 1);
  EXPECT_THAT(Written(), HasSubstr("adam { beta1: 0.5 }"));

  const absl::Status refused =
      Resume(file_, {"aggregation.adam.beta1=0.9"}).status();
  EXPECT_THAT(refused, StatusIs(StatusCode::kFailedPrecondition,
                                "aggregation.adam.beta1: 0.5 -> 0.9"));
  EXPECT_THAT(std::string(refused.message()), Not(HasSubstr("lease_seconds")));
}

TEST_F(ResumedRunTest, TheFoldersOwnFileGoesOnWithJustThat) {
  BeginWithOtherDefaults();
  const std::string before = Written();
  ASSERT_OK_AND_ASSIGN(v1::RunConfig config, Resume(folder_ + "/" + kRunFile));
  EXPECT_EQ(config.aggregation().adam().beta1(), 0.5);
  EXPECT_EQ(Written(), before);
  // Nobody wrote what was filled in.
  ASSERT_OK_AND_ASSIGN(config,
                       Resume(folder_ + "/" + kRunFile, {"stop.rounds=20"}));
  EXPECT_EQ(config.stop().rounds(), 20);
  EXPECT_THAT(Written(), HasSubstr("\nstop { rounds: 20 }\n"));
  EXPECT_THAT(Written(), Not(HasSubstr("beta1")));
  // What was written can be used again, too.
  ASSERT_OK_AND_ASSIGN(config, Resume(folder_ + "/" + kWrittenFile));
  EXPECT_EQ(config.aggregation().adam().beta1(), 0.5);
}

TEST_F(ResumedRunTest, ARunThatNeverBeganTakesTodaysDefaults) {
  ASSERT_OK_AND_ASSIGN(WrittenRun run, LoadWrittenRun(file_));
  run.config.mutable_aggregation()->mutable_adam()->set_beta1(0.5);
  WriteAll(folder_ + "/" + kWrittenFile, PrintWritten(run));
  WriteAll(folder_ + "/" + kRunFile, PrintRun(run.config));
  ASSERT_OK_AND_ASSIGN(const v1::RunConfig config, Resume(file_));
  EXPECT_EQ(config.aggregation().adam().beta1(), 0.9);
}

TEST_F(ResumedRunTest, ParleyOPointOneWaitsAsItDid) {
  ASSERT_OK_AND_ASSIGN(WrittenRun run, LoadWrittenRun(file_));
  run.config.mutable_cohort()->set_too_few(v1::Cohort::WAIT);
  run.config.mutable_aggregation()->mutable_fed_avg();
  run.config.mutable_aggregation()->clear_leave_out_outliers();
  run.config.clear_equal_steps();
  run.config.clear_correct_drift();
  Begin(run.config, "");
  // Its own file names it, and somebody's own does not.
  ASSERT_OK_AND_ASSIGN(v1::RunConfig config, Resume(folder_ + "/" + kRunFile));
  EXPECT_EQ(config.cohort().too_few(), v1::Cohort::WAIT);
  EXPECT_EQ(Written(), "");
  for (int turn = 0; turn < 2; ++turn) {
    ASSERT_OK_AND_ASSIGN(config, Resume(file_));
    EXPECT_EQ(config.cohort().too_few(), v1::Cohort::WAIT);
  }
  ASSERT_OK_AND_ASSIGN(config, Resume(file_, {"cohort.too_few=SKIP"}));
  EXPECT_EQ(config.cohort().too_few(), v1::Cohort::SKIP);
}

TEST_F(ResumedRunTest, ClassesStayNumbersWhereARunBeganWithThem) {
  ASSERT_OK_AND_ASSIGN(WrittenRun run, LoadWrittenRun(file_));
  Begin(run.config, PrintWritten(run));
  for (const std::string& path : {file_, folder_ + "/" + kRunFile}) {
    ASSERT_OK_AND_ASSIGN(const v1::RunConfig config, Resume(path));
    EXPECT_TRUE(config.data().has_by_name());
    EXPECT_FALSE(config.data().by_name());
  }
}

// Clients would take it for another run, and drop what they keep of it.
TEST_F(ResumedRunTest, TellsClientsTheSameOfARunWithoutData) {
  for (const char* model : {"custom { name: 'm' spec { tensors {} } }",
                            "softmax {} features: 2 classes: 2"}) {
    std::filesystem::remove_all(folder_);
    std::filesystem::create_directory(folder_);
    WriteAll(file_, absl::StrCat("model { ", model, " }\n",
                                 "local { gd {} step_size { initial: 0.1 } }\n"
                                 "cohort { min: 2 } stop { rounds: 10 }\n"));
    ASSERT_OK_AND_ASSIGN(const WrittenRun run, LoadWrittenRun(file_));
    Begin(run.config, PrintWritten(run));
    ASSERT_OK_AND_ASSIGN(v1::RunConfig config, Resume(file_));
    StateFacts(DataFacts(), &config);
    EXPECT_EQ(PrintRun(config), PrintRun(run.config));
  }
}

TEST_F(ResumedRunTest, ARunThatNeverBeganGoesByName) {
  ASSERT_OK_AND_ASSIGN(const v1::RunConfig config, Resume(file_));
  EXPECT_FALSE(config.data().has_by_name());  // its data makes it so
}

TEST_F(ResumedRunTest, AFileOfOnesOwnInTheFolderIsKept) {
  const std::string file = folder_ + "/" + kRunFile;
  WriteAll(file, kWrote);
  ASSERT_OK(Resume(file));
  const std::string written = absl::StrCat(kWrote, "name: \"run\"\n");
  EXPECT_EQ(Written(), written);
  EXPECT_NE(ReadAll(file), kWrote);  // its defaults are filled in
  ASSERT_OK(Resume(file));
  EXPECT_EQ(Written(), written);
}

TEST_F(ResumedRunTest, WhatCannotBeReadCostsNoRun) {
  BeginWithOtherDefaults();
  WriteAll(folder_ + "/" + kWrittenFile, "what");
  ASSERT_OK(Resume(folder_ + "/" + kRunFile, {"stop.rounds=20"}));
  EXPECT_EQ(Written(), "what");
  // It is refused by what the journal has, unless the file says it.
  EXPECT_THAT(Resume(file_), StatusIs(StatusCode::kFailedPrecondition,
                                      "aggregation.adam.beta1: 0.5 -> 0.9"));
  EXPECT_OK(Resume(file_, {"aggregation.adam.beta1=0.5"}));
}

}  // namespace
}  // namespace parley

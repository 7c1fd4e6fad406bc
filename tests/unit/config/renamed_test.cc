#include "common/config/renamed.h"

#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/config/defaults.h"
#include "common/config/run_text.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/config/run_errors.h"

namespace parley {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;

// kGood with rows to evaluate on, and this evaluation.
std::string WithRows(const std::string& evaluation) {
  return absl::StrCat(
      absl::StrReplaceAll(kGood, {{"  partition",
                                   "  test { mixture { rows: 9 "
                                   "features: 5 } }\n"
                                   "  held_out: 0.2 partition"}}),
      "evaluation { ", evaluation, " }");
}

// What a run has that is loaded from it, as "central federated".
std::string EvaluationOf(const std::string& evaluation,
                         const std::vector<std::string>& overrides = {}) {
  const auto config =
      LoadRunText(WithRows(evaluation), "x.textproto", overrides);
  if (!config.ok()) return std::string(config.status().message());
  const v1::Evaluation& e = config->evaluation();
  EXPECT_FALSE(e.has_test_set() || e.has_held_out());
  return absl::StrCat(e.central(), " ", e.federated());
}

TEST(RenamedTest, ARunFileMayHaveEitherName) {
  EXPECT_EQ(EvaluationOf(""), "1 1");
  EXPECT_EQ(EvaluationOf("test_set: false"), "0 1");
  EXPECT_EQ(EvaluationOf("held_out: false"), "1 0");
  EXPECT_EQ(EvaluationOf("central: false federated: false"), "0 0");
  EXPECT_EQ(EvaluationOf("test_set: false central: false"), "0 1");
}

TEST(RenamedTest, AnOverrideReplacesTheFieldByEitherName) {
  EXPECT_EQ(EvaluationOf("", {"evaluation.test_set=false"}), "0 1");
  EXPECT_EQ(EvaluationOf("central: true", {"evaluation.test_set=false"}),
            "0 1");
  EXPECT_EQ(EvaluationOf("held_out: false", {"evaluation.federated=true"}),
            "1 1");
  EXPECT_EQ(EvaluationOf(
                "", {"evaluation.test_set=false", "evaluation.central=true"}),
            "1 1");
}

TEST(RenamedTest, AConfigurationThatIsMadeMayHaveEitherName) {
  v1::RunConfig config;
  config.mutable_evaluation()->set_test_set(true);
  config.mutable_evaluation()->set_held_out(true);
  FillDefaults(&config);
  EXPECT_TRUE(config.evaluation().central());
  EXPECT_TRUE(config.evaluation().federated());
  EXPECT_FALSE(config.evaluation().has_test_set());
  EXPECT_FALSE(config.evaluation().has_held_out());
}

TEST(RenamedTest, BothNamesMustSayTheSame) {
  EXPECT_EQ(EvaluationOf("test_set: false central: true"),
            "x.textproto:9: evaluation.test_set is false: must match its alias "
            "evaluation.central, which is true");
  EXPECT_EQ(EvaluationOf("held_out: true federated: false"),
            "x.textproto:9: evaluation.held_out is true: must match its alias "
            "evaluation.federated, which is false");
}

TEST(RenamedTest, ErrorsHaveTheNameThatWasWritten) {
  EXPECT_EQ(ErrorsAdding("evaluation { test_set: true }"),
            "x.textproto:8: evaluation.test_set is true: needs data.test");
  EXPECT_EQ(ErrorsAdding("evaluation { central: true }"),
            "x.textproto:8: evaluation.central is true: needs data.test");
  EXPECT_EQ(ErrorsOf(kGood, {"evaluation.held_out=true"}),
            "--set evaluation.held_out=true: evaluation.held_out is true: "
            "needs data.held_out > 0");
  EXPECT_EQ(ErrorsOf(kGood, {"evaluation.federated=true"}),
            "--set evaluation.federated=true: evaluation.federated is true: "
            "needs data.held_out > 0");
  EXPECT_EQ(ErrorsOf(absl::StrCat(kGood, "evaluation { central: false }"),
                     {"evaluation={test_set: true}"}),
            "--set evaluation={test_set: true}: evaluation.test_set is true: "
            "needs data.test");
}

TEST(RenamedTest, FilesHaveTheOldNamesAndPeopleReadTheNewOnes) {
  ASSERT_OK_AND_ASSIGN(v1::RunConfig config,
                       LoadRunText(WithRows("test_set: false"), "x.textproto"));
  const std::string file = PrintRun(config);
  EXPECT_THAT(file, HasSubstr("central: false\n  federated: true"));
  EXPECT_THAT(file, Not(HasSubstr("test_set")));
  UseNewNames(config.mutable_evaluation());
  const std::string shown = PrintRun(config);
  EXPECT_THAT(shown, HasSubstr("test_set: false\n  held_out: true"));
  EXPECT_THAT(shown, Not(HasSubstr("central")));
  ASSERT_OK_AND_ASSIGN(const v1::RunConfig again,
                       LoadRunText(shown, "y.textproto"));
  EXPECT_EQ(PrintRun(again), file);
}

}  // namespace
}  // namespace parley

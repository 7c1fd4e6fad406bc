#include "modules/tables/question/question.h"

#include <filesystem>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/base/data_root.h"
#include "common/base/queue_models.h"
#include "common/setup/build.h"
#include "common/setup/earlier_model.h"
#include "common/setup/load.h"
#include "common/setup/model_notes.h"
#include "common/setup/own_data.h"
#include "common/setup/probe_data.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/data/temp_files.h"

namespace parley {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

constexpr char kLogistic[] = "model { logistic {} features: 1 } ";
constexpr char kRowDp[] =
    " privacy { dp { epsilon: 5 delta: 1e-5 rows: 100 } }";

absl::StatusOr<v1::RunConfig> LoadQuestion(
    const std::string& data, const std::string& rest = kLogistic) {
  return LoadRunText(absl::StrCat(rest, " cohort { min: 1 } stop { rounds: 1 }",
                                  " local { sgd { batch_size: 2 steps: 1 } "
                                  "step_size { initial: 0.1 } }\n"
                                  "data { ",
                                  data, " }"),
                     "x.textproto");
}

TEST(QuestionTest, RefusesMistakesWhenTheRunFileIsLoaded) {
  std::string many;
  for (int i = 0; i <= 100; ++i) {
    absl::StrAppend(&many, "derive { name: 'd", i, "' expression: 'a' } ");
  }
  for (const auto& [data, part] :
       std::vector<std::pair<std::string, std::string>>{
           {"where: 'a = 1'", "x.textproto:2: data.where"},
           {"where: 'a = 1'", "at character 3"},
           {"derive { name: 'd' }", "data.derive[0].expression"},
           {"derive { name: 'd' expression: 'a + 1' } where: 'd'", "condition"},
           {"derive { name: 'd\\n' expression: 'a' }", "printable"},
           {"derive { name: 'd' expression: 'a' } "
            "derive { name: 'D' expression: 'b' }",
            "data.derive[1].name"},
           {"derive { name: 'd' expression: 'factor(a)' }", "text {}"},
           {many, "the limit is 100"},
           {"outcome: 'a' columns: 'a'", "a feature"},
           {"where: 'a' test { libsvm { path: 'a' } }", "CSV"}}) {
    EXPECT_THAT(LoadQuestion(data).status().message(), HasSubstr(part));
  }
  EXPECT_THAT(LoadQuestion("derive { name: 'id' expression: 'a' }",
                           absl::StrCat(kLogistic,
                                        "privacy { dp { epsilon: 5 delta: 1e-5 "
                                        "unit_column: 'id' } }"))
                  .status()
                  .message(),
              HasSubstr("must be a column of the file"));
}

TEST(QuestionTest, SelectsRowsAndReplacesTheTarget) {
  TempFiles files;
  const std::string spec =
      "csv:" +
      files.Write("a.csv", "a,y,z\n1,0,0\n2,0,1\n3,1,\n4,1,0\n0,1,1\n");
  ASSERT_OK_AND_ASSIGN(const auto run,
                       LoadQuestion("outcome: 'z' where: 'a > 1'"));
  for (const char* options : {",target=y", ",use=a,use=z"}) {
    ASSERT_OK_AND_ASSIGN(const auto own, LoadOwn<double>(spec + options, run));
    EXPECT_THAT(own.train.targets(), ElementsAre(1, -1));
  }
  EXPECT_THAT(LoadOwn<double>(spec, *LoadQuestion("")).status().message(),
              HasSubstr("data.outcome"));
  EXPECT_THAT(LoadOwn<double>("libsvm:a", run).status().message(),
              HasSubstr("CSV"));
}

TEST(QuestionTest, HoldsOutByADerivedColumn) {
  TempFiles files;
  const std::string path = files.Write("a.csv", "a,y\n1,0\n2,1\n3,0\n4,1\n");
  ASSERT_OK_AND_ASSIGN(
      const auto run,
      LoadQuestion(absl::StrCat(
          "train { csv { path: '", path, "' } } outcome: 'y' held_out: 0.5 ",
          "derive { name: 'pair' expression: 'a > 2' } ",
          "held_out_by_column: 'pair' partition { parts: 1 }")));
  EXPECT_OK(ProbeData(run));
  ASSERT_OK_AND_ASSIGN(const auto part, LoadPart<double>(run, 0));
  EXPECT_EQ(part.held_out.rows(), 2);
}

// A failure would reveal something about the rows that the filter selects.
TEST(QuestionTest, NoRowMakesAPrivateRunFail) {
  TempFiles files;
  const std::string spec =
      "csv:" + files.Write("a.csv",
                           "a,y\n1,0\n2,-1\n3,yes\n4,7\n5,b\nx,1\n1e300,1\n,1\n"
                           "6,1e300\n7,0.5\n8,1.00000001\n");
  for (const auto& [model, rows] : std::vector<std::pair<std::string, int>>{
           {"logistic {}", 3},
           {"softmax {} classes: 8", 3},
           {"softmax {} class_names: ['b', '7', 'c']", 2},
           {"linear_regression {}", 6}}) {
    const std::string rest =
        absl::StrCat("model { ", model, " features: 1 }", kRowDp);
    for (const auto& [where, expected] :
         {std::pair("a > 0 | TRUE", rows), std::pair("a > 1e301", 0)}) {
      ASSERT_OK_AND_ASSIGN(
          const auto run,
          LoadQuestion(absl::StrCat("outcome: 'y' where: '", where, "'"),
                       rest));
      ASSERT_OK_AND_ASSIGN(const auto own, LoadOwn<float>(spec, run));
      EXPECT_EQ(own.train.rows(), expected) << model;
      v1::RunConfig by_person = run;
      by_person.mutable_privacy()->mutable_dp()->set_unit_column("id");
      EXPECT_OK(LoadOwn<float>(
          "csv:" + files.Write("persons.csv", "id,a,y\np,1,0\n"), by_person));
    }
  }
}

TEST(QuestionTest, ARunInheritsTheDerivedColumnsOfItsInitialModel) {
  ASSERT_OK_AND_ASSIGN(const auto first, LoadQuestion(R"(
      derive { name: "m" expression: "cm / 100" }
      derive { name: "unused" expression: "u" }
      derive { name: "bmi" expression: "kg / m^2" }
      columns: "bmi" outcome: "z" where: "bmi > 1")"));
  const EarlierModel earlier = {ModelPart(first)};
  const std::string start = absl::StrCat(kLogistic, "start { file: 'm' }");
  ASSERT_OK_AND_ASSIGN(
      auto next,
      LoadQuestion("derive { name: 'bmi' expression: 'kg/m**2' }", start));
  ASSERT_OK(MatchEarlierModel(earlier, &next));
  ASSERT_EQ(next.data().derive_size(), 2);
  EXPECT_EQ(next.data().derive(0).name(), "m");
  EXPECT_EQ(next.data().outcome(), "z");
  EXPECT_EQ(next.data().where(), "");

  next.mutable_data()->mutable_derive(0)->set_expression("cm");
  EXPECT_THAT(MatchEarlierModel(earlier, &next).message(),
              HasSubstr("cm / 100"));
}

TEST(EarlierModelTest, KeepsTheSplitOfAQueuedRunOutsideTheDataRoot) {
  TempFiles files;
  std::filesystem::create_directories(files.Path("queue/a-1"));
  std::filesystem::create_directory(files.Path("root"));
  files.Write("queue/a-1/metrics.jsonl", "");
  files.Write("queue/a-1/run.textproto", "data { held_out: 0.2 }");
  v1::RunConfig next;
  next.mutable_data()->set_held_out(0.2);
  next.mutable_start()->set_run(files.Path("queue/a-1"));
  ASSERT_OK(SetDataRoot(files.Path("root")));
  SetQueueFolder(files.Path("queue"));
  EXPECT_OK(MatchEarlierModel(std::nullopt, &next));
  SetQueueFolder("");
  ASSERT_OK(SetDataRoot(""));
  EXPECT_TRUE(next.data().has_held_out_by_content());
  EXPECT_FALSE(next.data().held_out_by_content());
}

}  // namespace
}  // namespace parley

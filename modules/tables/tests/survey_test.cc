#include "modules/tables/survey/survey.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "common/config/survey_needs.h"
#include "common/setup/facts.h"
#include "common/setup/load.h"
#include "common/setup/own_data.h"
#include "common/setup/probe_data.h"
#include "google/protobuf/util/message_differencer.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/data/temp_files.h"

namespace parley::survey_test {
namespace {

using ::google::protobuf::util::MessageDifferencer;
using ::testing::ElementsAre;
using ::testing::HasSubstr;

constexpr auto kInvalid = absl::StatusCode::kInvalidArgument;

class SurveyTest : public testing::Test {
 protected:
  static v1::RunConfig Run(const std::string& text) {
    const auto config =
        LoadRunText(absl::StrCat(text,
                                 " local { gd {} step_size { initial: 1 } } "
                                 "cohort { min: 2 } stop { rounds: 1 }"),
                    "x.textproto");
    EXPECT_OK(config);
    return config.ok() ? *config : v1::RunConfig();
  }
  std::string Csv(const std::string& name, const std::string& text,
                  const std::string& options = ",target=y") {
    return absl::StrCat("csv:", files_.Write(name, text), options);
  }
  // Asks the clients "a", "b", ...
  static absl::StatusOr<v1::RunConfig> Ask(
      v1::RunConfig config, const std::vector<std::string>& specs,
      bool backwards = false) {
    std::vector<ClientSummary> clients;
    for (const std::string& spec : specs) {
      auto summary = SummarizeOwn(spec, config);
      if (!summary.ok()) return summary.status();
      clients.push_back(
          {std::string(1, static_cast<char>('a' + clients.size())),
           *std::move(summary)});
    }
    if (backwards) std::reverse(clients.begin(), clients.end());
    const auto notes = ApplySurvey(std::move(clients), &config);
    if (!notes.ok()) return notes.status();
    return config;
  }
  TempFiles files_;
};

constexpr char kPrepared[] =
    "model { logistic {} } data { prepare { auto {} min_rows: 1 } }";

TEST_F(SurveyTest, TwoSpellingsOfTheSameRowsGiveTheSameRun) {
  const std::string plain =
      Csv("a.csv", "age,sex,y\n30.5,f,ill\n?,m,healthy\n41,m,ill\n");
  const std::string german =
      Csv("b.csv",
          "Befund;Alter;Geschlecht\nkrank;30,5;w\ngesund;;m\n"
          "krank;41;m\n",
          ",target=Befund,rename=Alter=age,rename=Geschlecht=sex,"
          "replace=sex:w=f,replace=Befund:krank=ill,"
          "replace=Befund:gesund=healthy");
  const v1::RunConfig run = Run(kPrepared);
  EXPECT_TRUE(NeedsSurvey(run));
  EXPECT_EQ(SurveyedClients(run), 2);
  const auto mixed = Ask(run, {plain, german});
  ASSERT_OK(mixed);
  EXPECT_FALSE(NeedsSurvey(*mixed));
  EXPECT_EQ(mixed->model().features(), 3);
  EXPECT_THAT(mixed->model().class_names(), ElementsAre("healthy", "ill"));
  EXPECT_THAT(mixed->data().columns(), ElementsAre("age", "sex"));
  const auto same = Ask(run, {german, german});
  ASSERT_OK(same);
  EXPECT_TRUE(MessageDifferencer::Equals(*same, *mixed));
  const auto backwards = Ask(run, {plain, german}, true);
  ASSERT_OK(backwards);
  EXPECT_TRUE(MessageDifferencer::Equals(*backwards, *mixed));

  const auto rows = LoadOwn<double>(german, *mixed);
  ASSERT_OK(rows);
  const auto others = LoadOwn<double>(plain, *mixed);
  ASSERT_OK(others);
  ASSERT_EQ(rows->train.rows(), 3);
  for (int i = 0; i < 9; ++i) {
    EXPECT_EQ(rows->train.All().dense[i], others->train.All().dense[i]);
  }
  EXPECT_THAT(rows->train.targets(), ElementsAre(1, -1, 1));
}

TEST_F(SurveyTest, ARunFileNeedsNoSizes) {
  // Without data.prepare columns are the features, by name.
  const v1::RunConfig run = Run("model { softmax {} }");
  const auto named = Ask(run, {Csv("a.csv", "p,q,y\n1,2,0\n3,4,2\n"),
                               Csv("b.csv", "q,y,p\n1,1,5\n")});
  ASSERT_OK(named);
  EXPECT_EQ(named->model().features(), 2);
  EXPECT_EQ(named->model().classes(), 3);
  EXPECT_THAT(named->data().columns(), ElementsAre("p", "q"));

  const auto sparse =
      Ask(run, {absl::StrCat("libsvm:", files_.Write("a.txt", "0 1:2 5:1\n")),
                absl::StrCat("libsvm:", files_.Write("b.txt", "1 2:2\n"))});
  ASSERT_OK(sparse);
  EXPECT_EQ(sparse->model().features(), 5);
  EXPECT_EQ(sparse->model().classes(), 2);
  EXPECT_FALSE(NeedsSurvey(Run("model { softmax {} features: 2 classes: 2 }")));
}

TEST_F(SurveyTest, NamesWhoDiffers) {
  const v1::RunConfig run = Run(kPrepared);
  EXPECT_THAT(Ask(run, {Csv("a.csv", "age,sex,y\n1,f,0\n"),
                        Csv("b.csv", "Alter,sex,y\n1,f,1\n")})
                  .status(),
              StatusIs(kInvalid,
                       "a has no column Alter, but b does; b has no column "
                       "age, but a does. Rename"));
  EXPECT_THAT(
      Ask(run, {Csv("a.csv", "x,y\n1,ill\n2,well\n"),
                Csv("b.csv", "x,y\n1,krank\n")})
          .status(),
      StatusIs(kInvalid,
               "labels are incompatible: a has ill, well; b has krank"));
  EXPECT_THAT(
      Ask(Run("model { logistic {} } data { prepare { column { name: 'x' "
              "number {} } min_rows: 1 } }"),
          {Csv("a.csv", "x,y\n1,0\n"), Csv("b.csv", "x,y\ntall,1\n")})
          .status(),
      StatusIs(kInvalid, "column x: 'tall' is not a number"));
  EXPECT_THAT(Ask(run, {"idx:a,b"}).status(),
              StatusIs(kInvalid, "data.prepare, which requires CSV"));
}

TEST_F(SurveyTest, HeldOutRowsAreNotLookedAt) {
  std::string text = "x,y\n";
  for (int i = 0; i < 100; ++i) absl::StrAppend(&text, i * i, ",", i % 2, "\n");
  v1::RunConfig run =
      Run("model { logistic {} } data { prepare { auto {} } held_out: 0.5 }");
  const std::string spec = Csv("a.csv", text);
  const auto summary = SummarizeOwn(spec, run);
  ASSERT_OK(summary);
  EXPECT_EQ(summary->rows(), 50);
  const auto asked = Ask(run, {spec, spec});
  ASSERT_OK(asked);
  const auto rows = LoadOwn<double>(spec, *asked);
  ASSERT_OK(rows);
  double mean = 0;
  for (int i = 0; i < 50; ++i) mean += rows->train.All().dense[i] / 50;
  EXPECT_NEAR(mean, 0, 1e-12);
}

TEST_F(SurveyTest, DataTrainIsPreparedByWhoReadsIt) {
  const std::string path =
      files_.Write("t.csv", "sex,age,y\nf,30,0\nm,50,1\nf,40,1\nm,20,0\n");
  v1::RunConfig run =
      Run(absl::StrCat("model { logistic {} } data { prepare { auto {} "
                       "min_rows: 1 } train { csv "
                       "{ path: '",
                       path, "' target: 'y' } } partition { parts: 2 } }"));
  EXPECT_FALSE(NeedsSurvey(run));
  const auto facts = ProbeData(run);
  ASSERT_OK(facts);
  StateFacts(*facts, &run);
  EXPECT_EQ(run.model().features(), 3);
  EXPECT_THAT(run.data().columns(), ElementsAre("sex", "age"));
  EXPECT_EQ(run.data().prepare().prepared(1).number().offset(), 35);
  // A run that is resumed stays with it.
  const v1::RunConfig before = run;
  files_.Write("t.csv", "sex,age,y\nf,300,0\nm,500,1\n");
  const auto again = ProbeData(run);
  ASSERT_OK(again);
  StateFacts(*again, &run);
  EXPECT_TRUE(MessageDifferencer::Equals(run, before));
}

}  // namespace
}  // namespace parley::survey_test

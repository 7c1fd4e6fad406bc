#include "modules/tables/survey/secure_survey.h"

#include "common/base/random.h"
#include "common/config/text_format.h"
#include "modules/tables/prepare/preparer.h"
#include "modules/tables/prepare/set_sketch.h"
#include "modules/tables/tests/surveyed_sites.h"

namespace parley {
namespace {

using ::testing::AllOf;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::Not;

class SecureSurveyTest : public SurveyedSites {
 protected:
  static std::string Secure(const std::string& run) {
    return run + " privacy { secure_sum {} }";
  }
  void ExpectSameAsPlain(const std::string& run) {
    const auto plain = Survey(Load(run));
    const auto secure = Survey(Load(Secure(run)));
    ASSERT_OK(plain);
    ASSERT_OK(secure);
    EXPECT_EQ(secure->data().SerializeAsString(),
              plain->data().SerializeAsString());
    EXPECT_EQ(secure->model().DebugString(), plain->model().DebugString());
  }
  std::string ErrorOf(const std::string& run) {
    return std::string(Survey(Load(Secure(run))).status().message());
  }
};

constexpr char kAutoRun[] =
    "model { logistic {} } data { prepare { auto {} } }";

TEST_F(SecureSurveyTest, FitsTheSameBitsAsAPlainSurvey) {
  Rng rng(1, "sites");
  for (const int rows : {150, 7, 90}) {  // One site has fewer than min_rows.
    std::string csv = "big,dose,ward,stage,y\n";
    for (int i = 0; i < rows; ++i) {
      const char* const wards[] = {"Süd", "a rather long name for a ward", "?"};
      absl::StrAppend(
          &csv, rng.Below(1000), "e", static_cast<int>(rng.Below(60)) - 30, ",",
          i % 5 == 0 ? "" : absl::StrCat(rng.Below(999), ".1"), ",",
          i % 20 == 0 ? absl::StrCat("rare", i) : wards[rng.Below(3)], ",",
          rows == 90 && i % 3 == 0 ? "3a" : absl::StrCat(rng.Below(3)), ",",
          i % 2 == 0 ? "fine" : absl::StrCat("ill", rows), "\n");
    }
    AddSite(csv);
  }
  ExpectSameAsPlain("model { softmax {} } data { prepare { auto {} } }");
  ASSERT_EQ(questions_.size(), 2);
  EXPECT_THAT(questions_[1].columns(), ElementsAre("stage", "ward"));
  ExpectSameAsPlain(R"(model { softmax {} } data { held_out: 0.3 prepare {
      min_rows: 2
      column { name: "dose" number { log: true indicator: true clip: 2 } }
      column { name: "ward" text { most: 1 } }
      column { name: "stage" text { categories: "3a" } } } })");
}

TEST_F(SecureSurveyTest, AsksOnlyForWhatIsNotDeclared) {
  for (const char* label : {"3", "5", "9"}) {
    AddSite(absl::StrCat("x,y\n1,", label, "\n2,3\n"));
  }
  ExpectSameAsPlain("model { softmax {} }");
  EXPECT_EQ(questions_.size(), 2);
  const std::string model =
      "model { softmax {} class_names: ['9', '5', '3'] } ";
  ExpectSameAsPlain(model + "data { prepare { auto {} min_rows: 1 } }");
  EXPECT_EQ(questions_.size(), 1);
  ExpectSameAsPlain(
      model +
      "data { prepare { column { name: 'x' number { low: 0 high: 4 } } } }");
  ASSERT_EQ(questions_.size(), 1);  // It asks only for the flow of rows.
  EXPECT_EQ(questions_[0].columns_size(), 0);
}

TEST_F(SecureSurveyTest, ErrorsNameTheColumnButNoSite) {
  for (int site = 0; site < 3; ++site) {
    std::string csv = "marker,y\n";
    for (int i = 0; i < 40; ++i) absl::StrAppend(&csv, i, ".5,", i % 2, "\n");
    AddSite(site == 1 ? csv + "<0.4,1\n" : csv);
  }
  EXPECT_THAT(ErrorOf(kAutoRun),
              AllOf(HasSubstr("marker has 120 numbers and 1 non-numeric"),
                    Not(HasSubstr("site"))));
}

TEST_F(SecureSurveyTest, RefusesTooManyValuesBeforeAskingForThem) {
  std::string csv = "note,y\n";
  for (int i = 0; i < 400; ++i) {
    absl::StrAppend(&csv, std::string(1000, 'x'), i, ",1\n");
  }
  for (int site = 0; site < 3; ++site) AddSite(csv);
  EXPECT_THAT(
      ErrorOf("model { logistic {} } data { prepare { auto {} min_rows: 1 } }"),
      HasSubstr("too many different"));
  EXPECT_EQ(questions_.size(), 1);
}

TEST_F(SecureSurveyTest, ClientRefusesInvalidQuestions) {
  const auto summary = SummarizeOwn(AddSite("x,y\n1,0\n"), Load(kAutoRun));
  ASSERT_OK(summary);
  v1::SurveyQuestion question;
  EXPECT_FALSE(TallySummary(question, *summary).ok());
  question.add_columns("x");
  question.mutable_values()->set_chunks(kMaxSketchChunks + 1);
  EXPECT_FALSE(TallySummary(question, *summary).ok());
  question.mutable_totals();
  EXPECT_OK(TallySummary(question, *summary));
  question.add_columns("x");
  EXPECT_FALSE(TallySummary(question, *summary).ok());
}

class DeclaredColumnTest : public SurveyedSites {
 protected:
  static std::string RunWith(const std::string& way) {
    return absl::StrCat(
        "model { logistic {} } data { prepare { column { name: 'x' ", way,
        " } } }");
  }
  // Returns the features of the fields, one after the other.
  std::vector<double> Features(const std::string& way,
                               const std::vector<std::string>& fields) {
    const Preparer preparer(
        Survey(Load(RunWith(way)))->data().prepare().prepared());
    std::vector<double> features(fields.size() * preparer.features());
    for (size_t i = 0; i < fields.size(); ++i) {
      EXPECT_EQ(preparer.Make(0, TableCell::Read(fields[i]),
                              &features[i * preparer.features()]),
                nullptr);
    }
    return features;
  }
  const std::string site_ = AddSite("x,y\n1,0\n2,1\n");
};

TEST_F(DeclaredColumnTest, RangeTakesThePlaceOfStatistics) {
  const std::vector<std::string> fields = {"-5", "20", "?", "99"};
  const auto scaled = [&](const std::string& more) {
    return Features("number { low: 10 high: 50 " + more + "}", fields);
  };
  EXPECT_THAT(scaled(""), ElementsAre(-1, -0.5, 0, 1));
  EXPECT_THAT(scaled("scale: ROBUST missing: MEDIAN clip: 0.75"),
              ElementsAre(-0.75, -0.5, 0, 0.75));
  EXPECT_THAT(scaled("scale: MIN_MAX"), ElementsAre(0, 0.25, 0.5, 1));
  EXPECT_THAT(scaled("scale: NONE missing: CONSTANT constant: 12"),
              ElementsAre(10, 20, 12, 50));
  EXPECT_THAT(Features("number { low: 0 high: 99 log: true }", {"9", "999"}),
              ElementsAre(testing::DoubleNear(0, 1e-15), 1));
}

TEST_F(DeclaredColumnTest, CategoriesAreReadLikeFields) {
  EXPECT_THAT(
      Features("text { categories: ['b', '2.0'] }", {"2", "b", "c", ""}),
      ElementsAre(1, 0, 0, 0, 1, 0, 0, 0, 1, 0, 0, 0));
}

TEST_F(DeclaredColumnTest, SiteReportsOnlyTheName) {
  for (const char* way :
       {"number { low: 0 high: 1 }", "text { categories: 'a' }"}) {
    EXPECT_EQ(OneLineText(SummarizeOwn(site_, Load(RunWith(way)))->column(0)),
              "name: \"x\"");
  }
}

TEST_F(DeclaredColumnTest, InvalidDeclarationsNameTheirField) {
  const std::pair<const char*, const char*> kCases[] = {
      {"number { low: 1 }", "number.high"},
      {"number { high: 1 }", "number.low"},
      {"number { low: 1 high: 1 }", "number.high"},
      {"number { low: -1e308 high: 1e308 scale: MIN_MAX }", "number.high"},
      {"number { low: -1 high: 1 log: true }", "number.low"},
      {"number { low: 1 high: 2 missing: CONSTANT }", "number.constant"},
      {"text { categories: ['1', '1.0'] }", "categories[1]"},
      {"text { categories: 'NA' }", "categories[0]"},
      {"text { categories: 'a' most: 3 }", "text.most"}};
  for (const auto& [way, field] : kCases) {
    EXPECT_THAT(TryLoad(RunWith(way)).status().message(), HasSubstr(field));
  }
}

}  // namespace
}  // namespace parley

#include "modules/tables/prepare/declared_order.h"

#include "modules/statistics/data/describe_data.h"
#include "modules/statistics/description/site_description.h"
#include "modules/tables/tests/surveyed_sites.h"

namespace parley::declared_order_test {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::Not;
using ::testing::Pair;

class DeclaredOrderTest : public SurveyedSites {
 protected:
  DeclaredOrderTest() {
    std::string csv =
        "#parley-column,x,category,,low,secret rare,high,secret unused,secret "
        "hidden\n"
        "#parley-column,y,category,,well,secret unused,ill\n"
        "x,y\nsecret rare,ill\n";
    for (int i = 0; i < 20; ++i) csv += "low,well\nhigh,ill\n";
    for (int i = 0; i < 9; ++i) csv += "secret hidden,well\n";
    AddSite(csv);
  }
  static v1::RunConfig Formula(const std::string& terms,
                               const std::string& rest = "") {
    return Load(absl::StrCat("model { logistic {} } data { formula: \"y ~ ",
                             terms, "\" } ", rest));
  }
};

TEST_F(DeclaredOrderTest, SurveyPlacesOnlyReportedLevels) {
  const auto summary = SummarizeOwn(sites_[0], Formula("x"));
  ASSERT_OK(summary);
  EXPECT_THAT(summary->column(0).levels(), ElementsAre("0002high", "0000low"));
  EXPECT_THAT(summary->label_levels(), ElementsAre("0002ill", "0000well"));
  EXPECT_THAT(summary->DebugString(), Not(HasSubstr("secret")));
  EXPECT_THAT(WithoutStatistics(*summary).DebugString(),
              Not(HasSubstr("levels")));
}

TEST_F(DeclaredOrderTest, DescriptionPlacesOnlyReportedLevels) {
  const auto table = ReadOwnTable(sites_[0], Formula("x"));
  ASSERT_OK(table);
  v1::DescribeQuestion question;
  question.add_columns("x");
  question.mutable_categorical()->Resize(2, true);
  for (const bool secure : {false, true}) {
    question.set_step(secure ? v1::DescribeQuestion::LEVELS
                             : v1::DescribeQuestion::TABLE);
    const auto counts =
        DescribeSite({.min_rows = 10, .secure = secure}, question, *table);
    ASSERT_OK(counts);
    EXPECT_THAT(counts->Texts(Counted::kPlaced),
                ElementsAre(Pair("0000low", 1), Pair("0002high", 1)));
  }
}

TEST_F(DeclaredOrderTest, RelevelDoesNotProbeTheDictionary) {
  for (const char* terms :
       {"relevel(x, 'secret rare')", "relevel(x, 'absent')"}) {
    const auto summary = SummarizeOwn(sites_[0], Formula(terms));
    ASSERT_OK(summary);
    EXPECT_THAT(summary->column(0).levels(),
                ElementsAre("0003high", "0001low"));
  }
}

TEST_F(DeclaredOrderTest, ReplacedLabelKeepsItsPosition) {
  const auto summary =
      SummarizeOwn(sites_[0] + ",replace=x:low=mild", Formula("x"));
  ASSERT_OK(summary);
  EXPECT_THAT(summary->column(0).levels(), ElementsAre("0002high", "0000mild"));
}

TEST_F(DeclaredOrderTest, WarnsIfOneSiteHasCodesForYesAndNo) {
  std::string labels =
      "#parley-column,x,category,,Yes,No\n#parley-column,y,number,\nx,y\n";
  std::string codes = "x,y\n";
  for (int i = 0; i < 20; ++i) {
    labels += "Yes,0\nNo,1\n";
    codes += "1,0\n2,1\n";
  }
  sites_.clear();
  AddSite(labels);
  AddSite(codes);
  ASSERT_OK(Survey(Formula("x")));
  EXPECT_THAT(notes_, ElementsAre(HasSubstr("labels")));
}

TEST(DeclaredOrder, UnplacedLevelTakesTheVacantPositionWithAWarning) {
  DeclaredOrder order;
  for (const char* placed : {"0001ill", "", "0000", "malformed"})
    order.Add(placed);
  std::vector<std::string> levels = {"Ill", "well"};
  EXPECT_THAT(order.Sort("the outcome", levels), HasSubstr("the outcome"));
  EXPECT_THAT(levels, ElementsAre("well", "Ill"));
}

}  // namespace
}  // namespace parley::declared_order_test

#include "modules/tables/prepare/site_checks.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cmath>
#include <functional>

#include "absl/strings/str_cat.h"
#include "common/data/spelling.h"
#include "modules/tables/prepare/column_summarizer.h"
#include "modules/tables/prepare/foreign_values.h"

namespace parley {
namespace {

using ::testing::AllOf;
using ::testing::Contains;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::Not;

using Cells = std::function<std::string(int row)>;
constexpr int kSiteRows = 300;

// Evenly spread over mean ± 1.73 deviations.
Cells Spread(double mean, double deviation) {
  return [=](int row) {
    const double u = std::fmod(row * 0.6180339887, 1) - 0.5;
    return absl::StrCat(mean + deviation * std::sqrt(12) * u);
  };
}
Cells InTurn(std::vector<std::string> values) {
  return [=](int row) { return values[row % values.size()]; };
}
Cells Every(int step, std::string value, Cells others) {
  return [=](int row) { return row % step == 0 ? value : others(row); };
}

// Checks column x at the sites a, b, ...
std::vector<std::string> Checked(const std::vector<Cells>& sites,
                                 v1::PrepareColumn way = {}) {
  way.set_name("x");
  std::vector<v1::ColumnSummary> summaries(sites.size());
  std::vector<ClientColumn> told;
  v1::PreparedColumn as;
  as.mutable_number()->set_log(way.number().log());
  for (size_t i = 0; i < sites.size(); ++i) {
    ColumnSummarizer summarizer(way, 10);
    for (int row = 0; row < kSiteRows; ++row)
      summarizer.Add(TableCell::Read(sites[i](row)));
    summaries[i] = std::move(summarizer).Finish().value();
    told.push_back({std::string(1, static_cast<char>('a' + i)), &summaries[i]});
    if (summaries[i].texts() > 0) as.mutable_text();
  }
  std::vector<std::string> texts;
  for (const Warning& found : CheckSites(as, told)) texts.push_back(found.text);
  return texts;
}

template <typename... Parts>
auto OneWith(Parts... parts) {
  return ElementsAre(AllOf(HasSubstr(parts)...));
}

TEST(SiteChecksTest, NamesTheSiteWithAnotherUnit) {
  const Cells kg = Spread(75, 15);
  EXPECT_THAT(Checked({Spread(165, 33), kg, kg}),
              OneWith("x at a", "scale=x:FACTOR", "about 0.45"));
  EXPECT_THAT(Checked({Spread(1, 0.5), Spread(10, 5)}),
              OneWith("x at b", "scale=x:"));
  v1::PrepareColumn log;
  log.mutable_number()->set_log(true);
  EXPECT_THAT(Checked({kg, Spread(75'000, 15'000)}, log), OneWith("scale=x:"));
  EXPECT_THAT(Checked({Spread(37, 0.6), Spread(310, 0.6)}), OneWith("scales"));
  EXPECT_THAT(Checked({Spread(20'000, 300), Spread(45'600, 300)}),
              OneWith("serial numbers"));
}

TEST(SiteChecksTest, AcceptsDifferentPopulations) {
  EXPECT_THAT(Checked({Spread(55, 15), Spread(75, 8), Spread(8, 4.5)}),
              IsEmpty());
  EXPECT_THAT(Checked({InTurn({"0", "1"}), InTurn({"0"})}), IsEmpty());
  EXPECT_THAT(Checked({InTurn({"-1", "0", "1"}), InTurn({"7", "8", "9"})}),
              IsEmpty());
  EXPECT_THAT(Checked({Every(3, "0", Spread(1.5, 0.8))}), IsEmpty());
  EXPECT_THAT(Checked({Every(20, "99", Spread(70, 17))}), IsEmpty());
  EXPECT_THAT(Checked({InTurn({"AA", "Aa", "aa"}), InTurn({"AA", "Aa", "aa"})}),
              IsEmpty());
  EXPECT_THAT(Checked({InTurn({"I", "II", "III"}), InTurn({"II", "III"})}),
              IsEmpty());
}

TEST(SiteChecksTest, FahrenheitNeedsMoreThanAFactor) {
  EXPECT_THAT(Checked({Spread(98.8, 1), Spread(37, 0.6), Spread(37.2, 0.5)}),
              OneWith("x at a", "(°F - 32) / 1.8", "confirm=x"));
  EXPECT_THAT(Checked({Spread(8, 4.5), Spread(46.4, 8.1)}),
              Not(Contains(HasSubstr("°F"))));
}

TEST(SiteChecksTest, AFewExtremeValuesAreNoOtherUnit) {
  const Cells marker = Spread(1.1, 0.3);
  EXPECT_THAT(Checked({marker, Every(100, "-777", marker)}),
              OneWith("x at b", "x:CODE=NA"));
}

TEST(SiteChecksTest, AcceptsOtherCategories) {
  const Cells towns = InTurn({"Bonn", "Essen", "Hamm"});
  EXPECT_THAT(Checked({towns, InTurn({"Kiel", "Ulm", "Mainz"}),
                       InTurn({"Jena", "Gera", "Suhl"})}),
              IsEmpty());
  const Cells usual = InTurn({"asthma", "copd", "flu"});
  EXPECT_THAT(Checked({usual, usual, InTurn({"asthma", "copd", "sepsis"})}),
              IsEmpty());
  // With two sites, these could also be the same categories in two languages.
  EXPECT_THAT(Checked({towns, InTurn({"Kiel", "Ulm", "Mainz"})}),
              ElementsAre(Not(HasSubstr("confirm="))));
}

TEST(SiteChecksTest, FindsConstantsInPlaceOfMeasurements) {
  const Cells cholesterol = Spread(240, 50);
  EXPECT_THAT(Checked({InTurn({"0"}), cholesterol}),
              OneWith("x at a", "every row", "x:0=NA"));
}

TEST(SiteChecksTest, FindsOtherSpellings) {
  const Cells sex = InTurn({"F", "M"});
  EXPECT_THAT(Checked({sex, InTurn({"f", "m"})}),
              OneWith("x at b", "replace=x:f=F,replace=x:m=M"));
  EXPECT_THAT(Checked({sex, InTurn({"Female", "Male"})}),
              OneWith("replace=x:Female=F,replace=x:Male=M"));
  EXPECT_THAT(Checked({sex, InTurn({"W", "M"})}), OneWith("replace=x:W=NEW"));
  EXPECT_THAT(Checked({InTurn({"1", "0"}), InTurn({"Y", "N"})}),
              OneWith("replace=x:N=0,replace=x:Y=1"));
  EXPECT_THAT(Checked({InTurn({"0", "1"}), InTurn({"1", "2"})}),
              OneWith("x at b has '2'", "a has '0'"));
}

TEST(SpellingKeyTest, IgnoresOnlyWhatCarriesNoMeaning) {
  for (const char* text :
       {"bad köln", "Bad\u00A0Ko\u0308ln", "BAD_KÖLN.", "Ｂａｄ-Köln"}) {
    EXPECT_EQ(SpellingKey(text), SpellingKey("Bad Köln")) << text;
  }
  EXPECT_NE(SpellingKey("A-"), SpellingKey("A"));
  EXPECT_NE(SpellingKey("1.5"), SpellingKey("15"));
}

// Returns the strong signs, or else the doubts.
std::vector<std::string> Foreign(v1::PreparedColumn as, const Cells& cells,
                                 int rows = kSiteRows) {
  as.set_name("x");
  v1::Data data;
  *data.mutable_prepare()->add_prepared() = as;
  ForeignValues foreign(data);
  for (int row = 0; row < rows; ++row)
    foreign.Add(0, TableCell::Read(cells(row)));
  std::vector<std::string> signs;
  for (const Warning& sign :
       foreign.Signs(ForeignValues::Table::kToPredict, {}))
    signs.push_back(sign.text);
  return signs.empty() ? foreign.Doubts() : signs;
}

v1::PreparedColumn Standardized(double mean, double deviation) {
  v1::PreparedColumn as;
  as.mutable_number()->set_fill(mean);
  as.mutable_number()->set_offset(mean);
  as.mutable_number()->set_scale(deviation);
  return as;
}

TEST(ForeignValuesTest, CountsNumbersFarFromTheTrainingData) {
  const v1::PreparedColumn as = Standardized(97, 29);
  EXPECT_THAT(Foreign(as, Every(9, "NA", Spread(120, 35))), IsEmpty());
  EXPECT_THAT(Foreign(as, Every(50, "5000", Spread(97, 29))),
              OneWith("6 of 300", "'5000'"));
  // The training data may have had such a value too.
  EXPECT_THAT(Foreign(as, Every(300, "900", Spread(97, 29))), IsEmpty());
  EXPECT_THAT(Foreign(as, InTurn({"-99"}), 1), OneWith("replace=x:-99=NA"));
  EXPECT_THAT(Foreign(as, InTurn({"9700"}), 1), OneWith("scale=x:"));
  EXPECT_THAT(Foreign(Standardized(20, 15), Spread(2, 1.5)),
              OneWith("mean 1.99", "scale=x:"));
  EXPECT_THAT(
      Foreign(Standardized(0.002, 0.04),
              InTurn({"0", "0", "0", "0", "0", "0", "0", "0", "0", "1"})),
      IsEmpty());
}

TEST(ForeignValuesTest, CountsTextInAColumnOfNumbers) {
  EXPECT_THAT(Foreign(Standardized(0.5, 0.5), InTurn({"no", "yes", "former"})),
              OneWith("100 of 300", "'former'"));
}

TEST(ForeignValuesTest, RecognizesSerialNumbersOfDates) {
  const v1::PreparedColumn births = Standardized(0, 5500);
  EXPECT_THAT(Foreign(births, InTurn({"1960-02-03", "1985-11-30"})), IsEmpty());
  EXPECT_THAT(Foreign(births, Spread(25'569, 5500)),
              OneWith("serial", "confirm=x"));
  const v1::PreparedColumn visits = Standardized(18'300, 10);
  EXPECT_THAT(Foreign(visits, InTurn({"2023-05-01", "2023-06-01"})),
              Not(Contains(HasSubstr("confirm="))));
  EXPECT_THAT(Foreign(visits, InTurn({"43870"}), 1), OneWith("serial"));
  EXPECT_THAT(Foreign(Standardized(18'300, 300), Spread(21'950, 300)),
              OneWith("serial"));
}

TEST(ForeignValuesTest, CountsUnseenCategories) {
  v1::PreparedColumn as;
  as.mutable_text()->add_text("F");
  as.mutable_text()->set_reference("M");
  const Cells known = InTurn({"F", "M", ""});
  EXPECT_THAT(Foreign(as, known), IsEmpty());
  EXPECT_THAT(Foreign(as, Every(150, "X", known)), OneWith("2 of 200", "'X'"));
  as.mutable_text()->set_others(true);
  EXPECT_THAT(Foreign(as, Every(150, "X", known)), IsEmpty());
  EXPECT_THAT(Foreign(as, Every(150, "m", known)), OneWith("replace=x:m=M"));
}

}  // namespace
}  // namespace parley

// Different codes stay different, and one value in two spellings is one.
#include "common/data/csv/codes.h"

#include "common/data/spelling.h"
#include "common/setup/own_data.h"
#include "modules/statistics/data/describe_data.h"
#include "modules/tables/prepare/preparer.h"
#include "modules/tables/survey/data_warnings.h"
#include "modules/tables/tests/surveyed_sites.h"

namespace parley {
namespace {

using ::testing::AllOf;
using ::testing::Contains;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using Strings = std::vector<std::string>;

constexpr char kComposed[] = "K\u00E4fer", kDecomposed[] = "Ka\u0308fer";
constexpr char kTextRun[] =
    "model { logistic {} } data { prepare { column { name: 'x' text {} } } }";
constexpr char kSecureSum[] = " privacy { secure_sum {} }";
// Each pair is one number.
const std::pair<std::string, std::string> kCodePairs[] = {
    {"0420", "420"},
    {"1.1", "1.10"},
    {"100000", "1E5"},
    {"+1", "1"},
    {"9007199254740992", "9007199254740993"}};

TEST(CodeTextTest, KeepsDigitsButNotAProgramsNotation) {
  for (const char* code : {"0420", "1.10", "1E5", "7.0", "9007199254740993"}) {
    EXPECT_EQ(CodeText(code), code);
  }
  EXPECT_EQ(CodeText("1.000,50", Decimal::kComma), "1000.50");
  EXPECT_EQ(CodeText("1e+05"), "100000");
  EXPECT_EQ(CodeText("2.500000000000000000e+00"), "2.5");
  EXPECT_EQ(CodeText("-.5"), "-0.5");
  EXPECT_EQ(CodeText("-0.0"), "0");
  EXPECT_EQ(CodeText(kDecomposed), kComposed);
  EXPECT_EQ(CodeText("\u1112\u1161\u11AB"), "\uD55C");
  EXPECT_FALSE(IsCode("7.00"));
  EXPECT_TRUE(IsCode("0.50"));
  EXPECT_FALSE(IsClearlyCode("0.50"));
  EXPECT_NE(SpellingKey("9007199254740992"), SpellingKey("9007199254740993"));
}

class CodesTest : public SurveyedSites {
 protected:
  // Replaces the sites. Each value is in ten rows of `column`, x or y.
  void SetSites(char column, const std::vector<Strings>& sites) {
    sites_.clear();
    for (const Strings& values : sites) {
      std::string csv = column == 'x' ? "x,y\n" : "y,x\n";
      for (int i = 0; i < 10; ++i) {
        for (const auto& value : values)
          absl::StrAppend(&csv, value, ",", i % 2, "\n");
      }
      AddSite(csv);
    }
  }
  v1::RunConfig Surveyed(const std::string& run) {
    const auto config = Survey(Load(run));
    EXPECT_OK(config);
    return config.value_or(v1::RunConfig());
  }
  static const v1::PreparedText& TextIn(const v1::RunConfig& config) {
    return config.data().prepare().prepared(0).text();
  }
  // Returns the feature that the field sets, or -1.
  static int FeatureOf(const v1::RunConfig& config, const std::string& field) {
    const Preparer preparer(config.data().prepare().prepared());
    std::vector<double> row(preparer.features());
    preparer.Make(0, TableCell::Read(field), row.data());
    const auto set = std::ranges::find(row, 1);
    return set == row.end() ? -1 : static_cast<int>(set - row.begin());
  }
  static double FirstTarget(const std::string& site,
                            const v1::RunConfig& config) {
    const auto rows = LoadOwn<double>(site, config);
    EXPECT_OK(rows);
    return rows.ok() ? rows->train.targets()[0] : NAN;
  }
};

TEST_F(CodesTest, CategoriesStayApart) {
  for (const auto& [a, b] : kCodePairs) {
    SetSites('x', {{a, b}, {a}, {b}});
    for (const char* privacy : {"", kSecureSum}) {
      const v1::RunConfig config = Surveyed(absl::StrCat(kTextRun, privacy));
      EXPECT_THAT(TextIn(config).text(), ElementsAre(a, b));
      EXPECT_EQ(FeatureOf(config, a), 0);
      EXPECT_EQ(FeatureOf(config, b), 1);
    }
  }
}

TEST_F(CodesTest, ARareCodeIsNotTakenForAFrequentOne) {
  AddSite("x,y\n420,0\n420,1\n0420,1\n");
  const v1::RunConfig config = Surveyed(
      "model { logistic {} } data { prepare { min_rows: 2 column { name: 'x' "
      "text {} } } }");
  EXPECT_THAT(TextIn(config).text(), ElementsAre("420"));
  EXPECT_EQ(FeatureOf(config, "0420"), 1);
}

TEST_F(CodesTest, AZeroFractionCountsOnlyIfOneFileHasBoth) {
  SetSites('x', {{"1", "2"}, {"1.0", "2.00"}});
  v1::RunConfig config = Surveyed(kTextRun);
  EXPECT_THAT(TextIn(config).text(), ElementsAre("1", "2"));
  EXPECT_FALSE(TextIn(config).as_written());  // Older clients can take part.
  EXPECT_THAT(notes_, IsEmpty());
  SetSites('x', {{"250.0", "250.00", "7.0"}});
  config = Surveyed(kTextRun);
  EXPECT_THAT(TextIn(config).text(), ElementsAre("250.0", "250.00", "7"));
  EXPECT_EQ(FeatureOf(config, "7.0"), 2);
  EXPECT_THAT(notes_, ElementsAre(HasSubstr("'250.0' and '250.00'")));
}

TEST_F(CodesTest, AModelWithoutCodesMatchesByValue) {
  SetSites('x', {{"420"}, {"420"}});
  ASSERT_OK_AND_ASSIGN(const v1::RunConfig config, Survey(Load(kTextRun)));
  SetSites('x', {{"0420"}});
  EXPECT_EQ(FeatureOf(config, "0420"), 0);
  v1::RunConfig continued = config;
  continued.mutable_start()->set_run("earlier");
  EXPECT_THAT(TextsOf(OwnDataWarnings(sites_[0], continued)),
              ElementsAre(HasSubstr("'0420'")));
}

TEST_F(CodesTest, DeclaredCategories) {
  const auto declaring = [this](const std::string& list) {
    return Surveyed(
        "model { logistic {} } data { prepare { column { name: 'x' text { "
        "categories: [" +
        list + "] } } } }");
  };
  SetSites('x', {{"0420", "420"}});
  EXPECT_EQ(FeatureOf(declaring("'0420', '420'"), "420"), 1);
  EXPECT_EQ(FeatureOf(declaring("'0420'"), "420"), 1);
  EXPECT_EQ(FeatureOf(declaring("'0.50'"), "0.5"), 0);
  EXPECT_EQ(
      FeatureOf(declaring(absl::StrCat("'", kDecomposed, "'")), kComposed), 0);
  EXPECT_THAT(TextsOf(OwnDataWarnings(sites_[0], declaring("'420'"))),
              ElementsAre(HasSubstr("'0420'")));
}

TEST_F(CodesTest, CodesInANumericColumnCauseAWarning) {
  SetSites('x', {{"04.2", "4.2", "7"}});
  Surveyed("model { logistic {} } data { prepare { auto {} } }");
  EXPECT_THAT(notes_, ElementsAre(HasSubstr("'04.2' and '4.2'")));
}

TEST_F(CodesTest, ClassesStayApart) {
  for (const auto& [a, b] : kCodePairs) {
    SetSites('y', {{a, b}, {a}, {b}});
    const v1::RunConfig config = Surveyed("model { softmax {} }");
    EXPECT_THAT(config.model().class_names(), ElementsAre(a, b));
    EXPECT_EQ(FirstTarget(sites_[1], config), 0);
    EXPECT_EQ(FirstTarget(sites_[2], config), 1);
  }
}

TEST_F(CodesTest, ClassesThatEachSiteSpellsInOneWayAreUnified) {
  SetSites('y', {{"0420", "0500"}, {"420", "500.0"}});
  const v1::RunConfig config = Surveyed("model { softmax {} }");
  EXPECT_THAT(config.model().class_names(), ElementsAre("0420", "0500"));
  EXPECT_THAT(notes_, ElementsAre(HasSubstr("'0500' and '500'")));
  EXPECT_EQ(FirstTarget(sites_[1], config), 0);
}

TEST_F(CodesTest, UnicodeFormsAreOneCategoryClassAndColumn) {
  for (const char* privacy : {"", kSecureSum}) {
    SetSites('x', {{kComposed, "b"}, {kDecomposed}, {kDecomposed, kComposed}});
    v1::RunConfig config = Surveyed(absl::StrCat(kTextRun, privacy));
    EXPECT_THAT(TextIn(config).text(), ElementsAre(kComposed, "b"));
    EXPECT_EQ(FeatureOf(config, kDecomposed), 0);

    SetSites('y', {{kDecomposed, "b"}, {kComposed}, {kDecomposed, kComposed}});
    config = Surveyed(absl::StrCat("model { logistic {} }", privacy));
    EXPECT_THAT(config.model().class_names(), ElementsAre(kComposed, "b"));
    EXPECT_EQ(FirstTarget(sites_[0], config), -1);
    EXPECT_THAT(notes_, IsEmpty());

    sites_.clear();
    for (const char* name : {kDecomposed, kComposed, kDecomposed}) {
      AddSite(absl::StrCat(name, ",y\n1,0\n2,1\n"));
    }
    config = Surveyed(absl::StrCat(
        "model { logistic {} } data { prepare { min_rows: 1 auto {} } }",
        privacy));
    EXPECT_THAT(config.data().columns(), ElementsAre(kComposed));
    EXPECT_EQ(FirstTarget(sites_[0], config), -1);
  }
}

TEST_F(CodesTest, IdentifiersAreUnifiedOrCauseAWarning) {
  const auto read = [this](const std::string& a, const std::string& b,
                           bool unit) {
    CsvOptions csv = {
        .path = files_.Write(
            "ids.csv", absl::StrCat("id,x,y\n", a, ",1,0\n", b, ",2,1\n")),
        .target = "y"};
    (unit ? csv.unit : csv.group) = "id";
    const auto [rows, targets] = LoadCsvWhole<float>(csv).value();
    return std::pair(unit ? rows.unit[0] == rows.unit[1]
                          : targets.groups[0] == targets.groups[1],
                     targets.doubts.size());
  };
  for (const bool unit : {false, true}) {
    EXPECT_EQ(read(kDecomposed, kComposed, unit), std::pair(true, size_t{0}));
    EXPECT_EQ(read("9007199254740992", "9007199254740993", unit),
              std::pair(false, size_t{0}));
    for (const auto& [a, b] : {std::pair("007", "7"),
                               {"7", "7.0"},
                               {"p1", "P1"},
                               {"\"P1 \"", "P1"}}) {
      EXPECT_EQ(read(a, b, unit), std::pair(false, size_t{1})) << a;
    }
  }
}

TEST_F(CodesTest, ReplaceMatchesACodeAsWritten) {
  CsvOptions csv = {.path = files_.Write("r.csv", "x,y\n0420,0\n420,1\n"),
                    .target = "y",
                    .replaced = {{"x", "0420", "1"}}};
  EXPECT_THAT(LoadCsv<double>(csv)->dense, ElementsAre(1, 420));
  csv.replaced[0].from = "420";
  EXPECT_THAT(LoadCsvTargets(csv)->doubts,
              Contains(AllOf(HasSubstr("'0420'"), HasSubstr("'420'"))));
}

TEST_F(CodesTest, DescriptionsListCodesAsWritten) {
  SetSites('x',
           {{"0420", "420", "1.10", "1.1", "7.0", kComposed, kDecomposed}});
  ASSERT_OK_AND_ASSIGN(const SiteTable table,
                       ReadOwnTable(sites_[0], Load(kTextRun)));
  EXPECT_THAT(table.columns.at("x").ToLevels().names,
              ElementsAre("0420", "1.1", "1.10", "420", "7", kComposed));
}

}  // namespace
}  // namespace parley

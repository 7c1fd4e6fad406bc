// Row filters, derived columns and outcomes. The arithmetic is compared with R
// in modules/tables/tests/expressions_test.py.
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "common/base/status_macros.h"
#include "common/data/csv/syntax.h"
#include "modules/tables/csv/csv.h"
#include "modules/tables/csv/csv_evaluator.h"
#include "modules/tables/csv/csv_rows.h"
#include "modules/tables/expressions/expression.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/data/temp_files.h"

namespace parley::csv_question_test {
namespace {

using ::testing::AllOf;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::Not;
using Cases = std::vector<std::pair<std::string, std::string>>;

std::string Repeated(absl::string_view text, int times) {
  return absl::StrJoin(std::vector(times, text), "");
}

// Returns the error in a filter, or "".
std::string MistakeIn(const std::string& text) {
  const auto check = [&]() -> absl::Status {
    PARLEY_ASSIGN_OR_RETURN(const Syntax syntax, ParseSyntax(text));
    PARLEY_ASSIGN_OR_RETURN(const Expression x, CheckCondition(syntax));
    return CheckCsvTexts(x);
  };
  return std::string(check().message());
}

TEST(SyntaxTest, DeparsesAsR) {
  for (const auto& [text, printed] : Cases{
           {"I( age ** 2 )", "I(age^2)"},
           {"a/b*c%%2-.50", "a/b * c%%2 - 0.5"},
           {"y~-a^-b:c", "y ~ -a^-b:c"},
           {"100000+1e4+1e-4+3L", "1e+05 + 10000 + 1e-04 + 3"},
           {"not a and b or True", "!a & b | TRUE"},
           {"a+1 not in [1,'x\"']", R"(!(a + 1) %in% c(1, "x\""))"},
           {"cut(`a b`,right=F)+`NA`+`x`", "cut(`a b`, right = F) + `NA` + x"},
           {"notes<-1&&index", "notes < -1 & index"}}) {
    ASSERT_OK_AND_ASSIGN(const Syntax syntax, ParseSyntax(text));
    EXPECT_EQ(Deparse(syntax), printed);
  }
  EXPECT_THAT(ColumnsOf(*ParseSyntax("log(b) + a > b | NA")),
              ElementsAre("b", "a"));
}

TEST(SyntaxTest, ExplainsMistakes) {
  for (const auto& [text, part] :
       Cases{{"größe = 1", "at character 7"},
             {"sex = 'M'", "write =="},
             {"18 <= age < 65", "chained"},
             {"age > 18 and", "found the end"},
             {"(age > 18", "\")\""},
             {"sex == 'M", "not closed"},
             {"sex == “M”", "plain quotes"},
             {"zip == 0420", "in quotes"},
             {"day > 2020-01-05", "in quotes"},
             {"age % 2 == 1", "%%"},
             {"df$age > 1", "name by itself"},
             {"~(age > 1)", "write !"},
             {"age.isna()", "no function age.isna"},
             {"lg(age) > 1", "did you mean log"},
             {"ifelse(sex = 'M', 1, 0)", "write =="},
             {"stage == 1 | 2", "%in%"},
             {"stage == c(1, 2)", "%in%"},
             {"age + 1", "expected a condition"},
             {"age > '18'", "without quotes"},
             {"day > '2020-02-30'", "2020-12-31"},
             {"age + 1 == 'a'", "cannot mix"},
             {"log(age) > '2020-01-01'", "cannot mix"},
             {"age == NA", "is.na"},
             {"drug == 'None'", "counts as a missing value"},
             {"sex %in% c(M, F)", "in quotes"},
             {"factor(stage) > 1", "category"},
             {"cut(age, 3) == 'a'", "breaks"},
             {"cut(age, c(0, 9)) == '0-9'", "(0,9]"},
             {"is.na(cut(age, 1:3, labels = 'a'))", "2 labels"},
             {"is.na(factor(a, labels = 'x'))", "need levels"},
             {"is.na(relevel(factor(a, 1:2), '3'))", "no level 3"}}) {
    EXPECT_THAT(MistakeIn(text), HasSubstr(part)) << text;
  }
}

TEST(SyntaxTest, HasLimits) {
  for (const auto& [text, part] :
       Cases{{Repeated(" ", 10001), "10000"},
             {Repeated("(", 60), "50 levels"},
             {Repeated("!", 60), "50 levels"},
             {Repeated("a^", 60), "50 levels"},
             {Repeated("a|", 1001) + "a", "1000"},
             {Repeated("a|", 101) + "a", "100 operations"},
             {"a %in% 1:1e300", "2000"}}) {
    EXPECT_THAT(MistakeIn(text), HasSubstr(part)) << text;
  }
  EXPECT_EQ(MistakeIn(Repeated("a|", 100) + "a"), "");
}

TEST(SyntaxTest, KnowsLevels) {
  const auto levels = [](const char* text) {
    return LevelsOf(*CheckExpression(*ParseSyntax(text)));
  };
  EXPECT_THAT(levels("cut(a, c(100, 9, 20))"),
              ElementsAre("(9,20]", "(20,100]"));
  EXPECT_THAT(levels("relevel(factor(a, 1:3, c('z', 'y', 'z')), 'y')"),
              ElementsAre("y", "z"));
  EXPECT_THAT(levels("I(a > 1)"), ElementsAre("FALSE", "TRUE"));
  EXPECT_THAT(levels("factor(a)"), IsEmpty());
}

class CsvQuestionTest : public testing::Test {
 protected:
  CsvOptions File(const std::string& text, const Cases& derived = {}) {
    CsvOptions csv = {.path = files_.Write("a.csv", text), .target = "y"};
    for (const auto& [name, expression] : derived) {
      csv.derived.emplace_back(name, *ParseSyntax(expression));
    }
    return csv;
  }

  // Returns the targets of the rows that remain, or the error.
  static std::string Targets(const CsvOptions& csv) {
    absl::StatusOr<CsvRows> rows = CsvRows::Open(csv);
    if (!rows.ok()) return std::string(rows.status().message());
    std::vector<std::string> targets;
    while (true) {
      const absl::StatusOr<bool> more = rows->Next();
      if (!more.ok()) return std::string(more.status().message());
      if (!*more) return absl::StrJoin(targets, " ");
      targets.emplace_back(rows->row().field(*rows->layout().target));
    }
  }

  // Filters a file whose column x has these values, and whose y counts from 1.
  std::string Kept(const std::vector<std::string>& values,
                   const std::string& where, bool lenient = false) {
    std::string text = "x;y\n";
    for (size_t i = 0; i < values.size(); ++i) {
      absl::StrAppend(&text, values[i], ";", i + 1, "\n");
    }
    CsvOptions csv = File(text);
    csv.where = *ParseSyntax(where);
    if (lenient) csv.lenient.emplace();
    return Targets(csv);
  }

  TempFiles files_;
};

TEST_F(CsvQuestionTest, ReadsAFieldAsTheComparisonRequires) {
  EXPECT_EQ(Kept({"0420", "420", "420.0"}, "x == '0420'"), "1");
  EXPECT_EQ(Kept({"0420", "420", "420.0"}, "x == '420'"), "2 3");
  EXPECT_EQ(Kept({"0420", "420", "420.0"}, "x == 420"), "1 2 3");
  EXPECT_EQ(Kept({"0,5", "1.234,5", "NA"}, "x > 1"), "2");
  EXPECT_EQ(Kept({"0,5", "1,5"}, "x %in% c('0.5', '1,5')"), "1 2");
  EXPECT_EQ(Kept({"yes", "No", "TRUE", "0", ""}, "!x"), "2 4");
  EXPECT_EQ(Kept({"yes", "no"}, "x == 1"), "1");
  EXPECT_EQ(Kept({"no", "no"}, "ifelse(y == 1, TRUE, x)"), "1");
  EXPECT_EQ(Kept({"Be\u0301", "Bé", "C"}, "x == 'Bé'"), "1 2");
  EXPECT_EQ(Kept({"A-", "B+"}, "x != 'A+'"), "1 2");
  EXPECT_EQ(Kept({"2020-01-31 14:05", "2020/02/01"}, "x <= '2020-01-31'"), "1");
  EXPECT_EQ(Kept({"2020-03-01", ""}, "x - as.Date('2020-02-01') == 29"), "1");
  EXPECT_EQ(Kept({"1", "", "2"}, "x != 1"), "3");
  EXPECT_EQ(Kept({"1", "", "2"}, "x not in [1]"), "2 3");
}

TEST_F(CsvQuestionTest, RefusesValuesThatWouldChangeTheSelection) {
  EXPECT_THAT(
      Kept({"1", "n.d."}, "x > 0"),
      HasSubstr("a.csv:3: data.where: column x: 'n.d.' is not a number"));
  EXPECT_THAT(Kept({"M"}, "x %in% 1:2"), HasSubstr("'M' is not a number"));
  EXPECT_THAT(Kept({"1", "2"}, "x"), HasSubstr("'2' is not 0, 1"));
  EXPECT_THAT(Kept({"2020-01-01"}, "x > 2019"), HasSubstr("is a date"));
  EXPECT_THAT(Kept({"43831"}, "x > '2019-01-01'"), HasSubstr("not a date"));
  EXPECT_THAT(Kept({"9 Mar"}, "x > '2019-01-01'"), HasSubstr("not a date"));
  EXPECT_THAT(Kept({"01.02.2020"}, "x > '2019-01-01'"), HasSubstr("day_first"));
  EXPECT_THAT(Kept({"M", "F"}, "x == 'm'"), HasSubstr("the value 'M'"));
  EXPECT_THAT(Kept({"1", "0"}, "x == 'yes'"), HasSubstr("the value '1'"));
  EXPECT_THAT(Kept({"1"}, "z > 0"), HasSubstr("no column z"));

  EXPECT_EQ(Kept({"M", "F"}, "x == 'm' | x == 'M'"), "1");
  EXPECT_EQ(Kept({"1", "n.d."}, "x > 0 & x != 'n.d.'"), "1");
  EXPECT_EQ(Kept({"1", "n.d."}, "is.na(as.numeric(x))"), "2");
  EXPECT_EQ(Kept({"1", "n.d."}, "is.na(x + 1)", /*lenient=*/true), "2");
  EXPECT_EQ(Kept({"M"}, "x == 'm'", /*lenient=*/true), "");
}

TEST_F(CsvQuestionTest, ReadsTheDatesOfStatisticsPrograms) {
  for (const char* day :
       {"20MAY2017", "20may2017", "20-MAY-2017", "20 May 2017", "May 20, 2017",
        "Saturday, May 20, 2017", "2017/05/20"}) {
    EXPECT_EQ(Kept({day}, "as.numeric(x) == 17306"), "1") << day;
  }
  for (const char* time :
       {"20MAY2017:14:05:00", "20may2017 14:05:00.000", "20-May-2017 2:05 PM",
        "2017-05-20T14:05", "2017-05-20 14:05:00 UTC", "2017-05-20 16:05+02",
        "2017-05-20T09:35:00-04:30", "2017-05-21 00:05:00 +1000"}) {
    EXPECT_EQ(Kept({time}, "round(as.numeric(x) * 1440) == 17306 * 1440 + 845"),
              "1")
        << time;
  }
  for (const auto& [field, date] :
       Cases{{"20-May-17", "as.Date(x, '%d-%b-%y')"},
             {"20MAY17:14:05:00", "as.Date(x, '%d%b%y')"},
             {"5/20/17 14:05", "as.Date(x, format = '%m/%d/%y')"},
             {"20170520", "as.Date(x, '%Y%m%d')"},
             {"2017-05-20", "as.Date(x, '%d/%m/%Y')"},
             {"42875", "as.Date(x, origin = '1899-12-30')"},
             {"20959", "as.Date(x, origin = '1960-01-01')"},
             {"1810857600", "as.POSIXct(x, origin = '1960-01-01')"},
             {"5/19/17 11:00 PM",
              "as.POSIXct(x, format = '%m/%d/%y %I:%M %p') + 1 / 24"}}) {
    EXPECT_EQ(Kept({field}, "as.numeric(" + date + ") == 17306"), "1") << date;
  }
  EXPECT_THAT(Kept({"20-May-17"}, "x > '2017-01-01'"), HasSubstr("%d-%b-%y"));
  EXPECT_THAT(Kept({"31FEB2017"}, "x > '2017-01-01'"), HasSubstr("not a date"));
  EXPECT_THAT(Kept({"2017-05-20 14:05 CET"}, "x > '2017-01-01'"),
              HasSubstr("not a date"));
  EXPECT_THAT(Kept({"5/20/17"}, "is.na(as.Date(x, '%d/%m/%y'))"),
              HasSubstr("format"));
  EXPECT_THAT(MistakeIn("is.na(as.Date(x, '%m/%y'))"), HasSubstr("a day"));
  EXPECT_THAT(MistakeIn("is.na(as.POSIXct(x, 'CET'))"), HasSubstr("offsets"));
  EXPECT_THAT(MistakeIn("difftime(a, b) > 1"), HasSubstr("units"));
}

TEST_F(CsvQuestionTest, KeepsTheTimeOfDay) {
  const std::vector<std::string> times = {"2020-01-31 09:00",
                                          "2020-01-31 14:00", "2020-02-01"};
  EXPECT_EQ(Kept(times, "x > '2020-01-31 12:00'"), "2 3");
  EXPECT_EQ(Kept(times, "x - '2020-01-31 08:00' == 0.25"), "2");
  EXPECT_EQ(Kept(times, "difftime(x, '2020-01-31', units = 'hours') == 9"),
            "1");
  EXPECT_EQ(Kept(times, "pmin(x, '2020-01-31 10:00') == x"), "1");
  EXPECT_EQ(Kept(times, "as.Date(x) - '2020-01-30' == 1"), "1 2");
  EXPECT_EQ(Kept(times, "x == '2020-01-31'"), "1 2");
  EXPECT_EQ(Kept(times, "x > as.POSIXct('2020-01-31')"), "1 2 3");
}

TEST_F(CsvQuestionTest, ConvertsZonesOrRefusesThem) {
  const auto derived = [this](const char* row, const char* expression) {
    CsvOptions csv =
        File(absl::StrCat("a,b,y\n", row, ",0\n"), {{"d", expression}});
    csv.outcome_column = "d";
    csv.columns = {"y"};
    csv.target.clear();
    return Targets(csv);
  };
  constexpr char kHours[] = "difftime(b, a, units = 'hours')";
  // The clocks went forward in that night.
  constexpr char kNight[] = "2021-03-27 23:00+01:00,2021-03-28 08:00+02:00";
  EXPECT_EQ(derived(kNight, kHours), "8");
  EXPECT_EQ(derived(kNight, "pmax(a, b) + 1"), "2021-03-29 08:00:00+02:00");
  EXPECT_EQ(derived(kNight, "b > '2021-03-28 07:00'"), "1");
  EXPECT_EQ(derived(kNight, "b > '2021-03-28 07:00Z'"), "0");
  EXPECT_EQ(derived("2021-03-27,2021-03-28 00:30+02:00", "as.Date(b) - a"),
            "1");
  constexpr char kMixed[] = "2021-03-27 23:00,2021-03-28 08:00+02:00";
  for (const char* expression : {kHours, "a < b", "a == b", "pmin(a, b)"}) {
    EXPECT_THAT(derived(kMixed, expression), HasSubstr("has no time zone"));
  }
  EXPECT_EQ(derived(kMixed, "difftime(b, as.POSIXct(a, tz = 'UTC'), 'hours')"),
            "7");
}

TEST_F(CsvQuestionTest, WarnsIfATimeOfDayMayBeUnexpected) {
  const auto warnings = [this](const char* where) {
    CsvOptions csv = File("x,z,y\n2020-01-31 09:00,1,0\n");
    csv.columns = {"z"};
    csv.where = *ParseSyntax(where);
    return LoadCsvTargets(csv)->doubts;
  };
  EXPECT_THAT(warnings("x - '2020-01-01' > 0"),
              ElementsAre(HasSubstr("days with a fraction")));
  EXPECT_THAT(warnings("x <= '2020-01-31'"), ElementsAre(HasSubstr("ignored")));
  EXPECT_THAT(warnings("difftime(x, '2020-01-01', 'days') > 0"), IsEmpty());
  EXPECT_THAT(warnings("as.Date(x) <= '2020-01-31'"), IsEmpty());
}

TEST_F(CsvQuestionTest, WarnsIfACodeMatchesSeveralSpellings) {
  CsvOptions csv = File("x,z,y\n250,1,0\n250.0,1,0\n401,1,0\n");
  csv.columns = {"z"};
  csv.where = *ParseSyntax("x == '250'");
  EXPECT_THAT(LoadCsvTargets(csv)->doubts,
              ElementsAre(HasSubstr("several spellings")));
  csv.where = *ParseSyntax("x == '401'");
  EXPECT_THAT(LoadCsvTargets(csv)->doubts, IsEmpty());
}

TEST_F(CsvQuestionTest, QuotesABadValueAsPrintableText) {
  EXPECT_THAT(Kept({"\x1B[2J"}, "x > 0"),
              AllOf(HasSubstr("[2J' is not a number"), Not(HasSubstr("\x1B"))));
  EXPECT_THAT(Kept({"a" + Repeated("é", 30)}, "x > 0"), HasSubstr("é...'"));
}

TEST_F(CsvQuestionTest, StopsAtTheFirstOfManyUnknownColumns) {
  const std::string many = "pmax(" + Repeated("z,", 4000) + "z)";
  Cases derived;
  std::string header = "y";
  for (int i = 0; i < 20; ++i) derived.emplace_back(absl::StrCat("d", i), many);
  for (int i = 0; i < 5000; ++i) absl::StrAppend(&header, ",c", i);
  // A suggestion for each of them would take minutes.
  EXPECT_THAT(
      Targets(File(header + "\n" + Repeated("1,", 5000) + "1", derived)),
      HasSubstr("no column z"));
}

TEST_F(CsvQuestionTest, TheTargetCanBeRecodedIfOnlySomeColumnsAreUsed) {
  CsvOptions csv = File("a,b,y\n1,1,2\n2,2,1\n", {{"y", "y == 2"}});
  csv.use = {"a"};
  EXPECT_EQ(Targets(csv), "1 0");
}

TEST_F(CsvQuestionTest, FindsFieldsAtAnyPlaceInALongLine) {
  std::vector<std::string> values;
  for (int i = 0; i < 200; ++i) values.push_back(Repeated("1", i) + "2");
  EXPECT_EQ(Kept(values, "y %in% c(63, 64, 65, 128) & x > 0"), "63 64 65 128");
}

TEST_F(CsvQuestionTest, WarnsOfATextThatNoRowHas) {
  CsvOptions csv = File("x,z,y\nM,1,0\nF,2,1\n");
  csv.columns = {"z"};
  csv.where = *ParseSyntax("x != 'Male'");
  ASSERT_OK_AND_ASSIGN(const SourceTargets targets, LoadCsvTargets(csv));
  EXPECT_THAT(targets.doubts, ElementsAre(HasSubstr("\"Male\"")));
}

TEST_F(CsvQuestionTest, DerivesFromEditedRowsAndCountsThem) {
  CsvOptions csv =
      File("Alter;w;y;\n10;x;0\n-9;1;0\n30;1,5;1\n40;;1\n50;2;0\n",
           {{"age", "age / 8"}, {"d", "w * age"}, {"old", "age > 5"}});
  csv.renamed = {{"Alter", "age"}};
  csv.replaced = {{"age", "-9", "NA"}};
  csv.where = *ParseSyntax("age > 2");
  csv.skip_missing = true;
  csv.auxiliary = {"w"};
  ASSERT_OK_AND_ASSIGN(const auto read, LoadCsvWhole<double>(csv));
  EXPECT_THAT(read.second.columns, ElementsAre("age", "d", "old"));
  EXPECT_THAT(read.first.dense,
              ElementsAre(3.75, 5.625, 0, 1.5, 6.25, 12.5, 1, 2));
  EXPECT_EQ(read.second.counts.offered, 5);
  EXPECT_EQ(read.second.counts.filtered_out, 2);
  EXPECT_EQ(read.second.counts.incomplete, 1);
}

TEST_F(CsvQuestionTest, TheOutcomeAndItsSourcesAreNoImplicitFeatures) {
  CsvOptions csv =
      File("a,in,out,y\n1,2020-01-01,2020-01-09,0\n",
           {{"stay", "out - `in`"}, {"long", "stay > 7"}, {"b", "a"}});
  csv.outcome_column = "long";
  ASSERT_OK_AND_ASSIGN(SourceTargets targets, LoadCsvTargets(csv));
  EXPECT_THAT(targets.columns, ElementsAre("a", "b"));
  EXPECT_THAT(targets.values, ElementsAre(1));
  csv.columns = {"y", "stay"};
  ASSERT_OK_AND_ASSIGN(const Examples<double> rows, LoadCsv<double>(csv));
  EXPECT_THAT(rows.dense, ElementsAre(0, 8));

  // New rows need neither.
  csv.path = files_.Write("new.csv", "a\n3\n");
  csv.columns = {"b"};
  csv.without_target = true;
  EXPECT_OK(LoadCsv<double>(csv));
}

TEST_F(CsvQuestionTest, HiddenColumnsAreUnreachableAndUnlisted) {
  CsvOptions ignoring = File("a,secret,y\n1,2,0\n");
  ignoring.hides_ignored = true;
  CsvOptions using_some = ignoring;
  ignoring.ignore = {"secret"};
  using_some.use = {"a"};
  const std::vector<void (*)(CsvOptions&, const char*)> ways = {
      [](CsvOptions& csv, const char* name) { csv.where = *ParseSyntax(name); },
      [](CsvOptions& csv, const char* name) {
        csv.derived = {{"d", *ParseSyntax(name)}};
      },
      [](CsvOptions& csv, const char* name) { csv.outcome_column = name; },
      [](CsvOptions& csv, const char* name) { csv.required = {name}; },
      [](CsvOptions& csv, const char* name) { csv.auxiliary = {name}; },
      [](CsvOptions& csv, const char* name) { csv.columns = {name}; },
      [](CsvOptions& csv, const char* name) { csv.duration = name; }};
  for (const CsvOptions& site : {ignoring, using_some}) {
    EXPECT_THAT(LoadCsvTargets(site)->columns, ElementsAre("a"));
    for (const auto way : ways) {
      for (const char* name : {"secret", "SECRET", "secrit"}) {
        CsvOptions csv = site;
        csv.outcome_column = "y";
        way(csv, name);
        EXPECT_THAT(Targets(csv),
                    AllOf(HasSubstr(absl::StrCat("no column ", name)),
                          HasSubstr("has a, y"), Not(HasSubstr("mean"))));
      }
    }
  }
  using_some.group = "secret";
  EXPECT_THAT(Targets(using_some), HasSubstr("no column secret"));
  // Run files of Parley 0.3 can name an ignored column in these places.
  ignoring.group = ignoring.unit = ignoring.duration = "secret";
  EXPECT_EQ(Targets(ignoring), "0");
  ignoring.use = {"a", "secret"};  // It then only identifies persons.
  EXPECT_THAT(Targets(ignoring), HasSubstr("no column secret"));
}

TEST_F(CsvQuestionTest, ReplacesValuesWithColonsAndEqualsSigns) {
  CsvOptions csv = File("Lab: a,y\n-99,>= 65\n1,a=b\n2,12:30\n");
  // As the form of --data splits them.
  csv.replaced = {{"Lab", " a:-99", "NA"},
                  {"y", ">= 65=>", "65"},
                  {"y", "a=b", "c"},
                  {"y", "12:30", "noon"}};
  EXPECT_EQ(Targets(csv), ">=65 c noon");
  csv.skip_missing = true;
  EXPECT_EQ(Targets(csv), "c noon");
  EXPECT_THAT(LoadCsvTargets(csv)->doubts, IsEmpty());
}

}  // namespace
}  // namespace parley::csv_question_test

// Tables as people have them.
#include "modules/tables/csv/csv_layout.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdint>
#include <string>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "common/base/random.h"
#include "modules/tables/csv/csv.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/data/temp_files.h"

namespace parley::csv_layout_test {
namespace {

using ::testing::Contains;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

constexpr auto kInvalid = absl::StatusCode::kInvalidArgument;

class CsvLayoutTest : public testing::Test {
 protected:
  absl::StatusOr<Examples<double>> Load(const std::string& text,
                                        CsvOptions options = {}) {
    options.path = files_.Write("t.csv", text);
    if (options.target.empty()) options.target = "y";
    return LoadCsv<double>(options);
  }
  // What was recognised and what is doubtful.
  std::vector<std::string> Notes(const std::string& text,
                                 const std::string& target = "y") {
    const auto targets =
        LoadCsvTargets({.path = files_.Write("t.csv", text), .target = target});
    EXPECT_OK(targets);
    if (!targets.ok()) return {};
    std::vector<std::string> notes = targets->notes;
    notes.insert(notes.end(), targets->doubts.begin(), targets->doubts.end());
    return notes;
  }
  void ExpectSame(const std::string& text, const CsvOptions& options = {}) {
    const auto e = Load(text, options);
    EXPECT_OK(e);
    if (!e.ok()) return;
    EXPECT_THAT(e->dense, ElementsAre(0.5, -2, 1.25, 1200)) << text;
    EXPECT_THAT(e->target, ElementsAre(1, 0)) << text;
  }

  TempFiles files_;
};

TEST_F(CsvLayoutTest, ReadsWhatProgramsWrite) {
  for (const char* text : {
           "a,b,y\n0.5,-2,1\n1.25,1200,0\n",
           // Spreadsheets: in the country's own way, with titles, empty rows
           // and columns, and a line that tells the separator.
           "a;b;y\n0,5;-2;1\n1,25;1.200;0\n",
           "a;b;y\n0,5;-2;1\n1,25;1200,0;0\n",
           "a\tb\ty\n0.5\t-2\t1\n1.25\t1,200\t0\n",
           "\"a\"|\"b\"|\"y\"\n\"0.5\"|\"-2\"|\"1\"\n\"1.25\"|\"1200\"|\"0\"\n",
           "sep=;\na;b;y\n0.5;-2;1\n1.25;1200;0\n",
           "Patients 2024,,\n\nSaved by,me,\n\na,b,y\n0.5,-2,1\n1.25,1200,0\n",
           "a,b,y,,\n0.5,-2,1,,\n,,,,\n1.25,1200,0,,\n,,,,\n",
           "a,b,y\n0.5,-2,1,\n1.25,1200,0,\n",
           "a,b,y\n0.5,\u22122,1\n1.25,\"1,200\",0\n",
           "a;b;y\n0,5;-2;1\n1,25;1\u00A0200;0\n",
           "a;b;y\n0.5;-2;1\n1.25;1'200;0\n",
           // pandas with an index, R with row names.
           ",a,b,y\n0,0.5,-2,1\n1,1.25,1200,0\n",
           "\"a\",\"b\",\"y\"\n\"1\",0.5,-2,1\n\"2\",1.25,1200,0\n",
           // Names in other letters; old Macs.
           "A,B,Y\n0.5,-2,1\n1.25,1200,0\n",
           "a,b,y\r0.5,-2,1\r1.25,1200,0",
       }) {
    ExpectSame(text);
  }
  ExpectSame("0.5;-2;1\n1.25;1200;0\n", {.target = "3", .header = false});
  ExpectSame("a;b;y\n0,5;-2;1\n1,25;1.200;0\n",
             {.separator = ';', .decimal_comma = true});
}

TEST_F(CsvLayoutTest, QuotedTextMayGoOverLines) {
  CsvOptions options{.ignore = {"n"}};
  ExpectSame("n,a,b,y\n\"fine\r\nday, \"\"so\"\"\n\",0.5,-2,1\n,1.25,1200,0\n",
             options);
  EXPECT_THAT(
      Load("n,a,y\n\"fine\nday,1,1\nx,1,0\n", options),
      StatusIs(kInvalid, "t.csv:2: expected a closing quote in field 1"));
}

TEST_F(CsvLayoutTest, YesAndTrueAreNumbers) {
  ASSERT_OK_AND_ASSIGN(const auto e,
                       Load("a,b,y\nTrue,yes,TRUE\nFALSE,No,FALSE\n"));
  EXPECT_THAT(e.dense, ElementsAre(1, 1, 0, 0));
  EXPECT_THAT(e.target, ElementsAre(1, 0));
}

TEST_F(CsvLayoutTest, TextBecomesUtf8) {
  const auto load = [&](const std::string& text, const std::string& target) {
    return LoadCsvTargets({.path = files_.Write("t.csv", text),
                           .target = target,
                           .encoding = "windows-1252"});
  };
  // Latin-1 and the euro sign of Windows-1252.
  ASSERT_OK_AND_ASSIGN(const SourceTargets t, load("gr\xF6\xDF"
                                                   "e,\x80\n1,m\xFC"
                                                   "de\n2,wach\n",
                                                   "€"));
  EXPECT_THAT(t.columns, ElementsAre("größe"));
  EXPECT_THAT(t.labels, ElementsAre("müde", "wach"));
}

TEST_F(CsvLayoutTest, SaysWhatItRecognised) {
  EXPECT_THAT(Notes("a,b,y\n0.5,-2,1\n"), IsEmpty());
  EXPECT_THAT(Notes("t\n\na;b;y\n0,5;-2;1\n"),
              ElementsAre(HasSubstr("line 3 as the header"),
                          HasSubstr("decimal comma, as in 0,5"),
                          HasSubstr("semicolons")));
  EXPECT_THAT(Notes(",a,y\n0,0.5,1\n"),
              ElementsAre(HasSubstr("skipping column 1")));
  EXPECT_THAT(Notes("a,Y\n0.5,1\n"), ElementsAre(HasSubstr("column Y as y")));
  EXPECT_THAT(Notes("Unnamed: 0,a,y\n0,0.5,1\n"),
              ElementsAre(HasSubstr("pandas index")));
}

TEST_F(CsvLayoutTest, AFileWithoutAHeaderIsRefusedOrDoubted) {
  const std::string iris = "5.1,3.5,setosa\n7.0,3.2,versicolor\n";
  EXPECT_THAT(Load(iris, {.target = "setosa"}),
              StatusIs(kInvalid,
                       "t.csv:1: expected a header, got a line that looks like "
                       "data ('5.1, 3.5, setosa', ...); set header to false"));
  EXPECT_THAT(
      Load(iris, {.target = "class"}),
      StatusIs(kInvalid,
               "t.csv:1: cannot find column class: expected a header, got a "
               "line that looks like data ('5.1, 3.5, setosa', ...)"));
  ASSERT_OK_AND_ASSIGN(const auto e,
                       Load(iris, {.target = "3", .header = false}));
  EXPECT_EQ(e.rows, 2);
  EXPECT_THAT(Load(iris, {.target = "4", .header = false}),
              StatusIs(kInvalid, "has no column 4; it has 1, 2, 3"));
  // Somebody may call columns so; pixels are called so by everybody.
  EXPECT_THAT(Notes("39,50,ill\n41,52,well\n", "ill"),
              ElementsAre(HasSubstr("line 1 is used as the header")));
  EXPECT_THAT(Notes("0,1,2,y\n0.5,0,0,1\n"), IsEmpty());
  ASSERT_OK(Load("0.25,0.75,y\n1,2,1\n", {.header = true}));
}

TEST_F(CsvLayoutTest, ATargetAmongTheDataIsNoHeader) {
  EXPECT_THAT(
      Load("a,b\n1,x\n2,y\n3,x\n"),
      StatusIs(kInvalid, "t.csv:1: the header has no column y; it has"));
}

TEST_F(CsvLayoutTest, AsksWhereANumberMayBeTwo) {
  constexpr char kAsk[] =
      "is ambiguous (decimal or thousands separator); set decimal_comma";
  EXPECT_THAT(Load("a;y\n1.234;0\n2.500;1\n"),
              StatusIs(kInvalid, absl::StrCat("t.csv:2: '1.234' ", kAsk)));
  EXPECT_THAT(Load("a;y\n1,234;0\n"),
              StatusIs(kInvalid, absl::StrCat("t.csv:2: '1,234' ", kAsk)));
  EXPECT_THAT(
      Load("a;b;y\n1.5;2;0\n1;2,5;1\n"),
      StatusIs(
          kInvalid,
          "t.csv:3: expected one kind of decimal separator, got both '1.5' "
          "(line 2) and '2,5' (line 3); set decimal_comma"));
  // Behind the rows that are looked at first.
  std::string late = "a;y\n";
  for (int i = 0; i < 2000; ++i) late += "1;0\n";
  EXPECT_THAT(
      Load(late + "1.234;1\n"),
      StatusIs(kInvalid, absl::StrCat("t.csv:2002: column a: '1.234' ", kAsk)));
  for (const bool comma : {false, true}) {
    ASSERT_OK_AND_ASSIGN(const auto e,
                         Load("a;y\n1.234;0\n", {.decimal_comma = comma}));
    EXPECT_THAT(e.dense, ElementsAre(comma ? 1234 : 1.234));
  }
  // Where commas separate fields, points stand before decimals.
  ASSERT_OK_AND_ASSIGN(const auto e, Load("a,y\n1.234,0\n"));
  EXPECT_THAT(e.dense, ElementsAre(1.234));
}

TEST_F(CsvLayoutTest, ListsAllColumnsThatAreNoNumbers) {
  const std::string people =
      "age,work,edu,hours,pay\n39,State,BSc,40,low\n,Self,MSc,13,high\n"
      "38,State,BSc,x,low\n";
  EXPECT_THAT(
      Load(people, {.target = "pay"}),
      StatusIs(
          kInvalid,
          "t.csv:2: column work: 'State' is not a number. Other non-numeric "
          "columns: edu ('BSc'), hours ('x'). Other columns with missing "
          "values: age (line 3). List non-numeric columns in the ignore "
          "option, convert them to numbers, or one-hot encode them with data { "
          "prepare { auto "
          "{} } } in the run file. For missing values, list the column in the "
          "ignore option, drop the rows with skip_missing"));
}

TEST_F(CsvLayoutTest, PassesOverRowsThatLackAValueWhenAsked) {
  const std::string text = "a,b,y\n1,?,1\n2,3,0\nNA,1,1\n,,\n4,5,\n6,7,1\n";
  CsvOptions options{.target = "y", .skip_missing = true};
  ASSERT_OK_AND_ASSIGN(const auto e, Load(text, options));
  EXPECT_THAT(e.dense, ElementsAre(2, 3, 6, 7));
  EXPECT_THAT(e.target, ElementsAre(0, 1));
  options.path = files_.Path("t.csv");
  ASSERT_OK_AND_ASSIGN(const auto t, LoadCsvTargets(options));
  EXPECT_THAT(t.notes, ElementsAre(HasSubstr("skipped 3 rows")));
  const std::vector<int64_t> second = {1};
  ASSERT_OK_AND_ASSIGN(const auto part,
                       LoadCsv<double>(options, RowFilter(second)));
  EXPECT_THAT(part.dense, ElementsAre(6, 7));
  EXPECT_THAT(Load("a,y\n?,1\n", options),
              StatusIs(kInvalid, "no rows without a missing value"));
}

TEST_F(CsvLayoutTest, SortsFeaturesByNameWhenAsked) {
  ASSERT_OK_AND_ASSIGN(const auto e,
                       Load("c,a,y,b\n3,1,0,2\n", {.by_name = true}));
  EXPECT_THAT(e.dense, ElementsAre(1, 2, 3));
}

// However a table is written, it is the same table.
TEST_F(CsvLayoutTest, EveryWayToWriteATableReadsAlike) {
  for (int trial = 0; trial < 400; ++trial) {
    Rng rng(1, "", trial, "table");
    const auto coin = [&] { return rng.Below(2) == 0; };
    const std::string separator(1, ",;\t|"[rng.Below(4)]);
    const bool comma = coin(), quotes = coin(), index = coin(), tail = coin();
    const size_t columns = 2 + rng.Below(4);
    const std::string end = coin() ? "\r\n" : "\n";
    std::string text = coin() ? "\xEF\xBB\xBF" : "";
    if (coin()) absl::StrAppend(&text, "A title", end, end);
    std::vector<double> numbers;
    const auto write = [&](std::vector<std::string> fields,
                           const std::string& first) {
      if (index) fields.insert(fields.begin(), first);
      for (std::string& field : fields) {
        if (quotes || absl::StrContains(field, separator)) {
          field = absl::StrCat("\"", field, "\"");
        }
      }
      if (tail) fields.emplace_back();
      absl::StrAppend(&text, absl::StrJoin(fields, separator), end);
      if (rng.Below(4) == 0) absl::StrAppend(&text, end);
    };
    std::vector<std::string> fields;
    for (size_t i = 0; i < columns; ++i) {
      fields.push_back(absl::StrCat("x", i));
    }
    fields.push_back("y");
    write(fields, "");
    for (size_t row = 0; row < 1 + rng.Below(5); ++row) {
      for (size_t i = 0; i < columns; ++i) {
        // The first tells which mark stands before decimals.
        const double x =
            numbers.empty()
                ? 0.5
                : static_cast<double>(rng.Below(1 << 24)) / 64 - 1000;
        numbers.push_back(x);
        char number[64];
        snprintf(number, sizeof number, coin() ? "%.6f" : "%.17g", x);
        fields[i] = comma ? absl::StrReplaceAll(number, {{".", ","}}) : number;
      }
      fields[columns] = absl::StrCat(row);
      write(fields, absl::StrCat(row));
    }
    const auto e = Load(text);
    ASSERT_TRUE(e.ok()) << e.status().ToString() << "\n" << text;
    ASSERT_EQ(e->dense, numbers) << text;
  }
}

// A look through all names for each of them would take longer than a test may.
TEST_F(CsvLayoutTest, WideTablesAreArrangedInOneGo) {
  constexpr int kColumns = 700'000;
  CsvOptions options = {.target = "y"};
  for (int i = 0; i < kColumns; ++i) {
    options.columns.push_back(absl::StrCat("gene-", i));
  }
  options.path = files_.Write(
      "t.csv", absl::StrCat(absl::StrJoin(options.columns, ","), ",y\n"));
  const absl::StatusOr<CsvLayout> layout = FindCsvLayout(options);
  ASSERT_OK(layout);
  EXPECT_EQ(layout->features.size(), kColumns);
  EXPECT_EQ(layout->features.back(), kColumns - 1);
}

}  // namespace
}  // namespace parley::csv_layout_test

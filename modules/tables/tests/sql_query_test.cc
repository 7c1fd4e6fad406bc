#include "modules/tables/sources/sql_query.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <atomic>
#include <filesystem>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/string_view.h"
#include "common/base/text_mark.h"
#include "modules/tables/sources/sql_text.h"
#include "tests/unit/data/temp_files.h"

namespace parley {
namespace {

using testing::HasSubstr;

class SqlQueryTest : public testing::Test {
 protected:
  CsvOptions& Add(const std::string& name, const std::string& text) {
    tables_.push_back({name, {.path = files_.Write(name, text)}});
    return tables_.back().source;
  }

  // Returns the rows, with ^ for kTextMark, or else the error.
  std::string Rows(const std::string& sql, const SqlLimits& limits = {}) {
    out_.clear();
    const auto rows =
        RunSqlQuery(sql, tables_, limits, [this](absl::string_view bytes) {
          absl::StrAppend(&out_, bytes);
          return absl::OkStatus();
        });
    if (!rows.ok()) return rows.status().ToString();
    const size_t header = out_.find('\n', out_.rfind("#parley-column")) + 1;
    return absl::StrReplaceAll(out_.substr(out_.find('\n', header) + 1),
                               {{kTextMark, "^"}});
  }

  TempFiles files_;
  std::vector<SqlTable> tables_;
  std::string out_;
};

TEST_F(SqlQueryTest, JoinsByEveryKindOfCondition) {
  Add("p", "id,age\n1,9\n2,10\n3,NA\n");
  Add("d", "code,id\nI48.1,2\nE11,2\nI48,3\n");
  for (const char* from :
       {"p JOIN d USING (id) WHERE code LIKE 'I48%'",
        "p NATURAL JOIN d WHERE code > 'I'",
        "p WHERE EXISTS (SELECT 1 FROM d WHERE d.id = p.id)"})
    EXPECT_EQ(
        Rows(absl::StrCat("SELECT age FROM ", from, " ORDER BY 1; -- end")),
        "NA\n10\n");
  EXPECT_EQ(Rows("SELECT max(age), (SELECT count(*) FROM d) FROM p"), "10,3\n");
}

TEST_F(SqlQueryTest, KeepsCodesIdentifiersAndDates) {
  Add("t",
      "code;id;x;day;ok;word\n420;9007199254740993;1,5;23.12.2026;TRUE;"
      "None\n0420;2;3;1.2.2020 10:30;false;a,b\n")
      .dates = DateOrder::kDay;
  EXPECT_EQ(Rows("SELECT code, id, x / 2, day, ok, word FROM t"),
            "^420,9007199254740993,0.75,2026-12-23,1,^None\n^0420,2,1.5,2020-"
            "02-01 10:30:00,0,\"a,b\"\n");
  EXPECT_EQ(Rows("SELECT 'NA', NULL, 0.1 + 0.2"),
            "^NA,NA,0.30000000000000004\n");
}

TEST_F(SqlQueryTest, RefusesToCompareNumbersOrDatesAsText) {
  Add("t", "x,day,icd\n9,1/2/2020,250\n<5,3/4/2020,401\n100,5/6/2020,V45\n");
  EXPECT_THAT(Rows("SELECT max(x) FROM t"), HasSubstr("column x of t mixes"));
  EXPECT_THAT(Rows("SELECT min(day) FROM t"), HasSubstr("ambiguous dates"));
  EXPECT_EQ(Rows("SELECT icd FROM t WHERE CAST(t.x AS TEXT) LIKE '<%'"),
            "^401\n");
  tables_[0].source.replaced = {{"x", "<5", "2.5"}};
  EXPECT_EQ(Rows("SELECT max(x) FROM t"), "100\n");
}

TEST_F(SqlQueryTest, TheQueryDecidesAmbiguousTypes) {
  Add("t",
      "x,icd,flag,ok,lab,day\n007,250.10,t,TRUE,<5,2020-01-01\n30,250.1,f,"
      "FALSE,<5,2020-01-02\n120,401.9,f,TRUE,7,2020-01-03\n");
  for (const char* one : {"x > 100", "x = '007'", "icd LIKE '250.10%'", "flag",
                          "flag = true", "flag = 't'", "NOT ok"})
    EXPECT_EQ(Rows(absl::StrCat("SELECT count(*) FROM t WHERE ", one)), "1\n")
        << one;
  for (const char* wrong :
       {"lab > 100", "CAST(lab AS TEXT), lab > 10", "CAST(day AS date)",
        "date(day) + 30", "strftime('%Y', day) = 2020", "ok = 't'",
        "max(day) - min(day)"})
    EXPECT_THAT(Rows(absl::StrCat("SELECT ", wrong, " FROM t")),
                HasSubstr("INVALID_ARGUMENT"))
        << wrong;
  EXPECT_EQ(Rows("SELECT strftime('%H%M%f', 'now') + 0, date('now') > '2025'"),
            "0,1\n");
}

TEST_F(SqlQueryTest, ADateEqualsItsMidnight) {
  Add("t",
      "a,b\n2020-01-01,2020-01-01T00:00:00\n2020-01-01,2020-01-01 00:00Z\n");
  EXPECT_EQ(Rows("SELECT sum(a = b) FROM t"), "2\n");
}

TEST_F(SqlQueryTest, PassesOnLabelsAndLevels) {
  Add("t",
      "#parley-column,s,category,Smoking,never,daily\n#parley-column,x,number,"
      "\ns,x\ndaily,1\n");
  EXPECT_EQ(Rows("WITH r AS (SELECT *, row_number() OVER (ORDER BY x) n FROM "
                 "t) SELECT s AS k FROM r"),
            "daily\n");
  EXPECT_THAT(out_, HasSubstr("k,category,Smoking,never,daily\n"));
  for (const char* value :
       {"s = 2", "coalesce(s, 0) = 1", "CAST(s AS INTEGER)", "1 = s", "2 * s",
        "t.s NOT IN (1, 2)", "avg(s)", "CASE s WHEN 1 THEN 0 END"})
    EXPECT_THAT(Rows(absl::StrCat("SELECT ", value, " FROM t")),
                HasSubstr("has labels"))
        << value;
  EXPECT_EQ(Rows("SELECT sum(s = 'daily') FROM t"), "1\n");
}

TEST_F(SqlQueryTest, ReadsOnlyOfferedColumns) {
  Add("t", "name,x\nAda,1\n").use = {"x"};
  EXPECT_EQ(Rows("SELECT * FROM t"), "1\n");
  const std::string file = "'" + files_.Path("new") + "'";
  for (const std::string& sql : std::vector<std::string>{
           "SELECT name FROM t", "SELECT \"name\" FROM t",
           "DELETE FROM t RETURNING x", "SELECT 1; SELECT 2",
           "ATTACH " + file + " AS a", "VACUUM INTO " + file,
           "SELECT load_extension(" + file + ")",
           "SELECT readfile(" + file + ")", "PRAGMA table_list",
           "SELECT * FROM pragma_database_list", "SELECT * FROM sqlite_schema",
           "SELECT * FROM dbstat", "EXPLAIN SELECT 1", "SELECT RANDOM()",
           "SELECT ?", "SELECT x, x FROM t", "-- nothing",
           std::string("SELECT 1\0x", 10)})
    EXPECT_THAT(Rows(sql), HasSubstr("INVALID_ARGUMENT")) << sql;
  EXPECT_FALSE(std::filesystem::exists(files_.Path("new")));
}

TEST_F(SqlQueryTest, StopsAtEachLimit) {
  const std::string all =
      "WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT ";
  EXPECT_THAT(Rows(all + "i FROM n", {.rows = 5}),
              HasSubstr("more than 5 rows"));
  EXPECT_THAT(Rows(all + "i FROM n", {.megabytes = 1}),
              HasSubstr("result has more than 1 MB"));
  EXPECT_THAT(Rows(all + "i FROM n ORDER BY 1", {.megabytes = 2}),
              HasSubstr("2 MB of memory"));
  EXPECT_THAT(Rows(all + "max(i) FROM n", {.time = absl::Milliseconds(10)}),
              HasSubstr("max_query_minutes"));
  const std::atomic<bool> cancelled = true;
  EXPECT_THAT(Rows(all + "max(i) FROM n", {.cancelled = &cancelled}),
              HasSubstr("CANCELLED"));
  EXPECT_EQ(Rows(all + "i FROM n LIMIT 2", {.rows = 2}), "1\n2\n");
}

TEST_F(SqlQueryTest, ErrorsThatMayQuoteDataHaveTheirOwnCode) {
  Add("t", "name,x\nAda,1\n");
  EXPECT_THAT(Rows("SELECT json_extract('{}', name) FROM t"),
              HasSubstr("UNKNOWN"));
}

TEST(SqlTextTest, FindsTablesButNotColumnsOrComments) {
  const SqlText text(
      "SELECT x, no1, 'FROM no2' FROM (A, main.b) JOIN \"c-1\" USING (no3), -- "
      "FROM no4\n"
      "(SELECT x, no5 FROM [d]), e /* JOIN no6 */ WHERE x IN f ORDER BY x, "
      "no7");
  for (const char* table : {"a", "B", "c-1", "d", "e", "f"})
    EXPECT_TRUE(text.Reads(table)) << table;
  for (int i = 1; i <= 7; ++i)
    EXPECT_FALSE(text.Reads(absl::StrCat("no", i))) << i;
}

}  // namespace

}  // namespace parley

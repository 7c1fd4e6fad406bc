// Typed CSV and SQLite files. table_files_test.py has the other formats.
#include "modules/tables/sources/table_file.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sqlite3.h>

#include <filesystem>
#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "common/base/data_root.h"
#include "common/base/text_mark.h"
#include "modules/tables/csv/csv_rows.h"
#include "modules/tables/csv/table_snapshot.h"
#include "tests/support/status_matchers.h"
#include "tests/support/warning_texts.h"
#include "tests/unit/data/temp_files.h"

namespace parley::table_file_test {
namespace {

namespace fs = std::filesystem;
using ::testing::ElementsAre;
using ::testing::HasSubstr;

class TableFileTest : public testing::Test {
 protected:
  TableFileTest() { sqlite3_open(path_.c_str(), &db_); }
  ~TableFileTest() override { Close(); }
  void Close() { sqlite3_close(std::exchange(db_, nullptr)); }
  void Sql(const char* text) {
    ASSERT_EQ(sqlite3_exec(db_, text, nullptr, nullptr, nullptr), SQLITE_OK);
  }

  // Returns the rows, with ^ for the text mark, or the error.
  std::string Read(CsvOptions options = {}) {
    if (options.path.empty()) options.path = path_;
    options.without_target = options.target.empty();
    absl::StatusOr<CsvRows> rows = CsvRows::Open(options);
    if (!rows.ok()) return rows.status().ToString();
    layout_ = rows->layout();
    std::string text;
    while (rows->Next().value()) {
      for (size_t i = 0; i < rows->layout().names.size(); ++i)
        absl::StrAppend(&text, i > 0 ? "|" : "", rows->row().field(i));
      text += ";";
    }
    return absl::StrReplaceAll(text, {{kTextMark, "^"}});
  }

  std::string Categories() {
    return files_.Write(
        "typed",
        TypedCsvHeader(
            {{"x"}, {"c", ColumnType::kCategory, "", {"2", "NA", "b", "a"}}}) +
            absl::StrReplaceAll("1,^2\n2,^NA\n3,NA\n4,b\n5,a\n",
                                {{"^", kTextMark}}));
  }

  TempFiles files_;
  const std::string path_ = files_.Write("a %41?#.db", "");
  sqlite3* db_ = nullptr;
  CsvLayout layout_;
};

TEST_F(TableFileTest, KeepsTypesAndDigits) {
  Sql("CREATE TABLE t(n, s, b, d); INSERT INTO t VALUES (9007199254740993, "
      "'NA', x'00', '2020-01-02'), (0.1, NULL, 1, ''), ('', '007', 1, NULL)");
  EXPECT_EQ(Read(), "9007199254740993|^NA|2020-01-02;0.1|NA|NA;NA|^007|NA;");
  EXPECT_EQ(layout_.declared.at(2).type, ColumnType::kDate);
  EXPECT_THAT(layout_.notes, ElementsAre(HasSubstr("column b")));
}

TEST_F(TableFileTest, ChoosesTablesAndRefusesOtherOptions) {
  Sql("CREATE TABLE t AS SELECT 1 x; CREATE VIEW [v\"'] AS SELECT '2' x");
  EXPECT_THAT(Read(), HasSubstr("'t', 'v\"'''"));
  EXPECT_THAT(Read({.table = "u"}), HasSubstr("no table 'u'"));
  EXPECT_EQ(Read({.table = "T"}), "1;");
  EXPECT_EQ(Read({.table = "v\"'"}), "^2;");
  EXPECT_THAT(TextsOf(layout_.doubts), ElementsAre(HasSubstr("as.numeric")));
  EXPECT_THAT(Read({.separator = ';', .table = "t"}), HasSubstr("separator"));
  EXPECT_THAT(Read({.header = false, .table = "t"}), HasSubstr("header"));
  EXPECT_THAT(Read({.path = files_.Write("c", "x\n1\n"), .table = "t"}),
              HasSubstr("table option"));
}

TEST_F(TableFileTest, FollowsTheWriteAheadLogAndCreatesNone) {
  Sql("PRAGMA journal_mode = WAL; CREATE TABLE t AS SELECT 1 x");
  EXPECT_EQ(Read(), "1;");
  Sql("INSERT INTO t VALUES (2); BEGIN; INSERT INTO t VALUES (3)");
  EXPECT_EQ(Read(), "1;2;");
  Close();
  EXPECT_EQ(Read(), "1;2;");
  EXPECT_FALSE(fs::exists(path_ + "-wal"));
}

TEST_F(TableFileTest, ReadersShareASnapshotUntilItFollowsTheFile) {
  Sql("PRAGMA journal_mode = WAL; CREATE TABLE t AS SELECT 1 x");
  TableSnapshot snapshot;
  snapshot.Follow(path_, {});
  Sql("INSERT INTO t VALUES (2)");
  EXPECT_EQ(Read(), "1;2;");
  const TableSnapshot::Scope scope(snapshot);
  EXPECT_EQ(Read(), "1;");
  snapshot.Follow(path_, {});
  EXPECT_EQ(Read(), "1;2;");
}

TEST_F(TableFileTest, FailsWithoutRows) {
  Sql("CREATE VIEW v AS SELECT 1 x UNION ALL SELECT abs(1 << 63)");
  EXPECT_THAT(Read(), HasSubstr("overflow"));
}

TEST_F(TableFileTest, KeepsOneCopyUntilTheFileIsDeleted) {
  const auto open_files = [] {
    return std::distance(fs::directory_iterator("/proc/self/fd"), {});
  };
  Sql("CREATE VIEW v AS SELECT random() x");
  Read({.path = "/nonexistent"});
  const auto before = open_files();
  EXPECT_EQ(Read(), Read());
  ASSERT_OK(SetDataRoot("/usr"));
  EXPECT_THAT(Read(), HasSubstr("PERMISSION_DENIED"));
  ASSERT_OK(SetDataRoot(""));
  fs::remove(path_);
  EXPECT_THAT(Read(), HasSubstr("NOT_FOUND"));
  EXPECT_EQ(open_files(), before);
}

TEST_F(TableFileTest, ReplacesMarkedTextAndLevels) {
  EXPECT_EQ(
      Read({.path = Categories(),
            .replaced = {{"c", "2", "a"}, {"c", "NA", "z"}, {"c", "b", "NA"}}}),
      "1|a;2|z;3|NA;4|NA;5|a;");
  EXPECT_THAT(layout_.declared.at(1).levels, ElementsAre("a", "z"));
}

TEST_F(TableFileTest, MissingOutcomeIsNotAClass) {
  CsvOptions options{.path = Categories(), .target = "c"};
  EXPECT_FALSE(LoadCsvTargets(options).ok());
  options.skip_missing = true;
  EXPECT_THAT(LoadCsvTargets(options).value().labels,
              testing::UnorderedElementsAre("2", "NA", "a", "b"));
}

TEST_F(TableFileTest, IdsHaveTheKeysOfCsvAndMustNotBeMissing) {
  Sql("CREATE TABLE t(id, x, y); INSERT INTO t VALUES ('7', 1, 1), (7, 1, 1), "
      "('NA', 1, 1); CREATE VIEW v AS SELECT NULL id, 1 x, 1 y");
  const auto load = [](const std::string& path, const char* table) {
    return LoadCsv<double>(
        {.path = path, .target = "y", .unit = "id", .table = table});
  };
  EXPECT_EQ(load(path_, "t").value().unit,
            load(files_.Write("c", "id,x,y\n7,1,1\n7,1,1\nNA,1,1\n"), "")
                .value()
                .unit);
  EXPECT_THAT(load(path_, "v"),
              StatusIs(absl::StatusCode::kInvalidArgument, "column id"));
}

}  // namespace
}  // namespace parley::table_file_test

#include "modules/tables/sources/duckdb_query.h"

#include <unistd.h>

#include <algorithm>
#include <set>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/strip.h"
#include "absl/time/clock.h"
#include "common/base/json.h"
#include "common/base/log.h"
#include "common/base/machine.h"
#include "common/base/status_macros.h"
#include "common/base/text_mark.h"
#include "common/base/utf8.h"
#include "common/data/input/spooled_pipe.h"
#include "common/data/spelling.h"
#include "modules/tables/sources/column_types.h"
#include "modules/tables/sources/python_converter.h"
#include "modules/tables/sources/sql_text.h"

namespace parley {
namespace {

// Returns a number or a date as DuckDB reads it. A time that has an offset
// from UTC is followed by @ and its minutes.
std::string InDuckDbForm(const TableCell& cell) {
  if (cell.content() != TableCell::Kind::kDate) return cell.Category();
  const absl::string_view field = cell.text();
  Timestamp time = cell.timestamp();
  const std::optional<int> zone = std::exchange(time.zone, std::nullopt);
  // Timestamp would lose the microseconds.
  const bool has_fraction = field.size() > 20 && field[4] == '-' &&
                            field[19] == '.' &&
                            !absl::EndsWithIgnoreCase(field, "m");
  const std::string clock =
      has_fraction ? std::string(field.substr(
                         0, field.find_first_not_of("0123456789", 20)))
                   : TimestampText(time);
  return zone ? absl::StrCat(clock, "@", *zone) : clock;
}

void AppendDuckDbField(absl::string_view field, std::string& out) {
  if (std::ranges::all_of(field,
                          [](unsigned char c) { return c > ',' && c < 128; })) {
    out.append(field.data(), field.size());
    return;
  }
  absl::StrAppend(
      &out, "\"",
      absl::StrReplaceAll(ComposedText(absl::StripPrefix(field, kTextMark)),
                          {{"\"", "\"\""}}),
      "\"");
}

class DuckDbQuery {
 public:
  DuckDbQuery(const std::string& sql, const SqlLimits& limits)
      : sql_(sql), limits_(limits), deadline_(absl::Now() + limits.time) {}
  ~DuckDbQuery() {
    for (const int file : files_) close(file);
  }

  absl::StatusOr<int64_t> Run(const std::vector<SqlTable>& tables,
                              ByteSink output) {
    std::vector<std::vector<std::string>> names;
    Json headers = Json::Array(), exported = Json::Array();
    for (const SqlTable& table : tables) {
      PARLEY_ASSIGN_OR_RETURN(const CsvRows rows,
                              FromReader(OpenColumns(table.source)));
      headers.Add(Json::Object()
                      .Set("name", table.name)
                      .Set("names", Json::Array(names.emplace_back(
                                        rows.FeatureColumns()))));
    }
    PARLEY_ASSIGN_OR_RETURN(const Json used, Ask("columns", headers, output));
    for (size_t i = 0; i < tables.size(); ++i) {
      std::vector<std::string> columns;
      for (const Json& place : used.items()[i].items())
        columns.push_back(names[i][*place.AsInt64()]);
      PARLEY_ASSIGN_OR_RETURN(Json table, Export(tables[i], columns, output));
      exported.Add(std::move(table));
    }
    PARLEY_ASSIGN_OR_RETURN(const Json result, Ask("run", exported, output));
    for (const Json& warning : result.Find("warnings")->items())
      LogWarning(*warning.AsString());
    return *result.Find("rows")->AsInt64();
  }

  // Runs a step of query_table.py. It prints a line of JSON, and then any
  // table.
  absl::StatusOr<Json> Ask(const char* step, const Json& tables,
                           ByteSink output) {
    if (sql_.size() > kMaxSqlBytes || absl::StrContains(sql_, '\0'))
      return absl::InvalidArgumentError(absl::StrCat(
          "the SQL must be text of at most ", kMaxSqlBytes, " bytes"));
    Json request = Json::Object();
    request.Set("sql", sql_)
        .Set("tables", tables)
        .Set("rows", limits_.rows)
        .Set("megabytes",
             std::min(limits_.megabytes, UsableMemory() / 2'000'000));
    PARLEY_ASSIGN_OR_RETURN(const int file, NewFile());
    PARLEY_RETURN_IF_ERROR(
        AppendToNamelessFile(file, request.ToString(), "the query"));
    lseek(file, 0, SEEK_SET);
    std::string reply;
    int64_t written = 0;
    const absl::Status ran =
        RunTableScript("query_table", "duckdb",
                       {.words = {step},
                        .input = file,
                        .time_limit = deadline_ - absl::Now(),
                        .cancelled = limits_.cancelled,
                        .keep_fds = files_},
                       [&](absl::string_view bytes) {
                         for (; !bytes.empty() && !reply.ends_with('\n');
                              bytes.remove_prefix(1))
                           reply += bytes[0];
                         PARLEY_RETURN_IF_ERROR(CheckLimits(
                             written += std::ssize(bytes), "the result has"));
                         return output(bytes);
                       });
    PARLEY_RETURN_IF_ERROR(CheckLimits());
    PARLEY_RETURN_IF_ERROR(ran);
    return FromReader(Json::Parse(absl::StripAsciiWhitespace(reply)));
  }

 private:
  struct Column {
    SqlColumn typer;
    std::set<std::string, std::less<>> marks = {};  // Such as NA.
    bool converts = false;
  };

  absl::StatusOr<int> NewFile() {
    PARLEY_ASSIGN_OR_RETURN(const int file, FromReader(MakeNamelessFile()));
    return files_.emplace_back(file);
  }

  absl::Status CheckLimits(int64_t bytes = 0, const char* what = "") const {
    if (bytes / 1'000'000 < limits_.megabytes)
      return limits_.CheckTime(deadline_);
    return absl::OutOfRangeError(absl::StrCat(
        what, " more than ", limits_.megabytes, " MB (max_query_megabytes)"));
  }

  // Each line begins with 0, so that a row of missing values is not blank.
  absl::Status Copy(CsvRows& rows, std::vector<Column>& columns, int file) {
    const CsvLayout& layout = rows.layout();
    std::string out;
    for (int64_t bytes = 0;;) {
      PARLEY_ASSIGN_OR_RETURN(const bool more, FromReader(rows.Next()));
      if (!more || out.size() > 1 << 16) {
        PARLEY_RETURN_IF_ERROR(CheckLimits(bytes += std::ssize(out),
                                           "the columns of a table have"));
        PARLEY_RETURN_IF_ERROR(AppendToNamelessFile(file, out, "its rows"));
        out.clear();
      }
      if (!more) return absl::OkStatus();
      out += '0';
      for (size_t i = 0; i < columns.size(); ++i) {
        const TableCell cell = rows.row()[layout.features[i]];
        const absl::string_view field = cell.field();
        out += ',';
        if (!cell.missing()) {
          columns[i].typer.Add(cell);
          AppendDuckDbField(columns[i].converts
                                ? absl::string_view(InDuckDbForm(cell))
                                : field,
                            out);
        } else if (!field.empty() && layout.declared.empty() &&
                   field == rows.written()[layout.features[i]]) {
          columns[i].marks.insert(std::string(field));
          AppendDuckDbField(field, out);
        }
      }
      out += '\n';
    }
  }

  // Copies the columns into a file, and returns their description.
  absl::StatusOr<Json> Export(SqlTable table,
                              const std::vector<std::string>& names,
                              ByteSink output) {
    // Here, all of a column's values decide whether NA is a text.
    const auto literal =
        std::exchange(table.source.only_empty_is_missing, false);
    PARLEY_ASSIGN_OR_RETURN(CsvRows rows,
                            FromReader(OpenColumns(table.source, names)));
    std::vector<Column> columns;
    for (const SqlColumn& typer : SqlColumnsOf(rows.layout()))
      columns.push_back({typer});
    PARLEY_ASSIGN_OR_RETURN(const int file, NewFile());
    PARLEY_RETURN_IF_ERROR(Copy(rows, columns, file));
    PARLEY_RETURN_IF_ERROR(output(WarningLinesOf(table, rows)));
    Json described = Json::Array();
    for (Column& column : columns) {
      const ColumnInfo info = column.typer.info();
      const std::string declared = DeclaredTypeOf(table.source, info.name);
      PARLEY_ASSIGN_OR_RETURN(const std::string type,
                              column.typer.DuckDbType(declared));
      column.converts =
          !column.typer.plain() && type != "text" && type != "mixed";
      described.Add(Json::Object()
                        .Set("name", info.name)
                        .Set("type", type)
                        .Set("declared", !declared.empty())
                        .Set("label", info.label)
                        .Set("levels", Json::Array(info.levels))
                        .Set("marks", Json::Array(column.marks))
                        .Set("zones", Json::Array(column.typer.zones())));
    }
    if (std::ranges::any_of(columns, &Column::converts)) {
      PARLEY_ASSIGN_OR_RETURN(CsvRows again,
                              FromReader(OpenColumns(table.source, names)));
      if (ftruncate(file, 0) != 0 || lseek(file, 0, SEEK_SET) != 0)
        return absl::UnknownError("cannot rewrite the copy of a table");
      PARLEY_RETURN_IF_ERROR(Copy(again, columns, file));
    }
    return Json::Object()
        .Set("name", table.name)
        .Set("file", file)
        .Set("cover", table.hidden ? kHiddenTableWarning : "")
        .Set("literal", literal)
        .Set("columns", std::move(described));
  }

  const std::string& sql_;
  const SqlLimits limits_;
  const absl::Time deadline_;
  std::vector<int> files_;
};

}  // namespace

absl::StatusOr<int64_t> RunDuckDbQuery(const std::string& sql,
                                       const std::vector<SqlTable>& tables,
                                       const SqlLimits& limits,
                                       ByteSink output) {
  PARLEY_ASSIGN_OR_RETURN(const auto turn, limits.AwaitTurn());
  return DuckDbQuery(sql, limits).Run(tables, output);
}

absl::Status CheckDuckDbQuery(const std::string& sql,
                              const std::vector<v1::OfferedDataset>& tables) {
  Json described = Json::Array();
  for (const v1::OfferedDataset& table : tables) {
    Json columns = Json::Array();
    for (int i = 0; i < table.columns_size(); ++i) {
      absl::string_view type;
      if (i < table.details_size()) type = table.details(i).sql_type();
      const bool is_unit = absl::ConsumeSuffix(&type, kUnitTypeSuffix);
      columns.Add(Json::Object()
                      .Set("name", table.columns(i))
                      .Set("type", type)
                      .Set("is_unit", is_unit));
    }
    described.Add(Json::Object()
                      .Set("name", table.name())

                      .Set("columns", std::move(columns)));
  }
  return DuckDbQuery(sql, {.time = absl::Minutes(2)})
      .Ask("check", described,
           [](absl::string_view) { return absl::OkStatus(); })
      .status();
}

}  // namespace parley

#include "modules/tables/sources/sql_query.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <set>

#include "absl/status/status.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/string_view.h"
#include "absl/strings/strip.h"
#include "absl/time/clock.h"
#include "common/base/log.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/base/text_mark.h"
#include "common/base/utf8.h"
#include "common/data/encoding.h"
#include "common/data/spelling.h"
#include "modules/tables/sources/column_types.h"
#include "modules/tables/sources/sql_database.h"
#include "modules/tables/sources/sql_text.h"

namespace parley {
namespace {

std::string SqlIdentifier(const std::string& name) {
  return absl::StrCat("\"", absl::StrReplaceAll(name, {{"\"", "\"\""}}), "\"");
}

// `field` is not missing. `buffer` must stay until the row is inserted.
int BindField(sqlite3_stmt* insert, int place, ColumnType type,
              absl::string_view field, FieldForm form, std::string& buffer) {
  if (type == ColumnType::kBoolean)
    return sqlite3_bind_int(insert, place, SqlTruthOf(field) == true);
  if (type == ColumnType::kNumber) {
    if (const auto integer = PlainInteger(field))
      return sqlite3_bind_int64(insert, place, *integer);
    if (double x = 0; ReadNumber(field, form.decimal, x) == nullptr)
      return sqlite3_bind_double(insert, place, x);
  }
  field = absl::StripPrefix(field, kTextMark);
  const bool is_iso = field.size() == 10 && field[4] == '-';
  if (Timestamp time;
      type == ColumnType::kDate && !is_iso &&
      ReadTimestamp(field, form.dates, time) == DateKind::kDate) {
    // Some formats store a date as its midnight, and SQL compares the texts.
    time.has_time =
        time.days != std::floor(time.days) || time.zone.value_or(0) != 0;
    field = buffer = TimestampText(time);
  } else if (!std::ranges::all_of(field, absl::ascii_isascii)) {
    field = buffer = ComposedText(AsUtf8(field));
  }
  return sqlite3_bind_text(insert, place, field.data(),
                           static_cast<int>(field.size()), SQLITE_STATIC);
}

absl::Status AppendSqlValue(sqlite3_stmt* select, int column,
                            std::string& out) {
  switch (sqlite3_column_type(select, column)) {
    case SQLITE_NULL:
      out += "NA";
      break;
    case SQLITE_INTEGER:
      absl::StrAppend(&out, sqlite3_column_int64(select, column));
      break;
    case SQLITE_FLOAT:
      AppendCsvNumber(sqlite3_column_double(select, column), out);
      break;
    default:
      const auto* const text =
          reinterpret_cast<const char*>(sqlite3_column_text(select, column));
      if (text == nullptr || !IsUtf8(text) ||
          std::cmp_not_equal(strlen(text),
                             sqlite3_column_bytes(select, column)))
        return absl::UnknownError(
            "the result has a value that is neither a number nor a text");
      AppendCsvText(text, out);
  }
  return absl::OkStatus();
}

class SqlQuery {
 public:
  SqlQuery(const std::string& sql, SqlDatabase& db)
      : sql_(sql), text_(sql), db_(db) {}

  // Checks the query on empty tables, and then imports the columns that it
  // uses.
  absl::Status Load(const std::vector<SqlTable>& tables) {
    std::map<std::string, std::vector<std::string>> columns;
    for (const SqlTable& table : tables) {
      PARLEY_ASSIGN_OR_RETURN(const CsvRows rows,
                              FromReader(OpenColumns(table.source)));
      std::vector<std::string> names = columns[table.name] =
          rows.FeatureColumns();
      if (names.size() > 2000) {
        return absl::InvalidArgumentError(
            "SQLite allows 2000 columns in a table; use duckdb instead of sql");
      }
      for (std::string& name : names) name = SqlIdentifier(name);
      PARLEY_RETURN_IF_ERROR(Create(table, names));
    }
    PARLEY_RETURN_IF_ERROR(db_.PrepareSelect(sql_).status());
    PARLEY_RETURN_IF_ERROR(text_.CheckDates());
    PARLEY_ASSIGN_OR_RETURN(const bool correlated, IsCorrelated());
    LogWarning(kSqliteWarning);
    int indexes = 0;
    for (const SqlTable& table : tables) {
      std::vector<std::string> used = columns[table.name];
      std::erase_if(used, [&](const std::string& name) {
        return !db_.WasRead(table.name, name) && !text_.Mentions(name) &&
               !text_.Mentions("natural");
      });
      if (used.empty()) used = {columns[table.name][0]};
      PARLEY_RETURN_IF_ERROR(Declare(table, used));
      PARLEY_RETURN_IF_ERROR(Import(table, used));
      // SQLite indexes joins by itself, but would scan a subquery's whole table
      // for each row.
      for (const std::string& name : used) {
        if (!correlated || !text_.JoinsOn(name)) continue;
        PARLEY_RETURN_IF_ERROR(db_.Execute(absl::StrCat(
            "CREATE INDEX \"#", ++indexes, "\" ON ", SqlIdentifier(table.name),
            "(", SqlIdentifier(name), ")")));
      }
    }
    return indexes > 0 ? db_.Execute("ANALYZE") : absl::OkStatus();
  }

  absl::StatusOr<int64_t> Write(const SqlLimits& limits, ByteSink output) {
    PARLEY_ASSIGN_OR_RETURN(const SqlStatement select, db_.PrepareSelect(sql_));
    PARLEY_ASSIGN_OR_RETURN(const auto columns, ResultColumns(select.get()));
    std::string out = warning_lines_ + TypedCsvHeader(columns);
    int64_t rows = 0, bytes = 0;
    int code = SQLITE_OK;
    while ((code = sqlite3_step(select.get())) == SQLITE_ROW) {
      if (++rows > limits.rows) {
        return absl::OutOfRangeError(absl::StrCat("the result has more than ",
                                                  limits.rows,
                                                  " rows (max_query_rows)"));
      }
      for (int i = 0; i < std::ssize(columns); ++i) {
        PARLEY_RETURN_IF_ERROR(AppendSqlValue(select.get(), i, out));
        out += i + 1 < std::ssize(columns) ? ',' : '\n';
      }
      if (out.size() < 1 << 16) continue;
      bytes += std::ssize(out);
      if (bytes / 1'000'000 >= limits.megabytes) {
        return absl::OutOfRangeError(absl::StrCat("the result has more than ",
                                                  limits.megabytes,
                                                  " MB (max_query_megabytes)"));
      }
      PARLEY_RETURN_IF_ERROR(output(out));
      out.clear();
    }
    PARLEY_RETURN_IF_ERROR(db_.Check(code));
    PARLEY_RETURN_IF_ERROR(output(out));
    return rows;
  }

 private:
  absl::Status Create(const SqlTable& table,
                      const std::vector<std::string>& columns) {
    return db_.Execute(absl::StrCat("CREATE TABLE ", SqlIdentifier(table.name),
                                    "(", absl::StrJoin(columns, ","), ")"));
  }

  absl::StatusOr<bool> IsCorrelated() {
    PARLEY_ASSIGN_OR_RETURN(const SqlStatement plan,
                            db_.Prepare("EXPLAIN QUERY PLAN " + sql_));
    while (sqlite3_step(plan.get()) == SQLITE_ROW) {
      const auto* const step =
          reinterpret_cast<const char*>(sqlite3_column_text(plan.get(), 3));
      if (step != nullptr && absl::StartsWith(step, "CORRELATED")) return true;
    }
    return false;
  }

  absl::StatusOr<bool> NextRow(CsvRows& rows) const {
    if (rows.counts().offered % 1024 == 0)
      PARLEY_RETURN_IF_ERROR(db_.CheckTime());
    return FromReader(rows.Next());
  }

  // Reads the table for the types of these columns, and creates it with them.
  absl::Status Declare(const SqlTable& table,
                       const std::vector<std::string>& names) {
    PARLEY_ASSIGN_OR_RETURN(CsvRows rows,
                            FromReader(OpenColumns(table.source, names)));
    const std::vector<size_t>& places = rows.layout().features;
    std::vector<ColumnTyper> typers = TypersOf(rows.layout());
    while (true) {
      PARLEY_ASSIGN_OR_RETURN(const bool more, NextRow(rows));
      if (!more) break;
      for (size_t i = 0; i < places.size(); ++i)
        typers[i].Add(rows.fields()[places[i]]);
    }
    warning_lines_ += WarningLinesOf(table, rows);
    std::vector<std::string> columns;
    for (const ColumnTyper& typer : typers) {
      ColumnInfo& column = imported_.emplace_back(typer.info());
      if (text_.Mentions(column.name) && db_.WasRead(table.name, column.name)) {
        const auto type = typer.TypeFor(text_.UsesOf(column.name));
        if (!type.ok()) {
          return absl::InvalidArgumentError(absl::StrCat(
              "column ", Printable(column.name), " of ", table.name, " ",
              type.status().message(), "; to take it as it is, write CAST(",
              Printable(column.name), " AS TEXT)"));
        }
        column.type = *type;
      }
      const bool is_number = column.type == ColumnType::kNumber ||
                             column.type == ColumnType::kBoolean;
      // SQLite ignores the size, and passes it on to the result's columns.
      columns.push_back(absl::StrCat(SqlIdentifier(column.name),
                                     !is_number      ? " TEXT("
                                     : typer.whole() ? " INTEGER("
                                                     : " REAL(",
                                     imported_.size() - 1, ")"));
    }
    PARLEY_RETURN_IF_ERROR(
        db_.Execute("DROP TABLE " + SqlIdentifier(table.name)));
    return Create(table, columns);
  }

  // Follows Declare.
  absl::Status Import(const SqlTable& table,
                      const std::vector<std::string>& names) {
    PARLEY_ASSIGN_OR_RETURN(CsvRows rows,
                            FromReader(OpenColumns(table.source, names)));
    const CsvLayout& layout = rows.layout();
    const auto columns = absl::MakeConstSpan(imported_).last(names.size());
    PARLEY_ASSIGN_OR_RETURN(
        const SqlStatement insert,
        db_.Prepare(absl::StrCat(
            "INSERT INTO ", SqlIdentifier(table.name), " VALUES (",
            absl::StrJoin(std::vector<std::string>(names.size(), "?"), ","),
            ")")));
    std::vector<std::string> buffers(names.size());
    while (true) {
      PARLEY_ASSIGN_OR_RETURN(const bool more, NextRow(rows));
      if (!more) return absl::OkStatus();
      for (int i = 0; i < std::ssize(names); ++i) {
        const absl::string_view field = rows.fields()[layout.features[i]];
        const int code = layout.IsMissingIn(layout.features[i], field)
                             ? sqlite3_bind_null(insert.get(), i + 1)
                             : BindField(insert.get(), i + 1, columns[i].type,
                                         field, layout.form(), buffers[i]);
        if (code != SQLITE_OK) return db_.Check(code);
      }
      PARLEY_RETURN_IF_ERROR(db_.Check(sqlite3_step(insert.get())));
      sqlite3_reset(insert.get());
    }
  }

  // A column that is selected unchanged keeps its label and its levels.
  absl::StatusOr<std::vector<ColumnInfo>> ResultColumns(sqlite3_stmt* select) {
    std::vector<ColumnInfo> columns(sqlite3_column_count(select));
    std::set<std::string> names;
    for (int i = 0; i < std::ssize(columns); ++i) {
      const absl::string_view type =
          absl::NullSafeStringView(sqlite3_column_decltype(select, i));
      const auto source =
          PlainInteger(absl::StripSuffix(type.substr(type.find('(') + 1), ")"));
      if (source && *source >= 0 && *source < std::ssize(imported_))
        columns[i] = imported_[*source];
      // A UNION may add values of another type.
      if (columns[i].type != ColumnType::kCategory)
        columns[i].type = ColumnType::kUnknown;
      const char* const name = sqlite3_column_name(select, i);
      if (name == nullptr) return db_.Check(SQLITE_NOMEM);
      columns[i].name = name;
      if (names.insert(NameKey(name)).second) continue;
      return absl::InvalidArgumentError(
          absl::StrCat("the result has two columns named ", Printable(name),
                       "; rename one with AS, or join with USING"));
    }
    return columns;
  }

  const std::string& sql_;
  const SqlText text_;
  SqlDatabase& db_;
  std::string warning_lines_;
  std::vector<ColumnInfo> imported_;  // The columns of all tables.
};

}  // namespace

absl::Status SqlLimits::CheckTime(absl::Time deadline) const {
  if (cancelled != nullptr && *cancelled)
    return absl::CancelledError("the query was cancelled");
  if (absl::Now() < deadline) return absl::OkStatus();
  return absl::OutOfRangeError(absl::StrCat("the query takes more than ",
                                            absl::FormatDuration(time),
                                            " (max_query_minutes)"));
}

absl::StatusOr<std::unique_lock<std::mutex>> SqlLimits::AwaitTurn() const {
  static std::mutex running;
  std::unique_lock turn(running, std::defer_lock);
  while (!turn.try_lock()) {
    PARLEY_RETURN_IF_ERROR(CheckTime(absl::InfiniteFuture()));
    absl::SleepFor(absl::Milliseconds(20));
  }
  return turn;
}

std::string WarningLinesOf(const SqlTable& table, const CsvRows& rows) {
  std::set<std::string> lines;
  for (const auto& warnings : {rows.layout().doubts, rows.UnusedEdits()}) {
    for (const std::string& warning : warnings) {
      // That advice is for formulas.
      if (absl::StrContains(warning, "use as.numeric()")) continue;
      LogWarning(table.name, ": ", warning);
      const std::string shown = PublicWarning(warning);
      if (shown.empty()) continue;
      lines.insert(TypedCsvNote(absl::StrCat(
          kWarningNote, table.hidden
                            ? kHiddenTableWarning
                            : Printable(table.name + ": " + shown, 1000))));
    }
  }
  return absl::StrJoin(lines, "");
}

absl::StatusOr<int64_t> RunSqlQuery(const std::string& sql,
                                    const std::vector<SqlTable>& tables,
                                    const SqlLimits& limits, ByteSink output) {
  PARLEY_ASSIGN_OR_RETURN(const auto turn, limits.AwaitTurn());
  PARLEY_ASSIGN_OR_RETURN(const auto db, SqlDatabase::Open(limits));
  SqlQuery query(sql, *db);
  PARLEY_RETURN_IF_ERROR(query.Load(tables));
  return query.Write(limits, output);
}

}  // namespace parley

// What the words of an SQL statement show without running it. SQLite does the
// parsing, so a mistake here can cause an error but never gives access to data.
#ifndef PARLEY_MODULES_TABLES_SOURCES_SQL_TEXT_H_
#define PARLEY_MODULES_TABLES_SOURCES_SQL_TEXT_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace parley {

inline constexpr size_t kMaxSqlBytes = 100'000;

inline constexpr char kSqliteWarning[] =
    "the query runs in SQLite, which can silently give wrong results for "
    "dates, booleans, codes, missing values and integer division; use duckdb "
    "instead of sql in the plan, site file or flag (see docs/databases.md)";

// Returns the text with LF line ends, or an error if it is empty or too long.
absl::StatusOr<std::string> ReadSqlFile(const std::string& path);

// Returns the field of a PlannedQuery or a SiteDataset for that dialect.
template <typename Message>
std::string& SqlFieldOf(Message& message, bool duckdb) {
  return duckdb ? *message.mutable_duckdb() : *message.mutable_sql();
}

struct SqlColumnUses {
  bool number = false;     // x + y, x > 1, sum(x), coalesce(x, 0) = 1
  bool condition = false;  // WHERE x
  bool string = false;     // x = 'a'
  bool pattern = false;    // x LIKE 'a%', substr(x, 1, 3)
  bool cast_to_text = false;
  bool cast_to_number = false;
};

// Names match as in SQLite: in any ASCII case, and with or without quotes.
class SqlText {
 public:
  explicit SqlText(absl::string_view sql);

  // Returns whether the name occurs outside of comments and strings.
  bool Mentions(absl::string_view name) const;
  // Returns whether it is in the place of a table.
  bool Reads(absl::string_view table) const;
  // Finds the usual forms, and does not follow a column through an alias.
  SqlColumnUses UsesOf(absl::string_view column) const;
  // Returns whether it is on one side of an = between two names.
  bool JoinsOn(absl::string_view column) const;
  // Refuses habits from other dialects to which SQLite gives another meaning.
  absl::Status CheckDates() const;

 private:
  // `words` has a space before and after each one. `i` may be out of range.
  bool Is(size_t i, absl::string_view words) const;
  bool IsNumber(size_t i) const;
  void AddUses(size_t place, SqlColumnUses& uses) const;

  // In lower case, without comments and qualifiers. A string is "'".
  std::vector<std::string> tokens_;
};

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_SOURCES_SQL_TEXT_H_

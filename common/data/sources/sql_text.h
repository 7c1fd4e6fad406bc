// What the words of an SQL statement show without running it. SQLite does the
// parsing, so a mistake here can cause an error but never gives access to data.
#ifndef PARLEY_COMMON_DATA_SOURCES_SQL_TEXT_H_
#define PARLEY_COMMON_DATA_SOURCES_SQL_TEXT_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace parley {

inline constexpr size_t kMaxSqlBytes = 100'000;

// Returns the text with LF line ends, or an error if it is empty or too long.
absl::StatusOr<std::string> ReadSqlFile(const std::string& path);

// Names match as in SQLite: in any ASCII case, and with or without quotes.
class SqlText {
 public:
  explicit SqlText(absl::string_view sql);

  // Returns whether the name occurs outside of comments and strings.
  bool Mentions(absl::string_view name) const;
  // Returns whether it is in the place of a table.
  bool Reads(absl::string_view table) const;
  // Returns whether there is a CAST(column AS TEXT).
  bool CastsToText(absl::string_view column) const;
  // Returns whether it is summed, or an operator links it to a number after it.
  bool UsesAsNumber(absl::string_view column) const;
  // Returns whether it is on one side of an = between two names.
  bool JoinsOn(absl::string_view column) const;
  // Returns whether there is a / without a decimal constant next to it.
  bool MayDivideIntegers() const;

 private:
  // In lower case, without comments and qualifiers. A string is "'".
  std::vector<std::string> tokens_;
};

}  // namespace parley

#endif  // PARLEY_COMMON_DATA_SOURCES_SQL_TEXT_H_

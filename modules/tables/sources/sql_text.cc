#include "modules/tables/sources/sql_text.h"

#include <algorithm>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "common/base/status_macros.h"
#include "common/base/utf8.h"
#include "common/data/encoding.h"
#include "common/files/file_io.h"

namespace parley {
namespace {

bool IsInSqlWord(char c) {
  return absl::ascii_isalnum(c) || c == '_' || !absl::ascii_isascii(c);
}

bool IsSqlName(const std::string& token) {
  return IsInSqlWord(token[0]) && !absl::ascii_isdigit(token[0]);
}

// Removes the text up to and including `end`, and returns it without `end`.
std::string TakeUntil(absl::string_view end, absl::string_view& sql) {
  std::string text(sql.substr(0, sql.find(end)));
  sql.remove_prefix(std::min(text.size() + end.size(), sql.size()));
  return text;
}

// Returns "" for a space or a comment. See sqlite.org/lang_keywords.html.
std::string TakeSqlToken(absl::string_view& sql) {
  const char first = sql[0];
  if (absl::StartsWith(sql, "--") || absl::StartsWith(sql, "/*")) {
    sql.remove_prefix(2);
    TakeUntil(first == '-' ? "\n" : "*/", sql);
    return "";
  }
  sql.remove_prefix(absl::StartsWith(sql, "==") ? 2 : 1);
  std::string token(1, first);
  if (absl::StrContains("'\"`[", first)) {
    const std::string quoted = TakeUntil(first == '[' ? "]" : token, sql);
    return first == '\'' ? token : quoted;
  }
  while (
      IsInSqlWord(first) && !sql.empty() &&
      (IsInSqlWord(sql[0]) || (absl::ascii_isdigit(first) && sql[0] == '.'))) {
    token += sql[0];
    sql.remove_prefix(1);
  }
  return absl::ascii_isspace(first) ? "" : token;
}

}  // namespace

absl::StatusOr<std::string> ReadSqlFile(const std::string& path) {
  PARLEY_ASSIGN_OR_RETURN(const auto file, FileReader::Open(path));
  if (file->size() > kMaxSqlBytes)
    return file->Invalid(
        absl::StrCat("the SQL has more than ", kMaxSqlBytes, " bytes"));
  PARLEY_ASSIGN_OR_RETURN(std::string sql, file->Read(0, file->size()));
  sql = DecodeMarkedText(std::move(sql));
  if (absl::StrContains(sql, '\0') || !IsUtf8(sql))
    return file->Invalid("expected text; save the SQL as UTF-8");
  sql = absl::StrReplaceAll(sql, {{"\r\n", "\n"}, {"\r", "\n"}});
  absl::StripAsciiWhitespace(&sql);
  if (sql.empty()) return absl::InvalidArgumentError(path + " is empty");
  return sql;
}

SqlText::SqlText(absl::string_view sql) {
  while (!sql.empty()) {
    const std::string token = absl::AsciiStrToLower(TakeSqlToken(sql));
    if (token == "." && !tokens_.empty() && IsSqlName(tokens_.back())) {
      tokens_.pop_back();
    } else if (!token.empty()) {
      tokens_.push_back(token);
    }
  }
}

bool SqlText::Reads(absl::string_view table) const {
  std::vector<bool> in_from = {false};  // For each open parenthesis.
  bool is_table = false;
  for (const std::string& token : tokens_) {
    if (is_table && absl::EqualsIgnoreCase(token, table)) return true;
    if (token == "(") in_from.push_back(is_table);
    if (token == ")" && in_from.size() > 1) in_from.pop_back();
    for (const char* clause : {"from", "select", "where", "group", "order"}) {
      if (token == clause) in_from.back() = token == "from";
    }
    is_table = token == "from" || token == "join" || token == "in" ||
               (in_from.back() && (token == "," || token == "("));
  }
  return false;
}

}  // namespace parley

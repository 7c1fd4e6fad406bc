#include "modules/tables/sources/sql_text.h"

#include <algorithm>

#include "absl/algorithm/container.h"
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
  if (absl::StrContains(sql, '\0'))
    return file->Invalid("expected text; save the SQL as UTF-8");
  sql = absl::StrReplaceAll(
      AsUtf8(sql), {{kByteOrderMark, ""}, {"\r\n", "\n"}, {"\r", "\n"}});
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

bool SqlText::Mentions(absl::string_view name) const {
  return absl::c_linear_search(tokens_, absl::AsciiStrToLower(name));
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

bool SqlText::Is(size_t i, absl::string_view words) const {
  return i < tokens_.size() && absl::StrContains(words, " " + tokens_[i] + " ");
}

bool SqlText::IsNumber(size_t i) const {
  return Is(i, " true false ") ||
         (i < tokens_.size() && absl::ascii_isdigit(tokens_[i][0]));
}

void SqlText::AddUses(size_t place, SqlColumnUses& uses) const {
  size_t before = place - 1, after = place + 1;
  // These functions return the column's own values.
  while (Is(before, " ( ") &&
         Is(before - 1, " coalesce ifnull nullif min max ") &&
         (Is(after, " ) ") || (Is(after, " , ") && Is(after + 2, " ) ")))) {
    before -= 2;
    after += Is(after, " ) ") ? 1 : 3;
  }
  if (Is(before, " ( ") && Is(after, " as ")) {
    uses.cast_to_text |= Is(after + 1, " text ");
    uses.cast_to_number |=
        Is(after + 1, " int integer real float double numeric ");
  } else if (Is(before, " ( ") && Is(after, " ) , ")) {
    uses.number |=
        Is(before - 1, " sum avg total abs round ln log sqrt pow power ");
    uses.pattern |= Is(before - 1, " substr substring instr length ");
    uses.condition |= Is(before - 1, " iif ");
  }
  size_t left = before, right = after + (Is(before, " case ") ? 1 : 0);
  while (Is(left, " = < > ! ")) --left;
  if (Is(after, " ( ")) return;  // It is a function of the same name.
  while (Is(right, " = < > ! - ( in is not between ")) ++right;
  uses.number |= Is(before, " + - * / ") || Is(after, " + - * / ") ||
                 (left != before && IsNumber(left)) || IsNumber(right);
  uses.string |= Is(right, " ' ");
  uses.pattern |= Is(right, " like glob ");
  uses.condition |= right == after && Is(before, " where when not and or ");
}

SqlColumnUses SqlText::UsesOf(absl::string_view column) const {
  SqlColumnUses uses;
  for (size_t i = 0; i < tokens_.size(); ++i) {
    if (absl::EqualsIgnoreCase(tokens_[i], column) && !Is(i, " end "))
      AddUses(i, uses);
  }
  uses.number |= uses.cast_to_number && !uses.cast_to_text;
  return uses;
}

bool SqlText::JoinsOn(absl::string_view column) const {
  for (size_t i = 2; i < tokens_.size(); ++i) {
    const std::string &left = tokens_[i - 2], &right = tokens_[i];
    if (tokens_[i - 1] == "=" && IsSqlName(left) && IsSqlName(right) &&
        (absl::EqualsIgnoreCase(left, column) ||
         absl::EqualsIgnoreCase(right, column)))
      return true;
  }
  return false;
}

absl::Status SqlText::CheckDates() const {
  std::vector<size_t> calls;  // The token before each open parenthesis.
  for (size_t i = 0; i < tokens_.size(); ++i) {
    if (Is(i, " ( ")) calls.push_back(i - 1);
    if (!Is(i, " ) ") || calls.empty()) continue;
    const size_t call = calls.back();
    calls.pop_back();
    size_t next = i + 1;
    while (Is(next, " = < > ! ( in not between ")) ++next;
    const char* const problem =
        Is(call, " cast ") && Is(i - 1, " date datetime timestamp ")
            ? "a CAST to a date keeps only the year; write date(x)"
        : Is(call, " date datetime ") && Is(i + 1, " + - ")
            ? "+ and - use only the year of a date; write julianday(x)"
        : Is(call, " strftime substr ") && !Is(call - 1, " + - * / ") &&
                IsNumber(next)
            ? "strftime and substr return text, which no number equals; add + 0"
            : nullptr;
    if (problem != nullptr)
      return absl::InvalidArgumentError(absl::StrCat("in SQLite, ", problem));
  }
  return absl::OkStatus();
}

}  // namespace parley

#include "common/report/csv_writer.h"

#include <algorithm>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_replace.h"
#include "common/base/visible_text.h"
#include "common/data/csv/csv_number.h"

namespace parley {
namespace {

// https://owasp.org/www-community/attacks/CSV_Injection
bool MayBeFormula(absl::string_view text) {
  if (text.empty() ||
      absl::string_view("=+-@\t\r").find(text[0]) == text.npos) {
    return false;
  }
  return text[0] == '=' || text[0] == '@' || MarksOf(text) == Marks::kNoNumber;
}

}  // namespace

void AddCell(const CsvStyle& style, absl::string_view text, std::string* line) {
  if (!line->empty()) line->push_back(style.separator);
  const std::string safe = absl::StrCat(MayBeFormula(text) ? "'" : "", text);
  const char special[] = {style.separator, '"', '\n', '\r', '\0'};
  // An empty first cell would leave the line empty.
  const bool quoted =
      safe.find_first_of(special) != safe.npos ||
      (safe.empty() && line->empty()) ||
      (!safe.empty() && (safe.front() == ' ' || safe.back() == ' '));
  if (!quoted) {
    line->append(safe);
  } else {
    absl::StrAppend(line, "\"", absl::StrReplaceAll(safe, {{"\"", "\"\""}}),
                    "\"");
  }
}

void AddCell(const CsvStyle& style, double number, std::string* line,
             int significant_digits) {
  if (!line->empty()) line->push_back(style.separator);
  std::string text = absl::StrFormat("%.*g", significant_digits, number);
  if (style.decimal_comma) std::replace(text.begin(), text.end(), '.', ',');
  line->append(text);
}

std::string CsvOfRecords(const Json& records) {
  std::vector<std::string> keys;
  std::string text;
  for (const Json& record : records.items()) {
    for (const auto& [key, value] : record.members()) {
      if (std::ranges::count(keys, key) > 0) continue;
      keys.push_back(key);
      AddCell({}, VisibleText(key), &text);
    }
  }
  for (const Json& record : records.items()) {
    std::string line;
    for (const std::string& key : keys) {
      const Json* const value = record.Find(key);
      if (value == nullptr || value->is_null()) {
        AddCell({}, "", &line);
      } else if (const std::string* const cell = value->AsString()) {
        AddCell({}, VisibleText(*cell, "\n"), &line);
      } else {
        absl::StrAppend(&line, line.empty() ? "" : ",", value->ToString());
      }
    }
    absl::StrAppend(&text, "\n", line);
  }
  return text.empty() ? text : text + "\n";
}

}  // namespace parley

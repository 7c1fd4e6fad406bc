#include "modules/tables/csv/csv_line.h"

#include <algorithm>

#include "absl/strings/str_cat.h"

namespace parley {
namespace {

bool IsSpace(char c, char separator) {
  return c == ' ' || (c == '\t' && separator != '\t');
}

size_t SkipSpaces(absl::string_view line, size_t at, char separator) {
  while (at < line.size() && IsSpace(line[at], separator)) ++at;
  return at;
}

// Appends the text of a field whose opening quote lies before `at`; returns the
// place after the closing one, or npos where there is none.
size_t TakeQuoted(absl::string_view line, size_t at, std::string& field) {
  while (true) {
    const size_t quote = line.find('"', at);
    if (quote == line.npos) return line.npos;
    field.append(line.data() + at, quote - at);
    at = quote + 1;
    if (at == line.size() || line[at] != '"') return at;
    field.push_back('"');
    ++at;
  }
}

// The same for a field without quotes, up to the separator or the end.
size_t TakePlain(absl::string_view line, size_t at, char separator,
                 std::string& field) {
  const size_t end = std::min(line.find(separator, at), line.size());
  size_t last = end;
  while (last > at && IsSpace(line[last - 1], separator)) --last;
  field.append(line.data() + at, last - at);
  return end;
}

}  // namespace

std::string SplitCsvLine(absl::string_view line,
                         std::vector<std::string>* fields, char separator,
                         bool* goes_on) {
  size_t count = 0;
  size_t at = 0;
  if (goes_on != nullptr) *goes_on = false;
  while (true) {
    if (count == fields->size()) fields->emplace_back();
    std::string& field = (*fields)[count++];
    field.clear();
    at = SkipSpaces(line, at, separator);
    if (at < line.size() && line[at] == '"') {
      at = TakeQuoted(line, at + 1, field);
      if (at == line.npos) {
        if (goes_on != nullptr) *goes_on = true;
        return absl::StrCat("expected a closing quote in field ", count);
      }
      at = SkipSpaces(line, at, separator);
      if (at < line.size() && line[at] != separator) {
        return absl::StrCat(
            "expected a separator after the closing quote of field ", count,
            "; write a quote inside a quoted field as \"\"");
      }
    } else {
      at = TakePlain(line, at, separator, field);
      if (field.find('"') != field.npos) {
        return absl::StrCat("field ", count,
                            " contains a quote, but does not start with one");
      }
    }
    if (at == line.size()) break;
    ++at;  // the separator
  }
  fields->resize(count);
  return "";
}

}  // namespace parley

#include "modules/tables/csv/typed_csv.h"

#include <cmath>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "common/base/text_mark.h"
#include "common/data/csv/codes.h"
#include "common/data/csv/csv_number.h"

namespace parley {
namespace {

constexpr const char* kColumnTypeNames[] = {"",     "number", "boolean",
                                            "date", "text",   "category"};

void AppendQuotedField(absl::string_view text, std::string& out) {
  if (text.find_first_of(",\"\r\n") == text.npos &&
      absl::StripAsciiWhitespace(text) == text) {
    absl::StrAppend(&out, text);
  } else {
    absl::StrAppend(&out, "\"", absl::StrReplaceAll(text, {{"\"", "\"\""}}),
                    "\"");
  }
}

}  // namespace

const char* NameOfColumnType(ColumnType type) {
  return kColumnTypeNames[static_cast<int>(type)];
}

ColumnInfo ParseColumnLine(absl::Span<const absl::string_view> fields) {
  if (fields.size() < 4) return {};
  ColumnInfo column = {.name = std::string(fields[1]),
                       .label = std::string(fields[3]),
                       .levels = {fields.begin() + 4, fields.end()}};
  for (size_t i = 0; i < std::size(kColumnTypeNames); ++i) {
    if (fields[2] == kColumnTypeNames[i])
      column.type = static_cast<ColumnType>(i);
  }
  return column;
}

std::string TypedCsvHeader(absl::Span<const ColumnInfo> columns) {
  std::string lines, header;
  for (const ColumnInfo& column : columns) {
    absl::StrAppend(&lines, kColumnLine, ",");
    AppendQuotedField(column.name, lines);
    absl::StrAppend(&lines, ",", NameOfColumnType(column.type), ",");
    AppendQuotedField(column.label, lines);
    for (const std::string& level : column.levels)
      AppendQuotedField(level, lines += ',');
    if (!column.warning.empty()) {
      absl::StrAppend(&lines, "\n", kWarningLine, ",");
      AppendQuotedField(column.warning, lines);
    }
    lines += '\n';
    AppendQuotedField(column.name, header);
    header += &column == &columns.back() ? '\n' : ',';
  }
  return lines + header;
}

std::string TypedCsvNote(absl::string_view text) {
  std::string line = absl::StrCat(kNoteLine, ",");
  AppendQuotedField(text, line);
  return line + '\n';
}

void AppendCsvNumber(double value, std::string& out) {
  out += std::isnan(value) ? "NA" : UsualDigits(value);
}

void AppendCsvText(absl::string_view text, std::string& out) {
  const bool ambiguous =
      IsMissing(text) ||
      (!absl::ascii_isalpha(text[0]) &&
       (MarksOf(text) != Marks::kNoNumber || ValueOfCode(text)));
  if (!ambiguous) return AppendQuotedField(text, out);
  AppendQuotedField(absl::StrCat(kTextMark, text), out);
}

}  // namespace parley

#include "modules/statistics/report/sections.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/report/csv_writer.h"
#include "modules/statistics/report/text_table.h"

namespace parley {

const Json& MemberOrNull(const Json& object, const char* key) {
  static const Json& null = *new Json;
  const Json* const member = object.Find(key);
  return member == nullptr ? null : *member;
}

std::string TextOrEmpty(const Json& json) {
  return json.AsString() == nullptr ? "" : *json.AsString();
}

std::vector<std::string> TextsInList(const Json& list) {
  std::vector<std::string> texts;
  for (const Json& item : list.items()) texts.push_back(TextOrEmpty(item));
  return texts;
}

std::string SectionsText(const Json& result) {
  std::string text;
  for (const Json& section : MemberOrNull(result, "sections").items()) {
    std::vector<std::vector<std::string>> table;
    for (const Json& line : MemberOrNull(section, "table").items()) {
      table.push_back(TextsInList(line));
      table.back().resize(std::max<size_t>(table[0].size(), 1));
    }
    if (table.empty()) continue;
    absl::StrAppend(&text, "\n",
                    VisibleLines({TextOrEmpty(MemberOrNull(section, "title"))}),
                    AlignColumns(table));
  }
  const std::string notes =
      VisibleLines(TextsInList(MemberOrNull(result, "notes")));
  return notes.empty() ? text : absl::StrCat(text, "\n", notes);
}

std::string RecordsCsv(const Json& result) {
  Json records = Json::Array();
  for (const auto& [name, list] : result.members()) {
    if (name == "sections" || name == "notes" || name == "warnings") continue;
    for (const Json& item : list.items()) {
      Json record = Json::Object();
      record.Set("analysis", name);
      for (const auto& [key, value] : item.members()) record.Set(key, value);
      records.Add(std::move(record));
    }
  }
  return CsvOfRecords(records);
}

}  // namespace parley

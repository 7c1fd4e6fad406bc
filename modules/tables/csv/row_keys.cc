#include "modules/tables/csv/row_keys.h"

#include <xxhash.h>

#include <algorithm>
#include <string>

#include "common/data/csv/csv_number.h"
#include "common/data/spelling.h"
#include "common/data/splits/stable_split.h"
#include "common/wire/checksum.h"

namespace parley {

CsvRowKeys::CsvRowKeys(const CsvOptions& options, const CsvLayout& layout) {
  for (size_t i = 0; i < layout.file_columns; ++i) {
    const std::string name = NameKey(layout.names[i]);
    const auto is_named = [&](const std::string& other) {
      return NameKey(other) == name ||
             std::ranges::any_of(options.renamed, [&](const auto& names) {
               return names.second == other && NameKey(names.first) == name;
             });
    };
    const bool used = options.use.empty() || is_named(options.target) ||
                      std::ranges::any_of(options.use, is_named);
    if (used && !name.empty() &&
        std::ranges::none_of(options.ignore, is_named)) {
      columns_.emplace_back(i, KeyOfId(name));
    }
  }
  if (!options.finds_persons || layout.group) return;
  const std::string unit = NameKey(TableSnapshot::UnitColumn(options.path));
  for (size_t i = 0; i < layout.file_columns && !unit.empty(); ++i) {
    if (NameKey(layout.names[i]) == unit) persons_.index = i;
  }
  if (!persons_.index) persons_ = FindPersonColumn(options, layout);
}

uint64_t CsvRowKeys::KeyOf(const CsvRows& rows) const {
  const CsvLayout& layout = rows.layout();
  if (layout.group) {
    return KeyOfId(ComposedText(rows.row().field(*layout.group)));
  }
  if (persons_.index && *persons_.index < rows.written().size()) {
    const absl::string_view person = rows.written()[*persons_.index];
    if (!IsMissing(person)) return KeyOfId(person);
  }
  return KeyOfValues(rows);
}

uint64_t CsvRowKeys::KeyOfValues(const CsvRows& rows) const {
  const CsvLayout& layout = rows.layout();
  uint64_t key = 0;
  for (const auto& [column, seed] : columns_) {
    if (column >= rows.written().size()) break;
    const absl::string_view field = rows.written()[column];
    if (IsMissing(field)) continue;
    double number = 0;
    key += ReadNumber(field, layout.decimal, number) == nullptr
               ? XXH3_64bits_withSeed(&number, sizeof(number), seed)
               : XXH3_64bits_withSeed(field.data(), field.size(), seed);
  }
  return key;
}

uint64_t HashOfWrittenRow(const CsvRows& rows, std::string& buffer) {
  const std::vector<absl::string_view>& fields = rows.written();
  const auto is_apart = [](absl::string_view a, absl::string_view b) {
    return reinterpret_cast<uintptr_t>(a.end()) + 1 !=
           reinterpret_cast<uintptr_t>(b.begin());
  };
  // The fields of a plain line are copied at once.
  if (std::ranges::adjacent_find(fields, is_apart) == fields.end()) {
    buffer.assign(fields.front().begin(), fields.back().end()) += '\0';
    for (const absl::string_view field : fields)
      buffer[field.end() - fields.front().begin()] = '\0';
  } else {
    buffer.clear();
    for (const absl::string_view field : fields)
      buffer.append(field.begin(), field.end()) += '\0';
  }
  return Checksum(buffer);
}

}  // namespace parley

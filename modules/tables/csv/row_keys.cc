#include "modules/tables/csv/row_keys.h"

#include <xxhash.h>

#include <algorithm>
#include <string>

#include "common/data/csv/csv_number.h"
#include "common/data/spelling.h"
#include "common/data/splits/stable_split.h"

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
}

uint64_t CsvRowKeys::KeyOf(const CsvRows& rows) const {
  const CsvLayout& layout = rows.layout();
  if (layout.group) {
    return KeyOfId(ComposedText(rows.row().field(*layout.group)));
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

}  // namespace parley

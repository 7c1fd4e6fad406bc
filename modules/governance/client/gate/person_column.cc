#include "modules/governance/client/gate/person_column.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <utility>
#include <variant>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/strip.h"
#include "common/setup/own_data_form.h"
#include "common/wire/checksum.h"
#include "modules/tables/csv/csv_rows.h"
#include "modules/tables/csv/identifier_names.h"
#include "modules/tables/prepare/site_checks.h"
#include "modules/tables/sources/column_types.h"

namespace parley {
namespace {

// A column with fewer values has groups, such as patients and controls.
constexpr int64_t kFewestPersons = 10;
// Codes of diagnoses and procedures have fewer digits.
constexpr int kFewestDigitsOfId = 5;

bool LooksLikeIdentifier(absl::string_view name, const TableCell& cell) {
  if (absl::StartsWithIgnoreCase(name, "zip") ||
      absl::StartsWithIgnoreCase(name, "post"))
    return false;
  const absl::string_view field = cell.text();
  return !field.empty() && absl::ascii_isalpha(field[0]) &&
         std::search_n(field.begin(), field.end(), kFewestDigitsOfId, true,
                       [](char c, bool) { return absl::ascii_isdigit(c); }) !=
             field.end();
}

// Finds visits whose identifier has been removed. Most rows then repeat several
// values of the row before, such as the age and the height. Returns the one of
// these columns that has the most values, since it nearly identifies a person.
std::string FindRepeatedTraits(const CsvOptions& csv) {
  constexpr int64_t kMostRows = 5000;
  constexpr size_t kFewestValues = 20;
  constexpr int kFewestTraits = 3;
  absl::StatusOr<CsvRows> rows = OpenColumns(csv);
  if (!rows.ok()) return "";
  struct Values {
    absl::flat_hash_map<std::string, int64_t> rows;
    std::string last;
    int64_t repeats = 0;
  };
  std::vector<Values> columns(rows->layout().file_columns);
  double count = 0;
  for (; count < kMostRows && rows->Next().value_or(false); ++count) {
    for (size_t i = 0; i < columns.size(); ++i) {
      const std::string field(rows->row().field(i));
      ++columns[i].rows[field];
      columns[i].repeats += std::exchange(columns[i].last, field) == field;
    }
  }
  int traits = 0;
  std::multimap<size_t, std::string> detailed;  // By their numbers of values.
  for (size_t i = 0; i < columns.size(); ++i) {
    double chance = 0;  // That two rows agree.
    for (const auto& [value, own] : columns[i].rows)
      chance += std::pow(static_cast<double>(own) / count, 2);
    const double share = static_cast<double>(columns[i].repeats) / count;
    const auto values = static_cast<double>(columns[i].rows.size());
    // Sorting by a column gives no more runs than values.
    const bool is_sorted =
        values < kFewestValues && (1 - share) * count < 2 * values;
    if (is_sorted || share - chance <= 0.45 * (1 - chance)) continue;
    ++traits;
    if (values >= kFewestValues && chance < 0.1)
      detailed.emplace(columns[i].rows.size(), rows->layout().names[i]);
  }
  if (traits < kFewestTraits || detailed.size() < 2) return "";
  const std::string& name = detailed.rbegin()->second;
  return IsConfirmed(csv.confirmed, name) ? "" : name;
}

}  // namespace

std::string FindRecurringPersons(const std::string& spec) {
  const CsvOptions csv = std::get<CsvOptions>(*ReadOwnDataForm(spec));
  absl::StatusOr<CsvRows> rows = OpenColumns(csv);
  // The run itself reports a file that cannot be read.
  if (!rows.ok() || !rows->Next().value_or(false)) return "";
  struct Values {
    absl::flat_hash_set<uint64_t> distinct;
    int64_t rows = 0;
  };
  std::map<size_t, Values> candidates;
  for (size_t i = 0; i < rows->layout().file_columns; ++i) {
    const std::string& name = rows->layout().names[i];
    if (!IsConfirmed(csv.confirmed, name) &&
        (IsNameOfIdentifier(name) ||
         LooksLikeIdentifier(name, rows->row()[i]))) {
      candidates[i];
    }
  }
  if (candidates.empty()) return FindRepeatedTraits(csv);
  do {
    for (auto& [i, values] : candidates) {
      if (rows->row().missing(i)) continue;
      values.distinct.insert(Checksum(rows->row().field(i)));
      ++values.rows;
    }
  } while (rows->Next().value_or(false));
  // A few duplicates do not make a group of min_rows rows much smaller.
  for (const auto& [i, values] : candidates) {
    const int64_t persons = std::ssize(values.distinct);
    if (persons >= kFewestPersons && 10 * persons < 9 * values.rows)
      return rows->layout().names[i];
  }
  return "";
}

}  // namespace parley

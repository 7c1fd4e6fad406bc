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
#include "modules/tables/csv/row_keys.h"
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

constexpr int64_t kMostSampledRows = 5000;
// A column with so many values, of which none is common, tells persons apart.
constexpr size_t kFewestValues = 20;
constexpr double kMostChance = 0.1;

struct SampledColumn {
  bool IsDetailed() const {
    return rows.size() >= kFewestValues && chance < kMostChance;
  }

  std::string name;
  absl::flat_hash_map<std::string, int64_t> rows;  // By value.
  int64_t repeats = 0;  // Rows with the value of the row before.
  double chance = 0;    // That any two rows agree.
};

struct Sample {
  // Returns the detailed column with the most values among those that pass.
  template <typename Test>
  std::string MostDetailed(Test passes) const {
    const SampledColumn* best = nullptr;
    for (const SampledColumn& column : columns) {
      if (column.IsDetailed() && passes(column) &&
          (best == nullptr || column.rows.size() > best->rows.size()))
        best = &column;
    }
    return best == nullptr ? "" : best->name;
  }

  std::vector<SampledColumn> columns;
  double rows = 0;
  double copies = 0;  // Rows that equal an earlier one.
};

Sample SampleOf(const CsvOptions& csv) {
  Sample sample;
  absl::StatusOr<CsvRows> rows = OpenColumns(csv);
  if (!rows.ok()) return sample;
  sample.columns.resize(rows->layout().file_columns);
  std::vector<std::string> last(sample.columns.size());
  absl::flat_hash_set<uint64_t> seen;
  std::string buffer;
  while (sample.rows < kMostSampledRows && rows->Next().value_or(false)) {
    ++sample.rows;
    sample.copies += !seen.insert(HashOfWrittenRow(*rows, buffer)).second;
    for (size_t i = 0; i < last.size(); ++i) {
      const std::string field(rows->row().field(i));
      ++sample.columns[i].rows[field];
      sample.columns[i].repeats += std::exchange(last[i], field) == field;
    }
  }
  for (size_t i = 0; i < last.size(); ++i) {
    SampledColumn& column = sample.columns[i];
    column.name = rows->layout().names[i];
    for (const auto& [value, own] : column.rows)
      column.chance += std::pow(static_cast<double>(own) / sample.rows, 2);
  }
  return sample;
}

// Finds visits whose identifier has been removed. Most rows then repeat several
// values of the row before, such as the age and the height. Returns the one of
// these columns that has the most values, since it nearly identifies a person.
std::string FindRepeatedTraits(const CsvOptions& csv) {
  constexpr int kFewestTraits = 3;
  const Sample sample = SampleOf(csv);
  const auto is_trait = [&sample](const SampledColumn& column) {
    const double share = static_cast<double>(column.repeats) / sample.rows;
    const auto values = static_cast<double>(column.rows.size());
    // Sorting by a column gives no more runs than values.
    const bool is_sorted =
        values < kFewestValues && (1 - share) * sample.rows < 2 * values;
    return !is_sorted && share - column.chance > 0.45 * (1 - column.chance);
  };
  const auto is_detailed_trait = [&](const SampledColumn& column) {
    return is_trait(column) && column.IsDetailed();
  };
  if (std::ranges::count_if(sample.columns, is_trait) < kFewestTraits ||
      std::ranges::count_if(sample.columns, is_detailed_trait) < 2)
    return "";
  const std::string name = sample.MostDetailed(is_trait);
  return IsConfirmed(csv.confirmed, name) ? "" : name;
}

}  // namespace

std::string FindTraitOfCopies(const std::string& spec) {
  const Sample sample = SampleOf(std::get<CsvOptions>(*ReadOwnDataForm(spec)));
  // If the columns were independent, this share of the rows would be copies.
  double by_chance = sample.rows / 2;
  for (const SampledColumn& column : sample.columns) by_chance *= column.chance;
  if (sample.copies <= (0.05 + 2 * by_chance) * sample.rows) return "";
  return sample.MostDetailed([](const SampledColumn&) { return true; });
}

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

#include "modules/tables/csv/person_columns.h"

#include <algorithm>
#include <cmath>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "common/data/csv/csv_number.h"
#include "common/data/spelling.h"
#include "common/wire/checksum.h"
#include "modules/tables/csv/data_records.h"

namespace parley {
namespace {

// A column with fewer values has groups, such as patients and controls.
constexpr size_t kFewestPersons = 10;
// Fewer suffice if each has one row for each day or visit.
constexpr size_t kFewestVisitors = 4;
// Codes of diagnoses and procedures have fewer digits.
constexpr int kFewestDigitsOfId = 5;
// Only identifiers are read to the end of the file.
constexpr int64_t kMostCountedRows = 5000;
// A column with so many values, of which none is common, tells persons apart.
constexpr size_t kFewestTraitValues = 20;
constexpr double kMostAgreement = 0.1;
constexpr int kFewestTraits = 3;
constexpr size_t kMostComparedRows = 2000;
constexpr size_t kMostComparedColumns = 300;
constexpr double kMostVisits = 50;

bool LooksLikeIdentifier(absl::string_view name, absl::string_view field) {
  if (absl::StartsWithIgnoreCase(name, "zip") ||
      absl::StartsWithIgnoreCase(name, "post"))
    return false;
  return !field.empty() && absl::ascii_isalpha(field[0]) &&
         std::search_n(field.begin(), field.end(), kFewestDigitsOfId, true,
                       [](char c, bool) { return absl::ascii_isdigit(c); }) !=
             field.end();
}

bool IsNameOfOccasion(const std::string& name) {
  constexpr absl::string_view kBeginnings[] = {
      "time",   "date",    "day",   "week", "month",  "year",    "hour",
      "minute", "quarter", "visit", "wave", "period", "session", "occasion"};
  const std::vector<std::string> words =
      absl::StrSplit(absl::AsciiStrToLower(name), absl::ByAnyChar(" _.-"));
  return absl::c_any_of(words, [&](const std::string& word) {
    return absl::c_any_of(kBeginnings, [&](absl::string_view beginning) {
      return absl::StartsWith(word, beginning);
    });
  });
}

struct ColumnCounts {
  void Add(absl::string_view field) {
    const uint64_t value = Checksum(field);
    if (first_values.size() < kMostComparedRows)
      first_values.push_back(IsMissing(field) ? 0 : value);
    if (may_be_identifier && IsMissing(field)) return;
    ++rows;
    ++rows_by_value[value];
    repeats += std::exchange(last_value, value) == value;
  }

  // Returns the chance that any two rows have the same value.
  double Agreement() const {
    int64_t pairs = 0;
    for (const auto& [value, count] : rows_by_value) pairs += count * count;
    return static_cast<double>(pairs) / std::max(rows * rows, 1.0);
  }

  // A few duplicates do not make a group of min_rows rows much smaller.
  bool Recurs() const {
    return static_cast<double>(rows_by_value.size()) < 0.9 * rows;
  }

  bool IsRecurringIdentifier() const {
    return may_be_identifier && rows_by_value.size() >= kFewestPersons &&
           Recurs();
  }

  bool IsUniqueIdentifier() const { return may_be_identifier && !Recurs(); }

  // A person's trait, such as the age, is the same from one visit to the next.
  bool IsTrait() const {
    // Sorting by a column gives no more runs of equal values than values.
    const bool is_sorted =
        rows_by_value.size() < kFewestTraitValues &&
        rows - repeats < 2 * static_cast<double>(rows_by_value.size());
    const double chance = Agreement();
    return !is_sorted && repeats > rows * (chance + 0.45 * (1 - chance));
  }

  // Returns whether the rows of each of many values follow each other.
  bool HasBlocks() const {
    return rows_by_value.size() >= kFewestPersons &&
           rows - repeats < 1.2 * static_cast<double>(rows_by_value.size());
  }

  bool IsDetailed() const {
    return rows_by_value.size() >= kFewestTraitValues &&
           Agreement() < kMostAgreement;
  }

  double RowsPerValue() const {
    return rows / static_cast<double>(rows_by_value.size());
  }

  bool may_be_identifier = false;
  std::vector<uint64_t> first_values;  // 0 stands for a missing one.
  absl::flat_hash_map<uint64_t, int64_t> rows_by_value;
  double rows = 0;
  double repeats = 0;  // Rows with the value of the row before.
  uint64_t last_value = 0;
};

using RowPairs = std::vector<std::pair<size_t, size_t>>;

// Pairs each row with the first one that has its value.
RowPairs PairsOfEqualRows(const std::vector<uint64_t>& values) {
  RowPairs pairs;
  absl::flat_hash_map<uint64_t, size_t> first;
  for (size_t row = 0; row < values.size(); ++row) {
    const auto [known, is_new] = first.emplace(values[row], row);
    if (!is_new && values[row] != 0) pairs.emplace_back(known->second, row);
  }
  return pairs;
}

bool MostlyAgree(const std::vector<uint64_t>& values, const RowPairs& pairs) {
  const int64_t equal = std::ranges::count_if(pairs, [&](const auto& pair) {
    return pair.second < values.size() &&
           values[pair.first] == values[pair.second];
  });
  return pairs.size() >= kFewestTraitValues &&
         10 * equal >= 9 * std::ssize(pairs);
}

// Returns the number of pairs of rows that agree in both columns.
double PairsEqualInBoth(const std::vector<uint64_t>& a,
                        const std::vector<uint64_t>& b) {
  absl::flat_hash_map<std::pair<uint64_t, uint64_t>, int64_t> rows;
  int64_t pairs = 0;
  for (size_t row = 0; row < std::min(a.size(), b.size()); ++row)
    pairs += rows[{a[row], b[row]}]++;
  return static_cast<double>(pairs);
}

// Returns whether the two columns are a key together, and not by chance.
bool AreKeyTogether(const std::vector<uint64_t>& a,
                    const std::vector<uint64_t>& b) {
  constexpr double kFewestExpectedPairs = 12;
  const auto rows = static_cast<double>(a.size());
  const double by_chance =
      PairsEqualInBoth(a, a) * PairsEqualInBoth(b, b) / (rows * (rows - 1) / 2);
  return by_chance >= kFewestExpectedPairs &&
         10 * PairsEqualInBoth(a, b) <= by_chance;
}

struct TableCounts {
  // Returns the trait with the most values, if the rows are visits.
  std::optional<size_t> FindTrait() const {
    int traits = 0;
    std::vector<size_t> detailed;
    for (size_t i = 0; i < columns.size(); ++i) {
      if (!columns[i].IsTrait()) continue;
      ++traits;
      if (columns[i].IsDetailed()) detailed.push_back(i);
    }
    if (traits < kFewestTraits || detailed.size() < 2) return std::nullopt;
    return std::ranges::max(detailed, {}, [this](size_t i) {
      return columns[i].rows_by_value.size();
    });
  }

  // Returns a column whose rows of one value share several traits, wherever
  // they stand in the file. That is an identifier with an unusual name.
  std::optional<size_t> FindKey() const {
    std::vector<size_t> detailed;
    for (size_t i = 0; i < std::min(columns.size(), kMostComparedColumns);
         ++i) {
      if (columns[i].IsDetailed()) detailed.push_back(i);
    }
    std::optional<size_t> key;
    for (const size_t i : detailed) {
      const double visits = columns[i].RowsPerValue();
      if (visits < 1.5 || visits > kMostVisits ||
          (key && visits >= columns[*key].RowsPerValue()))
        continue;
      const RowPairs pairs = PairsOfEqualRows(columns[i].first_values);
      const auto is_trait = [&](size_t other) {
        // A column with as many values may be the same one in other units.
        return columns[other].RowsPerValue() > 1.05 * visits &&
               MostlyAgree(columns[other].first_values, pairs);
      };
      if (std::ranges::count_if(detailed, is_trait) >= 2) key = i;
    }
    return key;
  }

  // Returns a column each of whose values has one row for each occasion, as a
  // person has one for each visit. The occasion is known by its name, or else
  // by changing while the person stays the same.
  std::optional<size_t> FindPanel(const CsvLayout& layout) const {
    const std::vector<std::string>& names = layout.names;
    constexpr size_t kMostOccasions = 3;
    const size_t count = std::min(columns.size(), kMostComparedColumns);
    std::vector<size_t> all, named;
    for (size_t i = 0; i < count; ++i) {
      all.push_back(i);
      if (IsNameOfOccasion(names[i]) && named.size() < kMostOccasions)
        named.push_back(i);
    }
    bool has_tried_all = false;
    for (const size_t i : all) {
      const ColumnCounts& person = columns[i];
      if (person.rows_by_value.size() < kFewestVisitors ||
          person.RowsPerValue() < 1.5 || IsNameOfOccasion(names[i]) ||
          i == layout.target)
        continue;
      const bool has_blocks =
          person.HasBlocks() && !std::exchange(has_tried_all, true);
      for (const size_t occasion : has_blocks ? all : named) {
        if (AreKeyTogether(person.first_values, columns[occasion].first_values))
          return i;
      }
    }
    return std::nullopt;
  }

  // Returns a column whose blocks of rows each have one value of the target, as
  // the pupils of one school class may. A model would learn them by heart.
  std::optional<size_t> FindCluster(size_t target) const {
    constexpr double kFewestChanges =
        4;  // Fewer may be thresholds of a measurement.
    if (target >= columns.size() ||
        columns[target].rows - columns[target].repeats <= kFewestChanges)
      return std::nullopt;
    for (size_t i = 0; i < columns.size(); ++i) {
      const ColumnCounts& column = columns[i];
      if (i != target && column.HasBlocks() && column.RowsPerValue() >= 2 &&
          column.rows_by_value.size() > columns[target].rows_by_value.size() &&
          MostlyAgree(columns[target].first_values,
                      PairsOfEqualRows(column.first_values)) &&
          columns[target].Agreement() < 0.8)
        return i;
    }
    return std::nullopt;
  }

  bool HasCopies() const {
    const auto rows = static_cast<double>(sampled_rows);
    // If the columns were independent, this share of the rows would be copies.
    double by_chance = rows / 2;
    for (const ColumnCounts& column : columns) by_chance *= column.Agreement();
    return rows - static_cast<double>(different_rows.size()) >
               (0.05 + 2 * by_chance) * rows &&
           std::ranges::any_of(columns, &ColumnCounts::IsDetailed);
  }

  std::vector<ColumnCounts> columns;
  int64_t sampled_rows = 0;
  absl::flat_hash_set<uint64_t> different_rows;
};

TableCounts CountValues(const CsvOptions& options, const CsvLayout& layout) {
  TableCounts table;
  absl::StatusOr<DataRecords> records = DataRecords::Open(options, layout);
  if (!records.ok()) return table;
  table.columns.resize(layout.file_columns);
  bool has_identifier = false;
  while ((has_identifier || table.sampled_rows < kMostCountedRows) &&
         records->Next().value_or(false)) {
    const std::vector<absl::string_view>& fields = records->current().fields();
    const bool samples = table.sampled_rows < kMostCountedRows;
    uint64_t key = 0;
    for (size_t i = 0; i < std::min(fields.size(), table.columns.size()); ++i) {
      ColumnCounts& column = table.columns[i];
      if (table.sampled_rows == 0) {
        column.may_be_identifier =
            IsNameOfIdentifier(layout.names[i]) ||
            LooksLikeIdentifier(layout.names[i], fields[i]);
        has_identifier |= column.may_be_identifier;
      }
      if (samples || column.may_be_identifier) column.Add(fields[i]);
      key = 31 * key + column.last_value;
    }
    if (!samples) continue;
    ++table.sampled_rows;
    table.different_rows.insert(key);
  }
  return table;
}

}  // namespace

bool IsNameOfIdentifier(std::string name) {
  std::erase_if(name, [](char c) { return !absl::ascii_isalnum(c); });
  absl::AsciiStrToLower(&name);
  constexpr absl::string_view kWhole[] = {
      "id",        "pid",     "mrn",        "ssn",
      "nhsnumber", "userid",  "customerid", "clientid",
      "studentid", "childid", "employeeid", "respondentid"};
  constexpr absl::string_view kPersons[] = {"patient",     "pat",   "person",
                                            "subject",     "subj",  "usubj",
                                            "participant", "member"};
  constexpr absl::string_view kEndings[] = {"",   "id",  "no",
                                            "nr", "num", "number"};
  return absl::c_linear_search(kWhole, name) ||
         absl::c_any_of(kPersons, [&](absl::string_view person) {
           absl::string_view rest = name;
           return absl::ConsumePrefix(&rest, person) &&
                  absl::c_linear_search(kEndings, rest);
         });
}

PersonColumn FindPersonColumn(const CsvOptions& options,
                              const CsvLayout& layout) {
  const auto is_allowed = [&](size_t i) {
    return std::ranges::count(options.confirmed, NameKey(layout.names[i]),
                              NameKey) == 0;
  };
  const TableCounts table = CountValues(options, layout);
  for (size_t i = 0; i < table.columns.size(); ++i) {
    if (table.columns[i].IsRecurringIdentifier() && is_allowed(i))
      return {.index = i,
              .is_identifier = true,
              .rows_per_person = table.columns[i].RowsPerValue()};
  }
  std::optional<size_t> found =
      layout.target ? table.FindCluster(*layout.target) : std::nullopt;
  const std::optional<size_t> trait = found ? std::nullopt : table.FindTrait();
  if (!found) found = trait ? trait : table.FindKey();
  if (!found) found = table.FindPanel(layout);
  if (found && is_allowed(*found)) {
    const ColumnCounts& column = table.columns[*found];
    // Several persons share a trait's value, but each has one run of rows.
    return {
        .index = found,
        .is_trait = trait.has_value(),
        .has_unique_ids = std::ranges::any_of(
            table.columns, &ColumnCounts::IsUniqueIdentifier),
        .rows_per_person = trait ? column.rows / (column.rows - column.repeats)
                                 : column.RowsPerValue()};
  }
  if (!table.HasCopies()) return {};
  return {.has_copies = true,
          .rows_per_person = static_cast<double>(table.sampled_rows) /
                             static_cast<double>(table.different_rows.size())};
}

}  // namespace parley

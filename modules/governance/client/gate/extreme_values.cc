#include "modules/governance/client/gate/extreme_values.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <set>
#include <vector>

#include "common/base/status_macros.h"
#include "modules/governance/client/gate/rare_persons.h"
#include "modules/statistics/description/site_table.h"
#include "modules/tables/csv/csv_rows.h"

namespace parley {
namespace {

struct Replacement {
  int64_t median_row = -1;  // Without one, the cells become empty.
  std::set<int64_t> rows;
};

// Each row is a person. `rows` have values.
std::set<int64_t> IsolatedRows(const std::vector<double>& values,
                               const RowList& rows,
                               const DisclosureRules& rules) {
  std::vector<double> column(rows.size(), 1);
  ColumnSpace space(std::ssize(rows));
  space.Add(column);
  for (size_t i = 0; i < rows.size(); ++i) column[i] = values[rows[i]];
  space.Add(column);
  return IsolatedPersons(space, rows, rules.max_leverage, rules.min_persons);
}

Replacement FindInColumn(std::vector<double> values,
                         const std::vector<bool>& trains,
                         const DisclosureRules& rules) {
  Replacement found;
  RowList all = RowsWithValues(values), training = all;
  // So few values have no typical one, and any of them may be extreme.
  if (std::ssize(all) < rules.min_persons) {
    found.rows.insert(all.begin(), all.end());
    return found;
  }
  // The coordinator knows the pooled count of a flag, as that of a category.
  const auto is_flag = [&](int64_t row) {
    return values[row] == 0 || values[row] == 1;
  };
  if (std::ranges::all_of(all, is_flag)) return found;
  std::erase_if(training, [&](int64_t row) { return !trains[row]; });
  std::ranges::stable_sort(all, {}, [&](int64_t row) { return values[row]; });
  found.median_row = all[all.size() / 2];
  // Without one extreme value, the next one may stand out.
  for (size_t before = SIZE_MAX; before != found.rows.size();) {
    before = found.rows.size();
    for (const RowList* const rows : {&all, &training}) {
      if (std::ssize(*rows) < rules.min_persons) continue;
      for (const int64_t row : IsolatedRows(values, *rows, rules)) {
        values[row] = values[found.median_row];
        found.rows.insert(row);
      }
    }
  }
  return found;
}

}  // namespace

absl::StatusOr<TableSnapshot::CellEdits> FindExtremeValues(
    const std::string& spec, const v1::RunConfig& config,
    const DisclosureRules& rules, const RowCensus& census) {
  const CsvOptions csv = ReaderOptions(spec, config, RowReader::kSurvey);
  PARLEY_ASSIGN_OR_RETURN(CsvRows reader, CsvRows::Open(csv));
  std::map<size_t, SiteColumn> columns;
  std::vector<int64_t> places;  // Of the rows, as in CellEdits.
  while (true) {
    PARLEY_ASSIGN_OR_RETURN(const bool more, reader.Next());
    if (!more) break;
    places.push_back(reader.counts().offered);
    for (const size_t column : reader.layout().features)
      columns[column].Add(reader.row()[column]);
  }
  if (places.size() != census.persons.size()) return RowsChangedError();

  std::map<size_t, Replacement> replacements;
  for (const auto& [index, column] : columns) {
    if (column.has_texts()) continue;
    Replacement found = FindInColumn(column.numbers(), census.trains, rules);
    if (!found.rows.empty()) replacements[index] = std::move(found);
  }
  TableSnapshot::CellEdits edits;
  for (const auto& [column, replacement] : replacements) {
    for (const int64_t row : replacement.rows) edits[places[row]][column] = "";
  }
  if (edits.empty()) return edits;

  PARLEY_ASSIGN_OR_RETURN(CsvRows again, CsvRows::Open(csv));
  for (int64_t row = 0; row < std::ssize(places); ++row) {
    PARLEY_ASSIGN_OR_RETURN(const bool more, again.Next());
    if (!more) return RowsChangedError();
    for (const auto& [column, replacement] : replacements) {
      if (row != replacement.median_row) continue;
      for (const int64_t extreme : replacement.rows)
        edits[places[extreme]][column] = std::string(again.row().field(column));
    }
  }
  return edits;
}

}  // namespace parley

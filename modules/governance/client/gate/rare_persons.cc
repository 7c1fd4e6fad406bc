#include "modules/governance/client/gate/rare_persons.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <utility>
#include <vector>

#include "common/base/status_macros.h"
#include "common/config/model_options.h"
#include "common/config/run_queries.h"
#include "common/config/weights_column.h"
#include "common/config/workload.h"
#include "modules/governance/client/gate/rare_values.h"
#include "modules/statistics/description/site_table.h"
#include "modules/tables/csv/csv_rows.h"

namespace parley {
namespace {

using Terms = std::vector<std::vector<double>>;

// Adds the terms that the survey may make of a column. Any rare category may be
// frequent at another site, and so get a term.
void AddTerms(const SiteColumn& column, bool is_categorical, int64_t min_rows,
              Terms& terms) {
  if (!is_categorical) {
    terms.push_back(column.numbers());
    return;
  }
  const SiteColumn::Levels levels = column.ToLevels();
  std::map<int32_t, int64_t> counts;
  for (const int32_t level : levels.of_row) ++counts[level];
  // The survey drops a column such as an identifier.
  if (std::ranges::none_of(counts, [&](const auto& count) {
        return count.first >= 0 && count.second >= min_rows;
      })) {
    return;
  }
  for (const auto& [level, count] : counts) {
    if (terms.size() > kMostSearchedTerms) return;
    std::vector<double>& term = terms.emplace_back();
    for (const int32_t own : levels.of_row) term.push_back(own == level);
  }
}

// A survey takes the sums of small whole numbers for counts.
bool IsMeasurement(const SiteColumn& column) {
  return !column.has_texts() &&
         std::ranges::any_of(column.numbers(), [](double x) {
           return std::abs(x) > 10 || x > std::floor(x);
         });
}

// Such a column has little information, so it is not worth a person's row.
bool IsMostlyZero(const SiteColumn& column) {
  return 2 * std::ranges::count(column.numbers(), 0.0) >
         std::ssize(column.numbers());
}

// Missing values count as the mean, as they roughly will in the model.
ColumnSpace SpaceOfTerms(const Terms& terms, const RowList& rows) {
  ColumnSpace space(std::ssize(rows));
  std::vector<double> values(rows.size(), 1);
  space.Add(values);
  for (const std::vector<double>& term : terms) {
    double sum = 0, count = 0;
    for (const int64_t row : rows) {
      if (std::isnan(term[row])) continue;
      sum += term[row];
      ++count;
    }
    if (count == 0) continue;
    for (size_t i = 0; i < rows.size(); ++i)
      values[i] = std::isnan(term[rows[i]]) ? sum / count : term[rows[i]];
    space.Add(values);
  }
  return space;
}

std::set<int64_t> PersonsOfRareClasses(const SiteColumn& outcome,
                                       const RowCensus& census,
                                       int64_t min_persons) {
  const SiteColumn::Levels classes = outcome.ToLevels();
  std::set<int64_t> rare;
  if (classes.names.size() <= kMaxRecodedValues) return rare;
  std::map<int32_t, std::set<int64_t>> members;
  for (size_t row = 0; row < classes.of_row.size(); ++row)
    members[classes.of_row[row]].insert(census.persons[row]);
  for (auto& [label, persons] : members) {
    if (std::ssize(persons) < min_persons) rare.merge(persons);
  }
  return rare;
}

}  // namespace

bool IsRareTerm(std::vector<double> term, int64_t min_persons) {
  std::erase_if(term, [](double x) { return std::isnan(x); });
  if (term.empty()) return true;
  const auto middle = term.begin() + std::ssize(term) / 2;
  std::nth_element(term.begin(), middle, term.end());
  return std::ssize(term) - std::ranges::count(term, *middle) < min_persons;
}

std::set<int64_t> IsolatedPersons(const ColumnSpace& space,
                                  absl::Span<const int64_t> persons,
                                  double max_leverage, int64_t min_persons) {
  std::set<int64_t> isolated = space.Isolated(persons, max_leverage);
  if (isolated.empty() && min_persons > 2) return space.IsolatedPairs(persons);
  return isolated;
}

bool LeavesOutRarePersons(const DisclosureRules& rules,
                          const v1::RunConfig& config) {
  const v1::Data& data = config.data();
  return rules.max_leverage < 1 && HasModel(config) &&
         !WorkloadOf(config).selects_columns && !config.evaluation().only() &&
         !config.privacy().has_dp() && data.has_prepare() &&
         data.formula().empty() && data.where().empty() &&
         data.derive().empty() && WeightsColumnOf(config).empty();
}

absl::StatusOr<std::set<uint64_t>> FindRarePersons(
    const std::string& spec, const v1::RunConfig& config,
    const DisclosureRules& rules, const RowCensus& census,
    const std::vector<bool>& searched, RareSearch search, int64_t most) {
  PARLEY_ASSIGN_OR_RETURN(
      CsvRows reader,
      CsvRows::Open(ReaderOptions(spec, config, RowReader::kSurvey)));
  PARLEY_ASSIGN_OR_RETURN(PersonHasher hash_of,
                          PersonHasher::Create(spec, rules.unit_column));
  const CsvLayout& layout = reader.layout();
  std::set<uint64_t> found;
  std::vector<SiteColumn> columns(
      search == RareSearch::kNoColumns ? 0 : layout.features.size());
  if (!layout.target || columns.size() > kMostSearchedTerms) return found;
  SiteColumn outcome;
  std::vector<uint64_t> hashes;
  while (true) {
    PARLEY_ASSIGN_OR_RETURN(const bool more, reader.Next());
    if (!more) break;
    hashes.push_back(hash_of(reader));
    for (size_t i = 0; i < columns.size(); ++i)
      columns[i].Add(reader.row()[layout.features[i]]);
    outcome.Add(reader.row()[*layout.target]);
  }
  if (hashes.size() != census.persons.size()) return RowsChangedError();

  const bool has_classes = TargetKindOf(config.model()) != TargetKind::kReal;
  Terms terms, alone;
  for (const SiteColumn& column : columns) {
    const int64_t min_rows = config.data().prepare().min_rows();
    if (search == RareSearch::kCommonTerms && IsMeasurement(column) &&
        IsMostlyZero(column)) {
      AddTerms(column, /*is_categorical=*/false, min_rows, alone);
    }
    Terms own;
    AddTerms(column, column.has_texts(), min_rows, own);
    for (std::vector<double>& term : own) {
      if (search == RareSearch::kAllColumns ||
          !IsRareTerm(term, rules.min_persons))
        terms.push_back(std::move(term));
    }
    if (terms.size() > kMostSearchedTerms) return found;
  }
  AddTerms(outcome, has_classes, 1, terms);

  std::set<int64_t> rare;
  if (has_classes && !rules.pools_model)
    rare = PersonsOfRareClasses(outcome, census, rules.min_persons);
  RowList rows = RowCensus::ListOf(searched);
  // Without an isolated person, the next most extreme one may be isolated.
  while (std::ssize(rare) <= most) {
    std::erase_if(
        rows, [&](int64_t row) { return rare.contains(census.persons[row]); });
    std::vector<int64_t> persons;
    for (const int64_t row : rows) persons.push_back(census.persons[row]);
    std::set<int64_t> isolated =
        IsolatedPersons(SpaceOfTerms(terms, rows), persons, rules.max_leverage,
                        rules.min_persons);
    for (const std::vector<double>& term : alone)
      isolated.merge(
          SpaceOfTerms({term}, rows).Isolated(persons, rules.max_leverage));
    if (isolated.empty()) break;
    rare.merge(isolated);
  }
  for (size_t row = 0; row < hashes.size(); ++row) {
    if (rare.contains(census.persons[row])) found.insert(hashes[row]);
  }
  return found;
}

absl::StatusOr<std::set<uint64_t>> FindCompanions(const std::string& spec,
                                                  const v1::RunConfig& config,
                                                  const DisclosureRules& rules,
                                                  int64_t count) {
  PARLEY_ASSIGN_OR_RETURN(
      CsvRows reader,
      CsvRows::Open(ReaderOptions(spec, config, RowReader::kSurvey)));
  PARLEY_ASSIGN_OR_RETURN(PersonHasher hash_of,
                          PersonHasher::Create(spec, rules.unit_column));
  std::set<uint64_t> least;
  while (true) {
    PARLEY_ASSIGN_OR_RETURN(const bool more, reader.Next());
    if (!more) return least;
    least.insert(hash_of(reader));
    if (std::ssize(least) > count) least.erase(*least.rbegin());
  }
}

}  // namespace parley

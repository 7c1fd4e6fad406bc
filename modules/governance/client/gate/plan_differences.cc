#include "modules/governance/client/gate/plan_differences.h"

#include <algorithm>
#include <bit>
#include <map>
#include <set>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/setup/own_data_form.h"
#include "common/wire/checksum.h"
#include "modules/governance/client/gate/row_census.h"
#include "modules/governance/rules/study_plan.h"
#include "modules/tables/csv/csv_rows.h"
#include "modules/tables/survey/provenance.h"

namespace parley {
namespace {

constexpr size_t kMaxNamedDifferences = 6;
constexpr size_t kMaxPlannedLevels = 11;  // As in Table 1, with missing values.
constexpr size_t kMaxListedPersons = 100'000;  // A request has at most 4 MiB.

struct PlannedColumn {
  // The values are hashes, except for these.
  enum : uint64_t { kMissing, kFalse, kTrue };

  std::string name;

  std::vector<uint64_t> values = {};
  std::map<uint64_t, RowList> levels = {};  // Empty if there are many.
};

// The plan's population.
struct PlannedTable {
  std::vector<uint64_t> persons;
  std::vector<PlannedColumn> columns, filters;
};

uint64_t ValueKey(const TableCell& cell) {
  if (cell.missing()) return PlannedColumn::kMissing;
  double x = 0;
  if (const std::optional<bool> truth = cell.sql_truth()) {
    x = *truth ? 1 : 0;
  } else if (cell.ToNumber(x) != nullptr) {
    return Checksum(cell.field());
  }
  return x == 0   ? PlannedColumn::kFalse
         : x == 1 ? PlannedColumn::kTrue
                  : std::bit_cast<uint64_t>(x);
}

// Opens some of the plan's columns and filters as a description would.
absl::StatusOr<CsvRows> OpenPlanned(const std::string& spec,
                                    const v1::StudyPlan& plan,
                                    const std::vector<std::string>& names) {
  v1::RunConfig run;
  run.mutable_describe();
  *run.mutable_study() = plan;
  run.mutable_study()->mutable_derive()->MergeFrom(plan.filter());
  run.mutable_data()->mutable_columns()->Assign(names.begin(), names.end());
  ApplyPlan(run);
  CsvOptions csv = ReaderOptions(spec, run, RowReader::kSurvey);
  if (!csv.use.empty() && !csv.target.empty()) csv.use.push_back(csv.target);
  csv.target.clear();
  csv.without_target = true;
  csv.skip_missing = false;
  return CsvRows::Open(csv);
}

absl::StatusOr<PlannedTable> ReadPlanned(const RunData& data,
                                         const v1::StudyPlan& plan) {
  PARLEY_ASSIGN_OR_RETURN(const auto form, ReadOwnDataForm(data.spec));
  if (!std::holds_alternative<CsvOptions>(form)) return PlannedTable();
  // The site may lack a column, and predictions need a model.
  std::vector<std::string> names;
  const auto add = [&](const std::string& name) {
    if (std::ranges::count(names, name) == 0 &&
        OpenPlanned(data.spec, plan, {name}).ok())
      names.push_back(name);
  };
  for (const auto* const list :
       {&plan.outcomes(), &plan.times(), &plan.covariates(), &plan.weights()})
    std::ranges::for_each(*list, add);
  const size_t count = names.size();
  for (const v1::DerivedColumn& filter : plan.filter()) add(filter.name());
  PARLEY_ASSIGN_OR_RETURN(CsvRows rows, OpenPlanned(data.spec, plan, names));
  PARLEY_ASSIGN_OR_RETURN(
      PersonHasher hash_of,
      PersonHasher::Create(data.spec, UnitColumnOf(data.site)));
  const std::vector<size_t>& fields = rows.layout().features;

  PlannedTable table;
  for (size_t i = 0; i < names.size(); ++i)
    (i < count ? table.columns : table.filters)
        .push_back({Printable(names[i])});
  for (int64_t row = 0;; ++row) {
    PARLEY_ASSIGN_OR_RETURN(const bool more, rows.Next());
    if (!more) return table;
    table.persons.push_back(hash_of(rows));
    for (size_t i = 0; i < names.size(); ++i) {
      PlannedColumn& column =
          i < count ? table.columns[i] : table.filters[i - count];
      const uint64_t value =
          column.values.emplace_back(ValueKey(rows.row()[fields[i]]));
      if (row == 0 || !column.levels.empty())
        column.levels[value].push_back(row);
      if (column.levels.size() > kMaxPlannedLevels) column.levels.clear();
    }
  }
}

class DifferenceFinder {
 public:
  DifferenceFinder(const PlannedTable& table, DisclosureRules rules)
      : table_(table),
        rules_(std::move(rules)),
        is_few_(table.persons.size()) {}

  SmallDifferences Run(bool has_folds) && {
    const RowList incomplete = FindMissingValues();
    CompareFilters();
    CompareColumns();
    if (!unnamed_.empty())
      Add(v1::SmallDifference::ROWS, unnamed_,
          Count(unnamed_, "has", "have") +
              " a rare combination of missing values, or another small "
              "difference; comparing two models could reveal their values.");
    FindSmallParts();
    const bool many_lack = !incomplete.empty() && !AreFew(incomplete);
    if (has_folds || many_lack || !table_.filters.empty()) {
      std::vector<std::string> causes;
      if (many_lack)
        causes.push_back(absl::StrCat(
            "missing values (", Count(incomplete, "has", "have"), " some)"));
      if (!table_.filters.empty()) causes.emplace_back("subgroups");
      if (has_folds) causes.emplace_back("folds");
      Add(v1::SmallDifference::PARTS, incomplete,
          absl::StrCat("Runs can also differ in more rows, through ",
                       absl::StrJoin(causes, " or "),
                       "; comparing them could reveal a patient who is unusual "
                       "among those."));
    }
    return std::move(found_);
  }

 private:
  template <typename Test>
  RowList Where(Test test) const {
    RowList rows = FirstRows(std::ssize(table_.persons));
    std::erase_if(rows, std::not_fn(test));
    return rows;
  }

  // Without identifiers, equal rows are different persons with one hash.
  std::vector<uint64_t> PersonsOf(const RowList& rows) const {
    std::vector<uint64_t> persons(rows.size());
    for (size_t i = 0; i < rows.size(); ++i)
      persons[i] = table_.persons[rows[i]];
    if (rules_.unit_column.empty()) return persons;
    std::ranges::sort(persons);
    persons.erase(std::unique(persons.begin(), persons.end()), persons.end());
    return persons;
  }

  bool AreFew(const RowList& rows) const {
    std::set<uint64_t> persons;
    return !rows.empty() && std::ranges::all_of(rows, [&](int64_t row) {
      persons.insert(rules_.unit_column.empty() ? row : table_.persons[row]);
      return std::ssize(persons) < rules_.min_persons;
    });
  }

  std::string Count(const RowList& rows, const char* singular,
                    const char* plural) const {
    const size_t count = PersonsOf(rows).size();
    return count == 1 ? absl::StrCat("1 patient ", singular)
                      : absl::StrCat(count, " patients ", plural);
  }

  void Add(v1::SmallDifference::Kind kind, const RowList& rows,
           std::string text) {
    v1::SmallDifference& added = found_.emplace_back();
    added.set_kind(kind);
    if (kind == v1::SmallDifference::PARTS)
      text += " Leaving out does not cover this.";
    added.set_text(std::move(text));
    std::vector<uint64_t> persons = PersonsOf(rows);
    persons.resize(std::min(persons.size(), kMaxListedPersons));
    added.mutable_persons()->Assign(persons.begin(), persons.end());
  }

  // Adds the rows if they are few. Without a `text`, they join a common entry.
  void AddIfFew(v1::SmallDifference::Kind kind, const RowList& rows,
                const char* singular = "", const char* plural = "",
                const std::string& text = "") {
    if (!AreFew(rows)) return;
    const bool names = !text.empty() && found_.size() < kMaxNamedDifferences;
    if (names)
      Add(kind, rows,
          absl::StrCat(Count(rows, singular, plural), " ", text,
                       " could reveal their values."));
    for (const int64_t row : rows) {
      if (!names && !is_few_[row]) unnamed_.push_back(row);
      is_few_[row] = true;
    }
  }

  // The complete rows of two models differ by whole patterns of missing values.
  // Returns all incomplete rows, those with the rarest patterns first.
  RowList FindMissingValues() {
    std::map<RowList, std::vector<std::string>> lacking;
    for (const PlannedColumn& column : table_.columns) {
      const RowList rows = Where([&](int64_t row) {
        return column.values[row] == PlannedColumn::kMissing;
      });
      if (AreFew(rows)) lacking[rows].push_back(column.name);
    }
    for (const auto& [rows, names] : lacking) {
      AddIfFew(
          v1::SmallDifference::ROWS, rows, "lacks", "lack",
          absl::StrCat(ListNames(names), "; comparing models with and without ",
                       names.size() == 1 ? "it" : "them"));
    }
    RowList incomplete;
    for (const RowList& rows :
         ByPattern(table_.columns, PlannedColumn::kMissing)) {
      if (std::ranges::none_of(
              table_.columns, [&](const PlannedColumn& column) {
                return column.values[rows[0]] == PlannedColumn::kMissing;
              }))
        continue;
      AddIfFew(v1::SmallDifference::ROWS, rows);
      incomplete.insert(incomplete.end(), rows.begin(), rows.end());
    }
    return incomplete;
  }

  // Groups the rows by which of the columns have `value`, the smallest group
  // first.
  std::vector<RowList> ByPattern(const std::vector<PlannedColumn>& columns,
                                 uint64_t value) const {
    std::map<std::string, size_t> places;
    std::vector<RowList> groups;
    std::string pattern(columns.size(), ' ');
    for (int64_t row = 0; row < std::ssize(table_.persons); ++row) {
      for (size_t i = 0; i < columns.size(); ++i)
        pattern[i] = columns[i].values[row] == value ? 'y' : 'n';
      const size_t place =
          places.try_emplace(pattern, groups.size()).first->second;
      (place < groups.size() ? groups[place] : groups.emplace_back())
          .push_back(row);
    }
    std::ranges::stable_sort(groups, {}, &RowList::size);
    return groups;
  }

  static bool Selects(const PlannedColumn& filter, int64_t row) {
    return filter.values[row] == PlannedColumn::kTrue;
  }

  void CompareFilters() {
    std::vector<const PlannedColumn*> earlier;
    for (const PlannedColumn& a : table_.filters) {
      // The site refuses such a subgroup.
      const RowList members =
          Where([&](int64_t row) { return Selects(a, row); });
      if (members.empty() || AreFew(members)) continue;
      AddIfFew(v1::SmallDifference::ROWS,
               Where([&](int64_t row) { return !Selects(a, row); }), "is",
               "are",
               "outside the subgroup " + a.name +
                   "; comparing it with all patients");
      for (const PlannedColumn* const b : earlier) {
        AddIfFew(v1::SmallDifference::ROWS, Where([&](int64_t row) {
                   return Selects(a, row) != Selects(*b, row);
                 }),
                 "is", "are",
                 absl::StrCat("in only one of the subgroups ", b->name, " and ",
                              a.name, "; comparing them"));
      }
      earlier.push_back(&a);
    }
  }

  void CompareColumns() {
    std::vector<const PlannedColumn*> earlier;
    for (const PlannedColumn& a : table_.columns) {
      // Two columns that are nearly constant or empty are always alike.
      if (!a.levels.empty() &&
          std::ranges::count_if(a.levels, [this](const auto& level) {
            return level.first != PlannedColumn::kMissing &&
                   !AreFew(level.second);
          }) < 2)
        continue;
      for (const PlannedColumn* const b : earlier) {
        int64_t equal = 0;
        const RowList rows = Where([&](int64_t row) {
          if (std::min(a.values[row], b->values[row]) ==
              PlannedColumn::kMissing)
            return false;
          equal += a.values[row] == b->values[row] ? 1 : 0;
          return a.values[row] != b->values[row];
        });
        if (equal >= 3 * rules_.min_persons)
          AddIfFew(v1::SmallDifference::VALUES, rows, "differs", "differ",
                   absl::StrCat("between ", b->name, " and ", a.name,
                                "; comparing results for the two"));
      }
      earlier.push_back(&a);
    }
  }

  // Finds rare categories, also within or outside a subgroup.
  void FindSmallParts() {
    for (const bool by_subgroup : {false, true}) {
      std::set<int64_t> all;
      std::vector<std::string> names;
      const auto add = [&](const RowList& rows, const std::string& name) {
        if (!AreFew(rows)) return;
        all.insert(rows.begin(), rows.end());
        if (names.empty() || names.back() != name) names.push_back(name);
      };
      for (const PlannedColumn& column : table_.columns) {
        for (const auto& [value, rows] : column.levels) {
          if (value == PlannedColumn::kMissing) continue;
          if (!by_subgroup) add(rows, column.name);
          if (!by_subgroup || AreFew(rows)) continue;
          for (const PlannedColumn& filter : table_.filters) {
            RowList inside, outside;
            for (const int64_t row : rows)
              (Selects(filter, row) ? inside : outside).push_back(row);
            add(inside, column.name);
            add(outside, column.name);
          }
          for (const PlannedColumn& other : table_.columns) {
            RowList lacking = rows;
            std::erase_if(lacking, [&](int64_t row) {
              return is_few_[row] ||
                     other.values[row] != PlannedColumn::kMissing;
            });
            add(lacking, column.name);
          }
        }
      }
      if (by_subgroup && table_.filters.size() > 1) {
        for (const RowList& rows :
             ByPattern(table_.filters, PlannedColumn::kTrue))
          add(rows, "another subgroup");
      }
      const RowList rows(all.begin(), all.end());
      if (rows.empty()) continue;
      Add(v1::SmallDifference::PARTS, rows,
          absl::StrCat(Count(rows, "is", "are"), " in a category of ",
                       ListNames(names), " that is rare",
                       by_subgroup ? " within or outside a subgroup, or among "
                                     "those who lack a value"
                                   : "",
                       "; comparing two results could reveal their values."));
    }
  }

  const PlannedTable& table_;
  const DisclosureRules rules_;
  SmallDifferences found_;
  std::vector<bool> is_few_;  // Whether a row is in an entry other than PARTS.

  RowList unnamed_;
};

}  // namespace

SmallDifferences FindSmallDifferences(const RunData& data,
                                      const v1::StudyPlan& plan,
                                      const std::string& dataset) {
  const absl::StatusOr<PlannedTable> table = ReadPlanned(data, plan);
  SmallDifferences found;
  if (!table.ok()) {
    found.emplace_back().set_text(
        "The site cannot read these rows yet. Your choice applies to the "
        "patients in whom missing values, subgroups or similar columns will "
        "make two runs differ.");
  } else if (!table->persons.empty()) {
    found = DifferenceFinder(*table, RulesFor(data.site, {}))
                .Run(std::ranges::count(plan.analyses(),
                                        v1::StudyPlan::EVALUATION) > 0);
  }
  for (v1::SmallDifference& difference : found) difference.set_dataset(dataset);
  return found;
}

}  // namespace parley

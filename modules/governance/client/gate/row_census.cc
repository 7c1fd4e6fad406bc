#include "modules/governance/client/gate/row_census.h"

#include <sys/stat.h>

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <functional>
#include <numeric>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/config/model_options.h"
#include "common/config/run_queries.h"
#include "common/config/survey_needs.h"
#include "common/config/weights_column.h"
#include "common/data/spelling.h"
#include "common/data/splits/stable_split.h"
#include "common/features/rules/validate.h"
#include "common/setup/own_data.h"
#include "common/setup/own_data_form.h"
#include "common/setup/sources.h"
#include "common/wire/checksum.h"
#include "modules/governance/client/gate/rare_values.h"
#include "modules/governance/client/gate/related_columns.h"
#include "modules/governance/rules/run_needs.h"
#include "modules/tables/csv/csv_rows.h"
#include "modules/tables/csv/row_keys.h"
#include "modules/tables/sources/table_file.h"
#include "modules/tables/survey/survey.h"

namespace parley {
namespace {

// Returns a text that changes whenever the file does.
absl::StatusOr<std::string> StateOfFile(const std::string& path) {
  struct stat info = {};
  // If the file is missing, opening it gives the usual error.
  if (stat(path.c_str(), &info) == 0 && !IsStoredTable(path)) {
    return absl::InvalidArgumentError(absl::StrCat(
        path,
        " must be a regular file, so that the site can check the run's "
        "rows before it uses them"));
  }
  return TableFileVersion(path);
}

// Leaves out what a survey fills in, so that one pass serves the whole run.
std::string QuestionKey(const v1::RunConfig& config) {
  v1::RunConfig asked;
  asked.set_name(config.name());
  asked.set_seed(config.seed());
  v1::Data& data = *asked.mutable_data() = config.data();
  data.clear_columns();
  data.clear_by_name();
  data.clear_prepare();
  return asked.SerializeAsString();
}

// Takes the held-out rows out of census.trains, and adds both sets of rows,
// unless one would be too small.
absl::Status SplitCensus(const std::string& spec, const v1::RunConfig& config,
                         const DisclosureRules& rules, RowCensus& census) {
  PARLEY_ASSIGN_OR_RETURN(const DataSource source,
                          SurveyedSource(spec, config));
  PARLEY_ASSIGN_OR_RETURN(const SourceTargets targets, LoadTargets(source));
  if (targets.values.size() != census.persons.size()) return RowsChangedError();
  PARLEY_ASSIGN_OR_RETURN(const RowSplit split, SplitOwn(config, targets));
  for (const int64_t row : split.second) census.trains[row] = false;
  if (std::min(census.PersonsIn(census.trains),
               census.PersonsIn(census.HeldOut())) < rules.min_persons) {
    // Its few held-out rows only enter a sum with those of all partners.
    if (rules.pools_model) return absl::OkStatus();
    census.trains = census.used;
    census.trains_on_all = true;
    return absl::OkStatus();
  }
  for (const auto* const rows : {&split.first, &split.second}) {
    v1::RowSet& set = census.sets.emplace_back(EmptyRowSet());
    for (const int64_t row : *rows) {
      if (census.used[row]) AddToRowSet(census.hashes[row], set);
    }
  }
  return absl::OkStatus();
}

// Sets the two bounds on the rows of persons.
void CountRowsOfPersons(int64_t min_persons, RowCensus& census) {
  std::vector<int64_t> rows(census.persons.size());
  for (const int64_t person : census.persons) ++rows[person];
  std::ranges::sort(rows, std::greater());
  if (!rows.empty()) census.most_rows_of_person = rows[0];
  rows.resize(std::min(min_persons - 1, std::ssize(rows)));
  census.min_rows = std::accumulate(rows.begin(), rows.end(), int64_t{1});
}

uint64_t HashOfFirstRow(const std::string& spec, PersonHasher& hash_of) {
  CsvOptions csv = std::get<CsvOptions>(*ReadOwnDataForm(spec));
  csv.without_target = true;
  csv.skip_missing = false;
  absl::StatusOr<CsvRows> rows = CsvRows::Open(csv);
  if (!rows.ok()) return 0;
  // Otherwise a rare first row would make the table seem rewritten.
  rows->KeepLeftOutRows();
  return rows->Next().value_or(false) ? hash_of(*rows) : 0;
}

void FindOrigins(const CsvLayout& layout, const v1::Data& data,
                 const std::vector<size_t>& related, RowCensus& census) {
  const std::vector<std::set<size_t>> sources = SourcesOfColumns(layout);
  std::vector<size_t> read = layout.features;
  read.insert(read.end(), layout.auxiliary.begin(), layout.auxiliary.end());
  for (const auto& index : {layout.target, layout.duration}) {
    if (index) read.push_back(*index);
  }
  census.origins.clear();
  for (const size_t column : read) {
    const std::string& name = layout.names[column];
    ColumnOrigin& origin = census.origins[NameKey(name)];
    std::set<std::string> families;
    for (const size_t source : sources[column]) {
      origin.sources.insert(NameKey(layout.names[source]));
      families.insert(NameKey(
          layout.names[source < related.size() ? related[source] : source]));
    }
    origin.sources.insert(families.begin(), families.end());
    std::string definition;
    std::set<std::string> inputs = {name};
    for (int i = data.derive_size(); i-- > 0;) {
      if (!inputs.contains(data.derive(i).name())) continue;
      const Syntax x = ParseOrName(data.derive(i).expression());
      definition += Deparse(x) + data.derive(i).model();
      for (std::string& input : ColumnsOf(x)) inputs.insert(std::move(input));
    }
    origin.identity =
        families.size() == 1
            ? *families.begin()
            : absl::StrCat(Checksum(definition.empty() ? name : definition));
  }
}

}  // namespace

absl::StatusOr<PersonHasher> PersonHasher::Create(
    const std::string& spec, const std::string& unit_column, v1::RowSet* all) {
  PersonHasher hasher;
  if (unit_column.empty()) return hasher;
  CsvOptions csv = std::get<CsvOptions>(*ReadOwnDataForm(spec));
  csv.unit = unit_column;
  csv.without_target = true;
  csv.skip_missing = false;
  absl::StatusOr<CsvRows> rows = CsvRows::Open(csv);
  if (!rows.ok()) {
    return absl::FailedPreconditionError(
        "this site's data lacks the column that identifies persons "
        "(unit_column in its site file)");
  }
  hasher.unit_ = rows->layout().unit;
  while (all != nullptr) {
    PARLEY_ASSIGN_OR_RETURN(const bool more, rows->Next());
    if (!more) break;
    AddToRowSet(hasher(*rows), *all);
  }
  return hasher;
}

uint64_t PersonHasher::operator()(const CsvRows& rows) {
  return unit_ ? KeyOfId(rows.row().field(*unit_))
               : HashOfWrittenRow(rows, buffer_);
}

void SeparateEqualRows(std::vector<uint64_t>& hashes) {
  absl::flat_hash_map<uint64_t, uint64_t> seen(hashes.size());
  for (uint64_t& hash : hashes) {
    const uint64_t copy = seen[hash]++;
    if (copy > 0) hash = Checksum(absl::StrCat(hash, " ", copy));
  }
}

RowList RowCensus::ListOf(const std::vector<bool>& rows) {
  RowList list = FirstRows(std::ssize(rows));
  std::erase_if(list, [&](int64_t row) { return !rows[row]; });
  return list;
}

int64_t RowCensus::PersonsIn(const std::vector<bool>& rows) const {
  std::vector<char> present(persons.size());
  for (size_t i = 0; i < persons.size(); ++i) {
    if (rows[i]) present[persons[i]] = 1;
  }
  return std::ranges::count(present, 1);
}

std::vector<bool> RowCensus::HeldOut() const {
  std::vector<bool> rows(used.size());
  for (size_t i = 0; i < rows.size(); ++i) rows[i] = used[i] && !trains[i];
  return rows;
}

CsvOptions ReaderOptions(const std::string& spec, const v1::RunConfig& config,
                         RowReader reader) {
  CsvOptions csv = std::get<CsvOptions>(*ReadOwnDataForm(spec));
  csv.by_name = config.data().by_name();
  csv.columns = ColumnsToRead(config.data());
  if (reader == RowReader::kTrainer) csv.maker = MakerOf(config);
  csv.group = config.data().held_out_by_column();
  csv.unit = config.privacy().dp().unit_column();
  ReadOutcomes(config, csv);
  csv.without_target =
      !HasModel(config) && csv.target.empty() && csv.outcome_column.empty();
  const v1::Describe& describe = config.describe();
  for (const std::string& name :
       {describe.by(), describe.survival().by(), describe.survival().time(),
        describe.weights()}) {
    if (reader == RowReader::kSurvey && !csv.columns.empty() &&
        std::ranges::count(config.data().derive(), name,
                           &v1::DerivedColumn::name) > 0 &&
        std::ranges::count(csv.columns, name) == 0 &&
        name != csv.outcome_column && name != csv.duration) {
      csv.columns.push_back(name);
      csv.may_lack.push_back(name);
    }
  }
  return csv;
}

absl::StatusOr<bool> UpdateCensus(const std::string& spec,
                                  const v1::RunConfig& config, RowReader reader,
                                  const DisclosureRules& rules,
                                  RowCensus& census, bool may_split) {
  PARLEY_RETURN_IF_ERROR(CheckRun(config));
  const CsvOptions csv = ReaderOptions(spec, config, reader);
  PARLEY_ASSIGN_OR_RETURN(const std::string state, StateOfFile(csv.path));
  PARLEY_ASSIGN_OR_RETURN(CsvRows rows, CsvRows::Open(csv));
  const CsvLayout& layout = rows.layout();
  RareValues rare(layout,
                  {.min_persons = rules.min_persons,
                   .labels = HasModel(config) && !config.privacy().has_dp() &&
                             TargetKindOf(config.model()) != TargetKind::kReal,
                   .levels = HasModel(config)});
  std::optional<size_t> weights;
  for (size_t i = 0; i < csv.auxiliary.size(); ++i) {
    if (reader == RowReader::kTrainer &&
        csv.auxiliary[i] == WeightsColumnOf(config)) {
      weights = layout.auxiliary[i];
    }
  }
  // With DP-SGD, only the trainer knows which rows are held out.
  const bool splits =
      config.data().held_out() > 0 && HasModel(config) && !ProtectsRows(config);
  RowCensus taken = {
      .key = absl::StrCat(
          state, ";", rules.TooFew(), rules.apply, rules.pools_model, splits,
          may_split, ";", rare.Key(), ";",
          weights ? absl::StrCat(*weights) : "", ";",
          absl::StrJoin(layout.required, ","), ";",
          static_cast<int>(layout.decimal), ";", spec, ";",
          csv.lenient ? config.SerializeAsString() : QuestionKey(config)),
      .sets = {EmptyRowSet()},
      .min_rows = rules.min_persons};
  if (rules.apply) {
    FindOrigins(
        layout, config.data(),
        FindRelatedColumns(std::get<CsvOptions>(*ReadOwnDataForm(spec))),
        taken.key == census.key ? census : taken);
  }
  if (taken.key == census.key) return false;

  const bool unit = !rules.unit_column.empty();
  v1::RowSet all = EmptyRowSet();
  PARLEY_ASSIGN_OR_RETURN(PersonHasher hash_of,
                          PersonHasher::Create(spec, rules.unit_column, &all));
  // The largest weight that the trainer rounds to 0.
  const double zero = DTypeOf(config) == DType::kFloat32 ? 0x1p-150 : 0;
  absl::flat_hash_map<uint64_t, int64_t> numbers;
  while (true) {
    PARLEY_ASSIGN_OR_RETURN(const bool more, rows.Next());
    if (!more) break;
    const uint64_t hash = hash_of(rows);
    const int64_t person =
        unit ? numbers.emplace(hash, std::ssize(numbers)).first->second
             : std::ssize(taken.persons);
    double weight = 1;
    const bool used = !weights ||
                      rows.row()[*weights].ToNumber(weight) != nullptr ||
                      std::abs(weight) > zero;
    taken.persons.push_back(person);
    taken.hashes.push_back(hash);
    taken.used.push_back(used);
    if (!used) continue;
    AddToRowSet(hash, taken.sets[0]);
    rare.Add(rows.row(), person);
  }
  const int64_t persons = taken.PersonsIn(taken.used);
  taken.trains = taken.used;
  taken.trains_on_all = splits && !may_split;
  if (splits && may_split && rules.apply && persons >= rules.min_persons)
    PARLEY_RETURN_IF_ERROR(SplitCensus(spec, config, rules, taken));
  taken.left_out =
      unit ? DifferenceRule{.by_person = true}.Apart(all, taken.sets[0])
           : rows.counts().offered - persons;
  if (unit) {
    CountRowsOfPersons(rules.min_persons, taken);
  } else {
    SeparateEqualRows(taken.hashes);
  }
  if (const auto column = rare.Find())
    taken.rare_column = layout.names[*column];
  taken.has_rare_label = rare.HasRareLabel();
  const uint64_t first_row = HashOfFirstRow(spec, hash_of);
  for (v1::RowSet& set : taken.sets) {
    set.set_first_row(first_row);
    set.set_run(Printable(config.name()));
    set.set_dataset(config.data().dataset());
  }
  census = std::move(taken);
  return true;
}

}  // namespace parley

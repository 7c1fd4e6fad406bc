#include "modules/statistics/data/describe_data.h"

#include <algorithm>
#include <bit>
#include <iterator>
#include <map>
#include <set>
#include <utility>
#include <variant>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/functional/function_ref.h"
#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/config/model_options.h"
#include "common/config/run_queries.h"
#include "common/config/survey_needs.h"
#include "common/data/spelling.h"
#include "common/features/rules/validate.h"
#include "common/setup/build.h"
#include "common/setup/own_data_form.h"
#include "common/setup/sources.h"
#include "common/wire/rows_hash.h"
#include "modules/statistics/description/describer.h"
#include "modules/statistics/description/site_description.h"
#include "modules/tables/csv/csv_rows.h"
#include "modules/tables/expressions/expression.h"
#include "modules/tables/prepare/formula_columns.h"
#include "modules/tables/survey/provenance.h"

namespace parley {
namespace {

// Sites must agree on a name's Unicode form, and follow the run file's.
void ComposeColumnNames(const v1::RunConfig& config,
                        std::vector<std::string>& names) {
  for (std::string& own : names) {
    const std::string composed = ComposedText(own);
    if (composed != own && !absl::c_linear_search(names, composed)) {
      own = composed;
    }
  }
  for (const std::string& name : DescriptionOptionsOf(config).categorical) {
    const auto own = std::ranges::find(names, ComposedText(name));
    if (own != names.end() && !absl::c_linear_search(names, name)) *own = name;
  }
}

// Opens the columns that training would read and those that only the
// description needs, and returns their names in `names`.
absl::StatusOr<CsvRows> OpenDescribedColumns(CsvOptions csv,
                                             const v1::RunConfig& config,
                                             std::vector<std::string>& names) {
  ReadOutcomes(config, csv);
  csv.maker = nullptr;
  csv.columns = ColumnsToRead(config.data());
  csv.without_target = csv.target.empty() && csv.outcome_column.empty();
  PARLEY_ASSIGN_OR_RETURN(CsvRows rows, CsvRows::Open(csv));
  const CsvLayout& layout = rows.layout();
  const bool listed = !csv.columns.empty();
  names = listed ? csv.columns : rows.FeatureColumns();
  if (!listed) ComposeColumnNames(config, names);
  if (layout.duration) names.push_back(csv.duration);

  const v1::Describe& describe = config.describe();
  std::vector<std::string> more = {describe.by(), describe.survival().time(),
                                   describe.survival().by(),
                                   describe.weights()};
  // A derived outcome's sources and the site's own target are not features.
  if (!listed && !csv.outcome_column.empty()) {
    CsvOptions all = csv;
    all.outcome_column.clear();
    all.without_target = true;
    PARLEY_ASSIGN_OR_RETURN(const CsvRows probe, CsvRows::Open(all));
    absl::c_copy(probe.FeatureColumns(), std::back_inserter(more));
    if (const auto target = probe.layout().target) {
      more.push_back(probe.layout().names[*target]);
    }
  }
  const size_t known = names.size();
  std::set<std::string> keys;
  for (const std::string& name : names) keys.insert(NameKey(name));
  if (layout.target) keys.insert(NameKey(layout.names[*layout.target]));
  for (const std::string& name : more) {
    if (name.empty() || !keys.insert(NameKey(name)).second) continue;
    names.push_back(name);
    csv.may_lack.push_back(name);
  }
  if (names.size() == known && !layout.duration) return rows;
  csv.duration.clear();
  csv.columns = names;
  return CsvRows::Open(csv);
}

// Adds each row to the one of `tables` that `table_of` returns for its index.
absl::StatusOr<RowCounts> ReadSiteRows(
    const CsvOptions& csv, const v1::RunConfig& config,
    const std::vector<SiteTable*>& tables,
    absl::FunctionRef<SiteTable&(int64_t)> table_of) {
  std::vector<std::string> names;
  PARLEY_ASSIGN_OR_RETURN(CsvRows rows,
                          OpenDescribedColumns(csv, config, names));
  const CsvLayout& layout = rows.layout();
  // Names are spelled as in the run file.
  const v1::Describe& describe = config.describe();
  std::string target = layout.target ? layout.names[*layout.target] : "";
  for (const std::string& name :
       {describe.by(), describe.survival().time(), describe.survival().by(),
        describe.weights()}) {
    if (name.empty() || absl::c_linear_search(names, name)) continue;
    if (NameKey(target) == NameKey(name)) target = name;
    for (std::string& own : names) {
      if (NameKey(own) == NameKey(name)) own = name;
    }
  }
  const auto dictionaries = LevelDictionary::OfColumns(layout);
  std::map<const SiteTable*, std::vector<SiteColumn*>> columns_of;
  for (SiteTable* table : tables) {
    table->names = names;
    table->target_name = target;
    if (layout.target)
      table->target.set_dictionary(dictionaries[*layout.target]);
    for (size_t i = 0; i < names.size(); ++i) {
      SiteColumn& column = table->columns[names[i]];
      column.set_dictionary(dictionaries[layout.features[i]]);
      columns_of[table].push_back(&column);
    }
  }
  for (int64_t row = 0;; ++row) {
    PARLEY_ASSIGN_OR_RETURN(const bool more, rows.Next());
    if (!more) break;
    const TableRow cells = rows.row();
    SiteTable& table = table_of(row);
    const std::vector<SiteColumn*>& columns = columns_of[&table];
    ++table.rows;
    if (layout.target) table.target.Add(cells[*layout.target]);
    for (size_t i = 0; i < columns.size(); ++i) {
      columns[i]->Add(cells[layout.features[i]]);
    }
  }
  if (rows.counts().offered > 0) return rows.counts();
  return absl::InvalidArgumentError(
      absl::StrCat(csv.path, ": the file has no rows"));
}

// Takes any kind of target.
absl::StatusOr<PlannedData> PlanWithoutModel(const DataPlan& plan) {
  PARLEY_ASSIGN_OR_RETURN(const SourceTargets targets,
                          LoadTargets(plan.source));
  return PlanData(
      plan, targets.labels.empty() ? TargetKind::kReal : TargetKind::kClass);
}

}  // namespace

uint64_t HashOfTable(const SiteTable& table) {
  return HashOfRows(table.rows, [&table](int64_t row, std::string& bytes) {
    const auto add = [&bytes, row](const SiteColumn& column) {
      if (const std::string* const text = column.text(row)) {
        absl::StrAppend(&bytes, text->size(), ":", *text);
      } else if (!column.missing(row)) {
        absl::StrAppend(&bytes, std::bit_cast<uint64_t>(column.number(row)));
      }
      bytes += ',';
    };
    for (const auto& [name, column] : table.columns) add(column);
    if (!table.target_name.empty()) add(table.target);
  });
}

DescriptionOptions DescriptionOptionsOf(const v1::RunConfig& config) {
  const v1::Describe& describe = config.describe();
  const v1::SurvivalCurves& curves = describe.survival();
  const v1::Data& data = config.data();
  DescriptionOptions options = {
      .min_rows = describe.min_rows(),
      .sites = std::max(config.cohort().min(), config.cohort().expected()),
      .categorical = {describe.categorical().begin(),
                      describe.categorical().end()},
      .target_has_classes = TargetKindOf(config.model()) != TargetKind::kReal,
      .secure = config.privacy().has_secure_sum(),
      // Weights balance the groups of the curves, not the outcomes.
      .table_by = describe.by().empty() && !describe.weights().empty()
                      ? curves.by()
                      : describe.by(),
      .curves = describe.has_survival(),
      // The time of a Cox model stays at the site, with or without curves.
      .time =
          describe.has_survival() ? curves.time() : config.model().cox().time(),
      .by = curves.by(),
      .times = {curves.times().begin(), curves.times().end()},
      .provenance = ProvenanceOf(config),
      .weights = describe.weights(),
      .correlations = describe.correlations()};
  if (const std::string& name = data.held_out_by_column(); !name.empty()) {
    auto& dropped = *options.provenance.add_dropped_columns();
    dropped.set_name(name);
    dropped.set_reason("it is data.held_out_by_column");
  }
  for (const auto& [name, expression] : ValidDerivedColumns(data)) {
    options.level_order[name] = LevelsOf(expression);
    if (expression.is_factor) options.categorical.insert(name);
  }
  for (const v1::PrepareColumn& column : data.prepare().column()) {
    if (column.has_text()) options.categorical.insert(column.name());
  }
  if (ClientsDescribe(config) && data.has_prepare() && !options.secure) {
    options.held_out = data.held_out();
  }
  return options;
}

absl::StatusOr<SiteTable> ReadOwnTable(const std::string& spec,
                                       const v1::RunConfig& config) {
  PARLEY_ASSIGN_OR_RETURN(auto source, ReadOwnDataForm(spec));
  auto* const csv = std::get_if<CsvOptions>(&source);
  if (csv == nullptr) {
    return absl::InvalidArgumentError(
        "the run sets describe, which requires CSV data");
  }
  csv->group = config.data().held_out_by_column();
  SiteTable table;
  PARLEY_ASSIGN_OR_RETURN(
      const RowCounts counts,
      ReadSiteRows(*csv, config, {&table},
                   [&table](int64_t) -> SiteTable& { return table; }));
  table.filtered_out = counts.filtered_out;
  table.incomplete = counts.incomplete;
  return table;
}

absl::StatusOr<const SiteTable*> TableOfRun(const std::string& spec,
                                            const v1::RunConfig& config,
                                            DeclaredTable& run) {
  PARLEY_RETURN_IF_ERROR(CheckRun(config));
  PARLEY_ASSIGN_OR_RETURN(const SiteTable* const table,
                          run.Cached<SiteTable>("table", [&] {
                            return ReadOwnTable(spec, config);
                          }));
  PARLEY_RETURN_IF_ERROR(run.CheckRows(table->rows));
  return table;
}

absl::StatusOr<v1::UpdateReady> DescribeOwn(
    const SiteTable& table, const v1::RunConfig& config, DeclaredTable& run,
    const v1::DescribeQuestion& question) {
  const SiteThreshold& threshold = run.options().threshold;
  if (!ClientsDescribe(config)) {
    return absl::InvalidArgumentError(
        "protocol error (a bug or a Parley version mismatch): the coordinator "
        "asks for a description, but the run file does not");
  }
  DescriptionOptions options = DescriptionOptionsOf(config);
  if (!threshold.pools || !options.secure)
    options.site_min_rows = threshold.min_rows;
  options.bin_means = threshold.bin_means;
  v1::UpdateReady answer;
  if (question.step() == v1::DescribeQuestion::NAMES) {
    PARLEY_ASSIGN_OR_RETURN(const v1::DescribeAnswer names,
                            NameSiteColumns(options, table));
    (*answer.mutable_blobs())[kDescriptionBlob] = names.SerializeAsString();
    run.Totals().Covers(kDescriptionBlob);
  } else {
    PARLEY_ASSIGN_OR_RETURN(const DescriptionCounts counts,
                            DescribeSite(options, question, table, &run));
    answer = EncodeDescription(question, counts, options.secure);
  }
  answer.set_weight(1);
  return answer;
}

absl::StatusOr<Json> DescribeTrain(const v1::RunConfig& config) {
  PARLEY_ASSIGN_OR_RETURN(const DataPlan plan, DataPlanOf(config));
  const CsvOptions& csv = std::get<CsvOptions>(plan.source.kind);
  PARLEY_ASSIGN_OR_RETURN(
      const PlannedData planned,
      config.has_model() ? PlannedDataOf(config) : PlanWithoutModel(plan));
  std::map<std::string, SiteTable> tables;
  std::vector<SiteTable*> table_of_row(planned.targets.size());
  SiteTable surplus;
  std::vector<SiteTable*> all = {&surplus};
  const size_t digits = absl::StrCat(planned.partition.size() - 1).size();
  for (size_t part = 0; part < planned.partition.size(); ++part) {
    std::string number = absl::StrCat(part);
    number.insert(0, digits - number.size(), '0');
    SiteTable& table = tables["part " + number];
    all.push_back(&table);
    for (const int64_t row : planned.partition[part])
      table_of_row[row] = &table;
  }
  int64_t rows = 0;
  PARLEY_ASSIGN_OR_RETURN(
      const RowCounts counts,
      ReadSiteRows(csv, config, all, [&](int64_t row) -> SiteTable& {
        ++rows;
        return row < std::ssize(table_of_row) ? *table_of_row[row] : surplus;
      }));
  if (rows != std::ssize(table_of_row)) {
    return absl::FailedPreconditionError(absl::StrCat(
        csv.path, ": the file changed while it was described; try again"));
  }
  DescriptionOptions options = DescriptionOptionsOf(config);
  options.sites = std::ssize(tables);
  v1::RowFlow& flow = *options.provenance.mutable_flow();
  flow.set_filtered_out(counts.filtered_out);
  flow.set_incomplete(counts.incomplete);
  flow.set_offered(counts.filtered_out + counts.incomplete);
  return DescribeTables(options, tables);
}

}  // namespace parley

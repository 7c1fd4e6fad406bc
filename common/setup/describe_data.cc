#include "common/setup/describe_data.h"

#include <algorithm>
#include <map>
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
#include "common/data/csv_rows.h"
#include "common/data/spelling.h"
#include "common/features/rules/validate.h"
#include "common/setup/build.h"
#include "common/setup/own_data_form.h"
#include "common/statistics/describer.h"
#include "common/statistics/site_description.h"

namespace parley {
namespace {

// Adds each row to the table that `table_of` returns for its index.
absl::Status ReadSiteRows(CsvOptions csv, const v1::RunConfig& config,
                          absl::FunctionRef<SiteTable&(int64_t)> table_of) {
  const v1::SurvivalCurves& curves = config.describe().survival();
  csv.maker = nullptr;
  csv.duration.clear();
  csv.columns = ColumnsToRead(config.data());
  // The columns that skip_missing looks at, which training would read.
  size_t required = csv.columns.empty() ? SIZE_MAX : csv.columns.size();
  const auto add = [&csv](const std::string& name) {
    if (!csv.columns.empty() && !name.empty() &&
        !absl::c_linear_search(csv.columns, name)) {
      csv.columns.push_back(name);
    }
  };
  add(DurationColumnOf(config.model()));
  required = std::max(required, csv.columns.size());
  add(curves.time());
  add(curves.by());

  PARLEY_ASSIGN_OR_RETURN(CsvRows rows, CsvRows::Open(csv));
  const CsvLayout& layout = rows.layout();
  std::vector<std::string> names =
      csv.columns.empty() ? rows.FeatureColumns() : csv.columns;
  // Sites must agree on a name's Unicode form, and follow the run file's.
  const DescriptionOptions options = DescriptionOptionsOf(config);
  for (std::string& own : names) {
    const std::string composed = ComposedText(own);
    if (csv.columns.empty() && composed != own &&
        !absl::c_linear_search(names, composed))
      own = composed;
  }
  for (const std::string& name : options.categorical) {
    const auto own = std::ranges::find(names, ComposedText(name));
    if (own != names.end() && !absl::c_linear_search(names, name)) *own = name;
  }
  for (const std::string& name : {curves.time(), curves.by()}) {
    if (absl::c_linear_search(names, name)) continue;
    for (std::string& own : names) {
      if (NameKey(own) == NameKey(name)) own = name;
    }
  }
  std::map<const SiteTable*, std::vector<SiteColumn*>> columns_of;
  for (int64_t row = 0;;) {
    PARLEY_ASSIGN_OR_RETURN(const bool more, rows.Next());
    if (!more) break;
    const std::vector<absl::string_view>& fields = rows.fields();
    bool skip = csv.skip_missing && IsMissing(fields[*layout.target]);
    for (size_t i = 0; csv.skip_missing && i < names.size(); ++i) {
      skip = skip || (i < required && IsMissing(fields[layout.features[i]]));
    }
    if (skip) continue;
    SiteTable& table = table_of(row++);
    std::vector<SiteColumn*>& columns = columns_of[&table];
    if (table.rows++ == 0) {
      table.names = names;
      table.target_name = layout.names[*layout.target];
      for (const auto& name : names) columns.push_back(&table.columns[name]);
    }
    table.target.Add(fields[*layout.target], layout.form());
    for (size_t i = 0; i < columns.size(); ++i) {
      columns[i]->Add(fields[layout.features[i]], layout.form());
    }
  }
  if (!columns_of.empty()) return absl::OkStatus();
  return absl::InvalidArgumentError(
      absl::StrCat(csv.path, ": the file has no rows",
                   csv.skip_missing ? " without a missing value" : ""));
}

// Takes any kind of target.
absl::StatusOr<PlannedData> PlanWithoutModel(const DataPlan& plan) {
  PARLEY_ASSIGN_OR_RETURN(const SourceTargets targets,
                          LoadTargets(plan.source));
  return PlanData(
      plan, targets.labels.empty() ? TargetKind::kReal : TargetKind::kClass);
}

}  // namespace

DescriptionOptions DescriptionOptionsOf(const v1::RunConfig& config) {
  const v1::Describe& describe = config.describe();
  const v1::SurvivalCurves& curves = describe.survival();
  const v1::Data& data = config.data();
  DescriptionOptions options = {
      .min_rows = describe.min_rows(),
      .categorical = {describe.categorical().begin(),
                      describe.categorical().end()},
      .target_has_classes = TargetKindOf(config.model()) != TargetKind::kReal,
      .secure = config.privacy().has_secure_sum(),
      // The time of a Cox model stays at the site, with or without curves.
      .time =
          describe.has_survival() ? curves.time() : config.model().cox().time(),
      .by = curves.by(),
      .times = {curves.times().begin(), curves.times().end()}};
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
  PARLEY_RETURN_IF_ERROR(ReadSiteRows(
      *csv, config, [&table](int64_t) -> SiteTable& { return table; }));
  return table;
}

absl::StatusOr<v1::UpdateReady> DescribeOwn(
    const std::string& spec, const v1::RunConfig& config, int64_t min_rows,
    const v1::DescribeQuestion& question) {
  PARLEY_RETURN_IF_ERROR(CheckRun(config));
  if (!ClientsDescribe(config)) {
    return absl::InvalidArgumentError(
        "protocol error (a bug or a Parley version mismatch): the coordinator "
        "asks for a description, but the run file does not");
  }
  DescriptionOptions options = DescriptionOptionsOf(config);
  options.min_rows = std::max(options.min_rows, min_rows);
  PARLEY_ASSIGN_OR_RETURN(const SiteTable table, ReadOwnTable(spec, config));
  v1::UpdateReady answer;
  if (question.step() == v1::DescribeQuestion::NAMES) {
    PARLEY_ASSIGN_OR_RETURN(const v1::DescribeAnswer names,
                            NameSiteColumns(options, table));
    (*answer.mutable_blobs())[kDescriptionBlob] = names.SerializeAsString();
  } else {
    PARLEY_ASSIGN_OR_RETURN(const DescriptionCounts counts,
                            DescribeSite(options, question, table));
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
  const size_t digits = absl::StrCat(planned.partition.size() - 1).size();
  for (size_t part = 0; part < planned.partition.size(); ++part) {
    std::string number = absl::StrCat(part);
    number.insert(0, digits - number.size(), '0');
    SiteTable& table = tables["part " + number];
    for (const int64_t row : planned.partition[part])
      table_of_row[row] = &table;
  }
  SiteTable surplus;
  int64_t rows = 0;
  PARLEY_RETURN_IF_ERROR(
      ReadSiteRows(csv, config, [&](int64_t row) -> SiteTable& {
        ++rows;
        return row < std::ssize(table_of_row) ? *table_of_row[row] : surplus;
      }));
  if (rows != std::ssize(table_of_row)) {
    return absl::FailedPreconditionError(absl::StrCat(
        csv.path, ": the file changed while it was described; try again"));
  }
  return DescribeTables(DescriptionOptionsOf(config), tables);
}

}  // namespace parley

#include "modules/tables/survey/survey.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <utility>
#include <variant>

#include "absl/strings/str_cat.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/config/model_options.h"
#include "common/config/run_queries.h"
#include "common/config/survey_needs.h"
#include "common/config/workload.h"
#include "common/data/spelling.h"
#include "common/data/splits/stable_split.h"
#include "common/features/dp_plan.h"
#include "common/features/outliers.h"
#include "common/features/rules/image_rules.h"
#include "common/features/rules/validate.h"
#include "common/privacy/noise.h"
#include "common/setup/build.h"
#include "common/setup/facts.h"
#include "common/setup/own_data.h"
#include "common/setup/sources.h"
#include "common/wire/protocol.h"
#include "modules/tables/answers/declarations.h"
#include "modules/tables/csv/csv_rows.h"
#include "modules/tables/prepare/column_summarizer.h"
#include "modules/tables/prepare/declared_order.h"
#include "modules/tables/prepare/site_checks.h"
#include "modules/tables/survey/dp_counts.h"
#include "modules/tables/survey/magnitudes.h"
#include "modules/tables/survey/response.h"
#include "modules/tables/survey/table_summarizer.h"
#include "modules/tables/survey/table_warnings.h"

namespace parley {
namespace {

// Bytes reserved for the other fields of the message.
constexpr size_t kEnvelope = 4096;

// Returns the one of `names` that a file's column matches, or else `column`.
std::string SpelledAs(const std::vector<std::string>& names,
                      const std::string& column) {
  if (std::find(names.begin(), names.end(), column) != names.end()) {
    return column;
  }
  for (const std::string& name : names) {
    if (NameKey(name) == NameKey(column)) return name;
  }
  return column;
}

// Returns false if one person dominates the column. `values` are those of the
// `training` rows or, if that is empty, of all.
bool DeclareMoments(const v1::ColumnSummary& column, std::vector<double> values,
                    const RowList& training, Declarations& site) {
  if (column.numbers() + column.texts() == 0) return true;
  if (!values.empty() && !training.empty()) {
    const std::vector<double> own =
        std::exchange(values, std::vector<double>(training.back() + 1, NAN));
    for (size_t i = 0; i < own.size(); ++i) values[training[i]] = own[i];
  }
  GroupSums sums(site, {column.name()}, {});
  sums.Require(RowsWithValues(values));
  if (!column.has_sum()) values.clear();
  const Permit permit = sums.Moments(values);
  permit.Covers(column.name());
  return static_cast<bool>(permit);
}

absl::Status DeclareSummary(TableSummarizer& table, const RowList& training,
                            Declarations& site, v1::DataSummary& summary) {
  const auto dominated = [&site](const std::string& name) {
    return site.RevealsPerson("the mean and variance of " + Printable(name),
                              "ask the site to look for a row of totals, "
                              "derive its logarithm, remove it");
  };
  for (int i = 0; i < summary.column_size(); ++i) {
    if (!DeclareMoments(summary.column(i),
                        std::move(table.features()[i].values), training, site))
      return dominated(summary.column(i).name());
  }
  for (int i = 0; i < summary.response_size(); ++i) {
    v1::ColumnSummary& column = *summary.mutable_response(i);
    if (DeclareMoments(column, std::move(table.response()[i].values), training,
                       site))
      continue;
    if (i == 0) return dominated(column.name());
    // The sums of the times serve only to compare the sites.
    column.clear_sum();
    column.clear_square_sum();
  }
  return absl::OkStatus();
}

void SummarizeLabels(const SourceTargets& targets, v1::DataSummary* summary) {
  if (!targets.labels.empty()) {
    summary->mutable_label_text()->Assign(targets.labels.begin(),
                                          targets.labels.end());
    return;
  }
  const std::set<double> labels(targets.values.begin(), targets.values.end());
  summary->mutable_label()->Assign(labels.begin(), labels.end());
  summary->mutable_label_written()->Assign(targets.spellings.begin(),
                                           targets.spellings.end());
  summary->set_classes(targets.classes);
}

// Adds the labels, and the flow of the rows of which `used` are training rows.
void SummarizeTargets(const SourceTargets& targets, int64_t used,
                      const v1::Model& model, v1::DataSummary* summary) {
  if (TargetKindOf(model) != TargetKind::kReal)
    SummarizeLabels(targets, summary);
  v1::RowFlow& flow = *summary->mutable_flow();
  flow.set_filtered_out(targets.counts.filtered_out);
  flow.set_incomplete(targets.counts.incomplete);
  flow.set_held_out(std::ssize(targets.values) - used);
  flow.set_used(used);
  flow.set_offered(flow.filtered_out() + flow.incomplete() +
                   std::ssize(targets.values));
}

void MeasureOutcomeIfAllowed(const CsvOptions& csv,
                             const SourceTargets& targets,
                             const v1::RunConfig& config,
                             const Declarations* site,
                             v1::DataSummary& summary) {
  if (TargetKindOf(config.model()) != TargetKind::kReal ||
      IsConfirmed(csv.confirmed, summary.outcome())) {
    return;
  }
  if (site != nullptr) {
    RowList nonzero;
    for (int64_t row = 0; row < std::ssize(targets.values); ++row) {
      if (targets.values[row] != 0) nonzero.push_back(row);
    }
    if (!site->IsLarge(nonzero, site->options().threshold.min_rows)) return;
  }
  MeasureOutcome(targets.values, config, summary);
}

// Reads only the beginning of the file.
absl::StatusOr<v1::DataSummary> NamesIn(const CsvOptions& csv) {
  PARLEY_ASSIGN_OR_RETURN(const CsvRows rows, CsvRows::Open(csv));
  v1::DataSummary summary;
  for (const std::string& column :
       csv.columns.empty() ? rows.FeatureColumns() : csv.columns) {
    summary.add_column()->set_name(column);
  }
  const CsvLayout& layout = rows.layout();
  if (layout.target) summary.set_outcome(layout.names[*layout.target]);
  return summary;
}

// Adds the declared positions of the values and labels that `summary` reports.
void PlaceLevels(const CsvOptions& csv, const CsvLayout& layout,
                 v1::DataSummary& summary) {
  if (layout.declared.empty()) return;
  const auto dictionaries = LevelDictionary::OfColumns(layout);
  const auto add = [&](size_t field, const std::string& level, auto* levels) {
    std::string placed = dictionaries[field].Place(level);
    if (!placed.empty()) levels->Add(std::move(placed));
  };
  std::map<std::string, size_t> fields;
  for (size_t i = 0; i < layout.features.size(); ++i) {
    const size_t field = layout.features[i];
    fields[i < csv.columns.size() ? csv.columns[i] : layout.names[field]] =
        field;
  }
  for (v1::ColumnSummary& column : *summary.mutable_column()) {
    for (const v1::TextCount& value : column.text()) {
      add(fields[column.name()], TextOf(value, true), column.mutable_levels());
    }
  }
  if (!layout.target) return;
  std::vector<std::string> labels = WrittenLabels(summary);
  labels.insert(labels.end(), summary.label_text().begin(),
                summary.label_text().end());
  for (const std::string& label : labels) {
    add(*layout.target, label, summary.mutable_label_levels());
  }
}

// Is equal for the spellings of a class that MergeClientLabels takes for one.
std::string ClassKey(const TableCell& label) {
  double number = 0;
  return label.ToNumber(number) == nullptr ? UsualDigits(number)
                                           : NameKey(label.Category());
}

// Summarizes the `training` rows for data.prepare, or all if that is empty.
absl::StatusOr<v1::DataSummary> SummarizeRows(const CsvOptions& csv,
                                              const v1::RunConfig& config,
                                              const RowList& training,
                                              Declarations* site = nullptr) {
  PARLEY_ASSIGN_OR_RETURN(CsvRows rows, CsvRows::Open(csv));
  const CsvLayout& layout = rows.layout();
  TableSummarizer table(
      layout, config.data().prepare(),
      {.names = csv.columns,
       .response = ResponseColumns(config, layout),
       .keeps_values = site != nullptr &&
                       (site->compares() || site->options().max_leverage < 1),
       .skips_sequences = config.has_choice()});
  const bool counts_classes = PoolsModel(config) && layout.target &&
                              TargetKindOf(config.model()) != TargetKind::kReal;
  std::map<std::string, int64_t> label_rows;
  const auto add_row = [&](const TableRow& row) {
    table.Add(row);
    if (counts_classes) ++label_rows[ClassKey(row[*layout.target])];
  };
  PARLEY_ASSIGN_OR_RETURN(
      const SourceTargets targets,
      VisitCsvRows(csv, rows,
                   training.empty() ? RowFilter() : RowFilter(training),
                   add_row));
  if (site != nullptr)
    PARLEY_RETURN_IF_ERROR(site->CheckRows(std::ssize(targets.values)));
  PARLEY_ASSIGN_OR_RETURN(v1::DataSummary summary, table.Finish());
  if (site != nullptr)
    PARLEY_RETURN_IF_ERROR(DeclareSummary(table, training, *site, summary));
  for (const auto& [label, count] : label_rows)
    (*summary.mutable_label_rows())[label] =
        std::min<int64_t>(count, kFewestOfClass);
  summary.set_relies_on_pool(site != nullptr && site->options().pools_model);
  std::sort(summary.mutable_column()->pointer_begin(),
            summary.mutable_column()->pointer_end(),
            [](const auto* a, const auto* b) { return a->name() < b->name(); });
  if (layout.target) summary.set_outcome(layout.names[*layout.target]);
  SummarizeTargets(targets, summary.rows(), config.model(), &summary);
  MeasureOutcomeIfAllowed(csv, targets, config, site, summary);
  PlaceLevels(csv, layout, summary);
  return summary;
}

absl::StatusOr<v1::DataSummary> SummarizeCsv(const CsvOptions& csv,
                                             const v1::RunConfig& config,
                                             Declarations* site) {
  const v1::Data& data = config.data();
  if (config.privacy().has_dp()) return NamesIn(csv);
  // A site's gate holds out no rows if they would be too few.
  const bool trains_on_all =
      data.held_out() == 0 ||
      (site != nullptr && site->compares() &&
       site->options().training.size() == site->options().hashes.size());
  if (data.has_prepare() && trains_on_all) {
    return SummarizeRows(csv, config, {}, site);
  }
  PARLEY_ASSIGN_OR_RETURN(const SourceTargets targets, LoadCsvTargets(csv));
  PARLEY_ASSIGN_OR_RETURN(const RowSplit split, SplitOwn(config, targets));
  if (data.has_prepare()) return SummarizeRows(csv, config, split.first, site);
  PARLEY_ASSIGN_OR_RETURN(v1::DataSummary summary, NamesIn(csv));
  if (const std::optional<int> magnitude = MagnitudeOf(csv))
    summary.set_magnitude(*magnitude);
  summary.set_rows(trains_on_all ? std::ssize(targets.values)
                                 : std::ssize(split.first));
  SummarizeTargets(targets, summary.rows(), config.model(), &summary);
  MeasureOutcomeIfAllowed(csv, targets, config, site, summary);
  PARLEY_ASSIGN_OR_RETURN(const CsvLayout layout, FindCsvLayout(csv));
  PlaceLevels(csv, layout, summary);
  return summary;
}

// The answer to a run that ComparesColumns: empty unless the data is CSV.
absl::StatusOr<v1::DataSummary> NameColumns(const DataSource& source,
                                            const v1::RunConfig& config,
                                            const Declarations* site) {
  if (!std::holds_alternative<CsvOptions>(source.kind)) {
    return v1::DataSummary();
  }
  CsvOptions csv = std::get<CsvOptions>(source.kind);
  // An exported model takes its inputs by position, so they are not sorted.
  csv.by_name = !config.model().has_exported();
  PARLEY_ASSIGN_OR_RETURN(v1::DataSummary names, NamesIn(csv));
  PARLEY_RETURN_IF_ERROR(CheckFacts(config, names.column_size(), 0));
  if (!ComparesUnits(config) || config.privacy().has_dp() || ChecksIn(config)) {
    return names;
  }
  if (const std::optional<int> magnitude = MagnitudeOf(csv)) {
    names.set_magnitude(*magnitude);
  }
  if (TargetKindOf(config.model()) == TargetKind::kReal) {
    PARLEY_ASSIGN_OR_RETURN(const SourceTargets targets, LoadCsvTargets(csv));
    MeasureOutcomeIfAllowed(csv, targets, config, site, names);
  }
  return names;
}

// Summarizes data that has no named columns.
absl::StatusOr<v1::DataSummary> SummarizeUnnamed(const DataSource& source,
                                                 const v1::RunConfig& config) {
  if (config.data().has_prepare()) {
    return absl::InvalidArgumentError(
        WorkloadOf(config).prepares_columns
            ? absl::StrCat("the run expects CSV data, as ",
                           WorkloadOf(config).setting,
                           " does unless the run file sets model.features and "
                           "no data.prepare")
            : "the run sets data.prepare, which requires CSV data");
  }
  const bool dp = config.privacy().has_dp();
  if (std::holds_alternative<TextOptions>(source.kind)) {
    return absl::InvalidArgumentError(absl::StrCat(
        "the run file must set ",
        NeedsRowCount(config) ? "privacy.dp.rows, " : "",
        "model.features and model.classes if clients use their own text data"));
  }
  v1::DataSummary summary;
  // One row could decide the highest index.
  if (dp && std::holds_alternative<LibsvmOptions>(source.kind)) {
    summary.set_features(config.model().features());
    return summary;
  }
  PARLEY_ASSIGN_OR_RETURN(SourceTargets targets, LoadTargets(source));
  summary.set_features(targets.features);
  if (dp) return summary;
  if (SplitsByContent(config.data())) {
    PARLEY_ASSIGN_OR_RETURN(const Examples<float> rows,
                            LoadRows<float>(source));
    targets.row_keys = KeysOfRows(rows);
  }
  summary.set_rows(static_cast<int64_t>(targets.values.size()));
  PARLEY_ASSIGN_OR_RETURN(const RowSplit split, SplitOwn(config, targets));
  SummarizeTargets(targets, std::ssize(split.first), config.model(), &summary);
  MeasureOutcome(targets.values, config, summary);
  return summary;
}

// Runs the survey of privacy.dp as if one client had all of data.train.
absl::StatusOr<SurveyNotes> PrepareTrainWithNoise(const CsvOptions& csv,
                                                  v1::RunConfig* config) {
  PARLEY_ASSIGN_OR_RETURN(v1::DataSummary names, NamesIn(csv));
  names.set_renyi_order(0);
  const std::vector<ClientSummary> all = {{"data.train", std::move(names)}};
  PARLEY_ASSIGN_OR_RETURN(const std::unique_ptr<Questionnaire> questionnaire,
                          MakeQuestionnaire(all, *config));
  KeyStream random(RandomKey(), "survey");
  while (const auto question = questionnaire->Question()) {
    const double multiplier = SurveyBudgetOf(*config).noise_multiplier;
    if (!(multiplier > 0 && std::isfinite(multiplier))) {
      return absl::InvalidArgumentError(
          "privacy.dp.survey_share is too small to measure the columns of "
          "data.train: raise it, or declare them in data.prepare.column");
    }
    PARLEY_ASSIGN_OR_RETURN(const ExactCounts exact,
                            CountCsv(csv, *config, *question));
    const GaussianMechanism mechanism = {
        exact.clip_norm, multiplier / std::sqrt(question->share())};
    Tally noised;
    for (const auto& [name, entry] : exact.counts.entries()) {
      std::vector<int64_t> counts = exact.counts.Counts(name);
      NoiseCounts(mechanism, random, absl::MakeSpan(counts));
      noised.SetCounts(name, counts);
    }
    PARLEY_RETURN_IF_ERROR(questionnaire->Take(noised, 1));
  }
  PARLEY_ASSIGN_OR_RETURN(SurveyNotes notes,
                          StateColumns(all, config, questionnaire.get()));
  for (Warning& warning : questionnaire->Complete(*config))
    notes.warnings.push_back(std::move(warning));
  return notes;
}

}  // namespace

int SurveyedClients(const v1::RunConfig& config) {
  return config.has_gossip() ? config.data().partition().parts()
                             : config.cohort().min();
}

absl::StatusOr<DataSource> SurveyedSource(const std::string& spec,
                                          const v1::RunConfig& config) {
  PARLEY_RETURN_IF_ERROR(CheckRun(config));
  DataSource source;
  source.seed = config.seed();
  PARLEY_ASSIGN_OR_RETURN(source.kind, ReadOwnDataForm(spec));
  if (auto* const folder = std::get_if<ImageFolderOptions>(&source.kind)) {
    PARLEY_ASSIGN_OR_RETURN(*folder, OwnFolderOptions(config.data(), *folder));
  } else if (auto* const csv = std::get_if<CsvOptions>(&source.kind)) {
    csv->columns = ColumnsToRead(config.data());
    csv->by_name = true;
    csv->group = config.data().held_out_by_column();
    csv->keys_rows = SplitsByContent(config.data());
    csv->finds_persons = config.has_choice();
    csv->unit = config.privacy().dp().unit_column();
    csv->maker = NoFeatures();
    ReadOutcomes(config, *csv);
  } else if (!config.privacy().dp().unit_column().empty()) {
    return absl::InvalidArgumentError(
        "the run sets privacy.dp.unit_column, which requires CSV data");
  }
  return source;
}

absl::StatusOr<v1::DataSummary> SummarizeOwn(const std::string& spec,
                                             const v1::RunConfig& config,
                                             Declarations* site) {
  PARLEY_ASSIGN_OR_RETURN(const DataSource source,
                          SurveyedSource(spec, config));
  v1::DataSummary summary;
  if (ComparesColumns(config)) {
    PARLEY_ASSIGN_OR_RETURN(summary, NameColumns(source, config, site));
  } else if (const auto* csv = std::get_if<CsvOptions>(&source.kind)) {
    PARLEY_ASSIGN_OR_RETURN(summary, SummarizeCsv(*csv, config, site));
  } else {
    PARLEY_ASSIGN_OR_RETURN(summary, SummarizeUnnamed(source, config));
  }
  const size_t sent = config.has_privacy()
                          ? WithoutStatistics(summary).ByteSizeLong()
                          : summary.ByteSizeLong();
  if (sent > kMaxControlBytes - kEnvelope) {
    return absl::InvalidArgumentError(absl::StrCat(
        "the column statistics are too large to send to the coordinator: they "
        "take ",
        sent, " bytes, but the maximum is ", kMaxControlBytes - kEnvelope,
        ": exclude columns with many distinct values with "
        "csv:FILE,ignore=COLUMN, or list the columns to use in data.columns"));
  }
  return summary;
}

v1::DataSummary WithoutStatistics(const v1::DataSummary& summary) {
  v1::DataSummary names;
  names.set_features(summary.features());
  names.set_outcome(summary.outcome());
  names.set_image_channels(summary.image_channels());
  names.set_image_height(summary.image_height());
  names.set_image_width(summary.image_width());
  for (const v1::ColumnSummary& column : summary.column()) {
    names.add_column()->set_name(column.name());
  }
  return names;
}

absl::StatusOr<v1::DataSummary> SummarizeTrain(const v1::RunConfig& config) {
  if (config.privacy().has_dp()) {
    return NamesIn(std::get<CsvOptions>(
        SourceOf(config, config.data().train(), "train").kind));
  }
  std::vector<int64_t> rows;
  if (config.data().held_out() > 0) {
    PARLEY_ASSIGN_OR_RETURN(rows, TrainingRowsOf(config));
  }
  return SummarizeTrain(config, rows);
}

absl::StatusOr<v1::DataSummary> SummarizeTrain(
    const v1::RunConfig& config, const std::vector<int64_t>& rows) {
  const DataSource source = SourceOf(config, config.data().train(), "train");
  const CsvOptions& csv = std::get<CsvOptions>(source.kind);
  return SummarizeRows(csv, config, rows);
}

absl::StatusOr<SurveyNotes> PrepareTrain(v1::RunConfig* config) {
  const DataSource source = SourceOf(*config, config->data().train(), "train");
  const CsvOptions& csv = std::get<CsvOptions>(source.kind);
  // This comes first, because it reads the columns that the run file lists.
  PARLEY_ASSIGN_OR_RETURN(v1::DataSummary summary, SummarizeTrain(*config));
  // In the order of the file.
  if (config->data().columns().empty()) {
    CsvOptions whole = csv;
    whole.columns.clear();
    PARLEY_ASSIGN_OR_RETURN(const CsvRows file, CsvRows::Open(whole));
    for (const std::string& column : file.FeatureColumns()) {
      config->mutable_data()->add_columns(SpelledAs(csv.columns, column));
    }
  }
  // This holds with privacy.dp too, because the coordinator has the file
  // itself.
  PARLEY_RETURN_IF_ERROR(RefuseBadData(TableWarnings(csv, *config, {})));
  if (config->privacy().has_dp()) return PrepareTrainWithNoise(csv, config);
  std::vector<ClientSummary> all;
  all.push_back({"data.train", std::move(summary)});
  return StateColumns(all, config, nullptr);
}

}  // namespace parley

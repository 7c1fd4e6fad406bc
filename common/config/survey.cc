#include "common/config/survey.h"

#include <algorithm>
#include <map>
#include <memory>
#include <numeric>
#include <optional>
#include <set>
#include <utility>
#include <variant>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "common/base/status_macros.h"
#include "common/config/build.h"
#include "common/config/facts.h"
#include "common/config/image_rules.h"
#include "common/config/own_data.h"
#include "common/config/ranges.h"
#include "common/config/validate.h"
#include "common/data/csv_number.h"
#include "common/data/csv_rows.h"
#include "common/prepare/column_summarizer.h"
#include "common/prepare/fit.h"
#include "common/prepare/preparer.h"
#include "common/wire/protocol.h"

namespace parley {
namespace {

// What else stands in the message.
constexpr size_t kEnvelope = 4096;
// More names may not fit into a client's answer.
constexpr int64_t kMostComparedColumns = 100'000;

// How a column is to be prepared; none: it is no feature.
std::optional<v1::PrepareColumn> WayOf(const v1::Prepare& prepare,
                                       const std::string& column) {
  for (const v1::PrepareColumn& way : prepare.column()) {
    if (way.name() == column) return way;
  }
  if (!prepare.has_auto_()) return std::nullopt;
  v1::PrepareColumn way;
  way.set_name(column);
  return way;
}

// Returns the one of `names` that a file's column matches, or else `column`.
std::string SpelledAs(const std::vector<std::string>& names,
                      const std::string& column) {
  if (std::find(names.begin(), names.end(), column) != names.end()) {
    return column;
  }
  for (const std::string& name : names) {
    if (absl::EqualsIgnoreCase(name, column)) return name;
  }
  return column;
}

class Summarizer final : public CsvListener {
 public:
  // `asked` is CsvOptions::columns, which a file may spell in another case.
  Summarizer(const v1::Prepare& prepare, std::vector<std::string> asked)
      : prepare_(prepare), asked_(std::move(asked)) {}

  void Begin(const std::vector<std::string>& columns, FieldForm form) override {
    form_ = form;
    for (const std::string& column : asked_.empty() ? columns : asked_) {
      std::optional<v1::PrepareColumn> way = WayOf(prepare_, column);
      columns_.push_back(way ? std::make_unique<ColumnSummarizer>(
                                   *std::move(way), prepare_.min_rows())
                             : nullptr);
    }
  }
  void Take(absl::Span<const absl::string_view> fields) override {
    ++rows_;
    for (size_t i = 0; i < fields.size(); ++i) {
      if (columns_[i]) columns_[i]->Add(fields[i], form_);
    }
  }

  absl::StatusOr<v1::DataSummary> Finish() && {
    std::map<std::string, v1::ColumnSummary> by_name;
    for (const auto& column : columns_) {
      if (column == nullptr) continue;
      PARLEY_ASSIGN_OR_RETURN(v1::ColumnSummary summary,
                              std::move(*column).Finish());
      const std::string name = summary.name();
      by_name.emplace(name, std::move(summary));
    }
    v1::DataSummary summary;
    summary.set_rows(rows_);
    for (auto& [name, column] : by_name) {
      *summary.add_column() = std::move(column);
    }
    return summary;
  }

 private:
  const v1::Prepare& prepare_;
  const std::vector<std::string> asked_;
  FieldForm form_;
  std::vector<std::unique_ptr<ColumnSummarizer>> columns_;  // null: not asked
  int64_t rows_ = 0;
};

void TellLabels(const SourceTargets& targets, v1::DataSummary* summary) {
  if (!targets.labels.empty()) {
    summary->mutable_label_text()->Assign(targets.labels.begin(),
                                          targets.labels.end());
    return;
  }
  const std::set<double> labels(targets.values.begin(), targets.values.end());
  summary->mutable_label()->Assign(labels.begin(), labels.end());
  summary->set_classes(targets.classes);
}

// The columns of a CSV file, where they are not prepared.
v1::DataSummary Named(const std::vector<std::string>& columns) {
  v1::DataSummary summary;
  for (const std::string& column : columns) {
    summary.add_column()->set_name(column);
  }
  return summary;
}

absl::StatusOr<v1::DataSummary> SummarizeCsv(CsvOptions csv,
                                             const v1::RunConfig& config) {
  const v1::Data& data = config.data();
  csv.columns = ColumnsToRead(data);
  csv.by_name = true;
  csv.group = data.held_out_by_column();
  csv.maker = NoFeatures();
  SourceTargets targets;
  std::vector<int64_t> rows;
  if (data.held_out() > 0 || !data.has_prepare()) {
    PARLEY_ASSIGN_OR_RETURN(targets, LoadCsvTargets(csv));
    PARLEY_ASSIGN_OR_RETURN(RowSplit split,
                            SplitOwn(data, targets, config.seed()));
    rows = std::move(split.first);
  }
  v1::DataSummary summary;
  if (data.has_prepare()) {
    Summarizer summarizer(data.prepare(), csv.columns);
    PARLEY_ASSIGN_OR_RETURN(
        targets, ListenToCsv(csv, rows.empty() ? RowFilter() : RowFilter(rows),
                             summarizer));
    PARLEY_ASSIGN_OR_RETURN(summary, std::move(summarizer).Finish());
  } else {
    summary = Named(csv.columns.empty() ? targets.columns : csv.columns);
    summary.set_rows(static_cast<int64_t>(rows.size()));
  }
  if (TargetKindOf(config.model()) != TargetKind::kReal) {
    TellLabels(targets, &summary);
  }
  return summary;
}

// The answer to a run that ComparesColumns: empty unless the data is CSV.
absl::StatusOr<v1::DataSummary> NameColumns(const DataSource& source,
                                            const v1::RunConfig& config) {
  if (!std::holds_alternative<CsvOptions>(source.kind)) {
    return v1::DataSummary();
  }
  CsvOptions csv = std::get<CsvOptions>(source.kind);
  // An exported model takes its inputs by position, so they are not sorted.
  csv.by_name = !config.model().has_exported();
  csv.group = config.data().held_out_by_column();
  PARLEY_ASSIGN_OR_RETURN(const CsvRows rows, CsvRows::Open(csv));
  const std::vector<std::string> columns = rows.FeatureColumns();
  PARLEY_RETURN_IF_ERROR(CheckFacts(config, std::ssize(columns), 0));
  return Named(columns);
}

// Labels of all clients, as if one had them: numbers where all are, of which
// yes and no are 1 and 0.
SourceTargets Together(const std::vector<ClientSummary>& clients) {
  SourceTargets all;
  std::set<double> numbers;
  std::map<std::string, std::string> texts;  // by small letters
  bool are_text = false;
  for (const ClientSummary& client : clients) {
    all.classes = std::max(all.classes, client.summary.classes());
    for (const double label : client.summary.label()) {
      numbers.insert(label);
      texts.emplace(FormatNumber(label), FormatNumber(label));
    }
    for (const std::string& label : client.summary.label_text()) {
      const std::optional<bool> truth = TruthOf(label);
      if (truth) numbers.insert(*truth ? 1 : 0);
      are_text = are_text || !truth;
      const auto [at, is_new] =
          texts.emplace(absl::AsciiStrToLower(label), label);
      at->second = std::min(at->second, label);
    }
  }
  if (!are_text) {
    all.values = {numbers.begin(), numbers.end()};
    return all;
  }
  for (const auto& [letters, text] : texts) all.labels.push_back(text);
  std::sort(all.labels.begin(), all.labels.end());
  all.classes = static_cast<int64_t>(all.labels.size());
  all.values.resize(all.labels.size());
  std::iota(all.values.begin(), all.values.end(), 0);
  return all;
}

std::string LabelsOf(const ClientSummary& client) {
  std::vector<std::string> labels(client.summary.label_text().begin(),
                                  client.summary.label_text().end());
  for (const double label : client.summary.label()) {
    labels.push_back(FormatNumber(label));
  }
  constexpr size_t kFew = 5;
  const size_t more = labels.size() > kFew ? labels.size() - kFew : 0;
  labels.resize(labels.size() - more);
  return absl::StrCat(client.client, " has ", absl::StrJoin(labels, ", "),
                      more > 0 ? ", ..." : "");
}

absl::Status StateClasses(const std::vector<ClientSummary>& clients,
                          v1::RunConfig* config) {
  v1::Model* const model = config->mutable_model();
  const TargetKind kind = TargetKindOf(*model);
  if (kind == TargetKind::kReal) return absl::OkStatus();
  const SourceTargets all = Together(clients);
  // An exported model gets numbers unchanged, and each client checks its own.
  if (model->has_exported() && all.labels.empty()) return absl::OkStatus();
  std::vector<std::string> names = ClassNamesOf(*model);
  if (names.empty()) names = ClassNamesOf(kind, all, model->classes());
  const absl::StatusOr<TargetMap> map = TargetMap::CreateFor(kind, all, names);
  if (!map.ok()) {
    std::vector<std::string> labels;
    for (const ClientSummary& client : clients) {
      labels.push_back(LabelsOf(client));
    }
    return absl::InvalidArgumentError(absl::StrCat(
        "the clients' labels are incompatible: ", absl::StrJoin(labels, "; "),
        "; a client can map its labels with --data ...,replace=",
        "COLUMN:OLD=NEW (", map.status().message(), ")"));
  }
  if (model->has_classes() && map->classes() > model->classes()) {
    return absl::InvalidArgumentError(absl::StrCat(
        "the clients have ", map->classes(),
        " classes in total, but model.classes is ", model->classes()));
  }
  if (!names.empty()) {
    model->mutable_class_names()->Assign(names.begin(), names.end());
  }
  if (!model->has_classes()) model->set_classes(map->classes());
  return absl::OkStatus();
}

// By name, rising; with a client that lacks one of them named.
absl::StatusOr<std::map<std::string, std::vector<ClientColumn>>> ColumnsOf(
    const std::vector<ClientSummary>& clients) {
  std::map<std::string, std::vector<ClientColumn>> columns;
  for (const ClientSummary& client : clients) {
    for (const v1::ColumnSummary& column : client.summary.column()) {
      columns[column.name()].push_back({client.client, &column});
    }
  }
  std::vector<std::string> lacks;
  for (const ClientSummary& client : clients) {
    std::set<std::string> has;
    for (const auto& column : client.summary.column()) {
      has.insert(column.name());
    }
    for (const auto& [name, told] : columns) {
      if (has.contains(name)) continue;
      lacks.push_back(absl::StrCat(client.client, " has no column ", name,
                                   ", but ", told[0].client, " does"));
    }
  }
  if (lacks.empty()) return columns;
  constexpr size_t kFew = 10;
  const bool more = lacks.size() > kFew;
  lacks.resize(std::min(lacks.size(), kFew));
  return absl::InvalidArgumentError(
      absl::StrCat(absl::StrJoin(lacks, "; "), more ? "; ..." : "",
                   ". Rename a client's column with --data "
                   "...,rename=OLD=NEW, or select the columns to use with "
                   "data { columns: [...] } in the run file"));
}

absl::StatusOr<std::vector<std::string>> StateColumns(
    const std::vector<ClientSummary>& clients, v1::RunConfig* config) {
  v1::Data* const data = config->mutable_data();
  std::vector<std::string> notes;
  PARLEY_ASSIGN_OR_RETURN(const auto columns, ColumnsOf(clients));
  std::vector<std::string> order(data->columns().begin(),
                                 data->columns().end());
  if (order.empty()) {
    for (const auto& [name, told] : columns) order.push_back(name);
  }
  if (!data->has_prepare()) {
    data->mutable_columns()->Assign(order.begin(), order.end());
    return notes;
  }
  for (const v1::PrepareColumn& way : data->prepare().column()) {
    if (columns.contains(way.name())) continue;
    return absl::InvalidArgumentError(absl::StrCat(
        "data.prepare.column names ", way.name(),
        ", which is not a feature: it is misspelled, ignored, the target, or "
        "not in data.columns"));
  }
  data->clear_columns();
  data->mutable_prepare()->clear_prepared();
  for (const std::string& name : order) {
    const auto told = columns.find(name);
    if (!WayOf(data->prepare(), name)) continue;
    if (told == columns.end()) {
      return absl::InvalidArgumentError(
          absl::StrCat("no client's data has the column ", name));
    }
    PARLEY_ASSIGN_OR_RETURN(
        FittedColumn fitted,
        FitColumn(*WayOf(data->prepare(), name), told->second));
    if (!fitted.note.empty()) notes.push_back(std::move(fitted.note));
    if (fitted.prepared.kind_case() == v1::PreparedColumn::KIND_NOT_SET) {
      continue;
    }
    data->add_columns(name);
    *data->mutable_prepare()->add_prepared() = std::move(fitted.prepared);
  }
  if (data->columns().empty()) {
    return absl::InvalidArgumentError(
        absl::StrCat("no usable feature columns remain",
                     notes.empty() ? "" : ": ", absl::StrJoin(notes, "; ")));
  }
  return notes;
}

// For a run that ComparesColumns. Clients without names are not compared.
absl::Status StateSharedNames(std::vector<ClientSummary> clients,
                              v1::RunConfig* config) {
  std::erase_if(clients, [](const ClientSummary& client) {
    return client.summary.column().empty();
  });
  if (clients.empty()) return absl::OkStatus();
  PARLEY_ASSIGN_OR_RETURN(const auto columns, ColumnsOf(clients));
  const v1::DataSummary& first = clients[0].summary;
  if (std::ssize(columns) != first.column_size() || columns.contains("")) {
    return absl::InvalidArgumentError(
        absl::StrCat(clients[0].client,
                     " has an empty or repeated column name in its data"));
  }
  PARLEY_RETURN_IF_ERROR(CheckFacts(*config, first.column_size(), 0));
  for (const ClientSummary& other : clients) {
    const bool same_order =
        std::ranges::equal(first.column(), other.summary.column(), {},
                           &v1::ColumnSummary::name, &v1::ColumnSummary::name);
    if (same_order || !config->model().has_exported()) continue;
    return absl::InvalidArgumentError(absl::StrCat(
        clients[0].client, " and ", other.client,
        " have their columns in different orders: list them in data.columns, "
        "in the order that the exported model takes them"));
  }
  for (const v1::ColumnSummary& column : first.column()) {
    config->mutable_data()->add_columns(column.name());
  }
  return absl::OkStatus();
}

}  // namespace

bool NeedsSurvey(const v1::RunConfig& config) {
  const v1::Model& model = config.model();
  if (config.data().has_train() || model.has_custom()) return false;
  if (config.data().has_prepare()) {
    return config.data().prepare().prepared().empty();
  }
  return !model.has_features() ||
         (!model.has_classes() && TargetKindOf(model) == TargetKind::kClass);
}

bool ComparesColumns(const v1::RunConfig& config) {
  const v1::Data& data = config.data();
  return data.by_name() && data.columns().empty() && !data.has_train() &&
         !data.has_prepare() && !data.test().has_text() && !data.has_images() &&
         !config.model().has_custom() && !NeedsSurvey(config) &&
         config.model().features() <= kMostComparedColumns;
}

std::vector<std::string> ColumnsToRead(const v1::Data& data) {
  std::vector<std::string> columns(data.columns().begin(),
                                   data.columns().end());
  if (!data.has_prepare() || data.prepare().has_auto_() ||
      !data.prepare().prepared().empty()) {
    return columns;
  }
  // skip_missing must not look at columns that are no features.
  std::vector<std::string> listed;
  for (const v1::PrepareColumn& way : data.prepare().column()) {
    if (columns.empty() || std::find(columns.begin(), columns.end(),
                                     way.name()) != columns.end()) {
      listed.push_back(way.name());
    }
  }
  return listed;
}

int SurveyedClients(const v1::RunConfig& config) {
  return config.has_gossip() ? config.data().partition().parts()
                             : config.cohort().min();
}

absl::StatusOr<v1::DataSummary> SummarizeOwn(const std::string& spec,
                                             const v1::RunConfig& config) {
  PARLEY_RETURN_IF_ERROR(CheckRun(config));
  DataSource source;
  source.seed = config.seed();
  PARLEY_ASSIGN_OR_RETURN(source.kind, ReadOwnDataForm(spec));
  if (auto* const folder = std::get_if<ImageFolderOptions>(&source.kind)) {
    PARLEY_ASSIGN_OR_RETURN(*folder,
                            OwnFolderOptions(config.data(), folder->path));
  }
  v1::DataSummary summary;
  if (ComparesColumns(config)) {
    PARLEY_ASSIGN_OR_RETURN(summary, NameColumns(source, config));
  } else if (const auto* csv = std::get_if<CsvOptions>(&source.kind)) {
    PARLEY_ASSIGN_OR_RETURN(summary, SummarizeCsv(*csv, config));
  } else if (config.data().has_prepare()) {
    return absl::InvalidArgumentError(
        "the run sets data.prepare, which requires CSV data");
  } else if (std::holds_alternative<TextOptions>(source.kind)) {
    return absl::InvalidArgumentError(
        "the run file must set model.features and model.classes if clients use "
        "their own text data");
  } else {
    PARLEY_ASSIGN_OR_RETURN(const SourceTargets targets, LoadTargets(source));
    summary.set_rows(static_cast<int64_t>(targets.values.size()));
    summary.set_features(targets.features);
    if (TargetKindOf(config.model()) != TargetKind::kReal) {
      TellLabels(targets, &summary);
    }
  }
  if (summary.ByteSizeLong() > kMaxControlBytes - kEnvelope) {
    return absl::InvalidArgumentError(absl::StrCat(
        "the column statistics are too large to send to the coordinator: they "
        "take ",
        summary.ByteSizeLong(), " bytes, but the maximum is ",
        kMaxControlBytes - kEnvelope,
        ": exclude columns with many distinct values with --data "
        "...,ignore=COLUMN, or list the columns to use in data.columns"));
  }
  return summary;
}

absl::StatusOr<std::vector<std::string>> ApplySurvey(
    std::vector<ClientSummary> clients, v1::RunConfig* config) {
  std::sort(clients.begin(), clients.end(),
            [](const ClientSummary& a, const ClientSummary& b) {
              return a.client < b.client;
            });
  if (ComparesColumns(*config)) {
    PARLEY_RETURN_IF_ERROR(StateSharedNames(std::move(clients), config));
    return std::vector<std::string>();
  }
  const auto named = [](const ClientSummary& client) {
    return client.summary.column_size() > 0;
  };
  std::vector<std::string> notes;
  int64_t features = 0;
  if (std::any_of(clients.begin(), clients.end(), named)) {
    for (const ClientSummary& client : clients) {
      if (named(client)) continue;
      return absl::InvalidArgumentError(
          absl::StrCat("the data of ", client.client,
                       " has no named columns, but other clients use CSV files "
                       "with named columns"));
    }
    PARLEY_ASSIGN_OR_RETURN(notes, StateColumns(clients, config));
    const v1::Data& data = config->data();
    features = data.has_prepare()
                   ? Preparer(data.prepare().prepared()).features()
                   : data.columns_size();
  } else {
    // A LIBSVM file may lack the last columns.
    for (const ClientSummary& client : clients) {
      features = std::max(features, client.summary.features());
    }
  }
  PARLEY_RETURN_IF_ERROR(CheckFacts(*config, features, 0));
  config->mutable_model()->set_features(features);
  PARLEY_RETURN_IF_ERROR(StateClasses(clients, config));
  config->mutable_data()->set_by_name(true);
  return notes;
}

absl::StatusOr<std::vector<std::string>> PrepareTrain(v1::RunConfig* config) {
  const DataSource source = SourceOf(*config, config->data().train(), "train");
  std::vector<int64_t> rows;
  if (config->data().held_out() > 0) {
    PARLEY_ASSIGN_OR_RETURN(rows, TrainingRowsOf(*config));
  }
  CsvOptions csv = std::get<CsvOptions>(source.kind);
  Summarizer summarizer(config->data().prepare(), csv.columns);
  PARLEY_RETURN_IF_ERROR(
      ListenToCsv(csv, rows.empty() ? RowFilter() : RowFilter(rows), summarizer)
          .status());
  // In the order of the file.
  if (config->data().columns().empty()) {
    const std::vector<std::string> listed = std::exchange(csv.columns, {});
    PARLEY_ASSIGN_OR_RETURN(const CsvRows file, CsvRows::Open(csv));
    for (const std::string& column : file.FeatureColumns()) {
      config->mutable_data()->add_columns(SpelledAs(listed, column));
    }
  }
  PARLEY_ASSIGN_OR_RETURN(v1::DataSummary summary,
                          std::move(summarizer).Finish());
  std::vector<ClientSummary> all;
  all.push_back({"data.train", std::move(summary)});
  return StateColumns(all, config);
}

}  // namespace parley

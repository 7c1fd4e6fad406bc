#include "modules/tables/survey/survey_result.h"

#include <algorithm>
#include <map>
#include <numeric>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/config/model_options.h"
#include "common/config/ranges.h"
#include "common/config/workload.h"
#include "common/data/csv/codes.h"
#include "common/data/csv/csv_number.h"
#include "common/data/spelling.h"
#include "common/features/outliers.h"
#include "common/setup/class_labels.h"
#include "common/setup/facts.h"
#include "common/setup/positive_class.h"
#include "common/setup/sources.h"
#include "modules/tables/csv/person_columns.h"
#include "modules/tables/prepare/declared.h"
#include "modules/tables/prepare/formula_columns.h"
#include "modules/tables/prepare/formula_design.h"
#include "modules/tables/prepare/level_order.h"
#include "modules/tables/prepare/reference.h"
#include "modules/tables/prepare/site_checks.h"
#include "modules/tables/question/question.h"
#include "modules/tables/survey/dp_survey.h"
#include "modules/tables/survey/magnitudes.h"
#include "modules/tables/survey/provenance.h"
#include "modules/tables/survey/secure_survey.h"
#include "modules/tables/survey/survey.h"

namespace parley {
namespace {

using ColumnsByName = std::map<std::string, std::vector<ClientColumn>>;

// Merges the labels of all clients. They are numeric if all are numbers, with
// yes and no as 1 and 0. The result warns of labels with several spellings.
SourceTargets MergeClientLabels(const std::vector<ClientSummary>& clients) {
  SourceTargets all;
  std::map<double, std::string> numbers;
  std::map<std::string, std::string> texts;  // by NameKey
  std::string merged;
  const auto add_number = [&](double label, const std::string& text) {
    std::string& known = numbers.emplace(label, text).first->second;
    if (known == text) return;
    merged = DoubtSpellings("the labels", {known, text});
    if (text.size() > known.size()) known = text;
  };
  const auto add_text = [&texts](const std::string& label) {
    std::string& known = texts.emplace(NameKey(label), label).first->second;
    known = std::min(known, label, [](const auto& a, const auto& b) {
      return std::pair(ComposedText(a), a.size()) <
             std::pair(ComposedText(b), b.size());
    });
  };
  bool are_text = false;
  std::string in_case;
  for (const auto& [client, summary] : clients) {
    all.classes = std::max(all.classes, summary.classes());
    const std::vector<std::string> written = WrittenLabels(summary);
    for (int i = 0; i < summary.label_size(); ++i) {
      add_number(summary.label(i), written[i]);
      add_text(written[i]);
    }
    std::map<std::string, std::string> own;
    for (const std::string& label : summary.label_text()) {
      const std::optional<bool> truth = TruthOf(label);
      if (truth) add_number(*truth ? 1 : 0, *truth ? "1" : "0");
      are_text = are_text || !truth;
      add_text(label);
      const auto [first, is_new] = own.emplace(NameKey(label), label);
      if (!is_new && in_case.empty())
        in_case = DoubtSpellings("the labels", {first->second, label});
    }
  }
  if (const std::string& doubt = are_text ? in_case : merged; !doubt.empty()) {
    all.doubts.push_back(doubt +
                         ", and are taken for one class; if they are two, list "
                         "the classes in model.class_names");
  }
  if (!are_text) {
    for (const auto& [label, text] : numbers) {
      all.values.push_back(label);
      all.spellings.push_back(text);
    }
    return all;
  }
  for (const auto& [key, text] : texts) all.labels.push_back(text);
  std::sort(all.labels.begin(), all.labels.end());
  all.classes = static_cast<int64_t>(all.labels.size());
  all.values.resize(all.labels.size());
  std::iota(all.values.begin(), all.values.end(), 0);
  if (const std::string doubt = DoubtSpellings("the labels", all.labels);
      !doubt.empty()) {
    all.doubts.push_back(doubt +
                         "; if they are one class, a client can map its labels "
                         "with csv:FILE,replace=COLUMN:OLD=NEW");
  }
  return all;
}

// Returns the words for the classes 0 and 1 if all labels are words such as no
// and yes, which MergeClientLabels takes for those numbers.
std::vector<std::string> TruthNames(const std::vector<ClientSummary>& clients) {
  std::vector<std::string> names(2);
  for (const auto& [client, summary] : clients) {
    if (!summary.label().empty()) return {};
    for (const std::string& label : summary.label_text()) {
      const std::optional<bool> truth = TruthOf(label);
      if (!truth) return {};
      names[*truth] = std::max(names[*truth], label);
    }
  }
  if (names[0].empty() || names[1].empty()) return {};
  return names;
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
                          const DeclaredOrder& order, v1::RunConfig* config,
                          Warnings& notes) {
  v1::Model* const model = config->mutable_model();
  const TargetKind kind = TargetKindOf(*model);
  if (kind == TargetKind::kReal) return absl::OkStatus();
  const SourceTargets all = MergeClientLabels(clients);
  // An exported model gets numbers unchanged, and each client checks its own.
  if (model->has_exported() && all.labels.empty()) return absl::OkStatus();
  PARLEY_ASSIGN_OR_RETURN(const std::string doubt,
                          CheckNumericOutcome(*model, all));
  // A choice has decided that they are classes, and its result says so.
  if (!doubt.empty() && !config->has_choice())
    notes.push_back(PublicWarning("outcome_values", "", doubt));
  std::vector<std::string> names = ClassNamesOf(*model);
  if (names.empty()) {
    names = ClassNamesOf(kind, all, model->classes());
    if (!config->data().formula().empty()) SortLevels(names);
    if (names.empty() && !config->data().columns().empty()) {
      names = SignedClassNames(all);
    }
    if (names.empty() && model->classes() <= 2) names = TruthNames(clients);
    if (std::string warning = order.Sort("the outcome", names);
        !warning.empty()) {
      notes.push_back(PublicWarning("outcome_values", "", warning));
    }
    // Yes is the event, even if a file gives No the higher code.
    if (names.size() == 2 && TruthOf(names[0]) == true &&
        TruthOf(names[1]) == false && !order.empty()) {
      std::swap(names[0], names[1]);
    }
    for (const std::string& text : all.doubts)
      notes.push_back(PublicWarning("outcome_values", "", text));
  }
  const absl::StatusOr<TargetMap> map = TargetMap::CreateFor(kind, all, names);
  if (!map.ok()) {
    std::vector<std::string> labels;
    for (const ClientSummary& client : clients) {
      labels.push_back(LabelsOf(client));
    }
    return absl::InvalidArgumentError(absl::StrCat(
        "the clients' labels are incompatible: ", absl::StrJoin(labels, "; "),
        "; a client can map its labels with csv:FILE,replace=",
        "COLUMN:OLD=NEW, or t and f with type=COLUMN:boolean (",
        map.status().message(), ")"));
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

// For a run whose clients do not report their labels.
absl::Status StateDeclaredClasses(v1::Model& model) {
  const TargetKind kind = TargetKindOf(model);
  if (kind == TargetKind::kReal) return absl::OkStatus();
  const int64_t named = model.class_names_size();
  if (!model.has_classes()) {
    model.set_classes(kind == TargetKind::kSign ? 2 : named);
  }
  if (named <= model.classes()) return absl::OkStatus();
  return absl::InvalidArgumentError(
      absl::StrCat("model.class_names lists ", named,
                   " classes, but the model has ", model.classes()));
}

// Groups the columns by name. Fails, naming the client, if one lacks a column.
absl::StatusOr<ColumnsByName> ColumnsOf(
    const std::vector<ClientSummary>& clients) {
  ColumnsByName columns;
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
    for (const auto& [name, reported] : columns) {
      if (has.contains(name)) continue;
      lacks.push_back(absl::StrCat(client.client, " has no column ", name,
                                   ", but ", reported[0].client, " does"));
    }
  }
  if (lacks.empty()) return columns;
  constexpr size_t kFew = 10;
  const bool more = lacks.size() > kFew;
  lacks.resize(std::min(lacks.size(), kFew));
  return absl::InvalidArgumentError(
      absl::StrCat(absl::StrJoin(lacks, "; "), more ? "; ..." : "",
                   ". Rename a client's column with "
                   "csv:FILE,rename=OLD=NEW, or select the columns to use with "
                   "data { columns: [...] } in the run file"));
}

std::vector<std::string> OrderOf(const ColumnsByName& columns,
                                 const v1::Data& data) {
  std::vector<std::string> order(data.columns().begin(), data.columns().end());
  if (order.empty()) {
    for (const auto& [name, reported] : columns) order.push_back(name);
  }
  return order;
}

// Returns how each feature column is to be prepared, in the run's order.
absl::StatusOr<std::vector<v1::PrepareColumn>> WaysOf(
    const ColumnsByName& columns, const v1::Data& data) {
  std::set<std::string> names;
  for (const auto& [name, reported] : columns) names.insert(ComposedText(name));
  for (const v1::PrepareColumn& way : data.prepare().column()) {
    if (names.contains(ComposedText(way.name()))) continue;
    return absl::InvalidArgumentError(absl::StrCat(
        "data.prepare.column names ", way.name(),
        ", which is not a feature: it is misspelled, ignored, the target, or "
        "not in data.columns"));
  }
  std::vector<v1::PrepareColumn> ways;
  for (const std::string& name : OrderOf(columns, data)) {
    std::optional<v1::PrepareColumn> way = WayOf(data.prepare(), name);
    if (!way) continue;
    if (!columns.contains(name)) {
      return absl::InvalidArgumentError(
          absl::StrCat("no client's data has the column ", name));
    }
    ways.push_back(*std::move(way));
  }
  return ways;
}

// The models of a choice have a penalty or stop early, so they bear more
// categories than others.
constexpr int kMostTextsOfChoice = 500;

void DropIfUnfitForChoice(const std::string& name, const v1::RunConfig& config,
                          bool drops_identifiers, FittedColumn& fitted) {
  const char* why = nullptr;
  if (drops_identifiers && IsNameOfIdentifier(name)) {
    // It may follow the outcome, but predicts nothing about new rows.
    why = "it is an identifier";
  } else if (!fitted.dropped.empty() && !fitted.is_text) {
    why = "it has only row numbers or dates, or too few values";
  } else if (PoolsModel(config) && fitted.rarer_rows &&
             *fitted.rarer_rows <= 2) {
    // The sites have left their rare flags to this count.
    why = "at most two rows at all sites differ from the others in it";
  }
  if (why == nullptr) return;
  fitted = {};
  fitted.Drop(name, why);
}

// Standardizing all sites alike would hide from the guard against outliers that
// one has other units, and would spoil the others' columns too.
absl::Status CheckUnits(const std::vector<ClientSummary>& clients,
                        const ColumnsByName& columns,
                        const v1::RunConfig& config) {
  if (!ComparesUnits(config)) return absl::OkStatus();
  // Each column has all clients, in their order.
  size_t usual =
      std::ranges::max_element(clients, {},
                               [](const auto& c) { return c.summary.rows(); }) -
      clients.begin();
  const auto find_factors = [&] {
    std::map<size_t, double> factors;
    for (size_t i = 0; i < clients.size(); ++i) {
      std::vector<double> ratios;
      for (const auto& [name, sites] : columns) {
        if (const auto ratio = UnitRatio(sites[i], sites[usual]))
          ratios.push_back(*ratio);
      }
      if (const auto factor = CommonUnitFactor(ratios)) factors[i] = *factor;
    }
    return factors;
  };
  std::map<size_t, double> factors = find_factors();
  // If most sites differ from the largest one, that is the odd one.
  if (2 * factors.size() > clients.size()) {
    usual = factors.begin()->first;
    factors = find_factors();
  }
  if (factors.empty()) return absl::OkStatus();
  std::vector<std::string> found;
  for (const auto& [i, factor] : factors) {
    found.push_back(absl::StrFormat("%.3g times as large at %s", factor,
                                    Printable(clients[i].client)));
  }
  return absl::InvalidArgumentError(absl::StrCat(
      "the sites have different units: in most columns, the numbers are about ",
      absl::StrJoin(found, " and "), " as at ",
      Printable(clients[usual].client), "; ", UnitAdvice(config.has_gossip())));
}

Magnitudes MagnitudesOf(const std::vector<ClientSummary>& clients) {
  Magnitudes sites;
  for (const auto& [client, summary] : clients) sites.Add(client, summary);
  return sites;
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

// Returns whether the clients' columns have names. All or none must.
absl::StatusOr<bool> HaveNames(const std::vector<ClientSummary>& clients) {
  const auto named = [](const ClientSummary& client) {
    return client.summary.column_size() > 0;
  };
  if (std::none_of(clients.begin(), clients.end(), named)) return false;
  for (const ClientSummary& client : clients) {
    if (named(client)) continue;
    return absl::InvalidArgumentError(
        absl::StrCat("the data of ", client.client,
                     " has no named columns, but other clients use CSV files "
                     "with named columns"));
  }
  return true;
}

}  // namespace

std::vector<std::string> WrittenLabels(const v1::DataSummary& summary) {
  std::vector<std::string> labels;
  for (int i = 0; i < summary.label_size(); ++i) {
    const bool written =
        i < summary.label_written_size() &&
        ValueOfCode(summary.label_written(i)) == summary.label(i);
    labels.push_back(written ? summary.label_written(i)
                             : UsualDigits(summary.label(i)));
  }
  return labels;
}

std::optional<v1::PrepareColumn> WayOf(const v1::Prepare& prepare,
                                       const std::string& column) {
  const auto& listed = prepare.column();
  auto found = std::ranges::find(listed, column, &v1::PrepareColumn::name);
  if (found == listed.end()) {
    found = std::ranges::find(
        listed, ComposedText(column),
        [](const auto& way) { return ComposedText(way.name()); });
  }
  if (found == listed.end() && !prepare.has_auto_()) return std::nullopt;
  v1::PrepareColumn way = found == listed.end() ? v1::PrepareColumn() : *found;
  way.set_name(column);
  return way;
}

absl::StatusOr<SurveyNotes> StateColumns(
    const std::vector<ClientSummary>& clients, v1::RunConfig* config,
    const Questionnaire* answered) {
  v1::Data* const data = config->mutable_data();
  SurveyNotes notes;
  PARLEY_ASSIGN_OR_RETURN(const ColumnsByName columns, ColumnsOf(clients));
  if (!data->has_prepare()) {
    const std::vector<std::string> order = OrderOf(columns, *data);
    data->mutable_columns()->Assign(order.begin(), order.end());
    return notes;
  }
  // The survey has only counted rows.
  if (!data->prepare().prepared().empty()) return notes;
  PARLEY_ASSIGN_OR_RETURN(const auto ways, WaysOf(columns, *data));
  if (answered == nullptr)
    PARLEY_RETURN_IF_ERROR(CheckUnits(clients, columns, *config));
  std::optional<FormulaColumns> formula;
  if (!data->formula().empty()) {
    PARLEY_ASSIGN_OR_RETURN(formula, FormulaColumns::Create(*data));
  }
  const bool drops_identifiers = data->columns().empty();
  data->clear_columns();
  for (const v1::PrepareColumn& way : ways) {
    const auto fit = [&](const v1::PrepareColumn& as) {
      return answered != nullptr && !IsDeclared(as)
                 ? answered->Fit(as)
                 : FitColumn(as, columns.at(as.name()));
    };
    PARLEY_ASSIGN_OR_RETURN(FittedColumn fitted, fit(way));
    if (config->has_choice()) {
      if (!way.has_text() && std::ssize(fitted.category_rows) > kMostTexts) {
        v1::PrepareColumn wider = way;
        wider.mutable_text()->set_most(kMostTextsOfChoice);
        const std::string note = fitted.note;
        PARLEY_ASSIGN_OR_RETURN(fitted, fit(wider));
        fitted.note = note;
      }
      DropIfUnfitForChoice(way.name(), *config, drops_identifiers, fitted);
    }
    if (formula) {
      PARLEY_RETURN_IF_ERROR(formula->Finish(way, fitted));
    } else if (WorkloadOf(*config).coding == Workload::Coding::kReference) {
      PARLEY_RETURN_IF_ERROR(UseReference(way, fitted));
    } else if (WorkloadOf(*config).coding == Workload::Coding::kKeepMissing &&
               fitted.prepared.has_number()) {
      fitted.prepared.mutable_number()->set_keep_missing(true);
    }
    if (!fitted.note.empty()) {
      const bool dropped = !fitted.dropped.empty();
      if (dropped) notes.dropped[way.name()] = fitted.dropped;
      notes.warnings.push_back(PublicWarning(
          dropped ? kColumnDropped : "column_values", way.name(), fitted.note));
    }
    if (fitted.prepared.kind_case() == v1::PreparedColumn::KIND_NOT_SET) {
      continue;
    }
    fitted.SetShares();
    // Trees have a least number of rows in each leaf instead.
    if (PoolsModel(*config) && config->local().has_lbfgs() &&
        fitted.prepared.has_text())
      fitted.prepared.mutable_text()->set_averages_rare(true);
    data->add_columns(way.name());
    *data->mutable_prepare()->add_prepared() = std::move(fitted.prepared);
  }
  if (formula) PARLEY_RETURN_IF_ERROR(FormulaDesign::Create(*data).status());
  if (data->columns().empty()) {
    constexpr size_t kFew = 5;
    std::string error = "no usable feature columns remain";
    for (size_t i = 0; i < notes.warnings.size() && i <= kFew; ++i) {
      absl::StrAppend(&error, i == 0 ? ": " : "; ",
                      i < kFew ? notes.warnings[i].text : "...");
    }
    return absl::InvalidArgumentError(error);
  }
  return notes;
}

absl::StatusOr<std::unique_ptr<Questionnaire>> MakeQuestionnaire(
    const std::vector<ClientSummary>& clients, const v1::RunConfig& config) {
  PARLEY_ASSIGN_OR_RETURN(const bool named, HaveNames(clients));
  for (const ClientSummary& client : clients) {
    if (named || client.summary.features() > 0 || config.model().has_custom()) {
      continue;
    }
    return absl::InvalidArgumentError(absl::StrCat(
        "set model.features in the run file: with privacy.dp, ", client.client,
        " does not report the highest feature index in its data"));
  }
  PARLEY_ASSIGN_OR_RETURN(const ColumnsByName columns, ColumnsOf(clients));
  std::vector<v1::PrepareColumn> ways;
  if (config.data().has_prepare() &&
      config.data().prepare().prepared().empty()) {
    PARLEY_ASSIGN_OR_RETURN(ways, WaysOf(columns, config.data()));
    std::erase_if(ways, IsDeclared);
  }
  if (std::ssize(ways) > kMaxSurveyedColumns) {
    return absl::InvalidArgumentError(absl::StrCat(
        ways.size(),
        " columns need statistics, but a run with `privacy` measures at most ",
        kMaxSurveyedColumns,
        ": declare their low and high in data.prepare.column, or list fewer in "
        "data.columns"));
  }
  if (config.privacy().has_dp()) {
    return MakeDpQuestionnaire(config, ways, clients);
  }
  return MakeSecureQuestionnaire(config, std::move(ways));
}

absl::StatusOr<SurveyNotes> ApplySurvey(std::vector<ClientSummary> clients,
                                        v1::RunConfig* config,
                                        const Questionnaire* answered) {
  std::sort(clients.begin(), clients.end(),
            [](const ClientSummary& a, const ClientSummary& b) {
              return a.client < b.client;
            });
  const Magnitudes magnitudes = answered != nullptr
                                    ? answered->SummedMagnitudes()
                                    : MagnitudesOf(clients);
  PARLEY_RETURN_IF_ERROR(magnitudes.Check(*config));
  if (ComparesColumns(*config)) {
    PARLEY_RETURN_IF_ERROR(StateSharedNames(std::move(clients), config));
    return SurveyNotes();
  }
  if (config->model().has_custom() && answered != nullptr) {
    // The survey has only counted rows. This marks the run as surveyed.
    config->mutable_data()->set_by_name(true);
    return SurveyNotes{answered->Complete(*config)};
  }
  PARLEY_ASSIGN_OR_RETURN(const bool named, HaveNames(clients));
  SurveyNotes notes;
  int64_t features = 0;
  if (named) {
    PARLEY_ASSIGN_OR_RETURN(notes, StateColumns(clients, config, answered));
    const v1::Data& data = config->data();
    features =
        data.has_prepare() ? MakerOf(*config)->features() : data.columns_size();
  } else {
    // A LIBSVM file may lack the last columns.
    for (const ClientSummary& client : clients) {
      features = std::max(features, client.summary.features());
    }
  }
  PARLEY_RETURN_IF_ERROR(CheckFacts(*config, features, 0));
  config->mutable_model()->set_features(features);
  if (answered == nullptr) {
    DeclaredOrder order;
    for (const auto& [client, summary] : clients) {
      for (const std::string& placed : summary.label_levels())
        order.Add(placed);
    }
    PARLEY_RETURN_IF_ERROR(
        StateClasses(clients, order, config, notes.warnings));
  } else if (const v1::DataSummary* labels = answered->Labels()) {
    PARLEY_RETURN_IF_ERROR(StateClasses({{"their data", *labels}},
                                        answered->LabelOrder(), config,
                                        notes.warnings));
  } else {
    PARLEY_RETURN_IF_ERROR(StateDeclaredClasses(*config->mutable_model()));
  }
  PARLEY_RETURN_IF_ERROR(PutOutcomeReferenceFirst(*config));
  PARLEY_RETURN_IF_ERROR(OrderClasses(*config->mutable_model()));
  if (answered != nullptr) {
    for (Warning& warning : answered->Complete(*config))
      notes.warnings.push_back(std::move(warning));
  }
  config->mutable_data()->set_by_name(true);
  return notes;
}

}  // namespace parley

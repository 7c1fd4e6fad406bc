#include "common/setup/probe_data.h"

#include <algorithm>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/config/run_queries.h"
#include "common/config/survey_needs.h"
#include "common/config/weights_column.h"
#include "common/setup/build.h"
#include "common/setup/class_labels.h"
#include "common/setup/facts.h"
#include "common/setup/positive_class.h"
#include "common/setup/sources.h"
#include "modules/onnx/rules/exported_rules.h"
#include "modules/tables/csv/csv_layout.h"
#include "modules/tables/prepare/declared_order.h"
#include "modules/tables/prepare/level_order.h"
#include "modules/tables/survey/data_warnings.h"
#include "modules/tables/survey/survey.h"
#include "modules/tables/survey/survey_result.h"

namespace parley {
namespace {

// A run is sent to clients in one message, and read back from one file.
constexpr size_t kMostNames = 128 << 10;  // bytes

bool Fit(const std::vector<std::string>& names) {
  size_t bytes = 0;
  for (const std::string& name : names) bytes += name.size() + 16;
  return bytes <= kMostNames;
}

bool GoesByName(const v1::Data& data) {
  return !data.has_by_name() || data.by_name();
}

void LogTestNotes(const SourceTargets& test,
                  const std::vector<std::string>& class_names) {
  LogNotes("data.test", test);
  const std::string doubt = DoubtClassNames(test, class_names);
  if (!doubt.empty()) LogWarning("data.test: ", doubt);
}

// Sorts the classes as the source declares them. With privacy.dp it does not,
// because sites do not either.
absl::Status SortClassesAsDeclared(const v1::RunConfig& config,
                                   const DataSource& source,
                                   std::vector<std::string>& names) {
  const auto* const csv = std::get_if<CsvOptions>(&source.kind);
  if (csv == nullptr || names.empty() || config.privacy().has_dp())
    return absl::OkStatus();
  PARLEY_ASSIGN_OR_RETURN(const CsvLayout layout, FindCsvLayout(*csv));
  const auto dictionaries = LevelDictionary::OfColumns(layout);
  DeclaredOrder order;
  for (const std::string& name : names) {
    if (layout.target) order.Add(dictionaries[*layout.target].Place(name));
  }
  const std::string doubt = order.Sort("the outcome", names);
  if (!doubt.empty()) LogWarning(csv->path, ": ", doubt);
  return absl::OkStatus();
}

// What data.test tells where clients bring all other data.
void TakeNamesOfTest(const v1::RunConfig& config, DataFacts* facts) {
  const v1::Data& data = config.data();
  const bool has_names =
      data.test().has_csv() || data.test().has_image_folder();
  if (!has_names || !GoesByName(data)) return;
  const DataSource source = SourceOf(config, data.test(), "test");
  const absl::StatusOr<SourceTargets> test = LoadTargets(source);
  if (!test.ok()) return;  // whoever evaluates says why
  LogTestNotes(*test, ClassNamesOf(config.model()));
  if (data.columns().empty() && Fit(test->columns)) {
    facts->columns = test->columns;
    std::erase(facts->columns, IdColumnOf(config));
    std::erase(facts->columns, WeightsColumnOf(config));
  }
  if (!config.model().class_names().empty()) return;
  if (config.model().has_exported() && test->labels.empty()) return;
  std::vector<std::string> names =
      ClassNamesOf(TargetKindOf(config.model()), *test, facts->classes);
  if (!SortClassesAsDeclared(config, source, names).ok()) return;
  // With fewer it lacks some that clients may have.
  if (Fit(names) && static_cast<int64_t>(names.size()) == facts->classes) {
    facts->class_names = std::move(names);
  }
}

absl::StatusOr<int64_t> CountPersons(const v1::RunConfig& config) {
  PARLEY_ASSIGN_OR_RETURN(const DataPlan plan, DataPlanOf(config));
  PARLEY_ASSIGN_OR_RETURN(
      const PlannedData planned,
      PlanData(plan, LabelKindOf(config.model(), plan.source)));
  int64_t persons = 0;
  for (const auto& rows : planned.partition) {
    std::set<int64_t> of_part;
    for (const int64_t row : rows) {
      of_part.insert(planned.groups.empty() ? row : planned.groups[row]);
    }
    persons += std::ssize(of_part);
  }
  return persons;
}

absl::Status CheckPositiveClass(const DataFacts& facts,
                                const v1::RunConfig& config) {
  v1::RunConfig stated = config;
  StateFacts(facts, &stated);
  if (NeedsSurvey(stated)) return absl::OkStatus();
  PARLEY_RETURN_IF_ERROR(PutOutcomeReferenceFirst(stated));
  return OrderClasses(*stated.mutable_model());
}

// Prepares columns that are all declared, as a survey would.
absl::Status PrepareWithoutSurvey(v1::RunConfig* config) {
  v1::DataSummary names;
  for (const std::string& column : ColumnsToRead(config->data())) {
    names.add_column()->set_name(column);
  }
  PARLEY_RETURN_IF_ERROR(
      StateColumns({{"the run file", names}}, config, nullptr).status());
  const int64_t features = MakerOf(*config)->features();
  PARLEY_RETURN_IF_ERROR(CheckFacts(*config, features, 0));
  config->mutable_model()->set_features(features);
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<DataFacts> ProbeData(const v1::RunConfig& given) {
  if (!HasModel(given)) return DataFacts();
  const v1::Data& stated = given.data();
  if (stated.has_train() && stated.has_prepare() &&
      stated.prepare().prepared().empty()) {
    v1::RunConfig config = given;
    PARLEY_ASSIGN_OR_RETURN(const std::vector<std::string> notes,
                            PrepareTrain(&config));
    for (const std::string& note : notes) LogWarning("data.train: ", note);
    PARLEY_ASSIGN_OR_RETURN(DataFacts facts, ProbeData(config));
    const auto& prepared = config.data().prepare().prepared();
    facts.prepared = {prepared.begin(), prepared.end()};
    if (config.privacy().has_dp()) facts.surveyed_dp = config.privacy().dp();
    return facts;
  }
  if (FitsToSums(given) && !given.model().has_custom() && !NeedsSurvey(given)) {
    v1::RunConfig config = given;
    PARLEY_RETURN_IF_ERROR(PrepareWithoutSurvey(&config));
    PARLEY_ASSIGN_OR_RETURN(DataFacts facts, ProbeData(config));
    const v1::Data& data = config.data();
    facts.columns = {data.columns().begin(), data.columns().end()};
    facts.prepared = {data.prepare().prepared().begin(),
                      data.prepare().prepared().end()};
    return facts;
  }
  const v1::RunConfig& config = given;
  const v1::Model& model = config.model();
  DataFacts facts = StatedFacts(model);
  if (!config.data().has_train()) {
    if (!model.has_custom()) TakeNamesOfTest(config, &facts);
    PARLEY_RETURN_IF_ERROR(CheckPositiveClass(facts, config));
    return facts;
  }

  DataSource train = SourceOf(config, config.data().train(), "train");
  // The reader then warns of identifiers that may be one person's.
  if (auto* csv = std::get_if<CsvOptions>(&train.kind);
      csv != nullptr &&
      std::ranges::count(config.data().derive(), IdColumnOf(config),
                         &v1::DerivedColumn::name) == 0) {
    csv->unit = IdColumnOf(config);
  }
  PARLEY_RETURN_IF_ERROR(CheckImages(config, train));
  if (model.has_cnn()) {
    PARLEY_ASSIGN_OR_RETURN(const std::optional<ImageShape> image,
                            ImageShapeOf(train));
    if (image) facts.image = *image;
  }
  PARLEY_ASSIGN_OR_RETURN(const SourceTargets targets, LoadTargets(train));
  LogNotes("data.train", targets);
  for (const std::string& warning : TrainWarnings(config)) LogWarning(warning);
  PARLEY_ASSIGN_OR_RETURN(const std::string quantity,
                          CheckNumericOutcome(model, targets));
  if (!quantity.empty()) LogWarning("data.train: ", quantity);
  // An exported model gets numbers unchanged, but text labels need names.
  const TargetKind kind =
      targets.labels.empty() ? LabelKindOf(model, train) : TargetKindOf(model);
  std::vector<std::string> names = ClassNamesOf(model);
  // Symbols have the same numbers as features and as labels.
  if (names.empty() && GoesByName(config.data()) &&
      !config.data().train().has_text() && !model.has_embedding_mlp()) {
    names = ClassNamesOf(kind, targets, model.classes());
    if (!config.data().formula().empty()) SortLevels(names);
    // A run that has begun has by_name, and keeps the names that it has.
    if (kind == TargetKind::kSign && names.empty() &&
        config.data().train().has_csv() && !config.data().has_by_name()) {
      names = SignedClassNames(targets);
    }
    PARLEY_RETURN_IF_ERROR(SortClassesAsDeclared(config, train, names));
    if (!Fit(names)) {
      if (config.data().train().has_image_folder()) {
        return absl::InvalidArgumentError(
            "data.train: the subfolders' names are too long in total to be the "
            "run's class names; use fewer classes or shorter names");
      }
      names.clear();
    }
    facts.class_names = names;
    if (kind == TargetKind::kClass && !names.empty() && quantity.empty() &&
        targets.labels.empty()) {
      LogInfo("data.train: treating the labels ", names.front(), " to ",
              names.back(), " as the names of ", names.size(),
              " classes; to use them as class indices, set model.classes above "
              "the largest label");
    }
  }
  PARLEY_ASSIGN_OR_RETURN(const TargetMap map,
                          TargetMap::CreateFor(kind, targets, names));
  if (const std::string doubt = DoubtClassNames(targets, names); !doubt.empty())
    LogWarning("data.train: ", doubt);
  if (const v1::Source& source = config.data().test();
      source.has_image_folder() ||
      (source.has_csv() && kind != TargetKind::kReal)) {
    // Whoever evaluates reports an error.
    const auto test = LoadTargets(SourceOf(config, source, "test"));
    if (test.ok()) LogTestNotes(*test, names);
  }
  PARLEY_RETURN_IF_ERROR(CheckFacts(config, targets.features, map.classes()));
  if (model.has_exported()) {
    PARLEY_RETURN_IF_ERROR(CheckExportedTargets(model, names, targets.values));
  }
  facts.features = targets.features;
  // The data may lack a class; the model still has an output for it.
  facts.classes = std::max(facts.classes, map.classes());
  facts.rows = static_cast<int64_t>(targets.values.size());
  facts.parts = config.data().partition().parts();
  if (!config.privacy().dp().unit_column().empty()) {
    PARLEY_ASSIGN_OR_RETURN(facts.persons, CountPersons(config));
  }
  if (GoesByName(config.data()) && Fit(targets.columns)) {
    facts.columns = targets.columns;
  }
  PARLEY_RETURN_IF_ERROR(CheckPositiveClass(facts, config));
  return facts;
}

}  // namespace parley

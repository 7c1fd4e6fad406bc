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
#include "common/setup/hooks.h"
#include "common/setup/positive_class.h"
#include "common/setup/sources.h"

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
  if (!HooksOf<SetupHooks>().tables.sort_classes(config, source, names).ok())
    return;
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
  PARLEY_RETURN_IF_ERROR(
      HooksOf<SetupHooks>().tables.put_reference_first(stated));
  return OrderClasses(*stated.mutable_model());
}

}  // namespace

absl::StatusOr<DataFacts> ProbeData(const v1::RunConfig& config) {
  if (!HasModel(config)) return DataFacts();
  if (config.data().has_prepare()) {
    PARLEY_ASSIGN_OR_RETURN(
        auto fitted, HooksOf<SetupHooks>().tables.fit_preparation(config));
    if (fitted) return *std::move(fitted);
  }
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
  for (const Warning& warning :
       HooksOf<SetupHooks>().tables.train_warnings(config))
    LogWarning(warning.text);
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
    // A run that has begun has by_name, and keeps the names that it has.
    if (kind == TargetKind::kSign && names.empty() &&
        config.data().train().has_csv() && !config.data().has_by_name()) {
      names = SignedClassNames(targets);
    }
    PARLEY_RETURN_IF_ERROR(
        HooksOf<SetupHooks>().tables.sort_classes(config, train, names));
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
    PARLEY_RETURN_IF_ERROR(HooksOf<SetupHooks>().exported.check_targets(
        model, names, targets.values));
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

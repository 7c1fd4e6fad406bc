// Applies a run's preparation and question when its data is set up.
#include "common/setup/hooks.h"

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/config/weights_column.h"
#include "common/setup/facts.h"
#include "common/setup/probe_data.h"
#include "common/setup/sources.h"
#include "modules/tables/csv/csv_layout.h"
#include "modules/tables/prepare/declared_order.h"
#include "modules/tables/prepare/formula_design.h"
#include "modules/tables/prepare/level_order.h"
#include "modules/tables/prepare/preparer.h"
#include "modules/tables/question/auxiliary_columns.h"
#include "modules/tables/question/lacking_variables.h"
#include "modules/tables/question/question.h"
#include "modules/tables/survey/data_warnings.h"
#include "modules/tables/survey/survey.h"
#include "modules/tables/survey/survey_result.h"
#include "tools/modules/table.h"

namespace parley {
namespace {

std::shared_ptr<const FeatureMaker> MakePreparedFeatures(
    const v1::RunConfig& config) {
  const v1::Data& data = config.data();
  if (!data.formula().empty()) {
    // Validation reports a failure, and so does the check of model.features.
    const auto design = FormulaDesign::Create(data, config.privacy().has_dp());
    return design.ok() ? *design : NoFeatures();
  }
  return std::make_shared<Preparer>(data.prepare().prepared(),
                                    config.privacy().has_dp(),
                                    data.prepare().for_new_rows());
}

void ApplyWholeQuestion(const v1::RunConfig& config, CsvOptions& csv) {
  csv.status = ApplyQuestion(config, csv);
  AuxiliaryColumns auxiliary = AuxiliaryColumnsOf(config);
  auxiliary.weights = WeightsColumnOf(config);
  csv.auxiliary = auxiliary.Names();
  csv.labels_strata =
      !auxiliary.stratum.empty() && !config.local().newton().horizons().empty();
  ReplaceLackingVariables(config, csv);
}

// Sorts a formula's classes in data.train as R does, and then any classes as
// the source declares them, except with privacy.dp, because sites do not
// either.
absl::Status SortClassesAsDeclared(const v1::RunConfig& config,
                                   const DataSource& source,
                                   std::vector<std::string>& names) {
  if (config.data().has_train() && !config.data().formula().empty())
    SortLevels(names);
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

absl::StatusOr<std::optional<DataFacts>> FitPreparation(
    const v1::RunConfig& given) {
  const v1::Data& stated = given.data();
  if (stated.has_train() && stated.has_prepare() &&
      stated.prepare().prepared().empty()) {
    v1::RunConfig config = given;
    PARLEY_ASSIGN_OR_RETURN(const SurveyNotes notes, PrepareTrain(&config));
    for (const Warning& note : notes.warnings)
      LogWarning("data.train: ", note.text);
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
  return std::nullopt;
}

}  // namespace

void TablesModule::AddTo(SetupHooks& hooks) {
  hooks.tables.make_features = MakePreparedFeatures;
  hooks.tables.apply_question = ApplyWholeQuestion;
  hooks.tables.fit_preparation = FitPreparation;
  hooks.tables.sort_classes = SortClassesAsDeclared;
  hooks.tables.put_reference_first = PutOutcomeReferenceFirst;
  hooks.tables.train_warnings = TrainWarnings;
}

}  // namespace parley

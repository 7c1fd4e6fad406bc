#include "modules/tables/client/survey_job.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "absl/strings/str_join.h"
#include "client/session/disclosure_rules.h"
#include "client/session/discretion.h"
#include "client/session/hooks.h"
#include "client/session/session_setup.h"
#include "client/session/site.h"
#include "client/tasks/failure_marks.h"
#include "common/base/status_macros.h"
#include "common/config/run_queries.h"
#include "common/config/survey_needs.h"
#include "common/config/workload.h"
#include "common/features/client_features.h"
#include "common/wire/failure.h"
#include "common/wire/warnings.h"
#include "modules/tables/survey/dp_counts.h"
#include "modules/tables/survey/rare_categories.h"
#include "modules/tables/survey/secure_survey.h"
#include "modules/tables/survey/survey.h"
#include "modules/tables/survey/table_warnings.h"

namespace parley {
namespace {

// Answers all questions of a survey from one pass over the table.
absl::StatusOr<v1::DataSummary> DeclaredSummary(
    const v1::RunConfig& config, const SessionDriverOptions& options,
    DeclaredTable& table) {
  if (options.table == nullptr || config.privacy().has_dp())
    return options.survey(config);
  const auto make = [&]() -> absl::StatusOr<v1::DataSummary> {
    PARLEY_ASSIGN_OR_RETURN(const std::string spec, options.table(config));
    PARLEY_ASSIGN_OR_RETURN(v1::DataSummary summary,
                            SummarizeOwn(spec, config, &table));
    const Coverage coverage = table.TakeCoverage();
    for (const auto* const list : {&summary.column(), &summary.response()}) {
      for (const v1::ColumnSummary& column : *list) {
        if (column.has_sum())
          PARLEY_RETURN_IF_ERROR(coverage.Check(column.name()));
      }
    }
    return summary;
  };
  PARLEY_ASSIGN_OR_RETURN(const v1::DataSummary* const summary,
                          table.Cached<v1::DataSummary>(
                              "summary " + config.SerializeAsString(), make));
  return *summary;
}

absl::StatusOr<v1::DataSummary> SummaryOf(v1::RunConfig config,
                                          const SessionDriverOptions& options,
                                          DeclaredTable& table) {
  if (config.data().has_prepare()) {
    v1::Prepare& prepare = *config.mutable_data()->mutable_prepare();
    prepare.set_min_rows(
        std::max(prepare.min_rows(), table.options().threshold.min_rows));
  }
  if (options.survey) return DeclaredSummary(config, options, table);
  // This client can only count. If it refuses the run, it does so now, before
  // any site has spent its budget.
  v1::SurveyQuestion question;
  question.mutable_magnitudes();
  question.set_share(1);
  PARLEY_RETURN_IF_ERROR(options.count(config, question).status());
  v1::DataSummary summary;
  summary.set_features(config.model().features());
  return summary;
}

absl::StatusOr<Tally> TallyQuestion(const v1::Survey& survey,
                                    const SessionDriverOptions& options,
                                    DeclaredTable& table, DpClient* dp,
                                    const NoiseSharing& sharing) {
  const v1::RunConfig& config = survey.config();
  const std::string& asked = survey.task().question();
  v1::SurveyQuestion question;
  if (survey.task().kind() != v1::SURVEY || !question.ParseFromString(asked)) {
    return InvalidSurveyQuestion();
  }
  if (dp == nullptr) {
    if (!config.privacy().has_secure_sum()) return InvalidSurveyQuestion();
    // Without columns, nothing is withheld, so the cached summary serves too.
    const bool pools = question.rare() != v1::SurveyQuestion::WITHHOLD ||
                       (question.columns().empty() && PoolsCategories(config));
    if (pools && options.survey) {
      return TallyRareCategories(question, config, table.options().threshold,
                                 [&](const v1::RunConfig& run) {
                                   return DeclaredSummary(run, options, table);
                                 });
    }
    PARLEY_ASSIGN_OR_RETURN(const v1::DataSummary summary,
                            SummaryOf(config, options, table));
    return TallySummary(question, summary);
  }
  if (options.count == nullptr) {
    return Marked(
        absl::FailedPreconditionError(
            "this client cannot count its rows or measure its columns for "
            "privacy.dp: set privacy.dp.rows and declare the columns"),
        kPublicMark);
  }
  PARLEY_ASSIGN_OR_RETURN(ExactCounts exact, options.count(config, question));
  return dp->Release(
      {asked, std::move(exact.counts), exact.clip_norm, question.share()},
      sharing);
}

absl::StatusOr<TaskOutput> AnswerQuestion(const v1::Survey& survey,
                                          const SessionDriverOptions& options,
                                          DeclaredTable& table, DpClient* dp,
                                          const NoiseSharing& sharing) {
  PARLEY_ASSIGN_OR_RETURN(const Tally tally,
                          TallyQuestion(survey, options, table, dp, sharing));
  TaskOutput output;
  output.answer.set_weight(1);
  *output.answer.mutable_tally() = tally.ToProto();
  return output;
}

}  // namespace

Warnings WarningsForAnalyst(const v1::RunConfig& config,
                            const SessionDriverOptions& options) {
  const auto& datasets = options.site.dataset();
  std::vector<std::string> persons;
  if (!UnitColumnOf(options.site).empty()) {
    persons = {UnitColumnOf(options.site)};
  } else if (!datasets.empty() && IsQuery(datasets[0])) {
    persons = {"person_id", "patient_id", "subject_id"};
  }
  if (options.table == nullptr || config.privacy().has_dp()) return {};
  return TableWarnings(options.table(config).value_or(""), config, persons);
}

void AnswerSurveysFrom(const std::string& spec, SessionDriverOptions& options) {
  const auto data_of = [spec, site = options.site,
                        name = options.name](const v1::RunConfig& config) {
    return DataForRun(site, spec, config, name);
  };
  options.survey =
      [data_of](
          const v1::RunConfig& config) -> absl::StatusOr<v1::DataSummary> {
    if (config.model().has_custom() && ProtectsRows(config)) {
      return Marked(absl::FailedPreconditionError(
                        "privacy.dp protects the rows of a custom model only "
                        "in clients from parley.torch.client"),
                    kPublicMark);
    }
    PARLEY_ASSIGN_OR_RETURN(const RunData data, data_of(config));
    return SummarizeOwn(data.spec, config);
  };
  options.count =
      [data_of](
          const v1::RunConfig& config,
          const v1::SurveyQuestion& question) -> absl::StatusOr<ExactCounts> {
    PARLEY_ASSIGN_OR_RETURN(const RunData data, data_of(config));
    return CountOwn(data.spec, config, question);
  };
  options.table =
      [data_of](const v1::RunConfig& config) -> absl::StatusOr<std::string> {
    PARLEY_ASSIGN_OR_RETURN(RunData data, data_of(config));
    return std::move(data.spec);
  };
}

absl::StatusOr<v1::Surveyed> AnswerSurvey(const v1::Survey& survey,
                                          const SessionDriverOptions& options,
                                          DeclaredTable& table,
                                          RunPrivacy& privacy) {
  const v1::RunConfig& config = survey.config();
  PARLEY_RETURN_IF_ERROR(Marked(CheckKnownFields(config), kPublicMark));
  PARLEY_RETURN_IF_ERROR(AllowsModel(options.site, config.model()));
  PARLEY_RETURN_IF_ERROR(AllowsPrivacy(options.site, config));
  PrivacySetup setup =
      PrivacySetupOf(options, config, survey.run_id(), survey.submitted_by());
  setup.surveys = true;
  PARLEY_ASSIGN_OR_RETURN(const PrivacyStages stages,
                          privacy.StagesFor(config, setup));
  if (stages.dp) {
    PARLEY_RETURN_IF_ERROR(survey.composes()
                               ? stages.dp->ConfigureComposedSurvey(config)
                               : stages.dp->Configure(config, nullptr));
  }
  v1::SurveyQuestion asked;
  std::optional<SiteQuestion> own;
  if (asked.ParseFromString(survey.task().question())) {
    const auto read = SiteWorkloadOf(WorkloadOf(config)).read_question;
    own = read != nullptr
              ? read(asked)
              : HooksOf<SessionHooks>().read_description_question(asked);
  }
  // Leaving out the model must not get a survey past the site's `models`.
  if (!HasModel(config) && !own &&
      !(stages.secure && survey.task().kind() == v1::SECURE_SUM)) {
    return InvalidSurveyQuestion();
  }
  v1::Surveyed surveyed;
  if (!survey.has_task()) {
    v1::DataSummary& summary = *surveyed.mutable_summary();
    // Only the names are sent, so this can be the summary that the sums need.
    const bool pools = PoolsCategories(config) && options.survey;
    PARLEY_ASSIGN_OR_RETURN(
        summary, pools ? DeclaredSummary(WithRareValues(config), options, table)
                       : SummaryOf(config, options, table));
    if (config.has_privacy()) summary = WithoutStatistics(summary);
    AddPublicWarnings(WarningsForAnalyst(config, options),
                      summary.mutable_warnings());
    if (stages.dp) summary.set_renyi_order(stages.dp->RenyiOrder());
    return surveyed;
  }

  absl::Status own_error;
  const auto compute = [&](const NoiseSharing& sharing) {
    auto output =
        own ? own->answer(config, options, table)
            : AnswerQuestion(survey, options, table, stages.dp.get(), sharing);
    own_error = output.status();
    const Coverage coverage = table.TakeCoverage();
    if (own && output.ok()) own_error = coverage.Check(output->answer);
    if (!own_error.ok()) output = own_error;
    return output;
  };
  if (stages.secure) stages.secure->Configure(config, ParameterSpec());
  absl::StatusOr<TaskOutput> output =
      stages.secure && (!own || own->is_summed)
          ? stages.secure->Answer(survey.task(), {}, compute)
          : compute({});
  if (!own_error.ok() || IsOverLimit(output.status())) return output.status();
  if (output.ok()) {
    v1::UpdateReady& answer = *surveyed.mutable_answer();
    answer = std::move(output->answer);
    *answer.mutable_task() = survey.task().task();
    answer.set_contributors(1);
    if (own && !own->is_summed) {
      AddPublicWarnings(WarningsForAnalyst(config, options),
                        answer.mutable_warnings());
    }
  } else {
    v1::TaskFailed& failed = *surveyed.mutable_failed();
    *failed.mutable_task() = survey.task().task();
    failed.set_reason(WithoutValues(output.status().message()));
    *failed.mutable_cause() = CauseOf(output.status());
    failed.set_keys_lost(HasMark(output.status(), kKeysLostMark));
  }
  return surveyed;
}

}  // namespace parley

#include "server/run/run_files.h"

#include <algorithm>
#include <cstdint>
#include <filesystem>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "common/base/json.h"
#include "common/base/map_lookup.h"
#include "common/base/status_macros.h"
#include "common/base/utf8.h"
#include "common/config/privacy_text.h"
#include "common/config/question_text.h"
#include "common/config/workload.h"
#include "common/features/rules/ineffective_settings.h"
#include "common/files/file_io.h"
#include "common/files/safetensors.h"
#include "common/model/shared_loss.h"
#include "common/report/hooks.h"
#include "common/report/html_report.h"
#include "common/report/metrics_log.h"
#include "common/report/report_run.h"
#include "common/report/result_files.h"
#include "common/report/round_ranking.h"
#include "common/report/run_status.h"
#include "common/report/run_warnings.h"
#include "common/setup/load.h"
#include "common/setup/model_notes.h"
#include "common/wire/failure.h"
#include "common/wire/fingerprint.h"
#include "common/wire/warnings.h"
#include "google/protobuf/descriptor.h"
#include "server/run/changed_rows.h"
#include "server/store/run_store.h"

namespace parley {

namespace {

// What a run may have or not, each under its name in v1::RunStatus.
std::vector<const google::protobuf::FieldDescriptor*> OptionalNumbers() {
  const google::protobuf::Descriptor& type = *v1::RunStatus::descriptor();
  std::vector<const google::protobuf::FieldDescriptor*> numbers;
  for (int i = 0; i < type.field_count(); ++i) {
    const google::protobuf::FieldDescriptor* const field = type.field(i);
    if (field->cpp_type() ==
            google::protobuf::FieldDescriptor::CPPTYPE_DOUBLE &&
        field->has_presence()) {
      numbers.push_back(field);
    }
  }
  return numbers;
}

absl::StatusOr<ReportRun> ReadEndedRun(const v1::RunConfig& config,
                                       const v1::RunStatus& status,
                                       const std::string& folder) {
  PARLEY_ASSIGN_OR_RETURN(ReportRun run, ReadReportRun(folder, config));
  run.state = absl::AsciiStrToLower(v1::RunState_Name(status.state()));
  run.reason = status.detail();
  PARLEY_RETURN_IF_ERROR(WarnOfChangedRows(config, folder, run));
  return run;
}

// Returns why the run's last model must not be used, or an empty string.
std::string WhyNoResult(const v1::RunConfig& config,
                        const v1::RunStatus& status) {
  if (status.cause().code() == v1::Cause::DIVERGED) {
    return "training has diverged, or a site has rejected its outcome, so this "
           "model is no result; see the run's log";
  }
  // Either a site's rows are missing, or the first steps of a divergence have
  // reached the model.
  if (status.cause().code() == v1::Cause::OUTLIER) {
    return "the run has failed because a site's updates were far too large, so "
           "this model is no result; see the run's log";
  }
  if (status.detail() == kHasNotChanged) {
    return "training has not changed this model, so it is no result";
  }
  const bool starts_trained = config.start().has_file() ||
                              config.start().has_run() ||
                              config.model().has_exported();
  // A fit that has not finished has a note of its own.
  const bool is_untrained = status.round() == 0 && !starts_trained &&
                            !WorkloadOf(config).is_exact_analysis;
  return is_untrained ? "the run ended before its first round, so this model "
                        "is untrained"
                      : "";
}

}  // namespace

void SetStudy(const v1::RunConfig& config, v1::RunStatus* status) {
  if (!config.has_study()) return;
  v1::RunStudy& study = *status->mutable_study();
  study.set_name(config.study().name());
  study.set_question(QuestionOf(config));
  study.set_where(config.data().where());
  *study.mutable_analysts() = config.study().analysts();
  *study.mutable_sites() = config.study().sites();
}

std::string StatusJson(const v1::RunStatus& status) {
  Json json = Json::Object();
  json.Set("run", status.run())
      .Set("state", absl::AsciiStrToLower(v1::RunState_Name(status.state())))
      .Set("reason", status.detail())
      .Set("round", status.round())
      .Set("rounds", status.rounds());
  for (const auto* const field : OptionalNumbers()) {
    if (status.GetReflection()->HasField(status, field)) {
      json.Set(field->name(), status.GetReflection()->GetDouble(status, field));
    } else if (field->name() == "loss" || field->name() == "accuracy") {
      json.Set(field->name(), Json());  // These two are always there.
    }
  }
  if (status.delta() > 0) json.Set("delta", status.delta());
  if (!status.measures().empty()) {
    const std::map<std::string, double> sorted(status.measures().begin(),
                                               status.measures().end());
    Json measures = Json::Object();
    for (const auto& [name, value] : sorted) measures.Set(name, value);
    json.Set("measures", std::move(measures));
  }
  json.Set("seconds", status.seconds())
      .Set("bytes_up", status.bytes_up())
      .Set("bytes_down", status.bytes_down())
      .Set("ended_unix_ms", absl::ToUnixMillis(absl::Now()));
  if (const std::string cause = NameOfCause(status.cause().code());
      !cause.empty()) {
    json.Set("cause", cause);
  }
  if (!status.warnings().empty()) {
    json.Set("warnings", WarningsToJson(WarningsIn(status.warnings())));
  }
  if (!status.advice().empty()) json.Set("advice", status.advice());
  // This keeps the run hidden even if its run file is damaged.
  if (status.has_study()) json.Set("study", status.study().name());
  if (status.models() > 0) json.Set("models", status.models());
  if (!status.submitted_by().empty()) {
    json.Set("submitted_by", status.submitted_by());
  }
  return absl::StrCat(json.ToString(), "\n");
}

absl::Status WriteReport(const v1::RunConfig& config, v1::RunStatus& status,
                         const std::string& folder) {
  PARLEY_ASSIGN_OR_RETURN(const ReportRun run,
                          ReadEndedRun(config, status, folder));
  status.clear_warnings();
  AddPublicWarnings(run.warnings, status.mutable_warnings());
  // A run that has not begun can still be resumed with another question.
  if (run.provenance && status.round() > 0) {
    PARLEY_RETURN_IF_ERROR(
        ReplaceFile(absl::StrCat(folder, "/", kProvenanceFile),
                    HooksOf<ReportHooks>().provenance_file(*run.provenance)));
  }
  if (!StoresReport(config)) return absl::OkStatus();
  return WriteHtmlReport({run}, absl::StrCat(folder, "/", kReportFile));
}

std::string ModelWarnings(const v1::RunConfig& config,
                          const v1::RunStatus& status) {
  Warnings warnings = WarningsIn(status.warnings());
  std::erase_if(warnings, [](const Warning& warning) {
    return warning.code == kSettingWarning;
  });
  // A model travels further than the report, and a private one may be
  // published.
  for (Warning& warning : warnings) {
    const bool names = config.privacy().has_dp() && !warning.subject.empty();
    if (!names && !QuotesSurvey(warning)) continue;
    warning = PublicWarning(warning.code, "",
                            "the run's report has a warning with the code ",
                            warning.code);
  }
  std::ranges::sort(warnings);
  warnings.erase(std::unique(warnings.begin(), warnings.end()), warnings.end());
  return warnings.empty() ? "" : WarningsToJson(warnings).ToString();
}

absl::Status AnnotateModels(const v1::RunConfig& config,
                            const v1::RunStatus& status,
                            const std::string& folder) {
  FileNotes notes;
  if (const std::string json = ModelWarnings(config, status); !json.empty())
    notes[kWarningsNote] = json;
  const bool has_learned = absl::c_none_of(
      status.warnings(),
      [](const auto& warning) { return warning.code() == "not_learned"; });
  for (const absl::string_view file : {kBestFile, kModelFile}) {
    if (const std::string why = WhyNoResult(config, status);
        !why.empty() && (file == kModelFile || !has_learned)) {
      notes[kUnfinishedNote] = why;
    }
    if (notes.empty()) continue;
    const absl::Status added =
        AddFileNotes(absl::StrCat(folder, "/", file), notes);
    if (!absl::IsNotFound(added)) PARLEY_RETURN_IF_ERROR(added);
  }
  return absl::OkStatus();
}

absl::StatusOr<std::string> MakeUnstoredReport(const std::string& folder) {
  PARLEY_ASSIGN_OR_RETURN(const std::string text,
                          ReadWhole(absl::StrCat(folder, "/", kStatusFile)));
  const auto config = LoadRunFile(absl::StrCat(folder, "/", kRunFile));
  if (!config.ok() || StoresReport(*config))
    return absl::NotFoundError("there is no report");
  PARLEY_ASSIGN_OR_RETURN(const v1::RunStatus status, ReadStatusJson(text));
  PARLEY_ASSIGN_OR_RETURN(const ReportRun run,
                          ReadEndedRun(*config, status, folder));
  return ReportOfJson(ReportJson({run}));
}

int64_t EndTimeInStatusJson(const std::string& text) {
  const auto json = Json::Parse(absl::StripTrailingAsciiWhitespace(text));
  const Json* const time = json.ok() ? json->Find("ended_unix_ms") : nullptr;
  return time == nullptr ? 0 : time->AsInt64().value_or(0);
}

absl::StatusOr<v1::RunStatus> ReadStatusJson(const std::string& text) {
  PARLEY_ASSIGN_OR_RETURN(
      const Json json, Json::Parse(absl::StripTrailingAsciiWhitespace(text)));
  const auto string = [&json](const char* key) -> std::string {
    const Json* const value = json.Find(key);
    const bool there = value != nullptr && value->AsString() != nullptr;
    return there ? *value->AsString() : "";
  };
  const auto number = [&json](const char* key) -> std::optional<double> {
    const Json* const value = json.Find(key);
    return value == nullptr ? std::nullopt : value->AsDouble();
  };
  const auto whole = [&json](const char* key) -> int64_t {
    const Json* const value = json.Find(key);
    return value == nullptr ? 0 : value->AsInt64().value_or(0);
  };
  v1::RunStatus status;
  v1::RunState state;
  if (!v1::RunState_Parse(absl::AsciiStrToUpper(string("state")), &state)) {
    return absl::InvalidArgumentError(
        absl::StrCat("the file is damaged or from a newer Parley version: "
                     "unknown run state \"",
                     string("state"), "\""));
  }
  status.set_run(string("run"));
  status.set_state(state);
  status.set_detail(string("reason"));
  if (!string("cause").empty())
    *status.mutable_cause() = CauseNamed(string("cause"));
  status.set_round(whole("round"));
  status.set_rounds(whole("rounds"));
  for (const auto* const field : OptionalNumbers()) {
    if (const auto value = number(std::string(field->name()).c_str())) {
      status.GetReflection()->SetDouble(&status, field, *value);
    }
  }
  if (const Json* const measures = json.Find("measures")) {
    for (const auto& [name, value] : measures->members()) {
      const std::optional<double> measured = value.AsDouble();
      if (measured) (*status.mutable_measures())[name] = *measured;
    }
  }
  if (const Json* const warnings = json.Find("warnings")) {
    AddPublicWarnings(WarningsOfJson(*warnings), status.mutable_warnings());
  }
  status.set_advice(string("advice"));
  status.set_delta(number("delta").value_or(0));
  status.set_seconds(number("seconds").value_or(0));
  status.set_bytes_up(static_cast<uint64_t>(whole("bytes_up")));
  status.set_bytes_down(static_cast<uint64_t>(whole("bytes_down")));
  status.set_models(static_cast<int32_t>(whole("models")));
  status.set_submitted_by(string("submitted_by"));
  if (json.Find("study") != nullptr) {
    status.mutable_study()->set_name(string("study"));
  }
  return status;
}

absl::Status WriteEnd(const v1::RunConfig& config, const v1::RunEnded& ended,
                      const std::string& folder,
                      const std::string& submitted_by) {
  v1::RunStatus status;
  status.set_run(config.name());
  status.set_submitted_by(submitted_by);
  SetStudy(config, &status);
  v1::RunState state = v1::FAILED;
  (void)v1::RunState_Parse(ended.state(), &state);  // as the journal has it
  status.set_state(state);
  status.set_detail(ended.reason());
  if (ended.has_cause()) *status.mutable_cause() = ended.cause();
  status.set_rounds(config.stop().rounds());
  status.set_delta(ModelDelta(config.privacy().dp()));
  const std::string metrics = absl::StrCat(folder, "/", kMetricsFile);
  RunWarnings warnings(config);
  std::error_code error;
  if (std::filesystem::exists(metrics, error)) {
    PARLEY_RETURN_IF_ERROR(ForEachRound(metrics, [&](const RoundReport& round) {
      warnings.Add(round);
      status.set_round(round.round);
      status.set_bytes_up(status.bytes_up() + round.bytes_up);
      status.set_bytes_down(status.bytes_down() + round.bytes_down);
      double seconds = status.seconds();
      for (const auto& [section, taken] : round.seconds) seconds += taken;
      status.set_seconds(seconds);
      const EvaluationReport& evaluation =
          round.test_set.empty() ? round.held_out : round.test_set;
      SetEvaluation(evaluation, &status);
      if (const auto loss = FindValue(round.metrics, kFinalLoss))
        status.set_loss(*loss);
      if (round.epsilon) status.set_epsilon(*round.epsilon);
    }));
  }
  if (warnings.chosen() != nullptr) SetEvaluation(warnings.scores(), &status);
  AddPublicWarnings(warnings.Get(), status.mutable_warnings());
  PARLEY_RETURN_IF_ERROR(WriteReport(config, status, folder));
  return ReplaceFile(absl::StrCat(folder, "/", kStatusFile),
                     StatusJson(status));
}

}  // namespace parley

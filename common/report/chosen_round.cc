#include "common/report/chosen_round.h"

#include <cstdint>
#include <optional>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/config/goals.h"
#include "common/features/tree_summary.h"
#include "common/files/parameter_file.h"
#include "common/files/safetensors.h"
#include "common/report/evaluations.h"
#include "common/report/latest_evaluation.h"
#include "common/report/metrics_log.h"
#include "common/report/round_ranking.h"
#include "common/setup/model_notes.h"
#include "common/setup/start.h"

namespace parley {

absl::Status ReadChosenRound(const std::string& folder,
                             const v1::RunConfig& config, ReportRun* run) {
  if (!ChoosesBest(config)) return absl::OkStatus();
  const std::string path = absl::StrCat(folder, "/", kBestFile);
  absl::StatusOr<FileNotes> notes = ReadFileNotes(path);
  if (absl::IsNotFound(notes.status())) return absl::OkStatus();
  PARLEY_RETURN_IF_ERROR(notes.status());
  int64_t round = 0;
  if (!absl::SimpleAtoi((*notes)[kRoundNote], &round)) {
    return absl::DataLossError(absl::StrCat(path, " does not name its round"));
  }
  std::optional<RoundReport> chosen;
  v1::TreesState trees;
  const absl::Status read = ForEachRound(
      absl::StrCat(folder, "/", kMetricsFile), [&](RoundReport report) {
        if (report.round > round) return;
        if (!run->trees.is_null()) {
          for (const auto& site : report.counted) {
            ++(*trees.mutable_site_rounds())[site];
          }
        }
        if (report.round == round) chosen = std::move(report);
      });
  if (!chosen) return absl::IsNotFound(read) ? absl::OkStatus() : read;
  LatestEvaluation details;
  details.Add(*chosen);
  PARLEY_ASSIGN_OR_RETURN(run->chosen, Json::Parse(absl::StrCat(
                                           "{", details.ToJsonMembers(), "}")));
  Json numbers = Json::Object();
  for (const auto& [name, value] : NumbersOf(chosen->quality())) {
    numbers.Set(name, value);
  }
  run->chosen.Set("round", round).Set("numbers", std::move(numbers));
  if (run->trees.is_null()) return absl::OkStatus();
  PARLEY_ASSIGN_OR_RETURN(const ParameterSpec spec, ModelSpecOf(config));
  PARLEY_ASSIGN_OR_RETURN(const ParameterVector values,
                          LoadParameters(path, spec));
  PARLEY_RETURN_IF_ERROR(CountSplits(config, values.As<float>(), trees));
  if (const Json* const rows = run->trees.Find("rows")) {
    trees.set_rows(rows->AsInt64().value_or(0));
  }
  PARLEY_ASSIGN_OR_RETURN(run->trees,
                          Json::Parse(TreeSummaryToJson(config, trees)));
  return absl::OkStatus();
}

}  // namespace parley

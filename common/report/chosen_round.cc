#include "common/report/chosen_round.h"

#include <cstdint>
#include <optional>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/config/goals.h"
#include "common/files/safetensors.h"
#include "common/report/evaluations.h"
#include "common/report/latest_evaluation.h"
#include "common/report/metrics_log.h"
#include "common/report/round_ranking.h"
#include "common/setup/model_notes.h"

namespace parley {

absl::Status ReadChosenRound(const std::string& folder,
                             const v1::RunConfig& config, ReportRun* run) {
  if (!ChoosesBest(config)) return absl::OkStatus();
  const std::string path = absl::StrCat(folder, "/", kBestFile);
  absl::StatusOr<FileNotes> notes = ReadFileNotes(path);
  // Gossip peers keep the best model to themselves unless gossip.send_result is
  // set, so its round is found by ranking the evaluations of their average.
  const bool ranks = absl::IsNotFound(notes.status());
  if (ranks && !config.has_gossip()) return absl::OkStatus();
  int64_t round = 0;
  if (!ranks) {
    PARLEY_RETURN_IF_ERROR(notes.status());
    if (!absl::SimpleAtoi((*notes)[kRoundNote], &round)) {
      return absl::DataLossError(
          absl::StrCat(path, " does not name its round"));
    }
  }
  RoundRanking ranking(config);
  std::optional<RoundReport> chosen;
  const absl::Status read = ForEachRound(
      absl::StrCat(folder, "/", kMetricsFile), [&](RoundReport report) {
        if (ranks ? ScoresAverage(report) && ranking.Add(report)
                  : report.round == round) {
          chosen = std::move(report);
        }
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
  run->chosen.Set("round", chosen->round).Set("numbers", std::move(numbers));
  return absl::OkStatus();
}

}  // namespace parley

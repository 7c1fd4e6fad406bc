// model.trees: the importance of the columns.
#include "modules/trees/rules/trees.h"

#include <cstdint>
#include <string>

#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/files/file_io.h"
#include "common/files/parameter_file.h"
#include "common/files/safetensors.h"
#include "common/report/hooks.h"
#include "common/report/metrics_log.h"
#include "common/report/round_ranking.h"
#include "common/setup/model_notes.h"
#include "common/setup/start.h"
#include "modules/trees/report/tree_summary.h"
#include "tools/modules/table.h"

namespace parley {
namespace {

// Returns null if the run has not saved any trees.
absl::StatusOr<Json> ReadTreeSummary(const std::string& folder) {
  const std::string path = absl::StrCat(folder, "/", kTreeSummaryFile);
  const absl::StatusOr<std::string> text = ReadWhole(path);
  if (absl::IsNotFound(text.status())) return Json();
  PARLEY_RETURN_IF_ERROR(text.status());
  absl::StatusOr<Json> json = Json::Parse(*text);
  const auto lists = [&json](const char* name) {
    const Json* const list = json.ok() ? json->Find(name) : nullptr;
    return list != nullptr && list->is_array() && !list->items().empty();
  };
  if (lists("importance") && lists("sites")) return json;
  return absl::InvalidArgumentError(
      absl::StrCat(path, " is damaged; remove it for a report without it"));
}

// If the run has chosen a round, the result describes that round's trees.
absl::Status ReadTrees(const std::string& folder, const v1::RunConfig& config,
                       ReportRun* run) {
  PARLEY_ASSIGN_OR_RETURN(run->result, ReadTreeSummary(folder));
  if (run->result.is_null() || run->chosen.is_null()) return absl::OkStatus();
  const int64_t round = run->chosen.Find("round")->AsInt64().value_or(0);
  v1::TreesState trees;
  // The chosen round has been read from this file, so only its end can be
  // damaged.
  ForEachRound(absl::StrCat(folder, "/", kMetricsFile),
               [&](const RoundReport& report) {
                 if (report.round > round) return;
                 for (const std::string& site : report.counted)
                   ++(*trees.mutable_site_rounds())[site];
               })
      .IgnoreError();
  PARLEY_ASSIGN_OR_RETURN(const ParameterSpec spec, ModelSpecOf(config));
  const std::string best = absl::StrCat(folder, "/", kBestFile);
  PARLEY_ASSIGN_OR_RETURN(auto file, OpenSafetensors(best));
  PARLEY_ASSIGN_OR_RETURN(const ParameterVector values,
                          LoadParameters(std::move(file), best, spec));
  PARLEY_RETURN_IF_ERROR(CountSplits(config, values.As<float>(), trees));
  if (const Json* const rows = run->result.Find("rows")) {
    trees.set_rows(rows->AsInt64().value_or(0));
  }
  PARLEY_ASSIGN_OR_RETURN(run->result,
                          Json::Parse(TreeSummaryToJson(config, trees)));
  return absl::OkStatus();
}

}  // namespace

void TreesModule::AddTo(ReportHooks& hooks) {
  hooks.workloads[kTreesSetting] = {
      .name = "trees", .read = ReadTrees, .shows_early = true};
}

}  // namespace parley

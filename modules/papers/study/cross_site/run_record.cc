#include "modules/papers/study/cross_site/run_record.h"

#include <google/protobuf/text_format.h>

#include <filesystem>
#include <system_error>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "common/base/status_macros.h"
#include "common/report/metrics_log.h"

namespace parley {
absl::StatusOr<RunRecord> RunRecord::Open(const std::string& folder) {
  RunRecord record;
  record.path_ = folder + "/cross-site.json";
  std::error_code error;
  const bool known = std::filesystem::exists(record.path_, error);
  if (!known && !std::filesystem::is_empty(folder, error) && !error) {
    return absl::FailedPreconditionError(absl::StrCat(
        folder, " has other files: choose a new or empty folder with --dir"));
  }
  PARLEY_ASSIGN_OR_RETURN(record.lock_, FolderLock::Take(folder));
  if (!known) {
    record.id_ = absl::StrCat(absl::GetCurrentTimeNanos());
    PARLEY_RETURN_IF_ERROR(record.Save());
    return record;
  }
  PARLEY_ASSIGN_OR_RETURN(const auto file, FileReader::Open(record.path_));
  PARLEY_ASSIGN_OR_RETURN(const std::string text, file->Read(0, file->size()));
  const absl::StatusOr<Json> json = Json::Parse(text);
  if (!json.ok() || json->Find("runs") == nullptr) {
    return file->Invalid(
        "the file is damaged: remove its folder to start anew");
  }
  record.id_ = json->TextOf("id");
  const auto& runs = json->Find("runs")->members();
  record.runs_ = {runs.begin(), runs.end()};
  return record;
}

std::optional<SiteRunResult> RunRecord::Find(const SiteRun& run) const {
  const auto found = runs_.find(run.name);
  if (found == runs_.end()) return std::nullopt;
  const Json& entry = found->second;
  SiteRunResult result = {.failure = entry.TextOf("failure"),
                          .folder = entry.TextOf("folder")};
  const auto round = FromJsonLine(entry.TextOf("round"));
  if (entry.TextOf("key") != run.key || !round.ok() ||
      !google::protobuf::TextFormat::ParseFromString(entry.TextOf("model"),
                                                     &result.model)) {
    return std::nullopt;
  }
  result.Add(*round);
  return result;
}

absl::Status RunRecord::Keep(const SiteRun& run, const SiteRunResult& result) {
  RoundReport round;
  round.round = 1;
  round.counted = {result.sites.begin(), result.sites.end()};
  round.evaluations = result.evaluations;
  std::string model;
  (void)google::protobuf::TextFormat::PrintToString(result.model, &model);
  (runs_[run.name] = Json::Object())
      .Set("key", run.key)
      .Set("failure", result.failure)
      .Set("folder", result.folder)
      .Set("model", model)
      .Set("round", ToJsonLine(round));
  return Save();
}

absl::Status RunRecord::Save() const {
  Json runs = Json::Object();
  for (const auto& [name, entry] : runs_) runs.Set(name, entry);
  Json json = Json::Object();
  json.Set("id", id_).Set("runs", std::move(runs));
  return ReplaceFile(path_, json.ToString() + "\n");
}

}  // namespace parley

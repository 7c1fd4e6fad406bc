#include "modules/statistics/cli/analysis_sites.h"

#include <algorithm>
#include <cstdint>
#include <filesystem>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/config/overrides.h"
#include "common/report/html_report.h"
#include "modules/governance/rules/study_plan.h"
#include "modules/statistics/cli/ask_sites.h"
#include "modules/statistics/cli/file_sites.h"
#include "modules/tables/cli/csv_argument.h"
#include "server/host/run_names.h"
#include "tools/shared/coordinator_connection.h"
#include "tools/shared/run_folder.h"

namespace parley {

void AnalysisSites::AddTo(Flags& flags) {
  question_.AddTo(flags);
  flags.Add("secure-sum", &secure_sum_, "",
            "Let the coordinator see only the sums over all sites.\n"
            "A fit at three or more sites with certificates does so\n"
            "by default.");
  flags.Add("set", &sets_, "FIELD=VALUE",
            "Set a field of the run file; may be repeated.");
  flags.Section("Sites");
  flags.Add("site", &names_, "NAME",
            "Use this site of the queue; may be repeated. Default: all\n"
            "connected sites that offer the data.");
  flags.Add("min-sites", &clients_, "N",
            "Wait until at least N sites of the queue take part.");
  flags.Add("dir", &folder_, "DIR",
            "With files, keep the run and its report.html in DIR.");
  events_.AddTo(flags);
  flags.Section("TLS");
  AddSecurityFlags(flags, &security_);
}

absl::Status AnalysisSites::Open(const Flags& flags, v1::RunConfig& config,
                                 bool has_model) {
  PARLEY_RETURN_IF_ERROR(flags.CheckNotEmpty({"dir"}));
  PARLEY_RETURN_IF_ERROR(question_.study.Apply(flags, sets_));
  if (!question_.study.path.empty())
    PARLEY_RETURN_IF_ERROR(ApplyOverride(sets_[0], &config).status());
  PARLEY_RETURN_IF_ERROR(question_.Apply(flags, config));
  PARLEY_RETURN_IF_ERROR(question_.factors.Declare(
      has_model ? flags.arguments()[0] : "", events_, config));
  if (secure_sum_) config.mutable_privacy()->mutable_secure_sum();
  v1::Cohort& cohort = *config.mutable_cohort();
  // By default, the first round would go on without a site that is lost.
  cohort.set_too_few(v1::Cohort::WAIT);
  if (!names_.empty())
    cohort.mutable_clients()->Assign(names_.begin(), names_.end());
  if (clients_.has_value()) {
    if (*clients_ < 1 || *clients_ > 1'000'000)
      return absl::InvalidArgumentError(
          "--min-sites must be from 1 to 1000000");
    cohort.set_min(static_cast<int32_t>(*clients_));
  }

  const std::vector<std::string> places(flags.arguments().begin() + has_model,
                                        flags.arguments().end());
  if (places.size() > 1 || (places.size() == 1 && !NamesQueue(places[0]))) {
    if (!question_.dataset.empty() || !names_.empty() || clients_ ||
        !question_.study.path.empty()) {
      return absl::InvalidArgumentError(
          "--study, --dataset, --site and --min-sites need a queue, not files");
    }
    files_ = places;
    return absl::OkStatus();
  }
  if (!folder_.empty())
    return absl::InvalidArgumentError(
        "--dir needs files; a queue keeps its runs in its own folder");
  PARLEY_ASSIGN_OR_RETURN(
      queue_, TargetOrKit(places.empty() ? "" : places[0], security_, events_));
  if (queue_.name.empty())
    return absl::InvalidArgumentError("missing argument: FILE... or HOST:PORT");
  return absl::OkStatus();
}

absl::Status AnalysisSites::MakeFolder(const std::string& name) {
  if (!folder_.empty()) return MakeEmptyFolder(folder_);
  PARLEY_ASSIGN_OR_RETURN(folder_, MakeNextRunFolder(kRunsFolder, name));
  return absl::OkStatus();
}

absl::Status AnalysisSites::ApplySets(v1::RunConfig& config) {
  for (const std::string& set : std::exchange(sets_, {})) {
    const absl::Status applied = ApplyOverride(set, &config).status();
    if (!applied.ok())
      return absl::InvalidArgumentError(
          absl::StrCat("--set ", set, ": ", applied.message()));
  }
  return absl::OkStatus();
}

absl::StatusOr<std::vector<std::string>> AnalysisSites::Names(
    v1::RunConfig config) const {
  std::vector<std::string> names;
  if (are_files()) {
    PARLEY_ASSIGN_OR_RETURN(const FileSites sites, NameFileSites(files_));
    for (const auto& [name, data] : sites) names.push_back(name);
    return names;
  }
  const int needed = std::max(config.cohort().min(), 1);
  ApplyPlan(config);
  config.mutable_cohort()->clear_min();
  CoordinatorConnection coordinator(queue_);
  PARLEY_ASSIGN_OR_RETURN(const v1::ListSitesReply known,
                          ListSettledSites(coordinator));
  Warnings warnings;
  PARLEY_RETURN_IF_ERROR(ChooseSites(known, config, warnings).status());
  for (const Warning& warning : warnings) events_.Warn(warning);
  names.assign(config.cohort().clients().begin(),
               config.cohort().clients().end());
  if (std::ssize(names) >= needed) return names;
  return absl::FailedPreconditionError(
      absl::StrCat("from ", needed, " to 100 sites must be connected, but ",
                   config.cohort().min(), " are"));
}

absl::StatusOr<RunPlace> AnalysisSites::Run(v1::RunConfig config) const {
  if (are_files()) {
    return RunOnFiles(
        {.files = files_, .sets = sets_, .folder = folder_, .events = events_},
        "fit", std::move(config));
  }
  PARLEY_ASSIGN_OR_RETURN(const std::string run,
                          AskSites(queue_, std::move(config), sets_, events_));
  return RunPlace{queue_, run};
}

absl::Status AnalysisSites::DiscardResult() const {
  if (folder_.empty()) return absl::OkStatus();
  std::error_code error;
  for (const auto& entry :
       std::filesystem::directory_iterator(folder_, error)) {
    if (!error) std::filesystem::remove_all(entry, error);
  }
  return absl::ErrnoToStatus(error.value(), "cannot empty " + folder_);
}

absl::StatusOr<RunPlace> AnalysisSites::RunAt(
    const std::vector<std::string>& names, v1::RunConfig config) const {
  AnalysisSites some = *this;
  some.folder_.clear();
  some.files_.clear();
  // Programs take the last run that is submitted for the result.
  some.events_.names_runs = !events_.json;
  config.clear_tags();  // They are for finding the result.
  config.add_tags(kNoReportTag);
  if (are_files()) {
    PARLEY_ASSIGN_OR_RETURN(const FileSites sites, NameFileSites(files_));
    for (const std::string& name : names) some.files_.push_back(sites.at(name));
  } else {
    config.mutable_cohort()->clear_min();
    config.mutable_cohort()->mutable_clients()->Assign(names.begin(),
                                                       names.end());
  }
  return some.Run(std::move(config));
}

}  // namespace parley

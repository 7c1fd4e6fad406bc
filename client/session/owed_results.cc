#include "client/session/owed_results.h"

#include <algorithm>
#include <chrono>
#include <system_error>
#include <utility>

#include "client/session/final_model.h"
#include "client/session/site_results.h"
#include "common/base/log.h"
#include "common/config/run_queries.h"
#include "common/config/workload.h"
#include "common/files/file_io.h"
#include "common/report/html_report.h"

namespace parley {
namespace {

namespace fs = std::filesystem;

constexpr char kOwedFolder[] = "/owed";
// The site cannot tell a run that is still going on from one that was deleted.
constexpr std::chrono::days kLongestDebt(30);

bool HasModelForSites(const v1::RunConfig& config) {
  if (config.has_gossip() && !config.gossip().send_result()) return false;
  return HasModel(config) && !HasPersonalLayers(config) &&
         !WorkloadOf(config).has_app;
}

}  // namespace

OwedResults::OwedResults(std::string state_folder)
    : state_folder_(std::move(state_folder)) {
  std::error_code error;
  for (const auto& file :
       fs::directory_iterator(state_folder_ + kOwedFolder, error)) {
    Entry entry = {.config = {}, .since = file.last_write_time(error)};
    const bool is_valid =
        entry.config.ParseFromString(ReadWhole(file.path()).value_or("")) &&
        fs::path(PathOf(entry.config.name())).filename() ==
            file.path().filename();
    if (is_valid) {
      entries_[entry.config.name()] = entry;
    } else {
      fs::remove(file.path(), error);  // A crash has interrupted its writing.
    }
  }
}

std::string OwedResults::PathOf(const std::string& run) const {
  const fs::path stem = ResultsStem(state_folder_, run);
  return state_folder_ + kOwedFolder + "/" + stem.filename().string() + ".run";
}

void OwedResults::Hold(const v1::RunConfig& config) {
  const std::string path = PathOf(config.name());
  absl::Status noted = MakeFolders(state_folder_ + kOwedFolder);
  if (noted.ok()) noted = ReplaceFile(path, config.SerializeAsString());
  // The run goes on, and this process still remembers it.
  if (!noted.ok()) LogWarning(noted.message());
  std::error_code error;
  const fs::file_time_type written = fs::last_write_time(path, error);
  MutexLock lock(mu_);
  entries_[config.name()] = {config,
                             error ? fs::file_time_type::clock::now() : written,
                             /*is_held=*/true};
}

OwedResults::Debt OwedResults::DebtOf(const Entry& entry) const {
  const auto lacks = [&entry](const std::string& path) {
    std::error_code missing;
    return fs::last_write_time(path, missing) < entry.since;
  };
  const v1::RunConfig& config = entry.config;
  const bool lacks_report =
      StoresReport(config) &&
      lacks(ResultsStem(state_folder_, config.name()) + kResultIndexEnding);
  // A peer that has missed the end has saved its model without the warnings.
  const bool lacks_model =
      lacks(FinalModelPath("", state_folder_, config.name())) ||
      (config.has_gossip() && lacks_report);
  return {config, HasModelForSites(config) && lacks_model, lacks_report,
          MarkOfSavedStop(state_folder_, config.name())};
}

void OwedResults::Release(const std::string& run) {
  MutexLock lock(mu_);
  const auto entry = entries_.find(run);
  if (entry == entries_.end()) return;
  entry->second.is_held = false;
  if (DebtOf(entry->second).empty()) Erase(run);
}

void OwedResults::Forget(const std::string& run) {
  MutexLock lock(mu_);
  Erase(run);
}

void OwedResults::Erase(const std::string& run) {
  std::error_code ignored;
  fs::remove(PathOf(run), ignored);
  entries_.erase(run);
}

std::vector<OwedResults::Debt> OwedResults::TakeDue(absl::Time now) {
  MutexLock lock(mu_);
  std::vector<Debt> due;
  std::vector<std::string> settled;
  for (auto& [run, entry] : entries_) {
    if (entry.is_held || now < entry.due) continue;
    Debt debt = DebtOf(entry);
    const bool has_expired =
        fs::file_time_type::clock::now() - entry.since > kLongestDebt;
    if (debt.empty()) {
      settled.push_back(run);
      continue;
    }
    if (has_expired) settled.push_back(run);  // This is its last attempt.
    entry.due = now + entry.delay;
    entry.delay = std::min(2 * entry.delay, absl::Hours(1));
    due.push_back(std::move(debt));
  }
  for (const std::string& run : settled) Erase(run);
  return due;
}

}  // namespace parley

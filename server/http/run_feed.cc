#include "server/http/run_feed.h"

#include <algorithm>
#include <system_error>

#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/files/file_io.h"
#include "common/report/direction_facts.h"
#include "common/report/hooks.h"
#include "common/report/html_report.h"
#include "common/report/result_files.h"
#include "common/setup/load.h"
#include "server/store/run_store.h"

namespace parley {
namespace {

// Less than a report shows: it is sent anew to whoever opens the page, and kept
// in the coordinator's memory.
constexpr RunHistory::Limits kLimits = {
    .rounds = 2000, .cells = 100'000, .clients = 200};

}  // namespace

RunFeed::RunFeed(std::string folder) : folder_(std::move(folder)) {
  MutexLock lock(mu_);
  run_.history = RunHistory(kLimits);
}

RunFeed::FileTime RunFeed::TimeOf(const char* file) const {
  std::error_code missing;  // The time is then the earliest possible.
  return std::filesystem::last_write_time(absl::StrCat(folder_, "/", file),
                                          missing);
}

std::string RunFeed::LastLineNow() const {
  const auto file = FileReader::Open(absl::StrCat(folder_, "/", kMetricsFile));
  if (!file.ok()) return "";
  const int64_t begin = lines_.back().second;
  return (*file)->Read(begin, position_.bytes - begin).value_or("");
}

void RunFeed::ForgetRounds() {
  run_.history = RunHistory(kLimits);
  if (warnings_) warnings_.emplace(config_);
  counted_ = {};
  position_ = {};
  lines_.clear();
  last_seconds_.clear();
  result_times_.clear();  // Pages then get the whole run again.
}

absl::Status RunFeed::RefreshConfig() {
  const FileTime time = TimeOf(kRunFile);
  if (time == config_time_) return absl::OkStatus();
  PARLEY_ASSIGN_OR_RETURN(config_,
                          LoadRunFile(absl::StrCat(folder_, "/", kRunFile)));
  config_time_ = time;
  run_ = DescribeRun(config_);
  warnings_.emplace(config_);
  ForgetRounds();
  return absl::OkStatus();
}

absl::Status RunFeed::RefreshRounds() {
  // The size would not reveal a rollback, since the file may have grown again.
  if (!lines_.empty() && (last_line_.empty() || LastLineNow() != last_line_)) {
    ForgetRounds();
  }
  const size_t known = lines_.size();
  const auto take = [this](RoundReport round, int64_t begin) REQUIRES(mu_) {
    run_.history.Add(round);
    if (warnings_) warnings_->Add(round);
    if (!round.warnings.empty()) result_times_.clear();
    counted_.Add(config_, round);
    lines_.emplace_back(round.round, begin);
    last_seconds_ = std::move(round.seconds);
  };
  const absl::Status read = ForEachNewRound(
      absl::StrCat(folder_, "/", kMetricsFile), &position_, take);
  if (lines_.size() > known) last_line_ = LastLineNow();
  return absl::IsNotFound(read) ? absl::OkStatus() : read;
}

absl::Status RunFeed::RefreshResults() {
  // Written before the first round, perhaps after the page was opened.
  if (config_.diagnostics().has_direction_gap() && run_.direction.empty()) {
    PARLEY_ASSIGN_OR_RETURN(run_.direction, ReadDirectionWords(folder_));
  }
  std::vector times = {TimeOf(kDescriptionFile), TimeOf(kProvenanceFile)};
  if (times == result_times_) return absl::OkStatus();
  run_.warnings.clear();
  if (warnings_)
    run_.warnings = ended_ ? warnings_->Get() : warnings_->stated();
  PARLEY_RETURN_IF_ERROR(ReadResults(folder_, config_, counted_, &run_));
  if (!ended_) {  // Which sites and rows count is not known yet.
    run_.provenance.reset();
    run_.chosen = Json();
    if (!WorkloadReportOf(WorkloadOf(config_)).shows_early)
      run_.result = Json();
  }
  result_times_ = std::move(times);
  ++edition_;
  return absl::OkStatus();
}

absl::StatusOr<RunFeed::Update> RunFeed::Since(Seen* seen, bool ended) {
  MutexLock lock(mu_);
  if (ended && !std::exchange(ended_, true)) result_times_.clear();
  PARLEY_RETURN_IF_ERROR(RefreshConfig());
  PARLEY_RETURN_IF_ERROR(RefreshRounds());
  PARLEY_RETURN_IF_ERROR(RefreshResults());
  if (warnings_ && config_.has_loop()) run_.loop = warnings_->loop().ToJson();
  const Seen before = std::exchange(*seen, {edition_, run_.history.seen()});
  if (before.edition != edition_) {
    return Update{.whole = true, .json = ReportJson({&run_, 1})};
  }
  if (before.rounds == seen->rounds) return Update();
  return Update{.json = absl::StrCat(
                    "{", run_.history.ToJsonMembers(before.rounds),
                    ",\"direction\":", Json::Array(run_.direction).ToString(),
                    ",\"loop\":", run_.loop.ToString(), "}")};
}

absl::StatusOr<RunFeed::Lines> RunFeed::LinesAfter(int64_t round) {
  MutexLock lock(mu_);
  PARLEY_RETURN_IF_ERROR(RefreshRounds());
  const auto first = std::upper_bound(
      lines_.begin(), lines_.end(), round,
      [](int64_t after, const auto& line) { return after < line.first; });
  return Lines{.path = absl::StrCat(folder_, "/", kMetricsFile),
               .begin = first == lines_.end() ? position_.bytes : first->second,
               .end = position_.bytes};
}

absl::StatusOr<std::vector<std::pair<std::string, double>>>
RunFeed::LastSeconds() {
  MutexLock lock(mu_);
  PARLEY_RETURN_IF_ERROR(RefreshRounds());
  return last_seconds_;
}

}  // namespace parley

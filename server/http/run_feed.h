// The rounds and results of one run as they come, read from its folder.
#ifndef PARLEY_SERVER_HTTP_RUN_FEED_H_
#define PARLEY_SERVER_HTTP_RUN_FEED_H_

#include <cstdint>
#include <filesystem>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "common/base/mutex.h"
#include "common/report/metrics_log.h"
#include "common/report/report_run.h"
#include "common/report/run_warnings.h"

namespace parley {

// Reads metrics.jsonl on as it grows, whenever it is asked, and from the start
// after a rollback has removed rounds. Thread-safe; who asks waits for whoever
// asked before, the coordinator for nobody.
class RunFeed {
 public:
  explicit RunFeed(std::string folder);

  // What a page has been sent.
  struct Seen {
    int64_t edition = 0;
    RunHistory::Seen rounds;
  };
  struct Update {
    bool whole = false;  // It is ReportJson, not an update of page/data.js.
    std::string json;    // Empty if nothing is new.
  };
  // Returns the whole run at first, whenever its results change and once it has
  // `ended`, and otherwise the new rounds. NotFound: the run has not begun. Any
  // code of the file system; InvalidArgument: a file of the folder is damaged.
  absl::StatusOr<Update> Since(Seen* seen, bool ended);

  // Bytes [begin, end) of metrics.jsonl: the lines of the rounds after `round`.
  struct Lines {
    std::string path;
    int64_t begin = 0;
    int64_t end = 0;
  };
  absl::StatusOr<Lines> LinesAfter(int64_t round);

  // Of the last round: the seconds of each phase.
  absl::StatusOr<std::vector<std::pair<std::string, double>>> LastSeconds();

 private:
  using FileTime = std::filesystem::file_time_type;

  FileTime TimeOf(const char* file) const;
  // Returns what the file now has in the place of the last line that was read.
  std::string LastLineNow() const REQUIRES(mu_);
  void ForgetRounds() REQUIRES(mu_);
  // Starts again if the run file has changed, as it does after a survey.
  absl::Status RefreshConfig() REQUIRES(mu_);
  absl::Status RefreshRounds() REQUIRES(mu_);
  absl::Status RefreshResults() REQUIRES(mu_);

  const std::string folder_;
  Mutex mu_;
  ReportRun run_ GUARDED_BY(mu_);
  v1::RunConfig config_ GUARDED_BY(mu_);
  std::optional<FileTime> config_time_ GUARDED_BY(mu_);
  // Of the files of results as they were read; empty if they are to be read.
  std::vector<FileTime> result_times_ GUARDED_BY(mu_);
  int64_t edition_ GUARDED_BY(mu_) = 0;  // Counts the readings of results.
  bool ended_ GUARDED_BY(mu_) = false;
  std::optional<RunWarnings> warnings_ GUARDED_BY(mu_);
  CountedClients counted_ GUARDED_BY(mu_);
  MetricsPosition position_ GUARDED_BY(mu_);
  std::vector<std::pair<int64_t, int64_t>> lines_
      GUARDED_BY(mu_);  // round, begin
  std::string last_line_ GUARDED_BY(mu_);
  std::vector<std::pair<std::string, double>> last_seconds_ GUARDED_BY(mu_);
};

}  // namespace parley

#endif  // PARLEY_SERVER_HTTP_RUN_FEED_H_

// Remembers the runs whose results a site has yet to receive.
#ifndef PARLEY_CLIENT_SESSION_OWED_RESULTS_H_
#define PARLEY_CLIENT_SESSION_OWED_RESULTS_H_

#include <filesystem>
#include <map>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "common/base/mutex.h"
#include "parley/v1/run.pb.h"

namespace parley {

// A run is noted in the state folder when a session joins it, and forgotten
// once its model and its report are there. A site that was down at the run's
// end, or whose download failed, can therefore fetch them later. All sessions
// of a client share one object. Thread-safe.
class OwedResults {
 public:
  struct Debt {
    v1::RunConfig config;
    bool lacks_model = false;
    bool lacks_report = false;
    // The site has the results of a stop. If the run is resumed in its absence,
    // they become outdated.
    std::string stop_mark;

    bool empty() const {
      return !lacks_model && !lacks_report && stop_mark.empty();
    }
  };

  // Reads the notes of earlier processes.
  explicit OwedResults(std::string state_folder);

  // A session has joined the run, and will receive its results if all goes
  // well.
  void Hold(const v1::RunConfig& config);
  // That session has ended.
  void Release(const std::string& run);
  // The run has no results for this site.
  void Forget(const std::string& run);
  // Returns what to ask the coordinator for now. A run is returned again after
  // a delay that doubles, until it has its files or is forgotten.
  std::vector<Debt> TakeDue(absl::Time now);

 private:
  struct Entry {
    v1::RunConfig config;
    // Older files are from before the run was resumed.
    std::filesystem::file_time_type since;
    bool is_held = false;
    absl::Time due = absl::InfinitePast();
    absl::Duration delay = absl::Seconds(2);
  };

  std::string PathOf(const std::string& run) const;
  Debt DebtOf(const Entry& entry) const;
  void Erase(const std::string& run) REQUIRES(mu_);

  const std::string state_folder_;
  Mutex mu_;
  std::map<std::string, Entry> entries_ GUARDED_BY(mu_);
};

}  // namespace parley

#endif  // PARLEY_CLIENT_SESSION_OWED_RESULTS_H_

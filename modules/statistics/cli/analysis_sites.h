// The sites of a fit or a validation, which are files or the clients of a
// queue.
#ifndef PARLEY_MODULES_STATISTICS_CLI_ANALYSIS_SITES_H_
#define PARLEY_MODULES_STATISTICS_CLI_ANALYSIS_SITES_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "modules/statistics/cli/question_flags.h"
#include "modules/statistics/cli/run_place.h"

namespace parley {

inline constexpr int kMaxSiteFiles = 100;

// Call AddTo, parse the flags, and call Open before any other method. Use it on
// the main thread.
class AnalysisSites {
 public:
  // Adds the flags for rows, sites and TLS. This object must outlive `flags`.
  void AddTo(Flags& flags);

  // Takes the sites from the arguments, of which the first is a model if
  // `has_model`, and applies all flags but --set to `config`. All errors are
  // usage errors.
  absl::Status Open(const Flags& flags, v1::RunConfig& config,
                    bool has_model = true);

  // Makes the folder for the result of files: --dir, or else runs/NAME-N.
  absl::Status MakeFolder(const std::string& name);

  // Applies --set to `config` now. Otherwise, each run does so.
  absl::Status ApplySets(v1::RunConfig& config);

  // Returns the names of the sites that a run would use.
  absl::StatusOr<std::vector<std::string>> Names(v1::RunConfig config) const;

  // Runs `config`, a run file without defaults, as the command's result. Fails
  // as AskSites does.
  absl::StatusOr<RunPlace> Run(v1::RunConfig config) const;
  // The same for a run on the way to that result, at some of the sites.
  absl::StatusOr<RunPlace> RunAt(const std::vector<std::string>& names,
                                 v1::RunConfig config) const;

  // Empties the folder that Run has filled, so that it can be called again.
  absl::Status DiscardResult() const;

  bool are_files() const { return !files_.empty(); }
  const std::vector<std::string>& files() const { return files_; }
  bool keeps_result() const { return !are_files() || !folder_.empty(); }
  const AdminTarget& queue() const {
    return queue_;
  }  // Without a name if the sites are files.
  const FrameFactors& factors() const { return question_.factors; }
  const EventPrinter& events() const { return events_; }

 private:
  QuestionFlags question_;
  std::vector<std::string> sets_, names_, files_;
  std::optional<int64_t> clients_;
  std::string folder_;
  bool secure_sum_ = false;
  Security security_;
  EventPrinter events_;
  AdminTarget queue_;
};

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_CLI_ANALYSIS_SITES_H_

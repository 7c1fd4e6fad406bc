// Where the runs of a cross-site study take place.
#ifndef PARLEY_MODULES_PAPERS_STUDY_CROSS_SITE_SITE_RUNNER_H_
#define PARLEY_MODULES_PAPERS_STUDY_CROSS_SITE_SITE_RUNNER_H_

#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "common/report/round_report.h"
#include "parley/v1/run.pb.h"

namespace parley {

struct SiteRun {
  std::string name;  // It is unique in the study, and can name a folder.
  // The run file without defaults. If there are `sites`, cohort.min is their
  // number, and the runner admits only them.
  v1::RunConfig written;
  std::vector<std::string> sites = {};
  std::string key = {};  // It identifies this run of this study.
};

struct SiteRunResult {
  void Add(const RoundReport& round) {
    sites.insert(round.counted.begin(), round.counted.end());
    evaluations = round.evaluations;
  }

  std::string failure = {};          // Why the run is impossible, or empty.
  std::string folder = {};           // For start.run.
  v1::Model model = {};              // With the classes that the run has found.
  std::set<std::string> sites = {};  // Those that took part.
  std::vector<ClientEvaluation> evaluations = {};  // Of the last round.
};

class SiteRunner {
 public:
  virtual ~SiteRunner() = default;

  // Returns a text that changes if the data is known to have changed.
  virtual std::string DataVersion() const = 0;

  // Blocks until the run has ended. An error ends the study; it is Cancelled if
  // somebody has stopped the run.
  virtual absl::StatusOr<SiteRunResult> Run(const SiteRun& run) = 0;
};

}  // namespace parley

#endif  // PARLEY_MODULES_PAPERS_STUDY_CROSS_SITE_SITE_RUNNER_H_

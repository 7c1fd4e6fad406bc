// Trains each site's own model, the federated model and the leave-one-site-out
// models, and evaluates each of them on every site's held-out rows.
#ifndef PARLEY_MODULES_PAPERS_STUDY_CROSS_SITE_CROSS_SITE_H_
#define PARLEY_MODULES_PAPERS_STUDY_CROSS_SITE_CROSS_SITE_H_

#include <functional>
#include <map>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "common/config/run_text.h"
#include "modules/papers/study/cross_site/site_runner.h"

namespace parley {

struct CrossSiteModel {
  enum Kind { kOwn, kFederated, kWithout };
  // Returns "only north", "federated" or "without north".
  std::string Label() const;

  Kind kind;
  std::string site = {};     // Empty for the federated model.
  std::string failure = {};  // Why there are no evaluations, or empty.
  std::map<std::string, ClientEvaluation> at = {};  // By site.
};

struct CrossSiteMatrix {
  std::vector<std::string> sites;
  // The sites' own models in that order, the federated model, and the others.
  std::vector<CrossSiteModel> models;
};

struct CrossSiteOptions {
  std::string folder;
  bool retry = false;  // Repeats the runs that were impossible.
  // Is called before each run that the folder does not have yet.
  std::function<void(const std::string&)> on_run;
};

// Returns InvalidArgument, with the reason, unless the run can be studied. Its
// defaults need not be filled in.
absl::Status CheckCrossSite(const v1::RunConfig& config);

// `run` must have passed CheckCrossSite and set data.held_out. The sites are
// those that take part in it. Returns FailedPrecondition if there is no
// federated model to compare, and the errors of `runner` and of RunRecord.
absl::StatusOr<CrossSiteMatrix> RunCrossSite(const WrittenRun& run,
                                             SiteRunner& runner,
                                             const CrossSiteOptions& options);

}  // namespace parley

#endif  // PARLEY_MODULES_PAPERS_STUDY_CROSS_SITE_CROSS_SITE_H_

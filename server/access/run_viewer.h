// The rule that keeps studies apart. Every way to a run applies it.
#ifndef PARLEY_SERVER_ACCESS_RUN_VIEWER_H_
#define PARLEY_SERVER_ACCESS_RUN_VIEWER_H_

#include <string>

#include "absl/algorithm/container.h"
#include "parley/v1/admin.pb.h"

namespace parley {

// Somebody who asks about runs. Their role applies in addition to this rule.
struct RunViewer {
  static RunViewer Operator() { return {.is_operator = true}; }

  // Returns whether the viewer may see the run's details, files and results.
  bool Sees(const v1::RunStatus& run) const {
    if (is_operator || !run.has_study()) return true;
    return !name.empty() &&
           (name == run.submitted_by() ||
            absl::c_linear_search(run.study().analysts(), name));
  }
  // Returns whether the run exists for the viewer, as it also does for its
  // study's sites.
  bool Knows(const v1::RunStatus& run) const {
    return Sees(run) ||
           (!name.empty() && absl::c_linear_search(run.study().sites(), name));
  }

  std::string name = {};  // Empty if the viewer is anonymous.
  bool is_operator = false;
};

}  // namespace parley

#endif  // PARLEY_SERVER_ACCESS_RUN_VIEWER_H_

// Where the results of a finished run are.
#ifndef PARLEY_MODULES_STATISTICS_CLI_RUN_PLACE_H_
#define PARLEY_MODULES_STATISTICS_CLI_RUN_PLACE_H_

#include <memory>
#include <string>

#include "absl/strings/match.h"
#include "tools/shared/admin_target.h"

namespace parley {

struct RunPlace {
  // Returns the place of a run that a user has named. Given a queue, a name
  // without a slash is one of its runs. Any other name is a run's folder or a
  // model's file.
  static RunPlace Named(const std::string& name, const AdminTarget& queue) {
    if (queue.name.empty() || absl::StrContains(name, '/')) return {{name}};
    return {queue, name};
  }

  const std::string& name() const { return run.empty() ? target.name : run; }

  AdminTarget target;
  std::string run = {};  // Empty unless the target is a queue.
  std::shared_ptr<const void> scratch = {};  // Keeps a temporary folder.
};

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_CLI_RUN_PLACE_H_

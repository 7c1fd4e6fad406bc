// The flag --study, which puts a run into the study that a file plans.
#ifndef PARLEY_MODULES_STATISTICS_CLI_STUDY_FLAG_H_
#define PARLEY_MODULES_STATISTICS_CLI_STUDY_FLAG_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "common/base/flags.h"

namespace parley {

struct StudyFlag {
  // This object must outlive `flags`.
  void AddTo(Flags& flags);
  // If the flag was given, puts the plan before the other overrides. Returns
  // one line for each problem in the file.
  absl::Status Apply(const Flags& flags, std::vector<std::string>& sets) const;

  std::string path;
};

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_CLI_STUDY_FLAG_H_

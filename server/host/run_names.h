// Numbers the run folders NAME-N below a parent folder, so that the name of a
// deleted run is not given to another.
//
// The subfolder `.names` holds one empty file for each NAME, named after the
// highest NAME-N that is remembered. All functions return the file system's
// errors.
#ifndef PARLEY_SERVER_HOST_RUN_NAMES_H_
#define PARLEY_SERVER_HOST_RUN_NAMES_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"

namespace parley {

// Makes the first free folder PARENT/NAME-N whose N is above the remembered
// one, and returns its path. Does not remember it.
absl::StatusOr<std::string> MakeNextRunFolder(const std::string& parent,
                                              const std::string& name);

// Durably remembers those of `runs` that have the form NAME-N.
absl::Status RememberRunNames(const std::string& parent,
                              const std::vector<std::string>& runs);

// Leaves `count` numbers after the highest one so far unused, for every NAME,
// and returns the next. The file `.names/first` holds that number.
absl::StatusOr<int64_t> SkipRunNumbers(const std::string& parent,
                                       int64_t count);

}  // namespace parley

#endif  // PARLEY_SERVER_HOST_RUN_NAMES_H_

// Loads labelled rows, of which some may have a class that the model lacks.
#ifndef PARLEY_TOOLS_CLI_MODELS_KNOWN_CLASSES_H_
#define PARLEY_TOOLS_CLI_MODELS_KNOWN_CLASSES_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "common/data/dataset.h"
#include "parley/v1/run.pb.h"

namespace parley {

template <typename T>
struct KnownClasses {
  // The batch borrows this object.
  Batch<T> All() const {
    Batch<T> batch = rows.All();
    if (!signs.empty()) batch.target = signs.data();
    return batch;
  }

  Dataset<T> rows;            // Those with a class of the model.
  std::vector<T> signs = {};  // If it is not empty, their targets.
  int64_t unknown_rows = 0;
  std::string example = {};  // An unknown class.
};

// Takes the arguments of LoadOwn, and fails as it does. It also fails if the
// unknown classes seem to be other words for the known ones.
template <typename T>
absl::StatusOr<KnownClasses<T>> LoadKnownClasses(const std::string& spec,
                                                 const v1::RunConfig& run);

}  // namespace parley

#endif  // PARLEY_TOOLS_CLI_MODELS_KNOWN_CLASSES_H_

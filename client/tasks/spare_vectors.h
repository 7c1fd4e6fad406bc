// Reuses the vectors of finished tasks, because faulting in and clearing new
// memory takes longer than filling it from a download.
#ifndef PARLEY_CLIENT_TASKS_SPARE_VECTORS_H_
#define PARLEY_CLIENT_TASKS_SPARE_VECTORS_H_

#include <cstdint>
#include <memory>
#include <vector>

#include "common/base/mutex.h"
#include "common/model/parameters.h"

namespace parley {

// Frees all kept vectors before it allocates a new one, so it never raises the
// peak memory of the tasks. Thread-safe.
class SpareVectors {
 public:
  // Returns the instance that the process's clients currently share.
  static std::shared_ptr<SpareVectors> Shared();

  // Returns a vector with unspecified contents.
  ParameterVector Take(DType dtype, int64_t elements);
  void Keep(ParameterVector vector);

 private:
  Mutex mu_;
  std::vector<ParameterVector> kept_ GUARDED_BY(mu_);
};

}  // namespace parley

#endif  // PARLEY_CLIENT_TASKS_SPARE_VECTORS_H_

// Vectors that tasks have done with, for the next ones: memory that is new has
// to be faulted in and cleared, which takes longer than a download fills it.
#ifndef PARLEY_CLIENT_TASKS_SPARE_VECTORS_H_
#define PARLEY_CLIENT_TASKS_SPARE_VECTORS_H_

#include <cstdint>
#include <memory>
#include <vector>

#include "common/base/mutex.h"
#include "common/model/parameters.h"

namespace parley {

// It frees all that it keeps before it makes a new one, so that there is never
// more memory than tasks have held at once. Thread-safe.
class SpareVectors {
 public:
  // One for all who hold it now, as the simulator's many clients do.
  static std::shared_ptr<SpareVectors> Shared();

  // Its numbers are unspecified.
  ParameterVector Take(DType dtype, int64_t elements);
  void Keep(ParameterVector vector);

 private:
  Mutex mu_;
  std::vector<ParameterVector> kept_ GUARDED_BY(mu_);
};

}  // namespace parley

#endif  // PARLEY_CLIENT_TASKS_SPARE_VECTORS_H_

#include "client/tasks/spare_vectors.h"

#include <utility>

namespace parley {

std::shared_ptr<SpareVectors> SpareVectors::Shared() {
  static Mutex mu;
  static auto* const shared = new std::weak_ptr<SpareVectors>;
  MutexLock lock(mu);
  std::shared_ptr<SpareVectors> spares = shared->lock();
  if (spares == nullptr) *shared = spares = std::make_shared<SpareVectors>();
  return spares;
}

ParameterVector SpareVectors::Take(DType dtype, int64_t elements) {
  MutexLock lock(mu_);
  // The latest is the likeliest to be in the cache.
  for (auto it = kept_.end(); it != kept_.begin();) {
    --it;
    if (it->dtype() != dtype || it->elements() != elements) continue;
    ParameterVector vector = std::move(*it);
    kept_.erase(it);
    return vector;
  }
  kept_.clear();
  return ParameterVector::Uninitialized(dtype, elements);
}

void SpareVectors::Keep(ParameterVector vector) {
  if (vector.data() == nullptr || vector.is_slice()) return;
  MutexLock lock(mu_);
  kept_.push_back(std::move(vector));
}

}  // namespace parley

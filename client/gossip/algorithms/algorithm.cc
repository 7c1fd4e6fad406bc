#include "client/gossip/algorithms/algorithm.h"

#include "client/gossip/algorithms/algorithms.h"
#include "client/gossip/vectors.h"
#include "common/base/log.h"

namespace parley {
namespace {

std::unique_ptr<Algorithm> MakeCombining(AlgorithmOptions options, DType dtype,
                                         int64_t elements) {
  options.combine = true;
  options.momentum = 0;
  return MakeDSgd(options, dtype, elements);
}

}  // namespace

void Algorithm::BeginEpoch(int, int64_t) {}

double Algorithm::LocalSum(const ParameterVector& delta, const ParameterVector&,
                           const ParameterVector&) const {
  return SumOf(delta);
}

std::unique_ptr<Algorithm> MakeAlgorithm(const AlgorithmOptions& options,
                                         int self, DType dtype,
                                         int64_t elements) {
  if (options.outer) return MakeOuterStep(*options.outer, dtype, elements);
  switch (AlgorithmOf(options)) {
    case v1::Gossip::kDSgd:
      return MakeDSgd(options, dtype, elements);
    case v1::Gossip::kDecentLam:
      return MakeOuterStep({.momentum = options.momentum}, dtype, elements);
    case v1::Gossip::kGradientTracking:
      return MakeGradientTracking(options, dtype, elements);
    case v1::Gossip::kD2:
      return MakeD2(options, dtype, elements);
    case v1::Gossip::kPushSum:
    case v1::Gossip::kExactAverage:
      return MakeCombining(options, dtype, elements);
    case v1::Gossip::kChoco:
      return MakeChoco(options, self, dtype, elements);
    case v1::Gossip::kAdPsgd:
      return MakeAdPsgd(options, dtype, elements);
    case v1::Gossip::kClippedGossip:
      return MakeClippedGossip(options, dtype, elements);
    case v1::Gossip::ALGORITHM_NOT_SET:
      break;
  }
  Fatal(__FILE__, __LINE__, "no algorithm");
}

}  // namespace parley

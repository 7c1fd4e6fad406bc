// Collects the answers of a phase that has no tensors.
#ifndef PARLEY_SERVER_AGGREGATORS_ACCUMULATOR_H_
#define PARLEY_SERVER_AGGREGATORS_ACCUMULATOR_H_

#include "absl/status/status.h"
#include "common/privacy/tally.h"
#include "parley/v1/coordinator.pb.h"

namespace parley {

// The round program that owns an accumulator reads the result from it.
class Accumulator {
 public:
  virtual ~Accumulator() = default;

  // Adds an answer. Returns InvalidArgument and changes nothing if the answer
  // is malformed.
  virtual absl::Status Accumulate(const v1::UpdateReady& answer) = 0;

  // Offers the tally of a secure sum's only answer, before that is checked. If
  // this takes it and returns true, the answer comes without a copy of it.
  virtual bool MaybeAdopt(Tally& /*total*/) { return false; }
};

}  // namespace parley

#endif  // PARLEY_SERVER_AGGREGATORS_ACCUMULATOR_H_

// A part of the aggregation pipeline whose state may outlive a round.
#ifndef PARLEY_SERVER_AGGREGATORS_CHECKPOINTABLE_H_
#define PARLEY_SERVER_AGGREGATORS_CHECKPOINTABLE_H_

#include <vector>

#include "absl/status/status.h"
#include "server/store/checkpoint.h"

namespace parley {

// By default, there is no such state.
class Checkpointable {
 public:
  virtual ~Checkpointable() = default;

  // Appends the state's sections, which are valid until the state changes.
  virtual void Save(std::vector<CheckpointSection>& /*sections*/) const {}

  // Reads those sections. Returns the errors of CheckpointReader::Read.
  virtual absl::Status Restore(const CheckpointReader& /*checkpoint*/) {
    return absl::OkStatus();
  }
};

}  // namespace parley

#endif  // PARLEY_SERVER_AGGREGATORS_CHECKPOINTABLE_H_

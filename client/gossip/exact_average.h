// Computes the exact average of models that peers have saved.
#ifndef PARLEY_CLIENT_GOSSIP_EXACT_AVERAGE_H_
#define PARLEY_CLIENT_GOSSIP_EXACT_AVERAGE_H_

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "common/model/parameters.h"

namespace parley {

struct WeightedModel {
  ParameterVector model;
  double weight = 1;  // ω, by which push-sum has divided x
};

// Averages `peers` models of one type and length, holding two at a time. Calls
// `read` twice per index and returns its errors. If all weights are 1, the
// result equals the peers' own final average bit for bit.
absl::StatusOr<ParameterVector> ExactAverage(
    int peers, absl::FunctionRef<absl::StatusOr<WeightedModel>(int peer)> read);

}  // namespace parley

#endif  // PARLEY_CLIENT_GOSSIP_EXACT_AVERAGE_H_

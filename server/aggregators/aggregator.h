// Combines the tensors that clients send in a round. As in the aggregation core
// of TensorFlow Federated, an aggregator accumulates inputs and then reports.
#ifndef PARLEY_SERVER_AGGREGATORS_AGGREGATOR_H_
#define PARLEY_SERVER_AGGREGATORS_AGGREGATOR_H_

#include <cstddef>
#include <cstdint>
#include <string>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/types/span.h"
#include "common/model/parameters.h"
#include "parley/v1/coordinator.pb.h"
#include "server/aggregators/checkpointable.h"
#include "server/strategies/strategy.h"

namespace parley {

// The number of updates to accumulate for each Settle, because the pass over a
// float64 sum dominates memory traffic.
inline constexpr size_t kFoldAtOnce = 4;

// One payload of one client's update, which staging has validated and decoded.
// It owns nothing.
struct Contribution {
  const v1::UpdateReady& answer;
  v1::Encoding encoding = v1::ENCODING_UNSPECIFIED;
  const char* data = nullptr;
  // Multiplies the numbers without changing the answer's weight. It is 1 for
  // masked numbers.
  double scale = 1;
};

// Returns the contribution as `strategy` weighs it, without its scale.
inline UpdateView ViewOf(const Contribution& contribution,
                         const Strategy& strategy) {
  const v1::UpdateReady& answer = contribution.answer;
  return {.encoding = contribution.encoding,
          .data = contribution.data,
          .weight = strategy.Weight(answer),
          .divisor = answer.already_weighted() ? answer.weight() : 1};
}

// Aggregates the payloads of one name, round after round. Accumulate each
// counted update in cohort order, and then call Report or Reset. The result
// depends neither on the number of threads nor on when Settle is called.
// Thread-compatible.
class Aggregator : public Checkpointable {
 public:
  // What an aggregator may need for its report besides the contributions.
  struct Context {
    int64_t round = 0;                        // From 1.
    const ParameterVector* values = nullptr;  // That the clients started from.
    absl::Span<const double> factors = {};    // As in effect::Aggregate.
    std::string* warning = nullptr;  // May receive one, if it is still empty.
  };

  // Receives the result for the elements from `begin` on. If `rule` is kCopy,
  // `block` has their new values, and otherwise their change. It may be called
  // from several threads at once, and may modify those elements of
  // Context::values.
  using Sink = absl::FunctionRef<void(MergeRule rule, int64_t begin,
                                      absl::Span<const double> block)>;

  // Adds a contribution. Its answer and data must stay valid until the next
  // Settle, Report or Reset.
  virtual void Accumulate(const Contribution& contribution) = 0;

  // Returns false if the aggregator needs all contributions at once. Settle
  // must then not be called.
  virtual bool settles() const = 0;
  // Stops using the contributions that have been accumulated. They still count.
  virtual void Settle() {}

  // Passes the result to `sink` in disjoint blocks, and leaves the aggregator
  // empty. Elements that are in no block stay as they are. If it returns an
  // error, it has not called `sink`. The aggregator must not be empty.
  virtual absl::Status Report(const Context& context, Sink sink) = 0;

  // Discards all contributions.
  virtual void Reset() = 0;
};

}  // namespace parley

#endif  // PARLEY_SERVER_AGGREGATORS_AGGREGATOR_H_

// How the answers of a phase are combined. The three operations are those of
// the aggregation core of TensorFlow Federated: accumulate, merge and report.
#ifndef PARLEY_SERVER_AGGREGATORS_AGGREGATOR_H_
#define PARLEY_SERVER_AGGREGATORS_AGGREGATOR_H_

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "parley/v1/coordinator.pb.h"

namespace parley {

// One client's answer to a task. It owns nothing.
struct Contribution {
  const v1::UpdateReady& answer;
  // For aggregators of tensors: the payload's encoded numbers, and a factor by
  // which they are multiplied without changing the answer's weight.
  v1::Encoding encoding = v1::ENCODING_UNSPECIFIED;
  const char* data = nullptr;
  double scale = 1;
};

// The part of an aggregator that a phase uses.
class Accumulator {
 public:
  virtual ~Accumulator() = default;

  // Adds an answer. Returns InvalidArgument and changes nothing if the answer
  // is malformed.
  virtual absl::Status Accumulate(const Contribution& contribution) = 0;
};

// `Part...` are the arguments with which the result is reported. Aggregators
// are thread-compatible.
template <typename... Part>
class Aggregator : public Accumulator {
 public:
  // Adds the answers of `other`, which must have the same class and settings,
  // and leaves it empty.
  virtual void Merge(Aggregator& other) = 0;

  // Passes the result to `take`, in one part or several, and starts over.
  virtual void Report(absl::FunctionRef<void(Part...)> take) = 0;
};

}  // namespace parley

#endif  // PARLEY_SERVER_AGGREGATORS_AGGREGATOR_H_

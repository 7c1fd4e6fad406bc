// The exact sum of vectors of integers, modulo 2^64.
#ifndef PARLEY_SERVER_AGGREGATORS_INTEGER_SUM_H_
#define PARLEY_SERVER_AGGREGATORS_INTEGER_SUM_H_

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "absl/types/span.h"
#include "server/aggregators/aggregator.h"

namespace parley {

// Each answer has a blob of the given name with `size` little-endian 64-bit
// integers. The sum does not depend on the order of the answers.
class IntegerSum final : public Aggregator<absl::Span<const uint64_t>> {
 public:
  IntegerSum(std::string blob, size_t size)
      : blob_(std::move(blob)), sum_(size) {}

  absl::Status Accumulate(const Contribution& contribution) override;
  void Merge(Aggregator& other) override;
  void Report(
      absl::FunctionRef<void(absl::Span<const uint64_t>)> take) override;

 private:
  const std::string blob_;
  std::vector<uint64_t> sum_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_AGGREGATORS_INTEGER_SUM_H_

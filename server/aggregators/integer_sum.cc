#include "server/aggregators/integer_sum.h"

#include <cstring>

#include "absl/strings/str_cat.h"

namespace parley {

absl::Status IntegerSum::Accumulate(const Contribution& contribution) {
  const auto& blobs = contribution.answer.blobs();
  const size_t bytes = sum_.size() * sizeof(uint64_t);
  if (!blobs.contains(blob_) || blobs.at(blob_).size() != bytes) {
    return absl::InvalidArgumentError(absl::StrCat(
        "invalid response from the client: its binary field '", blob_,
        "' is missing or has the wrong size (expected ", bytes, " bytes)"));
  }
  const char* next = blobs.at(blob_).data();
  for (uint64_t& sum : sum_) {
    uint64_t value = 0;
    std::memcpy(&value, next, sizeof(value));
    next += sizeof(value);
    sum += value;
  }
  return absl::OkStatus();
}

void IntegerSum::Merge(Aggregator& other) {
  other.Report([this](absl::Span<const uint64_t> values) {
    for (size_t i = 0; i < values.size(); ++i) sum_.at(i) += values[i];
  });
}

void IntegerSum::Report(
    absl::FunctionRef<void(absl::Span<const uint64_t>)> take) {
  take(sum_);
  sum_.assign(sum_.size(), 0);
}

}  // namespace parley

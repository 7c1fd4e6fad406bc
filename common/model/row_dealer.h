// Draws the mini-batches for a client's local steps.
#ifndef PARLEY_COMMON_MODEL_ROW_DEALER_H_
#define PARLEY_COMMON_MODEL_ROW_DEALER_H_

#include <algorithm>
#include <cstdint>
#include <numeric>
#include <utility>
#include <vector>

#include "absl/types/span.h"
#include "common/base/random.h"

namespace parley {

// Samples rows without replacement. Each epoch is a new Fisher-Yates shuffle,
// computed only as far as it is used.
class RowDealer {
 public:
  // An epoch's last batch is skipped if it has fewer than `fewest` rows.
  RowDealer(int64_t rows, int64_t batch_size, int64_t fewest, Rng& rng)
      : batch_size_(std::min(rows, batch_size)),
        fewest_(fewest),
        rng_(rng),
        order_(rows) {
    std::iota(order_.begin(), order_.end(), int64_t{0});
  }

  absl::Span<const int64_t> Next() {
    const int64_t rows = static_cast<int64_t>(order_.size());
    if (rows - next_ < fewest_) next_ = 0;
    const int64_t begin = next_;
    next_ = std::min(begin + batch_size_, rows);
    for (int64_t i = begin; i < next_; ++i) {
      std::swap(order_[i], order_[i + rng_.Below(rows - i)]);
    }
    return absl::MakeConstSpan(order_).subspan(begin, next_ - begin);
  }

 private:
  const int64_t batch_size_, fewest_;
  Rng& rng_;
  std::vector<int64_t> order_;
  int64_t next_ = 0;
};

}  // namespace parley

#endif  // PARLEY_COMMON_MODEL_ROW_DEALER_H_

#include "common/trees/binned_rows.h"

#include <algorithm>
#include <cmath>
#include <cstring>
#include <numeric>
#include <utility>

#include "common/kernels/wide_vectors.h"
#include "common/trees/dense_rows.h"

namespace parley {
namespace {

// Returns the number of edges that do not exceed x, without branches.
int BinOfValue(absl::Span<const float> edges, float x) {
  if (std::isnan(x)) return static_cast<int>(edges.size()) + 1;
  if (edges.empty()) return 0;
  const float* first = edges.data();
  for (size_t left = edges.size(); left > 1; left -= left / 2) {
    first += first[left / 2] <= x ? left / 2 : 0;
  }
  return static_cast<int>(first - edges.data()) + (*first <= x ? 1 : 0);
}

bool FitsIntoBytes(const Batch<float>& rows, const v1::TreeStart& start) {
  bool fits = true;
  ForEachDenseRow(rows, [&](int64_t, const float* values) {
    for (int f = 0; f < start.features_size(); ++f) {
      fits &= start.features(f).edges_size() + std::isnan(values[f]) < 256;
    }
  });
  return fits;
}

// Adds `pair` to N different slots. All loads come first, so that none of them
// waits for a store.
template <size_t N>
void AddToSlots(GradientPair pair, const uint16_t* slots, uint64_t* histogram) {
  uint64_t* at[N];
  GradientPair sums[N];
#pragma GCC unroll 8
  for (size_t i = 0; i < N; ++i) {
    at[i] = histogram + size_t{2} * slots[i];
    std::memcpy(&sums[i], at[i], sizeof pair);
    sums[i] += pair;
  }
#pragma GCC unroll 8
  for (size_t i = 0; i < N; ++i) std::memcpy(at[i], &sums[i], sizeof pair);
}

void AddRowsToSlots(const uint16_t* slots, size_t features,
                    absl::Span<const uint32_t> rows, const GradientPair* pairs,
                    uint64_t* histogram) {
  constexpr size_t kAhead = 12;  // Rows that are on their way into the cache.
  constexpr int kAtOnce = 6;     // Their addresses fit into registers.
  for (const uint32_t* row = rows.begin(); row != rows.end(); ++row) {
    const size_t ahead = row[std::min<size_t>(kAhead, rows.end() - row - 1)];
    __builtin_prefetch(pairs + ahead);
    __builtin_prefetch(slots + ahead * features);
    __builtin_prefetch(slots + ahead * features + features - 1);
    const GradientPair pair = pairs[*row];
    const uint16_t* slot = slots + *row * features;
    const uint16_t* const end = slot + features;
    for (; slot != end - features % kAtOnce; slot += kAtOnce) {
      AddToSlots<kAtOnce>(pair, slot, histogram);
    }
    for (; slot != end; ++slot) AddToSlots<1>(pair, slot, histogram);
  }
}

}  // namespace

std::vector<int32_t> FirstSlots(const v1::TreeStart& start) {
  std::vector<int32_t> firsts = {0};
  for (const v1::TreeStart::Feature& feature : start.features()) {
    firsts.push_back(firsts.back() + feature.edges_size() + 2);
  }
  return firsts;
}

BinnedRows::BinnedRows(const Batch<float>& rows, const v1::TreeStart& start)
    : rows_(rows.rows), first_slots_(FirstSlots(start)) {
  if (!FitsIntoBytes(rows, start)) bins_.emplace<std::vector<uint16_t>>();
  std::vector<absl::Span<const float>> edges;
  for (int f = 0; f < start.features_size(); ++f) {
    edges.emplace_back(start.features(f).edges());
    if (f == 0 || first_slots_[f + 1] - bands_.back().first_slot > 1 << 16) {
      bands_.push_back({first_slots_[f]});
    }
    ++bands_.back().features;
  }
  for (Band& band : bands_) band.slots.resize(rows_ * band.features);
  const auto fill = [&]<typename Bin>(std::vector<Bin>& bins) {
    bins.resize(rows_ * edges.size());
    ForEachDenseRow(rows, [&](int64_t row, const float* values) {
      size_t f = 0;
      for (Band& band : bands_) {
        for (size_t i = 0; i < band.features; ++i, ++f) {
          const int bin = BinOfValue(edges[f], values[f]);
          bins[f * rows_ + row] = static_cast<Bin>(bin);
          band.slots[row * band.features + i] =
              static_cast<uint16_t>(first_slots_[f] - band.first_slot + bin);
        }
      }
    });
  };
  std::visit(fill, bins_);
}

bool BinnedRows::HasBin(int feature, int bin) const {
  return feature >= 0 && feature < std::ssize(first_slots_) - 1 && bin >= 0 &&
         bin < first_slots_[feature + 1] - first_slots_[feature] - 1;
}

void BinnedRows::AddToHistogram(absl::Span<const uint32_t> rows,
                                const GradientPair* pairs,
                                uint64_t* histogram) const {
  for (const Band& band : bands_) {
    WithWideVectors([&] {
      AddRowsToSlots(band.slots.data(), band.features, rows, pairs,
                     histogram + int64_t{2} * band.first_slot);
    });
  }
}

size_t BinnedRows::Split(const v1::TreeOutline::Split& split,
                         absl::Span<uint32_t> rows, uint32_t* scratch) const {
  const int feature = split.feature();
  const int missing = first_slots_[feature + 1] - first_slots_[feature] - 1;
  std::vector<uint8_t> goes_left(missing + 1);
  std::fill_n(goes_left.begin(), split.bin() + 1, 1);
  goes_left[missing] = split.missing_left() ? 1 : 0;
  const auto divide = [&](const auto& bins) {
    const auto* const column = bins.data() + feature * rows_;
    uint32_t* const front = rows.data();
    size_t seen = 0, left = 0;
#pragma GCC unroll 4
    for (const uint32_t row : rows) {
      const size_t is_left = goes_left[column[row]];
      front[left] = scratch[seen++ - left] = row;
      left += is_left;
    }
    std::copy_n(scratch, seen - left, front + left);
    return left;
  };
  return std::visit(divide, bins_);
}

bool RowPartition::Follow(const BinnedRows& rows, const v1::TreeOutline& tree,
                          int depth) {
  const auto same = [](const auto& a, const auto& b) {
    return a.node() == b.node() && a.feature() == b.feature() &&
           a.bin() == b.bin() && a.missing_left() == b.missing_left();
  };
  if (leaves_.empty() ||
      std::ranges::mismatch(applied_, tree.splits(), same).in1 !=
          applied_.end()) {
    order_.resize(rows.rows());
    scratch_.resize(rows.rows());
    std::iota(order_.begin(), order_.end(), 0);
    leaves_ = {{0, absl::MakeSpan(order_)}};
    applied_.clear();
  }
  while (std::ssize(applied_) < tree.splits_size()) {
    const auto& split = tree.splits(static_cast<int>(applied_.size()));
    const int node = split.node();
    if (!IsLeaf(node) || node >= (1 << depth) - 1 ||
        !rows.HasBin(split.feature(), split.bin())) {
      return false;
    }
    const absl::Span<uint32_t> both = leaves_.extract(node).mapped();
    const size_t left = rows.Split(split, both, scratch_.data());
    leaves_[2 * node + 1] = both.first(left);
    leaves_[2 * node + 2] = both.subspan(left);
    applied_.push_back(split);
  }
  return true;
}

}  // namespace parley

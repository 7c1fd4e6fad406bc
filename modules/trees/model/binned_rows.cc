#include "modules/trees/model/binned_rows.h"

#include <algorithm>
#include <cmath>
#include <cstring>
#include <numeric>
#include <utility>

#include "modules/trees/model/dense_rows.h"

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

template <typename Code>
void AddRowsToSlots(const Code* codes, absl::Span<char* const> slots,
                    absl::Span<const uint32_t> rows,
                    const GradientPair* pairs) {
  constexpr size_t kAhead = 12;  // Rows that are on their way into the cache.
  const size_t features = slots.size();
  for (size_t i = 0; i < rows.size(); ++i) {
    const size_t ahead = rows[std::min(i + kAhead, rows.size() - 1)];
    __builtin_prefetch(pairs + ahead);
    __builtin_prefetch(codes + ahead * features);
    __builtin_prefetch(codes + ahead * features + features - 1);
    const GradientPair pair = pairs[rows[i]];
    const Code* const row = codes + rows[i] * features;
#pragma GCC unroll 8
    for (size_t f = 0; f < features; ++f) {
      char* const slot = slots[f] + row[f] * sizeof pair;
      GradientPair sum;
      std::memcpy(&sum, slot, sizeof sum);
      sum += pair;
      std::memcpy(slot, &sum, sizeof sum);
    }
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
  if (!FitsIntoBytes(rows, start)) codes_.emplace<Codes<uint16_t>>();
  std::vector<absl::Span<const float>> edges;
  for (const auto& feature : start.features()) {
    edges.emplace_back(feature.edges());
  }
  const auto fill = [&]<typename Code>(Codes<Code>& codes) {
    codes.by_row.resize(rows.rows * edges.size());
    codes.by_feature.resize(codes.by_row.size());
    ForEachDenseRow(rows, [&](int64_t row, const float* values) {
      for (size_t f = 0; f < edges.size(); ++f) {
        const auto code = static_cast<Code>(BinOfValue(edges[f], values[f]));
        codes.by_row[row * edges.size() + f] = code;
        codes.by_feature[f * rows.rows + row] = code;
      }
    });
  };
  std::visit(fill, codes_);
}

bool BinnedRows::HasBin(int feature, int bin) const {
  return feature >= 0 && feature < std::ssize(first_slots_) - 1 && bin >= 0 &&
         bin < first_slots_[feature + 1] - first_slots_[feature] - 1;
}

void BinnedRows::AddToHistogram(absl::Span<const uint32_t> rows,
                                const GradientPair* pairs,
                                uint64_t* histogram) const {
  std::vector<char*> slots;
  for (size_t f = 0; f + 1 < first_slots_.size(); ++f) {
    slots.push_back(
        reinterpret_cast<char*>(histogram + int64_t{2} * first_slots_[f]));
  }
  std::visit(
      [&](const auto& codes) {
        AddRowsToSlots(codes.by_row.data(), slots, rows, pairs);
      },
      codes_);
}

size_t BinnedRows::Split(const v1::TreeOutline::Split& split,
                         absl::Span<uint32_t> rows, uint32_t* scratch) const {
  const int feature = split.feature();
  const int missing = first_slots_[feature + 1] - first_slots_[feature] - 1;
  std::vector<uint8_t> goes_left(missing + 1);
  std::fill_n(goes_left.begin(), split.bin() + 1, 1);
  goes_left[missing] = split.missing_left() ? 1 : 0;
  const auto divide = [&](const auto& codes) {
    const auto* const column = codes.by_feature.data() + feature * rows_;
    uint32_t* left = rows.data();
    uint32_t* right = scratch;
    for (const uint32_t row : rows) {
      const size_t is_left = goes_left[column[row]];
      *left = *right = row;
      left += is_left;
      right += 1 - is_left;
    }
    std::copy(scratch, right, left);
    return static_cast<size_t>(left - rows.data());
  };
  return std::visit(divide, codes_);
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

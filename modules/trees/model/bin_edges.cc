#include "modules/trees/model/bin_edges.h"

#include <algorithm>
#include <array>
#include <bit>
#include <cmath>
#include <numeric>
#include <utility>

#include "modules/trees/model/dense_rows.h"

namespace parley {
namespace {

constexpr uint32_t kSignBit = uint32_t{1} << 31;
constexpr int kFirstBits = 31;  // The first question counts the two signs.

uint32_t KeyOfValue(float x) {
  // No edge may be infinite, and −0 equals 0.
  const auto bits = std::bit_cast<uint32_t>(std::clamp(x, -3e38F, 3e38F) + 0);
  return bits ^ (-(bits >> 31) | kSignBit);  // Negative numbers flip all bits.
}

float ValueOfKey(uint32_t key) {
  return std::bit_cast<float>((key & kSignBit) != 0 ? key ^ kSignBit : ~key);
}

// For many keys, this is ten times as fast as std::sort.
void RadixSort(std::vector<uint32_t>& keys, std::vector<uint32_t>& scratch) {
  constexpr int kDigitBits = 11;
  constexpr uint32_t kMask = (1 << kDigitBits) - 1;
  scratch.resize(keys.size());
  for (int shift = 0; shift < 32; shift += kDigitBits) {
    std::array<uint32_t, kMask + 1> next = {};
    for (const uint32_t key : keys) ++next[key >> shift & kMask];
    std::exclusive_scan(next.begin(), next.end(), next.begin(), 0U);
    for (const uint32_t key : keys) scratch[next[key >> shift & kMask]++] = key;
    keys.swap(scratch);
  }
}

}  // namespace

SortedFeatures::SortedFeatures(const Batch<float>& rows, int skipped)
    : keys_(rows.features - skipped) {
  for (std::vector<uint32_t>& keys : keys_) keys.reserve(rows.rows);
  ForEachDenseRow(rows, [this](int64_t, const float* values) {
    for (size_t f = 0; f < keys_.size(); ++f) {
      if (!std::isnan(values[f])) keys_[f].push_back(KeyOfValue(values[f]));
    }
  });
  std::vector<uint32_t> scratch;
  for (std::vector<uint32_t>& keys : keys_) RadixSort(keys, scratch);
}

absl::StatusOr<std::vector<int64_t>> SortedFeatures::Count(
    const v1::TreeQuestion::Ranges& ranges) const {
  if (ranges.features_size() != std::ssize(keys_) || ranges.bits() < 0 ||
      ranges.bits() > kFirstBits) {
    return absl::InvalidArgumentError("its ranges are invalid");
  }
  std::vector<int64_t> counts;
  for (int f = 0; f < ranges.features_size(); ++f) {
    const std::vector<uint32_t>& keys = keys_[f];
    for (const uint64_t low : ranges.features(f).lows()) {
      const uint64_t end = low + (uint64_t{1} << ranges.bits());
      const auto first = std::lower_bound(keys.begin(), keys.end(), low);
      counts.push_back(std::lower_bound(first, keys.end(), end) - first);
    }
  }
  return counts;
}

EdgeFinder::EdgeFinder(const TreeSettings& settings)
    : settings_(settings),
      ranges_(settings.features),
      counts_(int64_t{2} * settings.features) {
  question_.set_bits(kFirstBits);
  question_.set_targets(true);
  for (int f = 0; f < settings.features; ++f) {
    auto& feature = *question_.add_features();
    feature.add_lows(0);
    feature.add_lows(kSignBit);
  }
}

absl::Status EdgeFinder::Take(absl::Span<const int64_t> counts) {
  const int bits = question_.bits();
  const int64_t* count = counts.data();
  bool valid = true;
  counts_ = 0;
  for (int f = 0; f < settings_.features; ++f) {
    auto& lows = *question_.mutable_features(f)->mutable_lows();
    if (lows.empty()) continue;
    Ranges next;
    const auto add = [&](const Range& range) {
      valid &= range.rows >= 0 && range.rows <= kMaxTreeRows;
      if (valid && range.rows > 0) next.push_back(range);
    };
    if (bits == kFirstBits) {
      for (const uint32_t low : lows) add({low, bits, *count++});
    }
    // The question was about the lower half of each range.
    for (const Range& range : ranges_[f]) {
      if (!std::ranges::binary_search(lows, range.low)) {
        add(range);
        continue;
      }
      const int64_t lower = *count++;
      add({range.low, bits, lower});
      if (valid) add({range.low + (1U << bits), bits, range.rows - lower});
    }
    lows.Clear();
    const int64_t size = BinSize(next);
    for (const Range& range : next) {
      if (range.bits == bits && bits > 0 && range.rows >= settings_.min_rows &&
          2 * range.rows > size) {
        lows.Add(range.low);
      }
    }
    counts_ += lows.size();
    ranges_[f] = std::move(next);
  }
  question_.set_bits(bits - 1);
  question_.set_targets(false);
  return valid ? absl::OkStatus()
               : absl::InvalidArgumentError(
                     "the sites' counts of values contradict each other; a "
                     "site's data may have changed during the run");
}

std::vector<size_t> EdgeFinder::Cut(const Ranges& ranges, int64_t size) const {
  std::vector<size_t> firsts;
  int64_t rows = 0;
  for (size_t i = 0; i < ranges.size(); ++i) {
    if (rows >= settings_.min_rows && rows + ranges[i].rows > size) {
      firsts.push_back(i);
      rows = 0;
    }
    rows += ranges[i].rows;
  }
  if (rows < settings_.min_rows && !firsts.empty()) firsts.pop_back();
  return firsts;
}

int64_t EdgeFinder::BinSize(const Ranges& ranges) const {
  const auto fits = [&](int64_t size) {
    return std::ssize(Cut(ranges, size)) < settings_.bins;
  };
  if (fits(0)) return 0;
  int64_t low = 0;
  int64_t high = 0;
  for (const Range& range : ranges) high += range.rows;
  while (high - low > 1) {
    const int64_t middle = (low + high) / 2;
    (fits(middle) ? high : low) = middle;
  }
  return high;
}

std::vector<float> EdgeFinder::EdgesOf(int feature) const {
  const Ranges& ranges = ranges_[feature];
  std::vector<float> edges;
  for (const size_t i : Cut(ranges, BinSize(ranges))) {
    uint32_t edge = ranges[i].low;
    if (ranges[i].rows < settings_.min_rows) {
      // The edge must not point at so few rows. It becomes the middle of the
      // smallest range that holds both this one and the previous one.
      edge &= ~(std::bit_floor(edge ^ ranges[i - 1].low) - 1);
    }
    edges.push_back(ValueOfKey(edge));
  }
  return edges;
}

int64_t EdgeFinder::MostRowsInSlot(int64_t rows) const {
  int64_t most = 0;
  for (const Ranges& ranges : ranges_) {
    const std::vector<size_t> firsts = Cut(ranges, BinSize(ranges));
    int64_t in_bin = 0;
    int64_t missing = rows;
    for (size_t i = 0; i < ranges.size(); ++i) {
      if (std::ranges::binary_search(firsts, i)) in_bin = 0;
      in_bin += ranges[i].rows;
      missing -= ranges[i].rows;
      most = std::max(most, in_bin);
    }
    most = std::max(most, missing);
  }
  return most;
}

}  // namespace parley

#include "common/measures/score_bins.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <utility>

namespace parley {
namespace {

constexpr int kPlaceBits = 32;
constexpr uint64_t kHalf = 0x3F000000;  // ½ as a float's bits
constexpr uint32_t kBlur = 23 - 6;      // of a float's 23 after its exponent

// Rises with the probability, in steps that become finer towards 0 and 1 alike:
// the bits of a positive float rise with it.
uint64_t PlaceOf(double probability, double rest) {
  const auto bits = [](double x) -> uint64_t {
    return std::bit_cast<uint32_t>(static_cast<float>(x));
  };
  return probability <= 0.5 ? bits(probability) : 2 * kHalf - bits(rest);
}

// The inverse of PlaceOf.
double ProbabilityAt(uint64_t place) {
  const auto number = [](uint64_t bits) -> double {
    return std::bit_cast<float>(static_cast<uint32_t>(bits));
  };
  return place <= kHalf ? number(place)
                        : 1 - number(2 * kHalf - std::min(place, 2 * kHalf));
}

uint64_t Coarser(uint64_t key, uint32_t by) {
  const uint64_t of_class = key >> kPlaceBits;
  const uint64_t place = key & ((uint64_t{1} << kPlaceBits) - 1);
  return of_class << kPlaceBits | place >> by;
}

}  // namespace

void ScoreBins::Add(int64_t of_class, double probability, double rest,
                    bool is_of_class) {
  const uint64_t key = static_cast<uint64_t>(of_class) << kPlaceBits |
                       PlaceOf(probability, rest) >> shift_;
  Counts& counts = bins_[key];
  ++(is_of_class ? counts.of_class : counts.others);
  Limit();
}

void ScoreBins::Merge(const ScoreBins& other) {
  if (other.shift_ > shift_) CoarsenTo(other.shift_);
  for (const auto& [key, counts] : other.bins_) {
    Counts& mine = bins_[Coarser(key, shift_ - other.shift_)];
    mine.of_class += counts.of_class;
    mine.others += counts.others;
  }
  Limit();
}

void ScoreBins::Blur() {
  if (shift_ < kBlur) CoarsenTo(kBlur);
}

void ScoreBins::CoarsenTo(uint32_t shift) {
  const Bins finer = std::exchange(bins_, {});
  bins_.reserve(finer.size());
  for (const auto& [key, counts] : finer) {
    Counts& sum = bins_[Coarser(key, shift - shift_)];
    sum.of_class += counts.of_class;
    sum.others += counts.others;
  }
  shift_ = shift;
}

void ScoreBins::Limit() {
  if (bins_.size() <= 4 * kMostBins) return;
  const Histogram limited = Limited();
  shift_ = limited.shift;
  bins_ = Bins(2 * kMostBins);
  for (const Bin& bin : limited.bins) bins_.emplace(bin.key, bin.counts);
}

ScoreBins::Histogram ScoreBins::Limited() const {
  std::vector<Bin> sorted;
  sorted.reserve(bins_.size());
  for (const auto& [key, counts] : bins_) sorted.push_back({key, counts});
  std::sort(sorted.begin(), sorted.end(),
            [](const Bin& a, const Bin& b) { return a.key < b.key; });
  uint32_t shift = shift_;
  for (; sorted.size() > kMostBins; ++shift) {
    size_t kept = 0;
    for (const Bin& bin : sorted) {
      const uint64_t key = Coarser(bin.key, 1);
      if (kept > 0 && sorted[kept - 1].key == key) {
        sorted[kept - 1].counts.of_class += bin.counts.of_class;
        sorted[kept - 1].counts.others += bin.counts.others;
      } else {
        sorted[kept++] = {key, bin.counts};
      }
    }
    sorted.resize(kept);
  }
  return {shift, std::move(sorted)};
}

std::map<int64_t, ScoreBins::Areas> ScoreBins::Measure() const {
  const auto [shift, bins] = Limited();
  std::map<int64_t, Areas> areas;
  // From the highest probability down, class by class.
  for (size_t end = bins.size(); end > 0;) {
    const uint64_t of_class = bins[end - 1].key >> kPlaceBits;
    size_t begin = end;
    double all = 0, all_others = 0;
    for (; begin > 0 && bins[begin - 1].key >> kPlaceBits == of_class;
         --begin) {
      all += static_cast<double>(bins[begin - 1].counts.of_class);
      all_others += static_cast<double>(bins[begin - 1].counts.others);
    }
    // Of pairs, half of those within a bin, precisions with the most and the
    // least that the order within their bins can make of them.
    double pairs = 0, unsure_pairs = 0, precision = 0, most = 0, least = 0;
    double hits = 0, misses = 0;  // in the bins before
    for (size_t i = end; i > begin; --i) {
      const auto in = static_cast<double>(bins[i - 1].counts.of_class);
      const auto out = static_cast<double>(bins[i - 1].counts.others);
      pairs += in * (all_others - misses - out / 2);
      unsure_pairs += in * out / 2;
      if (in > 0) {
        const double wrong = misses + out;
        precision += in * (hits + in) / (hits + in + wrong);
        most += in * (hits + in) / (hits + in + misses);
        // Σ (hits + k)/(hits + k + wrong), k = 1..in, is no less than this.
        least +=
            wrong == 0
                ? in
                : std::max(0.0, in - wrong * std::log1p(in / (hits + wrong)));
      }
      hits += in;
      misses += out;
    }
    if (all > 0 && all_others > 0) {
      Areas& area = areas[static_cast<int64_t>(of_class)];
      area.roc.value = pairs / (all * all_others);
      area.average_precision.value = precision / all;
      if (shift > 0) {
        area.roc.error = unsure_pairs / (all * all_others);
        area.average_precision.error =
            std::max(most - precision, precision - least) / all;
      }
    }
    end = begin;
  }
  return areas;
}

std::optional<double> ScoreBins::CalibrationError(int steps) const {
  const auto [shift, bins] = Limited();
  std::vector<double> excess(steps);  // Observed minus expected rows.
  double rows = 0;
  for (const auto& [key, counts] : bins) {
    const uint64_t place = static_cast<uint32_t>(key);
    const double probability = ProbabilityAt(((2 * place + 1) << shift) / 2);
    const auto in_bin = static_cast<double>(counts.of_class + counts.others);
    const int step = static_cast<int>(std::ceil(probability * steps)) - 1;
    excess[std::max(step, 0)] +=
        static_cast<double>(counts.of_class) - in_bin * probability;
    rows += in_bin;
  }
  if (rows == 0) return std::nullopt;
  double sum = 0;
  for (const double one : excess) sum += std::abs(one);
  return sum / rows;
}

void ScoreBins::WriteTo(v1::ClassMeasures* message) const {
  const auto [shift, bins] = Limited();
  message->set_shift(shift);
  uint64_t last = 0;
  for (const Bin& bin : bins) {
    message->add_bin(bin.key - last);
    message->add_of_class(bin.counts.of_class);
    message->add_of_others(bin.counts.others);
    last = bin.key;
  }
}

absl::Status ScoreBins::ReadFrom(const v1::ClassMeasures& message,
                                 int64_t classes) {
  const int bins = message.bin_size();
  if (message.shift() >= kPlaceBits || bins > static_cast<int>(kMostBins) ||
      message.of_class_size() != bins || message.of_others_size() != bins) {
    return absl::InvalidArgumentError(
        "malformed evaluation results (is the client a different Parley "
        "version?): the probability histogram is "
        "malformed");
  }
  shift_ = message.shift();
  const uint64_t highest = 2 * kHalf >> shift_;
  std::vector<uint64_t> rows(classes);
  uint64_t key = 0;
  for (int i = 0; i < bins; ++i) {
    const uint64_t distance = message.bin(i);
    const uint64_t last = std::exchange(key, key + distance);
    const uint64_t of_class = key >> kPlaceBits;
    const uint64_t in = message.of_class(i), out = message.of_others(i);
    if (key < last || (distance == 0 && i > 0) ||
        of_class >= static_cast<uint64_t>(classes) ||
        (key & ((uint64_t{1} << kPlaceBits) - 1)) > highest ||
        in > message.examples() || out > message.examples() ||
        (rows[of_class] += in + out) > message.examples()) {
      return absl::InvalidArgumentError(
          "malformed evaluation results (is the client a different Parley "
          "version?): a bin of the probability histogram "
          "is out of range");
    }
    bins_[key] = {static_cast<int64_t>(in), static_cast<int64_t>(out)};
  }
  // Each row is in one bin of every class that is looked at.
  for (const uint64_t sum : rows) {
    if (sum != 0 && sum != message.examples()) {
      return absl::InvalidArgumentError(
          "malformed evaluation results (is the client a different Parley "
          "version?): the probability histogram is "
          "missing rows");
    }
  }
  return absl::OkStatus();
}

}  // namespace parley

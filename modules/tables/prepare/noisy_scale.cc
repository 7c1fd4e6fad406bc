#include "modules/tables/prepare/noisy_scale.h"

#include <algorithm>
#include <cmath>
#include <numbers>
#include <utility>

namespace parley {
namespace {

constexpr int kZeroBin = 1;
constexpr int kFirstMagnitudeBin = 2;
constexpr int kUnitBin = 13;  // From 0.5 to 2.

// In standard deviations of the noise. Mistaking noise for a column does little
// harm, because the column's feature is clipped.
constexpr double kSignificant = 3;

// Returns E min(|x|, 1) for a normal x with mean 0 and that deviation.
double ClippedDeviation(double sigma) {
  const double edge = 1 / (sigma * std::numbers::sqrt2);
  return -sigma * std::sqrt(2 / std::numbers::pi) * std::expm1(-edge * edge) +
         std::erfc(edge);
}

// Inverts ClippedDeviation. The result is between 1e-6 and 2.
double SigmaOfClipped(double deviation) {
  double low = 1e-6, high = 2;
  for (int i = 0; i < 40; ++i) {
    const double middle = (low + high) / 2;
    (ClippedDeviation(middle) < deviation ? low : high) = middle;
  }
  return low;
}

}  // namespace

int MagnitudeBin(double x) {
  if (x == 0) return kZeroBin;
  // The shift rounds down.
  return std::clamp(kUnitBin + ((std::ilogb(x) + 1) >> 1), kFirstMagnitudeBin,
                    kMagnitudeBins - 1);
}

std::array<double, kSpreadBins> SpreadWeights(double x, double centre,
                                              double radius) {
  const double u = std::clamp((x - centre) / radius, -1.0, 1.0);
  return {std::max(0.0, -u), 1 - std::abs(u), std::max(0.0, u)};
}

// The geometric mean of |x| is about 0.6 for a standard normal x.
NoisyScale::NoisyScale(double magnitude)
    : radius_(1.75 * magnitude), scale_(1.6 * magnitude) {}

bool NoisyScale::HasText(absl::Span<const double> bins, double noise) {
  // A false alarm would send the user looking for text that is not there.
  return bins[kTextBin] > (kSignificant + 1) * noise;
}

std::optional<NoisyScale> NoisyScale::FromMagnitudes(
    absl::Span<const double> bins, double noise) {
  // Finds the run of up to three bins that stands out most.
  double best = kSignificant * noise, rows = 0, mean_bin = kUnitBin;
  for (int first = kFirstMagnitudeBin; first < kMagnitudeBins; ++first) {
    // Magnitudes below 0.01 and above 100,000 are rarer than noise there.
    const bool usual = first >= kUnitBin - 3 && first <= kUnitBin + 8;
    double sum = 0, weight = 0, moment = 0;
    for (int i = first; i < std::min(first + 3, kMagnitudeBins); ++i) {
      sum += bins[i];
      weight += std::max(0.0, bins[i]);
      moment += std::max(0.0, bins[i]) * i;
      const double score =
          sum / std::sqrt(i - first + 1) - (usual ? 0 : 0.7 * noise);
      if (score <= best) continue;
      best = score;
      rows = sum;
      mean_bin = moment / weight;
    }
  }
  // Text with only zeros is a column of words, one of which is "no".
  if (rows == 0 && HasText(bins, noise)) return std::nullopt;
  // If only zeros stand out, the other values are probably ones.
  if (bins[kZeroBin] > kSignificant * noise) rows += bins[kZeroBin];
  if (rows == 0 || bins[kTextBin] > rows) return std::nullopt;
  return NoisyScale(std::pow(4, mean_bin - kUnitBin));
}

void NoisyScale::Refine(absl::Span<const double> bins, double noise) {
  const double below = std::max(0.0, bins[0]);
  const double above = std::max(0.0, bins[2]);
  const double rows = std::max(
      {below + std::max(0.0, bins[1]) + above, kSignificant * noise, 1e-9});
  // These four are in units of the radius. A mean that may be noise is shrunk.
  const double error = std::numbers::sqrt2 * noise / rows;
  const double mean = (above - below) / rows;
  const double deviation = (above + below) / rows;
  const double doubt = (centre_ == 0 ? 2 : 1) * error * error;
  const double shift = mean * mean > doubt ? mean - doubt / mean : 0;
  const double measured = radius_ * SigmaOfClipped(std::max(deviation, error));
  const bool first = !std::exchange(refined_, true);

  centre_ += radius_ * shift;
  if (centre_ == 0) {
    // All histograms so far have measured the same spread, so their logarithms
    // are averaged by precision. The relative error is about 2.3 · `error`.
    const double variance = 2.3 * 2.3 * error * error + 1e-12;
    const double gain = log_variance_ / (log_variance_ + variance);
    scale_ *= std::pow(measured / scale_, gain);
    log_variance_ = gain * variance;
    radius_ = 2 * scale_;
    return;
  }
  scale_ = measured;
  // The first deviation is from 0, and may be all due to the mean.
  radius_ =
      2.5 * (first ? radius_ * std::max(0.125, SigmaOfClipped(deviation -
                                                              std::abs(shift)))
                   : scale_);
}

}  // namespace parley

// Finds a numeric column's centre and scale from histograms with Gaussian
// noise, without a declared range. The first histogram finds the order of
// magnitude. Each later one has three bins around the current centre, and zooms
// in.
#ifndef PARLEY_MODULES_TABLES_PREPARE_NOISY_SCALE_H_
#define PARLEY_MODULES_TABLES_PREPARE_NOISY_SCALE_H_

#include <array>
#include <optional>

#include "absl/types/span.h"

namespace parley {

// The first histogram has a bin for text, one for 0, and one for each factor of
// 4 in the absolute value. The outer ones take all values beyond 2^-21 and
// 2^43.
inline constexpr int kTextBin = 0;
inline constexpr int kMagnitudeBins = 36;
int MagnitudeBin(double x);

// Divides the weight 1 between the points centre − radius, centre and centre +
// radius, by linear interpolation. The sums of these weights give the count,
// the mean and the mean absolute deviation of the clipped values.
inline constexpr int kSpreadBins = 3;
std::array<double, kSpreadBins> SpreadWeights(double x, double centre,
                                              double radius);

// In its methods, `noise` is the standard deviation of each bin's noise.
class NoisyScale {
 public:
  // Returns nothing if the numbers do not stand out from the noise, most
  // values are text, or there is text and no number but 0.
  static std::optional<NoisyScale> FromMagnitudes(absl::Span<const double> bins,
                                                  double noise);
  // Returns whether text stands out from the noise.
  static bool HasText(absl::Span<const double> bins, double noise);

  // Takes the sums of SpreadWeights(x, centre(), radius()).
  void Refine(absl::Span<const double> bins, double noise);

  double centre() const { return centre_; }
  double radius() const { return radius_; }
  // Estimates the standard deviation. It is positive, and grows with the noise.
  double scale() const { return scale_; }

 private:
  explicit NoisyScale(double magnitude);

  double centre_ = 0;
  double radius_;
  double scale_;
  double log_variance_ = 0.1;  // Of the scale, as long as the centre is 0.
  bool refined_ = false;
};

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_PREPARE_NOISY_SCALE_H_

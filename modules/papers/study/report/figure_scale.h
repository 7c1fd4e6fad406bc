// Maps values to positions along a figure's axis, and chooses its ticks.
#ifndef PARLEY_MODULES_PAPERS_STUDY_REPORT_FIGURE_SCALE_H_
#define PARLEY_MODULES_PAPERS_STUDY_REPORT_FIGURE_SCALE_H_

#include <string>
#include <vector>

#include "absl/types/span.h"
#include "modules/papers/study/report/figure.h"

namespace parley {

// Returns true if `value` can be plotted on `axis`.
bool HasPlace(const Figure::Axis& axis, double value);

// Thread-compatible.
class FigureScale {
 public:
  struct Tick {
    double value;
    std::string text;
    std::string exponent = "";  // a superscript after the text
  };

  // Covers all plottable `values`, with some padding. `axis` is borrowed.
  FigureScale(const Figure::Axis& axis, absl::Span<const double> values);

  // Returns the position of `value` along the axis, clamped to [0, 1].
  double Share(double value) const;
  std::vector<Tick> Ticks() const;

  // Returns the length of the range, in decades if the axis is logarithmic.
  double length() const { return high_ - low_; }
  // Widens the range around its centre to at least `length`.
  void Widen(double length);

 private:
  std::vector<Tick> LogTicks() const;

  const Figure::Axis& axis_;
  double low_ = 0, high_ = 1;  // logarithms if the axis is logarithmic
};

}  // namespace parley

#endif  // PARLEY_MODULES_PAPERS_STUDY_REPORT_FIGURE_SCALE_H_

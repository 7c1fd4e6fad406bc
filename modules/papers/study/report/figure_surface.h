// Draws the surfaces of a figure as filled contours.
#ifndef PARLEY_MODULES_PAPERS_STUDY_REPORT_FIGURE_SURFACE_H_
#define PARLEY_MODULES_PAPERS_STUDY_REPORT_FIGURE_SURFACE_H_

#include <string>

#include "modules/papers/study/report/figure.h"

namespace parley {

// Divides the values of all surfaces of a figure into bands of equal width on a
// logarithmic scale. Values that are not positive fall into the lowest band,
// and those that are not finite into the highest. Immutable.
class SurfaceBands {
 public:
  static constexpr double kKeyHeight = 44;  // In pixels.

  explicit SurfaceBands(const Figure& figure);

  // Returns SVG elements that fill a rectangle from the origin to (width,
  // height) with `surface`, interpolated linearly in the logarithm.
  std::string Draw(const Figure::Surface& surface, double width,
                   double height) const;
  // Returns SVG elements for the colour scale, from x = left to left + width,
  // or nothing if the figure has no surface.
  std::string Key(double left, double width) const;

 private:
  // Returns the position of `value` on a scale on which each band is 1 wide.
  double PlaceOf(double value) const;

  const Figure::Surface* first_ = nullptr;
  double low_ = 0, high_ = 1;  // Decimal logarithms.
};

}  // namespace parley

#endif  // PARLEY_MODULES_PAPERS_STUDY_REPORT_FIGURE_SURFACE_H_

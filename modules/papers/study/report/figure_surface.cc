#include "modules/papers/study/report/figure_surface.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <iterator>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"

namespace parley {
namespace {

// From dark to light, so that the order survives printing in grey.
constexpr const char* kBandColours[] = {
    "#440154", "#482173", "#433e85", "#38588c", "#2d708e", "#25858e",
    "#1e9b8a", "#2ab07f", "#52c569", "#86d549", "#c2df23", "#fde725"};
constexpr int kBands = std::size(kBandColours);

struct SurfaceCorner {
  double x, y, place;
};
using SurfaceTriangle = std::array<SurfaceCorner, 3>;

// Appends the outline of the part of `triangle` whose place is `level` or more.
void AppendPartAbove(const SurfaceTriangle& triangle, double level,
                     std::string* path) {
  char pen = 'M';
  const auto add = [&](double x, double y) {
    absl::StrAppendFormat(path, "%c%.1f %.1f", pen, x, y);
    pen = 'L';
  };
  for (size_t i = 0; i < triangle.size(); ++i) {
    const SurfaceCorner &a = triangle[i], &b = triangle[(i + 1) % 3];
    if (a.place >= level) add(a.x, a.y);
    if ((a.place >= level) == (b.place >= level)) continue;
    const double share = (level - a.place) / (b.place - a.place);
    add(std::lerp(a.x, b.x, share), std::lerp(a.y, b.y, share));
  }
}

int BandOf(double place) {
  return std::min(static_cast<int>(place), kBands - 1);
}

}  // namespace

SurfaceBands::SurfaceBands(const Figure& figure) {
  std::vector<double> logarithms;
  for (const Figure::Panel& panel : figure.panels) {
    if (!panel.surface) continue;
    if (first_ == nullptr) first_ = &*panel.surface;
    for (const double value : panel.surface->values) {
      if (value > 0 && std::isfinite(value)) {
        logarithms.push_back(std::log10(value));
      }
    }
  }
  if (logarithms.empty()) return;
  low_ = *std::min_element(logarithms.begin(), logarithms.end());
  high_ = std::max(*std::max_element(logarithms.begin(), logarithms.end()),
                   low_ + 0.1);
}

double SurfaceBands::PlaceOf(double value) const {
  if (!std::isfinite(value)) return kBands;
  if (value <= 0) return 0;
  return kBands * (std::log10(value) - low_) / (high_ - low_);
}

// Each band covers the lower ones, so a triangle adds only the bands that it
// touches.
std::string SurfaceBands::Draw(const Figure::Surface& surface, double width,
                               double height) const {
  const int side = static_cast<int>(std::sqrt(surface.values.size()));
  const auto corner = [&](int row, int column) {
    return SurfaceCorner{width * column / (side - 1),
                         height - height * row / (side - 1),
                         PlaceOf(surface.values[row * side + column])};
  };
  std::array<std::string, kBands> paths;
  for (int row = 0; row + 1 < side; ++row) {
    for (int column = 0; column + 1 < side; ++column) {
      std::array<SurfaceCorner, 4> c = {
          corner(row, column), corner(row, column + 1),
          corner(row + 1, column + 1), corner(row + 1, column)};
      // Cut along the diagonal that a contour around the centre follows.
      if ((2 * row + 1 < side) == (2 * column + 1 < side)) {
        std::rotate(c.begin(), c.begin() + 1, c.end());
      }
      for (const SurfaceTriangle& t : {SurfaceTriangle{c[0], c[1], c[2]},
                                       SurfaceTriangle{c[0], c[2], c[3]}}) {
        const auto [least, most] =
            std::minmax({t[0].place, t[1].place, t[2].place});
        for (int band = BandOf(least); band <= BandOf(most); ++band) {
          AppendPartAbove(t, band, &paths[band]);
        }
      }
    }
  }
  std::string svg = "<g class=\"surface\" shape-rendering=\"crispEdges\">\n";
  for (int band = 0; band < kBands; ++band) {
    if (paths[band].empty()) continue;
    absl::StrAppend(&svg, "<path d=\"", paths[band], "\" fill=\"",
                    kBandColours[band], "\"/>\n");
  }
  return svg + "</g>\n";
}

std::string SurfaceBands::Key(double left, double width) const {
  if (first_ == nullptr) return "";
  std::string svg = absl::StrFormat("<text x=\"%g\" y=\"13\">%s</text>\n", left,
                                    EscapeMarkup(first_->label));
  for (int band = 0; band <= kBands; ++band) {
    const double x = left + width * band / kBands;
    if (band < kBands) {
      absl::StrAppendFormat(&svg,
                            "<rect x=\"%.1f\" y=\"18\" width=\"%.1f\" "
                            "height=\"10\" fill=\"%s\"/>\n",
                            x, width / kBands, kBandColours[band]);
    }
    if (band % 3 != 0) continue;
    absl::StrAppendFormat(
        &svg, "<text x=\"%.1f\" y=\"40\" text-anchor=\"middle\">%.3g</text>\n",
        x, std::pow(10, low_ + (high_ - low_) * band / kBands));
  }
  return svg;
}

}  // namespace parley

// A study's figure: a grid of small panels, rendered as SVG.
#ifndef PARLEY_MODULES_PAPERS_STUDY_REPORT_FIGURE_H_
#define PARLEY_MODULES_PAPERS_STUDY_REPORT_FIGURE_H_

#include <optional>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "modules/statistics/math/interval.h"

namespace parley {

struct Figure {
  struct Axis {
    std::string label = "";
    bool log = false;
    // For x only: the names of 0, 1, 2, ... Series are drawn side by side.
    // Empty names get grid lines instead, which lead to the panel below.
    std::vector<std::string> categories = {};
  };

  // A point that is not finite, or not positive on a logarithmic axis, is
  // omitted and breaks its line.
  struct Point {
    Point(double at, double value) : x(at), y{1, value} {}
    Point(double at, const Interval& value) : x(at), y(value) {}

    double x;
    Interval y;
  };

  enum class Style {
    kLine,    // with a band
    kDashed,  // the same, for theory and comparators
    kPoints,  // with error bars
    kJoined,  // points with error bars, and a line through them
  };

  // Series with the same label share a colour, a marker and a legend entry (the
  // first one's) across panels. Unlabelled series are grey and have no entry.
  struct Series {
    std::string label = "";
    Style style = Style::kLine;
    std::vector<Point> points = {};
  };

  // A function on the square from −radius to radius, drawn as filled contours.
  // All surfaces of a figure share one logarithmic colour scale.
  struct Surface {
    std::string label = "";  // of the colour scale; the first one is used
    double radius = 1;
    std::vector<double> values = {};  // n × n, n >= 2; by row, from the bottom
  };

  struct Panel {
    std::string title = "";
    Axis x = {}, y = {};
    std::vector<Series> series = {};
    std::optional<double> level = {};     // a grey line at this y
    bool equal_units = false;             // use the same scale on both axes
    std::optional<Surface> surface = {};  // drawn below the series
  };

  std::string name = "";  // file name without the extension: [a-z0-9-]
  // Shown on the report page, but not drawn in the SVG.
  std::string title = "", caption = "";
  std::vector<Panel> panels = {};
  int columns = 3;       // maximum panels per row
  bool share_y = false;  // all panels use the same y range
  double plot_width = 236, plot_height = 170;  // of each panel, in pixels
};

// Returns a self-contained SVG document, dark on white. A page can restyle it
// through the classes "paper" (fill), "ink" and "c0" to "c7" (color).
std::string FigureSvg(const Figure& figure);

// Escapes text for XML and HTML, including attribute values.
std::string EscapeMarkup(absl::string_view text);

}  // namespace parley

#endif  // PARLEY_MODULES_PAPERS_STUDY_REPORT_FIGURE_H_

#include "modules/papers/study/report/figure.h"

#include <algorithm>
#include <iterator>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_replace.h"
#include "common/base/utf8.h"
#include "modules/papers/study/report/figure_scale.h"
#include "modules/papers/study/report/figure_surface.h"

namespace parley {
namespace {

// The margins around a panel's plot, in pixels.
constexpr double kPlotLeft = 66, kPlotRight = 14;
constexpr double kPlotTop = 26, kPlotBottom = 44;
constexpr double kLegendRow = 18, kLegendKey = 28;

// Each colour has its own marker, for printing in greyscale.
constexpr const char* kSeriesColours[] = {"#0072b2", "#d55e00", "#009e73",
                                          "#b8569a", "#c98a00", "#3fa5dd",
                                          "#6b4fbb", "#7a5c3a"};
constexpr const char* kSeriesMarkers[] = {
    "m-3 0a3 3 0 1 0 6 0a3 3 0 1 0-6 0z", "m-2.7-2.7h5.4v5.4h-5.4z",
    "m0-3.8l3.6 6.4h-7.2z", "m0-3.8l3.8 3.8l-3.8 3.8l-3.8-3.8z",
    "m0 3.8l3.6-6.4h-7.2z"};

// Returns an estimate, because the reader's font is unknown.
double TextWidth(absl::string_view text) {
  return 6.0 * static_cast<double>(CountCharacters(text));
}

// Returns the height that slanted category names need below the plot, or 0 if
// they fit horizontally.
double SlantedHeight(const Figure::Axis& axis, double plot_width) {
  double widest = 0;
  for (const std::string& name : axis.categories) {
    widest = std::max(widest, TextWidth(name));
  }
  const double count = static_cast<double>(axis.categories.size());
  return widest * count > plot_width ? 0.6 * widest : 0;
}

bool HasMarkers(Figure::Style style) {
  return style == Figure::Style::kPoints || style == Figure::Style::kJoined;
}

bool IsDrawn(const Figure::Panel& panel, const Figure::Point& point) {
  return HasPlace(panel.x, point.x) && HasPlace(panel.y, point.y.mean);
}

// The values that a panel's axes must cover.
struct PanelValues {
  void Add(const Figure::Panel& panel) {
    if (panel.level.has_value()) y.push_back(*panel.level);
    if (panel.surface.has_value()) {
      const double radius = panel.surface->radius;
      x.insert(x.end(), {-radius, radius});
      y.insert(y.end(), {-radius, radius});
    }
    for (const Figure::Series& series : panel.series) {
      for (const Figure::Point& point : series.points) {
        if (!IsDrawn(panel, point)) continue;
        x.push_back(point.x);
        y.insert(y.end(), {point.y.mean, point.y.low, point.y.high});
      }
    }
  }

  std::vector<double> x, y;
};

class SvgWriter {
 public:
  explicit SvgWriter(const Figure& figure) : figure_(figure), bands_(figure) {
    for (const Figure::Panel& panel : figure.panels) {
      all_.Add(panel);
      for (const Figure::Series& series : panel.series) {
        if (!series.label.empty() && EntryOf(series) == legend_.size()) {
          legend_.push_back(&series);
        }
      }
    }
  }

  std::string Write() {
    const int count = static_cast<int>(figure_.panels.size());
    const int columns = std::max(1, std::min(figure_.columns, count));
    const double width = columns * panel_width_;
    double top = WriteLegend(width), bottom = top;
    for (int i = 0; i < count; ++i) {
      const Figure::Panel& panel = figure_.panels[i];
      if (i % columns == 0) top = bottom;
      const bool unnamed =
          !panel.x.categories.empty() && panel.x.categories[0].empty();
      const double below =
          unnamed ? kPlotRight
                  : kPlotBottom + SlantedHeight(panel.x, plot_width_);
      bottom = std::max(bottom, top + kPlotTop + plot_height_ + below);
      absl::StrAppendFormat(&svg_, "<g transform=\"translate(%g %g)\">\n",
                            i % columns * panel_width_ + kPlotLeft,
                            top + kPlotTop);
      WritePanel(panel);
      svg_ += "</g>\n";
    }
    return absl::StrFormat(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" role=\"img\" "
        "width=\"%1$g\" height=\"%2$g\" viewBox=\"0 0 %1$g %2$g\" "
        "font-family=\"Helvetica, Arial, sans-serif\" font-size=\"11\">\n"
        "<title>%3$s</title>\n<desc>%4$s</desc>\n"
        "<rect class=\"paper\" width=\"%1$g\" height=\"%2$g\" fill=\"#fff\"/>\n"
        "<g class=\"ink\" color=\"#222\" fill=\"currentColor\">\n%5$s</g>\n"
        "</svg>\n",
        width, bottom, EscapeMarkup(figure_.title),
        EscapeMarkup(figure_.caption), svg_);
  }

 private:
  struct Pixel {
    double x, y, low, high;
  };

  // Returns legend_.size() if the series has no legend entry.
  size_t EntryOf(const Figure::Series& series) const {
    size_t i = 0;
    while (i < legend_.size() && legend_[i]->label != series.label) ++i;
    return i;
  }

  void Text(double x, double y, const char* anchor, absl::string_view markup,
            int turn = 0) {
    absl::StrAppendFormat(
        &svg_,
        "<text transform=\"translate(%.1f %.1f)%s\" text-anchor=\"%s\">%s"
        "</text>\n",
        x, y, turn == 0 ? "" : absl::StrCat(" rotate(", turn, ")"), anchor,
        markup);
  }
  void Stroke(absl::string_view path, absl::string_view attributes) {
    if (path.empty()) return;
    absl::StrAppend(&svg_, "<path d=\"", path,
                    "\" fill=\"none\" stroke=\"currentColor\" ", attributes,
                    "/>\n");
  }
  void Fill(absl::string_view path, double opacity) {
    if (path.empty()) return;
    absl::StrAppend(&svg_, "<path d=\"", path,
                    "\" fill=\"currentColor\" fill-opacity=\"", opacity,
                    "\"/>\n");
  }

  // Returns the legend's height.
  double WriteLegend(double width) {
    const std::string colours = bands_.Key(kPlotLeft, plot_width_);
    svg_ += colours;
    const double top = colours.empty() ? 0 : SurfaceBands::kKeyHeight;
    double x = kPlotRight, y = top + 12;
    for (const Figure::Series* series : legend_) {
      const double own = kLegendKey + TextWidth(series->label) + 12;
      if (x > kPlotRight && x + own > width) {
        x = kPlotRight;
        y += kLegendRow;
      }
      std::vector<Pixel> key = {{x, y, y, y}, {x + 22, y, y, y}};
      if (HasMarkers(series->style)) key = {{x + 16, y, y, y}};
      WriteStretch(*series, key);
      Text(x + kLegendKey, y + 4, "start", EscapeMarkup(series->label));
      x += own;
    }
    return legend_.empty() ? top : y + 8;
  }

  void WritePanel(const Figure::Panel& panel) {
    PanelValues own;
    own.Add(panel);
    FigureScale x(panel.x, own.x), y(panel.y, figure_.share_y ? all_.y : own.y);
    if (panel.equal_units) {
      x.Widen(y.length() * plot_width_ / plot_height_);
      y.Widen(x.length() * plot_height_ / plot_width_);
    }
    WriteAxes(panel, x, y);
    const auto down = [&](double v) { return plot_height_ * (1 - y.Share(v)); };
    if (panel.surface.has_value()) {
      const double radius = panel.surface->radius;
      const double left = plot_width_ * x.Share(-radius), top = down(radius);
      absl::StrAppendFormat(
          &svg_, "<g transform=\"translate(%.1f %.1f)\">\n%s</g>\n", left, top,
          bands_.Draw(*panel.surface, plot_width_ * x.Share(radius) - left,
                      down(-radius) - top));
    }
    if (panel.level.has_value() && HasPlace(panel.y, *panel.level)) {
      Stroke(absl::StrFormat("M0 %.1fH%g", down(*panel.level), plot_width_),
             "stroke-opacity=\"0.55\"");
    }
    const double count = static_cast<double>(panel.series.size());
    const double apart = panel.x.categories.empty() ? 0 : 0.6 / count;
    double aside = -apart * (count - 1) / 2;
    for (const Figure::Series& series : panel.series) {
      std::vector<Pixel> stretch;
      for (const Figure::Point& point : series.points) {
        if (!IsDrawn(panel, point)) {
          WriteStretch(series, stretch);
          stretch.clear();
          continue;
        }
        const Interval& value = point.y;
        const bool ends = value.low <= value.high;
        stretch.push_back({plot_width_ * x.Share(point.x + aside),
                           down(value.mean),
                           down(ends ? value.low : value.mean),
                           down(ends ? value.high : value.mean)});
      }
      WriteStretch(series, stretch);
      aside += apart;
    }
  }

  void WriteAxes(const Figure::Panel& panel, const FigureScale& x,
                 const FigureScale& y) {
    const auto markup = [](const FigureScale::Tick& tick) {
      if (tick.exponent.empty()) return EscapeMarkup(tick.text);
      return absl::StrCat(tick.text, "<tspan dy=\"-4\" font-size=\"8\">",
                          tick.exponent, "</tspan>");
    };
    std::string grid;
    std::string frame =
        absl::StrFormat("M0 0V%gH%g", plot_height_, plot_width_);
    const double slanted = SlantedHeight(panel.x, plot_width_);
    for (const FigureScale::Tick& tick : x.Ticks()) {
      const double at = plot_width_ * x.Share(tick.value);
      absl::StrAppendFormat(&frame, "M%.1f %gv4", at, plot_height_);
      if (tick.text.empty()) {
        absl::StrAppendFormat(&grid, "M%.1f 0V%g", at, plot_height_);
        continue;
      }
      Text(at, plot_height_ + 17, slanted > 0 ? "end" : "middle", markup(tick),
           slanted > 0 ? -40 : 0);
    }
    for (const FigureScale::Tick& tick : y.Ticks()) {
      const double at = plot_height_ * (1 - y.Share(tick.value));
      absl::StrAppendFormat(&frame, "M0 %.1fh-4", at);
      absl::StrAppendFormat(&grid, "M0 %.1fH%g", at, plot_width_);
      // A long tick label would overlap the axis label.
      Text(-7, at + 4, "end",
           TextWidth(tick.text) > kPlotLeft - 26
               ? "<tspan font-size=\"9\">" + markup(tick) + "</tspan>"
               : markup(tick));
    }
    Stroke(grid, "stroke-opacity=\"0.1\"");
    Stroke(frame, "stroke-width=\"0.8\"");
    // A long title is set smaller, and takes the room above the y axis too.
    const double wide = TextWidth(panel.title);
    Text(wide > plot_width_ ? panel_width_ / 2 - kPlotLeft : plot_width_ / 2,
         -9, "middle",
         absl::StrFormat(
             "<tspan font-weight=\"bold\" font-size=\"%.3g\">%s</tspan>",
             11 * panel_width_ / std::max(wide, panel_width_),
             EscapeMarkup(panel.title)));
    Text(plot_width_ / 2, plot_height_ + 34 + slanted, "middle",
         EscapeMarkup(panel.x.label));
    Text(14 - kPlotLeft, plot_height_ / 2, "middle",
         EscapeMarkup(panel.y.label), -90);
  }

  // Draws one unbroken run of a series' points.
  void WriteStretch(const Figure::Series& series,
                    const std::vector<Pixel>& pixels) {
    if (pixels.empty()) return;
    const size_t entry = EntryOf(series);
    const size_t colour = entry % std::size(kSeriesColours);
    svg_ += series.label.empty()
                ? "<g color=\"#888\">\n"
                : absl::StrFormat("<g class=\"c%d\" color=\"%s\">\n", colour,
                                  kSeriesColours[colour]);
    std::string line, band, bars, markers;
    for (const Pixel& p : pixels) {
      const char pen = line.empty() ? 'M' : 'L';
      absl::StrAppendFormat(&line, "%c%.1f %.1f", pen, p.x, p.y);
      absl::StrAppendFormat(&band, "%c%.1f %.1f", pen, p.x, p.high);
      absl::StrAppendFormat(&markers, "M%.1f %.1f%s", p.x, p.y,
                            kSeriesMarkers[entry % std::size(kSeriesMarkers)]);
      if (p.low == p.high) continue;
      absl::StrAppendFormat(&bars, "M%.1f %.1fm-2 0h4m-2 0V%.1fm-2 0h4", p.x,
                            p.low, p.high);
    }
    if (HasMarkers(series.style) || pixels.size() == 1) {
      Stroke(bars, "class=\"bars\"");
      Fill(markers, 1);
    } else if (!bars.empty()) {
      for (auto p = pixels.rbegin(); p != pixels.rend(); ++p) {
        absl::StrAppendFormat(&band, "L%.1f %.1f", p->x, p->low);
      }
      Fill(band + "z", 0.15);
    }
    if (series.style != Figure::Style::kPoints) {
      Stroke(line, series.style == Figure::Style::kDashed
                       ? "stroke-width=\"1.2\" stroke-dasharray=\"5 3\""
                       : "stroke-width=\"1.5\" stroke-linejoin=\"round\"");
    }
    svg_ += "</g>\n";
  }

  const Figure& figure_;
  const double plot_width_ = figure_.plot_width;
  const double plot_height_ = figure_.plot_height;
  const double panel_width_ = kPlotLeft + plot_width_ + kPlotRight;
  const SurfaceBands bands_;
  std::vector<const Figure::Series*> legend_;  // the first of each label
  PanelValues all_;
  std::string svg_;
};

}  // namespace

std::string FigureSvg(const Figure& figure) {
  return SvgWriter(figure).Write();
}

std::string EscapeMarkup(absl::string_view text) {
  std::string escaped = absl::StrReplaceAll(
      text, {{"&", "&amp;"}, {"<", "&lt;"}, {">", "&gt;"}, {"\"", "&quot;"}});
  // XML cannot represent these characters.
  std::replace_if(
      escaped.begin(), escaped.end(),
      [](unsigned char c) { return c < ' ' && c != '\n'; }, ' ');
  return escaped;
}

}  // namespace parley

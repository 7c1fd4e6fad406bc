#include "modules/papers/study/implicit_bias/figures.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"

namespace parley::implicit_bias {
namespace {

using Style = Figure::Style;

constexpr size_t kMostPanels = 18;
constexpr size_t kMostSeries = 8;  // there are no more colours

// Returns the figure's panel with the same title, adding `panel` if none has.
Figure::Panel& PanelOf(Figure& figure, Figure::Panel panel) {
  for (Figure::Panel& other : figure.panels) {
    if (other.title == panel.title) return other;
  }
  return figure.panels.emplace_back(std::move(panel));
}

// Inserts a point into the series with this label, keeping it sorted by x.
void AddPoint(Figure::Panel& panel, const std::string& label,
              const Figure::Point& point, Style style = Style::kJoined) {
  auto it =
      std::find_if(panel.series.begin(), panel.series.end(),
                   [&](const Figure::Series& s) { return s.label == label; });
  if (it == panel.series.end()) it = panel.series.insert(it, {label, style});
  it->points.insert(
      std::find_if(it->points.begin(), it->points.end(),
                   [&](const Figure::Point& p) { return p.x > point.x; }),
      point);
}

// Removes panels without a line, and limits the numbers of panels and series.
Figure Trimmed(Figure figure) {
  std::erase_if(figure.panels, [](const Figure::Panel& panel) {
    return std::none_of(
        panel.series.begin(), panel.series.end(),
        [](const Figure::Series& s) { return s.points.size() > 1; });
  });
  bool cut = figure.panels.size() > kMostPanels;
  if (cut) figure.panels.resize(kMostPanels);
  for (Figure::Panel& panel : figure.panels) {
    // A plane keeps all series, because it needs its rows and its limit.
    if (panel.series.size() <= kMostSeries || panel.equal_units) continue;
    // Keep evenly spaced series, including the first and the last.
    std::vector<Figure::Series> kept;
    for (size_t i = 0; i < kMostSeries; ++i) {
      kept.push_back(
          panel.series[i * (panel.series.size() - 1) / (kMostSeries - 1)]);
    }
    panel.series = std::move(kept);
    cut = true;
  }
  if (cut)
    figure.caption =
        "Some lines are omitted; study.csv has the data for all of them.";
  if (figure.panels.size() == 4) figure.columns = 2;
  return figure;
}

// One-step Local-GD is centralized descent; rounding error would skew the axis.
bool IsItsOwnComparator(const Arm& arm, const std::string& name) {
  return arm.point.local_steps == 1 && absl::StartsWith(name, "centralized_") &&
         !absl::StrContains(name, "reference") && arm.IsRounding(name);
}

double ValueAt(const CellResult& cell, const std::string& name, size_t i) {
  if (name == "inverse_gap") {
    return cell.fits ? 1 / ValueAt(cell, "gap", i) : kNoNumber;
  }
  if (name == "loss_product") {
    if (!cell.fits) return kNoNumber;
    return std::exp(ValueAt(cell, "log_loss", i)) * ValueAt(cell, "t", i) *
           *cell.margin * *cell.margin;
  }
  const std::vector<double>* const column = cell.Find(name);
  return column == nullptr ? kNoNumber : (*column)[i];
}

// Returns a point for each round at which all seeds have the value.
std::vector<Figure::Point> CurveOf(const StudyResults& results, const Arm& arm,
                                   const std::string& x, const std::string& y) {
  std::map<double, std::pair<double, std::vector<double>>> by_round;
  for (const int index : arm.cells) {
    const CellResult& cell = results.cells[index];
    const std::vector<double>* const rounds = cell.Find("round");
    for (size_t i = 0; rounds != nullptr && i < rounds->size(); ++i) {
      auto& [at, values] = by_round[(*rounds)[i]];
      at += ValueAt(cell, x, i) / static_cast<double>(arm.cells.size());
      values.push_back(ValueAt(cell, y, i));
    }
  }
  std::vector<Figure::Point> points;
  for (const auto& [round, of] : by_round) {
    // Average so that the slope of the mean is the mean of the slopes.
    const Interval value =
        y == "inverse_gap" ? MeanInterval(of.second) : OverSeeds(y, of.second);
    if (value.count == std::ssize(arm.cells) && std::isfinite(of.first)) {
      points.emplace_back(of.first, value);
    }
  }
  return points;
}

}  // namespace

Figure CurveFigure(const StudyResults& results, const Quantity& x,
                   const Quantity& y, bool exact) {
  Figure figure = {.share_y = y.log || y.name == "inverse_gap"};
  for (const Arm& arm : results.arms) {
    if ((arm.point.local_steps == 0) != exact ||
        IsItsOwnComparator(arm, y.name) ||
        (y.name == "gap" && arm.limit != Limit::kMaxMargin)) {
      continue;
    }
    Figure::Panel& panel =
        PanelOf(figure, {arm.sweep, {x.label, x.log}, {y.label, y.log}});
    if (y.name == "loss_product") panel.level = 1;
    panel.series.push_back({SpelledOut(arm.level), Style::kLine,
                            CurveOf(results, arm, x.name, y.name)});
  }
  return Trimmed(std::move(figure));
}

Figure EndFigure(absl::Span<const Arm> arms,
                 absl::Span<const Quantity> quantities) {
  // Use categories, so that sweeps with equal results do not hide each other.
  std::map<int64_t, double> places;
  for (const Arm& arm : arms) places[arm.point.local_steps] = 0;
  places.erase(0);
  Figure::Axis x = {"local steps per round"};
  for (auto& [steps, place] : places) {
    place = static_cast<double>(x.categories.size());
    x.categories.push_back(absl::StrCat(steps));
  }
  Figure figure;
  for (const Quantity& y : quantities) {
    Figure::Panel panel = {"", x, {y.label, y.log}};
    for (const Arm& arm : arms) {
      if (arm.point.local_steps == 0 || !arm.Has(y.name) ||
          arm.IsRounding(y.name)) {
        continue;
      }
      AddPoint(panel, arm.sweep,
               {places[arm.point.local_steps], arm.Of(y.name)}, Style::kPoints);
    }
    figure.panels.push_back(std::move(panel));
  }
  return Trimmed(std::move(figure));
}

Figure SweepFigure(absl::Span<const Arm> arms,
                   absl::Span<const Quantity> quantities,
                   const std::string& label, bool exact) {
  Figure figure = {.share_y = true};
  for (const Arm& arm : arms) {
    if ((arm.point.local_steps == 0) != exact ||
        !std::all_of(quantities.begin(), quantities.end(),
                     [&](const Quantity& y) { return arm.Has(y.name); })) {
      continue;
    }
    const double x = exact ? -arm.point.log_lambda
                           : static_cast<double>(arm.point.local_steps);
    for (const Quantity& y : quantities) {
      AddPoint(
          PanelOf(figure, {arm.sweep,
                           {exact ? "|ln λ| (larger is weaker regularization)"
                                  : "local steps per round",
                            true},
                           {label, y.log}}),
          y.label, {x, arm.Of(y.name)});
    }
  }
  return Trimmed(std::move(figure));
}

Figure StepsFigure(const StudyResults& results) {
  // The runs are paired by seed, so their bands would only hide the lines.
  const auto means = [&results](const Arm& arm) {
    std::vector<Figure::Point> points = CurveOf(results, arm, "round", "gap");
    for (Figure::Point& point : points) point = {point.x, point.y.mean};
    return points;
  };
  Figure figure;
  Figure::Panel ends = {"Final models",
                        {"local steps per round", true},
                        {"relative distance to exact solve", true}};
  for (const Arm& arm : results.arms) {
    const auto& compared = results.cells[arm.cells[0]].exact;
    if (!compared.has_value()) continue;
    Figure::Panel& panel =
        PanelOf(figure, {arm.sweep,
                         {"round", true},
                         {"distance to max-margin direction", true}});
    for (const Arm& exact : results.arms) {
      if (std::ranges::count(exact.cells, compared->cell) == 0) continue;
      if (panel.series.empty()) {
        panel.series.push_back({"exact solve", Style::kDashed, means(exact)});
      }
      // The exact solve stays last, so that it is drawn on top.
      panel.series.insert(panel.series.end() - 1,
                          {SpelledOut(arm.level), Style::kLine, means(arm)});
    }
    AddPoint(
        ends, arm.sweep,
        {static_cast<double>(arm.point.local_steps), arm.Of("exact_distance")});
  }
  figure.panels.push_back(std::move(ends));
  return Trimmed(std::move(figure));
}

Figure HeterogeneityFigure(absl::Span<const Arm> arms) {
  Figure figure;
  const Arm* const first = Foremost(arms);
  for (const Quantity& y :
       {Quantity{"gap", "Distance to the max-margin direction"},
        Quantity{"centralized_steps_gap",
                 "Distance to the centralized model"}}) {
    for (const Arm& arm : arms) {
      if (arm.point.algorithm != first->point.algorithm ||
          arm.point.rule != first->point.rule || !arm.Has("heterogeneity") ||
          !arm.Has(y.name) || IsItsOwnComparator(arm, y.name)) {
        continue;
      }
      AddPoint(PanelOf(figure, {y.label,
                                {"heterogeneity of the clients' data"},
                                {"distance between weight directions", true}}),
               SpelledOut(arm.level),
               {arm.Of("heterogeneity").mean, arm.Of(y.name)});
    }
  }
  return Trimmed(std::move(figure));
}

Figure PlaneFigure(const StudyResults& results) {
  Figure figure;
  for (const Arm& arm : results.arms) {
    const CellResult& cell = results.cells[arm.cells[0]];
    const StudySet& set = results.sets[cell.set];
    if (set.plane.empty() || cell.Find("w0") == nullptr ||
        arm.point.seed != results.arms[0].point.seed) {
      continue;
    }
    double reach = 0;
    for (const auto& row : set.plane) {
      reach = std::max(reach, std::hypot(row[0], row[1]));
    }
    const auto towards = [reach](double x, double y, double far) {
      const double scale = far * reach / std::hypot(x, y);
      return Figure::Point(scale * x, scale * y);
    };
    Figure::Panel& panel = PanelOf(figure, {.title = arm.sweep,
                                            .x = {"feature 1"},
                                            .y = {"feature 2"},
                                            .equal_units = true});
    if (panel.series.empty()) {
      for (const auto& row : set.plane) {
        AddPoint(panel, row[2] > 0 ? "label +1" : "label −1", {row[0], row[1]},
                 Style::kPoints);
      }
      if (!set.limit.empty()) {
        panel.series.push_back(
            {"",
             Style::kDashed,
             {{0, 0}, towards(set.limit[0], set.limit[1], 2)}});
      }
    }
    Figure::Series way = {SpelledOut(arm.level), Style::kLine};
    const std::vector<double>& rounds = *cell.Find("round");
    for (size_t i = 0; i < rounds.size(); ++i) {
      way.points.push_back(towards(
          ValueAt(cell, "w0", i), ValueAt(cell, "w1", i),
          1 + std::log(rounds[i]) / std::log(std::max(2.0, rounds.back()))));
    }
    panel.series.push_back(std::move(way));
  }
  return Trimmed(std::move(figure));
}

}  // namespace parley::implicit_bias

#include "modules/papers/study/decentralization/figures.h"

#include <map>
#include <utility>

#include "absl/functional/function_ref.h"
#include "absl/strings/str_cat.h"

namespace parley::decentralization {
namespace {

using Points = std::vector<Figure::Point>;

// A series for each arm that has points.
Figure Draw(const Results& results, Figure figure, const Figure::Panel& axes,
            Figure::Style style,
            absl::FunctionRef<Points(const SettingResult&, const ArmResult&)>
                points_of) {
  for (const SettingResult& setting : results.settings) {
    Figure::Panel& panel = figure.panels.emplace_back(axes);
    panel.title = setting.Name();
    // C-SGD last: the others keep their colours in figures without it.
    for (size_t i = 1; i <= setting.arms.size(); ++i) {
      const ArmResult& arm = setting.arms[i % setting.arms.size()];
      Points points = points_of(setting, arm);
      if (!points.empty())
        panel.series.push_back({arm.arm.label(), style, std::move(points)});
    }
    if (panel.series.empty()) figure.panels.pop_back();
  }
  return figure;
}

// A panel for each protocol.
Figure AccuracyByBatch(const Results& results) {
  Figure figure = {.name = "accuracy",
                   .title = "Test accuracy against the batch size",
                   .caption = "All runs take the same number of steps.",
                   .share_y = true};
  for (const bool scaled : {true, false}) {
    const std::vector<const SettingResult*> settings = results.ByBatch(scaled);
    if (settings.empty()) continue;
    Figure::Panel panel = {.title = settings[0]->setting.protocol(),
                           .x = {"total batch size"},
                           .y = {"test accuracy, %"}};
    for (const SettingResult* setting : settings)
      panel.x.categories.push_back(absl::StrCat(setting->setting.batch));
    for (const std::string& label :
         {results.LeadingArm(), std::string(kCentralized)}) {
      Points points;
      for (const SettingResult* setting : settings) {
        points.emplace_back(points.size(), MeanInterval(FieldOfRuns(
                                               setting->Find(label)->Tuned(),
                                               &RunResult::accuracy)));
      }
      panel.series.push_back({label, Figure::Style::kJoined, points});
    }
    figure.panels.push_back(std::move(panel));
  }
  return figure;
}

// Returns the means over the seeds at each measured round.
Points AlongPath(const Runs& runs, double Measured::*x, double Measured::*y) {
  std::map<double, std::vector<double>> xs, ys;
  for (const RunResult& run : runs) {
    for (const Measured& point : run.path) {
      xs[point.round].push_back(point.*x);
      ys[point.round].push_back(point.*y);
    }
  }
  Points points;
  for (const auto& [round, values] : xs)
    points.emplace_back(MeanInterval(values).mean, MeanInterval(ys[round]));
  return points;
}

Points AdvantagePoint(const SettingResult& setting, const ArmResult& arm) {
  if (!arm.arm.has_topology()) return {};
  return {{MeanInterval(FieldOfRuns(arm.Tuned(), &RunResult::consensus)).mean,
           MeanInterval(Gains(arm.Tuned(), setting.centralized().Tuned()))}};
}

Points SharpnessPoints(const SettingResult&, const ArmResult& arm) {
  return AlongPath(arm.Tuned(), &Measured::loss,
                   &Measured::scale_free_sharpness);
}

Points ConsensusPoints(const SettingResult&, const ArmResult& arm) {
  if (!IsGossip(arm.arm)) return {};
  std::map<int64_t, std::vector<double>> traces;
  for (const RunResult& run : arm.Tuned()) {
    for (const auto& [round, trace] : run.consensus_curve)
      traces[round].push_back(trace);
  }
  Points points;
  for (const auto& [round, values] : traces)
    points.emplace_back(round, GeometricInterval(values));
  return points;
}

Points GapPoints(const SettingResult&, const ArmResult& arm) {
  return IsGossip(arm.arm)
             ? AlongPath(arm.Tuned(), &Measured::round, &Measured::gap)
             : Points();
}

}  // namespace

std::vector<Figure> FiguresOf(const Results& results) {
  using enum Figure::Style;
  const auto over_grid = [&](const ArmResult& arm, auto value) {
    Points points;
    const auto& grid = results.study.decentralization().step_size();
    for (int i = 0; i < std::ssize(arm.grid); ++i)
      points.emplace_back(grid[i], value(arm.grid[i]));
    return points;
  };
  std::vector<Figure> figures = {
      AccuracyByBatch(results),
      {.name = "surface",
       .title = "The loss surface around the solutions",
       .caption = "The training loss of the first seed's mean model along two "
                  "random directions, in which each filter has the norm of the "
                  "model's filter (Li et al. 2018). A wider basin is flatter.",
       .panels = results.surfaces,
       .columns = 2},
      Draw(results,
           {"advantage", "Test accuracy relative to centralized SGD",
            "Each point is one configuration. The x axis "
            "shows how much the peers' models differ. Control runs "
            "(centralized SGD with noise that imitates a gossip run) use the x "
            "value of that gossip run."},
           {.x = {"mean disagreement of peers' weights", true},
            .y = {"test accuracy gain, % points"},
            .level = 0},
           kPoints, AdvantagePoint),
      Draw(results,
           {"sharpness", "Sharpness against training loss",
            "Sharpness is the sum over layers of Hessian trace × squared "
            "weight norm, at the peers' mean model. Training proceeds from "
            "right to left; lower is flatter."},
           {.x = {"training loss", true}, .y = {"scale-free sharpness", true}},
           kLine, SharpnessPoints),
      Draw(results,
           {.name = "disagreement",
            .title = "Disagreement between the peers' models",
            .caption = "Disagreement is the mean squared distance of "
                       "the peers' models from their mean.",
            .share_y = true},
           {.x = {"training step"},
            .y = {"mean squared distance to mean model", true}},
           kLine, ConsensusPoints),
      Draw(results,
           {.name = "gap",
            .title =
                "Extra loss caused by disagreement between the peers' models",
            .caption =
                "The peers' mean training loss minus the loss of their mean "
                "model. The difference is larger where the loss is sharply "
                "curved, so it acts as a penalty on sharpness. It is about ½ "
                "Tr(HΞ), where H is the Hessian and Ξ is the covariance of the "
                "peers' models.",
            .share_y = true},
           {.x = {"training step"}, .y = {"extra training loss", true}}, kLine,
           GapPoints),
      Draw(results,
           {"tuning", "How step sizes were chosen",
            "One seed, evaluated on validation rows that are used for neither "
            "training nor testing. Runs that diverged are not plotted."},
           {.x = {"step size", true}, .y = {"validation error, %", true}},
           kJoined,
           [&](const SettingResult&, const ArmResult& arm) {
             return over_grid(
                 arm, [](const RunResult& run) { return 100 - run.accuracy; });
           }),
      Draw(results,
           {.name = "disagreement-by-step-size",
            .title = "Disagreement between the peers' models, by step size",
            .caption =
                "From the step-size tuning runs. Compare the panels at one "
                "step size to see how the batch size affects disagreement.",
            .share_y = true},
           {.x = {"step size", true},
            .y = {"mean disagreement of peers' weights", true}},
           kJoined,
           [&](const SettingResult&, const ArmResult& arm) {
             if (!IsGossip(arm.arm)) return Points();
             return over_grid(
                 arm, [](const RunResult& run) { return run.consensus; });
           }),
  };
  std::erase_if(figures, [](const Figure& f) { return f.panels.empty(); });
  return figures;
}

}  // namespace parley::decentralization

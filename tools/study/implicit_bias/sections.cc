#include "tools/study/implicit_bias/sections.h"

#include <algorithm>
#include <set>
#include <string>
#include <utility>

#include "absl/strings/str_replace.h"
#include "tools/study/implicit_bias/figures.h"
#include "tools/study/implicit_bias/findings.h"
#include "tools/study/implicit_bias/tables.h"

namespace parley::implicit_bias {
namespace {

using Section = ReportPage::Section;

Quantity Rounds() { return {"round", "round k"}; }

void Show(Section& section, Figure figure, std::string name, std::string title,
          const std::string& caption = "") {
  if (figure.panels.empty()) return;
  figure.name = std::move(name);
  figure.title = std::move(title);
  if (!caption.empty() && !figure.caption.empty()) figure.caption += " ";
  figure.caption += caption;
  section.figures.push_back(std::move(figure));
}

void Tell(Section& section, const StudyResults& results, const Arm* arm,
          const char* claim) {
  std::string words = FindingOf(arm, results.arms, claim).words;
  if (!words.empty()) section.paragraphs.push_back(std::move(words));
}

Section CurvesSection(const StudyResults& results) {
  Section section = {.title = "More curves", .folded = true};
  const Quantity gap = {"gap", "gap"};
  Show(section, CurveFigure(results, {"steps", "local steps L·k"}, gap),
       "gap-steps", "Gap to the max-margin direction, at equal gradient steps");
  Show(section, CurveFigure(results, {"bytes", "bytes sent and received"}, gap),
       "gap-bytes", "Gap to the max-margin direction, at equal bytes");
  const std::pair<Quantity, const char*> curves[] = {
      {{"centralized_steps_gap", "gap"},
       "Gap to centralized descent, at equal gradient steps"},
      {{"centralized_rounds_gap", "gap"},
       "Gap to centralized descent, at equal rounds"},
      {{"norm", "‖w‖", false}, "Norm of the model"},
      {{"margin_share", "margin/γ", false},
       "Margin as a fraction of the maximum margin"},
      {{"log_loss", "ln f", false}, "Logarithm of the loss"},
      {{"drift_share", "drift"}, "Client drift relative to the mean update"},
      {{"client_gap_median", "gap"}, "Median gap of the clients' local models"},
      {{"client_gap_max", "gap"}, "Largest gap of the clients' local models"}};
  for (const auto& [y, title] : curves) {
    const std::string name = absl::StrReplaceAll(y.name, {{"_", "-"}});
    Show(section, CurveFigure(results, Rounds(), y), name, title);
    Show(section, CurveFigure(results, Rounds(), y, true), name + "-exact",
         std::string(title) + ": exact local solves");
  }
  return section;
}

Section FindingsSection(const StudyResults& results) {
  ReportPage::Table table = {.head = {"claim", "result", "details"}};
  for (const Arm& arm : results.arms) {
    for (const Sentence& found : FindingsOf(arm, results.arms)) {
      table.rows.push_back(
          {found.claim, ConditionLabel(found.condition), found.words});
    }
  }
  return {
      .title = "All findings", .tables = {std::move(table)}, .folded = true};
}

}  // namespace

Section EndSection(const StudyResults& results) {
  const std::vector<Arm>& arms = results.arms;
  Section section = {
      .title = "Final distance to the limit",
      .tables = {EndTable(arms, "gap"), EndTable(arms, "distance")}};
  if (arms.empty()) return section;
  const Quantity gap = {"gap", "gap"};
  Show(section, CurveFigure(results, Rounds(), gap), "gap",
       "Gap to the max-margin direction, at equal rounds");
  Show(section,
       CurveFigure(results, Rounds(), {"distance", "relative distance"}),
       "distance", "Distance to the limit of centralized gradient descent");
  const std::string measure = Foremost(arms)->measure();
  Show(section,
       EndFigure(arms, {{measure, measure + " to the limit"},
                        {"centralized_steps_reference_" + measure,
                         "centralized " + measure + " to limit"},
                        {"centralized_steps_" + measure,
                         measure + " to centralized"}}),
       "end", "Final values against the number of local steps L",
       "Values below 1e-10 in every seed are rounding error and are not "
       "plotted.");
  Show(section, CurveFigure(results, Rounds(), gap, true), "gap-exact",
       "Gap to the max-margin direction: exact local solves");
  Show(
      section,
      SweepFigure(
          arms, {{"gap_tenth", "after K/10 rounds"}, {"gap", "after K rounds"}},
          "gap", true),
      "lambda", "Gap against the regularization strength λ",
      "If the two lines differ, the gap depends on the number of rounds as "
      "well as on λ.");
  Show(section, PlaneFigure(results), "plane",
       "The data and the path of the model's direction",
       "The plot shows the first seed. Along each line, the angle is the "
       "direction of w and the radius grows with the logarithm of the round. "
       "The dashed line is the max-margin direction.");
  return section;
}

Section PaceSection(const StudyResults& results) {
  Section section = {.title = "Convergence rate",
                     .tables = {PaceTable(results.arms)}};
  if (section.tables[0].rows.empty()) return {};
  section.paragraphs = {
      "(derived, following Soudry et al. 2018 on centralized descent) For "
      "almost all separable data and a small enough η, w approaches ŵ·ln t "
      "plus a constant vector, where ŵ is the hard-margin SVM solution, so "
      "1/gap becomes linear in ln t. How soon this happens depends on m, the "
      "smallest margin of a row that is not a support vector (support vectors "
      "have margin 1). For FedProx, t = k·(1 − (1 − ημ)^L)/μ; algorithms for "
      "which t is not defined are not compared with any formula."};
  Tell(section, results, Foremost(results.arms), "limit slope");
  Show(section,
       CurveFigure(results, {"t", "t"}, {"inverse_gap", "1/gap", false}),
       "inverse-gap", "1/gap against t",
       "Lines are arithmetic means over seeds.");
  Show(section, CurveFigure(results, {"t", "t"}, {"loss_product", "f·t·γ²"}),
       "loss-product", "f·t·γ², which tends to 1 (derived)");
  return section;
}

Section BiasSection(const StudyResults& results) {
  Section section = {.title = "Offset from the minimum of the loss",
                     .tables = {BiasTable(results.arms)}};
  if (section.tables[0].rows.empty()) return {};
  section.paragraphs = {
      "(derived) If the data is not separable, Local-GD with L > 1 generally "
      "ends at an offset from the minimum w* of the loss. To first order, the "
      "offset is (η(L−1)/2)·H⁻¹ Σ pᵢHᵢ∇fᵢ(w*), where pᵢ, fᵢ and Hᵢ are the "
      "weight, loss and Hessian of client i, and H = Σ pᵢHᵢ. The formula is "
      "valid if ηLβ is well below 1, where β is the largest eigenvalue of any "
      "Hᵢ."};
  Show(section,
       SweepFigure(results.arms,
                   {{"bias_measured", "measured"},
                    {"bias_predicted", "first-order formula (derived)"},
                    {"bias_missed", "error of the formula"}},
                   "‖w − w*‖"),
       "bias", "Final offset ‖w − w*‖ against the number of local steps L",
       "The measured and predicted offsets can have the same length but "
       "different directions, so the third line shows the distance between the "
       "two vectors.");
  return section;
}

Section HeterogeneitySection(const StudyResults& results) {
  Section section = {.title = "Heterogeneous clients"};
  const Arm* most = Foremost(results.arms);
  ReportPage::Table table = {
      .caption =
          "Heterogeneity is the mean gap between a client's own max-margin "
          "direction and that of all rows. Partitions may also differ in other "
          "ways, such as the clients' sizes.",
      .head = {"", "heterogeneity", "gap", "gap to centralized"}};
  for (const Arm& arm : results.arms) {
    if (arm.point.algorithm != most->point.algorithm ||
        arm.point.rule != most->point.rule || arm.level != most->level ||
        !arm.Has("heterogeneity")) {
      continue;
    }
    table.rows.push_back({arm.name(), arm.Told("heterogeneity"),
                          arm.Told("gap"), arm.Told("centralized_steps_gap")});
    if (arm.Of("heterogeneity").mean > most->Of("heterogeneity").mean) {
      most = &arm;
    }
  }
  if (table.rows.size() < 2) return {};
  Tell(section, results, most, "partition");
  section.tables = {std::move(table)};
  Show(section, HeterogeneityFigure(results.arms), "heterogeneity",
       "Gap against heterogeneity, for each L",
       "Gaps are measured after the last round. Each point is one partition "
       "from the table.");
  return section;
}

Section PredictionSection(const StudyResults& results) {
  Section section = {.title = "Predictions",
                     .tables = {PredictionTable(results.arms)}};
  if (section.tables[0].rows.empty()) return {};
  Show(section,
       EndFigure(
           results.arms,
           {{"centralized_steps_distance", "relative distance of parameters"},
            {"centralized_steps_agreement", "prediction agreement", false},
            {"accuracy_difference", "difference in accuracy", false}}),
       "predictions",
       "The federated model compared with the centralized model");
  return section;
}

Section SourceSection(absl::Span<const Arm> arms) {
  std::set<Limit> limits;
  std::set<Algorithm::KindCase> kinds;
  for (const Arm& arm : arms) {
    limits.insert(arm.limit);
    kinds.insert(arm.point.kind);
  }
  const std::pair<bool, const char*> texts[] = {
      {limits.contains(Limit::kMaxMargin),
       "(paper, abstract of v2) On linearly separable data, Local-GD converges "
       "in direction to the centralized model, with any number of local steps; "
       "a modified Local-GD does so with a learning rate independent of that "
       "number. Runs of finite length cannot show a limit, and these step "
       "sizes were not checked against the conditions of the paper's "
       "theorems."},
      {limits.contains(Limit::kInterpolator),
       "(paper, abstract of v1) In overparameterized linear regression, with "
       "many local steps, the global model converges exactly to the "
       "centralized one. (derived) That model is the interpolator nearest to "
       "the initial model (the minimum-norm one if training starts from "
       "zeros), because no step leaves the span of the rows."},
      {kinds.contains(Algorithm::kModifiedLocalGd) ||
           kinds.contains(Algorithm::kPpm) ||
           kinds.contains(Algorithm::kOneShot),
       "In PPM, each client minimizes its exponential loss plus (λ/2)·‖w − "
       "wₖ‖² exactly; One-shot is its first round. Modified Local-GD is PPM "
       "with the mean pulled back towards the initial model. This aggregation "
       "is our reconstruction, not a formula taken from the paper; it uses "
       "exact local solves and has no learning rate, whereas the abstract "
       "describes a learning rate that does not depend on L. Its gap depends "
       "on λ and on the number of rounds; we claim no formula for a floor on "
       "the gap. A round of exact solves and a round of L steps send the same "
       "number of bytes but need different amounts of computation."},
      {kinds.contains(Algorithm::kAnchoredLocalGd),
       "Anchored Local-GD is our own algorithm: clients take L gradient steps, "
       "and the mean is pulled back towards the initial model by 1/(k + 1). "
       "(derived) Starting from zeros, a late round is a gradient step on f + "
       "‖w‖²/(2ηLk), whose minimum tends to the max-margin direction for any η "
       "and L, at a logarithmic rate. We have no proof that the rounds "
       "converge."},
      {kinds.contains(Algorithm::kLossNormalised),
       "Loss-normalised Local-GD is our own algorithm, with step size η = "
       "c/(L·f). We have no proof of its limit."}};
  Section section = {.title = "The paper's claims and our additions"};
  for (const auto& [applies, text] : texts) {
    if (applies) section.paragraphs.push_back(text);
  }
  return section;
}

ReportPage PageOf(const StudyResults& results) {
  return {.title = results.study->config.name(),
          .subtitle =
              "Where does Local-GD converge? A study based on Zhu, Vardhan and "
              "Mazumdar, arXiv 2412.07971.",
          .lead = results.verdict,
          .sections = {EndSection(results),
                       PaceSection(results),
                       BiasSection(results),
                       HeterogeneitySection(results),
                       PredictionSection(results),
                       SourceSection(results.arms),
                       FindingsSection(results),
                       CurvesSection(results),
                       {.title = "Data and individual runs",
                        .tables = {DataTable(results), CellTable(results)},
                        .folded = true},
                       {.title = "Study file, with its defaults filled in",
                        .listing = PrintStudy(results.study->config),
                        .folded = true}},
          .notes = results.notes};
}

}  // namespace parley::implicit_bias

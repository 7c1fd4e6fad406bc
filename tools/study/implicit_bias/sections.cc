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
  const Quantity gap = {"gap", "distance to max-margin direction"};
  Show(section,
       CurveFigure(results, {"steps", "total gradient steps per client"}, gap),
       "gap-steps",
       "Distance from the model's direction to the max-margin direction, at "
       "equal gradient steps");
  Show(section, CurveFigure(results, {"bytes", "bytes sent and received"}, gap),
       "gap-bytes",
       "Distance from the model's direction to the max-margin direction, at "
       "equal bytes");
  const std::pair<Quantity, const char*> curves[] = {
      {{"centralized_steps_gap", "distance between weight directions"},
       "Distance between the federated and centralized models' directions, at "
       "equal gradient steps"},
      {{"centralized_rounds_gap", "distance between weight directions"},
       "Distance between the federated and centralized models' directions, at "
       "equal rounds"},
      {{"norm", "weight norm ‖w‖", false}, "Norm of the model's weights"},
      {{"margin_share", "margin / maximum margin", false},
       "The model's classification margin as a fraction of the maximum margin"},
      {{"log_loss", "ln(training loss)", false},
       "Logarithm of the training loss"},
      {{"drift_share", "client drift / mean update"},
       "Client drift relative to the mean update"},
      {{"client_gap_median", "distance to max-margin direction"},
       "Median distance of the clients' models to the max-margin direction"},
      {{"client_gap_max", "distance to max-margin direction"},
       "Largest distance of a client's model to the max-margin direction"}};
  for (const auto& [y, title] : curves) {
    const std::string name = absl::StrReplaceAll(y.name, {{"_", "-"}});
    Show(section, CurveFigure(results, Rounds(), y), name, title);
    Show(section, CurveFigure(results, Rounds(), y, true), name + "-exact",
         std::string(title) + " (clients solve their local problems exactly)");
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
      .title =
          "Final distance to the solution that centralized training converges "
          "to",
      .tables = {EndTable(arms, "gap"), EndTable(arms, "distance")}};
  if (arms.empty()) return section;
  const Quantity gap = {"gap", "distance to max-margin direction"};
  Show(section, CurveFigure(results, Rounds(), gap), "gap",
       "Distance from the model's direction to the max-margin direction, at "
       "equal rounds");
  Show(section,
       CurveFigure(results, Rounds(),
                   {"distance", "relative distance of the weights"}),
       "distance",
       "Distance to the solution that centralized gradient descent converges "
       "to");
  const std::string measure = Foremost(arms)->measure();
  const std::string what = measure == "gap" ? "direction gap" : "distance";
  Show(section,
       EndFigure(arms, {{measure, what + " to the solution"},
                        {"centralized_steps_reference_" + measure,
                         "centralized model's " + what},
                        {"centralized_steps_" + measure,
                         what + " to centralized model"}}),
       "end",
       "Final distances between the federated model, the centralized model and "
       "the solution that centralized training converges to",
       "Values below 1e-10 in every seed are rounding error and are not "
       "plotted.");
  Show(section, CurveFigure(results, Rounds(), gap, true), "gap-exact",
       "Distance from the model's direction to the max-margin direction "
       "(clients solve their local problems exactly)");
  Show(section,
       SweepFigure(arms,
                   {{"gap_tenth", "after a tenth of the rounds"},
                    {"gap", "after the last round"}},
                   "distance to max-margin direction", true),
       "lambda",
       "Distance to the max-margin direction against the regularization "
       "strength λ",
       "If the two lines differ, the distance depends on the number of rounds "
       "as well as on λ.");
  Show(
      section, PlaneFigure(results), "plane",
      "The data and the direction of the model's weight vector during training",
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
      "plus a constant vector, where ŵ is the hard-margin SVM solution and t "
      "is the training time (step size × steps). So 1/gap, the inverse of the "
      "distance to the max-margin direction, becomes linear in ln t. How soon "
      "this happens depends on m, the smallest margin of a row that is not a "
      "support vector (support vectors have margin 1). For FedProx, t = k·(1 − "
      "(1 − ημ)^L)/μ; algorithms for which t is not defined are not compared "
      "with any formula."};
  Tell(section, results, Foremost(results.arms), "limit slope");
  Show(section,
       CurveFigure(
           results, {"t", "training time t (step size × steps)"},
           {"inverse_gap", "1 / distance to max-margin direction", false}),
       "inverse-gap",
       "Inverse distance to the max-margin direction against training time",
       "Lines are arithmetic means over seeds.");
  Show(section,
       CurveFigure(results, {"t", "training time t (step size × steps)"},
                   {"loss_product", "loss × time × (maximum margin)²"}),
       "loss-product",
       "Loss × training time × squared maximum margin, which tends to 1 in "
       "theory (derived)");
  return section;
}

Section BiasSection(const StudyResults& results) {
  Section section = {.title = "Offset from the minimum of the loss",
                     .tables = {BiasTable(results.arms)}};
  if (section.tables[0].rows.empty()) return {};
  section.paragraphs = {
      "(derived) If the data is not separable, Local-GD with L > 1 local steps "
      "generally ends at an offset from the minimum w* of the loss. To first "
      "order, the offset is (η(L−1)/2)·H⁻¹ Σ pᵢHᵢ∇fᵢ(w*), where pᵢ, fᵢ and Hᵢ "
      "are the weight, loss and Hessian of client i, and H = Σ pᵢHᵢ. The "
      "formula is valid if ηLβ is well below 1, where β is the largest "
      "eigenvalue of any Hᵢ."};
  Show(section,
       SweepFigure(results.arms,
                   {{"bias_measured", "measured offset from the loss minimum"},
                    {"bias_predicted",
                     "offset predicted by first-order theory (derived)"},
                    {"bias_missed",
                     "distance between the measured and predicted offsets"}},
                   "distance to the loss minimum"),
       "bias",
       "Final offset of the weights from the loss minimum, by number of local "
       "steps",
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
          "Heterogeneity is the mean distance between a client's own "
          "max-margin direction and that of all rows. Partitions may also "
          "differ in other ways, such as the clients' sizes.",
      .head = {"", "data heterogeneity", "distance to max-margin direction",
               "distance to centralized model's direction"}};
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
       "Error in the model's direction against data heterogeneity, by number "
       "of local steps L",
       "Distances are measured after the last round. Each point is one "
       "partition from the table.");
  return section;
}

Section PredictionSection(const StudyResults& results) {
  Section section = {.title = "Predictions",
                     .tables = {PredictionTable(results.arms)}};
  if (section.tables[0].rows.empty()) return {};
  Show(section,
       EndFigure(results.arms, {{"centralized_steps_distance",
                                 "relative distance of parameters"},
                                {"centralized_steps_agreement",
                                 "fraction of identical predictions", false},
                                {"accuracy_difference",
                                 "accuracy minus centralized model's", false}}),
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
       "In the parallel projection method (PPM), each client minimizes its "
       "exponential loss plus (λ/2)·‖w − wₖ‖² exactly; One-shot is its first "
       "round. Modified Local-GD is PPM with the mean pulled back towards the "
       "initial model. This aggregation is our reconstruction, not a formula "
       "taken from the paper. It uses exact local solves and has no learning "
       "rate, whereas the abstract describes a learning rate that does not "
       "depend on L. Its distance to the max-margin direction depends on λ and "
       "on the number of rounds; we claim no formula for a floor on that "
       "distance. A round of exact solves and a round of L steps send the same "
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

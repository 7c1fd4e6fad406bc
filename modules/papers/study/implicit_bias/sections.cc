#include "modules/papers/study/implicit_bias/sections.h"

#include <algorithm>
#include <set>
#include <string>
#include <utility>

#include "absl/strings/str_replace.h"
#include "modules/papers/study/implicit_bias/figures.h"
#include "modules/papers/study/implicit_bias/findings.h"
#include "modules/papers/study/implicit_bias/tables.h"
#include "modules/papers/study/pipeline/study_file.h"

namespace parley::implicit_bias {
namespace {

using Section = ReportPage::Section;

Quantity Rounds() { return {"round", "round"}; }

void Show(Section& section, Figure figure, std::string name, std::string title,
          const std::string& caption = "") {
  if (figure.panels.empty()) return;
  figure.name = std::move(name);
  figure.title = std::move(title);
  if (!caption.empty() && !figure.caption.empty()) figure.caption += " ";
  figure.caption += caption;
  section.figures.push_back(std::move(figure));
}

void AppendFinding(Section& section, const StudyResults& results,
                   const Arm* arm, const char* claim) {
  std::string words = FindingOf(arm, results.arms, claim).words;
  if (!words.empty()) section.paragraphs.push_back(std::move(words));
}

Section CurvesSection(const StudyResults& results) {
  Section section = {.title = "More curves", .folded = true};
  const Quantity gap = {"gap", "distance to max-margin direction"};
  Show(section,
       CurveFigure(results, {"steps", "total gradient steps per client"}, gap),
       "gap-steps",
       "Distance from the model's direction to the max-margin direction, by "
       "number of gradient steps");
  Show(section, CurveFigure(results, {"bytes", "bytes sent and received"}, gap),
       "gap-bytes",
       "Distance from the model's direction to the max-margin direction, by "
       "bytes transferred");
  const std::pair<Quantity, const char*> curves[] = {
      {{"centralized_steps_gap", "distance between weight directions"},
       "Distance between the federated and centralized models' weight "
       "directions, after equally many gradient steps"},
      {{"centralized_rounds_gap", "distance between weight directions"},
       "Distance between the federated and centralized models' weight "
       "directions, with one centralized step per round"},
      {{"norm", "weight norm ‖w‖", false}, "Norm of the model's weights"},
      {{"margin_share", "margin / maximum margin", false},
       "The model's classification margin as a fraction of the maximum margin"},
      {{"log_loss", "ln(training loss)", false},
       "Logarithm of the training loss"},
      {{"drift_share", "client drift / size of mean update"},
       "How far the clients' models drift apart in a round, relative to the "
       "size of their mean update"},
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

std::string TopicOf(const std::string& claim) {
  if (claim == "end") return "final distance";
  if (claim == "rounds") return "effect of more rounds";
  if (claim == "slope") return "convergence rate";
  if (claim == "limit slope") return "predicted convergence rate";
  if (claim == "loss") return "predicted loss";
  if (claim == "bias") return "predicted distance from the loss minimum";
  return claim == "predictions" ? "test predictions" : "effect of the " + claim;
}

Section FindingsSection(const StudyResults& results) {
  ReportPage::Table table = {.head = {"topic", "result", "details"}};
  for (const Arm& arm : results.arms) {
    for (const Sentence& found : FindingsOf(arm, results.arms)) {
      table.rows.push_back(
          {TopicOf(found.claim), ConditionLabel(found.condition), found.words});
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
       "Distance from the model's direction to the max-margin direction, by "
       "round");
  Show(section,
       CurveFigure(results, Rounds(),
                   {"distance", "relative distance to the optimum"}),
       "distance",
       "Distance to the solution that centralized gradient descent converges "
       "to");
  const std::string measure = Foremost(arms)->measure();
  const std::string what = measure == "gap" ? "max-margin" : "optimum";
  Show(section,
       EndFigure(arms, {{measure, "distance: federated to " + what},
                        {"centralized_steps_reference_" + measure,
                         "distance: centralized to " + what},
                        {"centralized_steps_" + measure,
                         "distance: federated to centralized"}}),
       "end",
       "Final distances between the federated model, the centralized model and "
       "the solution that centralized training converges to",
       "Each point is one configuration, averaged over seeds. Distances below "
       "1e-10 in every seed are rounding error and are not plotted.");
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
       "One line shows the distance after a tenth of the rounds, the other "
       "after the last round. A gap between them means that the distance still "
       "changes with more rounds.");
  Show(
      section, PlaneFigure(results), "plane",
      "The data and the direction of the model's weight vector during training",
      "Points are the training rows of the first seed. Each solid line follows "
      "one configuration's weight vector: its angle is the vector's direction, "
      "and it moves outwards as the rounds pass (on a log scale). The dashed "
      "line is the max-margin direction.");
  return section;
}

Section PaceSection(const StudyResults& results) {
  Section section = {.title = "Convergence rate",
                     .tables = {PaceTable(results.arms)}};
  if (section.tables[0].rows.empty()) return {};
  section.paragraphs = {
      "We expect 1/(distance to the max-margin direction) to grow linearly in "
      "ln(step size × steps). We call the slope of that line the convergence "
      "rate. This is our own derivation, not the paper's; it follows Soudry et "
      "al. 2018 on centralized gradient descent. It applies to almost all "
      "separable data if the step size is small enough. It takes more rounds "
      "to appear if other rows lie almost as close to the decision boundary as "
      "the support vectors. For FedProx, the step size is reduced to an "
      "effective one that accounts for the proximal term. We make no "
      "prediction for algorithms that have no equivalent of step size × "
      "steps."};
  AppendFinding(section, results, Foremost(results.arms), "limit slope");
  Show(section,
       CurveFigure(
           results, {"t", "step size × steps"},
           {"inverse_gap", "1 / distance to max-margin direction", false}),
       "inverse-gap",
       "Inverse distance to the max-margin direction against step size × steps",
       "Each line is one configuration (arithmetic mean over seeds). A steeper "
       "line means faster convergence.");
  Show(section,
       CurveFigure(results, {"t", "step size × steps"},
                   {"loss_product", "measured loss / predicted loss"}),
       "loss-product", "Measured training loss divided by the predicted loss",
       "Each line is one configuration; 1 means that the prediction is exact. "
       "The prediction, from our own derivation, is 1/(step size × steps × "
       "squared maximum margin).");
  return section;
}

Section StepsSection(const StudyResults& results) {
  Section section = {.title = "From gradient steps to the exact solve",
                     .tables = {StepsTable(results.arms)}};
  if (section.tables[0].rows.empty()) return {};
  Show(section, StepsFigure(results), "steps",
       "Modified Local-GD (our reconstruction) with gradient steps and with "
       "exact local solves",
       "Lines are geometric means over seeds. All lines of a panel have the "
       "same step size.");
  return section;
}

Section BiasSection(const StudyResults& results) {
  Section section = {.title = "Final distance from the minimum of the loss",
                     .tables = {BiasTable(results.arms)}};
  if (section.tables[0].rows.empty()) return {};
  section.paragraphs = {
      "If the data is not separable, Local-GD with more than one local step "
      "generally misses the minimum w* of the loss. Our own first-order "
      "approximation, which is not from the paper, predicts that it ends at w* "
      "+ (η(L−1)/2)·H⁻¹ Σ pᵢHᵢ∇fᵢ(w*). Here η is the step size and L the "
      "number of local steps. Client i has weight pᵢ, loss fᵢ and Hessian Hᵢ, "
      "and H = Σ pᵢHᵢ. The approximation needs step size × local steps × "
      "curvature to be well below 1. Curvature is the largest eigenvalue of "
      "any client's Hessian."};
  Show(section,
       SweepFigure(
           results.arms,
           {{"bias_measured", "measured distance from loss minimum"},
            {"bias_predicted", "our predicted distance from loss minimum"},
            {"bias_missed", "distance from predicted to actual weights"}},
           "distance between weight vectors"),
       "bias",
       "Distance of the final weights from the loss minimum, by number of "
       "local steps",
       "Two lines show the distance from the minimum, as measured and as "
       "predicted by our first-order approximation. The third shows how far "
       "the predicted weights are from the actual ones; it also reveals errors "
       "in direction.");
  return section;
}

Section HeterogeneitySection(const StudyResults& results) {
  Section section = {.title = "Heterogeneous clients"};
  const Arm* most = Foremost(results.arms);
  ReportPage::Table table = {
      .caption =
          "Heterogeneity measures how much the clients' data differ. It is the "
          "mean distance from each client's own max-margin direction to that "
          "of the pooled data. Partitions may also differ in other ways, such "
          "as the clients' sizes. Brackets are 95 % confidence intervals.",
      .head = {"", "data heterogeneity", "distance to max-margin direction",
               "distance to centralized model's direction"}};
  for (const Arm& arm : results.arms) {
    if (arm.point.algorithm != most->point.algorithm ||
        arm.point.rule != most->point.rule || arm.level != most->level ||
        !arm.Has("heterogeneity")) {
      continue;
    }
    table.rows.push_back({SpelledOut(arm.name()), arm.Text("heterogeneity"),
                          arm.Text("gap"), arm.Text("centralized_steps_gap")});
    if (arm.Of("heterogeneity").mean > most->Of("heterogeneity").mean) {
      most = &arm;
    }
  }
  if (table.rows.size() < 2) return {};
  AppendFinding(section, results, most, "partition");
  section.tables = {std::move(table)};
  Show(section, HeterogeneityFigure(results.arms), "heterogeneity",
       "Error in the model's direction against data heterogeneity, by number "
       "of local steps",
       "Each line is one number of local steps, and each point one partition "
       "of the data. Distances are measured after the last round.");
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
       "The paper (abstract of version 2) claims that on linearly separable "
       "data, Local-GD converges in direction to the centralized model, with "
       "any number of local steps. It also claims that a modified Local-GD "
       "does so with a learning rate independent of that number. Finite runs "
       "cannot prove convergence, and we did not check our step sizes against "
       "the conditions of the paper's theorems."},
      {limits.contains(Limit::kInterpolator),
       "The paper (abstract of version 1) claims that in overparameterized "
       "linear regression with many local steps, the federated model converges "
       "exactly to the centralized one. By our own derivation, that model is "
       "the exact fit nearest to the initial model, because every step stays "
       "in the span of the data rows. If training starts from zeros, it is the "
       "exact fit of minimum norm."},
      {kinds.contains(Algorithm::kModifiedLocalGd) ||
           kinds.contains(Algorithm::kPpm) ||
           kinds.contains(Algorithm::kOneShot),
       "In the parallel projection method (PPM), each client exactly minimizes "
       "its exponential loss plus a penalty, of strength λ, on the squared "
       "distance from the global model. One-shot is a single round of PPM. "
       "Modified Local-GD is PPM with the averaged model pulled back towards "
       "the initial model. This is our reconstruction of the paper's algorithm "
       "and may differ from it. With exact minimization it has no learning "
       "rate. Its distance to the max-margin direction "
       "depends on λ and on the "
       "number of rounds; we do not predict how small it can get. Exact "
       "minimization sends as many bytes per round as gradient steps do, but "
       "needs a different amount of computation."},
      {kinds.contains(Algorithm::kModifiedSteps),
       "Modified Local-GD with a step size is our reconstruction of the "
       "paper's algorithm and may differ from it. Each client takes L gradient "
       "steps on its mean exponential loss plus a penalty, of strength λ/n, on "
       "the squared distance from the global model. The averaged model is then "
       "pulled back towards the initial model. If every client has n rows "
       "(rows_per_client), this is the problem that the exact solve minimizes. "
       "The steps need step size × L to be several times n/λ to reach that "
       "solution, so they cannot follow the exact solve to a tiny λ."},
      {kinds.contains(Algorithm::kAnchoredLocalGd),
       "Anchored Local-GD is our own algorithm. Clients take gradient steps, "
       "and in round k the averaged model is pulled back towards the initial "
       "model by a fraction 1/(k + 1). By our own derivation, if training "
       "starts from zeros, late rounds act like gradient descent with a fading "
       "L2 penalty. The minimum of that penalized loss tends to the max-margin "
       "direction at a logarithmic rate, for any step size and number of local "
       "steps. We have no proof that the algorithm converges."},
      {kinds.contains(Algorithm::kLossNormalised),
       "Loss-normalised Local-GD is our own algorithm. Its step size is a "
       "constant c divided by (local steps × current loss). We have no proof "
       "of what it converges to."}};
  Section section = {.title = "The paper's claims and our additions"};
  for (const auto& [applies, text] : texts) {
    if (applies) section.paragraphs.push_back(text);
  }
  return section;
}

ReportPage PageOf(const StudyResults& results) {
  return {.title = results.plan->config.name(),
          .subtitle =
              "Where does Local-GD converge? A study based on Zhu, Vardhan and "
              "Mazumdar, arXiv 2412.07971.",
          .lead = results.verdict,
          .sections = {EndSection(results),
                       PaceSection(results),
                       StepsSection(results),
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
                        .listing = PrintStudy(results.plan->config),
                        .folded = true}},
          .notes = results.notes};
}

}  // namespace parley::implicit_bias

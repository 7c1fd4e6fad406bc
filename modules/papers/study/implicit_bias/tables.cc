#include "modules/papers/study/implicit_bias/tables.h"

#include <algorithm>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "modules/papers/study/implicit_bias/findings.h"

namespace parley::implicit_bias {
namespace {

struct Column {
  enum Kind { kInterval, kRange, kFinding };

  std::string head;
  std::string name;  // of a number, or of a claim
  Kind kind = kInterval;
};

std::string Entry(const Column& column, const Arm& arm,
                  absl::Span<const Arm> arms) {
  if (column.kind == Column::kFinding) {
    return ConditionLabel(FindingOf(&arm, arms, column.name).condition);
  }
  if (!arm.Has(column.name)) return "";
  return column.kind == Column::kRange ? arm.Range(column.name)
                                       : arm.Text(column.name);
}

// Returns a table of the arms that have the number `needed`.
ReportPage::Table ArmTable(absl::Span<const Arm> arms,
                           const std::string& needed,
                           const std::vector<Column>& columns,
                           std::string caption) {
  caption += " Brackets are 95 % confidence intervals over seeds.";
  ReportPage::Table table = {"", std::move(caption), {"", "", "seeds"}};
  std::vector<const Arm*> shown;
  for (const Arm& arm : arms) {
    if (!arm.Has(needed) || (needed == "gap" && arm.measure() != needed)) {
      continue;
    }
    // Group the rows by sweep.
    const auto last = std::find_if(
        shown.rbegin(), shown.rend(),
        [&](const Arm* other) { return other->sweep == arm.sweep; });
    shown.insert(last == shown.rend() ? shown.end() : last.base(), &arm);
  }
  std::string sweep;
  for (const Arm* arm : shown) {
    const bool same = std::exchange(sweep, arm->sweep) == arm->sweep;
    table.rows.push_back({same ? "" : SpelledOut(sweep), SpelledOut(arm->level),
                          absl::StrCat(arm->cells.size())});
  }
  for (const Column& column : columns) {
    std::vector<std::string> entries;
    for (const Arm* arm : shown) entries.push_back(Entry(column, *arm, arms));
    if (std::count(entries.begin(), entries.end(), "") == std::ssize(entries)) {
      continue;
    }
    table.head.push_back(column.head);
    for (size_t i = 0; i < shown.size(); ++i) {
      table.rows[i].push_back(entries[i].empty() ? "–" : entries[i]);
    }
  }
  return table;
}

}  // namespace

ReportPage::Table EndTable(absl::Span<const Arm> arms,
                           const std::string& measure) {
  const std::string what = measure == "gap"
                               ? "distance to max-margin direction"
                               : "relative distance to the optimum";
  return ArmTable(
      arms, measure,
      {{"rounds", "round", Column::kRange},
       {what + " after a tenth of the rounds", measure + "_tenth"},
       {what + " after the last round", measure},
       {"trend of the distance over the last 90 % of the rounds", "rounds",
        Column::kFinding},
       {"centralized model's " + what,
        "centralized_steps_reference_" + measure},
       {"distance between the federated and centralized models",
        "centralized_steps_" + measure}},
      absl::StrCat(
          measure == "gap"
              ? "Distances are between weight vectors scaled to length 1. "
              : "The optimum is the solution that centralized gradient descent "
                "converges to. ",
          "\"Settled\" means that the distance changed by at most 2 % in every "
          "seed. \"Still falling\" means that it fell by more than 2 %, so "
          "more rounds may reduce it further. \"Converged\" means that it is "
          "zero within numerical accuracy. The centralized model is trained on "
          "the pooled data with the same step size, total steps and client "
          "weights. For Local-SGD, its batch size is the sum of the clients' "
          "batch sizes."));
}

ReportPage::Table PaceTable(absl::Span<const Arm> arms) {
  return ArmTable(
      arms, "slope",
      {{"step size × steps", "t", Column::kRange},
       {"rate of convergence to the max-margin direction", "slope"},
       {"late minus early convergence rate", "slope_change"},
       {"trend of the convergence rate", "slope", Column::kFinding},
       {"does the convergence rate match our prediction?", "limit slope",
        Column::kFinding},
       {"measured / predicted growth rate of the weight norm", "norm_rate"},
       {"measured / predicted final loss", "loss_product"}},
      "The convergence rate is the slope of 1/(distance to the max-margin "
      "direction) plotted against ln(round). The table shows the late rate, "
      "fitted over the last 90 % of the rounds. The early rate is fitted "
      "between 1 % and 10 % of the rounds. The predictions are our own, not "
      "the paper's. The weight norm "
      "should grow like ln(round)/(maximum margin). The loss should approach "
      "1/(step size × steps × squared maximum margin). The predicted rate "
      "holds only for long runs, so it is not tested on short ones.");
}

ReportPage::Table BiasTable(absl::Span<const Arm> arms) {
  return ArmTable(
      arms, "bias_predicted",
      {{"step size × local steps × largest Hessian eigenvalue", "reach",
        Column::kRange},
       {"measured distance from the loss minimum", "bias_measured"},
       {"distance from the loss minimum predicted by our first-order "
        "approximation",
        "bias_predicted"},
       {"cosine similarity of measured and predicted displacement from the "
        "loss minimum",
        "cosine"},
       {"relative error of the predicted displacement from the loss minimum",
        "bias_error"},
       {"does our approximation predict the final weights?", "bias",
        Column::kFinding}},
      "The displacement is the vector from the loss minimum to the final "
      "weights. \"Holds\" means that our approximation predicts it to within "
      "10 % in every seed. Otherwise the result is \"does not apply\" if step "
      "size × local steps × largest Hessian eigenvalue reaches 1 in any seed, "
      "\"not converged\" "
      "if the distance is still changing, or else \"inaccurate\".");
}

ReportPage::Table StepsTable(absl::Span<const Arm> arms) {
  return ArmTable(
      arms, "exact_distance",
      {{"distance to max-margin direction", "gap"},
       {"largest difference from the exact solve's curve",
        "exact_curve_distance"},
       {"relative distance to the exact solve's final model",
        "exact_distance"}},
      "Each run is compared with the exact solve for the same λ and seed. The "
      "curve is the distance to the max-margin direction by round.");
}

ReportPage::Table PredictionTable(absl::Span<const Arm> arms) {
  return ArmTable(
      arms, "accuracy",
      {{"relative distance to the centralized model's parameters",
        "centralized_steps_distance"},
       {"fraction of predictions equal to the centralized model's",
        "centralized_steps_agreement"},
       {"accuracy", "accuracy"},
       {"centralized accuracy", "centralized_steps_accuracy"},
       {"federated minus centralized accuracy", "accuracy_difference"}},
      "Each model is compared with centralized descent after the same number "
      "of steps. Agreement and accuracy are fractions of the test rows. If all "
      "seeds share one test set, the intervals do not include its sampling "
      "error.");
}

ReportPage::Table DataTable(const StudyResults& results) {
  ReportPage::Table table = {
      .head = {
          "partition", "seed", "separability of the data",
          "heterogeneity of the clients' data",
          ("margin gap between the support vectors (margin 1) and the next "
           "closest row"),
          "long-run convergence rate predicted by our own derivation",
          "why values in this row are missing"}};
  std::set<int> seen;
  for (const StudyPoint& point : results.plan->points) {
    const int index = results.cells[point.cell].set;
    const StudySet& set = results.sets[index];
    if (!set.facts.has_value() || !seen.insert(index).second) continue;
    table.rows.push_back(
        {point.partition, absl::StrCat(point.seed), set.facts->verdict,
         InWords(set.facts->heterogeneity_mean.value_or(kNoNumber)),
         InWords(set.next_margin - 1),
         set.offset ? (set.offset->spans_rows ? "" : "at most ") +
                          InWords(set.offset->inverse_gap_slope)
                    : "–",
         set.facts->reference == "none" ? set.facts->without
         : set.facts->margin            ? set.without_offset
                                        : set.without_bias});
  }
  return table;
}

ReportPage::Table CellTable(const StudyResults& results) {
  ReportPage::Table table = {
      .head = {"run", "state", "rounds", "distance to max-margin direction",
               "ln(loss)", "weight norm", "bytes transferred", "model hash"}};
  for (size_t i = 0; i < results.cells.size(); ++i) {
    const CellResult& cell = results.cells[i];
    table.rows.push_back(
        {results.plan->cells[i].name,
         absl::StrCat(NameOf(cell.state.kind),
                      cell.state.reason.empty() ? "" : ": ", cell.state.reason),
         absl::StrCat(cell.state.rounds), InWords(cell.Last("gap")),
         InWords(cell.Last("log_loss")), InWords(cell.Last("norm")),
         absl::StrCat(cell.bytes), absl::StrFormat("%016x", cell.hash)});
  }
  return table;
}

}  // namespace parley::implicit_bias

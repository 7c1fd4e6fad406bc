#include "tools/study/implicit_bias/tables.h"

#include <algorithm>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "tools/study/implicit_bias/findings.h"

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
                                       : arm.Told(column.name);
}

// Of the arms that have the number `needed`.
ReportPage::Table ArmTable(absl::Span<const Arm> arms,
                           const std::string& needed,
                           const std::vector<Column>& columns,
                           std::string caption) {
  ReportPage::Table table = {"", std::move(caption), {"", "", "seeds"}};
  std::vector<const Arm*> shown;
  for (const Arm& arm : arms) {
    if (!arm.Has(needed) || (needed == "gap" && arm.measure() != needed)) {
      continue;
    }
    // Sweep by sweep.
    const auto last = std::find_if(
        shown.rbegin(), shown.rend(),
        [&](const Arm* other) { return other->sweep == arm.sweep; });
    shown.insert(last == shown.rend() ? shown.end() : last.base(), &arm);
  }
  std::string sweep;
  for (const Arm* arm : shown) {
    const bool same = std::exchange(sweep, arm->sweep) == arm->sweep;
    table.rows.push_back(
        {same ? "" : sweep, arm->level, absl::StrCat(arm->cells.size())});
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
  const std::string what = measure == "gap" ? "direction gap" : "distance";
  return ArmTable(
      arms, measure,
      {{"rounds K", "round", Column::kRange},
       {what + " after K/10 rounds", measure + "_tenth"},
       {what + " after K rounds", measure},
       {"trend from K/10 to K rounds", "rounds", Column::kFinding},
       {what + " of centralized descent",
        "centralized_steps_reference_" + measure},
       {what + " between the federated and centralized models",
        "centralized_steps_" + measure}},
      absl::StrCat(
          measure == "gap" ? "The direction gap is the distance from the "
                             "normalized weights to the max-margin direction. "
                           : "Relative distances to the solution that "
                             "centralized gradient descent converges to. ",
          "\"Settled\" means that the values after K/10 and K rounds (K/2 and "
          "K for \"settled since K/2\") agree to within 2 % in every seed. "
          "\"Still falling\" means that the value fell by more than 2 %; the "
          "final value may be a floor, but is not shown to be one. \"At the "
          "limit\" means within the numerical accuracy of the computed limit. "
          "Centralized descent takes L·K plain steps of the same size on all "
          "rows, with the same client weights; for Local-SGD, its batch size "
          "is the sum of the clients' batch sizes."));
}

ReportPage::Table PaceTable(absl::Span<const Arm> arms) {
  return ArmTable(
      arms, "slope",
      {{"training time t", "t", Column::kRange},
       {"slope of 1/(direction gap) against ln t", "slope"},
       {"change in slope since the previous tenfold span of t", "slope_change"},
       {"trend of the slope", "slope", Column::kFinding},
       {"measured slope versus its theoretical limit", "limit slope",
        Column::kFinding},
       {"maximum margin × slope of the weight norm", "norm_rate"},
       {"loss × time × (maximum margin)²", "loss_product"}},
      "Slopes are least-squares fits against ln t over the last tenfold span "
      "of the training time t. The last two columns tend to 1 (derived). \"Out "
      "of reach\" means that (t·γ²)^−(m−1) or 1/(t·γ²) is still above 0.1 in "
      "at least one seed.");
}

ReportPage::Table BiasTable(absl::Span<const Arm> arms) {
  return ArmTable(
      arms, "bias_predicted",
      {{"step size × local steps × curvature (ηLβ)", "reach", Column::kRange},
       {"measured offset from the loss minimum", "bias_measured"},
       {"predicted offset (first order)", "bias_predicted"},
       {"cosine similarity of the two offsets", "cosine"},
       {"relative error of the predicted offset", "bias_error"},
       {"validity of the offset formula", "bias", Column::kFinding}},
      "The cosine and the error compare the measured and predicted offset "
      "vectors. \"Holds\" means that the error is at most 10 % in every seed. "
      "\"Does not apply\" means that the formula does not hold and ηLβ reaches "
      "1 in at least one seed. \"Inaccurate\" means that it does not hold "
      "although ηLβ is below 1.");
}

ReportPage::Table PredictionTable(absl::Span<const Arm> arms) {
  return ArmTable(
      arms, "accuracy",
      {{"relative distance of the parameters", "centralized_steps_distance"},
       {"fraction of identical predictions", "centralized_steps_agreement"},
       {"accuracy", "accuracy"},
       {"centralized accuracy", "centralized_steps_accuracy"},
       {"accuracy difference", "accuracy_difference"}},
      "Each model is compared with centralized descent after the same number "
      "of steps. Agreement and accuracy are fractions of the test rows. "
      "Intervals are over seeds; if all seeds share one test set, they do not "
      "include its sampling error.");
}

ReportPage::Table DataTable(const StudyResults& results) {
  ReportPage::Table table = {
      .head = {
          "partition", "seed", "separability of the data", "heterogeneity",
          "extra margin of the nearest non-support vector (m − 1)",
          "derived convergence rate (limiting slope of 1/gap against ln t)",
          "reason for missing values"}};
  std::set<int> told;
  for (const StudyPoint& point : results.study->cells.points) {
    const int index = results.cells[point.cell].set;
    const StudySet& set = results.sets[index];
    if (!set.facts.has_value() || !told.insert(index).second) continue;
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
        {results.study->cells.cells[i].name,
         absl::StrCat(NameOf(cell.state.kind),
                      cell.state.reason.empty() ? "" : ": ", cell.state.reason),
         absl::StrCat(cell.state.rounds), InWords(cell.Last("gap")),
         InWords(cell.Last("log_loss")), InWords(cell.Last("norm")),
         absl::StrCat(cell.bytes), absl::StrFormat("%016x", cell.hash)});
  }
  return table;
}

}  // namespace parley::implicit_bias

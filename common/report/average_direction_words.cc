#include "common/report/average_direction_words.h"

#include <algorithm>
#include <cmath>
#include <limits>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"

namespace parley {
namespace {

using Found = AverageDirectionReport;

// Of a report or a part of it; no number where it was not measured.
template <typename Part>
double NumberIn(const Part& part, const std::string& name) {
  const auto it = part.numbers.find(name);
  return it == part.numbers.end() ? std::numeric_limits<double>::quiet_NaN()
                                  : it->second;
}

std::string Rounded(double x) {
  return std::abs(x) >= 999.5 && std::abs(x) < 1e6 ? absl::StrFormat("%.0f", x)
                                                   : absl::StrFormat("%.3g", x);
}

// `text` with the number in place of its #; empty where there is none.
std::string Clause(std::string text, double x) {
  if (!std::isfinite(x)) return "";
  return text.replace(text.find('#'), 1, Rounded(x));
}

std::string Drawn(const Found& found, const char* before,
                  const std::string& name, const char* after) {
  const double x = NumberIn(found, name);
  if (!std::isfinite(x)) return "";
  return absl::StrCat(before, Rounded(x),
                      Clause(" ± #", NumberIn(found, name + "_error")), after);
}

// √Tr Ξ/‖w̄‖
double RelativeSpread(const Found& found) {
  double squares = 0;
  for (const auto& layer : found.layers)
    squares += NumberIn(layer, "squared_norm");
  return std::sqrt(NumberIn(found, "consensus") / squares);
}

// But for what float32 rounds.
bool AllAgree(const Found& found) {
  return NumberIn(found, "consensus") == 0 || RelativeSpread(found) < 2e-7;
}

std::string SayQuality(const Found& found) {
  const bool classes = found.numbers.contains("accuracy");
  const std::string name = classes ? "accuracy" : "loss";
  std::vector<double> own;
  for (const auto& peer : found.peers) {
    if (const double x = NumberIn(peer, name); std::isfinite(x))
      own.push_back(x);
  }
  if (own.empty() || !found.numbers.contains("loss")) return "";
  const auto [least, most] = std::minmax_element(own.begin(), own.end());
  return absl::StrCat(
      absl::StrFormat("On %.0f rows, the average of the %d peers' models has a "
                      "loss of %.4g",
                      NumberIn(found, "rows"), found.peers.size(),
                      NumberIn(found, "loss")),
      classes ? absl::StrFormat(" and an accuracy of %.1f %%; the individual "
                                "models have accuracies of %.1f to %.1f %%",
                                100 * NumberIn(found, name), 100 * *least,
                                100 * *most)
              : absl::StrFormat(
                    "; the individual models have losses of %.4g to %.4g",
                    *least, *most));
}

std::string SayDisagreement(const Found& found) {
  if (AllAgree(found)) {
    return "All peers have practically the same model, so disagreement has no "
           "effect on training";
  }
  const double whole = NumberIn(found, "consensus");
  if (!(whole > 0) || found.layers.empty()) return "";
  const Found::Part& most = *std::max_element(
      found.layers.begin(), found.layers.end(),
      [](const auto& a, const auto& b) {
        return NumberIn(a, "consensus") < NumberIn(b, "consensus");
      });
  return absl::StrCat(
      Clause("A peer's parameters are typically at a distance of # from the "
             "average model",
             std::sqrt(whole)),
      Clause(" (# % of that model's norm)", 100 * RelativeSpread(found)),
      "; they differ most in ", most.name,
      Clause(" (# % of the squared distance)",
             100 * NumberIn(most, "consensus") / whole));
}

std::string SayGap(const Found& found) {
  const double gap = NumberIn(found, "gap_peers"),
               curved = NumberIn(found, "gap_hessian");
  if (AllAgree(found) || !std::isfinite(gap + curved)) return "";
  return absl::StrCat(
      Clause(
          gap >= 0
              ? "The peers' mean loss is # above the loss of the average model"
              : "The peers' mean loss is # below the loss of the average model",
          std::abs(gap)),
      Drawn(found,
            ". Perturbing the average model with noise that matches the peers' "
            "spread changes its loss by ",
            "gap_sampled", ""),
      Clause(". The loss's curvature at the average model predicts a "
             "difference of #, which ",
             curved),
      std::abs(gap - curved) <= 0.2 * std::abs(gap)
          ? "is close: the differences between the peers' models act as a "
            "penalty on curvature"
          : "is off by more than 20 %: the peers are too far apart for a "
            "quadratic approximation, or the loss is not smooth between them");
}

std::string SayTheorem(const Found& found) {
  const double shift = NumberIn(found, "gradient_shift"),
               share = shift / NumberIn(found, "gradient_norm");
  if (AllAgree(found) || !std::isfinite(share)) return "";
  if (share < 1e-9) {
    return "The peers' mean gradient equals the gradient at the average model: "
           "disagreement does not change the direction of training";
  }
  const double left = NumberIn(found, "gradient_residual") / shift;
  return absl::StrCat(
      Clause("The peers' mean gradient differs from the gradient at the "
             "average model by # % of the latter's norm",
             100 * share),
      Clause(left <= 0.5
                 ? ". Adding random noise to the average model reproduces this "
                   "difference to within # %"
                 : ". Adding random noise to the average model reproduces this "
                   "difference poorly, with an error of # %",
             100 * left),
      Clause(
          ". That error is # times smaller if the models are moved halfway to "
          "their average (theory predicts about 8 or more for similar models)",
          std::exp2(NumberIn(found, "residual_order"))));
}

std::string SaySharpness(const Found& found) {
  std::vector<std::string> clauses = {
      Drawn(found, "", "largest_eigenvalue", " in the sharpest direction"),
      Drawn(found, "", "hessian_trace", " summed over all directions"),
      Drawn(found, "", "scale_free_sharpness",
            " with each layer scaled by its norm")};
  std::erase(clauses, "");
  if (clauses.empty()) return "";
  return absl::StrCat(
      "The curvature of the loss at the average model is ",
      absl::StrJoin(clauses, ", "),
      ". Lower values mean that small parameter changes hurt less");
}

std::string SayPath(const Found& found) {
  const double change = NumberIn(found, "gradient_change");
  if (!std::isfinite(change)) return "";
  return absl::StrCat(
      Clause("Since the previous measurement, the average model's gradient "
             "changed by # times as much as its weights",
             change),
      Clause(", and the peers' mean gradient by # times as much",
             NumberIn(found, "peers_gradient_change")),
      ". Lower values mean a smoother training path");
}

}  // namespace

std::vector<Finding> FindingsOf(const AverageDirectionReport& report) {
  std::vector<Finding> findings = {
      {"Average model", SayQuality(report)},
      {"Disagreement", SayDisagreement(report)},
      {"Effect on the loss", SayGap(report)},
      {"Effect on the gradient", SayTheorem(report)},
      {"Sharpness", SaySharpness(report)},
      {"Smoothness", SayPath(report)}};
  std::erase_if(findings, [](const Finding& f) { return f.sentence.empty(); });
  for (Finding& finding : findings) finding.sentence += ".";
  return findings;
}

}  // namespace parley

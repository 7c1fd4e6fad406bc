#include "common/config/privacy_text.h"

#include "absl/strings/str_cat.h"
#include "common/base/printable.h"

namespace parley {

const char* ProtectedUnit(const v1::Dp& dp) {
  if (dp.unit() == v1::Dp::CLIENT) return "client";
  return dp.unit_column().empty() ? "row" : "person";
}

double ModelDelta(const v1::Dp& dp) { return dp.delta() + dp.start().delta(); }

std::string NotCovered(const v1::RunConfig& config) {
  const v1::Dp& dp = config.privacy().dp();
  if (!dp.start().not_covered().empty()) return dp.start().not_covered();
  // Parley 0.3 did not record where a run started, and clients are not told.
  if (!dp.has_start() &&
      (config.start().has_run() || config.start().has_file())) {
    return "the initial model, or the column statistics that came with it";
  }
  return config.model().has_exported()
             ? "the weights that the model had when it was exported"
             : "";
}

std::string WhyNoSecureSum(const v1::RunConfig& config) {
  return config.privacy().has_secure_sum()
             ? ""
             : Printable(config.no_secure_sum(), 300);
}

std::vector<std::string> PrivacySentences(const v1::RunConfig& config) {
  std::vector<std::string> sentences;
  const v1::Dp& dp = config.privacy().dp();
  if (config.privacy().has_dp()) {
    sentences.push_back(absl::StrCat(
        "Differential privacy protects each ", ProtectedUnit(dp),
        dp.unit_column().empty()
            ? ""
            : absl::StrCat(" (column ", dp.unit_column(), ")"),
        ", with a budget of ε = ", dp.epsilon(), " at δ = ", dp.delta(), "."));
    if (config.model().has_custom() && dp.unit() != v1::Dp::CLIENT) {
      sentences.push_back(
          "The guarantee rests on each site's own Python code, which clips the "
          "gradients.");
    }
    if (dp.start().epsilon() > 0) {
      sentences.push_back(absl::StrCat(
          "The model's privacy loss also includes ε = ", dp.start().epsilon(),
          " and δ = ", dp.start().delta(),
          " of the model that it started from."));
    }
    if (const std::string left_out = NotCovered(config); !left_out.empty()) {
      sentences.push_back(absl::StrCat("The ε does not cover ", left_out, "."));
    }
    sentences.push_back(
        config.evaluation().held_out()
            ? "Training losses are withheld. Results on held-out rows are "
              "noised (± is two standard deviations of that noise), and large "
              "losses are clipped."
            : "Training losses are withheld.");
  }
  if (config.privacy().has_secure_sum()) {
    sentences.push_back(
        "The secure sum is on: the coordinator learns only sums over the "
        "clients, so there are no results by client.");
  }
  if (const std::string why = WhyNoSecureSum(config); !why.empty())
    sentences.push_back(absl::StrCat("No secure sum: ", why, "."));
  return sentences;
}

}  // namespace parley

#include "common/config/privacy_text.h"

#include "absl/strings/str_cat.h"

namespace parley {

const char* ProtectedUnit(const v1::Dp& dp) {
  if (dp.unit() == v1::Dp::CLIENT) return "client";
  return dp.unit_column().empty() ? "row" : "person";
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
    sentences.push_back(
        config.evaluation().federated()
            ? "Training losses are withheld. Results on held-out rows are "
              "noisy, and large losses are clipped."
            : "Training losses are withheld.");
  }
  if (config.privacy().has_secure_sum()) {
    sentences.push_back(
        "The secure sum is on: the coordinator learns only sums over the "
        "clients, so there are no results by client.");
  }
  return sentences;
}

}  // namespace parley

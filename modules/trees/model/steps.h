// What the coordinator and the sites of model.trees must compute alike.
#ifndef PARLEY_MODULES_TREES_MODEL_STEPS_H_
#define PARLEY_MODULES_TREES_MODEL_STEPS_H_

#include <algorithm>
#include <cmath>
#include <functional>
#include <string>

#include "common/privacy/crypto.h"
#include "modules/trees/model/settings.h"
#include "parley/v1/trees.pb.h"

namespace parley {

// The entries of an answer's tally besides kSumsEntry.
inline constexpr char kTreeRowsEntry[] = "rows";        // By class, or all.
inline constexpr char kTreeTargetsEntry[] = "targets";  // Σwy and Σwy².
// With weights: Σw, which is by class if the tally has rows by class.
inline constexpr char kTreeWeightsEntry[] = "weights";

inline constexpr int kMaxTreeExponent = 199;  // Of the units in a TreeStart.

// Returns the digest of a history, given that of all but its last step.
inline std::string DigestAfterStep(const std::string& before,
                                   const std::string& step) {
  return Transcript("parley trees").Add(before).Add(step).Digest();
}

// Returns whether `step` is a TreeStart that fits the settings.
inline bool ParseTreeStart(const std::string& step,
                           const TreeSettings& settings, v1::TreeStart& start) {
  const auto is_finite = [](float x) { return std::isfinite(x); };
  const auto has_bins = [&](const v1::TreeStart::Feature& feature) {
    const auto& edges = feature.edges();
    return edges.size() < settings.bins &&
           std::ranges::all_of(edges, is_finite) &&
           std::ranges::is_sorted(edges);
  };
  const auto is_weight = [](float x) { return std::isfinite(x) && x > 0; };
  const auto is_exponent = [](int x) {
    return x >= -kMaxTreeExponent && x <= kMaxTreeExponent;
  };
  return start.ParseFromString(step) &&
         start.features_size() == settings.features &&
         std::ranges::all_of(start.features(), has_bins) &&
         start.base_size() == settings.outputs() &&
         std::ranges::all_of(start.base(), is_finite) &&
         start.class_weights_size() == settings.classes &&
         std::ranges::all_of(start.class_weights(), is_weight) &&
         (!settings.weighted || start.mean_weight() > 0) &&
         is_exponent(start.gradient_exponent()) &&
         is_exponent(start.hessian_exponent());
}

}  // namespace parley

#endif  // PARLEY_MODULES_TREES_MODEL_STEPS_H_

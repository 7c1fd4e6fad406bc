#include "common/setup/class_labels.h"

#include <algorithm>
#include <cmath>
#include <set>

#include "absl/strings/str_cat.h"
#include "common/config/model_options.h"

namespace parley {
namespace {

// More different numbers than this may well be a quantity.
constexpr size_t kMostUsualClasses = 10;

}  // namespace

absl::StatusOr<std::string> CheckNumericOutcome(const v1::Model& model,
                                                const SourceTargets& targets) {
  if (!LearnsTables(model) || TargetKindOf(model) == TargetKind::kReal ||
      !model.class_names().empty() || targets.classes > 0) {
    return "";
  }
  const std::set<double> values(targets.values.begin(), targets.values.end());
  const bool whole =
      std::ranges::all_of(values, [](double y) { return y == std::floor(y); });
  if (values.size() <= (whole ? kMostUsualClasses : 2)) return "";
  const std::string found =
      absl::StrCat("the outcome has ", values.size(), " different numbers");
  if (model.has_logistic() || !whole) {
    return absl::InvalidArgumentError(absl::StrCat(
        found,
        model.has_logistic() ? ", but model.logistic takes two classes; "
                             : ", some with decimals, but the model takes "
                               "classes; ",
        kRegressionAdvice));
  }
  if (model.has_classes()) return "";
  return absl::StrCat(found, ", and each becomes a class; ", kRegressionAdvice,
                      "; if they are classes, set model.classes to ",
                      values.size());
}

std::vector<std::string> SignedClassNames(const SourceTargets& targets) {
  const std::set<double> values(targets.values.begin(), targets.values.end());
  if (values != std::set<double>{-1, 1}) return {};
  return {"-1", "1"};
}

}  // namespace parley

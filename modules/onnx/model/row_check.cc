#include "modules/onnx/model/row_check.h"

#include <algorithm>
#include <cmath>
#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "common/base/status_macros.h"

namespace parley {
namespace {

// Returns what `value` takes if `number` is not of its type, or else null.
const char* TypeRule(const OnnxValue& value, double number) {
  if (value.type == OnnxType::kBool && number != 0 && number != 1) {
    return "0 or 1";
  }
  // Rows are float32, in which 2^24 may be a rounded 2^24 + 1.
  if (value.type == OnnxType::kInt64 &&
      !(std::abs(number) < kExactInFloat && number == std::rint(number))) {
    return "integers below 16,777,216";
  }
  if (value.is_index && number < 0) return "non-negative indices";
  return nullptr;
}

}  // namespace

absl::Status CheckTarget(const ExportedFile& file, double target) {
  const auto refuse = [target](absl::string_view rule) {
    return absl::InvalidArgumentError(absl::StrFormat(
        "a target is %.9g, but the model's loss expects %s", target, rule));
  };
  const LossFacts& loss = file.loss();
  const std::vector<double>& others = loss.other_targets;
  if (loss.Ignores(target) ||
      std::find(others.begin(), others.end(), target) != others.end()) {
    return absl::OkStatus();
  }
  if (const char* rule = TypeRule(file.targets(), target)) return refuse(rule);
  const int64_t first = loss.first_class, last = first + file.classes() - 1;
  if (file.classes() == 0 || (target >= static_cast<double>(first) &&
                              target <= static_cast<double>(last))) {
    return absl::OkStatus();
  }
  return refuse(absl::StrCat(
      first, " to ", last, loss.ignored.empty() ? "" : " and ignores ",
      absl::StrJoin(loss.ignored, ", "), ". Renumber the targets",
      file.targets().elements == 1 ? ", list them in model.class_names" : "",
      ", or export the model again with a loss that accepts this target and an "
      "example batch that contains it"));
}

absl::Status CheckRow(const ExportedFile& file, const float* features,
                      float target) {
  int64_t column = 0;
  for (const OnnxValue& input : file.inputs()) {
    for (int64_t i = 0; input.type != OnnxType::kFloat && i < input.elements;
         ++i) {
      const float number = features[column + i];
      if (const char* rule = TypeRule(input, number)) {
        return absl::InvalidArgumentError(absl::StrFormat(
            "feature %d is '%.9g', but the model's input %s expects %s",
            column + i + 1, number, input.name, rule));
      }
    }
    column += input.elements;
  }
  PARLEY_RETURN_IF_ERROR(CheckTarget(file, target));
  for (; column < file.features(); ++column) {
    PARLEY_RETURN_IF_ERROR(CheckTarget(file, features[column]));
  }
  return absl::OkStatus();
}

}  // namespace parley

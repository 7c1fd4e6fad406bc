#include "common/setup/positive_class.h"

#include <algorithm>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "common/base/printable.h"
#include "common/config/model_options.h"
#include "common/data/csv/csv_number.h"
#include "common/data/spelling.h"

namespace parley {
namespace {

bool HasTwoClasses(const v1::Model& model) {
  const TargetKind kind = TargetKindOf(model);
  return kind == TargetKind::kSign ||
         (kind == TargetKind::kClass && model.classes() == 2);
}

}  // namespace

bool IsSameLabel(const std::string& a, const std::string& b) {
  double x = 0, y = 0;
  return NameKey(a) == NameKey(b) ||
         (ReadNumber(a, Decimal::kPoint, x) == nullptr &&
          ReadNumber(b, Decimal::kPoint, y) == nullptr && x == y);
}

std::optional<size_t> FindLabel(const std::vector<std::string>& labels,
                                const std::string& label) {
  auto found = std::ranges::find(labels, label);
  if (found == labels.end()) {
    found = std::ranges::find_if(labels, [&label](const std::string& one) {
      return IsSameLabel(one, label);
    });
  }
  if (found == labels.end()) return std::nullopt;
  return found - labels.begin();
}

absl::Status OrderClasses(v1::Model& model) {
  const std::string positive = model.positive_class();
  if (positive.empty()) return absl::OkStatus();
  const auto refuse = [&positive](const auto&... why) {
    return absl::InvalidArgumentError(absl::StrCat(
        "model.positive_class is \"", Printable(positive), "\", but ", why...));
  };
  auto& names = *model.mutable_class_names();
  if (!HasTwoClasses(model) || names.size() == 1 || names.size() > 2) {
    return refuse("the model does not have two classes");
  }
  if (!names.empty()) {
    // An exact match comes first, because two classes may differ in case.
    if (ComposedText(names[0]) != ComposedText(positive) &&
        IsSameLabel(names[1], positive)) {
      return absl::OkStatus();
    }
    if (!IsSameLabel(names[0], positive)) {
      return refuse("the classes are ", Printable(names[0]), " and ",
                    Printable(names[1]));
    }
    names.SwapElements(0, 1);
    return absl::OkStatus();
  }
  if (IsSameLabel(positive, "1")) return absl::OkStatus();
  const bool minus =
      TargetKindOf(model) == TargetKind::kSign && IsSameLabel(positive, "-1");
  if (!minus && !IsSameLabel(positive, "0")) {
    return refuse(
        "the classes are numbered; if the labels are other than 0 and 1, list "
        "them in model.class_names");
  }
  model.add_class_names(absl::EqualsIgnoreCase(positive, "no")      ? "yes"
                        : absl::EqualsIgnoreCase(positive, "false") ? "true"
                                                                    : "1");
  model.add_class_names(positive);
  return absl::OkStatus();
}

std::string PositiveClassOf(const v1::Model& model) {
  if (!HasTwoClasses(model)) return "";
  return model.class_names_size() == 2 ? model.class_names(1) : "1";
}

}  // namespace parley

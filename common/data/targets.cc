#include "common/data/targets.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <optional>
#include <set>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/string_view.h"
#include "common/base/status_macros.h"
#include "common/data/csv_number.h"

namespace parley {
namespace {

absl::Status BadTarget(double value, int64_t row, absl::string_view what) {
  return absl::InvalidArgumentError(absl::StrCat(
      "the target ", value, " of row ", row, " (counting from 0) ", what));
}

constexpr double kWholeDoubles = 9007199254740992.0;
constexpr size_t kMostLabelsListed = 20;

// A number, or what is taken for one.
bool IsLabelNumber(const std::string& text, double& value) {
  if (const std::optional<bool> truth = TruthOf(text)) {
    value = *truth ? 1 : 0;
    return true;
  }
  return ParseNumber(text, value) == nullptr;
}

std::string Listed(absl::Span<const std::string> names) {
  return absl::StrCat(absl::StrJoin(names.subspan(0, kMostLabelsListed), ", "),
                      names.size() > kMostLabelsListed ? ", ..." : "");
}

}  // namespace

absl::StatusOr<TargetMap> TargetMap::Create(TargetKind kind,
                                            absl::Span<const double> targets) {
  if (targets.empty()) {
    return absl::InvalidArgumentError("the data set has no rows");
  }
  TargetMap map;
  map.kind_ = kind;
  std::set<double> labels;
  bool as_they_are = true;
  for (size_t row = 0; row < targets.size(); ++row) {
    const double y = targets[row];
    if (!std::isfinite(y)) return BadTarget(y, row, "is not finite");
    if (kind == TargetKind::kReal) continue;
    if (kind == TargetKind::kClass && y != std::floor(y)) {
      return BadTarget(y, row, "is not an integer class label");
    }
    if (y < 0 || y > kMaxClass) as_they_are = false;
    labels.insert(y);
    if (kind == TargetKind::kSign && labels.size() > 2) {
      return BadTarget(y, row,
                       "is a third distinct label, but the model is binary");
    }
    if (labels.size() > kMaxClass) {
      return BadTarget(
          y, row,
          absl::StrCat("is a new label that exceeds the maximum of ", kMaxClass,
                       " distinct labels"));
    }
  }
  if (kind == TargetKind::kReal) return map;
  if (kind == TargetKind::kClass && as_they_are) {
    map.classes_ = static_cast<int64_t>(*labels.rbegin()) + 1;
    return map;
  }
  if (kind == TargetKind::kSign && labels.size() == 1) {
    const double only = *labels.begin();
    if (only != -1 && only != 0 && only != 1) {
      return BadTarget(only, 0,
                       "is the only label in the data, so a binary model "
                       "cannot tell which class it is; use -1, 0 or 1");
    }
    labels.insert(only == 1 ? -1 : 1);
  }
  map.labels_.assign(labels.begin(), labels.end());
  map.classes_ = static_cast<int64_t>(labels.size());
  return map;
}

absl::StatusOr<TargetMap> TargetMap::CreateFor(
    TargetKind kind, const SourceTargets& source,
    absl::Span<const std::string> names) {
  if (kind != TargetKind::kReal && !names.empty()) {
    return CreateNamed(kind, source, names);
  }
  if (kind == TargetKind::kReal && !source.labels.empty()) {
    return absl::InvalidArgumentError(
        absl::StrCat("the targets are text, such as \"",
                     absl::CEscape(source.labels[0].substr(0, 40)),
                     "\", but the model expects numbers"));
  }
  PARLEY_ASSIGN_OR_RETURN(TargetMap map, Create(kind, source.values));
  if (kind == TargetKind::kClass && map.labels_.empty()) {
    map.classes_ = std::max(map.classes_, source.classes);
  }
  return map;
}

absl::StatusOr<TargetMap> TargetMap::CreateNamed(
    TargetKind kind, const SourceTargets& source,
    absl::Span<const std::string> names) {
  if (source.values.empty()) {
    return absl::InvalidArgumentError("the data set has no rows");
  }
  if (kind == TargetKind::kSign && names.size() != 2) {
    return absl::InvalidArgumentError(absl::StrCat(
        "expected 2 class names for a binary model, got ", names.size()));
  }
  std::map<std::string, int64_t> by_text, by_letters;
  std::map<double, int64_t> by_value;
  for (size_t i = 0; i < names.size(); ++i) {
    const auto number = static_cast<int64_t>(i);
    by_text.emplace(names[i], number);
    by_letters.emplace(absl::AsciiStrToLower(names[i]), number);
    double value;
    if (IsLabelNumber(names[i], value)) by_value.emplace(value, number);
  }
  TargetMap map;
  map.kind_ = kind;
  map.classes_ = static_cast<int64_t>(names.size());
  const auto add = [&map](double label, int64_t number) {
    map.labels_.push_back(label);
    map.numbers_.push_back(number);
  };
  if (source.labels.empty()) {
    for (const auto& [value, number] : by_value) add(value, number);
    if (map.labels_.empty()) {
      return absl::InvalidArgumentError(
          absl::StrCat("the labels are numbers, such as ", source.values[0],
                       ", but the run's classes are ", Listed(names)));
    }
    return map;
  }
  // Texts stand in `values` by their place among the labels.
  for (size_t i = 0; i < source.labels.size(); ++i) {
    const std::string& label = source.labels[i];
    const auto text = by_text.find(label);
    const auto letters = by_letters.find(absl::AsciiStrToLower(label));
    double value;
    if (text != by_text.end()) {
      add(static_cast<double>(i), text->second);
    } else if (letters != by_letters.end()) {
      add(static_cast<double>(i), letters->second);
    } else if (IsLabelNumber(label, value) && by_value.contains(value)) {
      add(static_cast<double>(i), by_value[value]);
    } else {
      return absl::InvalidArgumentError(
          absl::StrCat("the label \"", absl::CEscape(label.substr(0, 40)),
                       "\" is not one of the run's classes: ", Listed(names)));
    }
  }
  return map;
}

std::vector<std::string> ClassNamesOf(TargetKind kind,
                                      const SourceTargets& source,
                                      int64_t classes) {
  if (kind == TargetKind::kReal) return {};
  if (kind == TargetKind::kSign && source.labels.size() > 2) return {};
  if (source.labels.size() > 1) return source.labels;
  if (source.classes > 0) return {};
  const std::set<double> labels(source.values.begin(), source.values.end());
  const auto count = static_cast<double>(labels.size());
  if (labels.empty() || count > TargetMap::kMaxClass) return {};
  const bool whole = std::all_of(labels.begin(), labels.end(), [](double y) {
    return y == std::floor(y) && std::fabs(y) < kWholeDoubles;
  });
  if (!whole) return {};
  const double least = *labels.begin();
  const double most = *labels.rbegin();
  if (kind == TargetKind::kSign) {
    if (labels.size() != 2 || (most == 1 && (least == 0 || least == -1))) {
      return {};
    }
  } else if (least >= 0 &&
             most < std::max(count, static_cast<double>(classes))) {
    return {};
  }
  std::vector<std::string> names;
  for (const double label : labels) {
    names.push_back(absl::StrCat(static_cast<int64_t>(label)));
  }
  return names;
}

template <typename T>
absl::Status TargetMap::Apply(absl::Span<T> targets) const {
  for (size_t row = 0; row < targets.size(); ++row) {
    const double y = targets[row];
    if (kind_ == TargetKind::kReal) {
      if (!std::isfinite(y)) return BadTarget(y, row, "is not finite");
      continue;
    }
    if (labels_.empty()) {
      if (y != std::floor(y) || y < 0 || y >= static_cast<double>(classes_)) {
        return BadTarget(
            y, row, absl::StrCat("is not a class from 0 to ", classes_ - 1));
      }
      continue;
    }
    // The labels in T's precision, as the targets have been rounded to it.
    const auto found = std::lower_bound(
        labels_.begin(), labels_.end(), y,
        [](double label, double y) { return static_cast<T>(label) < y; });
    if (found == labels_.end() || static_cast<T>(*found) != targets[row]) {
      return BadTarget(y, row, "is not a label of the training set");
    }
    if (found + 1 != labels_.end() &&
        static_cast<T>(found[1]) == targets[row]) {
      return BadTarget(
          y, row,
          "matches two labels after rounding to the model's floating-point "
          "precision; renumber the labels 0, 1, 2, ...");
    }
    const int64_t place = found - labels_.begin();
    const auto index =
        static_cast<T>(numbers_.empty() ? place : numbers_[place]);
    targets[row] = kind_ == TargetKind::kSign ? 2 * index - 1 : index;
  }
  return absl::OkStatus();
}

template absl::Status TargetMap::Apply(absl::Span<float>) const;
template absl::Status TargetMap::Apply(absl::Span<double>) const;

}  // namespace parley

#include "common/data/targets.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <optional>
#include <set>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/string_view.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/data/csv/codes.h"
#include "common/data/csv/csv_number.h"
#include "common/data/spelling.h"

namespace parley {
namespace {

absl::Status BadTarget(double value, int64_t row, absl::string_view what) {
  return absl::InvalidArgumentError(
      absl::StrCat("the target ", QuoteValue(absl::StrCat(value)), " of row ",
                   row, " (counting from 0) ", what));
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

// Finds labels among the names of classes, which are borrowed.
class ClassFinder {
 public:
  explicit ClassFinder(absl::Span<const std::string> names) : names_(names) {
    for (int64_t i = 0; i < std::ssize(names); ++i) {
      by_text_.emplace(names[i], i);
      by_form_.emplace(ComposedText(names[i]), i);
      by_key_.emplace(NameKey(names[i]), i);
      double value;
      if (IsLabelNumber(names[i], value)) by_value_[value].push_back(i);
    }
  }

  std::optional<int64_t> Find(const std::string& label) const {
    if (by_text_.contains(label)) return by_text_.at(label);
    if (const auto at = by_form_.find(ComposedText(label));
        at != by_form_.end())
      return at->second;
    if (const auto at = by_key_.find(NameKey(label)); at != by_key_.end())
      return at->second;
    double value;
    if (IsLongCode(label) || !IsLabelNumber(label, value) ||
        !by_value_.contains(value))
      return std::nullopt;
    // A further code could mean any of several.
    if (IsCode(label) && by_value_.at(value).size() > 1) return std::nullopt;
    return Plainest(by_value_.at(value));
  }

  // Returns the class of each number that is written in the usual way.
  std::map<double, int64_t> ByValue() const {
    std::map<double, int64_t> classes;
    for (const auto& [value, some] : by_value_) classes[value] = Plainest(some);
    return classes;
  }

 private:
  int64_t Plainest(const std::vector<int64_t>& classes) const {
    return *std::ranges::min_element(
        classes, {}, [this](int64_t i) { return IsCode(names_[i]); });
  }

  const absl::Span<const std::string> names_;
  std::map<std::string, int64_t> by_text_, by_form_, by_key_;
  std::map<double, std::vector<int64_t>> by_value_;
};

// Returns the labels with one Unicode form of each, the composed one if the
// source has it.
std::vector<std::string> InOneForm(const std::vector<std::string>& labels) {
  const std::set<std::string> all(labels.begin(), labels.end());
  std::set<std::string> seen;
  std::vector<std::string> names;
  for (const std::string& label : labels) {
    const std::string composed = ComposedText(label);
    if (composed != label && all.contains(composed)) continue;
    if (seen.insert(composed).second) names.push_back(label);
  }
  return names;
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
        absl::StrCat("the targets are text, such as ",
                     QuoteValue(source.labels[0].substr(0, 40)),
                     ", but the model expects numbers"));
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
  const ClassFinder finder(names);
  const auto unknown = [&names](const std::string& label) {
    return absl::InvalidArgumentError(
        absl::StrCat("the label ", QuoteValue(label.substr(0, 40)),
                     " is not one of the run's classes: ", Listed(names)));
  };
  TargetMap map;
  map.kind_ = kind;
  map.classes_ = static_cast<int64_t>(names.size());
  const auto add = [&map](double label, int64_t number) {
    map.labels_.push_back(label);
    map.numbers_.push_back(number);
  };
  if (source.labels.empty()) {
    std::map<double, int64_t> by_value = finder.ByValue();
    for (const std::string& label : source.spellings) {
      const auto known = by_value.find(ValueOfCode(label).value_or(INFINITY));
      if (known == by_value.end()) continue;  // Apply names its row.
      const std::optional<int64_t> number = finder.Find(label);
      if (!number) return unknown(label);
      known->second = *number;
    }
    for (const auto& [value, number] : by_value) add(value, number);
    if (map.labels_.empty()) {
      return absl::InvalidArgumentError(
          absl::StrCat("the labels are numbers, such as ",
                       QuoteValue(absl::StrCat(source.values[0])),
                       ", but the run's classes are ", Listed(names)));
    }
    return map;
  }
  // Texts stand in `values` by their place among the labels.
  for (size_t i = 0; i < source.labels.size(); ++i) {
    const std::optional<int64_t> number = finder.Find(source.labels[i]);
    if (!number) return unknown(source.labels[i]);
    add(static_cast<double>(i), *number);
  }
  return map;
}

std::vector<std::string> ClassNamesOf(TargetKind kind,
                                      const SourceTargets& source,
                                      int64_t classes) {
  if (kind == TargetKind::kReal) return {};
  std::vector<std::string> names = InOneForm(source.labels);
  if (kind == TargetKind::kSign && names.size() > 2) return {};
  if (names.size() > 1) return names;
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
  if (source.spellings.size() == labels.size()) return source.spellings;
  for (const double label : labels) {
    names.push_back(absl::StrCat(static_cast<int64_t>(label)));
  }
  return names;
}

std::string DoubtClassNames(const SourceTargets& source,
                            absl::Span<const std::string> names) {
  std::vector<std::string> labels =
      source.labels.empty() ? source.spellings : source.labels;
  if (labels.empty() && std::ranges::any_of(names, IsCode)) {
    for (const double value :
         std::set(source.values.begin(), source.values.end())) {
      labels.push_back(UsualDigits(value));
    }
  }
  const ClassFinder finder(names);
  for (const std::string& label : labels) {
    const std::optional<int64_t> number = finder.Find(label);
    if (!number) continue;
    const std::string& name = names[*number];
    if (name == label || !(IsCode(label) || IsCode(name))) continue;
    return absl::StrCat("the label ", QuoteValue(label),
                        " is taken for the class ", QuoteValue(name),
                        ", which is the same number; if it is another class, "
                        "list both in model.class_names");
  }
  return "";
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

#include "modules/tables/prepare/declared_order.h"

#include <algorithm>
#include <optional>
#include <set>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/base/text_mark.h"
#include "common/data/csv/codes.h"
#include "common/data/spelling.h"
#include "modules/tables/csv/csv_evaluator.h"
#include "modules/tables/csv/csv_layout.h"

namespace parley {
namespace {

constexpr size_t kMostPlacedLevels = 10'000;

std::string ExactLevelKey(absl::string_view level) {
  return std::string(WithoutZeroFraction(CodeText(level)));
}

// A class or a truth value may go by another site's spelling.
std::string LooseLevelKey(absl::string_view level) {
  const std::optional<bool> truth = TruthOf(level);
  return !truth ? NameKey(level) : *truth ? "1" : "0";
}

}  // namespace

std::vector<LevelDictionary> LevelDictionary::OfColumns(
    const CsvLayout& layout) {
  std::vector<LevelDictionary> all(layout.names.size());
  if (layout.declared.empty()) return all;

  for (size_t i = 0; i < all.size(); ++i) {
    const Expression x =
        i < layout.file_columns
            ? Expression{.op = Expression::Op::kColumn, .index = i}
            : layout.derived[i - layout.file_columns].expression;
    const std::optional<size_t> source = LabelledSource(x, layout);
    if (!source) continue;
    auto& positions = all[i].positions_;
    size_t next = 0;
    // The others' positions must not reveal whether the file has the reference.
    if (!x.reference.empty()) positions[ExactLevelKey(x.reference)] = next++;
    for (const std::string& level : layout.declared[*source].levels) {
      if (next == kMostPlacedLevels) break;
      positions.emplace(ExactLevelKey(level.empty() ? kTextMark : level),
                        next++);
    }
  }
  return all;
}

std::string LevelDictionary::Place(absl::string_view level) const {
  if (empty()) return "";
  const auto found = positions_.find(ExactLevelKey(level));
  if (found == positions_.end()) return "";
  return absl::StrCat(absl::Dec(found->second, absl::kZeroPad4), level);
}

void DeclaredOrder::Add(absl::string_view placed, int64_t sites) {
  int position = 0;
  if (sites > 0 && placed.size() > kLevelPositionDigits &&
      absl::SimpleAtoi(placed.substr(0, kLevelPositionDigits), &position)) {
    sites_[ExactLevelKey(placed.substr(kLevelPositionDigits))][position] +=
        static_cast<double>(sites);
  }
}

std::string DeclaredOrder::Sort(absl::string_view subject,
                                std::vector<std::string>& levels) const {
  if (empty()) return "";
  std::map<std::string, double> exact, loose, means;
  std::set<int> taken;
  bool differ = false, unknown = false;
  for (const auto& [level, by_position] : sites_) {
    double sum = 0, count = 0;
    for (const auto& [position, sites] : by_position) {
      differ = !taken.insert(position).second || count > 0 || differ;
      sum += position * sites;
      count += sites;
    }
    exact[level] = loose[LooseLevelKey(level)] = sum / count;
  }
  int vacant = 0;
  while (taken.contains(vacant)) ++vacant;
  for (const std::string& level : levels) {
    const std::string key = ExactLevelKey(level);
    const auto [similar, is_new] = loose.emplace(LooseLevelKey(key), vacant);
    means[level] = exact.contains(key) ? exact[key] : similar->second;
    unknown = unknown || is_new;
  }
  std::ranges::stable_sort(
      levels, {}, [&means](const std::string& level) { return means[level]; });
  if (!differ && !unknown) return "";
  return absl::StrCat(
      subject,
      differ ? " has different categories or orders in the sites' files, so "
               "they are sorted by their mean position"
             : " has a category whose position no site reports, so the order "
               "may not be the one that the files declare",
      "; choose the order with factor(x, levels = c(...))");
}

}  // namespace parley

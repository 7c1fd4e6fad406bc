#include "modules/tables/prepare/categories.h"

#include "absl/strings/match.h"
#include "common/data/csv/codes.h"
#include "common/data/spelling.h"

namespace parley {

std::string ShownCategory(const std::string& category) {
  const bool has_exponent =
      absl::StrContains(category, "e+") || absl::StrContains(category, "e-");
  return has_exponent ? CodeText(category) : category;
}

Categories::Categories(const v1::PreparedText& as)
    : as_written_(as.as_written()) {
  const std::optional<bool> truth = TruthOf(as.reference());
  if (truth && !as.others() && as.text_size() == 1 &&
      TruthOf(as.text(0)) == !*truth) {
    reference_truth_ = truth;
  }
  // A model may have both Unicode forms of a text, which then stay apart.
  for (const bool composed : {false, true}) {
    const auto add = [&](const std::string& text, int index) {
      indices_.emplace(composed ? ComposedText(text) : text, index);
    };
    if (!as.reference().empty()) add(as.reference(), kReference);
    for (int i = 0; i < as.text_size(); ++i) add(as.text(i), i);
  }
}

std::optional<int> Categories::Find(const TableCell& cell) const {
  const std::string text =
      as_written_ ? cell.Category() : cell.CategoryByValue();
  auto found = indices_.find(text);
  if (found == indices_.end()) {
    found = as_written_ ? indices_.find(WithoutZeroFraction(text))
                        : indices_.find(ComposedText(text));
  }
  if (found == indices_.end()) return std::nullopt;
  return found->second;
}

std::optional<int> Categories::FindLevel(const TableCell& cell) const {
  if (const std::optional<int> index = Find(cell)) return index;
  double x = 0;
  if (!reference_truth_ || cell.ToNumber(x) != nullptr || (x != 0 && x != 1)) {
    return std::nullopt;
  }
  return (x == 1) == *reference_truth_ ? kReference : 0;
}

}  // namespace parley

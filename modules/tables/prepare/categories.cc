#include "modules/tables/prepare/categories.h"

#include <numeric>

#include "absl/strings/match.h"
#include "common/data/csv/codes.h"
#include "common/data/spelling.h"

namespace parley {

std::string ShownCategory(const std::string& category) {
  const bool has_exponent =
      absl::StrContains(category, "e+") || absl::StrContains(category, "e-");
  return has_exponent ? CodeText(category) : category;
}

Categories::Categories(const v1::PreparedText& as, bool for_new_rows)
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
  if (for_new_rows) IgnoreCase();
  if (for_new_rows || as.averages_rare()) AverageRareValues(as);
}

void Categories::IgnoreCase() {
  for (const auto& [text, index] : indices_) {
    const auto [known, is_new] = in_any_case_.emplace(CaseKey(text), index);
    if (!is_new && known->second != index) known->second.reset();
  }
}

void Categories::AverageRareValues(const v1::PreparedText& as) {
  const bool has_shares = as.shares_size() == as.text_size();
  const bool has_reference = !as.reference().empty();
  if (has_shares) {
    shares_.assign(as.shares().begin(), as.shares().end());
  } else {
    // The categories were declared, or the model is from before Parley 0.7.
    shares_.assign(as.text_size(), 1.0 / (as.text_size() + has_reference));
  }
  // What the rounded shares lack of 1 would be a feature of the rare rows.
  if (as.averages_rare()) {
    const double total = std::accumulate(shares_.begin(), shares_.end(), 0.0);
    for (double& share : shares_) share = total > 0 ? share / total : 0;
  }
  // Without shares, it is not known what the model has been trained on.
  averages_missing_ = has_reference || (has_shares && !as.learned_missing());
  averages_unknown_ = !as.others() || (has_shares && !as.learned_others());
}

std::optional<int> Categories::Find(const TableCell& cell) const {
  const std::optional<int> index = FindExactly(cell);
  if (index || in_any_case_.empty()) return index;
  const auto found = in_any_case_.find(CaseKey(cell.Category()));
  return found == in_any_case_.end() ? std::nullopt : found->second;
}

bool Categories::IsRespelled(const TableCell& cell) const {
  // True is the same answer as TRUE, also in training.
  return !in_any_case_.empty() && !reference_truth_ && !FindExactly(cell) &&
         Find(cell);
}

std::optional<int> Categories::FindExactly(const TableCell& cell) const {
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

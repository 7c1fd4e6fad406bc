#include "modules/statistics/description/site_table.h"

#include <set>

#include "common/data/csv/codes.h"
#include "modules/tables/prepare/column_summarizer.h"

namespace parley {

void SiteColumn::Add(const TableCell& cell) {
  double x = NAN;
  const bool is_quantity = cell.kind() != TableCell::Kind::kText &&
                           !cell.missing() && !cell.truth() &&
                           ReadPrepared(cell, /*log=*/false, x) == nullptr;
  // A number that is too large to be summed is a text.
  typer_.Add(cell.WithLiteral(!is_quantity &&
                              cell.kind() != TableCell::Kind::kBoolean));
  numbers_.push_back(is_quantity ? x + 0.0 : NAN);  // Not a negative zero.
  text_of_row_.push_back(-1);
  if (cell.missing() || cell.IsPlainNumber()) return;
  std::string code = cell.Category();
  if (is_quantity && !IsCode(code) && WithoutZeroFraction(code) == code &&
      !IsLongCode(code))
    return;
  has_padded_codes_ |= !is_quantity && HasLeadingZero(code);
  const auto [found, added] = index_of_text_.emplace(
      std::move(code), static_cast<int32_t>(texts_.size()));
  if (added) texts_.push_back(found->first);
  text_of_row_.back() = found->second;
}

bool SiteColumn::HasMoreValuesThan(size_t most) const {
  std::set<double> seen;
  for (size_t row = 0; row < numbers_.size(); ++row) {
    if (text_of_row_[row] < 0 && !std::isnan(numbers_[row]))
      seen.insert(numbers_[row]);
    if (seen.size() + texts_.size() > most) return true;
  }
  return false;
}

bool SiteColumn::IsMostlyNumbers(size_t most) const {
  std::set<double> seen;
  for (size_t row = 0; row < numbers_.size() && seen.size() <= most; ++row) {
    if (!std::isnan(numbers_[row])) seen.insert(numbers_[row]);
  }
  return !has_padded_codes_ && seen.size() > most &&
         typer_.values() > 5 * texts();
}

SiteColumn::Levels SiteColumn::ToLevels() const {
  absl::flat_hash_map<double, std::string> spelled;
  const auto name_of = [&](int64_t row) -> const std::string& {
    if (text_of_row_[row] >= 0) return texts_[text_of_row_[row]];
    std::string& name = spelled[numbers_[row]];
    if (name.empty()) name = UsualDigits(numbers_[row]);
    return name;
  };
  std::map<std::string, int32_t> indices;
  std::vector<const int32_t*> of_row;
  for (int64_t row = 0; row < std::ssize(numbers_); ++row) {
    of_row.push_back(missing(row) ? nullptr : &indices[name_of(row)]);
  }
  // 7.0 is 7, unless the column has both.
  std::map<absl::string_view, int> spellings;
  for (const auto& [name, index] : indices)
    ++spellings[WithoutZeroFraction(name)];
  std::map<absl::string_view, int32_t*> shown;
  for (auto& [name, index] : indices) {
    const absl::string_view whole = WithoutZeroFraction(name);
    shown[spellings[whole] > 1 ? name : whole] = &index;
  }
  Levels levels;
  for (const auto& [name, index] : shown) {
    *index = static_cast<int32_t>(levels.names.size());
    levels.names.emplace_back(name);
  }
  for (const int32_t* index : of_row) {
    levels.of_row.push_back(index == nullptr ? -1 : *index);
  }
  return levels;
}

}  // namespace parley

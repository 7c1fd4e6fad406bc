#include "common/statistics/site_table.h"

#include <charconv>
#include <set>

#include "common/data/encoding.h"
#include "common/prepare/column_summarizer.h"

namespace parley {

void SiteColumn::Add(absl::string_view field, FieldForm form) {
  numbers_.push_back(NAN);
  text_of_row_.push_back(-1);
  if (IsMissing(field)) return;
  double x = 0;
  if (!TruthOf(field) && ReadPrepared(field, form, false, x) == nullptr) {
    numbers_.back() = x + 0.0;  // Not a negative zero.
    // A date has at least six characters, so most numbers are read only once.
    has_dates_ = has_dates_ || (field.size() >= 6 && x == std::floor(x) &&
                                ReadNumber(field, form.decimal, x) != nullptr);
    return;
  }
  const auto [found, added] = index_of_text_.emplace(
      AsUtf8(field), static_cast<int32_t>(texts_.size()));
  if (added) texts_.push_back(found->first);
  text_of_row_.back() = found->second;
}

bool SiteColumn::HasMoreValuesThan(size_t most) const {
  std::set<double> seen;
  for (const double x : numbers_) {
    if (!std::isnan(x)) seen.insert(x);
    if (seen.size() + texts_.size() > most) return true;
  }
  return false;
}

SiteColumn::Levels SiteColumn::ToLevels() const {
  absl::flat_hash_map<double, std::string> spelled;
  const auto name_of = [&](int64_t row) -> const std::string& {
    if (text(row) != nullptr) return *text(row);
    std::string& name = spelled[numbers_[row]];
    if (name.empty()) {
      char digits[32];
      char* const end = digits + sizeof digits;
      const double x = numbers_[row];
      name.assign(digits, x == std::floor(x) && std::abs(x) < 1e15
                              ? std::to_chars(digits, end, int64_t(x)).ptr
                              : std::to_chars(digits, end, x).ptr);
    }
    return name;
  };
  std::map<std::string, int32_t> indices;
  std::vector<const int32_t*> of_row;
  for (int64_t row = 0; row < std::ssize(numbers_); ++row) {
    of_row.push_back(missing(row) ? nullptr : &indices[name_of(row)]);
  }
  Levels levels;
  for (auto& [name, index] : indices) {
    index = static_cast<int32_t>(levels.names.size());
    levels.names.push_back(name);
  }
  for (const int32_t* index : of_row) {
    levels.of_row.push_back(index == nullptr ? -1 : *index);
  }
  return levels;
}

}  // namespace parley

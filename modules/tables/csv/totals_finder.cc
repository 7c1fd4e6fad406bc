#include "modules/tables/csv/totals_finder.h"

#include <algorithm>
#include <cmath>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"

namespace parley {
namespace {

bool IsTotalsLabel(absl::string_view text) {
  static constexpr absl::string_view kLabels[] = {
      "total",         "totals",         "grand total", "subtotal",
      "sum",           "mean",           "average",     "summe",
      "gesamt",        "gesamtergebnis", "ergebnis",    "mittelwert",
      "totale",        "totaal",         "totalt",      "total général",
      "total general", "合计",           "合計"};
  if (text.size() < 3 || absl::ascii_isdigit(text.back())) return false;
  if (absl::EndsWithIgnoreCase(text, " total")) return true;
  text = absl::StripAsciiWhitespace(text.substr(0, text.find_first_of(":(")));
  return std::ranges::any_of(kLabels, [text](absl::string_view label) {
    return label.size() == text.size() && absl::EqualsIgnoreCase(text, label);
  });
}

}  // namespace

void TotalsFinder::Add(absl::Span<const absl::string_view> fields,
                       Decimal decimal) {
  ++rows_;
  const auto first = std::ranges::find_if_not(
      fields, [](absl::string_view field) { return IsMissing(field); });
  if (first != fields.end() && IsTotalsLabel(*first)) ++labelled_;
  for (size_t i = 0; rows_ == 1 && i < std::min<size_t>(fields.size(), 100);
       ++i)
    sums_.push_back({i});
  const bool lacks_id = first != fields.begin();
  if (rows_ > kSummedRows) {
    for (Sum& sum : sums_) {
      if (sum.column >= fields.size()) continue;
      const absl::string_view field = fields[sum.column];
      if (!lacks_id && field.size() <= sum.longest) continue;
      sum.longest = std::max(sum.longest, field.size());
      if (double x = 0; ReadNumber(field, decimal, x) == nullptr &&
                        IsTotal(x, sum.total, sum.terms))
        matching_row_ = rows_;
    }
    return;
  }
  for (auto sum = sums_.begin(); sum != sums_.end();) {
    const absl::string_view field =
        sum->column < fields.size() ? fields[sum->column] : "";
    double x = 0;
    if (!IsMissing(field) &&
        (ReadNumber(field, decimal, x) != nullptr || x < 0)) {
      sum = sums_.erase(sum);
      continue;
    }
    const auto others = static_cast<double>(rows_ - 1);
    const bool is_total = IsTotal(x, sum->total, sum->terms);
    // Any value of a constant column equals the mean.
    if (is_total || (lacks_id && x != sum->first && x != std::floor(x) &&
                     IsTotal(x * others, sum->total, sum->terms)))
      matching_row_ = rows_;
    has_subtotal_ |=
        is_total && (lacks_id || std::abs(x - sum->total) < 1e-9 * x);
    if (rows_ == 1) sum->first = x;
    sum->total += x;
    sum->terms += x > 0;
    sum->longest = std::max(sum->longest, field.size());
    ++sum;
  }
}

bool TotalsFinder::IsTotal(double x, double sum, int64_t terms) const {
  if (rows_ <= kSummedRows) return terms >= 8 && std::abs(x - sum) <= 1e-3 * x;
  return terms >= 8 && x > sum * static_cast<double>(rows_) / kSummedRows / 3;
}

bool TotalsFinder::found() const {
  // A frequent label is a category, and an early match is chance.
  return (labelled_ > 0 && labelled_ <= std::max<int64_t>(3, rows_ / 10)) ||
         has_subtotal_ || (matching_row_ > 0 && matching_row_ + 5 > rows_) ||
         std::ranges::any_of(sums_, [this](const Sum& sum) {
           return IsTotal(sum.first, sum.total - sum.first, sum.terms);
         });
}

}  // namespace parley

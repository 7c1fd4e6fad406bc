#include "modules/tables/csv/totals_finder.h"

#include <algorithm>
#include <cmath>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"

namespace parley {
namespace {

bool IsTotalsLabel(absl::string_view text) {
  constexpr absl::string_view kLabels[] = {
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
  // Long tables keep fewer sums, and none beyond the length of a sheet.
  const size_t most = rows_ < 1000      ? 100
                      : rows_ < 10'000  ? 8
                      : rows_ < 1 << 20 ? 1
                                        : 0;
  if (sums_.size() > most)
    sums_.erase(sums_.begin(), sums_.end() - static_cast<int>(most));
  for (auto sum = sums_.begin(); sum != sums_.end();) {
    double x = 0;
    if (sum->column < fields.size() && !IsMissing(fields[sum->column]) &&
        (ReadNumber(fields[sum->column], decimal, x) != nullptr || x < 0)) {
      sum = sums_.erase(sum);
      continue;
    }
    if (sum->terms >= 8 && std::abs(x - sum->total) <= 1e-3 * x)
      matching_row_ = rows_;
    if (rows_ == 1) sum->first = x;
    sum->total += x;
    sum->terms += x > 0;
    ++sum;
  }
}

bool TotalsFinder::found() const {
  // A frequent label is a category, and an early match is chance.
  return (labelled_ > 0 && labelled_ <= std::max<int64_t>(3, rows_ / 10)) ||
         (matching_row_ > 0 && matching_row_ + 5 > rows_) ||
         std::ranges::any_of(sums_, [](const Sum& sum) {
           return sum.terms > 8 &&
                  std::abs(sum.total - 2 * sum.first) <= 1e-3 * sum.first;
         });
}

}  // namespace parley

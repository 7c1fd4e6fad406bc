#include "modules/tables/csv/totals_finder.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <set>

#include "absl/strings/ascii.h"

namespace parley {
namespace {

// The sums of fewer numbers often occur by chance.
constexpr int64_t kFewestTerms = 8;
constexpr int64_t kFewestTermsOfGroup = 2;
constexpr int64_t kFewestTermsWithGap = 3;
// From this size on, two sums in one row are no coincidence even with few
// terms.
constexpr double kLargeSum = 50;

absl::string_view FieldAt(TotalsFinder::Row row, size_t column) {
  return column < row.size() ? row[column] : "";
}

size_t WholeDigits(absl::string_view field, Decimal decimal) {
  const char separator = decimal == Decimal::kComma ? ',' : '.';
  size_t digits = 0;
  while (digits < field.size() && field[digits] != separator) ++digits;
  return digits;
}

}  // namespace

// Exports round their numbers, but the totals are of the exact ones.
bool TotalsFinder::Equals(double x, Sum sum, bool is_whole,
                          int64_t fewest_terms) {
  const double tolerance = is_whole && std::abs(x) < 1000 ? 0 : 1e-3;
  return sum.terms >= fewest_terms && x != 0 &&
         std::abs(x - sum.total) <= tolerance * std::abs(x);
}

bool TotalsFinder::NeedsVerdict(Row row) {
  bool stands_out = watched_.empty() || follows_totals_;
  for (const size_t i : watched_) {
    Column& column = columns_[i];
    const absl::string_view field = FieldAt(row, i);
    const size_t digits = WholeDigits(field, decimal_);
    // A mean has more decimals than rounded values.
    const bool is_long =
        column.length < 10 && field.size() >= column.length + 2;
    const bool is_gap = column.is_numeric && column.is_complete &&
                        (field.empty() || !absl::ascii_isdigit(field.back()));
    if (digits >= column.digits + 2 || is_long || is_gap) {
      stands_out = true;
    } else {
      column.digits = std::max(column.digits, digits);
      column.length = std::max(column.length, field.size());
    }
  }
  return stands_out;
}

TotalsFinder::Verdict TotalsFinder::Judge(Row row) const {
  // Totals have a label or nothing where all other rows have a value.
  bool has_gap = false;
  std::vector<std::pair<const Column*, double>> numbers;
  for (size_t i = 0; i < columns_.size(); ++i) {
    const Column& column = columns_[i];
    const absl::string_view field = FieldAt(row, i);
    double x = 0;
    if (IsMissing(field)) {
      has_gap |= column.is_complete;
    } else if (column.is_numeric && ReadNumber(field, decimal_, x) == nullptr) {
      numbers.emplace_back(&column, x);
    } else {
      has_gap |= column.is_numeric && column.is_complete;
    }
  }
  std::set<double> sums;  // Copies of one column count once.
  int64_t means = 0, ordinary = 0, near_sums = 0;
  bool has_many_terms = false;
  for (const auto& [column, x] : numbers) {
    const auto is_sum = [column = column, x = x](int64_t terms) {
      return std::ranges::any_of(
          std::array{column->all, column->group}, [&](const Sum& sum) {
            return std::abs(x) > sum.largest &&
                   Equals(x, sum, column->is_whole, terms);
          });
    };
    // Totals that were not updated after an edit are only close to the sums.
    near_sums += std::ranges::any_of(
        std::array{column->all, column->group},
        [column = column, x = x](const Sum& sum) {
          return sum.terms >= kFewestTerms &&
                 std::abs(x) > 4 * column->all.largest &&
                 std::abs(x - sum.total) < 0.2 * std::abs(x);
        });
    const auto values = static_cast<double>(column->values);
    if (is_sum(std::abs(x) >= kLargeSum ? kFewestTermsOfGroup
               : has_gap                ? kFewestTermsWithGap
                                        : kFewestTerms)) {
      sums.insert(x);
      has_many_terms |= is_sum(kFewestTerms);
    } else if (Equals(x * values, column->all, false, kFewestTerms)) {
      means += column->is_whole && x != std::floor(x);
    } else if (std::abs(x) <= column->all.largest && column->all.largest > 0) {
      ++ordinary;
    }
  }
  const int64_t matches = std::ssize(sums);
  if (matches >= 2 && (ordinary == 0 || (has_gap && matches > ordinary))) {
    return has_many_terms || matches > 2 ? Verdict::kTotals
                                         : Verdict::kDoubtful;
  }
  if (has_gap && has_many_terms && ordinary == 0) return Verdict::kTotals;
  if (near_sums >= 2 && ordinary == 0) return Verdict::kDoubtful;
  if (matches + means == 0 || (matches == 1 && !has_many_terms) ||
      matches + means < ordinary) {
    // Further figures, such as the maximum, follow the totals.
    const bool continues = follows_totals_ && has_gap && numbers.size() >= 2;
    return continues || HasMeansOrCounts(row, has_gap) ? Verdict::kDoubtfulAtEnd
                                                       : Verdict::kData;
  }
  return has_gap && matches + means >= 2 ? Verdict::kDoubtful
                                         : Verdict::kDoubtfulAtEnd;
}

bool TotalsFinder::HasMeansOrCounts(Row row, bool has_gap) const {
  // The probabilities that a row of data would be as close to all of them.
  double of_means = 1, of_counts = 1;
  bool has_means = true, has_counts = true;
  for (size_t i = 0; i < columns_.size() && (has_means || has_counts); ++i) {
    const Column& column = columns_[i];
    const absl::string_view field = FieldAt(row, i);
    double x = 0;
    if (!column.is_numeric || column.values < kFewestTerms ||
        IsMissing(field) || ReadNumber(field, decimal_, x) != nullptr) {
      continue;
    }
    const auto values = static_cast<double>(column.values);
    const double mean = column.all.total / values;
    const double deviation =
        std::sqrt(std::max(0.0, column.squares / values - mean * mean));
    const size_t decimals =
        field.size() - std::min(WholeDigits(field, decimal_) + 1, field.size());
    const double step = std::max(std::pow(0.1, decimals), 1e-4 * deviation);
    // Most values of a flag or of a skewed column are close to its mean.
    const bool is_fraction = column.is_whole && x != std::floor(x);
    const double chance =
        x == 0 ? 1 : std::min(1.0, (is_fraction ? 1e-3 : 1) * step / deviation);
    has_means &= std::abs(x - mean) <= 0.51 * step;
    of_means *= chance;
    has_counts &= x == values;
    // A running number that begins with 0 equals the count too.
    if (x > 2 * column.all.largest) {
      of_counts *= 1e-5;
    } else if (x != column.all.largest + 1) {
      of_counts *= chance;
    }
  }
  const double limit = has_gap ? 0.02 : 2e-4;
  return (has_means && of_means < limit) || (has_counts && of_counts < limit);
}

void TotalsFinder::Add(Row row) {
  if (++rows_ == 1) columns_.resize(std::min(row.size(), kMostColumns));
  follows_totals_ = false;
  for (size_t i = 0; i < columns_.size(); ++i) {
    Column& column = columns_[i];
    const absl::string_view field = FieldAt(row, i);
    if (IsMissing(field)) {
      column.is_complete = false;
      continue;
    }
    double x = 0;
    column.is_numeric = column.is_numeric && !TruthOf(field) &&
                        ReadNumber(field, decimal_, x) == nullptr;
    if (!column.is_numeric) continue;
    if (rows_ <= std::ssize(column.top)) column.top[rows_ - 1] = x;
    for (Sum* sum : {&column.all, &column.group}) {
      sum->total += x;
      sum->largest = std::max(sum->largest, std::abs(x));
      sum->terms += x != 0;
    }
    ++column.values;
    column.squares += x * x;
    column.length = std::max(column.length, field.size());
    column.is_whole &= x == std::floor(x);
    column.digits = std::max(column.digits, WholeDigits(field, decimal_));
  }
  // One sum at any point of the table could be chance. The grand total may
  // stand above the first subtotal.
  has_subtotal_on_top_ =
      has_subtotal_on_top_ || SumsRowsBelow(0, 2) || SumsRowsBelow(1, 2);
  if (rows_ != kRowsAlwaysJudged || FirstRowStandsOut()) return;
  for (size_t i = 0; i < columns_.size(); ++i) {
    if (columns_[i].is_numeric && watched_.size() < kColumnsWatched)
      watched_.push_back(i);
  }
}

void TotalsFinder::AddTotals() {
  follows_totals_ = true;
  for (Column& column : columns_) column.group = {};
}

bool TotalsFinder::FirstRowStandsOut() const {
  return std::ranges::any_of(columns_, [](const Column& column) {
    return column.is_numeric && column.top[0] > 0 &&
           column.top[0] >= 0.499 * column.all.total;
  });
}

bool TotalsFinder::SumsRowsBelow(size_t top, int64_t fewest_sums) const {
  std::set<double> sums;  // Copies of one column count once.
  int64_t others = 0;
  bool has_many_terms = false;
  for (const Column& column : columns_) {
    const double x = column.top[top];
    if (!column.is_numeric || x == 0) continue;
    Sum rest = column.all;
    for (size_t i = 0; i <= top; ++i) {
      rest.total -= column.top[i];
      rest.terms -= column.top[i] != 0;
    }
    const bool may_be_small_group = fewest_sums > 1 && std::abs(x) >= kLargeSum;
    if (column.top[0] >= x &&
        Equals(x, rest, column.is_whole,
               may_be_small_group ? kFewestTermsOfGroup : kFewestTerms)) {
      sums.insert(x);
      has_many_terms |= rest.terms >= kFewestTerms;
    } else {
      ++others;
    }
  }
  return std::ssize(sums) >= fewest_sums &&
         others <= (has_many_terms ? std::ssize(sums) : 0);
}

bool TotalsFinder::StartsWithTotals() const {
  return has_subtotal_on_top_ || (watched_.empty() && SumsRowsBelow(0, 1));
}

}  // namespace parley

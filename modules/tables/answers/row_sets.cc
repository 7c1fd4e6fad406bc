#include "modules/tables/answers/row_sets.h"

#include <Eigen/Core>
#include <algorithm>
#include <array>
#include <cmath>
#include <cstdint>
#include <vector>

#include "common/wire/checksum.h"

namespace parley {
namespace {

constexpr int kRowCounts = kRowTables * kRowBuckets;
using RowCountVector = Eigen::VectorXd;

RowCountVector CountsOf(const v1::RowSet& set) {
  return Eigen::Map<const Eigen::VectorX<uint32_t>>(set.counts().data(),
                                                    kRowCounts)
      .cast<double>();
}

std::array<int, kRowTables> BucketsOf(uint64_t hash) {
  std::array<int, kRowTables> buckets = {};
  for (int table = 0; table < kRowTables; ++table, hash /= kRowBuckets)
    buckets[table] = table * kRowBuckets + static_cast<int>(hash % kRowBuckets);
  return buckets;
}

// Rows with opposite signs cancel if they share a bucket.
int64_t SizeOfDifference(const RowCountVector& difference, bool by_person) {
  double size = 0;
  for (int first = 0; first < kRowCounts; first += kRowBuckets) {
    size = std::max(size, difference.segment(first, kRowBuckets)
                              .cwiseAbs()
                              .cwiseMin(by_person ? 1 : 1e9)
                              .sum());
  }
  return static_cast<int64_t>(size);
}

// Returns whether nothing remains once the rows of these persons are removed.
// The second pass finds the rows that have cancelled in one table.
bool ConsistsOf(RowCountVector difference,
                const std::vector<uint64_t>& persons) {
  for (const int needed : {kRowTables, kRowTables - 1}) {
    for (const uint64_t person : persons) {
      const auto buckets = BucketsOf(person);
      for (const double sign : {1, -1}) {
        const auto has_row = [&](int i) { return sign * difference[i] > 0; };
        while (std::ranges::count_if(buckets, has_row) >= needed) {
          for (const int i : buckets) difference[i] -= sign;
        }
      }
    }
  }
  return difference.isZero();
}

// Returns the least-squares coefficients of the last set on the others. A set
// that those before it determine gets 0.
std::vector<double> RegressLast(const std::vector<RowCountVector>& sets) {
  // A person with many rows must not count for more than the others.
  RowCountVector weights = RowCountVector::Ones(kRowCounts);
  for (const RowCountVector& set : sets) weights = weights.cwiseMax(set);
  weights = weights.cwiseAbs2().cwiseInverse();
  const int64_t last = std::ssize(sets) - 1;
  Eigen::MatrixXd gram(last + 1, last + 1);
  for (int64_t i = 0; i <= last; ++i) {
    for (int64_t j = 0; j <= i; ++j)
      gram(i, j) = gram(j, i) = sets[i].cwiseProduct(weights).dot(sets[j]);
  }
  const double rounding = 1e-13 * gram.trace();
  for (int64_t i = 0; i < last; ++i) {
    gram.col(i) *= gram(i, i) > rounding ? 1 / gram(i, i) : 0;
    for (int64_t j = 0; j < last; ++j) {
      const double factor = gram(i, j);
      if (j != i) gram.col(j) -= factor * gram.col(i);
    }
  }
  std::vector<double> coefficients(last);
  for (int64_t i = 0; i < last; ++i) coefficients[i] = gram(last, i);
  return coefficients;
}

// Returns the smallest difference that it finds between the last set and a
// combination of the others with whole coefficients.
RowCountVector SmallestDifference(const std::vector<RowCountVector>& sets,
                                  bool by_person) {
  RowCountVector best = sets.back();
  const auto consider = [&](const RowCountVector& difference) {
    if (SizeOfDifference(difference, by_person) <
        SizeOfDifference(best, by_person))
      best = difference;
  };
  const std::vector<double> coefficients = RegressLast(sets);
  // If the groups are barely larger than the difference, a coefficient of 1 is
  // estimated as about one half.
  for (const double bias : {0.5, 0.7}) {
    RowCountVector rest = sets.back();
    for (size_t i = 0; i < coefficients.size(); ++i)
      rest -=
          std::trunc(coefficients[i] + std::copysign(bias, coefficients[i])) *
          sets[i];
    consider(rest);
  }
  for (size_t i = 0; i < coefficients.size(); ++i)
    consider(sets.back() - sets[i]);
  return best;
}

}  // namespace

v1::RowSet EmptyRowSet() {
  v1::RowSet set;
  set.mutable_counts()->Resize(kRowCounts, 0);
  return set;
}

void AddToRowSet(uint64_t hash, v1::RowSet& set) {
  uint32_t* const counts = set.mutable_counts()->mutable_data();
  for (const int bucket : BucketsOf(hash)) ++counts[bucket];
}

uint64_t DigestOf(const v1::RowSet& set) {
  return Checksum(
      absl::string_view(reinterpret_cast<const char*>(set.counts().data()),
                        kRowCounts * sizeof(uint32_t)));
}

int64_t SizeOf(const v1::RowSet& set) {
  return std::llround(CountsOf(set).head(kRowBuckets).sum());
}

// For sets of similar size, a table's sum of squares estimates the number of
// rows in only one of them (Alon, Matias and Szegedy 1996).
bool ShareFewRows(const v1::RowSet& a, const v1::RowSet& b) {
  return (CountsOf(a) - CountsOf(b)).squaredNorm() > CountsOf(a).sum();
}

int64_t DifferenceRule::Apart(const v1::RowSet& a, const v1::RowSet& b) const {
  return SizeOfDifference(CountsOf(a) - CountsOf(b), by_person);
}

bool DifferenceRule::Accepts(const v1::RowSet& a, const v1::RowSet& b) const {
  return ConsistsOf(CountsOf(a) - CountsOf(b), accepted);
}

int DifferenceRule::FindTooClose(
    absl::Span<const v1::RowSet* const> groups,
    absl::Span<const v1::GroupSketch* const> known) const {
  int found = -1;
  for (int i = 0; i < std::ssize(known); ++i) {
    std::vector<RowCountVector> sets;
    for (const v1::RowSet& set : known[i]->groups())
      sets.push_back(CountsOf(set));
    for (const v1::RowSet* const set : groups) sets.push_back(CountsOf(*set));
    const RowCountVector difference = SmallestDifference(sets, by_person);
    if (difference.isZero()) return -1;
    if (found >= 0 || difference == sets.back() ||
        !IsSmall(SizeOfDifference(difference, by_person)) ||
        ConsistsOf(difference, accepted))
      continue;
    // The terms of one model may be close to each other without that answer.
    sets.erase(sets.begin(), sets.begin() + known[i]->groups_size());
    if (known[i]->groups().empty() ||
        SmallestDifference(sets, by_person) != difference)
      found = i;
  }
  return found;
}

bool DifferenceRule::CouldComplete(const v1::GroupSketch& table,
                                   const v1::GroupSketch& other) const {
  if (table.pooled().empty()) return false;
  RowCountVector few = CountsOf(table.groups(0));
  std::vector<RowCountVector> sets;
  for (const v1::RowSet& set : table.pooled())
    few -= sets.emplace_back(CountsOf(set));
  if (ConsistsOf(few, accepted)) return false;
  sets.emplace_back();
  const auto completes = [&](const v1::RowSet& group) {
    sets.back() = CountsOf(group);
    return Apart(group, table.groups(0)) > 0 &&
           SizeOfDifference(SmallestDifference(sets, by_person), by_person) <
               min_persons;
  };
  return std::ranges::any_of(other.groups(), completes) ||
         std::ranges::any_of(other.pooled(), completes);
}

bool DifferenceRule::HasCloseCell(const v1::GroupSketch& table,
                                  const v1::GroupSketch& other) const {
  const v1::RowSet none = EmptyRowSet();
  return std::ranges::any_of(table.cells(), [&](const v1::RowSet& cell) {
    if (std::ranges::count(other.cells(), DigestOf(cell), DigestOf) > 0)
      return false;
    // If the other table lacks a few persons' whole cell, and the partners'
    // cells are the same in both, the totals differ by these persons.
    if (table.rows() != other.rows() && !other.cells().empty() &&
        IsSmall(Apart(cell, none)) && !Accepts(cell, none) &&
        std::ranges::none_of(other.cells(), [&](const v1::RowSet& set) {
          return IsSmall(Apart(set, none));
        })) {
      return true;
    }
    const auto is_close = [&](const v1::RowSet& set) {
      const int64_t apart = Apart(cell, set), a = Apart(cell, none),
                    b = Apart(set, none);
      // Any two small sets differ in few persons, and may share one by chance.
      const int64_t shared = (a + b - apart) / 2;
      return IsSmall(apart) && shared >= 2 &&
             (shared == std::min(a, b) || shared >= apart) &&
             !Accepts(cell, set);
    };
    return std::ranges::any_of(other.groups(), is_close) ||
           std::ranges::any_of(other.cells(), is_close);
  });
}

bool ShareColumn(const v1::GroupSketch& a, const v1::GroupSketch& b) {
  return std::ranges::find_first_of(a.columns(), b.columns()) !=
         a.columns().end();
}

}  // namespace parley

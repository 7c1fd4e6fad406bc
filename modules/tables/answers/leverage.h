// The leverage of rows and persons: the largest share of the squared norm that
// they have in any linear combination of some columns. For a row, this is its
// diagonal element of the hat matrix, as in R's hatvalues(). For a person, it
// is the largest eigenvalue of that matrix's block for the person's rows.
#ifndef PARLEY_MODULES_TABLES_ANSWERS_LEVERAGE_H_
#define PARLEY_MODULES_TABLES_ANSWERS_LEVERAGE_H_

#include <cstdint>
#include <set>
#include <vector>

#include "absl/types/span.h"

namespace parley {

// An orthonormal basis of the columns that have been added. Thread-compatible.
class ColumnSpace {
 public:
  explicit ColumnSpace(int64_t rows) : leverages_(rows) {}

  // Takes a number for each row. If one is not finite, all leverages become
  // infinite. A column that the earlier ones determine to 12 digits changes
  // nothing.
  void Add(absl::Span<const double> column);

  // Returns the persons whose leverage exceeds `limit`. `persons` has each
  // row's person as a small number, or is empty if each row is one.
  std::set<int64_t> Isolated(absl::Span<const int64_t> persons,
                             double limit) const;
  bool Isolates(absl::Span<const int64_t> persons, double limit) const {
    return !Isolated(persons, limit).empty();
  }
  // Returns the persons who, with one other, have almost all of some
  // combination of the columns, as the only two in a category do.
  std::set<int64_t> IsolatedPairs(absl::Span<const int64_t> persons) const;

  void Reserve(int64_t columns) { basis_.reserve(columns * leverages_.size()); }

  const std::vector<double>& leverages() const { return leverages_; }
  // The vectors, one after the other.
  const std::vector<double>& basis() const { return basis_; }

 private:
  // Returns the sum of each person's leverages, which bounds their joint one.
  std::vector<double> TracesOf(absl::Span<const int64_t> persons) const;
  bool Exceeds(const std::vector<int64_t>& rows, double limit) const;

  int64_t rank_ = 0;
  std::vector<double> basis_;
  std::vector<double> leverages_;
};

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_ANSWERS_LEVERAGE_H_

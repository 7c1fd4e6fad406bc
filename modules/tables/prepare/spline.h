// The basis of natural cubic splines that R's splines::ns uses.
#ifndef PARLEY_MODULES_TABLES_PREPARE_SPLINE_H_
#define PARLEY_MODULES_TABLES_PREPARE_SPLINE_H_

#include <vector>

#include "absl/types/span.h"

namespace parley {

// The functions are cubic between the knots, linear beyond the boundary knots,
// and 0 at the lower one. Immutable and thread-safe.
class NaturalSpline {
 public:
  // `knots` includes the boundary knots. Requires at least two, which must be
  // finite and strictly ascending.
  explicit NaturalSpline(absl::Span<const double> knots);

  int size() const { return static_cast<int>(knots_.size()) - 7; }

  // Writes the size() functions' values at `x` to `out`.
  void Evaluate(double x, double* out) const;

 private:
  std::vector<double> knots_;  // Each boundary knot occurs four times.
  // For each B-spline, its weight in each function of the basis.
  std::vector<std::vector<double>> weights_;
};

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_PREPARE_SPLINE_H_

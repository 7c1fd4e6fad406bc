#include "modules/statistics/description/moment_bounds.h"

#include <algorithm>
#include <cmath>

namespace parley {
namespace {

double SumOfSquaredDeviations(const Moments& moments) {
  return moments.rows > 1
             ? moments.sd * moments.sd * static_cast<double>(moments.rows - 1)
             : 0;
}

}  // namespace

BoundedMoments BoundMoments(const v1::DescribeQuestion& question,
                            const DescriptionCounts& counts, int column,
                            int stratum, int64_t unknown) {
  const Moments known = MomentsOf(question, counts, column, stratum);
  const int64_t lacking = counts.Present(column, stratum) - known.rows;
  if (known.rows == 0 || lacking + unknown <= 0) {
    return {{known.mean, known.mean, known.mean},
            {known.sd, known.sd, known.sd}};
  }
  const auto n = static_cast<double>(known.rows);
  const double squares = SumOfSquaredDeviations(known);
  // Further rows cannot reduce the sum of the squared deviations.
  const double least_sd =
      std::sqrt(squares / (n - 1 + static_cast<double>(lacking + unknown)));
  BoundedMoments found = {{known.mean, -INFINITY, INFINITY},
                          {known.sd, least_sd, INFINITY}};
  // If every value is in some sum, the rows that this stratum lacks are among
  // the rows of no released class.
  const Moments rest =
      MomentsOf(question, counts, column, question.classes_size() + 1);
  if (MomentsOf(question, counts, column, 0).rows < counts.Present(column, 0) ||
      lacking < 0 || rest.rows < lacking) {
    return found;
  }
  if (rest.rows == 0) return BoundMoments(question, counts, column, stratum, 0);

  // The stratum has k of the N other rows. Their sum is within
  // sqrt(k (N - k) / N * the squared deviations of all N) of k times the mean
  // of all N (Mallows and Richter 1969, by the Cauchy-Schwarz inequality).
  const auto others = static_cast<double>(rest.rows);
  const auto fewest = static_cast<double>(lacking);
  const double most = std::min(others, fewest + static_cast<double>(unknown));
  const double other_squares = SumOfSquaredDeviations(rest);
  // This k maximizes that distance's share in the stratum's mean.
  const double k = std::clamp(others * n / (2 * n + others), fewest, most);
  const double reach =
      std::sqrt(k * (others - k) / others * other_squares) / (n + k);
  const double gap = rest.mean - known.mean;
  const auto [down, up] =
      std::minmax({gap * fewest / (n + fewest), gap * most / (n + most)});
  found.mean.low = known.mean + down - reach;
  found.mean.high = known.mean + up + reach;
  // The squares about the known mean are at least those about the true mean.
  found.sd.high = std::sqrt((squares + other_squares + others * gap * gap) /
                            (n - 1 + fewest));
  return found;
}

}  // namespace parley

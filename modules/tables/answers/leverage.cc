#include "modules/tables/answers/leverage.h"

#include <Eigen/Cholesky>
#include <Eigen/Core>
#include <algorithm>
#include <cmath>
#include <cstdint>
#include <map>
#include <utility>
#include <vector>

#include "absl/types/span.h"

namespace parley {
namespace {

// Returns the rows of each person whose trace exceeds `limit`.
std::map<int64_t, std::vector<int64_t>> RowsAbove(
    absl::Span<const int64_t> persons, const std::vector<double>& traces,
    double limit) {
  std::map<int64_t, std::vector<int64_t>> rows;
  const size_t count = persons.empty() ? traces.size() : persons.size();
  for (int64_t i = 0; std::cmp_less(i, count); ++i) {
    const int64_t person = persons.empty() ? i : persons[i];
    if (traces[person] > limit) rows[person].push_back(i);
  }
  return rows;
}

}  // namespace

void ColumnSpace::Add(absl::Span<const double> column) {
  const int64_t rows = std::ssize(leverages_);
  if (rank_ == rows) return;
  const Eigen::Map<const Eigen::VectorXd> given(column.data(), rows);
  if ((0 * given).sum() != 0) {  // Unlike allFinite, this is vectorized.
    leverages_.assign(rows, INFINITY);
    return;
  }
  const double largest = given.cwiseAbs().maxCoeff();
  if (largest == 0) return;
  Eigen::VectorXd x = given / largest;
  x.normalize();
  // Gram-Schmidt. A second pass removes the rounding errors of a cancellation.
  const Eigen::Map<const Eigen::MatrixXd> basis(basis_.data(), rows, rank_);
  // Most of it is against the constant first column, so a long column loses
  // that part beforehand. Stored sketches are short, and keep their bits.
  double enough = 0.5;
  if (rows > 10'000 && rank_ > 0) {
    x -= basis.col(0).dot(x) * basis.col(0);
    enough *= x.squaredNorm();
  }
  for (int pass = 0; pass < 2 && rank_ > 0; ++pass) {
    const Eigen::VectorXd projection = basis.transpose() * x;
    x.noalias() -= basis * projection;
    if (x.squaredNorm() > enough) break;
  }
  if (x.norm() < 1e-12) return;
  x.normalize();
  for (int64_t i = 0; i < rows; ++i) leverages_[i] += x[i] * x[i];
  basis_.insert(basis_.end(), x.data(), x.data() + rows);
  ++rank_;
}

std::vector<double> ColumnSpace::TracesOf(
    absl::Span<const int64_t> persons) const {
  if (persons.empty()) return leverages_;
  std::vector<double> traces(std::ranges::max(persons) + 1);
  for (size_t i = 0; i < persons.size(); ++i)
    traces[persons[i]] += leverages_[i];
  return traces;
}

bool ColumnSpace::Exceeds(const std::vector<int64_t>& rows,
                          double limit) const {
  if (std::ranges::any_of(rows,
                          [&](int64_t i) { return leverages_[i] > limit; }))
    return true;
  const Eigen::Map<const Eigen::MatrixXd> basis(basis_.data(),
                                                std::ssize(leverages_), rank_);
  Eigen::MatrixXd own(rows.size(), rank_);
  for (int64_t i = 0; i < std::ssize(rows); ++i)
    own.row(i) = basis.row(rows[i]);
  // Both products have the same largest eigenvalue.
  if (own.rows() > own.cols()) own.transposeInPlace();
  Eigen::MatrixXd slack = -own * own.transpose();
  slack.diagonal().array() += limit;
  return slack.llt().info() != Eigen::Success;
}

std::set<int64_t> ColumnSpace::Isolated(absl::Span<const int64_t> persons,
                                        double limit) const {
  limit += 1e-9;  // A leverage that equals the limit must pass.
  std::set<int64_t> isolated;
  for (const auto& [person, rows] :
       RowsAbove(persons, TracesOf(persons), limit)) {
    if (Exceeds(rows, limit)) isolated.insert(person);
  }
  return isolated;
}

std::set<int64_t> ColumnSpace::IsolatedPairs(
    absl::Span<const int64_t> persons) const {
  constexpr double kAlmostAll = 0.99;
  const std::vector<double> traces = TracesOf(persons);
  std::set<int64_t> isolated;
  const double largest = traces.empty() ? 0 : std::ranges::max(traces);
  if (largest <= kAlmostAll / 2) return isolated;
  const auto candidates = RowsAbove(persons, traces, kAlmostAll - largest);
  for (const auto& [first, first_rows] : candidates) {
    if (traces[first] <= kAlmostAll / 2) continue;
    for (const auto& [second, second_rows] : candidates) {
      if (second == first || traces[second] > traces[first] ||
          traces[first] + traces[second] <= kAlmostAll) {
        continue;
      }
      std::vector<int64_t> both = first_rows;
      both.insert(both.end(), second_rows.begin(), second_rows.end());
      if (Exceeds(both, kAlmostAll)) isolated.insert({first, second});
    }
  }
  return isolated;
}

}  // namespace parley

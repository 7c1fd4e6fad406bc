#include "modules/tables/answers/leverage.h"

#include <Eigen/Cholesky>
#include <Eigen/Core>
#include <algorithm>
#include <cmath>
#include <cstdint>
#include <map>
#include <vector>

#include "absl/types/span.h"

namespace parley {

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

bool ColumnSpace::Isolates(absl::Span<const int64_t> persons,
                           double limit) const {
  limit += 1e-9;  // A leverage that equals the limit must pass.
  const int64_t rows = std::ssize(leverages_);
  if (std::ranges::any_of(leverages_, [&](double x) { return x > limit; }))
    return true;
  if (persons.empty()) return false;
  // The trace of a person's block bounds its eigenvalues.
  std::vector<double> traces(std::ranges::max(persons) + 1);
  for (int64_t i = 0; i < rows; ++i) traces[persons[i]] += leverages_[i];
  std::map<int64_t, std::vector<int64_t>> candidates;
  for (int64_t i = 0; i < rows; ++i) {
    if (traces[persons[i]] > limit) candidates[persons[i]].push_back(i);
  }
  const Eigen::Map<const Eigen::MatrixXd> basis(basis_.data(), rows, rank_);
  for (const auto& [person, own] : candidates) {
    Eigen::MatrixXd slack = limit * Eigen::MatrixXd::Identity(rank_, rank_);
    for (const int64_t i : own)
      slack -= basis.row(i).transpose() * basis.row(i);
    if (slack.llt().info() != Eigen::Success) return true;
  }
  return false;
}

}  // namespace parley

#include "modules/papers/analysis/implicit_bias_theory.h"

#include <Eigen/Cholesky>
#include <Eigen/Core>
#include <algorithm>
#include <cmath>
#include <limits>
#include <utility>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "common/base/random.h"
#include "common/base/status_macros.h"
#include "common/model/direction.h"

namespace parley {
namespace {

// Support vectors × features, which lie in memory as they are.
constexpr int64_t kMaxSupportNumbers = 20'000'000;
// A dual below this share of the largest counts as none.
constexpr double kSmallDual = 1e-6;
// A row with less than this z·ŵ is on the margin.
constexpr double kBeyondMargin = 1 + 1e-6;

// A row as numbers.
Eigen::VectorXd RowOf(const SignedRows& rows, int64_t n) {
  Eigen::VectorXd row = Eigen::VectorXd::Zero(rows.features());
  rows.Add(n, 1, absl::MakeSpan(row.data(), row.size()));
  return row;
}

// The points from `end`/10 to `end`, as y against ln t; none where the curve
// begins later.
struct Decade {
  Decade(absl::Span<const double> t, absl::Span<const double> all, double end) {
    constexpr double kSlack = 1 + 1e-9;
    if (t.front() > end / 10 * kSlack) return;
    for (size_t i = 0; i < t.size(); ++i) {
      if (t[i] * kSlack < end / 10 || t[i] > end * kSlack) continue;
      x.push_back(std::log(t[i]));
      y.push_back(all[i]);
    }
  }

  std::vector<double> x, y;
};

absl::StatusOr<DecadeSlope> FitDecade(absl::Span<const double> t,
                                      absl::Span<const double> y) {
  const Decade last(t, y, t.back()), before(t, y, t.back() / 10);
  const absl::StatusOr<LineFit> line = FitLine(last.x, last.y);
  if (!line.ok()) {
    return absl::FailedPreconditionError(
        "too few rounds to fit the convergence rate: the last 90 % of the run "
        "has fewer than 3 measurements; run more rounds");
  }
  DecadeSlope slope;
  slope.line = *line;
  for (size_t i = 1; i < last.x.size(); ++i) {
    const double here =
        (last.y[i] - last.y[i - 1]) / (last.x[i] - last.x[i - 1]);
    slope.within = std::max(slope.within, std::abs(here - line->slope));
  }
  if (const auto fit = FitLine(before.x, before.y); fit.ok()) {
    slope.before = fit->slope;
  }
  return slope;
}

}  // namespace

std::optional<double> TimeOfRound(double step_size, int64_t steps,
                                  double proximal) {
  const double count = static_cast<double>(steps), pull = step_size * proximal;
  if (pull == 0) return step_size * count;
  if (pull >= 2) return std::nullopt;
  if (pull >= 1) return (1 - std::pow(1 - pull, count)) / proximal;
  return -std::expm1(count * std::log1p(-pull)) / proximal;
}

absl::StatusOr<DirectionFits> FitDirection(const DirectionCurve& curve,
                                           double margin) {
  if (curve.t.empty()) {
    return absl::FailedPreconditionError(
        "cannot fit the convergence rate: no rounds were measured");
  }
  std::vector<double> inverse_gap, loss;
  for (size_t i = 0; i < curve.t.size(); ++i) {
    inverse_gap.push_back(1 / curve.gap[i]);
    loss.push_back(std::exp(curve.log_loss[i] + std::log(curve.t[i]) +
                            2 * std::log(margin)));
  }
  DirectionFits fits;
  PARLEY_ASSIGN_OR_RETURN(fits.inverse_gap, FitDecade(curve.t, inverse_gap));
  PARLEY_ASSIGN_OR_RETURN(fits.norm, FitDecade(curve.t, curve.norm));
  if (fits.norm.line.slope == 0) {
    return absl::FailedPreconditionError(
        "cannot fit the convergence rate: the model's norm is not changing");
  }
  fits.first = std::ssize(curve.t) - fits.norm.line.points;
  fits.loss_least = *std::min_element(loss.begin() + fits.first, loss.end());
  fits.loss_most = *std::max_element(loss.begin() + fits.first, loss.end());
  fits.loss_last = loss.back();
  return fits;
}

double NextMargin(const SignedRows& rows, const MaxMargin& max_margin) {
  double least = std::numeric_limits<double>::infinity();
  for (const double margin : rows.Margins(max_margin.w)) {
    if (margin >= kBeyondMargin) least = std::min(least, margin);
  }
  return least;
}

absl::StatusOr<LimitOffset> FindLimitOffset(const SignedRows& rows,
                                            absl::Span<const double> weights,
                                            const MaxMargin& max_margin) {
  if (max_margin.verdict != Separability::kSeparable) {
    return absl::FailedPreconditionError(
        "cannot predict the convergence rate: the data is not known to be "
        "linearly separable");
  }
  const std::vector<double>& alpha = max_margin.alpha;
  const double largest = *std::max_element(alpha.begin(), alpha.end());
  std::vector<int64_t> support;
  const std::vector<double> margins = rows.Margins(max_margin.w);
  for (int64_t n = 0; n < rows.rows(); ++n) {
    if (alpha[n] > kSmallDual * largest) {
      support.push_back(n);
    } else if (margins[n] < kBeyondMargin) {
      return absl::FailedPreconditionError(absl::StrCat(
          "cannot predict the convergence rate for this data: row ", n,
          " lies on the SVM margin, but its dual variable is almost 0"));
    }
  }
  const int64_t count = static_cast<int64_t>(support.size());
  if (count > kMaxSupportNumbers / rows.features()) {
    return absl::FailedPreconditionError(
        absl::StrCat("too many support vectors (", count,
                     ") to compute the theoretical rate of convergence to the "
                     "max-margin direction"));
  }
  const auto map = [](const std::vector<double>& v) {
    return Eigen::Map<const Eigen::VectorXd>(v.data(), v.size());
  };
  Eigen::MatrixXd z(rows.features(), count);
  Eigen::VectorXd target(count);
  for (int64_t k = 0; k < count; ++k) {
    z.col(k) = RowOf(rows, support[k]);
    target[k] = std::log(weights[support[k]] / alpha[support[k]]);
  }
  // The w̃ of least norm with z_k·w̃ = target_k.
  const Eigen::MatrixXd gram = z.transpose() * z;
  const Eigen::LDLT<Eigen::MatrixXd> solve(gram);
  const Eigen::VectorXd pivots = solve.vectorD();
  if (solve.info() != Eigen::Success ||
      !(pivots.minCoeff() > 1e-10 * pivots.maxCoeff())) {
    return absl::FailedPreconditionError(
        "cannot predict the convergence rate for this data: its support "
        "vectors are linearly dependent, so the SVM dual variables are not "
        "unique");
  }
  const Eigen::VectorXd offset = z * solve.solve(target);
  const Eigen::VectorXd unit = map(max_margin.w).normalized();
  const double across = (offset - offset.dot(unit) * unit).norm();
  if (!(across > 1e-9 * offset.norm())) {
    return absl::FailedPreconditionError(
        "cannot predict the convergence rate for this data: its support "
        "vectors are a degenerate case (they move the weights only parallel to "
        "the max-margin direction)");
  }
  LimitOffset result;
  result.inverse_gap_slope = 1 / (max_margin.margin * across);
  result.spans_rows = true;
  for (int64_t n = 0; n < rows.rows() && result.spans_rows; ++n) {
    const Eigen::VectorXd row = RowOf(rows, n);
    const Eigen::VectorXd beside = row - z * solve.solve(z.transpose() * row);
    result.spans_rows = beside.norm() <= 1e-6 * row.norm();
  }
  return result;
}

absl::StatusOr<std::vector<double>> FirstOrderBias(
    absl::Span<const SignedRows> clients, absl::Span<const double> shares,
    absl::Span<const double> minimum) {
  const int64_t features = static_cast<int64_t>(minimum.size());
  if (features > kMaxBiasFeatures) {
    return absl::FailedPreconditionError(absl::StrCat(
        "cannot predict the final weights: computing the Hessian for ",
        features, " features would take too long (the maximum is ",
        kMaxBiasFeatures, ")"));
  }
  Eigen::MatrixXd hessian = Eigen::MatrixXd::Zero(features, features);
  Eigen::VectorXd sum = Eigen::VectorXd::Zero(features);
  for (size_t i = 0; i < clients.size(); ++i) {
    const SignedRows& rows = clients[i];
    const double weight = 1 / static_cast<double>(rows.rows());
    const std::vector<double> margins = rows.Margins(minimum);
    Eigen::MatrixXd own = Eigen::MatrixXd::Zero(features, features);
    Eigen::VectorXd gradient = Eigen::VectorXd::Zero(features);
    for (int64_t n = 0; n < rows.rows(); ++n) {
      // log(1 + exp(−m)): slope −σ(−m), curvature σ(m)·σ(−m).
      const double slope = 1 / (1 + std::exp(margins[n]));
      const Eigen::VectorXd z = RowOf(rows, n);
      gradient -= weight * slope * z;
      own.selfadjointView<Eigen::Lower>().rankUpdate(
          z, weight * slope * (1 - slope));
    }
    own = own.selfadjointView<Eigen::Lower>();
    hessian += shares[i] * own;
    sum += shares[i] * (own * gradient);
  }
  const Eigen::LDLT<Eigen::MatrixXd> solve(hessian);
  const Eigen::VectorXd pivots = solve.vectorD();
  if (solve.info() != Eigen::Success ||
      !(pivots.minCoeff() > 1e-14 * pivots.maxCoeff())) {
    return absl::FailedPreconditionError(
        "cannot predict the final weights: the Hessian at the minimum of the "
        "loss is singular");
  }
  const Eigen::VectorXd bias = solve.solve(sum);
  return std::vector<double>(bias.data(), bias.data() + bias.size());
}

double LargestCurvature(absl::Span<const SignedRows> clients,
                        absl::Span<const double> minimum) {
  constexpr int kPowers = 100;
  double largest = 0;
  Rng rng(1, "curvature");
  for (const SignedRows& rows : clients) {
    std::vector<double> curvatures = rows.Margins(minimum), v(minimum.size());
    for (double& m : curvatures) {
      m = 1 / (2 + 2 * std::cosh(m)) / static_cast<double>(rows.rows());
    }
    for (double& x : v) x = rng.Normal();
    double norm = Norm(v);
    for (int i = 0; i < kPowers && norm > 0; ++i) {
      std::vector<double> next(v.size());
      for (int64_t n = 0; n < rows.rows(); ++n) {
        rows.Add(n, curvatures[n] * rows.Dot(n, v) / norm,
                 absl::MakeSpan(next));
      }
      v = std::move(next);
      norm = Norm(v);
    }
    largest = std::max(largest, norm);
  }
  return largest;
}

}  // namespace parley

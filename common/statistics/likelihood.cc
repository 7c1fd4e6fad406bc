#include "common/statistics/likelihood.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "common/kernels/kernels.h"

namespace parley {
namespace {

// Adds up weighted outer products of vectors, a block of them at a time.
class OuterProducts {
 public:
  explicit OuterProducts(int64_t width)
      : width_(width),
        plain_(kBlock * width),
        weighted_(kBlock * width),
        sum_(width * width) {}

  // Returns where to write the next vector, before calling Add.
  double* next() { return &plain_[count_ * width_]; }
  void Add(double weight) {
    const double* const from = next();
    double* const to = &weighted_[count_ * width_];
    for (int64_t j = 0; j < width_; ++j) to[j] = weight * from[j];
    if (++count_ == kBlock) Flush();
  }
  std::vector<double> Sum() && {
    if (count_ > 0) Flush();
    return std::move(sum_);
  }

 private:
  static constexpr int64_t kBlock = 128;

  void Flush() {
    KernelsFor<double>().gemm(true, false, width_, width_,
                              std::exchange(count_, 0), 1, weighted_.data(),
                              plain_.data(), 1, sum_.data());
  }

  const int64_t width_;
  int64_t count_ = 0;
  std::vector<double> plain_, weighted_, sum_;
};

// Returns the α at which the probabilities 1/(1 + exp(−score − α)) add up to
// `events`, by Newton's method within a bracket.
double LogisticIntercept(const std::vector<double>& scores, double events) {
  const double base =
      std::log(events / (static_cast<double>(scores.size()) - events));
  const auto [least, most] = std::ranges::minmax(scores);
  double low = base - most;
  double high = base - least;
  double alpha = std::clamp(base, low, high);
  constexpr int kMaxSteps = 200;
  for (int i = 0; i < kMaxSteps && low < high; ++i) {
    // Whole numbers are kept apart, so that the tails keep their digits.
    double whole = events;
    double tails = 0;
    double curvature = 0;
    for (const double score : scores) {
      const double tail = 1 / (1 + std::exp(std::abs(score + alpha)));
      whole -= score + alpha > 0 ? 1 : 0;
      tails += score + alpha > 0 ? tail : -tail;
      curvature += tail * (1 - tail);
    }
    const double slope = whole + tails;
    if (slope == 0) break;
    const double step = slope / curvature;
    if (std::abs(step) < 1e-9) return alpha + step;
    (slope > 0 ? low : high) = alpha;
    alpha += step;
    if (!(alpha > low && alpha < high)) alpha = low / 2 + high / 2;
  }
  return alpha;
}

}  // namespace

Likelihood::Likelihood(const FitShape& shape, const Batch<double>& rows)
    : shape_(shape),
      rows_(rows),
      origin_(shape.terms()),
      slopes_(rows.rows),
      weights_(rows.rows) {
  for (int64_t i = 0; i < rows.rows; ++i) {
    const double y = rows.target[i];
    events_ += shape.family == Family::kLogistic ? (y > 0 ? 1 : 0) : y;
    if (shape.family != Family::kPoisson) continue;
    int sign;  // Unlike lgamma, lgamma_r is thread-safe.
    log_factorials_ += lgamma_r(y + 1, &sign);
    if (rows.features > shape.features) {
      offsets_.push_back(std::log(Duration(i)));
    }
  }
  if (shape.intercept == FitShape::Intercept::kPerSite) {
    origin_ = Centre(0, std::vector<double>(rows.rows, 1));
    if (shape.family == Family::kLinear) target_origin_ = rows.target[0];
  }
  if (shape.family != Family::kCox) return;
  std::vector<double> times(rows.rows);
  for (int64_t i = 0; i < rows.rows; ++i) times[i] = Duration(i);
  risk_sets_.emplace(times,
                     std::vector<bool>(rows.target, rows.target + rows.rows));
  if (events_ == 0) return;
  for (const int64_t row : risk_sets_->at_risk()) weights_[row] = 1;
  origin_ = Centre(risk_sets_->at_risk()[0], weights_);
}

// Only CSV files have durations, and their rows are dense.
double Likelihood::Duration(int64_t row) const {
  return rows_.dense[row * rows_.features + shape_.features];
}

void Likelihood::Read(int64_t row, const std::vector<double>& centre,
                      double* out) const {
  const int64_t features = shape_.features;
  if (rows_.sparse()) {
    for (int64_t j = 0; j < features; ++j) out[j] = -centre[j];
    for (int64_t k = rows_.row_begin[row]; k < rows_.row_begin[row + 1]; ++k) {
      out[rows_.column[k]] += rows_.value[k];
    }
  } else {
    const double* const x = rows_.dense + row * rows_.features;
    for (int64_t j = 0; j < features; ++j) out[j] = x[j] - centre[j];
  }
  if (shape_.terms() > features) out[features] = 1;
}

std::vector<double> Likelihood::Centre(
    int64_t first, const std::vector<double>& weights) const {
  const int64_t terms = shape_.terms();
  std::vector<double> centre(terms), sum(terms), x(terms);
  Read(first, sum, centre.data());
  double total = 0;
  for (int64_t i = 0; i < rows_.rows; ++i) {
    Read(i, centre, x.data());
    for (int64_t j = 0; j < terms; ++j) sum[j] += weights[i] * x[j];
    total += weights[i];
  }
  for (int64_t j = 0; j < terms && total > 0; ++j) centre[j] += sum[j] / total;
  return centre;
}

double Likelihood::BestIntercept(const std::vector<double>& scores) const {
  if (shape_.family == Family::kLogistic) {
    return LogisticIntercept(scores, events_);
  }
  double sum = 0;
  if (shape_.family == Family::kPoisson) {
    const double highest = std::ranges::max(scores);
    for (const double score : scores) sum += std::exp(score - highest);
    return std::log(events_ / sum) - highest;
  }
  for (int64_t i = 0; i < rows_.rows; ++i) {
    sum += rows_.target[i] - target_origin_ - scores[i];
  }
  return sum / static_cast<double>(rows_.rows);
}

double Likelihood::OfOutcomes(const std::vector<double>& scores,
                              double intercept) {
  double sum = 0;
  for (int64_t i = 0; i < rows_.rows; ++i) {
    const double y = rows_.target[i];
    const double z = scores[i] + intercept;
    if (shape_.family == Family::kLinear) {
      slopes_[i] = y - target_origin_ - z;
      weights_[i] = 1;
      sum -= slopes_[i] * slopes_[i] / 2;
    } else if (shape_.family == Family::kPoisson) {
      weights_[i] = std::exp(z);
      slopes_[i] = y - weights_[i];
      sum += y * z - weights_[i];
    } else {  // y is ±1.
      const double odds = std::exp(-std::abs(z));
      const double likelier = 1 / (1 + odds);
      slopes_[i] = y * (y * z > 0 ? odds * likelier : likelier);
      weights_[i] = odds * likelier * likelier;
      sum += std::min(y * z, 0.0) - std::log1p(odds);
    }
  }
  return sum - log_factorials_;
}

double Likelihood::OfSurvival(const std::vector<double>& scores) {
  const double log_likelihood = risk_sets_->SetScores(scores);
  weights_ = risk_sets_->Spread();
  for (int64_t i = 0; i < rows_.rows; ++i) {
    slopes_[i] = rows_.target[i] - weights_[i];
  }
  return log_likelihood;
}

Derivatives Likelihood::At(absl::Span<const double> coefficients) {
  const Kernels<double>& kernels = KernelsFor<double>();
  const int64_t terms = shape_.terms();
  const auto rows = static_cast<double>(rows_.rows);
  Derivatives d = {.gradient = std::vector<double>(terms),
                   .information = std::vector<double>(terms * terms),
                   .rows = rows_.rows,
                   .events = events_};
  const bool profiled = shape_.intercept == FitShape::Intercept::kPerSite;
  if (profiled && shape_.family != Family::kLinear &&
      (events_ == 0 ||
       (shape_.family == Family::kLogistic && events_ == rows))) {
    // An infinite intercept fits these rows exactly, whatever the coefficients.
    d.uniform_sites = 1;
    return d;
  }

  std::vector<double> scores(rows_.rows), x(terms);
  for (int64_t i = 0; i < rows_.rows; ++i) {
    Read(i, origin_, x.data());
    scores[i] = kernels.dot(terms, x.data(), coefficients.data()) +
                (offsets_.empty() ? 0 : offsets_[i]);
  }
  const double intercept = profiled ? BestIntercept(scores) : 0;
  d.log_likelihood =
      risk_sets_ ? OfSurvival(scores) : OfOutcomes(scores, intercept);
  if (profiled) {
    d.intercept_rows = rows_.rows;
    d.intercept_sum =
        rows * (intercept + target_origin_ -
                kernels.dot(terms, origin_.data(), coefficients.data()));
  }

  // Centring by the weights gives the Schur complement of the intercept.
  const std::vector<double> centre = profiled ? Centre(0, weights_) : origin_;
  OuterProducts information(terms);
  for (int64_t i = 0; i < rows_.rows; ++i) {
    Read(i, centre, information.next());
    kernels.axpy(terms, slopes_[i], information.next(), d.gradient.data());
    information.Add(weights_[i]);
  }
  if (risk_sets_) {
    risk_sets_->ForEachMean(
        terms, [&](int64_t row, double* out) { Read(row, centre, out); },
        [&](const double* mean) {
          std::copy_n(mean, terms, information.next());
          information.Add(-1);
        });
  }
  d.information = std::move(information).Sum();
  return d;
}

}  // namespace parley

#include "modules/statistics/fit/likelihood.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "absl/functional/function_ref.h"
#include "common/kernels/kernels.h"
#include "modules/statistics/math/coarse_weight.h"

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

// Returns the α at which the weighted probabilities 1/(1 + exp(−score − α)) add
// up to the events, by Newton's method within a bracket.
double LogisticIntercept(const std::vector<double>& scores,
                         absl::FunctionRef<double(int64_t)> weight_of,
                         const WeightedSums& sums) {
  const double events = sums.events;
  const double base = std::log(events / (sums.weights - events));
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
    for (int64_t row = 0; row < std::ssize(scores); ++row) {
      const double z = scores[row] + alpha;
      const double weight = weight_of(row);
      const double tail = 1 / (1 + std::exp(std::abs(z)));
      whole -= z > 0 ? weight : 0;
      tails += weight * (z > 0 ? tail : -tail);
      curvature += weight * tail * (1 - tail);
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

// Replaces each run of times that differ only by rounding errors with its first
// one, as the option timefix of R's coxph does.
void MergeCloseTimes(std::vector<double>& times, std::vector<double>& entries) {
  std::vector<std::pair<double, double*>> all;
  double sum = 0;
  for (std::vector<double>* const column : {&times, &entries}) {
    for (double& time : *column) {
      all.emplace_back(time, &time);
      sum += std::abs(time);
    }
  }
  std::ranges::sort(all);
  const double tolerance = 0x1p-26 * sum / static_cast<double>(all.size());
  for (size_t i = 1; i < all.size(); ++i) {
    if (all[i].first - all[i - 1].first > tolerance) continue;
    *all[i].second = *all[i - 1].second;
  }
  for (size_t i = 0; i < entries.size(); ++i) {
    entries[i] = std::min(entries[i], std::nextafter(times[i], -INFINITY));
  }
}

std::vector<std::vector<int64_t>> RowsByValue(
    const std::vector<double>& column) {
  std::vector<std::vector<int64_t>> groups;
  absl::flat_hash_map<double, size_t> places;
  for (int64_t i = 0; i < std::ssize(column); ++i) {
    const auto [place, is_new] = places.emplace(column[i], groups.size());
    if (is_new) groups.emplace_back();
    groups[place->second].push_back(i);
  }
  return groups;
}

}  // namespace

Likelihood::Likelihood(const FitShape& shape, const Batch<double>& rows)
    : shape_(shape),
      rows_(rows),
      origin_(shape.terms()),
      slopes_(rows.rows),
      weights_(rows.rows) {
  int64_t column = shape.features;
  const auto take = [&](bool present) {
    return present ? Column(column++) : std::vector<double>();
  };
  std::vector<double> durations =
      take(rows.features > shape.features + shape.auxiliary());
  row_weights_ = take(shape.weights);
  offsets_ = take(shape.offset);
  entries_ = take(shape.entry);
  clusters_ = RowsByValue(take(shape.cluster));
  strata_ = take(shape.stratum);
  const bool poisson = shape.family == Family::kPoisson;
  const bool logistic = shape.family == Family::kLogistic;
  if (poisson && !durations.empty()) offsets_.resize(rows.rows);
  for (int64_t i = 0; i < rows.rows; ++i) {
    const double y = logistic ? std::max(rows.target[i], 0.0) : rows.target[i];
    events_ += y;
    sums_.weights += Weight(i);
    sums_.events += Weight(i) * y;
    if (logistic && shape.offset) sums_.offsets += Weight(i) * offsets_[i];
    if (shape.family == Family::kLinear && shape.weights) {
      sums_.log_weights += std::log(Weight(i));
    }
    if (!poisson) continue;
    int sign;  // Unlike lgamma, lgamma_r is thread-safe.
    log_factorials_ += Weight(i) * lgamma_r(y + 1, &sign);
    if (y > 0) saturated_ += Weight(i) * y * (std::log(y) - 1);
    if (!durations.empty()) offsets_[i] += std::log(durations[i]);
  }
  if (shape.intercept == FitShape::Intercept::kPerSite) {
    origin_ = Centre(0, std::vector<double>(rows.rows, 1));
    if (shape.family == Family::kLinear) target_origin_ = rows.target[0];
  }
  if (shape.family != Family::kCox) return;
  times_ = std::move(durations);
  if (shape.merges_times) MergeCloseTimes(times_, entries_);
  risk_sets_.emplace(times_,
                     std::vector<bool>(rows.target, rows.target + rows.rows),
                     RiskSets::Options{row_weights_, entries_, strata_});
  if (events_ == 0) return;
  for (const int64_t row : risk_sets_->at_risk()) weights_[row] = 1;
  origin_ = Centre(risk_sets_->at_risk()[0], weights_);
}

// Only CSV files have columns beyond the features, and their rows are dense.
std::vector<double> Likelihood::Column(int64_t column) const {
  std::vector<double> values(rows_.rows);
  for (int64_t i = 0; i < rows_.rows; ++i) {
    values[i] = rows_.dense[i * rows_.features + column];
  }
  return values;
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

std::vector<double> Likelihood::Scores(
    absl::Span<const double> coefficients) const {
  const Kernels<double>& kernels = KernelsFor<double>();
  std::vector<double> scores(rows_.rows), x(shape_.terms());
  for (int64_t i = 0; i < rows_.rows; ++i) {
    Read(i, origin_, x.data());
    scores[i] = kernels.dot(shape_.terms(), x.data(), coefficients.data()) +
                (offsets_.empty() ? 0 : offsets_[i]);
  }
  return scores;
}

double Likelihood::BestIntercept(const std::vector<double>& scores) const {
  if (shape_.family == Family::kLogistic) {
    return LogisticIntercept(
        scores, [this](int64_t row) { return Weight(row); }, sums_);
  }
  double sum = 0;
  if (shape_.family == Family::kPoisson) {
    const double highest = std::ranges::max(scores);
    for (int64_t i = 0; i < rows_.rows; ++i) {
      sum += Weight(i) * std::exp(scores[i] - highest);
    }
    return std::log(sums_.events / sum) - highest;
  }
  for (int64_t i = 0; i < rows_.rows; ++i) {
    sum += Weight(i) * (rows_.target[i] - target_origin_ - scores[i]);
  }
  return sum / sums_.weights;
}

double Likelihood::OfOutcomes(const std::vector<double>& scores,
                              double intercept) {
  double sum = 0;
  for (int64_t i = 0; i < rows_.rows; ++i) {
    const double y = rows_.target[i];
    const double z = scores[i] + intercept;
    const double weight = Weight(i);
    if (shape_.family == Family::kLinear) {
      slopes_[i] = y - target_origin_ - z;
      weights_[i] = 1;
      sum -= weight * slopes_[i] * slopes_[i] / 2;
    } else if (shape_.family == Family::kPoisson) {
      weights_[i] = std::exp(z);
      slopes_[i] = y - weights_[i];
      sum += weight * (y * z - weights_[i]);
    } else {  // y is ±1.
      const double odds = std::exp(-std::abs(z));
      const double likelier = 1 / (1 + odds);
      slopes_[i] = y * (y * z > 0 ? odds * likelier : likelier);
      weights_[i] = odds * likelier * likelier;
      sum += weight * (std::min(y * z, 0.0) - std::log1p(odds));
    }
    slopes_[i] *= weight;
    weights_[i] *= weight;
  }
  return sum - log_factorials_;
}

double Likelihood::OfSurvival(const std::vector<double>& scores) {
  const double log_likelihood = risk_sets_->SetScores(scores);
  weights_ = risk_sets_->Spread();
  for (int64_t i = 0; i < rows_.rows; ++i) {
    slopes_[i] = Weight(i) * rows_.target[i] - weights_[i];
  }
  return log_likelihood;
}

std::vector<double> Likelihood::WeighByTime(v1::FitRequest::Kind kind) {
  std::vector<double> factors;
  std::ranges::fill(slopes_, 0);
  for (const RiskSets::Event& event : risk_sets_->events()) {
    double factor = times_[event.row];
    if (shape_.hazards_test == FitShape::TimeScale::kLog) {
      factor = std::log(factor);
    }
    if (kind == v1::FitRequest::SQUARED_TIMES) factor *= factor;
    factors.push_back(factor);
    slopes_[event.row] = Weight(event.row) * factor;
  }
  weights_ = risk_sets_->Spread(factors);
  for (int64_t i = 0; i < rows_.rows; ++i) slopes_[i] -= weights_[i];
  return factors;
}

Derivatives Likelihood::ValueAt(absl::Span<const double> coefficients) {
  const Kernels<double>& kernels = KernelsFor<double>();
  const int64_t terms = shape_.terms();
  const auto rows = static_cast<double>(rows_.rows);
  Derivatives d = {.gradient = std::vector<double>(terms),
                   .information = std::vector<double>(terms * terms),
                   .rows = rows_.rows,
                   .events = events_};
  if (shape_.weights || shape_.offset) d.weighted = sums_;
  const bool profiled = shape_.intercept == FitShape::Intercept::kPerSite;
  if (profiled && shape_.family != Family::kLinear &&
      (events_ == 0 ||
       (shape_.family == Family::kLogistic && events_ == rows))) {
    // An infinite intercept fits these rows exactly, whatever the coefficients.
    d.uniform_sites = 1;
    return d;
  }

  const std::vector<double> scores = Scores(coefficients);
  const double intercept = profiled ? BestIntercept(scores) : 0;
  d.log_likelihood =
      risk_sets_ ? OfSurvival(scores) : OfOutcomes(scores, intercept);
  if (profiled) {
    d.intercept_rows = rows_.rows;
    d.intercept_sum =
        rows * (intercept + target_origin_ -
                kernels.dot(terms, origin_.data(), coefficients.data()));
  }
  return d;
}

Derivatives Likelihood::At(absl::Span<const double> coefficients,
                           v1::FitRequest::Kind kind) {
  Derivatives d = ValueAt(coefficients);
  if (kind == v1::FitRequest::GRADIENT_PRODUCTS && shape_.cluster) {
    d.extras = {static_cast<double>(clusters_.size())};
  }
  if (d.uniform_sites > 0) return d;
  // Centring by the weights gives the Schur complement of the intercept.
  const std::vector<double> centre =
      shape_.intercept == FitShape::Intercept::kPerSite ? Centre(0, weights_)
                                                        : origin_;
  if (kind == v1::FitRequest::GRADIENT_PRODUCTS) {
    d.information = GradientProducts(centre);
  } else if (kind == v1::FitRequest::DERIVATIVES) {
    Differentiate(centre, {}, d);
  } else {
    Differentiate(centre, WeighByTime(kind), d);
  }
  return d;
}

void Likelihood::Differentiate(const std::vector<double>& centre,
                               const std::vector<double>& factors,
                               Derivatives& d) const {
  const Kernels<double>& kernels = KernelsFor<double>();
  const int64_t terms = shape_.terms();
  const bool divided = shape_.entry || shape_.stratum;
  std::vector<double> squares(divided ? terms : 0);
  OuterProducts information(terms);
  for (int64_t i = 0; i < rows_.rows; ++i) {
    double* const x = information.next();
    Read(i, centre, x);
    kernels.axpy(terms, slopes_[i], x, d.gradient.data());
    for (size_t j = 0; j < squares.size(); ++j) {
      squares[j] += weights_[i] * x[j] * x[j];
    }
    information.Add(weights_[i]);
  }
  if (risk_sets_) {
    size_t k = 0;
    risk_sets_->ForEachMean(
        terms, [&](int64_t row, double* out) { Read(row, centre, out); },
        [&](const double* mean) {
          std::copy_n(mean, terms, information.next());
          information.Add(-risk_sets_->events()[k].weight *
                          (factors.empty() ? 1 : factors[k]));
          ++k;
        });
  }
  d.information = std::move(information).Sum();
  // A term that is constant within each risk set leaves only rounding errors,
  // which would pass for information.
  for (int64_t j = 0; j < std::ssize(squares); ++j) {
    if (!(std::abs(d.information[j * terms + j] / squares[j]) < 1e-11))
      continue;
    d.gradient[j] = 0;
    for (int64_t k = 0; k < terms; ++k) {
      d.information[j * terms + k] = d.information[k * terms + j] = 0;
    }
  }
}

// In a Cox model, a row's gradient is its score residual (Lin and Wei 1989),
// which compares its terms with their means in each risk set that it is in.
std::vector<double> Likelihood::GradientProducts(
    const std::vector<double>& centre) const {
  const int64_t terms = shape_.terms();
  std::vector<std::vector<double>> of_means(risk_sets_ ? terms : 0);
  if (risk_sets_) {
    risk_sets_->ForEachMean(
        terms, [&](int64_t row, double* out) { Read(row, centre, out); },
        [&](const double* mean) {
          for (int64_t j = 0; j < terms; ++j) of_means[j].push_back(mean[j]);
        });
  }
  for (std::vector<double>& column : of_means) {
    std::vector<double> means = std::move(column);
    column = risk_sets_->Spread(means);
    risk_sets_->AverageTies(absl::MakeSpan(means));
    for (size_t k = 0; k < means.size(); ++k) {
      const int64_t row = risk_sets_->events()[k].row;
      column[row] -= Weight(row) * means[k];
    }
  }
  // A cluster's gradient is the sum of its rows' (Liang and Zeger 1986).
  OuterProducts products(terms);
  std::vector<double> x(terms);
  const auto add = [&](absl::Span<const int64_t> cluster) {
    double* const sum = products.next();
    std::fill_n(sum, terms, 0);
    for (const int64_t i : cluster) {
      Read(i, centre, x.data());
      for (int64_t j = 0; j < terms; ++j) {
        sum[j] += slopes_[i] * x[j] + (risk_sets_ ? of_means[j][i] : 0);
      }
    }
    products.Add(1);
  };
  std::ranges::for_each(clusters_, add);
  for (int64_t i = 0; !shape_.cluster && i < rows_.rows; ++i) add({i});
  return std::move(products).Sum();
}

double Likelihood::OwnIntercept(absl::Span<const double> coefficients) {
  const Derivatives at = ValueAt(coefficients);
  if (at.uniform_sites == 0)
    return at.intercept_sum / static_cast<double>(at.rows);
  constexpr double kCertainScore = 20;  // R's glm stops near it.
  return (events_ == 0 ? -kCertainScore : kCertainScore) -
         KernelsFor<double>().dot(shape_.terms(), origin_.data(),
                                  coefficients.data());
}

std::vector<double> Likelihood::InitialWeights() {
  std::vector<double> scores = offsets_;
  scores.resize(rows_.rows);
  if (shape_.family != Family::kLogistic) {
    const double largest = std::ranges::max(scores);
    for (double& score : scores) score -= largest;
  }
  if (!risk_sets_) {
    OfOutcomes(scores, 0);
    return weights_;
  }
  // A row counts if it is ever at risk, and is not alone in its stratum.
  OfSurvival(std::vector<double>(rows_.rows));
  for (int64_t i = 0; i < rows_.rows; ++i)
    scores[i] =
        weights_[i] > 1e-12 * Weight(i) ? Weight(i) * std::exp(scores[i]) : 0;
  for (const std::vector<int64_t>& rows : RowsByValue(strata_)) {
    if (rows.size() == 1) scores[rows[0]] = 0;
  }
  return scores;
}

std::vector<BaselineStratum> Likelihood::Strata(int64_t min_rows) const {
  const std::vector<double> keys =
      shape_.stratum ? strata_ : std::vector<double>(rows_.rows);
  std::vector<BaselineStratum> strata;
  for (std::vector<int64_t>& rows : RowsByValue(keys)) {
    double weight = 0, squares = 0;
    for (const int64_t i : rows) {
      weight += Weight(i);
      squares += Weight(i) * Weight(i);
    }
    if (std::ssize(rows) == rows_.rows ||
        weight * weight >= static_cast<double>(min_rows) * squares)
      strata.push_back({keys[rows[0]], std::move(rows)});
  }
  return strata;
}

// The cumulative hazard is that of R's survfit.coxph for Efron's ties.
std::map<double, std::vector<BaselineSums>> Likelihood::Baselines(
    absl::Span<const double> coefficients,
    const std::vector<BaselineStratum>& strata) {
  using enum BaselineSums::Sum;
  const std::vector<double> scores = Scores(coefficients);
  risk_sets_->SetScores(scores);
  const double at_origin = std::exp(KernelsFor<double>().dot(
      shape_.terms(), origin_.data(), coefficients.data()));
  const std::vector<double> exact_steps = risk_sets_->HazardSteps();
  // These steps depend on the rows' scores and weights only through the sums of
  // the blocks.
  std::vector<double> alike_scores = scores, alike_weights = row_weights_;
  for (const BaselineStratum& stratum : strata) {
    for (const std::vector<int64_t>& block : stratum.blocks) {
      double weight = 0, risk = 0;
      for (const int64_t i : block) {
        weight += Weight(i);
        risk += Weight(i) * std::exp(scores[i]);
      }
      for (const int64_t i : block) {
        alike_scores[i] = std::log(risk / weight);
        if (shape_.weights)
          alike_weights[i] =
              CoarseWeight(weight / static_cast<double>(block.size()));
      }
    }
  }
  RiskSets alike(times_,
                 std::vector<bool>(rows_.target, rows_.target + rows_.rows),
                 {alike_weights, entries_, strata_});
  alike.SetScores(alike_scores);
  const std::vector<double> merged_steps = alike.HazardSteps();
  const auto sums_of = [&](const std::vector<int64_t>& stratum, double horizon,
                           const std::vector<double>& steps) {
    BaselineSums sums;
    double hazard = 0, variance = 0, events = 0, last_event = 0,
           last_censoring = 0;
    bool has_begun = false, lasts = false;
    for (const int64_t i : stratum) {
      const bool entered = !shape_.entry || entries_[i] < horizon;
      has_begun = has_begun || entered;
      lasts = lasts || times_[i] >= horizon;
      sums[kAtRisk] += entered && times_[i] >= horizon;
      if (times_[i] > horizon) continue;
      hazard += steps[i];
      variance += steps[i] * steps[i];
      events += rows_.target[i];
      double& last = rows_.target[i] == 1 ? last_event : last_censoring;
      last = std::max(last, times_[i]);
    }
    // Leaving out a stratum whose rows have died would lower the average risk.
    const bool has_died_out = last_event > last_censoring &&
                              2 * events > static_cast<double>(stratum.size());
    if (!has_begun || !(lasts || has_died_out)) return BaselineSums();
    for (const int64_t i : stratum) {
      const double ratio = std::exp(scores[i]);
      const double risk = -std::expm1(-hazard * ratio);
      sums[kRisk] += Weight(i) * risk;
      sums[kExposure] +=
          Weight(i) * at_origin * (hazard > 0 ? risk / hazard : ratio);
    }
    sums[kRows] = static_cast<double>(stratum.size());
    sums[kRiskTimesHazard] = sums[kRisk] * hazard / at_origin;
    sums[kSites] = 1;
    if (variance > 0) sums[kEvents] = std::round(hazard * hazard / variance);
    if (FewAreAtRisk(sums[kAtRisk], sums[kRows]))
      sums[kRowsWithFewAtRisk] = sums[kRows];
    return sums;
  };
  std::map<double, std::vector<BaselineSums>> baselines;
  for (const BaselineStratum& stratum : strata) {
    for (size_t k = 0; k < shape_.horizons.size(); ++k) {
      const bool merged = k < stratum.merged.size() && stratum.merged[k];
      baselines[stratum.key].push_back(
          sums_of(stratum.rows, shape_.horizons[k],
                  merged ? merged_steps : exact_steps));
    }
  }
  return baselines;
}

}  // namespace parley

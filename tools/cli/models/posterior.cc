#include "tools/cli/models/posterior.h"

#include <algorithm>
#include <cmath>
#include <limits>
#include <utility>

#include "absl/functional/function_ref.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "common/base/random.h"
#include "common/base/status_macros.h"
#include "common/measures/uncertainty_measures.h"
#include "modules/papers/curvature/batch_norm.h"
#include "tools/cli/models/batch_prediction.h"

namespace parley {
namespace {

constexpr int64_t kDefaultSamples = 32, kMostSamples = 1000;

// Returns the "nll" of UncertaintyMeasures, or NaN if a prediction is NaN.
double NllOf(const PooledPredictions& predictions) {
  const Predictions<double> p = predictions.mean();
  double sum = 0;
  for (int64_t row = 0; row < p.rows; ++row) {
    const auto actual = static_cast<int64_t>(p.target[row]);
    sum -= std::log(std::max(p.values[row * p.width + actual],
                             UncertaintyMeasures::kLeastProbability));
  }
  return sum / static_cast<double>(p.rows);
}

struct LowestPoint {
  double x = 0;
  double value = std::numeric_limits<double>::infinity();
};

// Tries `largest`, a quarter of it, and so on, `count` values in all. Then
// looks on both sides of the best x, halving the logarithmic distance
// `refinements` times. The first pass is needed because f can be flat over
// orders of magnitude.
absl::StatusOr<LowestPoint> MinimizeOverPositive(
    absl::FunctionRef<absl::StatusOr<double>(double)> f, double largest,
    int count, int refinements) {
  LowestPoint best;
  const auto attempt = [&](double x) -> absl::Status {
    PARLEY_ASSIGN_OR_RETURN(const double value, f(x));
    if (value < best.value) best = {x, value};
    return absl::OkStatus();
  };
  for (int i = 0; i < count; ++i) {
    PARLEY_RETURN_IF_ERROR(attempt(std::ldexp(largest, -2 * i)));
  }
  double factor = 4;
  for (int i = 0; i < refinements; ++i) {
    factor = std::sqrt(factor);
    const double centre = best.x;
    PARLEY_RETURN_IF_ERROR(attempt(centre * factor));
    if (best.x == centre) PARLEY_RETURN_IF_ERROR(attempt(centre / factor));
  }
  return best;
}

std::vector<const ParameterVector*> ParametersOfMembers(
    absl::Span<const SourcedModel> members) {
  std::vector<const ParameterVector*> all;
  for (const SourcedModel& member : members) {
    all.push_back(&member.parameters.values);
  }
  return all;
}

}  // namespace

void AddPosteriorFlags(Flags& flags, PosteriorOptions* options) {
  flags.Add("posterior", &options->posterior, "",
            "Sample models from a normal distribution with the mean\n"
            "and covariance of the peers' parameters. Requires\n"
            "--ensemble, and --held-out or --scale.");
  flags.Add("held-out", &options->held_out, "DATA",
            "Labelled rows that were not used in training. The\n"
            "posterior's scale is fitted on them, and BatchNorm's\n"
            "statistics are recomputed on them.");
  flags.Add("scale", &options->scale, "FACTOR",
            "Multiply the posterior's standard deviations by FACTOR\n"
            "instead of a fitted factor.");
  flags.Add("samples", &options->samples, "N",
            absl::StrCat("Number of models to sample, from 2 to ", kMostSamples,
                         ". Default: ", kDefaultSamples, "."));
  flags.Add("seed", &options->seed, "N", "Seed of the samples. Default: 0.");
}

absl::Status CheckPosteriorFlags(const PosteriorOptions& options,
                                 const std::string& moment) {
  const auto& [posterior, held_out, scale, samples, seed] = options;
  std::string problem;
  if (!posterior) {
    if (held_out.empty() && !scale && !samples && !seed) {
      return absl::OkStatus();
    }
    problem = "--held-out, --scale, --samples and --seed require --posterior";
  } else if (moment.empty()) {
    problem = "--posterior requires --ensemble";
  } else if (held_out.empty() && !scale) {
    problem =
        "--posterior requires --held-out DATA to fit its scale on, or --scale "
        "FACTOR (1 is the peers' own spread)";
  } else if (scale && !(*scale >= 0 && std::isfinite(*scale))) {
    problem = absl::StrCat("--scale must be 0 or more, got ", *scale);
  } else if (samples && (*samples < 2 || *samples > kMostSamples)) {
    problem = absl::StrCat("--samples must be from 2 to ", kMostSamples,
                           ", got ", *samples);
  }
  return problem.empty() ? absl::OkStatus()
                         : absl::InvalidArgumentError(problem);
}

std::string PosteriorFit::Describe() const {
  std::string text = absl::StrFormat(
      "Sampled %d models with seed %d and scale %.4g", samples, seed, scale);
  if (scale_is_fitted) {
    absl::StrAppend(&text, ", fitted on ", held_out_rows, " held-out rows");
    if (scale == 0) text += ": no spread did better than the mean model";
  }
  if (batch_norm) {
    text += ".\nBatchNorm's statistics were recomputed on the held-out rows";
  }
  return text + ".";
}

PooledPredictions WithTemperature(const PooledPredictions& one,
                                  double temperature) {
  Predictions<double> p = one.mean();
  std::vector<double> values(p.values, p.values + p.rows * p.width);
  for (int64_t row = 0; row < p.rows; ++row) {
    const auto of_row = absl::MakeSpan(values).subspan(row * p.width, p.width);
    const double most = *std::max_element(of_row.begin(), of_row.end());
    double sum = 0;
    for (double& x : of_row) {
      x = std::max(x, UncertaintyMeasures::kLeastProbability);
      x = std::pow(x / most, 1 / temperature);
      sum += x;
    }
    for (double& x : of_row) x /= sum;
  }
  p.values = values.data();
  PooledPredictions scaled;
  scaled.Append(p);
  return scaled;
}

template <typename T>
Posterior<T>::Posterior(const Model<T>& model,
                        absl::Span<const SourcedModel> members,
                        ParameterVector mean)
    : model_(model),
      spread_(ParametersOfMembers(members), model.learned()),
      mean_(std::move(mean)) {}

template <typename T>
absl::StatusOr<Posterior<T>> Posterior<T>::Create(
    const Model<T>* model, absl::Span<const SourcedModel> members,
    ParameterVector mean, const PosteriorOptions& options,
    const Dataset<T>& held_out) {
  Posterior made(*model, members, std::move(mean));
  PosteriorFit& fit = made.fit_;
  fit.samples = options.samples.value_or(kDefaultSamples);
  fit.seed = options.seed.value_or(0);
  fit.scale_is_fitted = !options.scale;
  fit.held_out_rows = held_out.rows();
  fit.batch_norm = HasBatchNorm(model->spec());
  const bool classifies = model->target_kind() != TargetKind::kReal;
  if (!classifies && fit.scale_is_fitted) {
    return absl::InvalidArgumentError(
        "the posterior's scale can be fitted only for a classifier, because "
        "other models predict no probabilities; set --scale");
  }
  if (held_out.rows() == 0 && (fit.batch_norm || fit.scale_is_fitted)) {
    return absl::InvalidArgumentError(absl::StrCat(
        "--posterior needs rows in --held-out DATA to ",
        fit.batch_norm ? "recompute this model's BatchNorm statistics"
                       : "fit its scale"));
  }
  Rng rng(fit.seed, "posterior");
  Point z(made.spread_.peers());
  for (int64_t i = 0; i < fit.samples; ++i) {
    for (double& x : z) x = i % 2 == 0 ? rng.Normal() : -x;
    made.z_.push_back(z);
  }

  const Dataset<T> shuffled =
      fit.batch_norm ? InRandomOrder(held_out) : held_out;
  const Batch<T> rows = shuffled.All();
  PARLEY_RETURN_IF_ERROR(
      RecomputeBatchNorm(*model, rows, made.mean_.template As<T>()));
  double scale = options.scale.value_or(0);
  if (classifies && rows.rows > 0) {
    PARLEY_ASSIGN_OR_RETURN(
        const PooledPredictions of_mean,
        PredictBatch(*model, made.mean_, rows, made.workspace_));
    PARLEY_RETURN_IF_ERROR(CheckMeasurable(of_mean));
    PARLEY_RETURN_IF_ERROR(CheckFinite(of_mean));
    const auto nll = [&](double t) -> absl::StatusOr<double> {
      return NllOf(WithTemperature(of_mean, t));
    };
    fit.temperature = MinimizeOverPositive(nll, 256, 8, 20)->x;
    if (fit.scale_is_fitted) {
      PARLEY_ASSIGN_OR_RETURN(scale, made.FitScale(rows, NllOf(of_mean)));
    }
  }
  PARLEY_RETURN_IF_ERROR(made.SetScale(scale, rows));
  return made;
}

// The peers can be any distance apart, so the search is over the samples'
// distance from the mean: from 16 times to 1/1024 of a peer's norm.
template <typename T>
absl::StatusOr<double> Posterior<T>::FitScale(const Batch<T>& held_out,
                                              double at_zero) {
  double variance = 0;  // Tr Ξ
  for (int j = 0; j < spread_.peers(); ++j) {
    const Point offset = spread_.Offset(j);
    variance += InnerProduct(offset, offset) / spread_.peers();
  }
  if (variance == 0) return 0;
  const auto nll = [&](double scale) -> absl::StatusOr<double> {
    PARLEY_RETURN_IF_ERROR(SetScale(scale, held_out));
    PARLEY_ASSIGN_OR_RETURN(const PooledPredictions pooled, Predict(held_out));
    return NllOf(pooled);
  };
  const double norm_in_spreads =
      std::sqrt(1 + InnerProduct(spread_.mean(), spread_.mean()) / variance);
  PARLEY_ASSIGN_OR_RETURN(
      const LowestPoint best,
      MinimizeOverPositive(nll, 16 * norm_in_spreads, 8, 5));
  constexpr double kRounding = 1e-6;
  return best.value < at_zero - kRounding ? best.x : 0;
}

template <typename T>
absl::Status Posterior<T>::SetScale(double scale, const Batch<T>& held_out) {
  fit_.scale = scale;
  buffers_.clear();
  for (size_t i = 0; fit_.batch_norm && i < z_.size(); ++i) {
    ParameterVector sample = Sample(i);
    const absl::Span<T> w = sample.As<T>();
    PARLEY_RETURN_IF_ERROR(RecomputeBatchNorm(model_, held_out, w));
    buffers_.emplace_back(w.begin() + model_.learned(), w.end());
  }
  return absl::OkStatus();
}

template <typename T>
ParameterVector Posterior<T>::Sample(size_t i) const {
  ParameterVector sample = mean_.Clone();
  const absl::Span<T> w = sample.As<T>();
  const Point epsilon = spread_.Perturbation(z_[i]);
  for (size_t k = 0; k < epsilon.size(); ++k) {
    w[k] = static_cast<T>(w[k] + fit_.scale * epsilon[k]);
  }
  if (i < buffers_.size()) {
    std::copy(buffers_[i].begin(), buffers_[i].end(),
              w.begin() + model_.learned());
  }
  return sample;
}

template <typename T>
absl::StatusOr<PooledPredictions> Posterior<T>::Predict(const Batch<T>& batch) {
  PooledPredictions pooled;
  for (size_t i = 0; i < z_.size(); ++i) {
    PARLEY_ASSIGN_OR_RETURN(const PooledPredictions one,
                            PredictBatch(model_, Sample(i), batch, workspace_));
    pooled.Pool(one);
  }
  return pooled;
}

template class Posterior<float>;
template class Posterior<double>;

}  // namespace parley

#include "common/data/generators.h"

#include <algorithm>
#include <cmath>
#include <limits>
#include <string>
#include <type_traits>

#include "absl/strings/str_cat.h"
#include "absl/types/span.h"
#include "common/base/huge_pages.h"
#include "common/base/random.h"
#include "common/base/status_macros.h"

namespace parley {
namespace {

constexpr int64_t kMaxRows = int64_t{1} << 31;
constexpr int64_t kGrain = 64;  // of rows that one thread draws

double Dot(absl::Span<const double> x, absl::Span<const double> y) {
  double sum = 0;
  for (size_t i = 0; i < x.size(); ++i) sum += x[i] * y[i];
  return sum;
}

// A point drawn evenly on the sphere of that radius.
void FillSphere(Rng& rng, double radius, absl::Span<double> x) {
  double length = 0;
  while (length == 0) {
    rng.FillNormal(x);
    length = std::sqrt(Dot(x, x));
  }
  for (double& v : x) v *= radius / length;
}

absl::Status CheckRange(absl::string_view name, double value, double low,
                        double high) {
  if (value >= low && value <= high) return absl::OkStatus();
  return absl::InvalidArgumentError(
      absl::StrCat(name, " must be from ", low, " to ", high, ", got ", value));
}

absl::Status CheckShape(int64_t rows, int64_t features) {
  PARLEY_RETURN_IF_ERROR(CheckRange("rows", rows, 1, kMaxRows));
  return CheckRange("features", features, 1,
                    std::numeric_limits<int32_t>::max() - 1);
}

// Each maker of rows below is built from checked options; Row writes row i's
// features into `x` and returns its target. Where `x` is empty only the target
// is wanted.
template <GeneratorOptions O>
class RowsOf;

template <>
class RowsOf<SeparableOptions> {
 public:
  static absl::Status Check(const SeparableOptions& o) {
    PARLEY_RETURN_IF_ERROR(CheckShape(o.rows, o.features));
    return CheckRange("margin", o.margin, std::numeric_limits<float>::min(),
                      1e9);
  }
  RowsOf(const SeparableOptions& o, uint64_t seed, absl::string_view split)
      : margin_(o.margin),
        seed_(seed),
        split_(split),
        normal_(SeparableNormal(o.features, seed)) {}

  double Row(int64_t i, absl::Span<double> x) const {
    const bool support = i < 2;
    // Row 1 is made from row 0's stream: the same p.
    Rng rng(seed_, split_, support ? 0 : i, "separable row");
    const bool coin = rng.Below(2) == 0;
    const double y = (support ? i == 0 : coin) ? 1 : -1;
    if (x.empty()) return y;
    const double excess = std::abs(rng.Normal());
    rng.FillNormal(x);
    const double along = Dot(x, normal_);
    const double distance = y * (margin_ + (support ? 0 : excess));
    for (size_t k = 0; k < x.size(); ++k) {
      x[k] += (distance - along) * normal_[k];
    }
    return y;
  }

 private:
  const double margin_;
  const uint64_t seed_;
  const std::string split_;
  const std::vector<double> normal_;
};

template <>
class RowsOf<MixtureOptions> {
 public:
  static absl::Status Check(const MixtureOptions& o) {
    PARLEY_RETURN_IF_ERROR(CheckShape(o.rows, o.features));
    PARLEY_RETURN_IF_ERROR(CheckRange("classes", o.classes, 2, 65536));
    PARLEY_RETURN_IF_ERROR(CheckRange("separation", o.separation, 0, 1e9));
    PARLEY_RETURN_IF_ERROR(CheckRange("noise", o.noise, 0, 1e9));
    return CheckDenseSize(o.classes, o.features);
  }
  RowsOf(const MixtureOptions& o, uint64_t seed, absl::string_view split)
      : options_(o),
        seed_(seed),
        split_(split),
        centres_(MixtureCentres(o, seed)) {}

  double Row(int64_t i, absl::Span<double> x) const {
    Rng rng(seed_, split_, i, "mixture row");
    const uint64_t label = rng.Below(options_.classes);
    const double* const centre = &centres_[label * options_.features];
    rng.FillNormal(x);
    for (size_t k = 0; k < x.size(); ++k) {
      x[k] = centre[k] + options_.noise * x[k];
    }
    return static_cast<double>(label);
  }

 private:
  const MixtureOptions options_;
  const uint64_t seed_;
  const std::string split_;
  const std::vector<double> centres_;
};

template <>
class RowsOf<RegressionOptions> {
 public:
  static absl::Status Check(const RegressionOptions& o) {
    PARLEY_RETURN_IF_ERROR(CheckShape(o.rows, o.features));
    PARLEY_RETURN_IF_ERROR(CheckRange("noise", o.noise, 0, 1e9));
    PARLEY_RETURN_IF_ERROR(CheckRange("true_models", o.true_models, 1, o.rows));
    return CheckDenseSize(o.true_models, o.features);
  }
  RowsOf(const RegressionOptions& o, uint64_t seed, absl::string_view split)
      : options_(o),
        seed_(seed),
        split_(split),
        weights_(RegressionWeights(o.features, seed, o.true_models)) {}

  double Row(int64_t i, absl::Span<double> x) const {
    Rng rng(seed_, split_, i, "regression row");
    // The first `longer` blocks have one row more than the others.
    const int64_t size = options_.rows / options_.true_models;
    const int64_t longer = options_.rows % options_.true_models;
    const int64_t block = std::max(i / (size + 1), (i - longer) / size);
    const double* const weights = &weights_[block * options_.features];
    double target = options_.noise * rng.Normal();
    for (int64_t k = 0; k < options_.features; ++k) {
      const double value = rng.Normal();
      target += weights[k] * value;
      if (!x.empty()) x[k] = value;
    }
    return target;
  }

 private:
  const RegressionOptions options_;
  const uint64_t seed_;
  const std::string split_;
  const std::vector<double> weights_;
};

}  // namespace

template <typename T, GeneratorOptions O>
absl::StatusOr<Examples<T>> Generate(const O& options, uint64_t seed,
                                     absl::string_view split, RowFilter filter,
                                     Executor* executor) {
  PARLEY_RETURN_IF_ERROR(RowsOf<O>::Check(options));
  PARLEY_RETURN_IF_ERROR(filter.Check(options.rows));
  Examples<T> examples;
  examples.rows = filter.count(options.rows);
  examples.features = options.features;
  PARLEY_RETURN_IF_ERROR(
      CheckDenseRoom(examples.rows, examples.features, sizeof(T)));
  const absl::Span<const int64_t> kept = filter.rows();
  ReserveHugePages(examples.rows * examples.features, examples.dense);
  examples.dense.resize(examples.rows * examples.features);
  examples.target.resize(examples.rows);
  const RowsOf<O> rows(options, seed, split);
  ParallelFor(executor, examples.rows, kGrain, [&](int64_t begin, int64_t end) {
    std::vector<double> x(options.features);
    for (int64_t i = begin; i < end; ++i) {
      examples.target[i] = static_cast<T>(
          rows.Row(kept.empty() ? i : kept[i], absl::MakeSpan(x)));
      std::copy(x.begin(), x.end(),
                examples.dense.begin() + i * options.features);
    }
  });
  return examples;
}

template <GeneratorOptions O>
absl::StatusOr<SourceTargets> GenerateTargets(const O& options, uint64_t seed,
                                              absl::string_view split) {
  PARLEY_RETURN_IF_ERROR(RowsOf<O>::Check(options));
  const RowsOf<O> rows(options, seed, split);
  SourceTargets targets;
  targets.features = options.features;
  if constexpr (std::is_same_v<O, MixtureOptions>) {
    targets.classes = options.classes;  // a draw may lack one
  }
  targets.values.resize(options.rows);
  for (int64_t i = 0; i < options.rows; ++i) {
    targets.values[i] = rows.Row(i, absl::Span<double>());
  }
  return targets;
}

std::vector<double> SeparableNormal(int64_t features, uint64_t seed) {
  std::vector<double> normal(features);
  Rng rng(seed, "separable normal");
  FillSphere(rng, 1, absl::MakeSpan(normal));
  return normal;
}

std::vector<double> MixtureCentres(const MixtureOptions& options,
                                   uint64_t seed) {
  std::vector<double> centres(options.classes * options.features);
  for (int64_t c = 0; c < options.classes; ++c) {
    Rng rng(seed, "", c, "mixture centre");
    FillSphere(rng, options.separation,
               absl::MakeSpan(centres).subspan(c * options.features,
                                               options.features));
  }
  return centres;
}

std::vector<double> RegressionWeights(int64_t features, uint64_t seed,
                                      int64_t true_models) {
  std::vector<double> weights(true_models * features);
  for (int64_t m = 0; m < true_models; ++m) {
    Rng rng(seed, "", m, "regression weights");
    rng.FillNormal(absl::MakeSpan(weights).subspan(m * features, features));
  }
  return weights;
}

#define PARLEY_INSTANTIATE(O)                                                \
  template absl::StatusOr<Examples<float>> Generate<float>(                  \
      const O&, uint64_t, absl::string_view, RowFilter, Executor*);          \
  template absl::StatusOr<Examples<double>> Generate<double>(                \
      const O&, uint64_t, absl::string_view, RowFilter, Executor*);          \
  template absl::StatusOr<SourceTargets> GenerateTargets(const O&, uint64_t, \
                                                         absl::string_view);
PARLEY_INSTANTIATE(SeparableOptions)
PARLEY_INSTANTIATE(MixtureOptions)
PARLEY_INSTANTIATE(RegressionOptions)
#undef PARLEY_INSTANTIATE

}  // namespace parley

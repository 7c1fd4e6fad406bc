#include "modules/papers/curvature/disagreement.h"

#include <cmath>
#include <utility>

namespace parley {
namespace {

// sum += factor·(w − from)
void AddOffset(double factor, const ParameterVector& w, const Point& from,
               Point* sum) {
  const auto add = [&](auto numbers) {
    for (size_t i = 0; i < from.size(); ++i) {
      (*sum)[i] += factor * (numbers[i] - from[i]);
    }
  };
  w.dtype() == DType::kFloat32 ? add(w.As<float>()) : add(w.As<double>());
}

}  // namespace

Disagreement::Disagreement(std::vector<const ParameterVector*> models,
                           int64_t learned)
    : models_(std::move(models)),
      mean_(learned < 0 ? models_.front()->elements() : learned) {
  const Point first = Offset(0);  // from zero
  for (const ParameterVector* model : models_) {
    AddOffset(1.0 / peers(), *model, first, &mean_);
  }
  AddMultiple(1, first, &mean_);
}

Point Disagreement::Offset(int peer) const {
  Point offset(mean_.size());
  AddOffset(1, *models_[peer], mean_, &offset);
  return offset;
}

Point Disagreement::Perturbation(const Point& z) const {
  Point sum(mean_.size());
  for (int j = 0; j < peers(); ++j) {
    AddOffset(z[j] / std::sqrt(peers()), *models_[j], mean_, &sum);
  }
  return sum;
}

NormalDraw DrawNormal(int dimensions, Rng& rng) {
  const double squared = 2 * rng.Gamma(dimensions / 2.0 + 1);
  NormalDraw draw = {.z = {}, .weight = 1 / (2 * squared)};
  for (int k = 0; k < dimensions; ++k) {
    Point z(dimensions);
    for (double& x : z) x = rng.Normal();
    // Gram-Schmidt, with a second pass to remove rounding error.
    for (int pass = 0; pass < 2; ++pass) {
      for (const Point& other : draw.z) {
        AddMultiple(-InnerProduct(z, other) / squared, other, &z);
      }
    }
    const double factor = std::sqrt(squared) / LengthOf(z);
    for (double& x : z) x *= factor;
    draw.z.push_back(std::move(z));
  }
  return draw;
}

}  // namespace parley

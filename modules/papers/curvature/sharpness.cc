#include "modules/papers/curvature/sharpness.h"

#include <algorithm>
#include <cmath>
#include <numeric>
#include <utility>

namespace parley {
namespace {

// Finds the largest eigenvalue of the symmetric tridiagonal T by bisection: x
// exceeds all eigenvalues if all pivots of x·I − T are positive. beside[i] is
// the entry (i − 1, i), and beside[0] is 0.
double LargestOfTridiagonal(const Point& diagonal, const Point& beside) {
  const auto is_above = [&](double x) {
    double pivot = 1;
    for (size_t i = 0; i < diagonal.size() && pivot > 0; ++i) {
      pivot = x - diagonal[i] - beside[i] * beside[i] / pivot;
    }
    return pivot > 0;
  };
  double low = *std::max_element(diagonal.begin(), diagonal.end());
  double high = low + 2 * *std::max_element(beside.begin(), beside.end());
  for (int bit = 0; bit < 64; ++bit) {
    const double middle = (low + high) / 2;
    (is_above(middle) ? high : low) = middle;
  }
  return low;
}

}  // namespace

std::vector<double> InnerProductsByLayer(const ParameterSpec& spec,
                                         const Point& a, const Point& b) {
  std::vector<double> products(spec.tensors().size());
  for (size_t l = 0; l < products.size(); ++l) {
    products[l] = KernelsFor<double>().dot(spec.tensors()[l].elements(),
                                           a.data() + spec.offset(l),
                                           b.data() + spec.offset(l));
  }
  return products;
}

HessianTraces EstimateTraces(ProbeLoss& loss, const Point& w, int draws,
                             Rng rng) {
  const ParameterSpec& spec = loss.model().spec();
  const std::vector<double> squares = InnerProductsByLayer(spec, w, w);
  HessianTraces traces;
  traces.layers.resize(squares.size());
  Point v(w.size());
  for (int draw = 0; draw < draws && !loss.stopped(); ++draw) {
    for (double& sign : v) sign = (rng.Next() >> 63) != 0 ? 1 : -1;
    const std::vector<double> layers =
        InnerProductsByLayer(spec, v, loss.HessianTimes(w, v));
    for (size_t l = 0; l < layers.size(); ++l) traces.layers[l].Add(layers[l]);
    traces.whole.Add(std::accumulate(layers.begin(), layers.end(), 0.0));
    traces.scale_free.Add(InnerProduct(layers, squares));
  }
  return traces;
}

// Earlier vectors are not kept: as they cease to be orthogonal, eigenvalues
// that were found appear again, which leaves the largest one as it is.
double LargestEigenvalue(ProbeLoss& loss, const Point& w, int steps, Rng rng) {
  Point next(w.size()), before(w.size()), diagonal, beside;
  for (double& x : next) x = rng.Normal();
  double length = LengthOf(next);
  for (int step = 0; step < steps; ++step) {
    beside.push_back(step == 0 ? 0 : length);
    Point v = std::move(next);
    for (double& x : v) x /= length;
    next = loss.HessianTimes(w, v);
    const double whole = LengthOf(next);
    AddMultiple(-beside.back(), before, &next);
    diagonal.push_back(InnerProduct(v, next));
    AddMultiple(-diagonal.back(), v, &next);
    before = std::move(v);
    length = LengthOf(next);
    if (!(length > 1e-12 * whole)) break;  // The Krylov space is exhausted.
  }
  return LargestOfTridiagonal(diagonal, beside);
}

}  // namespace parley

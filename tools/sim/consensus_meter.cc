#include "tools/sim/consensus_meter.h"

#include <algorithm>

#include "absl/types/span.h"

namespace parley {
namespace {

template <typename T>
void AddAs(double scale, absl::Span<const T> v, absl::Span<const T> w,
           std::vector<double>* first, std::vector<double>* sum,
           const std::vector<ElementRange>& ranges, double* squares) {
  const bool begins = first->empty();
  if (begins) {
    first->resize(v.size());
    sum->assign(v.size(), 0);
  }
  const auto add = [&](int64_t begin, int64_t end) {
    double total = 0;
    for (int64_t i = begin; i < end; ++i) {
      const double x = scale * (static_cast<double>(v[i]) +
                                (w.empty() ? 0 : static_cast<double>(w[i])));
      if (begins) (*first)[i] = x;
      const double d = x - (*first)[i];
      (*sum)[i] += d;
      total += d * d;
    }
    return total;
  };
  int64_t done = 0;
  for (const auto& [begin, end] : ranges) {
    add(done, begin);
    *squares += add(begin, end);
    done = end;
  }
  add(done, std::ssize(v));
}

}  // namespace

void ConsensusMeter::Add(int64_t elements, double scale,
                         const ParameterVector& v, const ParameterVector* w) {
  if (ranges_.empty()) ranges_ = {{0, elements}};
  const auto add = [&](auto zero) {
    using T = decltype(zero);
    AddAs<T>(scale, v.As<T>().first(elements),
             w == nullptr ? absl::Span<const T>() : w->As<T>().first(elements),
             &first_, &sum_, ranges_, &squares_);
  };
  v.dtype() == DType::kFloat32 ? add(float{}) : add(double{});
  ++count_;
}

double ConsensusMeter::trace() const {
  if (count_ == 0) return 0;
  const double m = static_cast<double>(count_);
  double shift = 0;
  for (const auto& [begin, end] : ranges_) {
    for (int64_t i = begin; i < end; ++i) shift += sum_[i] / m * (sum_[i] / m);
  }
  return std::max(0.0, squares_ / m - shift);
}

ParameterVector ConsensusMeter::Mean(DType dtype) const {
  const int64_t n = static_cast<int64_t>(first_.size());
  ParameterVector mean(dtype, n);
  const auto fill = [&](auto zero) {
    using T = decltype(zero);
    const absl::Span<T> out = mean.As<T>();
    for (int64_t i = 0; i < n; ++i) {
      out[i] =
          static_cast<T>(first_[i] + sum_[i] / static_cast<double>(count_));
    }
  };
  dtype == DType::kFloat32 ? fill(float{}) : fill(double{});
  return mean;
}

}  // namespace parley

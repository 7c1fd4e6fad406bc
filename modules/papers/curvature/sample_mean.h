// The running mean of independent samples, and its standard error.
#ifndef PARLEY_MODULES_PAPERS_CURVATURE_SAMPLE_MEAN_H_
#define PARLEY_MODULES_PAPERS_CURVATURE_SAMPLE_MEAN_H_

#include <cmath>
#include <optional>

namespace parley {

class SampleMean {
 public:
  void Add(double x) {
    const double off = x - mean_;
    mean_ += off / ++count_;
    squares_ += off * (x - mean_);
  }

  double mean() const { return mean_; }
  // Returns the standard error, or nullopt for fewer than two samples.
  std::optional<double> error() const {
    if (count_ < 2) return std::nullopt;
    return std::sqrt(squares_ / (count_ - 1) / count_);
  }

 private:
  double count_ = 0;
  double mean_ = 0;
  double squares_ = 0;
};

}  // namespace parley

#endif  // PARLEY_MODULES_PAPERS_CURVATURE_SAMPLE_MEAN_H_

#include "common/measures/real_measures.h"

#include <cmath>

#include "absl/status/status.h"
#include "common/base/status_macros.h"
#include "common/measures/wide.h"

namespace parley {
namespace {

// n·Σt² − (Σt)², whose terms may agree in all the digits that a double has; 0
// where they do in all but the last of two doubles.
double ScaledVariance(double n, const ExactSum& target,
                      const ExactSum& squared_target) {
  const Wide sum = WideOf(target), squares = WideOf(squared_target);
  ExactSum difference;
  difference.AddProduct(n, squares.high);
  difference.AddProduct(n, squares.low);
  difference.AddProduct(-sum.high, sum.high);
  difference.AddProduct(-2 * sum.high, sum.low);
  difference.AddProduct(-sum.low, sum.low);
  const double spread = difference.ToDouble();
  return spread > 1e-30 * n * squares.high ? spread : 0;
}

}  // namespace

void RealMeasures::Add(double prediction, double target) {
  const double error = prediction - target;
  ++examples_;
  absolute_error_.Add(std::abs(error));
  squared_error_.AddProduct(error, error);
  target_.Add(target);
  squared_target_.AddProduct(target, target);
}

void RealMeasures::Merge(const RealMeasures& other) {
  examples_ += other.examples_;
  absolute_error_.Merge(other.absolute_error_);
  squared_error_.Merge(other.squared_error_);
  target_.Merge(other.target_);
  squared_target_.Merge(other.squared_target_);
}

std::map<std::string, double> RealMeasures::Numbers() const {
  std::map<std::string, double> numbers;
  const auto n = static_cast<double>(examples_);
  const double squares = squared_error_.ToDouble();
  if (examples_ == 0 || !std::isfinite(squares)) return numbers;
  numbers["rmse"] = std::sqrt(squares / n);
  numbers["mae"] = absolute_error_.ToDouble() / n;
  const double spread = ScaledVariance(n, target_, squared_target_);
  if (spread > 0) numbers["r2"] = 1 - n * squares / spread;
  return numbers;
}

v1::RealMeasures RealMeasures::ToProto() const {
  v1::RealMeasures message;
  message.set_examples(examples_);
  *message.mutable_absolute_error() = absolute_error_.ToProto();
  *message.mutable_squared_error() = squared_error_.ToProto();
  *message.mutable_target() = target_.ToProto();
  *message.mutable_squared_target() = squared_target_.ToProto();
  return message;
}

absl::StatusOr<RealMeasures> RealMeasures::FromProto(
    const v1::RealMeasures& message) {
  constexpr uint64_t kMostExamples = uint64_t{1} << 53;
  if (message.examples() > kMostExamples ||
      message.absolute_error().negative() ||
      message.squared_error().negative()) {
    return absl::InvalidArgumentError(
        "malformed evaluation results (is the client a different Parley "
        "version?): the error sums or the row count are out of range");
  }
  RealMeasures measures;
  measures.examples_ = static_cast<int64_t>(message.examples());
  PARLEY_ASSIGN_OR_RETURN(measures.absolute_error_,
                          ExactSum::FromProto(message.absolute_error()));
  PARLEY_ASSIGN_OR_RETURN(measures.squared_error_,
                          ExactSum::FromProto(message.squared_error()));
  PARLEY_ASSIGN_OR_RETURN(measures.target_,
                          ExactSum::FromProto(message.target()));
  PARLEY_ASSIGN_OR_RETURN(measures.squared_target_,
                          ExactSum::FromProto(message.squared_target()));
  return measures;
}

}  // namespace parley

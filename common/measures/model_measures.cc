#include "common/measures/model_measures.h"

#include <cmath>

#include "absl/status/status.h"
#include "absl/types/span.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"

namespace parley {

template <typename T>
void ModelMeasures::Add(const Predictions<T>& predictions) {
  const int64_t width = predictions.width;
  // Two may be −1 and +1.
  const auto class_of = [width](T target) -> int64_t {
    return width == 2 ? target > 0 : static_cast<int64_t>(target);
  };
  for (int64_t row = 0; row < predictions.rows; ++row) {
    if (std::isnan(predictions.target[row])) continue;
    if (width == 1) {
      if (empty()) measures_.emplace<RealMeasures>();
      std::get<RealMeasures>(measures_).Add(
          static_cast<double>(predictions.values[row]),
          static_cast<double>(predictions.target[row]));
      continue;
    }
    if (empty()) measures_.emplace<ClassMeasures>(width);
    auto& classes = std::get<ClassMeasures>(measures_);
    PARLEY_CHECK(classes.classes() == width);
    classes.Add(absl::MakeConstSpan(predictions.values + row * width, width),
                class_of(predictions.target[row]),
                class_of(predictions.said[row]));
  }
}

template void ModelMeasures::Add(const Predictions<float>&);
template void ModelMeasures::Add(const Predictions<double>&);

void ModelMeasures::AddScores(absl::Span<const double> scores,
                              absl::Span<const double> times,
                              const std::vector<bool>& events) {
  if (empty()) measures_.emplace<SurvivalMeasures>();
  std::get<SurvivalMeasures>(measures_).Add(scores, times, events);
}

void ModelMeasures::Merge(const ModelMeasures& other) {
  if (other.empty()) return;
  if (empty()) {
    measures_ = other.measures_;
  } else if (auto* const classes = std::get_if<ClassMeasures>(&measures_)) {
    classes->Merge(std::get<ClassMeasures>(other.measures_));
  } else if (auto* const pairs = std::get_if<SurvivalMeasures>(&measures_)) {
    pairs->Merge(std::get<SurvivalMeasures>(other.measures_));
  } else {
    std::get<RealMeasures>(measures_).Merge(
        std::get<RealMeasures>(other.measures_));
  }
}

bool ModelMeasures::Fits(const ModelMeasures& other) const {
  if (empty() || other.empty()) return true;
  if (measures_.index() != other.measures_.index()) return false;
  const auto* const own = std::get_if<ClassMeasures>(&measures_);
  return own == nullptr ||
         own->classes() == std::get<ClassMeasures>(other.measures_).classes();
}

std::map<std::string, double> ModelMeasures::Numbers() const {
  if (const auto* const classes = std::get_if<ClassMeasures>(&measures_)) {
    return classes->Numbers();
  }
  if (const auto* const reals = std::get_if<RealMeasures>(&measures_)) {
    return reals->Numbers();
  }
  if (const auto* const pairs = std::get_if<SurvivalMeasures>(&measures_)) {
    return pairs->Numbers();
  }
  return {};
}

std::vector<int64_t> ModelMeasures::confusion() const {
  const auto* const classes = std::get_if<ClassMeasures>(&measures_);
  return classes == nullptr ? std::vector<int64_t>() : classes->confusion();
}

std::string ModelMeasures::ToBytes() const {
  v1::Measures message;
  if (const auto* const classes = std::get_if<ClassMeasures>(&measures_)) {
    *message.mutable_of_classes() = classes->Blurred().ToProto();
  } else if (const auto* const reals = std::get_if<RealMeasures>(&measures_)) {
    *message.mutable_of_reals() = reals->ToProto();
  } else if (const auto* pairs = std::get_if<SurvivalMeasures>(&measures_)) {
    *message.mutable_of_survival() = pairs->ToProto();
  }
  return message.SerializeAsString();
}

absl::StatusOr<ModelMeasures> ModelMeasures::FromBytes(absl::string_view bytes,
                                                       int64_t classes,
                                                       bool survival) {
  v1::Measures message;
  if (!message.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) {
    return absl::InvalidArgumentError(
        "malformed evaluation results (is the client a different Parley "
        "version?): cannot parse the message");
  }
  ModelMeasures measures;
  if (message.has_of_classes() && classes > 0) {
    PARLEY_ASSIGN_OR_RETURN(
        ClassMeasures of_classes,
        ClassMeasures::FromProto(message.of_classes(), classes));
    measures.measures_ = std::move(of_classes);
  } else if (message.has_of_survival() && survival) {
    PARLEY_ASSIGN_OR_RETURN(measures.measures_,
                            SurvivalMeasures::FromProto(message.of_survival()));
  } else if (message.has_of_reals() && classes == 0 && !survival) {
    PARLEY_ASSIGN_OR_RETURN(RealMeasures of_reals,
                            RealMeasures::FromProto(message.of_reals()));
    measures.measures_ = of_reals;
  } else if (message.kind_case() != v1::Measures::KIND_NOT_SET) {
    return absl::InvalidArgumentError(
        "the client's evaluation results are for a different kind of model "
        "(classification or regression) than the run's");
  }
  return measures;
}

int64_t ClassesOfMeasures(absl::string_view bytes) {
  v1::Measures message;
  return message.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))
             ? message.of_classes().classes()
             : 0;
}

std::map<std::string, double> LossAndAccuracy(const EvalSums& sums,
                                              TargetKind kind) {
  std::map<std::string, double> numbers = {
      {"loss", sums.loss / sums.LossWeight()}};
  if (kind != TargetKind::kReal && sums.measurable && sums.Counted() > 0) {
    numbers["accuracy"] = sums.correct / sums.Counted();
  }
  return numbers;
}

}  // namespace parley

// What a model of Parley's does on some rows, beside its loss: measures of
// classes or of real numbers, whichever it tells.
#ifndef PARLEY_COMMON_MEASURES_MODEL_MEASURES_H_
#define PARLEY_COMMON_MEASURES_MODEL_MEASURES_H_

#include <cstdint>
#include <map>
#include <string>
#include <variant>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "common/measures/class_measures.h"
#include "common/measures/real_measures.h"
#include "common/model/model.h"

namespace parley {

// By which an evaluation's answer has them (UpdateReady::blobs).
inline constexpr char kMeasuresBlob[] = "measures";

// Of no rows at first. Thread-compatible.
class ModelMeasures {
 public:
  template <typename T>
  void Add(const Predictions<T>& predictions);
  // Of a model with as many outputs.
  void Merge(const ModelMeasures& other);

  bool empty() const {
    return std::holds_alternative<std::monostate>(measures_);
  }
  // As ClassMeasures and RealMeasures have them; none of no rows.
  std::map<std::string, double> Numbers() const;
  std::vector<int64_t> confusion() const;

  // As the message Measures, for others to merge: as ClassMeasures::Blurred.
  std::string ToBytes() const;
  // `classes` of the model, 0: it tells real numbers. InvalidArgument: not what
  // ToBytes wrote, or of another model.
  static absl::StatusOr<ModelMeasures> FromBytes(absl::string_view bytes,
                                                 int64_t classes);

 private:
  std::variant<std::monostate, ClassMeasures, RealMeasures> measures_;
};

// Returns "loss" and, if it is known to be right, "accuracy".
std::map<std::string, double> LossAndAccuracy(const EvalSums& sums,
                                              TargetKind kind);

// What Model::Evaluate hands its predictions to.
template <typename T>
class MeasureSink final : public PredictionSink<T> {
 public:
  void Take(const Predictions<T>& predictions) override {
    measures.Add(predictions);
  }

  ModelMeasures measures;
};

}  // namespace parley

#endif  // PARLEY_COMMON_MEASURES_MODEL_MEASURES_H_

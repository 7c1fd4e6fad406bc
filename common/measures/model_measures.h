// A model's measures other than its loss: classification, regression or
// survival measures, depending on what it predicts.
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
#include "common/measures/survival_measures.h"
#include "common/model/model.h"
#include "common/model/survival.h"

namespace parley {

// The key of the measures in an evaluation's UpdateReady::blobs.
inline constexpr char kMeasuresBlob[] = "measures";

// Starts empty. Thread-compatible.
class ModelMeasures {
 public:
  template <typename T>
  void Add(const Predictions<T>& predictions);
  // As SurvivalMeasures::Add.
  void AddScores(absl::Span<const double> scores,
                 absl::Span<const double> times,
                 const std::vector<bool>& events);
  // Requires that `other` is empty or is of the same kind of model.
  void Merge(const ModelMeasures& other);

  // Returns whether Merge accepts `other`.
  bool Fits(const ModelMeasures& other) const;

  bool empty() const {
    return std::holds_alternative<std::monostate>(measures_);
  }
  // See ClassMeasures and RealMeasures. Both are empty if there are no rows.
  std::map<std::string, double> Numbers() const;
  std::vector<int64_t> confusion() const;

  // Returns a serialized v1::Measures, blurred as by ClassMeasures::Blurred.
  std::string ToBytes() const;
  // `classes` is 0 for regression and survival. Returns InvalidArgument if
  // `bytes` is malformed or belongs to a different kind of model.
  static absl::StatusOr<ModelMeasures> FromBytes(absl::string_view bytes,
                                                 int64_t classes,
                                                 bool survival = false);

 private:
  std::variant<std::monostate, ClassMeasures, RealMeasures, SurvivalMeasures>
      measures_;
};

// Returns the number of classes of a serialized v1::Measures, or 0 if it has
// none. Only its clients know those of a custom model.
int64_t ClassesOfMeasures(absl::string_view bytes);

// Returns "loss" and, if it is known to be right, "accuracy".
std::map<std::string, double> LossAndAccuracy(const EvalSums& sums,
                                              TargetKind kind);

// Accumulates measures from the predictions of Model::Evaluate.
template <typename T>
class MeasureSink final : public PredictionSink<T>, public SurvivalSink {
 public:
  void Take(const Predictions<T>& predictions) override {
    measures.Add(predictions);
  }
  void TakeScores(absl::Span<const double> scores,
                  absl::Span<const double> times,
                  const std::vector<bool>& events) override {
    measures.AddScores(scores, times, events);
  }

  ModelMeasures measures;
};

}  // namespace parley

#endif  // PARLEY_COMMON_MEASURES_MODEL_MEASURES_H_

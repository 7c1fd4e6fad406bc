// Mergeable classification measures: balanced accuracy, F1, AUC, average
// precision, confusion matrix, calibration error and Brier score.
#ifndef PARLEY_COMMON_MEASURES_CLASS_MEASURES_H_
#define PARLEY_COMMON_MEASURES_CLASS_MEASURES_H_

#include <array>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "common/measures/exact_sum.h"
#include "common/measures/score_bins.h"
#include "parley/v1/measures.pb.h"

namespace parley {

// The results are bit-identical for any order of Add and Merge calls.
// Thread-compatible.
class ClassMeasures {
 public:
  // The maximum for a confusion matrix, AUC and average precision.
  static constexpr int64_t kMatrixClasses = 32;
  // The maximum for balanced accuracy and F1.
  static constexpr int64_t kCountedClasses = 4096;

  // Requires classes >= 2.
  explicit ClassMeasures(int64_t classes);

  // Adds a row with the true class `actual`. `probabilities` has one entry per
  // class, or none if the model does not provide them. T is float or double.
  template <typename T>
  void Add(absl::Span<const T> probabilities, int64_t actual,
           int64_t predicted);
  // As above, predicting the most probable class (the first in a tie).
  template <typename T>
  void Add(absl::Span<const T> probabilities, int64_t actual);

  // Requires that `other` has the same number of classes.
  void Merge(const ClassMeasures& other);

  int64_t classes() const { return classes_; }
  int64_t examples() const { return examples_; }

  // Returns those of the following that are defined for the rows. With two
  // classes, the second is the positive one. With more, f1, auc and
  // average_precision are unweighted one-vs-rest means.
  //   "accuracy"
  //   "balanced_accuracy"  the mean of the classes' recalls
  //   "f1"                 2·TP / (actual + predicted rows of the class)
  //   "auc"                of the ROC curve; equal probabilities count half
  //   "average_precision"  Σ (Rₙ − Rₙ₋₁)·Pₙ over the thresholds
  //   "ece"     expected calibration error of the predicted class, in 15 bins
  //             (Guo et al. 2017)
  //   "calibration_error"  that of the positive one of two classes; unlike
  //             "ece", it shows if all risks are too low or too high
  //   "brier"   mean squared error of the probabilities: of the second of two
  //             classes, or summed over more (Brier 1950)
  // They match scikit-learn, except that means omit classes without rows. If
  // probabilities were merged into bins (score_bins.h), "auc_error" and
  // "average_precision_error" bound the error. If absent, the two and
  // "calibration_error" are exact.
  std::map<std::string, double> Numbers() const;

  // Returns the row-major confusion matrix, indexed by actual and then
  // predicted class. It is empty if there are more than kMatrixClasses.
  const std::vector<int64_t>& confusion() const { return confusion_; }

  // Returns a copy for other parties that hides individual predictions: each
  // probability p is binned to 1.6% of p or of 1 − p. The copy can be merged
  // with unblurred measures.
  ClassMeasures Blurred() const;

  v1::ClassMeasures ToProto() const;
  // Returns InvalidArgument if `message` is malformed or `classes` differs.
  static absl::StatusOr<ClassMeasures> FromProto(
      const v1::ClassMeasures& message, int64_t classes);

 private:
  static constexpr int kSteps = 15;  // Calibration bins.
  struct Step {
    int64_t examples = 0;
    int64_t hits = 0;
    ExactSum confidence;
  };

  void CountClasses(int64_t actual, int64_t predicted);
  void AddClassNumbers(std::map<std::string, double>* numbers) const;
  void AddScoreNumbers(std::map<std::string, double>* numbers) const;

  int64_t classes_;
  int64_t examples_ = 0;
  int64_t correct_ = 0;
  std::vector<int64_t> confusion_;
  // Per-class counts. Empty if there are more than kCountedClasses.
  std::vector<int64_t> actual_, predicted_, hits_;

  bool scored_ = true;  // Whether all rows had probabilities.
  std::array<Step, kSteps> steps_;
  ExactSum squared_error_;
  ScoreBins scores_;
};

}  // namespace parley

#endif  // PARLEY_COMMON_MEASURES_CLASS_MEASURES_H_

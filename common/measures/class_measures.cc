#include "common/measures/class_measures.h"

#include <algorithm>
#include <cmath>
#include <optional>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"

namespace parley {
namespace {

constexpr uint64_t kMostExamples = uint64_t{1} << 53;

absl::Status Wrong(const char* what) {
  return absl::InvalidArgumentError(
      absl::StrCat("malformed evaluation results (is the client a different "
                   "Parley version?): ",
                   what));
}

double Ratio(int64_t part, int64_t whole) {
  return static_cast<double>(part) / static_cast<double>(whole);
}

void AddTo(std::vector<int64_t>& sums, const std::vector<int64_t>& others) {
  for (size_t i = 0; i < sums.size(); ++i) sums[i] += others[i];
}

template <typename Field>
void Write(const std::vector<int64_t>& counts, Field* field) {
  field->Add(counts.begin(), counts.end());
}

// Σ of the counts; nullopt where they are not `size`, or are more than `most`.
template <typename Field>
std::optional<uint64_t> Read(const Field& field, uint64_t most,
                             std::vector<int64_t>& counts) {
  if (field.size() != static_cast<int>(counts.size())) return std::nullopt;
  uint64_t sum = 0;
  for (int i = 0; i < field.size(); ++i) {
    if (field[i] > most - sum) return std::nullopt;
    sum += field[i];
    counts[i] = static_cast<int64_t>(field[i]);
  }
  return sum;
}

}  // namespace

ClassMeasures::ClassMeasures(int64_t classes) : classes_(classes) {
  PARLEY_CHECK(classes >= 2);
  if (classes <= kMatrixClasses) confusion_.resize(classes * classes);
  if (classes <= kCountedClasses) {
    for (auto* counts : {&actual_, &predicted_, &hits_}) {
      counts->resize(classes);
    }
  }
}

void ClassMeasures::CountClasses(int64_t actual, int64_t predicted) {
  PARLEY_CHECK(actual >= 0 && actual < classes_);
  PARLEY_CHECK(predicted >= 0 && predicted < classes_);
  ++examples_;
  correct_ += actual == predicted;
  if (!confusion_.empty()) ++confusion_[actual * classes_ + predicted];
  if (actual_.empty()) return;
  ++actual_[actual];
  ++predicted_[predicted];
  hits_[actual] += actual == predicted;
}

template <typename T>
void ClassMeasures::Add(absl::Span<const T> probabilities, int64_t actual,
                        int64_t predicted) {
  CountClasses(actual, predicted);
  if (!std::all_of(probabilities.begin(), probabilities.end(),
                   [](T p) { return p >= 0 && p <= T{1.0001}; }) ||
      probabilities.empty()) {
    scored_ = false;
  }
  if (!scored_) return;
  PARLEY_CHECK(static_cast<int64_t>(probabilities.size()) == classes_);
  const auto probability = [&](int64_t c) {
    return std::min(static_cast<double>(probabilities[c]), 1.0);
  };

  const double confidence = probability(predicted);
  Step& step = steps_[std::clamp(
      static_cast<int>(std::ceil(confidence * kSteps)) - 1, 0, kSteps - 1)];
  ++step.examples;
  step.hits += actual == predicted;
  step.confidence.Add(confidence);

  if (classes_ == 2) {
    const double error = probability(1) - static_cast<double>(actual);
    squared_error_.AddProduct(error, error);
    scores_.Add(1, probability(1), probability(0), actual == 1);
    return;
  }
  double squares = 0;
  for (int64_t c = 0; c < classes_; ++c) {
    const double error = probability(c) - (c == actual ? 1 : 0);
    squares += error * error;
    if (!confusion_.empty()) {
      scores_.Add(c, probability(c), 1 - probability(c), c == actual);
    }
  }
  squared_error_.Add(squares);
}

template <typename T>
void ClassMeasures::Add(absl::Span<const T> probabilities, int64_t actual) {
  Add(probabilities, actual,
      std::max_element(probabilities.begin(), probabilities.end()) -
          probabilities.begin());
}

template void ClassMeasures::Add(absl::Span<const float>, int64_t, int64_t);
template void ClassMeasures::Add(absl::Span<const double>, int64_t, int64_t);
template void ClassMeasures::Add(absl::Span<const float>, int64_t);
template void ClassMeasures::Add(absl::Span<const double>, int64_t);

void ClassMeasures::Merge(const ClassMeasures& other) {
  PARLEY_CHECK(other.classes_ == classes_);
  examples_ += other.examples_;
  correct_ += other.correct_;
  AddTo(confusion_, other.confusion_);
  AddTo(actual_, other.actual_);
  AddTo(predicted_, other.predicted_);
  AddTo(hits_, other.hits_);
  scored_ = scored_ && other.scored_;
  if (!scored_) return;
  for (int i = 0; i < kSteps; ++i) {
    steps_[i].examples += other.steps_[i].examples;
    steps_[i].hits += other.steps_[i].hits;
    steps_[i].confidence.Merge(other.steps_[i].confidence);
  }
  squared_error_.Merge(other.squared_error_);
  scores_.Merge(other.scores_);
}

std::map<std::string, double> ClassMeasures::Numbers() const {
  std::map<std::string, double> numbers;
  if (examples_ == 0) return numbers;
  numbers["accuracy"] = Ratio(correct_, examples_);
  AddClassNumbers(&numbers);
  if (scored_) AddScoreNumbers(&numbers);
  return numbers;
}

void ClassMeasures::AddClassNumbers(
    std::map<std::string, double>* numbers) const {
  if (actual_.empty()) return;
  double recalls = 0, f1 = 0;
  int64_t with_rows = 0, with_f1 = 0;
  for (int64_t c = 0; c < classes_; ++c) {
    if (actual_[c] > 0) {
      recalls += Ratio(hits_[c], actual_[c]);
      ++with_rows;
    }
    if (actual_[c] + predicted_[c] > 0 && (classes_ > 2 || c == 1)) {
      f1 += Ratio(2 * hits_[c], actual_[c] + predicted_[c]);
      ++with_f1;
    }
  }
  (*numbers)["balanced_accuracy"] = recalls / static_cast<double>(with_rows);
  if (with_f1 > 0) (*numbers)["f1"] = f1 / static_cast<double>(with_f1);
}

void ClassMeasures::AddScoreNumbers(
    std::map<std::string, double>* numbers) const {
  double off = 0;
  for (const Step& step : steps_) {
    off +=
        std::abs(static_cast<double>(step.hits) - step.confidence.ToDouble());
  }
  const auto examples = static_cast<double>(examples_);
  (*numbers)["ece"] = off / examples;
  if (const auto error =
          classes_ == 2 ? scores_.CalibrationError(kSteps) : std::nullopt) {
    (*numbers)["calibration_error"] = *error;
  }
  (*numbers)["brier"] = squared_error_.ToDouble() / examples;

  const std::map<int64_t, ScoreBins::Areas> areas = scores_.Measure();
  if (areas.empty()) return;
  const auto mean = [&](const char* name,
                        ScoreBins::Area ScoreBins::Areas::*of) {
    ScoreBins::Area sum;
    for (const auto& [of_class, both] : areas) {
      sum.value += (both.*of).value;
      sum.error += (both.*of).error;
    }
    const auto count = static_cast<double>(areas.size());
    (*numbers)[name] = sum.value / count;
    if (sum.error > 0) {
      (*numbers)[absl::StrCat(name, "_error")] = sum.error / count;
    }
  };
  mean("auc", &ScoreBins::Areas::roc);
  mean("average_precision", &ScoreBins::Areas::average_precision);
}

ClassMeasures ClassMeasures::Blurred() const {
  ClassMeasures blurred = *this;
  blurred.scores_.Blur();
  return blurred;
}

v1::ClassMeasures ClassMeasures::ToProto() const {
  v1::ClassMeasures message;
  message.set_classes(classes_);
  message.set_examples(examples_);
  message.set_correct(correct_);
  Write(confusion_, message.mutable_confusion());
  if (confusion_.empty()) {
    Write(actual_, message.mutable_actual());
    Write(predicted_, message.mutable_predicted());
    Write(hits_, message.mutable_hit());
  }
  message.set_unscored(!scored_);
  if (!scored_) return message;
  for (const Step& step : steps_) {
    message.add_confident_examples(step.examples);
    message.add_confident_hits(step.hits);
    *message.add_confidence() = step.confidence.ToProto();
  }
  *message.mutable_squared_error() = squared_error_.ToProto();
  scores_.WriteTo(&message);
  return message;
}

absl::StatusOr<ClassMeasures> ClassMeasures::FromProto(
    const v1::ClassMeasures& message, int64_t classes) {
  if (message.classes() != classes || classes < 2) {
    return Wrong("the number of classes differs from the model's");
  }
  const uint64_t examples = message.examples();
  if (examples > kMostExamples || message.correct() > examples) {
    return Wrong("the row counts are out of range");
  }
  ClassMeasures measures(classes);
  measures.examples_ = static_cast<int64_t>(examples);
  measures.correct_ = static_cast<int64_t>(message.correct());
  if (!measures.confusion_.empty()) {
    if (Read(message.confusion(), examples, measures.confusion_) != examples) {
      return Wrong("the confusion matrix does not match the row count");
    }
    for (int64_t a = 0; a < classes; ++a) {
      for (int64_t p = 0; p < classes; ++p) {
        const int64_t rows = measures.confusion_[a * classes + p];
        measures.actual_[a] += rows;
        measures.predicted_[p] += rows;
        if (a == p) measures.hits_[a] = rows;
      }
    }
  } else if (Read(message.actual(), examples, measures.actual_) !=
                 (measures.actual_.empty() ? 0 : examples) ||
             Read(message.predicted(), examples, measures.predicted_) !=
                 (measures.actual_.empty() ? 0 : examples) ||
             !Read(message.hit(), examples, measures.hits_)) {
    return Wrong("the per-class counts do not match the row count");
  }
  measures.scored_ = !message.unscored();
  if (!measures.scored_) return measures;

  if (message.confident_examples_size() != kSteps ||
      message.confident_hits_size() != kSteps ||
      message.confidence_size() != kSteps) {
    return Wrong("wrong number of calibration bins");
  }
  for (int i = 0; i < kSteps; ++i) {
    Step& step = measures.steps_[i];
    if (message.confident_examples(i) > examples ||
        message.confident_hits(i) > message.confident_examples(i)) {
      return Wrong("the calibration bins do not match the row count");
    }
    step.examples = static_cast<int64_t>(message.confident_examples(i));
    step.hits = static_cast<int64_t>(message.confident_hits(i));
    PARLEY_ASSIGN_OR_RETURN(step.confidence,
                            ExactSum::FromProto(message.confidence(i)));
  }
  PARLEY_ASSIGN_OR_RETURN(measures.squared_error_,
                          ExactSum::FromProto(message.squared_error()));
  PARLEY_RETURN_IF_ERROR(measures.scores_.ReadFrom(message, classes));
  return measures;
}

}  // namespace parley

#include "common/report/evaluations.h"

#include <cmath>
#include <optional>
#include <utility>

namespace parley {
namespace {

std::optional<double> Take(const char* name,
                           std::map<std::string, double>& numbers) {
  const auto taken = numbers.extract(name);
  return taken.empty() ? std::nullopt : std::optional(taken.mapped());
}

// Σ weight·x and Σ weight.
using Sum = std::pair<double, double>;

void Add(double weight, double value, Sum& sum) {
  sum.first += weight * value;
  sum.second += weight;
}

std::optional<double> MeanOf(const Sum& sum) {
  return sum.second > 0 ? std::optional(sum.first / sum.second) : std::nullopt;
}

}  // namespace

EvaluationReport EvaluationOf(std::map<std::string, double> numbers,
                              std::vector<int64_t> confusion) {
  EvaluationReport report = {.loss = Take("loss", numbers),
                             .accuracy = Take("accuracy", numbers)};
  report.measures = std::move(numbers);
  report.confusion = std::move(confusion);
  return report;
}

ClientEvaluation EvaluationBy(std::string client, double examples,
                              std::map<std::string, double> numbers) {
  ClientEvaluation evaluation = {.client = std::move(client),
                                 .examples = examples,
                                 .loss = Take("loss", numbers),
                                 .accuracy = Take("accuracy", numbers)};
  evaluation.measures = std::move(numbers);
  return evaluation;
}

std::map<std::string, double> NumbersOf(const EvaluationReport& report) {
  std::map<std::string, double> numbers = report.measures;
  if (report.loss) numbers["loss"] = *report.loss;
  if (report.accuracy) numbers["accuracy"] = *report.accuracy;
  return numbers;
}

EvaluationReport MeanOf(const std::vector<ClientEvaluation>& evaluations) {
  Sum loss, accuracy;
  std::map<std::string, Sum> measures;
  for (const ClientEvaluation& evaluation : evaluations) {
    const double weight = evaluation.examples;
    if (evaluation.loss) Add(weight, *evaluation.loss, loss);
    // A client leaves out a loss that is not finite.
    if (!evaluation.loss && weight > 0) loss.first = NAN;
    if (evaluation.accuracy) Add(weight, *evaluation.accuracy, accuracy);
    for (const auto& [name, value] : evaluation.measures) {
      Add(weight, value, measures[name]);
    }
  }
  EvaluationReport mean = {.loss = MeanOf(loss), .accuracy = MeanOf(accuracy)};
  for (const auto& [name, sum] : measures) {
    if (const auto value = MeanOf(sum)) mean.measures[name] = *value;
  }
  std::map<std::string, double> numbers = NumbersOf(mean);
  WeighLossByClasses(numbers);
  return EvaluationOf(std::move(numbers), {});
}

void WeighLossByClasses(std::map<std::string, double>& means) {
  const std::optional<double> weight = Take("mean_class_weight", means);
  const std::optional<double> product = Take("class_weighted_loss", means);
  const auto loss = means.find("loss");
  if (product && weight > 0 && loss != means.end() &&
      std::isfinite(loss->second)) {
    loss->second = *product / *weight;
  }
}

}  // namespace parley

// From numbers by name to what reports tell of an evaluation.
#ifndef PARLEY_COMMON_REPORT_EVALUATIONS_H_
#define PARLEY_COMMON_REPORT_EVALUATIONS_H_

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "common/report/round_report.h"

namespace parley {

// "loss" and "accuracy" have members of their own, the others are measures.
EvaluationReport EvaluationOf(std::map<std::string, double> numbers,
                              std::vector<int64_t> confusion = {});
ClientEvaluation EvaluationBy(std::string client, double examples,
                              std::map<std::string, double> numbers);

// The other way round.
std::map<std::string, double> NumbersOf(const EvaluationReport& report);

// Returns whether the quality() of a gossip round is that of the peers'
// average.
inline bool ScoresAverage(const RoundReport& report) {
  return !report.test_set.empty() ||
         (report.peers.empty() && report.metrics.contains(kHeldOutOfAverage));
}

// The means by `examples`, each over those that have the number. Of measures
// that are no means of rows, such as "auc", it is that of the clients'.
EvaluationReport MeanOf(const std::vector<ClientEvaluation>& evaluations);

// A client whose loss divides by its class weights also reports their mean, and
// that times its loss. Replaces the means of these two by the pooled "loss".
void WeighLossByClasses(std::map<std::string, double>& means);

}  // namespace parley

#endif  // PARLEY_COMMON_REPORT_EVALUATIONS_H_

#include "server/round/round_summary.h"

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "common/model/shared_loss.h"
#include "common/report/evaluations.h"
#include "common/wire/failure.h"
#include "server/round/totals.h"

namespace parley {
namespace {

std::optional<double> Take(std::map<std::string, double>& values,
                           const std::string& name) {
  const auto it = values.find(name);
  if (it == values.end()) return std::nullopt;
  const double value = it->second;
  values.erase(it);
  return value;
}

// Of all clients, or of kMaxEvaluations by rank.
std::vector<ClientEvaluation> Evaluations(const v1::RoundCommitted& round,
                                          v1::TaskKind kind) {
  std::vector<ClientEvaluation> all;
  if (TotalOf(round, kind) != nullptr) return all;
  for (const v1::TaskOutcome& outcome : round.outcomes()) {
    if (!outcome.counted() || outcome.kind() != kind) continue;
    all.push_back(
        EvaluationBy(outcome.client(), outcome.weight(),
                     {outcome.scalars().begin(), outcome.scalars().end()}));
  }
  if (all.size() <= kMaxEvaluations) return all;
  const auto quality = [](const ClientEvaluation& evaluation) {
    return evaluation.accuracy.has_value() ? *evaluation.accuracy
                                           : -evaluation.loss.value_or(0);
  };
  std::stable_sort(all.begin(), all.end(),
                   [&](const ClientEvaluation& a, const ClientEvaluation& b) {
                     return quality(a) < quality(b);
                   });
  std::vector<ClientEvaluation> some;
  for (size_t i = 0; i < kMaxEvaluations; ++i) {
    some.push_back(all[i * (all.size() - 1) / (kMaxEvaluations - 1)]);
  }
  return some;
}

void NameEvaluators(const v1::RoundCommitted& round, RoundReport& report) {
  double weight = 0;
  for (const v1::TaskOutcome& outcome : round.outcomes()) {
    if (!outcome.counted() || outcome.kind() != v1::EVALUATE) continue;
    report.evaluators.push_back(outcome.client());
    weight += outcome.weight();
  }
  const v1::TaskOutcome* const total = TotalOf(round, v1::EVALUATE);
  if (round.has_epsilon()) return;
  report.evaluated_examples = total != nullptr ? total->weight() : weight;
}

}  // namespace

RoundReport Summarize(const effect::ReportRound& round,
                      double elapsed_seconds) {
  RoundReport report;
  report.round = round.round.round();
  for (const v1::CohortMember& member : round.opened.cohort()) {
    report.asked.push_back(member.client());
  }
  // Over-selection and replacement ask more than the draw that was recorded.
  std::set<std::string> asked(report.asked.begin(), report.asked.end());
  std::set<std::string> replied;
  for (const v1::TaskOutcome& outcome : round.round.outcomes()) {
    if (asked.insert(outcome.client()).second) {
      report.asked.push_back(outcome.client());
    }
    if (!outcome.counted()) {
      report.refused.push_back({outcome.client(), outcome.reason(),
                                NameOfCause(outcome.cause().code())});
    } else if (outcome.kind() == v1::TRAIN ||
               (outcome.kind() == v1::MESSAGE &&
                replied.insert(outcome.client()).second)) {
      report.counted.push_back(outcome.client());
    }
  }
  report.metrics = WeightedMeans(round.round, v1::TRAIN);
  // A mean of logarithms would tell little.
  if (const auto log_loss = LogLossOf(round.round, /*uniform=*/false)) {
    report.metrics[kLogLoss] = *log_loss;
  }
  report.train_loss = Take(report.metrics, "loss");
  std::map<std::string, double> held_out =
      WeightedMeans(round.round, v1::EVALUATE);
  for (const auto& [name, value] : round.round.held_out()) {
    held_out[name] = value;
  }
  if (!held_out.contains(kFinalLoss)) {
    report.held_out =
        EvaluationOf(std::move(held_out), round.held_out_confusion);
    report.evaluations = Evaluations(round.round, v1::EVALUATE);
  } else if (FinalLossOf(round.round)) {
    for (const auto& [name, value] : FinalMetricsOf(held_out)) {
      report.metrics[name] = value;
    }
  }
  if (round.has_loop) report.training = Evaluations(round.round, v1::TRAIN);
  report.warnings = round.warnings;
  if (!report.held_out.empty() &&
      (report.evaluations.empty() ||
       report.evaluations.size() == kMaxEvaluations)) {
    NameEvaluators(round.round, report);
  }
  if (round.test_set.has_value()) {
    report.test_set = EvaluationOf(*round.test_set, round.test_set_confusion);
  }
  report.direction.insert(round.round.direction().begin(),
                          round.round.direction().end());
  if (round.round.has_epsilon()) report.epsilon = round.round.epsilon();
  report.bytes_up = round.bytes_up;
  report.bytes_down = round.bytes_down;
  report.seconds = round.phase_seconds;
  report.model_hash = round.round.model_hash();
  report.clients = round.registered;
  report.elapsed_seconds = elapsed_seconds;
  return report;
}

}  // namespace parley

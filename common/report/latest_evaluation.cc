#include "common/report/latest_evaluation.h"

#include <optional>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "common/base/json.h"

namespace parley {
namespace {

constexpr size_t kMostMeasures = 32;  // columns of a table

}  // namespace

void LatestEvaluation::Add(const RoundReport& report) {
  const bool of_average = report.metrics.contains(kHeldOutOfAverage);
  for (size_t i = 0; i < kEvaluationKinds.size(); ++i) {
    const EvaluationReport& found = report.*kEvaluationKinds[i].of;
    if (!found.confusion.empty()) {
      confusion_[i] = {report.round, found.confusion,
                       of_average && &found == &report.held_out};
    }
  }
  if (report.evaluations.empty()) return;
  round_ = report.round;
  clients_ = report.evaluations;
  clients_of_average_ = of_average && report.peers.empty();
}

std::string LatestEvaluation::ToJsonMembers() const {
  Json confusion = Json::Object();
  for (size_t i = 0; i < kEvaluationKinds.size(); ++i) {
    if (confusion_[i].counts.empty()) continue;
    Json latest = Json::Object();
    latest.Set("round", confusion_[i].round)
        .Set("counts", Json::Array(confusion_[i].counts));
    if (confusion_[i].of_average) latest.Set("of_average", true);
    confusion.Set(kEvaluationKinds[i].name, std::move(latest));
  }
  std::set<std::string> names;
  for (const ClientEvaluation& client : clients_) {
    for (const auto& [name, value] : client.measures) {
      if (names.size() < kMostMeasures) names.insert(name);
    }
  }
  Json measures = Json::Array(), rows = Json::Array();
  for (const std::string& name : names) measures.Add(name);
  for (const ClientEvaluation& client : clients_) {
    Json row = Json::Array();
    row.Add(client.client)
        .Add(client.examples)
        .Add(client.loss)
        .Add(client.accuracy);
    for (const std::string& name : names) {
      const auto it = client.measures.find(name);
      row.Add(it == client.measures.end() ? Json() : Json(it->second));
    }
    rows.Add(std::move(row));
  }
  Json sites = Json::Object();
  sites.Set("round", round_)
      .Set("measures", std::move(measures))
      .Set("rows", std::move(rows));
  if (clients_of_average_) sites.Set("of_average", true);
  return absl::StrCat("\"confusion\":", confusion.ToString(),
                      ",\"sites\":", sites.ToString());
}

}  // namespace parley

#include "client/program/peer_metrics.h"

#include <map>
#include <utility>

#include "absl/memory/memory.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/time/clock.h"
#include "client/gossip/peer_report.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/config/model_options.h"
#include "common/measures/model_measures.h"
#include "common/report/conservation.h"
#include "common/report/evaluations.h"
#include "common/report/gossip_watch.h"
#include "common/setup/facts.h"

namespace parley {
namespace {

constexpr absl::Duration kLogEvery = absl::Seconds(10);

// What the peer says for the audit: its own share of it, and what whoever has
// all peers' says needs for the rest.
void AddBalance(const PeerState& state, RoundReport* report) {
  const PeerBooks books = BooksOf(/*peer=*/0, state);
  report->metrics[kMass] = books.has.omega;
  report->metrics[kMassAdded] = books.added->omega;
  report->metrics[kSum] = books.has.sum;
  report->metrics[kSumAdded] = books.added->sum;
  report->metrics[kBalanceError] = OwnBalanceError(books);
  double doubts = 0;
  for (const PeerBooks::Edge& edge : books.edges) {
    doubts += edge.in_doubt ? 1 : 0;
    report->flows.push_back({edge.peer, edge.flow.sum, edge.flow.omega,
                             edge.in_doubt, edge.doubt.sum, edge.doubt.omega});
  }
  report->metrics[kInDoubt] = doubts;
}

void LogEvaluation(int64_t round, const char* what,
                   const EvaluationReport& found) {
  if (found.empty()) return;
  LogInfo(absl::StrFormat("round %d: evaluation %s", round, what),
          found.loss ? absl::StrFormat("  loss %.4g", *found.loss) : "",
          found.accuracy
              ? absl::StrFormat("  accuracy %.1f %%", 100 * *found.accuracy)
              : "");
}

}  // namespace

absl::StatusOr<std::unique_ptr<PeerMetrics>> PeerMetrics::Open(
    const v1::RunConfig& config, std::string name, const std::string& folder,
    int64_t round, bool resumes) {
  const std::string path = absl::StrCat(folder, "/", kMetricsFile);
  PARLEY_ASSIGN_OR_RETURN(std::unique_ptr<MetricsLog> log,
                          MetricsLog::Open(path));
  PARLEY_ASSIGN_OR_RETURN(const double seconds, log->DropAfter(round));
  auto metrics = absl::WrapUnique(
      new PeerMetrics(config, std::move(name), std::move(log)));
  metrics->elapsed_ = absl::Seconds(seconds);
  // The warnings are about the whole run, as far as it is readable.
  int64_t last = 0;
  ForEachRound(path, [&](const RoundReport& report) {
    metrics->warnings_.Add(report);
    ++metrics->earlier_rounds_;
    last = report.round;
  }).IgnoreError();
  // A crash may have lost the last lines before the checkpoint.
  if (resumes) metrics->earlier_rounds_ += round - last;
  return metrics;
}

PeerMetrics::PeerMetrics(const v1::RunConfig& config, std::string name,
                         std::unique_ptr<MetricsLog> log)
    : log_(std::move(log)),
      name_(std::move(name)),
      rounds_(config.stop().rounds()),
      classes_(StatedFacts(config.model()).classes),
      privacy_(config),
      warnings_(config) {}

void PeerMetrics::OnRound(const GossipRound& round, const PeerState& state,
                          bool averaged, PeerEvaluator& evaluator) {
  RoundReport report;
  report.round = round.round;
  report.asked = report.counted = {name_};
  if (round.left_out) report.refused.push_back(LeftOut(name_));
  report.metrics = round.trained.metrics;
  if (const auto loss = report.metrics.extract("loss")) {
    report.train_loss = loss.mapped();
  }
  report.metrics[kPeerRows] = round.trained.examples;
  report.metrics[kUsedEdges] = round.used_edges;
  report.metrics[kLostEdges] = round.lost_edges;
  report.metrics[kNeighbourDistance] = round.neighbour_distance;
  AddBalance(state, &report);
  report.average_direction = round.measured;
  report.bytes_up = round.bytes_sent;
  report.bytes_down = round.bytes_received;
  report.seconds = {{"round", absl::ToDoubleSeconds(round.elapsed)}};
  report.model_hash = state.ModelHash();
  elapsed_ += round.elapsed;
  report.elapsed_seconds = absl::ToDoubleSeconds(elapsed_);
  if (round.round <= rounds_) LogProgress(report, round);
  std::optional<ParameterVector> model;
  if (evaluator.Evaluates(round.round) ||
      (evaluator.evaluates() && round.round >= rounds_)) {
    model = state.Model();
  }
  GossipRound told = round;
  told.evaluation_follows |= averaged;
  const auto average = averaged && model
                           ? std::make_shared<ParameterVector>(
                                 *std::exchange(model, std::nullopt))
                           : nullptr;
  evaluator.Tell(
      told, std::move(model),
      [this, report = std::move(report)](
          PeerEvaluator::Findings own,
          std::optional<PeerEvaluator::Findings> of_average) mutable {
        AddOwn(std::move(own), report);
        if (of_average) AddAverage(*std::move(of_average), report);
        privacy_.Annotate(report, report.round > rounds_);
        if (const auto warning = warnings_.Add(report)) LogWarning(*warning);
        unwritten_.push_back(std::move(report));
        WriteRounds();
      });
  if (averaged) evaluator.OnAverage(average);
}

void PeerMetrics::AddOwn(PeerEvaluator::Findings found,
                         RoundReport& report) const {
  if (found.held_out) AddHeldOut(*std::move(found.held_out), report);
  LogEvaluation(report.round, "on held-out rows, of this peer's model",
                report.held_out);
  if (found.test_set.empty()) return;
  report.peers = EvaluationOf(found.test_set, std::move(found.confusion));
  report.evaluations = {EvaluationBy(name_, 1, std::move(found.test_set))};
  LogEvaluation(report.round, "on data.test, of this peer's model",
                report.peers);
}

void PeerMetrics::AddAverage(PeerEvaluator::Findings found,
                             RoundReport& report) const {
  if (found.held_out) {
    AddHeldOut(*std::move(found.held_out), report);
    report.metrics[kHeldOutOfAverage] = 1;
    LogEvaluation(report.round, "on held-out rows, of the average",
                  report.held_out);
  }
  if (found.test_set.empty()) return;
  report.test_set = EvaluationOf(found.test_set, std::move(found.confusion));
  LogEvaluation(report.round, "on data.test, of the average", report.test_set);
}

void PeerMetrics::AddHeldOut(TrainResult found, RoundReport& report) const {
  std::vector<int64_t> confusion;
  if (const auto bytes = found.blobs.find(kMeasuresBlob);
      bytes != found.blobs.end()) {
    // A custom model may have measures of its own, which cannot be read.
    const int64_t classes =
        classes_ > 0 ? classes_ : ClassesOfMeasures(bytes->second);
    if (const auto measures = ModelMeasures::FromBytes(bytes->second, classes);
        measures.ok()) {
      found.metrics.merge(measures->Numbers());
      confusion = measures->confusion();
    }
  }
  report.held_out = EvaluationOf(found.metrics, std::move(confusion));
  if (report.evaluations.empty()) {
    report.evaluations = {EvaluationBy(name_, found.examples, found.metrics)};
  }
}

void PeerMetrics::LogProgress(const RoundReport& report,
                              const GossipRound& round) {
  const absl::Time now = absl::Now();
  if (now < log_at_ && round.round < rounds_) return;
  log_at_ = now + kLogEvery;
  LogInfo(
      absl::StrFormat("round %d/%d", report.round, rounds_),
      report.train_loss
          ? absl::StrFormat("  local loss %.4g", *report.train_loss)
          : "",
      "  model exchanges ", round.used_edges,
      round.lost_edges > 0 ? absl::StrCat(", failed ", round.lost_edges) : "");
}

void PeerMetrics::WriteRounds() {
  while (!unwritten_.empty()) {
    const absl::Status status = log_->Append(unwritten_.front());
    const bool waits = IsDiskFull(status);
    if (!status.ok() && (!waits || unwritten_.size() == 1)) {
      LogError(status.message());
    }
    if (waits) return;
    unwritten_.pop_front();
  }
}

Warnings PeerMetrics::Finish() {
  WriteRounds();
  return warnings_.Get();
}

}  // namespace parley

#include "server/rendezvous/round_ledger.h"

#include <algorithm>
#include <cmath>
#include <set>
#include <utility>

#include "absl/algorithm/container.h"
#include "common/report/evaluations.h"
#include "common/report/gossip_watch.h"
#include "common/report/loop_figures.h"
#include "common/report/measured_peers.h"
#include "common/report/run_warnings.h"
#include "common/wire/fingerprint.h"
#include "common/wire/peer_metric_names.h"
#include "server/rendezvous/peer_evaluations.h"

namespace parley {
namespace {

using Sketch = google::protobuf::RepeatedField<double>;

// (1/m) Σ ‖s_j − s̄‖² over the reports that have that sketch.
std::optional<double> SquaredSpread(
    const std::vector<const v1::PeerReport*>& reports,
    const Sketch& (v1::PeerReport::*which)() const) {
  std::vector<const Sketch*> sketches;
  for (const v1::PeerReport* report : reports) {
    const Sketch& sketch = (report->*which)();
    if (sketch.empty()) continue;
    sketches.push_back(&sketch);
    if (sketch.size() != sketches.front()->size()) return std::nullopt;
  }
  if (sketches.size() < 2) return std::nullopt;
  const auto count = static_cast<double>(sketches.size());
  double sum = 0;
  for (int i = 0; i < sketches.front()->size(); ++i) {
    double mean = 0;
    for (const Sketch* sketch : sketches) mean += (*sketch)[i];
    mean /= count;
    for (const Sketch* sketch : sketches) {
      const double off = (*sketch)[i] - mean;
      sum += off * off;
    }
  }
  if (!std::isfinite(sum)) return std::nullopt;
  return sum / count;
}

}  // namespace

std::optional<double> SketchedConsensus(
    const std::vector<const v1::PeerReport*>& reports) {
  for (const v1::PeerReport* report : reports) {
    if (report->model_sketch().empty() && report->omega() != 0) {
      return std::nullopt;
    }
  }
  return SquaredSpread(reports, &v1::PeerReport::model_sketch);
}

std::optional<double> SketchedContraction(
    const std::vector<const v1::PeerReport*>& reports) {
  const auto before = SquaredSpread(reports, &v1::PeerReport::sent_sketch);
  const auto after = SquaredSpread(reports, &v1::PeerReport::mixed_sketch);
  if (!before || !after || !std::isfinite(*after / *before))
    return std::nullopt;
  return std::sqrt(*after / *before);
}

RoundLedger::RoundLedger(const std::vector<std::string>& names, int64_t rounds,
                         int64_t told, bool in_step, v1::Model model,
                         v1::Gossip::Weights weights)
    : model_(std::move(model)),
      weights_(weights),
      rounds_(rounds),
      told_(told),
      in_step_(in_step) {
  for (const std::string& name : names) NumberOf(name);
}

int RoundLedger::NumberOf(const std::string& peer) {
  const auto [it, added] =
      number_of_.try_emplace(peer, static_cast<int>(names_.size()));
  if (added) names_.push_back(peer);
  return it->second;
}

void RoundLedger::Add(const std::string& peer, v1::PeerReport report,
                      const std::vector<std::string>* names) {
  const int64_t round = report.round();
  int64_t& latest = latest_[peer];
  latest = std::max(latest, round);
  if (round <= told_) return;
  if (names == nullptr) {
    report.clear_sent();
    report.clear_added();  // there is nothing to hold it against
  }
  if (names == nullptr || names->empty() || names->front() != peer) {
    report.clear_average_direction();  // the first peer alone measures
  }
  for (auto& edge : *report.mutable_sent()) {
    edge.set_peer(NumberOf((*names)[edge.peer()]));
  }
  OpenRound& open = open_[round];
  const int number = NumberOf(peer);
  if (open.reports.contains(number)) return;
  if (report.has_average()) {
    v1::PeerEvaluation& average = *report.mutable_average();
    report.mutable_held_out()->swap(*average.mutable_held_out());
    report.mutable_measures()->swap(*average.mutable_measures());
    report.set_held_out_rows(average.held_out_rows());
  }
  // Of a model of another kind it would have no loss either.
  (void)open.measures.Take(model_, report.measures(),
                           report.mutable_held_out());
  report.clear_measures();
  open.reports.emplace(number, std::move(report));
}

void RoundLedger::WriteOff(const std::string& peer, int64_t epoch) {
  came_anew_[NumberOf(peer)].push_back(epoch);
}

int64_t RoundLedger::latest(const std::string& peer) const {
  const auto it = latest_.find(peer);
  return it == latest_.end() ? 0 : it->second;
}

std::optional<RoundReport> RoundLedger::Next(const Awaited& awaited) {
  if (open_.empty() || open_.begin()->first >= rounds_) return std::nullopt;
  std::optional<RoundReport> report = Peek(awaited);
  if (report) Pop();
  return report;
}

std::optional<RoundReport> RoundLedger::Peek(const Awaited& awaited) {
  if (open_.empty()) return std::nullopt;
  auto& [round, open] = *open_.begin();
  if (round > rounds_ || (round == rounds_ && open.peeked)) return std::nullopt;
  if (open_.size() <= kMaxOpen) {
    for (const std::string& peer : awaited(round)) {
      if (latest(peer) < round) return std::nullopt;
    }
  }
  open.peeked = true;
  return Tell(round, open);
}

void RoundLedger::Pop() { told_ = open_.extract(open_.begin()).key(); }

bool RoundLedger::AllAwaitVerdict() const {
  return absl::c_all_of(open_.begin()->second.reports, [](const auto& entry) {
    return entry.second.awaits_verdict();
  });
}

std::optional<RoundReport> RoundLedger::TakeLast() {
  if (open_.empty()) return std::nullopt;
  const auto average = open_.extract(rounds_ + 1);
  // Some peers may have ended later than the others.
  if (in_step_) open_.erase(open_.upper_bound(rounds_), open_.end());
  std::optional<RoundReport> last;
  if (!open_.empty()) {
    const auto& [round, open] = *open_.rbegin();
    last = Tell(round, open);
  } else if (told_ < rounds_) {
    last.emplace();
    // Peers that are not in step may have ended early.
    last->round = in_step_ ? rounds_ : told_ + 1;
  } else {
    return std::nullopt;
  }
  told_ = last->round;
  open_.clear();
  if (average.empty()) return last;
  const Reports& reports = average.mapped().reports;
  AddTraffic(reports, &*last);
  double seconds = 0;
  for (const auto& [peer, report] : reports) {
    seconds = std::max(seconds, report.seconds());
  }
  last->seconds.emplace_back("average", seconds);
  return last;
}

RoundReport RoundLedger::Tell(int64_t round, const OpenRound& open) {
  const Reports& reports = open.reports;
  RoundReport told;
  told.round = round;
  std::vector<const v1::PeerReport*> all;
  std::map<std::string, std::pair<double, double>> sums;
  double seconds = 0, bound = 0;
  int64_t used = 0, lost = 0;
  PeerEvaluations evaluations;
  std::vector<double> rows;
  bool of_average = false;
  for (const auto& [peer, report] : reports) {
    rows.push_back(report.examples());
    of_average |= report.has_average();
    if (const v1::PeerEvaluation& average = report.average();
        told.test_set.empty() && !average.test_set().empty()) {
      told.test_set = EvaluationOf(
          {average.test_set().begin(), average.test_set().end()},
          {average.confusion().begin(), average.confusion().end()});
    }
    told.counted.push_back(names_[peer]);
    if (report.left_out()) told.refused.push_back(LeftOut(names_[peer]));
    if (report.scalars().contains(kStepSeconds) &&
        told.training.size() < kMaxEvaluations) {
      told.training.push_back(
          EvaluationBy(names_[peer], report.examples(),
                       {report.scalars().begin(), report.scalars().end()}));
    }
    all.push_back(&report);
    if (report.has_average_direction()) {
      told.average_direction = FromMessage(report.average_direction());
    }
    for (const auto& [name, value] : report.scalars()) {
      if (name == kDpUpdates || name == kDpEvaluations) {
        told.metrics[name] = std::max(told.metrics[name], value);
        continue;
      }
      if (sums.size() >= kMaxRoundMetrics && !sums.contains(name)) continue;
      const double weight = WeightOfMetric(name, weights_, report.examples());
      sums[name].first += weight * value;
      sums[name].second += weight;
    }
    seconds = std::max(seconds, report.seconds());
    bound += report.neighbour_distance();
    used += report.used_edges();
    lost += report.lost_edges();
    evaluations.Add(names_[peer], report.evaluation(), report.held_out(),
                    report.held_out_rows());
  }
  std::move(evaluations).WriteTo(open.measures, &told);
  for (const auto& [name, sum] : sums) {
    told.metrics[name] = sum.first / sum.second;
  }
  if (!absl::c_all_of(all, [](const v1::PeerReport* report) {
        return report->scalars().contains(kUnchanged);
      })) {
    told.metrics.erase(kUnchanged);
  }
  if (const auto loss = told.metrics.find("loss"); loss != told.metrics.end()) {
    told.train_loss = loss->second;
    told.metrics.erase(loss);
  }
  if (const auto distance = SketchedConsensus(all)) {
    told.metrics[kConsensusDistance] = *distance;
  }
  if (const auto shrunk = SketchedContraction(all)) {
    told.metrics[kContraction] = *shrunk;
  }
  told.metrics[kNeighbourDistance] =
      all.empty() ? 0 : bound / static_cast<double>(all.size());
  told.metrics[kUsedEdges] = static_cast<double>(used);
  told.metrics[kLostEdges] = static_cast<double>(lost);
  // Over what a peer may have told under the same names.
  for (const char* name : {kMassAdded, kSumAdded, kBalanceError, kRowsRatio,
                           kPeerRows, kFinishedPeers, kHeldOutOfAverage}) {
    told.metrics.erase(name);
  }
  NoteUnequalRows(rows, &told);
  const auto finished = absl::c_count_if(
      latest_, [this](const auto& peer) { return peer.second == rounds_; });
  if (!in_step_ && finished > 0 && round < rounds_)
    told.metrics[kFinishedPeers] = static_cast<double>(finished);
  if (of_average && !told.held_out.empty()) told.metrics[kHeldOutOfAverage] = 1;
  for (const auto& [name, value] : Audit(reports)) told.metrics[name] = value;
  told.seconds = {{"round", seconds}};
  AddTraffic(reports, &told);
  return told;
}

// -------------------------------------------------------------------- audit

int RoundLedger::ProcessOf(int peer, int64_t epoch) {
  const std::vector<int64_t>& anew = came_anew_[peer];
  const auto times =
      std::upper_bound(anew.begin(), anew.end(), epoch) - anew.begin();
  return processes_
      .try_emplace({peer, static_cast<int>(times)},
                   static_cast<int>(processes_.size()))
      .first->second;
}

PeerBooks RoundLedger::BooksOf(int peer, const v1::PeerReport& report) {
  double squares = 0;
  for (const double x : report.sent_sketch()) squares += x * x;
  PeerBooks books = {.peer = ProcessOf(peer, report.epoch()),
                     .has = {report.sum(), report.omega()},
                     .norm = std::sqrt(squares),
                     .gone = {report.gone_flow(), report.gone_flow_omega()}};
  if (report.has_added()) books.added = {report.added(), report.added_omega()};
  for (const v1::PeerReport::EdgeTraffic& edge : report.sent()) {
    books.edges.push_back({ProcessOf(edge.peer(), report.epoch()),
                           {edge.flow(), edge.flow_omega()},
                           edge.in_doubt(),
                           {edge.doubt(), edge.doubt_omega()}});
  }
  return books;
}

std::map<std::string, double> RoundLedger::Audit(const Reports& reports) {
  std::vector<PeerBooks> told;
  std::set<int> tellers;
  for (const auto& [peer, report] : reports) {
    told.push_back(BooksOf(peer, report));
    tellers.insert(told.back().peer);
    last_books_[told.back().peer] = told.back();
  }
  WrittenOffBooks written_off;
  for (const auto& [process, books] : last_books_) {
    if (!tellers.contains(process)) written_off.Add(books);
  }
  return AuditConservation(told, written_off, in_step_);
}

void RoundLedger::AddTraffic(const Reports& reports,
                             RoundReport* report) const {
  std::map<std::pair<int, int>, uint64_t> edges;
  for (const EdgeTraffic& edge : report->edges) {
    edges[{edge.from, edge.to}] = edge.bytes;
  }
  for (const auto& [peer, told] : reports) {
    report->bytes_up += told.bytes_sent();
    report->bytes_down += told.bytes_received();
    for (const auto& edge : told.sent()) {
      if (edge.bytes() > 0) edges[{peer, edge.peer()}] += edge.bytes();
    }
  }
  report->edges.clear();
  for (const auto& [edge, bytes] : edges) {
    report->edges.push_back({edge.first, edge.second, bytes});
  }
}

}  // namespace parley

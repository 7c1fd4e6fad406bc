#include "server/rendezvous/machine/round_recorder.h"

#include <algorithm>
#include <iterator>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "common/base/map_lookup.h"
#include "common/base/status_macros.h"
#include "common/config/measured_rounds.h"
#include "common/features/gossip_algorithm.h"
#include "common/features/run_gossip.h"
#include "common/report/gossip_facts.h"
#include "common/report/gossip_watch.h"
#include "common/report/run_warnings.h"
#include "common/topology/topology.h"
#include "common/wire/failure.h"
#include "server/rendezvous/gossip_end.h"
#include "server/rendezvous/peer_report_check.h"

namespace parley::rendezvous_parts {
namespace {

// The time in which all peers learn of a change, with room to spare.
constexpr double kHearSeconds = 2;

}  // namespace

RoundRecorder::RoundRecorder(RunState* state) : state_(*state) {
  if (state_.peers.epoch() > 0) {
    NoteContraction(state_.options.membership->first_round());
  } else {
    contractions_[1] = state_.options.contraction;
  }
}

void RoundRecorder::Restart(int64_t round) {
  judged_ = begun_after_ = round;
  begun_at_ = state_.now();
}

void RoundRecorder::Rejudge(
    absl::FunctionRef<void(const RendezvousMachine::TakeRound&)> read) {
  judge_ = GossipJudge(state_.config(), state_.Settings().evaluates_average());
  if (state_.config().privacy().has_dp())
    read([this](const RoundReport& report) { privacy_.Restore(report); });
  if (!state_.Settings().awaits_verdicts()) return;
  read([this](const RoundReport& report) {
    if (report.round <= state_.ledger.told()) judge_.Add(report);
  });
}

void RoundRecorder::NoteContraction(int64_t first_round) {
  const auto found = ContractionOf(state_.config(), state_.peers.graph_epoch(),
                                   state_.peers.peers());
  // A later epoch may begin with the same round, or an earlier one.
  contractions_.erase(contractions_.lower_bound(first_round),
                      contractions_.end());
  contractions_[first_round] = found.ok() ? *found : std::nullopt;
}

absl::Status RoundRecorder::OnReports(SessionId id, const std::string& name,
                                      const v1::PeerReports& reports) {
  PeerTable& peers = state_.peers;
  // Its rounds are void, and may be of an epoch that a restore has lost.
  if (peers.Waits(name) &&
      peers.Find(name)->status.running_epoch() > peers.epoch()) {
    return absl::OkStatus();
  }
  if (reports.report_size() == 0 || reports.report_size() > kMaxPeerReports) {
    return absl::InvalidArgumentError(
        absl::StrCat("expected 1 to ", kMaxPeerReports,
                     " reports in a message, got ", reports.report_size()));
  }
  for (const v1::PeerReport& report : reports.report()) {
    const auto* const names = peers.NamesIn(report.epoch());
    PARLEY_RETURN_IF_ERROR(CheckPeerReport(
        report, static_cast<int>(names == nullptr ? kMostPeers : names->size()),
        state_.rounds, peers.epoch()));
  }
  for (const v1::PeerReport& report : reports.report()) {
    if (!peers.Counts(name, report)) continue;
    if (const int peer = peers.IndexOf(name); peer >= 0) {
      PeerEntry& entry = peers.entries()[peer];
      entry.joined |= report.epoch() >= entry.since && report.omega() > 0;
      if (report.awaits_verdict()) entry.awaits_verdict = report.round();
    }
    state_.ledger.Add(name, report, peers.NamesIn(report.epoch()));
  }
  if (first_report_.first < begun_at_ && state_.LatestRound() > begun_after_)
    first_report_ = {state_.now(), state_.LatestRound()};
  WriteRounds();
  // What is not written yet would be lost with this process.
  v1::ServerMessage message;
  message.mutable_reports_taken()->set_round(state_.ledger.told());
  state_.out.Send(id, std::move(message));
  return absl::OkStatus();
}

void RoundRecorder::WriteRounds() {
  if (!state_.peers.begun()) return;
  while (std::optional<RoundReport> report = state_.ledger.Peek(
             [this](int64_t round) { return AwaitedIn(round); })) {
    Annotate(*report);
    Judge(*report);
    if (report->round >= state_.LastRound())
      return;  // WriteLastRound writes it.
    state_.ledger.Pop();
    Write(*std::move(report));
  }
}

void RoundRecorder::WriteIncompleteRounds() {
  const auto nobody = [](int64_t) { return std::vector<std::string>(); };
  while (std::optional<RoundReport> report = state_.ledger.Next(nobody)) {
    Annotate(*report);
    Write(*std::move(report));
  }
}

void RoundRecorder::WriteLastRound() {
  if (!state_.peers.begun()) return;
  state_.ledger.EndAfter(state_.CompletedRound());
  WriteIncompleteRounds();
  // Without any peer's result, the run has not reached its last round.
  if (state_.peers.done() == 0) return;
  std::optional<RoundReport> last = state_.ledger.TakeLast();
  if (!last) return;
  Annotate(*last);
  // A site that has come too late for any round is named beside the result.
  const PeerTable& peers = state_.peers;
  for (const auto* list : {&peers.entries(), &peers.waiting()}) {
    for (const PeerEntry& entry : *list) {
      if (!absl::c_linear_search(last->asked, entry.name))
        last->asked.push_back(entry.name);
    }
  }
  AddEvaluations(state_.peers, state_.config(), &*last);
  privacy_.Annotate(*last, /*is_last=*/true);
  Write(*std::move(last));
}

std::vector<std::string> RoundRecorder::AwaitedIn(int64_t round) const {
  std::vector<std::string> awaited;
  // A peer that joins cannot get past neighbours that await a verdict.
  const bool judged = state_.Settings().awaits_verdicts();
  // A peer for which the run is paused may return with its reports.
  const bool may_return = state_.HasTimedPause();
  for (const PeerEntry& entry : state_.peers.entries()) {
    if ((!entry.lost || may_return) && !entry.done &&
        state_.peers.FirstRoundOf(entry) <= round &&
        (!judged || entry.has_model())) {
      awaited.push_back(entry.name);
    }
  }
  return awaited;
}

void RoundRecorder::Annotate(RoundReport& report) {
  privacy_.Annotate(report, /*is_last=*/false);
  report.asked = state_.peers.MembersOf(report.round);
  for (const std::string& name : report.counted) {
    if (!absl::c_linear_search(report.asked, name)) {
      report.asked.push_back(name);
    }
  }
  // A run that needs all peers cannot complete a round without one. Only that
  // peer's report has then been lost, for example in the coordinator's absence.
  const bool had_all =
      state_.Settings().minimum_peers() >= state_.peers.peers() &&
      !state_.has_pairs() && FindValue(report.metrics, kLostEdges) == 0;
  for (const std::string& name : report.asked) {
    const PeerEntry* const entry = state_.peers.Find(name);
    const bool is_joining = entry != nullptr && !entry->has_model() &&
                            !entry->resumes_from &&
                            state_.peers.FirstRoundOf(*entry) <= report.round;
    if (!had_all || is_joining || absl::c_linear_search(report.counted, name))
      continue;
    report.counted.push_back(name);
    ++report.metrics["lost_reports"];
    // These would describe only the peers whose reports have arrived.
    report.metrics.erase(kPeerRows);
    report.metrics.erase(kRowsRatio);
  }
  for (const std::string& name : report.asked) {
    if (absl::c_linear_search(report.counted, name)) continue;
    std::string reason = kSentNoReport;
    if (const int index = state_.peers.IndexOf(name); index >= 0) {
      if (state_.peers.entries()[index].lost)
        reason = state_.peers.entries()[index].reason;
    } else if (const auto gone = state_.peers.gone().find(name);
               gone != state_.peers.gone().end()) {
      reason = gone->second;
    }
    report.refused.push_back({name, reason,
                              state_.diverged.contains(name)
                                  ? NameOfCause(v1::Cause::DIVERGED)
                                  : ""});
  }
  report.clients = static_cast<int32_t>(state_.registry.size());
  const auto epoch = contractions_.upper_bound(report.round);
  if (epoch != contractions_.begin() && std::prev(epoch)->second) {
    report.metrics[kRho] = ContractionInRound(state_.config(), report.round,
                                              *std::prev(epoch)->second);
  }
  if (!MixesWhatItSends(TraitsOf(AlgorithmOptionsOf(state_.config())))) {
    report.metrics.erase(kContraction);
  }
  report.elapsed_seconds = absl::ToDoubleSeconds(worked_);
}

void RoundRecorder::Write(RoundReport report) {
  if (report.average_direction.empty() &&
      MeasuresAverageDirection(state_.config(), report.round, state_.rounds)) {
    state_.out.Say(
        absl::StrCat("round ", report.round,
                     ": diagnostics.average_direction was skipped; for "
                     "the reason, see the peers' logs"),
        LogLevel::kWarning);
  }
  state_.reception.WarnOfAbsentSites();
  report.warnings = state_.reception.TakeWarnings();
  state_.progress.Take(report);
  state_.out.Add(effect::TellRound{std::move(report)});
}

void RoundRecorder::Judge(const RoundReport& report) {
  if (report.round <= judged_) return;
  judged_ = report.round;
  const std::string reached = judge_.Add(report);
  if (reached.empty() || state_.end) return;
  const PeerTable& peers = state_.peers;
  // A run that gets to its own end during a stop finishes there. Otherwise it
  // would train on, and end with another model once it is resumed.
  const bool ends_here =
      state_.ledger.AllAwaitVerdict() || report.round == peers.last_round();
  if (peers.notes().stopped() && ends_here && !state_.has_pairs() &&
      report.round <= peers.last_round() && peers.lost() == 0 &&
      peers.peers() >= state_.MinimumToTrain()) {
    return Shorten(report.round, reached, /*stopped=*/false);
  }
  if (peers.last_round() > 0) return;
  const int64_t last =
      state_.ledger.AllAwaitVerdict() ? report.round : SoonestLastRound();
  if (last < state_.rounds) Shorten(last, reached, /*stopped=*/false);
}

// If some peers went on before the others, their exchanges could time out.
void RoundRecorder::SendVerdicts() {
  std::vector<PeerEntry>& entries = state_.peers.entries();
  if (absl::c_any_of(entries, [](const PeerEntry& entry) {
        return !entry.lost && !entry.connected;
      })) {
    return;
  }
  for (PeerEntry& entry : entries) {
    if (entry.lost || !entry.awaits_verdict) continue;
    const int64_t round = *entry.awaits_verdict;
    // A stop can reach a peer in a later round than the last, which is never
    // judged.
    const bool is_late =
        state_.peers.notes().stopped() && round > state_.LastRound();
    if (round > judged_ && !is_late) continue;
    entry.awaits_verdict.reset();
    v1::ServerMessage message;
    message.mutable_peer_verdict()->set_round(std::max(round, judged_));
    message.mutable_peer_verdict()->set_best_round(judge_.best_round());
    const Client& client = *state_.registry.Find(entry.name);
    state_.reception.PayForTask(client.session);
    state_.out.Send(client, std::move(message));
  }
}

// Peers are further on than what they have reported, and all have to learn of
// the end before they pass it: as many rounds later as they do in some seconds.
int64_t RoundRecorder::SoonestLastRound() const {
  const double seconds = absl::ToDoubleSeconds(state_.now() - begun_at_);
  const int64_t latest = state_.LatestRound();
  const auto done =
      static_cast<double>(std::max<int64_t>(latest - begun_after_, 0));
  double rate = done / std::max(seconds, 0.1);
  // The first round includes connecting, so the next ones may be much faster.
  if (const auto [at, round] = first_report_; at >= begun_at_) {
    const double since = absl::ToDoubleSeconds(state_.now() - at);
    rate = std::max(rate,
                    static_cast<double>(latest - round) / std::max(since, 0.1));
    if (done == 1 && since < 1) rate *= 10;
  }
  const double soon = rate * kHearSeconds;
  return latest + 2 + static_cast<int64_t>(soon);
}

void RoundRecorder::Shorten(int64_t round, const std::string& reason,
                            bool stopped) {
  state_.EndAfter(round, reason, stopped);
  state_.out.Say(absl::StrCat(reason, ": the peers will stop after ",
                              state_.has_pairs()
                                  ? "their current steps"
                                  : absl::StrCat("round ", round)));
}

absl::Time RoundRecorder::out_of_time_at() const {
  const double limit = state_.config().stop().wall_seconds();
  if (limit <= 0) return absl::InfiniteFuture();
  return state_.now() + absl::Seconds(limit) - worked_;
}

void RoundRecorder::ShortenIfOutOfTime() {
  if (state_.peers.last_round() > 0 || state_.now() < out_of_time_at()) return;
  if (const int64_t last = SoonestLastRound(); last < state_.rounds)
    Shorten(last, kOutOfTime, /*stopped=*/false);
}

}  // namespace parley::rendezvous_parts

// The rendezvous machine's rounds and end, and what people are told.
#include <algorithm>
#include <iterator>
#include <set>
#include <tuple>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "common/base/printable.h"
#include "common/config/goals.h"
#include "common/config/measured_rounds.h"
#include "common/features/gossip_algorithm.h"
#include "common/features/run_gossip.h"
#include "common/report/evaluations.h"
#include "common/report/gossip_facts.h"
#include "common/topology/topology.h"
#include "common/wire/failure.h"
#include "server/rendezvous/peer_report_check.h"
#include "server/rendezvous/rendezvous_machine_impl.h"
#include "server/run/farewell.h"

namespace parley {
namespace {

// In which peers have heard of something, with room to spare.
constexpr double kHearSeconds = 2;

constexpr char kInvalidReport[] =
    "invalid progress report (is the peer a different Parley version?): ";

}  // namespace

// -------------------------------------------------------------------- rounds

void RendezvousMachine::Impl::OnReports(SessionId id, Session& session,
                                        const v1::PeerReports& reports) {
  if (!peers_.begun()) {
    return reception_.Strike(
        id, session, "received progress reports, but the run has not started");
  }
  // Its rounds are void, and may be of an epoch that a restore has lost.
  if (const PeerEntry* peer = peers_.Find(session.client);
      peer != nullptr && peers_.Waits(peer->name) &&
      peer->status.running_epoch() > peers_.epoch()) {
    return;
  }
  if (reports.report_size() == 0 || reports.report_size() > kMaxPeerReports) {
    return reception_.Strike(
        id, session,
        absl::StrCat(kInvalidReport, "expected 1 to ", kMaxPeerReports,
                     " reports in a message, got ", reports.report_size()));
  }
  for (const v1::PeerReport& report : reports.report()) {
    const auto* const names = peers_.NamesIn(report.epoch());
    const absl::Status fits = CheckPeerReport(
        report, static_cast<int>(names == nullptr ? kMostPeers : names->size()),
        rounds_, peers_.epoch());
    if (!fits.ok()) {
      return reception_.Strike(
          id, session, absl::StrCat(kInvalidReport, Printable(fits.message())));
    }
  }
  for (const v1::PeerReport& report : reports.report()) {
    if (!peers_.Counts(session.client, report)) continue;
    if (const int peer = peers_.IndexOf(session.client); peer >= 0) {
      PeerEntry& entry = peers_.entries()[peer];
      entry.joined |= report.epoch() >= entry.since && report.omega() > 0;
      if (report.awaits_verdict()) entry.awaits_verdict = report.round();
    }
    ledger_.Add(session.client, report, peers_.NamesIn(report.epoch()));
  }
  if (first_report_.first < begun_at_ && LatestRound() > begun_after_)
    first_report_ = {out_.now, LatestRound()};
  TellRounds();
  // What is not told yet would be lost with this process.
  v1::ServerMessage message;
  message.mutable_reports_taken()->set_round(ledger_.told());
  out_.Send(id, std::move(message));
}

void RendezvousMachine::Impl::OnDone(SessionId id, Session& session,
                                     const v1::PeerDone& done) {
  if (!peers_.begun()) {
    return reception_.Strike(
        id, session,
        "received a peer's final report, but the run has not started");
  }
  const absl::Status fits = CheckPeerDone(done);
  if (!fits.ok()) {
    return reception_.Strike(
        id, session, absl::StrCat(kInvalidReport, Printable(fits.message())));
  }
  // One that was dropped has come to an end without the others.
  const int peer = peers_.IndexOf(session.client);
  if (peer < 0 || peers_.entries()[peer].lost) return;
  if (done.has_since() && done.since() != peers_.entries()[peer].since) return;
  if (!peers_.entries()[peer].has_model()) {
    Lose(session.client, "finished without ever receiving the model");
    return reception_.End(id, absl::OkStatus());
  }
  peers_.entries()[peer].done = done;
}

void RendezvousMachine::Impl::TellRounds() {
  if (!peers_.begun()) return;
  while (std::optional<RoundReport> report =
             ledger_.Peek([this](int64_t round) { return AwaitedIn(round); })) {
    Annotate(*report);
    Judge(*report);
    if (report->round >= LastRound()) return;  // TellLastRound tells it.
    ledger_.Pop();
    Tell(*std::move(report));
  }
}

std::vector<std::string> RendezvousMachine::Impl::AwaitedIn(
    int64_t round) const {
  std::vector<std::string> awaited;
  // A peer that joins cannot get past neighbours that await a verdict.
  const bool judged = Settings().awaits_verdicts();
  // A peer for which the run is paused may return with its reports.
  const bool may_return = pause_ends_ != absl::InfiniteFuture();
  for (const PeerEntry& entry : peers_.entries()) {
    if ((!entry.lost || may_return) && !entry.done &&
        peers_.FirstRoundOf(entry) <= round && (!judged || entry.has_model())) {
      awaited.push_back(entry.name);
    }
  }
  return awaited;
}

void RendezvousMachine::Impl::Annotate(RoundReport& report) {
  privacy_.Annotate(report, /*is_last=*/false);
  report.asked = peers_.MembersOf(report.round);
  for (const std::string& name : report.counted) {
    if (!absl::c_linear_search(report.asked, name)) {
      report.asked.push_back(name);
    }
  }
  for (const std::string& name : report.asked) {
    if (absl::c_linear_search(report.counted, name)) continue;
    std::string reason = "sent no report for this round";
    if (const int index = peers_.IndexOf(name); index >= 0) {
      if (peers_.entries()[index].lost) reason = peers_.entries()[index].reason;
    } else if (const auto gone = peers_.gone().find(name);
               gone != peers_.gone().end()) {
      reason = gone->second;
    }
    report.refused.push_back(
        {name, reason,
         diverged_.contains(name) ? NameOfCause(v1::Cause::DIVERGED) : ""});
  }
  report.clients = static_cast<int32_t>(registry_.size());
  const auto epoch = contractions_.upper_bound(report.round);
  if (epoch != contractions_.begin() && std::prev(epoch)->second) {
    report.metrics[kRho] = ContractionInRound(options_.config, report.round,
                                              *std::prev(epoch)->second);
  }
  if (!MixesWhatItSends(TraitsOf(AlgorithmOptionsOf(options_.config)))) {
    report.metrics.erase(kContraction);
  }
  report.elapsed_seconds = absl::ToDoubleSeconds(worked_);
}

void RendezvousMachine::Impl::Tell(RoundReport report) {
  if (report.average_direction.empty() &&
      MeasuresAverageDirection(options_.config, report.round, rounds_)) {
    out_.Say(absl::StrCat("round ", report.round,
                          ": diagnostics.average_direction was skipped; for "
                          "the reason, see the peers' logs"),
             LogLevel::kWarning);
  }
  reception_.WarnOfAbsentSites();
  report.warnings = reception_.TakeWarnings();
  progress_.Take(report);
  owes_ = true;
  out_.Add(effect::TellRound{std::move(report)});
}

void RendezvousMachine::Impl::Judge(const RoundReport& report) {
  if (report.round <= judged_) return;
  judged_ = report.round;
  const std::string reached = judge_.Add(report);
  if (reached.empty() || end_ || peers_.last_round() > 0) return;
  const int64_t last =
      ledger_.AllAwaitVerdict() ? report.round : SoonestLastRound();
  if (last < rounds_) EndAfter(last, reached, /*stopped=*/false);
}

// If some peers went on before the others, their exchanges could time out.
void RendezvousMachine::Impl::SendVerdicts() {
  std::vector<PeerEntry>& entries = peers_.entries();
  if (absl::c_any_of(entries, [](const PeerEntry& entry) {
        return !entry.lost && !entry.connected;
      })) {
    return;
  }
  for (PeerEntry& entry : entries) {
    if (entry.lost || !entry.awaits_verdict || *entry.awaits_verdict > judged_)
      continue;
    entry.awaits_verdict.reset();
    v1::ServerMessage message;
    message.mutable_peer_verdict()->set_round(judged_);
    message.mutable_peer_verdict()->set_best_round(judge_.best_round());
    const Client& client = *registry_.Find(entry.name);
    reception_.PayForTask(client.session);
    out_.Send(client, std::move(message));
  }
}

void RendezvousMachine::Impl::EndIfOutOfTime() {
  const double limit = options_.config.stop().wall_seconds();
  if (limit <= 0 || !works_ || peers_.last_round() > 0 ||
      worked_ < absl::Seconds(limit)) {
    return;
  }
  if (const int64_t last = SoonestLastRound(); last < rounds_) {
    EndAfter(last, kOutOfTime, /*stopped=*/false);
  }
}

// Peers are further on than what they have reported, and all have to learn of
// the end before they pass it: as many rounds later as they do in some seconds.
int64_t RendezvousMachine::Impl::SoonestLastRound() const {
  const double seconds = absl::ToDoubleSeconds(out_.now - begun_at_);
  const int64_t latest = LatestRound();
  const auto done =
      static_cast<double>(std::max<int64_t>(latest - begun_after_, 0));
  double rate = done / std::max(seconds, 0.1);
  // The first round includes connecting, so the next ones may be much faster.
  if (const auto [at, round] = first_report_; at >= begun_at_) {
    const double since = absl::ToDoubleSeconds(out_.now - at);
    rate = std::max(rate,
                    static_cast<double>(latest - round) / std::max(since, 0.1));
    if (done == 1 && since < 1) rate *= 10;
  }
  const double soon = rate * kHearSeconds;
  return latest + 2 + static_cast<int64_t>(soon);
}

void RendezvousMachine::Impl::EndAfter(int64_t round, const std::string& reason,
                                       bool stopped) {
  peers_.EndAfter(round, reason, stopped);
  if (options_.config.gossip().has_ad_psgd()) {
    out_.Say(reason + ": the peers will stop after their current steps");
  } else {
    out_.Say(absl::StrCat(reason, ": the peers will stop after round ", round));
    epochs_.EndAfter(round);
    ledger_.EndAfter(round);
  }
  if (stopped) pause_.clear();
  owes_ = true;
  TellMembership();
}

// ----------------------------------------------------------------------- end

void RendezvousMachine::Impl::EndIfDone() {
  const bool robust = TraitsOf(AlgorithmOptionsOf(options_.config)).robust;
  std::optional<RunEnd> end = EndOf(peers_, robust, Settings().minimum_peers());
  const bool sends = options_.config.gossip().send_result();
  // Peers of ad_psgd that end early do so after different steps.
  const int64_t last =
      peers_.last_round() > 0 && options_.config.gossip().has_ad_psgd()
          ? judged_
          : LastRound();
  if (!end || pause_ends_ != absl::InfiniteFuture()) {
    // A peer that cannot finish must not keep the result from the analyst.
    const auto holders = absl::c_count_if(peers_.entries(), [](const auto& e) {
      return e.connected && e.done && e.done->averaged();
    });
    if (sends && 2 * holders >= peers_.peers()) result_.Advance(last);
    return;
  }
  if (end->first == v1::FAILED) {
    if (NoneHasAverage(peers_)) out_.Add(effect::OfferAverage{});
  } else if (sends) {
    if (!result_.Advance(last)) return;
    if (const std::string missing = result_.Missing(); !missing.empty()) {
      absl::StrAppend(&end->second, "; but ", missing);
    }
  }
  end_ = std::move(end);
}

void RendezvousMachine::Impl::TellIncompleteRounds() {
  const auto nobody = [](int64_t) { return std::vector<std::string>(); };
  while (std::optional<RoundReport> report = ledger_.Next(nobody)) {
    Annotate(*report);
    Tell(*std::move(report));
  }
}

void RendezvousMachine::Impl::TellLastRound() {
  if (!peers_.begun()) return;
  TellIncompleteRounds();
  // Without any peer's result, the run has not reached its last round.
  if (peers_.done() == 0) return;
  std::optional<RoundReport> last = ledger_.TakeLast();
  if (!last) return;
  Annotate(*last);
  AddEvaluations(peers_, options_.config, &*last);
  privacy_.Annotate(*last, /*is_last=*/true);
  Tell(*std::move(last));
}

void RendezvousMachine::Impl::EndRun() {
  ended_ = true;
  // A run that is resumed goes on beyond the round at which it was stopped.
  if (peers_.notes().stopped() && !resumes_) {
    peers_.EndAfter(0);
    RecordMembership();
  }
  const bool well = end_->first == v1::FINISHED;
  out_.Say(absl::StrCat("the run ended: ", end_->second),
           well ? LogLevel::kInfo : LogLevel::kWarning);
  reception_.HoldBack();
  out_.Add(effect::SetTimer{absl::InfiniteFuture()});
  out_.Add(effect::EndRun{
      end_->first, end_->second,
      diverged_.empty() ? v1::Cause::OTHER : v1::Cause::DIVERGED});
}

void RendezvousMachine::Impl::On(event::RunWritten& e) {
  v1::Goodbye goodbye = FarewellOf(e.state, e.reason, resumes_);
  // Each peer has to know if its model is not the common one.
  if (e.state == v1::FAILED && ModelsOf(peers_) > 1) {
    goodbye.set_reason(SayModels(peers_));
  }
  // Each peer has the model already, and only downloads the report.
  if (e.state == v1::FINISHED) goodbye.set_final_model(v1::Goodbye::OFFERED);
  // Whoever is away goes on by itself.
  reception_.Close(std::move(goodbye),
                   {.time = {}, .delivers = options_.awaits_downloads});
  if (reception_.Delivers())
    out_.Add(effect::SetTimer{reception_.linger_until()});
}

void RendezvousMachine::Impl::DismissIfDeserted() {
  if (reception_.TakeDeserted()) out_.Add(effect::Dismissed{});
}

// -------------------------------------------------------------------- people

void RendezvousMachine::Impl::TellStatus() {
  const auto state = end_             ? end_->first
                     : peers_.begun() ? v1::RUNNING
                                      : v1::WAITING;
  const Told now_is(state, ledger_.told(), peers_.done(), peers_.ready(),
                    registry_.size(), peers_.lost());
  const bool begins = std::get<0>(now_is) != std::get<0>(told_);
  if (now_is != told_) {
    told_ = now_is;
    changed_at_ = out_.now;
    waits_for_.clear();
    owes_ = true;
  }
  std::string unfit = NobodyFits() ? registry_.misfits().Text() : "";
  if (unfit != unfit_) {
    unfit_ = std::move(unfit);
    owes_ = true;
  }
  const std::string holds =
      end_ || peers_.begun() ? "" : registry_.misfits().Explain("");
  if (std::exchange(holds_, holds) != holds) owes_ = true;
  if (!owes_) return;
  if (!end_ && !begins && out_.now < told_at_ + kStatusEvery) return;
  owes_ = false;
  told_at_ = out_.now;
  v1::RunStatus status =
      options_.ended.value_or(progress_.Status(end_, registry_.size()));
  if (!end_ && !waits_for_.empty()) status.set_detail(waits_for_);
  if (!end_ && !pause_.empty()) {
    status.set_detail(pause_);
    status.set_awaited(awaited_);
    status.set_blocked(IsBlocked());
    for (v1::ClientStatus& client : *status.mutable_client()) {
      if (client.state() != "lost") client.set_state("paused");
    }
  } else if (!end_ && peers_.notes().stopped()) {
    status.set_detail("stopping: the peers are computing their average");
  }
  if (!holds_.empty()) {
    status.set_detail(registry_.misfits().Explain(status.detail()));
    status.set_blocked(registry_.misfits().Unwilling() > 0);
  }
  if (!unfit_.empty()) {
    status.set_detail(unfit_);
    status.set_no_client_fits(true);
  }
  status.set_lost(registry_.lost());
  if (!end_) steps_.Describe(out_.now, status);
  registry_.TellCertificates(&status);
  out_.Add(effect::StatusChanged{std::move(status)});
}

void RendezvousMachine::Impl::TellWaiting() {
  if (out_.now < changed_at_ + kSayEvery) return;
  changed_at_ = out_.now;
  waits_for_ = pause_.empty() ? progress_.WaitsFor(registry_.size()) : pause_;
  // This keeps the peers from giving up on the final average.
  if (!pause_.empty()) SendMembership();
  out_.Say(waits_for_);
  owes_ = true;
  TellStatus();
  if (peers_.begun()) return;
  v1::ServerMessage notice;
  notice.mutable_notice()->set_text(waits_for_);
  for (const auto& [id, session] : reception_.sessions().all()) {
    if (!session.client.empty()) out_.Send(id, notice);
  }
}

void RendezvousMachine::Impl::SetTimer() {
  absl::Time next = changed_at_ + kSayEvery;
  if (owes_) next = std::min(next, told_at_ + kStatusEvery);
  next = std::min({next, back_by_, reception_.NextTimer()});
  const absl::Time out_of_time =
      out_.now + absl::Seconds(options_.config.stop().wall_seconds()) - worked_;
  for (const absl::Time at : {epochs_.wake_at(), planner_.wake_at(),
                              result_.wake_at(), pause_ends_, out_of_time}) {
    if (at > out_.now) next = std::min(next, at);
  }
  for (const auto& [session, registration] : deferred_)
    next = std::min(next, registration.second);
  if (NobodyFits()) {
    next = std::min(next, registry_.misfits().gives_up_at());
  }
  // One that fires too early does no harm; moving it at each message would.
  if (next >= timer_) return;
  timer_ = next;
  out_.Add(effect::SetTimer{next});
}

}  // namespace parley

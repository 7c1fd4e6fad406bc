#include "server/rendezvous/machine/membership_keeper.h"

#include <algorithm>
#include <functional>
#include <optional>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "common/base/printable.h"
#include "common/report/divergence_watch.h"
#include "server/rendezvous/gossip_end.h"
#include "server/rendezvous/peer_evaluations.h"

namespace parley::rendezvous_parts {
namespace {

// Returns why the losses in the members' checkpoints show that training has
// diverged, if they do.
std::optional<std::string> FindDivergence(const v1::RunConfig& config,
                                          const ResumePlanner::Plan& plan) {
  const int count = plan.cut.losses_size();
  std::vector<double> sums(count);
  double total = 0;
  for (const PeerEntry& member : plan.members) {
    // A peer that has kept running lists none, because it still has its
    // reports.
    if (!member.resumes_from || member.resumes_from->losses_size() != count)
      return std::nullopt;
    const v1::PeerCheckpoint& held = *member.resumes_from;
    const double weight =
        WeightOfMetric("loss", config.gossip().weights(), held.rows());
    for (int i = 0; i < count; ++i) sums[i] += weight * held.losses(i);
    total += weight;
  }
  DivergenceWatch watch(config);
  for (int i = 0; i < count; ++i) {
    RoundReport report;
    report.round = i == 0 ? 1 : plan.cut.round() + 1 + i - count;
    report.train_loss = sums[i] / total;
    watch.Add(report);
  }
  return watch.HasDiverged() ? watch.Verdict() : std::nullopt;
}

int64_t CountConnected(const PeerTable& peers) {
  return absl::c_count_if(peers.entries(), [](const PeerEntry& entry) {
    return entry.connected && !entry.lost;
  });
}

// Names the peers that have not returned. Those that have count as lost too
// until the run resumes, but nobody awaits them. `can_resume` says whether the
// returned ones' checkpoints would do.
std::string SayAwaited(const PeerTable& peers, int minimum, bool can_resume) {
  std::string absent;
  const auto add = [&](const std::string& name, const std::string& reason) {
    if (peers.Waits(name)) return;
    absl::StrAppend(&absent, absent.empty() ? ": " : "; ", name, " ", reason);
  };
  for (const PeerEntry& entry : peers.entries()) {
    if (entry.lost || !entry.connected)
      add(entry.name, entry.lost ? entry.reason : "has not reconnected");
  }
  for (const auto& [name, reason] : peers.gone()) add(name, reason);
  const int64_t present = CountConnected(peers) + std::ssize(peers.waiting());
  if (can_resume && present >= minimum && !absent.empty()) {
    return absl::StrCat(
        "enough peers have returned; waiting briefly for the others",
        Printable(absent));
  }
  return absl::StrCat("waiting for peers to return with their checkpoints (",
                      present, " present, at least ", minimum, " needed)",
                      Printable(absent));
}

}  // namespace

void MembershipKeeper::BeginIfReady() {
  if (!state_.peers.begun() && state_.peers.ready() == state_.peers.peers()) {
    for (const Client* client : state_.reception.SortParts()) {
      state_.peers.ChangePart(client->name, *client->part);
    }
  }
  if (!state_.peers.Begin()) return;
  state_.RestartLedger(0);
  recorder_.Restart(0);
  state_.out.Say(
      absl::StrCat("all ", state_.peers.peers(), " peers are ready"));
  const auto stateless = absl::c_count_if(
      state_.peers.entries(),
      [](const PeerEntry& entry) { return !entry.keeps_checkpoints(); });
  if (stateless > 0) {
    state_.out.Say(
        absl::StrCat(stateless, " of ", state_.peers.peers(),
                     " peers keep no checkpoints, for lack of --state"));
  }
}

void MembershipKeeper::Reconcile() {
  ResumeIfDue();
  if (state_.end) return;
  HastenStop();
  UpdatePause();
  ChangeEpochIfDue();
  UpdatePause();
}

// If the run needs all its peers, it is meant to have the result of an
// undisturbed one, which a missed exchange would change.
void MembershipKeeper::OnReports(const std::string& name,
                                 const v1::PeerReports& reports) {
  const v1::PeerSettings settings = state_.Settings();
  const PeerTable& peers = state_.peers;
  if (settings.minimum_peers() < peers.peers() || peers.IndexOf(name) < 0)
    return;
  for (const v1::PeerReport& report : reports.report()) {
    if (report.epoch() != peers.epoch()) continue;
    if (report.round() > state_.LastRound()) continue;  // Peers retry that one.
    const bool lacks_evaluation = settings.evaluates_average() &&
                                  report.awaits_verdict() &&
                                  !report.has_average();
    if (report.lost_edges() > 0 || lacks_evaluation)
      planner_.OnSpoiled(report.round(), state_.now());
  }
}

bool MembershipKeeper::GoBack() {
  std::optional<ResumePlanner::Plan> plan = planner_.PlanReturnOfAll();
  if (!plan) return false;
  Resume(*std::move(plan));
  return true;
}

void MembershipKeeper::ResumeIfDue() {
  // The previous coordinator died during a stop, and the user has resumed the
  // run. If no peer is left to complete that stop, it is meant to continue.
  if (state_.peers.notes().stopped() && !state_.asked_to_stop &&
      state_.peers.done() == 0 && !state_.peers.AnyHasModel()) {
    state_.EndAfter(0);
  }
  std::optional<ResumePlanner::Plan> plan =
      planner_.Decide(state_.Settings().minimum_peers(), state_.now());
  if (plan) Resume(*std::move(plan));
}

void MembershipKeeper::Resume(ResumePlanner::Plan plan) {
  PeerTable& peers = state_.peers;
  const int64_t round = plan.cut.round();
  // The run may reach its target in another round this time.
  if (!peers.notes().stopped() && round < peers.last_round())
    state_.EndAfter(0);
  // A stop's round follows from the reports, and checkpoints can be later.
  if (peers.notes().stopped() && round > peers.last_round())
    state_.EndAfter(round, peers.notes().end_reason(), /*stopped=*/true);
  // The reports of the last moments before a crash are routinely lost.
  const int64_t reported = state_.LatestRound();
  constexpr int64_t kFewRounds = 20;
  const bool has_gap = round - reported > std::max(round / 10, kFewRounds);
  // The remaining reports show a divergence only if there are enough of them,
  // and if there is a first loss to compare them with.
  const bool is_judged_later =
      reported > 0 && state_.LastRound() - round > kFewRounds;
  if (round > reported && !is_judged_later && !state_.config().has_faults()) {
    if (auto why = FindDivergence(state_.config(), plan)) {
      for (const PeerEntry& member : plan.members)
        state_.diverged.insert(member.name);
      state_.end = {v1::FAILED, *std::move(why)};
      return;
    }
  }
  // The last round is written together with the final average. If a stop has
  // done so, only that report says which peers the round lacked.
  const bool keeps_last = (peers.notes().stopped() || !peers.gone().empty()) &&
                          state_.ledger.told() >= round;
  const int64_t kept =
      keeps_last ? round : std::min(round, state_.LastRound() - 1);
  state_.ledger.EndAfter(kept + 1);
  recorder_.WriteIncompleteRounds();
  state_.ledger.EndAfter(state_.LastRound());
  state_.out.Add(effect::RollBack{kept});
  recorder_.Restart(kept);
  peers.Resume(std::move(plan.members), plan.cut, plan.exact);
  // Peers that resume after the last round do not report it again.
  if (round < state_.LastRound() || state_.ledger.told() != kept)
    state_.RestartLedger(kept);
  result_.Restart();
  recorder_.NoteContraction(round + 1);
  state_.out.Say(absl::StrCat(
      "resuming after round ", round, " with ", plan.exact ? "all " : "",
      peers.peers(), " peers (peer list version ", peers.epoch(), ")"));
  if (round == 0 && reported > kFewRounds) {
    peers.NoteLoss(0, absl::StrCat("the peers had no common checkpoint, and "
                                   "repeated the first ",
                                   reported, " rounds"));
  } else if (has_gap) {
    peers.NoteLoss(round, absl::StrCat("the metrics of rounds ", reported + 1,
                                       " to ", round, " were lost"));
  }
  for (const PeerEntry& entry : peers.entries()) {
    if (!entry.resumes_from)
      state_.NoteRestart(entry.name, round + 1, "another peer's model");
  }
}

// A run that is being stopped never pauses, so its last rounds would move the
// model away from the peers that it needs and has lost.
void MembershipKeeper::HastenStop() {
  const PeerTable& peers = state_.peers;
  if (!peers.notes().stopped() || peers.done() > 0 ||
      peers.peers() - peers.lost() >= state_.MinimumToTrain()) {
    return;
  }
  const int64_t latest = std::max<int64_t>(state_.LatestRound(), 1);
  if (latest < peers.last_round())
    recorder_.Shorten(latest, peers.notes().end_reason(), /*stopped=*/true);
}

// Returns an empty string if the peers may train.
std::string MembershipKeeper::WhyPaused() {
  state_.pause_ends = absl::InfiniteFuture();
  awaited_ = 0;
  if (state_.peers.lost() == 0 || state_.peers.notes().stopped()) return "";
  // Once a peer is done, the run waits only for as long as others may return.
  const bool ending = state_.peers.done() > 0;
  if (ending && !absl::c_all_of(state_.peers.entries(),
                                std::mem_fn(&PeerEntry::keeps_checkpoints)))
    return "";
  const int minimum = ending ? 0 : state_.Settings().minimum_peers();
  const int staying = state_.peers.peers() - state_.peers.lost();
  const int present = staying + static_cast<int>(state_.peers.waiting().size());
  awaited_ = std::max(minimum - present, 0);
  if (!ending && !state_.peers.AnyHasModel()) {
    awaited_ = std::max(awaited_, 1);
    if (!planner_.obstacle().empty()) return planner_.obstacle();
    return SayAwaited(state_.peers, minimum, resumes_soon());
  }
  std::string lost = SayLost(state_.peers);
  for (const PeerEntry& entry : state_.peers.entries()) {
    if (!entry.lost && !entry.connected)
      absl::StrAppend(&lost, "; ", entry.name, " has not reconnected");
  }
  if (const absl::Time until = ReturnDeadline(); state_.now() < until) {
    state_.pause_ends = until;
  }
  if (staying < minimum) {
    const auto is_present = [this](const PeerEntry& entry) {
      return entry.lost ? state_.peers.Waits(entry.name) : entry.connected;
    };
    if (present >= minimum &&
        absl::c_all_of(state_.peers.entries(), is_present)) {
      return "paused while the peers that have returned are taken back";
    }
    // After a resume, those that are staying have merely not been lost yet.
    const std::vector<PeerEntry>& returned = state_.peers.waiting();
    if (!returned.empty() && CountConnected(state_.peers) == 0) {
      return SayAwaited(
          state_.peers, minimum,
          absl::c_all_of(returned, std::mem_fn(&PeerEntry::has_checkpoints)));
    }
    return absl::StrCat(
        "paused, because only ", staying, " of the ", minimum,
        " peers that the run needs remain (cohort.min_to_continue): ", lost);
  }
  if (!state_.HasTimedPause()) return "";
  return absl::StrCat("paused for up to ",
                      absl::FormatDuration(ReturnTime(state_.config())),
                      ", so that peers can return: ", lost);
}

// As in a federated run, a peer has some time to return with its checkpoints,
// unless the run file says how many peers are enough.
absl::Time MembershipKeeper::ReturnDeadline() const {
  const v1::RunConfig& config = state_.config();
  absl::Time until = absl::InfinitePast();
  // Pairs go on without a peer that can rejoin them, which it cannot at the
  // end.
  if (config.cohort().has_min_to_continue() || config.has_loop() ||
      (state_.has_pairs() && state_.peers.done() == 0)) {
    return until;
  }
  // A peer that has returned needs the others' checkpoints too.
  const bool all_present =
      absl::c_all_of(state_.peers.entries(),
                     [](const auto& e) { return e.lost || e.connected; });
  for (const PeerEntry& entry : state_.peers.entries()) {
    if (!entry.lost || entry.done ||
        (state_.peers.Waits(entry.name) && all_present))
      continue;
    if (!entry.keeps_checkpoints() || state_.diverged.contains(entry.name) ||
        entry.declined)
      return absl::InfinitePast();
    until = std::max(until, entry.lost_at + ReturnTime(config));
  }
  return until;
}

bool MembershipKeeper::LacksPeers() const {
  const auto expected =
      absl::c_count_if(state_.peers.entries(), [this](const PeerEntry& entry) {
        return !entry.lost ||
               (!entry.declined && !state_.peers.Waits(entry.name) &&
                state_.now() < entry.lost_at + absl::Minutes(1));
      });
  return expected + std::ssize(state_.peers.waiting()) <
         state_.Settings().minimum_peers();
}

void MembershipKeeper::UpdatePause() {
  const std::string before = std::exchange(state_.pause, WhyPaused());
  if (state_.pause != before && !state_.pause.empty())
    state_.out.Warn(state_.pause);
}

// Returns whether all present peers have reported the last round.
bool MembershipKeeper::RoundsAreOver() const {
  const std::vector<PeerEntry>& entries = state_.peers.entries();
  return std::all_of(
      entries.begin(), entries.end(), [this](const PeerEntry& entry) {
        return entry.lost ||
               state_.ledger.latest(entry.name) >= state_.LastRound();
      });
}

void MembershipKeeper::ChangeEpochIfDue() {
  if (state_.HasTimedPause()) return;
  // After a crash during a stop, the peers that have returned must not be
  // dropped in favour of those that may be dead.
  if (state_.peers.notes().stopped() && CountConnected(state_.peers) == 0)
    return;
  // Under ad_psgd, peers that are told to end do so at once.
  const bool over =
      RoundsAreOver() || (state_.has_pairs() && state_.peers.last_round() > 0);
  epochs_.EndAfter(state_.LastRound());
  std::optional<EpochKeeper::Next> next =
      epochs_.Decide(over ? std::max(state_.LatestRound(), state_.LastRound())
                          : state_.LatestRound(),
                     over, state_.Settings().minimum_peers(), state_.now());
  if (next) {
    for (const PeerEntry& entry : next->members) {
      const int before = state_.peers.IndexOf(entry.name);
      if (before >= 0 && !state_.peers.entries()[before].lost) continue;
      state_.ledger.WriteOff(entry.name, state_.peers.epoch() + 1);
      if (before >= 0 || state_.peers.gone().contains(entry.name)) {
        state_.NoteRestart(entry.name, next->first_round,
                           "another peer's model");
      }
    }
    state_.peers.Advance(std::move(next->members), next->first_round);
    recorder_.NoteContraction(next->first_round);
    state_.out.Say(absl::StrCat(
        "peers joined or left; using peer list version ", state_.peers.epoch(),
        over ? " for the final average"
             : absl::StrCat(" from round ", next->first_round),
        ": ", state_.peers.peers(), " peer",
        state_.peers.peers() == 1 ? "" : "s", "; ", next->what));
    state_.pause.clear();
  }
  if (stays_ == epochs_.stays() || !state_.pause.empty()) return;
  stays_ = epochs_.stays();
  if (!stays_.empty()) state_.out.Warn(stays_);
}

absl::Time MembershipKeeper::wake_at() const {
  absl::Time next = absl::InfiniteFuture();
  for (const absl::Time at :
       {epochs_.wake_at(), planner_.wake_at(), state_.pause_ends}) {
    if (at > state_.now()) next = std::min(next, at);
  }
  return next;
}

}  // namespace parley::rendezvous_parts

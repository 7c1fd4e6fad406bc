// The rendezvous machine's epochs: beginning, resuming, pausing and changing.
#include <algorithm>
#include <functional>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "common/config/run_queries.h"
#include "common/features/run_gossip.h"
#include "common/report/gossip_facts.h"
#include "server/rendezvous/rendezvous_machine_impl.h"

namespace parley {

v1::PeerSettings RendezvousMachine::Impl::Settings() const {
  v1::PeerSettings settings = PeerSettingsOf(
      options_.config, options_.config.data().partition().parts());
  // Whoever remains may compute the average of a run that is being stopped.
  if (peers_.notes().stopped()) settings.set_minimum_peers(1);
  return settings;
}

void RendezvousMachine::Impl::BeginIfReady() {
  if (!peers_.begun() && peers_.ready() == peers_.peers()) {
    for (const Client* client : reception_.SortParts()) {
      peers_.ChangePart(client->name, *client->part);
    }
  }
  if (!peers_.Begin()) return;
  ledger_ = MakeLedger(0);
  judge_ = GossipJudge(options_.config, Settings().evaluates_average());
  begun_at_ = out_.now;
  out_.Say(absl::StrCat("all ", peers_.peers(), " peers are ready"));
  const auto stateless = absl::c_count_if(
      peers_.entries(),
      [](const PeerEntry& entry) { return !entry.keeps_checkpoints(); });
  if (stateless > 0) {
    out_.Say(absl::StrCat(stateless, " of ", peers_.peers(),
                          " peers keep no checkpoints, for lack of --state"));
  }
  TellMembership();
}

void RendezvousMachine::Impl::RecordMembership() {
  v1::JournalRecord record;
  *record.mutable_membership() = peers_.membership();
  out_.Add(effect::Record{std::move(record)});
}

void RendezvousMachine::Impl::SendMembership(const std::string& only_to) {
  v1::ServerMessage message;
  v1::Membership& membership = *message.mutable_membership() =
      peers_.membership();
  membership.clear_notes();
  for (v1::Membership::Member& member : *membership.mutable_member()) {
    member.clear_part();
    member.clear_keeps_checkpoints();
  }
  *membership.mutable_settings() = Settings();
  membership.set_paused(!pause_.empty());
  const auto send = [&](const std::string& name) {
    // A peer that finds its name in the list would start in its old place. If
    // the model is away, peers that join would then copy its initial one.
    if (peers_.Waits(name) && peers_.IndexOf(name) >= 0 &&
        (peers_.Find(name)->keeps_checkpoints() || !peers_.AnyHasModel())) {
      return;
    }
    if (const Client* client = registry_.Find(name))
      out_.Send(*client, message);
  };
  if (!only_to.empty()) return send(only_to);
  for (const PeerEntry& entry : peers_.entries()) send(entry.name);
}

void RendezvousMachine::Impl::TellMembership() {
  RecordMembership();
  SendMembership();
}

void RendezvousMachine::Impl::UpdateConnections() {
  const auto update = [this](const std::string& name) {
    const Client* const client = registry_.Find(name);
    peers_.Find(name)->connected = client != nullptr && client->session != 0;
  };
  for (const PeerEntry& entry : peers_.waiting()) update(entry.name);
  for (PeerEntry& entry : peers_.entries()) {
    update(entry.name);
    const Misfits& misfits = registry_.misfits();
    const auto refusal = misfits.refusals().find(entry.name);
    const bool refused =
        refusal != misfits.refusals().end() && !misfits.Holds(entry.name) &&
        !failed_.contains(entry.name) && registry_.Find(entry.name) == nullptr;
    entry.declined = refused || declined_.contains(entry.name);
    // After a restart, a site can decline without ever registering.
    if (refused && !entry.lost) {
      registry_.Yield(entry.name);
      peers_.Lose(entry.name, "cannot take part: " + refusal->second, out_.now);
    }
  }
}

void RendezvousMachine::Impl::WatchSteps(const Client& client,
                                         const v1::Heartbeat& heartbeat) {
  const std::string& name = client.name;
  heartbeat.has_loop_position()
      ? steps_.OnWorking(name, heartbeat.loop_position(), out_.now)
      : steps_.OnWaiting(name, out_.now);
  const std::optional<std::string> silence = steps_.Silence(name, out_.now);
  if (!silence && stalled_.erase(name) > 0) {
    // It registers again, and joins like a peer that was cut off.
    return reception_.End(
        client.session,
        absl::UnavailableError(
            "the run went on while this site's loop stood still"));
  }
  const auto others =
      absl::c_count_if(peers_.entries(), [this](const PeerEntry& entry) {
        return !entry.lost && !steps_.Silence(entry.name, out_.now);
      });
  if (silence && steps_.HasStalled(name, out_.now) && others > 0 &&
      stalled_.insert(name).second) {
    peers_.Lose(name, "has made " + *silence, out_.now);
  }
}

void RendezvousMachine::Impl::ResumeIfDue() {
  // If no peer is left to complete that stop, the run is meant to continue.
  if (inherited_stop_ && peers_.done() == 0 && !peers_.AnyHasModel()) {
    inherited_stop_ = false;
    peers_.EndAfter(0);
    epochs_.EndAfter(rounds_);
    ledger_.EndAfter(rounds_);
    RecordMembership();
  }
  std::optional<ResumePlanner::Plan> plan =
      planner_.Decide(Settings().minimum_peers(), out_.now);
  if (!plan) return;
  const int64_t round = plan->cut.round();
  // The run may reach its target in another round this time.
  if (!peers_.notes().stopped() && round < peers_.last_round()) {
    peers_.EndAfter(0);
    epochs_.EndAfter(rounds_);
  }
  const std::vector<PeerEntry> before = peers_.entries();
  // The reports of the last moments before a crash are routinely lost.
  const int64_t reported = LatestRound();
  constexpr int64_t kFewRounds = 20;
  const bool has_gap = round - reported > std::max(round / 10, kFewRounds);
  // The last round is written together with the final average.
  RollBackTo(std::min(round, LastRound() - 1));
  peers_.Resume(std::move(plan->members), plan->cut, plan->exact);
  // Peers that resume after the last round do not report it again.
  if (round < LastRound() || ledger_.told() != judged_)
    ledger_ = MakeLedger(judged_);
  result_.Restart();
  NoteContraction(round + 1);
  out_.Say(absl::StrCat("resuming after round ", round, " with ",
                        plan->exact ? "all " : "", peers_.peers(),
                        " peers (peer list version ", peers_.epoch(), ")"));
  if (round == 0 && reported > kFewRounds) {
    peers_.NoteLoss(0, absl::StrCat("the peers had no common checkpoint, and "
                                    "repeated the first ",
                                    reported, " rounds"));
  } else if (has_gap) {
    peers_.NoteLoss(round, absl::StrCat("the metrics of rounds ", reported + 1,
                                        " to ", round, " were lost"));
  }
  for (const PeerEntry& entry : peers_.entries()) {
    if (!entry.resumes_from)
      NoteRestart(entry.name, round + 1, "another peer's model");
  }
  pause_.clear();
  TellMembership();
  for (const PeerEntry& entry : before) {
    if (peers_.IndexOf(entry.name) < 0) SendMembership(entry.name);
  }
}

void RendezvousMachine::Impl::RollBackTo(int64_t round) {
  ledger_.EndAfter(round + 1);
  TellIncompleteRounds();
  out_.Add(effect::RollBack{round});
  judged_ = begun_after_ = round;
  begun_at_ = out_.now;
}

void RendezvousMachine::Impl::NoteRestart(const std::string& name,
                                          int64_t round,
                                          const std::string& how) {
  const std::string text =
      absl::StrCat(name, " restarted in round ", round, " from ", how);
  out_.Warn(text);
  peers_.NoteLoss(round, text);
}

// Returns an empty string if the peers may train.
std::string RendezvousMachine::Impl::WhyPaused(int* awaited) {
  pause_ends_ = absl::InfiniteFuture();
  if (peers_.lost() == 0 || peers_.notes().stopped()) return "";
  // Once a peer is done, the run waits only for as long as others may return.
  const bool ending = peers_.done() > 0;
  if (ending && !absl::c_all_of(peers_.entries(),
                                std::mem_fn(&PeerEntry::keeps_checkpoints)))
    return "";
  const int minimum = ending ? 0 : Settings().minimum_peers();
  const int staying = peers_.peers() - peers_.lost();
  const int present = staying + static_cast<int>(peers_.waiting().size());
  const std::string lost = SayLost(peers_);
  *awaited = std::max(minimum - present, 0);
  if (!ending && !peers_.AnyHasModel()) {
    *awaited = std::max(*awaited, 1);
    if (!planner_.obstacle().empty()) return planner_.obstacle();
    return absl::StrCat("waiting for peers to return with their checkpoints (",
                        present, " present, at least ", minimum,
                        " needed): ", lost);
  }
  if (const absl::Time until = ReturnDeadline(); out_.now < until) {
    pause_ends_ = until;
  }
  if (staying < minimum) {
    return absl::StrCat(
        "paused, because only ", staying, " of the ", minimum,
        " peers that the run needs remain (cohort.min_to_continue): ", lost);
  }
  if (pause_ends_ == absl::InfiniteFuture()) return "";
  return absl::StrCat("paused for up to ",
                      absl::FormatDuration(ReturnTime(options_.config)),
                      ", so that peers can return: ", lost);
}

// As in a federated run, a peer has some time to return with its checkpoints,
// unless the run file says how many peers are enough.
absl::Time RendezvousMachine::Impl::ReturnDeadline() const {
  const v1::RunConfig& config = options_.config;
  absl::Time until = absl::InfinitePast();
  if (config.cohort().has_min_to_continue() || config.has_loop() ||
      config.gossip().has_ad_psgd()) {
    return until;
  }
  // A peer that has returned needs the others' checkpoints too.
  const bool all_present = absl::c_all_of(
      peers_.entries(), [](const auto& e) { return e.lost || e.connected; });
  for (const PeerEntry& entry : peers_.entries()) {
    if (!entry.lost || entry.done || (peers_.Waits(entry.name) && all_present))
      continue;
    if (!entry.keeps_checkpoints() || diverged_.contains(entry.name) ||
        entry.declined)
      return absl::InfinitePast();
    until = std::max(until, entry.lost_at + ReturnTime(config));
  }
  return until;
}

// Returns whether a paused run lets the next one of a queue start, because it
// needs peers that have declined or have been gone for long.
bool RendezvousMachine::Impl::IsBlocked() const {
  const auto expected =
      absl::c_count_if(peers_.entries(), [this](const PeerEntry& entry) {
        return !entry.lost || (!entry.declined && !peers_.Waits(entry.name) &&
                               out_.now < entry.lost_at + absl::Minutes(1));
      });
  return expected + std::ssize(peers_.waiting()) < Settings().minimum_peers();
}

void RendezvousMachine::Impl::UpdatePause() {
  awaited_ = 0;
  const std::string before = std::exchange(pause_, WhyPaused(&awaited_));
  works_ = pause_.empty() &&
           absl::c_any_of(peers_.entries(), [](const PeerEntry& entry) {
             return entry.connected && !entry.lost;
           });
  if (pause_ == before) return;
  owes_ = true;
  waits_for_.clear();
  if (!pause_.empty()) out_.Warn(pause_);
  if (pause_.empty() != before.empty()) SendMembership();
}

// Reports may come late, and one that says too much moves nobody: the median of
// the peers that are there.
int64_t RendezvousMachine::Impl::LatestRound() const {
  std::vector<int64_t> latest;
  for (const PeerEntry& entry : peers_.entries()) {
    if (!entry.lost) latest.push_back(ledger_.latest(entry.name));
  }
  if (latest.empty()) return ledger_.told();
  const auto middle = latest.begin() + (latest.size() - 1) / 2;
  std::nth_element(latest.begin(), middle, latest.end());
  return std::max(*middle, ledger_.told());
}

// Whether all peers that are there have told of the last one.
bool RendezvousMachine::Impl::RoundsAreOver() const {
  const std::vector<PeerEntry>& entries = peers_.entries();
  return std::all_of(
      entries.begin(), entries.end(), [this](const PeerEntry& entry) {
        return entry.lost || ledger_.latest(entry.name) >= LastRound();
      });
}

void RendezvousMachine::Impl::NoteContraction(int64_t first_round) {
  const auto found =
      ContractionOf(options_.config, peers_.graph_epoch(), peers_.peers());
  // A later epoch may begin with the same round, or an earlier one.
  contractions_.erase(contractions_.lower_bound(first_round),
                      contractions_.end());
  contractions_[first_round] = found.ok() ? *found : std::nullopt;
}

void RendezvousMachine::Impl::ChangeEpochIfDue() {
  if (pause_ends_ != absl::InfiniteFuture()) return;
  // Under ad_psgd, peers that are told to end do so at once.
  const bool over =
      RoundsAreOver() ||
      (options_.config.gossip().has_ad_psgd() && peers_.last_round() > 0);
  std::optional<EpochKeeper::Next> next = epochs_.Decide(
      over ? std::max(LatestRound(), LastRound()) : LatestRound(), over,
      Settings().minimum_peers(), out_.now);
  if (next) {
    for (const PeerEntry& entry : next->members) {
      const int before = peers_.IndexOf(entry.name);
      if (before >= 0 && !peers_.entries()[before].lost) continue;
      ledger_.WriteOff(entry.name, peers_.epoch() + 1);
      if (before >= 0 || peers_.gone().contains(entry.name)) {
        NoteRestart(entry.name, next->first_round, "another peer's model");
      }
    }
    peers_.Advance(std::move(next->members), next->first_round);
    NoteContraction(next->first_round);
    out_.Say(absl::StrCat("peers joined or left; using peer list version ",
                          peers_.epoch(), " from round ", next->first_round,
                          ": ", peers_.peers(), " peer",
                          peers_.peers() == 1 ? "" : "s", "; ", next->what));
    pause_.clear();
    TellMembership();
    for (const std::string& name : stalled_) SendMembership(name);
  }
  if (stays_ == epochs_.stays() || !pause_.empty()) return;
  stays_ = epochs_.stays();
  if (!stays_.empty()) out_.Warn(stays_);
}

// A pause for diverged peers would be in vain: they would return to the same
// model and step size, while the paused peers never get to diverge themselves.
void RendezvousMachine::Impl::EndIfDiverged() {
  const auto is_member = [this](const std::string& name) {
    return peers_.IndexOf(name) >= 0;
  };
  if (pause_.empty() || peers_.done() > 0 ||
      absl::c_none_of(diverged_, is_member))
    return;
  // A run that may go on without a few sites lets them correct their data.
  const v1::Data& data = options_.config.data();
  if (!data.has_train() && !NeedsItsSites(options_.config) &&
      2 * std::ssize(diverged_) <= data.partition().parts()) {
    return;
  }
  // Peers that were lost for another reason may return with the model.
  const auto usable =
      absl::c_count_if(peers_.entries(), [this](const PeerEntry& entry) {
        return entry.has_model() && !diverged_.contains(entry.name);
      });
  if (usable >= Settings().minimum_peers()) return;
  end_ = {v1::FAILED, absl::StrCat("too few peers remain: ", SayLost(peers_))};
}

// Peers that were replaced get some time to take their names back, and those
// that are joining to report a round. Without the model they cannot do that,
// and while the run is paused they may never end by themselves.
void RendezvousMachine::Impl::EndIfModelIsGone() {
  if (peers_.begun() && peers_.notes().stopped() && peers_.done() == 0 &&
      !peers_.AnyHasModel()) {
    end_ = {v1::STOPPED, peers_.notes().end_reason() +
                             "; the peers could not compute their average"};
    return;
  }
  const bool on_disk =
      absl::c_any_of(peers_.entries(), [this](const PeerEntry& entry) {
        const PeerEntry& latest = *peers_.Find(entry.name);
        return !diverged_.contains(entry.name) &&
               (&latest == &entry && (entry.lost || entry.has_model())
                    ? entry.keeps_checkpoints()
                    : latest.has_checkpoints());
      });
  const PeerEntry::Process best =
      peers_.begun() && peers_.done() == 0 && !peers_.AnyHasModel() && !on_disk
          ? peers_.BestWithModel()
          : PeerEntry::kMayLive;
  if (best == PeerEntry::kMayLive) {
    model_gone_at_ = absl::InfiniteFuture();
    return;
  }
  model_gone_at_ = std::min(model_gone_at_,
                            out_.now + std::max(reception_.lease(), kComeBack));
  if (best == PeerEntry::kReplaced && out_.now < model_gone_at_) return;
  const absl::Duration join_time =
      4 * absl::Seconds(options_.config.gossip().edge_seconds());
  if (peers_.lost() < peers_.peers() && out_.now < model_gone_at_ + join_time)
    return;
  end_ = {v1::FAILED,
          absl::StrCat("no remaining peer has the model: ", SayLost(peers_))};
}

}  // namespace parley

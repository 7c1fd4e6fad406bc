// The rendezvous machine's insides; rendezvous_machine.cc has what concerns
// sessions and registration, rendezvous_machine_membership.cc the epochs, and
// rendezvous_machine_rounds.cc the rest.
#ifndef PARLEY_SERVER_RENDEZVOUS_RENDEZVOUS_MACHINE_IMPL_H_
#define PARLEY_SERVER_RENDEZVOUS_RENDEZVOUS_MACHINE_IMPL_H_

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "common/report/gossip_privacy.h"
#include "server/registry/registry.h"
#include "server/rendezvous/epoch_keeper.h"
#include "server/rendezvous/gossip_end.h"
#include "server/rendezvous/gossip_judge.h"
#include "server/rendezvous/gossip_progress.h"
#include "server/rendezvous/peer_table.h"
#include "server/rendezvous/rendezvous_machine.h"
#include "server/rendezvous/result_collector.h"
#include "server/rendezvous/resume_planner.h"
#include "server/rendezvous/round_ledger.h"
#include "server/run/outbox.h"
#include "server/run/reception.h"
#include "server/run/step_watch.h"

namespace parley {

class RendezvousMachine::Impl {
 public:
  explicit Impl(RendezvousMachineOptions options);

  std::vector<RendezvousEffect> Step(RendezvousEvent event, absl::Time now);
  void Rejudge(absl::FunctionRef<void(const TakeRound&)> read);

 private:
  void On(event::SessionOpened& e) { reception_.Open(e); }
  void On(event::MessageReceived& e);
  void On(event::SessionClosed& e) { reception_.Forget(e.session); }
  void On(event::TimerFired&) {}
  void On(event::MisfitNoted& e) {
    registry_.misfits().Add(e.client, e.reason, /*asked=*/false);
  }
  void On(event::RunWritten& e);
  void On(event::StopRequested& e);

  bool IsBlocked() const;
  absl::Status CheckRoomFor(const std::string& name);
  void OnRegister(SessionId id, Session& session, const v1::Register& request,
                  bool may_defer = true);
  // Answers the deferred registrations once it can, and that of `hurried`.
  void AnswerSurplus(SessionId hurried = 0);
  void OnNotice(const std::string& name, const event::MessageReceived& e);
  void OnReports(SessionId id, Session& session,
                 const v1::PeerReports& reports);
  void OnDone(SessionId id, Session& session, const v1::PeerDone& done);
  void OnLeave(SessionId id, const std::string& name, const v1::Leave& leave);

  void Lose(const std::string& name, const std::string& reason);
  void Expire();
  void WatchSteps(const Client& client, const v1::Heartbeat& heartbeat);
  void EndIfDiverged();
  void EndIfModelIsGone();
  void EndIfDone();
  void DismissIfDeserted();

  // No peers' clients: once begun, peers go on without the coordinator.
  bool NobodyFits() {
    return !end_ && !peers_.begun() && registry_.misfits().nobody_fits();
  }
  void BeginIfReady();
  v1::PeerSettings Settings() const;
  void UpdateConnections();
  void ResumeIfDue();
  void RollBackTo(int64_t round);
  void UpdatePause();
  std::string WhyPaused(int* awaited);
  absl::Time ReturnDeadline() const;
  void ChangeEpochIfDue();
  void NoteRestart(const std::string& name, int64_t round,
                   const std::string& how);
  int64_t LatestRound() const;
  // Under ad_psgd, the peers end early after different steps.
  int64_t LastRound() const {
    return peers_.last_round() > 0 && !options_.config.gossip().has_ad_psgd()
               ? peers_.last_round()
               : rounds_;
  }
  bool RoundsAreOver() const;
  void RecordMembership();
  void SendMembership(const std::string& only_to = "");
  void TellMembership();                      // Does both.
  void NoteContraction(int64_t first_round);  // of the present epoch
  void TellRounds();
  void TellIncompleteRounds();  // Stops waiting for the reports that they lack.
  std::vector<std::string> AwaitedIn(int64_t round) const;
  void Annotate(RoundReport& report);
  void Tell(RoundReport report);
  void Judge(const RoundReport& report);
  void SendVerdicts();
  void EndIfOutOfTime();
  int64_t SoonestLastRound() const;
  void EndAfter(int64_t round, const std::string& reason, bool stopped);
  void EndRun();
  // With the end: the evaluations of the peers.
  void TellLastRound();

  RoundLedger MakeLedger(int64_t told_rounds) const;
  void TellStatus();
  void TellWaiting();
  void SetTimer();

  const RendezvousMachineOptions options_;
  const int64_t rounds_;
  Registry registry_;
  EffectOutbox<RendezvousEffect> out_;
  Reception reception_;
  PeerTable peers_;
  EpochKeeper epochs_;
  RoundLedger ledger_;
  GossipProgress progress_;
  std::map<int64_t, std::optional<double>> contractions_;  // by first round
  absl::Time begun_at_;  // by this process, with the rounds that were told then
  int64_t begun_after_ = options_.told_rounds;
  // When the first report since then came, and the latest round at that time.
  std::pair<absl::Time, int64_t> first_report_ = {absl::InfinitePast(), 0};
  ResumePlanner planner_{&options_.config, &peers_};
  GossipJudge judge_{options_.config, Settings().evaluates_average()};
  GossipPrivacy privacy_{options_.config};
  int64_t judged_ = options_.told_rounds;
  ResultCollector result_{static_cast<uint64_t>(options_.spec.bytes()), &peers_,
                          &registry_, &reception_, &out_};
  // The time in which peers could train, up to the previous step.
  absl::Duration worked_ = options_.elapsed;
  bool works_ = false;
  std::string pause_;  // Why the peers do not train; empty if they do.
  int awaited_ = 0;    // The peers that would end the pause.
  absl::Time pause_ends_ = absl::InfiniteFuture();  // By itself.
  // The previous coordinator died while the run was being stopped.
  bool inherited_stop_ = peers_.notes().stopped();
  std::optional<RunEnd> end_;
  std::set<std::string> surplus_;  // They came when all places were taken.
  // Their registrations, each with the time of its next notice.
  std::map<SessionId, std::pair<v1::Register, absl::Time>> deferred_;
  std::set<std::string> declined_;  // They have left on purpose.
  // They have left with an error while training, so a restart may help.
  std::set<std::string> failed_;
  std::set<std::string> diverged_;  // The peers that have left for that reason.
  StepWatch steps_{options_.config};
  std::set<std::string> stalled_;  // They count as lost, but are connected.
  bool ended_ = false;
  bool resumes_ = false;  // it was stopped to be taken up again
  // Of a run that was taken up again: peers that are not back by then are lost.
  absl::Time back_by_ = absl::InfinitePast();
  absl::Time model_gone_at_ = absl::InfiniteFuture();

  // State, round; peers that are done, ready, registered, lost.
  using Told = std::tuple<v1::RunState, int64_t, int, int, size_t, int>;
  Told told_;
  bool owes_ = false;  // a status
  absl::Time told_at_ = absl::InfinitePast();
  absl::Time changed_at_ = absl::InfinitePast();  // or said what it waits for
  std::string unfit_;  // why no client fits; empty: some may
  std::string holds_;  // As Misfits::Explain, until the run begins.
  std::string waits_for_;
  std::string stays_;  // why the membership does, as was said last
  absl::Time timer_ = absl::InfiniteFuture();
};

}  // namespace parley

#endif  // PARLEY_SERVER_RENDEZVOUS_RENDEZVOUS_MACHINE_IMPL_H_

#include "server/rendezvous/machine/status_writer.h"

#include <algorithm>
#include <utility>

#include "common/base/printable.h"

namespace parley::rendezvous_parts {
namespace {

constexpr size_t kMaxNoticeBytes = 1000;

// Stores `value`, and returns whether it differs from the previous one.
template <typename T>
bool Update(T& stored, T value) {
  if (stored == value) return false;
  stored = std::move(value);
  return true;
}

}  // namespace

void StatusWriter::OnNotice(const std::string& name,
                            const v1::SiteNotice& notice) {
  const bool shown = notice.kind() == v1::SiteNotice::PEER_UNREACHABLE ||
                     notice.kind() == v1::SiteNotice::CANNOT_SAVE;
  state_.progress.SetProblem(
      name, shown ? Printable(notice.text(), kMaxNoticeBytes) : "");
  waits_for_.clear();
  outdated_ = true;
}

bool StatusWriter::NobodyFits() const {
  return !state_.end && !state_.peers.begun() &&
         state_.registry.misfits().nobody_fits();
}

void StatusWriter::Report() {
  const PeerTable& peers = state_.peers;
  const Misfits& misfits = state_.registry.misfits();
  const v1::RunState run_state = state_.end      ? state_.end->first
                                 : peers.begun() ? v1::RUNNING
                                                 : v1::WAITING;
  const bool is_urgent = state_.end || run_state != std::get<0>(position_);
  if (Update(position_,
             {run_state, state_.ledger.told(), peers.done(), peers.ready(),
              state_.registry.size(), peers.lost()})) {
    changed_at_ = state_.now();
    waits_for_.clear();
    outdated_ = true;
  }
  if (Update(pause_, state_.pause)) {
    waits_for_.clear();
    outdated_ = true;
  }
  outdated_ |= Update(unfit_, NobodyFits() ? misfits.Text() : "");
  outdated_ |=
      Update(holds_, run_state == v1::WAITING ? misfits.Explain("") : "");
  outdated_ |=
      Update(flags_, {peers.notes().stopped(), state_.watch.steps_aside()});
  if (!outdated_) return;
  if (!is_urgent &&
      state_.now() < reported_at_ + RendezvousMachine::kStatusEvery)
    return;
  outdated_ = false;
  reported_at_ = state_.now();
  state_.out.Add(effect::StatusChanged{Status()});
}

v1::RunStatus StatusWriter::Status() const {
  v1::RunStatus status = state_.options.ended.value_or(
      state_.progress.Status(state_.end, state_.registry.size()));
  status.set_lost(state_.registry.lost());
  if (state_.end) {
    state_.registry.TellCertificates(&status);
    return status;
  }
  const Misfits& misfits = state_.registry.misfits();
  if (!waits_for_.empty()) status.set_detail(waits_for_);
  status.set_blocked(state_.watch.steps_aside());
  if (!pause_.empty()) {
    status.set_detail(pause_);
    status.set_awaited(keeper_.awaited());
    if (keeper_.LacksPeers()) status.set_blocked(true);
    for (v1::ClientStatus& client : *status.mutable_client()) {
      // A peer that has returned counts as lost until the run goes on.
      if (client.state() != "lost" || state_.peers.Waits(client.name())) {
        client.set_state("paused");
      }
    }
  } else if (state_.peers.notes().stopped()) {
    status.set_detail("stopping: waiting for the peers' average");
  }
  if (!holds_.empty()) {
    status.set_detail(misfits.Explain(status.detail()));
    status.set_blocked(misfits.Unwilling() > 0);
  }
  if (!unfit_.empty()) {
    status.set_detail(unfit_);
    status.set_no_client_fits(true);
  }
  state_.steps.Describe(state_.now(), status);
  state_.registry.TellCertificates(&status);
  return status;
}

std::string StatusWriter::WaitsFor() const {
  if (!state_.pause.empty()) return state_.pause;
  return state_.progress.WaitsFor(state_.registry.size());
}

bool StatusWriter::ReportWaiting() {
  if (state_.now() < changed_at_ + RendezvousMachine::kSayEvery) return false;
  changed_at_ = state_.now();
  waits_for_ = WaitsFor();
  state_.out.Say(waits_for_);
  outdated_ = true;
  Report();
  if (state_.peers.begun()) return true;
  v1::ServerMessage notice;
  notice.mutable_notice()->set_text(waits_for_);
  for (const auto& [id, session] : state_.reception.sessions().all()) {
    if (!session.client.empty()) state_.out.Send(id, notice);
  }
  return true;
}

absl::Time StatusWriter::wake_at() const {
  const absl::Time say = changed_at_ + RendezvousMachine::kSayEvery;
  if (!outdated_) return say;
  return std::min(say, reported_at_ + RendezvousMachine::kStatusEvery);
}

}  // namespace parley::rendezvous_parts

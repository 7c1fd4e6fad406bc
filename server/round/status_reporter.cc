#include "server/round/status_reporter.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"

namespace parley {
namespace {

constexpr absl::Duration kSayEvery = absl::Seconds(10);
constexpr absl::Duration kStatusEvery = absl::Milliseconds(100);
constexpr int kMaxRowsWithAbsent = 300;

}  // namespace

bool StatusReporter::Blocked() const {
  if (context_.watch.steps_aside()) return true;
  const bool refused = context_.registry.misfits().Unwilling() > 0;
  const bool long_ago = context_.out.now >= context_.gone_at + Phase::kPatience;
  if (const step::Wait* wait = flow_.wait()) {
    return wait->awaited > 0 && (refused || (wait->started && long_ago));
  }
  const Phase* phase = flow_.running();
  return phase != nullptr &&
         (refused ||
          (long_ago && phase->continues_at() == absl::InfiniteFuture())) &&
         phase->Idle();
}

std::string StatusReporter::Explain() const {
  const Misfits& misfits = context_.registry.misfits();
  if (misfits.nobody_fits()) return misfits.Text();
  return misfits.Explain(flow_.WaitsFor());
}

void StatusReporter::ReportStatus() {
  const absl::Time now = context_.out.now;
  const Misfits& misfits = context_.registry.misfits();
  v1::RunStatus status = flow_.Status();
  // The driver is about to say that it is ready.
  if (status.state() == v1::WAITING && status.detail().empty()) return;
  if (!flow_.ended() &&
      (misfits.nobody_fits() ||
       (flow_.wait() != nullptr && flow_.wait()->clients_conflict))) {
    if (status.state() == v1::RUNNING) status.set_round(status.round() - 1);
    status.set_state(v1::WAITING);
    status.clear_phase();
    status.set_no_client_fits(true);
  }
  status.set_blocked(Blocked());
  const bool troubled = status.no_client_fits() || status.blocked() ||
                        (flow_.wait() != nullptr && misfits.Querying() > 0);
  std::string detail = troubled ? Explain() : status.detail();
  if (detail != detail_) outdated_ = true;
  detail_ = std::move(detail);

  const auto position =
      std::tuple(status.state(), status.phase(), status.round());
  const auto counts =
      std::tuple(status.asked(), status.done(), status.clients());
  const bool moved = std::exchange(position_, position) != position;
  if (std::exchange(counts_, counts) != counts || moved) {
    changed_at_ = now;
    waited_ = false;
    outdated_ = true;
  }
  // Progress does not count as a change, because a task may never end.
  const auto phases = flow_.phases();
  const int64_t reports =
      phases.empty() ? 0 : phases[0]->tasks().progress_reports();
  if (std::exchange(progress_reports_, reports) != reports) outdated_ = true;
  if (!outdated_ || (!moved && now < reported_at_ + kStatusEvery)) return;
  outdated_ = false;
  reported_at_ = now;

  if (!flow_.ended() && (waited_ || troubled || !status.detail().empty())) {
    status.set_detail(Explain());
  }
  if (!phases.empty()) phases[0]->DescribeClients(status);
  // A site may hold or refuse a run after it has got a task.
  for (v1::ClientStatus& row : *status.mutable_client()) {
    if (misfits.Holds(row.name())) {
      row.set_state("waiting");
    } else if (misfits.refusals().contains(row.name())) {
      row.set_state("failed");
      row.set_reason(misfits.refusals().at(row.name()));
    }
  }
  for (const auto& [name, reason] : misfits.refusals()) {
    if (!phases.empty() && phases[0]->tasks().Find(name)) continue;
    if (status.client_size() >= kMaxRowsWithAbsent) break;
    v1::ClientStatus& row = *status.add_client();
    row.set_name(name);
    row.set_state(misfits.Holds(name) ? "waiting" : "failed");
    row.set_reason(reason);
  }
  if (!flow_.ended()) context_.steps.Describe(now, status);
  context_.registry.TellCertificates(&status);
  context_.out.Add(effect::StatusChanged{std::move(status)});
}

std::string StatusReporter::ReportWaiting() {
  if (context_.out.now < changed_at_ + kSayEvery) return "";
  changed_at_ = context_.out.now;
  std::string text = Explain();
  if (text.empty()) return text;
  context_.out.Say(text);
  waited_ = outdated_ = true;
  ReportStatus();
  // Every site hears the result, so it must not quote what one has reported.
  const step::Wait* const wait = flow_.wait();
  if (wait != nullptr && !wait->clients_conflict) return wait->reason;
  return flow_.running() != nullptr ? "waiting for other clients to respond"
                                    : "waiting for the coordinator";
}

absl::Time StatusReporter::NextTimer() const {
  const absl::Time say = changed_at_ + kSayEvery;
  return outdated_ ? std::min(say, reported_at_ + kStatusEvery) : say;
}

}  // namespace parley

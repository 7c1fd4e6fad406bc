#include "server/round/buffered_phase.h"

#include <algorithm>
#include <string>
#include <utility>

#include "absl/algorithm/container.h"

namespace parley {
namespace {

// A round waits this long for a client that has already missed a model, so that
// a distant client gets to train even if rounds are faster than its round trip.
constexpr absl::Duration kDownloadGrace = absl::Seconds(5);

}  // namespace

BufferedPhase::BufferedPhase(step::RunPhase spec, RoundContext* context)
    : Phase(std::move(spec), context),
      draw_(context->options.config.seed(), "",
            this->spec().task.task().round(), "buffered") {
  Start();
}

void BufferedPhase::Continue(step::RunPhase spec) {
  for (const size_t i : std::exchange(counted_, {})) tasks().Free(i);
  for (size_t i = 0; i < tasks().size(); ++i) {
    const Slot& slot = tasks()[i];
    // A lost client keeps its slot for a while, as it may still be working.
    const bool awaited = slot.lost_in &&
                         context().out.now < context().gone_at + kPatience &&
                         context().registry.Find(slot.client) == nullptr;
    if (slot.state == State::kFailed && !awaited) tasks().Free(i);
  }
  ForgetRefusals();
  tasks().Resume(std::move(spec));
  Start();
}

void BufferedPhase::Start() {
  open_ = short_of_clients_ = true;
  for (const std::string& name : spec().members) tasks().Add(name);
  FoldArrivals();
}

void BufferedPhase::AskMore() {
  const int32_t wanted =
      spec().buffering->concurrency - tasks().open() - tasks().complete();
  if (wanted <= 0) return;
  std::vector<const std::string*> idle;
  for (const std::string& name : context().pool.Sorted()) {
    const std::optional<size_t> i = tasks().Find(name);
    if (!i || tasks()[*i].state == State::kFailed) idle.push_back(&name);
  }
  const int64_t count = std::min<int64_t>(wanted, std::ssize(idle));
  for (const int64_t k : draw_.Sample(std::ssize(idle), count)) {
    const std::optional<size_t> i = tasks().Find(*idle[k]);
    i ? tasks().Restart(*i) : tasks().Add(*idle[k]);
  }
}

void BufferedPhase::OnComplete(size_t i) {
  arrivals_.push_back(i);
  FoldArrivals();
}

void BufferedPhase::FoldArrivals() {
  const Buffering& buffering = *spec().buffering;
  while (open_ && !Full()) {
    const auto next = absl::c_find_if(arrivals_, [&](size_t i) {
      return !buffering.order ||
             tasks()[i].client == (*buffering.order)[counted_.size()];
    });
    if (next == arrivals_.end()) return;
    const size_t i = counted_.emplace_back(*next);
    arrivals_.erase(next);
    tasks().Fold(i, buffering.scale(tasks().OutcomeOf(i).staleness()));
  }
}

void BufferedPhase::OnStarved(size_t i) {
  bool freed_later = !arrivals_.empty();
  for (size_t j = 0; j < tasks().size(); ++j) {
    const Slot& other = tasks()[j];
    if (j == i || other.lane.update == 0 || other.state == State::kComplete) {
      continue;
    }
    if (other.lost_in && !other.lane.upload_runs) {
      tasks().Evict(j);
      return context().transfers.Wake(tasks()[i].lane);
    }
    freed_later = true;
  }
  if (!freed_later) RefuseForSpace(i);
}

bool BufferedPhase::Excuse(size_t i, Client&, const v1::TaskFailed& failure) {
  short_of_clients_ = true;
  return TakeRefusal(i, failure);
}

void BufferedPhase::Pump() {
  tasks().Pump();
  if (open_ && std::exchange(short_of_clients_, false)) AskMore();
}

absl::Time BufferedPhase::DownloadsStartBy() const {
  absl::Time by = absl::InfinitePast();
  // In a replay, every client must get exactly the model that it had.
  const bool replay = spec().buffering->order.has_value();
  for (size_t i = 0; i < tasks().size(); ++i) {
    const Slot& slot = tasks()[i];
    const bool pending = slot.state == State::kAsked && slot.downloads &&
                         !slot.lane.download_began;
    if (replay && (pending || slot.state == State::kHeld)) {
      return absl::InfiniteFuture();
    }
    if (pending && slot.missed_models > 0) {
      by = std::max(by, slot.asked_at + kDownloadGrace);
    }
  }
  return by;
}

absl::Time BufferedPhase::NextTimer() const {
  return open_ && Full() ? std::min(tasks().NextTimer(), DownloadsStartBy())
                         : tasks().NextTimer();
}

Phase::Verdict BufferedPhase::verdict() const {
  if (Full() && context().out.now >= DownloadsStartBy()) {
    return Verdict::kComplete;
  }
  const bool refused = !refusals().empty() && tasks().open() == 0 && !Full();
  return refused || Hopeless() ? Verdict::kTooFew : Verdict::kOpen;
}

Phase::Counts BufferedPhase::counts() const {
  const int32_t asked = tasks().open() + tasks().complete();
  return {asked, static_cast<int32_t>(counted_.size()), policy().needed,
          open_ ? std::max(0, policy().needed - asked) : 0};
}

int32_t BufferedPhase::Vacancies() const {
  return open_ ? std::max(0, spec().buffering->concurrency - counts().asked)
               : 0;
}

void BufferedPhase::Close(v1::RoundCommitted& record) {
  open_ = false;
  for (const size_t i : counted_) *record.add_outcomes() = tasks().OutcomeOf(i);
  for (size_t i = 0; i < tasks().size(); ++i) {
    // Each failure is recorded once, even if the client has been asked again.
    Slot& slot = tasks()[i];
    if (slot.state == State::kComplete || slot.reason.empty()) continue;
    *record.add_outcomes() = tasks().OutcomeOf(i);
    slot.reason.clear();
  }
  tasks().Hold();
}

void BufferedPhase::Abandon(absl::string_view reason, v1::RoundCommitted&) {
  open_ = false;
  arrivals_.clear();
  for (size_t i = 0; i < tasks().size(); ++i) tasks().Cancel(i, reason);
}

void BufferedPhase::TellCounted() {
  for (const size_t i : counted_) tasks().TellCounted(i);
}

}  // namespace parley

#include "server/round/cohort_phase.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "common/base/printable.h"
#include "common/features/outliers.h"

namespace parley {

CohortPhase::CohortPhase(step::RunPhase spec, RoundContext* context)
    : Phase(std::move(spec), context),
      replacement_draw_(context->options.config.seed(), "",
                        this->spec().task.task().round(), "replacement"),
      needed_(policy().needed),
      quorum_(policy().quorum),
      enough_(policy().enough) {
  for (const std::string& name : this->spec().members) tasks().Add(name);
  // A resumed secure sum may have members that have not returned.
  for (size_t i = 0; i < tasks().size() && policy().threshold > 0; ++i) {
    if (context->registry.Find(tasks()[i].client) == nullptr) {
      tasks().OnGone(tasks()[i].client, "has not reconnected", /*lost=*/true);
    }
  }
}

void CohortPhase::OnComplete(size_t) { FoldPrefix(); }

void CohortPhase::OnFailed(size_t i) {
  if (!policy().wait && !tasks()[i].lost_in) tasks().Close(i);
  failed_.insert(i);
  retryable_.insert(i);
  FoldPrefix();
  Refill();
}

void CohortPhase::OnAvailable(Client& client, std::optional<size_t> i) {
  if (closed_) return;
  if (!i) {
    no_spare_ = false;
    return Refill();
  }
  const Slot& slot = tasks()[*i];
  if (!policy().wait && !slot.closed) {  // It was lost, and has restarted.
    tasks().Close(*i);
    return FoldPrefix();
  }
  retryable_.insert(*i);
  Refill();
  if (client.incarnation == slot.incarnation &&
      tasks().Find(client.name) == i && slot.state == State::kFailed &&
      slot.lost_in) {
    SendTaskOver(context().out, client, tasks().IdOf(*i), false,
                 "another client replaced this one in the round");
  }
}

bool CohortPhase::Excuse(size_t i, Client& client,
                         const v1::TaskFailed& failure) {
  if (failure.keys_lost() && policy().threshold > 0) {
    keyless_.insert(client.name);
    tasks().Cancel(i, "it no longer has the keys of the secure sum");
    FoldPrefix();
    Refill();
    return true;
  }
  if (TakeRefusal(i, failure)) {
    FoldPrefix();
    Refill();
    return true;
  }
  // A user's trainer that has no rows may just fail every time.
  const bool always = enough_ > 0 && tasks().complete() > 0 &&
                      client.failures + 1 >= kMaxFailures;
  if (!policy().optional || !(failure.unable() || always)) return false;
  const std::string reason = Printable(failure.reason());
  context().out.Say(absl::StrCat(
      spec().title, ": ", client.name,
      " will not be asked to do this again in this run: ", reason));
  client.kinds.erase(spec().task.kind());
  tasks().Cancel(i, reason);
  tasks()[i].excused = true;
  ++excused_;
  if (i < spec().members.size() && needed_ > 0) {  // It is no replacement.
    needed_ = std::max(needed_ - 1, policy().threshold);
    const auto share = [this](int32_t count) {
      return std::max(
          std::min(count, policy().threshold),
          (count * needed_ + policy().needed - 1) / policy().needed);
    };
    quorum_ = share(policy().quorum);
    enough_ = share(policy().enough);
  }
  FoldPrefix();
  Refill();
  return true;
}

void CohortPhase::OnStarved(size_t i) {
  // Slots that wait for a client to return must not hold up complete ones.
  while (CloseFirstFailed(i)) {
  }
  FoldPrefix();
  // Without room for the others, a suspect update cannot be compared with them.
  if (folded_ < i && tasks()[folded_].state == State::kComplete) {
    screens_ = false;
    FoldPrefix();
  }
  if (i != folded_ || !tasks()[i].lane.starved) return;  // A fold frees space.
  // The first in line needs the space of a slot behind it.
  for (size_t j = tasks().size(); j-- > i + 1;) {
    if (tasks()[j].lane.update == 0 || tasks()[j].lane.upload_runs) continue;
    tasks().Evict(j);
    return context().transfers.Wake(tasks()[i].lane);
  }
  RefuseForSpace(i);
}

bool CohortPhase::CloseFirstFailed(size_t end) {
  while (!failed_.empty() && *failed_.begin() < end) {
    const size_t i = failed_.extract(failed_.begin()).value();
    if (tasks()[i].state != State::kFailed || tasks()[i].closed) continue;
    tasks().Close(i);
    return true;
  }
  return false;
}

void CohortPhase::FoldPrefix() {
  for (; folded_ < tasks().size(); ++folded_) {
    if (tasks()[folded_].state == State::kComplete) {
      if (IsSuspect(folded_)) return;  // Nothing can be taken out of the sum.
      tasks().Fold(folded_);
    } else if (!tasks()[folded_].closed) {
      return;
    }
  }
}

bool CohortPhase::IsSuspect(size_t i) const {
  const v1::UpdateReady& update = tasks()[i].answer;
  if (!screens_ || !CouldRuinModel(update.norm(), update.model_norm(),
                                   *spec().largest_earlier_norm)) {
    return false;
  }
  const auto size_of = [](const v1::UpdateReady& one) {
    return SizeOfUpdate(one.norm(), static_cast<double>(one.local_steps()),
                        one.weight());
  };
  for (size_t j = 0; j < tasks().size(); ++j) {
    const Slot& other = tasks()[j];
    const bool has_answer =
        other.state == State::kAnnounced || other.state == State::kComplete;
    if (j != i && has_answer &&
        VouchesFor(size_of(other.answer), size_of(update)))
      return false;
  }
  return true;
}

void CohortPhase::LeaveOutOutlier() {
  // Of two updates, nobody can tell which is wrong.
  for (size_t i = folded_; i < tasks().size() && tasks().complete() >= 3; ++i) {
    if (tasks()[i].state != State::kComplete || !IsSuspect(i)) continue;
    const std::string reason = absl::StrCat(
        "its update was left out, because it was over ", kOutlierFactor,
        " times as large as all others; check the scale of its data");
    context().out.Warn(
        absl::StrCat(spec().title, ": ", tasks()[i].client, ": ", reason));
    tasks().Cancel(i, reason);
    tasks()[i].cause = v1::Cause::OUTLIER;
    break;
  }
  screens_ = false;
}

void CohortPhase::Refill() {
  if (!policy().wait) return;
  while (tasks().complete() + tasks().open() < quorum_) {
    if (const auto name = DrawReplacement()) {
      CloseFirstFailed(tasks().size());  // That client loses its place.
      tasks().Add(*name);
      FoldPrefix();
      continue;
    }
    if (retryable_.empty()) return;
    const size_t i = retryable_.extract(retryable_.begin()).value();
    const Slot& slot = tasks()[i];
    if (slot.state != State::kFailed || tasks().Find(slot.client) != i ||
        context().registry.Find(slot.client) == nullptr || slot.excused ||
        keyless_.contains(slot.client) || refusals().contains(slot.client)) {
      continue;
    }
    slot.closed ? tasks().Add(slot.client) : tasks().Restart(i);
  }
}

std::optional<std::string> CohortPhase::DrawReplacement() {
  if (!policy().replace || no_spare_) return std::nullopt;
  const std::vector<std::string>& names = context().pool.Sorted();
  const size_t start =
      names.empty() ? 0 : replacement_draw_.Below(names.size());
  for (size_t k = 0; k < names.size(); ++k) {
    const std::string& name = names[(start + k) % names.size()];
    if (tasks().Find(name)) continue;
    const Client* client = context().registry.Find(name);
    if (client != nullptr && client->Can(spec().task.kind())) return name;
  }
  no_spare_ = true;
  return std::nullopt;
}

void CohortPhase::Pump() {
  if (closed_) return;
  tasks().Pump();
  if (enough_ == 0 && !policy().impatient) return;
  const bool may_end =
      tasks().complete() >= enough_ || policy().optional || policy().impatient;
  idle_since_ = may_end && Idle() ? std::min(idle_since_, context().out.now)
                                  : absl::InfiniteFuture();
  if (idle_since_ != absl::InfiniteFuture() && AwaitsOnlyDeparted()) {
    idle_since_ = absl::InfinitePast();
  }
}

int32_t CohortPhase::Declined() const {
  const Misfits& misfits = context().registry.misfits();
  return static_cast<int32_t>(
      std::ranges::count_if(misfits.refusals(), [&](const auto& refusal) {
        const std::string& name = refusal.first;
        const std::optional<size_t> i = tasks().Find(name);
        return i && tasks()[*i].state == State::kFailed && tasks()[*i].left &&
               !misfits.IsQuerying(name) && !misfits.exhausted().contains(name);
      }));
}

int32_t CohortPhase::QuorumOfWilling() const {
  // A secure sum starts again instead, and a series of sums needs all clients.
  if (policy().threshold > 0 || spec().same_clients || context().fleet)
    return quorum_;
  return std::min(quorum_,
                  std::max({static_cast<int32_t>(tasks().size()) - Declined(),
                            context().options.config.cohort().min(),
                            context().requirements.min_clients}));
}

bool CohortPhase::AwaitsOnlyDeparted() const {
  if (policy().threshold == 0) return false;
  if (!context().fleet) {
    const int32_t declined = Declined();
    return declined > 0 &&
           std::cmp_equal(tasks().complete() + declined, tasks().size()) &&
           tasks().complete() >= context().options.config.cohort().min();
  }
  for (size_t i = 0; i < tasks().size(); ++i) {
    if (tasks()[i].state != State::kComplete && !tasks()[i].left) return false;
  }
  return tasks().complete() < quorum_;
}

bool CohortPhase::AwaitsOnlyStalled() const {
  if (!context().options.config.has_loop()) return false;
  for (size_t i = 0; i < tasks().size(); ++i) {
    if (tasks()[i].state < State::kComplete &&
        !context().steps.HasStalled(tasks()[i].client, context().out.now))
      return false;
  }
  return true;
}

absl::Time CohortPhase::NextTimer() const {
  if (closed_) return absl::InfiniteFuture();
  absl::Time next = tasks().NextTimer();
  for (const absl::Time when : {policy().deadline, continues_at()}) {
    if (when > context().out.now) next = std::min(next, when);
  }
  return next;
}

bool CohortPhase::Suffices() const {
  return tasks().complete() >= enough_ && (enough_ > 0 || !policy().impatient);
}

Phase::Verdict CohortPhase::verdict() const {
  const int32_t complete = tasks().complete();
  const bool late = context().out.now >= policy().deadline;
  const int32_t quorum = QuorumOfWilling();
  if (complete >= needed_ ||
      ((tasks().open() == 0 || late || AwaitsOnlyStalled()) &&
       complete >= quorum)) {
    return Verdict::kComplete;
  }
  if (OutOfPatience()) {
    return Suffices() ? Verdict::kComplete : Verdict::kTooFew;
  }
  const int64_t willing = std::ssize(spec().members) - excused_ -
                          std::ssize(keyless_) - std::ssize(refusals());
  // Outside a secure sum, replacements may still be at work.
  if (willing < quorum_ &&
      (policy().threshold > 0 || (!refusals().empty() && tasks().open() == 0 &&
                                  (enough_ == 0 || complete < enough_)))) {
    return Verdict::kTooFew;
  }
  const bool gives_up =
      !policy().wait && (late || complete + tasks().open() < quorum);
  return gives_up || Hopeless() ? Verdict::kTooFew : Verdict::kOpen;
}

Phase::Counts CohortPhase::counts() const {
  const int32_t wanted = enough_ > 0 ? std::min(enough_, quorum_) : quorum_;
  const int32_t short_by = wanted - tasks().complete() - tasks().open();
  return {static_cast<int32_t>(tasks().size()) - excused_, tasks().complete(),
          needed_, closed_ ? 0 : std::max(0, short_by)};
}

int32_t CohortPhase::Vacancies() const {
  if (closed_ || !policy().wait || !policy().replace) return 0;
  return std::max(0, quorum_ - tasks().complete() - tasks().open());
}

void CohortPhase::Close(v1::RoundCommitted& record) {
  const int32_t complete = tasks().complete();
  Finish(complete >= needed_   ? absl::StrCat("not needed: ", complete,
                                              " other clients responded first")
         : AwaitsOnlyStalled() ? "stalled: its training loop made no step, so "
                                 "the round continued without it"
         : OutOfPatience()
             ? "timed out: the round continued without this client"
             : "late: the round's deadline had passed",
         /*count=*/true, record);
}

void CohortPhase::Abandon(absl::string_view reason,
                          v1::RoundCommitted& record) {
  Finish(reason, /*count=*/false, record);
}

void CohortPhase::Finish(absl::string_view reason, bool count,
                         v1::RoundCommitted& record) {
  if (OutOfPatience() && (count || !policy().impatient)) WarnOfMissing();
  closed_ = true;
  if (count) LeaveOutOutlier();
  for (size_t i = 0; i < tasks().size(); ++i) {
    if (!count || tasks()[i].state != State::kComplete)
      tasks().Cancel(i, reason);
    if (!tasks()[i].excused) *record.add_outcomes() = tasks().OutcomeOf(i);
  }
  FoldPrefix();
}

void CohortPhase::WarnOfMissing() {
  std::vector<std::string> names;
  for (size_t i = 0; i < tasks().size(); ++i) {
    const Slot& slot = tasks()[i];
    if (slot.state == State::kComplete || slot.excused ||
        tasks().Find(slot.client) != i) {
      continue;
    }
    const Client* client = context().registry.Find(slot.client);
    const bool fails = client != nullptr && client->failures > 0;
    names.push_back(absl::StrCat(slot.client, " (",
                                 fails ? "failing"
                                 : client == nullptr && slot.left
                                     ? "left"
                                     : Describe(slot),
                                 ")"));
  }
  const size_t others = names.size() - std::min(names.size(), kMaxNamed);
  names.resize(names.size() - others);
  context().out.Warn(
      absl::StrCat(spec().title, " continues with ", tasks().complete(), " of ",
                   needed_, needed_ == 1 ? " response" : " responses",
                   ", without ", absl::StrJoin(names, ", "),
                   others > 0 ? absl::StrCat(" and ", others, " more") : ""));
}

void CohortPhase::TellCounted() {
  for (size_t i = 0; i < tasks().size(); ++i) {
    if (tasks()[i].state == State::kComplete) tasks().TellCounted(i);
  }
}

}  // namespace parley

#include "server/round/stall_watch.h"

#include <algorithm>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "common/config/run_queries.h"
#include "common/features/outliers.h"

namespace parley {
namespace {

// A refusing client that is restarted interrupts a stall for less than this.
constexpr absl::Duration kLongestBreak = absl::Minutes(10);

// Longer than a round takes to continue without its failing clients.
constexpr absl::Duration kDivergedPatience = absl::Minutes(2);

// The same model and rows diverge again, unless the training is random.
constexpr int kDivergedTries = 3;

// Every device that is in use checks in within this time.
constexpr absl::Duration kFleetDay = absl::Hours(24);
// The additional wait for known devices that could fill a stalled round.
constexpr absl::Duration kFleetPatience = absl::Hours(7 * 24);

}  // namespace

bool StallWatch::Waits() const {
  if (const step::Wait* const wait = flow_.wait()) {
    return (wait->started || context_.fleet) && wait->awaited > 0;
  }
  const Phase* const phase = flow_.running();
  return phase != nullptr && phase->Idle() &&
         !(context_.fleet && phase->continues_at() != absl::InfiniteFuture());
}

int64_t StallWatch::CountUsable() const {
  const DeviceTable& devices = context_.fleet->devices;
  // These are sites, and devices that still work on an earlier round's task.
  const int64_t others = absl::c_count_if(
      context_.pool.Sorted(), [&devices](const std::string& name) {
        return !devices.StateRoundOf(name) ||
               (devices.IsExhausted(name) && !devices.IsSelected(name));
      });
  return devices.size() - devices.CountSpent() - devices.unfit() + others;
}

bool StallWatch::FleetIsSpent() const {
  if (!context_.fleet || !Waits()) return false;
  const DeviceTable& devices = context_.fleet->devices;
  const int64_t spent = devices.CountSpent();
  if (spent == 0) return false;
  const v1::Cohort& cohort = context_.options.config.cohort();
  // The devices that were available at this time have checked in since.
  const absl::Time heard =
      context_.out.now - 2 * absl::Seconds(cohort.check_in_seconds());
  const bool too_few = CountUsable() - context_.fleet->stranded < cohort.min();
  if (heard >=
      std::max(context_.fleet->round_ended_at, context_.begun_at) + kFleetDay) {
    // The remaining devices may never be available at the same time.
    return too_few || 2 * (spent + devices.unfit()) > devices.size();
  }
  return too_few && !devices.has_gaps() &&
         heard > context_.begun_at + devices.grown_at();
}

bool StallWatch::Stalled() const {
  const step::Wait* const wait = flow_.wait();
  const Phase* const phase = flow_.running();
  const Misfits& misfits = context_.registry.misfits();
  // A site that holds the run has announced that it will return.
  if (!Waits() || !misfits.HoldsText().empty()) return false;
  const bool same_clients = context_.requirements.same_clients;
  if (same_clients && flow_.round() > 0) return true;
  if (context_.options.config.cohort().too_few() == v1::Cohort::WAIT &&
      !same_clients) {
    return false;
  }
  if (flow_.round() == 0 && wait != nullptr) return true;
  // A site's own data has no substitute, so the run stops if it stays away.
  if (NeedsItsSites(context_.options.config)) return true;
  if (const std::optional<Fleet>& fleet = context_.fleet;
      fleet && (!fleet->barred.empty() || fleet->devices.unfit() > 0)) {
    return true;
  }
  return context_.registry.lost() == 0 &&
         (!misfits.refusals().empty() ||
          (phase != nullptr && !phase->Failing().empty()));
}

bool StallWatch::Diverged() const {
  const Phase* const phase = flow_.running();
  if (phase == nullptr || phase->tasks().last_cause() != v1::Cause::DIVERGED) {
    return false;
  }
  // A run that may go on without a few sites lets them correct their data.
  const size_t failing = phase->Failing().size();
  const v1::RunConfig& config = context_.options.config;
  return config.data().has_train() || NeedsItsSites(config)
             ? failing > 0
             : 2 * failing > phase->spec().members.size();
}

bool StallWatch::NeededSiteDiverges() const {
  const Phase* const phase = flow_.running();
  if (phase == nullptr || !NeedsEverySite(context_.options.config) ||
      phase->tasks().last_cause() != v1::Cause::DIVERGED) {
    return false;
  }
  return absl::c_any_of(
      context_.pool.Sorted(), [this](const std::string& name) {
        const Client* const client = context_.registry.Find(name);
        return client != nullptr && client->divergences >= kDivergedTries;
      });
}

step::End StallWatch::EndOfDivergence() const {
  return {v1::FAILED,
          absl::StrCat("round ", flow_.round(),
                       NeededSiteDiverges() ? ": a site that the run needs has"
                                            : ": too many clients",
                       " failed repeatedly; last error: ",
                       flow_.running()->tasks().last_failure(),
                       HowToResume(context_, flow_.round())),
          v1::Cause::DIVERGED};
}

std::optional<step::End> StallWatch::Look() {
  if (flow_.ending()) return std::nullopt;
  if (FleetIsSpent()) {
    return step::End{
        v1::FINISHED,
        NoBudgetFor(flow_.round(), context_.fleet->devices.limit())};
  }
  if (NeededSiteDiverges()) return EndOfDivergence();
  if (!Stalled()) return std::nullopt;
  const absl::Time now = context_.out.now;
  const bool same_round = std::exchange(round_, flow_.round()) == flow_.round();
  if (std::exchange(last_seen_, now) + kLongestBreak < now || !same_round) {
    since_ = now;
  }
  const Misfits& misfits = context_.registry.misfits();
  if (now >= since_ + kDivergedPatience && Diverged()) return EndOfDivergence();
  absl::Duration patience = misfits.patience();
  if (now < since_ + patience) return std::nullopt;
  if (context_.fleet && CountUsable() - std::ssize(context_.fleet->barred) >=
                            context_.options.config.cohort().min()) {
    patience += kFleetPatience;
    if (now < since_ + patience) return std::nullopt;
  }
  const Phase* const phase = flow_.running();
  return step::End{
      v1::FAILED,
      absl::StrCat(
          "no progress for ", absl::FormatDuration(patience),
          " (limits.unfit_seconds): ", misfits.Explain(flow_.WaitsFor()),
          HowToResume(context_, flow_.round()),
          HowToStartAnew(context_, flow_.round())),
      phase != nullptr ? phase->tasks().last_cause() : v1::Cause::OTHER};
}

}  // namespace parley

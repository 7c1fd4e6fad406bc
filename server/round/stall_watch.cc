#include "server/round/stall_watch.h"

#include <utility>

#include "absl/strings/str_cat.h"

namespace parley {
namespace {

// A refusing client that is restarted interrupts a stall for less than this.
constexpr absl::Duration kLongestBreak = absl::Minutes(10);

// Longer than a round takes to continue without its failing clients.
constexpr absl::Duration kDivergedPatience = absl::Minutes(2);

}  // namespace

bool StallWatch::Stalled() const {
  const step::Wait* const wait = flow_.wait();
  const Phase* const phase = flow_.running();
  const bool waits = wait != nullptr ? wait->started && wait->awaited > 0
                                     : phase != nullptr && phase->Idle();
  const Misfits& misfits = context_.registry.misfits();
  // A site that holds the run has announced that it will return.
  if (!waits || !misfits.HoldsText().empty()) return false;
  const bool same_clients = context_.requirements.same_clients;
  if (same_clients && flow_.round() > 0) return true;
  if (context_.options.config.cohort().too_few() == v1::Cohort::WAIT &&
      !same_clients) {
    return false;
  }
  if (flow_.round() == 0 && wait != nullptr) return true;
  return context_.registry.lost() == 0 &&
         (!misfits.refusals().empty() ||
          (phase != nullptr && !phase->Failing().empty()));
}

bool StallWatch::Diverged() const {
  const Phase* const phase = flow_.running();
  if (phase == nullptr || phase->tasks().last_cause() != v1::Cause::DIVERGED) {
    return false;
  }
  // If only a few sites diverge, they may yet correct their own data.
  const size_t failing = phase->Failing().size();
  return context_.options.config.data().has_train()
             ? failing > 0
             : 2 * failing > phase->spec().members.size();
}

std::optional<step::End> StallWatch::Look() {
  if (flow_.ending() || !Stalled()) return std::nullopt;
  const absl::Time now = context_.out.now;
  const bool same_round = std::exchange(round_, flow_.round()) == flow_.round();
  if (std::exchange(last_seen_, now) + kLongestBreak < now || !same_round) {
    since_ = now;
  }
  const Misfits& misfits = context_.registry.misfits();
  if (now >= since_ + kDivergedPatience && Diverged()) {
    return step::End{
        v1::FAILED,
        absl::StrCat("round ", flow_.round(),
                     ": too many clients failed repeatedly; last error: ",
                     flow_.running()->tasks().last_failure(),
                     HowToResume(context_, flow_.round())),
        v1::Cause::DIVERGED};
  }
  if (now < since_ + misfits.patience()) return std::nullopt;
  const Phase* const phase = flow_.running();
  return step::End{
      v1::FAILED,
      absl::StrCat(
          "no progress for ", absl::FormatDuration(misfits.patience()),
          " (limits.unfit_seconds): ", misfits.Explain(flow_.WaitsFor()),
          HowToResume(context_, flow_.round()),
          HowToStartAnew(context_, flow_.round())),
      phase != nullptr ? phase->tasks().last_cause() : v1::Cause::OTHER};
}

}  // namespace parley

#include "server/round/catch_up_phase.h"

#include <algorithm>
#include <limits>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"

namespace parley {

void CatchUpPhase::Continue(const step::RunPhase& training, int64_t round) {
  step::RunPhase next;
  next.title = training.title;
  next.activity = "catching up";
  next.members = training.members;  // They get no task here.
  next.task = training.task;
  next.task.set_kind(v1::CATCH_UP);
  v1::TaskId& id = *next.task.mutable_task();
  id.set_run(context().options.run);
  id.set_term(context().options.term);
  id.set_round(round);
  id.set_phase(std::numeric_limits<int32_t>::max());
  for (size_t i = 0; i < tasks().size(); ++i) {
    const State state = tasks()[i].state;
    if (state != State::kAsked && state != State::kFree) tasks().Free(i);
  }
  tasks().Resume(std::move(next));
  open_ = true;
}

void CatchUpPhase::SetCurrentPhase(const Phase* current) {
  current_ = current;
  for (size_t i = 0; current != nullptr && i < tasks().size(); ++i) {
    if (current->tasks().Find(tasks()[i].client)) tasks().Free(i);
  }
}

int64_t CatchUpPhase::LagOf(const std::string& name) const {
  const Client* const client = context().registry.Find(name);
  const std::optional<size_t> i = tasks().Find(name);
  if (client == nullptr || client->session == 0 ||
      (i && tasks()[*i].state != State::kComplete) ||
      absl::c_linear_search(spec().members, name) ||
      current_->tasks().Find(name)) {
    return 0;
  }
  return client->answered_version
             ? spec().task.model_version() - *client->answered_version
             : std::numeric_limits<int64_t>::max();
}

void CatchUpPhase::Pump() {
  SetCurrentPhase(current_);
  tasks().Pump();
  if (!open_ || current_ == nullptr) return;
  for (size_t i = 0; i < tasks().size(); ++i) {
    // A client that has not begun its download within a round loses its turn.
    const Slot& slot = tasks()[i];
    if (slot.state == State::kAsked &&
        (slot.lane.download_runs ||
         slot.task->task().round() == spec().task.task().round()))
      return;
  }
  // A client keeps its turn for as long as it gains on the others.
  int64_t lag = LagOf(served_);
  if (lag == 0 || lag >= lag_) {
    std::vector<std::string> names = context().pool.Sorted();
    absl::c_rotate(names, absl::c_upper_bound(names, served_));
    const auto next = absl::c_find_if(
        names, [this](const std::string& name) { return LagOf(name) > 0; });
    if (next == names.end()) return;
    lag = LagOf(*next);
    if (std::exchange(served_, *next) != *next) {
      context().out.Say(
          absl::StrCat(spec().title, ": ", served_,
                       " downloads the model while the others train"));
    }
  }
  lag_ = lag;
  const std::optional<size_t> i = tasks().Find(served_);
  i ? tasks().Restart(*i) : tasks().Add(served_);
}

void CatchUpPhase::Close(v1::RoundCommitted&) {
  open_ = false;
  tasks().Hold();
}

void CatchUpPhase::Abandon(absl::string_view reason, v1::RoundCommitted&) {
  open_ = false;
  for (size_t i = 0; i < tasks().size(); ++i) tasks().Cancel(i, reason);
}

}  // namespace parley

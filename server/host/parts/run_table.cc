#include "server/host/parts/run_table.h"

#include <algorithm>

#include "server/host/run_admin.h"

namespace parley {

int RunTable::Count(RunStage stage) const {
  return static_cast<int>(std::ranges::count_if(
      runs_, [stage](const RunPtr& run) { return run->stage == stage; }));
}

RunPtr RunTable::Find(const std::string& name) const {
  for (const RunPtr& run : runs_) {
    if (run->name == name) return run;
  }
  return nullptr;
}

absl::StatusOr<RunPtr> RunTable::Choose(const std::string& name) const {
  if (!name.empty()) {
    if (RunPtr run = Find(name)) return run;
    return NoSuchRun(name);
  }
  if (runs_.empty()) return NoSuchRun(name);
  // The first run in progress, or else the first queued one, or else the last.
  RunPtr queued;
  for (const RunPtr& run : runs_) {
    if (run->stage == RunStage::kEnded) continue;
    if (run->stage != RunStage::kQueued) return run;
    if (queued == nullptr) queued = run;
  }
  return queued != nullptr ? queued : runs_.back();
}

void RunTable::Trim() {
  int excess = Count(RunStage::kEnded) - kMaxEnded;
  for (auto it = runs_.begin(); excess > 0 && it != runs_.end();) {
    if ((*it)->stage == RunStage::kEnded && (*it)->driver == nullptr) {
      it = runs_.erase(it);
      --excess;
    } else {
      ++it;
    }
  }
}

}  // namespace parley

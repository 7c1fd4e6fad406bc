#include "server/program/service_status.h"

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "common/report/run_status.h"

namespace parley {
namespace {

std::string DoingOf(const v1::RunStatus& run) {
  if (!run.detail().empty()) return run.detail();
  if (run.state() != v1::RUNNING) return "starting";
  std::string text = absl::StrCat("round ", run.round(), " of ", run.rounds());
  if (run.asked() > 0) {
    absl::StrAppend(&text, ", ", run.done(), " of ", run.asked(),
                    " clients done");
  }
  return text;
}

}  // namespace

std::string ServiceStatus(const std::vector<v1::RunStatus>& runs, bool queue) {
  std::vector<std::string> parts;
  int queued = 0;
  for (const v1::RunStatus& run : runs) {
    if (run.state() == v1::QUEUED) {
      ++queued;
    } else if (!queue || !HasEnded(run.state())) {
      parts.push_back(absl::StrCat("run ", run.run(), ": ", DoingOf(run)));
    }
  }
  if (queued > 0) parts.push_back(absl::StrCat(queued, " queued"));
  return parts.empty() ? "waiting for a run" : absl::StrJoin(parts, "; ");
}

}  // namespace parley

#include "server/round/phase.h"

#include <algorithm>
#include <map>
#include <optional>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "common/base/printable.h"
#include "common/features/rules/wanted_clients.h"

namespace parley {
namespace {

// Rounds down, so that 100 means that nothing is left.
std::string Percent(double fraction) {
  return absl::StrCat(static_cast<int>(100 * fraction), " %");
}

}  // namespace

bool Phase::Hopeless() const {
  // The devices that failed have left, and others may do better.
  if (context_.fleet && context_.pool.size() == 0) return false;
  if (tasks_.complete() > 0 ||
      tasks_.failures() <
          kMaxFailures * std::max<int64_t>(1, context_.pool.size())) {
    return false;
  }
  return absl::c_all_of(
      context_.pool.Sorted(), [this](const std::string& name) {
        const Client* client = context_.registry.Find(name);
        return client == nullptr || client->failures >= kMaxFailures;
      });
}

std::vector<std::string> Phase::Failing() const {
  std::vector<std::string> names;
  for (size_t i = 0; i < tasks_.size() && tasks_.failures() > 0; ++i) {
    const Client* client = context_.registry.Find(tasks_[i].client);
    if (client != nullptr && client->failures >= kMaxFailures) {
      names.push_back(client->name);
    }
  }
  return names;
}

bool Phase::Idle() const {
  if (tasks_.open() == 0) return true;
  if (tasks_.failures() == 0) return false;
  for (size_t i = 0; i < tasks_.size(); ++i) {
    if (tasks_[i].state >= State::kComplete) continue;
    const Client* client = context_.registry.Find(tasks_[i].client);
    if (client == nullptr || client->failures < kMaxFailures) return false;
  }
  return true;
}

bool Phase::IsBusy(const Client& client) const {
  const std::optional<size_t> i = tasks_.Find(client.name);
  return i && (tasks_[*i].state == State::kAsked ||
               tasks_[*i].state == State::kAnnounced);
}

bool Phase::TakeRefusal(size_t i, const v1::TaskFailed& failure) {
  if (!spec().is_final || !spec().is_final(failure)) return false;
  const std::string& name = tasks_[i].client;
  const std::string& reason = refusals_[name] = Printable(failure.reason());
  context_.out.Warn(absl::StrCat(spec().title, ": ", name, ": ", reason));
  tasks_.Cancel(i, reason);
  return true;
}

void Phase::RefuseForSpace(size_t i) {
  const Client* client = context_.registry.Find(tasks_[i].client);
  out_of_space_ |= client != nullptr && client->failures + 1 >= kMaxFailures;
  tasks_.Refuse(i,
                absl::ResourceExhaustedError(absl::StrCat(
                    "the coordinator has no space to buffer an update of ",
                    tasks_[i].lane.total,
                    " bytes: raise limits.staging_bytes or "
                    "limits.staging_disk_bytes, or free space on its disk")));
}

std::string Phase::Describe(const Slot& slot) const {
  if (slot.state == State::kComplete) return "done";
  const Client* client = context_.registry.Find(slot.client);
  if (slot.state == State::kFailed) {
    return client == nullptr ? "lost" : "failed";
  }
  if (client == nullptr) return "not registered";
  if (client->session == 0) return "disconnected";
  if (slot.state == State::kHeld) return "pausing";
  if (slot.state == State::kAnnounced) {
    return slot.lane.upload_runs ? "uploading" : "waiting to upload";
  }
  return slot.lane.download_runs ? "downloading" : spec().activity;
}

void Phase::DescribeClients(v1::RunStatus& status) const {
  for (size_t i = 0; i < tasks_.size(); ++i) {
    const Slot& slot = tasks_[i];
    if (slot.excused || slot.state == State::kFree) continue;
    v1::ClientStatus& row = *status.add_client();
    row.set_name(slot.client);
    row.set_state(Describe(slot));
    row.set_reason(slot.reason);
    if (!slot.reason.empty()) row.mutable_cause()->set_code(slot.cause);
    if (slot.state == State::kAsked && slot.progress) {
      row.set_progress(*slot.progress);
    }
  }
}

std::string Phase::WaitsFor() const {
  const int32_t needed = counts().needed;
  const int32_t missing = needed - counts().answered;
  std::vector<std::string> named;
  std::map<std::string, std::string> failing;
  int32_t others = 0;
  std::optional<double> slowest;  // Of the others.
  for (size_t i = 0; i < tasks_.size(); ++i) {
    const Slot& slot = tasks_[i];
    if (slot.state == State::kComplete || slot.state == State::kFree ||
        (slot.state == State::kFailed &&
         (slot.closed || tasks_.open() >= missing))) {
      continue;
    }
    const Client* client = context_.registry.Find(slot.client);
    if (client != nullptr && client->failures > 0 && !slot.reason.empty()) {
      failing[slot.client] = slot.reason;
    }
    const bool reports = slot.state == State::kAsked && slot.progress;
    if (named.size() < kMaxNamed) {
      const bool left = client == nullptr && slot.left;
      named.push_back(absl::StrCat(
          slot.client, " (",
          left ? "left"
               : context_.steps.Silence(slot.client, context_.out.now)
                     .value_or(Describe(slot)),
          reports ? ", " + Percent(*slot.progress) : "", ")"));
    } else {
      ++others;
      if (reports) slowest = std::min(slowest.value_or(1), *slot.progress);
    }
  }
  std::string text = absl::StrCat(
      spec().title, ": waiting for ", std::max(missing, 1), " of ", needed,
      needed == 1 ? " response: " : " responses: ", absl::StrJoin(named, ", "));
  if (others > 0) absl::StrAppend(&text, " and ", others, " more");
  if (slowest) absl::StrAppend(&text, ", the slowest at ", Percent(*slowest));
  if (named.empty()) {
    absl::StrAppend(&text, "more clients", WantedText(context_.options.config),
                    " must join");
  }
  if (!failing.empty()) absl::StrAppend(&text, "; ", Misfits::List(failing));
  // This promises nothing about later rounds, which may need the clients.
  absl::StrAppend(&text,
                  ContinuesIn(continues_at() - context_.out.now,
                              proceeds() ? "ending this round without them"
                                         : "giving up on them"));
  return text;
}

}  // namespace parley

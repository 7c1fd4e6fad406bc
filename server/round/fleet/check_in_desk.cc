#include "server/round/fleet/check_in_desk.h"

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "common/config/run_queries.h"
#include "common/wire/check_in.h"

namespace parley {
namespace {

// A client that is not registered gives up after 20 s of silence.
constexpr absl::Duration kNoticeEvery = absl::Seconds(10);
// The waiting room keeps each registration.
constexpr size_t kMaxWaitingBytes = 128 << 10;

}  // namespace

CheckInDesk::CheckInDesk(RoundContext* context, Reception* reception,
                         const RoundFlow* flow, Host host)
    : context_(*context),
      fleet_(*context->fleet),
      reception_(*reception),
      flow_(*flow),
      host_(std::move(host)),
      cohort_(std::max(CheckInCohort(context->options.config.cohort()),
                       context->options.config.cohort().min())),
      draw_(context->options.config.seed(), "", flow->round(), "devices"),
      room_(cohort_, Rng(draw_.Next(), "waiting room")),
      schedule_(
          absl::Seconds(context->options.config.cohort().check_in_seconds()),
          cohort_, Rng(draw_.Next(), "returns")),
      round_(flow->round()),
      checkpointed_(context->options.committed_rounds) {
  // The checkpoint does not count the rounds that were opened after it.
  for (const auto& [round, opened] : context->options.opened) {
    for (const v1::CohortMember& member : opened.cohort()) {
      if (!member.device()) continue;
      const std::string& name = member.client();
      fleet_.devices.RaiseRounds(name, fleet_.devices.RoundsOf(name) + 1);
      selected_[name] = round;
    }
  }
}

bool CheckInDesk::CheckIn(SessionId id, Session& session,
                          const v1::Register& hello) {
  const std::string& name = hello.name();
  if (!session.client.empty() || !IsDevice(hello) || selected_.contains(name) ||
      !context_.registry.Check(hello, session.peer.certificate_name).ok()) {
    return false;
  }
  const absl::Time now = context_.out.now;
  ++fleet_.check_ins;
  reception_.Identify(session, name);
  const std::optional<absl::Duration> absence =
      fleet_.devices.CheckIn(name, now - context_.begun_at);
  if (!absence && !std::exchange(warned_of_size_, true)) {
    context_.out.Warn(absl::StrCat("the run has reached its limit of ",
                                   DeviceTable::kMaxDevices,
                                   " devices, and selects no further ones"));
  }
  const char* const refusal =
      !absence ? "the run has reached its limit of devices"
      : fleet_.devices.IsExhausted(name)
          ? "this device has used its privacy budget for the run"
      : hello.ByteSizeLong() > kMaxWaitingBytes
          ? "this device's registration exceeds 128 KiB"
          : nullptr;
  if (refusal != nullptr) {
    Dismiss(id, refusal, schedule_.Postpone());
    return true;
  }
  const std::optional<SessionId> out =
      room_.Enter(id, hello, fleet_.devices.RoundsOf(name), *absence);
  fleet_.waiting = room_.size();
  if (out) {
    Dismiss(*out, "the next round has enough devices", schedule_.Book(now));
  }
  if (out != id) SendNotice(id);
  return true;
}

bool CheckInDesk::EndWait(SessionId id) {
  if (!room_.Remove(id)) return false;
  fleet_.waiting = room_.size();
  return true;
}

bool CheckInDesk::PrepareRound() {
  const RoundMachineOptions& options = context_.options;
  if (flow_.round() > round_) {
    // Until then, a resumed run would need the devices to open their sum again.
    if (options.config.privacy().has_secure_sum() && checkpointed_ < round_) {
      return false;
    }
    round_ = flow_.round();
    rounding_ = draw_.Uniform();
    fleet_.barred.clear();
    Release();
  }
  const auto earlier = options.opened.find(round_);
  const bool awaits_earlier =
      earlier != options.opened.end() && !earlier->second.cohort().empty() &&
      context_.out.now < context_.begun_at + kReturnTime;
  const int64_t lacking = options.config.cohort().min() - context_.pool.size();
  if (awaits_earlier || room_.size() < std::max<int64_t>(lacking, 1)) {
    return true;
  }
  const int64_t present = absl::c_count_if(selected_, [this](const auto& one) {
    return context_.pool.Contains(one.first);
  });
  // Clients that stay connected get the same share of rounds as devices do.
  const auto known = static_cast<double>(fleet_.devices.size());
  const auto connected = static_cast<double>(context_.pool.size() - present);
  const auto share =
      static_cast<int64_t>(cohort_ * known / (known + connected) + rounding_);
  Select(std::max(lacking, share - present));
  return true;
}

void CheckInDesk::Release() {
  const absl::Time now = context_.out.now;
  std::vector<SessionId> sessions;
  for (auto it = selected_.begin(); it != selected_.end();) {
    const Client* const client = context_.registry.Find(it->first);
    if (it->second >= round_ || (client != nullptr && IsAtWork(*client))) {
      ++it;
      continue;
    }
    if (client != nullptr && client->is_device) {
      sessions.push_back(client->session);
      host_.remove(it->first);
    }
    context_.untold.erase(it->first);
    it = selected_.erase(it);
  }
  schedule_.OnRoundEnded(now, static_cast<int32_t>(sessions.size()));
  for (const SessionId id : sessions) {
    if (id != 0) Dismiss(id, "the round is over", schedule_.Book(now));
  }
}

// An asynchronous task continues into later rounds.
bool CheckInDesk::IsAtWork(const Client& client) const {
  return absl::c_any_of(flow_.phases(), [&client](const Phase* phase) {
    const std::optional<size_t> i = phase->tasks().Find(client.name);
    if (!i) return false;
    const TaskTable::State state = phase->tasks()[*i].state;
    return state < TaskTable::State::kComplete ||
           (state == TaskTable::State::kComplete && !client.last_over);
  });
}

void CheckInDesk::Select(int64_t count) {
  while (count > 0 && room_.size() > 0) {
    const WaitingRoom::Device device = room_.TakeFirst();
    fleet_.waiting = room_.size();
    const std::string& name = device.hello.name();
    host_.admit(device.session, *reception_.Find(device.session), device.hello);
    const Client* const client = context_.registry.Find(name);
    if (client == nullptr || client->session != device.session) continue;
    // The round is charged now, because an update may be sent and then lost.
    fleet_.devices.RaiseRounds(name, fleet_.devices.RoundsOf(name) + 1);
    selected_[name] = round_;
    schedule_.OnRoundBegun(context_.out.now);
    --count;
  }
}

bool CheckInDesk::Poll() {
  const int32_t waiting = room_.size();
  if (const Phase* const phase = flow_.running()) Select(phase->Vacancies());
  if (context_.out.now >= notice_at_) {
    notice_at_ = absl::InfiniteFuture();
    room_.ForEach([this](SessionId id) { SendNotice(id); });
  }
  return room_.size() < waiting;
}

void CheckInDesk::Dismiss(SessionId id, absl::string_view reason,
                          absl::Duration absence) {
  v1::Goodbye goodbye;
  goodbye.set_reason(std::string(reason));
  goodbye.set_retry(true);
  goodbye.set_return_after_ms(absl::ToInt64Milliseconds(absence));
  goodbye.set_check_in_ms(absl::ToInt64Milliseconds(schedule_.longest()));
  context_.out.Goodbye(id, goodbye);
  reception_.End(id, absl::OkStatus());
}

void CheckInDesk::SendNotice(SessionId id) {
  v1::ServerMessage message;
  message.mutable_notice()->set_text("waiting for the next round");
  message.mutable_notice()->set_check_in_ms(
      absl::ToInt64Milliseconds(schedule_.longest()));
  context_.out.Send(id, std::move(message));
  notice_at_ = std::min(notice_at_, context_.out.now + kNoticeEvery);
}

}  // namespace parley

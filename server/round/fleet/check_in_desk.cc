#include "server/round/fleet/check_in_desk.h"

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "common/base/printable.h"
#include "common/config/run_queries.h"
#include "common/wire/check_in.h"
#include "common/wire/checksum.h"

namespace parley {
namespace {

// A client that is not registered gives up after 20 s of silence.
constexpr absl::Duration kNoticeEvery = absl::Seconds(10);
// The waiting room keeps each registration.
constexpr size_t kMaxWaitingBytes = 128 << 10;
constexpr size_t kMaxReportedTwins = 100;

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
  // The checkpoint may not count the rounds that were opened after it.
  DeviceTable& devices = fleet_.devices;
  for (const auto& [round, opened] : context->options.opened) {
    for (const v1::CohortMember& member : opened.cohort()) {
      if (!member.device()) continue;
      const std::string& name = member.client();
      round == round_ ? devices.Select(name)
                      : devices.RaiseRounds(name, devices.RoundsOf(name) + 1);
      selected_[name] = round;
    }
  }
  // The journal lacks the devices of a round's later secure sums.
  const auto expect = [&](const std::string& name) {
    if (devices.StateRoundOf(name)) devices.Select(name);
    selected_[name] = round_;
  };
  for (const v1::SealedSum& sum : context->options.sealed) {
    if (sum.round() != round_) continue;
    for (const auto& member : sum.roster().members()) expect(member.name());
    for (const v1::SealedSum::Earlier& earlier : sum.earlier()) {
      if (earlier.round() == round_)
        absl::c_for_each(earlier.survivors(), expect);
    }
  }
}

bool CheckInDesk::CheckIn(SessionId id, Session& session,
                          const v1::Register& hello) {
  const std::string& name = hello.name();
  if (!session.client.empty() || !IsDevice(hello) ||
      !context_.registry.Check(hello, session.peer.certificate_name).ok()) {
    return false;
  }
  if (fleet_.devices.IsSelected(name)) selected_.try_emplace(name, round_);
  if (selected_.contains(name)) {
    if (!fleet_.devices.StateRoundOf(name)) fleet_.devices.Select(name);
    return false;
  }
  const absl::Time now = context_.out.now;
  ++fleet_.check_ins;
  reception_.Identify(session, hello);
  CheckForTwin(hello, session);
  const int64_t known = fleet_.devices.size();
  const std::optional<absl::Duration> absence =
      fleet_.devices.CheckIn(name, now - context_.begun_at);
  if (!absence && !std::exchange(warned_of_size_, true)) {
    context_.out.Warn(absl::StrCat("the run has reached its limit of ",
                                   DeviceTable::kMaxDevices,
                                   " devices, and selects no further ones"));
  }
  // A resumed run must know that the device has budget, even if it is away.
  if (fleet_.devices.size() > known &&
      context_.options.config.privacy().has_dp()) {
    v1::JournalRecord record;
    record.set_device_seen(Checksum(name));
    context_.out.Add(effect::Record{std::move(record)});
  }
  const char* const refusal =
      absence ? RefusalOf(hello) : "the run has reached its limit of devices";
  if (refusal != nullptr) {
    Dismiss(id, refusal, schedule_.Postpone());
    return true;
  }
  const char* const reason =
      room_.Find(name) != nullptr
          ? "another process has checked in under the same name"
          : "the next round has enough devices";
  const std::optional<SessionId> out =
      room_.Enter(id, hello, fleet_.devices.SelectionsOf(name), *absence);
  fleet_.waiting = room_.size();
  if (out) Dismiss(*out, reason, schedule_.Book(now));
  if (out != id) SendNotice(id);
  return true;
}

const char* CheckInDesk::RefusalOf(const v1::Register& hello) const {
  if (fleet_.devices.IsExhausted(hello.name())) {
    return "this device has used its privacy budget for the run";
  }
  if (hello.ByteSizeLong() > kMaxWaitingBytes) {
    return "this device's registration exceeds 128 KiB";
  }
  // Each further attempt would restart the wait that precedes the phase's end.
  const Phase* const phase = flow_.running();
  if (phase != nullptr && phase->tasks().Find(hello.name()) &&
      phase->continues_at() != absl::InfiniteFuture()) {
    return "this device could not train in the current round";
  }
  return nullptr;
}

// Devices of one name are seldom connected at the same time, but each of them
// ignores the times of return that the other is given.
void CheckInDesk::CheckForTwin(const v1::Register& hello,
                               const Session& session) {
  const WaitingRoom::Device* const other = room_.Find(hello.name());
  const absl::Duration due = fleet_.devices.DueOf(hello.name());
  const absl::Duration now = context_.out.now - context_.begun_at;
  // This allows for a drifting clock, and for the table's precision.
  const absl::Duration margin = schedule_.longest() / 100 + now / 1'000'000;
  const char* sign = nullptr;
  if (other != nullptr) {
    if (other->hello.incarnation() == hello.incarnation()) return;
    sign = "while another process of that name was waiting";
  } else if (hello.returning() && now + margin < due) {
    sign = "before it was due";
  } else if (hello.once() && !hello.returning() && due > absl::ZeroDuration()) {
    sign = "without a record of that name's previous check-in";
  }
  if (sign == nullptr || twins_.size() >= kMaxReportedTwins ||
      !twins_.insert(hello.name()).second) {
    return;
  }
  context_.out.Warn(absl::StrCat(
      "two devices may have the same name, '", hello.name(),
      "': one checked in from ", Printable(session.peer.address), " ", sign,
      "; give each device its own name, certificate and --state folder",
      twins_.size() == kMaxReportedTwins ? " (further names are not reported)"
                                         : ""));
}

void CheckInDesk::OnMessage(const Client& device,
                            const v1::ClientMessage& message) {
  if (message.has_update_ready()) silent_.erase(device.name);
  if (message.has_leave() && (message.leave().unfit() || device.failures > 0)) {
    if (!message.leave().unfit()) {
      context_.registry.misfits().Add(device.name, message.leave());
    }
    MarkUnfit(device.name);
  }
}

void CheckInDesk::DismissFailing() {
  const Phase* const phase = flow_.running();
  // Other devices would do no better with the run's own data or a diverged
  // model.
  if (phase == nullptr || phase->spec().policy.optional ||
      context_.options.config.data().has_train()) {
    return;
  }
  for (const std::string& name : phase->Failing()) {
    const Client* const client = context_.registry.Find(name);
    const TaskTable::Slot& slot = phase->tasks()[*phase->tasks().Find(name)];
    if (client == nullptr || !client->is_device ||
        slot.cause == v1::Cause::DIVERGED) {
      continue;
    }
    const SessionId id = client->session;
    context_.registry.misfits().Add(name, slot.reason);
    MarkUnfit(name);
    host_.expel(name, "keeps failing");
    if (id != 0) Dismiss(id, "this device keeps failing", schedule_.Postpone());
  }
}

void CheckInDesk::MarkUnfit(const std::string& name) {
  selected_.erase(name);
  const bool refund = silent_.erase(name) > 0 &&
                      !context_.registry.misfits().exhausted().contains(name);
  fleet_.devices.MarkUnfit(name, refund, context_.out.now - context_.begun_at);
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
    fleet_.round_ended_at = context_.out.now;
    Release();
  }
  // They wait for the rest of their secure sum, and take no other's place.
  for (const std::string& name : fleet_.barred) {
    if (const auto* device = room_.Find(name))
      Admit(WaitingRoom::Device(*device));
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
    silent_.erase(it->first);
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
    if (Admit(room_.TakeFirst())) --count;
  }
}

bool CheckInDesk::Admit(const WaitingRoom::Device& device) {
  room_.Remove(device.session);
  fleet_.waiting = room_.size();
  const std::string& name = device.hello.name();
  host_.admit(device.session, *reception_.Find(device.session), device.hello);
  const Client* const client = context_.registry.Find(name);
  if (client == nullptr || client->session != device.session) return false;
  // The round is charged now, because an update may be sent and then lost.
  fleet_.devices.Select(name);
  selected_[name] = round_;
  silent_.insert(name);
  schedule_.OnRoundBegun(context_.out.now);
  return true;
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
  if (const Session* const session = reception_.Find(id);
      session != nullptr && room_.Find(session->client) == nullptr) {
    fleet_.devices.SetDue(session->client,
                          context_.out.now - context_.begun_at + absence);
  }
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

#include "client/gossip/meeting/meeting_machine.h"

#include <algorithm>
#include <limits>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "common/base/printable.h"
#include "common/features/rules/diagnostics_rules.h"

namespace parley {
namespace {

constexpr char kNotHosted[] = "models for this round are no longer accepted";
constexpr size_t kLongestGuestName = 128;

}  // namespace

MeetingMachine::MeetingMachine(Options options)
    : options_(std::move(options)) {}

std::vector<meeting::Effect> MeetingMachine::Step(const meeting::Event& event,
                                                  absl::Time now) {
  now_ = now;
  std::visit([this](const auto& e) { On(e); }, event);
  if (phase_ != Phase::kAway && now_ >= began_ + options_.longest) {
    Finish(
        "the measurement timed out; to allow more time, increase "
        "diagnostics.average_direction.wait_seconds");
  }
  if (phase_ == Phase::kDialling) Dial();
  if (phase_ == Phase::kGathering) Gather();
  return std::exchange(effects_, {});
}

absl::Time MeetingMachine::wake_at() const {
  if (phase_ == Phase::kAway) return absl::InfiniteFuture();
  absl::Time at = began_ + options_.longest;
  if (phase_ == Phase::kDialling || phase_ == Phase::kGathering) {
    at = std::min(at, moved_ + options_.patience);
  }
  return phase_ == Phase::kDialling && link_ == 0 ? std::min(at, dial_at_) : at;
}

// ------------------------------------------------------------------- events

void MeetingMachine::On(const meeting::Arrived& event) {
  at_ = event;
  const int64_t round = at_.ended.round;
  if (round <= past_) return Finish("");  // after Ended
  began_ = moved_ = dial_at_ = now_;
  const bool hosts = host() == options_.hello.name();
  phase_ = hosts ? Phase::kGathering : Phase::kDialling;
  DismissUpTo(hosts ? round - 1 : round, kNotHosted);
  if (!hosts) return;
  uninvited_ = {at_.ended.names.begin() + 1, at_.ended.names.end()};
  uninvited_.erase(host());  // whatever a membership says
  awaited_ = uninvited_;
  for (const std::string& name : missed_) awaited_.erase(name);
  whole_.clear();
  if (at_.has_model) whole_.insert(host());
}

void MeetingMachine::On(const meeting::Passed& event) {
  DismissUpTo(event.round, kNotHosted);
}

void MeetingMachine::On(const meeting::Ended&) {
  DismissUpTo(std::numeric_limits<int64_t>::max(),
              "its training has ended, so it accepts no more models");
  if (phase_ != Phase::kAway) Finish("this client is shutting down");
}

void MeetingMachine::On(const meeting::Measured& event) {
  if (phase_ == Phase::kMeasuring) Finish(std::string(event.status.message()));
}

void MeetingMachine::On(const meeting::Woken& event) {
  if (phase_ != Phase::kGathering) return;
  const bool moves = std::exchange(chunks_, event.chunks) != event.chunks;
  const bool under_way = std::any_of(
      awaited_.begin(), awaited_.end(),
      [&](const std::string& name) { return !uninvited_.contains(name); });
  if (moves && under_way) moved_ = now_;
  // Only here is it known that nothing moves.
  if (now_ < moved_ + options_.patience) return;
  missed_.insert(awaited_.begin(), awaited_.end());
  awaited_.clear();
}

void MeetingMachine::On(const gossip_event::Accepted& event) {
  guests_[event.link] = {event.certificate_name};
  if (std::ssize(guests_) > kMostMeasuredPeers) {
    Dismiss(event.link,
            "too many peers are already waiting to send their models");
  }
}

void MeetingMachine::On(const gossip_event::Received& event) {
  if (event.link == link_) return HearHost(event.message);
  const auto it = guests_.find(event.link);
  if (it == guests_.end()) return;
  const Guest& guest = it->second;
  if (guest.name.empty()) return Greet(event.link, event.message.hello());
  if (guest.invited && event.message.has_leave()) awaited_.erase(guest.name);
}

void MeetingMachine::On(const gossip_event::PayloadEnded& event) {
  const auto it = guests_.find(event.link);
  if (it == guests_.end()) return;
  const Guest& guest = it->second;
  if (!guest.invited || !event.status.ok()) {
    return Dismiss(
        event.link,
        absl::StrCat("the model that it received is invalid or unexpected: ",
                     event.status.message()));
  }
  awaited_.erase(guest.name);
  whole_.insert(guest.name);
  moved_ = now_;
}

void MeetingMachine::On(const gossip_event::Closed& event) {
  if (guests_.contains(event.link)) {
    return Dismiss(event.link, "the connection was lost");
  }
  if (event.link != link_) return;
  if (phase_ != Phase::kDialling || missed_.contains(host())) {
    return Finish(absl::StrCat("no connection to ", host(), ": ",
                               Printable(event.why.message())));
  }
  effects_.emplace_back(gossip_effect::HangUp{std::exchange(link_, 0)});
  dial_at_ = now_ + kDialAgainAfter;
}

// --------------------------------------------------------------- as a guest

void MeetingMachine::Dial() {
  if (now_ >= moved_ + options_.patience) {
    missed_.insert(host());
    return Finish(
        absl::StrCat(host(), " (the peer that computes it) does not respond"));
  }
  if (link_ != 0 || now_ < dial_at_) return;
  link_ = last_link_ += 2;
  effects_.emplace_back(meeting::DialHost{link_, at_.ended.first_address});
  SendHello(link_);
}

void MeetingMachine::HearHost(const v1::PeerMessage& message) {
  if (message.has_goodbye()) {
    return Finish(absl::StrCat(host(), " (the peer that computes it) reports: ",
                               Printable(message.goodbye().reason())));
  }
  if (phase_ == Phase::kDialling) {
    if (!IsOfThisRun(message.hello()) || message.hello().name() != host()) {
      return Finish(absl::StrCat(
          "a different peer responded at the address of ", host()));
    }
    missed_.erase(host());
    phase_ = Phase::kInLine;
  } else if (message.has_received()) {
    Finish("");
  } else if (phase_ == Phase::kInLine && message.has_ready()) {
    phase_ = Phase::kWaiting;
    if (at_.has_model) {
      effects_.emplace_back(meeting::SendModel{link_});
      return;
    }
    v1::PeerMessage none;
    none.mutable_leave()->set_reason("the peer has no model yet");
    effects_.emplace_back(gossip_effect::Send{link_, std::move(none)});
  }
}

// -------------------------------------------------------------- as the host

// Who is in the round is known only once this peer has ended it.
void MeetingMachine::Greet(uint64_t link, const v1::PeerHello& hello) {
  Guest& guest = guests_.at(link);
  const std::string& name = hello.name();
  if (!IsOfThisRun(hello) || name.empty() || name.size() > kLongestGuestName) {
    return Dismiss(
        link,
        "the connecting peer has a different run, model or Parley version");
  }
  if (!guest.certificate_name.empty() && guest.certificate_name != name) {
    return Dismiss(
        link,
        absl::StrCat("the connecting peer's certificate is for ",
                     guest.certificate_name, ", not for ", Printable(name)));
  }
  missed_.erase(name);
  if (hello.round() <= past_) return Dismiss(link, kNotHosted);
  const auto earlier = std::find_if(
      guests_.begin(), guests_.end(),
      [&](const auto& other) { return other.second.name == name; });
  if (earlier != guests_.end()) {
    Dismiss(earlier->first,
            "another connection was opened with the same peer name");
  }
  guest.name = name;
  guest.round = hello.round();
  SendHello(link);
}

void MeetingMachine::Gather() {
  for (auto& [link, guest] : guests_) {
    if (uninvited_.erase(guest.name) == 0) continue;
    if (guest.round != at_.ended.round) {  // it is past this one
      awaited_.erase(guest.name);
      continue;
    }
    guest.invited = true;
    awaited_.insert(guest.name);
    moved_ = now_;
    effects_.emplace_back(meeting::ReceiveModel{link, guest.name});
    v1::PeerMessage message;
    message.mutable_ready();
    effects_.emplace_back(gossip_effect::Send{link, std::move(message)});
  }
  if (awaited_.empty()) BeginMeasuring();
}

void MeetingMachine::BeginMeasuring() {
  std::vector<std::string> here, missing;
  for (const std::string& name : at_.ended.names) {
    (whole_.contains(name) ? here : missing).push_back(name);
  }
  if (!missing.empty()) {
    if (here.size() < 2)
      return Finish(
          "the models of at least two peers are needed, but fewer arrived");
    Warn(absl::StrCat(
        "measuring diagnostics.average_direction without the models of ",
        absl::StrJoin(missing, ", ")));
  }
  phase_ = Phase::kMeasuring;
  effects_.emplace_back(meeting::Measure{std::move(here)});
}

void MeetingMachine::Dismiss(uint64_t link, const std::string& reason) {
  if (const Guest& guest = guests_.at(link); guest.invited) {
    awaited_.erase(guest.name);
  }
  guests_.erase(link);
  v1::PeerMessage message;
  if (reason.empty()) {
    message.mutable_received();
  } else {
    message.mutable_goodbye()->set_reason(reason);
  }
  effects_.emplace_back(gossip_effect::Send{link, std::move(message)});
  effects_.emplace_back(gossip_effect::HangUp{link});
}

void MeetingMachine::DismissUpTo(int64_t round, const std::string& reason) {
  past_ = std::max(past_, round);
  for (auto it = guests_.begin(); it != guests_.end();) {
    const auto& [link, guest] = *it++;
    if (!guest.name.empty() && guest.round <= round) Dismiss(link, reason);
  }
}

// --------------------------------------------------------------------- both

void MeetingMachine::Finish(const std::string& reason) {
  if (!reason.empty()) {
    Warn(absl::StrCat("skipping diagnostics.average_direction: ", reason));
  }
  DismissUpTo(at_.ended.round, reason);
  if (link_ != 0) {
    effects_.emplace_back(gossip_effect::HangUp{std::exchange(link_, 0)});
  }
  phase_ = Phase::kAway;
  effects_.emplace_back(meeting::GoOn{});
}

// Peers are known by their names here: two may end a round in different epochs.
bool MeetingMachine::IsOfThisRun(const v1::PeerHello& hello) const {
  const v1::PeerHello& own = options_.hello;
  return hello.brings_model() &&
         hello.protocol_version() == own.protocol_version() &&
         hello.run_id() == own.run_id() && hello.spec_hash() == own.spec_hash();
}

void MeetingMachine::SendHello(uint64_t link) {
  v1::PeerMessage message;
  v1::PeerHello& hello = *message.mutable_hello() = options_.hello;
  hello.set_brings_model(true);
  hello.set_round(at_.ended.round);
  effects_.emplace_back(gossip_effect::Send{link, std::move(message)});
}

void MeetingMachine::Warn(const std::string& text) {
  effects_.emplace_back(gossip_effect::Say{
      LogLevel::kWarning, absl::StrCat("round ", at_.ended.round, ": ", text)});
}

}  // namespace parley

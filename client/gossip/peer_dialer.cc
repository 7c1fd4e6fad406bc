#include "client/gossip/peer_dialer.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "client/gossip/gossip_parts.h"
#include "client/gossip/hello_check.h"
#include "client/gossip/pairwise/pairwise_links.h"
#include "common/base/log.h"
#include "common/base/printable.h"

namespace parley {
namespace {

constexpr size_t kMostNamed = 5;  // neighbours that a message names
// After a refusal, as the other end is there.
constexpr int kFailuresAfterRefusal = 3;

}  // namespace

template <typename Neighbour>
PeerDialer<Neighbour>::PeerDialer(Options options, Rng jitter)
    : options_(std::move(options)),
      jitter_(jitter),
      last_link_(options_.links_after) {}

template <typename Neighbour>
void PeerDialer<Neighbour>::Accept(uint64_t link, std::string certificate_name,
                                   absl::Time now) {
  strangers_[link] = {now + kDialTimeout, std::move(certificate_name)};
}

template <typename Neighbour>
absl::Time PeerDialer<Neighbour>::DialAt(int peer, const PeerContact& n) const {
  if (n.link != 0 || n.left || n.refused) return absl::InfiniteFuture();
  if (DialsFirst(peer)) return n.dial_at;
  return std::max(n.dial_at, n.since + HeadStart());
}

template <typename Neighbour>
absl::Duration PeerDialer<Neighbour>::HeadStart() const {
  return std::min(absl::Seconds(1), options_.edge_timeout / 4);
}

// If both dials succeeded, each end could keep the link that the other closes.
// So the lower index prefers its own, unless that has long been unanswered.
template <typename Neighbour>
bool PeerDialer<Neighbour>::CrossesOwnDial(int peer, absl::Time at) const {
  const auto it = options_.neighbours->find(peer);
  if (!DialsFirst(peer) || it == options_.neighbours->end()) return false;
  const Neighbour& n = it->second;
  return n.link % 2 == 1 && (n.up || at < n.since_dial + HeadStart());
}

template <typename Neighbour>
void PeerDialer<Neighbour>::DialDue(absl::Time now) {
  for (auto& [peer, n] : *options_.neighbours) {
    if (now < DialAt(peer, n)) continue;
    last_link_ += 2;
    n.link = last_link_;
    n.since_dial = now;
    Do(gossip_effect::Dial{n.link, peer});
    v1::PeerMessage message = options_.hello_to(n);
    if (!DialsFirst(peer) || n.optional) {
      v1::PeerHello hello = std::move(*message.mutable_hello());
      *message.mutable_reverse_hello() = std::move(hello);
    }
    Do(gossip_effect::Send{n.link, std::move(message)});
  }
  checked_at_ = now;
  ReportUnreachable();
}

template <typename Neighbour>
void PeerDialer<Neighbour>::CheckDeadlines(absl::Time now) {
  for (auto it = strangers_.begin(); it != strangers_.end();) {
    const uint64_t link = it->first;
    const bool late = now >= it->second.deadline;
    ++it;
    if (late) Refuse(link, "timed out waiting for the peer's handshake", true);
  }
  for (auto& [peer, n] : *options_.neighbours) {
    if (n.link != 0 && !n.up && now >= n.since_dial + kDialTimeout) {
      options_.lose(peer, "the neighbour does not respond");
    }
  }
}

template <typename Neighbour>
absl::Time PeerDialer<Neighbour>::UnreachableAt(const PeerContact& n) const {
  if (n.met || n.left || n.answered || n.optional)
    return absl::InfiniteFuture();
  return n.since + std::min(kReportEvery, 2 * options_.edge_timeout);
}

template <typename Neighbour>
void PeerDialer<Neighbour>::ReportUnreachable() {
  std::vector<std::string> names;
  gossip_effect::Unreachable report;
  for (const auto& [peer, n] : *options_.neighbours) {
    if (checked_at_ < UnreachableAt(n) || names.size() == kMostNamed) continue;
    names.push_back((*options_.names)[peer]);
    const std::string& why = n.refusal.empty() ? n.dial_error : n.refusal;
    report.neighbours.push_back(
        {names.back(), why.empty() ? "no response" : why});
  }
  if (names == unreachable_) return;
  unreachable_ = std::move(names);
  Do(std::move(report));
}

template <typename Neighbour>
absl::Time PeerDialer<Neighbour>::WakeAt() const {
  absl::Time at = absl::InfiniteFuture();
  for (const auto& [link, stranger] : strangers_) {
    at = std::min(at, stranger.deadline);
  }
  for (const auto& [peer, n] : *options_.neighbours) {
    if (n.link != 0 && !n.up) at = std::min(at, n.since_dial + kDialTimeout);
    at = std::min(at, DialAt(peer, n));
    if (UnreachableAt(n) > checked_at_) at = std::min(at, UnreachableAt(n));
  }
  return at;
}

// ------------------------------------------------------------------- hellos

template <typename Neighbour>
std::string PeerDialer<Neighbour>::WhyNot(uint64_t link,
                                          const v1::PeerHello& hello) const {
  const std::string why =
      WhyHelloDoesNotFit(*options_.hello, hello, *options_.names);
  if (!why.empty()) return why;
  const int index = hello.index();
  const auto stranger = strangers_.find(link);
  if (stranger == strangers_.end()) {
    return Dialled(link) == index
               ? ""
               : "a different peer responded at the neighbour's address";
  }
  if (!stranger->second.MayBe(hello.name())) {
    return absl::StrCat("the peer's certificate is for ",
                        stranger->second.certificate_name, ", not for ",
                        hello.name());
  }
  return "";
}

template <typename Neighbour>
bool PeerDialer<Neighbour>::Fits(uint64_t link, const v1::PeerHello& hello) {
  const auto stranger = strangers_.find(link);
  const bool accepted = stranger != strangers_.end();
  // Of a link that is gone, or a second one.
  if (!accepted && Dialled(link) < 0) return false;
  if (accepted && hello.average_only() && !options_.hello->all_to_all()) {
    Drop(link);
    return false;
  }
  const std::string reason = WhyNot(link, hello);
  if (reason.empty()) {
    const bool crossed =
        accepted &&
        CrossesOwnDial(hello.index(), stranger->second.deadline - kDialTimeout);
    if (crossed) Drop(link);
    if (options_.hello->has_resume_point()) Do(gossip_effect::MetPeer{hello});
    return !crossed;
  }
  // Who is in another epoch may be in ours soon.
  const bool retry = !InSameEpoch(hello, *options_.hello);
  if (retry) HearOfEpoch(link, hello);
  if (accepted && hello.average_only()) {  // not worth a warning
    SendGoodbye(link, reason, retry);
    Drop(link);
    return false;
  }
  if (accepted && !retry && stranger->second.MayBe(hello.name())) {
    for (auto& [peer, n] : *options_.neighbours) {
      if ((*options_.names)[peer] == hello.name() && !n.up) n.refusal = reason;
    }
  }
  Refuse(link, reason, retry);
  return false;
}

// Each of two peers in different epochs learns which of them is ahead, whoever
// dials: the one that is behind waits for an edge that the other one has left.
template <typename Neighbour>
void PeerDialer<Neighbour>::HearOfEpoch(uint64_t link,
                                        const v1::PeerHello& hello) {
  if (hello.run_id() != options_.hello->run_id()) return;
  for (auto& [peer, n] : *options_.neighbours) {
    if ((*options_.names)[peer] != hello.name()) continue;
    const auto stranger = strangers_.find(link);
    const bool accepted = stranger != strangers_.end();
    if (accepted ? !stranger->second.MayBe(hello.name()) : n.link != link) {
      return;
    }
    n.answered = true;
    // Peers from a list follow each other, so neither is ahead for good.
    const bool listed = options_.hello->has_resume_point();
    if (listed) Do(gossip_effect::MetPeer{hello});
    if (!listed && hello.epoch() > options_.hello->epoch()) {
      n.ahead = true;
    } else if (accepted) {
      Do(gossip_effect::Send{link, options_.hello_to(n)});
    }
    return;
  }
}

template <typename Neighbour>
void PeerDialer<Neighbour>::Take(uint64_t link, const v1::PeerHello& hello,
                                 absl::Time now) {
  const int peer = hello.index();
  const auto [entry, added] = options_.neighbours->try_emplace(peer);
  Neighbour& n = entry->second;
  if (added) n.optional = hello.average_only();
  if (strangers_.erase(link) > 0) {
    if (n.link != 0) {
      options_.lose(peer,
                    "the neighbour opened a new connection, which replaces it");
    }
    n.link = link;
    Do(gossip_effect::Send{link, options_.hello_to(n)});
  }
  n.up = n.met = true;
  n.since = now;
  n.failures = 0;
  n.left = n.refused = false;
  n.refusal.clear();
}

template <typename Neighbour>
void PeerDialer<Neighbour>::SendGoodbye(uint64_t link, absl::string_view reason,
                                        bool retry) {
  v1::PeerMessage message;
  message.mutable_goodbye()->set_reason(std::string(reason));
  message.mutable_goodbye()->set_retry(retry);
  Do(gossip_effect::Send{link, std::move(message)});
}

template <typename Neighbour>
void PeerDialer<Neighbour>::Refuse(uint64_t link, absl::string_view reason,
                                   bool retry) {
  SendGoodbye(link, reason, retry);
  if (strangers_.contains(link)) {
    Say(LogLevel::kWarning,
        absl::StrCat("refused a connection from a peer: ", reason));
  } else if (const int peer = Dialled(link); peer >= 0 && !retry) {
    NoteRefusal(peer, reason);
  }
  Drop(link, reason);
}

template <typename Neighbour>
void PeerDialer<Neighbour>::NoteRefusal(int peer, absl::string_view reason) {
  Neighbour& n = options_.neighbours->at(peer);
  n.refusal = std::string(reason);
  n.refused = begun_;
}

template <typename Neighbour>
void PeerDialer<Neighbour>::Drop(uint64_t link, absl::string_view why) {
  if (strangers_.erase(link) > 0) return Do(gossip_effect::HangUp{link});
  const int peer = Dialled(link);
  if (peer >= 0) options_.lose(peer, why);
}

template <typename Neighbour>
void PeerDialer<Neighbour>::OnEarly(uint64_t link,
                                    const v1::PeerMessage& message) {
  if (strangers_.contains(link)) {
    return Refuse(
        link,
        "protocol error (is the other side a different Parley version?): the "
        "first message must be a handshake (PeerHello)",
        false);
  }
  const int peer = Dialled(link);
  if (peer < 0 || !message.has_goodbye()) return;
  // It refused our hello.
  const v1::PeerGoodbye& goodbye = message.goodbye();
  const std::string reason = Printable(goodbye.reason());
  options_.neighbours->at(peer).answered |= goodbye.retry();
  Neighbour& n = options_.neighbours->at(peer);
  if (!DialsFirst(peer) || n.optional) return options_.lose(peer, reason);
  Say(goodbye.retry() ? LogLevel::kInfo : LogLevel::kWarning,
      absl::StrCat((*options_.names)[peer],
                   " refused the connection: ", reason));
  if (!goodbye.retry()) NoteRefusal(peer, reason);
  n.failures = std::min(n.failures, kFailuresAfterRefusal);
  options_.lose(peer, "the neighbour rejected this peer");
}

// -------------------------------------------------------------------- links

template <typename Neighbour>
int PeerDialer<Neighbour>::PeerOf(uint64_t link) const {
  for (const auto& [peer, n] : *options_.neighbours) {
    if (n.link == link && n.up) return peer;
  }
  return -1;
}

template <typename Neighbour>
int PeerDialer<Neighbour>::Dialled(uint64_t link) const {
  for (const auto& [peer, n] : *options_.neighbours) {
    if (n.link == link && !n.up) return peer;
  }
  return -1;
}

template <typename Neighbour>
int PeerDialer<Neighbour>::Closed(uint64_t link) {
  strangers_.erase(link);
  return std::max(PeerOf(link), Dialled(link));
}

template <typename Neighbour>
void PeerDialer<Neighbour>::Broadcast(const v1::PeerMessage& message) {
  for (const auto& [peer, n] : *options_.neighbours) {
    if (n.up && !n.optional) Do(gossip_effect::Send{n.link, message});
  }
}

template <typename Neighbour>
void PeerDialer<Neighbour>::TellLeaving(absl::string_view reason,
                                        bool completed) {
  v1::PeerMessage message;
  message.mutable_leave()->set_completed(completed);
  message.mutable_leave()->set_reason(std::string(reason));
  for (const auto& [peer, n] : *options_.neighbours) {
    if (n.up) Do(gossip_effect::Send{n.link, message});
  }
}

template <typename Neighbour>
bool PeerDialer<Neighbour>::HangUp(int peer) {
  const auto it = options_.neighbours->find(peer);
  if (it == options_.neighbours->end() || it->second.link == 0) return false;
  Do(gossip_effect::HangUp{it->second.link});
  return true;
}

template <typename Neighbour>
uint64_t PeerDialer<Neighbour>::Lost(int peer, absl::string_view why,
                                     absl::Time now) {
  Neighbour& n = options_.neighbours->at(peer);
  if (n.up && !n.left && !n.optional && !why.empty()) {
    Say(LogLevel::kWarning, absl::StrCat("lost the connection to ",
                                         (*options_.names)[peer], ": ", why));
  }
  if (!n.up) n.dial_error = std::string(why);
  if (std::exchange(n.up, false)) n.since = now;
  const absl::Duration longest =
      std::min(n.optional ? kMaxOptionalDelay : kMaxDelay,
               kFirstDelay * (1 << std::min(n.failures, 10)));
  n.dial_at = now + longest * (0.5 + 0.5 * jitter_.Uniform());
  ++n.failures;
  return std::exchange(n.link, 0);
}

template <typename Neighbour>
absl::Time PeerDialer<Neighbour>::BeginsBy(absl::Time latest,
                                           absl::Duration gone) const {
  absl::Time by = absl::InfinitePast();
  for (const auto& [peer, n] : *options_.neighbours) {
    if (n.up || n.refused || n.left || n.optional) continue;
    by = std::max(by, n.met ? std::min(latest, n.since + gone) : latest);
  }
  return by;
}

// --------------------------------------------------------------- for people

template <typename Neighbour>
absl::Status PeerDialer<Neighbour>::RefusedByAll() const {
  std::vector<std::string> reasons;
  int required = 0;
  for (const auto& [peer, n] : *options_.neighbours) {
    if (n.optional) continue;
    ++required;
    if (n.up || n.refusal.empty()) return absl::OkStatus();
    if (reasons.size() == kMostNamed) continue;
    reasons.push_back(absl::StrCat((*options_.names)[peer], ": ", n.refusal));
  }
  if (reasons.empty()) return absl::OkStatus();
  return absl::FailedPreconditionError(
      absl::StrCat("cannot connect to any of this client's ", required,
                   " neighbours: ", absl::StrJoin(reasons, "; ")));
}

template <typename Neighbour>
std::string PeerDialer<Neighbour>::Waiting() const {
  std::vector<std::string> missing;
  int required = 0;
  for (const auto& [peer, n] : *options_.neighbours) {
    if (n.optional) continue;
    ++required;
    if (!n.up && !n.left) missing.push_back((*options_.names)[peer]);
  }
  if (missing.empty()) return "waiting for the other peers to begin";
  const size_t named = std::min(missing.size(), kMostNamed);
  return absl::StrCat(
      "waiting for ", missing.size(), " of ", required, " neighbours: ",
      absl::StrJoin(missing.begin(), missing.begin() + named, ", "));
}

template <typename Neighbour>
void PeerDialer<Neighbour>::Say(LogLevel level, std::string text) {
  Do(gossip_effect::Say{level, std::move(text)});
}

template class PeerDialer<gossip_parts::Neighbour>;
template class PeerDialer<pairwise_parts::Neighbour>;

}  // namespace parley

#include "client/session/machine/message_check.h"

#include <algorithm>
#include <cstddef>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "client/state/identity.h"
#include "common/base/printable.h"
#include "common/features/rules/rules.h"
#include "common/topology/topology.h"

namespace parley {
namespace {

constexpr size_t kMostText = 2000;    // bytes, of what is for people
constexpr size_t kMostAddress = 256;  // bytes

void Tidy(std::string* text) { *text = Printable(*text, kMostText); }

void TidyTexts(v1::ServerMessage* message) {
  switch (message->kind_case()) {
    case v1::ServerMessage::kVerdict:
      return Tidy(message->mutable_verdict()->mutable_reason());
    case v1::ServerMessage::kTaskOver:
      return Tidy(message->mutable_task_over()->mutable_reason());
    case v1::ServerMessage::kNotice:
      return Tidy(message->mutable_notice()->mutable_text());
    case v1::ServerMessage::kGoodbye:
      return Tidy(message->mutable_goodbye()->mutable_reason());
    default:
      return;
  }
}

// It is dialled: a port of the network, and no socket of this machine's.
bool MayBeDialled(absl::string_view address) {
  return address.size() <= kMostAddress &&
         !absl::StartsWithIgnoreCase(address, "unix") &&
         std::all_of(address.begin(), address.end(), [](char c) {
           return absl::ascii_isgraph(static_cast<unsigned char>(c));
         });
}

std::string WhyNone(const v1::Membership& membership) {
  if (membership.member_size() > kMostPeers) {
    return absl::StrCat("the peer list has ", membership.member_size(),
                        " peers; the maximum is ", kMostPeers);
  }
  if (std::min({membership.epoch(), membership.first_round(),
                membership.last_round(), membership.graph_epoch()}) < 0) {
    return "the peer list has a negative version or round number";
  }
  absl::flat_hash_set<absl::string_view> names;
  int index = 0;
  for (const v1::Membership::Member& member : membership.member()) {
    if (member.index() != index++) {
      return "the peer list has gaps in its indices";
    }
    if (!CheckClientName(member.name()).ok() ||
        !names.insert(member.name()).second) {
      return "the peer list contains an invalid or duplicate name";
    }
    if (!MayBeDialled(member.address())) {
      return "the peer list contains an invalid address";
    }
  }
  return "";
}

}  // namespace

std::string WhyNotTaken(v1::ServerMessage* message) {
  TidyTexts(message);
  for (const std::string* const run :
       {&message->run(), &message->registered().config().name(),
        &message->survey().config().name()}) {
    if (!run->empty() && !IsRunName(*run)) {
      return absl::StrCat("invalid run name '", Printable(*run), "'");
    }
  }
  return message->has_membership() ? WhyNone(message->membership()) : "";
}

}  // namespace parley

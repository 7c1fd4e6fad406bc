#include "client/gossip/membership.h"

#include <google/protobuf/io/tokenizer.h>
#include <google/protobuf/text_format.h>

#include <set>
#include <utility>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "common/config/text_format.h"
#include "common/data/encoding.h"
#include "common/topology/topology.h"
#include "parley/v1/peer.pb.h"

namespace parley {

absl::StatusOr<Membership> MembershipFromText(absl::string_view text,
                                              const std::string& path) {
  ParseErrors parsed;
  google::protobuf::TextFormat::Parser parser;
  parser.RecordErrorsTo(&parsed);
  v1::PeerList list;
  if (!parser.ParseFromString(DecodeMarkedText(std::string(text)), &list)) {
    if (parsed.errors.empty()) parsed.errors.push_back({0, "cannot be parsed"});
    const auto& [line, message] = parsed.errors[0];
    return absl::InvalidArgumentError(
        absl::StrCat(path, ":", line + 1, ": ", message));
  }
  const auto wrong = [&path](auto... why) {
    return absl::InvalidArgumentError(absl::StrCat(path, ": ", why...));
  };
  if (list.peers().empty()) {
    return wrong(
        "no peers are listed; add a line peers { name: \"NAME\" address: "
        "\"HOST:PORT\" } for each");
  }
  if (list.peers_size() > kMostPeers) {
    return wrong(list.peers_size(), " peers are listed; at most ", kMostPeers,
                 " can take part");
  }
  Membership membership;
  std::set<std::string> names;
  for (const v1::PeerList::Entry& entry : list.peers()) {
    const int index = static_cast<int>(membership.peers.size());
    if (entry.name().empty()) return wrong("peers[", index, "] has no name");
    if (!names.insert(entry.name()).second) {
      return wrong("two peers are named ", entry.name());
    }
    if (entry.address().empty()) {
      return wrong("peer ", entry.name(), " has no address");
    }
    membership.peers.push_back({entry.name(), entry.address()});
  }
  return membership;
}

}  // namespace parley

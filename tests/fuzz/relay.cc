// Whatever segments arrive, a tunnel stays within its window and sends only its
// own bytes.
#include <string>
#include <utility>

#include "common/base/log.h"
#include "common/rpc/relay/relay_calls.h"
#include "common/rpc/relay/tunnel.h"
#include "tests/fuzz/target.h"

namespace parley {

PARLEY_FUZZ(relay) {
  auto frame = ParseRelayFrame(input);
  if (!frame.ok()) return;
  Tunnel tunnel;
  std::string written;
  for (v1::RelaySegment& segment : *frame->mutable_segments()) {
    if (tunnel.CanWrite()) {
      const std::string bytes = std::to_string(written.size());
      written += bytes;
      tunnel.Write(bytes);
    }
    if (!tunnel.Receive(std::move(segment)).ok()) return;
    PARLEY_CHECK(tunnel.Peek().size() <= Tunnel::kSegmentBytes);
    tunnel.Consume((tunnel.Peek().size() + 1) / 2);
    if (const auto sent = tunnel.Next(/*may_have_data=*/true))
      PARLEY_CHECK(written.substr(sent->offset()).starts_with(sent->data()));
  }
}

}  // namespace parley

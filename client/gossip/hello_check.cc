#include "client/gossip/hello_check.h"

#include "absl/strings/str_cat.h"
#include "common/base/printable.h"
#include "common/wire/protocol_version.h"

namespace parley {

std::string WhyHelloDoesNotFit(const v1::PeerHello& ours,
                               const v1::PeerHello& theirs,
                               const std::vector<std::string>& names) {
  const absl::Status version = CheckProtocol(
      "peer " + Printable(theirs.name()), theirs.protocol_version(),
      theirs.software(), "peer " + ours.name());
  if (!version.ok()) return std::string(version.message());
  if (theirs.run_id() != ours.run_id() || theirs.run() != ours.run()) {
    return absl::StrCat("the peers are in different runs (",
                        Printable(theirs.run()), " and ", ours.run(),
                        "), or their run files or peer lists differ");
  }
  if (theirs.spec_hash() != ours.spec_hash()) {
    return "the peers have different models (tensor names, shapes or types); "
           "use the same run file on all peers";
  }
  if (theirs.columns_hash() != 0 && ours.columns_hash() != 0 &&
      theirs.columns_hash() != ours.columns_hash()) {
    return "the peers' data files differ in column names or order; set "
           "data.columns in the run file, and rename columns that differ with "
           "csv:FILE,rename=OLD=NEW";
  }
  if (ours.has_resume_point() && !InSameEpoch(ours, theirs)) {
    return "a peer has restarted, and the peers have yet to agree on the "
           "checkpoint to resume from";
  }
  if (theirs.epoch() != ours.epoch()) {
    return absl::StrCat(
        "peers joined or left, and one side does not know yet (expected peer "
        "list version ",
        ours.epoch(), ", got ", theirs.epoch(), ")");
  }
  if (theirs.schedule_hash() != ours.schedule_hash()) {
    return "the peers use different topologies or averaging weights; use the "
           "same run file and Parley version on all peers";
  }
  if (theirs.incarnation() == 0) {
    return "protocol error (is the other side a different Parley version?): "
           "the handshake has no process ID (incarnation is 0)";
  }
  const int index = theirs.index();
  if (index < 0 || index >= static_cast<int>(names.size()) ||
      index == ours.index() || names[index] != theirs.name()) {
    return absl::StrCat(
        "the peers disagree on who is in the run: the peer list has no other "
        "peer named ",
        Printable(theirs.name()), " at index ", index);
  }
  return "";
}

}  // namespace parley

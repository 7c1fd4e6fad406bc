// A peer of a gossip run as a program: from a run file and a list of peers to
// the model and the metrics in a folder.
#ifndef PARLEY_CLIENT_PROGRAM_GOSSIP_PEER_H_
#define PARLEY_CLIENT_PROGRAM_GOSSIP_PEER_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "client/gossip/membership.h"
#include "client/session/session_driver.h"
#include "common/base/service_manager.h"
#include "common/base/stop_signals.h"
#include "common/rpc/channel.h"
#include "parley/v1/run.pb.h"
#include "parley/v1/site.pb.h"

namespace parley {

// As the command line says it.
struct GossipFlags {
  std::string run_file;
  std::string peers_file;
  std::string listen;
  std::optional<int64_t> index;
  std::string folder;

  bool any() const {
    return !run_file.empty() || !peers_file.empty() || !listen.empty() ||
           index || !folder.empty();
  }
};

// The part of a run that one peer plays.
struct GossipPart {
  v1::RunConfig config;  // filled and checked, its facts stated
  std::string written;   // the run file as somebody wrote it (PrintWritten)
  Membership membership;
  int index = 0;
  std::optional<int32_t> data_part;  // of data.train; none: data of its own
  std::string own_data;              // as --data names it
  std::string listen;
  std::string folder;
  DialOptions dial;
  int64_t max_model_bytes = 0;
  v1::Site site;
  std::string state_folder;  // For the privacy ledger.
  // Each may be null, and is called on one thread at a time. The peer sends
  // nothing before `record_start` has succeeded for the run with its columns.
  std::function<absl::Status(const v1::Registered&)> record_start;
  std::function<void(uint64_t bytes_sent)> record_round;
};

// Reads the files, and finds this peer by its index or `name`. `part` is the
// part of the data that --data names; nullopt and `own_data` false: its index.
// InvalidArgument: wrong flags or files, and what is wrong with them.
absl::StatusOr<GossipPart> ReadGossipPart(const GossipFlags& flags,
                                          const std::string& name,
                                          bool own_data,
                                          std::optional<int32_t> part);

// Blocks until all rounds are done or a signal comes: at the first one the peer
// hands over to the others and leaves, at a second one it ends at once. Writes
// metrics.jsonl, written.textproto, run.textproto and at the end
// model.safetensors to the folder, or resumes the run that is there.
// Unavailable: that is the model of this peer alone, as the average of all
// failed.
absl::Status RunGossipPeer(GossipPart part, const TrainerFactory& factory,
                           StopSignals* signals, ServiceManager* manager);

}  // namespace parley

#endif  // PARLEY_CLIENT_PROGRAM_GOSSIP_PEER_H_

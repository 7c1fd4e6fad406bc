#include "client/gossip/gossip_run.h"

#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/io/zero_copy_stream_impl_lite.h>

#include <cstdlib>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "common/base/flags.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/features/rules/fault_rules.h"
#include "common/features/run_gossip.h"
#include "common/setup/start.h"
#include "common/wire/checksum.h"
#include "common/wire/protocol.h"
#include "common/wire/spec.h"

namespace parley {
namespace {

// Serializes all that peers must have alike in their run files.
std::string CommonSettings(v1::RunConfig config) {
  config.mutable_data()->clear_train();
  config.mutable_data()->clear_test();
  // The hash in the checkpoints of Parley 0.6 leaves this field out.
  config.mutable_data()->clear_held_out_by_content();
  config.mutable_data()->mutable_partition()->clear_index_file();
  if (!config.start().random().per_peer()) config.clear_start();
  if (config.diagnostics().has_average_direction()) {
    config.mutable_diagnostics()->mutable_average_direction()->clear_probe();
  }
  std::string text;
  {
    google::protobuf::io::StringOutputStream stream(&text);
    google::protobuf::io::CodedOutputStream out(&stream);
    out.SetSerializationDeterministic(true);
    (void)config.SerializeToCodedStream(&out);
  }
  return text;
}

uint64_t RunId(const v1::RunConfig& config, const ParameterVector& start,
               const Membership& membership) {
  std::string text = CommonSettings(config);
  absl::StrAppend(&text, "\n", start.Hash(), "\n", membership.epoch);
  for (const GossipPeer& peer : membership.peers) {
    absl::StrAppend(&text, "\n", peer.name, " ", peer.address);
  }
  return Checksum(text);
}

// Where defaults are filled in, one that is not set is one that a newer version
// has.
absl::Status CheckKnown(const v1::RunConfig& config) {
  const v1::Gossip& gossip = config.gossip();
  const bool has_graph = !TraitsOf(AlgorithmOptionsOf(config)).averages;
  if (gossip.algorithm_case() == v1::Gossip::ALGORITHM_NOT_SET ||
      (gossip.has_choco() &&
       gossip.choco().compressor_case() == v1::Choco::COMPRESSOR_NOT_SET) ||
      (has_graph &&
       gossip.topology().kind_case() == v1::Topology::KIND_NOT_SET)) {
    return absl::InvalidArgumentError(
        "the run uses a gossip algorithm or topology that this version of "
        "Parley does not support");
  }
  return absl::OkStatus();
}

// Returns false if PARLEY_ALL_TO_ALL=0 is set.
absl::StatusOr<bool> AllowsAllToAll() {
  const absl::string_view value =
      absl::NullSafeStringView(std::getenv("PARLEY_ALL_TO_ALL"));
  if (value.empty() || value == "0" || value == "1") return value != "0";
  return absl::InvalidArgumentError(
      absl::StrCat("PARLEY_ALL_TO_ALL must be 0 or 1, got \"", value, "\""));
}

}  // namespace

absl::StatusOr<GossipRun> MakeGossipRun(const v1::RunConfig& config,
                                        const Membership& membership,
                                        absl::string_view self) {
  if (!config.has_gossip()) {
    return absl::InvalidArgumentError(
        "the run file has no gossip { } block; add one, or run the file with a "
        "coordinator instead of --peers-file");
  }
  PARLEY_RETURN_IF_ERROR(CheckKnown(config));
  PARLEY_RETURN_IF_ERROR(CheckHasNoFaults(config));
  GossipRun run;
  PARLEY_ASSIGN_OR_RETURN(run.spec, ModelSpecOf(config));
  GossipDriverOptions& node = run.node;
  node.algorithm = AlgorithmOptionsOf(config, run.spec);
  node.graph_epoch = membership.graph_epoch.value_or(membership.epoch);
  PARLEY_ASSIGN_OR_RETURN(
      run.schedule,
      Schedule::Create(
          GossipTopologyOf(config),
          {.seed = config.seed(),
           .epoch = node.graph_epoch,
           .peers = static_cast<int64_t>(membership.peers.size())}));
  PARLEY_ASSIGN_OR_RETURN(node.start, StartOf(config));
  std::vector<std::string> names, addresses;
  for (const GossipPeer& peer : membership.peers) {
    names.push_back(peer.name);
    addresses.push_back(peer.address);
  }
  node.machine.names = std::move(names);
  node.addresses = std::move(addresses);
  node.machine.rounds = config.stop().rounds();
  node.machine.average_every = config.gossip().average_every();
  node.machine.evaluate_every = config.evaluation().every();
  // A loop saves its optimizer's state in the round of the checkpoint.
  node.machine.checkpoint_notice = config.has_loop() ? 1 : 0;
  node.machine.edge_timeout = absl::Seconds(config.gossip().edge_seconds());
  v1::PeerHello& hello = node.machine.hello;
  hello.set_protocol_version(kProtocolVersion);
  hello.set_run(config.name());
  hello.set_run_id(RunId(config, node.start, membership));
  if (config.start().random().per_peer()) {
    PARLEY_ASSIGN_OR_RETURN(node.start, StartOf(config, self));
  }
  hello.set_spec_hash(run.spec.Hash());
  hello.set_epoch(membership.epoch);
  PARLEY_ASSIGN_OR_RETURN(const bool all_to_all, AllowsAllToAll());
  hello.set_all_to_all(all_to_all);
  hello.set_software(absl::StrCat("parley ", kVersion));
  return run;
}

uint64_t TrainingHash(v1::RunConfig config) {
  // The noise has been planned for the number of rounds.
  if (!config.privacy().has_dp()) config.clear_stop();
  config.clear_limits();
  config.clear_checkpoints();
  config.clear_cohort();
  config.clear_tags();
  config.mutable_gossip()->clear_evaluate_average();
  return Checksum(CommonSettings(std::move(config)));
}

}  // namespace parley

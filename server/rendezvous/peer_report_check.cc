#include "server/rendezvous/peer_report_check.h"

#include <algorithm>
#include <cmath>
#include <cstddef>
#include <set>

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "common/base/status_macros.h"
#include "common/features/run_gossip.h"
#include "common/report/measured_peers.h"
#include "common/wire/peer_checkpoint.h"
#include "common/wire/protocol.h"

namespace parley {
namespace {

constexpr size_t kMaxScalarName = 128;
constexpr size_t kMaxAddress = 256;
// Of a round: 2^53, so that sums of them stay whole numbers as doubles.
constexpr uint64_t kMaxBytes = uint64_t{1} << 53;

// A value may be NaN, as an honest peer's loss can be. It reaches the report.
template <typename Scalars>
absl::Status CheckScalars(const Scalars& scalars, int most = kMaxPeerScalars) {
  if (scalars.size() > static_cast<size_t>(most)) {
    return absl::InvalidArgumentError(absl::StrCat(
        "it has ", scalars.size(), " metrics; at most ", most, " are allowed"));
  }
  for (const auto& [name, value] : scalars) {
    if (name.empty() || name.size() > kMaxScalarName) {
      return absl::InvalidArgumentError(absl::StrCat(
          "a metric name must have 1 to ", kMaxScalarName, " bytes"));
    }
  }
  return absl::OkStatus();
}

absl::Status CheckMeasured(const v1::MeasuredPeers& measured) {
  for (const auto* const parts : {&measured.layers(), &measured.peers()}) {
    if (parts->size() > kMaxMeasuredParts) {
      return absl::InvalidArgumentError(absl::StrCat(
          "it has measurements of ", parts->size(),
          " layers or peers; at most ", kMaxMeasuredParts, " are allowed"));
    }
    for (const v1::MeasuredPeers::Part& part : *parts) {
      if (part.name().size() > kMaxScalarName) {
        return absl::InvalidArgumentError(
            absl::StrCat("a layer or peer name must have at most ",
                         kMaxScalarName, " bytes"));
      }
      PARLEY_RETURN_IF_ERROR(CheckScalars(part.numbers(), kMaxMeasuredNumbers));
    }
  }
  return CheckScalars(measured.numbers(), kMaxMeasuredNumbers);
}

bool IsSize(double value) { return std::isfinite(value) && value >= 0; }

// Of a PeerReport or a PeerDone.
template <typename Message>
absl::Status CheckHeldOutOf(const Message& message) {
  PARLEY_RETURN_IF_ERROR(CheckScalars(message.held_out()));
  if (IsSize(message.held_out_rows())) return absl::OkStatus();
  return absl::InvalidArgumentError("held_out_rows must be finite and >= 0");
}

absl::Status CheckEvaluation(const v1::PeerEvaluation& evaluation) {
  PARLEY_RETURN_IF_ERROR(CheckScalars(evaluation.test_set()));
  const auto& counts = evaluation.confusion();
  const auto classes = static_cast<int>(std::sqrt(counts.size()));
  if (classes * classes != counts.size() ||
      std::ranges::any_of(counts, [](int64_t n) { return n < 0; })) {
    return absl::InvalidArgumentError(
        "its confusion matrix must be square, with counts >= 0");
  }
  return CheckHeldOutOf(evaluation);
}

// So that sums over all edges of all peers stay finite.
constexpr double kMostBalance = 1e290;
bool IsBalance(double value) { return std::abs(value) <= kMostBalance; }

template <typename Numbers>
bool AllFinite(const Numbers& numbers) {
  return std::all_of(numbers.begin(), numbers.end(),
                     [](double x) { return std::isfinite(x); });
}

absl::Status CheckAddress(absl::string_view address) {
  const size_t colon = address.rfind(':');
  if (address.size() > kMaxAddress || colon == absl::string_view::npos ||
      colon == 0 || colon + 1 == address.size() ||
      !std::all_of(address.begin(), address.end(), [](char c) {
        return absl::ascii_isgraph(static_cast<unsigned char>(c));
      })) {
    return absl::InvalidArgumentError(
        absl::StrCat("the address at which other peers reach this client must "
                     "be HOST:PORT and have at most ",
                     kMaxAddress, " bytes"));
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status CheckPeerReport(const v1::PeerReport& report, int peers,
                             int64_t rounds, int64_t epoch) {
  if (report.round() < 1 || report.round() > rounds + 1) {
    return absl::InvalidArgumentError(
        absl::StrCat("it is for round ", report.round(),
                     ", but the run has rounds 1 to ", rounds));
  }
  if (report.epoch() < 0 || report.epoch() > epoch) {
    return absl::InvalidArgumentError(absl::StrCat(
        "it refers to version ", report.epoch(),
        " of the list of peers, but the latest version is ", epoch));
  }
  PARLEY_RETURN_IF_ERROR(CheckScalars(report.scalars()));
  if (!IsSize(report.examples()) || !IsSize(report.neighbour_distance()) ||
      !IsSize(report.seconds())) {
    return absl::InvalidArgumentError(
        "examples, neighbour_distance and seconds must be finite and >= 0");
  }
  if (std::min(report.used_edges(), report.lost_edges()) < 0 ||
      std::max(report.used_edges(), report.lost_edges()) > peers) {
    return absl::InvalidArgumentError(absl::StrCat(
        "its counts of completed and failed model exchanges must be from 0 to ",
        peers));
  }
  if (std::max(report.bytes_sent(), report.bytes_received()) > kMaxBytes) {
    return absl::InvalidArgumentError(
        "bytes_sent or bytes_received exceeds 2^53");
  }
  std::set<int32_t> receivers;
  for (const v1::PeerReport::EdgeTraffic& edge : report.sent()) {
    if (edge.peer() < 0 || edge.peer() >= peers || edge.bytes() > kMaxBytes ||
        !receivers.insert(edge.peer()).second) {
      return absl::InvalidArgumentError(
          "it lists traffic to an unknown or duplicate peer, or more "
          "than 2^53 bytes of traffic");
    }
    if (!IsBalance(edge.flow()) || !IsBalance(edge.flow_omega()) ||
        !IsBalance(edge.doubt()) || !IsBalance(edge.doubt_omega()) ||
        edge.doubt() < 0 || edge.doubt_omega() < 0) {
      return absl::InvalidArgumentError(
          "a total that it lists for a neighbour is not finite or out of "
          "range");
    }
  }
  if (!IsSize(report.omega()) || report.omega() > kMostBalance ||
      !IsBalance(report.sum()) || !IsBalance(report.added()) ||
      !IsBalance(report.added_omega()) || !IsBalance(report.gone_flow()) ||
      !IsBalance(report.gone_flow_omega())) {
    return absl::InvalidArgumentError(
        "an averaging weight or sum in it is not finite or out of range");
  }
  PARLEY_RETURN_IF_ERROR(CheckScalars(report.evaluation()));
  PARLEY_RETURN_IF_ERROR(CheckHeldOutOf(report));
  PARLEY_RETURN_IF_ERROR(CheckEvaluation(report.average()));
  if (report.sent_sketch_size() != report.mixed_sketch_size() ||
      report.sent_sketch_size() > kMaxSketchNumbers) {
    return absl::InvalidArgumentError(absl::StrCat(
        "its two compressed summaries of the model have ",
        report.sent_sketch_size(), " and ", report.mixed_sketch_size(),
        " values; expected equal lengths of at most ", kMaxSketchNumbers));
  }
  if (report.model_sketch_size() > kMaxSketchNumbers) {
    return absl::InvalidArgumentError(absl::StrCat(
        "its compressed summary of the model has ", report.model_sketch_size(),
        " values; at most ", kMaxSketchNumbers, " are allowed"));
  }
  if (!AllFinite(report.sent_sketch()) || !AllFinite(report.mixed_sketch()) ||
      !AllFinite(report.model_sketch())) {
    return absl::InvalidArgumentError(
        "its compressed summary of the model has a value that "
        "is not finite");
  }
  return CheckMeasured(report.average_direction());
}

absl::Status CheckPeerDone(const v1::PeerDone& done) {
  PARLEY_RETURN_IF_ERROR(CheckScalars(done.evaluation()));
  PARLEY_RETURN_IF_ERROR(CheckScalars(done.own_evaluation()));
  PARLEY_RETURN_IF_ERROR(CheckEvaluation(done.average()));
  return CheckHeldOutOf(done);
}

absl::Status CheckPeerStatus(const v1::PeerStatus& status) {
  const auto is_valid = [](const v1::PeerCheckpoint& held) {
    return IsPeerCounter(held.epoch()) && IsPeerCounter(held.round()) &&
           IsPeerCounter(held.graph_epoch()) && held.index() >= 0 &&
           held.index() < held.peers() &&
           held.losses_size() <= kMaxCheckpointLosses;
  };
  if (status.checkpoint_size() <= kMaxPeerCheckpoints &&
      IsPeerCounter(status.running_epoch()) &&
      absl::c_all_of(status.checkpoint(), is_valid)) {
    return absl::OkStatus();
  }
  return absl::InvalidArgumentError(
      "the peer lists too many checkpoints, or one with a number out of range");
}

absl::Status CheckPeer(const v1::Register& request, const v1::RunConfig& config,
                       const PeerTable& peers) {
  if (!absl::c_linear_search(request.features(), kGossipFeature)) {
    return absl::FailedPreconditionError(
        absl::StrCat("run ", config.name(),
                     " is a gossip run, but this client lacks the feature \"",
                     kGossipFeature,
                     "\": use parley-client, or a Python client with Parley's "
                     "programs installed"));
  }
  if (config.data().has_train() && !request.wants_part()) {
    return absl::FailedPreconditionError(
        absl::StrCat("run ", config.name(),
                     " partitions data.train among the peers: start the client "
                     "with --data part:auto"));
  }
  if (request.peer_address().empty()) return absl::OkStatus();
  PARLEY_RETURN_IF_ERROR(CheckPeerStatus(request.peer_status()));
  // The ledger is usually in the same folder as the checkpoints.
  const v1::PeerStatus& status = request.peer_status();
  const int index = peers.IndexOf(request.name());
  const bool has_restarted =
      index >= 0 ? peers.entries()[index].incarnation != request.incarnation()
                 : peers.gone().contains(request.name());
  if (config.privacy().has_dp() && peers.begun() && has_restarted &&
      status.checkpoint().empty() && !status.has_running_epoch()) {
    return absl::FailedPreconditionError(
        "this peer has restarted without its checkpoints, so it may lack its "
        "ledger too, and could exceed privacy.dp.epsilon if it joined again");
  }
  return CheckAddress(request.peer_address());
}

}  // namespace parley

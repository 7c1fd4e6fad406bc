#include "tools/cli/planning/round_time.h"

#include <algorithm>
#include <cmath>
#include <initializer_list>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "common/config/run_queries.h"
#include "common/features/aggregation_traits.h"
#include "common/features/client_state.h"
#include "common/features/gossip_algorithm.h"
#include "common/topology/cost_model.h"
#include "common/wire/codec.h"
#include "common/wire/encoding.h"
#include "common/wire/protocol.h"
#include "common/wire/spec.h"

namespace parley {
namespace {

// The share of an IP packet of 1,500 bytes that TCP leaves for data.
constexpr double kTcpPayloadShare = 1448.0 / 1500;

// `units` lists longer names before those that they end with.
std::optional<double> ParseQuantity(
    absl::string_view text,
    std::initializer_list<std::pair<absl::string_view, double>> units) {
  text = absl::StripAsciiWhitespace(text);
  for (const auto& [unit, factor] : units) {
    if (!absl::ConsumeSuffix(&text, unit)) continue;
    double number = 0;
    if (!absl::SimpleAtod(text, &number)) break;
    return number * factor;
  }
  return std::nullopt;
}

double BytesPerSecond(const SiteLink& link) {
  return kTcpPayloadShare * link.bits_per_second / 8;
}

// Returns the share of the rounds that are evaluated.
double EvaluatedShare(const v1::RunConfig& config) {
  const int64_t rounds = config.stop().rounds();
  const int64_t every = config.evaluation().every();
  return 1 / static_cast<double>(every == 0 ? rounds : std::min(every, rounds));
}

// Returns the link's part of one phase, from its task to its last answer, in
// which each of `clients` clients downloads `down` bytes and uploads `up`.
RoundTime PhaseOnLink(const v1::RunConfig& config, double clients, double down,
                      double up, const SiteLink& link) {
  const double rate = BytesPerSecond(link);
  const double trip = link.round_trip_seconds;
  const double permits = config.limits().transfers();
  RoundTime time = {.sending = (down + up) / rate, .waiting = trip};
  double queueing = 0;
  // `size` decides whether the payload travels inside a message. If it does
  // not, the client first requests the download or waits for the upload's
  // grant, and then holds one of the permits for `overhead` longer than its
  // bytes take.
  const auto add = [&](double bytes, double size, double overhead) {
    if (bytes == 0) return;
    const double inlined =
        size <= static_cast<double>(config.wire().inline_bytes())
            ? std::floor(permits * kMaxChunkBytes / size)
            : 0;
    if (clients > inlined) {
      const double turns = std::ceil((clients - inlined) / permits);
      queueing = std::max(queueing, (turns - 1) * (overhead + bytes / rate));
      time.waiting += trip;
    }
  };
  // Without compression, both directions travel in the same way.
  const double other = config.wire().has_compress() ? 0 : std::max(down, up);
  add(down, std::max(down, other), 0);
  // Sums always travel inside a message.
  if (!SendsNoUpdates(config)) add(up, std::max(up, other), trip);
  time.waiting += queueing;
  return time;
}

RoundTime FederatedRoundTime(const v1::RunConfig& config, const RunCosts& costs,
                             const ParameterSpec& spec, const RoundWork& work,
                             const SiteLink& link) {
  const v1::Wire& wire = config.wire();
  const auto clients = static_cast<double>(costs.asked);
  const auto elements = static_cast<double>(TravellingSpec(spec).elements());
  const double plain_down = elements * EncodedSize(wire.down());
  const double payloads = TraitsOf(config.aggregation()).payloads;
  double model = plain_down;
  double up = SendsNoUpdates(config)
                  ? static_cast<double>(costs.bytes_up_per_client)
                  : payloads * elements * EncodedSize(wire.up());
  double coding = 0;
  if (wire.has_compress()) {
    const auto coded =
        static_cast<double>(Codec(spec, wire.compress().ratio()).max_bytes());
    if (CompressesUploads(config)) {
      up = coded;
      coding += work.encoding + clients * work.decoding;
    }
    if (CompressesDownloads(config)) {
      // A client needs the changes of all rounds since it was last selected.
      const double missed = static_cast<double>(costs.clients) / clients;
      model = std::min(plain_down, missed * coded);
      coding += work.encoding + (1 + missed) * work.decoding;
    }
  }
  const double evaluated = EvaluatedShare(config);
  const double held_out = config.evaluation().held_out() ? evaluated : 0;
  // The last step of a secure sum takes another round trip, which follow-up
  // sums save.
  const double unmasking =
      config.privacy().has_secure_sum() && !NeedsSameClients(config)
          ? link.round_trip_seconds
          : 0;

  RoundTime time;
  // Adds a phase that occurs in a share of the rounds, and returns its length.
  const auto add = [&](double share, double in, double out, double computing) {
    const RoundTime phase = PhaseOnLink(config, clients, in, out, link);
    time.sending += share * phase.sending;
    time.waiting += share * (phase.waiting + unmasking);
    time.computing += share * computing;
    return phase.sending + phase.waiting + unmasking + computing;
  };
  if (config.evaluation().only()) {
    time.round = add(1, plain_down, 0, work.held_out);
    return time;
  }
  // The coordinator's evaluation runs beside that of the clients.
  const double evaluation =
      held_out > 0 ? add(held_out, model, 0, work.held_out) : 0;
  const double test_set = evaluated * std::max(0.0, work.test_set - evaluation);
  time.computing += test_set;
  // A client of a compressed run keeps the model that it has evaluated.
  const bool keeps =
      CompressesDownloads(config) && costs.asked == costs.clients;
  const double down = payloads * model * (keeps ? 1 - held_out : 1);
  const double sums = costs.sums_per_round;
  const double training =
      sums * add(sums, costs.training_has_model ? down : 0, up / sums,
                 (work.training + coding) / sums);
  time.round = training + held_out * evaluation + test_set;

  if (const v1::Loop& loop = config.loop(); loop.delay() > 0) {
    const double hidden = work.training * static_cast<double>(loop.delay()) /
                          static_cast<double>(loop.steps());
    time.round = std::max(time.round - hidden, work.training);
  }
  if (wire.overlap()) {
    // A client evaluates only when it has finished training ahead, and then the
    // next model still has to arrive.
    const double exposed = held_out * (work.held_out + link.round_trip_seconds +
                                       down / BytesPerSecond(link));
    time.round = std::max(time.round - work.training, work.training + exposed);
  }
  if (config.aggregation().has_fed_buff()) {
    // All clients work all the time, and `needed` updates make a round.
    const RoundTime alone = PhaseOnLink(config, 1, model, up, link);
    const double cycle = alone.sending + alone.waiting + work.training + coding;
    const double turn =
        up > static_cast<double>(wire.inline_bytes())
            ? (link.round_trip_seconds + up / BytesPerSecond(link)) /
                  config.limits().transfers()
            : 0;
    time.round =
        static_cast<double>(costs.needed) *
            std::max(cycle / static_cast<double>(costs.clients), turn) +
        held_out * evaluation + test_set;
    time.sending = alone.sending;
    time.waiting = alone.waiting;
  }
  return time;
}

RoundTime GossipRoundTime(const v1::RunConfig& config, const RunCosts& costs,
                          const RoundWork& work, const SiteLink& link) {
  const AlgorithmTraits traits = TraitsOf(AlgorithmOptionsOf(config));
  RoundTime time;
  time.sending = GossipSeconds(costs.payloads_per_peer,
                               static_cast<double>(costs.payload_bytes),
                               {.bytes_per_second = BytesPerSecond(link)});
  // An exchange takes four messages in a row, and so does an exact average
  // between all pairs. Along the ring, each of the 2(n - 1) steps takes two,
  // and the promise and the decision each go around once.
  const int64_t every = config.gossip().average_every();
  const double averaged = traits.averages ? 1
                          : every > 0     ? 1 / static_cast<double>(every)
                                          : 0;
  const double average_trips = costs.clients > kMaxAllToAllPeers
                                   ? 3 * static_cast<double>(costs.clients) - 2
                                   : 2;
  time.waiting =
      (averaged * average_trips + (1 - averaged) * 2) * link.round_trip_seconds;
  time.computing = work.training;
  const double exchange = time.sending + time.waiting;
  time.round = traits.trains_first ? work.training + exchange
                                   : std::max(work.training, exchange);
  return time;
}

}  // namespace

absl::StatusOr<SiteLink> ParseSiteLink(absl::string_view text) {
  const std::vector<absl::string_view> parts = absl::StrSplit(text, ',');
  const std::optional<double> rate =
      ParseQuantity(parts[0], {{"kb/s", 1e3}, {"Mb/s", 1e6}, {"Gb/s", 1e9}});
  const std::optional<double> trip =
      ParseQuantity(parts.back(), {{"ms", 1e-3}, {"s", 1}});
  if (parts.size() != 2 || !rate || !trip) {
    return absl::InvalidArgumentError(absl::StrCat(
        "--link ", text,
        ": must be a rate in kb/s, Mb/s or Gb/s (bits) and a round-trip time "
        "in ms or s, such as 20Mb/s,40ms"));
  }
  if (!(*rate >= 1e3 && *rate <= 1e12 && *trip >= 0 && *trip <= 60)) {
    return absl::InvalidArgumentError(absl::StrCat(
        "--link ", text,
        ": the rate must be from 1kb/s to 1000Gb/s, and the round-trip time "
        "from 0ms to 60s"));
  }
  return SiteLink{*rate, *trip};
}

RoundTime PredictRoundTime(const v1::RunConfig& config, const RunCosts& costs,
                           const ParameterSpec& spec, const RoundWork& work,
                           const SiteLink& link) {
  return config.has_gossip()
             ? GossipRoundTime(config, costs, work, link)
             : FederatedRoundTime(config, costs, spec, work, link);
}

}  // namespace parley

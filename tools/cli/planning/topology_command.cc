#include <cmath>
#include <cstdint>
#include <cstdio>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "common/base/flags.h"
#include "common/base/nearest.h"
#include "common/base/status_macros.h"
#include "common/features/run_gossip.h"
#include "common/files/file_io.h"
#include "common/files/output.h"
#include "common/setup/load.h"
#include "common/topology/drawing.h"
#include "tools/cli/command.h"
#include "tools/cli/planning/topology_text.h"

namespace parley {
namespace {

// The command line.
struct Arguments {
  std::optional<int64_t> peers, rows, degree, neighbours, k, seed;
  std::optional<double> probability, rewire;
  std::string edges, svg;
  std::vector<std::string> sets;
  bool directed = false, lazy = false, json = false;
  double model_bytes = 1e8, bandwidth = 1e9, latency = 0.02;
};

struct Asked {
  TopologyOptions options;
  ScheduleKey key;
};

absl::StatusOr<PeerEdge> ParseEdge(absl::string_view text) {
  const std::vector<absl::string_view> ends = absl::StrSplit(text, '-');
  PeerEdge edge;
  if (ends.size() != 2 || !absl::SimpleAtoi(ends[0], &edge.a) ||
      !absl::SimpleAtoi(ends[1], &edge.b)) {
    return absl::InvalidArgumentError(
        absl::StrCat("--edges: \"", text, "\" must be PEER-PEER, as in 0-1"));
  }
  return edge;
}

// Of flags: a kind's fields that are given for another one are an error.
absl::StatusOr<Asked> FromFlags(const std::string& kind,
                                const Arguments& arguments) {
  struct {
    const char* flag;
    bool given;
    std::vector<absl::string_view> kinds;
  } const kFields[] = {
      {"directed", arguments.directed, {"ring"}},
      {"rows", arguments.rows.has_value(), {"grid", "torus"}},
      {"degree", arguments.degree.has_value(), {"random_regular"}},
      {"probability", arguments.probability.has_value(), {"erdos_renyi"}},
      {"neighbours", arguments.neighbours.has_value(), {"small_world"}},
      {"rewire", arguments.rewire.has_value(), {"small_world"}},
      {"edges", !arguments.edges.empty(), {"edges"}},
      {"k", arguments.k.has_value(), {"base"}},
      {"seed",
       arguments.seed.has_value(),
       {"random_regular", "erdos_renyi", "small_world", "random_matching"}},
      {"set", !arguments.sets.empty(), {"a run file"}},
  };
  for (const auto& field : kFields) {
    bool fits = !field.given;
    for (absl::string_view other : field.kinds) fits |= other == kind;
    if (!fits) {
      return absl::InvalidArgumentError(absl::StrCat(
          "--", field.flag, " is for ",
          absl::StrJoin(field.kinds, field.kinds.size() == 2 ? " and " : ", "),
          ", not for ", kind));
    }
  }
  if (!arguments.peers.has_value()) {
    return absl::InvalidArgumentError(
        "--peers N is missing: specify the number of peers");
  }
  if (arguments.rows.has_value() && *arguments.rows < 1) {
    return absl::InvalidArgumentError("--rows must be 1 or more");
  }
  if (arguments.seed.value_or(0) < 0) {
    return absl::InvalidArgumentError("--seed must be 0 or more");
  }
  Asked asked;
  asked.key.peers = *arguments.peers;
  asked.options.kind = kind;
  asked.options.directed = arguments.directed;
  asked.options.rows = arguments.rows.value_or(0);
  if (arguments.degree) asked.options.degree = *arguments.degree;
  if (arguments.probability) asked.options.probability = *arguments.probability;
  if (arguments.neighbours) asked.options.neighbours = *arguments.neighbours;
  if (arguments.rewire) asked.options.rewire = *arguments.rewire;
  if (arguments.k) asked.options.k = *arguments.k;
  if (!arguments.edges.empty()) {
    for (absl::string_view text : absl::StrSplit(arguments.edges, ',')) {
      PARLEY_ASSIGN_OR_RETURN(const PeerEdge edge, ParseEdge(text));
      asked.options.edges.push_back(edge);
    }
  }
  asked.options.lazy = arguments.lazy;
  asked.key.seed = static_cast<uint64_t>(arguments.seed.value_or(1));
  return asked;
}

absl::StatusOr<Asked> FromRunFile(const std::string& file,
                                  const Arguments& arguments) {
  if (arguments.directed || arguments.rows || arguments.degree ||
      arguments.probability || arguments.neighbours || arguments.rewire ||
      arguments.k || arguments.seed || !arguments.edges.empty()) {
    return absl::InvalidArgumentError(
        "flags such as --degree and --seed cannot be used with a run file, "
        "which defines the topology and seed; override them with --set "
        "FIELD=VALUE");
  }
  PARLEY_ASSIGN_OR_RETURN(const v1::RunConfig config,
                          LoadRunFile(file, arguments.sets));
  if (!config.has_gossip()) {
    return absl::InvalidArgumentError(
        absl::StrCat(file, ": not a gossip run, so it has no topology"));
  }
  Asked asked;
  asked.options = GossipTopologyOf(config);
  asked.options.lazy |= arguments.lazy;
  asked.key.seed = config.seed();
  if (arguments.peers.has_value()) {
    asked.key.peers = *arguments.peers;
  } else if (config.data().has_train()) {
    asked.key.peers = config.data().partition().parts();
  } else {
    return absl::InvalidArgumentError(
        "--peers N is missing: specify the number of peers, because the run "
        "file has no data.train from which to take it");
  }
  return asked;
}

absl::Status CheckLink(const Arguments& arguments) {
  if (!(arguments.model_bytes >= 0 && arguments.model_bytes < 1e18)) {
    return absl::InvalidArgumentError("--model-bytes must be from 0 to 1e18");
  }
  if (!(arguments.bandwidth > 0 && std::isfinite(arguments.bandwidth))) {
    return absl::InvalidArgumentError("--bandwidth must be > 0");
  }
  if (!(arguments.latency >= 0 && std::isfinite(arguments.latency))) {
    return absl::InvalidArgumentError("--latency must be 0 or more");
  }
  return absl::OkStatus();
}

// What looks like a file is one.
bool IsFile(const std::string& what) {
  return absl::StrContains(what, '.') || absl::StrContains(what, '/');
}

absl::StatusOr<Asked> Understand(const std::string& what,
                                 const Arguments& arguments) {
  PARLEY_RETURN_IF_ERROR(CheckLink(arguments));
  if (IsFile(what)) return FromRunFile(what, arguments);
  std::vector<std::string> kinds;
  for (absl::string_view kind : TopologyKinds()) {
    if (what == kind) return FromFlags(what, arguments);
    kinds.emplace_back(kind);
  }
  return absl::InvalidArgumentError(NoSuch("Topology", "kind", what, kinds));
}

int Show(const Asked& asked, const Arguments& arguments) {
  const absl::Status fits = CheckTopology(asked.options, asked.key.peers);
  if (!fits.ok()) return Complain(fits, kExitUsage);
  const auto schedule = Schedule::Create(asked.options, asked.key);
  if (!schedule.ok()) return Complain(schedule.status());
  if (!arguments.svg.empty()) {
    const absl::Status out = CheckOutputFile(arguments.svg);
    if (!out.ok()) return Complain(out);
  }
  const auto spectrum = SpectrumOf(**schedule);
  if (!spectrum.ok()) return Complain(spectrum.status(), kExitUsage);
  if (!arguments.svg.empty()) {
    const absl::Status written = ReplaceFile(
        arguments.svg,
        DrawTopology(asked.options, **schedule, ShownRounds(**schedule)));
    if (!written.ok()) return Complain(written);
  }
  const TopologyFacts facts = {
      asked.options, **schedule, *spectrum, arguments.model_bytes,
      LinkCost{.bytes_per_second = arguments.bandwidth / 8,
               .latency_seconds = arguments.latency}};
  const std::string text =
      arguments.json ? TopologyJson(facts) : DescribeTopology(facts);
  std::fputs(text.c_str(), stdout);
  return kExitOk;
}

}  // namespace

int TopologyCommand(int argc, const char* const* argv) {
  Arguments arguments;
  Flags flags(
      {"parley topology", "KIND|FILE",
       "Analyzes a gossip topology. Prints its averaging weights (the mixing\n"
       "matrix W), how fast the peers' models converge to their average, and\n"
       "the communication time per round.\n"
       "KIND is one of the kinds below; FILE is a gossip run file.\n",
       "Kinds:\n"
       "  ring                  A cycle; one-way with --directed.\n"
       "  path                  A line of peers.\n"
       "  grid                  A 2D grid with --rows rows.\n"
       "  torus                 A grid that wraps around.\n"
       "  star                  All peers link to the first.\n"
       "  complete              All pairs of peers are linked.\n"
       "  hypercube             A hypercube of 2^n peers.\n"
       "  static_exponential    Links to peers 1, 2, 4, ... ahead.\n"
       "  random_regular        Random, --degree links per peer.\n"
       "  erdos_renyi           Random, each edge with --probability.\n"
       "  small_world           A ring with random shortcuts (--rewire).\n"
       "  edges                 The edges listed in --edges.\n"
       "  one_peer_exponential  One link per round: 1, 2, 4, ... ahead.\n"
       "  random_matching       New random pairs in each round.\n"
       "  base                  Base-(k+1): exact average in a few rounds.\n"
       "\n"
       "Examples:\n"
       "  $ parley topology ring --peers 16\n"
       "  $ parley topology base --k 2 --peers 25 --svg base.svg\n"
       "  $ parley topology edges --edges 0-1,1-2,2-3,3-0 --peers 4\n"
       "\n"
       "Exit codes:\n"
       "  0  success\n"
       "  1  cannot write the image or generate a connected graph\n"
       "  2  invalid command line, run file or number of peers\n",
       1, 1});
  flags.Add("peers", &arguments.peers, "N",
            "Number of peers. Default: the number of data partitions\n"
            "in the run file.");
  flags.Add("directed", &arguments.directed, "",
            "Make a ring one-way: each peer sends only to the next.");
  flags.Add("rows", &arguments.rows, "N",
            "Number of rows of a grid or torus. Default: as close to\n"
            "square as possible.");
  flags.Add("degree", &arguments.degree, "N",
            "Neighbours per peer in random_regular. Default: 3.");
  flags.Add("probability", &arguments.probability, "P",
            "Probability of each edge in erdos_renyi.");
  flags.Add("neighbours", &arguments.neighbours, "N",
            "Neighbours per peer in small_world, before rewiring; must\n"
            "be even. Default: 4.");
  flags.Add("rewire", &arguments.rewire, "P",
            "Probability of rewiring each edge in small_world.\n"
            "Default: 0.1.");
  flags.Add("edges", &arguments.edges, "A-B,...",
            "List of edges, as pairs of peers numbered from 0.");
  flags.Add("k", &arguments.k, "N",
            "Maximum neighbours per peer and round in the Base-(k+1)\n"
            "topology (kind base). Default: 1.");
  flags.Add("seed", &arguments.seed, "N",
            "Seed for random topologies. Default: 1.");
  flags.Add("set", &arguments.sets, "FIELD=VALUE",
            "Override a field of the run file; may be repeated.");
  flags.Add(
      "lazy", &arguments.lazy, "",
      "Replace the mixing matrix W with (I + W)/2, as the D2\nalgorithm does.");
  flags.Add("model-bytes", &arguments.model_bytes, "BYTES",
            "Model size, for estimating the time per round.\n"
            "Default: 1e8.");
  flags.Add("bandwidth", &arguments.bandwidth, "BITS",
            "Bandwidth in bits per second, per peer and direction.\n"
            "Default: 1e9.");
  flags.Add("latency", &arguments.latency, "SECONDS",
            "Network latency. Default: 0.02.");
  flags.Add("svg", &arguments.svg, "FILE",
            "Draw the graph to an SVG file; a time-varying topology\n"
            "gets one graph per round.");
  flags.Add("json", &arguments.json, "",
            "Print one JSON object, including the mixing matrix.");
  if (const std::optional<int> code = flags.ParseMain(argc, argv)) return *code;
  const auto asked = Understand(flags.arguments()[0], arguments);
  if (!asked.ok()) {
    return IsFile(flags.arguments()[0]) ? Complain(asked.status(), kExitUsage)
                                        : flags.UsageError(asked.status());
  }
  return Show(*asked, arguments);
}

}  // namespace parley

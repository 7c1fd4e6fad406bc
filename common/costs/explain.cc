#include "common/costs/explain.h"

#include <algorithm>
#include <cmath>
#include <iterator>
#include <limits>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/config/goals.h"
#include "common/config/run_queries.h"
#include "common/config/run_text.h"
#include "common/config/saturating.h"
#include "common/config/survey_needs.h"
#include "common/costs/compression_costs.h"
#include "common/costs/gossip_costs.h"
#include "common/costs/loop_costs.h"
#include "common/features/aggregation_traits.h"
#include "common/features/client_state.h"
#include "common/features/compression.h"
#include "common/features/descriptors/feature.h"
#include "common/features/rules/strategy_rules.h"
#include "common/features/rules/wanted_clients.h"
#include "common/setup/facts.h"
#include "common/setup/hooks.h"
#include "common/setup/probe_data.h"
#include "common/setup/sources.h"
#include "common/setup/start.h"
#include "common/wire/encoding.h"
#include "common/wire/spec.h"

namespace parley {
namespace {

constexpr int64_t kKiB = 1 << 10;
constexpr int64_t kMiB = 1 << 20;
// It depends on the kind of layers.
constexpr char kNotCounted[] = "; excludes activations";

// Parameters that travel, and those that do not.
struct ParameterCount {
  int64_t all = 0;
  int64_t travelling = 0;
};

// `config` has its facts stated.
absl::StatusOr<ParameterCount> CountParameters(const v1::RunConfig& config) {
  ParameterCount count;
  if (config.model().has_custom()) {
    for (const v1::TensorSpec& tensor :
         config.model().custom().spec().tensors()) {
      int64_t elements = 1;
      for (int64_t extent : tensor.shape()) elements = Times(elements, extent);
      count.all = Plus(count.all, elements);
      if (tensor.merge() != v1::LOCAL) {
        count.travelling = Plus(count.travelling, elements);
      }
    }
    return count;
  }
  PARLEY_ASSIGN_OR_RETURN(const ParameterSpec spec, ModelSpecOf(config));
  count.all = spec.elements();
  count.travelling = TravellingSpec(spec).elements();
  return count;
}

// The memory of a whole source.
absl::StatusOr<int64_t> SourceBytes(const v1::RunConfig& config,
                                    const DataSource& from) {
  const bool wide = config.precision() == v1::FLOAT64;
  const auto* libsvm = std::get_if<LibsvmOptions>(&from.kind);
  if (libsvm != nullptr && !libsvm->dense) {
    if (wide) {
      PARLEY_ASSIGN_OR_RETURN(Examples<double> rows, LoadRows<double>(from));
      return Dataset<double>(std::move(rows)).memory_bytes();
    }
    PARLEY_ASSIGN_OR_RETURN(Examples<float> rows, LoadRows<float>(from));
    return Dataset<float>(std::move(rows)).memory_bytes();
  }
  PARLEY_ASSIGN_OR_RETURN(const SourceTargets targets, LoadTargets(from));
  return Times(static_cast<int64_t>(targets.values.size()),
               (targets.features + 1) * (wide ? 8 : 4));
}

// Rounds 1..rounds that are followed by an evaluation.
int64_t CountEvaluations(int64_t rounds, int64_t every) {
  if (every == 0) return 1;
  return rounds / every + (rounds % every == 0 ? 0 : 1);
}

// Of products such as 0.1 · 30, which is a little more than 3.
int64_t Ceil(double x) { return static_cast<int64_t>(std::ceil(x - 1e-9)); }

void CountClients(const v1::RunConfig& config, RunCosts* costs) {
  const v1::Cohort& cohort = config.cohort();
  costs->clients = config.data().has_train() ? config.data().partition().parts()
                                             : cohort.min();
  costs->needed = std::max<int64_t>(
      1, Ceil(cohort.fraction() * static_cast<double>(costs->clients)));
  if (cohort.max() > 0) {
    costs->needed = std::min<int64_t>(costs->needed, cohort.max());
  }
  if (config.aggregation().has_fed_buff()) {
    costs->needed = config.aggregation().fed_buff().size();
  }
  costs->asked = std::min(
      costs->clients,
      Ceil(static_cast<double>(costs->needed) * (1 + cohort.over_selection())));
}

// Of data.train that a client has on average, and what it reads to find that.
absl::StatusOr<int64_t> PartBytes(const v1::RunConfig& config,
                                  const RunCosts& costs) {
  if (!config.data().has_train()) return 0;
  PARLEY_ASSIGN_OR_RETURN(
      const int64_t train,
      SourceBytes(config, SourceOf(config, config.data().train(), "train")));
  if (!config.data().partition().has_feature_shift()) {
    return train / costs.facts.parts;
  }
  // It reads all rows, in double.
  const int64_t doubles = config.precision() == v1::FLOAT64 ? 1 : 2;
  return Plus(train / costs.facts.parts, Times(train, doubles));
}

// Of data.test, as its evaluation reads it.
absl::StatusOr<int64_t> TestBytes(const v1::RunConfig& config) {
  DataSource source = SourceOf(config, config.data().test(), "test");
  if (config.data().has_train()) {
    PARLEY_ASSIGN_OR_RETURN(
        const SourceTargets train,
        LoadTargets(SourceOf(config, config.data().train(), "train")));
    source = ReadLike(std::move(source), train);
  }
  return SourceBytes(config, source);
}

}  // namespace

absl::StatusOr<RunCosts> ComputeCosts(const v1::RunConfig& given) {
  RunCosts costs;
  PARLEY_ASSIGN_OR_RETURN(costs.facts, ProbeData(given));
  v1::RunConfig config = given;
  StateFacts(costs.facts, &config);
  PARLEY_ASSIGN_OR_RETURN(const ParameterCount count, CountParameters(config));
  costs.parameters = count.all;
  const int64_t size = config.precision() == v1::FLOAT64 ? 8 : 4;
  PARLEY_ASSIGN_OR_RETURN(const int64_t part, PartBytes(config, costs));
  if (config.has_gossip()) {
    PARLEY_RETURN_IF_ERROR(CountGossip(config, Times(count.all, size), &costs));
    costs.client_memory = Plus(costs.client_memory, part);
    if (config.evaluation().test_set()) {
      PARLEY_ASSIGN_OR_RETURN(const int64_t test, TestBytes(config));
      costs.client_memory = Plus(costs.client_memory, test);
    }
    return costs;
  }
  CountClients(config, &costs);
  if (config.has_loop()) {
    PARLEY_RETURN_IF_ERROR(CountLoop(config, costs));
    return costs;
  }

  const features::Cost cost = features::CostOf(config);
  const int64_t payloads = config.evaluation().only() ? 0 : 1 + cost.payloads;
  const int64_t model_down =
      Times(count.travelling, EncodedSize(config.wire().down()));
  costs.bytes_down_per_client = Times(payloads, model_down);
  costs.bytes_up_per_client =
      Times(count.travelling, payloads * EncodedSize(config.wire().up()));
  SumTraffic summed;
  if (const auto traffic = WorkloadModelOf(config).traffic;
      traffic != nullptr && !config.evaluation().only()) {
    summed = traffic(config, model_down);
    costs.bytes_down_per_client = summed.bytes_down;
    costs.bytes_up_per_client = summed.bytes_up;
  }
  costs.sums_per_round = summed.sums;
  costs.training_has_model = summed.training_has_model;
  costs.bytes_down_per_round = Times(costs.asked, costs.bytes_down_per_client);
  costs.bytes_up_per_round = Times(costs.asked, costs.bytes_up_per_client);
  const int64_t rounds = config.stop().rounds();
  costs.bytes_in_all =
      Times(rounds, Plus(costs.bytes_down_per_round, costs.bytes_up_per_round));
  if (config.evaluation().held_out() && summed.evaluation_has_model) {
    costs.evaluation_bytes_down = Times(costs.asked, model_down);
    costs.bytes_in_all =
        Plus(costs.bytes_in_all,
             Times(CountEvaluations(rounds, config.evaluation().every()),
                   costs.evaluation_bytes_down));
  }

  const v1::Limits& limits = config.limits();
  const int64_t copies = cost.copies_per_payload * payloads;
  // Each payload has a model and a sum in float64.
  const int64_t vectors = 1 + cost.payloads + cost.coordinator_vectors +
                          copies +
                          cost.coordinator_vectors_per_update * costs.needed;
  const int64_t sums = 1 + cost.payloads + cost.coordinator_float64_vectors;
  costs.coordinator_memory = Plus(
      Plus(Times(count.travelling, size * vectors + 8 * sums),
           Times(costs.needed, cost.coordinator_bytes_per_pair * costs.needed)),
      limits.staging_bytes() + costs.clients * 128 * kKiB +
          2 * limits.transfers() * 4 * kMiB + 64 * kMiB);
  if (config.evaluation().test_set()) {
    PARLEY_ASSIGN_OR_RETURN(const int64_t test, TestBytes(config));
    costs.coordinator_memory = Plus(costs.coordinator_memory, test);
  }
  if (config.diagnostics().has_direction_gap()) {
    PARLEY_ASSIGN_OR_RETURN(
        const int64_t train,
        SourceBytes(config, SourceOf(config, config.data().train(), "train")));
    // All parts, and Gram matrices if there are few rows.
    const int64_t few = std::min<int64_t>(costs.facts.rows, 2048);
    costs.coordinator_memory = Plus(costs.coordinator_memory,
                                    Plus(train, Times(2 * 8, Times(few, few))));
  }
  // The parameters, the gradient, and the update that is kept until the round
  // is over.
  const int64_t models = 3 + cost.client_models + copies;
  costs.client_memory =
      Plus(Plus(Times(count.all, models * size),
                Times(count.travelling, cost.client_vectors * size)),
           part);
  if (config.wire().has_compress()) {
    PARLEY_RETURN_IF_ERROR(CountCompression(
        config, CountEvaluations(rounds, config.evaluation().every()), costs));
  }
  return costs;
}

std::string FormatBytes(int64_t bytes) {
  constexpr const char* kUnits[] = {"B", "KiB", "MiB", "GiB", "TiB", "PiB"};
  double x = static_cast<double>(bytes);
  size_t unit = 0;
  while (x >= 1024 && unit + 1 < std::size(kUnits)) {
    x /= 1024;
    ++unit;
  }
  return unit == 0 ? absl::StrCat(bytes, " B")
                   : absl::StrFormat("%.1f %s", x, kUnits[unit]);
}

namespace {

// Returns comments on the settings whose effect the run file does not show.
std::string Remarks(const v1::RunConfig& config) {
  std::string text;
  const MeasureKind measure = RankingMeasure(config);
  if (config.checkpoints().has_best_by_metric() ||
      config.stop().has_patience()) {
    absl::StrAppend(
        &text, "# The best round is the one with the ",
        measure.lower ? "lowest " : "highest ", Printable(measure.name),
        EvaluatesCentrally(config) ? " in the coordinator's evaluation.\n"
                                   : " on held-out rows.\n");
  }
  if (config.stop().has_patience()) {
    absl::StrAppend(
        &text, "# The run stops early if that has not improved for ",
        config.stop().patience(),
        config.stop().patience() == 1 ? " evaluation.\n" : " evaluations.\n");
  }
  if (features::CostOf(config).trained_models > 0) {
    absl::StrAppend(&text,
                    "# Each client also trains a personal model, which doubles "
                    "its computation.\n");
  } else if (HasPersonalLayers(config)) {
    absl::StrAppend(&text,
                    "# Each client keeps its personal layers, so only clients "
                    "have whole models.\n");
  }
  if (config.aggregation().custom().name() == kScriptStrategy) {
    absl::StrAppend(&text, "# The run needs a Python function: aggregate.\n");
  }
  if (config.evaluation().custom()) {
    absl::StrAppend(&text,
                    "# The run needs a Python function: evaluate_central.\n");
  }
  return text.empty() ? text : absl::StrCat("\n", text);
}

// Returns the size of the updates that stay staged until their round ends.
int64_t KeptUpdateBytes(const v1::RunConfig& config, const RunCosts& costs) {
  if (!TraitsOf(config.aggregation()).keeps_updates) return 0;
  return Times(costs.needed, CompressesUploads(config)
                                 ? costs.uncompressed_bytes
                                 : costs.bytes_up_per_client);
}

std::string Filled(const v1::RunConfig& config) {
  return absl::StrCat("# The run with every default filled in.\n",
                      PrintRun(config), Remarks(config));
}

}  // namespace

std::string ExplainSurvey(const v1::RunConfig& config) {
  if (config.has_privacy()) {
    return absl::StrCat(
        Filled(config),
        "\n"
        "# The costs depend on the clients' data. Before round 1, a survey "
        "asks\n"
        "# for the column names, and for the counts and statistics that the "
        "run\n"
        "# file does not declare, under the protection described below.\n");
  }
  std::string text = absl::StrCat(
      Filled(config),
      "\n"
      "# The model depends on the clients' data. Before round 1, each client\n"
      "# reports these statistics of its training rows:\n"
      "#   - the row count, the column names and the distinct labels\n");
  if (!config.data().has_prepare()) return text;
  const int64_t rows = config.data().prepare().min_rows();
  absl::StrAppendFormat(
      &text,
      "#   - for each numeric column with at least %d values: the count, sum\n"
      "#     and sum of squares, the range without the %d lowest and highest\n"
      "#     values and, if quantiles are needed, a histogram with at least\n"
      "#     %d rows per bin\n"
      "#   - for each column not declared as number {}: the values that occur\n"
      "#     in at least %d rows, with their counts\n"
      "# Clients withhold column statistics computed from fewer than\n"
      "# data.prepare.min_rows rows.\n",
      rows, rows - 1, rows, rows);
  if (PoolsCategories(config)) {
    text += "# For categories, that limit applies to the sum of all clients.\n";
  }
  return text;
}

std::string Explain(const v1::RunConfig& config, const RunCosts& costs) {
  std::string text = absl::StrCat(Filled(config), "\n# Estimated costs:\n");
  const auto line = [&text](absl::string_view what, absl::string_view value) {
    absl::StrAppendFormat(&text, "#   %-28s%s\n", what, value);
  };
  if (costs.facts.rows > 0) {
    line("training data",
         absl::StrCat(costs.facts.rows, " rows, ", costs.facts.features,
                      " features",
                      costs.facts.classes > 0
                          ? absl::StrCat(", ", costs.facts.classes, " classes")
                          : "",
                      ", ", costs.facts.parts, " partitions"));
  }
  line("model parameters", absl::StrCat(costs.parameters));
  if (const std::string wanted = WantedText(config); !wanted.empty()) {
    line("the run accepts only", absl::StrCat("clients", wanted));
  }
  if (config.model().has_exported()) {
    line("results are reproducible",
         "with the same ONNX Runtime version and --onnx-threads");
  }
  if (costs.gossip) {
    line("peers", absl::StrCat(costs.clients));
    if (const auto& clipped = config.gossip().clipped_gossip();
        config.gossip().has_clipped_gossip() && !clipped.has_radius()) {
      line("faulty peers tolerated",
           absl::StrCat(clipped.faulty(), " among each peer's neighbours"));
    }
    line("traffic per model transfer",
         absl::StrCat(FormatBytes(costs.payload_bytes),
                      " from one peer to one neighbour"));
    line("traffic per peer per round",
         absl::StrFormat("%s sent in %.3g transfers",
                         FormatBytes(costs.bytes_per_peer),
                         costs.payloads_per_peer));
    line("total traffic, all rounds", FormatBytes(costs.bytes_in_all));
    line("memory per peer",
         absl::StrCat(
             FormatBytes(costs.client_memory), ", ", costs.peer_vectors,
             config.has_loop()
                 ? " model copies beyond its own training; with a state "
                   "folder, those for large transfers are in files"
                 : absl::StrCat(" model copies plus data", kNotCounted)));
    line("extra memory on failure",
         absl::StrCat(FormatBytes(costs.doubt_memory),
                      " on a peer, per interrupted model exchange"));
    if (costs.copy_memory > 0) {
      line("extra memory if peers join",
           absl::StrCat(FormatBytes(costs.copy_memory),
                        " on a peer, per new peer that it sends its model to"));
    }
    if (costs.measuring_memory > 0) {
      line(
          "extra memory on one peer",
          absl::StrCat(FormatBytes(costs.measuring_memory),
                       " plus data, to compute diagnostics.average_direction"));
    }
    return text;
  }
  line("clients per round",
       absl::StrCat(costs.asked, " of ", costs.clients, " selected, ",
                    costs.needed, " needed to complete the round"));
  const v1::Aggregation& aggregation = config.aggregation();
  if (const auto faults = ToleratedFaults(aggregation, costs.needed)) {
    const int32_t least = MinUpdates(aggregation);
    line("faulty clients tolerated",
         absl::StrCat(*faults, " of ", costs.needed, " in a round",
                      least > 1 ? absl::StrCat("; no round completes with "
                                               "fewer than ",
                                               least)
                                : ""));
  }
  if (CompressesDownloads(config) || config.loop().fragments() > 1) {
    line(ClientsDeriveStart(config) ? "download after a restart"
                                    : "first download per client",
         FormatBytes(costs.uncompressed_bytes));
  }
  line("download traffic per client",
       absl::StrCat(FormatBytes(costs.bytes_down_per_client),
                    " per round, if selected"));
  line("upload traffic per client",
       absl::StrCat(FormatBytes(costs.bytes_up_per_client),
                    " per round, if selected"));
  line("download traffic per round", FormatBytes(costs.bytes_down_per_round));
  line("upload traffic per round", FormatBytes(costs.bytes_up_per_round));
  if (costs.evaluation_bytes_down > 0) {
    line("traffic per evaluation", FormatBytes(costs.evaluation_bytes_down));
  }
  line("total traffic, all rounds", FormatBytes(costs.bytes_in_all));
  if (config.has_loop()) {
    const auto each = [&costs](int64_t bytes) {
      return absl::StrFormat(
          "%s, %.1f bytes per parameter", FormatBytes(bytes),
          static_cast<double>(bytes) / static_cast<double>(costs.parameters));
    };
    line("optimizer steps per site",
         absl::StrCat(Times(config.loop().steps(), config.stop().rounds())));
    line("memory per site",
         each(costs.client_memory) + ", beyond its own training");
    line("coordinator memory", each(costs.coordinator_memory));
    line("extra memory if sites join",
         FormatBytes(costs.copy_memory) + " at the coordinator");
    line("updates kept in a round",
         FormatBytes(costs.staged_bytes) +
             ", on disk beyond limits.staging_bytes");
    return text;
  }
  line("coordinator memory", FormatBytes(costs.coordinator_memory));
  const int64_t memory = config.limits().staging_bytes();
  const int64_t disk = config.limits().staging_disk_bytes();
  const int64_t update = CompressesUploads(config) ? costs.uncompressed_bytes
                                                   : costs.bytes_up_per_client;
  if (update > std::max(memory, disk) && !SendsNoUpdates(config)) {
    line("space for one update",
         absl::StrCat(FormatBytes(update),
                      ", which does not fit: raise limits.staging_disk_bytes"));
  } else if (const int64_t kept = KeptUpdateBytes(config, costs); kept > 0) {
    line("updates kept in a round",
         absl::StrCat(FormatBytes(kept), kept <= memory ? ", in that memory"
                                         : kept <= memory + disk
                                             ? ", on disk beyond "
                                               "limits.staging_bytes"
                                             : ", which does not fit: raise "
                                               "limits.staging_disk_bytes"));
  }
  line("memory per client",
       absl::StrCat(FormatBytes(costs.client_memory), kNotCounted));
  return text;
}

Json ToJson(const RunCosts& costs) {
  if (costs.gossip) {
    return Json::Object()
        .Set("rows", costs.facts.rows)
        .Set("features", costs.facts.features)
        .Set("classes", costs.facts.classes)
        .Set("parameters", costs.parameters)
        .Set("peers", costs.clients)
        .Set("payload_bytes", costs.payload_bytes)
        .Set("payloads_per_peer", costs.payloads_per_peer)
        .Set("bytes_per_peer", costs.bytes_per_peer)
        .Set("bytes_in_all", costs.bytes_in_all)
        .Set("peer_vectors", costs.peer_vectors)
        .Set("peer_memory", costs.client_memory)
        .Set("doubt_memory", costs.doubt_memory)
        .Set("copy_memory", costs.copy_memory)
        .Set("measuring_memory", costs.measuring_memory);
  }
  return Json::Object()
      .Set("rows", costs.facts.rows)
      .Set("features", costs.facts.features)
      .Set("classes", costs.facts.classes)
      .Set("parts", costs.facts.parts)
      .Set("parameters", costs.parameters)
      .Set("clients", costs.clients)
      .Set("needed", costs.needed)
      .Set("asked", costs.asked)
      .Set("bytes_down_per_client", costs.bytes_down_per_client)
      .Set("bytes_up_per_client", costs.bytes_up_per_client)
      .Set("bytes_down_per_round", costs.bytes_down_per_round)
      .Set("bytes_up_per_round", costs.bytes_up_per_round)
      .Set("evaluation_bytes_down", costs.evaluation_bytes_down)
      .Set("bytes_in_all", costs.bytes_in_all)
      .Set("coordinator_memory", costs.coordinator_memory)
      .Set("client_memory", costs.client_memory);
}

}  // namespace parley

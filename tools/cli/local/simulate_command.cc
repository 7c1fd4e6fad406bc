#include <algorithm>
#include <cstdint>
#include <cstdio>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "common/base/flags.h"
#include "common/base/json.h"
#include "common/base/machine.h"
#include "common/base/map_lookup.h"
#include "common/base/status_macros.h"
#include "common/config/run_queries.h"
#include "common/config/run_text.h"
#include "common/config/workload.h"
#include "common/features/rules/ineffective_settings.h"
#include "common/files/file_io.h"
#include "common/model/shared_loss.h"
#include "common/report/gossip_facts.h"
#include "common/report/metrics_log.h"
#include "common/report/result_files.h"
#include "common/setup/load.h"
#include "modules/statistics/data/describe_data.h"
#include "modules/statistics/report/description_text.h"
#include "tools/cli/command.h"
#include "tools/cli/planning/round_time.h"
#include "tools/shared/progress.h"
#include "tools/shared/run_folder.h"
#include "tools/sim/simulator.h"

namespace parley {
namespace {

std::string RoundLine(const RoundReport& round, int64_t rounds) {
  EvaluationReport quality = round.quality();
  if (quality.empty()) {
    quality.loss = FindValue(round.metrics, kFinalLoss);
    if (round.train_loss) quality.measures[kLocalLoss] = *round.train_loss;
  }
  const std::string direction =
      FormatDirection(FindValue(round.direction, "gap"),
                      FindValue(round.direction, "log_loss"));
  const std::string mixing = FormatMixing(
      FindValue(round.metrics, kConsensusDistance),
      FindValue(round.metrics, kContraction), FindValue(round.metrics, kRho));
  // The analyses that follow a fit may go beyond stop.rounds.
  std::string line = absl::StrCat("round ", round.round, "/",
                                  std::max<int64_t>(rounds, round.round));
  for (const std::string& part :
       {FormatQuality(quality.loss, quality.accuracy, quality.measures),
        FormatPersonal(round.held_out), FormatEpsilon(round.epsilon), direction,
        mixing}) {
    if (!part.empty()) absl::StrAppend(&line, "  ", part);
  }
  return line;
}

// Prints the description of data.train, and writes it to `folder`, if any.
absl::Status ShowTrainDescription(const v1::RunConfig& config,
                                  const std::string& folder, bool json) {
  PARLEY_ASSIGN_OR_RETURN(const Json description, DescribeTrain(config));
  PARLEY_ASSIGN_OR_RETURN(const std::string text, DescriptionText(description));
  absl::PrintF("%s\n", json ? description.ToString() : text);
  if (folder.empty()) return absl::OkStatus();
  return ReplaceFile(absl::StrCat(folder, "/", kDescriptionFile),
                     description.ToString() + "\n");
}

}  // namespace

int SimulateCommand(int argc, const char* const* argv) {
  std::vector<std::string> sets;
  std::optional<int64_t> clients;
  int64_t threads = UsableCores();
  std::string folder;
  bool json = false;
  Flags flags(
      {"parley simulate", "FILE",
       "Simulates the run file FILE in a single process, in virtual time.\n"
       "Uses the same protocol as parley run and produces the same model,\n"
       "bit for bit. The exceptions are ad_psgd and cohort.check_in_seconds,\n"
       "whose real runs depend on timing.\n",
       "Examples:\n"
       "  $ parley simulate examples/fashion_softmax.textproto --clients 1000\n"
       "  $ parley simulate mine.textproto --json > metrics.jsonl\n"
       "\n"
       "Exit codes:\n"
       "  0  the run finished\n"
       "  1  the run failed\n"
       "  2  invalid command line or run file\n"
       "  3  the run was stopped\n",
       1, 1});
  flags.Add("set", &sets, "FIELD=VALUE",
            "Override a field of the run file; may be repeated.");
  flags.Add("clients", &clients, "N",
            "Split the data among N clients; same as\n"
            "--set data.partition.parts=N.\n"
            "Default: the number in the run file.");
  double spread = 0;
  flags.Add("speed-spread", &spread, "FACTOR",
            "Make the slowest client FACTOR times slower than the\n"
            "fastest, in virtual time. Default: speeds vary by up to\n"
            "a factor of 3.");
  flags.Add("threads", &threads, "N",
            "Number of training threads; does not affect the result.\n"
            "Default: all cores.");
  flags.Add("dir", &folder, "DIR",
            "Write the run's files to DIR, as parley run does.\n"
            "Default: write no files.");
  flags.Add("json", &json, "",
            "Print one line of JSON per round, as in metrics.jsonl.");
  DeviceBehaviour devices;
  double train_seconds = 0;
  flags.Section("Gossip peers, or devices with cohort.check_in_seconds");
  flags.Add("availability", &devices.availability, "SHARE",
            "Mean share of the day for which a device is available,\n"
            "mostly at night. Default: 1.");
  flags.Add("dropout", &devices.dropout, "SHARE",
            "Share of the selected devices that vanish while they\n"
            "train, or of the peers that are unreachable in a\n"
            "round. Default: 0.");
  flags.Add("train-seconds", &train_seconds, "SECONDS",
            "Virtual time that an average device needs to train,\n"
            "besides a millisecond for each step. Default: 0.");
  LinkBehaviour links;
  std::string link_text;
  flags.Section("Links between gossip peers");
  flags.Add("link-loss", &links.loss, "SHARE",
            "Share of the links that break in a round. Default: 0.");
  flags.Add("link", &link_text, "RATE,RTT",
            "Each peer's rate and round-trip time, such as\n"
            "20Mb/s,40ms. Default: no limit, and 0.2 ms.");
  if (const std::optional<int> code = flags.ParseMain(argc, argv)) return *code;
  if (!(links.loss >= 0 && links.loss <= 0.9)) {
    return flags.UsageError(
        absl::InvalidArgumentError("--link-loss must be from 0 to 0.9"));
  }
  if (!link_text.empty()) {
    const absl::StatusOr<SiteLink> link = ParseSiteLink(link_text);
    if (!link.ok()) return flags.UsageError(link.status());
    links.bits_per_second = link->bits_per_second;
    links.round_trip = absl::Seconds(link->round_trip_seconds);
  }
  if (spread != 0 && !(spread >= 1 && spread <= 1e6)) {
    return flags.UsageError(
        absl::InvalidArgumentError("--speed-spread must be from 1 to 1e6"));
  }
  if (!(devices.availability >= 0.001 && devices.availability <= 1 &&
        devices.dropout >= 0 && devices.dropout <= 0.9 && train_seconds >= 0 &&
        train_seconds <= 86400)) {
    return flags.UsageError(absl::InvalidArgumentError(
        "--availability must be from 0.001 to 1, --dropout from 0 to 0.9, and "
        "--train-seconds from 0 to 86400"));
  }
  devices.train_time = absl::Seconds(train_seconds);
  if (threads < 1) {
    return Complain(absl::InvalidArgumentError("--threads must be at least 1"),
                    kExitUsage);
  }
  if (clients.has_value()) {
    sets.push_back(absl::StrCat("data.partition.parts=", *clients));
  }
  const auto run = LoadWrittenRun(flags.arguments()[0], sets);
  if (!run.ok()) return Complain(run.status(), kExitUsage);
  if (!run->config.data().has_train()) {
    return Complain(
        absl::InvalidArgumentError(absl::StrCat(
            flags.arguments()[0],
            run->config.has_loop()
                ? " has `loop`, whose scripts cannot be simulated; use parley "
                  "run"
                : " has no data.train to split among simulated clients")),
        kExitUsage);
  }
  const bool is_fleet = ChecksIn(run->config);
  const bool gossips = run->config.has_gossip();
  const bool sets_devices =
      devices.availability < 1 || devices.dropout > 0 || train_seconds > 0;
  const bool sets_links = links.loss > 0 || !link_text.empty();
  if (sets_links && !gossips) {
    return flags.UsageError(absl::InvalidArgumentError(
        "--link and --link-loss require a run with gossip; for the time of a "
        "federated round, use parley explain --link"));
  }
  if (sets_devices && !is_fleet && !gossips) {
    return flags.UsageError(absl::InvalidArgumentError(
        "--availability, --dropout and --train-seconds require a run with "
        "cohort.check_in_seconds or gossip"));
  }
  if (!folder.empty()) {
    if (const absl::Status s = MakeEmptyFolder(folder); !s.ok()) {
      return Complain(s);
    }
  }

  // With a model and a folder, the run's driver writes the description.
  const bool trains = HasModel(run->config);
  if (!trains || (Describes(run->config) && folder.empty() && !json)) {
    const absl::Status shown = ShowTrainDescription(run->config, folder, json);
    if (!shown.ok()) return Complain(shown);
    if (!trains) return kExitOk;
  }

  if (gossips) {  // Otherwise the run's driver warns.
    for (const std::string& warning : IneffectiveSettings(run->config)) {
      absl::FPrintF(stderr, "%s\n", warning);
    }
  }

  SimulatorOptions options;
  options.config = run->config;
  options.written = PrintWritten(*run);
  options.speed_spread = spread;
  options.devices = devices;
  options.links = links;
  const bool disturbs_peers =
      gossips && (sets_devices || sets_links || spread > 0);
  if (is_fleet || disturbs_peers) {
    absl::StrAppend(
        &options.written, "# Simulated with --availability ",
        devices.availability, " --dropout ", devices.dropout,
        " --train-seconds ", train_seconds,
        spread > 0 ? absl::StrCat(" --speed-spread ", spread) : "",
        links.loss > 0 ? absl::StrCat(" --link-loss ", links.loss) : "",
        link_text.empty() ? "" : " --link " + link_text, "\n");
  }
  options.threads = static_cast<int>(threads);
  options.folder = folder;
  options.save_personal = true;
  const int64_t rounds = options.config.stop().rounds();
  options.on_round = [json, rounds](const RoundReport& round) {
    const std::string line =
        json ? ToJsonLine(round) : RoundLine(round, rounds);
    absl::PrintF("%s\n", line);
  };
  options.say = [](LogLevel level, const std::string& text) {
    // What it measures against may take minutes to find.
    if (level != LogLevel::kInfo || absl::StartsWith(text, "direction_gap: ")) {
      std::fflush(stdout);  // keeps the order if both go to one file
      absl::FPrintF(stderr, "%s\n", text);
    }
  };
  const auto result = Simulate(std::move(options));
  if (!result.ok()) return Complain(result.status());
  const v1::RunStatus& status = result->status;
  if (!json && is_fleet) {
    absl::PrintF("%d devices checked in %d times\n", status.fleet().known(),
                 status.fleet().check_ins());
  }
  std::string ending = status.detail().empty() ? "done" : status.detail();
  if (disturbs_peers) {  // The detail lists what was lost.
    std::fflush(stdout);
    absl::FPrintF(json ? stderr : stdout, "%s\n",
                  std::exchange(ending, "done"));
  }
  if (!json) {
    absl::PrintF("%s in %s of virtual time, model %016x\n", ending,
                 FormatSpan(result->virtual_time), result->model.Hash());
  }
  switch (status.state()) {
    case v1::FINISHED:
      return kExitOk;
    case v1::STOPPED:
      return kExitStopped;
    default:
      return Complain(absl::InternalError(status.detail()));
  }
}

}  // namespace parley

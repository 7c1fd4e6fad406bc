#include "client/program/client_flags.h"

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdint>
#include <filesystem>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "client/program/app_trainer.h"
#include "client/program/hooks.h"
#include "client/program/site_flags.h"
#include "client/session/abandoned_ledgers.h"
#include "client/session/hooks.h"
#include "client/session/pins.h"
#include "client/session/session_setup.h"
#include "client/session/site.h"
#include "client/state/identity.h"
#include "common/base/machine.h"
#include "common/base/status_macros.h"
#include "common/rpc/address.h"
#include "common/wire/check_in.h"

namespace parley {
namespace {

constexpr char kAbout[] =
    "Join a coordinator's run, train its model on local data and send back\n"
    "the updates. The data never leaves this machine. The client exits when\n"
    "the run ends; if the coordinator has a queue, it stays for all of its\n"
    "runs. With --gossip, it exchanges models directly with its neighbours,\n"
    "without a coordinator.\n";
constexpr char kNotes[] =
    "The client reconnects automatically and does not repeat completed work.\n"
    "\n"
    "Examples:\n"
    "  $ PROGRAM --server localhost:7070\n"
    "  $ PROGRAM --kit north.kit --data DATA --check\n"
    "  $ PROGRAM --server a.example:7070 --server b.example:7070 \\\n"
    "  >   --tls-ca ca.pem --state /var/lib/parley --data DATA\n"
    "  $ PROGRAM --gossip ring.textproto --peers-file peers.textproto \\\n"
    "  >   --index 0 --dir runs/ring-0\n"
    "\n"
    "peers.textproto lists all peers and must be identical on each of them:\n"
    "  peers { name: \"a\" address: \"a.example:7071\" }\n"
    "  peers { name: \"b\" address: \"b.example:7071\" }\n"
    "\n"
    "Ctrl-C or SIGTERM stops the client. A gossip peer first completes its\n"
    "round and tells the other peers that it is leaving; a second signal\n"
    "stops it immediately.\n"
    "\n"
    "Exit codes: 0 the run finished, a signal stopped the client, or --once\n"
    "has nothing more to do; 1 the run failed or was stopped, the client\n"
    "cannot take part in it, no coordinator was reachable for --max-offline\n"
    "seconds or at the check-in of --once, or the final average of a gossip\n"
    "run failed; 2 usage error.\n";

// Replaces this process with the Flower app's ClientApp, which starts another
// parley-client with these flags and a bridge. Returns only if that fails.
absl::Status StartFlowerApp(const std::string& app, int argc, char** argv) {
  std::error_code error;
  if (!std::filesystem::exists(app + "/pyproject.toml", error)) {
    return absl::InvalidArgumentError(
        absl::StrCat("--app must be the folder of a Flower app, but ",
                     std::filesystem::absolute(app, error).string(),
                     " has no pyproject.toml"));
  }
  const std::string parley =
      std::filesystem::read_symlink("/proc/self/exe", error)
          .replace_filename("parley");
  std::vector<const char*> words = {parley.c_str(), "run", app.c_str()};
  words.insert(words.end(), argv + 1, argv + argc);
  words.push_back(nullptr);
  execv(words[0], const_cast<char* const*>(words.data()));
  return absl::ErrnoToStatus(errno, "--app cannot start " + parley);
}

// No argument can have this value.
constexpr absl::string_view kNoDataFlag("\0", 1);

// "part:auto", "part:3", or data of one's own.
absl::Status ReadData(const ClientProgram& program, absl::string_view data,
                      ClientSettings* settings) {
  absl::string_view part = data;
  int32_t number = 0;
  if (absl::ConsumePrefix(&part, "part:") &&
      (part == "auto" || (absl::SimpleAtoi(part, &number) && number >= 0))) {
    settings->session.wants_part = true;
    if (part != "auto") settings->session.part = number;
    return absl::OkStatus();
  }
  settings->own_data = std::string(data);
  return program.check_data(data);
}

absl::Status ReadLabels(const std::vector<std::string>& labels,
                        ClientSettings* settings) {
  for (const std::string& label : labels) {
    const std::pair<std::string, std::string> pair =
        absl::StrSplit(label, absl::MaxSplits('=', 1));
    if (pair.first.empty() || !absl::StrContains(label, '=')) {
      return absl::InvalidArgumentError(
          absl::StrCat("--label: expected KEY=VALUE, got \"", label, "\""));
    }
    settings->session.labels.insert(pair);
  }
  return absl::OkStatus();
}

absl::Status CheckPageFlags(const ClientSettings& settings) {
  const std::string& address = settings.http;
  if (address.empty()) return absl::OkStatus();
  if (!CheckAddress(address).ok() || !IsLoopback(address) ||
      absl::StartsWith(address, "unix:")) {
    return absl::InvalidArgumentError(absl::StrCat(
        "--http ", address,
        ": must be HOST:PORT on loopback, as in 127.0.0.1:8081; to open the "
        "page from another machine, use ssh -L"));
  }
  if (!settings.state.empty()) return absl::OkStatus();
  return absl::InvalidArgumentError(
      "--http requires --state DIR, which keeps the page's token and the "
      "record");
}

absl::Status CheckOnceFlags(const ClientSettings& settings) {
  if (!settings.session.once) return absl::OkStatus();
  if (settings.state.empty()) {
    return absl::InvalidArgumentError(
        "--once requires --state DIR, which keeps the device's name, its "
        "privacy ledger and the time of its next check-in");
  }
  if (!settings.gossip.any() && settings.http.empty() &&
      IsDevice(MachineOptions(settings.session, /*gossips=*/false).hello)) {
    return absl::OkStatus();
  }
  return absl::InvalidArgumentError(
      "--once cannot be combined with --gossip, --http, --evaluate-only, or a "
      "site file with approval, submitters, hours, data sets or apps: such a "
      "client stays connected");
}

// Errors are wrong usage.
absl::Status ReadSettings(const ClientProgram& program, const std::string& data,
                          const std::vector<std::string>& labels,
                          std::optional<double> max_offline,
                          ClientSettings* settings) {
  if (settings->check && (settings->gossip.any() || settings->bridge)) {
    return absl::InvalidArgumentError(
        "--check tests the path to a coordinator, and cannot be combined with "
        "--gossip or --bridge-fd");
  }
  if (settings->gossip.any()) {
    const RendezvousPeerOptions& peer = settings->peer;
    if (settings->session.evaluate_only) {
      return absl::InvalidArgumentError(
          "--evaluate-only cannot be combined with --gossip: every peer "
          "trains");
    }
    if (!peer.listen.empty() || !peer.address.empty() ||
        !peer.save_model.empty()) {
      return absl::InvalidArgumentError(
          "--peer-listen, --peer-address and --save-model require a "
          "coordinator; with --gossip, use --listen and --dir instead");
    }
    if (!settings->session.servers.empty() || !labels.empty() || max_offline ||
        !settings->http.empty()) {
      return absl::InvalidArgumentError(
          "--server, --label, --max-offline and --http cannot be combined "
          "with --gossip, which runs without a coordinator");
    }
  } else if (settings->session.servers.empty()) {
    return absl::InvalidArgumentError(
        "--server HOST:PORT is missing: give the coordinator's address, or use "
        "--gossip FILE to run without a coordinator");
  }
  for (const std::string& server : settings->session.servers) {
    if (absl::Status status = CheckAddress(server); !status.ok()) {
      return absl::InvalidArgumentError(
          absl::StrCat("--server: ", status.message()));
    }
  }
  const std::pair<const char*, const std::string*> kAddresses[] = {
      {"--peer-listen: ", &settings->peer.listen},
      {"--peer-address: ", &settings->peer.address}};
  for (const auto& [flag, address] : kAddresses) {
    if (address->empty()) continue;
    absl::Status status = CheckAddress(*address);
    if (status.ok() && absl::StartsWith(*address, "unix:")) {
      status = absl::InvalidArgumentError("must be HOST:PORT");
    }
    if (!status.ok()) {
      return absl::InvalidArgumentError(absl::StrCat(flag, status.message()));
    }
  }
  PARLEY_RETURN_IF_ERROR(CheckPageFlags(*settings));
  PARLEY_RETURN_IF_ERROR(CheckOnceFlags(*settings));
  if (settings->session.once && !max_offline) max_offline = 600;
  if (!settings->session.name.empty()) {
    PARLEY_RETURN_IF_ERROR(CheckClientName(settings->session.name));
  }
  if (max_offline) {
    if (!(*max_offline > 0)) {
      return absl::InvalidArgumentError("--max-offline must be > 0");
    }
    settings->session.max_offline = absl::Seconds(*max_offline);
  }
  if (settings->onnx_threads < 1) {
    return absl::InvalidArgumentError("--onnx-threads must be >= 1");
  }
  if (settings->session.max_model_bytes < 1) {
    return absl::InvalidArgumentError("--max-model-bytes must be >= 1");
  }
  PARLEY_RETURN_IF_ERROR(ReadLabels(labels, settings));
  const bool has_datasets = !settings->session.site.dataset().empty();
  if (has_datasets && (settings->bridge != nullptr || !program.survey)) {
    return absl::InvalidArgumentError(absl::StrCat(
        settings->site_file,
        " offers data sets, but only parley-client can keep runs to their "
        "columns, and only if it trains by itself; give this program a site "
        "file without dataset"));
  }
  const bool has_apps = !settings->session.site.app().empty();
  if (has_apps && (settings->bridge != nullptr || !program.has_bridge)) {
    return absl::InvalidArgumentError(
        absl::StrCat(settings->site_file,
                     " offers a Flower app, which only parley-client can "
                     "start, and only without --app or a script"));
  }
  const std::string& value = data == kNoDataFlag ? program.default_data : data;
  // A script has its own rows, so by default it asks for no partition. With a
  // partition, a run could name the file of a data set.
  if ((settings->bridge != nullptr && value == program.default_data) ||
      ((has_datasets || has_apps) && data == kNoDataFlag &&
       !settings->gossip.any())) {
    return absl::OkStatus();
  }
  return ReadData(program, value, settings);
}

// Of it a client holds up to two copies, and its trainer about as many.
int64_t QuarterOfMemory() { return UsableMemory() / 4; }

// The flags with which a script provides the trainer.
struct BridgeFlags {
  std::optional<int64_t> socket;
  std::vector<std::string> features;
  bool train_only = false;

  void AddTo(Flags* flags) {
    flags->Section("Training by a script, such as the Python package");
    flags->Add("bridge-fd", &socket, "FD",
               "Socket to the process that trains and evaluates.");
    flags->Add("bridge-feature", &features, "FIELD",
               "A run-file option that the script implements, by\n"
               "the path of its field. May be repeated.");
    flags->Add("bridge-train-only", &train_only, "",
               "The script does not evaluate.");
  }

  // Connects to the script, if there is one. Errors are wrong usage.
  absl::Status Open(ClientSettings* settings) const {
    if (!socket) {
      if (features.empty() && !train_only) return absl::OkStatus();
      return absl::InvalidArgumentError(
          "--bridge-feature and --bridge-train-only require --bridge-fd");
    }
    settings->session.trainer_features = features;
    settings->session.train_only = train_only;
    PARLEY_ASSIGN_OR_RETURN(settings->bridge, Bridge::Create(*socket));
    return absl::OkStatus();
  }
};

}  // namespace

std::vector<std::string> DatasetWarnings(const ClientSettings& settings) {
  const v1::Site& site = settings.session.site;
  std::vector<std::string> warnings = {
      HooksOf<SessionHooks>().datasets.budgets_warning(
          site, settings.session.wants_part || !settings.own_data.empty())};
  if (settings.session.wants_part && !site.dataset().empty()) {
    warnings.emplace_back(
        "with --data part:..., a run may name the file of a data set in "
        "data.train, and then neither its columns nor its limits apply; omit "
        "--data to offer only the data sets");
  }
  if (site.has_max_epsilon() && !site.app().empty()) {
    warnings.emplace_back(
        "max_epsilon does not cover the runs of this site's apps, which can "
        "send anything that they can read");
  }
  std::erase(warnings, "");
  return warnings;
}

FlagsText ClientHelpText(const ClientProgram& program) {
  return {.program = program.name,
          .arguments = "",
          .about = kAbout,
          .notes = absl::StrReplaceAll(kNotes, {{"PROGRAM", program.name}})};
}

std::optional<int> ParseClientFlags(int argc, char** argv,
                                    const ClientProgram& program, Flags* flags,
                                    ClientSettings* settings) {
  std::string data(kNoDataFlag);
  std::vector<std::string> labels;
  std::optional<double> max_offline;
  int64_t lookahead = kDefaultLookaheadBytes;
  settings->session.max_model_bytes = QuarterOfMemory();
  TlsFiles& tls = settings->dial.security.tls;

  flags->Section("Connection");
  flags->Add("server", &settings->session.servers, "HOST:PORT",
             "Address of the coordinator. If repeated, the first\n"
             "one that responds is used.");
  flags->Add("max-offline", &max_offline, "SECONDS",
             "Exit if no coordinator is reachable for this long.\n"
             "Default: no limit, or 600 with --once or if the\n"
             "coordinator was stopped by SIGTERM.");
  flags->Add("once", &settings->session.once, "",
             "Check in, take part in a round if it is selected,\n"
             "and exit. Exits without connecting if it is not due\n"
             "yet. Requires --state, and a run with\n"
             "cohort.check_in_seconds.");
  bool is_device = false;
  flags->Add("device", &is_device, "",
             "This client is a fleet's device, as with --once. It has\n"
             "only the rules against disclosure that its site file sets.");
  flags->Add("lookahead", &lookahead, "BYTES",
             "Receive window for downloads over gRPC. On a fast,\n"
             "distant link, raise it to the bandwidth times the\n"
             "round-trip time. Default: 1048576, which carries\n"
             "8 MB/s at a round-trip time of 40 ms.");
  flags->Section("Identity");
  flags->Add("name", &settings->session.name, "NAME",
             "Name of this client: letters, digits, dots, dashes\n"
             "and underscores. Default: the name saved in --state,\n"
             "or else a generated one.");
  flags->Add("state", &settings->state, "DIR",
             "Folder in which to save this client's name, the model\n"
             "tensors that it never shares, and the record of what\n"
             "it has sent (see `parley record`).");
  flags->Add("label", &labels, "KEY=VALUE",
             "Label that describes this client to the coordinator.\n"
             "May be repeated.");
  SiteFlags site;
  flags->Section("TLS");
  site.AddTlsTo(flags, &tls);
  flags->Add("insecure", &settings->dial.security.allow_insecure, "",
             "Allow unencrypted connections to other machines.");
  flags->Section("Data");
  flags->Add("data", &data, "DATA", program.data_help);
  flags->Add("evaluate-only", &settings->session.evaluate_only, "",
             "Never train; evaluate each model on all of this\n"
             "client's rows.");
  flags->Section("Limits");
  site.AddLimitsTo(flags);
  flags->Add("max-model-bytes", &settings->session.max_model_bytes, "BYTES",
             "Refuse runs whose model is larger than this.\n"
             "Default: a quarter of the memory that this process\n"
             "may use.");
  flags->Section("Exported models");
  flags->Add("onnxruntime", &settings->onnx_library, "PATH",
             "The ONNX Runtime library, or its folder. Default:\n"
             "$PARLEY_ONNXRUNTIME, or else an installed copy, such\n"
             "as one that pip put next to this program.");
  flags->Add("onnx-threads", &settings->onnx_threads, "N",
             "Number of threads that run an exported model.\n"
             "Changing it can change results by rounding errors.\n"
             "Default: 1.");
  flags->Section("Gossip with a coordinator");
  flags->Add("peer-listen", &settings->peer.listen, "HOST:PORT",
             "Address on which to listen for other peers. Default:\n"
             "a free port on the interface that reaches the\n"
             "coordinator.");
  flags->Add("peer-address", &settings->peer.address, "HOST:PORT",
             "Address to advertise to other peers, if it differs\n"
             "from --peer-listen (NAT, containers). Port 0 means\n"
             "the listening port.");
  flags->Section("Saving the model");
  flags->Add("save-model", &settings->peer.save_model, "FILE",
             "Write the final model of a run to this .safetensors\n"
             "file, and not to results/RUN.safetensors in --state.\n"
             "In a run with personal models, write this client's\n"
             "personal model after each of its rounds instead.\n"
             "In a gossip run, the final model is the average of\n"
             "all peers, or with clipped_gossip this peer's own.\n"
             "If averaging fails, each peer saves its own model\n"
             "(m.safetensors becomes m.NAME.safetensors); combine\n"
             "these with `parley model average`.");
  flags->Add("no-results", &settings->peer.no_results, "",
             "Do not keep the final models of runs in --state.");
  flags->Section("Gossip without a coordinator");
  GossipFlags& gossip = settings->gossip;
  flags->Add("gossip", &gossip.run_file, "FILE",
             "Run file of the gossip run to join. All peers must\n"
             "use the same file, apart from data paths.");
  flags->Add("peers-file", &gossip.peers_file, "FILE",
             "File that lists all peers. --name or --index selects\n"
             "this peer. By default, peer N trains on partition N\n"
             "of the data.");
  flags->Add("index", &gossip.index, "N",
             "This peer's position in --peers-file, starting at 0.");
  flags->Add("listen", &gossip.listen, "HOST:PORT",
             "Address on which to listen for other peers. Default:\n"
             "this peer's address in --peers-file.");
  flags->Add("dir", &gossip.folder, "DIR",
             "Output folder for this peer's metrics.jsonl and\n"
             "model.safetensors.");
  BridgeFlags script;
  std::string app;
  std::vector<std::string> node_config;  // The app reads it.
  if (program.has_bridge) {
    flags->Section("Flower apps");
    flags->Add("app", &app, "DIR",
               "Run only the ClientApp of the Flower app in this folder.\n"
               "To offer data too, name the app in the site file instead.");
    flags->Add("node-config", &node_config, "KEY=VALUE",
               "With --app, the node's config, as for\n"
               "flower-supernode. May be repeated.");
    script.AddTo(flags);
  }
  flags->Section("Other");
  flags->Add("check", &settings->check, "",
             "Test this site's files and its path to the\n"
             "coordinator with the other flags, and exit without\n"
             "joining a run. Exits with 1 if a check fails.");
  flags->Add("http", &settings->http, "HOST:PORT",
             "Serve the administrator's page at this loopback\n"
             "address; port 0 picks a free one. Requires --state.\n"
             "The link, which contains a secret token, is saved as\n"
             "page-link in that folder, and shown on a terminal.");
  flags->Add("log", &settings->log, "FILE",
             "Write the log to this file instead of standard\n"
             "error. SIGHUP reopens it.");
  // parley fit sets this for the clients that it starts on a user's own files.
  flags->Add("public-intercepts", &settings->public_intercepts, "",
             /*help=*/"");
  if (std::optional<int> code = flags->ParseMain(argc, argv)) return *code;
  absl::Status status = script.Open(settings);
  status.Update(flags->CheckNotEmpty({"site-file", "data-root", "tls-crl"}));
  if (!status.ok()) return flags->UsageError(status);
  SessionDriverOptions& session = settings->session;
  if (app.empty() ? !node_config.empty()
                  : site.kit.empty() && session.servers.empty()) {
    return flags->UsageError(absl::InvalidArgumentError(
        app.empty() ? "--node-config requires --app"
                    : "--app requires --kit or --server"));
  }
  if (!app.empty() && !settings->check && settings->bridge == nullptr) {
    return flags->UsageError(StartFlowerApp(app, argc, argv));
  }
  settings->site_file = site.site;
  settings->given_servers = session.servers;
  // --check reports a faulty site file along with its other results.
  if (settings->check && !site.site.empty() && !LoadSite(site.site).ok()) {
    site.site.clear();
  }
  status = site.Apply(settings->gossip.any() ? nullptr : &session.servers,
                      &session.name, &tls, &session.site);
  if (status.ok()) status = AddPins(settings->state, session.site);
  const bool has_certificate = !tls.cert.empty() || !tls.kit.empty();
  if (const auto add_rules = HooksOf<SessionHooks>().add_built_in_rules;
      add_rules && has_certificate && !is_device && !session.once &&
      !settings->gossip.any()) {
    add_rules(!settings->state.empty(), session.site);
  }
  if (status.ok()) {
    status = ReadSettings(program, data, labels, max_offline, settings);
  }
  for (const auto configure : HooksOf<ProgramHooks>().configure)
    status.Update(configure(*settings));
  if (session.site.copies().empty() && !settings->state.empty()) {
    std::error_code ignored;
    session.site.set_copies(
        std::filesystem::absolute(settings->state + "/copies", ignored)
            .lexically_normal()
            .string());
  }
  if (status.ok() && !settings->check) {
    status =
        HooksOf<SessionHooks>().datasets.open(site.site, session.site, nullptr);
  }
  if (status.ok() && !settings->check) status = OpenSiteApps(session.site);
  if (status.ok()) {
    status = site.PrepareApprovals(settings->state, session.name, &session.site,
                                   settings->check);
  }
  if (status.ok() && !settings->check && !settings->gossip.any()) {
    status = AdoptAbandonedLedgers(site.site, session.site);
  }
  if (!status.ok()) {
    return flags->UsageError(status);
  }
  settings->dial.lookahead_bytes =
      static_cast<int>(std::clamp<int64_t>(lookahead, 1 << 16, 1 << 30));
  return std::nullopt;
}

}  // namespace parley

#include "client/program/client_program.h"

#include <algorithm>
#include <atomic>
#include <csignal>
#include <cstdlib>
#include <cstring>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "client/program/bridge_trainer.h"
#include "client/program/builtin_client.h"
#include "client/program/gossip_peer.h"
#include "client/program/last_said.h"
#include "client/program/outcome.h"
#include "client/program/rendezvous_peer.h"
#include "client/program/site_flags.h"
#include "client/rpc/coordinator_client.h"
#include "client/session/client_runs.h"
#include "client/session/config_trainer.h"
#include "client/session/site.h"
#include "client/session/survey_job.h"
#include "client/state/identity.h"
#include "common/base/clock.h"
#include "common/base/data_root.h"
#include "common/base/executor.h"
#include "common/base/flags.h"
#include "common/base/log.h"
#include "common/base/machine.h"
#include "common/base/service_manager.h"
#include "common/base/status_macros.h"
#include "common/base/stop_signals.h"
#include "common/bridge/bridge.h"
#include "common/config/own_data_form.h"
#include "common/data/source.h"
#include "common/files/output.h"
#include "common/onnx/onnx_session.h"
#include "common/rpc/address.h"
#include "common/rpc/certificate_watch.h"
#include "common/rpc/process.h"
#include "common/rpc/tls_identity.h"

namespace parley {
namespace {

constexpr char kBuiltinName[] = "parley-client";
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
    "  $ PROGRAM --server a.example:7070 --server b.example:7070 \\\n"
    "  >   --tls-ca ca.pem --state /var/lib/parley --data DATA\n"
    "  $ PROGRAM --gossip ring.textproto --peers peers.textproto --index 0 \\\n"
    "  >   --dir runs/ring-0\n"
    "\n"
    "peers.textproto lists all peers and must be identical on each of them:\n"
    "  peers { name: \"a\" address: \"a.example:7071\" }\n"
    "  peers { name: \"b\" address: \"b.example:7071\" }\n"
    "\n"
    "Ctrl-C or SIGTERM stops the client. A gossip peer first completes its\n"
    "round and tells the other peers that it is leaving; a second signal\n"
    "stops it immediately.\n"
    "\n"
    "Exit codes: 0 the run finished, or a signal stopped the client; 1 the\n"
    "run failed or was stopped, the client cannot take part in it, no\n"
    "coordinator was reachable for --max-offline seconds, or the final\n"
    "average of a gossip run failed; 2 usage error.\n";

struct Settings {
  SessionDriverOptions session;
  RendezvousPeerOptions peer;
  GossipFlags gossip;
  DialOptions dial;
  std::string own_data;  // empty: a part of the run's, or none
  std::string log;
  OnnxRuntimeOptions onnx;
  Bridge* bridge = nullptr;  // to the script that trains; null: there is none
};

// What makes one client program another.
struct Program {
  std::string name;
  std::string default_data;  // of --data
  std::string data_help;
  // Whether --data may be this, which is no part.
  std::function<absl::Status(absl::string_view data)> check_data;
  // From the settings, once they are read.
  std::function<TrainerFactory(const Settings&)> factory;
  // Sets the options that answer surveys. If null, the program declines them.
  std::function<void(const std::string& own_data, SessionDriverOptions&)>
      survey = {};
  bool has_bridge = false;  // whether it takes --bridge-fd
};

// "part:auto", "part:3", or data of one's own.
absl::Status ReadData(const Program& program, absl::string_view data,
                      Settings* settings) {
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
                        Settings* settings) {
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

// Errors are wrong usage.
absl::Status ReadSettings(const Program& program, const std::string& data,
                          const std::vector<std::string>& labels,
                          std::optional<double> max_offline,
                          const std::string& state, Settings* settings) {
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
        !state.empty()) {
      return absl::InvalidArgumentError(
          "--server, --label, --max-offline and --state cannot be combined "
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
  if (!settings->session.name.empty()) {
    PARLEY_RETURN_IF_ERROR(CheckClientName(settings->session.name));
  }
  if (max_offline) {
    if (!(*max_offline > 0)) {
      return absl::InvalidArgumentError("--max-offline must be > 0");
    }
    settings->session.max_offline = absl::Seconds(*max_offline);
  }
  if (settings->onnx.threads < 1) {
    return absl::InvalidArgumentError("--onnx-threads must be >= 1");
  }
  if (settings->session.max_model_bytes < 1) {
    return absl::InvalidArgumentError("--max-model-bytes must be >= 1");
  }
  PARLEY_RETURN_IF_ERROR(ReadLabels(labels, settings));
  // A script has its own rows, so by default it asks for no partition.
  if (settings->bridge != nullptr && data == program.default_data) {
    return absl::OkStatus();
  }
  return ReadData(program, data, settings);
}

// Of it a client holds up to two copies, and its trainer about as many.
int64_t QuarterOfMemory() { return UsableMemory() / 4; }

absl::Status Run(const Program& program, Settings settings,
                 const std::string& state, StopSignals* signals,
                 ServiceManager* manager) {
  if (!settings.log.empty()) {
    PARLEY_RETURN_IF_ERROR(LogToFile(settings.log));
  }
  if (!settings.peer.save_model.empty()) {
    PARLEY_RETURN_IF_ERROR(CheckOutputFile(settings.peer.save_model));
  }
  PARLEY_ASSIGN_OR_RETURN(settings.session.name,
                          ClientName(settings.session.name, state));
  settings.session.state_folder = state;
  settings.session.identity = MakeTlsIdentity(settings.dial.security.tls);
  LastSaid said;
  settings.session.log = said.log();
  const std::unique_ptr<Clock> clock = MakeRealClock();
  settings.peer.dial = settings.dial;
  settings.peer.state = state;
  settings.peer.max_model_bytes = settings.session.max_model_bytes;
  settings.peer.site = settings.session.site;
  settings.peer.clock = clock.get();
  std::atomic<int> peers_at_work = 0;
  settings.peer.at_work = &peers_at_work;
  ThreadPool control(1), work(1);
  TrainerFactory factory = program.factory(settings);
  if (program.survey &&
      (settings.bridge == nullptr || !settings.own_data.empty())) {
    program.survey(settings.own_data, settings.session);
  }
  PARLEY_ASSIGN_OR_RETURN(
      const std::unique_ptr<ClientRuns> runs,
      ClientRuns::Create(
          std::move(settings.session),
          {[dial = settings.dial] {
             return std::make_unique<CoordinatorClient>(dial);
           },
           clock.get(), &control, &work,
           [peer = settings.peer] { return MakeRendezvousPeer(peer); }},
          std::move(factory)));
  const CertificateWatch certificates(settings.dial.security.tls);
  Outcome outcome(signals);
  runs->Start(
      [&outcome](absl::Status status) { outcome.Set(std::move(status)); });
  ServiceBeat beat(manager, &control, [&said] { return said.text(); });
  outcome.Wait(
      beat,
      [&](const std::string& reason) {
        const bool hands_over = peers_at_work > 0;
        // A script may not know of a signal that only this process got.
        const bool unasked =
            settings.bridge != nullptr && reason == strsignal(SIGTERM);
        Log(unasked ? LogLevel::kWarning : LogLevel::kInfo,
            absl::StrCat(
                hands_over
                    ? "leaving the run (a second signal exits immediately): "
                    : "exiting: ",
                reason));
        runs->Leave(reason);
        return hands_over;
      },
      [&runs](const std::string& reason) { runs->Stop(reason); });
  return outcome.status();
}

// Returns the exit code for `status`, and reports an error.
int Finish(const absl::Status& status, Bridge* bridge) {
  if (bridge != nullptr) {
    bridge->NotifyExit(status);
  } else if (!status.ok()) {
    LogError(status.message());
  }
  return status.ok() ? EXIT_SUCCESS : EXIT_FAILURE;
}

int GossipMain(const Program& program, const Settings& settings,
               const Flags& flags) {
  absl::StatusOr<GossipPart> part =
      ReadGossipPart(settings.gossip, settings.session.name,
                     !settings.session.wants_part, settings.session.part);
  if (!part.ok()) return flags.UsageError(part.status());
  part->dial = settings.dial;
  part->max_model_bytes = settings.session.max_model_bytes;
  part->site = settings.session.site;
  part->own_data = settings.own_data;
  StopSignals signals;     // before there are threads
  ServiceManager manager;  // likewise
  absl::Status status =
      settings.log.empty() ? absl::OkStatus() : LogToFile(settings.log);
  const CertificateWatch certificates(settings.dial.security.tls);
  if (status.ok()) {
    status = RunGossipPeer(*std::move(part), program.factory(settings),
                           &signals, &manager);
  }
  return Finish(status, settings.bridge);
}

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

  // Returns null if there is no script. Errors are wrong usage.
  absl::StatusOr<std::unique_ptr<Bridge>> Open(Settings* settings) const {
    if (!socket) {
      if (features.empty() && !train_only) return nullptr;
      return absl::InvalidArgumentError(
          "--bridge-feature and --bridge-train-only require --bridge-fd");
    }
    settings->session.trainer_features = features;
    settings->session.train_only = train_only;
    PARLEY_ASSIGN_OR_RETURN(std::unique_ptr<Bridge> bridge,
                            Bridge::Create(*socket));
    settings->bridge = bridge.get();
    return bridge;
  }
};

int Main(int argc, char** argv, const Program& program) {
  TuneProcess();
  Settings settings;
  std::string state, data = program.default_data;
  std::vector<std::string> labels;
  std::optional<double> max_offline;
  int64_t lookahead = kDefaultLookaheadBytes;
  settings.session.max_model_bytes = QuarterOfMemory();
  TlsFiles& tls = settings.dial.security.tls;

  Flags flags(
      {.program = program.name,
       .arguments = "",
       .about = kAbout,
       .notes = absl::StrReplaceAll(kNotes, {{"PROGRAM", program.name}})});
  flags.Section("Connection");
  flags.Add("server", &settings.session.servers, "HOST:PORT",
            "Address of the coordinator. If repeated, the first\n"
            "one that responds is used.");
  flags.Add("max-offline", &max_offline, "SECONDS",
            "Exit if no coordinator is reachable for this long.\n"
            "Default: no limit, or 600 if the coordinator was\n"
            "stopped by SIGTERM.");
  flags.Add("lookahead", &lookahead, "BYTES",
            "Receive window for downloads over gRPC. On a fast,\n"
            "distant link, raise it to the bandwidth times the\n"
            "round-trip time. Default: 1048576, which carries\n"
            "8 MB/s at a round-trip time of 40 ms.");
  flags.Section("Identity");
  flags.Add("name", &settings.session.name, "NAME",
            "Name of this client: letters, digits, dots, dashes\n"
            "and underscores. Default: the name saved in --state,\n"
            "or else a generated one.");
  flags.Add("state", &state, "DIR",
            "Folder in which to save this client's name and the\n"
            "model tensors that it never shares.");
  flags.Add("label", &labels, "KEY=VALUE",
            "Label that describes this client to the coordinator.\n"
            "May be repeated.");
  SiteFlags site;
  flags.Section("TLS");
  site.AddTlsTo(&flags, &tls);
  flags.Add("insecure", &settings.dial.security.allow_insecure, "",
            "Allow unencrypted connections to other machines.");
  flags.Section("Data");
  flags.Add("data", &data, "DATA", program.data_help);
  flags.Add("evaluate-only", &settings.session.evaluate_only, "",
            "Never train; evaluate each model on all of this\n"
            "client's rows.");
  flags.Section("Limits");
  site.AddLimitsTo(&flags);
  flags.Add("max-model-bytes", &settings.session.max_model_bytes, "BYTES",
            "Refuse runs whose model is larger than this.\n"
            "Default: a quarter of the memory that this process\n"
            "may use.");
  flags.Section("Exported models");
  flags.Add("onnxruntime", &settings.onnx.library, "PATH",
            "The ONNX Runtime library, or its folder. Default:\n"
            "$PARLEY_ONNXRUNTIME, or else an installed copy, such\n"
            "as one that pip put next to this program.");
  flags.Add("onnx-threads", &settings.onnx.threads, "N",
            "Number of threads that run an exported model.\n"
            "Changing it can change results by rounding errors.\n"
            "Default: 1.");
  flags.Section("Gossip with a coordinator");
  flags.Add("peer-listen", &settings.peer.listen, "HOST:PORT",
            "Address on which to listen for other peers. Default:\n"
            "a free port on the interface that reaches the\n"
            "coordinator.");
  flags.Add("peer-address", &settings.peer.address, "HOST:PORT",
            "Address to advertise to other peers, if it differs\n"
            "from --peer-listen (NAT, containers). Port 0 means\n"
            "the listening port.");
  flags.Add("save-model", &settings.peer.save_model, "FILE",
            "Write the final model, the average of all peers, to\n"
            "this .safetensors file. If averaging fails, each\n"
            "peer saves its own model instead (m.safetensors\n"
            "becomes m.NAME.safetensors); combine these with\n"
            "`parley model average`.");
  flags.Section("Gossip without a coordinator");
  GossipFlags& gossip = settings.gossip;
  flags.Add("gossip", &gossip.run_file, "FILE",
            "Run file of the gossip run to join. All peers must\n"
            "use the same file, apart from data paths.");
  flags.Add("peers", &gossip.peers_file, "FILE",
            "File that lists all peers. --name or --index selects\n"
            "this peer. By default, peer N trains on partition N\n"
            "of the data.");
  flags.Add("index", &gossip.index, "N",
            "This peer's position in --peers, starting at 0.");
  flags.Add("listen", &gossip.listen, "HOST:PORT",
            "Address on which to listen for other peers. Default:\n"
            "this peer's address in --peers.");
  flags.Add("dir", &gossip.folder, "DIR",
            "Output folder for this peer's metrics.jsonl and\n"
            "model.safetensors.");
  BridgeFlags script;
  if (program.has_bridge) script.AddTo(&flags);
  flags.Section("Other");
  flags.Add("log", &settings.log, "FILE",
            "Write the log to this file instead of standard\n"
            "error. SIGHUP reopens it.");
  if (std::optional<int> code = flags.ParseMain(argc, argv)) return *code;
  const absl::StatusOr<std::unique_ptr<Bridge>> bridge = script.Open(&settings);
  if (!bridge.ok()) return flags.UsageError(bridge.status());
  SessionDriverOptions& session = settings.session;
  absl::Status status =
      site.Apply(settings.gossip.any() ? nullptr : &session.servers,
                 &session.name, &tls, &session.site);
  if (status.ok()) {
    status = ReadSettings(program, data, labels, max_offline, state, &settings);
  }
  if (!status.ok()) {
    return flags.UsageError(status);
  }
  SetOnnxRuntimeOptions(settings.onnx);
  settings.dial.lookahead_bytes =
      static_cast<int>(std::clamp<int64_t>(lookahead, 1 << 16, 1 << 30));
  if (settings.gossip.any()) return GossipMain(program, settings, flags);
  settings.session.software = absl::StrCat(program.name, " ", kVersion,
                                           *bridge ? " with a script" : "");
  settings.session.incarnation = NewIncarnation();

  StopSignals signals;     // before there are threads
  ServiceManager manager;  // likewise
  status = Run(program, std::move(settings), state, &signals, &manager);
  return Finish(status, bridge->get());
}

// ---------------------------------------------------------- the two programs

absl::Status CheckBuiltinData(absl::string_view data) {
  auto kind = ReadOwnDataForm(data);
  if (!kind.ok()) {
    return absl::InvalidArgumentError(absl::StrCat(
        "--data: ", kind.status().message(), ", or part:auto, part:NUMBER"));
  }
  for (const std::string& path : PathsOf({.kind = *std::move(kind)})) {
    const absl::Status found = DataPath::Find(path).status();
    if (absl::IsPermissionDenied(found)) {
      return absl::InvalidArgumentError(
          absl::StrCat("--data: ", found.message()));
    }
  }
  return absl::OkStatus();
}

// A custom program's own data: any text, and none is fine.
absl::Status CheckAnyData(absl::string_view) { return absl::OkStatus(); }

}  // namespace

int BuiltinClientMain(int argc, char** argv) {
  return Main(
      argc, argv,
      {.name = kBuiltinName,
       .default_data = "part:auto",
       .data_help =
           absl::StrCat("Data to train on: part:auto (the default) for a\n"
                        "partition that the coordinator assigns, part:N for\n"
                        "partition N, or local data in one of these forms:\n",
                        absl::StrReplaceAll(OwnDataForms(),
                                            {{", ", "\n"},
                                             {"[,separator", "\n  [,separator"},
                                             {"[,decimal", "\n  [,decimal"},
                                             {"[,header", "\n  [,header"},
                                             {"[,dates", "\n  [,dates"},
                                             {"[,rename", "\n  [,rename"},
                                             {"[,replace", "\n  [,replace"}})),
       .check_data = CheckBuiltinData,
       .factory = [](const Settings& settings) -> TrainerFactory {
         if (Bridge* const bridge = settings.bridge) {
           return
               [bridge](const v1::RunConfig& config, std::optional<int32_t>) {
                 return MakeBridgeTrainer(bridge, config);
               };
         }
         return [own_data = settings.own_data,
                 only = settings.session.evaluate_only](
                    const v1::RunConfig& config, std::optional<int32_t> part) {
           return MakeConfigTrainer(config, part, own_data, only);
         };
       },
       .survey = AnswerSurveysFrom,
       .has_bridge = true});
}

namespace {

using MakeForRun = std::function<absl::StatusOr<std::unique_ptr<Trainer>>(
    const v1::RunConfig& config, const TrainerSetup& setup)>;

int OwnClientMain(int argc, char** argv, const MakeForRun& make) {
  const absl::string_view path = argc > 0 ? argv[0] : "client";
  return Main(
      argc, argv,
      {.name = std::string(path.substr(path.rfind('/') + 1)),
       .default_data = "",
       .data_help = "Data to train on, in a form that this program\n"
                    "defines. part:N requests partition N of the run's\n"
                    "data; with part:auto, the coordinator assigns one.",
       .check_data = CheckAnyData,
       .factory = [&make](const Settings& settings) -> TrainerFactory {
         return
             [&make, client = settings.session.name, data = settings.own_data,
              only = settings.session.evaluate_only](
                 const v1::RunConfig& config, std::optional<int32_t> part) {
               return make(config, {.run = config.name(),
                                    .client = client,
                                    .data = data,
                                    .part = part,
                                    .parts = config.data().partition().parts(),
                                    .evaluate_only = only});
             };
       }});
}

}  // namespace

int ClientMain(int argc, char** argv, MakeTrainer make_trainer) {
  return OwnClientMain(argc, argv,
                       [&](const v1::RunConfig&, const TrainerSetup& setup) {
                         return make_trainer(setup);
                       });
}

int RowsClientMain(int argc, char** argv, GetRows get_rows) {
  return OwnClientMain(
      argc, argv,
      [&](const v1::RunConfig& config, const TrainerSetup& setup)
          -> absl::StatusOr<std::unique_ptr<Trainer>> {
        PARLEY_ASSIGN_OR_RETURN(const RowsInMemory rows, get_rows(setup));
        return MakeRowsTrainer(config, rows, setup.evaluate_only);
      });
}

}  // namespace parley

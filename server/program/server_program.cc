#include "server/program/server_program.h"

#include <signal.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/time/clock.h"
#include "common/base/clock.h"
#include "common/base/data_root.h"
#include "common/base/executor.h"
#include "common/base/flags.h"
#include "common/base/log.h"
#include "common/base/own_user.h"
#include "common/base/queue_models.h"
#include "common/base/service_manager.h"
#include "common/base/status_macros.h"
#include "common/base/stop_signals.h"
#include "common/bridge/bridge.h"
#include "common/certs/online_authority.h"
#include "common/certs/page_passwords.h"
#include "common/config/run_text.h"
#include "common/features/rules/fault_rules.h"
#include "common/files/file_io.h"
#include "common/files/output.h"
#include "common/files/private_file.h"
#include "common/rpc/old_grpc.h"
#include "common/rpc/process.h"
#include "common/rpc/tls/certificate_watch.h"
#include "common/rpc/tls/key_material.h"
#include "common/rpc/tls/public_key.h"
#include "common/setup/facts.h"
#include "common/setup/load.h"
#include "common/setup/probe_data.h"
#include "server/access/access_files.h"
#include "server/aggregators/script_functions.h"
#include "server/host/address_file.h"
#include "server/host/endpoint.h"
#include "server/host/run_host.h"
#include "server/host/site_file.h"
#include "server/http/http_server.h"
#include "server/program/authority_follower.h"
#include "server/program/leadership.h"
#include "server/program/local_clients.h"
#include "server/program/remembered_flags.h"
#include "server/program/server_settings.h"
#include "server/program/service_status.h"
#include "server/round/run_model.h"
#include "server/rpc/admin_socket.h"
#include "server/rpc/server.h"
#include "server/store/resumed_run.h"
#include "server/store/run_store.h"

namespace parley {
namespace {

constexpr char kAbout[] =
    "Coordinate a run: register clients, send them tasks, aggregate their "
    "updates,\n"
    "evaluate the model and save it. Exits when the run ends. With --queue, "
    "execute\n"
    "the runs submitted by `parley submit`, in order, until stopped.\n";
constexpr char kNotes[] =
    "Files in the run folder (with --queue, in NAME-N under --dir):\n"
    "  written.textproto    the run file as written, with --set applied\n"
    "  run.textproto        the run file with all defaults filled in\n"
    "  endpoint.json        the coordinator's addresses and security settings\n"
    "  sites.jsonl          the known sites (with --queue, in --dir itself)\n"
    "  best.safetensors     the best model so far\n"
    "  model.safetensors    the final model\n"
    "The folder also holds journal, metrics.jsonl, checkpoint-* and log; "
    "address,\n"
    "http-address and admin.socket while the coordinator runs; and status.json "
    "and\n"
    "report.html once the run has ended.\n"
    "\n"
    "Examples:\n"
    "  $ PROGRAM --run-file examples/fashion_fedavg.textproto\n"
    "  $ PROGRAM --run-file my.textproto --set stop.rounds=50 --dir /data/run "
    "\\\n"
    "  >   --resume --listen 0.0.0.0:7070 --tls-cert server.pem --tls-key "
    "key.pem\n"
    "  $ PROGRAM --resume --dir /data/run\n"
    "  $ PROGRAM --queue --dir runs --at-once 2\n"
    "\n"
    "The first Ctrl-C stops the run and writes its files; a second exits\n"
    "immediately. SIGTERM does the same, but tells the clients to wait for a\n"
    "coordinator that is restarted with --resume in the same folder. If "
    "clients are\n"
    "disconnected when the run ends, or if a finished run is resumed, the\n"
    "coordinator waits up to 20 s to tell them that the run is over.\n"
    "With --queue, the first signal suspends the runs. The next start in the "
    "same\n"
    "folder resumes them from their last checkpoints and keeps the queued "
    "runs.\n"
    "Exit codes: 0 the run finished, or the queue was shut down; 1 the run "
    "failed,\n"
    "or the peers of a gossip run ended with different models; 2 invalid usage "
    "or\n"
    "run file; 3 the run was stopped by a signal or by `parley stop`.\n";

constexpr int kExitStopped = 3;
// For calls to end that are open when the run is over.
constexpr absl::Duration kGrace = absl::Seconds(2);

// Beside the clients': of people and scripts, and of those not registered yet.
constexpr int kSpareConnections = 1100;

// Where clients find a server that was told to listen at `listen` and got
// `port`.
std::string AddressOf(const std::string& listen, int port) {
  if (absl::StartsWith(listen, "unix:")) return listen;
  return absl::StrCat(listen.substr(0, listen.rfind(':')), ":", port);
}

// In seconds since 1970; 0 if the coordinator has no certificate.
int64_t CertificateEnd(const TlsFiles& files) {
  if (files.empty()) return 0;
  const auto keys = LatestKeys(files);
  return keys.ok() ? absl::ToUnixSeconds((*keys)->end) : 0;
}

void WarnOfKeyType(const TlsFiles& files) {
  const auto keys = LatestKeys(files);
  if (!keys.ok() || (*keys)->key.empty()) return;
  const std::string warning =
      KeyTypeWarning(ParsePrivateKey((*keys)->key).get());
  if (!warning.empty()) LogWarning("--tls-key ", files.key, ": ", warning);
}

// Does nothing without --authority.
absl::Status RenewOwnCertificate(const ServerSettings& settings) {
  if (settings.authority.empty()) return absl::OkStatus();
  PARLEY_ASSIGN_OR_RETURN(const auto keys,
                          LatestKeys(settings.rpc.security.tls));
  return RenewCoordinator(
      settings.authority,
      SubjectOf(ParseCertificates(keys->cert)[0].get()).name, absl::Now());
}

// The live view of the host's runs, where one is wanted.
struct LiveView {
  std::unique_ptr<HttpServer> server;
  std::unique_ptr<AddressFile> address_file;
};

absl::StatusOr<LiveView> StartLiveView(const ServerSettings& settings,
                                       LiveSource* runs, SiteDirectory* sites,
                                       Access* access) {
  LiveView view;
  if (settings.http.empty()) return view;
  HttpServer::Options options;
  options.address = settings.http;
  options.security = settings.rpc.security;
  options.token_file = settings.http_token;
  options.tokens_read_models = settings.http_models;
  options.host_names = settings.http_hosts;
  options.sites = [sites](const RunViewer& viewer) {
    return sites->List(viewer);
  };
  options.is_operator = [access](const std::string& name,
                                 const std::string& certificate) {
    return access->ViewerOf({name, certificate}).is_operator;
  };
  options.may_view = [access](const std::string& name) {
    return access->MayView(name);
  };
  options.is_revoked = [tls = settings.rpc.security.tls,
                        authority = settings.authority,
                        tokens = settings.http_token](const std::string& name) {
    return IsRevokedUser(name, tls, authority, tokens);
  };
  options.role_may_view = [access](const std::string& certificate) {
    return access->RoleMayView(certificate);
  };
  options.on_refusal = [access](const std::string& name,
                                const std::string& host,
                                const std::string& reason) {
    access->RecordRefusal({.name = name, .address = host}, "", reason);
  };
  options.anyone_may_read_models = [access] {
    return access->Decide({}, Action::kView).ok();
  };
  options.on_model_read = [access](const std::string& name,
                                   const std::string& host,
                                   const std::string& run) {
    access->Record("read", {.name = name, .address = host}, run,
                   "the run's model, on the live page");
  };
  PARLEY_ASSIGN_OR_RETURN(view.server, HttpServer::Start(options, runs));
  const std::string address = AddressOf(settings.http, view.server->port());
  view.address_file =
      std::make_unique<AddressFile>(settings.folder, kHttpAddressFile);
  PARLEY_RETURN_IF_ERROR(view.address_file->Write(address));
  LogInfo("live at ", view.server->scheme(), "://", address);
  return view;
}

absl::Status TellReady(int fd, const std::string& address) {
  if (fd < 0) return absl::OkStatus();
  const std::string line = absl::StrCat(address, "\n");
  const bool told =
      write(fd, line.data(), line.size()) == static_cast<ssize_t>(line.size());
  const int error = errno;
  close(fd);
  if (told) return absl::OkStatus();
  return absl::ErrnoToStatus(error, absl::StrCat("--ready-fd ", fd));
}

// Waits until the run is over; the first signal calls `stop`.
void WaitForEnd(const std::atomic<bool>& over, StopSignals& signals,
                ServiceBeat& beat, absl::FunctionRef<void(int signal)> stop) {
  bool stopping = false;
  while (!over) {
    const int signal = signals.Wait(beat.every());
    if (signal == 0) {
      beat.Beat();
      continue;
    }
    if (std::exchange(stopping, true)) {
      LogWarning("exiting immediately on a second signal: ", strsignal(signal));
      std::_Exit(kExitStopped);
    }
    beat.TellStopping();
    stop(signal);
  }
  if (!stopping) beat.TellStopping();
}

// How the program ends: its exit code, and the status that a script is told.
struct ServerExit {
  int code = EXIT_SUCCESS;
  absl::Status status = absl::OkStatus();
};

// Serves `run`, or the queue where there is none. `bridge` may be null.
absl::StatusOr<ServerExit> Run(ServerSettings settings,
                               std::optional<WrittenRun> run, Bridge* bridge,
                               AccessFiles& access, StopSignals& signals,
                               ServiceManager& manager) {
  // What is wrong with these is told before the data is read, which may take
  // minutes.
  PARLEY_RETURN_IF_ERROR(CheckOutputFolder(settings.folder));
  // The certificate may have expired while the coordinator was down.
  PARLEY_RETURN_IF_ERROR(RenewOwnCertificate(settings));
  PARLEY_ASSIGN_OR_RETURN(
      const auto credentials,
      MakeServerCredentials(settings.rpc.address, settings.rpc.security));
  WarnOfKeyType(settings.rpc.security.tls);
  std::unique_ptr<Leadership> leadership;
  if (settings.standby) {
    PARLEY_ASSIGN_OR_RETURN(auto election, settings.MakeElection());
    std::vector<std::string> addresses = settings.listen;
    addresses.push_back(settings.http);
    PARLEY_ASSIGN_OR_RETURN(
        leadership, Leadership::Await(settings.folder, std::move(election),
                                      signals, &manager, addresses));
    if (leadership == nullptr) return ServerExit{};
    PARLEY_RETURN_IF_ERROR(CheckNoNewGuards(settings));
    PARLEY_RETURN_IF_ERROR(RenewOwnCertificate(settings));
  }
  PARLEY_RETURN_IF_ERROR(Listener::Open(settings.listen, 0).status());
  std::optional<v1::RunConfig> config;
  std::string written;
  Watchdog* const watchdog = leadership ? leadership->watchdog() : nullptr;
  if (run) {
    PARLEY_ASSIGN_OR_RETURN(
        ResumedRun resumed,
        ResumeRun(settings.folder, settings.run_file, settings.sets, *run));
    config = std::move(resumed.config);
    written = std::move(resumed.text);
    absl::StatusOr<DataFacts> facts;
    manager.TellStatus("reading the data");
    PrepareUnlessStopped(signals, "reading the data", kExitStopped, [&] {
      const Watchdog::Scope scope(watchdog, Watchdog::kLong, "reading data");
      const absl::Status matched = HasBegun(settings.folder)
                                       ? absl::OkStatus()
                                       : MatchStartModel(&*config);
      facts = matched.ok() ? ProbeData(*config) : matched;
    });
    PARLEY_RETURN_IF_ERROR(facts.status());
    StateFacts(*facts, &*config);
  }
  const std::unique_ptr<Clock> clock = MakeRealClock();
  WatchedPool control(1, watchdog, Watchdog::kBrief, "the event loop");
  WatchedPool setup(1, watchdog, Watchdog::kLong, "the queue");
  WatchedPool work(static_cast<int>(settings.threads), watchdog,
                   Watchdog::kLong, "a run's work");
  std::atomic<bool> over = false;
  v1::RunStatus end;  // once over
  RunHostOptions options;
  if (!config) options.folder = settings.folder;
  options.at_once = static_cast<int>(settings.at_once.value_or(1));
  options.max_clients =
      static_cast<int>(settings.max_clients.value_or(options.max_clients));
  options.keep_runs = settings.keep_runs;
  options.has_certificates = !settings.rpc.security.tls.ca.empty();
  if (std::error_code ignored; !settings.apps.empty())
    options.apps = std::filesystem::absolute(settings.apps, ignored);
  options.on_expired = [&access](const std::string& run,
                                 const RemovedRun& removed) {
    access.access()->Record("removed", {}, run,
                            absl::StrCat("--keep-runs: ", removed.summary));
  };
  options.strategies = std::move(settings.strategies);
  options.bridge = bridge;
  options.clock = clock.get();
  options.control = &control;
  options.work = &work;
  options.setup = &setup;
  options.on_unstartable = [&access](const v1::RunStatus& run) {
    access.access()->RecordRefusal(
        {.name = run.submitted_by()}, run.run(),
        absl::StrCat("the run cannot start: ", run.detail()));
  };
  if (config) {
    options.on_end = [&](const v1::RunStatus& status) {
      end = status;
      over = true;
      signals.Wake();
    };
  }
  // A client of several runs has a connection for each, and one that waits.
  settings.rpc.max_connections =
      kSpareConnections + (config
                               ? config->limits().clients()
                               : options.max_clients * (options.at_once + 1));
  // The host's sessions report to the directory until the host is gone.
  std::optional<SiteDirectory> directory;
  PARLEY_ASSIGN_OR_RETURN(const std::unique_ptr<RunHost> host,
                          RunHost::Create(std::move(options)));
  const auto wait = [&] { return signals.Wait(absl::Seconds(1)) == 0; };
  if (config) {
    PARLEY_RETURN_IF_ERROR(WriteWhenThereIsRoom(
        [&] {
          absl::Status hosted;
          PrepareUnlessStopped(signals, "loading the run", kExitStopped, [&] {
            const Watchdog::Scope scope(watchdog, Watchdog::kLong, "loading");
            hosted = host->Host(*config, settings.folder, settings.resume);
          });
          return hosted;
        },
        wait));
    if (!written.empty()) {
      const std::string path = absl::StrCat(settings.folder, "/", kWrittenFile);
      PARLEY_RETURN_IF_ERROR(WriteWhenThereIsRoom(
          [&] { return ReplaceFile(path, written); }, wait));
    }
  }
  SiteDirectory& sites = directory.emplace(SiteDirectory::Options{
      .runs = [&host] { return host->Runs(); },
      .certificate_end =
          [&settings] { return CertificateEnd(settings.rpc.security.tls); }});
  const SiteFile site_file(settings.folder, &sites);
  PARLEY_ASSIGN_OR_RETURN(
      const std::unique_ptr<RpcServer> server,
      RpcServer::Start(settings.rpc, host.get(), host.get(), access.access(),
                       &sites, settings.authority, settings.standby));
  const std::string address = AddressOf(settings.rpc.address, server->port());
  PARLEY_RETURN_IF_ERROR(settings.TellEndpoint(address));
  PARLEY_ASSIGN_OR_RETURN(auto follow_authority,
                          AuthorityFollower(settings, access.access()));
  const AccessWatch access_watch(&access, std::move(follow_authority));
  const CertificateWatch certificates(
      settings.rpc.security.tls,
      [&](const std::atomic<bool>*) { return RenewOwnCertificate(settings); });
  if (const int min = config ? config->cohort().min() : 0;
      server->room() < min && settings.local_clients == nullptr) {
    return absl::FailedPreconditionError(absl::StrCat(
        "the open-file limit allows only about ", server->room(),
        " connections, but the run needs ", min,
        " clients to start (cohort.min); raise the limit with ulimit -n"));
  }
  const absl::StatusOr<std::unique_ptr<AdminSocket>> admin =
      AdminSocket::Open(settings.folder, host.get(),
                        settings.rpc.max_connections, access.access(), &sites);
  if (!admin.ok()) {  // on a file system without sockets
    LogWarning("cannot create the admin socket in ", settings.folder, ": ",
               admin.status().message(),
               "; `parley watch` and `parley stop` will need the same address "
               "and TLS flags as clients");
  }
  std::optional<AddressFile> address_file;
  if (!config) {  // a run's own is the host's
    address_file.emplace(settings.folder, kAddressFile);
    PARLEY_RETURN_IF_ERROR(WriteWhenThereIsRoom(
        [&] { return address_file->Write(address); }, wait));
  }
  LogInfo(config ? absl::StrCat("run ", config->name()) : "the queue",
          " is listening on ", address, ", folder ", settings.folder);
  WarnOfOldGrpc(address);
  for (const std::string& further : settings.rpc.further_addresses) {
    LogInfo("also accepting connections on ", further);
  }
  PARLEY_ASSIGN_OR_RETURN(
      const LiveView live,
      StartLiveView(settings, host.get(), &sites, access.access()));
  PARLEY_RETURN_IF_ERROR(
      WriteWhenThereIsRoom([&] { return host->Start(address); }, wait));
  LocalClients* const local_clients = settings.local_clients;
  const absl::Cleanup stop_clients = [local_clients] {
    if (local_clients != nullptr) local_clients->Stop();
  };
  if (local_clients != nullptr) {
    PARLEY_RETURN_IF_ERROR(
        local_clients->Start({&*config, settings.folder, host.get(),
                              clock.get(), &control, bridge}));
  }
  PARLEY_RETURN_IF_ERROR(
      TellReady(static_cast<int>(settings.ready_fd), address));
  ServiceBeat beat(&manager, &control,
                   [&] { return ServiceStatus(host->Runs(), !config); });

  if (leadership != nullptr) leadership->OnServing();
  bool suspended = false;
  WaitForEnd(over, signals, beat, [&](int signal) {
    const std::string reason = StopSignals::Reason(signal);
    if (config && signal != SIGINT) {
      // As service managers do it, who start it again.
      suspended = true;
      host->Suspend(absl::StrCat("stopped: ", reason));
    } else if (config) {
      (void)host->Stop("", absl::StrCat("stopped: ", reason));  // is there
    } else {
      LogInfo("shutting down: ", reason,
              "; restart in the same folder to resume the runs");
      // Data may be being read, for long.
      host->Shutdown(absl::StrCat("coordinator shutdown: ", reason), [&] {
        over = true;
        signals.Wake();
      });
    }
  });
  if (leadership != nullptr) leadership->OnStopping();
  if (live.server != nullptr) live.server->Shutdown();
  server->Shutdown(kGrace);
  if (admin.ok()) (*admin)->Shutdown(kGrace);
  if (leadership != nullptr && config && !suspended) {
    PARLEY_RETURN_IF_ERROR(leadership->DismissStandbys());
  }
  if (!config || end.state() == v1::FINISHED) return ServerExit{};
  return end.state() == v1::STOPPED
             ? ServerExit{kExitStopped, absl::CancelledError(end.detail())}
             : ServerExit{EXIT_FAILURE, absl::AbortedError(end.detail())};
}

// `parley certs revoke` writes crl.pem beside ca.pem.
void UseListsBesideAuthority(TlsFiles& tls) {
  if (tls.ca.empty() || !tls.crl.empty()) return;
  const auto lists = std::filesystem::path(tls.ca).replace_filename("crl.pem");
  if (std::error_code ignored; std::filesystem::exists(lists, ignored))
    tls.crl = lists.string();
}

absl::StatusOr<std::unique_ptr<AccessFiles>> OpenAccess(
    const ServerSettings& settings) {
  const TlsFiles& tls = settings.rpc.security.tls;
  if (!tls.crl.empty() && tls.ca.empty()) {
    return absl::InvalidArgumentError(
        "--tls-crl requires --tls-ca, without which clients present no "
        "certificates");
  }
  if (!settings.authority.empty() && (tls.crl.empty() || tls.cert.empty())) {
    return absl::InvalidArgumentError(
        "--authority requires --tls-ca, --tls-cert, --tls-key and --tls-crl; "
        "`parley serve` sets them all");
  }
  if (!settings.policy.empty() && tls.ca.empty()) {
    LogWarning(
        "--policy matches certificate names, but without --tls-ca clients "
        "present no certificates: every caller has the empty name \"\"");
  }
  if (!settings.policy.empty() && settings.queue &&
      settings.data_root.empty()) {
    LogWarning(
        "--data-root is not set: anyone who may submit runs can make the "
        "coordinator read any of its files as data");
  }
  return AccessFiles::Open(
      {.policy = settings.policy, .audit = settings.audit, .tls = tls});
}

// Checks the settings, reads the run file and serves. `bridge` may be null.
ServerExit SetUpAndRun(const Flags& flags, ServerSettings& settings,
                       Bridge* bridge) {
  const auto usage_error = [&flags](const absl::Status& status) {
    return ServerExit{flags.UsageError(status),
                      absl::InvalidArgumentError(status.message())};
  };
  if (settings.standby) {
    settings.resume |= !settings.queue;
  } else if (settings.resume && settings.run_file.empty() &&
             !settings.folder.empty()) {
    settings.run_file = absl::StrCat(settings.folder, "/", kRunFile);
  }
  if (absl::Status status = settings.Check(); !status.ok()) {
    return usage_error(status);
  }
  // Before the run file is read, which names files, where the folder is known.
  const auto take_up = [&] {
    const absl::Status status = settings.TakeUpEndpoint();
    return status.ok() ? SetDataRoot(settings.data_root) : status;
  };
  const bool has_folder = !settings.folder.empty();
  if (absl::Status status =
          has_folder ? take_up() : SetDataRoot(settings.data_root);
      !status.ok()) {
    return usage_error(status);
  }
  const OwnModels own(has_folder ? settings.folder : "runs");
  std::optional<WrittenRun> run;
  if (!settings.queue) {
    absl::StatusOr<WrittenRun> loaded =
        LoadWrittenRun(settings.run_file, settings.sets);
    if (!loaded.ok()) return usage_error(loaded.status());
    run = *std::move(loaded);
    if (absl::Status status = CheckHasNoFaults(run->config); !status.ok()) {
      return usage_error(status);
    }
    if (absl::Status status =
            CheckNeedsNoScript(run->config, settings.strategies);
        bridge == nullptr && !status.ok()) {
      return usage_error(status);
    }
  }
  if (!has_folder) {
    settings.folder = run ? absl::StrCat("runs/", run->config.name()) : "runs";
    if (absl::Status status = take_up(); !status.ok()) {
      return usage_error(status);
    }
  }

  if (settings.queue) SetQueueFolder(settings.folder);

  // By now, an empty flag has the value that the folder remembers, if any.
  if (absl::Status status = flags.CheckNotEmpty(
          {"policy", "tls-ca", "tls-crl", "data-root", "http-token", "lease"});
      !status.ok()) {
    return usage_error(status);
  }
  if (settings.own_user) AdmitOnlyOwnUser();
  UseListsBesideAuthority(settings.rpc.security.tls);
  const absl::StatusOr<std::unique_ptr<AccessFiles>> access =
      OpenAccess(settings);
  if (!access.ok()) return usage_error(access.status());

  SetFailedHandshakeHandler([&access](const std::string& reason) {
    (*access)->access()->RecordRefusal({}, "",
                                       absl::StrCat("TLS handshake: ", reason));
  });

  // For logrotate, as with --log: it ends nothing.
  if (!settings.audit.empty()) std::signal(SIGHUP, SIG_IGN);
  StopSignals signals;     // before there are threads
  ServiceManager manager;  // likewise
  absl::StatusOr<ServerExit> ended;
  // The folder of `parley serve` is private already, and may have a group.
  const absl::Status closed = settings.authority.empty()
                                  ? MakePrivateFolder(settings.folder)
                                  : absl::OkStatus();
  if (absl::Status status =
          settings.log.empty() ? absl::OkStatus() : LogToFile(settings.log);
      !status.ok()) {
    ended = status;
  } else if (!closed.ok() && !IsDiskFull(closed)) {
    ended = closed;
  } else {
    ended = Run(std::move(settings), std::move(run), bridge, **access, signals,
                manager);
  }
  SetFailedHandshakeHandler(nullptr);
  if (ended.ok()) return *ended;
  LogError(ended.status().message());
  return {EXIT_FAILURE, ended.status()};
}

int MainWith(int argc, char** argv, ServerSettings settings) {
  TuneProcess();
  BoundReceiveBuffers();
  const absl::string_view path = argc > 0 ? argv[0] : "parley-server";
  const std::string program(path.substr(path.rfind('/') + 1));
  Flags flags({.program = program,
               .arguments = "",
               .about = kAbout,
               .notes = absl::StrReplaceAll(kNotes, {{"PROGRAM", program}})});
  settings.AddTo(&flags);
  if (std::optional<int> code = flags.ParseMain(argc, argv)) return *code;
  if (settings.local_clients != nullptr &&
      (settings.queue || !settings.bridge_fd)) {
    return flags.UsageError(
        absl::InvalidArgumentError("hosting clients requires --bridge-fd, and "
                                   "cannot be combined with --queue"));
  }
  if (!settings.bridge_fd) return SetUpAndRun(flags, settings, nullptr).code;
  const auto bridge = Bridge::Create(*settings.bridge_fd);
  if (!bridge.ok()) return flags.UsageError(bridge.status());
  const ServerExit ended = SetUpAndRun(flags, settings, bridge->get());
  // The bridge raises it if the script hangs up at once on this notice.
  std::signal(SIGTERM, SIG_IGN);
  (*bridge)->NotifyExit(ended.status);
  return ended.code;
}

}  // namespace

int ServerMain(int argc, char** argv, std::vector<CustomStrategy> strategies) {
  ServerSettings settings;
  settings.strategies = std::move(strategies);
  return MainWith(argc, argv, std::move(settings));
}

int LocalServerMain(int argc, char** argv, LocalClients* clients) {
  ServerSettings settings;
  settings.local_clients = clients;
  return MainWith(argc, argv, std::move(settings));
}

}  // namespace parley

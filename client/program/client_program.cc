#include "client/program/client_program.h"

#include <atomic>
#include <csignal>
#include <cstdlib>
#include <cstring>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/time/clock.h"
#include "client/program/app_trainer.h"
#include "client/program/bridge_dp_sgd.h"
#include "client/program/bridge_trainer.h"
#include "client/program/builtin_client.h"
#include "client/program/check/checks.h"
#include "client/program/client_flags.h"
#include "client/program/gossip_peer.h"
#include "client/program/hooks.h"
#include "client/program/last_said.h"
#include "client/program/next_check_in.h"
#include "client/program/outcome.h"
#include "client/program/rendezvous_peer.h"
#include "client/rpc/coordinator_client.h"
#include "client/session/client_runs.h"
#include "client/session/config_trainer.h"
#include "client/session/hooks.h"
#include "client/session/run_data.h"
#include "client/session/site_apps.h"
#include "client/state/identity.h"
#include "common/base/clock.h"
#include "common/base/data_root.h"
#include "common/base/executor.h"
#include "common/base/flags.h"
#include "common/base/log.h"
#include "common/base/service_manager.h"
#include "common/base/status_macros.h"
#include "common/base/stop_signals.h"
#include "common/bridge/bridge.h"
#include "common/data/source.h"
#include "common/files/file_io.h"
#include "common/files/output.h"
#include "common/files/private_file.h"
#include "common/rpc/member_client.h"
#include "common/rpc/process.h"
#include "common/rpc/tls/certificate_watch.h"
#include "common/rpc/tls/tls_identity.h"
#include "common/setup/own_data_form.h"

namespace parley {
namespace {

constexpr char kBuiltinName[] = "parley-client";

// Returns false if the coordinator has told the device to return later.
bool PrepareCheckIn(ClientSettings& settings) {
  const NextCheckIn next = ReadNextCheckIn(settings.state, absl::Now());
  if (next.wait > absl::ZeroDuration()) {
    LogInfo("the next check-in is due in ",
            absl::FormatDuration(absl::Ceil(next.wait, absl::Seconds(1))));
    return false;
  }
  // The process would not last for a refresh in the background.
  const TlsFiles& tls = settings.dial.security.tls;
  if (IsNewDay(settings.session.name, next.left, absl::Now()) ||
      IsRenewalDue(tls)) {
    const absl::Status refreshed =
        RefreshKit(tls, {.addresses = settings.given_servers});
    if (!refreshed.ok())
      LogWarning("cannot refresh the kit: ", refreshed.message());
  }
  settings.session.pace = next.pace;
  settings.session.on_away = [state = settings.state](const CheckInPace& pace) {
    const absl::Status written = WriteNextCheckIn(state, absl::Now(), pace);
    if (!written.ok()) LogWarning(written.message());
  };
  return true;
}

absl::Status Run(const ClientProgram& program, ClientSettings settings,
                 StopSignals* signals, ServiceManager* manager) {
  const std::string& state = settings.state;
  if (!settings.log.empty()) {
    PARLEY_RETURN_IF_ERROR(LogToFile(settings.log));
  }
  if (!settings.peer.save_model.empty()) {
    PARLEY_RETURN_IF_ERROR(CheckOutputFile(settings.peer.save_model));
  }
  PARLEY_ASSIGN_OR_RETURN(settings.session.name,
                          ClientName(settings.session.name, state));
  if (settings.session.once && !PrepareCheckIn(settings)) {
    return absl::OkStatus();
  }
  for (const std::string& warning : DatasetWarnings(settings)) {
    LogWarning(warning);
  }
  settings.session.state_folder = state;
  settings.session.save_model = settings.peer.save_model;
  settings.session.saves_final_model =
      !settings.peer.save_model.empty() ||
      !(state.empty() || settings.peer.no_results);
  settings.session.own_data = settings.own_data;
  settings.session.identity = MakeTlsIdentity(settings.dial.security.tls);
  settings.session.trains_on_any_thread = program.trains_on_any_thread;
  // A script announces its own features.
  settings.session.has_final_loss =
      program.has_final_loss && settings.bridge == nullptr;
  ProgramHooks::Services services;
  PARLEY_RETURN_IF_ERROR(HooksOf<ProgramHooks>().start(settings, services));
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
  } else if (settings.bridge != nullptr) {
    settings.session.count =
        std::bind_front(CountScriptsUnits, settings.bridge.get(), /*part=*/0);
  }
  // A device refreshes its kit once a day, as that needs another connection.
  std::atomic<int64_t> device_until = settings.session.once ? INT64_MAX : 0;
  if (!settings.session.once) {
    settings.session.on_away = [&device_until](const CheckInPace& pace) {
      device_until = absl::ToUnixSeconds(absl::Now() + 2 * pace.longest);
    };
  }
  auto wants_refresh = [&device_until, name = settings.session.name,
                        asked = absl::Now()]() mutable {
    const absl::Time earlier = std::exchange(asked, absl::Now());
    return absl::ToUnixSeconds(asked) > device_until ||
           IsNewDay(name, earlier, asked);
  };
  const TlsFiles& tls = settings.dial.security.tls;
  CertificateWatch certificates(tls, [&](const std::atomic<bool>* stopping) {
    if (!wants_refresh() && !IsRenewalDue(tls)) return absl::OkStatus();
    return RefreshKit(
        tls, {.addresses = settings.given_servers, .stopping = stopping});
  });
  if (ReadKit(tls.kit).value_or(Kit()).renews) {
    settings.session.refresh_kit = [&certificates] { certificates.Wake(); };
  }
  if (settings.given_servers.empty() && !tls.kit.empty()) {
    settings.session.current_servers = [&tls] {
      return ReadKit(tls.kit).value_or(Kit()).servers;
    };
  }
  // The relay of a gossip run follows the sessions to a standby.
  Mutex server_mu;
  std::string server;
  const auto on_dial = [&](const std::string& address) {
    MutexLock lock(server_mu);
    server = address;
  };
  settings.peer.coordinator = [&] {
    MutexLock lock(server_mu);
    return server;
  };
  PARLEY_ASSIGN_OR_RETURN(
      const std::unique_ptr<ClientRuns> runs,
      ClientRuns::Create(
          std::move(settings.session),
          {[dial = settings.dial, &on_dial] {
             return std::make_unique<CoordinatorClient>(dial, on_dial);
           },
           clock.get(), &control, &work,
           [peer = settings.peer] { return MakeRendezvousPeer(peer); }},
          std::move(factory)));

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

int GossipMain(const ClientProgram& program, const ClientSettings& settings,
               const Flags& flags) {
  absl::StatusOr<GossipPart> part =
      ReadGossipPart(settings.gossip, settings.session.name,
                     !settings.session.wants_part, settings.session.part);
  if (!part.ok()) return flags.UsageError(part.status());
  part->dial = settings.dial;
  part->max_model_bytes = settings.session.max_model_bytes;
  absl::StatusOr<RunData> data =
      DataForRun(settings.session.site, settings.own_data, part->config,
                 settings.session.name);
  if (!data.ok()) return flags.UsageError(data.status());
  part->site = data->site;
  part->state_folder = settings.state;
  part->dial.pinned_keys = PinnedKeysOf(data->site);
  part->own_data = data->spec;
  TrainerFactory factory = program.factory(settings);
  ProgramHooks::Services services;
  const absl::Status overseen = HooksOf<ProgramHooks>().oversee_peer(
      settings, *data, *part, factory, services);
  if (!overseen.ok()) return Finish(overseen, settings.bridge.get());
  StopSignals signals;     // before there are threads
  ServiceManager manager;  // likewise
  absl::Status status =
      settings.log.empty() ? absl::OkStatus() : LogToFile(settings.log);
  const TlsFiles& tls = settings.dial.security.tls;
  const CertificateWatch certificates(
      tls, [&](const std::atomic<bool>* stopping) {
        return RefreshKit(tls, {.stopping = stopping});
      });
  if (status.ok()) {
    status = RunGossipPeer(*std::move(part), factory, &signals, &manager);
  }
  return Finish(status, settings.bridge.get());
}

int Main(int argc, char** argv, const ClientProgram& program) {
  TuneProcess();
  Flags flags(ClientHelpText(program));
  ClientSettings settings;
  if (const std::optional<int> code =
          ParseClientFlags(argc, argv, program, &flags, &settings)) {
    return *code;
  }
  if (settings.check) return RunChecks(program, settings);
  for (const std::string& folder : {settings.state, settings.gossip.folder}) {
    if (folder.empty()) continue;
    // There may be room by the time that the client has something to keep.
    const absl::Status made = MakePrivateFolder(folder);
    if (!made.ok() && !IsDiskFull(made))
      return Finish(made, settings.bridge.get());
  }
  if (settings.gossip.any()) return GossipMain(program, settings, flags);
  const std::shared_ptr<Bridge> bridge = settings.bridge;
  settings.session.software =
      absl::StrCat(program.name, " ", kVersion, bridge ? " with a script" : "");
  settings.session.incarnation = NewIncarnation();

  StopSignals signals;     // before there are threads
  ServiceManager manager;  // likewise
  const absl::Status status =
      Run(program, std::move(settings), &signals, &manager);
  return Finish(status, bridge.get());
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
                                             {"[,site", "\n  [,site"},
                                             {"[,rename", "\n  [,rename"},
                                             {"[,replace", "\n  [,replace"}})),
       .check_data = CheckBuiltinData,
       .factory = [](const ClientSettings& settings) -> TrainerFactory {
         if (Bridge* const bridge = settings.bridge.get()) {
           return [bridge](const v1::RunConfig& config,
                           std::optional<int32_t> part) {
             return MakeBridgeTrainer(bridge, config, part);
           };
         }
         return [own_data = settings.own_data, name = settings.session.name,
                 only = settings.session.evaluate_only,
                 site = settings.session.site](const v1::RunConfig& config,
                                               std::optional<int32_t> part)
                    -> absl::StatusOr<std::unique_ptr<Trainer>> {
           if (const v1::SiteApp* const app = FindSiteApp(site, config))
             return MakeAppTrainer(LimitsForApp(site, *app), config);
           PARLEY_ASSIGN_OR_RETURN(const RunData data,
                                   DataForRun(site, own_data, config, name));
           return MakeConfigTrainer(config, part, data.spec, only, name);
         };
       },
       .survey = HooksOf<SessionHooks>().tables.answer_surveys_from,
       .has_bridge = true,
       .trains_on_any_thread = true,
       .has_final_loss = true});
}

namespace {

using MakeForRun = std::function<absl::StatusOr<std::unique_ptr<Trainer>>(
    const v1::RunConfig& config, const TrainerSetup& setup)>;

int OwnClientMain(int argc, char** argv, bool has_final_loss,
                  const MakeForRun& make) {
  const absl::string_view path = argc > 0 ? argv[0] : "client";
  return Main(
      argc, argv,
      {.name = std::string(path.substr(path.rfind('/') + 1)),
       .default_data = "",
       .data_help = "Data to train on, in a form that this program\n"
                    "defines. part:N requests partition N of the run's\n"
                    "data; with part:auto, the coordinator assigns one.",
       .check_data = CheckAnyData,
       .factory = [&make](const ClientSettings& settings) -> TrainerFactory {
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
       },
       .has_final_loss = has_final_loss});
}

}  // namespace

int ClientMain(int argc, char** argv, MakeTrainer make_trainer) {
  return OwnClientMain(argc, argv, /*has_final_loss=*/false,
                       [&](const v1::RunConfig&, const TrainerSetup& setup) {
                         return make_trainer(setup);
                       });
}

int RowsClientMain(int argc, char** argv, GetRows get_rows) {
  return OwnClientMain(
      argc, argv, /*has_final_loss=*/true,
      [&](const v1::RunConfig& config, const TrainerSetup& setup)
          -> absl::StatusOr<std::unique_ptr<Trainer>> {
        PARLEY_ASSIGN_OR_RETURN(const RowsInMemory rows, get_rows(setup));
        return MakeRowsTrainer(config, rows, setup.evaluate_only, setup.client);
      });
}

}  // namespace parley

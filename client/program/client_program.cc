#include "client/program/client_program.h"

#include <atomic>
#include <csignal>
#include <cstdio>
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

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_replace.h"
#include "absl/time/clock.h"
#include "client/program/bridge_dp_sgd.h"
#include "client/program/bridge_trainer.h"
#include "client/program/builtin_client.h"
#include "client/program/check/checks.h"
#include "client/program/client_flags.h"
#include "client/program/gossip_peer.h"
#include "client/program/last_said.h"
#include "client/program/next_check_in.h"
#include "client/program/outcome.h"
#include "client/program/rendezvous_peer.h"
#include "client/rpc/coordinator_client.h"
#include "client/session/client_runs.h"
#include "client/session/config_trainer.h"
#include "client/session/session_board.h"
#include "client/state/identity.h"
#include "common/base/clock.h"
#include "common/base/data_root.h"
#include "common/base/executor.h"
#include "common/base/flags.h"
#include "common/base/log.h"
#include "common/base/service_manager.h"
#include "common/base/shell_word.h"
#include "common/base/status_macros.h"
#include "common/base/stop_signals.h"
#include "common/bridge/bridge.h"
#include "common/data/source.h"
#include "common/files/file_io.h"
#include "common/files/output.h"
#include "common/rpc/member_client.h"
#include "common/rpc/process.h"
#include "common/rpc/tls/certificate_watch.h"
#include "common/rpc/tls/tls_identity.h"
#include "common/setup/own_data_form.h"
#include "modules/governance/client/gate/gate.h"
#include "modules/governance/client/offer_review.h"
#include "modules/governance/client/requested_files.h"
#include "modules/governance/client/row_history.h"
#include "modules/governance/client/run_recorder.h"
#include "modules/governance/client/site_record.h"
#include "modules/governance/program/request_notifier.h"
#include "modules/governance/program/site_page.h"
#include "modules/onnx/model/onnx_session.h"
#include "modules/tables/client/dataset_copy.h"
#include "modules/tables/client/datasets.h"
#include "modules/tables/client/survey_job.h"

namespace parley {
namespace {

constexpr char kBuiltinName[] = "parley-client";

std::shared_ptr<RowHistory> RowHistoryOf(const ClientSettings& settings) {
  return std::make_shared<RowHistory>(
      RowHistoryPath(settings.state, settings.site_file));
}

absl::Status PrepareRecord(const ClientSettings& settings) {
  if (settings.state.empty()) {
    if (settings.site_file.empty()) return absl::OkStatus();
    LogInfo(
        "this client keeps no record of what it sends, because it has no "
        "--state");
    return absl::OkStatus();
  }
  const absl::Status made = MakeFolders(RecordFolder(settings.state));
  // There may be room by the time that it has something to send.
  return IsDiskFull(made) ? absl::OkStatus() : made;
}

// Both return null if the site does not ask for it.
std::unique_ptr<RequestNotifier> StartNotifier(ClientSettings& settings) {
  const v1::Site& site = settings.session.site;
  if (site.notify().empty()) return nullptr;
  const auto flag = [](const char* name, const std::string& path) {
    std::error_code ignored;
    return path.empty()
               ? ""
               : name + ShellWord(
                            std::filesystem::absolute(path, ignored).string());
  };
  auto notifier = std::make_unique<RequestNotifier>(
      std::vector(site.notify().begin(), site.notify().end()),
      "parley approve" + flag(" --site-file ", settings.site_file) +
          flag(" --dir ", settings.state));
  settings.session.on_request =
      std::bind_front(&RequestNotifier::Notify, notifier.get());
  return notifier;
}
absl::StatusOr<std::unique_ptr<SitePage>> StartPage(ClientSettings& settings) {
  if (settings.http.empty()) return nullptr;
  settings.session.board = std::make_shared<SessionBoard>();
  PARLEY_ASSIGN_OR_RETURN(auto page,
                          SitePage::Start(settings.http, settings.session));
  // The token stays out of the log, which others may read.
  LogInfo("serving the site's page; its link is in ", settings.state, "/",
          kPageLinkFile);
  absl::PrintF("The site's page: %s\n", page->link());
  std::fflush(stdout);
  return page;
}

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
  settings.session.row_history = RowHistoryOf(settings);
  settings.session.identity = MakeTlsIdentity(settings.dial.security.tls);
  settings.session.trains_on_any_thread = program.trains_on_any_thread;
  settings.session.keeps_record = !state.empty();
  PARLEY_RETURN_IF_ERROR(PrepareRecord(settings));
  PARLEY_ASSIGN_OR_RETURN(const auto page, StartPage(settings));
  const std::unique_ptr<RequestNotifier> notifier = StartNotifier(settings);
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
        std::bind_front(CountScriptsUnits, settings.bridge.get());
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
  part->own_data = data->spec;
  std::optional<DatasetCopy> copy;
  if (!data->copy_folder.empty()) {
    const absl::Status made = copy.emplace(*data).Make();
    if (!made.ok()) return Finish(made, settings.bridge.get());
  }
  const auto factory = [&, make = program.factory(settings)](
                           const v1::RunConfig& config,
                           std::optional<int32_t> data_part)
      -> absl::StatusOr<std::unique_ptr<Trainer>> {
    Gate gate(RowHistoryOf(settings));
    PARLEY_RETURN_IF_ERROR(
        gate.Admit(*data, config, RowReader::kTrainer, "").status());
    return gate.Guard(make(config, data_part));
  };
  SessionDriverOptions peer = settings.session;
  peer.name = part->membership.peers[part->index].name;
  peer.own_data = settings.own_data;
  peer.state_folder = settings.state;
  peer.keeps_record = !settings.state.empty();
  RunRecorder recorder(&peer);
  part->record_start = [&](const v1::Registered& run) {
    v1::RunRequest request = RequestFor(peer, run);
    if (peer.keeps_record) DescribeFiles(request);
    recorder.Serve(std::move(request));
    return recorder.RecordGossip(0);
  };
  part->record_round = [&recorder](uint64_t bytes) {
    recorder.RecordGossip(bytes).IgnoreError();
  };
  StopSignals signals;     // before there are threads
  ServiceManager manager;  // likewise
  absl::Status status =
      settings.log.empty() ? absl::OkStatus() : LogToFile(settings.log);
  if (status.ok()) status = PrepareRecord(settings);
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
  SetOnnxRuntimeOptions(settings.onnx);
  if (settings.check) return RunChecks(program, settings);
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
           return
               [bridge](const v1::RunConfig& config, std::optional<int32_t>) {
                 return MakeBridgeTrainer(bridge, config);
               };
         }
         return [own_data = settings.own_data, name = settings.session.name,
                 only = settings.session.evaluate_only,
                 site = settings.session.site](const v1::RunConfig& config,
                                               std::optional<int32_t> part)
                    -> absl::StatusOr<std::unique_ptr<Trainer>> {
           PARLEY_ASSIGN_OR_RETURN(const RunData data,
                                   DataForRun(site, own_data, config, name));
           return MakeConfigTrainer(config, part, data.spec, only, name);
         };
       },
       .survey = AnswerSurveysFrom,
       .has_bridge = true,
       .trains_on_any_thread = true});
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
        return MakeRowsTrainer(config, rows, setup.evaluate_only, setup.client);
      });
}

}  // namespace parley

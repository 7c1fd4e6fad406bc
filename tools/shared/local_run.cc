#include "tools/shared/local_run.h"

#include <fcntl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <fstream>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/strip.h"
#include "absl/time/clock.h"
#include "common/base/executor.h"
#include "common/base/flags.h"
#include "common/base/status_macros.h"
#include "common/features/personal.h"
#include "common/features/rules/wanted_clients.h"
#include "common/files/file_io.h"
#include "common/setup/load.h"
#include "server/http/http_server.h"
#include "server/store/run_store.h"
#include "tools/shared/await_run.h"
#include "tools/shared/coordinator_connection.h"
#include "tools/shared/run_folder.h"
#include "tools/shared/training_script.h"
#include "tools/sim/client_name.h"

namespace parley {
namespace {

constexpr size_t kServer = 0;  // the first child
constexpr char kServerName[] = "server";
constexpr size_t kNoClient = static_cast<size_t>(-1);
constexpr int kTailLines = 8;
constexpr absl::Duration kAnswerTimeout = absl::Seconds(3);
constexpr absl::Duration kSayEvery = absl::Seconds(10);
constexpr absl::Duration kLookEvery = absl::Seconds(1);
constexpr absl::Duration kSayFailure = absl::Seconds(5);
// For clients to leave that hear of the end.
constexpr absl::Duration kLeaveAtOnce = absl::Seconds(1);

std::string Tail(const std::string& log) {
  const std::string lines = LastLines(log, kTailLines);
  if (lines.empty()) return absl::StrCat("; ", log, " is empty");
  return absl::StrCat("; last lines of ", log, ":\n",
                      absl::StripSuffix(lines, "\n"));
}

}  // namespace

bool WaitsForLost(const v1::RunStatus& status,
                  const std::map<std::string, std::string>& lost) {
  if (lost.empty() || status.awaited() == 0) return false;
  return std::all_of(status.client().begin(), status.client().end(),
                     [&lost](const v1::ClientStatus& client) {
                       return client.state() == "done" ||
                              client.state() == "failed" ||
                              client.state() == "paused" ||
                              lost.contains(client.name());
                     });
}

absl::Status LocalRun::Run() {
  PARLEY_RETURN_IF_ERROR(ChooseClients());
  PARLEY_ASSIGN_OR_RETURN(children_, Supervisor::Create());
  PARLEY_ASSIGN_OR_RETURN(address_, StartServer());
  TellStartWarnings();
  if (!options_.live_run.empty()) TellLivePage();
  PARLEY_RETURN_IF_ERROR(StartClients());
  int server_status = 0;
  bool ended = false;
  {
    // Joined once the coordinator is gone, which ends the watching.
    ThreadPool watcher(1);
    watcher.Post([&] { Follow(); });
    ended = Supervise(&server_status);
    server_gone_ = true;
    // Clients of a coordinator that was killed would look for it for long.
    if (ended && !WIFSIGNALED(server_status)) WaitForClients();
    children_->StopAll(ended ? absl::Seconds(3) : absl::ZeroDuration());
  }
  children_.reset();
  // The watcher has seen the end by now.
  TellOfLostClients(/*start_again=*/false);
  if (!ended) {
    return absl::InternalError(absl::StrCat(
        "the coordinator did not exit when asked to stop, and was killed",
        Tail(LogOf(kServerName))));
  }
  if (WIFSIGNALED(server_status)) {
    return absl::InternalError(absl::StrCat("the coordinator ",
                                            DescribeExit(server_status),
                                            Tail(LogOf(kServerName))));
  }
  if (!abandoned_.empty()) {
    return absl::AbortedError(
        absl::StrCat("the run had to be stopped: ", abandoned_));
  }
  if (options_.scripts && !lost_.empty()) {
    const auto& [name, end] = *lost_.begin();
    return absl::AbortedError(absl::StrCat("the script of ", name, " ", end));
  }
  return absl::OkStatus();
}

std::string LocalRun::LogOf(const std::string& name) const {
  return absl::StrCat(options_.folder, "/", name, ".log");
}

absl::StatusOr<std::string> LocalRun::StartServer() {
  int ready[2];
  if (pipe2(ready, O_CLOEXEC) != 0) {
    return absl::ErrnoToStatus(
        errno, "cannot start the coordinator: cannot create a pipe");
  }
  absl::Cleanup close_read_end = [&ready] { close(ready[0]); };
  const std::string log = LogOf(kServerName);
  std::vector<std::string> argv = {options_.server,
                                   "--run-file",
                                   options_.run_file,
                                   "--dir",
                                   options_.folder,
                                   "--listen",
                                   absl::StrCat("127.0.0.1:", options_.port),
                                   "--ready-fd",
                                   absl::StrCat(ready[1]),
                                   "--own-user"};
  if (options_.resume) argv.push_back("--resume");
  if (!options_.live_run.empty()) {
    argv.insert(argv.end(), {"--http", "127.0.0.1:0"});
  }
  for (const std::string& set : options_.sets) {
    argv.insert(argv.end(), {"--set", set});
  }
  if (expects_all_) {
    argv.insert(argv.end(),
                {"--set", absl::StrCat("cohort.expected=", asked_.size())});
  }
  const absl::StatusOr<size_t> started =
      children_->Start({"parley-server", std::move(argv), log, ready[1]});
  close(ready[1]);
  PARLEY_RETURN_IF_ERROR(started.status());
  client_of_.push_back(kNoClient);
  std::string line;
  while (!absl::EndsWith(line, "\n")) {
    const Supervisor::Event event = children_->Wait(kSayEvery, ready[0]);
    if (event.kind == Supervisor::Event::kTimeout) {
      printer_->Say(absl::StrCat(
          "waiting for the coordinator to load the data; see ", log));
      continue;
    }
    if (event.kind == Supervisor::Event::kSignal) {
      return absl::AbortedError("interrupted before the run began");
    }
    char c;
    const bool exited = event.kind == Supervisor::Event::kExited;
    if (!exited && read(ready[0], &c, 1) == 1) {
      line += c;
      continue;
    }
    // It has closed its end without a word.
    int status = event.status;
    if (!exited) {
      const Supervisor::Event end = children_->Wait(options_.stop_grace);
      if (end.kind != Supervisor::Event::kExited) {
        return absl::InternalError(absl::StrCat(
            "the coordinator failed to start: its process is running but never "
            "reported that it is ready for clients",
            Tail(log)));
      }
      status = end.status;
    }
    return absl::InternalError(
        absl::StrCat("the coordinator ", DescribeExit(status), Tail(log)));
  }
  line.pop_back();
  return line;
}

void LocalRun::TellStartWarnings() {
  std::set<std::string> told = options_.warned;
  std::ifstream log(LogOf(kServerName));
  for (std::string line; std::getline(log, line);) {
    // A line of the log has the time, the level and the text.
    constexpr size_t at = sizeof("2000-01-01 00:00:00.000") - 1;
    if (line.size() < at || line.compare(at, 3, " W ") != 0) continue;
    const auto [warning, is_new] = told.insert(line.substr(at + 3));
    if (is_new) absl::FPrintF(stderr, "warning: %s\n", *warning);
  }
}

// The coordinator has written where before it said that it listens.
void LocalRun::TellLivePage() {
  const std::string address =
      LastLines(absl::StrCat(options_.folder, "/", kHttpAddressFile), 1);
  printer_->Say(absl::StrCat("live at http://",
                             absl::StripSuffix(address, "\n"), "/run/",
                             options_.live_run));
}

absl::Status LocalRun::ChooseClients() {
  absl::StatusOr<v1::RunConfig> config =
      LoadRunFile(options_.run_file, options_.sets);
  if (!config.ok()) config = v1::RunConfig();  // the coordinator says why
  if (options_.sites.empty()) {
    PARLEY_ASSIGN_OR_RETURN(asked_, AskedHere(*config, options_.clients));
  } else {
    for (int i = 0; i < options_.clients; ++i) asked_.push_back(i);
  }
  expects_all_ = ShouldExpect(*config, static_cast<int64_t>(asked_.size()));
  if (asked_.size() < static_cast<size_t>(options_.clients)) {
    printer_->Say(
        absl::StrCat("starting ", asked_.size(), " of ", options_.clients,
                     " clients, because the run file accepts only clients",
                     WantedText(config->cohort())));
  }
  return absl::OkStatus();
}

absl::Status LocalRun::StartClients() {
  starts_.resize(options_.clients);
  for (const int64_t client : asked_) {
    PARLEY_RETURN_IF_ERROR(StartClient(static_cast<size_t>(client)));
  }
  return absl::OkStatus();
}

absl::Status LocalRun::StartClient(size_t client) {
  const std::string name = NameOf(client);
  std::vector<std::string> argv = options_.client;
  std::string data = options_.parts
                         ? absl::StrCat("part:", client)
                         : absl::StrCat(client, "/", options_.clients);
  if (!options_.sites.empty()) data = options_.sites[client].second;
  argv.insert(argv.end(),
              {"--server", address_, "--name", name, "--data", data});
  if (options_.client_state) {
    argv.insert(argv.end(),
                {"--state", absl::StrCat(options_.folder, "/clients/", name),
                 "--no-results"});
  }
  if (options_.save_personal) {
    PARLEY_RETURN_IF_ERROR(
        MakeFolders(absl::StrCat(options_.folder, "/", kPersonalFolder)));
    argv.insert(argv.end(),
                {"--save-model", PersonalModelPath(options_.folder, name)});
  }
  // The parameters do not come by way of the coordinator, and whoever is left
  // at the end has the average.
  if (options_.gossip) {
    argv.insert(argv.end(), {"--save-model",
                             absl::StrCat(options_.folder, "/", kModelFile)});
  }
  if (options_.scripts) {
    argv = TrainingScriptCommand(options_, client, name, address_);
  }
  PARLEY_RETURN_IF_ERROR(
      children_->Start({name, std::move(argv), LogOf(name)}).status());
  client_of_.push_back(client);
  ++starts_[client];
  return absl::OkStatus();
}

void LocalRun::Follow() {
  const auto warn = [&](absl::string_view error) {
    printer_->Say(absl::StrCat(
        "cannot get the run's status from the coordinator: ", error, "; see ",
        LogOf(kServerName)));
  };
  absl::Time warn_at = absl::Now() + kSayFailure;
  const auto on_event = [&](const WaitEvent& event) {
    if (event.kind == WaitEvent::kStatus) {
      printer_->Update(event.status);
      run_ended_ = HasEnded(event.status.state());
      MutexLock lock(mu_);
      status_ = event.status;
      return true;
    }
    if (event.kind == WaitEvent::kReconnected) return true;
    if (server_gone_) return false;  // Run reports that.
    if (event.kind == WaitEvent::kRetryFailed && absl::Now() >= warn_at) {
      warn_at = absl::Now() + kSayEvery;
      warn(event.message);
    }
    return true;
  };
  CoordinatorConnection coordinator({address_}, kAnswerTimeout);
  const auto last = AwaitRun(
      coordinator, "", on_event,
      {.patience = absl::InfiniteDuration(), .await_first_response = true});
  if (!last.ok()) warn(last.status().message());
}

bool LocalRun::Supervise(int* server_status) {
  absl::Time deadline = absl::InfiniteFuture();
  const auto stop = [&](absl::string_view say, const std::string& reason) {
    printer_->Say(say);
    stopped_ = true;
    if (!AskToStop(reason).ok()) children_->Signal(kServer, SIGTERM);
    // Peers first finish their rounds, however long those take.
    deadline = options_.gossip && abandoned_.empty()
                   ? absl::InfiniteFuture()
                   : absl::Now() + options_.stop_grace;
  };
  while (true) {
    const absl::Time look_at =
        lost_.empty() || stopped_
            ? absl::InfiniteFuture()
            : absl::Now() + std::min(kLookEvery, options_.orphan_grace);
    const Supervisor::Event event =
        children_->Wait(std::min({deadline, tell_at_, look_at}) - absl::Now());
    switch (event.kind) {
      case Supervisor::Event::kExited:
        if (client_of_[event.child] == kNoClient) {
          *server_status = event.status;
          return true;
        }
        if (!stopped_) NoteClient(event);
        break;
      case Supervisor::Event::kSignal:
        if (stopped_) return false;
        stop("stopping the run; press Ctrl-C again to kill it",
             event.signal == SIGINT
                 ? "stopped by Ctrl-C"
                 : absl::StrCat("stopped by signal ", event.signal));
        break;
      case Supervisor::Event::kTimeout:
        if (absl::Now() >= tell_at_) TellOfLostClients(!stopped_);
        if (absl::Now() < deadline) break;
        if (stopped_) return false;
        if (run_ended_) {  // it waits for clients that will not come back
          stopped_ = true;
          (void)AskToStop("all clients have exited");  // or ends already
          deadline = absl::Now() + options_.stop_grace;
          break;
        }
        abandoned_ =
            "all clients exited before it finished" +
            (client_failed_ || !options_.scripts ? "; see the errors above"
                                                 : Tail(LogOf(NameOf(0))));
        stop("all clients have exited; stopping the run",
             "all clients have exited");
        break;
      case Supervisor::Event::kReadable:
        break;
    }
    if (stopped_) continue;
    if (children_->running() > 1 || !failed_.empty()) {
      deadline = absl::InfiniteFuture();
    } else {
      deadline = std::min(
          deadline, absl::Now() + (run_ended_       ? absl::Seconds(1)
                                   : client_failed_ ? options_.orphan_grace
                                                    : options_.finish_grace));
    }
    if (children_->running() > 1 && WaitedForLost() >= options_.orphan_grace) {
      const auto& [name, end] = *lost_.begin();
      abandoned_ = absl::StrCat("it was waiting for ", name, ", which ", end);
      stop(
          "the run is waiting for clients that will not be restarted; stopping "
          "the run",
          absl::StrCat(name, " was lost: it ", end));
    }
  }
}

// An idle connection would delay the coordinator's exit by up to 5 s, so none
// is kept.
absl::Status LocalRun::AskToStop(const std::string& reason) const {
  CoordinatorConnection coordinator({address_}, kAnswerTimeout);
  return coordinator.Call(&AdminClient::Stop, "", reason).status();
}

void LocalRun::NoteClient(const Supervisor::Event& event) {
  if (event.status == 0) return;
  client_failed_ = true;
  failed_.push_back(event);
  tell_at_ = std::min(tell_at_, absl::Now() + options_.tell_after);
}

void LocalRun::TellOfLostClients(bool start_again) {
  tell_at_ = absl::InfiniteFuture();
  for (const Supervisor::Event& event : std::exchange(failed_, {})) {
    if (run_ended_ && !options_.scripts) continue;
    const size_t client = client_of_[event.child];
    const std::string name = NameOf(client);
    std::string end = DescribeExit(event.status);
    const bool wrong_use =
        WIFEXITED(event.status) && WEXITSTATUS(event.status) == kExitUsage;
    if (start_again && !run_ended_ && !wrong_use &&
        starts_[client] <= options_.restarts) {
      // What its log says is most likely the same each time.
      printer_->Say(absl::StrCat(
          name, " ", end, " and is being restarted",
          starts_[client] == 1 ? Tail(LogOf(name)) : std::string()));
      const absl::Status started = StartClient(client);
      if (started.ok()) continue;
      end = absl::StrCat(end, "; ", started.message());
    }
    printer_->Say(absl::StrCat(name, " ", end, Tail(LogOf(name))));
    if (starts_[client] > 1) {
      absl::StrAppend(&end, " (started ", starts_[client], " times)");
    }
    lost_[name] = std::move(end);
  }
}

absl::Duration LocalRun::WaitedForLost() {
  bool waits;
  {
    MutexLock lock(mu_);
    waits = WaitsForLost(status_, lost_);
  }
  const absl::Time now = absl::Now();
  waits_since_ = waits ? std::min(waits_since_, now) : absl::InfiniteFuture();
  return waits ? now - waits_since_ : absl::ZeroDuration();
}

void LocalRun::WaitForClients() {
  const absl::Time deadline = absl::Now() + options_.leave_grace;
  absl::Time say_at = absl::Now() + kLeaveAtOnce;
  while (children_->running() > 0) {
    const Supervisor::Event event =
        children_->Wait(std::min(deadline, say_at) - absl::Now());
    if (event.kind == Supervisor::Event::kExited) {
      if (options_.scripts && !stopped_) NoteClient(event);
      continue;
    }
    // Those that came too late to a run that was stopped look for a coordinator
    // that is gone.
    if (event.kind == Supervisor::Event::kSignal || stopped_ ||
        absl::Now() >= deadline) {
      return;
    }
    const size_t left = children_->running();
    printer_->Say(absl::StrCat("the run is over; waiting for ", left, " client",
                               left == 1 ? "" : "s", " to exit"));
    say_at = absl::InfiniteFuture();
  }
}

std::string LocalRun::NameOf(size_t client) const {
  if (!options_.sites.empty()) return options_.sites[client].first;
  return ClientNameOf(static_cast<int>(client), options_.clients);
}

}  // namespace parley

// Plays a farm under many schedules of faults, on all cores, and prints the
// shortest schedule that still fails.
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <iterator>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/base/flags.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "tests/faults/farm.h"
#include "tests/faults/schedule.h"

namespace parley {
namespace {

constexpr int kMaxJobs = 64;
constexpr int kHangsAfter = 60;  // seconds, for one schedule

// Of the processes that play.
struct Board {
  std::atomic<uint64_t> playing[kMaxJobs];  // seeds
  std::atomic<int> coordinators_lost[kSumSteps], clients_lost[kSumSteps];
  char message[4096];
};

class Player {
 public:
  Player(Board* board, std::string folder, bool privacy, bool logs)
      : board_(board),
        folder_(std::move(folder)),
        privacy_(privacy),
        logs_(logs) {}
  ~Player() { std::filesystem::remove_all(folder_); }

  absl::Status PlayUndisturbed() {
    PARLEY_ASSIGN_OR_RETURN(
        undisturbed_, PlayFarm({0, {}, privacy_}, Folder(), nullptr, logs_));
    return absl::OkStatus();
  }

  // In a process of its own: false where it fails, crashes or hangs.
  bool Play(const Schedule& schedule) {
    const pid_t child = fork();
    if (child == 0) {
      PlayHere(schedule);
      std::_Exit(EXIT_SUCCESS);
    }
    return Await(child);
  }

  // All seeds from `first` on in `jobs` processes. The first that fails.
  std::optional<uint64_t> PlaySeeds(uint64_t first, uint64_t count, int jobs,
                                    bool fleet) {
    std::vector<pid_t> players;
    for (int job = 0; job < jobs; ++job) {
      const pid_t child = fork();
      if (child == 0) {
        for (uint64_t i = job; i < count; i += jobs) {
          board_->playing[job] = first + i;
          PlayHere(DrawSchedule(first + i, privacy_, fleet));
        }
        std::_Exit(EXIT_SUCCESS);
      }
      players.push_back(child);
    }
    std::optional<uint64_t> failed;
    for (size_t job = 0; job < players.size(); ++job) {
      if (!Await(players[job]) && !failed) failed = board_->playing[job];
    }
    return failed;
  }

 private:
  std::string Folder() const { return absl::StrCat(folder_, "/", getpid()); }

  // Ends the process where it fails.
  void PlayHere(const Schedule& schedule) {
    alarm(kHangsAfter);
    const auto record = PlayFarm(schedule, Folder(), &undisturbed_, logs_);
    alarm(0);
    if (record.ok()) {
      for (int step = 0; step < kSumSteps; ++step) {
        board_->coordinators_lost[step] += record->losses[step].coordinator;
        board_->clients_lost[step] += record->losses[step].client;
      }
      return;
    }
    std::snprintf(board_->message, sizeof(board_->message), "%s",
                  std::string(record.status().message()).c_str());
    std::_Exit(EXIT_FAILURE);
  }

  bool Await(pid_t child) {
    int status = 0;
    waitpid(child, &status, 0);
    std::filesystem::remove_all(absl::StrCat(folder_, "/", child));
    if (WIFSIGNALED(status)) {
      std::snprintf(board_->message, sizeof(board_->message), "%s",
                    WTERMSIG(status) == SIGALRM ? "it hangs"
                                                : strsignal(WTERMSIG(status)));
    }
    return WIFEXITED(status) && WEXITSTATUS(status) == EXIT_SUCCESS;
  }

  Board* const board_;
  const std::string folder_;
  const bool privacy_;
  const bool logs_;
  FarmRecord undisturbed_;
};

// Prints the losses, and returns whether each step has had both kinds.
bool PrintLosses(const Board& board) {
  bool all = true;
  std::printf("%-10s %17s %12s\n", "step", "coordinators lost", "clients lost");
  for (int step = 0; step < kSumSteps; ++step) {
    const int coordinators = board.coordinators_lost[step];
    const int clients = board.clients_lost[step];
    std::printf("%-10s %17d %12d\n", NameOf(static_cast<SumStep>(step)),
                coordinators, clients);
    all &= coordinators > 0 && clients > 0;
  }
  return all;
}

int Main(int argc, char** argv) {
  int64_t schedules = 1000, seed = 1;
  int64_t jobs =
      std::clamp<int64_t>(std::thread::hardware_concurrency(), 1, kMaxJobs);
  bool privacy = false, fleet = false;
  std::string log = "/dev/null", replay;
  Flags flags(
      {.program = "play-schedules",
       .arguments = "",
       .about = "Plays a coordinator with a queue and its clients in virtual "
                "time, under\nschedules of faults that are drawn by seed.\n",
       .notes = "Examples:\n"
                "  $ play-schedules --schedules 1000000\n"
                "  $ play-schedules --replay '7: 204.2 EndCoordinator 0 8' "
                "--log /dev/stderr\n"});
  flags.Add("schedules", &schedules, "N", "So many. Default: 1000.");
  flags.Add("seed", &seed, "N", "Of the first one. Default: 1.");
  flags.Add("private", &privacy, "",
            "Plays runs with secure sums and differential privacy.");
  flags.Add("fleet", &fleet, "", "Plays runs whose clients are devices.");
  flags.Add("jobs", &jobs, "N", "Processes at once. Default: one a core.");
  flags.Add("replay", &replay, "SCHEDULE", "Plays this one alone, as printed.");
  flags.Add("log", &log, "FILE", "What the farm logs. Default: nowhere.");
  if (const std::optional<int> code = flags.ParseMain(argc, argv)) return *code;
  if (schedules < 1 || seed < 0 || jobs < 1 || jobs > kMaxJobs) {
    return flags.UsageError(absl::InvalidArgumentError("no such number"));
  }
  const std::optional<Schedule> given = ParseSchedule(replay);
  if (!replay.empty() && !given) {
    return flags.UsageError(absl::InvalidArgumentError("that is no schedule"));
  }
  if (const absl::Status opened = LogToFile(log); !opened.ok()) {
    return flags.UsageError(opened);
  }
  // The faulty disk keeps a descriptor a file.
  rlimit files = {};
  getrlimit(RLIMIT_NOFILE, &files);
  files.rlim_cur = files.rlim_max;
  setrlimit(RLIMIT_NOFILE, &files);

  auto* const board =
      static_cast<Board*>(mmap(nullptr, sizeof(Board), PROT_READ | PROT_WRITE,
                               MAP_SHARED | MAP_ANONYMOUS, -1, 0));
  PARLEY_CHECK(board != MAP_FAILED);
  Player player(board,
                std::filesystem::temp_directory_path() /
                    absl::StrCat("parley_farm_", getpid()),
                given ? given->privacy : privacy, log != "/dev/null");
  if (const absl::Status status = player.PlayUndisturbed(); !status.ok()) {
    std::printf("fails without a fault: %s\n",
                std::string(status.message()).c_str());
    return EXIT_FAILURE;
  }
  if (given) {
    const bool good = player.Play(*given);
    std::printf("%s\n", good ? "all is well" : board->message);
    return good ? EXIT_SUCCESS : EXIT_FAILURE;
  }
  const std::optional<uint64_t> failed =
      player.PlaySeeds(seed, schedules, static_cast<int>(jobs), fleet);
  if (!failed) {
    if (privacy && !fleet && !PrintLosses(*board) && schedules >= 1000) {
      std::printf("fails: the schedules have spared a step\n");
      return EXIT_FAILURE;
    }
    std::printf("%lld schedules: the same models, nothing lost\n",
                static_cast<long long>(schedules));
    return EXIT_SUCCESS;
  }
  std::printf("seed %llu fails: %s\n", static_cast<unsigned long long>(*failed),
              board->message);
  std::fflush(stdout);
  const Schedule shortest =
      Shorten(DrawSchedule(*failed, privacy, fleet),
              [&player](const Schedule& s) { return !player.Play(s); });
  player.Play(shortest);
  std::printf("the shortest that fails: %s\n%s\n", board->message,
              ToString(shortest).c_str());
  return EXIT_FAILURE;
}

}  // namespace
}  // namespace parley

int main(int argc, char** argv) { return parley::Main(argc, argv); }

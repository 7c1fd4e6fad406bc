#include "modules/statistics/cli/file_sites.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cstdlib>
#include <filesystem>
#include <memory>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "absl/time/time.h"
#include "common/base/status_macros.h"
#include "common/config/run_text.h"
#include "common/data/input/spooled_pipe.h"
#include "common/features/rules/wanted_clients.h"
#include "common/files/file_io.h"
#include "common/report/run_status.h"
#include "common/setup/load.h"
#include "modules/statistics/cli/ask_sites.h"
#include "modules/tables/cli/csv_argument.h"
#include "modules/tables/sources/table_file.h"
#include "tools/shared/coordinator_connection.h"
#include "tools/shared/fellow.h"
#include "tools/shared/run_folder.h"
#include "tools/shared/supervisor.h"

namespace parley {
namespace {

// Returns the first error in a program's log, or else the log's end. Unlike
// what a client tells its coordinator, it has the offending value.
std::string ErrorInLog(const std::string& path) {
  constexpr size_t kTimeBytes = sizeof("2000-01-01 00:00:00.000");
  const std::string log = ReadWhole(path).value_or("");
  std::string error;
  for (absl::string_view line : absl::StrSplit(log, '\n')) {
    if (!error.empty()) {
      if (!absl::ConsumePrefix(&line, "    ")) break;
      absl::StrAppend(&error, "\n", line);
    } else if (line.size() > kTimeBytes && line.substr(kTimeBytes, 2) == "E ") {
      line.remove_prefix(kTimeBytes + 2);
      if (absl::ConsumePrefix(&line, "cannot take part in run ")) {
        line.remove_prefix(line.find(' ') + 1);
      }
      error = std::string(line);
    }
  }
  return error.empty() ? LastLines(path, 4) : error;
}

// Makes a folder that only this user can enter, with a path that is short
// enough for a socket in it. It is removed with the last pointer to its path.
absl::StatusOr<std::shared_ptr<const std::string>> MakeScratchFolder() {
  std::error_code error;
  std::string folder = std::filesystem::temp_directory_path(error);
  if (error || folder.size() > 80) folder = "/tmp";
  folder += "/parley-XXXXXX";
  if (mkdtemp(folder.data()) == nullptr) return FileError("create", folder);
  return std::shared_ptr<const std::string>(
      new std::string(folder), [](const std::string* path) {
        std::error_code ignored;
        std::filesystem::remove_all(*path, ignored);
        delete path;
      });
}

// A client process shares neither a pipe that this process has read nor its
// standard input. If `data` names one of those, points it to a descriptor for
// the client to inherit, and returns that descriptor. Otherwise returns -1.
absl::StatusOr<int> OpenForClient(std::string& data) {
  PARLEY_ASSIGN_OR_RETURN(CsvOptions csv, ReadCsvArgument(data, ""));
  struct stat info = {};
  int fd = -1;
  if (stat(csv.path.c_str(), &info) == 0 && S_ISFIFO(info.st_mode)) {
    PARLEY_ASSIGN_OR_RETURN(const DataPath pipe, DataPath::Find(csv.path));
    PARLEY_ASSIGN_OR_RETURN(fd, OpenPipe(pipe, info));
  } else if (csv.path == "/dev/stdin" || csv.path == "/dev/fd/0") {
    fd = open(csv.path.c_str(), O_RDONLY | O_CLOEXEC);
    if (fd < 0) return FileError("open", csv.path);
  } else {
    return -1;
  }
  csv.path = absl::StrCat("/dev/fd/", fd);
  data = CsvArgumentOf(csv);
  return fd;
}

class FileFederation {
 public:
  FileFederation(std::string folder, std::string scratch,
                 std::map<std::string, int> descriptors)
      : folder_(std::move(folder)),
        scratch_(std::move(scratch)),
        descriptors_(std::move(descriptors)) {}

  absl::Status Run(const FileSites& sites, const std::string& text) {
    const std::string run_file = scratch_ + "/run.textproto";
    PARLEY_RETURN_IF_ERROR(ReplaceFile(run_file, text));
    PARLEY_ASSIGN_OR_RETURN(children_, Supervisor::Create());
    PARLEY_RETURN_IF_ERROR(Start(
        "the coordinator", "parley-server",
        {"--run-file", run_file, "--dir", folder_, "--listen", address_}));
    std::error_code ignored;
    while (!std::filesystem::exists(scratch_ + "/socket", ignored)) {
      const Supervisor::Event event = children_->Wait(absl::Milliseconds(2));
      if (event.kind != Supervisor::Event::kTimeout) return FailureOf(event);
    }
    for (const auto& [name, data] : sites) {
      PARLEY_RETURN_IF_ERROR(
          Start("site " + name, "parley-client",
                {"--server", address_, "--name", name, "--data", data,
                 "--public-intercepts", "--peer-listen", "127.0.0.1:0"},
                descriptors_.at(name)));
    }
    return Supervise(std::ssize(sites));
  }

 private:
  static constexpr size_t kCoordinator = 0;  // The first child.

  std::string LogOf(size_t child) const {
    return absl::StrCat(scratch_, "/", child, ".log");
  }

  absl::Status Start(std::string name, const char* program,
                     std::vector<std::string> words, int keep_fd = -1) {
    PARLEY_ASSIGN_OR_RETURN(std::string path, Fellow(program));
    words.insert(words.begin(), std::move(path));
    const std::string log = LogOf(names_.size());
    names_.push_back(std::move(name));
    return children_->Start({program, std::move(words), log, keep_fd}).status();
  }

  absl::Status FailureOf(const Supervisor::Event& event) const {
    if (event.kind == Supervisor::Event::kSignal) {
      return absl::CancelledError("interrupted");
    }
    const std::string error = ErrorInLog(LogOf(event.child));
    return absl::AbortedError(absl::StrCat(
        names_[event.child],
        WIFEXITED(event.status) ? "" : " " + DescribeExit(event.status), ": ",
        absl::StripSuffix(error, "\n")));
  }

  // An idle connection would delay the coordinator's exit, so none is kept.
  absl::StatusOr<v1::RunStatus> GetStatus() const {
    return CoordinatorConnection({address_}).Call(&AdminClient::GetStatus, "");
  }

  absl::Status Supervise(int64_t sites) {
    bool has_failed = false;
    while (true) {
      const Supervisor::Event event = children_->Wait(absl::Milliseconds(300));
      if (event.kind == Supervisor::Event::kSignal) return FailureOf(event);
      const bool exited = event.kind == Supervisor::Event::kExited;
      if (exited && event.child == kCoordinator) {
        const absl::StatusOr<v1::RunStatus> end = ReadFinalStatus(folder_);
        return end.ok() ? OutcomeOf(*end) : FailureOf(event);
      }
      if (exited && event.status == 0) continue;
      // Clients also exit with an error if the run has failed. The coordinator
      // has then written the reason before it told them, and exits too.
      has_failed |= exited && ReadFinalStatus(folder_).ok();
      if (has_failed) continue;
      const absl::StatusOr<v1::RunStatus> status = GetStatus();
      if (!status.ok() || HasEnded(status->state())) continue;
      if (exited) return FailureOf(event);
      // A client that refuses the run exits, and its log says more.
      if (status->clients() < sites && children_->running() == names_.size()) {
        continue;
      }
      const std::string obstacle = WhyHopeless(*status, sites, 0);
      if (!obstacle.empty()) return absl::AbortedError(obstacle);
    }
  }

  const std::string folder_;
  const std::string scratch_;
  const std::map<std::string, int> descriptors_;  // From OpenForClient.
  const std::string address_ = absl::StrCat("unix:", scratch_, "/socket");
  std::vector<std::string> names_;  // Of the children, for messages.
  std::unique_ptr<Supervisor> children_;
};

}  // namespace

std::string AsClientName(absl::string_view text) {
  std::string name;
  for (const char c : text) {
    if (absl::ascii_isalnum(c) || c == '_' || (c == '.' && !name.empty())) {
      name += c;
    } else if (!name.empty() && name.back() != '-') {
      name += '-';
    }
  }
  return name.empty() ? "site" : name.substr(0, kMaxClientName / 2);
}

absl::StatusOr<FileSites> NameFileSites(const std::vector<std::string>& files,
                                        const std::string& target) {
  PARLEY_ASSIGN_OR_RETURN(const auto named, ReadSiteFiles(files, target));
  FileSites sites;
  for (const auto& [site, csv] : named) {
    const std::filesystem::path path = csv.path;
    std::error_code ignored;
    if (!IsStoredTable(path) && !std::filesystem::is_fifo(path, ignored)) {
      return absl::NotFoundError(absl::StrCat("there is no file ", csv.path));
    }
    const bool by_folder = site == csv.path && path.has_parent_path();
    std::string name = AsClientName(
        !csv.table.empty() || !csv.site.empty()
            ? site
            : (by_folder ? path.parent_path().filename() : path.stem())
                  .string());
    while (sites.contains(name)) absl::StrAppend(&name, "-", sites.size() + 1);
    sites[name] = CsvArgumentOf(csv);
  }
  return sites;
}

absl::StatusOr<std::vector<std::string>> AbsoluteSiteFiles(
    const std::vector<std::string>& files, const std::string& target,
    const std::string& folder) {
  std::vector<std::string> absolute;
  for (const std::string& file : files) {
    PARLEY_ASSIGN_OR_RETURN(CsvOptions csv, ReadCsvArgument(file, target));
    std::error_code error;
    csv.path = std::filesystem::absolute(
                   std::filesystem::path(folder) / csv.path, error)
                   .lexically_normal();
    if (error) return absl::ErrnoToStatus(error.value(), "cannot find " + file);
    absolute.push_back(CsvArgumentOf(csv));
  }
  return absolute;
}

absl::StatusOr<RunPlace> RunOnFiles(const FileRunOptions& options,
                                    const std::string& name,
                                    v1::RunConfig config) {
  PARLEY_ASSIGN_OR_RETURN(FileSites sites,
                          NameFileSites(options.files, options.target));
  config.mutable_cohort()->set_min(static_cast<int32_t>(sites.size()));
  if (!config.has_gossip())
    config.mutable_cohort()->set_expected(config.cohort().min());
  PARLEY_ASSIGN_OR_RETURN(
      const WrittenRun run,
      LoadWrittenText(PrintRun(config), "/" + name, options.sets));
  std::map<std::string, int> descriptors;
  const absl::Cleanup close_descriptors = [&descriptors] {
    for (const auto& [site, fd] : descriptors) {
      if (fd >= 0) close(fd);
    }
  };
  for (auto& [site, data] : sites) {
    PARLEY_ASSIGN_OR_RETURN(const int fd, OpenForClient(data));
    descriptors[site] = fd;
  }
  PARLEY_ASSIGN_OR_RETURN(const auto scratch, MakeScratchFolder());
  const std::string folder =
      options.folder.empty() ? *scratch + "/run" : options.folder;
  PARLEY_RETURN_IF_ERROR(MakeEmptyFolder(folder));
  FileFederation federation(folder, *scratch, descriptors);
  const absl::Status ran = federation.Run(sites, PrintWritten(run));
  PARLEY_RETURN_IF_ERROR(ran);
  return RunPlace{{folder}, "", scratch};
}

}  // namespace parley

#include "common/base/data_root.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <memory>
#include <set>
#include <system_error>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "common/base/mutex.h"
#include "common/base/queue_models.h"

namespace parley {
namespace {

namespace fs = std::filesystem;

std::string DescriptorPath(int fd) {
  return absl::StrCat("/proc/self/fd/", fd);
}

// Returns the kernel's path for the open file, or an empty path if it has none.
fs::path PlaceOf(int fd) {
  std::error_code error;
  return fs::read_symlink(DescriptorPath(fd), error);
}

// Both without links and dots.
bool IsBelow(const fs::path& path, const fs::path& folder) {
  const fs::path way = path.lexically_relative(folder);
  return !way.empty() && *way.begin() != "..";
}

// Where a path that cannot be opened would lead.
fs::path Resolved(const std::string& path) {
  std::error_code error;
  const fs::path absolute = fs::absolute(path, error);
  fs::path resolved = fs::weakly_canonical(absolute, error);
  return error ? absolute.lexically_normal() : resolved;
}

class Root {
 public:
  Root(std::string name, int fd) : name_(std::move(name)), fd_(fd) {}
  ~Root() { close(fd_); }
  Root(const Root&) = delete;
  Root& operator=(const Root&) = delete;

  bool Holds(const fs::path& place) const {
    const fs::path own = PlaceOf(fd_);
    return own.is_absolute() && place.is_absolute() && IsBelow(place, own);
  }
  absl::Status Refuse(const std::string& path) const {
    if (path.starts_with("/dev/fd/")) {
      return absl::PermissionDeniedError(absl::StrCat(
          path, " is a shell's pipe, but --data-root allows only files in ",
          name_, "; save the data there"));
    }
    return absl::PermissionDeniedError(
        absl::StrCat(path, " is not in ", name_,
                     ", the only folder from which data may be read; move the "
                     "file there, or change --data-root"));
  }

 private:
  const std::string name_;
  const int fd_;
};

struct Rules {
  Mutex mu;
  std::shared_ptr<const Root> root GUARDED_BY(mu);
  std::multiset<std::string> own_models GUARDED_BY(mu);
  std::set<fs::path> copies GUARDED_BY(mu);
};

Rules& TheRules() {
  static Rules& rules = *new Rules;
  return rules;
}

std::shared_ptr<const Root> TheRoot() {
  Rules& rules = TheRules();
  MutexLock lock(rules.mu);
  return rules.root;
}

bool IsOwnCopy(const fs::path& place) {
  Rules& rules = TheRules();
  MutexLock lock(rules.mu);
  return std::ranges::any_of(rules.copies, [&](const fs::path& folder) {
    return IsBelow(place, folder);
  });
}

bool IsOwnModel(const fs::path& place) {
  const std::string name = place.filename().string();
  if (!absl::StrContains(name, ".onnx") &&
      !absl::StrContains(name, "start.safetensors")) {
    return false;
  }
  Rules& rules = TheRules();
  MutexLock lock(rules.mu);
  for (const std::string& folder : rules.own_models) {
    if (IsBelow(place, Resolved(folder))) return true;
  }
  return false;
}

}  // namespace

absl::Status SetDataRoot(const std::string& folder) {
  std::shared_ptr<const Root> root;
  if (!folder.empty()) {
    const int fd = open(folder.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) {
      return absl::ErrnoToStatus(
          errno, absl::StrCat("--data-root: cannot open the folder ", folder));
    }
    root = std::make_shared<const Root>(folder, fd);
    if (!root->Holds(PlaceOf(fd))) {
      return absl::FailedPreconditionError(
          "--data-root requires /proc to resolve file paths; mount /proc");
    }
  }
  Rules& rules = TheRules();
  MutexLock lock(rules.mu);
  rules.root = std::move(root);
  return absl::OkStatus();
}

void AllowCopiesIn(const std::string& folder) {
  Rules& rules = TheRules();
  MutexLock lock(rules.mu);
  rules.copies.insert(Resolved(folder));
}

absl::StatusOr<DataPath> DataPath::Find(const std::string& name) {
  const std::shared_ptr<const Root> root = TheRoot();
  if (root == nullptr || name.empty()) return DataPath(name, name, -1);
  // Opens a name, not the file: a pipe or a device does not notice.
  const int fd = open(name.c_str(), O_PATH | O_CLOEXEC);
  if (fd < 0) {
    const int error = errno;
    // Nobody is to find out what there is elsewhere.
    const fs::path place = Resolved(name);
    if (!root->Holds(place) && !ReadingStartModel::Allows(place)) {
      return root->Refuse(name);
    }
    return absl::ErrnoToStatus(error, absl::StrCat("cannot read ", name));
  }
  DataPath found(name, DescriptorPath(fd), fd);
  const fs::path place = PlaceOf(fd);
  if (!root->Holds(place) && !IsOwnModel(place) && !IsOwnCopy(place) &&
      !ReadingStartModel::Allows(place)) {
    return root->Refuse(name);
  }
  return found;
}

DataPath::~DataPath() {
  if (fd_ >= 0) close(fd_);
}

DataPath::DataPath(DataPath&& other) noexcept
    : name_(std::move(other.name_)),
      place_(std::move(other.place_)),
      fd_(std::exchange(other.fd_, -1)) {}

OwnModels::OwnModels(std::string folder) : folder_(std::move(folder)) {
  Rules& rules = TheRules();
  MutexLock lock(rules.mu);
  rules.own_models.insert(folder_);
}

OwnModels::~OwnModels() {
  Rules& rules = TheRules();
  MutexLock lock(rules.mu);
  rules.own_models.erase(rules.own_models.find(folder_));
}

}  // namespace parley

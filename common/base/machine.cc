#include "common/base/machine.h"

#include <sched.h>
#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <cmath>
#include <fstream>
#include <limits>
#include <thread>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/string_view.h"
#include "absl/strings/strip.h"

namespace parley {
namespace {

constexpr size_t kMostCores = 1 << 16;  // that a mask is asked for

// Where the files of a group lie, and of those above it.
struct Group {
  std::string mount;
  std::string path;  // Relative to `mount`, or empty for the mount itself.
};

std::vector<std::string> ReadLines(const std::string& path) {
  std::ifstream file(path);
  std::vector<std::string> lines;
  for (std::string line; std::getline(file, line);) lines.push_back(line);
  return lines;
}

// Parses the file's word at `position`. Returns nullopt if it is missing or is
// not a number, such as "max".
std::optional<int64_t> ReadNumber(const std::string& path, int position = 0) {
  std::ifstream file(path);
  std::string word;
  for (int i = 0; i <= position; ++i) file >> word;
  int64_t number;
  if (!file || !absl::SimpleAtoi(word, &number)) return std::nullopt;
  return number;
}

// The process's group of version 2, where `controller` is empty, or that of
// the controller in version 1.
std::optional<std::string> FindPath(const std::vector<std::string>& groups,
                                    absl::string_view controller) {
  for (const std::string& line : groups) {  // "4:cpu,cpuacct:/path"
    const std::vector<std::string> fields =
        absl::StrSplit(line, absl::MaxSplits(':', 2));
    if (fields.size() == 3 &&
        absl::c_linear_search(absl::StrSplit(fields[1], ','), controller)) {
      return fields[2];
    }
  }
  return std::nullopt;
}

// Of a mount, a container sees what lies below the mount's own root.
std::optional<Group> FindGroup(const std::string& root, absl::string_view type,
                               absl::string_view controller) {
  const auto path =
      FindPath(ReadLines(absl::StrCat(root, "/proc/self/cgroup")), controller);
  if (!path.has_value()) return std::nullopt;
  for (const std::string& line :
       ReadLines(absl::StrCat(root, "/proc/self/mountinfo"))) {
    // "36 35 0:30 ROOT MOUNT options [more] - TYPE source controllers"
    const std::vector<std::string> halves =
        absl::StrSplit(line, absl::MaxSplits(" - ", 1));
    if (halves.size() != 2) continue;
    const std::vector<std::string> left = absl::StrSplit(halves[0], ' ');
    const std::vector<std::string> right = absl::StrSplit(halves[1], ' ');
    if (left.size() < 5 || right.size() < 3 || right[0] != type) continue;
    if (!controller.empty() &&
        !absl::c_linear_search(absl::StrSplit(right[2], ','), controller)) {
      continue;
    }
    absl::string_view below = *path;
    if (left[3] != "/") absl::ConsumePrefix(&below, left[3]);
    return Group{absl::StrCat(root, left[4]),
                 std::string(absl::StripSuffix(below, "/"))};
  }
  return std::nullopt;
}

template <typename T>
void Lower(std::optional<T>& limit, T other) {
  limit = std::min(limit.value_or(other), other);
}

// Calls `read` with the folder of the group and of each above it: the limits of
// all of them hold.
template <typename Read>
void ForEachLevel(const std::optional<Group>& group, const Read& read) {
  if (!group.has_value()) return;
  std::string path = group->path;
  while (true) {
    read(absl::StrCat(group->mount, path));
    const size_t end = path.rfind('/');
    if (end == std::string::npos) return;
    path.resize(end);
  }
}

int CoresOfMask() {
  // The kernel refuses a set that is smaller than its own.
  for (size_t cores = CPU_SETSIZE; cores <= kMostCores; cores *= 2) {
    std::vector<cpu_set_t> set(cores / CPU_SETSIZE);
    const size_t bytes = set.size() * sizeof(cpu_set_t);
    if (sched_getaffinity(0, bytes, set.data()) == 0) {
      return CPU_COUNT_S(bytes, set.data());
    }
  }
  return static_cast<int>(std::thread::hardware_concurrency());
}

// Returns the limit on the memory that the process has written to.
int64_t ResidentLimit() {
  const int64_t all = int64_t{sysconf(_SC_PHYS_PAGES)} * sysconf(_SC_PAGE_SIZE);
  return std::min(all, ReadGroupLimits().memory.value_or(all));
}

int64_t SoftLimit(int resource) {
  constexpr rlim_t kNone = std::numeric_limits<int64_t>::max();
  rlimit limit;
  return static_cast<int64_t>(getrlimit(resource, &limit) == 0
                                  ? std::min(limit.rlim_cur, kNone)
                                  : kNone);
}

}  // namespace

GroupLimits ReadGroupLimits(const std::string& root) {
  GroupLimits limits;
  const auto take_cores = [&](std::optional<int64_t> quota,
                              std::optional<int64_t> period) {
    if (quota.value_or(0) <= 0 || period.value_or(0) <= 0) return;
    Lower(limits.cores, static_cast<double>(*quota) / *period);
  };
  const auto take_memory = [&](std::optional<int64_t> bytes) {
    if (bytes.value_or(0) > 0) Lower(limits.memory, *bytes);
  };
  ForEachLevel(FindGroup(root, "cgroup2", ""), [&](const std::string& folder) {
    const std::string cpu = absl::StrCat(folder, "/cpu.max");
    take_cores(ReadNumber(cpu), ReadNumber(cpu, 1));
    take_memory(ReadNumber(absl::StrCat(folder, "/memory.max")));
  });
  ForEachLevel(
      FindGroup(root, "cgroup", "cpu"), [&](const std::string& folder) {
        take_cores(ReadNumber(absl::StrCat(folder, "/cpu.cfs_quota_us")),
                   ReadNumber(absl::StrCat(folder, "/cpu.cfs_period_us")));
      });
  ForEachLevel(
      FindGroup(root, "cgroup", "memory"), [&](const std::string& folder) {
        take_memory(ReadNumber(absl::StrCat(folder, "/memory.limit_in_bytes")));
      });
  return limits;
}

int UsableCores() {
  int cores = CoresOfMask();
  if (const auto quota = ReadGroupLimits().cores; quota.has_value()) {
    cores = static_cast<int>(std::min<double>(cores, std::ceil(*quota)));
  }
  return std::max(1, cores);
}

int64_t UsableMemory() {
  return std::min(
      {ResidentLimit(), SoftLimit(RLIMIT_AS), SoftLimit(RLIMIT_DATA)});
}

int64_t MemoryLeft() {
  static const int64_t resident_limit = ResidentLimit();
  // In pages. Those of files do not count, because the kernel can drop them.
  int64_t mapped = 0, resident = 0, of_files = 0, unused = 0, data = 0;
  std::ifstream("/proc/self/statm") >> mapped >> resident >> of_files >>
      unused >> unused >> data;
  const int64_t page = sysconf(_SC_PAGE_SIZE);
  return std::max<int64_t>(
      0, std::min({resident_limit - (resident - of_files) * page,
                   SoftLimit(RLIMIT_AS) - mapped * page,
                   SoftLimit(RLIMIT_DATA) - data * page}));
}

}  // namespace parley

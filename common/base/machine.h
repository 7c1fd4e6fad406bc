// The resources that this process may use, including container limits.
#ifndef PARLEY_COMMON_BASE_MACHINE_H_
#define PARLEY_COMMON_BASE_MACHINE_H_

#include <cstdint>
#include <optional>
#include <string>

namespace parley {

// Returns the number of cores that taskset, the cpuset and the cgroup CPU quota
// allow, at least 1.
int UsableCores();

// Returns the machine's memory in bytes, or the limit of the cgroup, of
// `ulimit -v` or of `ulimit -d` if that is lower.
int64_t UsableMemory();

// Returns how many more bytes the process may use within those limits. It reads
// /proc, so call it only before large allocations.
int64_t MemoryLeft();

// The lowest limits in the process's cgroup (v1 or v2) and its ancestors;
// nullopt means no limit. `root` prefixes /proc and mount paths, for tests.
struct GroupLimits {
  std::optional<double> cores;
  std::optional<int64_t> memory;
};
GroupLimits ReadGroupLimits(const std::string& root = "");

}  // namespace parley

#endif  // PARLEY_COMMON_BASE_MACHINE_H_

// Memory for staged updates: anonymous up to a limit, then unlinked files.
#ifndef PARLEY_SERVER_TRANSFER_REGION_POOL_H_
#define PARLEY_SERVER_TRANSFER_REGION_POOL_H_

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "common/base/mutex.h"

namespace parley {

class RegionPool;

// A page-aligned, uninitialized block that returns to its pool when destroyed.
class Region {
 public:
  Region() = default;
  Region(Region&& other) noexcept { *this = std::move(other); }
  Region& operator=(Region&& other) noexcept;
  ~Region();

  char* data() const { return data_; }
  uint64_t bytes() const { return bytes_; }  // at least what was asked for
  bool on_disk() const { return on_disk_; }

 private:
  friend class RegionPool;
  RegionPool* pool_ = nullptr;
  char* data_ = nullptr;
  uint64_t bytes_ = 0;
  bool on_disk_ = false;
};

// Keeps returned regions mapped for reuse, because faulting in new pages costs
// more than filling them. Its files are unnamed, memory-mapped and never
// synced. Thread-safe; must outlive its regions.
class RegionPool {
 public:
  struct Options {
    uint64_t memory_bytes = 0;  // limits.staging_bytes
    uint64_t disk_bytes = 0;    // limits.staging_disk_bytes
    // The folder for the files. If it is empty, both limits apply to memory.
    std::string folder;
  };
  explicit RegionPool(Options options) : options_(std::move(options)) {}
  ~RegionPool();
  RegionPool(const RegionPool&) = delete;
  RegionPool& operator=(const RegionPool&) = delete;

  // Returns how much of a limit a region of `bytes` takes.
  static uint64_t RegionSize(uint64_t bytes);
  // Returns how many regions of `bytes` such a pool holds at once.
  static uint64_t Capacity(const Options& options, uint64_t bytes);

  // Returns ResourceExhausted if both limits are reached or the disk is full,
  // and otherwise the file system's errors.
  absl::StatusOr<Region> Take(uint64_t bytes);

  // The bytes that are mapped, whether in use or kept for reuse.
  uint64_t memory_bytes() const;
  uint64_t disk_bytes() const;

 private:
  friend class Region;
  struct Mapping {
    char* data;
    uint64_t bytes;
  };
  // The mappings in memory, or those on disk.
  struct Store {
    uint64_t mapped = 0;        // bytes, in use or kept
    std::vector<Mapping> kept;  // the latest last
  };

  void GiveBack(Region& region);
  // Returns a kept mapping and sets `bytes` to its size, or returns null. It
  // may be slightly larger, because a model's fragments are only nearly equal.
  static char* Reuse(Store& store, uint64_t& bytes);
  // Unmaps kept mappings, oldest first, until `bytes` more are within the
  // limit. Returns false if that is impossible.
  static bool MakeRoom(Store& store, uint64_t bytes, uint64_t limit);
  absl::StatusOr<char*> MapMemory(uint64_t bytes) const;

  const Options options_;
  mutable Mutex mu_;
  Store memory_ GUARDED_BY(mu_);
  Store disk_ GUARDED_BY(mu_);
};

}  // namespace parley

#endif  // PARLEY_SERVER_TRANSFER_REGION_POOL_H_

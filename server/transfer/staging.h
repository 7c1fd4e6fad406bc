// Holds updates from their first chunk until they are aggregated.
#ifndef PARLEY_SERVER_TRANSFER_STAGING_H_
#define PARLEY_SERVER_TRANSFER_STAGING_H_

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "common/base/mutex.h"
#include "common/wire/chunk.h"
#include "parley/v1/coordinator.pb.h"
#include "server/transfer/region_pool.h"
#include "server/transfer/update_decoder.h"

namespace parley {

// The header and payloads of one update. Thread-safe; only the latest writer
// may write.
class StagedUpdate {
 public:
  // The payload sizes in `header` must already have been validated. A coded
  // payload needs `decoder`, which is borrowed.
  StagedUpdate(const v1::UpdateReady& header, Region region,
               UpdateDecoder* decoder = nullptr);

  // Returns the size of the region, in which each payload is 64-byte aligned.
  static uint64_t RegionBytes(const v1::UpdateReady& header);

  const v1::UpdateReady& header() const { return header_; }
  // Returns a payload's bytes, which are final once the update is complete. A
  // coded payload has been decoded by then. After MaybeAdopt, they are aligned
  // only for their dtype.
  const char* payload(int index) const { return data_ + begins_[index]; }

  uint64_t bytes() const { return total_; }  // over all payloads
  // Returns how many of these have been received and verified.
  uint64_t staged() const;

  // If `chunk` is a whole long update that needs no decoding, takes its memory
  // in place of the region's. Views of it stay valid, and Write must still
  // check them. Call it before Begin.
  void MaybeAdopt(std::string& chunk);

  // Starts a transfer at `offset`, counted over all payloads, and returns its
  // ticket. Discards the bytes beyond it and aborts any earlier writer. Returns
  // InvalidArgument if `offset` exceeds staged(), or precedes the end of a
  // complete update.
  absl::StatusOr<uint64_t> Begin(uint64_t offset);

  // These are as in ChunkSink, for the writer that holds `ticket`.
  absl::Status Write(uint64_t ticket, const ChunkHeader& header,
                     absl::Span<const absl::string_view> pieces);
  void LendBuffer(uint64_t ticket, size_t size, FillBuffer fill);
  absl::StatusOr<uint64_t> Finish(uint64_t ticket);

 private:
  absl::Status Check(const ChunkHeader& header, uint64_t size) const
      REQUIRES(mu_);

  const v1::UpdateReady header_;
  const Region region_;
  std::string adopted_;
  char* data_ = region_.data();  // Or that of `adopted_`.
  UpdateDecoder* const decoder_;
  std::vector<uint64_t> begins_;  // of the payloads, in the region
  uint64_t total_ = 0;

  mutable Mutex mu_;  // held while a chunk is stored: writers do not overlap
  uint64_t ticket_ GUARDED_BY(mu_) = 0;
  size_t payload_ GUARDED_BY(mu_) = 0;   // Of the next chunk.
  uint64_t offset_ GUARDED_BY(mu_) = 0;  // Of the next chunk.
  uint64_t staged_ GUARDED_BY(mu_) = 0;
};

// The staged updates by id. They are shared, because a cancelled transfer may
// still write to a dropped one. Thread-compatible. The pool must outlive them.
class StagingArea {
 public:
  explicit StagingArea(RegionPool* pool) : pool_(pool) {}

  // From now on, updates are coded.
  void ExpectCoded(std::vector<Codec> codecs) {
    decoder_.emplace(std::move(codecs));
  }

  // Allocates space. Returns ResourceExhausted if the limits are reached.
  absl::Status Open(uint64_t id, const v1::UpdateReady& header);
  // Returns null if there is no such update.
  std::shared_ptr<StagedUpdate> Find(uint64_t id) const;
  void Drop(uint64_t id) { updates_.erase(id); }
  size_t size() const { return updates_.size(); }

 private:
  RegionPool* const pool_;
  std::optional<UpdateDecoder> decoder_;
  absl::flat_hash_map<uint64_t, std::shared_ptr<StagedUpdate>> updates_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_TRANSFER_STAGING_H_

// Numbers as chunks, which live as long as the transfer that moves them.
#ifndef PARLEY_CLIENT_GOSSIP_NUMBER_CHUNKS_H_
#define PARLEY_CLIENT_GOSSIP_NUMBER_CHUNKS_H_

#include <cstdint>
#include <memory>
#include <utility>

#include "client/gossip/payload_sink.h"
#include "common/model/parameters.h"
#include "common/wire/chunk.h"
#include "common/wire/parameter_sink.h"
#include "common/wire/payload_source.h"
#include "common/wire/protocol.h"

namespace parley {

// Gives the elements begin..end−1 as payload `payload`, in their own dtype.
class NumberSource final : public ChunkSource {
 public:
  NumberSource(std::shared_ptr<const ParameterVector> numbers, int64_t begin,
               int64_t end, uint32_t payload = 0,
               int64_t chunk_bytes = kPeerChunkBytes);
  std::optional<ChunkView> Next() override;
  void ShareChecksums(std::shared_ptr<SharedChecksums> checksums) {
    source_->ShareChecksums(std::move(checksums));
  }

 private:
  const std::shared_ptr<const ParameterVector> numbers_;  // shared: see above
  const uint32_t payload_;
  std::unique_ptr<PayloadSource> source_;
};

// Writes payload `payload` into all of `numbers`.
class NumberSink final : public PayloadSink {
 public:
  explicit NumberSink(std::shared_ptr<ParameterVector> numbers,
                      uint32_t payload = 0);
  absl::Status Write(const ChunkHeader& header,
                     absl::Span<const absl::string_view> pieces) override;
  void LendBuffer(size_t size, FillBuffer fill) override {
    sink_.LendBuffer(size, fill);
  }
  absl::StatusOr<uint64_t> Finish() override { return sink_.Finish(); }

 private:
  const std::shared_ptr<ParameterVector> numbers_;  // shared: see above
  const uint32_t payload_;
  ParameterSink sink_;
};

// Writes payload 0 into the elements begin..end−1 of `numbers`. Several sinks
// may fill disjoint ranges of one vector concurrently.
class SegmentSink final : public PayloadSink {
 public:
  // `successor` may be null.
  SegmentSink(std::shared_ptr<ParameterVector> numbers, int64_t begin,
              int64_t end, std::shared_ptr<PayloadSink> successor = nullptr);
  std::shared_ptr<PayloadSink> TakeSuccessor() override {
    return std::move(successor_);
  }
  absl::Status Write(const ChunkHeader& header,
                     absl::Span<const absl::string_view> pieces) override;
  void LendBuffer(size_t size, FillBuffer fill) override {
    if (size <= bytes_ - received_) fill(data_ + received_);
  }
  // Releases the vector.
  absl::StatusOr<uint64_t> Finish() override;

 private:
  std::shared_ptr<ParameterVector> numbers_;
  std::shared_ptr<PayloadSink> successor_;
  const DType dtype_;
  char* const data_;
  const uint64_t bytes_;
  uint64_t received_ = 0;
};

}  // namespace parley

#endif  // PARLEY_CLIENT_GOSSIP_NUMBER_CHUNKS_H_

// The ends of a transfer that the driver hands to a transport.
#ifndef PARLEY_SERVER_TRANSFER_TRANSFER_PIPE_H_
#define PARLEY_SERVER_TRANSFER_TRANSFER_PIPE_H_

#include <atomic>
#include <cstdint>
#include <memory>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "common/model/parameters.h"
#include "common/wire/chunk.h"
#include "common/wire/coded_payload.h"
#include "common/wire/payload_source.h"
#include "server/transfer/staging.h"

namespace parley {

// Shared between the driver, which sets `broken_off` to abort a transfer, and
// the reader or writer, which checks it before each chunk and counts the bytes.
struct TransferState {
  std::atomic<absl::StatusCode> broken_off = absl::StatusCode::kOk;
  std::atomic<uint64_t> moved = 0;
};

// Receives a transfer's final status and the number of bytes transferred.
using TransferDone =
    absl::AnyInvocable<void(const absl::Status& status, uint64_t moved) &&>;

using SharedTensors = std::vector<std::shared_ptr<const ParameterVector>>;

// Describes the tensors as payloads in that encoding.
std::vector<PayloadView> PayloadViews(const SharedTensors& tensors,
                                      v1::Encoding encoding);

// Reads a model's tensors, or a chain of its coded steps, without copying, and
// keeps them alive. The destructor calls `done`. If the offset is invalid,
// Create returns InvalidArgument and `done` is never called.
class ModelReader final : public ChunkSource {
 public:
  static absl::StatusOr<std::unique_ptr<ModelReader>> Create(
      SharedTensors model, v1::Encoding encoding, uint64_t offset,
      std::shared_ptr<SharedChecksums> checksums,
      std::shared_ptr<TransferState> state, TransferDone done);
  static absl::StatusOr<std::unique_ptr<ModelReader>> Create(
      SharedBytes chain, uint64_t offset, std::shared_ptr<TransferState> state,
      TransferDone done);
  ~ModelReader() override;

  std::optional<ChunkView> Next() override;

 private:
  ModelReader(SharedTensors model, std::unique_ptr<ChunkSource> payload,
              std::shared_ptr<TransferState> state, TransferDone done);

  SharedTensors model_;
  std::unique_ptr<ChunkSource> payload_;
  std::shared_ptr<TransferState> state_;
  TransferDone done_;
  bool all_ = false;  // Whether the last chunk has been read.
};

// Stages an update. `done` is called once, by Finish or by the destructor.
class UpdateWriter final : public ChunkSink {
 public:
  UpdateWriter(std::shared_ptr<StagedUpdate> update, uint64_t ticket,
               std::shared_ptr<TransferState> state, TransferDone done)
      : update_(std::move(update)),
        ticket_(ticket),
        state_(std::move(state)),
        done_(std::move(done)) {}
  ~UpdateWriter() override;

  absl::Status Write(const ChunkHeader& header,
                     absl::Span<const absl::string_view> pieces) override;
  void LendBuffer(size_t size, FillBuffer fill) override {
    update_->LendBuffer(ticket_, size, fill);
  }
  bool whole() const override { return update_->staged() == update_->bytes(); }
  absl::StatusOr<uint64_t> Finish() override;

 private:
  void End(const absl::Status& status);

  const std::shared_ptr<StagedUpdate> update_;
  const uint64_t ticket_;
  const std::shared_ptr<TransferState> state_;
  TransferDone done_;  // null once called
  absl::Status error_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_TRANSFER_TRANSFER_PIPE_H_

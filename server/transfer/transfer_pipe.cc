#include "server/transfer/transfer_pipe.h"

#include <utility>

#include "common/base/status_macros.h"

namespace parley {
namespace {

// OK, or why the driver broke it off.
absl::Status Wanted(const TransferState& state) {
  const absl::StatusCode code = state.broken_off;
  return {code, code == absl::StatusCode::kDeadlineExceeded
                    ? "the transfer stalled and timed out"
                    : "the coordinator cancelled the transfer"};
}

// Why a transfer ended before its last byte.
absl::Status BrokeOff(const TransferState& state) {
  absl::Status why = Wanted(state);
  return why.ok() ? absl::CancelledError("the transfer was interrupted") : why;
}

}  // namespace

std::vector<PayloadView> PayloadViews(const SharedTensors& tensors,
                                      v1::Encoding encoding) {
  std::vector<PayloadView> views;
  for (const auto& tensor : tensors) {
    views.push_back(
        {tensor->dtype(), encoding, tensor->elements(), tensor->data()});
  }
  return views;
}

absl::StatusOr<std::unique_ptr<ModelReader>> ModelReader::Create(
    SharedTensors model, v1::Encoding encoding, uint64_t offset,
    std::shared_ptr<SharedChecksums> checksums,
    std::shared_ptr<TransferState> state, TransferDone done) {
  PARLEY_ASSIGN_OR_RETURN(
      auto payload,
      PayloadSource::Create(PayloadViews(model, encoding), offset));
  payload->ShareChecksums(std::move(checksums));
  return std::unique_ptr<ModelReader>(new ModelReader(
      std::move(model), std::move(payload), std::move(state), std::move(done)));
}

absl::StatusOr<std::unique_ptr<ModelReader>> ModelReader::Create(
    SharedBytes chain, uint64_t offset, std::shared_ptr<TransferState> state,
    TransferDone done) {
  PARLEY_ASSIGN_OR_RETURN(auto payload,
                          CodedSource::Create(std::move(chain), offset));
  return std::unique_ptr<ModelReader>(new ModelReader(
      {}, std::move(payload), std::move(state), std::move(done)));
}

ModelReader::ModelReader(SharedTensors model,
                         std::unique_ptr<ChunkSource> payload,
                         std::shared_ptr<TransferState> state,
                         TransferDone done)
    : model_(std::move(model)),
      payload_(std::move(payload)),
      state_(std::move(state)),
      done_(std::move(done)) {}

ModelReader::~ModelReader() {
  payload_.reset();
  model_.clear();  // whoever hears of the end may write to it
  std::move(done_)(all_ ? absl::OkStatus() : BrokeOff(*state_), state_->moved);
}

std::optional<ChunkView> ModelReader::Next() {
  if (!Wanted(*state_).ok()) return std::nullopt;
  std::optional<ChunkView> chunk = payload_->Next();
  if (chunk.has_value()) {
    state_->moved += chunk->data.size();
  } else {
    all_ = true;
  }
  return chunk;
}

UpdateWriter::~UpdateWriter() { End(error_.ok() ? BrokeOff(*state_) : error_); }

absl::Status UpdateWriter::Write(const ChunkHeader& header,
                                 absl::Span<const absl::string_view> pieces) {
  error_ = Wanted(*state_);
  if (!error_.ok()) return error_;
  for (absl::string_view piece : pieces) state_->moved += piece.size();
  error_ = update_->Write(ticket_, header, pieces);
  return error_;
}

absl::StatusOr<uint64_t> UpdateWriter::Finish() {
  const absl::Status wanted = Wanted(*state_);
  const absl::StatusOr<uint64_t> received =
      wanted.ok() ? update_->Finish(ticket_) : wanted;
  End(received.status());
  return received;
}

void UpdateWriter::End(const absl::Status& status) {
  if (TransferDone done = std::exchange(done_, nullptr)) {
    std::move(done)(status, state_->moved);
  }
}

}  // namespace parley

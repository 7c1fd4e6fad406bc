#include "client/gossip/number_chunks.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/kernels/kernels.h"
#include "common/wire/encoding.h"
#include "common/wire/protocol.h"

namespace parley {

NumberSource::NumberSource(std::shared_ptr<const ParameterVector> numbers,
                           int64_t begin, int64_t end, uint32_t payload,
                           int64_t chunk_bytes)
    : numbers_(std::move(numbers)), payload_(payload) {
  const DType dtype = numbers_->dtype();
  auto source = PayloadSource::Create(
      {{.dtype = dtype,
        .encoding = NativeEncoding(dtype),
        .elements = end - begin,
        .data =
            numbers_->data() + begin * static_cast<int64_t>(SizeOf(dtype))}},
      0, chunk_bytes);
  PARLEY_CHECK(source.ok());
  source_ = *std::move(source);
}

std::optional<ChunkView> NumberSource::Next() {
  std::optional<ChunkView> chunk = source_->Next();
  if (chunk) chunk->header.payload = payload_;
  return chunk;
}

NumberSink::NumberSink(std::shared_ptr<ParameterVector> numbers,
                       uint32_t payload)
    : numbers_(std::move(numbers)),
      payload_(payload),
      sink_({{.encoding = NativeEncoding(numbers_->dtype()),
              .into = numbers_.get()}}) {}

absl::Status NumberSink::Write(const ChunkHeader& header,
                               absl::Span<const absl::string_view> pieces) {
  if (header.payload != payload_) {
    return absl::InvalidArgumentError(
        absl::StrCat("protocol error (is the other side a different Parley "
                     "version?): data arrived out of order (got part ",
                     header.payload, ", expected part ", payload_, ")"));
  }
  return sink_.Write({0, header.offset, header.checksum}, pieces);
}

SegmentSink::SegmentSink(std::shared_ptr<ParameterVector> numbers,
                         int64_t begin, int64_t end,
                         std::shared_ptr<PayloadSink> successor)
    : numbers_(std::move(numbers)),
      successor_(std::move(successor)),
      dtype_(numbers_->dtype()),
      data_(numbers_->data() + begin * SizeOf(dtype_)),
      bytes_((end - begin) * SizeOf(dtype_)) {}

absl::Status SegmentSink::Write(const ChunkHeader& header,
                                absl::Span<const absl::string_view> pieces) {
  PARLEY_RETURN_IF_ERROR(CheckChunk(header, pieces, /*payload=*/0, received_,
                                    bytes_ - received_, SizeOf(dtype_))
                             .status());
  FiniteCheck finite(NativeEncoding(dtype_));
  for (const absl::string_view piece : pieces) finite.Add(piece);
  if (!finite.ok()) return RefuseChunk(header, kNotFinite);
  const StreamCopy copy = CopyToFill(numbers_->bytes());
  for (const absl::string_view piece : pieces) {
    char* const to = data_ + received_;
    if (piece.data() != to) copy(piece.size(), piece.data(), to);
    received_ += piece.size();
  }
  return absl::OkStatus();
}

absl::StatusOr<uint64_t> SegmentSink::Finish() {
  if (received_ < bytes_) {
    return absl::InvalidArgumentError(absl::StrCat(
        "the transfer ended early, at byte ", received_, " of ", bytes_));
  }
  numbers_.reset();
  return bytes_;
}

}  // namespace parley

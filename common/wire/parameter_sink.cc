#include "common/wire/parameter_sink.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/kernels/kernels.h"
#include "common/wire/checksum.h"
#include "common/wire/protocol.h"

namespace parley {

char* DecodePieces(v1::Encoding from,
                   absl::Span<const absl::string_view> pieces, DType to,
                   char* out) {
  const size_t number = EncodedSize(from);
  char begun[sizeof(double)];  // the number that the last piece ended within
  size_t have = 0;
  for (absl::string_view piece : pieces) {
    if (have > 0) {
      const size_t n = std::min(number - have, piece.size());
      std::memcpy(begun + have, piece.data(), n);
      have += n;
      piece.remove_prefix(n);
      if (have < number) continue;
      Decode(from, begun, 1, to, out);
      out += SizeOf(to);
    }
    const size_t whole = piece.size() / number;
    Decode(from, piece.data(), whole, to, out);
    out += whole * SizeOf(to);
    piece.remove_prefix(whole * number);
    have = piece.size();
    if (have > 0) std::memcpy(begun, piece.data(), have);
  }
  return out;
}

ParameterSink::ParameterSink(std::vector<PayloadTarget> targets)
    : targets_(std::move(targets)) {
  SkipFullPayloads();
}

void ParameterSink::SkipFullPayloads() {
  while (payload_ < targets_.size() && offset_ == BytesOf(targets_[payload_])) {
    ++payload_;
    offset_ = 0;
  }
}

absl::Status RefuseChunk(const ChunkHeader& header, absl::string_view why) {
  return absl::InvalidArgumentError(absl::StrCat(
      "protocol error (a bug or a different Parley version at the "
      "sender): got part ",
      header.payload, " at byte ", header.offset, ", which ", why));
}

absl::StatusOr<uint64_t> CheckChunk(const ChunkHeader& header,
                                    absl::Span<const absl::string_view> pieces,
                                    uint32_t payload, uint64_t offset,
                                    uint64_t left, uint64_t number) {
  if (left == 0) {
    return RefuseChunk(header, "arrived when no more data was expected");
  }
  if (header.payload != payload || header.offset != offset) {
    return RefuseChunk(header, absl::StrCat("is out of order; expected part ",
                                            payload, " at byte ", offset));
  }
  uint64_t size = 0;
  for (absl::string_view piece : pieces) size += piece.size();
  if (size == 0 || size > kMaxChunkBytes || size % number != 0) {
    return RefuseChunk(
        header,
        absl::StrCat("has ", size, " bytes; the size must be from 1 to ",
                     kMaxChunkBytes, " and a multiple of ", number));
  }
  if (size > left) {
    return RefuseChunk(header, absl::StrCat("has ", size, " bytes, but only ",
                                            left, " are left in that part"));
  }
  if (Checksum(pieces) != header.checksum) {
    return absl::DataLossError(
        absl::StrCat("the data was corrupted in transit: the checksum does not "
                     "match at byte ",
                     header.offset, " of part ", header.payload));
  }
  return size;
}

void ParameterSink::LendBuffer(size_t size, FillBuffer fill) {
  if (whole()) return;
  const PayloadTarget& target = targets_[payload_];
  if (target.encoding == NativeEncoding(target.into->dtype()) &&
      size <= BytesOf(target) - offset_) {
    fill(target.into->data() + offset_);
  }
}

absl::Status ParameterSink::Write(const ChunkHeader& header,
                                  absl::Span<const absl::string_view> pieces) {
  if (payload_ == targets_.size()) {
    return RefuseChunk(header, "arrived when no more data was expected");
  }
  const PayloadTarget& target = targets_[payload_];
  const uint64_t number = EncodedSize(target.encoding);
  PARLEY_ASSIGN_OR_RETURN(const uint64_t size,
                          CheckChunk(header, pieces, payload_, offset_,
                                     BytesOf(target) - offset_, number));
  // The next transfer overwrites a chunk that was stored but refused.
  const DType dtype = target.into->dtype();
  char* const begin = target.into->data() + offset_ / number * SizeOf(dtype);
  FiniteCheck finite(NativeEncoding(dtype));
  if (target.encoding == NativeEncoding(dtype)) {
    const StreamCopy copy = CopyToFill(target.into->bytes());
    char* to = begin;
    for (absl::string_view piece : pieces) {
      finite.Add(piece);
      if (piece.data() != to) copy(piece.size(), piece.data(), to);
      to += piece.size();
    }
  } else {
    const char* const end = DecodePieces(target.encoding, pieces, dtype, begin);
    finite.Add(absl::string_view(begin, end - begin));
  }
  if (!finite.ok()) return RefuseChunk(header, kNotFinite);
  offset_ += size;
  received_ += size;
  SkipFullPayloads();
  return absl::OkStatus();
}

absl::StatusOr<uint64_t> ParameterSink::Finish() {
  if (payload_ < targets_.size()) {
    return absl::InvalidArgumentError(absl::StrCat(
        "the transfer ended early, at byte ", offset_, " of part ", payload_,
        ", which has ", BytesOf(targets_[payload_]), " bytes"));
  }
  return received_;
}

}  // namespace parley

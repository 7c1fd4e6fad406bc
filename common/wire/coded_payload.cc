#include "common/wire/coded_payload.h"

#include <array>
#include <cstring>
#include <utility>

#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/wire/checksum.h"
#include "common/wire/encoding.h"
#include "common/wire/parameter_sink.h"
#include "common/wire/protocol.h"
#include "common/wire/spec.h"

namespace parley {
namespace {

using StepHeader = std::array<uint64_t, 2>;  // The version and the size.
static_assert(sizeof(StepHeader) == kStepHeaderBytes);

template <typename... Args>
absl::Status CodedPayloadError(const Args&... args) {
  return absl::InvalidArgumentError(absl::StrCat(
      "protocol error (a bug or a Parley version mismatch): ", args...));
}

}  // namespace

void AppendStep(const CodedStep& step, std::string& chain) {
  const StepHeader header = {static_cast<uint64_t>(step.version),
                             step.coded.size()};
  chain.append(reinterpret_cast<const char*>(header.data()), kStepHeaderBytes);
  chain.append(step.coded.data(), step.coded.size());
}

absl::StatusOr<std::vector<CodedStep>> ParseChain(absl::string_view chain) {
  std::vector<CodedStep> steps;
  while (!chain.empty()) {
    if (steps.size() == kMaxChainSteps) {
      return CodedPayloadError("the compressed model has more than ",
                               kMaxChainSteps, " steps");
    }
    StepHeader header = {};
    if (chain.size() >= kStepHeaderBytes) {
      std::memcpy(header.data(), chain.data(), kStepHeaderBytes);
    }
    if (chain.size() < kStepHeaderBytes ||
        header[1] > chain.size() - kStepHeaderBytes) {
      return CodedPayloadError("the compressed model is truncated");
    }
    const auto version = static_cast<int64_t>(header[0]);
    if (version <= (steps.empty() ? 0 : steps.back().version)) {
      return CodedPayloadError("the compressed model's steps are out of order");
    }
    steps.push_back({version, chain.substr(kStepHeaderBytes, header[1])});
    chain.remove_prefix(kStepHeaderBytes + header[1]);
  }
  return steps;
}

void MarkCoded(uint64_t bytes, v1::Payload& payload) {
  payload.set_coded(true);
  payload.set_bytes(bytes);
  payload.clear_spec();  // It may be larger than the data; its hash suffices.
}

absl::Status CheckCodedPayload(const v1::Payload& payload,
                               const ParameterSpec& expected,
                               uint64_t max_bytes) {
  if (payload.bytes() > max_bytes) {
    return CodedPayloadError("the compressed data has ", payload.bytes(),
                             " bytes; the maximum is ", max_bytes);
  }
  const v1::Encoding native = NativeEncoding(expected.dtype());
  if (payload.encoding() != native) {
    return CodedPayloadError("compressed data must have the encoding ",
                             v1::Encoding_Name(native));
  }
  v1::Payload plain = payload;
  plain.set_bytes(payload.elements() * EncodedSize(native));
  return CheckPayload(plain, expected);
}

v1::Payload MessagePayload(uint64_t bytes) {
  v1::Payload payload;
  payload.set_name(kMessagePayload);
  payload.set_encoding(v1::ENCODING_FLOAT32);
  MarkCoded(bytes, payload);
  return payload;
}

absl::Status CheckMessagePayload(
    const google::protobuf::RepeatedPtrField<v1::Payload>& payloads) {
  constexpr uint64_t kMaxBytes = uint64_t{1} << 40;
  const uint64_t bytes = payloads.size() == 1 ? payloads[0].bytes() : 0;
  if (bytes > 0 && bytes <= kMaxBytes &&
      payloads[0].SerializeAsString() ==
          MessagePayload(bytes).SerializeAsString()) {
    return absl::OkStatus();
  }
  return CodedPayloadError("expected one message of 1 to ", kMaxBytes,
                           " bytes");
}

absl::StatusOr<std::unique_ptr<ChunkSource>> CodedSource::Create(
    SharedBytes coded, uint64_t offset) {
  if (offset > coded.bytes.size()) {
    return CodedPayloadError("cannot resume the transfer at byte ", offset,
                             ": it has only ", coded.bytes.size(), " bytes");
  }
  std::unique_ptr<CodedSource> source(new CodedSource);
  source->coded_ = std::move(coded);
  source->offset_ = offset;
  return source;
}

std::optional<ChunkView> CodedSource::Next() {
  if (offset_ == coded_.bytes.size()) return std::nullopt;
  const absl::string_view data = coded_.bytes.substr(offset_, kChunkBytes);
  const ChunkView chunk = {{0, offset_, Checksum(data)}, data, /*stable=*/true};
  offset_ += data.size();
  return chunk;
}

absl::Status CodedSink::Write(const ChunkHeader& header,
                              absl::Span<const absl::string_view> pieces) {
  PARLEY_RETURN_IF_ERROR(CheckChunk(header, pieces, /*payload=*/0,
                                    bytes_.size(), size_ - bytes_.size(),
                                    /*number=*/1)
                             .status());
  bytes_.reserve(size_);
  for (const absl::string_view piece : pieces) {
    bytes_.append(piece.data(), piece.size());
  }
  return absl::OkStatus();
}

absl::StatusOr<uint64_t> CodedSink::Finish() {
  if (whole()) return size_;
  return absl::InvalidArgumentError(absl::StrCat(
      "the transfer ended after ", bytes_.size(), " of ", size_, " bytes"));
}

}  // namespace parley

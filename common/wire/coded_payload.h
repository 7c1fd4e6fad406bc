// Compressed payloads of federated rounds: a coded update, or a chain of coded
// steps of the model. FORMAT.md specifies the bytes.
#ifndef PARLEY_COMMON_WIRE_CODED_PAYLOAD_H_
#define PARLEY_COMMON_WIRE_CODED_PAYLOAD_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "common/model/parameters.h"
#include "common/wire/chunk.h"
#include "parley/v1/model.pb.h"

namespace parley {

// Decoding more steps would take longer than downloading the whole model.
inline constexpr size_t kMaxChainSteps = 64;
inline constexpr size_t kStepHeaderBytes = 16;

// The coded change that leads to the model of `version`.
struct CodedStep {
  int64_t version;
  absl::string_view coded;
};

void AppendStep(const CodedStep& step, std::string& chain);

// Returns the steps, which point into `chain`. Returns InvalidArgument if it is
// truncated, has too many steps, or its versions do not increase.
absl::StatusOr<std::vector<CodedStep>> ParseChain(absl::string_view chain);

// Turns the description of a plain payload into that of a coded one.
void MarkCoded(uint64_t bytes, v1::Payload& payload);

// Like CheckPayload, for a coded payload of at most `max_bytes`.
absl::Status CheckCodedPayload(const v1::Payload& payload,
                               const ParameterSpec& expected,
                               uint64_t max_bytes);

// Returns the description of an opaque message, which travels like coded data.
v1::Payload MessagePayload(uint64_t bytes);

// Returns InvalidArgument unless `payloads` is one such description, of 1 byte
// to 1 TiB.
absl::Status CheckMessagePayload(
    const google::protobuf::RepeatedPtrField<v1::Payload>& payloads);

// A part of an immutable string, which it keeps alive.
struct SharedBytes {
  std::shared_ptr<const std::string> owner;
  absl::string_view bytes;
};

// Yields bytes as the chunks of the only payload. Thread-compatible.
class CodedSource final : public ChunkSource {
 public:
  // Starts at byte `offset`. Returns InvalidArgument if that is beyond the end.
  static absl::StatusOr<std::unique_ptr<ChunkSource>> Create(SharedBytes coded,
                                                             uint64_t offset);

  std::optional<ChunkView> Next() override;

 private:
  CodedSource() = default;

  SharedBytes coded_;
  uint64_t offset_ = 0;
};

// Collects the chunks of the only payload. If a transfer breaks off, another
// one can continue at bytes().size(). Thread-compatible.
class CodedSink final : public ChunkSink {
 public:
  explicit CodedSink(uint64_t size) : size_(size) {}

  const std::string& bytes() const { return bytes_; }

  absl::Status Write(const ChunkHeader& header,
                     absl::Span<const absl::string_view> pieces) override;
  bool whole() const override { return bytes_.size() == size_; }
  absl::StatusOr<uint64_t> Finish() override;

 private:
  const uint64_t size_;
  std::string bytes_;
};

}  // namespace parley

#endif  // PARLEY_COMMON_WIRE_CODED_PAYLOAD_H_

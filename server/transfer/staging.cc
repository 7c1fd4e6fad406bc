#include "server/transfer/staging.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/kernels/kernels.h"
#include "common/wire/checksum.h"
#include "common/wire/encoding.h"
#include "common/wire/failure.h"
#include "common/wire/protocol.h"

namespace parley {
namespace {

constexpr uint64_t kAlignment = 64;
// So many bytes stay near the core from their checksum to their copy.
constexpr size_t kCheckedAtOnce = 64 << 10;

// Returns the aligned space for a payload, both as it arrives and decoded.
uint64_t SpaceFor(const v1::Payload& payload) {
  const uint64_t decoded =
      payload.coded() ? payload.elements() * EncodedSize(payload.encoding())
                      : 0;
  const uint64_t bytes = std::max(payload.bytes(), decoded);
  return (bytes + kAlignment - 1) / kAlignment * kAlignment;
}

}  // namespace

uint64_t StagedUpdate::RegionBytes(const v1::UpdateReady& header) {
  uint64_t bytes = 0;
  for (const v1::Payload& p : header.payloads()) bytes += SpaceFor(p);
  return bytes;
}

StagedUpdate::StagedUpdate(const v1::UpdateReady& header, Region region,
                           UpdateDecoder* decoder)
    : header_(header), region_(std::move(region)), decoder_(decoder) {
  uint64_t begin = 0;
  for (const v1::Payload& p : header_.payloads()) {
    begins_.push_back(begin);
    begin += SpaceFor(p);
    total_ += p.bytes();
  }
}

void StagedUpdate::MaybeAdopt(std::string& chunk) {
  // The bytes of a short string would move with it.
  if (begins_.size() == 1 && !header_.payloads(0).coded() &&
      !region_.on_disk() && chunk.size() == total_ && total_ > sizeof chunk) {
    adopted_ = std::move(chunk);
    data_ = adopted_.data();
  }
}

uint64_t StagedUpdate::staged() const {
  MutexLock lock(mu_);
  return staged_;
}

absl::StatusOr<uint64_t> StagedUpdate::Begin(uint64_t offset) {
  MutexLock lock(mu_);
  if (offset > staged_) {
    return absl::InvalidArgumentError(
        absl::StrCat("cannot resume the upload at byte ", offset, ": only ",
                     staged_, " bytes were received"));
  }
  if (staged_ == total_ && offset < total_) {  // may be in use already
    return absl::InvalidArgumentError(
        "the coordinator has already received the whole update");
  }
  staged_ = offset;
  payload_ = 0;
  offset_ = offset;
  while (payload_ < begins_.size() &&
         offset_ >= header_.payloads(payload_).bytes()) {
    offset_ -= header_.payloads(payload_++).bytes();
  }
  return ++ticket_;
}

absl::Status StagedUpdate::Check(const ChunkHeader& chunk,
                                 uint64_t size) const {
  const auto refuse = [](const auto&... what) {
    return absl::InvalidArgumentError(absl::StrCat(what...));
  };
  if (payload_ == begins_.size()) {
    return refuse(
        "protocol error (a bug or a Parley version mismatch): received a chunk "
        "beyond the end of the update (",
        total_, " bytes)");
  }
  if (chunk.payload != payload_ || chunk.offset != offset_) {
    return refuse(
        "protocol error (a bug or a Parley version mismatch): upload data "
        "arrived out of order: expected array ",
        payload_, " at byte ", offset_, ", got array ", chunk.payload,
        " at byte ", chunk.offset);
  }
  if (size == 0 || size > static_cast<uint64_t>(kMaxChunkBytes)) {
    return refuse(
        "protocol error (a bug or a Parley version mismatch): a chunk has ",
        size, " bytes; expected 1 to ", kMaxChunkBytes);
  }
  const v1::Payload& p = header_.payloads(payload_);
  if (size > p.bytes() - offset_) {
    return refuse(
        "protocol error (a bug or a Parley version mismatch): a chunk of ",
        size, " bytes at byte ", offset_, " exceeds the size of array \"",
        p.name(), "\" (", p.bytes(), " bytes)");
  }
  if (!p.coded() && size % EncodedSize(p.encoding()) != 0) {
    return refuse(
        "protocol error (a bug or a Parley version mismatch): a chunk of ",
        size, " bytes does not hold a whole number of elements");
  }
  return absl::OkStatus();
}

void StagedUpdate::LendBuffer(uint64_t ticket, size_t size, FillBuffer fill) {
  MutexLock lock(mu_);
  if (ticket == ticket_ &&
      Check({static_cast<uint32_t>(payload_), offset_}, size).ok()) {
    fill(data_ + begins_[payload_] + offset_);
  }
}

absl::Status StagedUpdate::Write(uint64_t ticket, const ChunkHeader& chunk,
                                 absl::Span<const absl::string_view> pieces) {
  uint64_t size = 0;
  for (absl::string_view piece : pieces) size += piece.size();

  MutexLock lock(mu_);
  if (ticket != ticket_) {
    return absl::AbortedError(
        "a newer upload of this update replaced this one");
  }
  PARLEY_RETURN_IF_ERROR(Check(chunk, size));
  const v1::Payload& p = header_.payloads(payload_);
  FiniteCheck finite(p.encoding());
  ChecksumStream checksum;
  char* to = data_ + begins_[payload_] + offset_;
  const StreamCopy copy = CopyToFill(total_);
  for (absl::string_view piece : pieces) {
    for (size_t at = 0; at < piece.size(); at += kCheckedAtOnce) {
      const absl::string_view part = piece.substr(at, kCheckedAtOnce);
      checksum.Add(part);
      if (!p.masked() && !p.coded()) finite.Add(part);
      if (part.data() != to) copy(part.size(), part.data(), to);
      to += part.size();
    }
  }
  if (checksum.Value() != chunk.checksum) {
    return absl::DataLossError(
        absl::StrCat("part of the upload (array ", payload_, ", byte ", offset_,
                     ") was corrupted in transit: checksum mismatch"));
  }
  if (!finite.ok()) {
    const int64_t number = EncodedSize(p.encoding());
    return WithCause(
        absl::InvalidArgumentError(absl::StrCat(
            "the uploaded array \"", p.name(),
            "\" has a NaN or an infinity among elements ", offset_ / number,
            " to ", (offset_ + size) / number - 1, ": training diverged")),
        v1::Cause::DIVERGED);
  }
  if (p.coded() && decoder_ != nullptr && offset_ + size == p.bytes()) {
    PARLEY_RETURN_IF_ERROR(decoder_->DecodeInPlace(
        header_.task().round(), data_ + begins_[payload_], p.bytes()));
  }
  // From here on the chunk counts.
  staged_ += size;
  offset_ += size;
  while (payload_ < begins_.size() &&
         offset_ == header_.payloads(payload_).bytes()) {
    ++payload_;
    offset_ = 0;
  }
  return absl::OkStatus();
}

absl::StatusOr<uint64_t> StagedUpdate::Finish(uint64_t ticket) {
  MutexLock lock(mu_);
  if (ticket != ticket_) {
    return absl::AbortedError(
        "a newer upload of this update replaced this one");
  }
  if (staged_ < total_) {
    return absl::InvalidArgumentError(absl::StrCat(
        "the upload ended after ", staged_, " of ", total_, " bytes"));
  }
  return staged_;
}

absl::Status StagingArea::Open(uint64_t id, const v1::UpdateReady& header) {
  PARLEY_ASSIGN_OR_RETURN(Region region,
                          pool_->Take(StagedUpdate::RegionBytes(header)));
  updates_[id] = std::make_shared<StagedUpdate>(
      header, std::move(region), decoder_ ? &*decoder_ : nullptr);
  return absl::OkStatus();
}

std::shared_ptr<StagedUpdate> StagingArea::Find(uint64_t id) const {
  const auto it = updates_.find(id);
  return it == updates_.end() ? nullptr : it->second;
}

}  // namespace parley

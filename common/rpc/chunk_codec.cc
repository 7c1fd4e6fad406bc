#include "common/rpc/chunk_codec.h"

#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/io/zero_copy_stream_impl_lite.h>
#include <grpcpp/support/proto_buffer_reader.h>
#include <grpcpp/support/slice.h>

#include <algorithm>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "common/wire/protocol.h"
#include "common/wire/valid_text.h"

namespace parley {
namespace {

using google::protobuf::io::CodedInputStream;
using google::protobuf::io::CodedOutputStream;

// See https://protobuf.dev/programming-guides/encoding/#structure.
enum WireType { kVarint, kFixed64, kDelimited, kGroup, kGroupEnd, kFixed32 };

constexpr uint32_t Tag(int field, WireType type) {
  return static_cast<uint32_t>(field) << 3 | type;
}
constexpr uint32_t kHeaderTag = Tag(v1::Chunk::kHeaderFieldNumber, kDelimited);
constexpr uint32_t kPayloadTag = Tag(v1::Chunk::kPayloadFieldNumber, kVarint);
constexpr uint32_t kOffsetTag = Tag(v1::Chunk::kOffsetFieldNumber, kVarint);
constexpr uint32_t kChecksumTag =
    Tag(v1::Chunk::kChecksumFieldNumber, kFixed64);
constexpr uint32_t kDataTag = Tag(v1::Chunk::kDataFieldNumber, kDelimited);
// Of a chunk in a PeerMessage, what precedes its data.
constexpr uint32_t kMaxChunkHead = 1024;
constexpr uint32_t kPeerChunkTag =
    Tag(v1::PeerMessage::kChunkFieldNumber, kDelimited);

void AppendPrefix(uint32_t tag, size_t size, std::string* bytes) {
  uint8_t prefix[5 + 5];
  const uint8_t* const end = CodedOutputStream::WriteVarint32ToArray(
      static_cast<uint32_t>(size),
      CodedOutputStream::WriteTagToArray(tag, prefix));
  bytes->append(reinterpret_cast<const char*>(prefix), end - prefix);
}

// Data that gRPC views; `owner` goes when gRPC has done with it.
grpc::Slice View(absl::string_view data, std::shared_ptr<const void> owner) {
  return grpc::Slice(
      const_cast<char*>(data.data()), data.size(),
      [](void* held) {
        delete static_cast<std::shared_ptr<const void>*>(held);
      },
      new std::shared_ptr<const void>(std::move(owner)));
}

bool ReadHeader(CodedInputStream* in, ReceivedChunk* chunk) {
  uint32_t size;
  std::string bytes;
  if (!in->ReadVarint32(&size) || size > kMaxControlBytes ||
      !in->ReadString(&bytes, static_cast<int>(size))) {
    return false;
  }
  if (!chunk->transfer) chunk->transfer.emplace();
  return chunk->transfer->MergeFromString(bytes);
}

bool ReadData(CodedInputStream* in, ReceivedChunk* chunk) {
  uint32_t left;
  if (!in->ReadVarint32(&left) || left > kMaxChunkBytes) return false;
  chunk->pieces.clear();  // the last of several counts
  while (left > 0) {
    const void* at;
    int size;
    if (!in->GetDirectBufferPointer(&at, &size)) return false;
    size = static_cast<int>(std::min<uint32_t>(left, size));
    if (size > 0)
      chunk->pieces.emplace_back(static_cast<const char*>(at), size);
    (void)in->Skip(size);
    left -= size;
  }
  return true;
}

bool SkipField(CodedInputStream* in, uint32_t tag) {
  if (tag >> 3 == 0) return false;
  uint64_t number;
  switch (tag & 7) {
    case kVarint:
      return in->ReadVarint64(&number);
    case kFixed64:
      return in->Skip(8);
    case kFixed32:
      return in->Skip(4);
    case kDelimited:
      return in->ReadVarint64(&number) && number <= INT32_MAX &&
             in->Skip(static_cast<int>(number));
    case kGroup:
      if (!in->IncrementRecursionDepth()) return false;
      for (uint32_t inner; (inner = in->ReadTag()) != tag + 1;) {
        if (!SkipField(in, inner)) return false;
      }
      in->DecrementRecursionDepth();
      return true;
    default:
      return false;
  }
}

bool ReadFields(CodedInputStream* in, ReceivedChunk* chunk) {
  while (const uint32_t tag = in->ReadTag()) {
    bool ok;
    switch (tag) {
      case kHeaderTag:
        ok = ReadHeader(in, chunk);
        break;
      case kPayloadTag:
        ok = in->ReadVarint32(&chunk->header.payload);
        break;
      case kOffsetTag: {
        ok = in->ReadVarint64(&chunk->header.offset);
        break;
      }
      case kChecksumTag:
        ok = in->ReadLittleEndian64(&chunk->header.checksum);
        break;
      case kDataTag:
        ok = ReadData(in, chunk);
        break;
      default:  // of a newer version
        ok = SkipField(in, tag);
    }
    if (!ok) return false;
  }
  return in->ConsumedEntireMessage();
}

// A chunk's bytes but for its data.
std::string BeforeData(const v1::TransferHeader* header,
                       const ChunkView& chunk) {
  v1::Chunk head;
  if (header != nullptr) *head.mutable_header() = *header;
  head.set_payload(chunk.header.payload);
  head.set_offset(chunk.header.offset);
  head.set_checksum(chunk.header.checksum);
  std::string bytes = head.SerializeAsString();
  if (!chunk.data.empty()) AppendPrefix(kDataTag, chunk.data.size(), &bytes);
  return bytes;
}

grpc::ByteBuffer WithData(const std::string& before, const ChunkView& chunk,
                          std::shared_ptr<const void> owner) {
  if (chunk.data.empty()) {
    const grpc::Slice slice(before);
    return grpc::ByteBuffer(&slice, 1);
  }
  const grpc::Slice slices[] = {
      grpc::Slice(before),
      chunk.stable ? View(chunk.data, std::move(owner))
                   : grpc::Slice(chunk.data.data(), chunk.data.size())};
  return grpc::ByteBuffer(slices, 2);
}

// Serializes a tally into slices that view its long fields of bytes.
void AppendTally(const v1::Tally& tally,
                 const std::shared_ptr<const void>& owner,
                 std::vector<grpc::Slice>& slices) {
  static constexpr int kBufferBytes = 32 << 10;
  struct Slicer final : google::protobuf::io::CopyingOutputStream {
    bool Write(const void* data, int size) override {
      // Bytes that exceed the adaptor's buffer can only be the tally's own.
      const absl::string_view bytes(static_cast<const char*>(data), size);
      slices->push_back(size > kBufferBytes ? View(bytes, owner)
                                            : grpc::Slice(data, size));
      return true;
    }
    std::shared_ptr<const void> owner;
    std::vector<grpc::Slice>* slices;
  } slicer;
  slicer.owner = owner;
  slicer.slices = &slices;
  google::protobuf::io::CopyingOutputStreamAdaptor stream(&slicer,
                                                          kBufferBytes);
  CodedOutputStream out(&stream);
  out.EnableAliasing(true);
  out.WriteTag(Tag(v1::UpdateReady::kTallyFieldNumber, kDelimited));
  out.WriteVarint64(tally.ByteSizeLong());
  tally.SerializeWithCachedSizes(&out);
}

// Encodes `message` with a field `part` that has `body` and the attachments.
template <typename Body>
grpc::ByteBuffer WithAttachments(const google::protobuf::Message& message,
                                 int part, const Body& body,
                                 const Attachments& attached) {
  std::vector<grpc::Slice> slices(1);
  if (attached.tally) AppendTally(*attached.tally, attached.owner, slices);
  for (const ChunkView& chunk : attached.chunks) {
    const std::string head = BeforeData(nullptr, chunk);
    std::string prefix;
    AppendPrefix(Tag(Body::kChunksFieldNumber, kDelimited),
                 head.size() + chunk.data.size(), &prefix);
    slices.emplace_back(prefix + head);
    if (!chunk.data.empty()) slices.push_back(View(chunk.data, attached.owner));
  }
  const std::string fields = Serialize(body);
  size_t size = fields.size();
  for (const grpc::Slice& slice : slices) size += slice.size();
  std::string first = Serialize(message);
  AppendPrefix(Tag(part, kDelimited), size, &first);
  slices[0] = grpc::Slice(first + fields);
  return grpc::ByteBuffer(slices.data(), slices.size());
}

grpc::ByteBuffer Encode(const google::protobuf::Message& message) {
  const auto bytes = std::make_shared<const std::string>(Serialize(message));
  const grpc::Slice slice = View(*bytes, bytes);
  return grpc::ByteBuffer(&slice, 1);
}

bool Parse(grpc::ByteBuffer* buffer, google::protobuf::Message* message) {
  if (!buffer->Valid()) return message->ParseFromString("");
  if (grpc::Slice all; buffer->TrySingleSlice(&all).ok()) {
    return message->ParseFromArray(all.begin(), static_cast<int>(all.size()));
  }
  grpc::ProtoBufferReader reader(buffer);
  return reader.status().ok() && message->ParseFromZeroCopyStream(&reader);
}

// The rest of a message that began with the tag of its chunk.
bool ReadPeerChunk(CodedInputStream* in, ReceivedChunk* chunk) {
  uint32_t size;
  if (!in->ReadVarint32(&size) || size > kMaxChunkBytes + kMaxChunkHead) {
    return false;
  }
  const CodedInputStream::Limit limit = in->PushLimit(static_cast<int>(size));
  if (!ReadFields(in, chunk) || in->BytesUntilLimit() != 0) return false;
  in->PopLimit(limit);
  return !chunk->transfer;
}

}  // namespace

grpc::ByteBuffer EncodeChunk(const v1::TransferHeader* header,
                             const ChunkView& chunk,
                             std::shared_ptr<const void> owner) {
  return WithData(BeforeData(header, chunk), chunk, std::move(owner));
}

absl::Status DecodeChunk(grpc::ByteBuffer* buffer, ReceivedChunk* chunk) {
  *chunk = ReceivedChunk();
  grpc::ProtoBufferReader reader(buffer);
  CodedInputStream in(&reader);
  if (!reader.status().ok() || !ReadFields(&in, chunk)) {
    return absl::InvalidArgumentError(absl::StrCat(
        "protocol error (is the other side a different Parley version?): "
        "invalid Chunk message: malformed, or more than ",
        kMaxChunkBytes, " bytes of data"));
  }
  return absl::OkStatus();
}

grpc::ByteBuffer EncodePeerChunk(const ChunkView& chunk,
                                 std::shared_ptr<const void> owner) {
  const std::string head = BeforeData(nullptr, chunk);
  std::string before;
  AppendPrefix(kPeerChunkTag, head.size() + chunk.data.size(), &before);
  return WithData(before + head, chunk, std::move(owner));
}

grpc::ByteBuffer EncodePeerMessage(const v1::PeerMessage& message) {
  return Encode(message);
}

absl::Status DecodePeerMessage(grpc::ByteBuffer* buffer,
                               v1::PeerMessage* message,
                               std::optional<ReceivedChunk>* chunk) {
  message->Clear();
  chunk->reset();
  const size_t size = buffer->Valid() ? buffer->Length() : 0;
  grpc::ProtoBufferReader reader(buffer);
  bool ok = reader.status().ok();
  if (ok) {
    CodedInputStream in(&reader);
    if (in.ReadTag() == kPeerChunkTag) {
      ok = ReadPeerChunk(&in, &chunk->emplace()) &&
           in.CurrentPosition() == static_cast<int>(size);
    } else {
      grpc::ProtoBufferReader again(buffer);
      ok = size <= kMaxPeerControlBytes &&
           message->ParseFromZeroCopyStream(&again) && !message->has_chunk();
    }
  }
  if (ok) return absl::OkStatus();
  return absl::InvalidArgumentError(
      absl::StrCat("protocol error (is the other side a different Parley "
                   "version?): invalid PeerMessage: malformed, or more than ",
                   kMaxChunkBytes, " bytes of data or ", kMaxPeerControlBytes,
                   " bytes in other fields"));
}

grpc::ByteBuffer EncodeSessionMessage(v1::ServerMessage message,
                                      const SharedChunks& chunks) {
  if (chunks == nullptr) return Encode(message);
  const std::unique_ptr<v1::Task> task(message.release_task());
  return WithAttachments(message, v1::ServerMessage::kTaskFieldNumber, *task,
                         {.chunks = ViewsOf(*chunks), .owner = chunks});
}

grpc::ByteBuffer EncodeSessionMessage(v1::ClientMessage message,
                                      const Attachments& attached) {
  if (!message.has_update_ready()) return Encode(message);
  const std::unique_ptr<v1::UpdateReady> update(message.release_update_ready());
  return WithAttachments(message, v1::ClientMessage::kUpdateReadyFieldNumber,
                         *update, attached);
}

absl::Status DecodeSessionMessage(grpc::ByteBuffer* buffer,
                                  v1::ClientMessage* message, LongField field) {
  const size_t size = buffer->Valid() ? buffer->Length() : 0;
  if (size + field.size() > kMaxControlBytes) {
    return absl::InvalidArgumentError(
        absl::StrCat("protocol error (is the other side a different Parley "
                     "version?): a control message has more than ",
                     kMaxControlBytes, " bytes"));
  }
  if (Parse(buffer, message)) {
    field.MoveInto(message);
    return absl::OkStatus();
  }
  return absl::InvalidArgumentError(
      "protocol error (is the other side a different Parley version?): cannot "
      "parse the message as a ClientMessage");
}

absl::Status DecodeSessionMessage(grpc::ByteBuffer* buffer,
                                  v1::ServerMessage* message, LongField field) {
  if (Parse(buffer, message)) {
    field.MoveInto(message);
    return absl::OkStatus();
  }
  return absl::InvalidArgumentError(
      "protocol error (is the other side a different Parley version?): cannot "
      "parse the message as a ServerMessage");
}

}  // namespace parley

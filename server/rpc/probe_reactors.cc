#include "server/rpc/probe_reactors.h"

#include <cstdint>
#include <string>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "common/base/flags.h"
#include "common/rpc/chunk_codec.h"
#include "common/rpc/probe_protocol.h"
#include "common/rpc/status.h"
#include "common/wire/protocol.h"
#include "common/wire/protocol_version.h"
#include "parley/v1/coordinator.pb.h"
#include "server/rpc/caller.h"

namespace parley {
namespace {

grpc::ByteBuffer ProbeBuffer(const std::string& bytes) {
  const grpc::Slice slice(bytes);
  return grpc::ByteBuffer(&slice, 1);
}

class SessionProbe final
    : public grpc::ServerBidiReactor<grpc::ByteBuffer, grpc::ByteBuffer> {
 public:
  explicit SessionProbe(const absl::Status& allowed) {
    Finish(ToGrpc(allowed));
  }
  void OnDone() override { delete this; }
};

class DownloadProbe final : public grpc::ServerWriteReactor<grpc::ByteBuffer> {
 public:
  explicit DownloadProbe(const absl::Status& allowed) {
    allowed.ok() ? WriteOrFinish() : Finish(ToGrpc(allowed));
  }
  void OnWriteDone(bool ok) override {
    ok ? WriteOrFinish() : Finish(grpc::Status::CANCELLED);
  }
  void OnDone() override { delete this; }

 private:
  void WriteOrFinish() {
    if (sent_ >= kProbeDownloadBytes) return Finish(grpc::Status::OK);
    // All probes share these bytes, so that slow readers hold no memory.
    static const auto* const zeros = [] {
      v1::Chunk chunk;
      chunk.mutable_data()->resize(kChunkBytes);
      return new grpc::Slice(chunk.SerializeAsString());
    }();
    sent_ += kChunkBytes;
    buffer_ = grpc::ByteBuffer(zeros, 1);
    StartWrite(&buffer_);
  }

  grpc::ByteBuffer buffer_;
  int64_t sent_ = 0;
};

class UploadProbe final : public grpc::ServerReadReactor<grpc::ByteBuffer> {
 public:
  UploadProbe(const absl::Status& allowed, grpc::ByteBuffer* response)
      : response_(response) {
    allowed.ok() ? StartRead(&buffer_) : Finish(ToGrpc(allowed));
  }
  void OnReadDone(bool ok) override {
    if (!ok) {
      v1::UploadReply reply;
      reply.set_received(static_cast<uint64_t>(chunks_ * kChunkBytes));
      *response_ = ProbeBuffer(reply.SerializeAsString());
      return Finish(grpc::Status::OK);
    }
    const absl::Status counted = CountChunk();
    buffer_.Clear();
    counted.ok() ? StartRead(&buffer_) : Finish(ToGrpc(counted));
  }
  void OnDone() override { delete this; }

 private:
  absl::Status CountChunk() {
    ReceivedChunk chunk;
    if (absl::Status read = DecodeChunk(&buffer_, &chunk); !read.ok()) {
      return read;
    }
    size_t bytes = 0;
    for (const absl::string_view piece : chunk.pieces) bytes += piece.size();
    if (bytes == kChunkBytes && ++chunks_ <= kProbeUploadBytes / kChunkBytes) {
      return absl::OkStatus();
    }
    return absl::InvalidArgumentError(
        absl::StrCat("a probe may upload at most ", kProbeUploadBytes,
                     " bytes, in chunks of ", kChunkBytes, " bytes"));
  }

  grpc::ByteBuffer* const response_;
  grpc::ByteBuffer buffer_;
  int64_t chunks_ = 0;
};

}  // namespace

bool IsProbe(const grpc::CallbackServerContext& context) {
  return context.client_metadata().contains(kProbeKey);
}

grpc::ServerBidiReactor<grpc::ByteBuffer, grpc::ByteBuffer>* AnswerSessionProbe(
    grpc::CallbackServerContext* context, Access* access) {
  Caller caller = CallerOf(*context);
  caller.version = VersionOfCaller(*context);
  const absl::Status allowed = access->Check(caller, Action::kTakePart);
  context->AddTrailingMetadata(kProtocolKey, absl::StrCat(kProtocolVersion));
  context->AddTrailingMetadata(kProbeTimeKey,
                               absl::StrCat(absl::ToUnixMillis(absl::Now())));
  if (allowed.ok()) {
    context->AddTrailingMetadata(kProbeVersionKey, kVersion);
    context->AddTrailingMetadata(kProbeCallerKey, caller.name);
  }
  return new SessionProbe(allowed);
}

grpc::ServerWriteReactor<grpc::ByteBuffer>* AnswerDownloadProbe(
    grpc::CallbackServerContext* context, Access* access) {
  return new DownloadProbe(
      access->Check(CallerOf(*context), Action::kTakePart));
}

grpc::ServerReadReactor<grpc::ByteBuffer>* AnswerUploadProbe(
    grpc::CallbackServerContext* context, Access* access,
    grpc::ByteBuffer* response) {
  return new UploadProbe(access->Check(CallerOf(*context), Action::kTakePart),
                         response);
}

}  // namespace parley

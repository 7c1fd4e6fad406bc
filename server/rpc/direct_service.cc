#include "server/rpc/direct_service.h"

#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"

namespace parley {

DirectService::Wants DirectService::wants() const {
  if (sink_ != nullptr) return Wants::kChunks;
  return state_ == State::kIdle && !end_ ? Wants::kShortFrames
                                         : Wants::kNothing;
}

absl::Status DirectService::OnFrame(IncomingFrame frame) {
  if (state_ == State::kIdle) return OnRequest(frame);
  if (frame.kind == FrameKind::kEnd) {
    End(sink_->Finish().status());
    return absl::OkStatus();
  }
  if (frame.kind != FrameKind::kChunk) return OutOfPlace();
  const absl::StatusOr<ChunkView> chunk = frame.chunk();
  const absl::Status written =
      chunk.ok() ? sink_->Write(chunk->header, {chunk->data}) : chunk.status();
  if (!written.ok()) End(written);
  return absl::OkStatus();
}

absl::Status DirectService::OnRequest(const IncomingFrame& frame) {
  const bool download = frame.kind == FrameKind::kDownload;
  if (!download && frame.kind != FrameKind::kUpload) return OutOfPlace();
  state_ = download ? State::kDownload : State::kUpload;
  const absl::Status asked = AskCoordinator(frame.bytes());
  if (!asked.ok()) End(asked);
  return absl::OkStatus();
}

absl::Status DirectService::AskCoordinator(absl::string_view request) {
  PARLEY_RETURN_IF_ERROR(gate_.Check());
  const auto self = std::static_pointer_cast<DirectService>(shared_from_this());
  const auto break_off = [self, transfer = transfer_](const absl::Status& why) {
    self->BreakOff(transfer, why);
  };
  const int size = static_cast<int>(request.size());
  if (state_ == State::kDownload) {
    v1::DownloadRequest download;
    if (!download.ParseFromArray(request.data(), size)) {
      return absl::InvalidArgumentError(
          "protocol error (a bug or a Parley version mismatch): cannot parse "
          "the DownloadRequest message");
    }
    coordinator_->OpenDownload(
        download,
        [self](auto source) {
          self->OnAnswer(source.ok() ? Answer{.source = *std::move(source)}
                                     : Answer{.refusal = source.status()});
        },
        break_off);
    return absl::OkStatus();
  }
  v1::TransferHeader header;
  if (!header.ParseFromArray(request.data(), size)) {
    return absl::InvalidArgumentError(
        "protocol error (a bug or a Parley version mismatch): cannot parse the "
        "TransferHeader message");
  }
  coordinator_->OpenUpload(
      header,
      [self](auto sink) {
        self->OnAnswer(sink.ok() ? Answer{.sink = *std::move(sink)}
                                 : Answer{.refusal = sink.status()});
      },
      break_off);
  return absl::OkStatus();
}

void DirectService::OnAnswer(Answer answer) {
  {
    MutexLock lock(mu_);
    if (closed()) return;
    answer_ = std::move(answer);
  }
  Post([this] { TakeAnswer(); });
}

void DirectService::TakeAnswer() {
  Answer answer;
  {
    MutexLock lock(mu_);
    std::swap(answer, answer_);
  }
  if (closed() || state_ == State::kUploadRefused) return;
  if (!answer.refusal.ok()) return End(answer.refusal);
  source_ = std::move(answer.source);
  sink_ = std::move(answer.sink);
}

void DirectService::BreakOff(uint64_t transfer, const absl::Status& why) {
  Post([this, transfer, why] {
    if (transfer != transfer_) return;
    // What is being written of a download may never be read.
    state_ == State::kDownload ? Close(why) : End(why);
  });
}

void DirectService::End(const absl::Status& status) {
  // More chunks may follow a refusal, for which there is no permit.
  const bool refused = state_ == State::kUpload && !status.ok();
  if (refused) DropIncoming();
  state_ = refused ? State::kUploadRefused : State::kIdle;
  ++transfer_;
  source_.reset();
  sink_.reset();
  end_ = gate_.Conclude(status);
}

std::optional<OutgoingFrame> DirectService::NextFrame() {
  if (source_ != nullptr) {
    if (const auto chunk = source_->Next()) return ChunkFrame(*chunk);
    End(absl::OkStatus());
  }
  if (!end_) return std::nullopt;
  return EndFrame(*std::exchange(end_, std::nullopt));
}

void DirectService::OnClosed(const absl::Status& why) {
  TakeAnswer();
  if (was_opened() || absl::IsCancelled(why)) return End(why);
  End(absl::PermissionDeniedError(
      absl::StrCat("a separate connection for transferring models, opened in "
                   "this client's name, failed its handshake: ",
                   why.message())));
}

}  // namespace parley

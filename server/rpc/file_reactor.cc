#include "server/rpc/file_reactor.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "common/rpc/status.h"

namespace parley {

std::shared_ptr<FileReactor> FileReactor::Open(
    grpc::CallbackServerContext* context, Caller caller, Action action,
    FileSending* sending, LiveCalls* calls, absl::StatusOr<std::string> folder,
    const v1::ReadFileRequest& request, Gate gate) {
  auto reactor = std::make_shared<FileReactor>(context, std::move(caller),
                                               action, sending, calls);
  reactor->self_ = reactor;
  reactor->Begin(std::move(folder), request, std::move(gate));
  return reactor;
}

void FileReactor::Begin(absl::StatusOr<std::string> folder,
                        const v1::ReadFileRequest& request, Gate gate) {
  if (++sending_->files > FileSending::kMost && folder.ok()) {
    folder = absl::ResourceExhaustedError(
        absl::StrCat("the coordinator is already sending ", FileSending::kMost,
                     " files; try again later"));
  }
  if (!folder.ok()) {
    End(folder.status());
    return;
  }
  sending_->disk.Post([this, folder = *std::move(folder), file = request.file(),
                       offset = request.offset(), gate = std::move(gate)] {
    const absl::Status allowed = gate ? gate(folder) : absl::OkStatus();
    if (!allowed.ok()) return End(allowed);
    auto opened = RunFileReader::Open(folder, file, offset, caller().name);
    if (!opened.ok()) return End(opened.status());
    file_ = *std::move(opened);
    SendNext();
  });
}

void FileReactor::SendNext() {
  absl::Status expelled;
  {
    MutexLock lock(mu_);
    expelled = expelled_;
  }
  if (!expelled.ok()) return End(expelled);
  absl::StatusOr<std::string> piece = file_->Next();
  if (!piece.ok() || piece->empty()) return End(piece.status());
  out_.set_data(*std::move(piece));
  timer_ = sending_->clock->RunAt(sending_->clock->Now() + sending_->patience,
                                  [this] { end_.Cancel(); });
  StartWrite(&out_);
}

void FileReactor::OnWriteDone(bool ok) {
  sending_->clock->Cancel(timer_);
  if (!ok) return End(absl::CancelledError("the caller disconnected"));
  sending_->disk.Post([this] { SendNext(); });
}

void FileReactor::End(const absl::Status& status) {
  end_.Finish([this, status] { Finish(ToGrpc(status)); });
}

}  // namespace parley

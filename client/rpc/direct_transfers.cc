#include "client/rpc/direct_transfers.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/rpc/direct/direct_connection.h"

namespace parley {

// A transfer that was given to a connection, which uses it until it calls End
// or GoByGrpc.
class DirectTransfers::Job final : public Transfer {
 public:
  Job(TransferOrder order, std::shared_ptr<Connection> connection)
      : order_(std::move(order)), connection_(std::move(connection)) {}
  ~Job() override;

  const TransferOrder& order() const { return order_; }

  void End(absl::Status status) {
    std::move(order_.done)(std::move(status));
    Release();
  }
  void GoByGrpc() {
    call_ = order_.by_grpc(std::move(order_.done));
    Release();
  }

 private:
  void Release() {
    MutexLock lock(mu_);
    in_use_ = false;
    released_.SignalAll();
  }

  TransferOrder order_;
  const std::shared_ptr<Connection> connection_;
  std::unique_ptr<Transfer> call_;
  Mutex mu_;
  CondVar released_;
  bool in_use_ GUARDED_BY(mu_) = true;
};

class DirectTransfers::Connection final : public DirectConnection {
 public:
  Connection(IoThread* thread, LiveCalls* calls, std::string address)
      : DirectConnection(thread, calls), address_(std::move(address)) {}

  void Begin(Job* job) {
    Post([this, job] {
      if (closed() || job_ != nullptr) return job->GoByGrpc();
      job_ = job;
      stage_ = Stage::kNew;
    });
  }

  void Cancel(const Job* job) {
    Post([this, job] {
      if (job != job_) return;
      const absl::Status cancelled =
          absl::CancelledError("the transfer was cancelled");
      if (stage_ == Stage::kNew) return EndJob(cancelled);
      // The verdict on an upload often overtakes its END.
      if (stage_ == Stage::kSent && !stale_end_) {
        AwaitStaleEnd();
        return EndJob(cancelled);
      }
      Close(Fail(cancelled));
    });
  }

 private:
  enum class Stage { kNew, kReceiving, kSending, kSent };

  // Not for long: else the upload had stalled, and so would the next.
  void AwaitStaleEnd() {
    stale_end_ = true;
    thread().PostAfter(absl::Seconds(5), [this, weak = weak_from_this(),
                                          number = ++stale_ends_] {
      const auto alive = weak.lock();
      if (alive == nullptr || !stale_end_ || number != stale_ends_) return;
      Close(absl::UnavailableError(
          "the coordinator did not acknowledge an upload"));
    });
  }

  std::optional<OutgoingFrame> NextFrame() override {
    if (job_ == nullptr) return std::nullopt;
    const TransferOrder& order = job_->order();
    if (stage_ == Stage::kNew) {
      const bool download = order.sink != nullptr;
      stage_ = download ? Stage::kReceiving : Stage::kSending;
      return ShortFrame(download ? FrameKind::kDownload : FrameKind::kUpload,
                        order.request);
    }
    if (stage_ != Stage::kSending) return std::nullopt;
    if (const auto chunk = order.source->Next()) return ChunkFrame(*chunk);
    stage_ = Stage::kSent;
    return EndFrame(absl::OkStatus());
  }

  Wants wants() const override {
    return job_ != nullptr && stage_ == Stage::kReceiving ? Wants::kChunks
                                                          : Wants::kShortFrames;
  }

  void LendBuffer(size_t size, FillBuffer fill) override {
    if (wants() == Wants::kChunks) job_->order().sink->LendBuffer(size, fill);
  }

  absl::Status OnFrame(IncomingFrame frame) override {
    if (frame.kind == FrameKind::kEnd) return OnEnd(frame.status());
    if (frame.kind != FrameKind::kChunk || wants() != Wants::kChunks) {
      return OutOfPlace();
    }
    PARLEY_ASSIGN_OR_RETURN(const ChunkView chunk, frame.chunk());
    const absl::Status written =
        job_->order().sink->Write(chunk.header, {chunk.data});
    return written.ok() ? written : Fail(written);
  }

  absl::Status OnEnd(const absl::Status& status) {
    if (std::exchange(stale_end_, false)) return status;
    if (job_ == nullptr || stage_ == Stage::kNew) return OutOfPlace();
    if (stage_ == Stage::kReceiving) {
      // One that is broken off between two chunks ends short, and is resumed.
      if (status.ok()) {
        PARLEY_RETURN_IF_ERROR(job_->order().sink->Finish().status());
      }
    } else if (!status.ok()) {
      return Fail(status);
    } else if (stage_ != Stage::kSent) {
      return OutOfPlace();
    }
    EndJob(status);
    return absl::OkStatus();
  }

  void OnClosed(const absl::Status& why) override {
    if (!was_opened() && absl::IsInvalidArgument(why)) {
      // The coordinator issued the ticket, so something else has answered.
      LogNoDirect(address_, absl::UnavailableError(
                                "a proxy at this address forwards only gRPC"));
    } else if (!was_opened() && !absl::IsCancelled(why)) {
      LogNoDirect(address_, why);
    }
    if (job_ == nullptr) return;
    if (stage_ == Stage::kNew) return std::exchange(job_, nullptr)->GoByGrpc();
    failure_.Update(absl::UnavailableError(
        absl::StrCat("the direct connection for model transfers was lost: ",
                     why.message())));
    EndJob(failure_);
  }

  // The job is to end so, once the connection is closed for it.
  absl::Status Fail(const absl::Status& why) { return failure_ = why; }
  void EndJob(const absl::Status& status) {
    std::exchange(job_, nullptr)->End(status);
  }

  const std::string address_;  // for people
  Job* job_ = nullptr;
  Stage stage_ = Stage::kNew;  // of the job
  bool stale_end_ = false;     // the next END is of a job that has ended
  uint64_t stale_ends_ = 0;    // so far
  absl::Status failure_;
};

DirectTransfers::Job::~Job() {
  MutexLock lock(mu_);
  if (in_use_) connection_->Cancel(this);
  while (in_use_) released_.Wait(mu_);
}

void DirectTransfers::Open(DirectTicket ticket) {
  MutexLock lock(mu_);
  ticket_ = std::move(ticket);
}

void DirectTransfers::Close() {
  MutexLock lock(mu_);
  ticket_.reset();
  if (connection_ != nullptr) std::exchange(connection_, nullptr)->HangUp();
}

std::unique_ptr<Transfer> DirectTransfers::Begin(TransferOrder order) {
  const std::shared_ptr<Connection> connection = Choose();
  if (connection == nullptr) return order.by_grpc(std::move(order.done));
  auto job = std::make_unique<Job>(std::move(order), connection);
  connection->Begin(job.get());
  return job;
}

std::shared_ptr<DirectTransfers::Connection> DirectTransfers::Choose() {
  MutexLock lock(mu_);
  if (connection_ != nullptr && connection_->closed()) {
    if (!connection_->was_opened()) ticket_.reset();
    connection_.reset();
  } else if (connection_ == nullptr && ticket_) {
    IoThread* const thread = IoThread::Next();
    if (thread == nullptr) return nullptr;
    connection_ =
        std::make_shared<Connection>(thread, calls_, ticket_->address);
    connection_->Dial(*ticket_);
  }
  return connection_;
}

}  // namespace parley

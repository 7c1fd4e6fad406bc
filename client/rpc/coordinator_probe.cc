#include "client/rpc/coordinator_probe.h"

#include <grpcpp/client_context.h>
#include <grpcpp/support/client_callback.h>

#include <algorithm>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/synchronization/notification.h"
#include "absl/time/clock.h"
#include "common/base/status_macros.h"
#include "common/rpc/probe_protocol.h"
#include "common/rpc/status.h"
#include "common/rpc/tls/trust_watch.h"
#include "common/wire/protocol.h"
#include "common/wire/protocol_version.h"
#include "parley/v1/coordinator.grpc.pb.h"

namespace parley {
namespace {

constexpr absl::Duration kGreetingTimeout = absl::Seconds(15);
// A link must carry a chunk in 30 s, and a download has two.
constexpr absl::Duration kProbeTransferTimeout = absl::Seconds(90);
// An upload begins no further chunk after this time.
constexpr absl::Duration kProbeUploadTime = absl::Seconds(10);

void MarkAsProbe(grpc::ClientContext* context, absl::Duration timeout) {
  context->AddMetadata(kProbeKey, "1");
  context->set_deadline(absl::ToChronoTime(absl::Now() + timeout));
}

std::string TrailerOf(const grpc::ClientContext& context, const char* key) {
  const auto& trailers = context.GetServerTrailingMetadata();
  const auto found = trailers.find(key);
  if (found == trailers.end()) return "";
  return std::string(found->second.data(), found->second.size());
}

absl::Status CheckAllArrived(int64_t arrived, int64_t sent) {
  if (arrived == sent) return absl::OkStatus();
  return absl::DataLossError(
      absl::StrCat(arrived, " bytes arrived instead of ", sent));
}

// Unlike a blocking writer, a reactor receives the response's headers while it
// writes, and so sees a proxy's HTTP status before the reset that follows it.
class FillerUpload final : private grpc::ClientWriteReactor<v1::Chunk> {
 public:
  absl::StatusOr<CoordinatorProbe::Transferred> Run(
      v1::Coordinator::Stub& stub, grpc::ClientContext* context) {
    chunk_.mutable_data()->resize(kChunkBytes);
    v1::UploadReply reply;
    stub.async()->Upload(context, &reply, this);
    OnWriteDone(true);
    StartCall();
    done_.WaitForNotification();
    PARLEY_RETURN_IF_ERROR(status_);
    PARLEY_RETURN_IF_ERROR(
        CheckAllArrived(static_cast<int64_t>(reply.received()), sent_));
    return CoordinatorProbe::Transferred{sent_, absl::Now() - start_};
  }

 private:
  void OnWriteDone(bool ok) override {
    if (!ok) return;
    if (sent_ >= kProbeUploadBytes || absl::Now() - start_ > kProbeUploadTime) {
      return StartWritesDone();
    }
    sent_ += kChunkBytes;
    StartWrite(&chunk_);
  }
  void OnDone(const grpc::Status& status) override {
    status_ = FromGrpc(status);
    done_.Notify();
  }

  const absl::Time start_ = absl::Now();
  v1::Chunk chunk_;
  int64_t sent_ = 0;
  absl::Status status_;
  absl::Notification done_;
};

}  // namespace

CoordinatorProbe::Greeting CoordinatorProbe::Greet() {
  grpc::ClientContext context;
  MarkAsProbe(&context, kGreetingTimeout);
  const auto stub = v1::Coordinator::NewStub(channel_);
  const absl::Time before = absl::Now();
  const auto stream = stub->Session(&context);
  // This returns once the call has a connection, or has failed to get one.
  const bool was_ready = channel_->GetState(false) == GRPC_CHANNEL_READY;
  stream->WritesDone();
  for (v1::ServerMessage ignored; stream->Read(&ignored);) {
  }
  Greeting greeting;
  greeting.status = FromGrpc(stream->Finish());
  const absl::Time after = absl::Now();
  greeting.certificates = ChainOf(context.auth_context().get());
  greeting.connected =
      was_ready || !(absl::IsUnavailable(greeting.status) ||
                     absl::IsDeadlineExceeded(greeting.status));

  int64_t milliseconds = 0;
  if (absl::SimpleAtoi(TrailerOf(context, kProbeTimeKey), &milliseconds)) {
    const absl::Time theirs = absl::FromUnixMillis(milliseconds);
    greeting.clock_ahead =
        theirs - std::clamp(theirs, before, std::max(before, after));
    greeting.version = TrailerOf(context, kProbeVersionKey);
    greeting.caller = TrailerOf(context, kProbeCallerKey);
    if (TrailerOf(context, kProtocolKey).empty())
      greeting.status = UnversionedCoordinator();
  }
  return greeting;
}

absl::StatusOr<CoordinatorProbe::Transferred> CoordinatorProbe::Upload() {
  grpc::ClientContext context;
  MarkAsProbe(&context, kProbeTransferTimeout);
  const auto stub = v1::Coordinator::NewStub(channel_);
  return FillerUpload().Run(*stub, &context);
}

absl::StatusOr<CoordinatorProbe::Transferred> CoordinatorProbe::Download() {
  grpc::ClientContext context;
  MarkAsProbe(&context, kProbeTransferTimeout);
  const auto stub = v1::Coordinator::NewStub(channel_);
  const absl::Time start = absl::Now();
  const auto stream = stub->Download(&context, v1::DownloadRequest());
  int64_t received = 0;
  for (v1::Chunk chunk; stream->Read(&chunk);) {
    received += static_cast<int64_t>(chunk.data().size());
  }
  PARLEY_RETURN_IF_ERROR(FromGrpc(stream->Finish()));
  PARLEY_RETURN_IF_ERROR(CheckAllArrived(received, kProbeDownloadBytes));
  return Transferred{received, absl::Now() - start};
}

}  // namespace parley

#include "client/rpc/coordinator_client.h"

#include "absl/time/clock.h"
#include "absl/time/time.h"
#include "client/rpc/bandwidth.h"
#include "client/rpc/session_stream.h"
#include "client/rpc/transfers.h"
#include "common/base/log.h"
#include "common/rpc/status.h"
#include "common/wire/proxy_refusal.h"
#include "parley/v1/admin.grpc.pb.h"

namespace parley {
namespace {

// Of one call. The caller goes on where it stopped, if it still wants the file,
// and does not wait for ever for a coordinator that sends nothing.
constexpr absl::Duration kFileTime = absl::Seconds(30);

}  // namespace

std::unique_ptr<ClientSession> CoordinatorClient::OpenSession(
    const std::string& address, SessionListener* listener) {
  if (on_dial_) on_dial_(address);
  absl::StatusOr<std::shared_ptr<grpc::Channel>> channel =
      Dial(address, options_);
  if (!channel.ok()) {
    return std::make_unique<FailedSession>(channel.status(), listener);
  }
  const auto direct = std::make_shared<DirectTransfers>(&direct_connections_);
  {
    MutexLock lock(mu_);
    latest_ = {*channel, direct};
  }
  return std::make_unique<SessionStream>(*channel, address, listener, options_,
                                         direct, &direct_connections_,
                                         &tasks_before_direct_);
}

std::unique_ptr<Transfer> CoordinatorClient::Download(
    const v1::DownloadRequest& request, ChunkSink* sink, Done done) {
  const Paths paths = latest();
  return paths.direct->Begin(
      {.request = request.SerializeAsString(),
       .sink = sink,
       .done = std::move(done),
       .by_grpc = [channel = paths.channel, request, sink](Done done) {
         return std::make_unique<DownloadTransfer>(channel, request, sink,
                                                   std::move(done));
       }});
}

std::unique_ptr<Transfer> CoordinatorClient::Upload(
    const v1::TransferHeader& header, ChunkSource* source, Done done) {
  const Paths paths = latest();
  return paths.direct->Begin(
      {.request = header.SerializeAsString(),
       .source = source,
       .done = std::move(done),
       .by_grpc = [channel = paths.channel, header, source](Done done) {
         return std::make_unique<UploadTransfer>(channel, header, source,
                                                 std::move(done));
       }});
}

absl::Status CoordinatorClient::ReadModelFile(
    const std::string& run, v1::RunFile file, uint64_t offset,
    absl::FunctionRef<absl::Status(absl::string_view bytes)> take) {
  const std::unique_ptr<v1::Admin::Stub> stub =
      v1::Admin::NewStub(latest().channel);
  v1::ReadFileRequest request;
  request.set_run(run);
  request.set_file(file);
  request.set_offset(offset);
  grpc::ClientContext context;
  // What has arrived unread at the deadline comes again, so under a cap a call
  // must last for many receive windows.
  Bandwidth* const cap = ReceivingBandwidth();
  const absl::Duration capped =
      cap != nullptr ? 20 * cap->TimeFor(options_.lookahead_bytes)
                     : absl::ZeroDuration();
  context.set_deadline(absl::ToChronoTime(absl::Now() + kFileTime + capped));
  const auto reader = stub->ReadFile(&context, request);
  v1::FileBytes piece;
  while (reader->Read(&piece)) {
    Pacer(cap).Wait(piece.data().size());
    const absl::Status taken = take(piece.data());
    if (taken.ok()) continue;
    context.TryCancel();
    reader->Finish();
    return taken;
  }
  const absl::Status status = FromGrpc(reader->Finish());
  const auto refusal = FindProxyRefusal(status.message());
  return refusal ? absl::Status(status.code(), refusal->ToString()) : status;
}

CoordinatorClient::Paths CoordinatorClient::latest() {
  MutexLock lock(mu_);
  PARLEY_CHECK(latest_.channel != nullptr);
  return latest_;
}

}  // namespace parley

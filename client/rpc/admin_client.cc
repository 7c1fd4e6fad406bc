#include "client/rpc/admin_client.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "client/rpc/watched_call.h"
#include "common/base/status_macros.h"
#include "common/rpc/status.h"
#include "common/wire/protocol_version.h"
#include "common/wire/valid_text.h"

namespace parley {

absl::StatusOr<std::unique_ptr<AdminClient>> AdminClient::Create(
    const std::string& address, const DialOptions& options,
    absl::Duration timeout) {
  PARLEY_ASSIGN_OR_RETURN(auto channel, Dial(address, options));
  return std::unique_ptr<AdminClient>(new AdminClient(
      address, v1::Admin::NewStub(channel), options.security.tls, timeout));
}

absl::Status AdminClient::Ended(const grpc::Status& status) const {
  const absl::Status ended = FromGrpc(status, address_);
  if (!absl::IsUnavailable(ended)) return ended;
  return absl::UnavailableError(absl::StrCat("cannot reach the coordinator at ",
                                             address_, ": ", ended.message()));
}

void AdminClient::SetDeadline(grpc::ClientContext* context) const {
  context->set_deadline(absl::ToChronoTime(absl::Now() + timeout_));
}

absl::Status AdminClient::Greet() {
  if (greeted_) return absl::OkStatus();
  grpc::ClientContext context;
  SetDeadline(&context);
  v1::GreetReply reply;
  const absl::Status status =
      Ended(stub_->Greet(&context, v1::GreetRequest(), &reply));
  greeted_ = status.ok();
  return absl::IsUnimplemented(status) ? UnversionedCoordinator() : status;
}

absl::StatusOr<v1::RunStatus> AdminClient::GetStatus(const std::string& run) {
  PARLEY_RETURN_IF_ERROR(Greet());
  grpc::ClientContext context;
  SetDeadline(&context);
  v1::StatusRequest request;
  request.set_run(run);
  MakeTextValid(&request);
  v1::RunStatus status;
  PARLEY_RETURN_IF_ERROR(Ended(stub_->GetStatus(&context, request, &status)));
  return status;
}

absl::Status AdminClient::Watch(
    const std::string& run,
    absl::FunctionRef<bool(const v1::RunStatus& status)> on_change) {
  PARLEY_RETURN_IF_ERROR(Greet());
  WatchedCall call(tls_);
  v1::StatusRequest request;
  request.set_run(run);
  MakeTextValid(&request);
  const auto reader = stub_->Watch(call.context(), request);
  v1::RunStatus status;
  while (reader->Read(&status) && call.OnMessage()) {
    if (on_change(status)) continue;
    call.context()->TryCancel();
    reader->Finish();
    return absl::OkStatus();
  }
  return call.Finish(Ended(reader->Finish()));
}

absl::StatusOr<std::string> AdminClient::Stop(const std::string& run,
                                              const std::string& reason) {
  PARLEY_RETURN_IF_ERROR(Greet());
  grpc::ClientContext context;
  SetDeadline(&context);
  v1::StopRequest request;
  request.set_reason(reason);
  request.set_run(run);
  MakeTextValid(&request);
  v1::StopReply reply;
  PARLEY_RETURN_IF_ERROR(Ended(stub_->Stop(&context, request, &reply)));
  return reply.run();
}

absl::StatusOr<v1::SubmitReply> AdminClient::Submit(v1::SubmitRequest request) {
  PARLEY_RETURN_IF_ERROR(Greet());
  grpc::ClientContext context;
  MakeTextValid(&request);
  v1::SubmitReply reply;
  PARLEY_RETURN_IF_ERROR(Ended(stub_->Submit(&context, request, &reply)));
  if (!reply.errors().empty()) {
    return absl::InvalidArgumentError(reply.errors());
  }
  return reply;
}

absl::StatusOr<uint64_t> AdminClient::Remove(const std::string& run) {
  PARLEY_RETURN_IF_ERROR(Greet());
  grpc::ClientContext context;
  v1::RemoveRequest request;
  request.set_run(run);
  MakeTextValid(&request);
  v1::RemoveReply reply;
  PARLEY_RETURN_IF_ERROR(Ended(stub_->Remove(&context, request, &reply)));
  return reply.bytes();
}

absl::StatusOr<std::vector<v1::RunStatus>> AdminClient::ListRuns() {
  PARLEY_RETURN_IF_ERROR(Greet());
  grpc::ClientContext context;
  SetDeadline(&context);
  v1::ListRunsReply reply;
  PARLEY_RETURN_IF_ERROR(
      Ended(stub_->ListRuns(&context, v1::ListRunsRequest(), &reply)));
  return std::vector<v1::RunStatus>(reply.run().begin(), reply.run().end());
}

absl::StatusOr<v1::ListSitesReply> AdminClient::ListSites() {
  PARLEY_RETURN_IF_ERROR(Greet());
  grpc::ClientContext context;
  SetDeadline(&context);
  v1::ListSitesReply reply;
  PARLEY_RETURN_IF_ERROR(
      Ended(stub_->ListSites(&context, v1::ListSitesRequest(), &reply)));
  return reply;
}

absl::Status AdminClient::ForgetSite(const std::string& name) {
  PARLEY_RETURN_IF_ERROR(Greet());
  grpc::ClientContext context;
  SetDeadline(&context);
  v1::ForgetSiteRequest request;
  request.set_name(name);
  MakeTextValid(&request);
  v1::ForgetSiteReply reply;
  return Ended(stub_->ForgetSite(&context, request, &reply));
}

absl::Status AdminClient::ReadFile(
    const std::string& run, v1::RunFile file, uint64_t offset,
    absl::FunctionRef<absl::Status(absl::string_view bytes)> take) {
  PARLEY_RETURN_IF_ERROR(Greet());
  WatchedCall call(tls_);
  v1::ReadFileRequest request;
  request.set_run(run);
  request.set_file(file);
  request.set_offset(offset);
  MakeTextValid(&request);
  const auto reader = stub_->ReadFile(call.context(), request);
  v1::FileBytes piece;
  while (reader->Read(&piece) && call.OnMessage()) {
    const absl::Status taken = take(piece.data());
    if (taken.ok()) continue;
    call.context()->TryCancel();
    reader->Finish();
    return taken;
  }
  return call.Finish(Ended(reader->Finish()));
}

}  // namespace parley

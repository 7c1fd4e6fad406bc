#include "common/rpc/member_client.h"

#include <fcntl.h>
#include <grpcpp/create_channel.h>
#include <sys/file.h>
#include <unistd.h>

#include <chrono>
#include <future>
#include <memory>
#include <utility>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/files/file_io.h"
#include "common/rpc/address.h"
#include "common/rpc/channel.h"
#include "common/rpc/proxy.h"
#include "common/rpc/status.h"
#include "common/rpc/tls/enrolment_tls.h"
#include "common/rpc/tls/key_material.h"
#include "common/rpc/tls/trust_store.h"
#include "parley/v1/enrolment.grpc.pb.h"

namespace parley {
namespace {

// `start` begins a call, given its context and the callback for its end.
template <typename Start>
absl::Status AwaitCall(const std::string& address,
                       const std::atomic<bool>* stopping, Start start) {
  grpc::ClientContext context;
  context.set_deadline(absl::ToChronoTime(absl::Now() + absl::Seconds(30)));
  const auto promise = std::make_shared<std::promise<grpc::Status>>();
  std::future<grpc::Status> ended = promise->get_future();
  start(&context,
        [promise](const grpc::Status& end) { promise->set_value(end); });
  while (ended.wait_for(std::chrono::milliseconds(50)) !=
         std::future_status::ready) {
    if (stopping != nullptr && *stopping) context.TryCancel();
  }
  const absl::Status status = FromGrpc(ended.get(), address);
  if (status.ok()) return status;
  return absl::Status(
      status.code(),
      absl::StrCat("the coordinator at ", address, ": ",
                   absl::IsUnimplemented(status)
                       ? "it runs without `parley serve` or --authority"
                       : Printable(status.message(), 2000)));
}

// Tries the kit's addresses until one responds.
template <typename Start>
absl::Status CallMembers(const TlsFiles& files, const Kit& kit,
                         const std::atomic<bool>* stopping, Start start) {
  absl::Status status =
      absl::InvalidArgumentError(files.kit + " names no coordinator");
  for (const std::string& address : kit.servers) {
    PARLEY_ASSIGN_OR_RETURN(const auto channel,
                            Dial(address, {.security = {.tls = files}}));
    v1::Members::Stub stub(channel);
    status = AwaitCall(address, stopping, [&](auto* context, auto done) {
      start(stub, context, done);
    });
    if (!absl::IsUnavailable(status) && !absl::IsDeadlineExceeded(status)) {
      break;
    }
  }
  return status;
}

absl::Status CheckCredentials(const v1::MemberCredentials& credentials,
                              const std::string& key) {
  PARLEY_ASSIGN_OR_RETURN(RevocationLists lists,
                          RevocationLists::Parse(credentials.revocations()));
  PARLEY_RETURN_IF_ERROR(
      TrustStore(credentials.authorities(), std::move(lists))
          .Verify(credentials.certificate(), TlsRole::kClient, absl::Now()));
  const KeyPtr own = ParsePrivateKey(key);
  const bool matches =
      own != nullptr &&
      X509_check_private_key(
          ParseCertificates(credentials.certificate())[0].get(), own.get()) ==
          1;
  ERR_clear_error();
  return matches ? absl::OkStatus()
                 : absl::InvalidArgumentError("it is for another key");
}

absl::Status ReplaceIfChanged(const std::string& path,
                              const std::string& text) {
  const absl::StatusOr<std::string> before = ReadWhole(path);
  return before.ok() && *before == text ? absl::OkStatus()
                                        : ReplaceFile(path, text);
}

}  // namespace

absl::StatusOr<Kit> ReadKit(const std::string& path) {
  PARLEY_ASSIGN_OR_RETURN(const std::string text, ReadWhole(path));
  absl::StatusOr<Kit> kit = ParseKit(text);
  if (kit.ok()) return kit;
  return absl::InvalidArgumentError(
      absl::StrCat(path, ": ", kit.status().message()));
}

absl::StatusOr<v1::MemberCredentials> CallEnrol(
    const std::string& address, const std::string& authority,
    const std::string& placeholder, const v1::EnrolRequest& request) {
  const std::string host = SplitAddress(address).host;
  grpc::ChannelArguments arguments;
  arguments.SetSslTargetNameOverride(absl::StrCat(
      kEnrolmentPrefix, absl::StrContains(host, ':') ? "invalid" : host));
  if (!GoesByProxy(address)) arguments.SetInt(GRPC_ARG_ENABLE_HTTP_PROXY, 0);
  v1::Enrolment::Stub stub(grpc::CreateCustomChannel(
      address, MakeEnrolmentChannelCredentials(host, authority, placeholder),
      arguments));
  v1::MemberCredentials reply;
  PARLEY_RETURN_IF_ERROR(
      AwaitCall(address, nullptr, [&](auto* context, auto done) {
        stub.async()->Enrol(context, &request, &reply, done);
      }));
  return reply;
}

absl::Status StoreCredentials(const v1::MemberCredentials& credentials, Kit kit,
                              const std::string& path,
                              const std::string& key_file) {
  PARLEY_ASSIGN_OR_RETURN(const std::string key, ReadWhole(key_file));
  kit.ca = credentials.authorities();
  kit.cert = credentials.certificate();
  const std::string text = PrintKit(kit);
  absl::Status usable = CheckCredentials(credentials, key);
  usable.Update(ParseKit(text).status());
  if (!usable.ok()) {
    return absl::DataLossError(
        absl::StrCat("cannot use the certificate that the coordinator sent: ",
                     usable.message()));
  }
  // Several programs may use one kit. The key is never replaced meanwhile.
  const int lock = open(key_file.c_str(), O_RDONLY | O_CLOEXEC);
  if (lock < 0) return FileError("read", key_file);
  const absl::Cleanup unlock = [lock] { close(lock); };
  flock(lock, LOCK_EX);
  PARLEY_RETURN_IF_ERROR(
      ReplaceIfChanged(ListsBesideKit(path), credentials.revocations()));
  return ReplaceIfChanged(path, text);
}

absl::Status RefreshKit(const TlsFiles& files,
                        const std::atomic<bool>* stopping) {
  if (files.kit.empty()) return absl::OkStatus();
  PARLEY_ASSIGN_OR_RETURN(Kit kit, ReadKit(files.kit));
  if (!kit.renews) return absl::OkStatus();
  PARLEY_ASSIGN_OR_RETURN(const auto keys, LatestKeys(files));
  if (keys->end < absl::Now()) {
    return absl::FailedPreconditionError(absl::StrCat(
        "the certificate in ", files.kit, " expired on ", UtcText(keys->end),
        "; ask the operator for a new invitation, and pass it to `parley "
        "join`"));
  }
  const v1::RefreshRequest request;
  v1::MemberCredentials reply;
  PARLEY_RETURN_IF_ERROR(CallMembers(
      files, kit, stopping, [&](auto& stub, auto* context, auto done) {
        stub.async()->Refresh(context, &request, &reply, done);
      }));
  return StoreCredentials(
      reply, std::move(kit), files.kit,
      files.key.empty() ? KeyBesideKit(files.kit) : files.key);
}

absl::StatusOr<v1::SiteKeys> FetchSiteKeys(const TlsFiles& files) {
  PARLEY_ASSIGN_OR_RETURN(const Kit kit, ReadKit(files.kit));
  const v1::ListSiteKeysRequest request;
  v1::SiteKeys reply;
  PARLEY_RETURN_IF_ERROR(CallMembers(
      files, kit, nullptr, [&](auto& stub, auto* context, auto done) {
        stub.async()->ListSiteKeys(context, &request, &reply, done);
      }));
  return reply;
}

}  // namespace parley

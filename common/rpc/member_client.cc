#include "common/rpc/member_client.h"

#include <fcntl.h>
#include <grpcpp/create_channel.h>
#include <sys/file.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <future>
#include <memory>
#include <utility>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "common/base/log.h"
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
                       const RefreshOptions& options, Start start) {
  grpc::ClientContext context;
  context.set_deadline(absl::ToChronoTime(absl::Now() + options.timeout));
  const auto promise = std::make_shared<std::promise<grpc::Status>>();
  std::future<grpc::Status> ended = promise->get_future();
  start(&context,
        [promise](const grpc::Status& end) { promise->set_value(end); });
  while (ended.wait_for(std::chrono::milliseconds(50)) !=
         std::future_status::ready) {
    if (options.stopping != nullptr && *options.stopping) context.TryCancel();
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

// Tries the addresses until one responds, and returns that one.
template <typename Start>
absl::StatusOr<std::string> CallMembers(const TlsFiles& files, const Kit& kit,
                                        const RefreshOptions& options,
                                        Start start) {
  absl::Status status =
      absl::InvalidArgumentError(files.kit + " names no coordinator");
  for (const std::string& address :
       options.addresses.empty() ? kit.servers : options.addresses) {
    PARLEY_ASSIGN_OR_RETURN(const auto channel,
                            Dial(address, {.security = {.tls = files}}));
    v1::Members::Stub stub(channel);
    status = AwaitCall(address, options, [&](auto* context, auto done) {
      start(stub, context, done);
    });
    if (status.ok()) return address;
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

// Returns those lists beside the kit that have revocations which `received`
// lacks.
std::string ListsBeyond(const std::string& received, const std::string& kit) {
  const auto theirs = RevocationLists::Parse(received);
  const auto own =
      RevocationLists::Parse(ReadWhole(ListsBesideKit(kit)).value_or(""));
  if (!theirs.ok() || !own.ok()) return "";
  const BioPtr pem(BIO_new(BIO_s_mem()));
  for (const CrlPtr& list : own->all()) {
    if (!theirs->Missing(list.get()).empty()) {
      PEM_write_bio_X509_CRL(pem.get(), list.get());
    }
  }
  return BIO_ctrl_pending(pem.get()) == 0 ? "" : ContentsOf(pem);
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
  arguments.SetMaxReceiveMessageSize(
      static_cast<int>(DialOptions().max_message_bytes));
  SetProxy(address, arguments);
  v1::Enrolment::Stub stub(grpc::CreateCustomChannel(
      address, MakeEnrolmentChannelCredentials(host, authority, placeholder),
      arguments));
  v1::MemberCredentials reply;
  PARLEY_RETURN_IF_ERROR(AwaitCall(address, {}, [&](auto* context, auto done) {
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
  PARLEY_RETURN_IF_ERROR(ReplaceIfChanged(
      ListsBesideKit(path), ListsBeyond(credentials.revocations(), path) +
                                credentials.revocations()));
  return ReplaceIfChanged(path, text);
}

std::vector<std::string> UpdatedAddresses(
    const std::vector<std::string>& known, const std::string& responded,
    const v1::CoordinatorAddresses& announced) {
  constexpr size_t kMaxAddresses = 32;
  std::vector<std::string> addresses = {responded};
  const auto add = [&addresses](const std::string& address) {
    if (addresses.size() < kMaxAddresses &&
        std::ranges::count(addresses, address) == 0) {
      addresses.push_back(address);
    }
  };
  for (const std::string& address : announced.current()) {
    // The text goes into the kit, and must not lead to this machine's own
    // sockets.
    const bool is_plain = std::ranges::all_of(address, [](char c) {
      return absl::ascii_isalnum(c) || absl::StrContains(".-_:[]", c);
    });
    if (is_plain && CheckAddress(address).ok() &&
        !address.starts_with("unix:") &&
        (!IsLoopback(address) || IsLoopback(responded))) {
      add(address);
    }
  }
  for (const std::string& address : known) {
    if (std::ranges::count(announced.former(), address) == 0) add(address);
  }
  return addresses;
}

absl::Status RefreshKit(const TlsFiles& files, const RefreshOptions& options) {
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
  v1::RefreshRequest request;
  v1::MemberCredentials reply, received;
  const auto refresh = [&](auto& stub, auto* context, auto done) {
    stub.async()->Refresh(context, &request, &received, done);
  };
  PARLEY_ASSIGN_OR_RETURN(const std::string address,
                          CallMembers(files, kit, options, refresh));
  reply = received;
  request.set_revocations(ListsBeyond(reply.revocations(), files.kit));
  if (!request.revocations().empty()) {
    const absl::Status returned =
        CallMembers(files, kit,
                    {.addresses = {address}, .stopping = options.stopping},
                    refresh)
            .status();
    if (returned.ok()) reply = received;
    LogWarning("the coordinator had lost revocations, as after a restore; ",
               returned.ok()
                   ? "this member has sent them back"
                   : absl::StrCat("send ", ListsBesideKit(files.kit),
                                  " to its operator, because of this error of ",
                                  returned.message()));
  }
  if (options.forgets_addresses) kit.servers.clear();
  kit.servers = UpdatedAddresses(kit.servers, address, reply.addresses());
  return StoreCredentials(
      reply, std::move(kit), files.kit,
      files.key.empty() ? KeyBesideKit(files.kit) : files.key);
}

absl::StatusOr<v1::SiteKeys> FetchSiteKeys(const TlsFiles& files) {
  PARLEY_ASSIGN_OR_RETURN(const Kit kit, ReadKit(files.kit));
  const v1::ListSiteKeysRequest request;
  v1::SiteKeys reply;
  PARLEY_RETURN_IF_ERROR(
      CallMembers(files, kit, {}, [&](auto& stub, auto* context, auto done) {
        stub.async()->ListSiteKeys(context, &request, &reply, done);
      }).status());
  return reply;
}

}  // namespace parley

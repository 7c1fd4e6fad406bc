#include "server/rpc/enrolment_service.h"

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "absl/time/time.h"
#include "common/base/log.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/certs/online_authority.h"
#include "common/rpc/address.h"
#include "common/rpc/status.h"
#include "server/rpc/caller.h"

namespace parley {
namespace {

void ReportRecovery(Access& access, const Caller& caller,
                    const std::string& what) {
  access.Record("recovered", caller, "", what);
  LogWarning("from ", caller.name, ", ", what);
}

// Records the outcome of a request for a certificate, and answers it. `event`
// is the audit log's name for success.
grpc::Status AnswerWithGrant(absl::StatusOr<Granted> granted, Access& access,
                             Caller caller, absl::string_view event,
                             absl::string_view request,
                             v1::MemberCredentials* reply) {
  if (!granted.ok()) {
    const absl::Status& why = granted.status();
    const std::string reason = absl::StrCat(request, ": ", why.message());
    if (access.RecordRefusal(caller, "", reason)) {
      LogWarning(caller.address, " was refused: ", reason);
    }
    // Other errors are about this machine's files.
    const bool is_callers =
        absl::IsPermissionDenied(why) || absl::IsResourceExhausted(why) ||
        absl::IsAlreadyExists(why) || absl::IsInvalidArgument(why);
    return ToGrpc(
        is_callers
            ? why
            : absl::InternalError("the authority cannot issue the certificate; "
                                  "its operator finds the reason in the log"));
  }
  if (const auto& issued = granted->issued) {
    caller.name = issued->subject.name;
    const std::string terms = absl::StrCat(
        "role ", issued->subject.role, ", key ", issued->fingerprint,
        ", until ", UtcText(issued->period.end));
    if (granted->adopted) {
      ReportRecovery(
          access, caller,
          "recovered a certificate that this folder had no record of");
    }
    access.Record(event, caller, "", terms);
    LogInfo(event, " ", caller.name, " from ", caller.address, ": ", terms);
  }
  *reply = std::move(granted->credentials);
  return grpc::Status::OK;
}

}  // namespace

grpc::Status EnrolmentService::Enrol(grpc::ServerContext* context,
                                     const v1::EnrolRequest* request,
                                     v1::MemberCredentials* reply) {
  const Caller caller = {.address = AddressOfPeer(context->peer())};
  const std::string host = SplitAddress(caller.address).host;
  absl::Status invited = absl::ResourceExhaustedError(
      "too many enrolments from this address were refused; try again in a "
      "minute");
  const absl::Time now = absl::Now();
  if (MutexLock lock(mu_); limit_.WaitOf(host, now) == absl::ZeroDuration()) {
    invited = CheckSecret(authority_, *request, now);
    if (!invited.ok()) limit_.AddWrong(host, now);
  }
  absl::StatusOr<Granted> granted =
      invited.ok() ? EnrolMember(authority_, *request, now) : invited;
  if (MutexLock lock(mu_); invited.ok() && !granted.ok()) {
    limit_.AddWrong(host, now);
  }
  return AnswerWithGrant(
      std::move(granted), *access_, caller, "enrolled",
      absl::StrCat("enrolment of '", Printable(request->name(), 128), "'"),
      reply);
}

grpc::Status MembersService::Refresh(grpc::ServerContext* context,
                                     const v1::RefreshRequest* request,
                                     v1::MemberCredentials* reply) {
  const Caller caller = CallerOf(*context);
  const absl::Status allowed = access_->Check(caller, Action::kRenew);
  if (!allowed.ok()) return ToGrpc(allowed);
  const auto refresh = [&]() -> absl::StatusOr<Granted> {
    if (!request->revocations().empty()) {
      PARLEY_ASSIGN_OR_RETURN(
          const auto folder,
          AuthorityFolder::Open(authority_, AuthorityFolder::kServe,
                                absl::Now()));
      PARLEY_ASSIGN_OR_RETURN(
          const std::string recovered,
          RecoverRevocations(*folder, request->revocations()));
      if (!recovered.empty()) {
        ReportRecovery(*access_, caller,
                       recovered +
                           "; with an --http-token file of your own, remove "
                           "their lines from it");
      }
    }
    return RefreshMember(authority_, caller.certificate, absl::Now());
  };
  return AnswerWithGrant(refresh(), *access_, caller, "renewed", "renewal",
                         reply);
}

grpc::Status MembersService::ListSiteKeys(grpc::ServerContext* context,
                                          const v1::ListSiteKeysRequest*,
                                          v1::SiteKeys* reply) {
  const absl::Status allowed =
      access_->Check(CallerOf(*context), Action::kTakePart);
  if (!allowed.ok()) return ToGrpc(allowed);
  absl::StatusOr<v1::SiteKeys> keys = SiteKeysIn(authority_, absl::Now());
  if (!keys.ok()) return ToGrpc(keys.status());
  *reply = *std::move(keys);
  return grpc::Status::OK;
}

}  // namespace parley

#include "server/access/access.h"

#include <algorithm>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "common/base/log.h"
#include "common/base/utf8.h"
#include "common/rpc/address.h"
#include "common/rpc/tls/certificate_name.h"
#include "common/rpc/tls/key_material.h"
#include "common/rpc/tls/openssl_ptr.h"
#include "parley/v1/access.pb.h"

namespace parley {
namespace {

constexpr size_t kLongestRun = 200;  // that is told of, whatever was asked for
constexpr size_t kLongestReason = 2000;
constexpr size_t kMaxCachedRoles = 16384;

// `parley certs` writes the subject "OU=ROLE, CN=NAME", and omits a long name.
// The units in other subjects are not roles.
std::string RoleInCertificate(const std::string& pem) {
  const std::vector<CertificatePtr> chain = ParsePeerChain(pem);
  if (chain.empty()) return "";
  const X509_NAME* const subject = X509_get_subject_name(chain[0].get());
  const bool named =
      X509_NAME_get_index_by_NID(subject, NID_commonName, -1) == 1;
  if (X509_NAME_get_index_by_NID(subject, NID_organizationalUnitName, -1) !=
          0 ||
      X509_NAME_entry_count(subject) != (named ? 2 : 1)) {
    return "";
  }
  const std::string unit =
      TextOf(X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, 0)));
  return unit == absl::AsciiStrToLower(unit) ? unit : "";
}

}  // namespace

Access* Access::Unrestricted() {
  static auto* const access = new Access;
  return access;
}

absl::Status Access::Rules::Check(const Caller& caller, absl::string_view role,
                                  Action action) const {
  if (caller.is_owner) return absl::OkStatus();
  if (!trust.ok()) return trust.status();
  if (*trust != nullptr) {
    const absl::Status valid =
        (*trust)->Verify(caller.certificate, TlsRole::kClient, absl::Now());
    if (!valid.ok()) {
      return absl::Status(
          valid.code(),
          absl::StrCat("'", absl::Utf8SafeCHexEscape(caller.name),
                       "' is no longer admitted: ", valid.message()));
    }
  }
  return policy ? policy->Check(caller.name, action, role)
                : CheckCertificateRole(caller.name, role, action);
}

std::string Access::RoleOf(const std::string& certificate) {
  if (certificate.empty()) return "";
  MutexLock lock(mu_);
  if (roles_.size() >= kMaxCachedRoles) roles_.clear();
  const auto [known, added] = roles_.try_emplace(certificate);
  if (!added) return known->second;
  known->second = RoleInCertificate(certificate);
  // A certificate without a role, as of another authority, is a site's.
  if (v1::Role role;
      known->second != "coordinator" &&
      !v1::Role_Parse(absl::AsciiStrToUpper(known->second), &role)) {
    known->second = "client";
  }
  return known->second;
}

Access::Rules Access::rules() {
  Rules rules = {.policy = nullptr, .trust = nullptr};
  if (!tls_.ca.empty()) {
    if (const auto keys = LatestKeys(tls_); keys.ok()) {
      rules.trust = (*keys)->trust;
    } else {
      rules.trust = keys.status();
    }
  }
  MutexLock lock(mu_);
  rules.policy = policy_;
  return rules;
}

void Access::SetPolicy(Policy policy) {
  {
    MutexLock lock(mu_);
    policy_ = std::make_shared<const Policy>(std::move(policy));
  }
  ReviewOpenCalls();
}

std::vector<std::shared_ptr<OpenCall>> Access::OpenCalls() {
  std::vector<std::shared_ptr<OpenCall>> calls;
  MutexLock lock(mu_);
  for (const auto& open : open_) {
    if (auto call = open.lock()) calls.push_back(std::move(call));
  }
  return calls;
}

void Access::MarkKitsOutdated() {
  for (const auto& call : OpenCalls()) call->kit_outdated_ = true;
}

void Access::ReviewOpenCalls() {
  const Rules current = rules();
  int refreshes = 50;  // Each costs a TLS handshake.
  for (const auto& call : OpenCalls()) {
    const Caller& caller = call->caller();
    const absl::Status allowed =
        current.Check(caller, RoleOf(caller.certificate), call->action());
    if (!allowed.ok()) End(*call, allowed);
    if (refreshes > 0 && call->kit_outdated_.exchange(false)) {
      --refreshes;
      call->OnKitOutdated();
    }
  }
}

void Access::End(OpenCall& call, const absl::Status& why) {
  if (call.ended_.exchange(true)) return;
  Record("ended", call.caller(), call.run(), why.message());
  absl::IsPermissionDenied(why) ? call.Expel(why) : call.Interrupt(why);
}

void Access::Follow(const std::shared_ptr<OpenCall>& call) {
  {
    MutexLock lock(mu_);
    if (open_.size() >= tidy_at_) {
      std::erase_if(open_, [](const auto& o) { return o.expired(); });
      tidy_at_ = 2 * open_.size() + 16;
    }
    open_.push_back(call);
  }
  // The rules may have changed since it was let in.
  const absl::Status allowed = Decide(call->caller(), call->action());
  if (!allowed.ok()) End(*call, allowed);
}

absl::Status Access::Decide(const Caller& caller, Action action) {
  if (!caller.version.ok()) return caller.version;
  return rules().Check(caller, RoleOf(caller.certificate), action);
}

absl::Status Access::Check(const Caller& caller, Action action,
                           absl::string_view run) {
  const absl::Status allowed = Decide(caller, action);
  run = run.substr(0, kLongestRun);
  if (allowed.ok() || !RecordRefusal(caller, run, allowed.message())) {
    return allowed;
  }
  const std::string text =
      run.empty() ? std::string(allowed.message())
                  : absl::StrCat("run ", absl::Utf8SafeCHexEscape(run), ": ",
                                 allowed.message());
  LogWarning(caller.address, " was refused: ", text);
  return absl::Status(allowed.code(), text);
}

absl::Status Access::CheckStop(const Caller& caller, const v1::RunStatus& run) {
  // Who has no name has no runs either.
  const bool is_own = !caller.name.empty() && caller.name == run.submitted_by();
  return Check(caller, is_own ? Action::kStopOwn : Action::kStopAny, run.run());
}

bool Access::MayView(absl::string_view name) {
  MutexLock lock(mu_);
  // RoleMayView checks the certificate's real role.
  return policy_ == nullptr ||
         policy_->Check(name, Action::kView, "viewer").ok();
}

bool Access::RoleMayView(const std::string& certificate) {
  const std::string role = RoleOf(certificate);
  const std::vector<CertificatePtr> chain = ParseCertificates(certificate);
  const std::string name =
      chain.empty() ? "" : NameInCertificate(chain[0].get());
  MutexLock lock(mu_);
  if (policy_ == nullptr) {
    return CheckCertificateRole("", role, Action::kView).ok();
  }
  return !policy_->UsesCertifiedRole(name) ||
         policy_->Check(name, Action::kView, role).ok();
}

bool Access::RecordRefusal(const Caller& caller, absl::string_view run,
                           absl::string_view reason) {
  RefusalCount::Source source = {.name = caller.name};
  if (caller.name.empty()) {
    // Each connection has another port. A bare IPv6 address has none.
    const bool has_port =
        absl::StartsWith(caller.address, "[") ||
        std::count(caller.address.begin(), caller.address.end(), ':') == 1;
    source.host = has_port ? SplitAddress(caller.address).host : caller.address;
  }
  if (!refusals_.Add(source, reason, absl::Now())) return false;
  Record("refused", caller, run, reason);
  return true;
}

void Access::RecordOmittedRefusals(absl::Time now) {
  for (const auto& [source, count] : refusals_.TakeOmitted(now)) {
    Record("refused", {.name = source.name, .address = source.host}, "",
           absl::StrCat(count, " more refusals were not logged individually"));
  }
}

void Access::Record(absl::string_view what, const Caller& caller,
                    absl::string_view run, absl::string_view reason) {
  if (audit_ == nullptr) return;
  audit_->Write({.what = std::string(what),
                 .name = caller.name,
                 .address = caller.address,
                 .run = ToUtf8(run.substr(0, kLongestRun)),
                 .reason = ToUtf8(reason.substr(0, kLongestReason))});
}

}  // namespace parley

#include "common/rpc/tls/trust_store.h"

#include <openssl/err.h>
#include <openssl/sha.h>
#include <openssl/x509_vfy.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/time/clock.h"
#include "common/base/log.h"
#include "common/rpc/tls/certificate_name.h"

namespace parley {
namespace {

using ContextPtr = OpensslPtr<X509_STORE_CTX, X509_STORE_CTX_free>;

void FreeStack(STACK_OF(X509) * stack) { sk_X509_free(stack); }
using StackPtr = OpensslPtr<STACK_OF(X509), FreeStack>;
void FreeListStack(STACK_OF(X509_CRL) * stack) { sk_X509_CRL_free(stack); }
using ListStackPtr = OpensslPtr<STACK_OF(X509_CRL), FreeListStack>;

// OpenSSL's own default for a handshake.
constexpr int kSecurityLevel = 2;
constexpr size_t kMaxVerdicts = 100000;

absl::Status Untrusted(absl::string_view why) {
  return absl::UnauthenticatedError(why);
}

// For people.
std::string HostsOf(const X509* certificate) {
  const std::vector<std::string> names = AlternativeNamesIn(certificate);
  return names.empty() ? NameInCertificate(certificate)
                       : absl::StrJoin(names, ", ");
}

std::string NameOf(const X509_NAME* name) {
  const BioPtr bio(BIO_new(BIO_s_mem()));
  X509_NAME_print_ex(bio.get(), name, 0, XN_FLAG_RFC2253);
  return ContentsOf(bio);
}

bool IsListError(int error) {
  switch (error) {
    case X509_V_ERR_CERT_REVOKED:
    case X509_V_ERR_CRL_HAS_EXPIRED:
    case X509_V_ERR_CRL_NOT_YET_VALID:
    case X509_V_ERR_CRL_SIGNATURE_FAILURE:
    case X509_V_ERR_DIFFERENT_CRL_SCOPE:
    case X509_V_ERR_ERROR_IN_CRL_LAST_UPDATE_FIELD:
    case X509_V_ERR_ERROR_IN_CRL_NEXT_UPDATE_FIELD:
    case X509_V_ERR_KEYUSAGE_NO_CRL_SIGN:
    case X509_V_ERR_UNABLE_TO_GET_CRL:
    case X509_V_ERR_UNABLE_TO_GET_CRL_ISSUER:
    case X509_V_ERR_UNHANDLED_CRITICAL_CRL_EXTENSION:
      return true;
    default:
      return false;
  }
}

// OpenSSL's verification callback. It lets verification continue past the two
// errors that Parley tolerates.
int OnVerifyStep(int ok, X509_STORE_CTX* context) {
  const int error = X509_STORE_CTX_get_error(context);
  if (ok == 1 || !IsListError(error)) return ok;
  const STACK_OF(X509)* const path = X509_STORE_CTX_get0_chain(context);
  const int depth = X509_STORE_CTX_get_error_depth(context);
  // A trust anchor may have no known issuer to verify a list with.
  // CheckEveryList still looks it up.
  if (depth == sk_X509_num(path) - 1) return 1;
  const auto* const lists =
      static_cast<const RevocationLists*>(X509_STORE_CTX_get_app_data(context));
  return error == X509_V_ERR_UNABLE_TO_GET_CRL &&
         !lists->HasListFrom(X509_get_issuer_name(sk_X509_value(path, depth)));
}

bool IsSignedBy(X509* certificate, X509* issuer) {
  return X509_NAME_cmp(X509_get_issuer_name(certificate),
                       X509_get_subject_name(issuer)) == 0 &&
         X509_verify(certificate, X509_get0_pubkey(issuer)) == 1;
}

// Returns false if OpenSSL rejects `host`.
bool RequireHost(X509_VERIFY_PARAM* param, const X509* certificate,
                 const std::string& host) {
  X509_VERIFY_PARAM_set_hostflags(param, X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS);
  // A certificate may have an address as a name, as the recipe of Parley 0.1
  // made them. gRPC takes it for that address.
  const std::vector<std::string> names = AlternativeNamesIn(certificate);
  return std::find(names.begin(), names.end(), host) != names.end() ||
         X509_VERIFY_PARAM_set1_ip_asc(param, host.c_str()) == 1 ||
         X509_VERIFY_PARAM_set1_host(param, host.data(), host.size()) == 1;
}

// Returns the first time after `now` at which a certificate or list expires.
absl::Time NextExpiry(const std::vector<X509*>& path,
                      const RevocationLists& lists, absl::Time now) {
  absl::Time next = absl::InfiniteFuture();
  for (const X509* certificate : path) {
    next = std::min(next, TimeOf(X509_get0_notAfter(certificate)));
  }
  for (const CrlPtr& list : lists.all()) {
    const absl::Time end = TimeOf(X509_CRL_get0_nextUpdate(list.get()));
    if (end + absl::Seconds(1) > now) next = std::min(next, end);
  }
  return next;
}

std::string WhyNot(X509_STORE_CTX* context, TlsRole role,
                   const std::string& host) {
  const int error = X509_STORE_CTX_get_error(context);
  X509* const which = X509_STORE_CTX_get_current_cert(context);
  const std::string whose = X509_STORE_CTX_get_error_depth(context) == 0
                                ? "the presented certificate"
                                : "the issuing authority's certificate";
  if (IsListError(error)) {
    return absl::StrCat(
        whose, " cannot be checked against the revocation list of \"",
        NameOf(X509_get_issuer_name(which)),
        "\" in --tls-crl: ", X509_verify_cert_error_string(error));
  }
  switch (error) {
    case X509_V_ERR_CERT_HAS_EXPIRED:
      return absl::StrCat(whose, " has expired (valid until ",
                          UtcText(TimeOf(X509_get0_notAfter(which))), ")");
    case X509_V_ERR_CERT_NOT_YET_VALID:
      return absl::StrCat(whose, " is not valid before ",
                          UtcText(TimeOf(X509_get0_notBefore(which))),
                          ", and this machine's clock says ",
                          UtcText(absl::Now()));
    case X509_V_ERR_HOSTNAME_MISMATCH:
    case X509_V_ERR_IP_ADDRESS_MISMATCH:
      return absl::StrCat("the presented certificate is for ", HostsOf(which),
                          ", not for ", host,
                          "; connect with a name in the certificate, or issue "
                          "a certificate for this name");
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT:
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
    case X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
    case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
    case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
    case X509_V_ERR_CERT_SIGNATURE_FAILURE:
      return absl::StrCat(
          "the presented certificate is not signed by an authority in "
          "--tls-ca; its issuer is \"",
          which == nullptr ? "" : NameOf(X509_get_issuer_name(which)), "\"");
    case X509_V_ERR_INVALID_PURPOSE:
      return absl::StrCat(whose, " is not valid for a ",
                          role == TlsRole::kServer ? "server" : "client",
                          " (wrong extended key usage)");
    default:
      return absl::StrCat(
          whose, " cannot be trusted: ", X509_verify_cert_error_string(error));
  }
}

}  // namespace

TrustStore::TrustStore(absl::string_view authorities, RevocationLists lists)
    : authorities_(ParseCertificates(authorities)),
      lists_(std::move(lists)),
      anchors_(X509_STORE_new()) {
  for (const CertificatePtr& authority : authorities_) {
    X509* const certificate = authority.get();
    const bool is_intermediate =
        X509_self_signed(certificate, /*verify_signature=*/0) != 1 &&
        std::any_of(authorities_.begin(), authorities_.end(),
                    [&](const CertificatePtr& other) {
                      return other != authority &&
                             IsSignedBy(certificate, other.get());
                    });
    if (is_intermediate) {
      intermediates_.push_back(certificate);
    } else {
      X509_STORE_add_cert(anchors_.get(), certificate);
    }
  }
  ERR_clear_error();
}

absl::Status TrustStore::Verify(absl::string_view chain, TlsRole role,
                                absl::Time now, const std::string& host) const {
  std::string key(SHA256_DIGEST_LENGTH, '\0');
  SHA256(reinterpret_cast<const unsigned char*>(chain.data()), chain.size(),
         reinterpret_cast<unsigned char*>(key.data()));
  absl::StrAppend(&key, static_cast<int>(role), host);
  {
    MutexLock lock(mu_);
    const auto it = verdicts_.find(key);
    if (it != verdicts_.end() && it->second.from <= now &&
        now < it->second.until) {
      return it->second.status;
    }
  }
  const Verdict verdict = Judge(chain, role, now, host);
  ERR_clear_error();
  MutexLock lock(mu_);
  if (verdicts_.size() >= kMaxVerdicts) verdicts_.clear();
  verdicts_[key] = verdict;
  return verdict.status;
}

TrustStore::Verdict TrustStore::Judge(absl::string_view chain, TlsRole role,
                                      absl::Time now,
                                      const std::string& host) const {
  const auto refuse = [now](absl::Status why) {
    return Verdict{std::move(why), now, now + absl::Seconds(1)};
  };
  const std::vector<CertificatePtr> shown = ParsePeerChain(chain);
  if (shown.empty()) return refuse(Untrusted("no certificate was presented"));
  // OpenSSL takes the first issuer that fits, so ours precede the peer's.
  const StackPtr candidates(sk_X509_new_null());
  for (X509* certificate : intermediates_) {
    sk_X509_push(candidates.get(), certificate);
  }
  for (const CertificatePtr& certificate : shown) {
    sk_X509_push(candidates.get(), certificate.get());
  }
  const ListStackPtr lists(sk_X509_CRL_new_null());
  for (const CrlPtr& list : lists_.all()) {
    sk_X509_CRL_push(lists.get(), list.get());
  }

  const ContextPtr context(X509_STORE_CTX_new());
  const bool is_server = role == TlsRole::kServer;
  if (X509_STORE_CTX_init(context.get(), anchors_.get(), shown[0].get(),
                          candidates.get()) != 1 ||
      X509_STORE_CTX_set_default(
          context.get(), is_server ? "ssl_server" : "ssl_client") != 1) {
    return refuse(
        Untrusted("OpenSSL failed to set up certificate verification"));
  }
  X509_VERIFY_PARAM* const param = X509_STORE_CTX_get0_param(context.get());
  // For clients, the handshake has applied the system's level.
  if (is_server) X509_VERIFY_PARAM_set_auth_level(param, kSecurityLevel);
  X509_VERIFY_PARAM_set_time(param, absl::ToTimeT(now));
  // An anchor need not be a root; it may even be the peer's own certificate.
  X509_VERIFY_PARAM_set_flags(
      param, X509_V_FLAG_PARTIAL_CHAIN | X509_V_FLAG_TRUSTED_FIRST);
  if (!host.empty() && !RequireHost(param, shown[0].get(), host)) {
    return refuse(Untrusted("OpenSSL rejected the host name"));
  }
  if (!lists_.all().empty()) {
    X509_VERIFY_PARAM_set_flags(
        param, X509_V_FLAG_CRL_CHECK | X509_V_FLAG_CRL_CHECK_ALL);
    X509_STORE_CTX_set0_crls(context.get(), lists.get());
    X509_STORE_CTX_set_app_data(context.get(),
                                const_cast<RevocationLists*>(&lists_));
    X509_STORE_CTX_set_verify_cb(context.get(), OnVerifyStep);
  }

  const bool verified = X509_verify_cert(context.get()) == 1;
  if (!verified && !IsListError(X509_STORE_CTX_get_error(context.get()))) {
    return refuse(Untrusted(WhyNot(context.get(), role, host)));
  }
  std::vector<X509*> path;
  const STACK_OF(X509)* const built = X509_STORE_CTX_get0_chain(context.get());
  for (int i = 0; i < sk_X509_num(built); ++i) {
    path.push_back(sk_X509_value(built, i));
  }
  absl::Status status = CheckEveryList(path, shown);
  if (status.ok()) {
    status = verified ? CheckMissingLists(path)
                      : Untrusted(WhyNot(context.get(), role, host));
  }
  if (!status.ok()) return refuse(status);
  return {status, now, NextExpiry(path, lists_, now)};
}

// OpenSSL consults one list per authority. It passes over the others, delta
// lists included, and over lists whose issuer it does not have.
absl::Status TrustStore::CheckEveryList(
    const std::vector<X509*>& path,
    const std::vector<CertificatePtr>& shown) const {
  std::vector<std::pair<X509*, const X509*>> with_issuers;
  for (size_t i = 0; i + 1 < path.size(); ++i) {
    with_issuers.emplace_back(path[i], path[i + 1]);
  }
  X509* const anchor = path.back();
  if (X509_self_signed(anchor, /*verify_signature=*/0) == 1) {
    with_issuers.emplace_back(anchor, anchor);
  } else {
    with_issuers.emplace_back(anchor, nullptr);
    for (const CertificatePtr& certificate : shown) {
      with_issuers.emplace_back(certificate.get(), nullptr);
    }
  }
  for (const auto& [certificate, issuer] : with_issuers) {
    const auto by_name = issuer == nullptr
                             ? std::nullopt
                             : lists_.RevocationDateByName(path[0], issuer);
    const auto date =
        by_name ? by_name : lists_.RevocationDate(certificate, issuer);
    if (!date) continue;
    return absl::PermissionDeniedError(
        absl::StrCat(by_name || X509_cmp(certificate, path[0]) == 0
                         ? "the certificate"
                         : "the issuing authority's certificate",
                     " was revoked on ",
                     absl::FormatTime("%Y-%m-%d", *date, absl::UTCTimeZone())));
  }
  return absl::OkStatus();
}

absl::Status TrustStore::CheckMissingLists(
    const std::vector<X509*>& path) const {
  if (lists_.all().empty()) return absl::OkStatus();
  std::set<std::string> missing;
  bool related = false;
  for (const X509* certificate : path) {
    const X509_NAME* const issuer = X509_get_issuer_name(certificate);
    if (lists_.HasListFrom(issuer)) {
      related = true;
    } else {
      missing.insert(NameOf(issuer));
    }
  }
  for (const CertificatePtr& authority : authorities_) {
    related |= lists_.HasListFrom(X509_get_subject_name(authority.get()));
  }
  if (!related) {
    return Untrusted(
        "--tls-crl has no revocation list from the certificate's issuers or "
        "from any authority in --tls-ca");
  }
  for (const std::string& issuer : missing) {
    {
      MutexLock lock(mu_);
      if (!warned_issuers_.insert(issuer).second) continue;
    }
    LogWarning("--tls-crl has no revocation list from \"", issuer,
               "\", so certificates that it has revoked are accepted");
  }
  return absl::OkStatus();
}

}  // namespace parley

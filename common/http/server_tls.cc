#include "common/http/server_tls.h"

#include <openssl/err.h>
#include <openssl/pem.h>

#include <string>
#include <utility>
#include <vector>

#include "absl/memory/memory.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/rpc/tls/certificate_name.h"
#include "common/rpc/tls/openssl_ptr.h"

namespace parley {
namespace {

constexpr long kMostCertificateBytes = 32 << 10;  // that a client shows

absl::StatusOr<std::shared_ptr<SSL_CTX>> MakeContext(const KeyMaterial& keys) {
  const std::shared_ptr<SSL_CTX> context(SSL_CTX_new(TLS_server_method()),
                                         SSL_CTX_free);
  PARLEY_CHECK(context != nullptr);
  SSL_CTX* const tls = context.get();
  SSL_CTX_set_min_proto_version(tls, TLS1_2_VERSION);
  // A connection is for one request, and whoever comes back proves anew who
  // they are.
  SSL_CTX_set_options(tls, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_TICKET);
  SSL_CTX_set_num_tickets(tls, 0);
  SSL_CTX_set_session_cache_mode(tls, SSL_SESS_CACHE_OFF);
  SSL_CTX_set_max_cert_list(tls, kMostCertificateBytes);
  SSL_CTX_set_mode(tls, SSL_MODE_ENABLE_PARTIAL_WRITE |
                            SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER |
                            SSL_MODE_RELEASE_BUFFERS);
  SSL_CTX_clear_mode(tls, SSL_MODE_AUTO_RETRY);

  const std::vector<CertificatePtr> chain = ParseCertificates(keys.cert);
  const KeyPtr key = ParsePrivateKey(keys.key);
  bool good = !chain.empty() && key != nullptr &&
              SSL_CTX_use_certificate(tls, chain[0].get()) == 1 &&
              SSL_CTX_use_PrivateKey(tls, key.get()) == 1;
  for (size_t i = 1; good && i < chain.size(); ++i) {
    good = SSL_CTX_add1_chain_cert(tls, chain[i].get()) == 1;
  }
  if (!good) {
    const char* const why = ERR_reason_error_string(ERR_get_error());
    return absl::InvalidArgumentError(
        absl::StrCat("cannot use --tls-cert and --tls-key for HTTPS: ",
                     why == nullptr ? "invalid certificate or key" : why));
  }
  if (keys.ca.empty()) return context;
  X509_STORE* const authorities = SSL_CTX_get_cert_store(tls);
  for (const CertificatePtr& authority : ParseCertificates(keys.ca)) {
    X509_STORE_add_cert(authorities, authority.get());
    SSL_CTX_add_client_CA(tls, authority.get());  // browsers offer theirs only
  }
  // As gRPC: an authority may itself be one that another has signed.
  X509_STORE_set_flags(authorities,
                       X509_V_FLAG_PARTIAL_CHAIN | X509_V_FLAG_TRUSTED_FIRST);
  SSL_CTX_set_verify(tls, SSL_VERIFY_PEER, nullptr);
  return context;
}

}  // namespace

absl::StatusOr<std::unique_ptr<ServerTls>> ServerTls::Make(
    const TlsFiles& files) {
  auto tls = absl::WrapUnique(new ServerTls(files));
  MutexLock lock(tls->mu_);
  PARLEY_RETURN_IF_ERROR(tls->Refresh());
  return tls;
}

absl::Status ServerTls::Refresh() {
  PARLEY_ASSIGN_OR_RETURN(auto keys, LatestKeys(files_));
  if (keys == keys_) return absl::OkStatus();
  PARLEY_ASSIGN_OR_RETURN(context_, MakeContext(*keys));
  keys_ = std::move(keys);
  return absl::OkStatus();
}

std::shared_ptr<SSL_CTX> ServerTls::Context() {
  MutexLock lock(mu_);
  // What is wrong has been told, and what was there before holds on.
  (void)Refresh();
  return context_;
}

absl::Status ServerTls::Verify(const PeerCertificate& certificate) {
  PARLEY_ASSIGN_OR_RETURN(const auto keys, LatestKeys(files_));
  const absl::Status status =
      keys->trust->Verify(certificate.pem, TlsRole::kClient, absl::Now());
  return status.ok() ? status : absl::PermissionDeniedError(status.message());
}

PeerCertificate CertificateOf(const SSL* tls) {
  const CertificatePtr shown(SSL_get1_peer_certificate(tls));
  if (shown == nullptr) return {};
  // With those between it and the authority, which may be revoked as well.
  const BioPtr bio(BIO_new(BIO_s_mem()));
  PEM_write_bio_X509(bio.get(), shown.get());
  const STACK_OF(X509)* const chain = SSL_get_peer_cert_chain(tls);
  for (int i = 0; i < sk_X509_num(chain); ++i) {
    PEM_write_bio_X509(bio.get(), sk_X509_value(chain, i));
  }
  return {.name = NameInCertificate(shown.get()),
          .pem = ContentsOf(bio),
          .end = TimeOf(X509_get0_notAfter(shown.get()))};
}

}  // namespace parley

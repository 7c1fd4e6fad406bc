#include "common/rpc/tls/credentials.h"

#include <grpc/grpc_security.h>
#include <grpc/grpc_security_constants.h>
#include <grpcpp/security/tls_certificate_provider.h>
#include <grpcpp/security/tls_certificate_verifier.h>
#include <grpcpp/security/tls_credentials_options.h>
#include <grpcpp/version_info.h>
#include <openssl/ssl.h>

#include <functional>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "common/base/log.h"
#include "common/base/mutex.h"
#include "common/base/status_macros.h"
#include "common/rpc/address.h"
#include "common/rpc/tls/certificate_name.h"
#include "common/rpc/tls/enrolment_tls.h"
#include "common/rpc/tls/key_material.h"
#include "common/rpc/tls/openssl_ptr.h"
#include "common/rpc/tls/public_key.h"
#include "common/rpc/tls/trust_watch.h"

namespace parley {
namespace {

using Keys = std::shared_ptr<const KeyMaterial>;

#if GRPC_CPP_VERSION_MAJOR == 1 && GRPC_CPP_VERSION_MINOR < 63
// Of credentials of gRPC's core. Later releases have this themselves.
class CoreServerCredentials : public grpc::ServerCredentials {
 protected:
  explicit CoreServerCredentials(grpc_server_credentials* core) : core_(core) {}
  ~CoreServerCredentials() override { grpc_server_credentials_release(core_); }

 private:
  void SetAuthMetadataProcessor(
      const std::shared_ptr<grpc::AuthMetadataProcessor>&) override {
    PARLEY_CHECK(false);  // nobody does
  }
  int AddPortToServer(const std::string& address,
                      grpc_server* server) override {
    return grpc_server_add_http2_port(server, address.c_str(), core_);
  }

  grpc_server_credentials* const core_;
};
#else
using CoreServerCredentials = grpc::ServerCredentials;
#endif

// Asks for the files at each handshake, so that renewed ones hold from then on;
// connections that are open stay. gRPC's C++ interface has this only with files
// that it reads by itself, where a certificate and its key may not belong
// together for a moment.
class RenewedServerCredentials final : public CoreServerCredentials {
 public:
  // If `enrols`, it asks for no certificate and also presents the authorities.
  RenewedServerCredentials(TlsFiles files, Keys keys, bool enrols = false)
      : CoreServerCredentials(grpc_ssl_server_credentials_create_with_options(
            grpc_ssl_server_credentials_create_options_using_config_fetcher(
                keys->ca.empty() || enrols
                    ? GRPC_SSL_DONT_REQUEST_CLIENT_CERTIFICATE
                    : GRPC_SSL_REQUEST_AND_REQUIRE_CLIENT_CERTIFICATE_AND_VERIFY,
                &Fetch, this))),
        files_(std::move(files)),
        enrols_(enrols),
        keys_(std::move(keys)) {}

 private:
  static grpc_ssl_certificate_config_reload_status Fetch(
      void* self, grpc_ssl_server_certificate_config** config) {
    return static_cast<RenewedServerCredentials*>(self)->Fetch(config);
  }

  grpc_ssl_certificate_config_reload_status Fetch(
      grpc_ssl_server_certificate_config** config) {
    // Where the certificate has expired the old one goes on, and clients say
    // what is wrong with it.
    absl::StatusOr<Keys> now = LatestKeys(files_);
    MutexLock lock(mu_);
    if (now.ok()) keys_ = *std::move(now);
    if (given_ == keys_) return GRPC_SSL_CERTIFICATE_CONFIG_RELOAD_UNCHANGED;
    given_ = keys_;
    const std::string chain =
        enrols_ ? absl::StrCat(keys_->cert, "\n", keys_->ca) : keys_->cert;
    const grpc_ssl_pem_key_cert_pair pair = {keys_->key.c_str(), chain.c_str()};
    // gRPC insists on authorities, also where it asks for no certificates.
    const std::string& ca = keys_->ca.empty() ? keys_->cert : keys_->ca;
    *config = grpc_ssl_server_certificate_config_create(ca.c_str(), &pair, 1);
    return GRPC_SSL_CERTIFICATE_CONFIG_RELOAD_NEW;
  }

  const TlsFiles files_;
  const bool enrols_;
  Mutex mu_;
  Keys keys_ GUARDED_BY(mu_);
  Keys given_ GUARDED_BY(mu_);  // to gRPC
};

// No client resumes a TLS session, but gRPC has no option to omit the session
// tickets. With OpenSSL 3.0, they are a tenth of the cost of a check-in.
void OmitSessionTickets() {
#if OPENSSL_VERSION_NUMBER < 0x30200000L
  // OpenSSL calls this function for each new connection of the process.
  [[maybe_unused]] static const int index = SSL_get_ex_new_index(
      0, nullptr,
      [](void* tls, auto...) {
        SSL_set_num_tickets(static_cast<SSL*>(tls), 0);
      },
      nullptr, nullptr);
#endif
}

// Decides on the PEM chain that a server presents.
using ChainCheck = std::function<absl::Status(const std::string& chain)>;

class ServerVerifier final
    : public grpc::experimental::ExternalCertificateVerifier {
 public:
  explicit ServerVerifier(ChainCheck check) : check_(std::move(check)) {}

  bool Verify(grpc::experimental::TlsCustomVerificationCheckRequest* request,
              std::function<void(grpc::Status)>,
              grpc::Status* sync_status) override {
    const auto text = [](grpc::string_ref ref) {
      return absl::string_view(ref.data(), ref.size());
    };
    // What is shown beside it is of no use without the server's own.
    const absl::Status status =
        check_(absl::StrCat(text(request->peer_cert()), "\n",
                            text(request->peer_cert_full_chain())));
    *sync_status = status.ok() ? grpc::Status::OK
                               : grpc::Status(grpc::StatusCode::UNAUTHENTICATED,
                                              std::string(status.message()));
    return true;
  }
  void Cancel(grpc::experimental::TlsCustomVerificationCheckRequest*) override {
  }

 private:
  const ChainCheck check_;
};

std::shared_ptr<grpc::ChannelCredentials> CheckingCredentials(
    const KeyMaterial& keys, ChainCheck check) {
  // The options leak unless they reach TlsCredentials, so do not return early.
  using grpc::experimental::ExternalCertificateVerifier;
  using grpc::experimental::IdentityKeyCertPair;
  grpc::experimental::TlsChannelCredentialsOptions options;
  std::vector<IdentityKeyCertPair> pairs;
  if (!keys.cert.empty()) pairs.push_back({keys.key, keys.cert});
  const bool has_pair = !pairs.empty();
  options.set_certificate_provider(
      std::make_shared<grpc::experimental::StaticDataCertificateProvider>(
          keys.ca, std::move(pairs)));
  options.watch_root_certs();
  if (has_pair) options.watch_identity_key_cert_pairs();
  // The verifier checks all, and says what is wrong.
  options.set_verify_server_certs(false);
  options.set_check_call_host(false);
  options.set_certificate_verifier(
      ExternalCertificateVerifier::Create<ServerVerifier>(std::move(check)));
  return grpc::experimental::TlsCredentials(options);
}

}  // namespace

absl::StatusOr<std::shared_ptr<grpc::ServerCredentials>> MakeServerCredentials(
    absl::string_view address, const Security& security) {
  const TlsFiles& files = security.tls;
  if (files.empty()) {
    PARLEY_RETURN_IF_ERROR(CheckInsecure(address, security.allow_insecure));
    return grpc::InsecureServerCredentials();
  }
  PARLEY_ASSIGN_OR_RETURN(Keys keys, LoadKeys(files));
  if (keys->cert.empty()) {
    return absl::InvalidArgumentError(
        "--tls-cert is missing: a TLS server requires both --tls-cert and "
        "--tls-key");
  }
  OmitSessionTickets();
  return std::make_shared<RenewedServerCredentials>(files, std::move(keys));
}

absl::StatusOr<std::shared_ptr<grpc::ChannelCredentials>>
MakeChannelCredentials(absl::string_view address, const Security& security,
                       const std::string& expected_name) {
  const TlsFiles& files = security.tls;
  if (files.empty() && files.crl.empty()) {
    PARLEY_RETURN_IF_ERROR(CheckInsecure(address, security.allow_insecure));
    return grpc::InsecureChannelCredentials();
  }
  PARLEY_ASSIGN_OR_RETURN(Keys keys, LoadKeys(files));
  if (keys->ca.empty()) {
    return absl::InvalidArgumentError(absl::StrCat(
        files.kit.empty() ? "--tls-ca" : "<tls-ca> in the kit",
        " is missing: it is required to verify the server's certificate"));
  }
  const std::string host = !expected_name.empty() ? expected_name
                           : absl::StartsWith(address, "unix:")
                               ? "localhost"
                               : std::string(SplitAddress(address).host);
  if (host.empty()) {
    return absl::InvalidArgumentError(absl::StrCat(
        address, " has no host name to check the certificate against"));
  }
  return CheckingCredentials(*keys, [files, host](const std::string& chain) {
    const absl::StatusOr<Keys> now = LatestKeys(files);
    if (!now.ok()) return now.status();
    return (*now)->trust->Verify(chain, TlsRole::kServer, absl::Now(), host);
  });
}

absl::StatusOr<std::shared_ptr<grpc::ServerCredentials>>
MakeEnrolmentServerCredentials(const TlsFiles& files) {
  PARLEY_ASSIGN_OR_RETURN(Keys keys, LoadKeys(files));
  return std::make_shared<RenewedServerCredentials>(files, std::move(keys),
                                                    /*enrols=*/true);
}

std::shared_ptr<grpc::ChannelCredentials> MakeEnrolmentChannelCredentials(
    const std::string& host, const std::string& authority,
    const std::string& placeholder) {
  KeyMaterial keys;
  keys.ca = placeholder;
  return CheckingCredentials(keys, [host, authority](const std::string& chain) {
    for (const CertificatePtr& shown : ParseCertificates(chain)) {
      if (KeyFingerprint(X509_get0_pubkey(shown.get())) != authority) continue;
      const BioPtr pem(BIO_new(BIO_s_mem()));
      PEM_write_bio_X509(pem.get(), shown.get());
      return TrustStore(ContentsOf(pem))
          .Verify(chain, TlsRole::kServer, absl::Now(), host);
    }
    return absl::UnauthenticatedError(
        "the server does not have the authority that the invitation names");
  });
}

PeerCertificate CertificateOf(const grpc::ServerContextBase& context) {
  // Not IsPeerAuthenticated, which is false for a certificate without a name.
  std::string chain = ChainOf(context.auth_context().get());
  if (chain.empty()) return {};
  const std::vector<CertificatePtr> parsed = ParsePeerChain(chain);
  if (parsed.empty()) return {};
  const CertificatePtr& own = parsed[0];
  return {.name = NameInCertificate(own.get()),
          .pem = std::move(chain),
          .end = TimeOf(X509_get0_notAfter(own.get()))};
}

}  // namespace parley

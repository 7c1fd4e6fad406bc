#include "common/rpc/tls/tls_identity.h"

#include <openssl/err.h>
#include <openssl/rsa.h>

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "common/base/mutex.h"
#include "common/base/status_macros.h"
#include "common/rpc/tls/certificate_name.h"
#include "common/rpc/tls/key_material.h"
#include "common/rpc/tls/openssl_ptr.h"
#include "common/rpc/tls/public_key.h"

namespace parley {
namespace {

using DigestContextPtr = OpensslPtr<EVP_MD_CTX, EVP_MD_CTX_free>;

// An entry takes about 3 KB, and at most about 20 KB.
constexpr size_t kMaxCachedChains = 2048;
// That of OpenSSL's security level 2, which excludes MD5 and SHA-1.
constexpr int kMinSignatureSecurityBits = 112;

const unsigned char* UnsignedBytes(absl::string_view text) {
  return reinterpret_cast<const unsigned char*>(text.data());
}

// `init` is EVP_DigestSignInit or EVP_DigestVerifyInit. Null on failure.
DigestContextPtr StartSignature(decltype(&EVP_DigestSignInit) init,
                                EVP_PKEY* key) {
  DigestContextPtr context(EVP_MD_CTX_new());
  const int type = EVP_PKEY_get_base_id(key);
  const EVP_MD* const hash = type == EVP_PKEY_ED25519 ? nullptr : EVP_sha256();
  EVP_PKEY_CTX* options = nullptr;
  if (context == nullptr ||
      init(context.get(), &options, hash, nullptr, key) != 1) {
    return nullptr;
  }
  if (type == EVP_PKEY_RSA &&
      (EVP_PKEY_CTX_set_rsa_padding(options, RSA_PKCS1_PSS_PADDING) != 1 ||
       EVP_PKEY_CTX_set_rsa_pss_saltlen(options, RSA_PSS_SALTLEN_DIGEST) !=
           1)) {
    return nullptr;
  }
  return context;
}

// Checks what TrustStore does not. `parley certs` records the role as the
// organizational unit; other authorities' units say nothing about it.
absl::Status CheckSiteCertificate(X509* certificate) {
  const X509_NAME* const subject = X509_get_subject_name(certificate);
  for (int at = -1; (at = X509_NAME_get_index_by_NID(
                         subject, NID_organizationalUnitName, at)) >= 0;) {
    const std::string role =
        TextOf(X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at)));
    if (role == "viewer" || role == "researcher" || role == "operator" ||
        role == "coordinator") {
      return absl::InvalidArgumentError(absl::StrCat(
          "its role is ", role == "researcher" ? "analyst" : role,
          ", but a secure sum requires a certificate with the role site"));
    }
  }
  int bits = 0;
  X509_get_signature_info(certificate, nullptr, nullptr, &bits, nullptr);
  if (bits < kMinSignatureSecurityBits) {
    return absl::InvalidArgumentError(
        "its authority signed it with a weak hash function; ask for a new "
        "certificate that is signed with SHA-256");
  }
  return CheckKeyType(X509_get0_pubkey(certificate));
}

class TlsIdentity final : public Identity {
 public:
  explicit TlsIdentity(TlsFiles files) : files_(std::move(files)) {}

  absl::StatusOr<Signed> Sign(absl::string_view message) const override {
    PARLEY_ASSIGN_OR_RETURN(const auto own, CurrentOwn());
    const DigestContextPtr context =
        StartSignature(EVP_DigestSignInit, own->key.get());
    std::string signature(kMaxIdentitySignatureBytes, '\0');
    size_t size = signature.size();
    if (context == nullptr ||
        EVP_DigestSign(context.get(),
                       reinterpret_cast<unsigned char*>(signature.data()),
                       &size, UnsignedBytes(message), message.size()) != 1) {
      ERR_clear_error();
      return absl::InternalError("OpenSSL cannot sign with this client's key");
    }
    signature.resize(size);
    return Signed{own->chain, std::move(signature)};
  }

  absl::StatusOr<std::string> Verify(absl::string_view name,
                                     absl::string_view message,
                                     const Signed& proof) const override {
    const auto refuse = [name](absl::string_view why,
                               absl::StatusCode code =
                                   absl::StatusCode::kUnauthenticated) {
      ERR_clear_error();
      return absl::Status(code, absl::StrCat("cannot authenticate ",
                                             absl::CEscape(name), ": ", why));
    };
    if (proof.certificate.size() > kMaxIdentityChainBytes ||
        proof.signature.size() > kMaxIdentitySignatureBytes) {
      return refuse("its certificate chain or signature is too large");
    }
    if (proof.certificate.empty()) {
      return refuse(
          "it has no certificate; if one site of a secure sum uses a "
          "certificate, all must (--kit or --tls-cert)");
    }
    PARLEY_ASSIGN_OR_RETURN(const auto keys, LatestKeys(files_));
    const absl::Status trusted =
        keys->trust->Verify(proof.certificate, TlsRole::kClient, absl::Now());
    if (!trusted.ok()) return refuse(trusted.message(), trusted.code());
    const auto other = OtherOf(proof.certificate);
    if (!other.ok()) return refuse(other.status().message());
    if ((*other)->name != name) {
      return refuse("its certificate is for " + absl::CEscape((*other)->name) +
                    "; a client must use the name in its certificate");
    }
    std::pair claim(std::string(message), proof.signature);
    if (MutexLock lock(mu_); (*other)->verified == claim) {
      return (*other)->fingerprint;
    }
    const DigestContextPtr context =
        StartSignature(EVP_DigestVerifyInit, (*other)->key.get());
    if (context == nullptr ||
        EVP_DigestVerify(context.get(), UnsignedBytes(proof.signature),
                         proof.signature.size(), UnsignedBytes(message),
                         message.size()) != 1) {
      return refuse("the signature is invalid");
    }
    MutexLock lock(mu_);
    (*other)->verified = std::move(claim);
    return (*other)->fingerprint;
  }

 private:
  struct Own {
    std::shared_ptr<const KeyMaterial> source;
    std::string chain;
    KeyPtr key;
  };
  struct Other {
    std::string name, fingerprint;
    KeyPtr key;
    // The latest valid message and signature, which each follow-up sum checks
    // again. `mu_` guards it.
    mutable std::optional<std::pair<std::string, std::string>> verified = {};
  };

  absl::StatusOr<std::shared_ptr<const Own>> CurrentOwn() const {
    PARLEY_ASSIGN_OR_RETURN(const auto keys, LoadKeys(files_));
    MutexLock lock(mu_);
    if (own_ != nullptr && own_->source == keys) return own_;
    // The chain is encoded anew, because its file may hold the private key too.
    const std::vector<CertificatePtr> chain = ParseCertificates(keys->cert);
    const BioPtr pem(BIO_new(BIO_s_mem()));
    for (const CertificatePtr& one : chain) {
      PEM_write_bio_X509(pem.get(), one.get());
    }
    Own own = {keys, ContentsOf(pem), ParsePrivateKey(keys->key)};
    // LoadKeys has checked that there is a certificate, and that the key fits.
    absl::Status usable = CheckSiteCertificate(chain.front().get());
    ERR_clear_error();
    if (own.chain.size() > kMaxIdentityChainBytes) {
      usable = absl::InvalidArgumentError(absl::StrCat(
          "its chain has more than ", kMaxIdentityChainBytes, " bytes"));
    }
    if (!usable.ok()) {
      return absl::FailedPreconditionError(
          absl::StrCat("other sites would refuse the certificate in ",
                       files_.kit.empty() ? files_.cert : files_.kit, ": ",
                       usable.message()));
    }
    return own_ = std::make_shared<const Own>(std::move(own));
  }

  // `chain` must have passed TrustStore::Verify. Only what depends on its text
  // alone is cached, so expiry and revocation take effect at once.
  absl::StatusOr<std::shared_ptr<const Other>> OtherOf(
      const std::string& chain) const {
    MutexLock lock(mu_);
    const auto known = others_.find(chain);
    if (known != others_.end()) return known->second;
    const CertificatePtr leaf(PEM_read_bio_X509(
        ReadingBio(chain).get(), nullptr, NoPassphrase, nullptr));
    if (leaf == nullptr) return absl::InternalError("OpenSSL cannot read it");
    PARLEY_RETURN_IF_ERROR(CheckSiteCertificate(leaf.get()));
    KeyPtr key(X509_get_pubkey(leaf.get()));
    std::string fingerprint = KeyFingerprint(key.get());
    if (others_.size() >= kMaxCachedChains) others_.clear();
    return others_[chain] = std::make_shared<const Other>(
               Other{NameInCertificate(leaf.get()), std::move(fingerprint),
                     std::move(key)});
  }

  const TlsFiles files_;
  mutable Mutex mu_;
  mutable std::shared_ptr<const Own> own_ GUARDED_BY(mu_);
  mutable absl::flat_hash_map<std::string, std::shared_ptr<const Other>> others_
      GUARDED_BY(mu_);
};

}  // namespace

std::shared_ptr<const Identity> MakeTlsIdentity(const TlsFiles& files) {
  if (files.cert.empty() && files.kit.empty()) return nullptr;
  return std::make_shared<TlsIdentity>(files);
}

}  // namespace parley

#include "common/rpc/tls/certificate_name.h"

#include <arpa/inet.h>
#include <openssl/x509v3.h>

#include <utility>

#include "common/base/mutex.h"
#include "common/rpc/tls/openssl_ptr.h"

namespace parley {
namespace {

using AlternativeNames = OpensslPtr<GENERAL_NAMES, GENERAL_NAMES_free>;

constexpr char kNameless[] = "(a certificate without a name)";

}  // namespace

std::vector<std::string> AlternativeNamesIn(const X509* certificate) {
  const AlternativeNames names(static_cast<GENERAL_NAMES*>(
      X509_get_ext_d2i(certificate, NID_subject_alt_name, nullptr, nullptr)));
  std::vector<std::string> texts;
  for (int i = 0; i < sk_GENERAL_NAME_num(names.get()); ++i) {
    int type;
    const void* const value =
        GENERAL_NAME_get0_value(sk_GENERAL_NAME_value(names.get(), i), &type);
    if (type == GEN_DNS || type == GEN_EMAIL || type == GEN_URI) {
      texts.push_back(TextOf(static_cast<const ASN1_STRING*>(value)));
    } else if (type == GEN_IPADD) {
      const std::string bytes = TextOf(static_cast<const ASN1_STRING*>(value));
      char text[INET6_ADDRSTRLEN] = "";
      inet_ntop(bytes.size() == 4 ? AF_INET : AF_INET6, bytes.data(), text,
                sizeof(text));
      texts.emplace_back(text);
    }
  }
  return texts;
}

std::string NameInCertificate(const X509* certificate) {
  std::vector<std::string> names = AlternativeNamesIn(certificate);
  if (!names.empty()) return std::move(names[0]);
  X509_NAME* const subject = X509_get_subject_name(certificate);
  const int at = X509_NAME_get_index_by_NID(subject, NID_commonName, -1);
  if (at < 0) return kNameless;
  const std::string name =
      TextOf(X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at)));
  return name.empty() ? kNameless : name;
}

std::vector<CertificatePtr> ParsePeerChain(absl::string_view pem) {
  struct Latest {
    Mutex mu;
    std::string pem GUARDED_BY(mu);
    std::vector<CertificatePtr> chain GUARDED_BY(mu);
  };
  static Latest& latest = *new Latest;  // Threads may outlive main.
  MutexLock lock(latest.mu);
  if (latest.pem != pem) {
    latest.chain = ParseCertificates(pem);
    latest.pem = std::string(pem);
  }
  std::vector<CertificatePtr> shared;
  for (const CertificatePtr& certificate : latest.chain) {
    X509_up_ref(certificate.get());
    shared.emplace_back(certificate.get());
  }
  return shared;
}

}  // namespace parley

// Smart pointers and PEM and time helpers for OpenSSL.
#ifndef PARLEY_COMMON_RPC_TLS_OPENSSL_PTR_H_
#define PARLEY_COMMON_RPC_TLS_OPENSSL_PTR_H_

#include <openssl/bio.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/x509.h>

#include <ctime>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/string_view.h"
#include "absl/time/time.h"

namespace parley {

template <typename T, void (*free)(T*)>
struct OpensslFree {
  void operator()(T* p) const { free(p); }
};
template <typename T, void (*free)(T*)>
using OpensslPtr = std::unique_ptr<T, OpensslFree<T, free>>;

using CertificatePtr = OpensslPtr<X509, X509_free>;
using CrlPtr = OpensslPtr<X509_CRL, X509_CRL_free>;
using KeyPtr = OpensslPtr<EVP_PKEY, EVP_PKEY_free>;
using BioPtr = OpensslPtr<BIO, BIO_free_all>;

// Returns a BIO that reads `text`, which must outlive it.
inline BioPtr ReadingBio(absl::string_view text) {
  return BioPtr(BIO_new_mem_buf(text.data(), static_cast<int>(text.size())));
}

// Returns what was written to a memory BIO.
inline std::string ContentsOf(const BioPtr& bio) {
  char* text = nullptr;
  const auto size = BIO_get_mem_data(bio.get(), &text);
  return std::string(text, size);
}

inline std::string TextOf(const ASN1_STRING* text) {
  return std::string(reinterpret_cast<const char*>(ASN1_STRING_get0_data(text)),
                     ASN1_STRING_length(text));
}

// Returns true if PEM parsing stopped at the end of the input rather than at
// damaged data. Clears OpenSSL's error queue.
inline bool IsEndOfPem() {
  const unsigned long error = ERR_peek_last_error();
  ERR_clear_error();
  return ERR_GET_LIB(error) == ERR_LIB_PEM &&
         ERR_GET_REASON(error) == PEM_R_NO_START_LINE;
}

// The passphrase callback for PEM_read functions. Without it, OpenSSL prompts
// on the terminal if any block claims to be encrypted.
inline int NoPassphrase(char*, int, int, void*) { return -1; }

// Returns all certificates in `pem`, or none if any of it is damaged.
inline std::vector<CertificatePtr> ParseCertificates(absl::string_view pem) {
  std::vector<CertificatePtr> certificates;
  const BioPtr bio = ReadingBio(pem);
  while (CertificatePtr next{
      PEM_read_bio_X509(bio.get(), nullptr, NoPassphrase, nullptr)}) {
    certificates.push_back(std::move(next));
  }
  if (!IsEndOfPem()) certificates.clear();
  return certificates;
}

// Returns null if `pem` has no private key. Never asks for a passphrase.
inline KeyPtr ParsePrivateKey(absl::string_view pem) {
  return KeyPtr(PEM_read_bio_PrivateKey(ReadingBio(pem).get(), nullptr,
                                        NoPassphrase, nullptr));
}

// Returns InfinitePast if `time` is null or invalid.
inline absl::Time TimeOf(const ASN1_TIME* time) {
  std::tm utc = {};
  if (time == nullptr || ASN1_TIME_to_tm(time, &utc) != 1) {
    return absl::InfinitePast();
  }
  return absl::FromTM(utc, absl::UTCTimeZone());
}

// Formats a time for messages: "2027-01-31 12:00 UTC".
inline std::string UtcText(absl::Time time) {
  return absl::FormatTime("%Y-%m-%d %H:%M UTC", time, absl::UTCTimeZone());
}

}  // namespace parley

#endif  // PARLEY_COMMON_RPC_TLS_OPENSSL_PTR_H_

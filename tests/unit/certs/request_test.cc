#include "common/certs/request.h"

#include <gtest/gtest.h>
#include <openssl/ec.h>

#include <string>

#include "absl/strings/str_cat.h"
#include "common/certs/signing.h"
#include "common/rpc/tls/public_key.h"
#include "tests/support/status_matchers.h"

namespace parley {
namespace {

TEST(CertificateRequest, CarriesTheNameAndThePublicKey) {
  const KeyPtr key = MakeKey().value();
  for (const std::string& name :
       {std::string("north"), std::string(128, 'x')}) {
    ASSERT_OK_AND_ASSIGN(const std::string pem,
                         MakeCertificateRequest(name, key.get()));
    ASSERT_OK_AND_ASSIGN(const CertificateRequest request,
                         ParseCertificateRequest(pem));
    EXPECT_EQ(request.name, name);
    EXPECT_EQ(EVP_PKEY_eq(request.key.get(), key.get()), 1);
    EXPECT_EQ(FingerprintIn(pem).value(), KeyFingerprint(key.get()));
  }
}

TEST(CertificateRequest, IsRefusedIfItsKeyWasSwapped) {
  const std::string pem =
      MakeCertificateRequest("north", MakeKey()->get()).value();
  const OpensslPtr<X509_REQ, X509_REQ_free> request(
      PEM_read_bio_X509_REQ(ReadingBio(pem).get(), nullptr, nullptr, nullptr));
  ASSERT_EQ(X509_REQ_set_pubkey(request.get(), MakeKey()->get()), 1);
  const BioPtr swapped(BIO_new(BIO_s_mem()));
  PEM_write_bio_X509_REQ(swapped.get(), request.get());
  EXPECT_THAT(ParseCertificateRequest(ContentsOf(swapped)),
              StatusIs(absl::StatusCode::kInvalidArgument, "signature"));
}

TEST(CertificateRequest, IsRefusedIfTruncatedOrTooLarge) {
  const std::string pem =
      MakeCertificateRequest("north", MakeKey()->get()).value();
  for (size_t size = 0; size + 1 < pem.size(); ++size) {
    EXPECT_FALSE(ParseCertificateRequest(pem.substr(0, size)).ok()) << size;
  }
  EXPECT_THAT(ParseCertificateRequest(
                  pem + std::string(kMaxCertificateRequestBytes, '\n')),
              StatusIs(absl::StatusCode::kInvalidArgument, "too large"));
}

}  // namespace
}  // namespace parley

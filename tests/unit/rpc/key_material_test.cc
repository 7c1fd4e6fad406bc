#include "common/rpc/tls/key_material.h"

#include <gtest/gtest.h>
#include <openssl/x509v3.h>

#include "common/rpc/tls/certificate_name.h"
#include "common/rpc/tls/kit.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/rpc/signed_files.h"

namespace parley {
namespace {

using absl::StatusCode;

absl::Status VerifyServer(const std::string& chain, const KeyMaterial& keys,
                          const std::string& host) {
  return keys.trust->Verify(chain, TlsRole::kServer, absl::Now(), host);
}

TEST(KeyMaterialTest, TakesUpRenewedFilesOnceTheyFitTogether) {
  const TestAuthority authority;
  const SignedFiles files("a");
  files.WriteCa(authority.ca());
  const SignedPair before = authority.Make("localhost");
  const SignedPair after = authority.Make("localhost");
  files.WritePair(before);
  ASSERT_OK_AND_ASSIGN(const auto first, LoadKeys(files.tls()));
  EXPECT_EQ(first->cert, before.cert);
  EXPECT_EQ(LoadKeys(files.tls()).value(), first);  // nothing is read again

  files.WriteCert(after.cert);  // the key follows
  EXPECT_EQ(LoadKeys(files.tls()).value()->cert, before.cert);
  files.WriteKey("");
  EXPECT_EQ(LoadKeys(files.tls()).value()->cert, before.cert);
  files.WriteKey(after.key);
  EXPECT_EQ(LoadKeys(files.tls()).value()->cert, after.cert);
}

TEST(KeyMaterialTest, ADamagedListKeepsNoRenewedKeysOut) {
  const TestAuthority authority;
  SignedFiles files("a");
  files.WriteCa(authority.ca());
  const SignedPair gone = authority.Make("site-1");
  files.WritePair(authority.Make("localhost"));
  files.WriteCrl(authority.Revoke(gone));
  ASSERT_OK(LoadKeys(files.tls()));
  const SignedPair after = authority.Make("localhost");
  files.WritePair(after);
  files.WriteCrl("-----BEGIN X509 CRL-----\n");
  ASSERT_OK_AND_ASSIGN(const auto keys, LoadKeys(files.tls()));
  EXPECT_EQ(keys->cert, after.cert);
  EXPECT_THAT(VerifyServer(gone.cert, *keys, "site-1"),
              StatusIs(StatusCode::kPermissionDenied, "revoked"));
}

TEST(KeyMaterialTest, HalfRenewedKeyDoesNotDelayRevocation) {
  const TestAuthority authority;
  SignedFiles files("a");
  files.WriteCa(authority.ca());
  files.WritePair(authority.Make("localhost"));
  files.WriteCrl(authority.Revoke(authority.Make("other")));
  const SignedPair site = authority.Make("site-1");
  EXPECT_OK(VerifyServer(site.cert, *LoadKeys(files.tls()).value(), "site-1"));
  files.WriteKey("");
  files.WriteCrl(authority.Revoke(site));
  EXPECT_THAT(VerifyServer(site.cert, *LoadKeys(files.tls()).value(), "site-1"),
              StatusIs(StatusCode::kPermissionDenied, "revoked"));
}

TEST(KeyMaterialTest, OneThatIsNotValidNowMayBeLater) {
  const TestAuthority authority;
  const SignedFiles files("a");
  files.WriteCa(authority.ca());
  const absl::Time now = absl::Now();
  files.WritePair(authority.Make("localhost",
                                 {now - absl::Hours(2), now - absl::Hours(1)}));
  EXPECT_THAT(LoadKeys(files.tls()).status(),
              StatusIs(StatusCode::kUnavailable, "has expired (valid until "));
  files.WritePair(authority.Make("localhost",
                                 {now + absl::Hours(1), now + absl::Hours(2)}));
  EXPECT_THAT(LoadKeys(files.tls()).status(),
              StatusIs(StatusCode::kUnavailable, "machine's clock says"));
  files.WritePair(authority.Make("localhost"));
  EXPECT_OK(LoadKeys(files.tls()));
}

TEST(KeyMaterialTest, AKitStandsForThreeFiles) {
  const TestAuthority authority;
  const SignedPair pair = authority.Make("robot-1");
  const SignedFiles files("kit");
  files.WriteCa(PrintKit({.servers = {"localhost:1"},
                          .name = "robot-1",
                          .ca = authority.ca(),
                          .cert = pair.cert,
                          .key = pair.key}));
  ASSERT_OK_AND_ASSIGN(const auto keys, LoadKeys({.kit = files.tls().ca}));
  EXPECT_EQ(keys->ca, authority.ca());
  EXPECT_EQ(keys->key, pair.key);
}

// With this subject and these alternative names, as OpenSSL writes them.
std::string NameOf(int nid, const char* subject, const char* alternative) {
  const CertificatePtr certificate(X509_new());
  X509_NAME_add_entry_by_NID(
      X509_get_subject_name(certificate.get()), nid, MBSTRING_UTF8,
      reinterpret_cast<const unsigned char*>(subject), -1, -1, 0);
  if (*alternative != '\0') {
    X509_EXTENSION* const names = X509V3_EXT_conf_nid(
        nullptr, nullptr, NID_subject_alt_name, alternative);
    X509_add_ext(certificate.get(), names, -1);
    X509_EXTENSION_free(names);
  }
  return NameInCertificate(certificate.get());
}

TEST(CertificateNameTest, NobodyPassesForAnother) {
  EXPECT_EQ(NameOf(NID_commonName, "alice", ""), "alice");
  EXPECT_EQ(NameOf(NID_commonName, "alice", "DNS:a.example,DNS:b.example"),
            "a.example");
  EXPECT_EQ(NameOf(NID_commonName, "alice", "IP:192.0.2.1"), "192.0.2.1");
  // As Microsoft's authority has them.
  EXPECT_EQ(NameOf(NID_commonName, "alice",
                   "otherName:1.3.6.1.4.1.311.20.2.3;UTF8:alice@example"),
            "alice");
  // It is not taken for no certificate, nor for a client's name.
  EXPECT_EQ(NameOf(NID_organizationName, "Clinic", ""),
            "(a certificate without a name)");
}

TEST(RevocationListsTest, RefusesDamagedList) {
  const TestAuthority root;
  const std::string list = root.Revoke(root.Make("site-1"));
  EXPECT_EQ(RevocationLists::Parse(list + list).value().CountEntries(), 2);
  EXPECT_THAT(
      RevocationLists::Parse(list + list.substr(0, list.size() - 60)).status(),
      StatusIs(StatusCode::kInvalidArgument, "list 2 is damaged"));
}

TEST(TrustStoreTest, CachedVerdictEndsWithAuthority) {
  const TestAuthority authority;  // valid for an hour
  const std::string chain =
      authority.Make("a", TestAuthority::Around(absl::Hours(3))).cert;
  const TrustStore trust(authority.ca());
  const absl::Time now = absl::Now();
  EXPECT_OK(trust.Verify(chain, TlsRole::kServer, now));
  EXPECT_THAT(trust.Verify(chain, TlsRole::kServer, now + absl::Hours(2)),
              StatusIs(StatusCode::kUnauthenticated,
                       "authority's certificate has expired"));
}

// Signed by itself, for an address that stands there as a host's name.
std::string CertificateForTextOf(const char* address) {
  const KeyPtr key = MakeKey().value();
  const CertificatePtr certificate(X509_new());
  X509_set_version(certificate.get(), X509_VERSION_3);
  X509_gmtime_adj(X509_getm_notBefore(certificate.get()), -60);
  X509_gmtime_adj(X509_getm_notAfter(certificate.get()), 3600);
  X509_set_pubkey(certificate.get(), key.get());
  X509_EXTENSION* const names =
      X509V3_EXT_conf_nid(nullptr, nullptr, NID_subject_alt_name,
                          absl::StrCat("DNS:", address).c_str());
  X509_add_ext(certificate.get(), names, -1);
  X509_EXTENSION_free(names);
  X509_sign(certificate.get(), key.get(), EVP_sha256());
  return ToPem(certificate.get());
}

TEST(CertificateCheckTest, TakesAnAddressThatIsWrittenAsAName) {
  const std::string pem = CertificateForTextOf("192.0.2.1");
  KeyMaterial keys;
  keys.trust = std::make_shared<TrustStore>(pem);
  EXPECT_OK(VerifyServer(pem, keys, "192.0.2.1"));
  EXPECT_FALSE(VerifyServer(pem, keys, "192.0.2.2").ok());
}

TEST(CertificateCheckTest, SaysWhatIsWrong) {
  const TestAuthority ours, other("other");
  const absl::Time now = absl::Now();
  const SignedPair good = ours.Make("a.example");
  const SignedPair revoked = ours.Make("a.example");
  SignedFiles files("ca");
  files.WriteCa(ours.ca());
  files.WriteCrl(ours.Revoke(revoked));
  ASSERT_OK_AND_ASSIGN(const auto keys, LoadKeys({.ca = files.tls().ca,
                                                  .crl = files.tls().crl}));

  EXPECT_OK(VerifyServer(good.cert, *keys, "a.example"));
  EXPECT_OK(VerifyServer(ours.Make("192.0.2.1").cert, *keys, "192.0.2.1"));
  const auto why = [&](const SignedPair& pair, const std::string& host) {
    const absl::Status status = VerifyServer(pair.cert, *keys, host);
    EXPECT_EQ(status.code(), &pair == &revoked ? StatusCode::kPermissionDenied
                                               : StatusCode::kUnauthenticated);
    return std::string(status.message());
  };
  using testing::HasSubstr;
  EXPECT_THAT(why(good, "b.example"),
              HasSubstr("is for a.example, not for b.example"));
  EXPECT_THAT(why(good, "192.0.2.1"), HasSubstr("not for 192.0.2.1"));
  EXPECT_THAT(why(other.Make("a.example"), "a.example"),
              HasSubstr("not signed by an authority in --tls-ca"));
  EXPECT_THAT(
      why(ours.Make("a.example", {now - absl::Hours(2), now - absl::Hours(1)}),
          "a.example"),
      HasSubstr("has expired (valid until "));
  EXPECT_THAT(
      why(ours.Make("a.example", {now + absl::Hours(1), now + absl::Hours(2)}),
          "a.example"),
      HasSubstr("machine's clock says"));
  EXPECT_THAT(why(ours.Make("a.example", TestAuthority::Around(absl::Hours(1)),
                            "viewer"),
                  "a.example"),
              HasSubstr("not valid for a server"));
  EXPECT_THAT(why(revoked, "a.example"), HasSubstr("was revoked on "));
  // OpenSSL would take no name for any.
  EXPECT_THAT(MakeChannelCredentials(":1", {{files.tls().ca, "", ""}}).status(),
              StatusIs(StatusCode::kInvalidArgument, "no host name"));
  EXPECT_FALSE(VerifyServer("", *keys, "a.example").ok());
}

}  // namespace
}  // namespace parley

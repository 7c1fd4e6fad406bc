// An authority for tests, whose certificates begin and end when the test says.
#ifndef PARLEY_TESTS_UNIT_RPC_SIGNED_FILES_H_
#define PARLEY_TESTS_UNIT_RPC_SIGNED_FILES_H_

#include <gtest/gtest.h>

#include <fstream>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "common/certs/signing.h"
#include "common/rpc/tls/credentials.h"

namespace parley {

struct SignedPair {
  CertificatePtr certificate;
  std::string cert, key;  // PEM texts
};

class TestAuthority {
 public:
  explicit TestAuthority(const std::string& name = "test")
      : signer_(MakeAuthority(name, Around(absl::Hours(1))).value()) {}

  static Period Around(absl::Duration half) {
    return {absl::Now() - half, absl::Now() + half};
  }

  SignedPair Make(const std::string& name,
                  const Period& period = Around(absl::Hours(1)),
                  const std::string& role = "coordinator") const {
    const KeyPtr key = MakeKey().value();
    SignedPair pair;
    pair.certificate = Issue(signer_, {.name = name, .role = role, .hosts = {}},
                             key.get(), period)
                           .value();
    pair.cert = ToPem(pair.certificate.get());
    pair.key = ToPem(key.get());
    return pair;
  }
  std::string ca() const { return ToPem(signer_.certificate.get()); }
  std::string Revoke(const SignedPair& pair) const {
    return ToPem(MakeRevocationList(
                     signer_, nullptr,
                     {{SerialOf(X509_get0_serialNumber(pair.certificate.get())),
                       absl::Now()}},
                     absl::Now())
                     .value()
                     .get());
  }

 private:
  Signer signer_;
};

// Certificate files of one program.
class SignedFiles {
 public:
  explicit SignedFiles(const std::string& name)
      : tls_{.ca = Path(name, "ca"),
             .cert = Path(name, "cert"),
             .key = Path(name, "key")} {}

  const TlsFiles& tls() const { return tls_; }
  void WriteCa(const std::string& text) const { Write(tls_.ca, text); }
  void WriteCert(const std::string& text) const { Write(tls_.cert, text); }
  void WriteKey(const std::string& text) const { Write(tls_.key, text); }
  void WritePair(const SignedPair& pair) const {
    WriteCert(pair.cert);
    WriteKey(pair.key);
  }
  std::string WriteCrl(const std::string& text) {
    tls_.crl = tls_.ca + ".crl";
    Write(tls_.crl, text);
    return tls_.crl;
  }

 private:
  static std::string Path(const std::string& name, const std::string& kind) {
    return absl::StrCat(
        testing::TempDir(), "/",
        testing::UnitTest::GetInstance()->current_test_info()->name(), "-",
        name, "-", kind, ".pem");
  }
  static void Write(const std::string& path, const std::string& text) {
    std::ofstream(path) << text;
  }

  TlsFiles tls_;
};

}  // namespace parley

#endif  // PARLEY_TESTS_UNIT_RPC_SIGNED_FILES_H_

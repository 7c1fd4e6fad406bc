// Measures Identity::Verify for 100 neighbours with P-256 keys, beside the bare
// signature check. Usage: identity_bench NEW_FOLDER
#include <ctime>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/time/clock.h"
#include "common/base/log.h"
#include "common/certs/authority_folder.h"
#include "common/rpc/tls/tls_identity.h"

namespace parley {
namespace {

constexpr int kNeighbours = 100;
constexpr absl::string_view kMessage = "parley benchmark message";

struct Neighbour {
  std::string name;
  Identity::Signed proof;
  KeyPtr key;
};

void Measure(const char* what, int rounds, const std::vector<Neighbour>& all,
             absl::FunctionRef<bool(const Neighbour&)> check) {
  const std::clock_t start = std::clock();
  for (int round = 0; round < rounds; ++round) {
    for (const Neighbour& one : all) PARLEY_CHECK(check(one));
  }
  const double seconds =
      static_cast<double>(std::clock() - start) / CLOCKS_PER_SEC;
  absl::PrintF("%-22s %6.1f us of CPU each\n", what,
               1e6 * seconds / rounds / kNeighbours);
}

bool CheckSignature(const Neighbour& one) {
  const OpensslPtr<EVP_MD_CTX, EVP_MD_CTX_free> context(EVP_MD_CTX_new());
  const std::string& signature = one.proof.signature;
  EVP_DigestVerifyInit(context.get(), nullptr, EVP_sha256(), nullptr,
                       one.key.get());
  return EVP_DigestVerify(
             context.get(),
             reinterpret_cast<const unsigned char*>(signature.data()),
             signature.size(),
             reinterpret_cast<const unsigned char*>(kMessage.data()),
             kMessage.size()) == 1;
}

void Run(const std::string& path) {
  const absl::Time now = absl::Now();
  PARLEY_CHECK(
      AuthorityFolder::Create(path, "bench", kAuthorityLifetime, now).ok());
  const auto folder =
      AuthorityFolder::Open(path, AuthorityFolder::kWrite, now).value();
  std::vector<Neighbour> all;
  TlsFiles files;
  for (int i = 0; i < kNeighbours; ++i) {
    const std::string name = absl::StrCat("site-", i);
    PARLEY_CHECK(folder->Add({name, "client", {}}, kCertificateLifetime).ok());
    files = {folder->Path("ca.pem"), folder->Path(name + ".pem"),
             folder->Path(name + ".key")};
    all.push_back({name, MakeTlsIdentity(files)->Sign(kMessage).value(),
                   ParsePrivateKey(ReadWhole(files.key).value())});
  }
  files.crl = folder->Path("crl.pem");
  const auto identity = MakeTlsIdentity(files);
  const auto verify = [&](const Neighbour& one) {
    return identity->Verify(one.name, kMessage, one.proof).ok();
  };
  Measure("Verify, first round", 1, all, verify);
  Measure("Verify, later rounds", 50, all, verify);
  Measure("signature check alone", 50, all, CheckSignature);
}

}  // namespace
}  // namespace parley

int main(int argc, char** argv) {
  if (argc != 2) {
    absl::FPrintF(stderr, "usage: identity_bench NEW_FOLDER\n");
    return 2;
  }
  parley::Run(argv[1]);
  return 0;
}

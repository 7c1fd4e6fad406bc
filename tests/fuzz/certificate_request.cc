// An accepted certificate request has a usable key with a fingerprint.
#include "common/base/log.h"
#include "common/certs/request.h"
#include "common/rpc/tls/public_key.h"
#include "tests/fuzz/target.h"

namespace parley {

PARLEY_FUZZ(certificate_request) {
  FingerprintIn(input).IgnoreError();
  // Mutations of base64 rarely parse, so the input is also tried as DER.
  const BioPtr wrapped(BIO_new(BIO_s_mem()));
  PEM_write_bio(wrapped.get(), PEM_STRING_X509_REQ, "",
                reinterpret_cast<const unsigned char*>(input.data()),
                static_cast<int>(input.size()));
  for (const std::string& pem : {std::string(input), ContentsOf(wrapped)}) {
    const auto request = ParseCertificateRequest(pem);
    if (!request.ok()) continue;
    PARLEY_CHECK(CheckKeyType(request->key.get()).ok());
    PARLEY_CHECK(!KeyFingerprint(request->key.get()).empty());
  }
}

}  // namespace parley

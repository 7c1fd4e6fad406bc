#include "common/rpc/tls/key_material.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <fstream>
#include <map>
#include <sstream>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/base/log.h"
#include "common/base/mutex.h"
#include "common/base/status_macros.h"
#include "common/rpc/tls/kit.h"
#include "common/rpc/tls/openssl_ptr.h"

namespace parley {
namespace {

constexpr absl::Duration kRemindEvery = absl::Hours(24);

// A PEM text and where it came from, as people know it: "--tls-ca ca.pem".
struct Source {
  std::string name;
  std::string text;
};

absl::StatusOr<Source> ReadSource(absl::string_view flag,
                                  const std::string& path) {
  Source source{absl::StrCat(flag, " ", path), ""};
  errno = 0;
  std::ifstream file(path, std::ios::binary);
  std::ostringstream text;
  if (!file || !(text << file.rdbuf())) {
    return absl::InvalidArgumentError(
        absl::StrCat(source.name, ": cannot be read: ",
                     errno != 0 ? std::strerror(errno) : "the file is empty"));
  }
  source.text = text.str();
  return source;
}

using TlsPtr = OpensslPtr<SSL_CTX, SSL_CTX_free>;

struct Sources {
  Source ca, cert, key;
};

// Returns the file that holds the private key, unless a kit contains it.
std::string KeyFileOf(const TlsFiles& files) {
  return files.kit.empty() || !files.key.empty() ? files.key
                                                 : KeyBesideKit(files.kit);
}

absl::StatusOr<Source> ReadKeyOfKit(const TlsFiles& files) {
  if (!files.key.empty()) return ReadSource("--tls-key", files.key);
  absl::StatusOr<Source> key = ReadSource("the kit's key", KeyFileOf(files));
  if (key.ok()) return key;
  return absl::InvalidArgumentError(absl::StrCat(
      key.status().message(), "; ", files.kit,
      " contains no private key, so put the key from `parley certs request` "
      "there, or name it with --tls-key"));
}

absl::StatusOr<Sources> ReadSources(const TlsFiles& files) {
  Sources sources;
  if (!files.kit.empty()) {
    PARLEY_ASSIGN_OR_RETURN(const Source file, ReadSource("--kit", files.kit));
    absl::StatusOr<Kit> kit = ParseKit(file.text);
    if (!kit.ok()) {
      return absl::InvalidArgumentError(
          absl::StrCat(file.name, ": ", kit.status().message()));
    }
    const auto part = [&](std::string text) {
      return Source{file.name, std::move(text)};
    };
    sources = {part(std::move(kit->ca)), part(std::move(kit->cert)),
               part(std::move(kit->key))};
    if (sources.key.text.empty()) {
      PARLEY_ASSIGN_OR_RETURN(sources.key, ReadKeyOfKit(files));
    } else if (!files.key.empty()) {
      return absl::InvalidArgumentError(absl::StrCat(
          file.name,
          " contains a private key, so it cannot be combined with --tls-key"));
    }
    return sources;
  }
  if (files.cert.empty() != files.key.empty()) {
    return absl::InvalidArgumentError(absl::StrCat(
        files.cert.empty() ? "--tls-cert" : "--tls-key",
        " is missing: --tls-cert and --tls-key must be used together"));
  }
  if (!files.ca.empty()) {
    PARLEY_ASSIGN_OR_RETURN(sources.ca, ReadSource("--tls-ca", files.ca));
  }
  if (!files.cert.empty()) {
    PARLEY_ASSIGN_OR_RETURN(sources.cert, ReadSource("--tls-cert", files.cert));
    PARLEY_ASSIGN_OR_RETURN(sources.key, ReadSource("--tls-key", files.key));
  }
  return sources;
}

// When something is valid, and how people know it.
struct Period {
  std::string name;
  absl::Time begin = absl::InfinitePast();
  absl::Time end = absl::InfiniteFuture();
};

absl::StatusOr<std::vector<CertificatePtr>> NeedCertificates(
    const Source& source) {
  std::vector<CertificatePtr> certificates = ParseCertificates(source.text);
  if (certificates.empty()) {
    return absl::InvalidArgumentError(absl::StrCat(
        source.name,
        ": no PEM certificate found, or a certificate is damaged"));
  }
  return certificates;
}

// InvalidArgument unless the key is that of the certificate.
absl::Status CheckPair(const X509* certificate, const Source& cert,
                       const Source& key) {
  const KeyPtr parsed = ParsePrivateKey(key.text);
  ERR_clear_error();
  if (parsed == nullptr) {
    return absl::InvalidArgumentError(
        absl::StrCat(key.name,
                     ": no private key found; the key must be in PEM format "
                     "without a passphrase"));
  }
  const TlsPtr tls(SSL_CTX_new(TLS_method()));
  if (SSL_CTX_use_certificate(tls.get(), const_cast<X509*>(certificate)) != 1) {
    const char* const why = ERR_reason_error_string(ERR_peek_last_error());
    ERR_clear_error();
    return absl::InvalidArgumentError(
        absl::StrCat(cert.name, ": OpenSSL rejected the certificate: ",
                     why == nullptr ? "unknown reason" : why));
  }
  if (X509_check_private_key(certificate, parsed.get()) != 1) {
    return absl::InvalidArgumentError(absl::StrCat(
        key.name, ": the key does not match the certificate in ", cert.name));
  }
  return absl::OkStatus();
}

struct Loaded {
  KeyMaterial material;
  std::vector<Period> periods;
};

// Reads all but the revocation lists, and leaves `trust` null.
absl::StatusOr<Loaded> Read(const TlsFiles& files) {
  PARLEY_ASSIGN_OR_RETURN(Sources sources, ReadSources(files));
  Loaded loaded;
  KeyMaterial& material = loaded.material;
  if (!sources.ca.text.empty()) {
    PARLEY_ASSIGN_OR_RETURN(const auto authorities,
                            NeedCertificates(sources.ca));
    // While an authority is replaced the file holds the old and the new one:
    // one that is valid is enough.
    Period period{sources.ca.name, absl::InfiniteFuture(),
                  absl::InfinitePast()};
    for (const CertificatePtr& authority : authorities) {
      period.begin =
          std::min(period.begin, TimeOf(X509_get0_notBefore(authority.get())));
      period.end =
          std::max(period.end, TimeOf(X509_get0_notAfter(authority.get())));
    }
    loaded.periods.push_back(std::move(period));
  }
  if (!sources.cert.text.empty()) {
    PARLEY_ASSIGN_OR_RETURN(const auto chain, NeedCertificates(sources.cert));
    const X509* const own = chain[0].get();
    PARLEY_RETURN_IF_ERROR(CheckPair(own, sources.cert, sources.key));
    material.end = TimeOf(X509_get0_notAfter(own));
    loaded.periods.push_back(
        {sources.cert.name, TimeOf(X509_get0_notBefore(own)), material.end});
  }
  material.ca = std::move(sources.ca.text);
  material.cert = std::move(sources.cert.text);
  material.key = std::move(sources.key.text);
  return loaded;
}

// Returns the text of the file if it holds revocation lists.
absl::StatusOr<std::string> ReadLists(const std::string& path) {
  PARLEY_ASSIGN_OR_RETURN(Source source, ReadSource("--tls-crl", path));
  const absl::StatusOr<RevocationLists> lists =
      RevocationLists::Parse(source.text);
  if (!lists.ok()) {
    return absl::InvalidArgumentError(
        absl::StrCat(source.name, ": ", lists.status().message()));
  }
  if (lists->CountEntries() > 0)
    LogInfo("certificates revoked by ", path, ": ", lists->CountEntries());
  return std::move(source.text);
}

// Returns the validity of the lists, except those that last as long as their
// authority and so need no renewal of their own.
std::vector<Period> ListPeriods(const KeyMaterial& keys) {
  std::vector<Period> periods;
  const std::vector<CertificatePtr> authorities = ParseCertificates(keys.ca);
  for (const CrlPtr& list : keys.trust->lists().all()) {
    const ASN1_TIME* const next_update = X509_CRL_get0_nextUpdate(list.get());
    if (next_update == nullptr) continue;
    const absl::Time end = TimeOf(next_update);
    const auto ends_first = [&](const CertificatePtr& authority) {
      return X509_NAME_cmp(X509_get_subject_name(authority.get()),
                           X509_CRL_get_issuer(list.get())) == 0 &&
             TimeOf(X509_get0_notAfter(authority.get())) <= end;
    };
    if (std::any_of(authorities.begin(), authorities.end(), ends_first)) {
      continue;
    }
    periods.push_back({"", TimeOf(X509_CRL_get0_lastUpdate(list.get())), end});
  }
  return periods;
}

bool EndsSoon(const Period& period, absl::Time now) {
  // One that was made for less is renewed by a program.
  return period.end - now <=
         std::min(kWarnBeforeEnd, (period.end - period.begin) / 3);
}

// The error is Unavailable, because a renewal or a corrected clock can fix it.
absl::Status CheckPeriod(const Period& period, absl::Time now) {
  if (now > period.end) {
    return absl::UnavailableError(
        absl::StrCat(period.name, ": the certificate has expired (valid until ",
                     UtcText(period.end), "); renew it"));
  }
  if (now < period.begin) {
    return absl::UnavailableError(
        absl::StrCat(period.name, ": the certificate is not valid before ",
                     UtcText(period.begin), ", and this machine's clock says ",
                     UtcText(now)));
  }
  return absl::OkStatus();
}

// What tells that a file is another one, or has changed.
using Mark = std::vector<int64_t>;

Mark MarkOf(std::initializer_list<const std::string*> paths) {
  Mark mark;
  for (const std::string* path : paths) {
    struct stat info = {};
    if (!path->empty()) stat(path->c_str(), &info);
    mark.insert(mark.end(), {static_cast<int64_t>(info.st_ino), info.st_size,
                             info.st_mtim.tv_sec, info.st_mtim.tv_nsec,
                             info.st_ctim.tv_sec, info.st_ctim.tv_nsec});
  }
  return mark;
}

// The files of one TlsFiles, over time.
class WatchedFiles {
 public:
  explicit WatchedFiles(TlsFiles files)
      : files_(std::move(files)), key_file_(KeyFileOf(files_)) {}

  // `valid`: only where they are that now.
  absl::StatusOr<std::shared_ptr<const KeyMaterial>> Load(bool valid) {
    MutexLock lock(mu_);
    // A half-renewed key must not delay a revocation, nor the other way round.
    PARLEY_RETURN_IF_ERROR(RefreshKeys());
    PARLEY_RETURN_IF_ERROR(RefreshLists());
    if (std::exchange(changed_, false)) Publish();
    const absl::Time now = absl::Now();
    if (now - warned_ >= kRemindEvery) Warn(now);
    if (!valid) return good_;
    for (const Period& period : periods_) {
      PARLEY_RETURN_IF_ERROR(CheckPeriod(period, now));
    }
    return good_;
  }

 private:
  // These two fail only if their files have never been usable. They take the
  // mark before reading, so that a change meanwhile is read again.
  absl::Status RefreshKeys() REQUIRES(mu_) {
    Mark mark = MarkOf({&files_.ca, &files_.cert, &key_file_, &files_.kit});
    if (mark == mark_) return absl::OkStatus();
    absl::StatusOr<Loaded> read = Read(files_);
    if (read.ok()) {
      if (good_ != nullptr) LogInfo("reloaded the changed certificate files");
      keys_ = std::move(read->material);
      periods_ = std::move(read->periods);
      mark_ = std::move(mark);
      changed_ = true;
    } else if (good_ == nullptr) {
      return read.status();
    } else if (mark != failed_) {
      // Tried again: it may have been the disk.
      failed_ = std::move(mark);
      LogWarning(read.status().message(),
                 "; continuing with the previously loaded certificates");
    }
    return absl::OkStatus();
  }

  absl::Status RefreshLists() REQUIRES(mu_) {
    if (files_.crl.empty()) return absl::OkStatus();
    Mark mark = MarkOf({&files_.crl});
    if (mark == lists_mark_) return absl::OkStatus();
    absl::StatusOr<std::string> read = ReadLists(files_.crl);
    if (read.ok()) {
      lists_ = *std::move(read);
      lists_mark_ = std::move(mark);
      changed_ = true;
    } else if (good_ == nullptr) {
      return read.status();
    } else if (mark != lists_failed_) {
      lists_failed_ = std::move(mark);
      LogWarning(read.status().message(),
                 "; continuing with the previously loaded revocation list");
    }
    return absl::OkStatus();
  }

  void Publish() REQUIRES(mu_) {
    keys_.crl = lists_;
    keys_.trust = std::make_shared<const TrustStore>(
        keys_.ca, lists_.empty() ? RevocationLists()
                                 : RevocationLists::Parse(lists_).value());
    good_ = std::make_shared<const KeyMaterial>(keys_);
    list_periods_ = ListPeriods(keys_);
    warned_ = absl::InfinitePast();
  }

  void Warn(absl::Time now) REQUIRES(mu_) {
    for (const Period& period : list_periods_) {
      if (!EndsSoon(period, now)) continue;
      warned_ = now;
      LogWarning("--tls-crl ", files_.crl, ": a revocation list expires on ",
                 UtcText(period.end),
                 ", after which its authority's certificates will be refused; "
                 "renew the file");
    }
    for (const Period& period : periods_) {
      if (!EndsSoon(period, now)) continue;
      warned_ = now;
      LogWarning(period.name, ": the certificate expires on ",
                 UtcText(period.end),
                 "; renew the file (no restart is needed)");
    }
  }

  const TlsFiles files_;
  const std::string key_file_;
  Mutex mu_;
  Mark mark_ GUARDED_BY(mu_);    // of good_
  Mark failed_ GUARDED_BY(mu_);  // of what could not be read last
  std::shared_ptr<const KeyMaterial> good_ GUARDED_BY(mu_);
  std::vector<Period> periods_ GUARDED_BY(mu_);  // of good_
  KeyMaterial keys_ GUARDED_BY(mu_);
  std::string lists_ GUARDED_BY(mu_);  // PEM text that is known to parse
  Mark lists_mark_ GUARDED_BY(mu_);
  Mark lists_failed_ GUARDED_BY(mu_);
  std::vector<Period> list_periods_ GUARDED_BY(mu_);
  bool changed_ GUARDED_BY(mu_) = false;  // good_ lags keys_ or lists_
  absl::Time warned_ GUARDED_BY(mu_) = absl::InfinitePast();
};

WatchedFiles* Watched(const TlsFiles& files) {
  using Paths = std::vector<std::string>;
  static Mutex* const mu = new Mutex;
  static auto* const watched =
      new std::map<Paths, std::unique_ptr<WatchedFiles>>;
  MutexLock lock(*mu);
  std::unique_ptr<WatchedFiles>& entry =
      (*watched)[{files.ca, files.cert, files.key, files.crl, files.kit}];
  if (entry == nullptr) entry = std::make_unique<WatchedFiles>(files);
  return entry.get();
}

}  // namespace

absl::StatusOr<std::shared_ptr<const KeyMaterial>> LoadKeys(
    const TlsFiles& files) {
  return Watched(files)->Load(/*valid=*/true);
}

absl::StatusOr<std::shared_ptr<const KeyMaterial>> LatestKeys(
    const TlsFiles& files) {
  return Watched(files)->Load(/*valid=*/false);
}

}  // namespace parley

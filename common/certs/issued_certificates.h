// Finds the certificates in an authority's folder without reading all of them.
#ifndef PARLEY_COMMON_CERTS_ISSUED_CERTIFICATES_H_
#define PARLEY_COMMON_CERTS_ISSUED_CERTIFICATES_H_

#include <map>
#include <optional>
#include <set>
#include <string>
#include <tuple>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "common/certs/authority_writer.h"
#include "common/certs/signing.h"
#include "common/rpc/tls/revocation_lists.h"

namespace parley {

struct CertificateEntry {
  Subject subject;
  std::string serial;
  Period period;
  std::optional<absl::Time> revoked;
  std::string fingerprint;  // of its key

  // True if it has expired or less than a third of its lifetime remains.
  bool EndsSoon(absl::Time now) const;
  bool IsInForce(absl::Time now) const { return !revoked && period.end >= now; }
  bool IsOlderThan(const CertificateEntry& other) const {
    return std::tie(period.begin, serial) <
           std::tie(other.period.begin, other.serial);
  }
};

CertificateEntry EntryOfCertificate(X509* certificate,
                                    const RevocationLists& lists);

// Returns whether the folder has more than `count` files in `issued`.
bool HasIssuedMoreThan(const std::string& folder, int count);
bool HasCertificateIndex(const std::string& folder);

// A cache of the folder's certificates, for one transaction. README.md
// specifies the index. A lookup that cannot read a file returns what it has
// found and sets status(), so check that before acting on an absence.
// Thread-compatible.
class IssuedCertificates {
 public:
  struct Issued {
    CertificateEntry entry;
    std::string file;  // Relative to the folder.
    std::string pem;
    std::vector<std::string> hosts;  // The host names that it is valid for.
    bool only_for_servers = false;   // This holds for a coordinator's.
    bool in_use = false;             // NAME.pem holds it.
  };
  // The latest of a name comes last. The pointers are valid until Reset.
  using Found = std::vector<const Issued*>;

  // Borrows its arguments. `writer` is null for a reader. Unless `trusts_index`
  // is set and there is an index, the first lookup reads every file.
  IssuedCertificates(std::string folder,
                     const std::vector<CertificatePtr>* authorities,
                     const RevocationLists* lists,
                     const AuthorityWriter* writer, bool trusts_index);

  Found OfName(const std::string& name);
  Found OfKey(const std::string& fingerprint);
  // Returns those that a client may accept for the server `host`.
  Found OfHost(const std::string& host);
  // Returns those that Parley has issued since then.
  Found Since(absl::Time time);
  Found All();
  const absl::Status& status() const { return status_; }

  // Adds all files to the index, unless it is trusted.
  absl::Status CompleteIndex();
  // Stores a certificate in `issued`.
  absl::Status Add(X509* certificate);
  // Clears the cache. Call it after changing the files or the lists.
  void Reset();

 private:
  Found Lookup(const std::string& key);
  void ReadAll();
  void Read(const std::string& file);
  Issued* Remember(X509* certificate, const std::string& file);
  absl::Status Index(const Found& certificates) const;

  const std::string folder_;
  const std::vector<CertificatePtr>* const authorities_;
  const RevocationLists* const lists_;
  const AuthorityWriter* const writer_;
  bool uses_index_;
  bool has_all_ = false;
  absl::Status status_;
  std::set<std::string> files_read_, keys_read_;
  std::map<std::string, Issued> by_digest_;  // Of the PEM text.
  std::map<std::string, Found> by_key_;
};

}  // namespace parley

#endif  // PARLEY_COMMON_CERTS_ISSUED_CERTIFICATES_H_

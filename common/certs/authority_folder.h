// The certificate authority of `parley certs`, stored in a folder.
#ifndef PARLEY_COMMON_CERTS_AUTHORITY_FOLDER_H_
#define PARLEY_COMMON_CERTS_AUTHORITY_FOLDER_H_

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "common/certs/issued_certificates.h"
#include "common/certs/signing.h"
#include "common/certs/subject.h"
#include "common/files/file_io.h"

namespace parley {

// Default lifetimes.
inline constexpr absl::Duration kCertificateLifetime = absl::Hours(24 * 365);
inline constexpr absl::Duration kAuthorityLifetime = absl::Hours(24 * 3650);

// The name under which the authority itself is stored, renewed and listed.
inline constexpr char kAuthorityName[] = "ca";

// How a renewed certificate differs from its predecessor.
struct Renewal {
  std::string role = {};                // If empty, it is unchanged.
  std::vector<std::string> hosts = {};  // If empty, they are unchanged.
  std::optional<absl::Duration> lifetime = {};
  // With neither, Renew replaces the key only if the folder holds it.
  bool reuse_key = false;
  bool new_key = false;
};

// The folder holds standard PEM files, which other programs can read and write:
//
//   ca.pem              for --tls-ca: the authority and, while they are valid,
//                       those before it; the newest first
//   ca.key              their keys
//   crl.pem             for --tls-crl: a revocation list of each of them
//   NAME.pem, NAME.key  the latest certificate of a name, and its key, unless
//                       the site made the key and sent a request
//   NAME.invitation     see stored_invitations.h
//   issued/SERIAL.pem   all certificates that can still be revoked
//   adopted/SERIAL      marks a certificate that was recovered from its member
//   index/              see issued_certificates.h
//
// Each file is replaced atomically, a key before its certificate. A reader may
// briefly see the new key with the old certificate, which
// X509_check_private_key detects. If the program is killed between the two
// writes, renewing again repairs the pair.
class AuthorityFolder {
 public:
  // Creates the authority, and the folder if needed. Returns AlreadyExists if
  // it has an authority. All methods may also return file system errors.
  static absl::StatusOr<CertificateEntry> Create(const std::string& path,
                                                 const std::string& name,
                                                 absl::Duration lifetime,
                                                 absl::Time now);

  // kRead does not need the keys. kWrite waits for other writers and locks them
  // out. Both read all certificates of a small folder, to which other programs
  // may have added some. kServe is like kWrite, but relies on the index.
  // Returns NotFound if the folder has no authority.
  enum Access { kRead, kWrite, kServe };
  static absl::StatusOr<std::unique_ptr<AuthorityFolder>> Open(
      const std::string& path, Access access, absl::Time now);

  const std::string& path() const { return path_; }
  absl::Time now() const { return now_; }
  const RevocationLists& lists() const { return lists_; }
  const AuthorityWriter& writer() const { return *writer_; }  // Not for kRead.
  // The error of any lookup that could not read a file. Writes fail after one.
  const absl::Status& status() const { return issued_->status(); }
  // Returns the path of `file` in the folder.
  std::string Path(const std::string& file) const;

  // Returns the authorities, newest first.
  std::vector<CertificateEntry> Authorities() const;
  // Returns each name's latest certificate by name, unless revoked and expired.
  std::vector<CertificateEntry> Certificates() const;
  // Returns the latest certificate of `name`, even if it is revoked.
  std::optional<CertificateEntry> Find(const std::string& name) const;
  // Returns whether NAME.key holds the private key of the latest certificate.
  absl::StatusOr<bool> HoldsKey(const std::string& name) const;

  // Returns InvalidArgument if `subject` is invalid, or AlreadyExists if its
  // name has an unrevoked certificate or a file. Add does the same check.
  absl::Status CheckNew(const Subject& subject) const;
  // A site's certificate is also valid for a server, so a site and a
  // coordinator must not share a name. Returns AlreadyExists if they would.
  // Renew and Sign do this check; the caller of Add has to.
  absl::Status CheckHostsAreFree(const Subject& subject) const;
  // Returns FailedPrecondition if the key is revoked or another name's. Sign
  // does this check.
  absl::Status CheckKeyIsFree(const std::string& name,
                              const std::string& fingerprint) const;

  // Add, Renew and Sign issue a certificate that never outlasts its authority.
  absl::StatusOr<CertificateEntry> Add(const Subject& subject,
                                       absl::Duration lifetime);
  // Returns NotFound for an unknown name, or FailedPrecondition if revoked.
  absl::StatusOr<CertificateEntry> Renew(const std::string& name,
                                         const Renewal& renewal);
  // Certifies a site's own public key: like Renew if `name` has an unrevoked
  // certificate, and otherwise like Add, by default as a client. Returns
  // AlreadyExists if that certificate has another key, unless `terms.new_key`
  // is set, and FailedPrecondition if the key is revoked or another name's.
  absl::StatusOr<CertificateEntry> Sign(const std::string& name, KeyPtr key,
                                        const Renewal& terms);
  // Clients that trust only the old authority also trust what the new one
  // signs.
  absl::StatusOr<CertificateEntry> RenewAuthority(
      std::optional<absl::Duration> lifetime);

  // Revokes all certificates that these names have had so far, including those
  // of which the folder has no record. A name may be "PREFIX-*".
  absl::Status Revoke(const std::vector<std::string>& names);

  // Records and renews a verified certificate that a restore has lost.
  absl::StatusOr<CertificateEntry> Adopt(X509* certificate);
  // Adds the entries of `others` to lists(), in memory, and returns the new
  // ones. Uses only lists that this authority has signed, and returns
  // InvalidArgument if there are none.
  absl::StatusOr<Revocations> AssumeRevocations(const RevocationLists& others);
  // Saves them. Of the certificates issued `since`, it also revokes those for a
  // revoked key or a key that enrolled uninvited, and returns their names.
  absl::StatusOr<std::set<std::string>> CommitRevocations(
      absl::Time since,
      absl::FunctionRef<bool(const CertificateEntry&)> was_uninvited);

  // Returns whether a server certificate is valid for `host`.
  bool HasServer(const std::string& host) const;
  // Returns whether a client may take `name` for a host in a certificate that
  // is not revoked, or in one that a coordinator has had.
  bool KnowsHost(const std::string& name) const;

 private:
  AuthorityFolder(std::string path, absl::Time now)
      : path_(std::move(path)), now_(now) {}

  using Issued = IssuedCertificates::Issued;

  absl::Status Load();
  const Issued* Latest(const std::string& name) const;
  // Returns the authorities with their keys, newest first.
  absl::StatusOr<std::vector<Signer>> Signers() const;
  // Reissue and Make create a private key if `key` is null.
  absl::StatusOr<CertificateEntry> Reissue(const CertificateEntry& before,
                                           const Renewal& renewal, KeyPtr key);
  absl::StatusOr<CertificateEntry> Make(const Subject& subject,
                                        absl::Duration lifetime, KeyPtr key);
  // Deletes expired certificates that no renewal would be based on.
  void Prune(const IssuedCertificates::Found& candidates) const;
  // Each signer lists the `revoked` that it has issued, and all `further`
  // entries.
  absl::Status WriteRevocations(const std::vector<Signer>& signers,
                                const IssuedCertificates::Found& revoked,
                                const Revocations& further = {});
  // The same, but only updates `lists_` and returns their text.
  absl::StatusOr<std::string> SignRevocations(
      const std::vector<Signer>& signers,
      const IssuedCertificates::Found& revoked, const Revocations& further);

  const std::string path_;
  const absl::Time now_;
  std::unique_ptr<AuthorityWriter> writer_;
  std::vector<CertificatePtr> authorities_;
  RevocationLists lists_;
  mutable std::optional<IssuedCertificates> issued_;
};

}  // namespace parley

#endif  // PARLEY_COMMON_CERTS_AUTHORITY_FOLDER_H_

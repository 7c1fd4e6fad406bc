#include "common/certs/authority_folder.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <iterator>
#include <system_error>
#include <tuple>
#include <utility>

#include "absl/memory/memory.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "common/base/status_macros.h"
#include "common/files/private_file.h"
#include "common/rpc/tls/certificate_name.h"
#include "common/rpc/tls/public_key.h"

namespace parley {
namespace {

constexpr char kAuthorityFile[] = "ca.pem";
constexpr char kAuthorityKeys[] = "ca.key";
constexpr char kRevocationsFile[] = "crl.pem";
constexpr char kIssuedFolder[] = "issued";

// Whatever PEM objects of one kind a text has, by PEM_read_bio_X509 and such.
template <typename Ptr, typename Read>
std::vector<Ptr> ReadAll(const std::string& pem, Read read,
                         bool* whole = nullptr) {
  std::vector<Ptr> all;
  const BioPtr bio = ReadingBio(pem);
  while (Ptr next{read(bio.get(), nullptr, nullptr, nullptr)}) {
    all.push_back(std::move(next));
  }
  const bool ended = IsEndOfPem();
  if (whole != nullptr) *whole = ended;
  return all;
}

bool IsIssuer(const X509* authority, const X509_NAME* issuer) {
  return X509_NAME_cmp(X509_get_subject_name(authority), issuer) == 0;
}

Period PeriodOf(const X509* certificate) {
  return {TimeOf(X509_get0_notBefore(certificate)),
          TimeOf(X509_get0_notAfter(certificate))};
}

std::string Day(absl::Time time) {
  return absl::FormatTime("%Y-%m-%d", time, absl::LocalTimeZone());
}

absl::Duration LifetimeOf(const Period& period) {
  return period.end - period.begin - kBackdate;
}

absl::StatusOr<std::unique_ptr<FolderLock>> Lock(const std::string& folder) {
  // Others hold it for as long as it takes to write a few files.
  const absl::Time enough = absl::Now() + absl::Seconds(20);
  while (true) {
    auto lock = FolderLock::Take(folder);
    if (!absl::IsFailedPrecondition(lock.status())) return lock;
    if (absl::Now() > enough) {
      return absl::FailedPreconditionError(
          absl::StrCat(folder, " is in use: ", lock.status().message()));
    }
    absl::SleepFor(absl::Milliseconds(5));
  }
}

std::string CertificatesOf(const std::vector<Signer>& signers) {
  std::string text;
  for (const Signer& signer : signers) text += ToPem(signer.certificate.get());
  return text;
}

std::string KeysOf(const std::vector<Signer>& signers) {
  std::string text;
  for (const Signer& signer : signers) text += ToPem(signer.key.get());
  return text;
}

// Returns whether a client may accept `certificate` for the server `host`.
bool MayPassFor(X509* certificate, const std::string& host) {
  std::vector<std::string> names = AlternativeNamesIn(certificate);
  // Some clients fall back on the common name.
  const X509_NAME* const subject = X509_get_subject_name(certificate);
  for (int at = -1;
       (at = X509_NAME_get_index_by_NID(subject, NID_commonName, at)) >= 0;) {
    names.push_back(
        TextOf(X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at))));
  }
  return std::any_of(names.begin(), names.end(), [&](const std::string& name) {
    return MayBeSameHost(name, host);
  });
}

// This holds for a coordinator's certificate, even if another program made it.
bool IsOnlyForServers(X509* certificate) {
  return (X509_get_extended_key_usage(certificate) &
          (XKU_SSL_SERVER | XKU_SSL_CLIENT)) == XKU_SSL_SERVER;
}

}  // namespace

bool CertificateEntry::EndsSoon(absl::Time now) const {
  return period.end - now < LifetimeOf(period) / 3;
}

std::string AuthorityFolder::Path(const std::string& file) const {
  return absl::StrCat(path_, "/", file);
}

std::string AuthorityFolder::IssuedPath(const std::string& serial) const {
  return absl::StrCat(path_, "/", kIssuedFolder, "/", serial, ".pem");
}

absl::StatusOr<CertificateEntry> AuthorityFolder::Create(
    const std::string& path, const std::string& name, absl::Duration lifetime,
    absl::Time now) {
  std::filesystem::path folder(path);
  if (!folder.has_filename()) folder = folder.parent_path();  // "certs/"
  PARLEY_RETURN_IF_ERROR(MakeFolders(folder.parent_path()));
  // One that is there already may be for other things, too.
  if (mkdir(path.c_str(), 0700) != 0 && errno != EEXIST) {
    return FileError("create the folder", path);
  }
  AuthorityFolder made(path, now);
  PARLEY_ASSIGN_OR_RETURN(made.lock_, Lock(path));
  for (const char* file : {kAuthorityFile, kAuthorityKeys}) {
    std::error_code error;
    if (!std::filesystem::exists(made.Path(file), error)) continue;
    return absl::AlreadyExistsError(absl::StrCat(
        path, " already contains a certificate authority (", made.Path(file),
        "); use it, or choose another folder with --dir"));
  }
  std::vector<Signer> signers(1);
  PARLEY_ASSIGN_OR_RETURN(
      signers[0], MakeAuthority(name, {now - kBackdate, now + lifetime}));
  PARLEY_RETURN_IF_ERROR(
      ReplacePrivateFile(made.Path(kAuthorityKeys), KeysOf(signers)));
  PARLEY_RETURN_IF_ERROR(made.WriteRevocations(signers, {}));
  PARLEY_RETURN_IF_ERROR(
      ReplaceFile(made.Path(kAuthorityFile), CertificatesOf(signers)));
  return made.EntryOf(signers[0].certificate.get());
}

absl::StatusOr<std::unique_ptr<AuthorityFolder>> AuthorityFolder::Open(
    const std::string& path, Access access, absl::Time now) {
  auto folder = absl::WrapUnique(new AuthorityFolder(path, now));
  std::error_code error;
  if (!std::filesystem::exists(folder->Path(kAuthorityFile), error)) {
    return absl::NotFoundError(absl::StrCat(
        path,
        " contains no certificate authority; create one with `parley certs "
        "init`, or choose another folder with --dir"));
  }
  if (access == kWrite) {
    PARLEY_ASSIGN_OR_RETURN(folder->lock_, Lock(path));
  }
  PARLEY_RETURN_IF_ERROR(folder->Load());
  return folder;
}

absl::Status AuthorityFolder::Load() {
  PARLEY_ASSIGN_OR_RETURN(const std::string authorities,
                          ReadWhole(Path(kAuthorityFile)));
  authorities_ = ReadAll<CertificatePtr>(authorities, PEM_read_bio_X509);
  if (authorities_.empty()) {
    return absl::InvalidArgumentError(
        absl::StrCat(Path(kAuthorityFile), ": no PEM certificate found"));
  }
  // Not there before the first revocation, where openssl made the authority.
  const auto lists = ReadWhole(Path(kRevocationsFile));
  if (!lists.ok() && !absl::IsNotFound(lists.status())) return lists.status();
  bool whole = true;
  if (lists.ok()) {
    lists_ = ReadAll<CrlPtr>(*lists, PEM_read_bio_X509_CRL, &whole);
  }
  if (!whole) {
    // The next one would let in whom this one has shut out.
    return absl::DataLossError(
        absl::StrCat(Path(kRevocationsFile),
                     " is damaged or truncated; restore it from a copy, such "
                     "as a coordinator's --tls-crl file"));
  }
  for (const CrlPtr& list : lists_) {
    STACK_OF(X509_REVOKED)* const entries = X509_CRL_get_REVOKED(list.get());
    for (int i = 0; i < sk_X509_REVOKED_num(entries); ++i) {
      const X509_REVOKED* const entry = sk_X509_REVOKED_value(entries, i);
      revoked_[SerialOf(X509_REVOKED_get0_serialNumber(entry))] =
          TimeOf(X509_REVOKED_get0_revocationDate(entry));
    }
  }
  // Those that stand beside the authority are copies, or openssl made them.
  PARLEY_RETURN_IF_ERROR(LoadIssued(Path(kIssuedFolder), /*mixed=*/false));
  PARLEY_RETURN_IF_ERROR(LoadIssued(path_, /*mixed=*/true));
  std::sort(issued_.begin(), issued_.end(),
            [](const Issued& a, const Issued& b) {
              return std::tie(a.in_use, a.entry.period.begin, a.entry.serial) <
                     std::tie(b.in_use, b.entry.period.begin, b.entry.serial);
            });
  return absl::OkStatus();
}

absl::Status AuthorityFolder::LoadIssued(const std::string& folder,
                                         bool mixed) {
  std::error_code error;
  for (std::filesystem::directory_iterator it(folder, error), end;
       !error && it != end; it.increment(error)) {
    const std::string path = it->path().string();
    if (!absl::EndsWith(path, ".pem")) continue;
    const auto text = ReadWhole(path);
    // A file may have gone meanwhile, or be none of ours.
    if (absl::IsNotFound(text.status()) || (mixed && !text.ok())) continue;
    PARLEY_RETURN_IF_ERROR(text.status());
    CertificatePtr certificate(
        PEM_read_bio_X509(ReadingBio(*text).get(), nullptr, nullptr, nullptr));
    ERR_clear_error();
    if (certificate == nullptr || X509_check_ca(certificate.get()) != 0) {
      continue;
    }
    const X509_NAME* const issuer = X509_get_issuer_name(certificate.get());
    CertificateEntry entry = EntryOf(certificate.get());
    const bool ours =
        !mixed || std::any_of(authorities_.begin(), authorities_.end(),
                              [issuer](const auto& one) {
                                return IsIssuer(one.get(), issuer);
                              });
    if (!ours) continue;
    auto known = std::find_if(issued_.begin(), issued_.end(),
                              [&entry](const Issued& other) {
                                return other.entry.serial == entry.serial;
                              });
    if (known == issued_.end()) {
      issued_.push_back({std::move(entry), std::move(certificate)});
      known = std::prev(issued_.end());
    }
    known->in_use |= mixed && it->path().stem() == known->entry.subject.name;
  }
  if (error && error != std::errc::no_such_file_or_directory) {
    errno = error.value();
    return FileError("read", folder);
  }
  return absl::OkStatus();
}

CertificateEntry AuthorityFolder::EntryOf(X509* certificate) const {
  CertificateEntry entry = {SubjectOf(certificate),
                            SerialOf(X509_get0_serialNumber(certificate)),
                            PeriodOf(certificate),
                            {},
                            KeyFingerprint(X509_get0_pubkey(certificate))};
  const auto it = revoked_.find(entry.serial);
  if (it != revoked_.end()) entry.revoked = it->second;
  return entry;
}

std::vector<CertificateEntry> AuthorityFolder::Authorities() const {
  std::vector<CertificateEntry> entries;
  for (const CertificatePtr& authority : authorities_) {
    entries.push_back(EntryOf(authority.get()));
  }
  return entries;
}

std::vector<CertificateEntry> AuthorityFolder::Certificates() const {
  std::map<std::string, CertificateEntry> latest;
  for (const Issued& one : issued_) {
    latest[one.entry.subject.name] = one.entry;
  }
  std::vector<CertificateEntry> entries;
  for (auto& [name, entry] : latest) {
    if (entry.revoked && entry.period.end < now_) continue;
    entries.push_back(std::move(entry));
  }
  return entries;
}

const AuthorityFolder::Issued* AuthorityFolder::Latest(
    const std::string& name) const {
  const auto it = std::find_if(
      issued_.rbegin(), issued_.rend(),
      [&name](const Issued& one) { return one.entry.subject.name == name; });
  return it == issued_.rend() ? nullptr : &*it;
}

std::optional<CertificateEntry> AuthorityFolder::Find(
    const std::string& name) const {
  const Issued* const latest = Latest(name);
  if (latest == nullptr) return std::nullopt;
  return latest->entry;
}

absl::StatusOr<bool> AuthorityFolder::HoldsKey(const std::string& name) const {
  const Issued* const latest = Latest(name);
  const auto text = ReadWhole(Path(name + ".key"));
  if (latest == nullptr || absl::IsNotFound(text.status())) return false;
  PARLEY_RETURN_IF_ERROR(text.status());
  const std::string held = KeyFingerprint(ParsePrivateKey(*text).get());
  ERR_clear_error();
  // After an interrupted renewal, the key is that of a still newer certificate.
  return std::any_of(issued_.begin(), issued_.end(), [&](const Issued& one) {
    return one.entry.subject.name == name && one.entry.fingerprint == held &&
           std::tie(one.entry.period.begin, one.entry.serial) >=
               std::tie(latest->entry.period.begin, latest->entry.serial);
  });
}

absl::StatusOr<std::vector<Signer>> AuthorityFolder::Signers() const {
  PARLEY_ASSIGN_OR_RETURN(const std::string pem,
                          ReadWhole(Path(kAuthorityKeys)));
  const std::vector<KeyPtr> keys =
      ReadAll<KeyPtr>(pem, PEM_read_bio_PrivateKey);
  std::vector<Signer> signers;
  for (const CertificatePtr& authority : authorities_) {
    const auto key =
        std::find_if(keys.begin(), keys.end(), [&authority](const KeyPtr& one) {
          return X509_check_private_key(authority.get(), one.get()) == 1;
        });
    ERR_clear_error();
    if (key == keys.end()) {
      return absl::FailedPreconditionError(absl::StrCat(
          Path(kAuthorityKeys), " does not contain the key for ",
          signers.empty() ? "the" : "an earlier", " certificate in ",
          Path(kAuthorityFile), "; restore both files from a backup"));
    }
    X509_up_ref(authority.get());
    EVP_PKEY_up_ref(key->get());
    signers.push_back({CertificatePtr(authority.get()), KeyPtr(key->get())});
  }
  return signers;
}

absl::Status AuthorityFolder::CheckNew(const Subject& subject) const {
  PARLEY_RETURN_IF_ERROR(CheckSubject(subject));
  for (const char* file : {kAuthorityFile, kRevocationsFile}) {
    if (absl::StrCat(subject.name, ".pem") != file) continue;
    return absl::InvalidArgumentError(
        absl::StrCat("\"", subject.name,
                     "\" is reserved for a file of the certificate authority; "
                     "choose another name"));
  }
  const Issued* const before = Latest(subject.name);
  if (before != nullptr && !before->entry.revoked) {
    return absl::AlreadyExistsError(
        absl::StrCat(subject.name, " already has a certificate, valid until ",
                     Day(before->entry.period.end),
                     "; use `parley certs renew` or `parley certs revoke`"));
  }
  for (const char* ending : {".key", ".pem"}) {
    const std::string file = Path(subject.name + ending);
    std::error_code error;
    // What was revoked is of no use to anybody.
    if (before != nullptr || !std::filesystem::exists(file, error)) continue;
    return absl::AlreadyExistsError(
        absl::StrCat(file,
                     " already exists and was not issued by this authority; "
                     "move it away first"));
  }
  return absl::OkStatus();
}

absl::Status AuthorityFolder::CheckHostsAreFree(const Subject& subject) const {
  const bool coordinator = subject.role == "coordinator";
  const Issued* const before = Latest(subject.name);
  std::vector<std::string> hosts = subject.hosts;
  hosts.push_back(subject.name);
  for (const std::string& host : hosts) {
    // A coordinator can always renew the names that it has.
    if (coordinator && before != nullptr && !before->entry.revoked &&
        IsOnlyForServers(before->certificate.get()) &&
        (host == subject.name ||
         std::ranges::count(before->entry.subject.hosts, host) > 0)) {
      continue;
    }
    for (const Issued& one : issued_) {
      const Subject& other = one.entry.subject;
      X509* const certificate = one.certificate.get();
      // An expired certificate still counts if it may be renewed.
      const bool counts = !one.entry.revoked && (one.entry.period.end >= now_ ||
                                                 Latest(other.name) == &one);
      const bool conflicts = coordinator ? other.role == "client"
                                         : subject.role == "client" &&
                                               IsOnlyForServers(certificate);
      if (!counts || !conflicts || !MayPassFor(certificate, host)) continue;
      return absl::AlreadyExistsError(absl::StrCat(
          "the certificate of the ", coordinator ? "site " : "coordinator ",
          other.name, " is already valid for the name ", host,
          ", and sharing that name would let a site pose as the coordinator; "
          "choose another name, or first run `parley certs revoke ",
          other.name, "`"));
    }
  }
  return absl::OkStatus();
}

absl::StatusOr<CertificateEntry> AuthorityFolder::Add(const Subject& subject,
                                                      absl::Duration lifetime) {
  PARLEY_RETURN_IF_ERROR(CheckNew(subject));
  return Make(subject, lifetime, nullptr);
}

absl::StatusOr<CertificateEntry> AuthorityFolder::Renew(
    const std::string& name, const Renewal& renewal) {
  const Issued* const before = Latest(name);
  if (before == nullptr) {
    return absl::NotFoundError(absl::StrCat(path_, " has no certificate for ",
                                            name, "; see `parley certs list`"));
  }
  if (before->entry.revoked) {
    return absl::FailedPreconditionError(
        absl::StrCat(name, " was revoked on ", Day(*before->entry.revoked),
                     "; issue a new certificate with `parley certs add` or "
                     "`parley certs sign`"));
  }
  bool new_key = renewal.new_key;
  if (!new_key && !renewal.reuse_key) {
    PARLEY_ASSIGN_OR_RETURN(new_key, HoldsKey(name));
  }
  KeyPtr key(new_key ? nullptr : X509_get_pubkey(before->certificate.get()));
  if (!new_key && key == nullptr) {
    return absl::FailedPreconditionError(absl::StrCat(
        "OpenSSL cannot read the key in the certificate for ", name));
  }
  return Reissue(before->entry, renewal, std::move(key));
}

absl::Status AuthorityFolder::CheckKeyIsFree(
    const std::string& name, const std::string& fingerprint) const {
  for (const Issued& one : issued_) {
    const CertificateEntry& other = one.entry;
    if (other.fingerprint != fingerprint) continue;
    if (!other.revoked && other.subject.name == name) continue;
    return absl::FailedPreconditionError(absl::StrCat(
        "the request's key already belongs to ",
        other.revoked ? "a revoked" : "the", " certificate for ",
        other.subject.name,
        "; the site must create a new key, with `parley certs request ", name,
        " --key NEW-FILE`"));
  }
  return absl::OkStatus();
}

absl::StatusOr<CertificateEntry> AuthorityFolder::Sign(const std::string& name,
                                                       KeyPtr key,
                                                       const Renewal& terms) {
  const std::string fingerprint = KeyFingerprint(key.get());
  PARLEY_RETURN_IF_ERROR(CheckKeyIsFree(name, fingerprint));
  const std::optional<CertificateEntry> before = Find(name);
  const bool renews = before && !before->revoked;
  const bool replaces = before && before->fingerprint != fingerprint;
  if (renews && replaces && !terms.new_key) {
    return absl::AlreadyExistsError(absl::StrCat(
        name, " already has a certificate for the key ", before->fingerprint,
        "; if the site confirms that its new key is ", fingerprint,
        ", add --new-key"));
  }
  const Subject subject = {name, terms.role.empty() ? "client" : terms.role,
                           terms.hosts};
  if (!renews) {
    PARLEY_RETURN_IF_ERROR(CheckNew(subject));
    PARLEY_RETURN_IF_ERROR(CheckHostsAreFree(subject));
  }
  PARLEY_ASSIGN_OR_RETURN(const bool held, HoldsKey(name));
  absl::StatusOr<CertificateEntry> made =
      renews ? Reissue(*before, terms, std::move(key))
             : Make(subject, terms.lifetime.value_or(kCertificateLifetime),
                    std::move(key));
  if (made.ok() && replaces && held) {
    std::error_code error;  // HoldsKey ignores an outdated key that remains.
    std::filesystem::remove(Path(name + ".key"), error);
  }
  return made;
}

absl::StatusOr<CertificateEntry> AuthorityFolder::Reissue(
    const CertificateEntry& before, const Renewal& renewal, KeyPtr key) {
  Subject subject = before.subject;
  if (!renewal.role.empty()) subject.role = renewal.role;
  if (!renewal.hosts.empty()) subject.hosts = renewal.hosts;
  if (subject.role.empty()) {
    return absl::FailedPreconditionError(absl::StrCat(
        "the certificate for ", subject.name,
        " was issued by another program and has no role; specify --role"));
  }
  PARLEY_RETURN_IF_ERROR(CheckSubject(subject));
  PARLEY_RETURN_IF_ERROR(CheckHostsAreFree(subject));
  const Period& period = before.period;
  // One that its authority's end cut short says nothing about the next.
  const bool cut = std::any_of(authorities_.begin(), authorities_.end(),
                               [&period](const auto& one) {
                                 return PeriodOf(one.get()).end == period.end;
                               });
  const absl::Duration lifetime = renewal.lifetime.value_or(
      cut ? kCertificateLifetime : LifetimeOf(period));
  return Make(subject, lifetime, std::move(key));
}

absl::StatusOr<CertificateEntry> AuthorityFolder::Make(const Subject& subject,
                                                       absl::Duration lifetime,
                                                       KeyPtr key) {
  PARLEY_ASSIGN_OR_RETURN(const std::vector<Signer> signers, Signers());
  const Period until = PeriodOf(signers[0].certificate.get());
  if (until.end < now_) {
    return absl::FailedPreconditionError(
        absl::StrCat("the certificate authority expired on ", Day(until.end),
                     "; run `parley certs renew ", kAuthorityName, "` first"));
  }
  std::string key_text;
  if (key == nullptr) {
    PARLEY_ASSIGN_OR_RETURN(key, MakeKey());
    key_text = ToPem(key.get());
  }
  PARLEY_ASSIGN_OR_RETURN(
      CertificatePtr made,
      Issue(signers[0], subject, key.get(),
            {now_ - kBackdate, std::min(now_ + lifetime, until.end)}));
  // Sites take up a new authority one after another. Those that know an earlier
  // one alone find the way to it here.
  std::string chain = ToPem(made.get());
  for (size_t i = 1; i < signers.size(); ++i) {
    const Period earlier = PeriodOf(signers[i].certificate.get());
    if (earlier.end < now_) break;
    PARLEY_ASSIGN_OR_RETURN(
        const CertificatePtr link,
        CrossSign(signers[i], signers[i - 1].certificate.get(),
                  {now_ - kBackdate, earlier.end}));
    absl::StrAppend(&chain, ToPem(link.get()));
  }

  Issued issued = {EntryOf(made.get()), nullptr};
  // First of all, so that nothing is out there that cannot be revoked.
  PARLEY_RETURN_IF_ERROR(MakeFolders(Path(kIssuedFolder)));
  // What another program made stands in the file alone that is replaced now.
  for (const Issued& earlier : issued_) {
    const std::string kept = IssuedPath(earlier.entry.serial);
    if (earlier.entry.subject.name != subject.name ||
        std::filesystem::exists(kept)) {
      continue;
    }
    PARLEY_RETURN_IF_ERROR(ReplaceFile(kept, ToPem(earlier.certificate.get())));
  }
  PARLEY_RETURN_IF_ERROR(
      ReplaceFile(IssuedPath(issued.entry.serial), ToPem(made.get())));
  if (!key_text.empty()) {
    PARLEY_RETURN_IF_ERROR(
        ReplacePrivateFile(Path(subject.name + ".key"), key_text));
  }
  PARLEY_RETURN_IF_ERROR(ReplaceFile(Path(subject.name + ".pem"), chain));
  issued.certificate = std::move(made);
  CertificateEntry entry = issued.entry;
  issued_.push_back(std::move(issued));
  Prune();
  return entry;
}

void AuthorityFolder::Prune() const {
  for (const Issued& one : issued_) {
    if (one.entry.period.end >= now_) continue;
    if (!one.entry.revoked && Latest(one.entry.subject.name) == &one) continue;
    std::error_code error;  // it may be gone, or stand elsewhere
    std::filesystem::remove(IssuedPath(one.entry.serial), error);
  }
}

absl::StatusOr<CertificateEntry> AuthorityFolder::RenewAuthority(
    std::optional<absl::Duration> lifetime) {
  PARLEY_ASSIGN_OR_RETURN(std::vector<Signer> signers, Signers());
  Prune();  // while it is known whom an authority that has ended revoked
  const CertificateEntry before = EntryOf(signers[0].certificate.get());
  PARLEY_ASSIGN_OR_RETURN(
      Signer made,
      MakeAuthority(before.subject.name,
                    {now_ - kBackdate,
                     now_ + lifetime.value_or(LifetimeOf(before.period))}));
  std::vector<Signer> all;
  all.push_back(std::move(made));
  for (Signer& signer : signers) {
    if (PeriodOf(signer.certificate.get()).end < now_) continue;
    all.push_back(std::move(signer));
  }
  // A key without its certificate is passed over.
  PARLEY_RETURN_IF_ERROR(ReplacePrivateFile(Path(kAuthorityKeys), KeysOf(all)));
  PARLEY_RETURN_IF_ERROR(WriteRevocations(all, {}));
  PARLEY_RETURN_IF_ERROR(
      ReplaceFile(Path(kAuthorityFile), CertificatesOf(all)));
  authorities_.clear();
  for (Signer& signer : all) {
    authorities_.push_back(std::move(signer.certificate));
  }
  return EntryOf(authorities_[0].get());
}

absl::Status AuthorityFolder::Revoke(const std::string& name) {
  std::vector<const X509*> revoked;
  for (Issued& one : issued_) {
    if (one.entry.subject.name != name || one.entry.revoked) continue;
    revoked.push_back(one.certificate.get());
    one.entry.revoked = now_;
  }
  if (revoked.empty()) {
    return absl::NotFoundError(
        absl::StrCat(path_, " has no unrevoked certificate for ", name,
                     "; see `parley certs list`"));
  }
  PARLEY_ASSIGN_OR_RETURN(const std::vector<Signer> signers, Signers());
  return WriteRevocations(signers, revoked);
}

bool AuthorityFolder::HasServer(const std::string& host) const {
  return std::any_of(issued_.begin(), issued_.end(), [&](const Issued& one) {
    X509* const certificate = one.certificate.get();
    return !one.entry.revoked && one.entry.period.end >= now_ &&
           (X509_check_host(certificate, host.data(), host.size(), 0,
                            nullptr) == 1 ||
            X509_check_ip_asc(certificate, host.c_str(), 0) == 1);
  });
}

bool AuthorityFolder::KnowsHost(const std::string& name) const {
  return std::any_of(issued_.begin(), issued_.end(), [&](const Issued& one) {
    X509* const certificate = one.certificate.get();
    return (!one.entry.revoked || IsOnlyForServers(certificate)) &&
           MayPassFor(certificate, name);
  });
}

absl::Status AuthorityFolder::WriteRevocations(
    const std::vector<Signer>& signers,
    const std::vector<const X509*>& revoked) {
  std::string text;
  std::vector<CrlPtr> lists;
  for (const Signer& signer : signers) {
    const auto is_ours = [&signer](const X509_NAME* issuer) {
      return IsIssuer(signer.certificate.get(), issuer);
    };
    X509_CRL* earlier = nullptr;
    for (const CrlPtr& list : lists_) {
      if (is_ours(X509_CRL_get_issuer(list.get()))) earlier = list.get();
    }
    std::vector<const X509*> further;
    for (const X509* certificate : revoked) {
      if (is_ours(X509_get_issuer_name(certificate))) {
        further.push_back(certificate);
      }
    }
    PARLEY_ASSIGN_OR_RETURN(lists.emplace_back(),
                            MakeRevocationList(signer, earlier, further, now_));
    absl::StrAppend(&text, ToPem(lists.back().get()));
  }
  lists_ = std::move(lists);
  return ReplaceFile(Path(kRevocationsFile), text);
}

}  // namespace parley

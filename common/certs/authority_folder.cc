#include "common/certs/authority_folder.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <system_error>
#include <utility>

#include "absl/memory/memory.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "common/base/mutex.h"
#include "common/base/status_macros.h"
#include "common/rpc/tls/public_key.h"

namespace parley {
namespace {

constexpr char kAuthorityFile[] = "ca.pem";
constexpr char kAuthorityKeys[] = "ca.key";
constexpr char kRevocationsFile[] = "crl.pem";
constexpr char kAdoptedFolder[] = "adopted/";
constexpr int kSmallFolder = 200;  // In certificates.

// Returns all objects that `read`, such as PEM_read_bio_X509, finds in `pem`.
template <typename Ptr, typename Read>
std::vector<Ptr> ReadAll(const std::string& pem, Read read) {
  std::vector<Ptr> all;
  const BioPtr bio = ReadingBio(pem);
  while (Ptr next{read(bio.get(), nullptr, nullptr, nullptr)}) {
    all.push_back(std::move(next));
  }
  ERR_clear_error();
  return all;
}

// Returns `parse(text)`. Each call site remembers its latest result, because
// parsing the authority's files would be most of the work of an enrolment.
template <typename Parse>
auto ParseOnce(const std::string& text, Parse parse) {
  using Result = decltype(parse(text));
  struct Cache {
    Mutex mu;
    std::string text GUARDED_BY(mu);
    std::shared_ptr<const Result> result GUARDED_BY(mu);
  };
  static Cache& cache = *new Cache;  // Threads may outlive main.
  MutexLock lock(cache.mu);
  if (cache.result == nullptr || cache.text != text) {
    cache.text = text;
    cache.result = std::make_shared<const Result>(parse(text));
  }
  return cache.result;
}

std::string Day(absl::Time time) {
  return absl::FormatTime("%Y-%m-%d", time, absl::LocalTimeZone());
}

absl::Duration LifetimeOf(const Period& period) {
  return period.end - period.begin - kBackdate;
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

}  // namespace

std::string AuthorityFolder::Path(const std::string& file) const {
  return absl::StrCat(path_, "/", file);
}

absl::StatusOr<CertificateEntry> AuthorityFolder::Create(
    const std::string& path, const std::string& name, absl::Duration lifetime,
    absl::Time now) {
  std::filesystem::path folder(path);
  if (!folder.has_filename()) folder = folder.parent_path();  // "certs/"
  PARLEY_RETURN_IF_ERROR(MakeFolders(folder.parent_path()));
  // An existing folder keeps its mode, because it may have other uses.
  if (mkdir(path.c_str(), 0700) != 0 && errno != EEXIST) {
    return FileError("create the folder", path);
  }
  AuthorityFolder made(path, now);
  PARLEY_ASSIGN_OR_RETURN(made.writer_, AuthorityWriter::Lock(path));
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
      made.writer_->Replace(kAuthorityKeys, KeysOf(signers)));
  PARLEY_RETURN_IF_ERROR(made.WriteRevocations(signers, {}));
  PARLEY_RETURN_IF_ERROR(
      made.writer_->Replace(kAuthorityFile, CertificatesOf(signers)));
  return EntryOfCertificate(signers[0].certificate.get(), made.lists_);
}

absl::StatusOr<std::unique_ptr<AuthorityFolder>> AuthorityFolder::Open(
    const std::string& path, Access access, absl::Time now) {
  auto folder = absl::WrapUnique(new AuthorityFolder(path, now));
  std::error_code error;
  if (!std::filesystem::exists(folder->Path(kAuthorityFile), error)) {
    if (error) return absl::ErrnoToStatus(error.value(), "cannot read " + path);
    return absl::NotFoundError(absl::StrCat(
        path,
        " contains no certificate authority; create one with `parley certs "
        "init`, or choose another folder with --dir"));
  }
  if (access != kRead) {
    PARLEY_ASSIGN_OR_RETURN(folder->writer_, AuthorityWriter::Lock(path));
  }
  PARLEY_RETURN_IF_ERROR(folder->Load());
  folder->issued_.emplace(
      path, &folder->authorities_, &folder->lists_, folder->writer_.get(),
      access == kServe || HasIssuedMoreThan(path, kSmallFolder));
  if (access == kRead) return folder;
  const absl::Status indexed = folder->issued_->CompleteIndex();
  if (!IsDiskFull(indexed)) PARLEY_RETURN_IF_ERROR(indexed);
  return folder;
}

absl::Status AuthorityFolder::Load() {
  PARLEY_ASSIGN_OR_RETURN(const std::string authorities,
                          ReadWhole(Path(kAuthorityFile)));
  const auto certificates = ParseOnce(authorities, [](const std::string& text) {
    return ReadAll<CertificatePtr>(text, PEM_read_bio_X509);
  });
  for (const CertificatePtr& authority : *certificates) {
    X509_up_ref(authority.get());
    authorities_.emplace_back(authority.get());
  }
  if (authorities_.empty()) {
    return absl::InvalidArgumentError(
        absl::StrCat(Path(kAuthorityFile), ": no PEM certificate found"));
  }
  // An authority created by openssl has no list until its first revocation.
  const auto lists = ReadWhole(Path(kRevocationsFile));
  const bool is_parleys =
      X509_NAME_get_index_by_NID(X509_get_subject_name(authorities_[0].get()),
                                 NID_dnQualifier, -1) >= 0;
  if (!absl::IsNotFound(lists.status())) PARLEY_RETURN_IF_ERROR(lists.status());
  if (!lists.ok() && !is_parleys) return absl::OkStatus();
  const auto parsed = ParseOnce(
      lists.value_or(""),
      [](const std::string& text) { return RevocationLists::Parse(text); });
  if (!parsed->ok()) {
    // Replacing a damaged list would readmit the members that it revoked.
    return absl::DataLossError(
        absl::StrCat(Path(kRevocationsFile),
                     lists.ok() ? " is damaged or truncated" : " is missing",
                     "; restore it from a copy, such as a member's member.crl "
                     "or a coordinator's --tls-crl file"));
  }
  lists_ = (*parsed)->Share();
  return absl::OkStatus();
}

std::vector<CertificateEntry> AuthorityFolder::Authorities() const {
  std::vector<CertificateEntry> entries;
  for (const CertificatePtr& authority : authorities_) {
    entries.push_back(EntryOfCertificate(authority.get(), lists_));
  }
  return entries;
}

std::vector<CertificateEntry> AuthorityFolder::Certificates() const {
  std::map<std::string, CertificateEntry> latest;
  for (const Issued* one : issued_->All()) {
    latest[one->entry.subject.name] = one->entry;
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
  const IssuedCertificates::Found all = issued_->OfName(name);
  return all.empty() ? nullptr : all.back();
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
  return std::ranges::any_of(issued_->OfName(name), [&](const Issued* one) {
    return one->entry.fingerprint == held &&
           !one->entry.IsOlderThan(latest->entry);
  });
}

absl::StatusOr<std::vector<Signer>> AuthorityFolder::Signers() const {
  PARLEY_ASSIGN_OR_RETURN(const std::string pem,
                          ReadWhole(Path(kAuthorityKeys)));
  const auto parsed = ParseOnce(pem, [](const std::string& text) {
    return ReadAll<KeyPtr>(text, PEM_read_bio_PrivateKey);
  });
  const std::vector<KeyPtr>& keys = *parsed;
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
    // The files of a revoked certificate may be overwritten.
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
        before->only_for_servers &&
        (host == subject.name ||
         std::ranges::count(before->entry.subject.hosts, host) > 0)) {
      continue;
    }
    for (const Issued* one : issued_->OfHost(host)) {
      const Subject& other = one->entry.subject;
      // An expired certificate still counts if it may be renewed.
      const bool counts =
          !one->entry.revoked &&
          (one->entry.period.end >= now_ || Latest(other.name) == one);
      const bool conflicts =
          coordinator ? other.role == "client"
                      : subject.role == "client" && one->only_for_servers;
      if (!counts || !conflicts) continue;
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
  KeyPtr key(new_key
                 ? nullptr
                 : X509_get_pubkey(ParseCertificates(before->pem)[0].get()));
  if (!new_key && key == nullptr) {
    return absl::FailedPreconditionError(absl::StrCat(
        "OpenSSL cannot read the key in the certificate for ", name));
  }
  return Reissue(before->entry, renewal, std::move(key));
}

absl::Status AuthorityFolder::CheckKeyIsFree(
    const std::string& name, const std::string& fingerprint) const {
  for (const Issued* one : issued_->OfKey(fingerprint)) {
    const CertificateEntry& other = one->entry;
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
    // HoldsKey ignores an outdated key that remains.
    writer_->Remove(name + ".key").IgnoreError();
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
  // A lifetime that the authority's expiry shortened is not carried over.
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
  // A name may be admitted again within the second of its revocation.
  const absl::Time issued = std::max(
      now_, lists_.LatestRevocationOf(subject.name) + absl::Seconds(1));
  PARLEY_ASSIGN_OR_RETURN(
      const CertificatePtr made,
      Issue(signers[0], subject, key.get(),
            {issued - kBackdate, std::min(issued + lifetime, until.end)}));
  // Cross-signing lets sites that trust only an earlier authority verify it.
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

  // Archive other programs' certificates before their only copy is replaced.
  const IssuedCertificates::Found earlier = issued_->OfName(subject.name);
  for (const Issued* one : earlier) {
    if (one->file.starts_with("issued/")) continue;
    PARLEY_RETURN_IF_ERROR(issued_->Add(ParseCertificates(one->pem)[0].get()));
  }
  // Record the certificate before publishing it, so that it can be revoked.
  PARLEY_RETURN_IF_ERROR(issued_->Add(made.get()));
  if (!key_text.empty()) {
    PARLEY_RETURN_IF_ERROR(writer_->Replace(subject.name + ".key", key_text));
  }
  PARLEY_RETURN_IF_ERROR(writer_->Replace(subject.name + ".pem", chain));
  Prune(earlier);
  issued_->Reset();
  return EntryOfCertificate(made.get(), lists_);
}

void AuthorityFolder::Prune(const IssuedCertificates::Found& candidates) const {
  for (const Issued* one : candidates) {
    if (one->entry.period.end >= now_ || !one->file.starts_with("issued/")) {
      continue;
    }
    if (!one->entry.revoked && Latest(one->entry.subject.name) == one) continue;
    writer_->Remove(one->file).IgnoreError();
  }
}

absl::StatusOr<CertificateEntry> AuthorityFolder::RenewAuthority(
    std::optional<absl::Duration> lifetime) {
  PARLEY_ASSIGN_OR_RETURN(std::vector<Signer> signers, Signers());
  // The revocations of an expired authority are still known at this point.
  Prune(issued_->All());
  const CertificateEntry before =
      EntryOfCertificate(signers[0].certificate.get(), lists_);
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
  // Readers ignore a key that has no certificate yet.
  PARLEY_RETURN_IF_ERROR(writer_->Replace(kAuthorityKeys, KeysOf(all)));
  // Revocations of names outlast an authority, because they void invitations.
  Revocations names;
  for (const CrlPtr& list : lists_.all())
    names.merge(RevocationsIn(list.get()));
  std::erase_if(names,
                [](const auto& entry) { return !IsSerialOfName(entry.first); });
  PARLEY_RETURN_IF_ERROR(WriteRevocations(all, {}, names));
  PARLEY_RETURN_IF_ERROR(writer_->Replace(kAuthorityFile, CertificatesOf(all)));
  authorities_.clear();
  for (Signer& signer : all) {
    authorities_.push_back(std::move(signer.certificate));
  }
  return EntryOfCertificate(authorities_[0].get(), lists_);
}

absl::Status AuthorityFolder::Revoke(const std::vector<std::string>& names) {
  IssuedCertificates::Found revoked;
  Revocations by_name;
  for (const std::string& name : names) {
    // Other programs know only the serial numbers.
    for (const Issued* one : issued_->OfName(name)) {
      if (!one->entry.revoked) revoked.push_back(one);
    }
    if (name.ends_with("-*") && !HasIssuedMoreThan(path_, kSmallFolder)) {
      for (const Issued* one : issued_->All()) {
        if (!one->entry.revoked && !one->only_for_servers &&
            one->entry.subject.name.starts_with(
                name.substr(0, name.size() - 1))) {
          revoked.push_back(one);
        }
      }
    }
    // Others may have issued certificates while Open waited for the lock.
    by_name[SerialOfName(name)] =
        std::max({now_, absl::Now(),
                  lists_.LatestRevocationOf(name) + absl::Seconds(1)});
  }
  PARLEY_RETURN_IF_ERROR(status());
  PARLEY_ASSIGN_OR_RETURN(const std::vector<Signer> signers, Signers());
  return WriteRevocations(signers, revoked, by_name);
}

absl::StatusOr<CertificateEntry> AuthorityFolder::Adopt(X509* certificate) {
  const CertificateEntry entry = EntryOfCertificate(certificate, lists_);
  PARLEY_RETURN_IF_ERROR(CheckKeyIsFree(entry.subject.name, entry.fingerprint));
  PARLEY_RETURN_IF_ERROR(writer_->Replace(kAdoptedFolder + entry.serial, ""));
  PARLEY_RETURN_IF_ERROR(issued_->Add(certificate));
  return Reissue(entry, {}, KeyPtr(X509_get_pubkey(certificate)));
}

absl::StatusOr<Revocations> AuthorityFolder::AssumeRevocations(
    const RevocationLists& others) {
  Revocations missing;
  bool has_own = false;
  for (const CrlPtr& list : others.all()) {
    for (const CertificatePtr& authority : authorities_) {
      if (X509_CRL_verify(list.get(), X509_get0_pubkey(authority.get())) != 1) {
        continue;
      }
      has_own = true;
      for (const auto& [serial, date] : lists_.Missing(list.get())) {
        missing[serial] = std::max(missing[serial], date);
      }
    }
  }
  ERR_clear_error();
  if (!has_own) {
    return absl::InvalidArgumentError(
        "the revocation list is not signed by this consortium's authority");
  }
  if (missing.empty()) return missing;
  PARLEY_ASSIGN_OR_RETURN(const std::vector<Signer> signers, Signers());
  PARLEY_RETURN_IF_ERROR(SignRevocations(signers, {}, missing).status());
  return missing;
}

absl::StatusOr<std::set<std::string>> AuthorityFolder::CommitRevocations(
    absl::Time since,
    absl::FunctionRef<bool(const CertificateEntry&)> was_uninvited) {
  IssuedCertificates::Found revoked;
  std::set<std::string> names;
  for (const Issued* one : issued_->Since(since)) {
    const IssuedCertificates::Found same =
        issued_->OfKey(one->entry.fingerprint);
    const auto is_revoked = [](const Issued* other) {
      return other->entry.revoked.has_value();
    };
    // This folder has no record of an adopted certificate's invitation.
    const auto is_uninvited = [&](const Issued* other) {
      return was_uninvited(other->entry) &&
             !ReadWhole(Path(kAdoptedFolder + other->entry.serial)).ok();
    };
    if (!is_revoked(one) && (std::ranges::any_of(same, is_revoked) ||
                             std::ranges::all_of(same, is_uninvited))) {
      revoked.push_back(one);
      names.insert(one->entry.subject.name);
    }
  }
  PARLEY_RETURN_IF_ERROR(status());
  PARLEY_ASSIGN_OR_RETURN(const std::vector<Signer> signers, Signers());
  PARLEY_RETURN_IF_ERROR(WriteRevocations(signers, revoked));
  return names;
}

bool AuthorityFolder::HasServer(const std::string& host) const {
  return std::ranges::any_of(issued_->OfHost(host), [&](const Issued* one) {
    const CertificatePtr parsed = std::move(ParseCertificates(one->pem)[0]);
    return one->entry.IsInForce(now_) &&
           (X509_check_host(parsed.get(), host.data(), host.size(), 0,
                            nullptr) == 1 ||
            X509_check_ip_asc(parsed.get(), host.c_str(), 0) == 1);
  });
}

bool AuthorityFolder::KnowsHost(const std::string& name) const {
  return std::ranges::any_of(issued_->OfHost(name), [](const Issued* one) {
    return !one->entry.revoked || one->only_for_servers;
  });
}

absl::Status AuthorityFolder::WriteRevocations(
    const std::vector<Signer>& signers,
    const IssuedCertificates::Found& revoked, const Revocations& further) {
  PARLEY_ASSIGN_OR_RETURN(const std::string text,
                          SignRevocations(signers, revoked, further));
  return writer_->Replace(kRevocationsFile, text);
}

absl::StatusOr<std::string> AuthorityFolder::SignRevocations(
    const std::vector<Signer>& signers,
    const IssuedCertificates::Found& revoked, const Revocations& further) {
  std::string text;
  for (const Signer& signer : signers) {
    const auto is_ours = [&signer](const X509_NAME* issuer) {
      return IsIssuer(signer.certificate.get(), issuer);
    };
    X509_CRL* earlier = nullptr;
    Revocations entries = further;
    for (const CrlPtr& list : lists_.all()) {
      if (!is_ours(X509_CRL_get_issuer(list.get()))) continue;
      // A copy of a member's file may have several lists from one authority.
      if (earlier != nullptr) entries.merge(RevocationsIn(earlier));
      earlier = list.get();
    }
    for (const Issued* one : revoked) {
      PARLEY_RETURN_IF_ERROR(writer_->KeepAlive());
      if (is_ours(X509_get_issuer_name(ParseCertificates(one->pem)[0].get()))) {
        entries[one->entry.serial] = now_;
      }
    }
    PARLEY_ASSIGN_OR_RETURN(const CrlPtr list,
                            MakeRevocationList(signer, earlier, entries, now_));
    absl::StrAppend(&text, ToPem(list.get()));
  }

  PARLEY_ASSIGN_OR_RETURN(lists_, RevocationLists::Parse(text));
  if (issued_) issued_->Reset();
  return text;
}

}  // namespace parley

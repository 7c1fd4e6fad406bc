#include "common/certs/issued_certificates.h"

#include <openssl/x509v3.h>

#include <algorithm>
#include <filesystem>
#include <system_error>
#include <utility>

#include "absl/status/statusor.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"
#include "absl/strings/string_view.h"
#include "absl/strings/strip.h"
#include "common/base/status_macros.h"
#include "common/files/file_io.h"
#include "common/rpc/tls/certificate_name.h"
#include "common/rpc/tls/public_key.h"
#include "common/rpc/tls/renewal_time.h"

namespace parley {
namespace {

constexpr char kIndexComplete[] = "index/complete";

// Returns the key's file in the index, and the start of its lines there.
std::pair<std::string, std::string> PlaceInIndex(const std::string& key) {
  const std::string hash = Sha256Hex(key);
  return {"index/" + hash.substr(0, 2), hash.substr(2, 12) + " "};
}

absl::StatusOr<std::string> ReadOrEmpty(const std::string& path) {
  absl::StatusOr<std::string> text = ReadWhole(path);
  if (absl::IsNotFound(text.status())) return "";
  return text;
}

std::set<std::string> IndexKeysOf(const IssuedCertificates::Issued& one) {
  std::set<std::string> keys = {one.entry.fingerprint};
  for (const std::string& host : one.hosts) keys.insert(CanonicalHost(host));
  return keys;
}

IssuedCertificates::Found LatestLast(IssuedCertificates::Found found) {
  std::ranges::sort(found, [](const auto* a, const auto* b) {
    return a->in_use != b->in_use ? b->in_use : a->entry.IsOlderThan(b->entry);
  });
  return found;
}

}  // namespace

bool CertificateEntry::EndsSoon(absl::Time now) const {
  return period.end - now < (period.end - period.begin - kBackdate) / 3;
}

CertificateEntry EntryOfCertificate(X509* certificate,
                                    const RevocationLists& lists) {
  const auto by_serial = lists.RevocationDate(certificate, nullptr);
  return {
      SubjectOf(certificate), SerialOf(X509_get0_serialNumber(certificate)),
      PeriodOf(certificate),
      by_serial ? by_serial : lists.RevocationDateByName(certificate, nullptr),
      FingerprintOfCertificate(certificate)};
}

bool HasCertificateIndex(const std::string& folder) {
  return ReadWhole(folder + "/" + kIndexComplete).ok();
}

bool HasIssuedMoreThan(const std::string& folder, int count) {
  std::error_code error;
  for (std::filesystem::directory_iterator it(folder + "/issued", error), end;
       !error && it != end; it.increment(error)) {
    if (--count < 0) return true;
  }
  return false;
}

IssuedCertificates::IssuedCertificates(
    std::string folder, const std::vector<CertificatePtr>* authorities,
    const RevocationLists* lists, const AuthorityWriter* writer,
    bool trusts_index)
    : folder_(std::move(folder) + "/"),
      authorities_(authorities),
      lists_(lists),
      writer_(writer),
      uses_index_(trusts_index && HasCertificateIndex(folder_)) {}

IssuedCertificates::Found IssuedCertificates::OfName(const std::string& name) {
  Lookup(CanonicalHost(name));
  Read(name + ".pem");
  Found found = by_key_[CanonicalHost(name)];
  std::erase_if(found, [&](const Issued* one) {
    return one->entry.subject.name != name;
  });
  return LatestLast(std::move(found));
}

IssuedCertificates::Found IssuedCertificates::OfKey(
    const std::string& fingerprint) {
  return Lookup(fingerprint);
}

IssuedCertificates::Found IssuedCertificates::OfHost(const std::string& host) {
  const std::string key = CanonicalHost(host);
  Found found = key.starts_with("*") ? All() : Lookup(key);
  if (const size_t dot = key.find('.'); dot != key.npos) {
    for (const Issued* one : Lookup("*" + key.substr(dot))) {
      found.push_back(one);
    }
  }
  std::erase_if(found, [&](const Issued* one) {
    return std::ranges::none_of(one->hosts, [&](const std::string& own) {
      return MayBeSameHost(own, host);
    });
  });
  return found;
}

IssuedCertificates::Found IssuedCertificates::All() {
  ReadAll();
  Found found;
  for (const auto& [digest, one] : by_digest_) found.push_back(&one);
  return LatestLast(std::move(found));
}

IssuedCertificates::Found IssuedCertificates::Since(absl::Time time) {
  const auto names = ListFolderEntries(folder_ + "issued");
  status_.Update(names.status());
  // Serial numbers begin with a timestamp. The margin allows for clock changes.
  const std::string first = absl::StrFormat(
      "%014X",
      absl::ToUnixMicros(std::max(time - absl::Hours(24), absl::UnixEpoch())));
  for (const std::string& name : names.value_or(std::vector<std::string>())) {
    if (name >= first && name.ends_with(".pem")) Read("issued/" + name);
  }
  Found found;
  for (const auto& [digest, one] : by_digest_) {
    if (one.entry.period.begin + kBackdate >= time) found.push_back(&one);
  }
  return found;
}

IssuedCertificates::Found IssuedCertificates::Lookup(const std::string& key) {
  if (!uses_index_) ReadAll();
  if (has_all_ || !keys_read_.insert(key).second) return by_key_[key];
  const auto [file, start] = PlaceInIndex(key);
  const absl::StatusOr<std::string> text = ReadOrEmpty(folder_ + file);
  status_.Update(text.status());
  for (absl::string_view line : absl::StrSplit(text.value_or(""), '\n')) {
    if (absl::ConsumePrefix(&line, start)) Read(std::string(line));
  }
  return by_key_[key];
}

void IssuedCertificates::ReadAll() {
  if (std::exchange(has_all_, true)) return;
  for (const std::string subfolder : {"issued/", ""}) {
    const auto names = ListFolderEntries(folder_ + subfolder);
    status_.Update(names.status());
    if (!names.ok()) continue;
    for (const std::string& name : *names) {
      if (name.ends_with(".pem")) Read(subfolder + name);
    }
  }
}

void IssuedCertificates::Read(const std::string& file) {
  if (!files_read_.insert(file).second) return;
  if (writer_ != nullptr) status_.Update(writer_->KeepAlive());
  // Files beside the authority are copies, or another program has made them.
  const bool is_ours = file.starts_with("issued/");
  const absl::StatusOr<std::string> text = ReadOrEmpty(folder_ + file);
  if (is_ours) status_.Update(text.status());
  if (!text.ok() || text->empty()) return;
  const auto known = by_digest_.find(Sha256Hex(*text));
  Issued* one = known == by_digest_.end() ? nullptr : &known->second;
  if (one == nullptr) {
    const CertificatePtr parsed(PEM_read_bio_X509(
        ReadingBio(*text).get(), nullptr, NoPassphrase, nullptr));
    ERR_clear_error();
    const auto is_issuer = [&](const CertificatePtr& authority) {
      return IsIssuer(authority.get(), X509_get_issuer_name(parsed.get()));
    };
    if (parsed == nullptr || X509_check_ca(parsed.get()) != 0 ||
        (!is_ours && std::ranges::none_of(*authorities_, is_issuer))) {
      return;
    }
    one = Remember(parsed.get(), file);
  }
  if (is_ours) one->file = file;
  one->in_use |= file == one->entry.subject.name + ".pem";
}

IssuedCertificates::Issued* IssuedCertificates::Remember(
    X509* certificate, const std::string& file) {
  const std::string pem = ToPem(certificate);
  const auto [place, is_new] = by_digest_.try_emplace(Sha256Hex(pem));
  Issued& one = place->second;
  if (!is_new) return &one;
  one = {EntryOfCertificate(certificate, *lists_), file, pem,
         AlternativeNamesIn(certificate),
         (X509_get_extended_key_usage(certificate) &
          (XKU_SSL_SERVER | XKU_SSL_CLIENT)) == XKU_SSL_SERVER};
  // Some clients fall back on the common name.
  const X509_NAME* const subject = X509_get_subject_name(certificate);
  for (int at = -1;
       (at = X509_NAME_get_index_by_NID(subject, NID_commonName, at)) >= 0;) {
    one.hosts.push_back(
        TextOf(X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at))));
  }
  for (const std::string& key : IndexKeysOf(one)) by_key_[key].push_back(&one);
  return &one;
}

absl::Status IssuedCertificates::Index(const Found& certificates) const {
  PARLEY_RETURN_IF_ERROR(status_);
  std::map<std::string, std::vector<std::string>> lines_by_file;
  for (const Issued* one : certificates) {
    for (const std::string& key : IndexKeysOf(*one)) {
      const auto [file, start] = PlaceInIndex(key);
      lines_by_file[file].push_back(start + one->file + "\n");
    }
  }
  for (const auto& [file, lines] : lines_by_file) {
    PARLEY_ASSIGN_OR_RETURN(const std::string before,
                            ReadOrEmpty(folder_ + file));
    // A crash may have left a part of a line.
    std::string text = before.empty() || before.ends_with("\n") ? "" : "\n";
    for (const std::string& line : lines) {
      if (!absl::StrContains(before, line)) text += line;
    }
    if (!text.empty()) PARLEY_RETURN_IF_ERROR(writer_->Append(file, text));
  }
  return absl::OkStatus();
}

absl::Status IssuedCertificates::CompleteIndex() {
  if (uses_index_) return absl::OkStatus();
  PARLEY_RETURN_IF_ERROR(Index(All()));
  if (!HasCertificateIndex(folder_)) {
    PARLEY_RETURN_IF_ERROR(writer_->Replace(kIndexComplete, ""));
  }
  uses_index_ = true;
  return absl::OkStatus();
}

absl::Status IssuedCertificates::Add(X509* certificate) {
  Issued* const one = Remember(certificate, "");
  one->file = absl::StrCat("issued/", one->entry.serial, ".pem");
  // A line for a missing file is harmless, so the index comes first.
  PARLEY_RETURN_IF_ERROR(Index({one}));
  return writer_->Replace(one->file, one->pem);
}

void IssuedCertificates::Reset() {
  has_all_ = false;
  files_read_.clear();
  keys_read_.clear();
  by_key_.clear();
  by_digest_.clear();
}

}  // namespace parley

#include "server/registry/registry.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/config/hooks.h"
#include "common/features/rules/offered_datasets.h"
#include "common/features/rules/wanted_clients.h"
#include "common/model/shared_loss.h"
#include "common/wire/final_model.h"
#include "common/wire/protocol.h"

namespace parley {
namespace {

// Of all labels of a client together; there may be many clients.
constexpr size_t kMaxLabelsBytes = 64000;
constexpr size_t kMaxComparedFacts = 64;

bool Has(const v1::Register& request, const char* feature) {
  const auto& features = request.features();
  return std::find(features.begin(), features.end(), feature) != features.end();
}

absl::Status CheckAbilities(const v1::Register& request,
                            const RegistryOptions& options) {
  for (const v1::Encoding needed : options.encodings) {
    if (std::find(request.encodings().begin(), request.encodings().end(),
                  needed) == request.encodings().end()) {
      return absl::FailedPreconditionError(absl::StrCat(
          "this run transfers models in the number format ",
          v1::Encoding_Name(needed), ", which the client does not support"));
    }
  }
  // A missing module explains any other ability that the client lacks.
  if (Has(request, kNoModulesFeature))
    PARLEY_RETURN_IF_ERROR(CheckFeatures(options.required_features, request));
  if (options.admits) {
    PARLEY_RETURN_IF_ERROR(options.admits(request));
  } else if (!absl::c_linear_search(request.kinds(), v1::TRAIN)) {
    return absl::FailedPreconditionError(
        "this run requires clients that support training, and this client "
        "does not");
  }
  return CheckFeatures(options.required_features, request);
}

}  // namespace

absl::Status CheckIdentity(const v1::Register& request,
                           absl::string_view certificate_name) {
  if (!IsClientName(request.name())) {
    return absl::InvalidArgumentError(
        "invalid client name: expected 1 to 128 characters from A-Z, a-z, 0-9, "
        "'.', '_' and '-'");
  }
  if (!certificate_name.empty() && certificate_name != request.name()) {
    return absl::PermissionDeniedError(absl::StrCat(
        "the certificate is for '", certificate_name, "', not for '",
        request.name(), "': register under the certificate's name"));
  }
  if (request.incarnation() == 0) {
    return absl::InvalidArgumentError(
        "protocol error (a bug or a Parley version mismatch): the client's "
        "process ID (Register.incarnation) must be a random number other than "
        "0");
  }
  if (request.labels_size() > kMaxLabels) {
    return absl::InvalidArgumentError(absl::StrCat(
        "the client has ", request.labels_size(), " labels (--label); at most ",
        kMaxLabels, " are allowed"));
  }
  size_t bytes = 0;
  for (const auto& [key, value] : request.labels()) {
    bytes += key.size() + value.size();
    if (std::max(key.size(), value.size()) > kMaxLabelBytes) {
      return absl::InvalidArgumentError(absl::StrCat(
          "a --label key or value has ", std::max(key.size(), value.size()),
          " bytes; at most ", kMaxLabelBytes, " are allowed"));
    }
  }
  if (bytes > kMaxLabelsBytes) {
    return absl::InvalidArgumentError(absl::StrCat(
        "the client's --label keys and values have ", bytes,
        " bytes in total; at most ", kMaxLabelsBytes, " are allowed"));
  }
  if (request.except_runs_size() > kMaxExceptRuns) {
    return absl::InvalidArgumentError(absl::StrCat(
        "the client's list of runs to skip (Register.except_runs) has ",
        request.except_runs_size(), " entries; at most ", kMaxExceptRuns,
        " are allowed"));
  }
  PARLEY_RETURN_IF_ERROR(CheckOfferedApps(request.apps()));
  return CheckOfferedDatasets(request.datasets());
}

absl::Status CheckAsked(const v1::Cohort& cohort, const std::string& dataset,
                        const v1::Register& client) {
  PARLEY_RETURN_IF_ERROR(CheckHasOffer(dataset, client));
  if (client.once() && cohort.check_in_seconds() == 0) {
    return absl::FailedPreconditionError(
        "the client was started with --once, but the run needs its clients to "
        "stay connected, because it does not set cohort.check_in_seconds");
  }
  return CheckWanted(cohort, client.name(), client.labels());
}

absl::StatusOr<std::string> NewTokenKey() {
  std::string key(32, '\0');
  if (getentropy(key.data(), key.size()) != 0) {
    return absl::ErrnoToStatus(
        errno, "cannot generate a random key for session tokens");
  }
  return key;
}

absl::Status NameTaken(absl::string_view name) {
  return absl::UnavailableError(
      absl::StrCat("another process is connected as '", name,
                   "': use a different name, or stop the other process; this "
                   "client is admitted once the name is free"));
}

Registry::Registry(RegistryOptions options)
    : options_(std::move(options)),
      misfits_(options_.unfit_patience,
               WantedText(options_.cohort) + DatasetText(options_.dataset),
               !options_.dataset.empty()) {
  for (const auto& [name, part] : options_.reserved_parts) {
    part_of_[name] = part;
    owner_of_[part] = name;
  }
}

absl::Status Registry::Check(const v1::Register& request,
                             absl::string_view certificate_name) const {
  PARLEY_RETURN_IF_ERROR(CheckIdentity(request, certificate_name));
  PARLEY_RETURN_IF_ERROR(
      CheckAsked(options_.cohort, options_.dataset, request));
  return CheckAbilities(request, options_);
}

absl::Status Registry::CompareFingerprints(const v1::Register& request,
                                           absl::Time now) {
  // The only client so far may come back with other data.
  if (!misfits_.has_compatible_client() &&
      clients_.size() == (clients_.contains(request.name()) ? 1 : 0)) {
    fingerprints_.clear();
  }
  const std::string prefix =
      absl::StrCat("same:", options_.model_elements, ":");
  std::map<std::string, Fingerprint> stated;
  for (absl::string_view feature : request.features()) {
    if (!absl::ConsumePrefix(&feature, prefix)) continue;
    const std::pair<std::string, std::string> entry =
        absl::StrSplit(feature, absl::MaxSplits('=', 1));
    const auto& [what, hash] = entry;
    const auto first = fingerprints_.find(what);
    if (first == fingerprints_.end()) {
      if (fingerprints_.size() + stated.size() < kMaxComparedFacts) {
        stated[what] = {.hash = hash, .client = request.name()};
      }
    } else if (first->second.hash != hash) {
      const std::string conflict = absl::StrCat(
          "the ", Printable(what), " of the client ", request.name(),
          " differ from those that ", first->second.client,
          " has joined with; all clients must have exactly the same");
      if (!misfits_.has_compatible_client()) misfits_.FailWith(conflict, now);
      return absl::FailedPreconditionError(conflict);
    }
  }
  fingerprints_.merge(stated);
  return absl::OkStatus();
}

absl::StatusOr<Admission> Registry::Admit(uint64_t session,
                                          const v1::Register& request,
                                          absl::string_view certificate_name,
                                          absl::Time now) {
  PARLEY_RETURN_IF_ERROR(Check(request, certificate_name));
  Client* known = Find(request.name());
  if (known != nullptr && known->incarnation != request.incarnation() &&
      known->session != 0 && known->session != session) {
    return NameTaken(known->name);
  }
  if (known == nullptr &&
      clients_.size() >= static_cast<size_t>(options_.max_clients)) {
    return absl::ResourceExhaustedError(
        absl::StrCat("the run already has its maximum of ",
                     options_.max_clients, " clients (limits.clients)"));
  }
  PARLEY_RETURN_IF_ERROR(CompareFingerprints(request, now));
  Admission admission;
  const auto before = part_of_.find(request.name());
  const int32_t had = before == part_of_.end() ? -1 : before->second;
  PARLEY_ASSIGN_OR_RETURN(const std::optional<int32_t> part,
                          LeasePart(request, now));
  admission.part_is_new = part.has_value() && *part != had;

  if (known == nullptr) {
    auto client = std::make_unique<Client>();
    client->name = request.name();
    client->serial = ++last_serial_;
    known = client.get();
    clients_.emplace(request.name(), std::move(client));
    expiries_.push({now + options_.lease, request.name(), known->serial});
  } else {
    admission.kind = known->incarnation == request.incarnation()
                         ? Admission::Kind::kResumed
                         : Admission::Kind::kRestarted;
    if (known->session != session) admission.displaced = known->session;
  }
  known->incarnation = request.incarnation();
  known->session = session;
  known->part = part;
  known->part_may_change = part && !options_.shares_corpus &&
                           !request.has_part() &&
                           Has(request, kPartChangeFeature);
  known->wants_final_model = Has(request, kFinalModelFeature);
  known->follows_up_sums = Has(request, kFollowUpSumsFeature);
  known->has_final_loss = Has(request, kFinalLoss);
  known->kinds.clear();
  for (const int kind : request.kinds()) {
    if (v1::TaskKind_IsValid(kind)) known->kinds.insert(v1::TaskKind(kind));
  }
  misfits_.OnAdmitted(known->name);
  ClearLost(known->name);
  known->reads_inline = Has(request, kInlineFeature);
  known->quiet = Has(request, kQuietFeature);
  known->token = TokenOf(*known);
  Renew(*known, now);
  admission.client = known;
  return admission;
}

absl::StatusOr<std::optional<int32_t>> Registry::LeasePart(
    const v1::Register& request, absl::Time now) {
  const bool wants_part = options_.shares_corpus
                              ? !Has(request, "loop.own_part")
                              : request.wants_part();
  if (!wants_part || !options_.dataset.empty()) return std::nullopt;
  if (options_.parts == 0) {
    return absl::FailedPreconditionError(
        "the run has no data.train to partition: give the client its own data "
        "with --data");
  }
  const auto own = part_of_.find(request.name());
  int32_t part;
  if (own != part_of_.end()) {
    part = own->second;
    if (request.has_part() && request.part() != part) {
      return absl::FailedPreconditionError(
          absl::StrCat("partition ", request.part(), " was requested, but '",
                       request.name(), "' has had partition ", part,
                       " since it first registered: request that partition, or "
                       "use a different name"));
    }
    yielded_.erase(part);
    return part;
  }
  if (request.has_part()) {
    part = request.part();
    if (part < 0 || part >= options_.parts) {
      return absl::InvalidArgumentError(absl::StrCat(
          "partition ", part, " does not exist: the run has ", options_.parts,
          " partitions, 0 to ", options_.parts - 1));
    }
    const auto yielded = yielded_.find(part);
    const bool free = yielded == yielded_.end() ? !owner_of_.contains(part)
                                                : yielded->second <= now;
    if (!free) return PartsTaken(part, now);
  } else {
    while (owner_of_.count(lowest_free_part_)) ++lowest_free_part_;
    part = lowest_free_part_;
    if (part >= options_.parts) {
      const auto free = std::find_if(
          yielded_.begin(), yielded_.end(),
          [now](const auto& entry) { return entry.second <= now; });
      if (free == yielded_.end()) return PartsTaken(std::nullopt, now);
      part = free->first;
    }
  }
  GivePart(part, request.name());
  return part;
}

void Registry::GivePart(int32_t part, const std::string& name) {
  if (yielded_.erase(part) > 0) part_of_.erase(owner_of_[part]);
  part_of_[name] = part;
  owner_of_[part] = name;
}

std::vector<Client*> Registry::SortParts() {
  std::vector<Client*> by_name;
  std::vector<int32_t> parts;
  for (const auto& [name, part] : part_of_) {
    Client* const client = Find(name);
    if (client == nullptr || !client->part_may_change) continue;
    by_name.push_back(client);
    parts.push_back(part);
  }
  std::sort(parts.begin(), parts.end());
  std::vector<Client*> changed;
  for (size_t i = 0; i < parts.size(); ++i) {
    if (by_name[i]->part == parts[i]) continue;
    by_name[i]->part = parts[i];
    GivePart(parts[i], by_name[i]->name);
    changed.push_back(by_name[i]);
  }
  return changed;
}

absl::Status Registry::PartsTaken(std::optional<int32_t> part, absl::Time now) {
  const std::string taken =
      part ? absl::StrCat("partition ", *part, " belongs to '",
                          owner_of_[*part], "'")
           : absl::StrCat("all ", options_.parts,
                          " partitions are already assigned");
  const auto wanted = [part](int32_t other) { return !part || *part == other; };
  const std::pair<const int32_t, absl::Time>* first = nullptr;
  for (const auto& entry : yielded_) {
    if (!wanted(entry.first)) continue;
    if (first == nullptr || entry.second < first->second) first = &entry;
  }
  if (first != nullptr) {
    return absl::UnavailableError(absl::StrCat(
        taken, "; '", owner_of_[first->first],
        "' has left, and its partition becomes free in ",
        absl::FormatDuration(absl::Ceil(first->second - now, absl::Seconds(1))),
        " unless it reconnects"));
  }
  for (const auto& [name, client] : clients_) {
    if (client->session == 0 && client->part && wanted(*client->part)) {
      return absl::UnavailableError(absl::StrCat(
          taken, "; '", name,
          "' has lost its connection, so its partition may become free soon"));
    }
  }
  return absl::FailedPreconditionError(absl::StrCat(
      taken, part ? ": request another partition, or use --data part:auto"
             : options_.shares_corpus
                 ? ": the run has more sites than loop.parts; a site with its "
                   "own data sets PARLEY_PARTS=1"
                 : ": raise data.partition.parts, or start fewer clients"));
}

void Registry::Yield(const std::string& name, absl::Time from) {
  const auto part = part_of_.find(name);
  if (part != part_of_.end()) yielded_.insert_or_assign(part->second, from);
}

std::string Registry::TokenOf(const Client& client) const {
  const std::string text =
      absl::StrCat(options_.run.size(), ":", options_.run, ":", options_.term,
                   ":", client.name, ":", client.incarnation);
  unsigned char digest[EVP_MAX_MD_SIZE];
  unsigned int size = 0;
  HMAC(EVP_sha256(), options_.token_key.data(),
       static_cast<int>(options_.token_key.size()),
       reinterpret_cast<const unsigned char*>(text.data()), text.size(), digest,
       &size);
  return std::string(reinterpret_cast<char*>(digest), size);
}

bool Registry::Asks(const v1::Register& request) const {
  return CheckAsked(options_.cohort, options_.dataset, request).ok();
}

Client* Registry::Find(absl::string_view name) {
  const auto it = clients_.find(name);
  return it == clients_.end() ? nullptr : it->second.get();
}

Client* Registry::FindByToken(absl::string_view name, absl::string_view token) {
  Client* client = Find(name);
  if (client == nullptr || client->token.size() != token.size() ||
      CRYPTO_memcmp(client->token.data(), token.data(), token.size()) != 0) {
    return nullptr;
  }
  return client;
}

void Registry::Renew(Client& client, absl::Time now) {
  client.lease_end = now + options_.lease;
}

void Registry::Disconnect(Client& client, absl::Time now) {
  client.session = 0;
  if (client.quiet) Renew(client, now);
}

void Registry::Remove(const std::string& name) {
  const Client* const client = Find(name);
  if (client != nullptr && client->is_device && client->part &&
      !client->part_may_change) {
    part_of_.erase(name);
    owner_of_.erase(*client->part);
    lowest_free_part_ = std::min(lowest_free_part_, *client->part);
  }
  clients_.erase(name);
}

const Client* Registry::NextExpired(absl::Time now) {
  while (!expiries_.empty() && expiries_.top().when <= now) {
    Expiry entry = expiries_.top();
    expiries_.pop();
    const Client* client = Find(entry.name);
    if (client == nullptr || client->serial != entry.serial) continue;  // left
    entry.when = client->lease_end;
    if (client->lease_end <= now) {
      const absl::Time last = client->lease_end + kMaxQuiet;
      if (!client->quiet || client->session == 0 || last <= now) return client;
      entry.when = std::min(last, now + options_.lease);
    }
    expiries_.push(std::move(entry));
  }
  return nullptr;
}

void Registry::MarkLost(const std::string& name) {
  if (lost() < options_.max_clients) lost_.insert(name);
}

void Registry::TellCertificates(v1::RunStatus* status) {
  for (v1::ClientStatus& row : *status->mutable_client()) {
    const Client* const client = Find(row.name());
    if (client != nullptr && client->session != 0 && !client->is_device &&
        client->certificate_end < absl::InfiniteFuture()) {
      row.set_certificate_end(absl::ToUnixSeconds(client->certificate_end));
    }
  }
}

absl::Time Registry::NextExpiry() const {
  return expiries_.empty() ? absl::InfiniteFuture() : expiries_.top().when;
}

}  // namespace parley

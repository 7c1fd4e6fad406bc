#include "client/privacy/key_check.h"

#include <algorithm>
#include <string>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "client/state/identity.h"
#include "client/tasks/failure_marks.h"
#include "common/base/status_macros.h"
#include "common/privacy/crypto.h"
#include "common/privacy/sum_graph.h"

namespace parley {
namespace {

std::string SignedText(const PrivacySetup& setup, absl::string_view name,
                       const v1::OneTimeKeys& keys) {
  constexpr char kDomain[] = "parley one-time keys";
  return kDomain + Transcript(kDomain)
                       .Add(setup.run)
                       .Add(setup.run_id)
                       .Add(name)
                       .Add(keys.mask_key())
                       .Add(keys.seal_key())
                       .Add(keys.min_clients())
                       .Digest();
}

absl::Status SiteRefuses(absl::string_view what, absl::string_view field) {
  return Marked(absl::FailedPreconditionError(
                    absl::StrCat(what, " (", field, " in its site file)")),
                kOverLimitMark);
}

absl::Status CheckSize(const v1::Site& site, const v1::Roster& roster) {
  if (roster.size() < kMinSumClients || roster.size() > kMaxSumClients) {
    return absl::OkStatus();  // SumMember refuses it.
  }
  const SumGraph graph = SumGraph::Of(static_cast<int32_t>(roster.size()));
  if (!graph.complete() &&
      (!site.secure_sum().sites().empty() || site.has_max_epsilon())) {
    return SiteRefuses(
        absl::StrCat("a secure sum of more than ", kMaxCompleteClients,
                     " clients relies on an honest coordinator, so cohort.max "
                     "must be at most ",
                     kMaxCompleteClients, " for this site"),
        site.has_max_epsilon() ? "max_epsilon" : "secure_sum.sites");
  }
  const int32_t most = graph.complete() ? graph.size : graph.threshold;
  if (std::cmp_less(most, RequiredClients(site))) {
    return SiteRefuses(
        absl::StrCat(
            "the secure sum may hide this site's result among only ", most - 1,
            " other sites, but this site requires ", RequiredClients(site) - 1,
            site.secure_sum().sites().empty()
                ? ""
                : "; to go on without a site, name the others with --site"),
        site.secure_sum().sites().empty()
            ? "secure_sum.min_other_sites"
            : "pins, or secure_sum.min_other_sites");
  }
  return absl::OkStatus();
}

}  // namespace

uint32_t RequiredClients(const v1::Site& site) {
  return std::max<uint32_t>(kMinSumClients - 1,
                            site.secure_sum().min_other_sites()) +
         1;
}

absl::StatusOr<v1::OneTimeKeys> SignKeys(const PrivacySetup& setup,
                                         v1::OneTimeKeys keys) {
  if (setup.identity == nullptr) return keys;
  PARLEY_ASSIGN_OR_RETURN(
      Identity::Signed proof,
      setup.identity->Sign(SignedText(setup, setup.client, keys)));
  keys.set_certificate(std::move(proof.certificate));
  keys.set_signature(std::move(proof.signature));
  return keys;
}

absl::Status CheckRoster(const PrivacySetup& setup, const v1::Roster& roster) {
  PARLEY_RETURN_IF_ERROR(CheckSize(setup.site, roster));
  const auto& pinned = setup.site.secure_sum().sites();
  for (const v1::Roster::Member& member : roster.members()) {
    const std::string& name = member.name();
    PARLEY_RETURN_IF_ERROR(CheckClientName(name));
    if (name == setup.client) continue;
    absl::StatusOr<std::string> key = "";
    if (setup.identity != nullptr) {
      const v1::OneTimeKeys& keys = member.keys();
      key = setup.identity->Verify(name, SignedText(setup, name, keys),
                                   {keys.certificate(), keys.signature()});
    }
    if (!key.ok()) {
      return absl::InvalidArgumentError(
          absl::StrCat("this client refuses the secure sum, because it cannot "
                       "verify the keys of ",
                       name, ": ", key.status().message()));
    }
    const auto matches = [&](const v1::PinnedSite& site) {
      return site.name() == name && absl::EqualsIgnoreCase(site.key(), *key);
    };
    if (!pinned.empty() && absl::c_none_of(pinned, matches)) {
      return SiteRefuses(
          absl::StrCat("the secure sum includes ", name, " with the key ", *key,
                       ", which this site has not pinned"),
          "secure_sum.sites");
    }
  }
  return absl::OkStatus();
}

}  // namespace parley

#include "modules/statistics/cli/ask_sites.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "absl/time/clock.h"
#include "common/base/flags.h"
#include "common/base/status_macros.h"
#include "common/config/overrides.h"
#include "common/config/run_queries.h"
#include "common/config/run_text.h"
#include "common/config/workload.h"
#include "common/features/rules/offered_datasets.h"
#include "common/features/rules/wanted_clients.h"
#include "common/report/run_status.h"
#include "common/report/site_status.h"
#include "common/wire/failure.h"
#include "modules/governance/rules/study_plan.h"
#include "modules/statistics/cli/plan_advice.h"
#include "modules/statistics/rules/workloads.h"
#include "modules/tables/cli/check_queries.h"
#include "tools/shared/await_run.h"
#include "tools/shared/command.h"
#include "tools/shared/coordinator_connection.h"

namespace parley {
namespace {

constexpr size_t kMaxNamedSites = 100;  // The limit of cohort.clients.
constexpr int64_t kSecondsToReconnect = 15;
constexpr absl::Duration kSlowRun = absl::Seconds(5);
// After an outage of the coordinator, its sites retry only now and then.
constexpr absl::Duration kSitesReturnWithin = absl::Seconds(60);

// A site may be disconnected for a moment between two runs.
bool IsAvailable(const v1::SiteStatus& site) {
  return IsSiteUp(site) || site.state() == kSiteDisconnected;
}

bool OffersData(const v1::SiteStatus& site, const std::string& dataset) {
  if (dataset.empty()) return !site.only_datasets();
  if (dataset == kPlannedDataset) return true;
  return std::ranges::any_of(
      site.datasets(), [&](const auto& one) { return one.name() == dataset; });
}

// A queue adds a secure sum only to a run that needs at least three sites.
int32_t FewestSites(const v1::RunConfig& config,
                    int32_t with_certificates = 0) {
  const bool gets_secure_sum = with_certificates >= 3 &&
                               !config.has_privacy() &&
                               config.no_secure_sum().empty();
  return config.privacy().has_secure_sum() || gets_secure_sum ? 3 : 1;
}

// A description does without the sites that refuse it, and names them.
bool OmitsRefusingSites(const v1::RunConfig& config) {
  return Describes(config) && !Validates(config);
}

std::string DataText(const std::string& dataset) {
  if (dataset == kPlannedDataset) return "tables for the plan's query";
  return dataset.empty() ? "data outside a named data set"
                         : absl::StrCat("the data set ", dataset);
}

absl::Status NobodyOffers(const v1::ListSitesReply& known,
                          const std::string& dataset) {
  std::set<std::string> offers;
  for (const v1::SiteStatus& site : known.site()) {
    if (!IsAvailable(site)) continue;
    for (const auto& one : site.datasets()) {
      offers.insert("use --dataset " + one.name());
    }
    if (!site.only_datasets()) offers.insert("omit --dataset");
  }
  if (offers.empty()) {
    return absl::FailedPreconditionError(absl::StrCat(
        std::ranges::any_of(known.site(), IsAvailable)
            ? "no connected site offers a table"
            : "no site is connected",
        "; see parley sites, or wait for N sites with --min-sites N"));
  }
  return absl::FailedPreconditionError(
      absl::StrCat("no connected site offers ", DataText(dataset), "; ",
                   absl::StrJoin(offers, " or ")));
}

// Returns a message if a site that the run names is gone, or else "".
std::string WhoIsGone(CoordinatorConnection& coordinator,
                      const v1::Cohort& cohort) {
  const auto known = coordinator.Call(&AdminClient::ListSites);
  if (!known.ok()) return "";  // AwaitRun reports a coordinator that is gone.
  for (const v1::SiteStatus& site : known->site()) {
    if (!IsAvailable(site) &&
        known->now() - site.last_contact() >= kSecondsToReconnect &&
        std::ranges::count(cohort.clients(), site.name()) > 0) {
      return absl::StrCat("site ", site.name(), " is no longer connected");
    }
  }
  return "";
}

// The user has never seen the run file, so its errors should name the flags.
std::string InTermsOfFlags(absl::string_view errors) {
  std::vector<std::string> lines = absl::StrSplit(errors, '\n');
  for (std::string& line : lines) {
    if (!line.starts_with("/fit:") && !line.starts_with("/describe:")) continue;
    line =
        absl::StrReplaceAll(line.substr(line.find(' ') + 1),
                            {{"cohort.min is", "the number of sites is"},
                             {"data.formula", "the formula"},
                             {"data.where", "--where"},
                             {"describe.validation.horizon", "--horizon"},
                             {"describe.validation.thresholds", "--threshold"},
                             {"local.newton.cluster", "--cluster"},
                             {"local.newton.horizons", "--horizon"},
                             {"local.newton.lacking", "--lacking"},
                             {"local.newton.by_site", "--by-site"},
                             {"local.newton.hazards_test", "--hazards-test"},
                             {"privacy.secure_sum", "--secure-sum"}});
  }
  return absl::StrJoin(lines, "\n");
}

// Follows the run until it ends, and stops it if it is hopeless.
absl::Status AwaitAnswer(CoordinatorConnection& coordinator,
                         const v1::SubmitReply& submitted,
                         const v1::Cohort& cohort, int64_t spare,
                         const EventPrinter& events) {
  const absl::Time slow = absl::Now() + kSlowRun;
  absl::Time sites_due = slow;
  // AwaitRun's connection must not be replaced while it is in use.
  CoordinatorConnection for_sites(coordinator.target());
  std::string obstacle, shown;
  const auto on_event = [&](const WaitEvent& event) {
    events.ConnectionChange(event);
    if (event.kind == WaitEvent::kReconnected) {
      sites_due = absl::Now() + kSitesReturnWithin;
    }
    const v1::RunStatus& status = event.status;
    if (event.kind != WaitEvent::kStatus || HasEnded(status.state()))
      return true;
    obstacle = WhyHopeless(status, cohort.min(), spare);
    if (obstacle.empty() && absl::Now() >= sites_due &&
        status.awaited() > spare) {
      obstacle = WhoIsGone(for_sites, cohort);
    }
    if (!obstacle.empty()) return false;
    const bool is_queued =
        status.state() == v1::QUEUED && submitted.position() > 0;
    if ((absl::Now() >= slow || is_queued || IsHeld(status)) &&
        !status.detail().empty() && status.detail() != shown) {
      shown = status.detail();
      events.Waiting(submitted.run(), shown);
    }
    return true;
  };
  PARLEY_ASSIGN_OR_RETURN(const v1::RunStatus last,
                          AwaitRun(coordinator, submitted.run(), on_event));
  if (HasEnded(last.state())) return OutcomeOf(last);
  const auto stopped =
      coordinator.Call(&AdminClient::Stop, submitted.run(), obstacle);
  return absl::FailedPreconditionError(
      absl::StrCat("run ", submitted.run(), " cannot finish: ", obstacle,
                   stopped.ok() ? "" : "\nit could not be stopped: ",
                   stopped.status().message()));
}

}  // namespace

absl::StatusOr<v1::ListSitesReply> ListSettledSites(
    CoordinatorConnection& coordinator) {
  constexpr int64_t kReturnSeconds = 5;
  const absl::Time end = absl::Now() + absl::Seconds(kReturnSeconds);
  while (true) {
    PARLEY_ASSIGN_OR_RETURN(v1::ListSitesReply known,
                            coordinator.Call(&AdminClient::ListSites));
    const auto has_just_left = [&known](const v1::SiteStatus& site) {
      return site.state() == kSiteLeft &&
             known.now() - site.last_contact() < kReturnSeconds;
    };
    if (std::ranges::none_of(known.site(), has_just_left) || absl::Now() > end)
      return known;
    absl::SleepFor(absl::Milliseconds(50));
  }
}

absl::StatusOr<int64_t> ChooseSites(const v1::ListSitesReply& known,
                                    v1::RunConfig& config, Warnings& warnings) {
  const std::string dataset = WantedOffer(config);
  v1::Cohort& cohort = *config.mutable_cohort();
  const std::set<std::string> named(cohort.clients().begin(),
                                    cohort.clients().end());
  std::set<std::string> chosen;
  int32_t with_certificates = 0;
  for (const v1::SiteStatus& site : known.site()) {
    if (!OffersData(site, dataset)) continue;
    if (!named.empty() && !named.contains(site.name())) continue;
    if (IsAvailable(site)) {
      chosen.insert(site.name());
      with_certificates += site.certificate_end() > 0;
    } else if (cohort.has_min()) {
      warnings.push_back(PrivateWarning(
          kSiteLeftOut, site.name(), "site ", site.name(),
          " is left out, because it is not connected (its state is \"",
          site.state(), "\")"));
    } else {
      return absl::FailedPreconditionError(absl::StrCat(
          "site ", site.name(), " is not connected (its state is \"",
          site.state(),
          "\"); try again when it is back, or go on without it by naming the "
          "other sites with --site or their number with --min-sites"));
    }
  }
  const auto count = static_cast<int32_t>(chosen.size());
  // If it names no data set, it also waits for a first site.
  if (OmitsRefusingSites(config) && !cohort.has_min() && named.empty() &&
      (count > 0 ||
       (dataset.empty() && std::ranges::none_of(known.site(), IsAvailable)))) {
    cohort.set_min(FewestSites(config, with_certificates));
  }
  if (cohort.has_min()) {
    if (!OmitsRefusingSites(config))
      cohort.set_min(std::max(cohort.min(), count));
    if (count > cohort.min()) cohort.set_expected(count);
    return std::max(0, count - cohort.min());
  }
  for (const std::string& name : named) {
    if (chosen.contains(name)) continue;
    return absl::FailedPreconditionError(
        absl::StrCat("site ", name, " is not connected, or does not offer ",
                     DataText(dataset), "; see parley sites"));
  }
  if (chosen.empty()) return NobodyOffers(known, dataset);
  cohort.set_min(count);
  if (chosen.size() <= kMaxNamedSites) {
    cohort.mutable_clients()->Assign(chosen.begin(), chosen.end());
  }
  return 0;
}

bool IsHeld(const v1::RunStatus& status) {
  return std::ranges::any_of(status.client(), [](const auto& client) {
    return client.state() == "waiting";
  });
}

std::string WhyHopeless(const v1::RunStatus& status, int64_t needed,
                        int64_t spare) {
  std::map<std::string, std::vector<std::string>> by_reason;
  int64_t failed = 0;
  for (const v1::ClientStatus& client : status.client()) {
    if (client.state() != "failed") continue;
    by_reason[client.reason()].push_back(client.name());
    ++failed;
  }
  if (failed > spare) {
    return absl::StrJoin(by_reason, "\n", [](std::string* out, const auto& it) {
      absl::StrAppend(out, absl::StrJoin(it.second, ", "), ": ", it.first);
    });
  }
  // The sites' data contradict each other, or a site has been lost for long.
  const bool conflict = status.no_client_fits() && status.clients() >= needed;
  const bool lost = status.blocked() && failed == 0 && !IsHeld(status);
  return conflict || lost ? status.detail() : "";
}

absl::Status OutcomeOf(const v1::RunStatus& end) {
  if (end.state() == v1::FINISHED) return absl::OkStatus();
  return end.state() == v1::STOPPED
             ? absl::CancelledError(FormatEnd(end))
             : WithCause(absl::AbortedError(FormatEnd(end)),
                         end.cause().code());
}

absl::StatusOr<std::string> AskSites(const AdminTarget& target,
                                     v1::RunConfig config,
                                     const std::vector<std::string>& sets,
                                     const EventPrinter& events) {
  CoordinatorConnection coordinator(target);
  // The overrides may choose sites. The coordinator reports the invalid ones.
  for (const std::string& set : sets) ApplyOverride(set, &config).IgnoreError();
  const v1::Cohort& cohort = *config.mutable_cohort();
  const bool had_min = cohort.has_min();
  ApplyPlan(config);
  if (!had_min) config.mutable_cohort()->clear_min();
  const auto known = ListSettledSites(coordinator);
  int64_t spare = 0;
  if (!cohort.label().empty() ||
      !std::ranges::all_of(cohort.clients(), IsClientName)) {
    // Only the coordinator can tell which sites match.
    if (OmitsRefusingSites(config)) spare = kMaxNamedSites;
    if (!cohort.has_min()) {
      config.mutable_cohort()->set_min(
          std::max(cohort.clients_size(), FewestSites(config)));
    }
  } else {
    PARLEY_RETURN_IF_ERROR(known.status());
    Warnings warnings;
    PARLEY_ASSIGN_OR_RETURN(spare, ChooseSites(*known, config, warnings));
    for (const Warning& warning : warnings) events.Warn(warning);
  }
  if (known.ok())
    PARLEY_RETURN_IF_ERROR(CheckPlannedQueries(config, *known, events));
  v1::SubmitRequest request;
  request.set_text(PrintRun(config));
  request.set_path(Describes(config) ? "/describe" : "/fit");
  request.set_folder("/");
  request.mutable_sets()->Assign(sets.begin(), sets.end());
  PARLEY_ASSIGN_OR_RETURN(const v1::SubmitReply reply,
                          coordinator.Call(&AdminClient::Submit, request));
  events.Submitted(reply.run());
  PARLEY_RETURN_IF_ERROR(
      AwaitAnswer(coordinator, reply, cohort, spare, events));
  return reply.run();
}

int ComplainOfRun(const absl::Status& status, const v1::StudyPlan& plan) {
  const bool invalid = absl::IsInvalidArgument(status);
  std::string text = invalid ? InTermsOfFlags(status.message())
                             : std::string(status.message());
  if (!plan.name().empty() && !absl::IsCancelled(status)) {
    absl::StrAppend(&text, "\n", AdviceOutsidePlan(plan));
  }
  return Complain(absl::Status(status.code(), text), invalid ? kExitUsage
                                                     : absl::IsCancelled(status)
                                                         ? kExitStopped
                                                         : kExitFailed);
}

}  // namespace parley

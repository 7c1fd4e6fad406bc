// Reads and checks a site's file.
#include <algorithm>
#include <cmath>
#include <filesystem>
#include <map>
#include <set>
#include <system_error>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "client/session/hooks.h"
#include "client/session/site.h"
#include "client/session/site_apps.h"
#include "client/session/site_hours.h"
#include "client/state/identity.h"
#include "client/state/ledger.h"
#include "common/base/nearest.h"
#include "common/base/status_macros.h"
#include "common/config/complaints.h"
#include "common/config/config_errors.h"
#include "common/config/config_text.h"
#include "common/config/hooks.h"
#include "common/config/ranges.h"

namespace parley {
namespace {

constexpr int kFewestOtherSites = 2;
constexpr double kDefaultSiteDelta = 1e-5;
constexpr double kMinMegabits = 0.001;

std::vector<std::string> KnownModels() {
  const google::protobuf::OneofDescriptor& kind =
      *v1::Model::descriptor()->FindOneofByName("kind");
  std::vector<std::string> names;
  for (int i = 0; i < kind.field_count(); ++i) {
    names.emplace_back(kind.field(i)->name());
  }
  return names;
}

bool IsKeyFingerprint(absl::string_view text) {
  return absl::ConsumePrefix(&text, "sha256:") && text.size() == 64 &&
         text.find_first_not_of("0123456789abcdef") == text.npos;
}

void CheckSiteSecureSum(const v1::SiteSecureSum& sum, Complaints& complaints) {
  const int others =
      sum.has_min_other_sites() ? sum.min_other_sites() : kFewestOtherSites;
  if (others < kFewestOtherSites) {
    complaints.Value(
        "secure_sum.min_other_sites",
        absl::StrCat("is ", others, ": must be >= ", kFewestOtherSites,
                     ", because a single other site could "
                     "subtract its own update from the sum"));
  }
  std::set<std::string> names;
  std::map<std::string, std::string> owners;  // by key
  for (int i = 0; i < sum.sites_size(); ++i) {
    const v1::PinnedSite& pin = sum.sites(i);
    const std::string path = absl::StrCat("secure_sum.sites[", i, "]");
    names.insert(pin.name());
    if (const absl::Status name = CheckClientName(pin.name()); !name.ok()) {
      complaints.Value(path + ".name",
                       absl::StrCat("is invalid: ", name.message()));
    }
    const std::string& owner =
        owners.emplace(pin.key(), pin.name()).first->second;
    if (!IsKeyFingerprint(pin.key())) {
      complaints.Value(
          path + ".key",
          absl::StrCat("is \"", pin.key(),
                       "\": must be \"sha256:\" and 64 lower-case hexadecimal "
                       "digits, as `parley certs fingerprint` prints them"));
    } else if (owner != pin.name()) {
      complaints.Value(path + ".key",
                       absl::StrCat("is also the key of ", owner,
                                    ": each site must have its own key"));
    }
  }
  if (!names.empty() && std::ssize(names) < others) {
    complaints.Conflict(
        "secure_sum.sites[0]",
        absl::StrCat("begins a list of only ", names.size(),
                     names.size() == 1 ? " site" : " sites",
                     ", but min_other_sites is ", others,
                     ", so no run could be accepted; pin more sites"));
  }
}

void CheckSiteBudget(const v1::Site& site, Complaints& complaints) {
  const double epsilon = site.max_epsilon();
  if (site.has_max_epsilon() && !(epsilon > 0 && std::isfinite(epsilon))) {
    complaints.Value("max_epsilon",
                     absl::StrCat("is ", FormatNumber(epsilon),
                                  ": must be > 0; omit it for no limit"));
  }
  if (site.has_delta() && !(site.delta() > 0 && site.delta() < 1)) {
    complaints.Value("delta", absl::StrCat("is ", FormatNumber(site.delta()),
                                           ": must be > 0 and < 1"));
  }
  if (site.has_max_epsilon()) return;
  constexpr char kNoEffect[] =
      "has no effect without max_epsilon; set max_epsilon, or remove it";
  if (site.has_delta()) complaints.Conflict("delta", kNoEffect);
  if (site.approve_exact_analyses()) {
    complaints.Conflict("approve_exact_analyses", kNoEffect);
  }
}

// `path` is that of the site's file, followed by ".NAME" for a data set.
absl::Status ResolveBudget(const std::string& path, v1::Site* site) {
  if (site->has_max_epsilon() && !site->has_delta()) {
    site->set_delta(kDefaultSiteDelta);
  }
  if (!site->has_max_epsilon() && site->ledger().empty()) {
    // The default ledger stays in use if the limit is lifted, unless it is kept
    // for persons: a ledger counts them only with max_epsilon.
    const absl::StatusOr<LedgerAccounts> kept =
        Ledger::Read(path + kLedgerSuffix);
    if (!kept.ok() || !kept->budget().unit_column().empty()) {
      return absl::OkStatus();
    }
  }
  std::error_code error;
  const std::filesystem::path file = std::filesystem::absolute(path, error);
  if (error) {
    return absl::FailedPreconditionError(absl::StrCat(
        path, ": cannot determine the ledger's path: ", error.message()));
  }
  site->set_ledger(site->ledger().empty()
                       ? file.string() + kLedgerSuffix
                       : (file.parent_path() / site->ledger()).string());
  return absl::OkStatus();
}

std::vector<Problem> CheckSite(const v1::Site& site) {
  std::vector<Problem> problems;
  Complaints complaints(&problems);
  const std::vector<std::string> known = KnownModels();
  for (int i = 0; i < site.models_size(); ++i) {
    const std::string& name = site.models(i);
    if (std::find(known.begin(), known.end(), name) == known.end()) {
      complaints.Value(
          absl::StrCat("models[", i, "]"),
          absl::StrCat("is unknown: ", NoSuch("Model", "kind", name, known)));
    }
  }
  const auto at_least_1 = [&](const char* field, bool given, int64_t value) {
    if (!given || value >= 1) return;
    complaints.Value(
        field,
        absl::StrCat("is ", value, ": must be >= 1; omit it for no limit"));
  };
  at_least_1("max_parameters", site.has_max_parameters(),
             site.max_parameters());
  at_least_1("max_local_steps", site.has_max_local_steps(),
             site.max_local_steps());
  at_least_1("max_update_bytes", site.has_max_update_bytes(),
             site.max_update_bytes());
  at_least_1("min_rows", site.has_min_rows(), site.min_rows());
  if (site.has_max_leverage() &&
      !(site.max_leverage() > 0 && site.max_leverage() <= 1)) {
    complaints.Value("max_leverage",
                     absl::StrCat("is ", FormatNumber(site.max_leverage()),
                                  ": must be > 0 and <= 1"));
  }
  for (const auto& [field, invalid] :
       {std::pair("max_query_minutes", site.has_max_query_minutes() &&
                                           !(site.max_query_minutes() > 0)),
        std::pair("max_query_megabytes", site.has_max_query_megabytes() &&
                                             site.max_query_megabytes() < 1),
        std::pair("max_query_rows",
                  site.has_max_query_rows() && site.max_query_rows() < 1)}) {
    if (invalid) complaints.Value(field, "must be > 0");
  }
  const double minutes = site.max_task_minutes();
  if (site.has_max_task_minutes() && !(minutes > 0 && std::isfinite(minutes))) {
    complaints.Value("max_task_minutes",
                     absl::StrCat("is ", FormatNumber(minutes),
                                  ": must be > 0; omit it for no limit"));
  }
  if (const double rows = site.min_rows_per_term();
      site.has_min_rows_per_term() && !(rows > 0 && std::isfinite(rows))) {
    complaints.Value("min_rows_per_term",
                     absl::StrCat("is ", FormatNumber(rows),
                                  ": must be > 0; omit it for no limit"));
  }
  if (const double rate = site.max_megabits_per_second();
      site.has_max_megabits_per_second() &&
      !(rate >= kMinMegabits && std::isfinite(rate))) {
    complaints.Value("max_megabits_per_second",
                     absl::StrCat("is ", FormatNumber(rate), ": must be >= ",
                                  kMinMegabits, "; omit it for no limit"));
  }
  for (int i = 0; i < site.submitters_size(); ++i) {
    complaints.NotEmpty(absl::StrCat("submitters[", i, "]"),
                        site.submitters(i));
  }
  if (!site.notify().empty()) {
    complaints.NotEmpty("notify[0]", site.notify(0));
    if (!HoldsRuns(site)) {
      complaints.Conflict("notify[0]",
                          "has no effect, because this site holds no runs; add "
                          "approval {}, or remove it");
    }
  }
  v1::Site rules = site;
  rules.mutable_resolved()->set_disclosure_off(true);
  if (site.disclosure().off() && StatesDisclosureRule(rules)) {
    complaints.Conflict("disclosure.off",
                        "turns off min_rows, max_leverage and similar_rows "
                        "too; remove either them or it");
  }
  if (site.has_resolved()) complaints.Value("resolved", "cannot be set");
  const TrainingHours hours(site, &complaints);
  CheckSiteSecureSum(site.secure_sum(), complaints);
  CheckSiteBudget(site, complaints);
  HooksOf<SessionHooks>().datasets.check(site, complaints);
  CheckSiteApps(site, complaints);
  const auto check_limits = [&problems](const char* field, const auto& offers) {
    for (int i = 0; i < offers.size(); ++i) {
      std::vector<Problem> own = CheckSite(offers[i].limits());
      if (offers[i].limits().disclosure().off())
        Complaints(&own).Value("disclosure.off",
                               "can be set only for the whole site");
      for (Problem& problem : own) {
        problem.path.insert(0, absl::StrCat(field, "[", i, "].limits."));
        problems.push_back(std::move(problem));
      }
    }
  };
  check_limits("dataset", site.dataset());
  check_limits("app", site.app());
  return problems;
}

absl::Status ResolveDatasets(const std::string& path, v1::Site& site) {
  const auto normal = [](const std::string& file) {
    std::error_code ignored;
    return std::filesystem::weakly_canonical(file, ignored).string();
  };
  std::error_code ignored;
  const std::string folder =
      std::filesystem::absolute(path, ignored).parent_path().lexically_normal();
  if (!site.copies().empty())
    site.set_copies((std::filesystem::path(folder) / site.copies()).string());
  for (v1::SiteApp& app : *site.mutable_app())
    app.mutable_resolved()->set_working_folder(folder);
  std::map<std::string, const v1::Site*> users;  // By their ledger.
  if (!site.ledger().empty()) users[normal(site.ledger())] = &site;
  for (v1::SiteDataset& dataset : *site.mutable_dataset()) {
    PARLEY_RETURN_IF_ERROR(
        HooksOf<SessionHooks>().datasets.resolve(folder, dataset));
    v1::Site& limits = *dataset.mutable_limits();
    PARLEY_RETURN_IF_ERROR(ResolveBudget(path + "." + dataset.name(), &limits));
    if (limits.ledger().empty()) continue;
    const v1::Site& first =
        *users.emplace(normal(limits.ledger()), &limits).first->second;
    if (&first == &site || first.max_epsilon() != limits.max_epsilon() ||
        first.delta() != limits.delta() ||
        first.unit_column() != limits.unit_column()) {
      return absl::InvalidArgumentError(absl::StrCat(
          path, ": the data set \"", dataset.name(), "\" has the ledger ",
          limits.ledger(),
          " of another budget; only data sets with the same max_epsilon, delta "
          "and unit_column may share a ledger"));
    }
    limits.set_ledger(first.ledger());
  }
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<v1::Site> LoadSite(const std::string& path) {
  PARLEY_ASSIGN_OR_RETURN(const std::string text, ReadConfigFile(path));
  PARLEY_RETURN_IF_ERROR(CheckConfigText(text, path));
  const ConfigText parsed =
      ConfigText::Parse(text, v1::Site::default_instance());
  v1::Site site;
  site.CopyFrom(parsed.message());
  ConfigErrors errors(path, parsed);
  for (const Problem& problem : HooksOf<RunHooks>().find_unavailable(site))
    errors.AddProblem(problem);
  for (const Problem& problem : CheckSite(site)) errors.AddProblem(problem);
  PARLEY_RETURN_IF_ERROR(errors.ToStatus());
  if (site.disclosure().off()) {
    site.clear_disclosure();
    site.mutable_resolved()->set_disclosure_off(true);
  }
  PARLEY_RETURN_IF_ERROR(ResolveBudget(path, &site));
  PARLEY_RETURN_IF_ERROR(ResolveDatasets(path, site));
  if (const std::string& folder = site.approval().folder(); !folder.empty()) {
    site.mutable_approval()->set_folder(
        (std::filesystem::path(path).parent_path() / folder).string());
  }
  if (!site.notify().empty() && site.notify(0).find('/') != std::string::npos) {
    site.set_notify(
        0,
        (std::filesystem::path(path).parent_path() / site.notify(0)).string());
  }
  return site;
}

}  // namespace parley

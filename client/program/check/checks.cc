// The checks of the site's own files and libraries.
#include "client/program/check/checks.h"

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <variant>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "client/program/app_trainer.h"
#include "client/program/hooks.h"
#include "client/session/hooks.h"
#include "client/session/run_data.h"
#include "client/session/site.h"
#include "client/state/identity.h"
#include "client/state/ledger.h"
#include "common/base/status_macros.h"
#include "common/data/source.h"
#include "common/files/output.h"
#include "common/rpc/member_client.h"
#include "common/rpc/tls/key_material.h"
#include "common/rpc/tls/openssl_ptr.h"
#include "common/setup/own_data_form.h"
#include "common/wire/failure.h"

namespace parley {
namespace {

constexpr char kDataCheck[] = "data";

bool PathExists(const std::string& path) {
  std::error_code error;
  return std::filesystem::exists(path, error);
}

void CheckSiteFile(const ClientSettings& settings, CheckReport& report) {
  constexpr char kCheck[] = "site file";
  if (settings.site_file.empty()) {
    return report.Pass(kCheck,
                       "none; without --site-file, any run is accepted");
  }
  const absl::StatusOr<v1::Site> site = LoadSite(settings.site_file);
  if (!site.ok()) {
    return report.Fail(kCheck, site.status().message(),
                       "correct the file that --site-file names");
  }
  std::vector<const v1::Site*> all = {&settings.session.site};
  for (const v1::SiteDataset& dataset : settings.session.site.dataset()) {
    all.push_back(&dataset.limits());
  }
  for (const v1::Site* limits : all) {
    if (const std::string& ledger = limits->ledger(); !ledger.empty()) {
      absl::Status usable = CheckOutputFile(ledger);
      if (usable.ok() && PathExists(ledger)) {
        usable = Ledger::Read(ledger).status();
      }
      if (!usable.ok()) {
        return report.Fail(kCheck, usable.message(),
                           "make the privacy ledger writable for this user, or "
                           "restore it if it is damaged");
      }
    }
    if (const std::string& folder = limits->approval().folder();
        !folder.empty()) {
      if (const absl::Status usable = CheckOutputFolder(folder); !usable.ok()) {
        return report.Fail(
            kCheck, usable.message(),
            "make the folder for approvals writable for this user");
      }
    }
  }
  report.Pass(kCheck, absl::StrCat(settings.site_file, " is valid"));
}

// `spec` has a valid form. `origin` is the setting that it comes from.
void CheckRows(const std::string& spec, const std::string& origin,
               CheckReport& report) {
  DataSource source = {.kind = *ReadOwnDataForm(spec)};
  auto* const csv = std::get_if<CsvOptions>(&source.kind);
  if (csv != nullptr) csv->without_target = csv->target.empty();
  // This makes the fewest demands that a run can make.
  DataSource lenient = source;
  if (csv != nullptr) std::get<CsvOptions>(lenient.kind).maker = NoFeatures();
  const absl::StatusOr<SourceTargets> read = LoadTargets(lenient);
  if (origin != "--data" &&
      CauseOf(read.status()).code() == v1::Cause::NO_ROWS) {
    return report.Warn(kDataCheck, read.status().message(),
                       absl::StrCat("only a query can read ", origin));
  }
  if (!read.ok()) {
    return report.Fail(
        kDataCheck, read.status().message(),
        absl::StrCat("correct ", origin,
                     " or the file; this user must be able to read it"));
  }
  std::string finding = absl::StrCat(absl::StrJoin(PathsOf(source), ", "),
                                     " has ", read->values.size(), " rows");
  if (!read->doubts.empty()) {
    return report.Warn(
        kDataCheck,
        absl::StrCat(finding, "; ", absl::StrJoin(read->doubts, "; ")),
        absl::StrCat("check the file, and the options of ", origin));
  }
  if (csv != nullptr && !LoadTargets(source).ok()) {
    finding +=
        "; some values are text or missing, so a run file that trains on them "
        "needs data.prepare";
  }
  report.Pass(kDataCheck, finding);
}

void CheckDatasetFiles(const ClientSettings& settings, CheckReport& report) {
  v1::Site site = settings.session.site;
  const auto inspect = [&report](const v1::SiteDataset& dataset) {
    const std::string origin =
        absl::StrCat("the data set \"", dataset.name(), "\"");
    report.Pass(
        kDataCheck,
        absl::StrCat(origin,
                     dataset.hidden() ? " is hidden, and has " : " offers ",
                     dataset.columns().empty()
                         ? "its whole file"
                         : absl::StrJoin(dataset.columns(), ", ")));
    CheckRows(SpecOf(dataset), origin, report);
  };
  if (const absl::Status opened = HooksOf<SessionHooks>().datasets.open(
          settings.site_file, site, inspect);
      !opened.ok()) {
    return report.Fail(kDataCheck, opened.message(),
                       "correct the data set or its file");
  }
  if (const absl::Status opened = OpenSiteApps(site); !opened.ok()) {
    return report.Fail("app", opened.message(),
                       "correct the site file, the app or the Python packages");
  }
  for (const v1::SiteApp& app : site.app())
    report.Pass("app",
                absl::StrCat(app.folder(), " has ", app.resolved().name()));
  for (const std::string& warning : DatasetWarnings(settings)) {
    report.Warn(kDataCheck, warning, "see \"Data sets\" in docs/site-admin.md");
  }
}

void CheckDataFiles(const ClientProgram& program,
                    const ClientSettings& settings, CheckReport& report) {
  CheckDatasetFiles(settings, report);
  if (settings.session.wants_part) {
    report.Skip(kDataCheck, "each run names the data, unless --data does");
  } else if (!program.survey) {
    report.Skip(kDataCheck, "this program reads its data only for a run");
  } else if (!settings.own_data.empty()) {
    CheckRows(settings.own_data, "--data", report);
  }
}

// Returns the name under which the client would register, or an empty string if
// it would generate one.
absl::StatusOr<std::string> NameInState(const ClientSettings& settings) {
  const std::string& name = settings.session.name;
  if (settings.state.empty()) return name;
  PARLEY_RETURN_IF_ERROR(CheckOutputFolder(settings.state));
  if (!PathExists(settings.state + "/name")) return name;
  return ClientName(name, settings.state);
}

// Returns the client's name, as NameInState does.
std::string CheckStateFolder(const ClientSettings& settings,
                             CheckReport& report) {
  constexpr char kCheck[] = "state";
  const absl::StatusOr<std::string> name = NameInState(settings);
  if (!name.ok()) {
    report.Fail(kCheck, name.status().message(),
                "give --state an intact folder that this user may write to");
    return settings.session.name;
  }
  report.Pass(kCheck,
              settings.state.empty()
                  ? "none; without --state, nothing is kept across restarts"
                  : absl::StrCat(settings.state, " is writable"));
  return *name;
}

void CheckOutputFiles(const ClientSettings& settings, CheckReport& report) {
  for (const std::string& path : {settings.log, settings.peer.save_model}) {
    if (path.empty()) continue;
    if (const absl::Status status = CheckOutputFile(path); status.ok()) {
      report.Pass("output", absl::StrCat(path, " is writable"));
    } else {
      report.Fail("output", status.message(),
                  "name a file in a folder that this user may write to");
    }
  }
}

void CheckOwnCertificate(const TlsFiles& files, CheckReport& report) {
  constexpr char kCheck[] = "certificate";
  const auto keys = LoadKeys(files);
  if (!keys.ok()) {
    return report.Fail(
        kCheck, keys.status().message(),
        absl::IsUnavailable(keys.status())
            ? absl::StrCat("if the time is really ", UtcText(absl::Now()),
                           ", ask the operator for a new kit or certificate; "
                           "otherwise set this machine's clock")
            : "correct --kit or the --tls flags");
  }
  report.Pass(kCheck, (*keys)->cert.empty()
                          ? "none"
                          : "valid until " + UtcText((*keys)->end));
}

}  // namespace

int RunChecks(const ClientProgram& program, const ClientSettings& settings) {
  CheckReport report;
  report.Heading("This site");
  CheckSiteFile(settings, report);
  CheckDataFiles(program, settings, report);
  const std::string name = CheckStateFolder(settings, report);
  CheckOutputFiles(settings, report);
  HooksOf<ProgramHooks>().check_runtime(settings, report);
  CheckOwnCertificate(settings.dial.security.tls, report);
  for (const std::string& address : settings.session.servers) {
    report.Heading(absl::StrCat("Coordinator ", address));
    CheckCoordinator(address, settings.dial, name, report);
    // Such a kit begins with the address that responded last. The others may be
    // a standby's, or belong to another network.
    if (settings.given_servers.empty() &&
        ReadKit(settings.dial.security.tls.kit).value_or(Kit()).renews) {
      report.TolerateFailures();
    }
  }
  return report.Finish();
}

}  // namespace parley

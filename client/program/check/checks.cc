// The checks of the site's own files and libraries.
#include "client/program/check/checks.h"

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <variant>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "client/session/site.h"
#include "client/state/identity.h"
#include "client/state/ledger.h"
#include "common/base/status_macros.h"
#include "common/data/source.h"
#include "common/files/output.h"
#include "common/onnx/onnx_session.h"
#include "common/rpc/key_material.h"
#include "common/rpc/openssl_ptr.h"
#include "common/setup/own_data_form.h"

namespace parley {
namespace {

bool PathExists(const std::string& path) {
  std::error_code error;
  return std::filesystem::exists(path, error);
}

void CheckSiteFile(const ClientSettings& settings, CheckReport& report) {
  constexpr char kCheck[] = "site file";
  if (settings.site_file.empty()) {
    return report.Pass(kCheck, "none; without --site, any run is accepted");
  }
  const absl::StatusOr<v1::Site> site = LoadSite(settings.site_file);
  if (!site.ok()) {
    return report.Fail(kCheck, site.status().message(),
                       "correct the file that --site names");
  }
  if (const std::string& ledger = site->ledger(); !ledger.empty()) {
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
  if (site->has_approval()) {
    const absl::Status usable =
        CheckOutputFolder(settings.session.site.approval().folder());
    if (!usable.ok()) {
      return report.Fail(
          kCheck, usable.message(),
          "make the folder for approvals writable for this user");
    }
  }
  report.Pass(kCheck, absl::StrCat(settings.site_file, " is valid"));
}

// Reads the data with the fewest demands that a run can make.
absl::StatusOr<SourceTargets> LoadLeniently(DataSource source) {
  if (auto* const csv = std::get_if<CsvOptions>(&source.kind)) {
    csv->maker = NoFeatures();
  }
  return LoadTargets(source);
}

void CheckDataFiles(const ClientProgram& program,
                    const ClientSettings& settings, CheckReport& report) {
  constexpr char kCheck[] = "data";
  if (settings.session.wants_part) {
    return report.Skip(kCheck, "each run names the data, unless --data does");
  }
  if (!program.survey) {
    return report.Skip(kCheck, "this program reads its data only for a run");
  }
  // The form was checked with the flags.
  const DataSource source = {.kind = *ReadOwnDataForm(settings.own_data)};
  const absl::StatusOr<SourceTargets> read = LoadLeniently(source);
  if (!read.ok()) {
    return report.Fail(kCheck, read.status().message(),
                       "correct --data or the file; this user must be able to "
                       "read it");
  }
  std::string finding = absl::StrCat(absl::StrJoin(PathsOf(source), ", "),
                                     " has ", read->values.size(), " rows");
  if (!read->doubts.empty()) {
    return report.Warn(
        kCheck, absl::StrCat(finding, "; ", absl::StrJoin(read->doubts, "; ")),
        "check the file, and the options of --data");
  }
  if (std::holds_alternative<CsvOptions>(source.kind) &&
      !LoadTargets(source).ok()) {
    finding += "; it has text or missing values, so runs need data.prepare";
  }
  report.Pass(kCheck, finding);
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

void CheckOnnxRuntime(const ClientSettings& settings, CheckReport& report) {
  constexpr char kCheck[] = "ONNX Runtime";
  const absl::StatusOr<std::string> loaded = LoadOnnxRuntime();
  if (loaded.ok()) return report.Pass(kCheck, *loaded);
  const auto& models = settings.session.site.models();
  const bool is_wanted =
      !settings.onnx.library.empty() ||
      !absl::NullSafeStringView(std::getenv("PARLEY_ONNXRUNTIME")).empty() ||
      std::find(models.begin(), models.end(), "exported") != models.end();
  if (is_wanted) {
    report.Fail(kCheck, loaded.status().message(), kHowToGetOnnxRuntime);
  } else if (!models.empty()) {
    report.Pass(kCheck, "not needed; --site allows no exported models");
  } else {
    report.Warn(kCheck,
                absl::StrCat("exported PyTorch models cannot run here: ",
                             loaded.status().message()),
                kHowToGetOnnxRuntime);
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
  CheckOnnxRuntime(settings, report);
  CheckOwnCertificate(settings.dial.security.tls, report);
  for (const std::string& address : settings.session.servers) {
    report.Heading(absl::StrCat("Coordinator ", address));
    CheckCoordinator(address, settings.dial, name, report);
  }
  return report.Finish();
}

}  // namespace parley

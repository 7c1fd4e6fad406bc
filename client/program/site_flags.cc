#include "client/program/site_flags.h"

#include <unistd.h>

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "client/rpc/bandwidth.h"
#include "client/session/site.h"
#include "common/base/data_root.h"
#include "common/base/status_macros.h"
#include "common/files/file_io.h"
#include "common/rpc/tls/kit.h"

namespace parley {
namespace {

absl::StatusOr<Kit> LoadKit(const std::string& path) {
  PARLEY_ASSIGN_OR_RETURN(const auto file, FileReader::Open(path));
  PARLEY_ASSIGN_OR_RETURN(const std::string text, file->Read(0, file->size()));
  absl::StatusOr<Kit> kit = ParseKit(text);
  if (!kit.ok()) return file->Invalid(kit.status().message());
  return kit;
}

}  // namespace

void SiteFlags::AddLimitsTo(Flags* flags) {
  flags->Add("data-root", &data_root, "DIR",
             "Refuse to open data outside this folder, whether a\n"
             "run or --data names it. Default: no restriction.");
  flags->Add("site-file", &site, "FILE",
             "The site file, which limits what runs may do here. A\n"
             "run that exceeds a limit continues without this\n"
             "client. Every line is optional:\n"
             "models: [\"mlp\", \"cnn\"]\n"
             "max_parameters: 1000000\n"
             "max_local_steps: 500\n"
             "max_task_minutes: 10\n"
             "max_update_bytes: 4000000\n"
             "min_rows: 20\n"
             "secure_sum { min_other_sites: 4 }\n"
             "max_epsilon: 8\n"
             "submitters: [\"alice\", \"*.lab.example\"]\n"
             "approval {}  # see `parley approve`\n"
             "approve_exact_analyses: true  # outside max_epsilon\n"
             "notify: [\"mail\", \"-s\", \"A run waits\", \"root\"]\n"
             "max_megabits_per_second: 20\n"
             "hours { days: \"mon-fri\" from: \"19:00\" to: \"7:00\" }\n"
             "dataset { name: \"cohort\" data: \"csv:cohort.csv\"\n"
             "  columns: [\"age\", \"died\"] limits { min_rows: 30 } }\n"
             "dataset { name: \"labs\" command: [\"psql\", ...] }\n"
             "dataset { name: \"first\" duckdb: \"SELECT ... FROM labs\" }\n"
             "With data sets, --data has no default.");
}

void SiteFlags::AddTlsTo(Flags* flags, TlsFiles* tls) {
  flags->Add("kit", &kit, "FILE",
             "Credentials file from `parley certs kit`. Replaces\n"
             "--tls-ca, --tls-cert and --tls-key, and provides\n"
             "defaults for --server and --name. If NAME.kit has no\n"
             "key, --tls-key or NAME.key beside it provides one.");
  flags->Add("tls-ca", &tls->ca, "FILE",
             "CA certificates with which to verify the coordinator\n"
             "and other peers (PEM).");
  flags->Add("tls-cert", &tls->cert, "FILE",
             "This client's certificate (PEM).");
  flags->Add("tls-key", &tls->key, "FILE",
             "Private key for --tls-cert or --kit (PEM).");
  flags->Add("tls-crl", &tls->crl, "FILE",
             "Certificate revocation list (PEM).");
}

absl::Status SiteFlags::Apply(std::vector<std::string>* servers,
                              std::string* name, TlsFiles* tls,
                              v1::Site* limits) const {
  PARLEY_RETURN_IF_ERROR(SetDataRoot(data_root));
  if (!site.empty()) {
    PARLEY_ASSIGN_OR_RETURN(*limits, LoadSite(site));
  }
  if (servers == nullptr && ReviewsRuns(*limits)) {
    return absl::InvalidArgumentError(absl::StrCat(
        site,
        " sets submitters, approval, approve_exact_analyses, hours or "
        "similar_rows: HOLD, which cannot "
        "be combined with --gossip: without a coordinator, a run has no "
        "submitter, and starts when you start its peers"));
  }
  SetBandwidthCap(MaxBytesPerSecond(*limits));
  if (!tls->crl.empty() && tls->ca.empty() && kit.empty()) {
    return absl::InvalidArgumentError("--tls-crl requires --tls-ca or --kit");
  }
  const auto pins = [](const v1::Site& of) {
    return !of.secure_sum().sites().empty();
  };
  if ((pins(*limits) || std::ranges::any_of(limits->dataset(), pins,
                                            &v1::SiteDataset::limits)) &&
      tls->cert.empty() && kit.empty()) {
    return absl::InvalidArgumentError(absl::StrCat(
        site,
        " pins other sites' keys in secure_sum.sites, which requires a "
        "certificate; use --kit, or --tls-ca, --tls-cert and --tls-key"));
  }
  if (kit.empty()) return absl::OkStatus();
  if (!tls->ca.empty() || !tls->cert.empty()) {
    return absl::InvalidArgumentError(
        "--kit cannot be combined with --tls-ca or --tls-cert: the kit already "
        "contains those files");
  }
  PARLEY_ASSIGN_OR_RETURN(Kit read, LoadKit(kit));
  if (!read.key.empty() && !tls->key.empty()) {
    return absl::InvalidArgumentError(absl::StrCat(
        "--kit ", kit,
        " contains a private key, so it cannot be combined with --tls-key"));
  }
  tls->kit = kit;
  if (servers != nullptr && servers->empty()) {
    *servers = std::move(read.servers);
  }
  if (name->empty()) *name = std::move(read.name);
  return absl::OkStatus();
}

absl::Status SiteFlags::PrepareApprovals(const std::string& state,
                                         const std::string& name,
                                         v1::Site* limits,
                                         bool check_only) const {
  if (state.empty() &&
      (limits->approve_exact_analyses() ||
       std::ranges::any_of(limits->dataset(), &v1::Site::approve_exact_analyses,
                           &v1::SiteDataset::limits))) {
    return absl::InvalidArgumentError(
        absl::StrCat(site,
                     " sets approve_exact_analyses, whose runs must be "
                     "recorded: use --state DIR"));
  }
  if (!limits->has_approval()) {
    for (v1::SiteApp& app : *limits->mutable_app()) {
      PARLEY_RETURN_IF_ERROR(
          PrepareApprovals(state, name, app.mutable_limits(), check_only));
    }
    for (v1::SiteDataset& dataset : *limits->mutable_dataset()) {
      if (state.empty() && dataset.limits().has_approval()) {
        return absl::InvalidArgumentError(absl::StrCat(
            site, " sets approval for the data set \"", dataset.name(),
            "\", which must outlast a restart: use --state DIR"));
      }
      PARLEY_RETURN_IF_ERROR(
          PrepareApprovals(state, name, dataset.mutable_limits(), check_only));
    }
    if (limits->similar_rows() != v1::Site::HOLD &&
        !limits->approve_exact_analyses()) {
      return absl::OkStatus();
    }
    if (state.empty()) {
      return absl::InvalidArgumentError(
          absl::StrCat(site,
                       " sets similar_rows: HOLD, whose approvals must outlast "
                       "a restart: use --state DIR"));
    }
  }
  std::string folder = limits->approval().folder();
  if (state.empty() && (folder.empty() || name.empty())) {
    return absl::InvalidArgumentError(absl::StrCat(
        site,
        " sets approval, which must outlast a restart: use --state DIR, or "
        "else set approval.folder and use --name"));
  }
  if (folder.empty()) folder = absl::StrCat(state, "/", kApprovalsFolder);
  if (limits->has_approval()) limits->mutable_approval()->set_folder(folder);
  if (check_only) return absl::OkStatus();
  PARLEY_RETURN_IF_ERROR(MakeFolders(folder));
  if (access(folder.c_str(), R_OK | W_OK | X_OK) == 0) return absl::OkStatus();
  return FileError("keep approvals in", folder);
}

}  // namespace parley

#include "modules/tables/report/provenance_file.h"

#include <filesystem>
#include <system_error>

#include "absl/strings/str_cat.h"
#include "common/base/json.h"
#include "common/base/status_macros.h"
#include "common/config/workload.h"
#include "common/files/file_io.h"
#include "common/report/hooks.h"
#include "common/setup/load.h"
#include "common/wire/warnings.h"
#include "modules/tables/survey/data_warnings.h"
#include "modules/tables/survey/provenance.h"
#include "modules/tables/survey/survey_provenance.h"
#include "tools/modules/table.h"

namespace parley {
namespace {

// Returns NotFound if the folder has no provenance.json.
absl::StatusOr<v1::Provenance> ReadRecordedProvenance(
    const std::string& folder) {
  PARLEY_ASSIGN_OR_RETURN(const auto file, FileReader::Open(absl::StrCat(
                                               folder, "/", kProvenanceFile)));
  PARLEY_ASSIGN_OR_RETURN(const std::string text, file->Read(0, file->size()));
  const absl::StatusOr<Json> json = Json::Parse(text);
  absl::StatusOr<v1::Provenance> provenance =
      json.ok() ? ProvenanceFromJson(*json) : json.status();
  return provenance.ok() ? provenance
                         : file->Invalid(provenance.status().message());
}

// A time in the future says nothing about the order of events.
bool HasChangedSince(const std::string& file, const std::string& other) {
  std::error_code error;
  if (!std::filesystem::is_regular_file(file, error)) return false;
  const auto changed = std::filesystem::last_write_time(file, error);
  return changed > std::filesystem::last_write_time(other, error) &&
         changed <= std::filesystem::file_time_type::clock::now();
}

// Completes the provenance of a run whose rounds used `counted`.
absl::Status AddProvenance(const std::string& folder,
                           const v1::RunConfig& config,
                           const CountedClients& counted, ReportRun* run) {
  if (!run->provenance) {
    PARLEY_ASSIGN_OR_RETURN(const v1::Provenance found, ReadProvenance(folder));
    run->provenance = ProvenanceOfSites(found, counted.sites(),
                                        config.data().partition().parts());
    if (counted.devices() > 0) {
      run->provenance->clear_flow();
      run->provenance->set_flow_unknown(
          absl::StrCat("the model is from a sample of a fleet: the updates of ",
                       counted.devices(), " devices"));
    } else if (const std::string absent = counted.MostlyAbsent();
               !absent.empty()) {
      // The model has largely forgotten that site's rows.
      if (!run->provenance->has_surveyed())
        *run->provenance->mutable_surveyed() = found;
      run->provenance->clear_flow();
      run->provenance->set_flow_unknown(absent);
    }
  }
  const v1::Provenance& provenance = *run->provenance;
  if (const std::string warning = DifferentOutcomes(provenance);
      !warning.empty()) {
    run->warnings.insert(run->warnings.begin(),
                         PublicWarning(kDifferentOutcomes, "", warning));
  }
  for (Warning& warning : WarningsIn(provenance.warnings()))
    run->warnings.push_back(std::move(warning));
  // Fits and descriptions name the sites that they lack in their own results.
  if (!provenance.sites().empty() && !provenance.omitted_sites().empty() &&
      !WorkloadOf(config).is_exact_analysis) {
    std::vector<std::string> names;
    for (const auto& site : provenance.omitted_sites())
      names.push_back(site.name());
    run->warnings.push_back(
        PublicWarning(kSiteLeftOut, ListNames(names), "the result leaves out ",
                      ListNames(names), "; the analyst's report says why"));
  }
  if (provenance.labels_size() == 2) {
    run->classes = {provenance.labels(0), provenance.labels(1)};
  }
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<v1::Provenance> ReadProvenance(const std::string& folder) {
  absl::StatusOr<v1::Provenance> recorded = ReadRecordedProvenance(folder);
  if (!absl::IsNotFound(recorded.status())) return recorded;
  const std::string run_file = folder + "/run.textproto";
  const absl::StatusOr<v1::RunConfig> config = LoadRunFile(run_file);
  // The run's data may be gone, and a fit.json may have left its folder.
  const v1::RunConfig stated =
      ReadWrittenRun(run_file).value_or(WrittenRun()).written;
  v1::Provenance provenance = UnrecordedProvenance(stated);
  if (HasChangedSince(stated.data().train().csv().path(), run_file)) {
    provenance.set_flow_unknown("data.train has changed since the run began");
  } else if (config.ok() && config->data().has_train()) {
    const auto written =
        ReadWrittenRun(absl::StrCat(folder, "/", kWrittenFile));
    return TrainProvenance(
        *config, written.ok() ? written->written.data() : config->data());
  }
  AddPublicWarnings(ReadDataWarnings(folder), provenance.mutable_warnings());
  return provenance;
}

void TablesModule::AddTo(ReportHooks& hooks) {
  hooks.add_provenance = AddProvenance;
  hooks.provenance_json = ProvenanceToJson;
  hooks.provenance_file = ProvenanceFileText;
}

}  // namespace parley

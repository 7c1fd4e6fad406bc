#include "modules/papers/study/cross_site/simulated_sites.h"

#include <algorithm>
#include <filesystem>
#include <system_error>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "client/session/config_trainer.h"
#include "common/base/machine.h"
#include "common/base/status_macros.h"
#include "common/config/run_text.h"
#include "common/config/survey_needs.h"
#include "common/files/file_io.h"
#include "common/setup/facts.h"
#include "common/setup/load.h"
#include "common/setup/own_data_form.h"
#include "common/setup/probe_data.h"
#include "common/setup/sources.h"
#include "modules/papers/study/cross_site/parts.h"
#include "modules/tables/survey/provenance.h"
#include "modules/tables/survey/survey.h"
#include "modules/tables/survey/survey_provenance.h"
#include "server/round/run_model.h"
#include "tools/sim/client_name.h"
#include "tools/sim/simulator.h"

namespace parley {
namespace {

std::string VersionOfFiles(const DataSource& source) {
  std::string version;
  for (const std::string& path : PathsOf(source)) {
    std::error_code error;
    absl::StrAppend(&version, " ", std::filesystem::file_size(path, error), " ",
                    std::filesystem::last_write_time(path, error)
                        .time_since_epoch()
                        .count());
  }
  return version;
}

class SimulatedSites final : public SiteRunner {
 public:
  // `data` has an entry for each name, or none.
  SimulatedSites(std::vector<std::string> names, std::vector<std::string> data,
                 std::string version, std::string folder)
      : names_(std::move(names)),
        data_(std::move(data)),
        version_(std::move(version)),
        folder_(std::move(folder)) {}

  std::string DataVersion() const override { return version_; }

  absl::StatusOr<SiteRunResult> Run(const SiteRun& run) override {
    SiteRunResult result = {.folder = absl::StrCat(folder_, "/", run.name)};
    std::error_code error;
    std::filesystem::remove_all(result.folder, error);
    PARLEY_RETURN_IF_ERROR(MakeFolders(result.folder));
    std::vector<int64_t> chosen;
    std::map<std::string, std::string> site_of;  // By the client's name.
    for (int64_t i = 0; i < std::ssize(names_); ++i) {
      if (!run.sites.empty() && std::ranges::count(run.sites, names_[i]) == 0) {
        continue;
      }
      site_of[ClientNameOf(data_.empty() ? i : std::ssize(chosen),
                           std::ssize(names_))] = names_[i];
      chosen.push_back(i);
    }
    v1::RunConfig written = run.written;
    if (!data_.empty()) {
      written.mutable_cohort()->clear_clients();
      written.mutable_cohort()->clear_label();
    } else if (!run.sites.empty()) {
      for (const auto& [client, site] : site_of) {
        written.mutable_cohort()->add_clients(client);
      }
    }
    const absl::Status ran = Play(written, chosen, site_of, result);
    if (!ran.ok() && !absl::IsInvalidArgument(ran) &&
        !absl::IsFailedPrecondition(ran)) {
      return ran;
    }
    result.failure = absl::StrReplaceAll(ran.message(), site_of);
    return result;
  }

 private:
  // Does what a coordinator does before round 1.
  absl::Status Survey(const std::vector<int64_t>& chosen,
                      v1::RunConfig* config) const {
    PARLEY_RETURN_IF_ERROR(MatchStartModel(config));
    if (data_.empty() && chosen.size() < names_.size()) {
      PARLEY_RETURN_IF_ERROR(PrepareParts(chosen, config));
    }
    PARLEY_ASSIGN_OR_RETURN(const DataFacts facts, ProbeData(*config));
    StateFacts(facts, config);
    if (!NeedsSurvey(*config) && !ComparesColumns(*config)) {
      return absl::OkStatus();
    }
    std::vector<ClientSummary> summaries;
    for (const int64_t site : chosen) {
      PARLEY_ASSIGN_OR_RETURN(v1::DataSummary summary,
                              SummarizeOwn(data_[site], *config));
      summaries.push_back({names_[site], std::move(summary)});
    }
    const v1::RunConfig asked = *config;
    PARLEY_ASSIGN_OR_RETURN(const SurveyNotes notes,
                            ApplySurvey(summaries, config));
    const std::string outcomes = DifferentOutcomes(
        SurveyProvenance({summaries, nullptr, asked, *config, notes}));
    if (!outcomes.empty()) return absl::InvalidArgumentError(outcomes);
    for (const Warning& warning : notes.warnings) LogWarning(warning.text);
    return absl::OkStatus();
  }

  absl::Status Play(const v1::RunConfig& written,
                    const std::vector<int64_t>& chosen,
                    const std::map<std::string, std::string>& site_of,
                    SiteRunResult& result) const {
    PARLEY_ASSIGN_OR_RETURN(v1::RunConfig config,
                            LoadRunText(PrintRun(written), written.name()));
    PARLEY_RETURN_IF_ERROR(Survey(chosen, &config));
    result.model = config.model();
    SimulatorOptions options;
    options.config = config;
    options.threads = UsableCores();
    options.folder = result.folder;
    options.written = PrintRun(written);
    options.say = [](LogLevel, const std::string&) {};  // The folder has a log.
    options.on_round = [&](RoundReport round) {
      for (std::string& client : round.counted) client = site_of.at(client);
      for (auto& one : round.evaluations) one.client = site_of.at(one.client);
      result.Add(round);
    };
    if (!data_.empty()) {
      options.make_trainer = [&](int64_t client) {
        return MakeConfigTrainer(config, std::nullopt, data_[chosen[client]],
                                 /*evaluate_only=*/false);
      };
    }
    PARLEY_ASSIGN_OR_RETURN(const SimulatorResult end,
                            Simulate(std::move(options)));
    return end.status.state() == v1::FINISHED
               ? absl::OkStatus()
               : absl::FailedPreconditionError(end.status.detail());
  }

  const std::vector<std::string> names_;
  const std::vector<std::string> data_;
  const std::string version_;
  const std::string folder_;
};

}  // namespace

absl::StatusOr<std::unique_ptr<SiteRunner>> MakeSimulatedSites(
    const v1::RunConfig& config, const std::map<std::string, std::string>& data,
    const std::string& folder) {
  std::error_code error;
  const std::string absolute = std::filesystem::weakly_canonical(
      std::filesystem::absolute(folder, error), error);
  std::vector<std::string> names, specs;
  std::string version = absolute;
  for (const auto& [name, spec] : data) {
    DataSource source;
    PARLEY_ASSIGN_OR_RETURN(source.kind, ReadOwnDataForm(spec));
    absl::StrAppend(&version, " ", spec, VersionOfFiles(source));
    names.push_back(name);
    specs.push_back(spec);
  }
  if (data.empty()) {
    PARLEY_ASSIGN_OR_RETURN(names, PartNames(config));
    version += VersionOfFiles(SourceOf(config, config.data().train(), "train"));
  }
  return std::make_unique<SimulatedSites>(names, specs, version, absolute);
}

}  // namespace parley

#include "common/report/report_run.h"

#include <algorithm>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/config/model_options.h"
#include "common/config/privacy_text.h"
#include "common/config/run_queries.h"
#include "common/config/run_text.h"
#include "common/config/workload.h"
#include "common/features/dp_plan.h"
#include "common/features/rules/ineffective_settings.h"
#include "common/measures/class_measures.h"
#include "common/report/chosen_round.h"
#include "common/report/description_file.h"
#include "common/report/direction_facts.h"
#include "common/report/hooks.h"
#include "common/report/metrics_log.h"
#include "common/report/run_warnings.h"
#include "common/setup/build.h"
#include "common/wire/checksum.h"

namespace parley {
namespace {

void CountLabelsInto(const v1::RunConfig& config, ReportRun* run) {
  if (!config.data().has_train()) return;
  if (config.privacy().has_dp()) {
    run->labels_why =
        "Exact label counts are left out, because they would not be "
        "differentially private.";
    return;
  }
  const absl::StatusOr<PlannedData> data = PlannedDataOf(config);
  if (!data.ok()) {
    run->labels_why = absl::StrCat("The training data cannot be read: ",
                                   data.status().message());
    return;
  }
  run->labels = CountLabels(data->partition, data->targets);
  const std::vector<double>& labels = run->labels.labels;
  if (labels.empty()) return;  // The targets are continuous.
  std::vector<double> classes = labels;
  if (!run->classes.empty() &&
      data->classes.Apply(absl::MakeSpan(classes)).ok()) {
    for (const double y : classes) {  // The first of two classes may be -1.
      run->label_classes.push_back(y < 0 ? 0 : static_cast<size_t>(y));
    }
  }
  if (config.model().class_names().empty() && run->classes.size() == 2 &&
      labels[0] == -1) {
    run->classes[0] = "-1";
  }
  run->parts = static_cast<int64_t>(run->labels.counts.size());
  const int64_t most =
      kMaxLabelCells / static_cast<int64_t>(run->labels.labels.size());
  run->labels.counts.resize(std::min(run->parts, most));
}

std::vector<std::string> ClassTitles(const v1::Model& model) {
  std::vector<std::string> titles = ClassNamesOf(model);
  if (!titles.empty()) return titles;
  // As in `parley predict`, unless the data or the provenance says more.
  if (TargetKindOf(model) == TargetKind::kSign) return {"0", "1"};
  for (int64_t c = 0;
       c < std::min(model.classes(), ClassMeasures::kMatrixClasses); ++c) {
    titles.push_back(absl::StrCat(c));
  }
  return titles;
}

}  // namespace

ReportRun DescribeRun(const v1::RunConfig& config) {
  ReportRun run;
  run.name = config.name();
  run.planned_rounds = config.stop().rounds();
  run.run_file = PrintRun(config);
  if (config.has_gossip()) {
    // Without its graph where that cannot be made: the numbers are there.
    absl::StatusOr<GossipFacts> facts = GossipFactsOf(config);
    run.gossip = facts.ok() ? *std::move(facts) : GossipFacts();
  }
  run.findings.assign(config.choice().findings().begin(),
                      config.choice().findings().end());
  run.privacy = PrivacySentences(config);
  if (config.privacy().has_dp()) {
    if (const absl::StatusOr<DpPlan> plan = PlanDp(config); plan.ok()) {
      run.privacy.push_back(
          absl::StrCat("The noise multiplier is ", plan->noise_multiplier,
                       ", at a sampling rate of ", plan->sampling_rate, "."));
    }
  }
  run.classes = ClassTitles(config.model());
  if (HasModel(config)) CountLabelsInto(config, &run);
  return run;
}

void CountedClients::Add(const v1::RunConfig& config,
                         const RoundReport& round) {
  for (const std::string& name : round.counted) {
    if (ChecksIn(config)) {
      devices_.insert(Checksum(name));
    } else {
      sites_.insert(name);
    }
  }
  // The metrics of ad_psgd omit peers that are merely slow.
  if (round.counted.empty() || SamplesClients(config) ||
      config.gossip().has_ad_psgd() ||
      WorkloadOf(config).answers != Workload::Answers::kUpdates) {
    return;
  }
  ++rounds_;
  for (const std::string& name : round.counted) ++site_rounds_[name];
}

std::string CountedClients::MostlyAbsent() const {
  for (const auto& [site, rounds] : site_rounds_) {
    if (2 * rounds >= rounds_) continue;
    return absl::StrCat(site, " counted in only ", rounds, " of ", rounds_,
                        " rounds");
  }
  return "";
}

absl::Status ReadResults(const std::string& folder, const v1::RunConfig& config,
                         const CountedClients& counted, ReportRun* run) {
  run->chosen = Json();
  PARLEY_RETURN_IF_ERROR(ReadChosenRound(folder, config, run));
  const WorkloadReport workload = WorkloadReportOf(WorkloadOf(config));
  run->provenance.reset();
  if (workload.read != nullptr) {
    run->result_name = workload.name;
    PARLEY_RETURN_IF_ERROR(workload.read(folder, config, run));
  }
  if (Describes(config)) {
    absl::StatusOr<Json> found = ReadDescription(folder);
    if (!found.ok() && !absl::IsNotFound(found.status())) return found.status();
    if (found.ok()) run->description = *std::move(found);
  }
  if (!HasModel(config)) return absl::OkStatus();
  PARLEY_RETURN_IF_ERROR(
      HooksOf<ReportHooks>().add_provenance(folder, config, counted, run));
  // Without a survey, the sites send no names that could be compared.
  const v1::Data& data = config.data();
  if ((!run->provenance || run->provenance->sites().empty()) &&
      data.outcome().empty() && counted.sites().size() > 1 &&
      !data.columns().empty() && !data.has_train() &&
      !config.model().has_custom()) {
    run->warnings.push_back(PublicWarning(
        "different_outcomes", "data.outcome",
        "each site chose its own outcome column, and their names were not "
        "compared; any data without column names must be in the order of "
        "data.columns",
        run->provenance ? "; set data.outcome to require the same outcome"
                        : ""));
  }
  return absl::OkStatus();
}

absl::StatusOr<ReportRun> ReadReportRun(const std::string& folder,
                                        const v1::RunConfig& config) {
  ReportRun run = DescribeRun(config);
  RunWarnings warnings(config);
  CountedClients counted;
  const absl::Status read = ForEachRound(
      absl::StrCat(folder, "/", kMetricsFile), [&](RoundReport round) {
        run.history.Add(round);
        warnings.Add(round);
        counted.Add(config, round);
      });
  if (!read.ok() && !absl::IsNotFound(read)) return read;
  run.warnings = warnings.Get();
  for (const std::string& text : IneffectiveSettings(config)) {
    run.warnings.push_back(PublicWarning(kSettingWarning, "", text));
  }
  if (config.has_loop()) run.loop = warnings.loop().ToJson();
  PARLEY_RETURN_IF_ERROR(ReadResults(folder, config, counted, &run));
  if (!config.diagnostics().has_direction_gap()) return run;
  PARLEY_ASSIGN_OR_RETURN(run.direction, ReadDirectionWords(folder));
  return run;
}

}  // namespace parley

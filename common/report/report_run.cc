#include "common/report/report_run.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/config/model_options.h"
#include "common/config/privacy_text.h"
#include "common/config/run_queries.h"
#include "common/config/run_text.h"
#include "common/measures/class_measures.h"
#include "common/report/description_file.h"
#include "common/report/direction_facts.h"
#include "common/report/fit_report.h"
#include "common/report/metrics_log.h"
#include "common/report/run_warnings.h"
#include "common/setup/build.h"
#include "common/statistics/fit_file.h"
#include "common/statistics/fit_summary.h"
#include "common/survey/data_warnings.h"

namespace parley {
namespace {

void CountLabelsInto(const v1::RunConfig& config, ReportRun* run) {
  if (!config.data().has_train()) {
    run->labels_why =
        "The clients use their own data and do not report its labels.";
    return;
  }
  if (config.privacy().has_dp()) {
    run->labels_why =
        "Exact label counts are left out, because they would not be "
        "differentially private.";
    return;
  }
  absl::StatusOr<LabelHistogram> labels = CountLabelsOf(config);
  if (!labels.ok()) {
    run->labels_why = absl::StrCat("The training data cannot be read: ",
                                   labels.status().message());
    return;
  }
  if (labels->labels.empty()) {
    run->labels_why =
        "The training data has continuous targets, not class labels.";
    return;
  }
  run->labels = *std::move(labels);
  run->parts = static_cast<int64_t>(run->labels.counts.size());
  const int64_t most =
      kMaxLabelCells / static_cast<int64_t>(run->labels.labels.size());
  run->labels.counts.resize(std::min(run->parts, most));
}

std::vector<std::string> ClassTitles(const v1::Model& model) {
  std::vector<std::string> titles = ClassNamesOf(model);
  if (!titles.empty()) return titles;
  if (TargetKindOf(model) == TargetKind::kSign) return {"−1", "+1"};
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
  run.privacy = PrivacySentences(config);
  run.classes = ClassTitles(config.model());
  if (!DescribesOnly(config)) CountLabelsInto(config, &run);
  return run;
}

absl::StatusOr<ReportRun> ReadReportRun(const std::string& folder,
                                        const v1::RunConfig& config) {
  ReportRun run = DescribeRun(config);
  RunWarnings warnings(config);
  const absl::Status read = ForEachRound(
      absl::StrCat(folder, "/", kMetricsFile), [&](RoundReport round) {
        run.history.Add(round);
        warnings.Add(round);
      });
  if (!read.ok() && !absl::IsNotFound(read)) return read;
  for (const auto& some :
       {warnings.Get(), ReadDataWarnings(folder), TrainWarnings(config)}) {
    run.warnings.insert(run.warnings.end(), some.begin(), some.end());
  }
  if (config.has_describe()) {
    absl::StatusOr<Json> found = ReadDescription(folder);
    if (!found.ok() && !absl::IsNotFound(found.status())) return found.status();
    if (found.ok()) run.description = *std::move(found);
  }
  if (const auto fit = ReadFitFile(absl::StrCat(folder, "/", kFitFile));
      fit.ok()) {
    run.fit = SummarizeFit(*fit, kUsualLevel).json;
  } else if (!absl::IsNotFound(fit.status())) {
    return fit.status();
  }
  if (!config.diagnostics().has_direction_gap()) return run;
  PARLEY_ASSIGN_OR_RETURN(run.direction, ReadDirectionWords(folder));
  return run;
}

}  // namespace parley

#include "modules/statistics/rules/describe_rules.h"

#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "common/config/run_queries.h"
#include "common/config/workload.h"
#include "modules/statistics/description/description_counts.h"

namespace parley {
namespace {

void CheckSurvivalCurves(const v1::SurvivalCurves& curves,
                         Complaints& complaints) {
  const std::string times = "describe.survival.times";
  complaints.NotEmpty("describe.survival.time", curves.time());
  if (!curves.by().empty() && curves.by() == curves.time()) {
    complaints.Conflict("describe.survival.by",
                        "must differ from describe.survival.time");
  }
  if (curves.times_size() > kMaxSurvivalTimes) {
    complaints.Value(
        times, absl::StrCat("has ", curves.times_size(),
                            " entries: must have at most ", kMaxSurvivalTimes));
  }
  for (int i = 1; i < curves.times_size(); ++i) {
    if (curves.times(i) > curves.times(i - 1)) continue;
    return complaints.Conflict(
        absl::StrCat(times, "[", i, "]"),
        absl::StrCat("is ", curves.times(i), ": must be greater than the ",
                     "time before it, which is ", curves.times(i - 1)));
  }
}

void CheckWeightsAndCorrelations(const v1::Describe& describe,
                                 const std::string& time,
                                 Complaints& complaints) {
  const std::string& weights = describe.weights();
  if (weights.empty()) return;
  if (describe.correlations()) {
    complaints.Conflict(
        "describe.correlations",
        "cannot be used with describe.weights, because its intervals and tests "
        "are not weighted: ask for them separately");
  }
  if (weights == time || weights == describe.by() ||
      weights == describe.survival().by()) {
    complaints.Conflict(
        "describe.weights",
        "must differ from the columns with the groups and the times");
  }
}

void CheckNothingTrains(const v1::RunConfig& config, Complaints& complaints) {
  const v1::Data& data = config.data();
  for (const auto& [path, set] :
       {std::pair("local", config.has_local()),
        std::pair("stop", config.has_stop()),
        std::pair("diagnostics", config.has_diagnostics()),
        std::pair("personal", config.has_personal()),
        std::pair("faults", config.has_faults()),
        std::pair("round_values", !config.round_values().empty()),
        std::pair("start", !config.start().has_random()),
        std::pair("data.test", data.has_test()),
        std::pair("data.held_out", data.held_out() > 0)}) {
    if (!set) continue;
    complaints.Conflict(
        path, "needs a model: without one, the run only describes the data");
  }
}

}  // namespace

void CheckDescribeRules(const v1::RunConfig& config, Complaints& complaints) {
  if (!config.has_describe()) return;
  const v1::Describe& describe = config.describe();
  const v1::Data& data = config.data();
  if ((data.has_train() && !data.train().has_csv()) || data.has_images()) {
    complaints.Conflict("describe", "requires CSV data");
  }
  if (ClientsDescribe(config) && config.has_model() && data.has_prepare() &&
      describe.min_rows() > data.prepare().min_rows() &&
      complaints.InRange("describe.min_rows") &&
      complaints.InRange("data.prepare.min_rows")) {
    complaints.Conflict(
        "describe.min_rows",
        absl::StrCat("is ", describe.min_rows(),
                     ": must be <= data.prepare.min_rows, which is ",
                     data.prepare().min_rows(),
                     ", or the survey would reveal what it withholds"));
  }
  for (int i = 0; i < describe.categorical_size(); ++i) {
    complaints.NotEmpty(absl::StrCat("describe.categorical[", i, "]"),
                        describe.categorical(i));
  }
  const std::string& time = describe.has_survival()
                                ? describe.survival().time()
                                : config.model().cox().time();
  if (!describe.by().empty() && describe.by() == time) {
    complaints.Conflict("describe.by",
                        "must differ from the column with the times");
  }
  if (describe.has_survival()) {
    CheckSurvivalCurves(describe.survival(), complaints);
  }
  CheckWeightsAndCorrelations(describe, time, complaints);
  if (DescribesOnly(config)) CheckNothingTrains(config, complaints);
}

}  // namespace parley

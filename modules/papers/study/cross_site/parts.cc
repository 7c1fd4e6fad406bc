#include "modules/papers/study/cross_site/parts.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <optional>
#include <set>
#include <utility>

#include "absl/strings/numbers.h"
#include "common/base/status_macros.h"
#include "common/data/spelling.h"
#include "common/setup/build.h"
#include "common/setup/sources.h"
#include "modules/tables/csv/csv_rows.h"
#include "modules/tables/survey/survey.h"
#include "tools/sim/client_name.h"

namespace parley {
namespace {

// Returns the values in the order of their partitions.
absl::StatusOr<std::vector<std::string>> PartValues(
    const v1::RunConfig& config) {
  CsvOptions csv = std::get<CsvOptions>(
      SourceOf(config, config.data().train(), "train").kind);
  csv.group = config.data().partition().by_column().column();
  PARLEY_ASSIGN_OR_RETURN(CsvRows rows, CsvRows::Open(csv));
  std::set<std::string> texts, composed;
  while (true) {
    PARLEY_ASSIGN_OR_RETURN(const bool more, rows.Next());
    if (!more) break;
    const std::string text =
        std::string(rows.row().field(*rows.layout().group));
    if (composed.insert(ComposedText(text)).second) texts.insert(text);
  }
  std::multimap<double, std::string> numbers;
  for (const std::string& text : texts) {
    double number = 0;
    if (!absl::SimpleAtod(text, &number) || !std::isfinite(number)) {
      return std::vector<std::string>(texts.begin(), texts.end());
    }
    numbers.emplace(number, text);
  }
  std::vector<std::string> values;
  for (const auto& [number, text] : numbers) values.push_back(text);
  return values;
}

}  // namespace

absl::StatusOr<std::vector<std::string>> PartNames(
    const v1::RunConfig& config) {
  const int64_t parts = config.data().partition().parts();
  if (config.data().partition().has_by_column()) {
    auto values = PartValues(config);
    if (!values.ok() || std::ssize(*values) == parts) return values;
  }
  std::vector<std::string> names;
  for (int64_t i = 0; i < parts; ++i) names.push_back(ClientNameOf(i, parts));
  return names;
}

absl::Status PrepareParts(const std::vector<int64_t>& parts,
                          v1::RunConfig* config) {
  const v1::Prepare& prepare = config->data().prepare();
  if (!config->data().has_prepare() || !prepare.prepared().empty()) {
    return absl::OkStatus();
  }
  PARLEY_ASSIGN_OR_RETURN(const DataPlan plan, DataPlanOf(*config));
  PARLEY_ASSIGN_OR_RETURN(
      const PlannedData planned,
      PlanData(plan, LabelKindOf(config->model(), plan.source)));
  std::vector<int64_t> rows;
  for (const int64_t part : parts) {
    const std::vector<int64_t> own = SplitPart(plan, planned, part).first;
    rows.insert(rows.end(), own.begin(), own.end());
  }
  std::ranges::sort(rows);
  std::vector<ClientSummary> all = {{"data.train", {}}};
  PARLEY_ASSIGN_OR_RETURN(all[0].summary, SummarizeTrain(*config, rows));
  return StateColumns(all, config, nullptr).status();
}

}  // namespace parley

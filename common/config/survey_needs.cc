#include "common/config/survey_needs.h"

#include <algorithm>
#include <set>

#include "absl/algorithm/container.h"
#include "common/config/dp_target.h"
#include "common/config/model_options.h"
#include "common/config/run_queries.h"
#include "common/config/weights_column.h"
#include "common/config/workload.h"

namespace parley {
namespace {

bool HasUndeclaredColumns(const v1::Data& data) {
  const auto& columns = data.prepare().column();
  const auto declared = [](const v1::PrepareColumn& column) {
    return DeclaresRange(column.number()) ||
           !column.text().categories().empty();
  };
  if (!absl::c_all_of(columns, declared)) return true;
  if (!data.prepare().has_auto_()) return false;
  const auto listed = [&columns](const std::string& name) {
    return absl::c_any_of(
        columns, [&name](const auto& column) { return column.name() == name; });
  };
  return data.columns().empty() || !absl::c_all_of(data.columns(), listed);
}

// More names may not fit into a client's answer.
constexpr int64_t kMostComparedColumns = 100'000;

}  // namespace

bool NeedsSurvey(const v1::RunConfig& config) {
  const v1::Model& model = config.model();
  if (NeedsRowCount(config)) return true;
  if (config.data().has_train() || model.has_custom()) return false;
  const bool lacks_classes =
      !model.has_classes() && TargetKindOf(model) == TargetKind::kClass;
  if (!config.data().has_prepare())
    return !model.has_features() || lacks_classes;
  // ProbeData prepares the declared columns of a fleet.
  return config.data().prepare().prepared().empty() &&
         (!ChecksIn(config) || HasUndeclaredColumns(config.data()) ||
          lacks_classes);
}

bool NeedsRowCount(const v1::RunConfig& config) {
  return LacksDpRows(config) && !config.data().has_train();
}

std::vector<std::string> ColumnsToRead(const v1::Data& data) {
  std::vector<std::string> columns(data.columns().begin(),
                                   data.columns().end());
  if (!data.has_prepare() || data.prepare().has_auto_() ||
      !data.prepare().prepared().empty()) {
    return columns;
  }
  // skip_missing must not look at columns that are no features.
  std::vector<std::string> listed;
  for (const v1::PrepareColumn& way : data.prepare().column()) {
    if (columns.empty() || std::find(columns.begin(), columns.end(),
                                     way.name()) != columns.end()) {
      listed.push_back(way.name());
    }
  }
  return listed;
}

std::vector<std::string> ListedColumns(const v1::Data& data) {
  std::vector<std::string> columns = ColumnsToRead(data);
  std::set<std::string> known(columns.begin(), columns.end());
  // A client reads the prepared columns, whatever data.columns says.
  for (const v1::PreparedColumn& column : data.prepare().prepared()) {
    if (known.insert(column.name()).second) columns.push_back(column.name());
  }
  return columns;
}

bool DeclaresRange(const v1::PrepareNumber& number) {
  return number.has_low() && number.has_high();
}

bool FitsToSums(const v1::RunConfig& config) {
  const v1::Data& data = config.data();
  return data.has_prepare() && data.prepare().prepared().empty() &&
         (!data.has_train() || config.privacy().has_dp());
}

bool NeedsColumnStatistics(const v1::RunConfig& config) {
  return FitsToSums(config) && HasUndeclaredColumns(config.data());
}

double DefaultSurveyShare(const v1::RunConfig& config) {
  if (NeedsColumnStatistics(config)) return 0.25;
  return NeedsRowCount(config) ? 0.05 : 0;
}

bool CanMeasureTarget(const v1::RunConfig& config) {
  return ProtectsRows(config) && HasSquaredLoss(config.model()) &&
         NeedsColumnStatistics(config);
}

bool ComparesColumns(const v1::RunConfig& config) {
  const v1::Data& data = config.data();
  return data.by_name() && data.columns().empty() && !data.has_train() &&
         !data.has_prepare() && !data.test().has_text() && !data.has_images() &&
         !config.model().has_custom() && !NeedsSurvey(config) &&
         config.model().features() <= kMostComparedColumns;
}

int64_t RowsToNameCategory(const v1::RunConfig& config) {
  return RowsToName(
      config.data().prepare().min_rows(),
      std::max(config.cohort().min(), config.cohort().expected()));
}

bool HidesRareClasses(const v1::RunConfig& config) {
  return config.has_choice() && !config.choice().on_own_files() &&
         TargetKindOf(config.model()) != TargetKind::kReal;
}

bool PoolsModel(const v1::RunConfig& config) {
  const v1::Data& data = config.data();
  const bool splits_by_position =
      data.has_held_out_by_content() && !data.held_out_by_content();
  const bool has_plain_columns =
      data.has_prepare() && data.prepare().column().empty() &&
      data.formula().empty() && data.where().empty() && data.derive().empty() &&
      WeightsColumnOf(config).empty();
  return config.has_choice() && !config.choice().on_own_files() &&
         has_plain_columns && !splits_by_position &&
         (config.local().has_lbfgs() || config.model().has_trees()) &&
         config.privacy().has_secure_sum() && !config.privacy().has_dp() &&
         config.start().has_zeros() && !config.evaluation().only();
}

bool PoolsCategories(const v1::RunConfig& config) {
  if (PoolsModel(config)) return true;
  const auto pools = WorkloadOf(config).pools_categories;
  return pools != nullptr && pools(config);
}

}  // namespace parley

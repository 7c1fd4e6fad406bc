#include "modules/tables/survey/rare_categories.h"

#include <algorithm>
#include <cstdint>
#include <set>
#include <string>
#include <utility>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "common/base/status_macros.h"
#include "common/config/survey_needs.h"
#include "common/wire/checksum.h"
#include "modules/tables/prepare/column_summarizer.h"
#include "modules/tables/prepare/declared_order.h"
#include "modules/tables/survey/secure_survey.h"

namespace parley {
namespace {

// Removes what a site does not report from a summary that withholds nothing.
class RareValueFilter {
 public:
  RareValueFilter(const v1::SurveyQuestion& question,
                  const v1::RunConfig& config, const SiteThreshold& threshold)
      : question_(question),
        named_(question.named().begin(), question.named().end()),
        frequent_(
            std::max(config.data().prepare().min_rows(), threshold.min_rows)),
        to_count_(threshold.pools_categories ? 1 : threshold.min_rows),
        to_name_(std::max(to_count_, RowsToNameCategory(config))) {}

  // `place` is the column's in the question.
  void Apply(int place, v1::ColumnSummary& column) const {
    const v1::ColumnSummary all = column;
    if (all.numbers() < frequent_) {
      column.clear_sum();
      column.clear_square_sum();
    }
    column.clear_text();
    column.clear_levels();
    const bool counts = question_.rare() == v1::SurveyQuestion::COUNT;
    const bool harmless =
        std::cmp_less_equal(all.text_size(), kMostHarmlessLevels);
    std::set<std::string> frequent;
    int64_t others = all.other_texts();
    for (v1::TextCount value : all.text()) {
      const std::string key =
          SketchedValue(place, TextOf(value, /*as_written=*/true));
      const bool pooled =
          counts ? value.rows() >= to_count_ && named_.contains(Checksum(key))
                 : value.rows() >= to_name_ && harmless;
      if (value.rows() >= frequent_) {
        frequent.insert(TextOf(value, true));
      } else if (!pooled) {
        others += value.rows();
        continue;
      }
      // The difference of two counts would be that of the sites with few rows.
      if (!counts) value.set_rows(1);
      *column.add_text() = std::move(value);
    }
    column.set_other_texts(counts ? others : 0);
    for (const std::string& placed : all.levels()) {
      if (frequent.contains(placed.substr(kLevelPositionDigits)))
        column.add_levels(placed);
    }
  }

 private:
  const v1::SurveyQuestion& question_;
  const std::set<uint64_t> named_;
  // The rows that a value needs here to be reported in any survey, to be
  // counted once some site has named it, and to be named.
  const int64_t frequent_, to_count_, to_name_;
};

}  // namespace

v1::RunConfig WithRareValues(v1::RunConfig config) {
  config.clear_describe();  // Its min_rows must not be the higher one.
  config.mutable_data()->mutable_prepare()->set_min_rows(1);
  return config;
}

absl::StatusOr<Tally> TallyRareCategories(
    const v1::SurveyQuestion& question, const v1::RunConfig& config,
    const SiteThreshold& threshold,
    absl::FunctionRef<absl::StatusOr<v1::DataSummary>(const v1::RunConfig&)>
        summarize) {
  if (!PoolsCategories(config)) return InvalidSurveyQuestion();
  PARLEY_ASSIGN_OR_RETURN(v1::DataSummary summary,
                          summarize(WithRareValues(config)));
  const RareValueFilter filter(question, config, threshold);
  const auto& asked = question.columns();
  for (v1::ColumnSummary& column : *summary.mutable_column()) {
    const auto place = std::ranges::find(asked, column.name());
    if (place != asked.end())
      filter.Apply(static_cast<int>(place - asked.begin()), column);
  }
  return TallySummary(question, summary);
}

}  // namespace parley

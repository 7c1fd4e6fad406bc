#include "modules/tables/survey/response.h"

#include <algorithm>
#include <map>
#include <optional>
#include <utility>

#include "common/config/model_options.h"
#include "common/data/spelling.h"
#include "modules/tables/expressions/formula.h"
#include "modules/tables/prepare/site_checks.h"

namespace parley {
namespace {

// Returns the columns that a formula's entry time and offsets are computed
// from. In log(days), another unit would only be a shift, which is easy to
// miss.
std::vector<std::string> TimesInFormula(const std::string& text) {
  const absl::StatusOr<Formula> formula = ParseFormula(text);
  if (!formula.ok()) return {};
  std::vector<Syntax> parts = formula->offsets;
  if (formula->entry) parts.push_back(*formula->entry);
  std::vector<std::string> columns;
  for (const Syntax& part : parts) {
    for (const std::string& name : ColumnsOf(part)) columns.push_back(name);
  }
  return columns;
}

}  // namespace

std::vector<size_t> ResponseColumns(const v1::RunConfig& config,
                                    const CsvLayout& layout) {
  std::vector<size_t> columns;
  const auto add = [&columns](size_t field) {
    if (std::ranges::count(columns, field) == 0) columns.push_back(field);
  };
  if (!layout.target || !config.data().has_prepare()) return columns;
  add(*layout.target);
  if (layout.duration && !layout.hidden[*layout.duration]) {
    add(*layout.duration);
  }
  for (const std::string& name : TimesInFormula(config.data().formula())) {
    for (size_t field = 0; field < layout.names.size(); ++field) {
      // A feature is compared anyway.
      if (!layout.hidden[field] &&
          NameKey(layout.names[field]) == NameKey(name) &&
          std::ranges::count(layout.features, field) == 0) {
        add(field);
      }
    }
  }
  return columns;
}

Warnings CheckResponses(const std::vector<ClientSummary>& sites,
                        const v1::Model& model, const ColumnOrigins& origins) {
  // The outcome is under "", because the sites may name it differently.
  std::map<std::string, std::vector<ClientColumn>> columns;
  for (const ClientSummary& site : sites) {
    for (int i = 0; i < site.summary.response_size(); ++i) {
      const v1::ColumnSummary& column = site.summary.response(i);
      columns[i == 0 ? "" : NameKey(column.name())].push_back(
          {site.client, &column});
    }
  }
  Warnings warnings = CheckSiteEvents(columns[""]);
  for (const auto& [name, column] : columns) {
    const bool labels =
        name.empty() && TargetKindOf(model) != TargetKind::kReal;
    for (Warning& warning : labels ? CheckVocabularies(column, origins)
                                   : CheckSites({}, column, origins,
                                                /*is_outcome=*/name.empty())) {
      warnings.push_back(std::move(warning));
    }
  }
  for (Warning& warning : warnings) {
    if (warning.code != kSitesDisagree) warning.code = "outcome_values";
  }
  return warnings;
}

}  // namespace parley

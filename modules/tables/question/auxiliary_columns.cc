#include "modules/tables/question/auxiliary_columns.h"

#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "modules/tables/csv/csv_columns.h"
#include "modules/tables/expressions/formula.h"

namespace parley {

std::vector<std::string> AuxiliaryColumns::Names() const {
  std::vector<std::string> names = {
      weights, offset, entry, cluster.empty() ? "" : kIdentifierMark + cluster,
      stratum};
  std::erase(names, "");
  return names;
}

AuxiliaryColumns AuxiliaryColumnsOf(const v1::RunConfig& config) {
  AuxiliaryColumns columns;
  columns.weights = config.local().newton().weights();
  if (const auto formula = ParseFormula(config.data().formula());
      formula.ok()) {
    columns.offset = OffsetColumn(*formula);
    columns.entry = EntryColumn(*formula);
    columns.stratum = StratumColumn(*formula);
  }
  columns.cluster = config.local().newton().cluster();
  return columns;
}

absl::Status CheckEvaluable(const v1::RunConfig& config) {
  const AuxiliaryColumns columns = AuxiliaryColumnsOf(config);
  if (columns.Names().empty()) return absl::OkStatus();
  return absl::InvalidArgumentError(
      absl::StrCat("a model with ",
                   !columns.offset.empty()    ? "an offset"
                   : !columns.entry.empty()   ? "entry times"
                   : !columns.stratum.empty() ? "strata"
                   : !columns.cluster.empty() ? "clusters"
                                              : "weights",
                   " cannot be evaluated, because the loss and the measures "
                   "would not allow for that"));
}

}  // namespace parley

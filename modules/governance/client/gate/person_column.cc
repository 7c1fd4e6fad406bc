#include "modules/governance/client/gate/person_column.h"

#include <variant>

#include "common/setup/own_data_form.h"
#include "modules/tables/csv/person_columns.h"
#include "modules/tables/prepare/site_checks.h"
#include "modules/tables/sources/column_types.h"

namespace parley {

std::string FindRecurringPersons(const std::string& spec) {
  const CsvOptions csv = std::get<CsvOptions>(*ReadOwnDataForm(spec));
  const absl::StatusOr<CsvRows> rows = OpenColumns(csv);
  // The run itself reports a file that cannot be read.
  if (!rows.ok() || IsConfirmed(csv.confirmed, "*")) return "";
  const PersonColumn found = FindPersonColumn(csv, rows->layout());
  if (!found.index || found.has_unique_ids) return "";
  return rows->layout().names[*found.index];
}

}  // namespace parley

// Tables as text, as spreadsheets, pandas and R write them: numbers, a column
// of targets, and perhaps one that tells whose rows are whose.
#ifndef PARLEY_MODULES_TABLES_CSV_CSV_H_
#define PARLEY_MODULES_TABLES_CSV_CSV_H_

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "common/data/csv/csv_options.h"
#include "common/data/dataset.h"
#include "common/data/row_filter.h"
#include "common/data/targets.h"
#include "modules/tables/csv/table_cell.h"

namespace parley {

// Features are numbers as csv_number.h reads them, stored dense. Targets are
// numbers or, where the first one is no number, texts: then the target is the
// text's rank in the order of bytes. Text becomes UTF-8. Empty lines, and rows
// of empty fields, are skipped; fields are as in csv_line.h.
// The whole file is read and checked whatever the filter keeps.
// InvalidArgument: a column that is not there (they are listed) or is there
// twice; no features; no rows; a line with too few or too many fields; a value
// that is missing or does not do, named by line and column, with all other
// columns that have such values. ResourceExhausted: too large. Others as
// FindCsvLayout and InputFile.
template <typename T>
absl::StatusOr<Examples<T>> LoadCsv(const CsvOptions& options,
                                    RowFilter filter = RowFilter());

absl::StatusOr<SourceTargets> LoadCsvTargets(const CsvOptions& options);

// Both at once: of all rows.
template <typename T>
absl::StatusOr<std::pair<Examples<T>, SourceTargets>> LoadCsvWhole(
    const CsvOptions& options);

class CsvRows;

// Checks `rows`, which were opened with `options`, as LoadCsvTargets does, but
// leaves their features to `visit`. It gets each row that the filter keeps.
// SourceTargets::features is 0.
absl::StatusOr<SourceTargets> VisitCsvRows(
    const CsvOptions& options, CsvRows& rows, RowFilter filter,
    absl::FunctionRef<void(const TableRow&)> visit);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_CSV_CSV_H_

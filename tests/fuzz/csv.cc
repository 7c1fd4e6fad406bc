// A table, as it looks by itself and with the options that a run may give.
#include "modules/tables/csv/csv.h"

#include <string>
#include <vector>

#include "common/base/log.h"
#include "common/data/csv/codes.h"
#include "common/data/csv/csv_number.h"
#include "common/data/csv/dates.h"
#include "common/data/input/file_kind.h"
#include "common/data/spelling.h"
#include "modules/tables/csv/csv_rows.h"
#include "tests/fuzz/memory_file.h"
#include "tests/fuzz/target.h"

namespace parley {
namespace {

// Reads a value as all that it may be. `first` is the row's first field.
void ReadInEveryWay(const TableCell& cell, absl::string_view first) {
  SpellingKey(cell.text());
  IsClearlyCode(cell.Category());
  cell.CategoryByValue();
  cell.IsWord();
  // The survey relies on this shortcut.
  if (double x = 0; cell.ToQuantity(x) == nullptr && cell.IsPlainNumber())
    PARLEY_CHECK(cell.Category() == UsualDigits(x));
  for (const DateOrder order : {DateOrder::kDay, DateOrder::kMonth}) {
    const TableCell date =
        TableCell::Read(cell.field(), {Decimal::kPoint, order});
    if (date.date_kind() == DateKind::kDate) TimestampText(date.timestamp());
  }
  if (IsDateFormat(cell.field())) ReadTimestampAs(first, cell.field());
}

}  // namespace

PARLEY_FUZZ(csv) {
  // These would be unpacked by other programs.
  if (PackedWith(input.substr(0, kFileKindBytes)) != nullptr) return;
  const MemoryFile file(input);
  CsvOptions options = {.path = file.path(), .without_target = true};
  if (absl::StatusOr<CsvRows> rows = CsvRows::Open(options); rows.ok()) {
    const CsvLayout& layout = rows->layout();
    VisitCsvRows(options, *rows, RowFilter(), [&layout](const TableRow& row) {
      for (const size_t i : layout.features)
        ReadInEveryWay(row[i], row.field(0));
    }).IgnoreError();
    options = {.path = file.path(),
               .target = layout.names.back(),
               .group = layout.names.front(),
               .skip_missing = true,
               .by_name = true};
    LoadCsvWhole<float>(options).IgnoreError();
  }
  options = {.path = file.path(), .target = "1", .header = false};
  options.replaced = {{"2", "-99", "NA"}};
  options.scaled = {{"2", 88.4}};
  LoadCsvWhole<double>(options).IgnoreError();
}

}  // namespace parley

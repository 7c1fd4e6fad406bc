// A table, as it looks by itself and with the options that a run may give.
#include "modules/tables/csv/csv.h"

#include <string>
#include <vector>

#include "common/data/csv/codes.h"
#include "common/data/csv/csv_number.h"
#include "common/data/csv/dates.h"
#include "common/data/input/file_kind.h"
#include "common/data/spelling.h"
#include "modules/tables/csv/csv_layout.h"
#include "tests/fuzz/memory_file.h"
#include "tests/fuzz/target.h"

namespace parley {
namespace {

// Reads each field as all that it may be.
class FieldReader final : public CsvListener {
 public:
  void Begin(const std::vector<std::string>&, FieldForm form) override {
    form_ = form;
  }
  void Take(absl::Span<const absl::string_view> fields) override {
    for (const absl::string_view field : fields) {
      SpellingKey(field);
      IsClearlyCode(CodeText(field, form_));
      double x;
      ReadNumber(field, form_.decimal, x);
      for (const DateOrder order :
           {DateOrder::kUnknown, DateOrder::kDay, DateOrder::kMonth}) {
        Timestamp timestamp;
        if (ReadTimestamp(field, order, timestamp) == DateKind::kDate) {
          TimestampText(timestamp);
        }
      }
      if (IsDateFormat(field)) ReadTimestampAs(fields[0], field);
    }
  }

 private:
  FieldForm form_;
};

}  // namespace

PARLEY_FUZZ(csv) {
  // These would be unpacked by other programs.
  if (PackedWith(input.substr(0, kFileKindBytes)) != nullptr) return;
  const MemoryFile file(input);
  CsvOptions options = {.path = file.path(), .without_target = true};
  const absl::StatusOr<CsvLayout> layout = FindCsvLayout(options);
  if (layout.ok()) {
    FieldReader reader;
    ListenToCsv(options, RowFilter(), reader).IgnoreError();
    options = {.path = file.path(),
               .target = layout->names.back(),
               .group = layout->names.front(),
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

#include "common/data/csv_rows.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"

namespace parley {
namespace {

bool AreEmpty(const std::vector<absl::string_view>& fields) {
  return std::all_of(fields.begin(), fields.end(),
                     [](absl::string_view field) { return field.empty(); });
}

// Whether a row has a field for each column that has a name.
bool Fits(const std::vector<absl::string_view>& fields,
          const std::vector<std::string>& names) {
  return fields.size() <= names.size() &&
         std::all_of(names.begin() + static_cast<int64_t>(fields.size()),
                     names.end(),
                     [](const std::string& name) { return name.empty(); });
}

}  // namespace

absl::StatusOr<CsvRows> CsvRows::Open(const CsvOptions& options) {
  PARLEY_ASSIGN_OR_RETURN(CsvLayout layout, FindCsvLayout(options));
  PARLEY_ASSIGN_OR_RETURN(CsvRecords records,
                          CsvRecords::Open(options.path, layout.separator));
  PARLEY_ASSIGN_OR_RETURN(CsvEdits edits, CsvEdits::Create(options, layout));
  return CsvRows(std::move(layout), std::move(records), std::move(edits));
}

std::vector<std::string> CsvRows::FeatureColumns() const {
  std::vector<std::string> names;
  for (const size_t column : layout_.features) {
    names.push_back(layout_.names[column]);
  }
  return names;
}

absl::StatusOr<bool> CsvRows::Next() {
  while (true) {
    const absl::StatusOr<bool> more = records_.Next();
    // Above the header anything may stand.
    if (!more.ok() && records_.line() < layout_.header) continue;
    PARLEY_RETURN_IF_ERROR(more.status());
    if (!*more) return false;
    if (records_.line() <= layout_.header) continue;
    const std::vector<absl::string_view>& fields = records_.fields();
    if (AreEmpty(fields)) continue;
    if (!Fits(fields, layout_.names)) {
      return Error(absl::StrCat("expected ", layout_.names.size(),
                                " fields, got ", fields.size()));
    }
    if (!edits_.empty()) {
      replaced_ = fields;
      edits_.Apply(replaced_);
    }
    return true;
  }
}

bool CsvRows::LacksFeature() const {
  if (layout_.duration && IsMissing(fields()[*layout_.duration])) return true;
  return std::any_of(
      layout_.features.begin(), layout_.features.end(),
      [this](size_t column) { return IsMissing(fields()[column]); });
}

}  // namespace parley

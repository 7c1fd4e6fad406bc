#include "common/data/csv_rows.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/data/encoding.h"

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
  CsvRows rows(std::move(layout), std::move(records));
  const std::vector<std::string>& names = rows.layout_.names;
  for (const CsvOptions::Replaced& replaced : options.replaced) {
    const auto column = std::find(names.begin(), names.end(), replaced.column);
    if (column == names.end()) {
      return absl::InvalidArgumentError(
          absl::StrCat(options.path, ": cannot replace ", replaced.from,
                       " in column ", replaced.column, ": no such column"));
    }
    rows.replacements_.resize(names.size());
    rows.replacements_[column - names.begin()][replaced.from] = replaced.to;
  }
  return rows;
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
    if (!replacements_.empty()) Replace();
    return true;
  }
}

bool CsvRows::LacksFeature() const {
  if (layout_.duration && IsMissing(fields()[*layout_.duration])) return true;
  return std::any_of(
      layout_.features.begin(), layout_.features.end(),
      [this](size_t column) { return IsMissing(fields()[column]); });
}

void CsvRows::Replace() {
  replaced_ = records_.fields();
  for (size_t i = 0; i < std::min(replaced_.size(), replacements_.size());
       ++i) {
    if (replacements_[i].empty()) continue;
    const auto found = replacements_[i].find(AsUtf8(replaced_[i]));
    if (found != replacements_[i].end()) replaced_[i] = found->second;
  }
}

}  // namespace parley

#include "modules/tables/csv/csv_rows.h"

#include <algorithm>
#include <cmath>

#include "absl/container/flat_hash_map.h"
#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/data/csv/codes.h"
#include "common/data/spelling.h"
#include "common/data/splits/stable_split.h"
#include "modules/tables/csv/row_keys.h"
#include "modules/tables/csv/table_snapshot.h"

namespace parley {

absl::StatusOr<CsvRows> CsvRows::Open(const CsvOptions& options) {
  PARLEY_ASSIGN_OR_RETURN(CsvLayout layout, FindCsvLayout(options));
  PARLEY_ASSIGN_OR_RETURN(DataRecords records,
                          DataRecords::Open(options, layout));
  PARLEY_ASSIGN_OR_RETURN(CsvEdits edits, CsvEdits::Create(options, layout));
  return CsvRows(options, std::move(layout), std::move(records),
                 std::move(edits));
}

CsvRows::CsvRows(const CsvOptions& options, CsvLayout layout,
                 DataRecords records, CsvEdits edits)
    : layout_(std::move(layout)),
      records_(std::move(records)),
      edits_(std::move(edits)),
      left_out_(TableSnapshot::LeftOut(options.path)),
      cell_edits_(TableSnapshot::Edits(options.path)),
      lenient_(options.lenient),
      outcome_(options.outcome),
      copies_(!edits_.empty() || !layout_.derived.empty() || lenient_ ||
              cell_edits_) {
  if (layout_.filter || !layout_.derived.empty()) {
    evaluator_.emplace(layout_, options);
  }
  if (evaluator_ && evaluator_->needs_row_key()) {
    // Equal rows are different persons, and must not all be in one fold.
    fold_key_ = [keys = CsvRowKeys(options, layout_),
                 seen = absl::flat_hash_map<uint64_t, int64_t>()](
                    const CsvRows& rows) mutable {
      const uint64_t key = keys.KeyOfValues(rows);
      return KeyOfId(absl::StrCat("fold ", key, " ", seen[key]++));
    };
  }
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
    PARLEY_ASSIGN_OR_RETURN(const bool more, NextOffered());
    if (!more) break;
    ++counts_.offered;
    if (cell_edits_) EditCells();
    if (evaluator_) {
      if (fold_key_) evaluator_->set_row_key(fold_key_(*this));
      const absl::StatusOr<bool> keeps = evaluator_->Keeps(row());
      if (!keeps.ok()) return Error(keeps.status().message());
      if (!*keeps) {
        ++counts_.filtered_out;
        continue;
      }
      const absl::Status derived = evaluator_->Derive(
          absl::MakeSpan(replaced_).last(layout_.derived.size()));
      if (!derived.ok()) return Error(derived.message());
    }
    if (IsComplete() && !(left_out_ && left_out_(*this))) return true;
    ++counts_.incomplete;
  }
  if (evaluator_) {
    auto warnings = evaluator_->Warnings();
    if (!warnings.ok())
      return records_.current().FileError(warnings.status().message());
    warnings_ = *std::move(warnings);
  }
  return false;
}

void CsvRows::EditCells() {
  const auto edits = cell_edits_->find(counts_.offered);
  if (edits == cell_edits_->end()) return;
  for (const auto& [column, text] : edits->second) replaced_[column] = text;
}

bool CsvRows::IsComplete() {
  const TableRow values = row();
  for (const size_t column : layout_.required) {
    if (values.missing(column)) return false;
  }
  return !lenient_ || SuitsTraining();
}

bool CsvRows::SuitsTraining() {
  float x = 0;
  const auto is_number = [&](size_t column) {
    return row()[column].ToNumber(x) == nullptr;
  };
  for (const auto& id : {layout_.group, layout_.unit}) {
    if (id && replaced_[*id].empty()) return false;
  }
  if (layout_.duration && !(is_number(*layout_.duration) && x > 0)) {
    return false;
  }
  return (!lenient_->numeric_features ||
          std::ranges::all_of(layout_.features, is_number)) &&
         (!layout_.target || SuitsAsTarget(replaced_[*layout_.target]));
}

// Also gives each class one spelling, since a mixture could be refused.
bool CsvRows::SuitsAsTarget(absl::string_view& field) {
  const TableCell target = row()[*layout_.target];
  if (target.missing()) return false;
  if (!lenient_->checks_target) return true;
  double x = 0;
  const bool is_number =
      target.ToNumber(x) == nullptr && std::isfinite(static_cast<float>(x));
  if (const auto& names = lenient_->class_names; !names.empty()) {
    const std::string text = target.Category();
    auto name = std::ranges::find(names, text);
    if (name == names.end()) {
      name = std::ranges::find_if(names, [&](const std::string& each) {
        double y = 0;
        return NameKey(each) == NameKey(text) ||
               (is_number && !ReadNumber(each, Decimal::kPoint, y) && x == y);
      });
    }
    if (name != names.end()) field = *name;
    return name != names.end();
  }
  if (!is_number) return false;
  if (const int64_t classes = lenient_->classes; classes > 0) {
    if (classes == 2 && x == -1) x = 0;
    if (x < 0 || x >= static_cast<double>(classes) || x != std::floor(x)) {
      return false;
    }
  } else if (!target.truth()) {
    return outcome_ != CsvOptions::Outcome::kCount || x >= 0;
  }
  field = class_number_ = UsualDigits(x);
  return true;
}

Warnings CsvRows::UnusedEdits() const {
  Warnings warnings;
  for (const std::string& text : edits_.Unused())
    warnings.push_back(PrivateWarning("edit", "", text));
  for (const std::string& text : warnings_)
    warnings.push_back(PrivateWarning("expression", "", text));
  for (Warning& warning : records_.LeftOut())
    warnings.push_back(std::move(warning));
  return warnings;
}

absl::StatusOr<bool> CsvRows::NextOffered() {
  PARLEY_ASSIGN_OR_RETURN(const bool more, records_.Next());
  if (more && copies_) {
    replaced_ = written();
    replaced_.resize(layout_.names.size());
    edits_.Apply(replaced_);
  }
  return more;
}

}  // namespace parley

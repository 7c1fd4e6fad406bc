// Applies options such as `replace` and `scale` to the rows of a CSV file.
#ifndef PARLEY_MODULES_TABLES_CSV_CSV_EDITS_H_
#define PARLEY_MODULES_TABLES_CSV_CSV_EDITS_H_

#include <cstddef>
#include <map>
#include <optional>
#include <string>
#include <unordered_map>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "modules/tables/csv/csv.h"
#include "modules/tables/csv/csv_layout.h"

namespace parley {

// Thread-compatible.
class CsvEdits {
 public:
  // Returns InvalidArgument if an option names a column that the file lacks.
  static absl::StatusOr<CsvEdits> Create(const CsvOptions& options,
                                         const CsvLayout& layout);

  bool empty() const { return columns_.empty(); }
  // Edits a row. The new fields are valid until the next call.
  void Apply(std::vector<absl::string_view>& fields);
  // Edits the declared categories as Apply edits their fields.
  void ApplyToLevels(std::vector<ColumnInfo>& declared) &&;
  // Returns a warning for each option that has not changed any row so far, or
  // has replaced different codes.
  std::vector<std::string> Unused() const;

 private:
  struct Replacement {
    std::string from, to;
    size_t option;  // The index into CsvOptions::replaced.
    // The first two spellings that it has replaced, without a zero fraction.
    std::vector<std::string> matched = {};
  };
  struct Column {
    std::string name;
    std::vector<Replacement> replacements;
    // Indices into `replacements`.
    std::unordered_map<std::string, size_t> by_text;
    std::map<double, size_t> by_number;
    std::optional<double> factor;
    std::string scaled;  // The latest scaled field.
    // By the type option.
    bool is_text = false, is_number = false, is_boolean = false;
    bool is_event = false;

    bool is_literal = false;  // As in CsvLayout.
    std::string marked;       // The latest marked field.
    bool is_unit = false;
    // These are for files with declared columns. An ID loses its text mark. In
    // an ID or a target, only an empty field counts as missing, so NA becomes
    // one. Where NA may be a text, replacing it spares the missing values.
    bool is_id = false, is_target = false, may_have_text_na = false;
    std::string composed;  // The latest field of the unit.
  };

  explicit CsvEdits(Decimal decimal) : decimal_(decimal) {}
  void Add(Replacement replacement, Column& column) const;
  absl::string_view Edit(Column& column, absl::string_view field) const;

  Decimal decimal_;
  std::map<size_t, Column> columns_;  // By their place in a row.
};

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_CSV_CSV_EDITS_H_

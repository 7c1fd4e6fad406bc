// Finds derived columns that set a few persons apart, and rare labels.
#ifndef PARLEY_MODULES_GOVERNANCE_CLIENT_GATE_RARE_VALUES_H_
#define PARLEY_MODULES_GOVERNANCE_CLIENT_GATE_RARE_VALUES_H_

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/strings/string_view.h"
#include "modules/tables/csv/csv_layout.h"
#include "modules/tables/csv/table_cell.h"

namespace parley {

// The values of a column with at most so many are not checked for rarity.
inline constexpr size_t kMaxRecodedValues = 5;

// Returns the columns of the file from which each of layout.names is computed.
std::vector<std::set<size_t>> SourcesOfColumns(const CsvLayout& layout);

// Thread-compatible.
class RareValues {
 public:
  struct Options {
    int64_t min_persons = 1;
    bool labels = false;  // The run would send the values of its outcome.
    bool levels = false;  // Each level of a derived factor must be frequent.
  };
  RareValues(const CsvLayout& layout, Options options);

  // Identifies what is checked.
  std::string Key() const;
  void Add(const TableRow& row, int64_t person);

  // Returns a derived column in which all but a few persons have one value, or
  // which has a rare level.
  std::optional<size_t> Find() const;
  bool HasRareLabel() const;

 private:
  struct Value {
    int64_t rows = 0;
    std::set<int64_t> persons;  // At most min_persons of them.
  };
  struct Column {
    absl::flat_hash_map<std::string, Value> values;
    Value surplus;  // The rows whose values did not fit.
    bool derived = false;
    bool has_levels = false;
    std::optional<size_t> only_source;
  };

  bool IsRare(const Value& value) const;
  bool HasRareValue(const Column& column) const;
  bool SetsFewApart(const Column& column) const;
  bool Recodes(const Column& column) const;

  const Options options_;
  const std::optional<size_t> labels_;
  std::map<size_t, Column> columns_;
  int64_t rows_ = 0;
};

}  // namespace parley

#endif  // PARLEY_MODULES_GOVERNANCE_CLIENT_GATE_RARE_VALUES_H_

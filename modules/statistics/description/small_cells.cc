#include "modules/statistics/description/small_cells.h"

#include <optional>
#include <utility>

#include "absl/algorithm/container.h"

namespace parley {

std::vector<bool> ReleasedRows(const std::vector<std::vector<int64_t>>& table,
                               std::vector<bool> allowed, int64_t min_rows) {
  std::vector<bool> released = std::move(allowed);
  const auto small = [&](int64_t count) {
    return count > 0 && count < min_rows;
  };
  std::vector<int64_t> withheld(table.empty() ? 0 : table[0].size());
  const auto withhold = [&](size_t row) {
    released[row] = false;
    for (size_t i = 0; i < withheld.size(); ++i) withheld[i] += table[row][i];
  };
  for (size_t row = 0; row < table.size(); ++row) {
    if (!released[row] || absl::c_any_of(table[row], small)) withhold(row);
  }
  for (size_t column = 0; column < withheld.size(); ++column) {
    if (!small(withheld[column])) continue;
    std::optional<size_t> least;
    for (size_t row = 0; row < table.size(); ++row) {
      const int64_t count = table[row][column];
      if (!released[row] || count == 0) continue;
      if (!least || count < table[*least][column]) least = row;
    }
    if (!least) return std::vector<bool>(table.size(), false);
    // That row has no small count, so it makes no other column's sum small.
    withhold(*least);
  }
  return released;
}

}  // namespace parley

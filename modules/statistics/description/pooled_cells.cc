#include "modules/statistics/description/pooled_cells.h"

#include <cmath>
#include <string>
#include <utility>
#include <vector>

#include "modules/statistics/description/small_cells.h"

namespace parley {
namespace {

// Withholds categories of a column: overall if `strata` is {0}, or else in the
// listed classes, after that has been done.
void SuppressLevels(int column, const std::vector<int>& strata,
                    int64_t min_rows, DescriptionCounts& sum) {
  const StringCounts levels = sum.Texts(Counted::kLevel, column);
  // The last column has the rows in none of the strata, and the last row those
  // in none of the categories.
  std::vector<std::vector<int64_t>> table;
  std::vector<int64_t> rest(strata.size() + 1, sum.Present(column, 0));
  for (size_t i = 0; i < strata.size(); ++i) {
    rest.back() -= rest[i] = sum.Present(column, strata[i]);
  }
  for (const auto& [name, total] : levels) {
    std::vector<int64_t>& row = table.emplace_back(rest.size(), total);
    for (size_t i = 0; i < strata.size(); ++i) {
      row.back() -= row[i] = sum.Get(Counted::kLevel, column, strata[i], name);
    }
    for (size_t i = 0; i < rest.size(); ++i) rest[i] -= row[i];
  }
  table.push_back(rest);
  std::vector<bool> allowed(table.size(), true);
  allowed.back() = false;
  const std::vector<bool> released = ReleasedRows(table, allowed, min_rows);
  for (const int stratum : strata) {
    sum.Add(Counted::kWithholding, column, stratum, 1);
    size_t row = 0;
    for (const auto& [name, total] : levels) {
      if (released[row++]) {
        sum.Add(Counted::kDespite, column, stratum, 1, name);
      } else {
        sum.Erase(Counted::kLevel, column, stratum, name);
      }
    }
  }
}

// Moves the sums of the withheld classes to the stratum of all other rows.
void SuppressSums(const v1::DescribeQuestion& question, int column,
                  int64_t min_rows, DescriptionCounts& sum) {
  const int others = question.classes_size() + 1;
  std::vector<std::vector<int64_t>> sizes;
  std::vector<bool> allowed;
  for (int part = 1; part <= others; ++part) {
    sizes.push_back({sum.Get(Counted::kSummed, column, part)});
    allowed.push_back(part < others && sum.Get(Counted::kRows, 0, part) > 0);
  }
  const std::vector<bool> released = ReleasedRows(sizes, allowed, min_rows);
  for (int part = 1; part <= others; ++part) {
    const int64_t rows = sum.Get(Counted::kSummed, column, part);
    if (part < others ? released[part - 1] : rows >= min_rows) continue;
    sum.Erase(Counted::kSummed, column, part);
    if (part < others) sum.Add(Counted::kSummed, column, others, rows);
    for (int i = 0; i < 2; ++i) {
      const ExactSum moved =
          std::exchange(sum.sums[PlaceOfSum(question, column, part) + i], {});
      if (part == others) continue;
      sum.sums[PlaceOfSum(question, column, others) + i].Merge(moved);
    }
  }
}

}  // namespace

void SuppressPooledCells(const v1::DescribeQuestion& question, int by,
                         int64_t min_rows, DescriptionCounts& sum) {
  for (int column = 0; column < question.categorical_size(); ++column) {
    if (question.categorical(column)) {
      SuppressLevels(column, {0}, min_rows, sum);
    }
  }
  std::vector<int> shown;
  for (int i = 0; i < question.classes_size(); ++i) {
    if (sum.Get(Counted::kLevel, by, 0, question.classes(i)) > 0) {
      shown.push_back(i + 1);
    } else {
      sum.Erase(Counted::kRows, 0, i + 1);
    }
  }
  for (int column = 0; column < question.categorical_size(); ++column) {
    if (!question.categorical(column)) {
      SuppressSums(question, column, min_rows, sum);
    } else if (column != by) {
      SuppressLevels(column, shown, min_rows, sum);
    }
  }
}

bool ShowsAllValues(const v1::DescribeQuestion& question,
                    const DescriptionCounts& sum, int column, int stratum) {
  int64_t shown = question.categorical(column)
                      ? 0
                      : MomentsOf(question, sum, column, stratum).rows;
  for (const auto& [level, rows] : sum.Texts(Counted::kLevel, column, stratum))
    shown += rows;
  return shown == sum.Present(column, stratum);
}

void SuppressPairs(const v1::DescribeQuestion& question, int by,
                   int64_t min_rows, DescriptionCounts& sum) {
  const auto reveals = [&](int groups, int x, int64_t paired) {
    if (!question.categorical(groups)) return false;
    for (int i = 1; groups == by && i <= question.classes_size(); ++i) {
      if (!ShowsAllValues(question, sum, x, i)) return true;
    }
    const int64_t unpaired = sum.Present(x, 0) - paired;
    return (unpaired > 0 && unpaired < min_rows) ||
           !ShowsAllValues(question, sum, groups, 0);
  };
  // A pair's sums begin with the sites that withhold it, and its rows.
  const int size = question.variables_size();
  const size_t stride = (sum.products.size() - 1) / (size * (size - 1) / 2);
  ExactSum* pair = &sum.products[1];
  for (int i = 0; i < size; ++i) {
    for (int j = i + 1; j < size; ++j, pair += stride) {
      const auto x = static_cast<int>(question.variables(i).column()),
                 y = static_cast<int>(question.variables(j).column());
      const int64_t rows = std::llround(pair[1].ToDouble());
      if (rows > 0 && (reveals(x, y, rows) || reveals(y, x, rows)))
        pair[0].Add(1);
    }
  }
}

}  // namespace parley

#include "modules/statistics/description/weighted_sums.h"

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <deque>
#include <iterator>
#include <string>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/functional/function_ref.h"

namespace parley {
namespace {

// Sums the cells of one class at a site.
class WeightedClassSummer {
 public:
  using Rows = std::vector<int64_t>;

  WeightedClassSummer(const ProductSite& site, const SiteColumn& weights,
                      int stratum, Rows rows, const ExactSum* first)
      : site_(site),
        first_(first),
        weight_([&weights](int64_t row) { return weights.number(row); }),
        stratum_(stratum),
        rows_(std::move(rows)),
        joint_(
            site.Guard(site.declarations.options().complete && site.min_rows > 1
                           ? rows_
                           : Rows())) {}

  // `sums` has an entry for each variable, which all classes share.
  void Sum(const Permit& permit, std::deque<GroupSums>& sums, ExactSum* cell) {
    if (!permit || !Hides(rows_)) return;
    Add(permit, rows_, nullptr, cell);
    cell += kSumsOfCell;
    for (int i = 0; i < site_.question.variables_size(); ++i) {
      const auto& variable = site_.question.variables(i);
      if (site_.columns[i] != nullptr)
        AddVariable(variable, *site_.columns[i], sums[i], cell);
      cell += size_t{kSumsOfCell} * (1 + variable.levels_size());
    }
  }

 private:
  Rows Where(absl::FunctionRef<bool(int64_t)> holds) const {
    Rows rows;
    absl::c_copy_if(rows_, std::back_inserter(rows), holds);
    return rows;
  }

  CellWeights WeightsOf(const Rows& rows) const {
    CellWeights cell = {.rows = static_cast<double>(rows.size())};
    for (const int64_t row : rows) {
      cell.sum += weight_(row);
      cell.squares += weight_(row) * weight_(row);
    }
    return cell;
  }

  // Returns whether the sums of the rows' weights may become known.
  bool Hides(const Rows& rows) const {
    return !WeightsOf(rows).IsSmall(site_.min_rows) &&
           site_.Guard(rows).Admit({weight_});
  }

  void Add(const Permit& permit, const Rows& rows, const SiteColumn* numbers,
           ExactSum* cell) const {
    if (!permit) return;
    permit.Covers(kDescribedSums, cell - first_, kSumsOfCell);
    cell[kSumOfRows].Add(static_cast<double>(rows.size()));
    for (const int64_t row : rows) {
      const double w = weight_(row);
      cell[kSumOfW].Add(w);
      cell[kSumOfWW].AddProduct(w, w);
      if (numbers == nullptr) continue;
      const double x = numbers->number(row);
      cell[kSumOfWX].AddProduct(w, x);
      cell[kSumOfWXX].AddProduct(w * x, x);
      cell[kSumOfWXX].AddProduct(std::fma(w, x, -(w * x)), x);
    }
  }

  void AddVariable(const v1::DescribeQuestion::Variable& variable,
                   const SiteColumn& column, GroupSums& sums, ExactSum* cell) {
    const auto index = static_cast<int>(variable.column());
    const bool categorical = site_.question.categorical(index);
    const auto x = [&](int64_t row) { return column.number(row); };
    const auto wx = [&](int64_t row) { return weight_(row) * x(row); };
    const auto lacks = [&](int64_t row) {
      return categorical ? column.missing(row) : std::isnan(x(row));
    };
    const Rows present = Where(std::not_fn(lacks));
    if (!Hides(present) || !Hides(Where(lacks)) || !joint_.Admit({lacks}))
      return;
    const Permit permit = site_.Offer(sums, present);
    if (!permit) return;
    if (categorical) {
      Add(permit, present, nullptr, cell);
      AddLevels(variable, column.ToLevels(), sums, cell + kSumsOfCell);
    } else if (MomentsOf(site_.question, site_.table, index, stratum_).rows ==
                   std::ssize(present) &&
               site_.Guard(present).Admit({weight_, x, wx}) &&
               joint_.Admit({x})) {
      Add(permit, present, &column, cell);
    }
  }

  void AddLevels(const v1::DescribeQuestion::Variable& variable,
                 const SiteColumn::Levels& own, GroupSums& sums,
                 ExactSum* cells) {
    const auto column = static_cast<int>(variable.column());
    std::vector<int> listed(own.names.size(), -1);
    std::vector<Rows> members;
    std::vector<CellWeights> levels;
    std::vector<bool> released;
    for (const std::string& name : variable.levels()) {
      const auto level = absl::c_find(own.names, name) - own.names.begin();
      const auto has = [&](int64_t row) { return own.of_row[row] == level; };
      // The table has no count of a category that it withholds.
      const bool shown =
          site_.table.Get(Counted::kLevel, column, stratum_, name) > 0 &&
          listed[level] < 0;
      if (shown) listed[level] = static_cast<int>(levels.size());
      members.push_back(Where(has));
      levels.push_back(WeightsOf(members.back()));
      released.push_back(shown && Hides(members.back()) && joint_.Admit({has}));
    }
    WithholdComplement(levels, released, [&] {
      return Hides(Where([&](int64_t row) {
        const int32_t level = own.of_row[row];
        return level >= 0 && (listed[level] < 0 || !released[listed[level]]);
      }));
    });
    for (size_t i = 0; i < members.size(); ++i) {
      if (released[i])
        Add(site_.Offer(sums, members[i]), members[i], nullptr,
            cells + i * kSumsOfCell);
    }
  }

  const ProductSite& site_;
  const ExactSum* const first_;  // Of the answer.
  const LeverageGuard::Column weight_;
  const int stratum_;
  const Rows rows_;
  // A combination of columns that isolates a person would reveal the weight.
  LeverageGuard joint_;
};

// The contrasts follow from the cells that the site releases, and from no
// others.
void AddContrasts(const v1::DescribeQuestion& question,
                  std::vector<ExactSum>& sums) {
  // The mean is the sum `total` of the cell at `place` over the weight of that
  // at `present`. Both are relative to a class's first cell.
  const auto add = [&](size_t place, WeightedSum total, size_t present) {
    const auto sum_of = [&](int group, size_t offset) {
      return sums[PlaceOfWeightedClass(question, group) + offset].ToDouble();
    };
    double weight = 0, squares = 0, sum = 0;
    for (int i = 0; i < question.classes_size(); ++i) {
      weight += sum_of(i, present + kSumOfW);
      sum += sum_of(i, place + total);
      squares += sum_of(i, present + kSumOfWW);
    }
    for (int i = 0; i < question.classes_size(); ++i) {
      const double own = sum_of(i, present + kSumOfW);
      ExactSum* const out = &sums[PlaceOfContrast(
          question, PlaceOfWeightedClass(question, i) + place)];
      const double rest = weight - own, own_sum = sum_of(i, place + total),
                   own_squares = sum_of(i, present + kSumOfWW);
      const double d = own_sum / own - (sum - own_sum) / rest;
      const double k = 1 / (own_squares / (own * own) +
                            (squares - own_squares) / (rest * rest));
      if (!(own > 0 && rest > 1e-6 * weight) ||
          !std::isfinite(weight * d + k * d * d))
        continue;
      out[kSumOfH].Add(own * (rest / weight));
      out[kSumOfHD].Add(own * (rest / weight) * d);
      out[kSumOfK].Add(k);
      out[kSumOfKDD].Add(k * d * d);
    }
  };
  size_t place = 0;
  add(place, kSumOfWX, place);
  for (const auto& variable : question.variables()) {
    const size_t present = place += kSumsOfCell;
    add(place, kSumOfWX, present);
    for (int i = 0; i < variable.levels_size(); ++i)
      add(place += kSumsOfCell, kSumOfW, present);
  }
}

}  // namespace

size_t PlaceOfWeightedClass(const v1::DescribeQuestion& question, int index) {
  size_t cells = 1;
  for (const auto& one : question.variables()) cells += 1 + one.levels_size();
  return kPlaceOfWeightTotals + size_t{2} * question.groups_size() +
         cells * kSumsOfCell * index;
}

size_t PlaceOfContrast(const v1::DescribeQuestion& question,
                       size_t cell_place) {
  return PlaceOfWeightedClass(question, std::max(question.classes_size(), 1)) +
         (cell_place - PlaceOfWeightedClass(question, 0)) / kSumsOfCell *
             kSumsOfContrast;
}

size_t NumberOfWeightedSums(const v1::DescribeQuestion& question) {
  const size_t end =
      PlaceOfWeightedClass(question, std::max(question.classes_size(), 1));
  return question.contrasts() ? PlaceOfContrast(question, end) : end;
}

bool CellWeights::IsSmall(int64_t min_rows) const {
  constexpr double kRounding = 1e-6;
  if (IsSmallCount(rows, min_rows)) return true;
  if (rows == 0 || sum == 0 || min_rows <= 1) return false;
  // If all other weights are equal, this counts the rows of weight 0, whose
  // sums would follow from the unweighted ones.
  const double lost = rows - effective_rows();
  return !(effective_rows() + kRounding >= static_cast<double>(min_rows)) ||
         (IsSmallCount(lost, min_rows) &&
          std::abs(lost - std::round(lost)) < kRounding);
}

void WithholdComplement(const std::vector<CellWeights>& levels,
                        std::vector<bool>& released,
                        absl::FunctionRef<bool()> hides_rest) {
  std::vector<size_t> order(levels.size());
  absl::c_iota(order, 0);
  absl::c_stable_sort(order, [&](size_t a, size_t b) {
    return levels[a].rows < levels[b].rows;
  });
  for (const size_t level : order) {
    if (!released[level] || levels[level].rows == 0) continue;
    if (hides_rest()) return;
    released[level] = false;
  }
}

void SumWeightedCells(const ProductSite& site, const SiteColumn& weights,
                      const std::vector<int>& class_of_row,
                      const std::vector<Permit>& permits,
                      std::vector<ExactSum>& sums) {
  const int classes = site.question.classes_size();
  std::vector<std::vector<int64_t>> rows(classes + 1);
  for (int64_t row = 0; row < std::ssize(class_of_row); ++row) {
    rows[class_of_row[row]].push_back(row);
    sums[kPlaceOfZeroWeights].Add(weights.number(row) == 0);
  }
  site.declarations.Totals().Covers(kDescribedSums, kPlaceOfZeroWeights, 1);
  std::deque<GroupSums> declared;
  for (int i = 0; i < site.question.variables_size(); ++i) {
    declared.emplace_back(site.declarations, std::vector{site.options.weights},
                          GroupSums::Options{site.min_rows});
    if (site.min_rows > 1 || !site.declarations.compares() ||
        site.columns[i] == nullptr ||
        site.question.variables(i).levels().empty())
      continue;
    const SiteColumn::Levels levels = site.columns[i]->ToLevels();
    std::vector<RowList> members(levels.names.size() + 1);
    for (int64_t row = 0; row < std::ssize(class_of_row); ++row)
      members[levels.of_row[row] + 1].push_back(row);
    if (members.size() <= kMostHarmlessLevels)
      site.declarations.PooledSums(site.options.weights, {}, members);
  }
  for (int i = 0; i < std::max(classes, 1); ++i) {
    WeightedClassSummer(site, weights, classes == 0 ? 0 : i + 1,
                        std::move(rows[i]), sums.data())
        .Sum(permits[i], declared,
             &sums[PlaceOfWeightedClass(site.question, i)]);
    const auto contrasts = [&](int group) {
      return PlaceOfContrast(site.question,
                             PlaceOfWeightedClass(site.question, group));
    };
    permits[i].Covers(kDescribedSums, contrasts(i),
                      contrasts(i + 1) - contrasts(i));
  }
  if (site.question.contrasts()) AddContrasts(site.question, sums);
}

}  // namespace parley

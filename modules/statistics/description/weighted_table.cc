#include "modules/statistics/description/weighted_table.h"

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "modules/statistics/description/pooled_cells.h"
#include "modules/statistics/description/weighted_sums.h"
#include "modules/statistics/fit/result_notes.h"
#include "modules/statistics/fit/site_effects.h"
#include "modules/statistics/math/distributions.h"
#include "modules/tables/survey/provenance.h"

namespace parley {
namespace {

// A smaller standardized difference is negligible (Austin 2009).
constexpr double kBalanced = 0.1;

// A numeric column or a category's indicator in one group. NaN is withheld.
struct BalanceMoments {
  double mean = NAN, variance = NAN, weighted_mean = NAN, weighted_sd = NAN;
  // Of its differences from the other groups within the sites: the mean, the
  // mean square, and the precision for a variance of 1.
  double within = NAN, within_squared = NAN, precision = NAN;
};

double PooledDeviation(const std::vector<BalanceMoments>& groups) {
  double variance = 0;
  for (const BalanceMoments& group : groups)
    variance += group.variance / static_cast<double>(groups.size());
  return std::sqrt(variance);
}

// As cobalt's bal.tab with binary = "std" and s.d.denom = "pooled".
double BalanceDifference(const std::vector<BalanceMoments>& groups,
                         double BalanceMoments::*mean) {
  for (const BalanceMoments& group : groups) {
    if (std::isnan(group.*mean)) return NAN;
  }
  const auto [least, most] = std::ranges::minmax(groups, {}, mean);
  return (groups.size() == 2 ? groups[1].*mean - groups[0].*mean
                             : most.*mean - least.*mean) /
         PooledDeviation(groups);
}

double DifferenceWithinSites(const std::vector<BalanceMoments>& groups) {
  double largest = 0;
  for (const BalanceMoments& group : groups) {
    if (std::isnan(group.weighted_mean + group.within)) return NAN;
    largest = std::max(largest, std::abs(group.within));
  }
  return (groups.size() == 2 ? groups[1].within : largest) /
         PooledDeviation(groups);
}

// Opposite differences at two sites cancel in their mean, but not in an effect.
// The level is low, because a table has many lines.
bool IsUnbalancedAtSomeSite(const std::vector<BalanceMoments>& groups,
                            int64_t sites) {
  return absl::c_any_of(groups, [&](const BalanceMoments& group) {
    const double smd =
        std::sqrt(group.within_squared) / PooledDeviation(groups);
    return std::isfinite(smd) && smd > kBalanced &&
           ChiSquaredTail(smd * smd * group.precision,
                          static_cast<double>(sites)) < 0.001;
  });
}

class WeightedTableWriter {
 public:
  WeightedTableWriter(const DescriptionOptions& options,
                      const v1::DescribeQuestion& question,
                      const std::vector<DescribedColumn>& columns,
                      const DescriptionCounts& sum, int64_t sites)
      : options_(options),
        question_(question),
        columns_(columns),
        sum_(sum),
        sites_(sites),
        by_(IndexOfColumn(question, options.table_by)),
        ungrouped_(sum.Present(by_, 0)) {}

  Json Write() && {
    lines_ = {{"variable", "level"},
              {"n", ""},
              {"(weights)", "sum"},
              {"(weights)", "effective sample size"}};
    if (question_.classes().empty()) AddGroup(0);
    for (int i = 1; i <= question_.classes_size(); ++i) {
      if (sum_.Get(Counted::kRows, 0, i) > 0) AddGroup(i);
    }
    HideUngroupedRows();
    for (const Group& group : groups_) AddHeading(group);
    if (groups_.size() > 1)
      lines_[0].insert(lines_[0].end(), {"SMD before", "SMD after"});
    if (groups_.size() > 1 && sites_ > 1)
      lines_[0].emplace_back("within sites");
    size_t place = kSumsOfCell;
    for (const auto& variable : question_.variables()) {
      AddVariable(variable, place);
      place += size_t{kSumsOfCell} * (1 + variable.levels_size());
    }
    Json table = Json::Array(), result = Json::Object();
    for (auto& line : lines_) {
      line.resize(std::max<size_t>(lines_[0].size(), 3));
      table.Add(Json::Array(line));
    }
    const int64_t zeros =
        std::llround(sum_.products[kPlaceOfZeroWeights].ToDouble());
    result.Set("weights", options_.weights)
        .Set("zero_weights", zeros)
        .Set("strata", std::move(strata_))
        .Set("variables", std::move(variables_))
        .Set("balance", std::move(balance_))
        .Set("table", std::move(table));
    Notes(zeros).WriteTo(result);
    return result;
  }

 private:
  struct Group {
    int stratum;
    bool exact;  // No row whose class is withheld can belong to it.
    const ExactSum* sums;
    bool weighted = true;  // Its weighted sums may be shown.
    CellWeights all = {};
    std::vector<CellWeights> shown = {};  // The cells of earlier lines.
  };

  static CellWeights Without(const CellWeights& a, const CellWeights& b) {
    return {a.rows - b.rows, a.sum - b.sum, a.squares - b.squares};
  }

  // Returns whether the cell is small, or gives a small one by subtraction. If
  // it is an earlier cell but for one row, their squares differ by the square
  // of that row's weight.
  bool Reveals(const Group& group, const CellWeights& cell) const {
    if (cell.IsSmall(options_.min_rows)) return true;
    if (options_.min_rows <= 1 ||
        group.all.effective_rows() > group.all.rows - 1e-9)
      return false;
    return absl::c_any_of(group.shown, [&](const CellWeights& other) {
      const CellWeights gap = Without(cell, other);
      return std::abs(gap.rows) == 1 && gap.rows * gap.sum > 0 &&
             std::abs(gap.rows * gap.squares - gap.sum * gap.sum) <
                 1e-13 * cell.squares;
    });
  }

  // Returns whether Table 1 allows the stratum's sums of weights. If all but a
  // few rows had one weight, the unweighted sums would give those rows' sums.
  bool TableShowsWeights(int stratum) const {
    const int column = IndexOfColumn(question_, options_.weights);
    if (options_.min_rows <= 1 ||
        ShowsAllValues(question_, sum_, column, stratum))
      return true;
    const StringCounts levels = sum_.Texts(Counted::kLevel, column, stratum);
    return levels.size() > 1 ||
           (levels.size() == 1 &&
            sum_.IsExact(column, stratum, levels.begin()->first));
  }

  // Table 1 has the total weight, so the rows in no weighted group must not be
  // few.
  void HideUngroupedRows() {
    int64_t rest = sum_.Get(Counted::kRows);
    Group* least = nullptr;
    for (Group& group : groups_) {
      if (!group.weighted) continue;
      rest -= std::llround(group.all.rows);
      if (least == nullptr || group.all.rows < least->all.rows) least = &group;
    }
    if (least != nullptr && rest > 0 && rest < options_.min_rows)
      least->weighted = false;
  }

  // The sums are NaN unless the cell has all of its `rows` and is not small.
  CellWeights Released(const Group& group, size_t place, int64_t rows) const {
    const ExactSum* const sums = group.sums + place;
    const CellWeights cell = {sums[kSumOfRows].ToDouble(),
                              sums[kSumOfW].ToDouble(),
                              sums[kSumOfWW].ToDouble()};
    return group.exact && group.weighted &&
                   cell.rows == static_cast<double>(rows) &&
                   !Reveals(group, cell)
               ? cell
               : CellWeights{0, NAN, NAN};
  }

  // The same for the rows with a value, which must not set the others apart.
  CellWeights WithValue(const Group& group, size_t place, int64_t rows) const {
    const CellWeights cell = Released(group, place, rows);
    return Reveals(group, Without(group.all, cell)) ? CellWeights{0, NAN, NAN}
                                                    : cell;
  }

  // Returns one of the sums of a cell's contrast, or NaN.
  double Contrast(const Group& group, size_t place, ContrastSum index) const {
    if (!question_.contrasts()) return NAN;
    return sum_
        .products[PlaceOfContrast(question_,
                                  group.sums + place - sum_.products.data()) +
                  index]
        .ToDouble();
  }

  bool SharesDifferBetweenSites() const {
    CellWeights all;
    for (const Group& group : groups_) {
      if (!group.weighted) return false;
      all.sum += group.sums[kSumOfW].ToDouble();
      all.squares += group.sums[kSumOfWW].ToDouble();
    }
    return absl::c_any_of(groups_, [&](const Group& group) {
      const double own = group.sums[kSumOfW].ToDouble();
      return SharesDiffer(
          1 - Contrast(group, 0, kSumOfH) / (own * (1 - own / all.sum)),
          all.effective_rows(), static_cast<double>(sites_));
    });
  }

  void AddGroup(int stratum) {
    const int index = std::max(stratum - 1, 0);
    const std::string level =
        stratum == 0 ? "Overall" : question_.classes(index);
    const int64_t rows = sum_.Get(Counted::kRows, 0, stratum);
    Group group = {
        stratum,
        stratum == 0 || (sum_.IsExact(by_, 0, level) &&
                         rows == sum_.Get(Counted::kLevel, by_, 0, level)),
        &sum_.products[PlaceOfWeightedClass(question_, index)]};
    group.all = Released(group, 0, rows);
    group.weighted = !std::isnan(group.all.sum) && TableShowsWeights(stratum);
    groups_.push_back(group);
    ungrouped_ -= rows;
  }

  void AddHeading(const Group& group) {
    const int stratum = group.stratum;
    const std::string name =
        stratum == 0 ? "Overall"
                     : columns_[by_].Label(question_.classes(stratum - 1));
    const int64_t rows = sum_.Get(Counted::kRows, 0, stratum);
    const CellWeights all = Released(group, 0, rows);
    lines_[0].push_back(
        stratum == 0 ? name : absl::StrCat(columns_[by_].name, " = ", name));
    lines_[1].push_back(absl::StrCat(group.exact ? "" : "≥", rows));
    lines_[2].push_back(DecimalsOrDash(all.sum, 2));
    lines_[3].push_back(DecimalsOrDash(all.effective_rows(), 2));
    strata_.Add(Json::Object()
                    .Set("name", name)
                    .Set("rows", rows)
                    .Set("exact", group.exact)
                    .Set("sum_of_weights", all.sum)
                    .Set("effective_rows", all.effective_rows()));
  }

  BalanceMoments Numbers(const Group& group, int column, size_t place) const {
    const Moments plain = MomentsOf(question_, sum_, column, group.stratum);
    if (!group.exact || plain.rows != sum_.Present(column, group.stratum))
      return {};
    const CellWeights cell = WithValue(group, place, plain.rows);
    const ExactSum* const sums = group.sums + place;
    const double squares = CenteredProduct(sums[kSumOfW], sums[kSumOfWX],
                                           sums[kSumOfWX], sums[kSumOfWXX]);
    return {plain.mean, plain.sd * plain.sd,
            sums[kSumOfWX].ToDouble() / cell.sum,
            std::sqrt(std::max(squares, 0.0) /
                      (cell.sum * (1 - 1 / cell.effective_rows())))};
  }

  std::vector<BalanceMoments> Shares(
      Group& group, const v1::DescribeQuestion::Variable& variable,
      size_t place) const {
    const auto column = static_cast<int>(variable.column());
    const int64_t present = sum_.Present(column, group.stratum);
    const CellWeights all = WithValue(group, place, present);
    std::vector<BalanceMoments> shares;
    std::vector<CellWeights> levels;
    std::vector<bool> released;
    for (const std::string& level : variable.levels()) {
      const int64_t rows =
          sum_.Get(Counted::kLevel, column, group.stratum, level);
      const bool exact =
          group.exact && sum_.IsExact(column, group.stratum, level);
      const double share =
          exact ? static_cast<double>(rows) / static_cast<double>(present)
                : NAN;
      shares.push_back({share, share * (1 - share)});
      levels.push_back(Released(group, place += kSumsOfCell, rows));
      released.push_back(exact && !std::isnan(levels.back().sum));
    }
    WithholdComplement(levels, released, [&] {
      CellWeights rest = all;
      for (size_t i = 0; i < levels.size(); ++i) {
        if (released[i]) rest = Without(rest, levels[i]);
      }
      return !Reveals(group, rest);
    });
    for (size_t i = 0; i < levels.size(); ++i) {
      if (!released[i] || std::isnan(all.sum)) continue;
      shares[i].weighted_mean = levels[i].sum / all.sum;
      group.shown.insert(group.shown.end(),
                         {levels[i], Without(all, levels[i])});
    }
    return shares;
  }

  void AddVariable(const v1::DescribeQuestion::Variable& variable,
                   size_t place) {
    const auto column = static_cast<int>(variable.column());
    const bool categorical = question_.categorical(column);
    std::vector<std::vector<BalanceMoments>> lines(
        categorical ? variable.levels_size() : 1);
    for (Group& group : groups_) {
      const auto found = categorical
                             ? Shares(group, variable, place)
                             : std::vector{Numbers(group, column, place)};
      for (size_t i = 0; i < lines.size(); ++i) {
        const size_t cell = categorical ? place + (i + 1) * kSumsOfCell : place;
        BalanceMoments& one = lines[i].emplace_back(found[i]);
        one.within =
            Contrast(group, cell, kSumOfHD) / Contrast(group, cell, kSumOfH);
        one.precision = Contrast(group, cell, kSumOfK);
        one.within_squared = Contrast(group, cell, kSumOfKDD) / one.precision;
        // Two groups of min_rows effective rows have a precision of half that.
        if (2 * one.precision + 1e-6 < static_cast<double>(options_.min_rows))
          one.within = one.within_squared = NAN;
      }
    }
    for (int i = 0; i < std::ssize(lines); ++i) {
      AddLine(column,
              categorical
                  ? std::optional(columns_[column].Label(variable.levels(i)))
                  : std::nullopt,
              lines[i]);
    }
    if (lines.empty())
      AddLine(column, "(withheld)",
              std::vector<BalanceMoments>(groups_.size()));
  }

  void AddLine(int column, const std::optional<std::string>& level,
               const std::vector<BalanceMoments>& groups) {
    const DescribedColumn& shown = columns_[column];
    lines_.push_back({shown.name, level.value_or("mean (SD)")});
    Json cells = Json::Array(), named = Json::Object();
    for (const BalanceMoments& group : groups) {
      const double mean = group.weighted_mean, sd = group.weighted_sd;
      lines_.back().push_back(level ? DecimalsOrDash(100 * mean, 1, "%")
                                    : shown.MeanAndSd(mean, sd));
      cells.Add(level ? Json::Object().Set("share", mean)
                      : Json::Object().Set("mean", mean).Set("sd", sd));
    }
    named.Set("name", shown.name).Set("level", level);
    variables_.Add(Json(named).Set("cells", std::move(cells)));
    // The outcome is not a covariate.
    if (groups.size() < 2 || column == question_.columns_size()) return;
    for (const auto& [key, mean] :
         {std::pair("before", &BalanceMoments::mean),
          std::pair("after", &BalanceMoments::weighted_mean)}) {
      const double smd = ungrouped_ > 0 ? NAN : BalanceDifference(groups, mean);
      named.Set(key, smd);
      lines_.back().push_back(DecimalsOrDash(smd, 3));
    }
    if (sites_ > 1) {
      const double smd = ungrouped_ > 0 ? NAN : DifferenceWithinSites(groups);
      named.Set("within", smd);
      if (std::isnan(smd) && PooledDeviation(groups) != 0 &&
          !absl::c_linear_search(unchecked_, shown.name))
        unchecked_.push_back(shown.name);
      lines_.back().push_back(DecimalsOrDash(smd, 3));
      if ((std::abs(smd) > kBalanced ||
           IsUnbalancedAtSomeSite(groups, sites_)) &&
          !absl::c_linear_search(unbalanced_, shown.name))
        unbalanced_.push_back(shown.name);
    }
    balance_.Add(std::move(named));
  }

  void AddSiteNotes(ResultNotes& notes) const {
    if (!question_.contrasts()) {
      notes.Caution("unbalanced", "",
                    "the balance within the sites is not checked, because the "
                    "table has too many cells.");
      return;
    }
    notes.Add(
        "The last column is the SMD after weighting among the rows of the same "
        "site, which a Cox model compares.");
    // Nobody balances the rows with an event against those without.
    if (by_ == question_.columns_size() && !options_.time.empty()) return;
    if (SharesDifferBetweenSites()) {
      notes.Caution("unbalanced", columns_[by_].name,
                    "after weighting, the share of ", columns_[by_].name,
                    " still differs between the sites. ", kUnbalancedSites,
                    ".");
    }
    if (!unchecked_.empty()) {
      notes.Caution("unbalanced", ListNames(unchecked_), "the balance of ",
                    ListNames(unchecked_),
                    " within the sites is not fully checked, because "
                    "numbers are withheld or no site has two groups.");
    }
    if (unbalanced_.empty()) return;
    notes.Caution(
        "unbalanced", ListNames(unbalanced_),
        "within the sites, the weights do not balance ", ListNames(unbalanced_),
        " (SMD above ", kBalanced,
        " on average, or at single sites). Adjust the outcome model for these "
        "columns, or improve the propensity model; if no step has a secure "
        "sum, it can have terms such as x + x:site().");
  }

  ResultNotes Notes(int64_t zeros) const {
    ResultNotes notes;
    notes.Add("Means, SDs and shares are weighted by ", options_.weights,
              ", and are of the rows with a value. For a weighted test, "
              "use parley fit --weights --robust.");
    if (groups_.size() > 1) {
      notes.Add("SMD is ",
                groups_.size() == 2
                    ? "the second group's mean minus the first's"
                    : "the largest difference between two groups' means",
                ", before and after weighting, divided by the "
                "unweighted pooled SD.");
    }
    if (groups_.size() > 1 && sites_ > 1) AddSiteNotes(notes);
    if (zeros > 0)
      notes.Add(
          "Rows of weight 0, which count only in n and before weighting: ",
          zeros, ".");
    if (absl::c_any_of(lines_, [](const auto& line) {
          return absl::c_linear_search(line, "-");
        })) {
      notes.Add(
          "A - is undefined or withheld: it would lack withheld rows, reveal "
          "fewer than min_rows effective rows, or single out a person.",
          options_.secure ? "" : " With --secure-sum, less is withheld.");
    }
    return notes;
  }

  const DescriptionOptions& options_;
  const v1::DescribeQuestion& question_;
  const std::vector<DescribedColumn>& columns_;
  const DescriptionCounts& sum_;
  const int64_t sites_;
  const int by_;
  int64_t ungrouped_;  // Rows whose class is withheld.
  std::vector<Group> groups_;
  std::vector<std::string> unbalanced_,
      unchecked_;  // Columns, within the sites.
  std::vector<std::vector<std::string>> lines_;
  Json strata_ = Json::Array(), variables_ = Json::Array(),
       balance_ = Json::Array();
};

}  // namespace

Json WeightedTableResult(const DescriptionOptions& options,
                         const v1::DescribeQuestion& question,
                         const std::vector<DescribedColumn>& columns,
                         const DescriptionCounts& sum, int64_t sites) {
  return WeightedTableWriter(options, question, columns, sum, sites).Write();
}

}  // namespace parley

#include "modules/statistics/description/site_description.h"

#include <algorithm>
#include <cmath>
#include <numeric>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/container/flat_hash_set.h"
#include "absl/strings/str_cat.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "modules/statistics/description/correlations.h"
#include "modules/statistics/description/quartiles.h"
#include "modules/statistics/description/site_rates.h"
#include "modules/statistics/description/small_cells.h"
#include "modules/statistics/description/survival_curves.h"
#include "modules/statistics/description/weighted_sums.h"
#include "modules/tables/prepare/pooled_checks.h"

namespace parley {
namespace {

// A numeric column with at most so many values at every site holds codes.
constexpr size_t kMostCodes = 6;
// A site releases at most so many categories of a column.
constexpr size_t kMostReleasedLevels = 50;
// A class with too few values for this many bins says little about its own
// quartiles, so it shares the bins of the other small classes.
constexpr int64_t kLeastBinsOfClass = 6;

using CountTable = std::vector<std::vector<int64_t>>;

// A column's categories, and what the site may say about all of its rows.
struct SiteCategories {
  // It may release the `listed` ones or, without a list, the most frequent.
  SiteCategories(const SiteColumn& column, int64_t min_rows,
                 const v1::DescribeQuestion::Levels* listed = nullptr)
      : levels(column.ToLevels()), rows(levels.names.size(), {0}) {
    for (const int32_t level : levels.of_row) {
      if (level >= 0) ++rows[level][0];
    }
    std::vector<size_t> order(rows.size());
    std::iota(order.begin(), order.end(), 0);
    absl::c_stable_sort(order,
                        [&](size_t a, size_t b) { return rows[a] > rows[b]; });
    order.resize(std::min(order.size(), kMostReleasedLevels));
    std::vector<bool> allowed(rows.size());
    for (const size_t level : order) {
      allowed[level] = levels.names[level].size() <= kMaxLevelBytes;
    }
    if (listed != nullptr) {
      const absl::flat_hash_set<absl::string_view> names(
          listed->names().begin(), listed->names().end());
      for (size_t level = 0; level < rows.size(); ++level) {
        allowed[level] = names.contains(levels.names[level]);
      }
    }
    released = ReleasedRows(rows, std::move(allowed), min_rows);
  }

  // Returns each row's index in `names`, or their number if the row's category
  // is missing, withheld or not listed.
  std::vector<int> IndicesIn(
      const google::protobuf::RepeatedPtrField<std::string>& names) const {
    std::vector<int> of_level(rows.size(), names.size()), of_row;
    for (size_t level = 0; level < rows.size(); ++level) {
      if (!released[level]) continue;
      of_level[level] = static_cast<int>(
          absl::c_find(names, levels.names[level]) - names.begin());
    }
    for (const int32_t level : levels.of_row) {
      of_row.push_back(level < 0 ? names.size() : of_level[level]);
    }
    return of_row;
  }

  SiteColumn::Levels levels;
  CountTable rows;  // With one column.
  std::vector<bool> released;
};

SizeSums SizeOfColumn(const SiteColumn& column, int64_t min_rows) {
  if (column.has_texts() || column.has_dates() ||
      !column.HasMoreValuesThan(kMostCodes))
    return {};
  double count = 0, sum = 0, squares = 0;
  for (const double x : column.numbers()) {
    if (std::isnan(x)) continue;
    ++count;
    sum += x;
    squares += x * x;
  }
  return count < static_cast<double>(min_rows)
             ? SizeSums()
             : SizeOfMeasurement(count, sum, squares);
}

bool HasOnlyZeros(const SiteColumn& column, int64_t min_rows) {
  return std::ranges::count(column.numbers(), 0) >=
             std::max<int64_t>(min_rows, 20) &&
         !column.has_texts() && !column.HasMoreValuesThan(1);
}

// Returns 1 for an event, 0 for a censoring, and another number for an error.
double EventIn(const SiteColumn& target, int64_t row) {
  if (target.text(row) == nullptr) return target.number(row);
  const std::optional<bool> truth = SqlTruthOf(*target.text(row));
  return truth ? *truth : -1;
}

absl::Status CheckGroupColumn(const char* field, const std::string& name,
                              const SiteTable& table) {
  if (name.empty()) return absl::OkStatus();
  const auto found = table.columns.find(name);
  if (found == table.columns.end() && name != table.target_name) {
    return absl::InvalidArgumentError(absl::StrCat(
        field, " is ", name, ", but the data lacks or ignores that column"));
  }
  if ((name == table.target_name ? table.target : found->second)
          .HasMoreValuesThan(kMaxDescribedClasses)) {
    return absl::InvalidArgumentError(absl::StrCat(
        field, " is ", name, ", which has more than ", kMaxDescribedClasses,
        " different values; choose a column of groups, or derive one with "
        "cut()"));
  }
  return absl::OkStatus();
}

absl::Status CheckWeightColumn(const std::string& name,
                               const SiteTable& table) {
  if (name.empty()) return absl::OkStatus();
  const auto refuse = [&name](const auto&... why) {
    return absl::InvalidArgumentError(
        absl::StrCat("describe.weights is ", name, why...));
  };
  const auto found = table.columns.find(name);
  if (found == table.columns.end())
    return refuse(
        ", but the data lacks that column, ignores it, or has it as the "
        "target");
  const SiteColumn& column = found->second;
  if (column.has_dates()) return refuse(", which holds dates");
  for (int64_t row = 0; row < table.rows; ++row) {
    const double weight = column.number(row);
    if (weight >= 0 && weight <= kMaxDescribedWeight) continue;
    if (column.missing(row)) {
      return refuse(", which is missing in some rows; add !is.na(", name,
                    ") to --where or data.where");
    }
    return refuse(", but its value ",
                  QuoteValue(column.text(row) ? column.text(row)->substr(0, 40)
                                              : absl::StrCat(weight)),
                  " is not a number from 0 to ", kMaxDescribedWeight);
  }
  return absl::OkStatus();
}

absl::Status CheckDescribedColumns(const DescriptionOptions& options,
                                   const SiteTable& table) {
  PARLEY_RETURN_IF_ERROR(CheckWeightColumn(options.weights, table));
  PARLEY_RETURN_IF_ERROR(
      CheckGroupColumn("describe.by", options.table_by, table));
  if (!options.curves) return absl::OkStatus();
  if (table.target_name.empty()) {
    return absl::InvalidArgumentError(
        "survival curves need an outcome that is 1 for an event and 0 for a "
        "censoring: name it with --target or data.outcome");
  }
  for (const std::string& name : {options.time, options.by}) {
    if (name.empty() || table.columns.contains(name)) continue;
    return absl::InvalidArgumentError(absl::StrCat(
        "describe.survival needs the column ", name,
        ", but the data lacks it, ignores it, or has it as the target"));
  }
  PARLEY_RETURN_IF_ERROR(
      CheckGroupColumn("describe.survival.by", options.by, table));
  const auto refuse = [](const std::string& name, const SiteColumn& column,
                         int64_t row, const char* expected) {
    return absl::InvalidArgumentError(absl::StrCat(
        "column ", name, ": ",
        QuoteValue(column.text(row) ? column.text(row)->substr(0, 40)
                                    : absl::StrCat(column.number(row))),
        " is not ", expected, ", which describe.survival needs"));
  };
  const SiteColumn& time = table.columns.at(options.time);
  if (time.has_dates()) {
    return absl::InvalidArgumentError(
        absl::StrCat("column ", options.time,
                     " holds dates, but describe.survival needs durations"));
  }
  for (int64_t row = 0; row < table.rows; ++row) {
    if (!time.missing(row) && !(time.number(row) >= 0)) {
      return refuse(options.time, time, row, "a time of at least 0");
    }
    const double event = EventIn(table.target, row);
    if (!table.target.missing(row) && event != 0 && event != 1) {
      return refuse(table.target_name, table.target, row,
                    "1 (an event) or 0 (censored)");
    }
  }
  return absl::OkStatus();
}

class SiteDescriber {
 public:
  SiteDescriber(const DescriptionOptions& options,
                const v1::DescribeQuestion& question, const SiteTable& table,
                Declarations& site)
      : site_(site),
        options_(options),
        question_(question),
        table_(table),
        target_(question.columns_size()),
        classes_(question.classes_size()),
        by_(IndexOfColumn(question, options.table_by)),
        pooled_(options.secure),
        min_rows_(std::max(options.site_min_rows,
                           pooled_ ? int64_t{1} : options.min_rows)),
        exact_(pooled_ && min_rows_ == 1) {}

  absl::StatusOr<DescriptionCounts> Answer() && {
    const bool table = question_.step() == v1::DescribeQuestion::TABLE;
    out_.sums.resize(NumberOfSums(question_));
    if (table_.rows < min_rows_ && !exact_) {
      out_.Add(Counted::kSmallSites, 0, 0, table);
      CoverCounts(site_.Totals());
    } else if (table) {
      AddTable();
      CoverCounts(site_.Totals());
    } else if (question_.step() == v1::DescribeQuestion::KINDS) {
      AddKinds();
      CoverCounts(site_.Totals());
    } else if (question_.step() == v1::DescribeQuestion::LEVELS) {
      for (int i = 0; i <= target_; ++i) {
        if (question_.categorical(i)) NameLevels(Counted::kHasLevel, i, i);
      }
      CoverCounts(site_.Totals());
    } else if (question_.step() == v1::DescribeQuestion::CURVES) {
      Curves curves = DeclareCurves();
      CoverCounts(curves.permit);
      CountFollowUp(options_, question_, std::move(curves.groups), out_);
    } else if (question_.step() != v1::DescribeQuestion::QUARTILES) {
      AddProducts();
    } else if (exact_) {
      AddHistograms();
      CoverCounts(site_.PooledCells());
    }
    PARLEY_RETURN_IF_ERROR(refusal_);
    return std::move(out_);
  }

 private:
  // The rows that have a column's value, by class. The last group also has the
  // classes that are withheld.
  struct ColumnGroups {
    std::vector<RowList> rows;
    std::vector<Permit> permits;  // For each group's sums.
    bool is_close =
        false;  // A class is too close to a group of another answer.
  };

  struct Curves {
    // Each group's rows, and then those whose group is withheld.
    std::vector<std::vector<FollowUp>> groups;
    int64_t incomplete = 0;
    Permit permit;
  };

  static void CoverCounts(const Permit& permit) {
    for (const char* entry :
         {kDescriptionBlob, kDescribedSketch, kDescribedCells})
      permit.Covers(entry);
  }

  const std::string& NameAt(int index) const {
    return index < target_ ? question_.columns(index) : table_.target_name;
  }

  // A site that pools its cells declares them as the coordinator would release
  // them, and sends them as they are if they pass.
  ColumnGroups DeclareColumn(int index, absl::Span<const double> values) {
    const int64_t least =
        std::max(min_rows_, site_.options().threshold.min_rows);
    const RowList present = RowsWithValues(values);
    std::vector<RowList> members(classes_ + 1);
    for (const int64_t row : present)
      members[class_of_row_[row]].push_back(row);
    CountTable sizes;
    for (const RowList& rows : members) sizes.push_back({std::ssize(rows)});
    std::vector<bool> released(classes_ + 1, true);
    released[classes_] = false;
    released = ReleasedRows(sizes, released, least);

    GroupSums sums(site_, {NameAt(index)}, {least});
    sums.Require(present);
    ColumnGroups groups = {members, std::vector<Permit>(classes_ + 1)};
    for (int i = 0; i < classes_; ++i) {
      if (released[i] && sums.Offer(members[i])) continue;
      groups.is_close = groups.is_close || released[i];
      absl::c_copy(std::exchange(groups.rows[i], {}),
                   std::back_inserter(groups.rows.back()));
    }
    if (groups.rows.back().size() < present.size()
            ? !sums.Require(groups.rows.back())
            : !site_.IsLarge(present, least))
      groups.rows.back().clear();
    const bool is_weight = NameAt(index) == options_.weights;
    Permit permit = sums.Moments(values, is_weight || options_.correlations);
    if (min_rows_ == 1 && !groups.is_close) {
      groups.rows = std::move(members);
      if (index != by_) sums.Pool(groups.rows);
      if (permit) permit = site_.PooledSums(NameAt(index), values, groups.rows);
    }
    for (int i = 0; i <= classes_; ++i) {
      if (!groups.rows[i].empty()) groups.permits[i] = permit;
    }
    if (is_weight) weight_permits_ = groups.permits;
    return groups;
  }

  void AddKinds() {
    for (int i = 0; i <= target_; ++i) {
      const SiteColumn* const column = ColumnAt(i);
      if (column == nullptr) continue;
      if (!column->dictionary().empty()) {
        out_.Add(Counted::kHasTexts, i, 0, 1);
      } else if (column->has_texts()) {
        const bool stray = column->IsMostlyNumbers(kMostCodes);
        out_.Add(stray ? Counted::kHasStrayTexts : Counted::kHasTexts, i, 0, 1);
      }
      out_.Add(Counted::kHasDates, i, 0, column->has_dates());
      out_.Add(Counted::kHasManyValues, i, 0,
               column->HasMoreValuesThan(kMostCodes));
      const SizeSums sizes =
          pooled_ ? SizeOfColumn(*column, min_rows_) : SizeSums();
      for (int k = 0; k < std::ssize(sizes); ++k)
        out_.Add(Counted::kHasSize, i, k, sizes[k]);
      out_.Add(Counted::kHasOnlyZeros, i, 0,
               pooled_ && HasOnlyZeros(*column, min_rows_));
    }
    NameLevels(Counted::kHasClass, 0, by_);
    if (!options_.by.empty()) {
      NameLevels(Counted::kHasGroup, 0, IndexOfColumn(question_, options_.by));
    }
    if (!options_.curves) return;
    double longest = 0;
    const SiteColumn& time = table_.columns.at(options_.time);
    for (int64_t row = 0; row < table_.rows; ++row) {
      longest = std::fmax(longest, time.number(row));
    }
    out_.Add(Counted::kHasDecade, DecadeOf(longest) + kMaxDecade, 0, 1);
  }

  void AddTable() {
    FindClasses();
    CountRows(Counted::kRows, 0, [](int64_t) { return true; });
    out_.Add(Counted::kFilteredOut, 0, 0, table_.filtered_out);
    out_.Add(Counted::kSkipped, 0, 0, table_.incomplete);
    for (int i = 0; i <= target_; ++i) {
      const SiteColumn* const column = ColumnAt(i);
      CountRows(Counted::kMissing, i, [column](int64_t row) {
        return column == nullptr || column->missing(row);
      });
      if (column == nullptr) continue;
      question_.categorical(i) ? AddCategories(i, *column)
                               : AddNumbers(i, *column);
    }
    if (options_.curves) AddSurvival();
  }

  // Answers WEIGHTED or PAIRS, which must not reveal what TABLE withholds.
  void AddProducts() {
    v1::DescribeQuestion earlier = question_;
    earlier.set_step(v1::DescribeQuestion::TABLE);
    earlier.set_bins(0);
    SiteDescriber plain(options_, earlier, table_, site_);
    plain.out_.sums.resize(NumberOfSums(earlier));
    plain.AddTable();
    plain.weight_permits_.resize(classes_ + 1);
    site_.TakeCoverage();  // That table is not sent.
    site_.Totals().Covers(kDescribedSums, 0, 1);
    ProductSite site = {options_,  question_, plain.out_, {},
                        min_rows_, site_,     {}};
    for (int i = 0; i <= target_; ++i) site.names.push_back(NameAt(i));
    for (const auto& variable : question_.variables())
      site.columns.push_back(ColumnAt(variable.column()));
    out_.sums[0].Add(static_cast<double>(table_.rows));
    if (question_.step() == v1::DescribeQuestion::PAIRS)
      return SumColumnPairs(site, out_.sums);
    SumWeightedCells(site, table_.columns.at(options_.weights),
                     plain.class_of_row_, plain.weight_permits_, out_.sums);
    if (!options_.curves) return;
    const auto [groups, incomplete, permit] = DeclareCurves();
    permit.Covers(kDescribedSums, kPlaceOfWeightTotals,
                  2 * (groups.size() - 1));
    for (size_t i = 0; i + 1 < groups.size(); ++i) {
      ExactSum* const totals = &out_.sums[kPlaceOfWeightTotals + 2 * i];
      for (const FollowUp& row : groups[i]) {
        totals[0].Add(row.weight);
        totals[1].AddProduct(row.weight, row.weight);
      }
    }
  }

  void AddHistograms() {
    FindClasses();
    int first = 0;
    for (const auto& histogram : question_.histograms()) {
      const SiteColumn* const column = ColumnAt(histogram.column());
      const auto stratum = static_cast<int>(histogram.stratum());
      std::vector<int64_t> cells(CellsOf(histogram));
      for (int64_t row = 0; column != nullptr && row < table_.rows; ++row) {
        const double x = column->number(row);
        if (std::isnan(x)) continue;
        cells[CellOf(histogram.edges(), x)] +=
            stratum == 0 || stratum == class_of_row_[row] + 1;
      }
      for (const int64_t rows : cells) out_.AddCell(first++, rows);
    }
  }

  // Returns null if only other sites have the column.
  const SiteColumn* ColumnAt(int64_t index) const {
    if (index >= target_) {
      return table_.target_name.empty() ? nullptr : &table_.target;
    }
    const auto found =
        table_.columns.find(question_.columns(static_cast<int>(index)));
    const bool known =
        found != table_.columns.end() && found->first != options_.time;
    return known ? &found->second : nullptr;
  }

  void FindClasses() {
    class_of_row_ = classes_ == 0 || ColumnAt(by_) == nullptr
                        ? std::vector<int>(table_.rows, classes_)
                        : SiteCategories(*ColumnAt(by_), min_rows_)
                              .IndicesIn(question_.classes());
  }

  void NameLevels(Counted kind, int key, int index) {
    const SiteColumn* const column = ColumnAt(index);
    if (column == nullptr ||
        (kind != Counted::kHasLevel &&
         column->HasMoreValuesThan(kMaxDescribedClasses))) {
      return;
    }
    const SiteCategories all(*column, min_rows_);
    const int64_t least = pooled_ && all.rows.size() <= kMostHarmlessLevels
                              ? RowsToName(options_.min_rows, options_.sites)
                              : options_.min_rows;
    for (size_t i = 0; i < all.rows.size(); ++i) {
      if (!all.released[i] || all.rows[i][0] < least) continue;
      out_.Add(kind, key, 0, 1, all.levels.names[i]);
      AddPosition(index, *column, all.levels.names[i]);
    }
  }

  void AddPosition(int index, const SiteColumn& column,
                   const std::string& level) {
    const std::string placed = column.dictionary().Place(level);
    out_.Add(Counted::kPlaced, index, 0, !placed.empty(), placed);
  }

  template <typename Predicate>
  void CountRows(Counted kind, int index, Predicate counts) {
    std::vector<int64_t> rows(classes_ + 1);
    for (int64_t row = 0; row < table_.rows; ++row) {
      rows[class_of_row_[row]] += counts(row);
    }
    out_.Add(kind, index, 0, absl::c_accumulate(rows, int64_t{0}));
    for (int i = 0; i < classes_; ++i) out_.Add(kind, index, i + 1, rows[i]);
  }

  // Adds one column of a table with a row for each category.
  void AddLevels(int index, int stratum, const std::vector<std::string>& names,
                 const CountTable& rows, int column,
                 const std::vector<bool>& released, bool is_close = false) {
    bool withholds = is_close;
    // With `exact_`, no row of a listed category is withheld.
    for (size_t i = 0; i < names.size() && !exact_; ++i) {
      withholds = withholds || (!released[i] && rows[i][column] > 0);
    }
    out_.Add(Counted::kWithholding, index, stratum, withholds);
    for (size_t i = 0; i < names.size(); ++i) {
      if (!released[i]) continue;
      out_.Add(Counted::kLevel, index, stratum, rows[i][column], names[i]);
      out_.Add(Counted::kDespite, index, stratum, withholds, names[i]);
    }
  }

  void AddCategories(int index, const SiteColumn& column) {
    const SiteCategories all(column, min_rows_,
                             pooled_ ? &question_.levels(index) : nullptr);
    const std::vector<std::string>& names = all.levels.names;
    AddLevels(index, 0, names, all.rows, 0, all.released);
    for (size_t i = 0; i < names.size() && !pooled_; ++i) {
      if (all.released[i]) AddPosition(index, column, names[i]);
    }
    std::vector<double> codes = column.numbers();
    for (int64_t row = 0; row < table_.rows; ++row) {
      if (const std::string* const text = column.text(row))
        codes[row] = TruthOf(*text).value_or(false);
    }
    const bool is_close = DeclareColumn(index, codes).is_close;
    if (classes_ == 0 || index == by_) return;
    CountTable by_class(names.size(), std::vector<int64_t>(classes_ + 1));
    for (int64_t row = 0; row < table_.rows; ++row) {
      const int32_t level = all.levels.of_row[row];
      if (level >= 0) ++by_class[level][class_of_row_[row]];
    }
    const std::vector<bool> released =
        is_close ? std::vector<bool>(names.size())
                 : ReleasedRows(by_class, all.released, min_rows_);
    for (int i = 0; i < classes_; ++i) {
      AddLevels(index, i + 1, names, by_class, i, released, is_close);
    }
  }

  void AddNumbers(int index, const SiteColumn& column) {
    if (column.has_texts()) {
      CountRows(Counted::kNotNumbers, index,
                [&](int64_t row) { return column.text(row) != nullptr; });
    }
    const ColumnGroups groups = DeclareColumn(index, column.numbers());
    const int64_t held_out = std::llround(options_.held_out * table_.rows);
    const bool shares = classes_ > 0;
    std::vector<double> shared;
    for (int i = 0; i <= classes_; ++i) {
      std::vector<double> values;
      for (const int64_t row : groups.rows[i])
        values.push_back(column.number(row));
      if (values.empty()) continue;
      const bool sums =
          groups.permits[i] && (held_out == 0 || held_out >= min_rows_);
      if (sums) AddSums(groups.permits[i], index, i + 1, values);
      if (shares && (i == classes_ ||
                     std::ssize(values) < kLeastBinsOfClass * min_rows_)) {
        absl::c_copy(values, std::back_inserter(shared));
      } else {
        AddBins(index, i + 1, values, /*means=*/sums);
      }
    }
    // The mean of a shared bin could be subtracted from that of a class.
    if (!shared.empty()) AddBins(index, classes_ + 1, shared, /*means=*/false);
  }

  void AddBins(int index, int stratum, const std::vector<double>& values,
               bool means) {
    const int64_t bins = question_.bins();
    if (bins == 0 || exact_) return;
    const int64_t size =
        std::max(min_rows_, (std::ssize(values) - 1) / bins + 1);
    for (ValueBin& bin : options_.secure ? BinsOnGrid(values, size)
                                         : BinsByRank(values, size)) {
      if (!means || !options_.bin_means) bin.mean.reset();
      out_.AddBin(index, stratum, bin);
    }
  }

  void AddSums(const Permit& permit, int index, int stratum,
               const std::vector<double>& values) {
    permit.Covers(kDescribedSums, PlaceOfSum(question_, index, stratum), 2);
    out_.Add(Counted::kSummed, index, stratum, std::ssize(values));
    ExactSum* const sums = &out_.sums[PlaceOfSum(question_, index, stratum)];
    for (const double x : values) {
      sums[0].Add(x);
      sums[1].AddProduct(x, x);
    }
  }

  Curves DeclareCurves() {
    const SiteColumn& time = table_.columns.at(options_.time);
    const SiteColumn* const by =
        options_.by.empty() ? nullptr : &table_.columns.at(options_.by);
    const SiteColumn* const weights =
        options_.weights.empty() ? nullptr
                                 : &table_.columns.at(options_.weights);
    const std::vector<int> group_of_row =
        by == nullptr
            ? std::vector<int>(table_.rows, 0)
            : SiteCategories(*by, min_rows_).IndicesIn(question_.groups());
    Curves curves;
    std::vector<RowList> members(question_.groups_size() + 1);
    for (int64_t row = 0; row < table_.rows; ++row) {
      if (time.missing(row) || table_.target.missing(row) ||
          (by != nullptr && by->missing(row))) {
        ++curves.incomplete;
      } else {
        members[group_of_row[row]].push_back(row);
      }
    }
    GroupSums times(site_, {options_.time}, {min_rows_});
    for (int i = 0; i < question_.groups_size(); ++i) {
      if (times.Require(members[i])) continue;
      absl::c_copy(std::exchange(members[i], {}),
                   std::back_inserter(members.back()));
    }
    curves.permit = times.Moments({});
    for (const RowList& rows : members) {
      std::vector<FollowUp>& group = curves.groups.emplace_back();
      for (const int64_t row : rows) {
        group.push_back({time.number(row), EventIn(table_.target, row) == 1,
                         weights == nullptr ? 1 : weights->number(row)});
      }
      if (weights != nullptr && site_.IsDominated(weights->numbers(), rows))
        refusal_ =
            site_.RevealsPerson("the weighted curves", "truncate the weights");
    }
    // The coordinator merges the steps of weighted curves.
    if (weights != nullptr) curves.permit = site_.PooledCells();
    return curves;
  }

  void AddSurvival() {
    auto [groups, incomplete, permit] = DeclareCurves();
    permit.Covers(kDescribedSums, PlaceOfLogRank(question_),
                  out_.sums.size() - PlaceOfLogRank(question_));
    const int64_t ungrouped = std::ssize(groups.back());
    groups.pop_back();
    out_.Add(Counted::kIncomplete, 0, 0, incomplete);
    out_.Add(Counted::kUngrouped, 0, 0, ungrouped);
    for (int i = 0; i < std::ssize(groups); ++i) {
      out_.Add(Counted::kFollowed, 0, i, std::ssize(groups[i]));
      if (groups[i].empty() && !exact_) {
        out_.Add(Counted::kCutShort, 0, i, ungrouped);
      }
    }
    // A group that is too small here would follow from the totals of Table 1.
    if (NumberOfRateSums(question_) > 0 && ungrouped == 0)
      SumSiteRates(groups, out_.sums);
    if (groups.size() > 1 && options_.weights.empty()) {
      SumLogRank(groups, &out_.sums[PlaceOfLogRank(question_)]);
    }
  }

  Declarations& site_;
  const DescriptionOptions& options_;
  const v1::DescribeQuestion& question_;
  const SiteTable& table_;
  const int target_;  // Its index among the columns.
  const int classes_;
  const int by_;  // The index of the column that has the classes.
  const bool pooled_;
  const int64_t min_rows_;  // The threshold for what leaves this site.
  const bool exact_;        // It leaves all suppression to the coordinator.
  std::vector<int> class_of_row_;       // `classes_` for a row in none of them.
  std::vector<Permit> weight_permits_;  // For each class.
  absl::Status refusal_;
  DescriptionCounts out_;
};

bool IsWellFormed(const DescriptionOptions& options,
                  const v1::DescribeQuestion& question) {
  const int columns = question.columns_size() + 1;
  if (columns > kMaxDescribedColumns + 1 ||
      question.classes_size() > kMaxDescribedClasses ||
      question.groups_size() > kMaxDescribedClasses ||
      (question.step() != v1::DescribeQuestion::KINDS &&
       question.categorical_size() != columns)) {
    return false;
  }
  const bool pooled = options.secure;
  const bool fits = question.chunks() <= kMaxSketchChunks;
  int64_t cells = 0;
  switch (question.step()) {
    case v1::DescribeQuestion::KINDS:
      return fits;
    case v1::DescribeQuestion::LEVELS:
      return fits && pooled;
    case v1::DescribeQuestion::SIZE:
    case v1::DescribeQuestion::TABLE:
      return fits && (!pooled || question.levels_size() == columns);
    case v1::DescribeQuestion::QUARTILES:
      for (const auto& one : question.histograms()) cells += CellsOf(one);
      return pooled && cells == question.chunks() &&
             cells <= kMaxDescribedCells &&
             question.histograms_size() <= columns * (kMaxDescribedClasses + 1);
    case v1::DescribeQuestion::WEIGHTED:
    case v1::DescribeQuestion::PAIRS:
      return (question.step() == v1::DescribeQuestion::PAIRS
                  ? options.correlations
                  : !options.weights.empty()) &&
             fits && (!pooled || question.levels_size() == columns) &&
             NumberOfSums(question) <= kMaxProductSums &&
             absl::c_all_of(question.variables(), [&](const auto& one) {
               return std::cmp_less(one.column(), columns);
             });
    case v1::DescribeQuestion::CURVES:
      if (question.power() > 0 &&
          (question.power() > 2 || options.weights.empty() ||
           options.site_min_rows > 1 ||
           question.weight_totals_size() != 2 * question.groups_size())) {
        return false;
      }
      return options.curves && question.decade() >= -kMaxDecade &&
             question.decade() <= kMaxDecade &&
             question.chunks() <= kMaxDescribedCells;
    default:
      return false;
  }
}

}  // namespace

absl::StatusOr<v1::DescribeAnswer> NameSiteColumns(
    const DescriptionOptions& options, const SiteTable& table) {
  PARLEY_RETURN_IF_ERROR(CheckDescribedColumns(options, table));
  if (table.names.size() > kMaxDescribedColumns) {
    return absl::InvalidArgumentError(absl::StrCat(
        "the data has ", table.names.size(), " columns, but a description ",
        "takes at most ", kMaxDescribedColumns, ": list them in data.columns"));
  }
  v1::DescribeAnswer names;
  names.set_target(table.target_name);
  for (const std::string& name : table.names) {
    if (name != options.time) names.add_columns(name);
  }
  return names;
}

absl::StatusOr<DescriptionCounts> DescribeSite(
    const DescriptionOptions& options, const v1::DescribeQuestion& question,
    const SiteTable& table, Declarations* site) {
  PARLEY_RETURN_IF_ERROR(CheckDescribedColumns(options, table));
  if (!IsWellFormed(options, question)) {
    return absl::InvalidArgumentError(
        "protocol error (a bug or a Parley version mismatch): the "
        "coordinator's request for a description is malformed");
  }
  const bool size = question.step() == v1::DescribeQuestion::SIZE;
  v1::DescribeQuestion asked = question;
  if (size) asked.set_step(v1::DescribeQuestion::TABLE);
  Declarations ungated;
  PARLEY_ASSIGN_OR_RETURN(
      DescriptionCounts counts,
      SiteDescriber(options, asked, table, site != nullptr ? *site : ungated)
          .Answer());
  if (!size) return counts;
  DescriptionCounts chunks;
  for (const auto& [key, count] : counts.counts) {
    const bool bin = key[0] == static_cast<char>(Counted::kBin);
    chunks.Add(bin ? Counted::kBinChunks : Counted::kOtherChunks, 0, 0,
               SketchChunks(key.size()));
  }
  return chunks;
}

}  // namespace parley

#include "common/statistics/site_description.h"

#include <algorithm>
#include <cmath>
#include <numeric>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/statistics/small_cells.h"
#include "common/statistics/survival_curves.h"

namespace parley {
namespace {

// A numeric column with at most so many values at every site holds codes.
constexpr size_t kMostCodes = 6;
// A site releases at most so many categories of a column.
constexpr size_t kMostReleasedLevels = 50;

using CountTable = std::vector<std::vector<int64_t>>;

// A column's categories, and what the site may say about all of its rows.
struct SiteCategories {
  SiteCategories(const SiteColumn& column, int64_t min_rows)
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

// Returns 1 for an event, 0 for a censoring, and another number for an error.
double EventIn(const SiteColumn& target, int64_t row) {
  if (target.text(row) == nullptr) return target.number(row);
  const std::optional<bool> truth = TruthOf(*target.text(row));
  return truth ? *truth : -1;
}

absl::Status CheckSurvivalColumns(const DescriptionOptions& options,
                                  const SiteTable& table) {
  if (options.times.empty()) return absl::OkStatus();
  for (const std::string& name : {options.time, options.by}) {
    if (name.empty() || table.columns.contains(name)) continue;
    return absl::InvalidArgumentError(absl::StrCat(
        "describe.survival needs the column ", name,
        ", but the data lacks it, ignores it, or has it as the target"));
  }
  if (!options.by.empty() &&
      table.columns.at(options.by).HasMoreValuesThan(kMaxDescribedClasses)) {
    return absl::InvalidArgumentError(absl::StrCat(
        "describe.survival.by is ", options.by, ", which has more than ",
        kMaxDescribedClasses, " different values; choose a column of groups"));
  }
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
                const v1::DescribeQuestion& question, const SiteTable& table)
      : options_(options),
        question_(question),
        table_(table),
        target_(question.columns_size()),
        classes_(question.classes_size()) {}

  DescriptionCounts Kinds() && {
    if (table_.rows < options_.min_rows) return {};
    for (int i = 0; i <= target_; ++i) {
      const SiteColumn* const column = ColumnAt(i);
      if (column == nullptr) continue;
      out_.Add(Counted::kHasTexts, i, 0, column->has_texts());
      out_.Add(Counted::kHasDates, i, 0, column->has_dates());
      out_.Add(Counted::kHasManyValues, i, 0,
               column->HasMoreValuesThan(kMostCodes));
    }
    NameLevels(Counted::kHasClass, table_.target);
    if (!options_.by.empty()) {
      NameLevels(Counted::kHasGroup, table_.columns.at(options_.by));
    }
    return std::move(out_);
  }

  DescriptionCounts Table() && {
    out_.sums.resize(NumberOfSums(question_));
    if (table_.rows < options_.min_rows) {
      out_.Add(Counted::kSmallSites, 0, 0, 1);
      return std::move(out_);
    }
    class_of_row_ = classes_ == 0
                        ? std::vector<int>(table_.rows, 0)
                        : SiteCategories(table_.target, options_.min_rows)
                              .IndicesIn(question_.classes());
    CountRows(Counted::kRows, 0, [](int64_t) { return true; });
    for (int i = 0; i <= target_; ++i) {
      const SiteColumn* const column = ColumnAt(i);
      CountRows(Counted::kMissing, i, [column](int64_t row) {
        return column == nullptr || column->missing(row);
      });
      if (column == nullptr) continue;
      question_.categorical(i) ? AddCategories(i, *column)
                               : AddNumbers(i, *column);
    }
    if (!options_.times.empty()) AddSurvival();
    return std::move(out_);
  }

 private:
  // Returns null if only other sites have the column.
  const SiteColumn* ColumnAt(int index) const {
    if (index == target_) return &table_.target;
    const auto found = table_.columns.find(question_.columns(index));
    const bool known =
        found != table_.columns.end() && found->first != options_.time;
    return known ? &found->second : nullptr;
  }

  void NameLevels(Counted kind, const SiteColumn& column) {
    if (column.HasMoreValuesThan(kMaxDescribedClasses)) return;
    const SiteCategories categories(column, options_.min_rows);
    for (size_t i = 0; i < categories.released.size(); ++i) {
      out_.Add(kind, 0, 0, categories.released[i], categories.levels.names[i]);
    }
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
                 const std::vector<bool>& released) {
    bool withholds = false;
    for (size_t i = 0; i < names.size(); ++i) {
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
    const SiteCategories all(column, options_.min_rows);
    const std::vector<std::string>& names = all.levels.names;
    AddLevels(index, 0, names, all.rows, 0, all.released);
    if (classes_ == 0 || index == target_) return;
    CountTable by_class(names.size(), std::vector<int64_t>(classes_ + 1));
    for (int64_t row = 0; row < table_.rows; ++row) {
      const int32_t level = all.levels.of_row[row];
      if (level >= 0) ++by_class[level][class_of_row_[row]];
    }
    const std::vector<bool> released =
        ReleasedRows(by_class, all.released, options_.min_rows);
    for (int i = 0; i < classes_; ++i) {
      AddLevels(index, i + 1, names, by_class, i, released);
    }
  }

  void AddNumbers(int index, const SiteColumn& column) {
    std::vector<std::vector<double>> values(classes_ + 1);
    for (int64_t row = 0; row < table_.rows; ++row) {
      const double x = column.number(row);
      if (!std::isnan(x)) values[class_of_row_[row]].push_back(x);
    }
    CountTable sizes;
    for (const auto& some : values) sizes.push_back({std::ssize(some)});
    std::vector<bool> allowed(classes_ + 1, true);
    allowed[classes_] = false;
    const auto released = ReleasedRows(sizes, allowed, options_.min_rows);
    for (int i = 0; i <= classes_; ++i) {
      if (i < classes_ && !released[i]) {
        absl::c_copy(values[i], std::back_inserter(values[classes_]));
      } else if (std::ssize(values[i]) >= options_.min_rows) {
        AddStratum(index, i + 1, values[i]);
      }
    }
  }

  void AddStratum(int index, int stratum, const std::vector<double>& values) {
    const int64_t rows = std::ssize(values);
    const int64_t held_out = std::llround(options_.held_out * table_.rows);
    const bool sums_leak = held_out > 0 && held_out < options_.min_rows;
    if (const int64_t bins = question_.bins(); bins > 0) {
      const int64_t size = std::max(options_.min_rows, (rows - 1) / bins + 1);
      for (ValueBin& bin : options_.secure ? BinsOnGrid(values, size)
                                           : BinsByRank(values, size)) {
        if (sums_leak) bin.mean.reset();
        out_.AddBin(index, stratum, bin);
      }
    }
    if (sums_leak) return;
    out_.Add(Counted::kSummed, index, stratum, rows);
    ExactSum* const sums = &out_.sums[PlaceOfSum(question_, index, stratum)];
    for (const double x : values) {
      sums[0].Add(x);
      sums[1].AddProduct(x, x);
    }
  }

  void AddSurvival() {
    const SiteColumn& time = table_.columns.at(options_.time);
    const SiteColumn* const by =
        options_.by.empty() ? nullptr : &table_.columns.at(options_.by);
    const std::vector<int> group_of_row =
        by == nullptr ? std::vector<int>(table_.rows, 0)
                      : SiteCategories(*by, options_.min_rows)
                            .IndicesIn(question_.groups());
    // The last one has the rows whose group is withheld.
    std::vector<std::vector<FollowUp>> groups(question_.groups_size() + 1);
    int64_t incomplete = 0;
    for (int64_t row = 0; row < table_.rows; ++row) {
      if (time.missing(row) || table_.target.missing(row) ||
          (by != nullptr && by->missing(row))) {
        ++incomplete;
      } else {
        groups[group_of_row[row]].push_back(
            {time.number(row), EventIn(table_.target, row) == 1});
      }
    }
    out_.Add(Counted::kIncomplete, 0, 0, incomplete);
    out_.Add(Counted::kUngrouped, 0, 0, std::ssize(groups.back()));
    groups.pop_back();
    CountSurvival(options_, question_, std::move(groups), out_);
  }

  const DescriptionOptions& options_;
  const v1::DescribeQuestion& question_;
  const SiteTable& table_;
  const int target_;  // Its index among the columns.
  const int classes_;
  std::vector<int> class_of_row_;  // `classes_` for a row in none of them.
  DescriptionCounts out_;
};

}  // namespace

absl::StatusOr<v1::DescribeAnswer> NameSiteColumns(
    const DescriptionOptions& options, const SiteTable& table) {
  PARLEY_RETURN_IF_ERROR(CheckSurvivalColumns(options, table));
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
    const SiteTable& table) {
  PARLEY_RETURN_IF_ERROR(CheckSurvivalColumns(options, table));
  const bool kinds = question.step() == v1::DescribeQuestion::KINDS;
  const bool size = question.step() == v1::DescribeQuestion::SIZE;
  if (!(kinds || size || question.step() == v1::DescribeQuestion::TABLE) ||
      question.columns_size() > kMaxDescribedColumns ||
      (!kinds && question.categorical_size() != question.columns_size() + 1) ||
      question.classes_size() > kMaxDescribedClasses ||
      question.groups_size() > kMaxDescribedClasses ||
      question.chunks() > kMaxSketchChunks) {
    return absl::InvalidArgumentError(
        "protocol error (a bug or a Parley version mismatch): the "
        "coordinator's request for a description is malformed");
  }
  if (kinds) return SiteDescriber(options, question, table).Kinds();
  v1::DescribeQuestion whole = question;
  whole.set_step(v1::DescribeQuestion::TABLE);
  DescriptionCounts counts = SiteDescriber(options, whole, table).Table();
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

#include "modules/statistics/description/description_result.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <functional>
#include <optional>
#include <tuple>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/time/civil_time.h"
#include "modules/statistics/description/group_tests.h"
#include "modules/statistics/description/moment_bounds.h"
#include "modules/statistics/description/quartiles.h"
#include "modules/statistics/fit/result_notes.h"

namespace parley {
namespace {

constexpr size_t kMostShownSites = 100;
constexpr char kNoCell[] = "-";
// The largest error of an estimate, as a share of the column's spread. Two such
// errors add up to a standardized difference of 0.1, below which a difference
// between groups is commonly taken as negligible (Austin 2009).
constexpr double kTableTolerance = 0.05;

using TableLine = std::vector<std::string>;

// Two decimals, as in R's tableone, unless that says too little or too much.
bool HasTwoDecimals(double x) {
  return x == 0 || (std::abs(x) >= 0.1 && std::abs(x) < 1e12);
}

std::string TableNumber(double x) {
  return HasTwoDecimals(x) ? absl::StrFormat("%.2f", x)
                           : absl::StrFormat("%.3g", x);
}

// Rounds down to the digits of TableNumber.
double FloorForTable(double x) {
  const double unit =
      HasTwoDecimals(x) ? 0.01
                        : std::pow(10, std::floor(std::log10(std::abs(x))) - 2);
  return std::floor(x / unit + 1e-6) * unit;
}

// Returns a value of a column, as a date if it is one.
std::string TableValue(const DescribedColumn& column, double x) {
  constexpr double kMostDays = 3e6;
  if (!column.dates || !(std::abs(x) < kMostDays)) return TableNumber(x);
  return absl::FormatCivilTime(absl::CivilDay(1970, 1, 1) +
                               static_cast<int64_t>(std::floor(x)));
}

// A column of Table 1.
struct TableStratum {
  const char* kind;
  std::string name;
  const DescriptionCounts& counts;
  int index;  // In the counts' keys.
  // So many rows whose group is withheld may belong to this one.
  int64_t unknown = 0;

  int64_t Get(Counted what, int column = 0, absl::string_view text = "") const {
    return counts.Get(what, column, index, text);
  }
  int64_t Present(int column) const { return counts.Present(column, index); }
  // Returns whether no withheld row can belong to the category.
  bool IsExact(int column, absl::string_view level) const {
    return unknown == 0 && counts.IsExact(column, index, level);
  }
};

class TableOne {
 public:
  // `by` is the index of the column that has the classes.
  TableOne(const v1::DescribeQuestion& question,
           const std::vector<DescribedColumn>& columns, int by,
           std::vector<TableStratum> strata)
      : question_(question),
        columns_(columns),
        by_(by),
        strata_(std::move(strata)),
        ungrouped_(strata_[0].Present(by)) {
    TableLine head = {"variable", "level"}, rows = {"n", ""};
    for (const TableStratum& stratum : strata_) {
      const int64_t count = stratum.Get(Counted::kRows);
      head.push_back(stratum.index == 0
                         ? stratum.name
                         : absl::StrCat(columns[by].name, " = ", stratum.name));
      rows.push_back(count == 0
                         ? kNoCell
                         : absl::StrCat(stratum.unknown > 0 ? "≥" : "", count));
      withheld_ = withheld_ || stratum.unknown > 0;
      if (stratum.index == 0) continue;
      groups_.push_back(&stratum);
      ungrouped_ -= count;
    }
    if (groups_.size() > 1) head.insert(head.end(), {"p", "SMD"});
    rows.resize(head.size());
    table_.Add(Json::Array(head)).Add(Json::Array(rows));
    if (!columns.back().name.empty()) AddVariable(question.columns_size());
    for (int i = 0; i < question.columns_size(); ++i) AddVariable(i);
  }

  void WriteTo(Json& result, ResultNotes& notes) && {
    Json strata = Json::Array();
    for (const TableStratum& stratum : strata_) {
      Json one = Json::Object();
      one.Set("kind", stratum.kind)
          .Set("name", stratum.name)
          .Set("rows", stratum.Get(Counted::kRows))
          .Set("exact", stratum.unknown == 0 &&
                            (stratum.Get(Counted::kRows) > 0 ||
                             stratum.counts.Get(Counted::kSmallSites) == 0));
      strata.Add(std::move(one));
    }
    result.Set("by", groups_.empty() ? "" : columns_[by_].name)
        .Set("strata", std::move(strata))
        .Set("variables", std::move(variables_))
        .Set("table", std::move(table_));
    if (withheld_) {
      notes.Add(
          "\"withheld\" counts the rows whose value is not released. A count "
          "with ≥ may lack withheld rows, so its share is given as bounds. "
          "Shares are of all rows with a value.");
    }
    if (inexact_) {
      notes.Add(
          "A number with ~ is approximate, to within 0.05 SD. If a number is "
          "known less precisely, \"a to b\" gives its bounds, which are not a "
          "confidence interval. A dash marks a number that is withheld or has "
          "no bounds.");
    }
    if (uncertain_) {
      notes.Add(
          "A quartile with * is uncertain. The next line has the bounds within "
          "which that of the pooled rows lies.");
    }
    if (tested_) {
      notes.Add(
          "p is from a chi-squared test (with continuity correction for 2 × 2) "
          "or an analysis of variance. SMD is the standardized mean "
          "difference, averaged over the pairs of groups.");
    }
    if (!untested_.empty() || (ungrouped_ > 0 && !groups_.empty())) {
      notes.Add("There is no test, because withheld rows would bias it, for ",
                ungrouped_ > 0 ? "any column" : absl::StrJoin(untested_, ", "),
                ".");
    }
  }

 private:
  void AddVariable(int column) {
    const DescribedColumn& shown = columns_[column];
    const bool categorical = question_.categorical(column);
    const std::vector<std::string> levels = SortedLevels(
        strata_[0].counts.Texts(Counted::kLevel, column), shown.order);
    std::vector<TableLine> lines;
    for (const std::string& level : levels) {
      lines.push_back({shown.name, shown.Label(level)});
    }
    if (!categorical) {
      lines = {{shown.name, "mean (SD)"},
               {shown.name, "median [Q1, Q3]"},
               {shown.name, "(bounds of *)"}};
    }
    // Each of these lines is shown only if it has a row.
    const std::array labels = {"(withheld)", "(not a number)", "(missing)"};
    std::array<bool, labels.size()> needed = {};
    const auto first_label = std::ssize(lines);
    for (const char* label : labels) lines.push_back({shown.name, label});
    Json cells = Json::Array();
    bool complete = ungrouped_ == 0;
    for (const TableStratum& stratum : strata_) {
      if (stratum.index > 0 && column == by_) {
        for (TableLine& line : lines) line.emplace_back();
        cells.Add(Json());
        continue;
      }
      Json cell = Json::Object();
      TableLine texts;
      const int64_t present = stratum.Present(column);
      const int64_t counted =
          categorical ? AddLevels(column, stratum, levels, cell, texts)
                      : AddNumbers(column, stratum, cell, texts);
      const std::array<int64_t, labels.size()> rows = {
          std::max<int64_t>(0, present - counted),
          stratum.Get(Counted::kNotNumbers, column),
          stratum.Get(Counted::kMissing, column)};
      for (size_t i = 0; i < rows.size(); ++i) {
        texts.push_back(CountAndShare(
            rows[i], i == 0 ? present : stratum.Get(Counted::kRows), 0,
            stratum.unknown));
        needed[i] = needed[i] || rows[i] > 0;
      }
      cell.Set("missing", rows[2]).Set("withheld", rows[0]);
      if (!categorical) cell.Set("not_numbers", rows[1]);
      cells.Add(std::move(cell));
      for (size_t i = 0; i < lines.size(); ++i) lines[i].push_back(texts[i]);
      complete = complete && (stratum.index == 0 || rows[0] == 0);
    }
    for (auto i = std::ssize(needed) - 1; i >= 0; --i) {
      if (!needed[i]) lines.erase(lines.begin() + first_label + i);
    }
    if (!categorical && std::all_of(lines[2].begin() + 2, lines[2].end(),
                                    std::mem_fn(&std::string::empty)))
      lines.erase(lines.begin() + 2);
    withheld_ = withheld_ || needed[0];
    Json variable = Json::Object();
    variable.Set("name", shown.name)
        .Set("kind", categorical ? "categorical" : "numeric")
        .Set("cells", std::move(cells));
    if (groups_.size() > 1 && column != by_ && !lines.empty()) {
      if (!complete) untested_.push_back(shown.name);
      AddTest(complete ? Compare(column, levels) : std::nullopt, variable,
              lines[0]);
    }
    for (TableLine& line : lines) {
      line.resize(table_.items()[0].items().size());
      table_.Add(Json::Array(line));
    }
    variables_.Add(std::move(variable));
  }

  std::optional<GroupTest> Compare(
      int column, const std::vector<std::string>& levels) const {
    std::vector<Moments> moments;
    std::vector<std::vector<int64_t>> counts;
    for (const TableStratum* group : groups_) {
      if (!question_.categorical(column)) {
        moments.push_back(
            MomentsOf(question_, group->counts, column, group->index));
        continue;
      }
      counts.emplace_back();
      for (const std::string& level : levels) {
        counts.back().push_back(group->Get(Counted::kLevel, column, level));
      }
    }
    return counts.empty() ? CompareMeans(moments) : CompareShares(counts);
  }

  void AddTest(const std::optional<GroupTest>& test, Json& variable,
               TableLine& line) {
    if (!test) {
      line.insert(line.end(), 2, kNoCell);
      return;
    }
    tested_ = true;
    for (const double x : {test->p_value, test->smd}) {
      line.push_back(!std::isfinite(x) ? kNoCell
                     : x < 0.001       ? "<0.001"
                                       : absl::StrFormat("%.3f", x));
    }
    Json json = Json::Object();
    json.Set("method", test->method)
        .Set("statistic", test->statistic)
        .Set("p_value", test->p_value)
        .Set("smd", test->smd);
    variable.Set("test", std::move(json));
  }

  // Returns the bounds of the share of `count` in `of` rows. It may lack
  // `withheld` of those, and both may lack `unknown` further rows.
  static std::vector<double> ShareBounds(int64_t count, int64_t of,
                                         int64_t withheld, int64_t unknown) {
    const auto most = static_cast<double>(of + unknown);
    return {static_cast<double>(count) / most,
            static_cast<double>(count + withheld + unknown) / most};
  }

  static std::string CountAndShare(int64_t count, int64_t of, int64_t withheld,
                                   int64_t unknown) {
    const bool exact = withheld + unknown == 0;
    if (of == 0 || (count == 0 && !exact)) return kNoCell;
    if (exact) return absl::StrFormat("%d (%.1f%%)", count, 100.0 * count / of);
    const auto share = ShareBounds(count, of, withheld, unknown);
    return absl::StrFormat("≥%d (%.1f to %.1f%%)", count,
                           std::floor(1000 * share[0] + 1e-9) / 10,
                           std::ceil(1000 * share[1] - 1e-9) / 10);
  }

  // These two return the number of rows that they account for.
  int64_t AddLevels(int column, const TableStratum& stratum,
                    const std::vector<std::string>& levels, Json& cell,
                    TableLine& texts) const {
    Json list = Json::Array();
    int64_t shown = 0;
    for (const std::string& level : levels) {
      shown += stratum.Get(Counted::kLevel, column, level);
    }
    const int64_t present = stratum.Present(column);
    for (const std::string& level : levels) {
      const int64_t count = stratum.Get(Counted::kLevel, column, level);
      const int64_t withheld = stratum.IsExact(column, level)
                                   ? 0
                                   : std::max<int64_t>(present - shown, 0);
      const bool exact = withheld + stratum.unknown == 0;
      texts.push_back(CountAndShare(count, present, withheld, stratum.unknown));
      Json one = Json::Object();
      one.Set("name", columns_[column].Label(level))
          .Set("count", count)
          .Set("share", exact && present > 0 ? 1.0 * count / present : NAN)
          .Set("exact", exact);
      if (!exact) {
        one.Set("share_bounds",
                Json::Array(
                    ShareBounds(count, present, withheld, stratum.unknown)));
      }
      list.Add(std::move(one));
    }
    cell.Set("levels", std::move(list));
    return shown;
  }

  int64_t AddNumbers(int column, const TableStratum& stratum, Json& cell,
                     TableLine& texts) {
    const DescribedColumn& shown = columns_[column];
    const int64_t rows =
        MomentsOf(question_, stratum.counts, column, stratum.index).rows;
    const auto [mean, sd] = BoundMoments(question_, stratum.counts, column,
                                         stratum.index, stratum.unknown);
    auto quartiles = BoundQuartiles(question_, stratum.counts, column,
                                    stratum.index, stratum.unknown);
    // The bins of a site with a low limit of its own may outlast the mean.
    if (rows == 0 && !question_.levels().empty()) {
      quartiles.fill({NAN, NAN, NAN});
    }
    const double range = quartiles[2].estimate - quartiles[0].estimate;
    const double tolerance =
        std::isnan(sd.low) ? 0 : kTableTolerance * std::fmin(sd.low, range);

    // Every statistic is close, bounded or absent. A bounded quartile also has
    // an estimate, which is marked.
    Json bounds = Json::Object();
    TableLine marked;
    const auto add = [&](const char* name, const BoundedStatistic& found,
                         const DescribedColumn& unit, bool is_quartile) {
      // An open bound at 0 is the nearest number to it.
      const auto flush = [](double x) { return std::abs(x) < 1e-300 ? 0 : x; };
      const double low = flush(found.low), high = flush(found.high);
      const bool close = high - low <= 2 * tolerance;
      const bool uncertain = is_quartile && !close && std::isfinite(high - low);
      double value = flush(found.estimate);
      if (close)
        value = std::min(std::max({value, low, high - tolerance}),
                         std::min(high, low + tolerance));
      Json json = close ? Json(value) : Json();
      if (is_quartile && (close || uncertain)) {
        json = Json::Object();
        json.Set("value", value)
            .Set("low", low)
            .Set("high", high)
            .Set("uncertain", uncertain);
      }
      cell.Set(name, std::move(json));
      if (low != high && std::isfinite(high - low)) {
        bounds.Set(name, Json::Array(std::vector{low, high}));
      }
      std::string text = StatisticText(unit, close ? value : NAN, low, high);
      if (!uncertain || text == TableValue(unit, value)) return text;
      marked.push_back(std::move(text));
      return TableValue(unit, value) + "*";
    };
    const std::string mean_text = add("mean", mean, shown, false);
    const std::string sd_text = add("sd", sd, {}, false);
    const std::string median = add("median", quartiles[1], shown, true);
    const std::string q1 = add("q1", quartiles[0], shown, true);
    const std::string q3 = add("q3", quartiles[2], shown, true);
    cell.Set("bounds", std::move(bounds));
    texts.push_back(mean_text == kNoCell
                        ? kNoCell
                        : absl::StrCat(mean_text, " (", sd_text,
                                       shown.dates ? " days)" : ")"));
    texts.push_back(q1 == kNoCell && median == kNoCell && q3 == kNoCell
                        ? kNoCell
                        : absl::StrCat(median, " [", q1, ", ", q3, "]"));
    texts.push_back(absl::StrJoin(marked, "; "));
    uncertain_ = uncertain_ || !marked.empty();
    return rows;
  }

  // `estimate` is NaN unless it is close.
  std::string StatisticText(const DescribedColumn& column, double estimate,
                            double low, double high) {
    const bool bounded = std::isfinite(high - low);
    if (bounded && TableValue(column, low) == TableValue(column, high)) {
      return TableValue(column, low);
    }
    inexact_ = true;
    if (!bounded) return kNoCell;
    if (!std::isnan(estimate)) return "~" + TableValue(column, estimate);
    // Adding 0 avoids a negative zero.
    return absl::StrCat(TableValue(column, FloorForTable(low)), " to ",
                        TableValue(column, -FloorForTable(-high) + 0.0));
  }

  const v1::DescribeQuestion& question_;
  const std::vector<DescribedColumn>& columns_;
  const int by_;
  const std::vector<TableStratum> strata_;  // The first has all rows.
  std::vector<const TableStratum*> groups_;
  int64_t ungrouped_;  // Rows whose group is withheld.
  Json variables_ = Json::Array();
  Json table_ = Json::Array();
  std::vector<std::string> untested_;
  bool withheld_ = false;
  bool inexact_ = false;
  bool uncertain_ = false;
  bool tested_ = false;
};

}  // namespace

std::vector<std::string> SortedLevels(const StringCounts& levels,
                                      const std::vector<std::string>& order) {
  std::vector<std::tuple<ptrdiff_t, double, std::string>> keys;
  for (const auto& [name, count] : levels) {
    double x = 0;
    const bool number = absl::SimpleAtod(name, &x) && std::isfinite(x);
    keys.emplace_back(absl::c_find(order, name) - order.begin(),
                      number ? x : INFINITY, name);
  }
  absl::c_sort(keys);
  std::vector<std::string> names;
  for (auto& [place, x, name] : keys) names.push_back(std::move(name));
  return names;
}

std::string DescribedColumn::Label(const std::string& level) const {
  double days = 0;
  return dates && absl::SimpleAtod(level, &days) && days == std::floor(days)
             ? TableValue(*this, days)
             : level;
}

std::string DescribedColumn::MeanAndSd(double mean, double sd) const {
  if (!std::isfinite(mean)) return kNoCell;
  return absl::StrCat(TableValue(*this, mean), " (",
                      std::isfinite(sd) ? TableNumber(sd) : kNoCell,
                      dates ? " days)" : ")");
}

std::string DecimalsOrDash(double x, int decimals, const char* unit) {
  return std::isfinite(x) ? absl::StrFormat("%.*f%s", decimals, x, unit)
                          : kNoCell;
}

void AddTableOne(const DescriptionOptions& options,
                 const v1::DescribeQuestion& question,
                 const std::vector<DescribedColumn>& columns,
                 const DescriptionCounts& sum,
                 const std::map<std::string, DescriptionCounts>& by_site,
                 Json& result, ResultNotes& notes) {
  const int by = IndexOfColumn(question, options.table_by);
  std::vector<TableStratum> strata = {{"overall", "Overall", sum, 0}};
  int64_t unclassed = sum.Get(Counted::kRows);
  for (int i = 0; i < question.classes_size(); ++i) {
    unclassed -= sum.Get(Counted::kRows, 0, i + 1);
  }
  const int64_t withheld = unclassed - sum.Get(Counted::kMissing, by);
  for (int i = 0; i < question.classes_size(); ++i) {
    const int64_t rows = sum.Get(Counted::kRows, 0, i + 1);
    if (rows == 0) continue;
    const bool exact =
        strata[0].IsExact(by, question.classes(i)) &&
        rows == sum.Get(Counted::kLevel, by, 0, question.classes(i));
    strata.push_back({by == question.columns_size() ? "outcome" : "group",
                      columns[by].Label(question.classes(i)), sum, i + 1,
                      exact ? 0 : std::max<int64_t>(withheld, 0)});
  }
  if (unclassed > 0 &&
      (!question.classes().empty() || !options.table_by.empty())) {
    notes.Add(
        "Rows in no column by ", columns[by].name,
        ", because it is missing or withheld: ", unclassed, ".",
        unclassed < options.min_rows
            ? " Leave them out with a filter, so that less is withheld to "
              "protect them."
            : "");
  }
  if (options.secure) {
    notes.Add("With privacy.secure_sum, there is no table by site.");
  } else if (by_site.size() > kMostShownSites) {
    notes.Add("There is no table by site for more than ", kMostShownSites,
              " sites.");
  } else {
    for (const auto& [site, counts] : by_site) {
      strata.push_back({"site", site, counts, 0});
    }
  }
  const bool pooled = options.secure;
  if (options.min_rows > 1) {
    notes.Add(
        pooled ? "The table withholds" : "Each site withholds",
        " categories and statistics of fewer than ", options.min_rows,
        pooled ? " rows at all sites together (or fewer at one site than its "
                 "own min_rows, unless it pools its counts; one that counts "
                 "persons needs a higher --min-rows for that)"
               : " rows (or its own min_rows)",
        ", and others that would reveal them.",
        options.secure || by_site.size() < 3
            ? ""
            : " With --secure-sum, less is withheld and more numbers are "
              "exact.");
  }
  if (question.bins() == 0 && !pooled) {
    notes.Add(
        "There are no quartiles, because the histograms of so many columns "
        "and sites do not fit into one message.");
  }
  TableOne(question, columns, by, std::move(strata)).WriteTo(result, notes);
}

}  // namespace parley

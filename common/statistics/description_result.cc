#include "common/statistics/description_result.h"

#include <algorithm>
#include <cmath>
#include <optional>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "common/statistics/survival_curves.h"

namespace parley {
namespace {

constexpr size_t kMostShownSites = 100;
constexpr char kNoCell[] = "-";

using TableLine = std::vector<std::string>;

// Two decimals, as in R's tableone, unless that says too little or too much.
std::string TableNumber(double x) {
  const bool plain = x == 0 || (std::abs(x) >= 0.1 && std::abs(x) < 1e12);
  return plain ? absl::StrFormat("%.2f", x) : absl::StrFormat("%.3g", x);
}

// Returns the sum of the squared deviations from `mean`, without cancellation.
double SquaredDeviations(ExactSum sum, ExactSum squares, double n,
                         double mean) {
  for (int part = 0; part < 2; ++part) {
    const double rest = sum.ToDouble();
    squares.AddProduct(-2 * mean, rest);
    sum.Add(-rest);
  }
  squares.AddProduct(n * mean, mean);
  squares.AddProduct(std::fma(n, mean, -(n * mean)), mean);
  return std::max(squares.ToDouble(), 0.0);
}

// A column of Table 1.
struct TableStratum {
  const char* kind;
  std::string name;
  const DescriptionCounts& counts;
  int index;  // In the counts' keys.

  int64_t Get(Counted what, int column = 0, absl::string_view text = "") const {
    return counts.Get(what, column, index, text);
  }
  int64_t Present(int column) const {
    return std::max<int64_t>(
        0, Get(Counted::kRows) - Get(Counted::kMissing, column));
  }
};

class TableOne {
 public:
  TableOne(const v1::DescribeQuestion& question, const std::string& target,
           std::vector<TableStratum> strata)
      : question_(question), strata_(std::move(strata)) {
    TableLine head = {"variable", "level"}, rows = {"n", ""};
    for (const TableStratum& stratum : strata_) {
      const bool outcome = stratum.index > 0;
      head.push_back(outcome ? absl::StrCat(target, " = ", stratum.name)
                             : stratum.name);
      const int64_t count = stratum.Get(Counted::kRows);
      rows.push_back(count == 0 ? kNoCell : absl::StrCat(count));
    }
    table_.Add(Json::Array(head)).Add(Json::Array(rows));
    AddVariable(question.columns_size(), target);
    for (int i = 0; i < question.columns_size(); ++i) {
      AddVariable(i, question.columns(i));
    }
  }

  void WriteTo(Json& result, std::vector<std::string>& notes) && {
    Json strata = Json::Array();
    for (const TableStratum& stratum : strata_) {
      Json one = Json::Object();
      one.Set("kind", stratum.kind)
          .Set("name", stratum.name)
          .Set("rows", stratum.Get(Counted::kRows));
      strata.Add(std::move(one));
    }
    result.Set("strata", std::move(strata))
        .Set("variables", std::move(variables_))
        .Set("table", std::move(table_));
    if (withheld_) {
      notes.emplace_back(
          "\"withheld\" counts the rows whose value a site did not release. A "
          "count with ≥ may lack some of them, and a mean with * lacks them. "
          "Shares are of all rows with a value.");
    }
    if (estimated_) {
      notes.emplace_back(
          "A quartile with ~ is estimated from the sites' histograms; "
          "description.json has its bounds. A - stands for what is unknown.");
    }
  }

 private:
  void AddVariable(int column, const std::string& name) {
    const bool categorical = question_.categorical(column);
    const std::vector<std::string> levels =
        SortedLevels(strata_[0].counts.Texts(Counted::kLevel, column));
    TableLine labels =
        categorical ? levels : TableLine{"mean (SD)", "median [Q1, Q3]"};
    labels.insert(labels.end(), {"(withheld)", "(missing)"});
    std::vector<TableLine> lines;
    for (const std::string& label : labels) lines.push_back({name, label});
    Json cells = Json::Array();
    bool any_withheld = false, any_missing = false;
    for (const TableStratum& stratum : strata_) {
      if (stratum.index > 0 && column == question_.columns_size()) {
        for (TableLine& line : lines) line.emplace_back();
        cells.Add(Json());
        continue;
      }
      Json cell = Json::Object();
      TableLine texts;
      const int64_t present = stratum.Present(column);
      const int64_t shown =
          categorical ? AddLevels(column, stratum, levels, cell, texts)
                      : AddMoments(column, stratum, cell, texts);
      if (!categorical) AddQuartiles(column, stratum, cell, texts);
      const int64_t withheld = std::max<int64_t>(0, present - shown);
      const int64_t missing = stratum.Get(Counted::kMissing, column);
      texts.push_back(CountAndShare(withheld, present));
      texts.push_back(CountAndShare(missing, stratum.Get(Counted::kRows)));
      cell.Set("missing", missing).Set("withheld", withheld);
      cells.Add(std::move(cell));
      for (size_t i = 0; i < lines.size(); ++i) lines[i].push_back(texts[i]);
      any_withheld = any_withheld || withheld > 0;
      any_missing = any_missing || missing > 0;
    }
    if (!any_withheld) lines.erase(lines.end() - 2);
    if (!any_missing) lines.pop_back();
    for (const TableLine& line : lines) table_.Add(Json::Array(line));
    withheld_ = withheld_ || any_withheld;
    Json variable = Json::Object();
    variable.Set("name", name)
        .Set("kind", categorical ? "categorical" : "numeric")
        .Set("cells", std::move(cells));
    variables_.Add(std::move(variable));
  }

  static std::string CountAndShare(int64_t count, int64_t of) {
    if (of == 0) return kNoCell;
    return absl::StrFormat("%d (%.1f%%)", count, 100.0 * count / of);
  }

  // These two return the number of rows that they account for.
  static int64_t AddLevels(int column, const TableStratum& stratum,
                           const std::vector<std::string>& levels, Json& cell,
                           TableLine& texts) {
    Json list = Json::Array();
    int64_t shown = 0;
    const int64_t present = stratum.Present(column);
    for (const std::string& level : levels) {
      const int64_t count = stratum.Get(Counted::kLevel, column, level);
      const bool exact = stratum.Get(Counted::kWithholding, column) ==
                         stratum.Get(Counted::kDespite, column, level);
      shown += count;
      texts.push_back(
          !exact && count == 0
              ? kNoCell
              : absl::StrCat(exact ? "" : "≥", CountAndShare(count, present)));
      Json one = Json::Object();
      one.Set("name", level)
          .Set("count", count)
          .Set("share", present > 0 ? 1.0 * count / present : NAN)
          .Set("exact", exact);
      list.Add(std::move(one));
    }
    cell.Set("levels", std::move(list));
    return shown;
  }

  int64_t AddMoments(int column, const TableStratum& stratum, Json& cell,
                     TableLine& texts) const {
    ExactSum sum, squares;
    int64_t rows = 0;
    for (const int part : PartsOf(stratum)) {
      const size_t place = PlaceOfSum(question_, column, part);
      sum.Merge(stratum.counts.sums[place]);
      squares.Merge(stratum.counts.sums[place + 1]);
      rows += stratum.counts.Get(Counted::kSummed, column, part);
    }
    const auto n = static_cast<double>(rows);
    const double mean = rows > 0 ? sum.ToDouble() / n : NAN;
    const double sd =
        rows > 1 ? std::sqrt(SquaredDeviations(sum, squares, n, mean) / (n - 1))
                 : NAN;
    cell.Set("mean", mean).Set("sd", sd);
    texts.push_back(
        rows == 0 ? kNoCell
                  : absl::StrCat(TableNumber(mean), " (",
                                 rows > 1 ? TableNumber(sd) : kNoCell,
                                 rows < stratum.Present(column) ? ")*" : ")"));
    return rows;
  }

  void AddQuartiles(int column, const TableStratum& stratum, Json& cell,
                    TableLine& texts) {
    std::vector<ValueBin> bins;
    for (const int part : PartsOf(stratum)) {
      absl::c_copy(stratum.counts.Bins(column, part), std::back_inserter(bins));
    }
    TableLine three;
    bool known = false;
    for (const auto& [name, share] :
         {std::pair("median", 0.5), std::pair("q1", 0.25),
          std::pair("q3", 0.75)}) {
      const auto found = QuantileOfBins(bins, stratum.Present(column), share);
      Json quartile;
      three.emplace_back(kNoCell);
      if (found) {
        quartile = Json::Object();
        quartile.Set("value", found->estimate)
            .Set("low", found->low)
            .Set("high", found->high);
        const bool exact = found->low == found->high;
        three.back() = (exact ? "" : "~") + TableNumber(found->estimate);
        estimated_ = estimated_ || !exact;
        known = true;
      }
      cell.Set(name, std::move(quartile));
    }
    texts.push_back(
        known ? absl::StrCat(three[0], " [", three[1], ", ", three[2], "]")
              : kNoCell);
  }

  // Returns the strata of the counts whose numbers make up `stratum`.
  std::vector<int> PartsOf(const TableStratum& stratum) const {
    if (stratum.index > 0) return {stratum.index};
    std::vector<int> parts(question_.classes_size() + 1);
    absl::c_iota(parts, 1);
    return parts;
  }

  const v1::DescribeQuestion& question_;
  const std::vector<TableStratum> strata_;  // The first has all rows.
  Json variables_ = Json::Array();
  Json table_ = Json::Array();
  bool withheld_ = false;
  bool estimated_ = false;
};

// Adds the test to `survival`, and returns a sentence about it.
std::string AddLogRank(const v1::DescribeQuestion& question,
                       const DescriptionCounts& sum, Json& survival) {
  const std::optional<LogRankTest> test = TestLogRank(question, sum);
  if (!test) {
    return "There is no log-rank test, because no site has released two "
           "groups that were at risk at an event.";
  }
  Json json = Json::Object();
  json.Set("chi_squared", test->chi_squared)
      .Set("degrees_of_freedom", test->degrees)
      .Set("p_value", test->p_value)
      .Set("observed", Json::Array(test->observed))
      .Set("expected", Json::Array(test->expected));
  survival.Set("log_rank", std::move(json));
  return absl::StrFormat(
      "Log-rank test, stratified by site: chi-squared = %.2f on %d df, p = "
      "%.3g.",
      test->chi_squared, test->degrees, test->p_value);
}

Json SurvivalResult(const DescriptionOptions& options,
                    const v1::DescribeQuestion& question,
                    const DescriptionCounts& sum) {
  Json curves = Json::Array(), table = Json::Array();
  table.Add(Json::Array<std::vector<std::string>>(
      {options.by.empty() ? "group" : options.by, options.time, "at risk",
       "events", "censored", "survival", "lower 95%", "upper 95%"}));
  int64_t cut_short = 0;
  for (int group = 0; group < question.groups_size(); ++group) {
    Json steps = Json::Array();
    const double* time = options.times.data();
    for (const SurvivalStep& step :
         KaplanMeier(sum, group, static_cast<int>(options.times.size()))) {
      Json one = Json::Object();
      one.Set("time", *time)
          .Set("at_risk", step.at_risk)
          .Set("events", step.events)
          .Set("censored", step.censored)
          .Set("cut_short", step.cut_short)
          .Set("survival", step.survival)
          .Set("low", step.low)
          .Set("high", step.high);
      steps.Add(std::move(one));
      TableLine line = {question.groups(group),
                        absl::StrFormat("%.12g", *time++),
                        absl::StrCat(step.at_risk), absl::StrCat(step.events),
                        absl::StrCat(step.censored)};
      for (const double x : {step.survival, step.low, step.high}) {
        line.push_back(std::isnan(x) ? kNoCell : absl::StrFormat("%.4f", x));
      }
      table.Add(Json::Array(line));
      cut_short += step.cut_short;
    }
    Json curve = Json::Object();
    curve.Set("group", question.groups(group)).Set("steps", std::move(steps));
    curves.Add(std::move(curve));
  }
  Json survival = Json::Object();
  survival.Set("time", options.time)
      .Set("by", options.by)
      .Set("curves", std::move(curves))
      .Set("table", std::move(table));
  std::vector<std::string> notes;
  if (!options.by.empty()) notes.push_back(AddLogRank(question, sum, survival));
  notes.emplace_back(
      "Times are rounded up to the grid. The rows at risk are those at the "
      "start of the interval that ends at the time.");
  const auto note = [&](const char* key, int64_t rows, const char* text) {
    survival.Set(key, rows);
    if (rows > 0) notes.push_back(absl::StrCat(text, ": ", rows, "."));
  };
  note("incomplete", sum.Get(Counted::kIncomplete),
       "Rows left out because their time, event or group is missing");
  note("withheld", sum.Get(Counted::kUngrouped),
       "Rows left out because their site withheld their group");
  note("cut_short", cut_short,
       "Rows censored early because fewer than min_rows of their group "
       "remained at risk at their site");
  survival.Set("notes", Json::Array(notes));
  return survival;
}

}  // namespace

std::vector<std::string> SortedLevels(const StringCounts& levels) {
  std::vector<std::pair<double, std::string>> order;
  for (const auto& [name, count] : levels) {
    double x = 0;
    const bool number = absl::SimpleAtod(name, &x) && std::isfinite(x);
    order.emplace_back(number ? x : INFINITY, name);
  }
  absl::c_sort(order);
  std::vector<std::string> names;
  for (auto& [x, name] : order) names.push_back(std::move(name));
  return names;
}

Json DescriptionResult(const DescriptionOptions& options,
                       const v1::DescribeQuestion& question,
                       const std::string& target,
                       const std::vector<std::string>& sites,
                       const DescriptionCounts& sum,
                       const std::map<std::string, DescriptionCounts>& by_site,
                       std::vector<std::string>& notes) {
  std::vector<TableStratum> strata = {{"overall", "Overall", sum, 0}};
  int64_t unclassed = sum.Get(Counted::kRows);
  for (int i = 0; i < question.classes_size(); ++i) {
    strata.push_back({"outcome", question.classes(i), sum, i + 1});
    unclassed -= strata.back().Get(Counted::kRows);
  }
  if (options.secure) {
    notes.emplace_back("With privacy.secure_sum, there is no table by site.");
  } else if (by_site.size() > kMostShownSites) {
    notes.push_back(absl::StrCat("There is no table by site for more than ",
                                 kMostShownSites, " sites."));
  } else {
    for (const auto& [site, counts] : by_site) {
      strata.push_back({"site", site, counts, 0});
    }
  }
  if (options.min_rows > 1) {
    notes.push_back(absl::StrCat(
        "Each site withholds categories and statistics of fewer than ",
        options.min_rows,
        " rows (or its own min_rows), and others that would reveal them."));
  }
  if (const int64_t small = sum.Get(Counted::kSmallSites); small > 0) {
    notes.push_back(absl::StrCat(
        "Sites left out of all numbers because they have fewer rows than "
        "min_rows: ",
        small, "."));
  }
  if (!question.classes().empty() && unclassed > 0) {
    notes.push_back(
        absl::StrCat("Rows in no column by ", target,
                     ", because it is missing or withheld: ", unclassed, "."));
  }
  if (question.bins() == 0) {
    notes.emplace_back(
        "There are no quartiles, because the histograms of so many columns "
        "and sites do not fit into one message.");
  }
  Json result = Json::Object();
  result.Set("version", 1)
      .Set("target", target)
      .Set("min_rows", options.min_rows)
      .Set("sites", Json::Array(sites));
  TableOne(question, target, std::move(strata)).WriteTo(result, notes);
  if (!options.times.empty()) {
    result.Set("survival", SurvivalResult(options, question, sum));
  }
  return result;
}

}  // namespace parley

#include "modules/statistics/description/survival_result.h"

#include <algorithm>
#include <cmath>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "common/data/csv/csv_number.h"
#include "modules/statistics/description/site_rates.h"
#include "modules/statistics/description/survival_curves.h"
#include "modules/statistics/fit/result_notes.h"

namespace parley {
namespace {

constexpr int kMostDefaultTimes = 8;

std::string TimeCellText(double time) {
  return std::isnan(time) ? "-" : absl::StrFormat("%.12g", time);
}

std::string SurvivalText(const SurvivalPoint& point) {
  if (!std::isnan(point.survival)) {
    return absl::StrFormat("%.4f", point.survival);
  }
  return absl::StrFormat("%.3f to %.3f",
                         std::floor(1000 * point.least + 1e-9) / 1000,
                         std::ceil(1000 * point.most - 1e-9) / 1000);
}

// Returns the multiples of a round number up to `end`.
std::vector<double> DefaultTimes(double end) {
  std::vector<double> times;
  if (end <= 0) return times;
  const int power = DecadeOf(end) - 2;
  int64_t step = 20;
  for (const int64_t smaller : {10, 5, 2}) {
    if (DecimalNumber(smaller * (kMostDefaultTimes + 1), power) > end) {
      step = smaller;
    }
  }
  for (int64_t i = step; DecimalNumber(i, power) <= end; i += step) {
    times.push_back(DecimalNumber(i, power));
  }
  return times;
}

class SurvivalWriter {
 public:
  SurvivalWriter(const DescriptionOptions& options,
                 const v1::DescribeQuestion& question,
                 const DescribedColumn& by, const DescriptionCounts& sum)
      : options_(options), question_(question), sum_(sum) {
    const int column = IndexOfColumn(question, options.by);
    for (int i = 0; i < question.groups_size(); ++i) {
      const std::string& name = question.groups(i);
      const int64_t rows = sum.Get(Counted::kFollowed, 0, i);
      // A curve must not give away a count that Table 1 withholds.
      if (options.secure &&
          (rows < options.min_rows ||
           (!options.by.empty() &&
            sum.Get(Counted::kLevel, column, 0, name) == 0))) {
        withheld_ += rows;
        continue;
      }
      groups_.push_back({options.by.empty() ? name : by.Label(name), rows,
                         KaplanMeier(options, question, sum, i)});
      if (!options.weights.empty() && options.min_rows > 1)
        CheckWeightedCurve(i, groups_.back());
    }
  }

  Json Write() && {
    const double end = EndOfCurves();
    const std::vector<double> times =
        options_.times.empty() ? DefaultTimes(end) : options_.times;
    const std::string by = options_.by.empty() ? "group" : options_.by;
    table_.Add(Json::Array<std::vector<std::string>>(
        {by, options_.time, "at risk", "events", "censored", "survival",
         "lower 95%", "upper 95%"}));
    medians_.Add(Json::Array<std::vector<std::string>>(
        {by, "n", "median " + options_.time, "lower 95%", "upper 95%"}));
    Json curves = Json::Array();
    for (const Group& group : groups_) {
      Json curve = Json::Object();
      curve.Set("group", group.name)
          .Set("rows", group.rows)
          .Set("exact", group.exact())
          .Set("steps", Steps(group, times));
      curve.Set("median", Median(group)).Set("points", Points(group));
      curves.Add(std::move(curve));
    }
    survival_.Set("time", options_.time)
        .Set("by", options_.by)
        .Set("until", options_.times.empty() ? end : times.back())
        .Set("curves", std::move(curves))
        .Set("table", std::move(table_));
    survival_.Set("medians", std::move(medians_));
    if (!options_.weights.empty()) {
      survival_.Set("weights", options_.weights);
      notes_.Add(
          "Survival and its medians are weighted by ", options_.weights,
          ", with robust intervals; the counts are not. An estimate needs ",
          options_.min_rows,
          " effective rows at risk, and all rows of its group. There is no "
          "log-rank test: for a weighted test, fit a Cox model with parley fit "
          "--weights --robust.");
    } else if (!options_.by.empty()) {
      AddLogRank();
    }
    AddNotes();
    return std::move(survival_);
  }

 private:
  struct Group {
    std::string name;
    int64_t rows;
    std::vector<SurvivalPoint> points;

    // Returns whether no row whose group is withheld can belong to this one.
    bool exact() const { return points.empty() || points[0].cut_short == 0; }
  };

  // Returns whether the tables have sums of weights over a few more rows than
  // the curve: in all, in its group, or among its events or censorings.
  bool LacksFewRows(int index, const Group& group) const {
    const int by = IndexOfColumn(question_, options_.by);
    const std::string& name = question_.groups(index);
    std::vector<int64_t> gaps = {sum_.Get(Counted::kIncomplete)};
    int stratum = 0;
    if (!options_.by.empty()) {
      gaps.push_back(sum_.Get(Counted::kLevel, by, 0, name) - group.rows);
      stratum = 1 + static_cast<int>(absl::c_find(question_.classes(), name) -
                                     question_.classes().begin());
    }
    if (options_.by.empty() || options_.by == options_.table_by) {
      const SurvivalPoint& end = group.points.back();
      for (const auto& [level, rows] :
           sum_.Texts(Counted::kLevel, question_.columns_size(), stratum))
        gaps.push_back(rows - (SqlTruthOf(level).value_or(level == "1")
                                   ? end.events
                                   : end.censored));
    }
    return absl::c_any_of(gaps, [&](int64_t rows) {
      return rows > 0 && rows < options_.min_rows;
    });
  }

  // Withholds the estimates, or says how far averaging has moved them.
  void CheckWeightedCurve(int index, Group& group) {
    const std::string curve =
        options_.by.empty()
            ? "the curve"
            : absl::StrCat("the curve of ", options_.by, " = ", group.name);
    if (LacksFewRows(index, group)) {
      for (SurvivalPoint& point : group.points)
        point.survival = point.low = point.high = point.least = point.most =
            NAN;
      notes_.Caution("withheld", options_.weights, curve,
                     " is withheld, because it would reveal the weights of a "
                     "few rows that lack a time, an event or a group. Leave "
                     "them out with a filter.");
      return;
    }
    DescriptionOptions own_weights = options_;
    own_weights.min_rows = 1;
    const auto exact = KaplanMeier(own_weights, question_, sum_, index);
    double distance = NAN, fall = 0;
    for (size_t i = 0; i < exact.size(); ++i) {
      const SurvivalPoint& point = group.points[i];
      if (!point.on_grid || std::isnan(point.most + exact[i].most)) continue;
      distance = std::fmax(distance, std::abs(point.most - exact[i].most));
      fall = 1 - point.most;
    }
    if (std::isnan(distance)) return;
    // A precise distance would say something about single weights.
    double bound = 0.01;
    while (bound < distance) bound *= 2;
    const std::string averaged =
        absl::StrCat(" are averaged over at least ", options_.min_rows,
                     " effective rows with similar times, which moves ", curve,
                     " by less than ", bound, ".");
    if (distance > fall / 10) {
      notes_.Caution("approximate", options_.weights, "weights", averaged);
    } else {
      notes_.Add("Weights", averaged);
    }
  }

  double EndOfCurves() const {
    double end = 0;
    for (const Group& group : groups_) {
      for (const SurvivalPoint& point : group.points) {
        if (!std::isnan(point.least)) end = std::max(end, point.time);
      }
    }
    return end;
  }

  Json Steps(const Group& group, const std::vector<double>& times) {
    Json steps = Json::Array();
    SurvivalPoint before = {};
    for (const double time : times) {
      // The grid has all default times, unless they are below its first decade.
      const SurvivalPoint& point = *std::ranges::lower_bound(
          group.points, time, {}, &SurvivalPoint::time);
      const bool given = !std::isnan(point.survival);
      const bool counted = point.at_risk >= options_.min_rows;
      const bool exact = point.cut_short == 0;
      const auto count = [counted](int64_t rows) {
        return counted ? std::optional(rows) : std::nullopt;
      };
      const auto events = count(point.events - before.events);
      const auto censored = count(point.censored - before.censored);
      const int64_t left = before.events + before.censored + point.cut_short -
                           group.points[0].cut_short;
      Json step = Json::Object();
      step.Set("time", point.time)
          .Set("at_risk", count(group.rows - left))
          .Set("at_risk_at_time", count(point.at_risk))
          .Set("events", events)
          .Set("censored", censored)
          .Set("cut_short", point.cut_short - before.cut_short)
          .Set("exact", exact)
          .Set("survival", point.survival)
          .Set("low", point.low)
          .Set("high", point.high);
      const bool bounded = counted && !std::isnan(point.least);
      if (bounded && !given) {
        step.Set("survival_bounds",
                 Json::Array(std::vector{point.least, point.most}));
      }
      steps.Add(std::move(step));
      std::vector<std::string> line = {group.name, TimeCellText(point.time)};
      const auto add = [&line](std::optional<int64_t> rows, bool all) {
        line.push_back(rows ? absl::StrCat(all ? "" : "≥", *rows) : "-");
      };
      add(count(point.at_risk), exact);
      add(events, exact);
      add(censored, exact);
      line.push_back(bounded ? SurvivalText(point) : "-");
      for (const double x : {point.low, point.high}) {
        line.push_back(given ? absl::StrFormat("%.4f", x) : "-");
      }
      table_.Add(Json::Array(line));
      gaps_ = gaps_ || !given || !exact;
      before = point;
    }
    return steps;
  }

  // The lower band reaches one half first, so it gives the lower limit
  // (Brookmeyer and Crowley 1982).
  Json Median(const Group& group) {
    Json median = Json::Object();
    std::vector<std::string> line = {
        group.name, absl::StrCat(group.exact() ? "" : "≥", group.rows)};
    for (const auto& [key, value] :
         {std::pair("value", &SurvivalPoint::survival),
          std::pair("low", &SurvivalPoint::low),
          std::pair("high", &SurvivalPoint::high)}) {
      const double time = MedianTime(group.points, value);
      median.Set(key, time);
      line.push_back(TimeCellText(time));
      gaps_ = gaps_ || std::isnan(time);
    }
    medians_.Add(Json::Array(line));
    return median;
  }

  // Returns the points of the grid at which the curve begins, falls and ends.
  static Json Points(const Group& group) {
    std::vector<SurvivalPoint> kept;
    for (const SurvivalPoint& point : group.points) {
      if (!point.on_grid) continue;
      if (std::isnan(point.survival)) break;
      if (kept.size() > 1 && kept.back().events == kept.end()[-2].events) {
        kept.pop_back();
      }
      kept.push_back(point);
    }
    Json points = Json::Array();
    for (const SurvivalPoint& point : kept) {
      Json one = Json::Object();
      one.Set("time", point.time)
          .Set("survival", point.survival)
          .Set("low", point.low)
          .Set("high", point.high);
      points.Add(std::move(one));
    }
    return points;
  }

  void AddLogRank() {
    const std::optional<LogRankTest> test = TestLogRank(question_, sum_);
    if (!test || withheld_ > 0) {
      notes_.Add("There is no log-rank test, because ",
                 withheld_ > 0
                     ? "it would lack the rows whose group is withheld."
                     : "no site had two groups at risk at an event.");
      return;
    }
    Json json = Json::Object();
    json.Set("chi_squared", test->chi_squared)
        .Set("degrees_of_freedom", test->degrees)
        .Set("p_value", test->p_value)
        .Set("observed", Json::Array(test->observed))
        .Set("expected", Json::Array(test->expected));
    survival_.Set("log_rank", std::move(json));
    notes_.Add(absl::StrFormat(
        "Log-rank test, stratified by site: chi-squared = %.2f on %d df, p = "
        "%.3g.",
        test->chi_squared, test->degrees, test->p_value));
  }

  void AddNotes() {
    notes_.Add(
        "The rows at risk are those at the time, and the events and "
        "censorings those since the line before. A median is rounded up "
        "to three significant digits.");
    if (NumberOfRateSums(question_) > 0) {
      const std::string caution =
          SiteRatesCaution(sum_.sums, !options_.weights.empty());
      if (!caution.empty()) notes_.Caution("sites_differ", "", caution);
    }
    if (gaps_) {
      notes_.Add(
          "If the released counts do not fix an estimate to within ",
          kSurvivalTolerance,
          ", \"a to b\" gives its bounds. A count with ≥ may lack withheld "
          "rows. A - stands for what is not known closely enough, for a median "
          "that is not reached, or for fewer than ",
          options_.min_rows, " rows at risk.");
    }
    int64_t cut_short = 0;
    for (const Group& group : groups_) {
      if (group.points.empty()) continue;
      cut_short += group.points.back().cut_short - group.points[0].cut_short;
    }
    const auto note = [&](const char* key, int64_t rows, const char* text) {
      survival_.Set(key, rows);
      if (rows > 0) notes_.Add(text, ": ", rows, ".");
    };
    note("incomplete", sum_.Get(Counted::kIncomplete),
         "Rows left out because their time, event or group is missing");
    note("withheld", withheld_,
         options_.secure ? "Rows whose group is withheld"
                         : "Rows whose group is too small at their site, and "
                           "withheld unless you use --secure-sum");
    note("cut_short", cut_short,
         "Rows whose late follow-up their site withholds, because fewer than "
         "its min_rows remained at risk in their group");
    notes_.WriteTo(survival_);
  }

  const DescriptionOptions& options_;
  const v1::DescribeQuestion& question_;
  const DescriptionCounts& sum_;
  std::vector<Group> groups_;
  int64_t withheld_ = sum_.Get(Counted::kUngrouped);  // Rows in no curve.
  bool gaps_ = false;  // A table lacks an estimate.
  Json survival_ = Json::Object();
  Json table_ = Json::Array();
  Json medians_ = Json::Array();
  ResultNotes notes_;
};

}  // namespace

Json SurvivalResult(const DescriptionOptions& options,
                    const v1::DescribeQuestion& question,
                    const DescribedColumn& by, const DescriptionCounts& sum) {
  return SurvivalWriter(options, question, by, sum).Write();
}

}  // namespace parley

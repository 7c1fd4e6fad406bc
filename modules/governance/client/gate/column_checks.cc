#include "modules/governance/client/gate/column_checks.h"

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <functional>
#include <map>
#include <numeric>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "client/session/site.h"
#include "client/session/site_workload.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/config/model_options.h"
#include "common/config/run_queries.h"
#include "common/config/workload.h"
#include "common/data/spelling.h"
#include "common/setup/own_data.h"
#include "modules/governance/client/gate/similar_runs.h"
#include "modules/statistics/data/describe_data.h"
#include "modules/statistics/description/small_cells.h"
#include "modules/statistics/fit/fit_design.h"
#include "modules/tables/answers/leverage.h"

namespace parley {
namespace {

// Gradient training with more features is checked in blocks of this many.
constexpr int64_t kMaxJointFeatures = 256;
constexpr size_t kMaxCheckedClasses = 100;

using ColumnValues = std::vector<double>;

template <typename F>
ColumnValues ValuesOfRows(int64_t rows, F value) {
  ColumnValues values(rows);
  for (int64_t i = 0; i < rows; ++i) values[i] = value(i);
  return values;
}

// A factor of 0 also removes a missing value.
ColumnValues Scaled(const ColumnValues& values, const ColumnValues& factors) {
  return ValuesOfRows(std::ssize(values), [&](int64_t i) {
    return factors[i] == 0 ? 0 : values[i] * factors[i];
  });
}

absl::Status RevealsPerson(absl::string_view what, absl::string_view advice) {
  return RefusedBySite(
      absl::StrCat(what,
                   " would reveal the values of a single person at this site; ",
                   advice, ", or leave the site out"),
      "max_leverage");
}

// Checks the columns of a survey or a description one by one.
class SummaryCheck {
 public:
  SummaryCheck(const DisclosureRules& rules, const RowCensus& census,
               CheckedColumns& result)
      : rules_(rules), census_(census), result_(result) {}

  // Returns whether one person dominates the column in one of the groups of
  // rows, which are indicators. Sketches the sums that may be sent.
  bool IsDominated(const std::string& name, const SiteColumn& column,
                   std::vector<ColumnValues> groups) const {
    const int64_t rows = std::ssize(census_.persons);
    ColumnValues x =
        ValuesOfRows(rows, [&](int64_t i) { return column.number(i); });
    // The sums of codes such as 0 and 1 are only counts.
    const bool measures = std::ranges::any_of(
        x, [](double v) { return std::abs(v) > 10 || v > std::floor(v); });
    const ColumnValues present = ValuesOfRows(rows, [&](int64_t i) {
      return measures ? !std::isnan(x[i]) : !column.missing(i);
    });
    for (ColumnValues& group : groups) group = Scaled(present, group);
    if (!measures) x.clear();
    if (groups.size() <= 2) return IsDominatedIn(groups, name, x);
    // Pooled classes are sent as they are, and the coordinator may merge them.
    return (rules_.pools && IsDominatedIn(groups, name, x)) ||
           IsDominatedIn(AsReleased(groups), name, x);
  }

  // Sketches a column by which others are multiplied. Even if it has only
  // codes, a nearly equal column would single out the person in whom they
  // differ.
  void SketchFactor(const std::string& name, const SiteColumn& column,
                    const std::vector<ColumnValues>& groups) const {
    const ColumnValues x =
        ValuesOfRows(std::ssize(census_.persons), [&](int64_t i) -> double {
          if (column.text(i) != nullptr)
            return TruthOf(*column.text(i)).value_or(false);
          return column.missing(i) ? 0 : column.number(i);
        });
    SketchBuilder sketch(census_);
    for (const ColumnValues& members : groups) {
      if (std::ranges::count(members, 1) < census_.min_rows) continue;
      sketch.Add(members);
      sketch.Add(Scaled(x, members));
    }
    Finish(name, sketch);
  }

 private:
  void Finish(const std::string& name, const SketchBuilder& sketch) const {
    const auto found = census_.sources.find(NameKey(name));
    sketch.Finish(found == census_.sources.end() ? std::set{NameKey(name)}
                                                 : found->second,
                  result_.sketches);
  }

  // `x` is empty if only the groups' counts matter.
  bool IsDominatedIn(const std::vector<ColumnValues>& groups,
                     const std::string& name, const ColumnValues& x) const {
    SketchBuilder sketch(census_);
    for (const ColumnValues& members : groups) {
      const bool is_large = std::ranges::count(members, 1) >= census_.min_rows;
      if (is_large || rules_.pools) sketch.Add(members);
      if (!is_large || x.empty()) continue;
      const ColumnValues values = Scaled(x, members);
      ColumnSpace space(std::ssize(x));
      space.Add(members);
      space.Add(values);
      if (space.Isolates(census_.persons, rules_.max_leverage)) return true;
      sketch.Add(values);
    }
    if (rules_.complete) Finish(name, sketch);
    return false;
  }

  // Joins the classes that a description withholds, as it does for its sums.
  // `groups` are in the order of GroupsOfTable.
  std::vector<ColumnValues> AsReleased(
      const std::vector<ColumnValues>& groups) const {
    std::vector<std::vector<int64_t>> sizes;
    for (size_t i = 1; i < groups.size(); ++i)
      sizes.push_back({std::ranges::count(groups[i], 1)});
    std::vector<bool> released(sizes.size(), true);
    released[0] = false;
    released = ReleasedRows(sizes, released, census_.min_rows);
    std::vector<ColumnValues> kept = {groups[0], groups[1]};
    for (size_t i = 2; i < groups.size(); ++i) {
      if (released[i - 1]) {
        kept.push_back(groups[i]);
      } else {
        std::ranges::transform(kept[1], groups[i], kept[1].begin(),
                               std::plus());
      }
    }
    return kept;
  }

  const DisclosureRules& rules_;
  const RowCensus& census_;
  CheckedColumns& result_;
};

// Returns the indicators of all rows, of those that lack the column `by`, and
// of each of its values.
std::vector<ColumnValues> GroupsOfTable(const SiteTable& table,
                                        const std::string& by) {
  std::vector<ColumnValues> groups = {ColumnValues(table.rows, 1)};
  const auto column = table.columns.find(by);
  if (column == table.columns.end() ||
      column->second.HasMoreValuesThan(kMaxDescribedClasses))
    return groups;
  const SiteColumn::Levels levels = column->second.ToLevels();
  for (int level = -1; level < std::ssize(levels.names); ++level) {
    groups.push_back(ValuesOfRows(
        table.rows, [&](int64_t i) { return levels.of_row[i] == level; }));
  }
  return groups;
}

// Evaluations and trees send sums of the outcome, even without a survey.
absl::Status CheckOutcomeSums(const std::string& spec,
                              const v1::RunConfig& config,
                              const DisclosureRules& rules,
                              const RowCensus& census) {
  PARLEY_ASSIGN_OR_RETURN(const SiteTable table, ReadOwnTable(spec, config));
  if (table.rows != std::ssize(census.persons)) return RowsChangedError();
  const auto part = [&](bool trains) {
    return ValuesOfRows(table.rows, [&](int64_t i) {
      return census.used[i] && census.trains[i] == trains;
    });
  };
  CheckedColumns unused;
  if (table.target_name.empty() ||
      !SummaryCheck(rules, census, unused)
           .IsDominated(table.target_name, table.target,
                        {part(true), part(false)}))
    return absl::OkStatus();
  return RevealsPerson("the sums of the outcome", "derive its logarithm");
}

absl::StatusOr<CheckedColumns> CheckSummaries(const std::string& spec,
                                              const v1::RunConfig& config,
                                              const DisclosureRules& rules,
                                              const RowCensus& census) {
  CheckedColumns result;
  const bool describes = ClientsDescribe(config) && rules.complete;
  const bool surveys = HasModel(config) && config.data().has_prepare();
  if (!describes && !surveys && !WorkloadOf(config).selects_columns)
    return result;
  PARLEY_ASSIGN_OR_RETURN(SiteTable table, ReadOwnTable(spec, config));
  if (table.rows != std::ssize(census.persons)) return RowsChangedError();
  PARLEY_ASSIGN_OR_RETURN(
      const auto revealing,
      FindRevealingSums(config, table, census.persons, rules.max_leverage));
  if (revealing) return RevealsPerson(revealing->what, revealing->advice);
  if (!table.target_name.empty())
    table.columns[table.target_name] = std::move(table.target);
  const SummaryCheck check(rules, census, result);
  const v1::Describe& describe = config.describe();
  if (describes) {
    const std::string by = DescriptionOptionsOf(config).table_by;
    const auto classes =
        GroupsOfTable(table, by.empty() ? table.target_name : by);
    const auto curves = GroupsOfTable(table, describe.survival().by());
    for (const auto& [name, column] : table.columns) {
      if (check.IsDominated(
              name, column,
              name == describe.survival().time() ? curves : classes)) {
        result.dominated.insert(name);
      } else if (name == describe.weights()) {
        check.SketchFactor(name, column, classes);
      } else if (describe.correlations()) {
        check.SketchFactor(name, column, {classes[0]});
      }
    }
  }
  if (describe.has_survival() &&
      result.dominated.contains(describe.weights())) {
    return RevealsPerson("the weighted curves", "truncate the weights");
  }
  const std::vector<ColumnValues> training = {
      ColumnValues(census.trains.begin(), census.trains.end())};
  for (const auto& [name, column] : table.columns) {
    if (surveys && check.IsDominated(name, column, training)) {
      return RevealsPerson("the mean and variance of " + Printable(name),
                           "derive its logarithm, remove it");
    }
  }
  return result;
}

// The rows as a trainer has them: the features, any time or exposure, and the
// auxiliary columns of a fit.
class DesignCheck {
 public:
  DesignCheck(const v1::RunConfig& config, const Batch<double>& rows,
              const DisclosureRules& rules, const RowCensus& census)
      : config_(config),
        rows_(rows),
        rules_(rules),
        census_(census),
        design_(FitDesignOf(config)),
        auxiliary_(rows.features - design_.shape.auxiliary()),
        features_(auxiliary_ - !DurationColumnOf(config.model()).empty()) {}

  absl::StatusOr<CheckedColumns> Run() const {
    PARLEY_RETURN_IF_ERROR(CheckStrata());
    ColumnValues weights(census_.trains.begin(), census_.trains.end());
    if (design_.shape.weights) weights = Scaled(Column(auxiliary_), weights);
    CheckedColumns result;
    SketchBuilder sketch(census_);
    PARLEY_RETURN_IF_ERROR(
        CheckWeighted(weights, rules_.complete ? &sketch : nullptr));
    std::set<std::string> sources;
    for (const auto& [name, own] : census_.sources) {
      // Imputed features have rows that their survey lacks, but reveal nothing
      // about them.
      const auto& prepared = config_.data().prepare().prepared();
      const auto key = [](const auto& column) {
        return NameKey(column.name());
      };
      if (!design_.from_formula && std::ranges::count(prepared, name, key) > 0)
        continue;
      sources.insert(own.begin(), own.end());
    }
    sketch.Finish(sources, result.sketches);
    // Offsets, exposures and risk sets can switch rows off as weights do.
    const ColumnValues working = Scaled(InitialWeights(), weights);
    if (working != weights)
      PARLEY_RETURN_IF_ERROR(CheckWeighted(working, nullptr));
    return result;
  }

 private:
  ColumnValues Column(int64_t j) const {
    return ValuesOfRows(rows_.rows, [&](int64_t i) {
      if (!rows_.sparse()) return rows_.dense[i * rows_.features + j];
      const auto* const end = rows_.column + rows_.row_begin[i + 1];
      const auto* const at =
          std::lower_bound(rows_.column + rows_.row_begin[i], end, j);
      return at != end && *at == j ? rows_.value[at - rows_.column] : 0;
    });
  }

  ColumnValues Offsets() const {
    return design_.shape.offset ? Column(auxiliary_ + design_.shape.weights)
                                : ColumnValues(rows_.rows);
  }

  // The trainer reports the baseline of each stratum that has enough rows.
  absl::Status CheckStrata() const {
    if (!design_.shape.stratum || design_.shape.horizons.empty())
      return absl::OkStatus();
    const ColumnValues strata = Column(rows_.features - 1);
    std::map<double, std::vector<int64_t>> persons;
    for (int64_t i = 0; i < rows_.rows; ++i)
      persons[strata[i]].push_back(census_.persons[i]);
    for (const auto& [stratum, rows] : persons) {
      if (std::ssize(rows) >= rules_.min_persons &&
          std::ssize(std::set(rows.begin(), rows.end())) < rules_.min_persons)
        return RefusedBySite(
            "local.newton.horizons would reveal the baseline hazard of a "
            "stratum with " +
                rules_.TooFew(),
            "min_rows");
    }
    return absl::OkStatus();
  }

  // Returns whether each row is at risk at the time of an event in its stratum,
  // and is not alone in that stratum.
  ColumnValues AtRisk() const {
    const FitShape& shape = design_.shape;
    const ColumnValues times = Column(features_);
    const ColumnValues entries =
        shape.entry ? Column(auxiliary_ + shape.weights + shape.offset)
                    : ColumnValues(rows_.rows, -1);
    const ColumnValues strata =
        shape.stratum ? Column(rows_.features - 1) : ColumnValues(rows_.rows);
    std::map<double, int64_t> sizes;
    std::vector<std::pair<double, double>> events;
    for (int64_t i = 0; i < rows_.rows; ++i) {
      if (!census_.trains[i]) continue;
      ++sizes[strata[i]];
      if (rows_.target[i] == 1) events.emplace_back(strata[i], times[i]);
    }
    std::ranges::sort(events);
    return ValuesOfRows(rows_.rows, [&](int64_t i) {
      const auto next =
          std::ranges::upper_bound(events, std::pair(strata[i], entries[i]));
      return next != events.end() && *next <= std::pair(strata[i], times[i]) &&
             sizes[strata[i]] > 1;
    });
  }

  // Returns the rough size of each row's term in the first Hessian.
  ColumnValues InitialWeights() const {
    const Family family = design_.shape.family;
    ColumnValues logs = Offsets();
    for (double& x : logs) {
      if (family == Family::kLinear) x = 0;
      if (family == Family::kLogistic) x = -std::abs(x);
    }
    const double largest = std::ranges::max(logs);
    for (double& x : logs) x = std::exp(x - largest);
    if (features_ == auxiliary_) return logs;
    return Scaled(logs, family == Family::kCox ? AtRisk() : Column(features_));
  }

  std::vector<ColumnValues> Outcomes() const {
    const ColumnValues y(rows_.target, rows_.target + rows_.rows);
    if (TargetKindOf(config_.model()) != TargetKind::kClass) {
      const ColumnValues offsets = Offsets();
      const bool shifts = design_.shape.family == Family::kLinear;
      return {ValuesOfRows(rows_.rows, [&](int64_t i) {
        return shifts ? y[i] - offsets[i] : y[i];
      })};
    }
    std::vector<ColumnValues> classes;
    for (const double label : std::set(y.begin(), y.end())) {
      if (classes.size() == kMaxCheckedClasses) break;
      classes.push_back(
          ValuesOfRows(rows_.rows, [&](int64_t i) { return y[i] == label; }));
    }
    return classes;
  }

  absl::Status CheckWeighted(const ColumnValues& weights,
                             SketchBuilder* sketch) const {
    // The trainer reports a negative weight.
    const ColumnValues roots = ValuesOfRows(
        rows_.rows, [&](int64_t i) { return std::sqrt(std::abs(weights[i])); });
    ColumnSpace space(rows_.rows);
    const auto isolates = [&](const ColumnValues& column) {
      if (sketch != nullptr) sketch->Add(Scaled(column, weights));
      space.Add(Scaled(column, roots));
      return space.Isolates(census_.persons, rules_.max_leverage);
    };
    // Even without an intercept, the survey has sent the columns' sums.
    if (isolates(ColumnValues(rows_.rows, 1))) {
      return RevealsPerson(
          "the selected rows, with any weights, offsets or strata,",
          "spread the weight over more persons");
    }
    const ColumnSpace intercept = space;
    const bool whole = WorkloadOf(config_).is_exact_analysis;
    for (int64_t j = 0; j < features_; ++j) {
      if (!whole && j % kMaxJointFeatures == 0) space = intercept;
      if (!isolates(Column(j))) continue;
      // The name of a category would say what is unique about the person.
      const std::string term = j < std::ssize(design_.terms)
                                   ? design_.terms[j].group
                                   : absl::StrCat(j + 1);
      return RevealsPerson(absl::StrCat("the term ", Printable(term),
                                        ", alone or with those before it,"),
                           "merge its rare categories, simplify or remove it");
    }
    if (std::ranges::none_of(Outcomes(), isolates)) return absl::OkStatus();
    return RevealsPerson(
        "the outcome, given the model's terms,",
        "use a more frequent or transformed outcome, or fewer terms");
  }

  const v1::RunConfig& config_;
  const Batch<double> rows_;
  const DisclosureRules& rules_;
  const RowCensus& census_;
  const FitDesign design_;
  const int64_t auxiliary_;  // The first auxiliary column.
  const int64_t features_;
};

}  // namespace

absl::Status LimitProducts(const v1::RunConfig& config,
                           const DisclosureRules& rules,
                           const RowCensus& census, SiteThreshold& threshold) {
  const v1::Describe& describe = config.describe();
  const bool weighted = !describe.weights().empty();
  if (!ClientsDescribe(config) || (!weighted && !describe.correlations()))
    return absl::OkStatus();
  if (rules.complete)
    threshold.leverage = LeverageLimit{rules.max_leverage, census.persons};
  if (!weighted || !describe.has_survival() || threshold.min_rows <= 1 ||
      (threshold.pools && config.privacy().has_secure_sum()))
    return absl::OkStatus();
  return RefusedBySite(
      "weighted curves would send the weights of single persons, which this "
      "site puts only into a secure sum that it pools with pinned sites; leave "
      "out --time, and compare survival with parley fit --weights --robust",
      "min_rows");
}

absl::StatusOr<CheckedColumns> CheckColumns(const std::string& spec,
                                            const v1::RunConfig& config,
                                            RowReader reader,
                                            const DisclosureRules& rules,
                                            const RowCensus* census) {
  if (rules.max_leverage == 1) return CheckedColumns();
  if (reader == RowReader::kSurvey) {
    if (census == nullptr) return CheckedColumns();
    return CheckSummaries(spec, config, rules, *census);
  }
  const bool has_design = HasModel(config) && !config.evaluation().only() &&
                          !SiteWorkloadOf(WorkloadOf(config)).sums_by_bin;
  if (census != nullptr && rules.complete &&
      TargetKindOf(config.model()) == TargetKind::kReal &&
      (!has_design || config.data().held_out() > 0)) {
    PARLEY_RETURN_IF_ERROR(CheckOutcomeSums(spec, config, rules, *census));
  }
  if (!has_design) return CheckedColumns();
  if (census != nullptr) {
    PARLEY_ASSIGN_OR_RETURN(
        Examples<double> read,
        LoadCsv<double>(ReaderOptions(spec, config, reader)));
    if (read.rows != std::ssize(census->persons)) return RowsChangedError();
    const Dataset<double> rows(std::move(read));
    return DesignCheck(config, rows.All(), rules, *census).Run();
  }
  // Pictures and texts have no columns in this sense.
  if (!WorkloadOf(config).is_exact_analysis) return CheckedColumns();
  PARLEY_ASSIGN_OR_RETURN(const PartData<double> data,
                          LoadOwn<double>(spec, config));
  RowCensus all;
  all.trains.assign(data.train.rows(), true);
  all.persons.resize(data.train.rows());
  std::iota(all.persons.begin(), all.persons.end(), 0);
  return DesignCheck(config, data.train.All(), rules, all).Run();
}

}  // namespace parley

#include "modules/statistics/cli/cross_validation.h"

#include <array>
#include <cmath>
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/strings/string_view.h"
#include "common/base/status_macros.h"
#include "common/config/field_path.h"
#include "common/config/overrides.h"
#include "common/report/description_file.h"
#include "common/wire/failure.h"
#include "modules/governance/rules/run_needs.h"
#include "modules/statistics/cli/description_output.h"
#include "modules/statistics/cli/same_rows.h"
#include "modules/statistics/cli/validation_run.h"
#include "modules/statistics/fit/baselines.h"
#include "modules/statistics/fit/result_notes.h"
#include "modules/statistics/report/sections.h"
#include "modules/statistics/validation/validation_result.h"
#include "modules/tables/expressions/expression.h"
#include "modules/tables/rules/formula_rules.h"
#include "modules/tables/survey/message_json.h"
#include "tools/shared/run_files.h"

namespace parley {
namespace {

constexpr size_t kMaxGridPoints = 50;

struct Fold {
  std::string name;
  std::vector<std::string> training_sites, test_sites;
  std::string training_rows = {}, test_rows = {};  // Conditions, or empty.
};

// One point of the grid.
struct GridPoint {
  std::string label() const {
    return settings.empty() ? "as given" : absl::StrJoin(settings, " ");
  }

  // Returns the mean and the standard deviation over the folds that have the
  // measure.
  std::pair<double, double> Summary(absl::string_view name) const {
    double n = 0, mean = 0, squares = 0;
    for (const auto& [fold, measures] : by_fold) {
      const auto* const measure = FindMeasure(measures, name);
      if (measure == nullptr) continue;
      const double step = measure->estimate() - mean;
      mean += step / ++n;
      squares += step * (measure->estimate() - mean);
    }
    return {n > 0 ? mean : NAN, n > 1 ? std::sqrt(squares / (n - 1)) : NAN};
  }

  v1::RunConfig config;
  std::vector<std::string> settings = {};
  MeasuresBySite by_fold = {};
  int64_t incomplete = 0;  // The rows that the folds could not score.
  absl::Status status = {};
};

// Splits at the commas outside of brackets.
std::vector<std::string> GridValues(absl::string_view text) {
  std::vector<std::string> values(1);
  int depth = 0;
  for (const char c : text) {
    if (absl::StrContains("[{(", c)) ++depth;
    if (absl::StrContains("]})", c)) --depth;
    if (c == ',' && depth == 0) {
      values.emplace_back();
    } else {
      values.back() += c;
    }
  }
  return values;
}

absl::StatusOr<std::vector<GridPoint>> ExpandGrid(
    const std::vector<std::string>& grid, const v1::RunConfig& config) {
  std::vector<GridPoint> points = {{config}};
  std::set<std::string> fields;
  for (const std::string& axis : grid) {
    const auto invalid = [&axis](absl::string_view why) {
      return absl::InvalidArgumentError(
          absl::StrCat("--tune ", axis, ": ", why));
    };
    const std::pair<std::string, std::string> parts =
        absl::StrSplit(axis, absl::MaxSplits('=', 1));
    if (parts.second.empty() || !fields.insert(parts.first).second)
      return invalid("name each field once, as in model.trees.depth=2,4");
    // All points must be scored on the same rows.
    if (absl::c_none_of(
            std::array{"model", "local", "aggregation", "stop"},
            [&](const char* outer) { return IsWithin(parts.first, outer); })) {
      return invalid("the field must be in model, local, aggregation or stop");
    }
    for (const GridPoint& base : std::exchange(points, {})) {
      for (const std::string& value : GridValues(parts.second)) {
        if (points.size() == kMaxGridPoints)
          return invalid(absl::StrCat("the grid has more than ", kMaxGridPoints,
                                      " points"));
        GridPoint& point = points.emplace_back(base);
        point.settings.push_back(parts.first + "=" + value);
        const absl::Status applied =
            ApplyOverride(point.settings.back(), &point.config).status();
        if (!applied.ok()) return invalid(applied.message());
      }
    }
  }
  return points;
}

absl::StatusOr<std::vector<Fold>> PlanFolds(
    const CrossValidationOptions& options,
    const std::vector<std::string>& sites, bool secure) {
  std::vector<Fold> folds;
  if (options.folds == "site") {
    if (sites.size() < 2 || secure) {
      return absl::InvalidArgumentError(
          "--folds site needs at least two sites and no secure sum, because it "
          "shows each site's own measures");
    }
    for (const std::string& site : sites) {
      folds.push_back({site, sites, {site}});
      std::erase(folds.back().training_sites, site);
    }
    return folds;
  }
  int count = 0;
  if (!absl::SimpleAtoi(options.folds, &count) || count < 2 ||
      count > kMaxFolds) {
    return absl::InvalidArgumentError(absl::StrCat(
        "--folds must be site, or a number from 2 to ", kMaxFolds));
  }
  const std::string fold = absl::StrCat(
      "fold(", count,
      options.cluster.empty() ? ""
                              : ", " + Deparse(NameSyntax(options.cluster)),
      ")");
  for (int i = 1; i <= count; ++i) {
    folds.push_back({absl::StrFormat("fold %0*d", count < 10 ? 1 : 2, i), sites,
                     sites, absl::StrCat(fold, " != ", i),
                     absl::StrCat(fold, " == ", i)});
  }
  return folds;
}

v1::RunConfig ForFold(v1::RunConfig config, const char* name,
                      const std::string& rows) {
  config.set_name(name);
  std::string& where = *config.mutable_data()->mutable_where();
  if (!rows.empty())
    where = where.empty() ? rows : absl::StrCat("(", where, ") & ", rows);
  return config;
}

// Returns a run that validates on the sites and rows of `config`.
v1::RunConfig SameRows(const v1::RunConfig& config, bool own_files) {
  v1::RunConfig check;
  check.set_purpose(config.purpose());
  if (config.has_study()) *check.mutable_study() = config.study();
  if (config.has_privacy()) *check.mutable_privacy() = config.privacy();
  check.mutable_data()->set_dataset(config.data().dataset());
  check.mutable_data()->set_where(config.data().where());
  *check.mutable_data()->mutable_derive() = config.data().derive();
  if (own_files) check.mutable_describe()->set_min_rows(1);
  if (const auto& horizons = config.local().newton().horizons();
      !horizons.empty()) {
    check.mutable_describe()->mutable_validation()->set_horizon(horizons[0]);
  }
  return check;
}

// Runs the folds and the final model, and checks that all read the same data.
// For that, it validates one model on all rows before and after them.
class FoldRunner {
 public:
  FoldRunner(const AnalysisSites& sites, std::vector<std::string> names)
      : sites_(sites), names_(std::move(names)) {}

  absl::Status Score(const Fold& fold, GridPoint& point) {
    // The fold is trained again, because the data may change before the probe.
    if (!probe_) {
      PARLEY_ASSIGN_OR_RETURN(probe_,
                              Train(fold, point.config, /*test_rows=*/""));
      PARLEY_RETURN_IF_ERROR(Validate(names_, *probe_, "", probed_).status());
    }
    PARLEY_ASSIGN_OR_RETURN(const v1::RunConfig check,
                            Train(fold, point.config, fold.test_rows));
    PARLEY_ASSIGN_OR_RETURN(
        const v1::RowFlow flow,
        Validate(fold.test_sites, check, fold.name, point.by_fold[fold.name]));
    point.incomplete += flow.incomplete();
    return absl::OkStatus();
  }

  // Requires that a fold has been scored.
  absl::StatusOr<RunPlace> TrainOnAllFolds(v1::RunConfig config) {
    if (!sites_.are_files()) {
      config.mutable_cohort()->clear_min();
      config.mutable_cohort()->mutable_clients()->Assign(names_.begin(),
                                                         names_.end());
    }
    PARLEY_ASSIGN_OR_RETURN(const RunPlace result,
                            sites_.Run(std::move(config)));
    PARLEY_RETURN_IF_ERROR(CountRows(result));
    v1::SiteValidation measures;
    PARLEY_RETURN_IF_ERROR(
        Validate(names_, probe_.value_or(v1::RunConfig()), "", measures)
            .status());
    PARLEY_RETURN_IF_ERROR(CheckSameMeasures(probed_, measures));
    return result;
  }

 private:
  absl::Status CountRows(const RunPlace& trained) {
    PARLEY_ASSIGN_OR_RETURN(const std::string page,
                            FetchReportPage(trained.target, trained.run));
    PARLEY_ASSIGN_OR_RETURN(const Json run, RunInReport(page));
    return counts_.Add(run).status();
  }

  // Trains without the fold, and returns a run that validates that model.
  absl::StatusOr<v1::RunConfig> Train(const Fold& fold,
                                      const v1::RunConfig& config,
                                      const std::string& test_rows) {
    PARLEY_ASSIGN_OR_RETURN(
        const RunPlace trained,
        sites_.RunAt(fold.training_sites,
                     ForFold(config, "fold-fit", fold.training_rows)));
    PARLEY_RETURN_IF_ERROR(CountRows(trained));
    PARLEY_ASSIGN_OR_RETURN(const SavedModel model, SavedModel::Read(trained));
    if (model.Labels().size() > 2)
      return absl::InvalidArgumentError(
          "--folds needs an outcome with at most two classes");
    v1::RunConfig check = ForFold(SameRows(config, sites_.are_files()),
                                  "fold-validate", test_rows);
    PARLEY_RETURN_IF_ERROR(
        ValidateSavedModel(model, "", check, /*same_rows=*/true));
    return check;
  }

  absl::StatusOr<v1::RowFlow> Validate(const std::vector<std::string>& at,
                                       const v1::RunConfig& check,
                                       const std::string& selection,
                                       v1::SiteValidation& measures) {
    PARLEY_ASSIGN_OR_RETURN(const RunPlace validated, sites_.RunAt(at, check));
    PARLEY_ASSIGN_OR_RETURN(const Json result, FetchDescription(validated));
    if (!MessageOfJson(MemberOrNull(result, "validation"), &measures))
      return absl::DataLossError("the validation's result is damaged");
    return counts_.Add(result, selection);
  }

  const AnalysisSites& sites_;
  const std::vector<std::string> names_;
  RowCountCheck counts_;
  std::optional<v1::RunConfig> probe_;  // The validation on all rows.
  v1::SiteValidation probed_;           // Its first result.
};

// Returns whether the settings themselves have failed, and would do so again.
bool BlamesSettings(const absl::Status& failure) {
  const v1::Cause::Code cause = CauseOf(failure).code();
  return cause == v1::Cause::NO_SOLUTION || cause == v1::Cause::DIVERGED;
}

Json CrossValidationResult(const CrossValidationOptions& options,
                           const std::vector<GridPoint>& points,
                           const GridPoint& best,
                           const std::string& criterion) {
  ResultNotes notes;
  notes.Add(
      "The numbers are means and standard deviations over the folds that have "
      "the measure. They do not use any weights. The final model is trained on "
      "all folds.");
  if (best.incomplete > 0) {
    notes.Add(
        "Rows that were not scored, because they lack a value or have a "
        "category that their fold's model has not seen: ",
        best.incomplete, ".");
  }
  if (options.folds == "site" &&
      best.config.local().newton().intercept_per_site()) {
    notes.Caution(
        "mean_intercept", "",
        "a site that is left out is scored with the other sites' mean "
        "intercept, as a new site would be.");
  }
  if (best.config.local().newton().horizons().empty() &&
      !StrataWithinSites(best.config.data().formula()).empty())
    notes.Caution("strata_ignored", "", kStrataIgnored, ".");
  if (points.size() > 1) {
    notes.Add("Chosen by ", criterion, ": ", best.label(),
              ". Its measures are slightly optimistic, "
              "because they made the choice.");
  }
  std::vector<std::string> shown = {
      "concordance", "auc", "log_loss", "brier", "rmse", "r_squared", "slope"};
  std::erase_if(shown, [&best](const std::string& name) {
    return std::isnan(best.Summary(name).first);
  });
  std::vector<std::vector<std::string>> table = {{"settings"}};
  table[0].insert(table[0].end(), shown.begin(), shown.end());
  Json records = Json::Array();
  for (const GridPoint& point : points) {
    Json record = Json::Object();
    record.Set("settings", point.label())
        .Set("chosen", &point == &best)
        .Set("failure", point.status.message());
    if (!point.status.ok())
      notes.Caution("no_estimate", point.label(), point.status.message());
    table.push_back({point.label()});
    for (const std::string& name : shown) {
      const auto [mean, deviation] = point.Summary(name);
      record.Set(name, mean).Set(name + "_sd", deviation);
      table.back().push_back(
          std::isnan(mean) ? "-"
                           : absl::StrFormat("%.3f (%.3f)", mean, deviation));
    }
    records.Add(std::move(record));
  }
  const bool by_site = options.folds == "site";
  Json sections = Json::Array();
  sections.Add(
      TableSection(by_site ? "Cross-validation, leaving out one site at a time"
                           : "Cross-validation in " + options.folds + " folds",
                   table));
  Json result = Json::Object();
  result.Set("criterion", criterion).Set("grid", std::move(records));
  AddMeasuresBy(by_site ? "site" : "fold", best.by_fold, result, sections);
  if (by_site) AddMetaAnalyses(best.by_fold, result, sections);
  result.Set("sections", std::move(sections));
  notes.WriteTo(result);
  return result;
}

}  // namespace

absl::StatusOr<RunPlace> CrossValidate(const CrossValidationOptions& options,
                                       const AnalysisSites& sites,
                                       const v1::RunConfig& config,
                                       Json& result) {
  if (config.privacy().has_dp() || config.local().newton().lacking() != 0) {
    return absl::InvalidArgumentError(
        "--folds cannot be combined with privacy.dp or --lacking: a validation "
        "is exact, and needs every column at every site");
  }
  const std::string calls_site = FieldThatCallsSite(config.data());
  const bool has_baselines =
      !config.local().newton().horizons().empty() &&
      !StrataWithinSites(config.data().formula()).empty();
  if (options.folds == "site" &&
      (calls_site == "data.formula" ||
       (has_baselines && calls_site.starts_with("data.derive")))) {
    return absl::InvalidArgumentError(
        "--folds site cannot score a formula with site(), because the model "
        "has no term or baseline for the site that is left out");
  }
  PARLEY_ASSIGN_OR_RETURN(std::vector<GridPoint> points,
                          ExpandGrid(options.grid, config));
  PARLEY_ASSIGN_OR_RETURN(const std::vector<std::string> names,
                          sites.Names(config));
  PARLEY_ASSIGN_OR_RETURN(const std::vector<Fold> folds,
                          PlanFolds(options, names,
                                    config.privacy().has_secure_sum() ||
                                        config.study().secure_sum()));
  FoldRunner runner(sites, names);
  for (GridPoint& point : points) {
    for (const Fold& fold : folds) {
      const std::string title =
          absl::StrCat("leaving out ", fold.name,
                       point.settings.empty() ? "" : ", with " + point.label());
      sites.events().Progress(title);
      const absl::Status scored = runner.Score(fold, point);
      if (scored.ok()) continue;
      if (absl::IsCancelled(scored) || absl::IsInvalidArgument(scored))
        return scored;
      point.status = {scored.code(),
                      absl::StrCat(title, ": ", scored.message())};
      if (!BlamesSettings(scored)) return point.status;
      point.by_fold.clear();
      break;
    }
  }
  for (const auto& [criterion, sign] :
       {std::pair("log_loss", 1), std::pair("rmse", 1),
        std::pair("concordance", -1)}) {
    const GridPoint* best = nullptr;
    double least = INFINITY;
    for (const GridPoint& point : points) {
      if (const double loss = sign * point.Summary(criterion).first;
          loss < least) {
        least = loss;
        best = &point;
      }
    }
    if (best == nullptr) continue;
    result = CrossValidationResult(options, points, *best, criterion);
    return runner.TrainOnAllFolds(best->config);
  }
  PARLEY_RETURN_IF_ERROR(points[0].status);
  return absl::FailedPreconditionError(
      "no fold has a pair of rows that can be compared");
}

}  // namespace parley

#include "modules/statistics/validation/validation_result.h"

#include <algorithm>
#include <cmath>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/string_view.h"
#include "modules/statistics/fit/baselines.h"
#include "modules/statistics/fit/result_notes.h"
#include "modules/statistics/math/distributions.h"
#include "modules/statistics/math/meta_analysis.h"

namespace parley {
namespace {

using ValidationTable = std::vector<std::vector<std::string>>;

struct MeasureKind {
  // The scale of a meta-analysis (Debray et al. 2017), or kNone if there is
  // none.
  enum Scale { kNone, kIdentity, kLogit, kLog };

  // Returns an estimate and its standard error on that scale.
  std::pair<double, double> Scaled(double x, double error) const {
    if (scale == kLogit) return {std::log(x / (1 - x)), error / (x * (1 - x))};
    return scale == kLog ? std::pair(std::log(x), error / x)
                         : std::pair(x, error);
  }
  double Unscaled(double x) const {
    if (scale == kLogit) return 1 / (1 + std::exp(-x));
    return scale == kLog ? std::exp(x) : x;
  }

  const char* name;
  const char* title;
  Scale scale = kNone;
  const char* column =
      nullptr;  // Its title in the table by site, if it is there.
};

constexpr MeasureKind kMeasureKinds[] = {
    {"rows", "Rows", MeasureKind::kNone, "rows"},
    {"events", "Events", MeasureKind::kNone, "events"},
    {"at_risk", "At risk at the horizon", MeasureKind::kNone, "at risk"},
    {"concordance", "Concordance", MeasureKind::kLogit, "concordance"},
    {"auc", "AUC", MeasureKind::kLogit, "AUC"},
    {"rmse", "Root mean squared error", MeasureKind::kNone, "RMSE"},
    {"mae", "Mean absolute error"},
    {"r_squared", "R-squared", MeasureKind::kNone, "R-squared"},
    {"observed", "Mean observed"},
    {"predicted", "Mean predicted"},
    {"observed_expected", "Observed / expected", MeasureKind::kLog, "O/E"},
    {"intercept", "Calibration intercept", MeasureKind::kIdentity, "intercept"},
    {"slope", "Calibration slope", MeasureKind::kIdentity, "slope"},
    {"line_intercept", "Intercept with that slope"},
    {"brier", "Brier score", MeasureKind::kNone, "Brier"},
    {"scaled_brier", "Scaled Brier score"},
    {"log_loss", "Log loss"}};

std::string CellIn(const Json& record, const std::string& key) {
  const std::optional<double> x = record.Find(key)->AsDouble();
  if (!x) return "-";
  if (*x == std::floor(*x)) return absl::StrFormat("%.0f", *x + 0.0);
  return std::abs(*x) < 0.01 ? absl::StrFormat("%.2g", *x)
                             : absl::StrFormat("%.3f", *x);
}

std::string IntervalIn(const Json& record, const std::string& prefix = "") {
  if (record.Find(prefix + "low")->is_null()) return "";
  return absl::StrCat(CellIn(record, prefix + "low"), " to ",
                      CellIn(record, prefix + "high"));
}

// Adds the measure and its Wald interval to `record`.
Json MeasureRecord(const MeasureKind& kind,
                   const v1::SiteValidation::Measure& measure, Json record) {
  const double x = measure.estimate();
  const double error =
      measure.standard_error() > 0 ? measure.standard_error() : NAN;
  const auto end = [&](double z) {
    if (kind.scale == MeasureKind::kLog) return x * std::exp(z * error / x);
    return kind.scale == MeasureKind::kLogit
               ? std::clamp(x + z * error, 0.0, 1.0)
               : x + z * error;
  };
  const double z = CriticalValue(0.05, INFINITY);
  record.Set("name", kind.name)
      .Set("estimate", x)
      .Set("standard_error", error)
      .Set("low", end(-z))
      .Set("high", end(z));
  return record;
}

// Returns null unless two sites have an estimate with a standard error. The
// prediction interval is that of Higgins, Thompson and Spiegelhalter (2009).
// With three sites it would rest on one degree of freedom, and is left out.
Json MetaAnalysisRecord(const MeasureKind& kind,
                        const MeasuresBySite& by_site) {
  v1::FitTerm term;
  for (const auto& [site, measures] : by_site) {
    const auto* const measure = FindMeasure(measures, kind.name);
    if (measure == nullptr || kind.scale == MeasureKind::kNone) continue;
    const auto [x, error] =
        kind.Scaled(measure->estimate(), measure->standard_error());
    if (!std::isfinite(x + error) || error <= 0) continue;
    v1::SiteEstimate& estimate = *term.add_by_site();
    estimate.set_coefficient(x);
    estimate.set_standard_error(error);
  }
  AddMetaAnalysis(term);
  if (!term.has_meta_analysis()) return {};
  const v1::MetaAnalysis& meta = term.meta_analysis();
  const double margin = CriticalValue(0.05, INFINITY) * meta.standard_error();
  const double spread = meta.sites() < 4
                            ? NAN
                            : CriticalValue(0.05, meta.sites() - 2) *
                                  std::sqrt(meta.tau_squared() +
                                            std::pow(meta.standard_error(), 2));
  const auto at = [&](double shift) {
    return kind.Unscaled(meta.coefficient() + shift);
  };
  return Json::Object()
      .Set("name", kind.name)
      .Set("sites", meta.sites())
      .Set("estimate", at(0))
      .Set("low", at(-margin))
      .Set("high", at(margin))
      .Set("prediction_low", at(-spread))
      .Set("prediction_high", at(spread))
      .Set("tau_squared", meta.tau_squared())
      .Set("i_squared", meta.i_squared());
}

// Returns what is wrong with the follow-up at the horizon, or an empty string.
std::string FollowUpCaution(const ValidationSums& sums) {
  if (sums.follow_up.empty()) return "";  // There is no horizon.
  const double rows = sums.totals[ValidationSums::kRows];
  const double at_risk = sums.follow_up[0].at_risk;
  const double thinly_followed = sums.follow_up[0].thinly_followed;
  int cut_short = 0;
  for (size_t i = 0; i < sums.groups.size(); ++i)
    cut_short += sums.follow_up[i + 1].cut_short > sums.groups[i].rows / 20;
  const std::string count = absl::StrFormat(
      "%.0f of the %.0f rows are still at risk at the horizon", at_risk, rows);
  if (FewAreAtRisk(at_risk, rows))
    return "only " + count +
           ", so the measures and curves are unreliable; choose an earlier "
           "horizon.";
  if (thinly_followed > 0) {
    return absl::StrFormat(
        "%s, but some sites, with %.0f of the rows, have very few, so their "
        "part in the measures is unreliable; choose an earlier horizon, or "
        "leave those sites out.",
        count, thinly_followed);
  }
  // Within the groups, censoring may depend on the predicted risk.
  const double events = sums.totals[ValidationSums::kObserved];
  double by_group = 0;
  for (const PredictionBin& group : sums.groups) by_group += group.cases;
  if (cut_short == 0 &&
      std::abs(by_group - events) >
          std::max(0.02 * events,
                   std::sqrt(sums.totals[ValidationSums::kObservedVariance]))) {
    return absl::StrFormat(
        "censoring depends on the predicted risk, so the measures are biased. "
        "The observed risk is %.3g over all rows, but %.3g within the "
        "calibration groups, which allow for that.",
        events / rows, by_group / rows);
  }
  if (cut_short == 0) return "";
  return absl::StrCat(
      count, ", but in ", cut_short,
      " of the calibration groups a site has none, so their observed risks may "
      "be too low; choose an earlier horizon.");
}

ResultNotes ValidationNotes(const Validator& validator,
                            const v1::SiteValidation& measures) {
  const v1::Validation& settings = validator.settings();
  ResultNotes notes;
  notes.Add(
      "If the model was trained on these rows, the measures are too good.");
  notes.Add("The intervals take the rows to be independent.");
  const auto note = [&notes](bool applies, const auto&... parts) {
    if (applies) notes.Add(parts...);
  };
  const auto caution = [&notes](bool applies, const char* code,
                                const auto&... parts) {
    if (applies) notes.Caution(code, "", parts...);
  };
  if (!settings.classes().empty())
    note(true, "The event is ", *settings.classes().rbegin(), ".");
  note(settings.time().empty(),
       "The calibration intercept is that of a model whose slope is fixed at "
       "1.");
  note(!settings.time().empty(),
       "The concordance and the slope compare rows within each site.");
  note(settings.has_horizon(), "Risks are of an event by time ",
       settings.horizon(),
       ", and later follow-up is ignored. Weights make up for earlier "
       "censoring, which must be independent of the risk at each site.");
  const std::string follow_up = FollowUpCaution(validator.sums());
  caution(!follow_up.empty(), "few_at_risk", follow_up);
  note(!validator.histogram(),
       "Calibration, ROC and decision curves need absolute risks; see "
       "--horizon.");
  caution(FindMeasure(measures, "slope") == nullptr, "no_estimate",
          "the calibration slope has no finite estimate. The predictions "
          "or the outcomes are constant, or the predictions separate the "
          "outcomes.");
  const double certain = validator.total(ValidationSums::kCertainRows);
  caution(
      certain > 0, "approximate", certain,
      " rows have a risk of exactly 0 or 1. The slope, the intercepts and the "
      "log loss take it to be 1e-16 away.");
  const double merging = validator.total(ValidationSums::kMergingSites);
  caution(
      merging > 0 && validator.histogram(), "approximate", merging,
      " of the sites merged rows with similar predictions into groups of "
      "min_rows. The curves, and any pooled AUC and measures at thresholds, "
      "are therefore approximate.");
  caution(validator.has_moved_groups(), "approximate",
          "sites merged some calibration groups that were nearly those "
          "of their other results. These groups overlap, and may hide poor "
          "calibration; the slope and the intercept are exact.");
  return notes;
}

// Adds the table of the thresholds to `sections`, and returns its records.
Json ThresholdRecords(const v1::Validation& settings,
                      const PredictionHistogram& histogram, Json& sections,
                      ResultNotes& notes) {
  Json records = Json::Array();
  ValidationTable table = {
      {"risk from", "sensitivity", "specificity", "PPV", "NPV", "net benefit"}};
  for (const double threshold : settings.thresholds()) {
    const Json record = histogram.AtThreshold(threshold);
    if (record.is_null()) {
      notes.Add("The threshold ", threshold,
                " is withheld, because it would set fewer "
                "than min_rows rows apart.");
      continue;
    }
    records.Add(record);
    const double used = *record.Find("threshold")->AsDouble();
    if (used != threshold) {
      notes.Caution("approximate", "", "the threshold ", threshold,
                    " was moved to ", used,
                    ", because the sites allow only thresholds "
                    "that are min_rows rows apart.");
    }
    table.push_back({absl::StrCat(used)});
    for (const std::string name :
         {"sensitivity", "specificity", "ppv", "npv"}) {
      const std::string interval = IntervalIn(record, name + "_");
      table.back().push_back(
          interval.empty()
              ? "-"
              : absl::StrCat(CellIn(record, name), " (", interval, ")"));
    }
    table.back().push_back(CellIn(record, "net_benefit"));
  }
  if (table.size() > 1) sections.Add(TableSection("At thresholds", table));
  return records;
}

}  // namespace

const v1::SiteValidation::Measure* FindMeasure(
    const v1::SiteValidation& measures, absl::string_view name) {
  for (const v1::SiteValidation::Measure& measure : measures.measures()) {
    if (measure.name() == name) return &measure;
  }
  return nullptr;
}

Json TableSection(absl::string_view title, const ValidationTable& table) {
  Json lines = Json::Array();
  for (const auto& line : table) lines.Add(Json::Array(line));
  return Json::Object().Set("title", title).Set("table", std::move(lines));
}

void AddMeasuresBy(const std::string& unit, const MeasuresBySite& by_site,
                   Json& result, Json& sections) {
  Json records = Json::Array();
  ValidationTable sites = {{unit}};
  for (const auto& [site, measures] : by_site) sites.push_back({site});
  for (const MeasureKind& kind : kMeasureKinds) {
    std::vector<std::string> cells;
    const size_t known = records.items().size();
    for (const auto& [site, measures] : by_site) {
      const auto* const measure = FindMeasure(measures, kind.name);
      if (measure != nullptr)
        records.Add(
            MeasureRecord(kind, *measure, Json::Object().Set(unit, site)));
      cells.push_back(measure == nullptr
                          ? "-"
                          : CellIn(records.items().back(), "estimate"));
    }
    if (kind.column == nullptr || records.items().size() == known) continue;
    sites[0].emplace_back(kind.column);
    for (size_t i = 0; i < cells.size(); ++i) sites[i + 1].push_back(cells[i]);
  }
  result.Set("by_" + unit, std::move(records));
  if (by_site.size() > 1) sections.Add(TableSection("By " + unit, sites));
}

void AddMetaAnalyses(const MeasuresBySite& by_site, Json& result,
                     Json& sections) {
  Json combined = Json::Array();
  ValidationTable meta = {{"measure", "sites", "estimate", "95 % interval",
                           "at a new site", "I-squared"}};
  for (const MeasureKind& kind : kMeasureKinds) {
    const Json record = MetaAnalysisRecord(kind, by_site);
    if (record.is_null()) continue;
    combined.Add(record);
    meta.push_back({kind.title, CellIn(record, "sites"),
                    CellIn(record, "estimate"), IntervalIn(record),
                    IntervalIn(record, "prediction_"),
                    CellIn(record, "i_squared")});
  }
  result.Set("meta_analysis", std::move(combined));
  if (std::all_of(meta.begin() + 1, meta.end(),
                  [](const auto& line) { return line[4].empty(); })) {
    for (auto& line : meta) line.erase(line.begin() + 4);
  }
  if (meta.size() > 1)
    sections.Add(
        TableSection("Random-effects meta-analysis of the sites", meta));
}

Json ValidationResult(const Validator& validator,
                      const MeasuresBySite& by_site) {
  const v1::Validation& settings = validator.settings();
  const v1::SiteValidation measures = validator.Measures();
  ResultNotes notes = ValidationNotes(validator, measures);
  if (by_site.empty()) notes.Add("A secure sum gives no measures by site.");

  Json records = Json::Array();
  ValidationTable table = {{"measure", "estimate", "95 % interval"}};
  for (const MeasureKind& kind : kMeasureKinds) {
    const auto* const measure = FindMeasure(measures, kind.name);
    if (measure == nullptr) continue;
    const Json record = MeasureRecord(kind, *measure, Json::Object());
    records.Add(record);
    table.push_back(
        {kind.title, CellIn(record, "estimate"), IntervalIn(record)});
  }
  Json sections = Json::Array();
  sections.Add(TableSection("Validation on the rows of all sites", table));
  Json result = Json::Object();
  result
      .Set("horizon",
           settings.has_horizon() ? Json(settings.horizon()) : Json())
      .Set("measures", std::move(records))
      .Set("calibration", CalibrationPoints(settings, validator.sums()));
  if (const auto& histogram = validator.histogram();
      histogram && PredictsRisks(settings)) {
    result
        .Set("thresholds",
             ThresholdRecords(settings, *histogram, sections, notes))
        .Set("smooth_calibration", histogram->SmoothCalibration())
        .Set("roc", histogram->RocCurve())
        .Set("decision", histogram->DecisionCurve());
  }
  AddMeasuresBy("site", by_site, result, sections);
  AddMetaAnalyses(by_site, result, sections);
  result.Set("sections", std::move(sections));
  notes.WriteTo(result);
  return result;
}

}  // namespace parley

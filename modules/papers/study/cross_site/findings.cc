#include "modules/papers/study/cross_site/findings.h"

#include <algorithm>
#include <cmath>
#include <optional>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "common/config/goals.h"
#include "common/config/model_options.h"
#include "common/measures/row_shares.h"
#include "modules/statistics/math/score_intervals.h"
#include "modules/tables/survey/provenance.h"

namespace parley {
namespace {

struct SiteMeasure {
  std::string name;
  const char* title;
  const char* method;  // Of the intervals. Null if there are none.
};

// The verdict uses the first that a site has.
std::vector<SiteMeasure> SiteMeasuresOf(const v1::Model& model) {
  if (model.has_cox()) {
    return {{"c_index", "C-index",
             "conservative: Newcombe's for an AUC with the events on either "
             "side"}};
  }
  if (TargetKindOf(model) == TargetKind::kReal) {
    return {{"rmse", "RMSE",
             "chi-squared, and too narrow if the errors have long tails"}};
  }
  return {{"auc", "AUC", "Newcombe's method 5; a site needs two classes"},
          {"accuracy", "accuracy", "Wilson's"}};
}

// Numbers that are not known are NaN.
struct SiteScore {
  std::string Text() const {
    if (std::isnan(value)) return "-";
    const auto text = [this](double x) {
      return is_error ? absl::StrFormat("%.4g", x) : absl::StrFormat("%.3f", x);
    };
    if (std::isnan(ends.low)) return text(value);
    return absl::StrCat(text(value), " (", text(ends.low), "-", text(ends.high),
                        ")");
  }

  bool is_error = false;  // Lower is better.
  double rows = NAN;
  double value = NAN;
  ScoreInterval ends = {NAN, NAN};
};

SiteScore ScoreAt(const CrossSiteModel& model, const std::string& site,
                  const std::string& measure) {
  SiteScore score = {.is_error = measure == "rmse"};
  if (!model.at.contains(site)) return score;
  const ClientEvaluation& at = model.at.at(site);
  const auto number = [&at](const std::string& name) -> double {
    return at.measures.contains(name) ? at.measures.at(name) : NAN;
  };
  const double rows = score.rows = at.examples;
  score.value =
      measure == "accuracy" ? at.accuracy.value_or(NAN) : number(measure);
  if (std::isnan(score.value) || !(rows > 0)) return score;
  // With more than two classes, the rarest has the least certain AUC.
  const double rare = std::round(rows * number(kRarestClassShare));
  const double events = std::round(rows * number(kEventShare));
  if (measure == "accuracy") {
    score.ends = AccuracyInterval(score.value, rows);
  } else if (measure == "rmse") {
    score.ends = RmseInterval(score.value, rows);
  } else if (measure == "auc" && rare > 0 && rare < rows) {
    score.ends = AucInterval(score.value, rare, rows - rare);
  } else if (measure == "c_index" && events > 0) {
    score.ends = ConcordanceInterval(score.value, events);
  }
  return score;
}

struct SiteVerdict {
  const char* verdict;
  std::string text;
  Json measure = {};
};

SiteVerdict VerdictAt(const CrossSiteModel& own,
                      const CrossSiteModel& federated,
                      const std::vector<SiteMeasure>& measures) {
  if (!own.failure.empty()) {
    return {"no_own_model", "there is no own model to compare with"};
  }
  for (const SiteMeasure& measure : measures) {
    const SiteScore ours = ScoreAt(federated, own.site, measure.name);
    const SiteScore theirs = ScoreAt(own, own.site, measure.name);
    if (std::isnan(ours.ends.low) || std::isnan(theirs.ends.low)) continue;
    const std::string numbers =
        absl::StrFormat(" (%s %#.3g federated, %#.3g own)", measure.title,
                        ours.value, theirs.value);
    const bool above = ours.ends.low > theirs.ends.high;
    if (!above && ours.ends.high >= theirs.ends.low) {
      return {"unclear",
              "no clear difference, as the intervals overlap" + numbers,
              measure.name};
    }
    const char* const verdict = above != ours.is_error ? "better" : "worse";
    return {verdict, absl::StrCat("the federated model is ", verdict, numbers),
            measure.name};
  }
  return {"unmeasured", "its held-out rows are too few to compare the models"};
}

std::vector<std::string> CrossSiteNotes(
    const v1::RunConfig& config, const std::vector<SiteMeasure>& measures) {
  std::vector<std::string> notes = {absl::StrFormat(
      "Each site holds out %g %% of its rows (data.held_out, seed %d), the "
      "same for every model.",
      100 * config.data().held_out(), config.seed())};
  for (const SiteMeasure& measure : measures) {
    notes.push_back(
        measure.method == nullptr
            ? absl::StrCat("The ", measure.title,
                           " has no interval, and chance alone raises it at a "
                           "site with few rows.")
            : absl::StrCat("The 95 % intervals of ", measure.title, " are ",
                           measure.method, "."));
  }
  notes.push_back(
      "Intervals assume independent rows, and do not cover the chance in "
      "training. Overlap does not show that two models are equally good.");
  if (config.start().has_file()) {
    notes.push_back(
        "Caution: the scores are too good if start.file was trained on these "
        "rows.");
  }
  if (ChoosesBest(config)) {
    notes.push_back(
        "Each model is that of its run's last round, not the best.");
  }
  if (config.local().newton().intercept_per_site()) {
    notes.push_back(
        "Caution: a model of several sites is evaluated with their mean "
        "intercept, which handicaps it in all scores but the AUC.");
  }
  // The rows differ between the study's runs, so only the question is stated.
  for (std::string& line : ProvenanceText(ProvenanceOf(config))) {
    if (!absl::StartsWith(line, "Rows:") && line != "Outcome: unknown") {
      notes.push_back(std::move(line));
    }
  }
  return notes;
}

}  // namespace

CrossSiteFindings FindingsOfMatrix(const CrossSiteMatrix& matrix,
                                   const v1::RunConfig& config) {
  constexpr const char* kKinds[] = {"own", "federated", "without"};
  std::vector<SiteMeasure> measures = SiteMeasuresOf(config.model());
  const CrossSiteModel& federated = matrix.models[matrix.sites.size()];
  if (std::ranges::any_of(federated.at, [](const auto& site) {
        return site.second.measures.contains("calibration_error");
      })) {
    measures.push_back({"calibration_error", "calibration error", nullptr});
  }
  CrossSiteFindings findings;
  Json scores = Json::Array();
  for (const SiteMeasure& measure : measures) {
    auto& table = findings.tables.emplace_back();
    table.push_back({absl::StrCat(measure.title, " at")});
    table.push_back({"held-out rows"});
    for (const std::string& site : matrix.sites) {
      const double rows = ScoreAt(federated, site, measure.name).rows;
      table[0].push_back(site);
      table[1].push_back(absl::StrFormat("%.0f", std::isnan(rows) ? 0 : rows));
    }
    for (const CrossSiteModel& model : matrix.models) {
      table.push_back({model.Label()});
      for (const std::string& site : matrix.sites) {
        const SiteScore score = ScoreAt(model, site, measure.name);
        if (model.failure.empty()) table.back().push_back(score.Text());
        scores.Add(
            Json::Object()
                .Set("model", kKinds[model.kind])
                .Set("model_site", model.site.empty() ? Json() : model.site)
                .Set("site", site)
                .Set("rows", score.rows)
                .Set("measure", measure.name)
                .Set("value", score.value)
                .Set("low", score.ends.low)
                .Set("high", score.ends.high)
                .Set("reason", model.failure.empty() ? Json() : model.failure));
      }
      if (model.failure.empty()) continue;
      table.back().push_back(findings.tables.size() == 1
                                 ? "not available: " + model.failure
                                 : "not available");
    }
  }
  Json verdicts = Json::Array();
  for (size_t i = 0; i < matrix.sites.size(); ++i) {
    const SiteVerdict one = VerdictAt(matrix.models[i], federated, measures);
    findings.verdicts.push_back(
        absl::StrCat(matrix.sites[i], ": ", one.text, "."));
    verdicts.Add(Json::Object()
                     .Set("site", matrix.sites[i])
                     .Set("verdict", one.verdict)
                     .Set("measure", one.measure)
                     .Set("text", one.text));
  }
  findings.notes = CrossSiteNotes(config, measures);
  (findings.json = Json::Object())
      .Set("sites", Json::Array(matrix.sites))
      .Set("held_out", config.data().held_out())
      .Set("level", 0.95)
      .Set("scores", std::move(scores))
      .Set("verdicts", std::move(verdicts))
      .Set("notes", Json::Array(findings.notes));
  return findings;
}

}  // namespace parley

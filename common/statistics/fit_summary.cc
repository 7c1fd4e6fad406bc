#include "common/statistics/fit_summary.h"

#include <google/protobuf/util/json_util.h>

#include <algorithm>
#include <cmath>
#include <optional>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/strip.h"
#include "common/statistics/distributions.h"
#include "common/statistics/fit_file.h"

namespace parley {
namespace {

struct FitWords {
  const char* title;
  absl::string_view ratio;  // Empty if coefficients are not logarithms.
  const char* events;
};

FitWords FitWordsOf(const v1::Fit& fit) {
  if (fit.model() == "logistic") {
    return {"Logistic regression", "odds ratio", " in the positive class"};
  }
  if (fit.model() == "poisson") {
    return {"Poisson regression", "rate ratio", " events"};
  }
  if (fit.model() == "cox") {
    return {"Cox regression", "hazard ratio", " events"};
  }
  return {"Linear regression", "", ""};
}

std::string WithDigits(double x, int digits) {
  if (std::isnan(x)) return "NaN";
  if (std::isinf(x)) return x > 0 ? "Inf" : "-Inf";
  if (x == 0) return "0";
  return std::string(
      absl::StripSuffix(absl::StrFormat("%#.*g", digits, x), "."));
}

// A ratio per small unit is close to 1, and needs more digits than usual.
int DigitsBetween(double low, double high) {
  const double width = (high - low) / std::max(std::abs(low), std::abs(high));
  if (!(width > 0)) return 3;
  return std::clamp(static_cast<int>(std::ceil(-std::log10(width))) + 1, 3, 12);
}

std::string PValueText(double p) {
  return p < 1e-300 ? "<1e-300" : WithDigits(p, p < 1e-4 ? 2 : 3);
}

std::vector<std::string> FitHeading(const v1::Fit& fit) {
  const FitWords words = FitWordsOf(fit);
  std::string model = words.title;
  for (const auto& [before, name] :
       {std::pair(" of ", fit.target()), std::pair(", time: ", fit.time()),
        std::pair(", exposure: ", fit.exposure()),
        std::pair(", positive class: ", fit.positive_class())}) {
    if (!name.empty()) absl::StrAppend(&model, before, name);
  }
  std::string rows = absl::StrCat(fit.rows(), " rows");
  if (fit.has_events()) {
    absl::StrAppendFormat(&rows, " (%.15g%s)", fit.events(), words.events);
  }
  const int named = std::min(fit.sites_size(), 20);
  absl::StrAppend(
      &rows, " from ", fit.sites_size(),
      fit.sites_size() == 1 ? " site: " : " sites: ",
      absl::StrJoin(fit.sites().begin(), fit.sites().begin() + named, ", "),
      named < fit.sites_size() ? ", ..." : "");
  return {model, rows};
}

std::vector<std::string> FitNotes(const v1::Fit& fit) {
  std::vector<std::string> notes = {
      "Coefficients are per unit of the original columns."};
  if (std::ranges::any_of(fit.terms(), [](const v1::FitTerm& term) {
        return absl::StrContains(term.name(), " (vs ");
      })) {
    notes[0] += " A category's reference is named after \"vs\".";
  }
  notes.push_back(
      std::isinf(TestDegrees(fit))
          ? "Intervals and two-sided p-values are Wald's."
          : absl::StrFormat("Intervals and two-sided p-values use Student's t "
                            "with %d degrees of freedom. The residual standard "
                            "error is %.4g.",
                            fit.residual_degrees(),
                            std::sqrt(fit.residual_variance())));
  if (fit.model() == "cox") {
    notes.push_back("Each site has its own baseline hazard.");
  } else if (fit.intercept_per_site()) {
    notes.push_back("Each site has its own intercept, which is not shown.");
  }
  if (fit.ridge() > 0) {
    notes.push_back(absl::StrCat(
        "Caution: a ridge penalty of ", fit.ridge(),
        " shrinks the coefficients, so intervals and p-values are only "
        "approximate."));
  }
  if (fit.imputed_rows() > 0) {
    notes.push_back(absl::StrCat(
        "Caution: missing values were filled in for ", fit.imputed_rows(),
        " of the ", fit.rows(),
        " rows. This can bias the coefficients, and the intervals do not "
        "account for it; skip_missing uses only complete rows."));
  }
  return notes;
}

Json FitFacts(const v1::Fit& fit) {
  const auto known = [](bool has, double x) { return has ? Json(x) : Json(); };
  Json json = Json::Object();
  json.Set("format", fit.format())
      .Set("model", fit.model())
      .Set("target", fit.target())
      .Set("time", fit.time())
      .Set("exposure", fit.exposure())
      .Set("positive_class", fit.positive_class())
      .Set("rows", fit.rows())
      .Set("events", known(fit.has_events(), fit.events()))
      .Set("imputed_rows", fit.imputed_rows())
      .Set("sites", Json::Array(fit.sites()))
      .Set("log_likelihood",
           known(fit.has_log_likelihood(), fit.log_likelihood()))
      .Set("null_log_likelihood",
           known(fit.has_null_log_likelihood(), fit.null_log_likelihood()))
      .Set("model_degrees", fit.model_degrees())
      .Set("residual_degrees", fit.residual_degrees())
      .Set("residual_variance",
           known(fit.has_residual_variance(), fit.residual_variance()))
      .Set("ridge", fit.ridge())
      .Set("intercept_per_site", fit.intercept_per_site());
  return json;
}

}  // namespace

FitSummary SummarizeFit(const v1::Fit& fit, double level) {
  const std::string ratio(FitWordsOf(fit).ratio);
  const double degrees = TestDegrees(fit);
  const double critical = CriticalValue(1 - level, degrees);
  FitSummary summary = {FitFacts(fit), FitHeading(fit), {}, FitNotes(fit)};
  const auto add_line = [&](std::vector<std::string> line) {
    if (ratio.empty()) line.erase(line.begin() + 3);
    summary.table.push_back(std::move(line));
  };
  add_line({"term", "coefficient", "std. error", ratio,
            absl::StrFormat("%.10g %% interval", 100 * level),
            std::isinf(degrees) ? "z" : "t", "p-value"});
  Json terms = Json::Array();
  for (const v1::FitTerm& term : fit.terms()) {
    const double statistic = term.coefficient() / term.standard_error();
    const double p = TwoSidedTail(statistic, degrees);
    double low = term.coefficient() - critical * term.standard_error();
    double high = term.coefficient() + critical * term.standard_error();
    Json json = Json::Object();
    json.Set("name", term.name())
        .Set("column", term.column())
        .Set("intercept", term.intercept())
        .Set("coefficient", term.coefficient())
        .Set("standard_error", term.standard_error())
        .Set("low", low)
        .Set("high", high)
        .Set("statistic", statistic)
        .Set("p_value", p);
    if (!ratio.empty()) {
      low = std::exp(low);
      high = std::exp(high);
      json.Set("ratio", std::exp(term.coefficient()))
          .Set("ratio_low", low)
          .Set("ratio_high", high);
    }
    terms.Add(std::move(json));
    const int digits = DigitsBetween(low, high);
    add_line({term.name(),
              WithDigits(term.coefficient(),
                         std::max(4, ratio.empty() ? digits : 0)),
              WithDigits(term.standard_error(), 4),
              WithDigits(std::exp(term.coefficient()), digits),
              absl::StrCat(WithDigits(low, digits), " to ",
                           WithDigits(high, digits)),
              std::abs(statistic) < 1e5 ? absl::StrFormat("%.2f", statistic)
                                        : WithDigits(statistic, 3),
              PValueText(p)});
  }
  Json table = Json::Array();
  for (const auto& line : summary.table) table.Add(Json::Array(line));
  summary.json.Set("level", level)
      .Set("ratio_name", ratio.empty() ? Json() : Json(ratio))
      .Set("terms", std::move(terms))
      .Set("heading", Json::Array(summary.heading))
      .Set("table", std::move(table))
      .Set("notes", Json::Array(summary.notes));
  return summary;
}

absl::StatusOr<v1::Fit> FitOfSummary(const Json& summary) {
  google::protobuf::util::JsonParseOptions options;
  options.ignore_unknown_fields = true;
  v1::Fit fit;
  if (!google::protobuf::util::JsonStringToMessage(summary.ToString(), &fit,
                                                   options)
           .ok() ||
      fit.format() != kFitFormat) {
    return absl::InvalidArgumentError(
        "the report's fit is damaged or from a newer Parley version");
  }
  return fit;
}

}  // namespace parley

#include "modules/statistics/fit/fit_summary.h"

#include <algorithm>
#include <cmath>
#include <limits>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/strip.h"
#include "common/base/status_macros.h"
#include "modules/statistics/fit/baselines.h"
#include "modules/statistics/fit/fit_file.h"
#include "modules/statistics/fit/fit_notes.h"
#include "modules/statistics/math/distributions.h"
#include "modules/tables/expressions/formula.h"
#include "modules/tables/survey/message_json.h"
#include "modules/tables/survey/provenance.h"

namespace parley {
namespace {

struct FitWords {
  const char* title;
  absl::string_view ratio;  // Empty if coefficients are not logarithms.
  const char* events;
};

bool EstimatesPrevalence(const v1::Fit& fit) {
  if (fit.model() != "logistic" || !HasOnlyAnIntercept(fit)) return false;
  const absl::StatusOr<Formula> formula = ParseFormula(fit.formula());
  return formula.ok() && formula->offsets.empty();
}

FitWords FitWordsOf(const v1::Fit& fit) {
  if (fit.model() == "logistic") {
    return {"Logistic regression",
            EstimatesPrevalence(fit) ? "odds" : "odds ratio",
            " in the positive class"};
  }
  if (fit.model() == "poisson") {
    return {"Poisson regression",
            HasOnlyAnIntercept(fit) ? "rate" : "rate ratio", " events"};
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

std::string StatisticText(double x) {
  return std::abs(x) < 1e5 ? absl::StrFormat("%.2f", x) : WithDigits(x, 3);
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
        std::pair(", weights: ", fit.weights()),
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

// Returns `object` with those members of `more` that it lacks and that are not
// among `except`.
Json WithMembers(Json object, const Json& more,
                 std::initializer_list<absl::string_view> except = {}) {
  for (const auto& [key, value] : more.members()) {
    if (object.Find(key) == nullptr && std::ranges::count(except, key) == 0) {
      object.Set(key, value);
    }
  }
  return object;
}

Json JsonOfTable(const SummaryTable& table) {
  Json json = Json::Array();
  for (const auto& line : table) json.Add(Json::Array(line));
  return json;
}

// A coefficient with its interval and test.
struct WaldEstimate {
  Json json;
  std::vector<std::string> cells;
};

// Builds the summary of one fit, which it borrows.
class SummaryBuilder {
 public:
  SummaryBuilder(const v1::Fit& fit, double level)
      : fit_(fit),
        level_(level),
        ratio_(FitWordsOf(fit).ratio),
        prevalence_(EstimatesPrevalence(fit)) {}

  FitSummary Build(const v1::Provenance& provenance) && {
    summary_.records = Json::Array();
    summary_.heading = FitHeading(fit_);
    summary_.provenance = ProvenanceText(provenance);
    const ResultNotes notes = FitNotes(fit_, provenance);
    has_intervals_ = !WhyNoIntervals(fit_, provenance);
    summary_.notes = notes.lines();
    summary_.table = {Head("term", TestDegrees(fit_))};
    std::vector<Json> terms;
    Json covariance = Json::Array();
    for (const v1::FitTerm& term : fit_.terms()) {
      terms.push_back(AddTerm(term));
      std::vector<double> row(term.covariance().begin(),
                              term.covariance().end());
      for (int j = 0;
           j < std::min<int>(fit_.terms_size(), term.covariance_size()); ++j) {
        if (!term.failure().empty() || !fit_.terms(j).failure().empty())
          row[j] = NAN;
      }
      covariance.Add(Json::Array(row));
    }
    AddTermTests();
    AddHazardsTests();
    AddBaselines();
    for (int i = 0; i < fit_.terms_size(); ++i) AddSites(i, terms[i]);

    Json sections = Json::Array();
    for (const SummarySection& section : summary_.sections) {
      sections.Add(Json::Object()
                       .Set("title", section.title)
                       .Set("table", JsonOfTable(section.table))
                       .Set("note", section.note)
                       .Set("term", section.term));
    }
    const bool has_covariance = has_intervals_ && !fit_.terms().empty() &&
                                !fit_.terms(0).covariance().empty();
    v1::Fit facts = fit_;
    facts.clear_terms();
    for (auto* const tests :
         {facts.mutable_term_tests(), facts.mutable_hazards_tests()}) {
      for (v1::FitTest& test : *tests) {
        if (test.failure().empty()) continue;
        test.set_statistic(NAN);
        test.set_p_value(NAN);
      }
    }
    summary_.json =
        WithMembers(Json::Object(), JsonOfMessage(facts), {"terms"});
    summary_.json.Set("level", level_)
        .Set("ratio_name", ratio_.empty() ? Json() : Json(ratio_))
        .Set("terms", Json::Array(terms))
        .Set("covariance", has_covariance ? std::move(covariance) : Json())
        .Set("provenance", ProvenanceToJson(provenance))
        .Set("heading", Json::Array(summary_.heading))
        .Set("table", JsonOfTable(summary_.table))
        .Set("sections", std::move(sections));
    notes.WriteTo(summary_.json);
    return std::move(summary_);
  }

 private:
  static constexpr double kNormal = std::numeric_limits<double>::infinity();

  std::vector<std::string> Head(const char* first, double degrees) const {
    std::vector<std::string> head = {
        first,
        "coefficient",
        "std. error",
        prevalence_ ? "prevalence" : ratio_,
        absl::StrFormat("%.10g %% interval", 100 * level_),
        std::isinf(degrees) ? "z" : "t",
        "p-value"};
    std::erase(head, "");
    return head;
  }

  // Its cells are those of Head, and begin with `name`.
  WaldEstimate Estimate(const std::string& name, double coefficient,
                        double error, double degrees) const {
    if (!has_intervals_) error = NAN;
    const double statistic = coefficient / error;
    const double p = TwoSidedTail(statistic, degrees);
    const double margin = CriticalValue(1 - level_, degrees) * error;
    double low = coefficient - margin, high = coefficient + margin;
    Json json = Json::Object();
    json.Set("coefficient", coefficient)
        .Set("standard_error", error)
        .Set("low", low)
        .Set("high", high)
        .Set("statistic", statistic)
        .Set("p_value", p);
    if (!ratio_.empty()) {
      low = std::exp(low);
      high = std::exp(high);
      json.Set("ratio", std::exp(coefficient))
          .Set("ratio_low", low)
          .Set("ratio_high", high);
    }
    double shown = std::exp(coefficient);
    if (prevalence_) {
      for (double* const odds : {&shown, &low, &high})
        *odds = 1 / (1 + 1 / *odds);
      json.Set("prevalence", shown)
          .Set("prevalence_low", low)
          .Set("prevalence_high", high);
    }
    const int digits = DigitsBetween(low, high);
    std::vector<std::string> cells = {
        name,
        WithDigits(coefficient, std::max(4, ratio_.empty() ? digits : 0)),
        WithDigits(error, 4),
        WithDigits(shown, digits),
        absl::StrCat(WithDigits(low, digits), " to ", WithDigits(high, digits)),
        StatisticText(statistic),
        PValueText(p)};
    if (!has_intervals_) cells[2] = cells[4] = cells[5] = cells[6] = "-";
    if (ratio_.empty()) cells.erase(cells.begin() + 3);
    return {std::move(json), std::move(cells)};
  }

  // Only a fit with further analyses needs a column that tells records apart.
  void AddRecord(const char* analysis, const std::string& name,
                 const Json& members) {
    Json record = WithMembers(Json::Object().Set("name", name), members);
    if (fit_.by_site() || !fit_.baselines().empty() ||
        !fit_.term_tests().empty() || !fit_.hazards_tests().empty()) {
      record.Set("analysis", analysis);
    }
    summary_.records.Add(std::move(record));
  }

  Json AddTerm(const v1::FitTerm& term) {
    const bool estimated = term.failure().empty();
    WaldEstimate estimate =
        Estimate(term.name(), estimated ? term.coefficient() : NAN,
                 estimated ? term.standard_error() : NAN, TestDegrees(fit_));
    if (!estimated) {
      estimate.cells = {term.name(), "no estimate: " + term.failure()};
      estimate.json.Set("failure", term.failure());
    }
    Json json = Json::Object();
    json.Set("name", term.name())
        .Set("column", term.column())
        .Set("intercept", term.intercept());
    json = WithMembers(std::move(json), estimate.json);
    json.Set("r_name", term.r_name().empty() ? term.name() : term.r_name())
        .Set("group", term.group());
    if (term.has_model_standard_error()) {
      json.Set("model_standard_error", term.model_standard_error());
    }
    AddRecord("pooled", term.name(), json);
    summary_.table.push_back(std::move(estimate.cells));
    // Programs still get the coefficient with which the model predicts.
    return estimated ? json
                     : WithMembers(Json::Object()
                                       .Set("name", term.name())
                                       .Set("coefficient", term.coefficient()),
                                   json);
  }

  void AddTests(const char* analysis,
                const google::protobuf::RepeatedPtrField<v1::FitTest>& tests,
                const char* statistic, std::string title, std::string note) {
    if (tests.empty()) return;
    SummaryTable table = {{"term", "df", statistic, "p-value"}};
    for (const v1::FitTest& test : tests) {
      if (test.failure().empty()) {
        table.push_back({test.term(), absl::StrCat(test.degrees()),
                         StatisticText(test.statistic()),
                         PValueText(test.p_value())});
        AddRecord(analysis, test.term(),
                  WithMembers(Json::Object(), JsonOfMessage(test), {"term"}));
      } else {
        table.push_back({test.term(), "no result: " + test.failure()});
        AddRecord(analysis, test.term(),
                  Json::Object().Set("failure", test.failure()));
      }
    }
    if (fit_.robust() && tests[0].failure().empty())
      note += " These tests do not use the robust errors.";
    summary_.sections.push_back(
        {std::move(title), std::move(table), std::move(note)});
  }

  void AddTermTests() {
    const bool linear = !std::isinf(TestDegrees(fit_));
    AddTests(
        "term_test", fit_.term_tests(), linear ? "F" : "chi-squared",
        linear ? "F tests of the terms" : "Likelihood-ratio tests of the terms",
        "Each test compares the model with the model without that term.");
  }

  void AddHazardsTests() {
    AddTests("hazards_test", fit_.hazards_tests(), "chi-squared",
             "Tests of proportional hazards",
             absl::StrCat("A small p-value suggests that the effect changes "
                          "with ",
                          fit_.hazards_time_scale() == "log"
                              ? "the logarithm of time."
                              : "time."));
  }

  void AddBaselines() {
    if (fit_.baselines().empty()) return;
    const bool has_strata = !fit_.baselines(0).strata().empty();
    SummaryTable table = {
        {"time", "stratum", "rows", "at risk", "survival", "log hazard at 0"}};
    const auto add = [&](const v1::BaselineHazard& one) {
      const std::string stratum = absl::StrJoin(one.stratum(), "/");
      table.push_back(
          {absl::StrCat(one.time()), stratum, absl::StrCat(one.rows()),
           one.has_at_risk() ? absl::StrCat(one.at_risk()) : "-",
           WithDigits(std::exp(-one.model_hazard()),
                      std::clamp(5 - std::ilogb(one.model_hazard() + 1e-9) / 3,
                                 6, 15)),
           WithDigits(one.model_hazard() > 0 ? one.log_hazard() : -INFINITY,
                      6)});
      Json record = WithMembers(Json::Object(), JsonOfMessage(one),
                                {"strata", "stratum", "cautions"});
      if (has_strata) record.Set("stratum", stratum);
      AddRecord("baseline", fit_.time(), record);
    };
    for (const v1::BaselineHazard& one : fit_.baselines()) {
      std::ranges::for_each(one.strata(), add);
      if (!has_strata) add(one);
    }
    for (auto& line : table) {
      if (!has_strata) line.erase(line.begin() + 1);
    }
    summary_.sections.push_back(
        {"Baseline hazard", std::move(table),
         has_strata || StrataWithinSites(fit_.formula()).empty()
             ? "Each line is an average over the sites that have its rows. A "
               "row's risk is 1 - survival ^ "
               "exp(link), where link is the prediction of that type. "
               "It is also 1 - exp(-exp(log hazard at 0 + s)), where s is the "
               "sum of the row's terms times their coefficients, plus any "
               "offset."
             : "Caution: this baseline of Parley 0.5 is averaged over the "
               "strata, so it gives no row's risk."});
  }

  // Adds the estimates by site of a term to its `json`, and to the summary.
  void AddSites(int index, Json& json) {
    const v1::FitTerm& term = fit_.terms(index);
    if (term.by_site().empty()) return;
    SummarySection section = {.title = "By site: " + term.name(),
                              .term = index};
    const auto add_line = [&section](std::vector<std::string> cells,
                                     std::string rows, std::string weight) {
      cells.erase(cells.end() - 2);  // The test statistic.
      cells.insert(cells.begin() + 1, std::move(rows));
      cells.push_back(std::move(weight));
      section.table.push_back(std::move(cells));
    };
    add_line(Head("site", kNormal), "rows", "weight");
    Json sites = Json::Array();
    for (const v1::SiteEstimate& site : term.by_site()) {
      Json one = Json::Object().Set("site", site.site());
      if (site.failure().empty()) {
        const WaldEstimate estimate = Estimate(site.site(), site.coefficient(),
                                               site.standard_error(), kNormal);
        add_line(estimate.cells, absl::StrCat(site.rows()),
                 term.has_meta_analysis()
                     ? absl::StrFormat("%.1f %%", 100 * site.weight())
                     : "");
        one = WithMembers(WithMembers(Json::Object(), JsonOfMessage(site),
                                      {site.has_clusters() ? "" : "clusters"}),
                          estimate.json);
      } else {
        section.table.push_back(
            {site.site(), "no estimate: " + site.failure()});
        one.Set("rows", site.rows()).Set("failure", site.failure());
      }
      AddRecord("site", term.name(), one);
      sites.Add(std::move(one));
    }
    json.Set("by_site", std::move(sites));
    section.note = "A meta-analysis needs estimates from at least two sites.";
    if (term.has_meta_analysis()) {
      const v1::MetaAnalysis& meta = term.meta_analysis();
      const WaldEstimate estimate = Estimate(
          "random effects", meta.coefficient(), meta.standard_error(), kNormal);
      add_line(estimate.cells, "", "");
      Json combined = WithMembers(JsonOfMessage(meta), estimate.json);
      AddRecord("meta_analysis", term.name(), combined);
      json.Set("meta_analysis", std::move(combined));
      section.note = absl::StrFormat(
          "Heterogeneity: I² = %.0f %%, τ² = %s (REML), Q = %s on %d df, "
          "p-value %s.",
          100 * meta.i_squared(), WithDigits(meta.tau_squared(), 3),
          StatisticText(meta.q()), meta.sites() - 1,
          PValueText(meta.q_p_value()));
    }
    if (!term.intercept() || HasOnlyAnIntercept(fit_))
      summary_.sections.push_back(std::move(section));
  }

  const v1::Fit& fit_;
  const double level_;
  const std::string ratio_;
  bool has_intervals_ = true;
  const bool prevalence_;  // Tables show it in place of the odds.
  FitSummary summary_;
};

}  // namespace

FitSummary SummarizeFit(const AnsweredFit& answered, double level) {
  const v1::Provenance provenance =
      ProvenanceOfFit(answered.provenance, answered.fit);
  v1::Fit fit = answered.fit;
  if (!provenance.outcome().empty()) fit.set_target(provenance.outcome());
  if (fit.positive_class() == "1" && provenance.labels_size() == 2) {
    fit.set_positive_class(provenance.labels(1));
  }
  if (WhyNoIntervals(fit, provenance)) {
    for (auto* const tests :
         {fit.mutable_term_tests(), fit.mutable_hazards_tests()}) {
      for (v1::FitTest& test : *tests) {
        if (test.failure().empty())
          test.set_failure("it is not valid for this fit");
      }
    }
  }
  return SummaryBuilder(fit, level).Build(provenance);
}

absl::StatusOr<AnsweredFit> FitOfSummary(const Json& summary) {
  AnsweredFit answered = {.provenance = UnrecordedProvenance({})};
  v1::Fit& fit = answered.fit;
  PARLEY_ASSIGN_OR_RETURN(fit, FitInJson(summary));
  const Json* const covariance = summary.Find("covariance");
  if (covariance != nullptr && !covariance->is_null()) {
    const auto& rows = covariance->items();
    for (int i = 0; i < fit.terms_size() && i < std::ssize(rows); ++i) {
      for (const Json& x : rows[i].items()) {
        fit.mutable_terms(i)->add_covariance(
            x.AsDouble().value_or(fit.ridge() > 0 ? 0 : NAN));
      }
    }
    PARLEY_RETURN_IF_ERROR(CheckCovariance(fit));
  }
  if (const Json* const provenance = summary.Find("provenance")) {
    PARLEY_ASSIGN_OR_RETURN(answered.provenance,
                            ProvenanceFromJson(*provenance));
  } else {
    answered.provenance.set_outcome(fit.target());
  }
  return answered;
}

}  // namespace parley

#include "modules/statistics/fit/fit_notes.h"

#include <algorithm>
#include <cmath>
#include <set>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "modules/statistics/fit/fit_file.h"
#include "modules/statistics/fit/result_notes.h"
#include "modules/tables/survey/fit_gaps.h"
#include "modules/tables/survey/provenance.h"
#include "modules/tables/survey/table_warnings.h"

namespace parley {
namespace {

constexpr uint32_t kFewClusters = 50;
constexpr uint32_t kFewSites = 10;

void AddClusterNotes(const v1::Fit& fit, ResultNotes& notes) {
  notes.Add("Standard errors are robust (sandwich) estimates, with ",
            fit.clusters(), " clusters of ", fit.cluster(),
            " within the sites.");
  std::set<std::string> sites;
  for (const v1::FitTerm& term : fit.terms()) {
    for (const v1::SiteEstimate& site : term.by_site()) {
      if (site.has_clusters() && site.clusters() < kFewClusters)
        sites.insert(site.site());
    }
  }
  if (fit.clusters() >= kFewClusters && sites.empty()) return;
  notes.Caution("intervals", fit.cluster(), "with fewer than ", kFewClusters,
                " clusters, the intervals",
                fit.clusters() < kFewClusters
                    ? ""
                    : " of " + ListNames({sites.begin(), sites.end()}),
                " tend to be too narrow.");
}

void AddGapNotes(const v1::Fit& fit, ResultNotes& notes) {
  if (!std::ranges::all_of(fit.lacking(), IsInPooledFit)) {
    notes.Caution(kSiteLeftOut, "", "the pooled fit has only the rows of ",
                  ListNames({fit.sites().begin(), fit.sites().end()}), ".");
  }
  for (const v1::SiteGap& gap : fit.lacking()) {
    if (gap.left_out()) continue;  // The provenance names it.
    notes.Add(
        "Site ", gap.site(), " ", GapText(gap), ".",
        gap.terms().empty()
            ? ""
            : absl::StrCat(
                  " Its estimates in the meta-analyses are not adjusted for ",
                  absl::StrJoin(gap.terms(), ", "), "."));
  }
}

void AddInferenceCautions(const v1::Fit& fit, ResultNotes& notes) {
  const auto caution = [&notes](const char* code, const auto&... parts) {
    notes.Caution(code, "", parts..., ".");
  };
  for (const std::string& text : fit.cautions()) caution("sites_differ", text);
  std::vector<std::string> heterogeneous;
  for (const v1::FitTerm& term : fit.terms()) {
    const v1::MetaAnalysis& meta = term.meta_analysis();
    if ((!term.intercept() || HasOnlyAnIntercept(fit)) &&
        meta.sites() < kFewSites && meta.i_squared() > 0.5 &&
        meta.q_p_value() < 0.05)
      heterogeneous.push_back(term.name());
  }
  if (const std::string terms = PenalizedTerms(fit); !terms.empty()) {
    caution("no_estimate", "the data give no estimate for ", terms,
            ". The model's coefficients for these come from the penalty");
  }
  if (!heterogeneous.empty()) {
    caution("sites_differ", "the sites' estimates for ",
            ListNames(heterogeneous),
            " differ. With so few sites, the combined "
            "intervals tend to be too narrow");
  }
  if (!fit.term_tests().empty() && (fit.robust() || fit.sampling_weights())) {
    caution(
        "intervals",
        "likelihood-ratio and F tests of the terms are not valid for this fit; "
        "use the coefficients' robust tests");
  }
  if (!fit.hazards_tests().empty() &&
      (fit.has_clusters() || fit.sampling_weights())) {
    caution(
        "intervals",
        "the tests of proportional hazards take the rows to be independent and "
        "any weights to be frequencies, so their p-values are not valid");
  }
  if (!fit.baselines().empty() && !fit.baselines(0).has_at_risk() &&
      fit.baselines(0).cautions().empty())
    caution(
        "baseline",
        "Parley 0.5 has computed the baseline hazard, without a check for few "
        "rows at risk or for sites that differ");
  for (const v1::BaselineHazard& one : fit.baselines())
    for (const std::string& text : one.cautions()) caution("baseline", text);
}

}  // namespace

bool HasOnlyAnIntercept(const v1::Fit& fit) {
  return fit.terms_size() == 1 && fit.terms(0).intercept();
}

std::string PenalizedTerms(const v1::Fit& fit) {
  std::vector<std::string> names;
  for (const v1::FitTerm& term : fit.terms()) {
    if (!term.failure().empty()) names.push_back(term.name());
  }
  return ListNames(names);
}

std::set<std::string> UnclusteredPersons(const v1::Fit& fit,
                                         const v1::Provenance& provenance) {
  std::set<std::string> columns;
  for (const v1::Warning& warning : provenance.warnings()) {
    if (warning.code() == kRepeatedPersons && !fit.has_clusters())
      columns.insert(warning.subject());
  }
  return columns;
}

std::optional<Warning> WhyNoIntervals(const v1::Fit& fit,
                                      const v1::Provenance& provenance) {
  constexpr char kWithheld[] = "there are no intervals or p-values, because ";
  if (fit.imputed_rows() > 0) {
    return PublicWarning(
        "imputed", "", kWithheld, "missing values were filled in for ",
        fit.imputed_rows(), " of the ", fit.rows(),
        " rows, which can bias the coefficients. A formula, or skip_missing, "
        "uses only complete rows.");
  }
  if (!UnclusteredPersons(fit, provenance).empty()) {
    return PublicWarning(
        "intervals", "", kWithheld,
        "the rows of one person are not independent. Name the "
        "persons' column in --cluster (local.newton.cluster).");
  }
  if (fit.sampling_weights() && !fit.robust()) {
    return PublicWarning("intervals", "", kWithheld,
                         "the weights are not frequencies. They need --robust "
                         "(local.newton.robust).");
  }
  return std::nullopt;
}

ResultNotes FitNotes(const v1::Fit& fit, const v1::Provenance& provenance) {
  std::string units = "Coefficients are per unit of the original columns.";
  if (std::ranges::any_of(fit.terms(), [](const v1::FitTerm& term) {
        return absl::StrContains(term.name(), " (vs ");
      })) {
    units += " A category's reference is named after \"vs\".";
  }
  if (HasOnlyAnIntercept(fit)) {
    units = fit.model() == "poisson"
                ? "The rate is per unit of exp(offset), or per row without "
                  "an offset. "
                : "";
    units += "The test is of a coefficient of 0.";
  }
  ResultNotes notes;
  notes.Add(units);
  AddGapNotes(fit, notes);
  const std::optional<Warning> withheld = WhyNoIntervals(fit, provenance);
  if (!withheld)
    notes.Add(std::isinf(TestDegrees(fit))
                  ? "Intervals and two-sided p-values are Wald's."
                  : absl::StrFormat(
                        "Intervals and two-sided p-values use Student's t "
                        "with %d degrees of freedom. The residual standard "
                        "error is %.4g.",
                        fit.residual_degrees(),
                        std::sqrt(fit.residual_variance())));
  if (fit.has_clusters()) {
    AddClusterNotes(fit, notes);
  } else if (fit.robust()) {
    notes.Add("Standard errors are robust (sandwich) estimates.");
  }
  if (!fit.weights().empty()) {
    notes.Add("Rows are weighted by ", fit.weights(),
              ", but are counted without their weights.");
  }
  if (fit.model() == "cox") {
    notes.Add(
        "The model is stratified by site. Each site has its own baseline "
        "hazard.");
  } else if (fit.intercept_per_site()) {
    notes.Add("Each site has its own intercept, which is not shown.");
  }
  if (fit.ridge() > 0) {
    notes.Caution(
        "intervals", "local.newton.ridge", "a ridge penalty of ", fit.ridge(),
        " shrinks the coefficients, so intervals and p-values are only "
        "approximate.");
  }
  if (!fit.aliased_terms().empty()) {
    notes.Add(
        "Not estimated, because they have no rows or follow from other terms: ",
        absl::StrJoin(fit.aliased_terms(), "; "), ".");
  }
  if (withheld) notes.Caution(withheld->code.c_str(), "", withheld->text);
  AddInferenceCautions(fit, notes);
  return notes;
}

}  // namespace parley

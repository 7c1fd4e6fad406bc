#include "modules/statistics/fit/fit_notes.h"

#include <algorithm>
#include <cmath>
#include <set>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "modules/statistics/fit/fit_file.h"
#include "modules/tables/survey/fit_gaps.h"
#include "modules/tables/survey/provenance.h"

namespace parley {
namespace {

constexpr uint32_t kFewClusters = 50;
constexpr uint32_t kFewSites = 10;

void AddClusterNotes(const v1::Fit& fit, std::vector<std::string>& notes) {
  notes.push_back(absl::StrCat(
      "Standard errors are robust (sandwich) estimates, with ", fit.clusters(),
      " clusters of ", fit.cluster(), " within the sites."));
  std::set<std::string> sites;
  for (const v1::FitTerm& term : fit.terms()) {
    for (const v1::SiteEstimate& site : term.by_site()) {
      if (site.has_clusters() && site.clusters() < kFewClusters)
        sites.insert(site.site());
    }
  }
  if (fit.clusters() >= kFewClusters && sites.empty()) return;
  notes.push_back(absl::StrCat(
      "Caution: with fewer than ", kFewClusters, " clusters, the intervals",
      fit.clusters() < kFewClusters
          ? ""
          : " of " + ListNames({sites.begin(), sites.end()}),
      " tend to be too narrow."));
}

void AddGapNotes(const v1::Fit& fit, std::vector<std::string>& notes) {
  if (!std::ranges::all_of(fit.lacking(), IsInPooledFit)) {
    notes.push_back(
        absl::StrCat("Caution: the pooled fit has only the rows of ",
                     ListNames({fit.sites().begin(), fit.sites().end()}), "."));
  }
  for (const v1::SiteGap& gap : fit.lacking()) {
    if (gap.left_out()) continue;  // The provenance names it.
    notes.push_back(absl::StrCat("Site ", gap.site(), " ", GapText(gap), "."));
    if (gap.terms().empty()) continue;
    absl::StrAppend(&notes.back(),
                    " Its estimates in the meta-analyses are not adjusted for ",
                    absl::StrJoin(gap.terms(), ", "), ".");
  }
}

std::vector<std::string> InferenceCautions(const v1::Fit& fit) {
  std::vector<std::string> cautions(fit.cautions().begin(),
                                    fit.cautions().end());
  std::vector<std::string> heterogeneous;
  for (const v1::FitTerm& term : fit.terms()) {
    const v1::MetaAnalysis& meta = term.meta_analysis();
    if ((!term.intercept() || HasOnlyAnIntercept(fit)) &&
        meta.sites() < kFewSites && meta.i_squared() > 0.5 &&
        meta.q_p_value() < 0.05)
      heterogeneous.push_back(term.name());
  }
  if (const std::string terms = PenalizedTerms(fit); !terms.empty()) {
    cautions.push_back(absl::StrCat(
        "the data give no estimate for ", terms,
        ". The model's coefficients for these come from the penalty"));
  }
  if (!heterogeneous.empty()) {
    cautions.push_back(absl::StrCat("the sites' estimates for ",
                                    ListNames(heterogeneous),
                                    " differ. With so few sites, the combined "
                                    "intervals tend to be too narrow"));
  }
  if (fit.sampling_weights() && !fit.robust()) {
    cautions.emplace_back(
        "the weights are not frequencies, so the intervals and p-values are "
        "wrong without robust errors (--robust)");
  }
  if (!fit.term_tests().empty() && (fit.robust() || fit.sampling_weights())) {
    cautions.emplace_back(
        "likelihood-ratio and F tests of the terms are not valid for this fit; "
        "use the coefficients' robust tests");
  }
  if (!fit.hazards_tests().empty() &&
      (fit.has_clusters() || fit.sampling_weights())) {
    cautions.emplace_back(
        "the tests of proportional hazards take the rows to be independent and "
        "any weights to be frequencies, so their p-values are not valid");
  }
  if (!fit.baselines().empty() && !fit.baselines(0).has_at_risk() &&
      fit.baselines(0).cautions().empty())
    cautions.emplace_back(
        "Parley 0.5 has computed the baseline hazard, without a check for few "
        "rows at risk or for sites that differ");
  for (const v1::BaselineHazard& one : fit.baselines())
    cautions.insert(cautions.end(), one.cautions().begin(),
                    one.cautions().end());
  return cautions;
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

std::vector<std::string> FitNotes(const v1::Fit& fit) {
  std::vector<std::string> notes = {
      "Coefficients are per unit of the original columns."};
  if (std::ranges::any_of(fit.terms(), [](const v1::FitTerm& term) {
        return absl::StrContains(term.name(), " (vs ");
      })) {
    notes[0] += " A category's reference is named after \"vs\".";
  }
  if (HasOnlyAnIntercept(fit)) {
    notes[0] = fit.model() == "poisson"
                   ? "The rate is per unit of exp(offset), or per row without "
                     "an offset. "
                   : "";
    notes[0] += "The test is of a coefficient of 0.";
  }
  AddGapNotes(fit, notes);
  notes.push_back(
      std::isinf(TestDegrees(fit))
          ? "Intervals and two-sided p-values are Wald's."
          : absl::StrFormat("Intervals and two-sided p-values use Student's t "
                            "with %d degrees of freedom. The residual standard "
                            "error is %.4g.",
                            fit.residual_degrees(),
                            std::sqrt(fit.residual_variance())));
  if (fit.has_clusters()) {
    AddClusterNotes(fit, notes);
  } else if (fit.robust()) {
    notes.push_back("Standard errors are robust (sandwich) estimates.");
  }
  if (!fit.weights().empty()) {
    notes.push_back(absl::StrCat("Rows are weighted by ", fit.weights(),
                                 ", but are counted without their weights."));
  }
  if (fit.model() == "cox") {
    notes.push_back(
        "The model is stratified by site. Each site has its own baseline "
        "hazard.");
  } else if (fit.intercept_per_site()) {
    notes.push_back("Each site has its own intercept, which is not shown.");
  }
  if (fit.ridge() > 0) {
    notes.push_back(absl::StrCat(
        "Caution: a ridge penalty of ", fit.ridge(),
        " shrinks the coefficients, so intervals and p-values are only "
        "approximate."));
  }
  if (!fit.aliased_terms().empty()) {
    notes.push_back(absl::StrCat(
        "Not estimated, because they have no rows or follow from other terms: ",
        absl::StrJoin(fit.aliased_terms(), "; "), "."));
  }
  if (fit.imputed_rows() > 0) {
    notes.push_back(absl::StrCat(
        "Caution: missing values were filled in for ", fit.imputed_rows(),
        " of the ", fit.rows(),
        " rows. This can bias the coefficients, and the intervals do not "
        "account for it; skip_missing uses only complete rows."));
  }
  for (const std::string& caution : InferenceCautions(fit))
    notes.push_back(absl::StrCat("Caution: ", caution, "."));
  return notes;
}

}  // namespace parley

// The weights of an exact fit, and the analyses that follow it.
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "common/features/descriptors/tables.h"
#include "modules/statistics/rules/workloads.h"
#include "modules/tables/expressions/formula.h"

namespace parley::features {
namespace {

std::string FurtherSums(const Request& request) {
  const v1::Newton& newton = request.run.local().newton();
  if (!request.trains) return "";
  std::string text;
  if (!newton.weights().empty()) {
    text =
        "The fit's sums are weighted, and include that of the weights, also by "
        "treatment. They reveal most about the rows with the largest weights.";
  }
  if (newton.lacking() != 0) {
    absl::StrAppend(&text, text.empty() ? "" : " ",
                    "Which of the formula's variables and categories this site "
                    "lacks, or that it has too few of the selected rows.");
  }
  std::vector<const char*> sums;
  if (newton.term_tests()) {
    sums.push_back("the same sums for the model without each of its terms");
  }
  if (!newton.horizons().empty()) {
    sums.push_back(
        "the cumulative hazard and the numbers of rows, events and rows at "
        "risk at each horizon, by the name of each stratum that has min_rows "
        "rows");
  }
  if (newton.intercept_per_site()) {
    sums.push_back(
        "this site's intercept, encrypted so that only this site can read it");
  }
  if (!newton.cluster().empty()) {
    sums.push_back(
        "the number of clusters and the sum of the products of their "
        "gradients, but none of their identifiers");
  } else if (newton.robust()) {
    sums.push_back("a Hessian that is weighted by the squared residuals");
  }
  if (newton.hazards_test() != 0) {
    sums.push_back(
        "gradients and Hessians that are weighted by the events' times, which "
        "reveal the time of an event if there are very few");
  }
  if (newton.by_site()) {
    sums.push_back(
        "the sums for a fit to this site alone, whose estimates the result "
        "shows under the site's name");
  }
  if (sums.empty()) return text;
  return absl::StrCat(
      text, text.empty() ? "" : " ",
      "In further rounds after the fit: ", absl::StrJoin(sums, "; "), ".");
}

bool HasOnlyIntercept(Run r) {
  const absl::StatusOr<Formula> formula = ParseFormula(r.data().formula());
  return formula.ok() && formula->IsInterceptOnly();
}

Feature FitOption(Setting setting, Claims needs = {}) {
  return {.setting = std::move(setting),
          .needs = std::move(needs),
          .removes = kNone,
          .capability = Capability{By::kTrainer},
          .sends = Disclosures{{Topic::kAfterFit, FurtherSums}},
          .keeps_state = kNone,
          .cost = kNone};
}

std::string Derivatives(const Request& request) {
  if (!request.trains) return "";
  return absl::StrCat("The gradient and the Hessian of the log-likelihood",
                      UpdateDetails(request));
}

}  // namespace

static_assert(ReviewedForProperties(31));

std::vector<Feature> FitFeatures() {
  return {
      FitOption({"local.newton.weights",
                 [](Run r) { return !r.local().newton().weights().empty(); }}),
      FitOption({"local.newton.robust",
                 [](Run r) { return r.local().newton().robust(); }}),
      FitOption({"local.newton.by_site",
                 [](Run r) { return r.local().newton().by_site(); }},
                {{kIndividualUpdates, "it reveals each site's own estimates"}}),
      FitOption({"local.newton.cluster",
                 [](Run r) { return !r.local().newton().cluster().empty(); }}),
      FitOption({"local.newton.horizons",
                 [](Run r) { return !r.local().newton().horizons().empty(); }}),
      FitOption({"local.newton.lacking",
                 [](Run r) { return r.local().newton().lacking() != 0; }}),
      ClientOption({"y ~ 1", HasOnlyIntercept},
                   {.by = By::kTrainer, .name = "data.formula.intercept_only"}),
      FitOption({"local.newton.term_tests",
                 [](Run r) { return r.local().newton().term_tests(); }}),
      FitOption({"local.newton.hazards_test", [](Run r) {
                   return r.local().newton().hazards_test() != 0;
                 }})};
}

Feature NewtonFeature() {
  static constexpr char kNoSteps[] = "an exact fit chooses its own steps";
  static constexpr char kDoubles[] = "an exact fit needs FLOAT64";
  static constexpr char kEverySite[] = "it needs every site in every round";
  return {
      .setting = {"local.newton", FitsExactly},
      .needs = Claims{{kCoordinator, "a coordinator must sum the Hessians"},
                      {kNoiselessReports, "it needs exact derivatives",
                       "use privacy.secure_sum instead"},
                      {kEqualRows, "its standard errors assume equal weights"},
                      {kCurrentModel, kNeedsPreviousRound},
                      {kAllSelected, kEverySite},
                      {kAllAnswers, kEverySite}},
      .removes = Claims{{kGradientSteps, kNoSteps},
                        {kAdjustableSteps, kNoSteps},
                        {kModelUpdates,
                         "an exact fit's clients send derivatives instead"},
                        {kUploadEncoding, kDoubles},
                        {kDownloadEncoding, kDoubles},
                        {kUsableRounds,
                         "an exact fit's only result is the model that has "
                         "converged"}},
      .capability =
          Capability{.by = By::kTrainer,
                     .when = [](Run r) { return r.local().has_newton(); }},
      .sends = Disclosures{{Topic::kEachRound, Derivatives},
                           {Topic::kAfterFit, FurtherSums}},
      .keeps_state = kNone,
      .cost = kNone};
}

}  // namespace parley::features

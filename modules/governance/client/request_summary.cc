#include "modules/governance/client/request_summary.h"

#include <algorithm>
#include <cmath>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "client/session/disclosure_rules.h"
#include "common/base/visible_text.h"
#include "common/config/run_queries.h"
#include "common/config/workload.h"
#include "modules/governance/client/gate/gate.h"
#include "modules/governance/rules/run_needs.h"

namespace parley {
namespace {

constexpr size_t kSummaryWidth = 72;

bool IsUncheckedCode(const v1::RunConfig& run) {
  return run.has_loop() || WorkloadOf(run).has_app;
}

std::string ValuesInSummary(const v1::RunRequest& request) {
  const v1::RunConfig& run = request.config();
  const bool secure =
      request.plan()
          ? run.study().secure_sum() || request.thresholds().has_secure_sum()
          : run.privacy().has_secure_sum() && !run.has_gossip();
  return absl::StrCat(
      IsUncheckedCode(run)     ? "Whatever the code replies"
      : run.privacy().has_dp() ? absl::StrCat("Statistics with noise (ε = ",
                                              run.privacy().dp().epsilon(), ")")
      : request.plan() || HasModel(run) ? "Exact statistics and models"
                                        : "Exact statistics",
      secure ? ", with a secure sum over the sites."
             : ", under this site's name.");
}

std::string LimitsInSummary(const v1::RunRequest& request) {
  const v1::Site& limits = request.thresholds();
  if (IsUncheckedCode(request.config()))
    return "This site's thresholds do not apply.";
  if (!request.has_thresholds()) {
    return absl::StrCat("min_rows is ",
                        std::max<int64_t>(request.site_min_rows(), 1),
                        ". This stored request states no other thresholds.");
  }
  if (limits.has_max_epsilon())
    return absl::StrCat(
        "Noise replaces the thresholds, within a privacy budget of ε = ",
        limits.max_epsilon(), ".");
  const char* const unit = limits.unit_column().empty() ? "row" : "person";
  return absl::StrCat(
      limits.min_rows() <= 1
          ? "No minimum of rows"
          : absl::StrCat("At least ", limits.min_rows(), " ", unit, "s"),
      limits.has_disclosure() ? " per group; " : " per run; ",
      limits.max_leverage() < 1
          ? absl::StrCat("at most ", 100 * limits.max_leverage(),
                         " % of a sum from one ", unit, ".")
          : absl::StrCat("one ", unit, " may dominate a sum."));
}

// Returns at most five.
std::vector<std::string> RisksInSummary(const v1::RunRequest& request) {
  using Plan = v1::StudyPlan;
  const v1::RunConfig& run = request.config();
  const v1::Site& limits = request.thresholds();
  if (IsUncheckedCode(run)) {
    return {
        absl::StrCat("The ", run.has_loop() ? "training loop" : "Flower app",
                     " is code that this site installed, and is unchecked."),
        "It can send anything that it can read, including rows."};
  }
  if (limits.has_max_epsilon())
    return {"Noise limits what is learned about a person, but not to zero."};
  const std::set<Plan::Analysis> own = NeedsOf(run).analyses;
  const auto has = [&](Plan::Analysis analysis) {
    return request.plan()
               ? absl::c_linear_search(run.study().analyses(), analysis)
               : own.contains(analysis);
  };
  const bool weighted = request.plan() ? !run.study().weights().empty()
                                       : !run.describe().weights().empty();
  const bool horizons = request.plan()
                            ? !run.study().times().empty() &&
                                  (has(Plan::FIT) || has(Plan::EVALUATION))
                            : run.model().has_cox() ||
                                  !run.describe().validation().time().empty();
  std::vector<std::string> risks;
  const double fewest =
      limits.max_leverage() > 0 ? std::ceil(1 / limits.max_leverage()) : 1;
  if (!limits.has_disclosure()) {
    risks.emplace_back(
        "Small groups may go unchecked, so a result may describe one person.");
  } else if (has(Plan::FIT) || has(Plan::TRAINING)) {
    risks.push_back(
        absl::StrCat("A model's category or event may rest on as few as ",
                     fewest, fewest > 1 ? " persons." : " person."));
  }
  if (has(Plan::SURVIVAL_CURVES) && weighted) {
    risks.push_back(absl::StrCat(
        "Curves show single events' times, and sums of weights over ",
        std::max<int64_t>(request.site_min_rows(), 1), " events."));
  } else if (has(Plan::SURVIVAL_CURVES) || horizons) {
    risks.emplace_back(
        "Survival curves and time horizons show when single events happened.");
  }
  if (request.pools())
    risks.emplace_back(
        "The coordinator sees all totals, however small; two may differ by few "
        "rows.");
  if (has(Plan::EVALUATION))
    risks.emplace_back(
        "Analysts can choose predictions or cut-offs that single out a "
        "person.");
  risks.emplace_back(
      limits.similar_rows() == v1::Site::RECORD
          ? "Two or more answers together may reveal a person."
          : "What three or more answers reveal together is not checked.");
  return risks;
}

}  // namespace

void AddThresholds(const RunData& data, const v1::RunConfig& run,
                   v1::RunRequest& request) {
  const DisclosureRules rules = RulesFor(data.site, run);
  v1::Site own;
  own.set_min_rows(rules.apply ? rules.min_persons : data.site.min_rows());
  own.set_max_leverage(ChecksRows(data, run) ||
                               WorkloadOf(run).is_exact_analysis
                           ? rules.max_leverage
                           : 1);
  own.set_similar_rows(ChecksRows(data, run) ? rules.similar_rows
                                             : v1::Site::RECORD);
  own.set_unit_column(rules.unit_column);
  if (rules.apply) own.mutable_disclosure();
  if (data.site.has_secure_sum() && !run.has_gossip() &&
      !WaivesSecureSum(data.site, run))
    own.mutable_secure_sum();
  if (rules.lifted)
    own.set_max_epsilon(data.site.has_max_epsilon()
                            ? data.site.max_epsilon()
                            : data.site.dataset(0).limits().max_epsilon());
  if (request.has_thresholds()) {
    const v1::Site& other = request.thresholds();
    own.set_min_rows(std::min(own.min_rows(), other.min_rows()));
    own.set_max_leverage(std::max(own.max_leverage(), other.max_leverage()));
    own.set_similar_rows(std::min(own.similar_rows(), other.similar_rows()));
    if (other.unit_column().empty()) own.clear_unit_column();
    if (!other.has_disclosure()) own.clear_disclosure();
    if (!other.has_secure_sum()) own.clear_secure_sum();
  }
  *request.mutable_thresholds() = std::move(own);
}

bool HasWeakerThresholds(const v1::RunRequest& request,
                         const v1::RunRequest& decided) {
  const v1::Site &now = request.thresholds(), &shown = decided.thresholds();
  return request.has_thresholds() && decided.has_thresholds() &&
         (now.max_leverage() > shown.max_leverage() ||
          now.similar_rows() < shown.similar_rows() ||
          (shown.has_max_epsilon() &&
           (!now.has_max_epsilon() ||
            now.max_epsilon() > shown.max_epsilon())) ||
          now.has_disclosure() < shown.has_disclosure() ||
          now.unit_column().empty() > shown.unit_column().empty());
}

bool SummarizeRequest(const v1::RunRequest& request, v1::RequestText& text) {
  const auto add = [&text](const char* label, const std::string& words) {
    v1::RequestText::Line& line = *text.add_summary();
    line.set_label(label);
    line.set_text(words);
  };
  const v1::RunConfig& run = request.config();
  const auto& analysts = run.study().analysts();
  const bool open = analysts.empty() || absl::c_linear_search(analysts, "");
  const std::string others = absl::StrCat(
      open || request.plan() ||
              absl::c_linear_search(analysts, request.submitted_by())
          ? ""
          : ", the submitter",
      run.checkpoints().withhold_final_model() || WorkloadOf(run).has_app
          ? ""
          : ", the sites",
      " and the coordinator's operators.");
  const std::string named = VisibleText(absl::StrJoin(analysts, ", ")) + others;
  const bool names = !open && named.size() <= kSummaryWidth;
  add("Sends", ValuesInSummary(request));
  add("To",
      names ? named
            : (open ? "All analysts and viewers" : "The analysts") + others);
  add("Limits", LimitsInSummary(request));
  for (const std::string& risk : RisksInSummary(request)) add("Risk", risk);
  return names;
}

}  // namespace parley

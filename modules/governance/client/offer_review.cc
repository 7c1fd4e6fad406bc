#include "modules/governance/client/offer_review.h"

#include <sys/stat.h>

#include <algorithm>
#include <cmath>
#include <filesystem>
#include <optional>
#include <set>
#include <system_error>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "client/privacy/dp_request.h"
#include "client/session/session_setup.h"
#include "client/session/site.h"
#include "client/session/site_apps.h"
#include "client/tasks/failure_marks.h"
#include "common/base/status_macros.h"
#include "common/base/utf8.h"
#include "common/config/survey_needs.h"
#include "common/config/workload.h"
#include "common/features/client_features.h"
#include "common/features/rules/validate.h"
#include "common/wire/failure.h"
#include "common/wire/spec.h"
#include "modules/governance/client/gate/gate.h"
#include "modules/governance/client/plan_review.h"
#include "modules/governance/client/request_summary.h"
#include "modules/governance/client/requested_files.h"
#include "modules/governance/client/run_recorder.h"
#include "modules/governance/rules/model_choice.h"
#include "modules/governance/rules/study_plan.h"
#include "modules/tables/client/datasets.h"

namespace parley {
namespace {

// Removes the settings that do not affect a site, and that may change when the
// coordinator resumes the run.
v1::RunConfig ConfigToApprove(v1::RunConfig config) {
  config.clear_limits();
  const bool withholds = config.checkpoints().withhold_final_model();
  config.clear_checkpoints();
  if (withholds) config.mutable_checkpoints()->set_withhold_final_model(true);
  config.clear_tags();
  if (config.model().has_exported()) {  // Its hash identifies the file.
    config.mutable_model()->mutable_exported()->clear_path();
  }
  if (config.has_data() && !config.data().by_name()) {
    config.mutable_data()->clear_by_name();
  }
  return config;
}

// Returns whether `filled` reads only columns that `open` allows.
bool KeepsToColumns(const v1::Data& open, const v1::Data& filled) {
  const std::vector<std::string> listed = ColumnsToRead(open);
  if (listed.empty()) return true;
  const std::set<std::string> allowed(listed.begin(), listed.end());
  std::vector<std::string> used = ColumnsToRead(filled);
  if (used.empty()) return false;  // That means all columns.
  for (const v1::PreparedColumn& column : filled.prepare().prepared()) {
    used.push_back(column.name());
  }
  return std::all_of(used.begin(), used.end(), [&](const std::string& name) {
    return allowed.contains(name);
  });
}

// Reverts the changes that ApplySurvey can have made to `open`.
void UndoSurvey(const v1::RunConfig& open, v1::RunConfig& filled) {
  if (filled.has_model()) {
    v1::Model& model = *filled.mutable_model();
    const auto& names = open.model().class_names();
    if (!open.model().has_features()) model.clear_features();
    if (!open.model().has_classes()) model.clear_classes();
    // model.positive_class may have swapped the two classes.
    if (names.empty() ||
        std::equal(names.rbegin(), names.rend(), model.class_names().begin(),
                   model.class_names().end())) {
      *model.mutable_class_names() = names;
    }
  }
  v1::Data& data = *filled.mutable_data();
  if (KeepsToColumns(open.data(), data)) {
    *data.mutable_columns() = open.data().columns();
    if (data.has_prepare() && open.data().prepare().prepared().empty()) {
      data.mutable_prepare()->clear_prepared();
    }
  }
  if (!open.data().has_by_name()) data.clear_by_name();
  if (!open.has_data() && data.ByteSizeLong() == 0) filled.clear_data();
  if (!filled.privacy().has_dp()) return;
  const v1::Dp& asked = open.privacy().dp();
  v1::Dp& dp = *filled.mutable_privacy()->mutable_dp();
  if (!asked.has_rows()) dp.clear_rows();
  if (!asked.has_compose_survey()) dp.clear_compose_survey();
  if (!asked.has_target()) dp.clear_target();
  *dp.mutable_renyi_orders() = asked.renyi_orders();
}

// Moving an older file into place changes only its ctime. So does restoring it
// from a backup together with the approvals, which the minute allows for.
bool HasChangedSince(const std::string& path, absl::Time time) {
  struct stat facts = {};
  return stat(path.c_str(), &facts) != 0 ||
         absl::TimeFromTimespec(facts.st_mtim) > time ||
         absl::TimeFromTimespec(facts.st_ctim) > time + absl::Minutes(1);
}

// Checks the limits first, so that nobody is asked about a run in vain.
absl::Status AllowsOffer(const v1::Site& site, int64_t max_model_bytes,
                         const v1::Registered& offer,
                         const v1::RunRequest& request) {
  const v1::RunConfig& config = offer.config();
  PARLEY_RETURN_IF_ERROR(AllowsSubmitter(site, offer.submitted_by()));
  PARLEY_RETURN_IF_ERROR(CheckKnownFields(config));
  if (config.has_study()) PARLEY_RETURN_IF_ERROR(CheckRun(config));
  PARLEY_RETURN_IF_ERROR(AllowsSettings(site, config));
  if (offer.has_spec()) {
    PARLEY_ASSIGN_OR_RETURN(const ParameterSpec spec,
                            ReadSpec(offer, max_model_bytes));
    PARLEY_RETURN_IF_ERROR(AllowsRun(site, config, spec));
  }
  if (site.has_approval() &&
      request.ByteSizeLong() > ApprovalFolder::kMaxRequestBytes) {
    return absl::FailedPreconditionError(
        absl::StrCat("the run's settings have ", request.ByteSizeLong(),
                     " bytes, but a request for approval may have at most ",
                     ApprovalFolder::kMaxRequestBytes));
  }
  return absl::OkStatus();
}

// The coordinator shortens a long reason, so all subjects come first.
std::string ObstaclesInReason(const PlanVerdict& plan) {
  if (plan.obstacles.empty()) return "";
  std::set<std::string> subjects;
  for (const std::string& text : plan.obstacles)
    subjects.insert(text.substr(0, text.find(':')));
  return absl::StrCat(
      "; parts of the plan cannot work here",
      subjects.size() > 1 ? " (" + absl::StrJoin(subjects, ", ") + ")" : "",
      ". ", absl::StrJoin(plan.obstacles, " "));
}

}  // namespace

bool Covers(const v1::RunRequest& decided, v1::RunRequest offered) {
  if (!CoversFiles(decided, offered) || HasWeakerThresholds(offered, decided))
    return false;
  for (const std::string& hold : offered.holds()) {
    if (std::ranges::count(decided.holds(), hold) == 0) return false;
  }
  *offered.mutable_holds() = decided.holds();
  *offered.mutable_budget_shares() = decided.budget_shares();
  offered.clear_thresholds();
  if (decided.has_thresholds())
    *offered.mutable_thresholds() = decided.thresholds();
  // A run may have fewer recipients than the request has shown.
  if (!decided.config().has_checkpoints())
    offered.mutable_config()->clear_checkpoints();
  *offered.mutable_files() = decided.files();
  offered.set_working_folder(decided.working_folder());
  if (decided.survey()) {
    offered.set_survey(true);
    offered.clear_parameters();
    offered.clear_spec_hash();
    UndoSurvey(decided.config(), *offered.mutable_config());
  }
  return SerializeRequest(decided) == SerializeRequest(offered);
}

v1::RunRequest RequestFor(const SessionDriverOptions& options,
                          const v1::Registered& run) {
  v1::RunRequest request;
  request.set_run_id(run.run_id());
  request.set_submitted_by(run.submitted_by());
  *request.mutable_config() = ConfigToApprove(run.config());
  request.set_survey(!run.has_spec());
  if (const auto spec = SpecFromProto(run.spec());
      run.has_spec() && spec.ok()) {
    request.set_parameters(spec->elements());
    request.set_spec_hash(run.spec_hash());
  }
  request.set_client(options.name);
  request.set_dataset(run.config().data().dataset());
  request.set_evaluate_only(options.evaluate_only);
  std::error_code ignored;
  request.set_working_folder(std::filesystem::current_path(ignored).string());
  if (const auto data =
          DataForRun(options.site, options.own_data, run.config());
      data.ok()) {
    request.set_data(data->spec);
    for (const v1::SiteDataset& dataset : data->site.dataset()) {
      if (!data->copy_folder.empty())
        request.add_sources(
            ToUtf8(dataset.name() + ": " + DefinitionOf(dataset)));
    }
    if (const v1::SiteApp* const app = FindSiteApp(data->site, run.config())) {
      request.add_sources(absl::StrCat(
          "the app in ", app->folder(),
          app->node_config().empty() ? "" : ", with ", app->node_config()));
    }
    AddThresholds(*data, run.config(), request);
    request.set_site_min_rows(data->site.min_rows());
    request.set_pools(RulesFor(data->site, run.config()).pools);
    request.set_outside_budget(IsOutsideBudget(data->site, run.config()));
  }
  return request;
}

void DescribeBudget(const SessionDriverOptions& options,
                    v1::RunRequest& request) {
  request.clear_budget_shares();
  const v1::RunConfig& config = request.config();
  if (!config.privacy().has_dp()) return;
  const auto data = DataForRun(options.site, options.own_data, config);
  if (!data.ok()) return;
  const PrivacySetup site = {options.name, data->site, options.state_folder};
  for (const auto& [whose, setup] :
       {std::pair("site", std::optional(site)),
        std::pair("data set", DatasetSetupOf(site))}) {
    if (!setup || !setup->site.has_max_epsilon()) continue;
    const Ledger::Options ledger = LedgerOptionsOf(*setup);
    const auto accounts = Ledger::ReadWithEarlier(ledger);
    const auto needs =
        RequestOf(*setup, config,
                  request.survey() ? Stage::kComposedSurvey : Stage::kRounds);
    const double share = accounts.ok() && needs.ok()
                             ? accounts->ShareOf(ledger.budget, *needs)
                             : NAN;
    request.add_budget_shares(absl::StrCat(
        std::isnan(share) ? "An unknown part"
        : share > 1       ? "More than all"
                    : absl::StrFormat("About %.0f %%", std::ceil(100 * share)),
        " of the ", whose, "'s max_epsilon of ", ledger.budget.max_epsilon(),
        "."));
  }
}

OfferReview::OfferReview(const SessionDriverOptions& options,
                         const v1::Registered& offer)
    : options_(options), request_(RequestFor(options, offer)) {
  const absl::StatusOr<RunData> data =
      DataForRun(options.site, options.own_data, offer.config());
  if (!data.ok()) {
    allowed_ = data.status();
    return;
  }
  const v1::Site& site = data->site;
  holds_all_ = site.has_approval();
  folder_ = ApprovalFolder(
      holds_all_ ? site.approval().folder()
                 : absl::StrCat(options.state_folder, "/", kApprovalsFolder));
  // A description would be a decision of its own about a privacy budget.
  if (auto whole = WholeChoiceOf(offer.config());
      whole && holds_all_ && !request_.outside_budget()) {
    v1::Registered choice;
    choice.set_run_id(offer.config().choice().id());
    choice.set_submitted_by(offer.submitted_by());
    *choice.mutable_config() = *std::move(whole);
    request_ = RequestFor(options, choice);
  }
  allowed_ = AllowsOffer(site, options.max_model_bytes, offer, request_);
  // The coordinator checks this too, but the site must not depend on that.
  if (WorkloadOf(offer.config()).has_app &&
      offer.config().privacy().has_secure_sum() && options.trainer_features &&
      std::ranges::count(*options.trainer_features, "messages.secure_sum") ==
          0) {
    allowed_.Update(absl::FailedPreconditionError(
        "the run has secure sums, but this site's app would send its replies "
        "in the clear; upgrade Parley's Python package"));
  }
  awaits_holds_ = holds_similar_ =
      allowed_.ok() &&
      RulesFor(site, offer.config()).similar_rows == v1::Site::HOLD &&
      ChecksRows(*data, offer.config());
}

void OfferReview::SetHolds(const std::vector<std::string>& holds) {
  awaits_holds_ = false;
  row_holds_ = holds;
  request_.mutable_holds()->Assign(holds.begin(), holds.end());
}

absl::StatusOr<PlanVerdict> OfferReview::CheckPlan() {
  PARLEY_ASSIGN_OR_RETURN(
      PlanVerdict plan, ReviewPlan(options_, folder_, request_, differences_));
  awaits_differences_ = plan.needs_differences;
  if (plan.in_force.plan != in_force_.plan ||
      plan.in_force.choice != in_force_.choice) {
    in_force_ = plan.in_force;
    awaits_holds_ = holds_similar_;
  }
  // The decision on the plan may settle the holds.
  if (awaits_holds_ && plan.pending && plan.differences.empty()) SetHolds({});
  return plan;
}

void OfferReview::FollowPlan() {
  if (!allowed_.ok() || !holds_all_ || !request_.config().has_study()) return;
  FollowFiles();
  CheckPlan().IgnoreError();  // Check reports it.
}

SiteDecisions OfferReview::decisions() const {
  SiteDecisions decisions = in_force_;
  if (approved_)
    decisions.approved.assign(approved_->request().holds().begin(),
                              approved_->request().holds().end());
  return decisions;
}

void OfferReview::FollowFiles() {
  const auto changed = [this] {
    struct stat facts = {};
    return stat(request_.files(0).path().c_str(), &facts) == 0
               ? absl::TimeFromTimespec(facts.st_ctim)
               : absl::InfinitePast();
  };
  if (request_.files().empty()) DescribeFiles(request_);
  if (request_.files().empty()) return;
  const absl::Time now = changed();
  // A header that could not be read may be in the middle of being written.
  if (std::exchange(data_changed_, now) != now ||
      request_.files(0).columns().empty()) {
    DescribeFiles(request_);
  }
}

bool OfferReview::IsCoveredBy(v1::RunRequest filed,
                              const ApprovalFolder::Entry& entry) const {
  // Parley 0.3 recorded no files, and showed the columns that the data had at
  // the time of the decision. Its surveys and descriptions sent less.
  const bool rejected = entry.decision == Decision::kRejected;
  if (filed.files().empty() && !request_.files().empty() &&
      (rejected ||
       (entry.decision == Decision::kApproved && !request_.survey() &&
        (request_.files(0).columns().empty() ||
         !ListedColumns(filed.config().data()).empty() ||
         !HasChangedSince(request_.files(0).path(), entry.changed))))) {
    *filed.mutable_files() = request_.files();
  }
  if (rejected) *filed.mutable_holds() = request_.holds();
  return Covers(filed, request_);
}

absl::StatusOr<std::string> OfferReview::CheckQuery() {
  approved_.reset();
  rejection_.reset();
  if (!allowed_.ok()) return Marked(allowed_, kPublicMark);
  if (PlannedSql(request_.config()).empty()) return std::string();
  const auto plan = CheckPlan();
  if (!plan.ok()) return Answer(plan.status(), "");
  rejection_ = plan->rejection;
  if (!rejection_ && !plan->approves_sql && !plan->pending) {
    return Marked(absl::FailedPreconditionError(
                      "this site runs SQL only within an approved plan. " +
                      absl::StrJoin(plan->differences, " ")),
                  kPublicMark);
  }
  return Answer(rejection_           ? Decision::kRejected
                : plan->approves_sql ? Decision::kApproved
                                     : Decision::kPending,
                "waiting for approval of the study's plan and its SQL" +
                    ObstaclesInReason(*plan));
}

absl::StatusOr<std::string> OfferReview::Check() {
  if (auto awaits = CheckQuery(); !awaits.ok() || !awaits->empty())
    return awaits;
  if (!needs_approval()) return std::string();
  FollowFiles();
  std::string reason = "waiting for approval";
  const absl::StatusOr<Decision> decision =
      holds_all_ && request_.config().has_study() ? DecideInStudy(reason)
                                                  : FindDecision(/*asks=*/true);
  return Answer(decision, reason);
}

absl::StatusOr<std::string> OfferReview::Answer(
    const absl::StatusOr<Decision>& decision, const std::string& reason) const {
  if (!decision.ok()) {
    return absl::StrCat(
        "waiting for approval, but the site cannot store or read the request: ",
        decision.status().message());
  }
  if (*decision == Decision::kRejected) {
    return Marked(
        WithCause(absl::FailedPreconditionError(absl::StrCat(
                      "the site's administrator has rejected the ",
                      rejection_->of_plan() ? "study's plan" : "run")),
                  v1::Cause::DECLINED),
        kPublicMark);
  }
  return *decision == Decision::kPending ? reason : "";
}

absl::StatusOr<Decision> OfferReview::DecideInStudy(std::string& reason) {
  PARLEY_ASSIGN_OR_RETURN(const PlanVerdict plan, CheckPlan());
  rejection_ = plan.rejection;
  if (rejection_) return Decision::kRejected;
  if (awaits_holds_ || awaits_differences_) return Decision::kPending;
  auto& holds = *request_.mutable_holds();
  holds.Assign(plan.differences.begin(), plan.differences.end());
  holds.Add(row_holds_.begin(), row_holds_.end());
  const bool asks = !holds.empty();
  if (!asks) Cancel();
  if (const auto data =
          DataForRun(options_.site, options_.own_data, request_.config());
      asks && data.ok() && WaivesSecureSum(data->site, request_.config()))
    request_.add_holds(kSecureSumWaiver);
  // So a withdrawal also stops the runs that were approved one by one.
  if (plan.pending)
    request_.add_holds("This site has not approved the study's plan.");
  reason += !plan.differences.empty() ? " of a run outside the plan: " +
                                            absl::StrJoin(plan.differences, " ")
            : plan.pending ? " of the study's plan"
                           : ", because the run's rows or groups are nearly "
                             "those of an earlier one";
  if (plan.differences.empty()) reason += ObstaclesInReason(plan);
  PARLEY_ASSIGN_OR_RETURN(const Decision own, FindDecision(asks));
  if (asks || own != Decision::kPending || !plan.approval) return own;
  *approved_.emplace().mutable_approval() = *plan.approval;
  return Decision::kApproved;
}

absl::StatusOr<Decision> OfferReview::FindDecision(bool asks) {
  PARLEY_ASSIGN_OR_RETURN(const auto entries, folder_.List(request_.run_id()));
  std::optional<Decision> found;
  std::vector<ApprovalFolder::Entry> outdated;
  for (const ApprovalFolder::Entry& entry : entries) {
    const absl::StatusOr<v1::RunRequest> filed = folder_.Read(entry);
    // It has just been decided, and the next check will find the decision.
    if (absl::IsNotFound(filed.status())) return Decision::kPending;
    if (absl::IsDataLoss(filed.status())) continue;
    PARLEY_RETURN_IF_ERROR(filed.status());
    if (filed->plan()) continue;
    if (IsCoveredBy(*filed, entry)) {
      if (entry.decision == Decision::kRejected)
        rejection_ = folder_.ApprovalOf(entry);
      // A rejection outweighs an approval, and both outweigh a request.
      found = std::max(found.value_or(entry.decision), entry.decision);
      if (entry.decision != Decision::kApproved) continue;
      *approved_.emplace().mutable_request() = *filed;
      *approved_->mutable_approval() = folder_.ApprovalOf(entry);
    } else if (entry.decision == Decision::kPending &&
               filed->client() == request_.client()) {
      outdated.push_back(entry);  // The run or the data has changed since.
    }
  }
  // In this order, `parley approve` always finds a request for the run.
  const bool files = asks && !found;
  if (files) {
    DescribeBudget(options_, request_);
    PARLEY_RETURN_IF_ERROR(RecordHold(options_, request_));
    PARLEY_RETURN_IF_ERROR(folder_.Add(request_));
  }
  for (const ApprovalFolder::Entry& entry : outdated) folder_.Remove(entry);
  if (files && options_.on_request) options_.on_request(request_);
  return found.value_or(Decision::kPending);
}

void OfferReview::Cancel() const {
  if (!needs_approval()) return;
  const auto entries = folder_.List(request_.run_id());
  if (!entries.ok()) return;
  for (const ApprovalFolder::Entry& entry : *entries) {
    if (entry.decision != Decision::kPending) continue;
    const absl::StatusOr<v1::RunRequest> filed = folder_.Read(entry);
    if (filed.ok() && filed->client() == request_.client()) {
      folder_.Remove(entry);
    }
  }
}

}  // namespace parley

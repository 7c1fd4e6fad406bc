// Decides whether a site accepts a run that a coordinator offers, by the site's
// limits and its administrator's decisions.
#ifndef PARLEY_MODULES_GOVERNANCE_CLIENT_OFFER_REVIEW_H_
#define PARLEY_MODULES_GOVERNANCE_CLIENT_OFFER_REVIEW_H_

#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "client/session/session_driver.h"
#include "modules/governance/client/approvals.h"
#include "modules/governance/client/plan_review.h"
#include "parley/v1/coordinator.pb.h"
#include "parley/v1/site.pb.h"

namespace parley {

// Returns whether a decision about `decided` also applies to `offered`: they
// are equal, except for what a survey that `decided` includes has filled in,
// and `offered` has only files, columns and holds that `decided` has shown.
bool Covers(const v1::RunRequest& decided, v1::RunRequest offered);

// Returns what a run asks of this client, without its `files` and `holds`.
// `run` is an offer or an admission, and has no `spec` before a survey.
v1::RunRequest RequestFor(const SessionDriverOptions& options,
                          const v1::Registered& run);

// Sets request.budget_shares from the site's ledgers.
void DescribeBudget(const SessionDriverOptions& options,
                    v1::RunRequest& request);

// The review of one offer. Of the site's data it reads only the column names.
// Not thread-safe.
class OfferReview {
 public:
  // Borrows `options`.
  OfferReview(const SessionDriverOptions& options, const v1::Registered& offer);

  // Returns "" if the client may take part now, or else what it is waiting for.
  // An error means that the site refuses the run. All of these are meant for
  // the coordinator. Files a request if none covers the offer.
  absl::StatusOr<std::string> Check();
  // Like Check, but for running the command or SQL of the run's data set, which
  // must precede it. A plan's SQL needs the approval of the plan.
  absl::StatusOr<std::string> CheckQuery();

  // Removes the pending request, if there is one.
  void Cancel() const;

  // If this is set to nullopt, a new plan is not filed until it is set again,
  // and
  // any check that finds such a plan sets awaits_differences().
  void SetDifferences(std::optional<SmallDifferences> differences) {
    differences_ = std::move(differences);
    awaits_differences_ = false;
  }
  bool awaits_differences() const { return awaits_differences_; }
  // Updates decisions() without asking about the run.
  void FollowPlan();
  // As of the last check.
  SiteDecisions decisions() const;
  v1::SmallDifference::Choice choice() const { return in_force_.choice; }

  // Whether the site holds runs with similar rows, and SetHolds has yet to be
  // called. Do not call Check until then. A new decision on the plan sets it
  // again, and voids the result of that Check.
  bool awaits_holds() const { return awaits_holds_; }
  // Sets the result of Gate, which the request for approval then shows.
  void SetHolds(const std::vector<std::string>& holds);
  bool needs_approval() const {
    return holds_all_ || request_.outside_budget() || !request_.holds().empty();
  }

  const v1::RunRequest& request() const { return request_; }
  // The request as it was approved, and its approval, if the last Check found
  // one.
  const std::optional<v1::RecordedRun>& approved() const { return approved_; }

  // Who has rejected the run or its plan, if the last Check found that.
  const std::optional<v1::Approval>& rejection() const { return rejection_; }

 private:
  absl::StatusOr<std::string> Answer(const absl::StatusOr<Decision>& decision,
                                     const std::string& reason) const;
  absl::StatusOr<PlanVerdict> CheckPlan();
  // Sets `reason` to what the coordinator may know about a pending decision.
  absl::StatusOr<Decision> DecideInStudy(std::string& reason);
  // Files a request if there is none and `asks` is true.
  absl::StatusOr<Decision> FindDecision(bool asks);
  // Reads the column names again if the data has changed.
  void FollowFiles();
  bool IsCoveredBy(v1::RunRequest filed,
                   const ApprovalFolder::Entry& entry) const;

  const SessionDriverOptions& options_;
  bool holds_all_ = false;  // The site sets `approval`.
  bool holds_similar_ = false;
  bool awaits_holds_ = false;
  bool awaits_differences_ = false;
  std::optional<SmallDifferences> differences_ = SmallDifferences();
  SiteDecisions in_force_;
  ApprovalFolder folder_{""};
  std::vector<std::string> row_holds_;
  std::optional<v1::Approval> rejection_;
  v1::RunRequest request_;
  std::optional<v1::RecordedRun> approved_;
  // When the data had last changed, as of request_.files.
  absl::Time data_changed_ = absl::InfinitePast();
  absl::Status allowed_;  // By the site's limits.
};

}  // namespace parley

#endif  // PARLEY_MODULES_GOVERNANCE_CLIENT_OFFER_REVIEW_H_

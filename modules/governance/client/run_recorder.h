// Enters what a session sends in the site's record, before it is sent.
#ifndef PARLEY_MODULES_GOVERNANCE_CLIENT_RUN_RECORDER_H_
#define PARLEY_MODULES_GOVERNANCE_CLIENT_RUN_RECORDER_H_

#include <cstdint>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "client/session/session_driver.h"
#include "modules/governance/client/approvals.h"
#include "modules/governance/client/site_record.h"
#include "parley/v1/coordinator.pb.h"
#include "parley/v1/site_record.pb.h"

namespace parley {

// Decides a request as ApprovalFolder::Decide does. If it is for a plan, also
// enters the decision and the plan's text in the record of the client whose
// folder is `state`.
absl::Status DecideAndRecord(
    const ApprovalFolder& folder, const ApprovalFolder::Entry& entry,
    Decision decision, const std::string& by, const std::string& state,
    DifferenceChoice differences = v1::SmallDifference::ASK);

// Enters in the record, if there is one, that the run is held and why.
absl::Status RecordHold(const SessionDriverOptions& options,
                        const v1::RunRequest& request);

// Does nothing unless options.keeps_record is set. Thread-compatible.
class RunRecorder {
 public:
  // Borrows `options`.
  explicit RunRecorder(const SessionDriverOptions* options)
      : options_(*options) {}

  // Names the run that the session is about to serve or refuse.
  void Expect(const v1::RunRequest& request) { expected_ = request; }
  // Names the run for which a survey's answer or a trainer has been made. The
  // request has its files as they were then.
  void Serve(v1::RunRequest request);
  // Takes OfferReview::approved() whenever the review admits the run.
  void SetApproved(const std::optional<v1::RecordedRun>& approved);
  void SetRejection(const std::optional<v1::Approval>& rejection) {
    rejection_ = rejection;
  }

  // Records a message. If that fails, it replaces an answer with a report of
  // the failure, and returns false. `attached` is sent with the message.
  bool Record(v1::ClientMessage& message, const v1::Tally* attached = nullptr);
  // Records a gossip peer's start, or a round in which it has sent `bytes` to
  // its neighbours. Logs an error, and returns one that may leave the site.
  absl::Status RecordGossip(uint64_t bytes) { return Count(rounds_, 1, bytes); }

 private:
  // Makes entry_ the entry of this request.
  void Select(const v1::RunRequest& request);
  absl::Status Count(const v1::RunRequest& request, uint64_t answers,
                     uint64_t bytes);
  void CountError(const std::string& error, uint64_t bytes);
  absl::Status AddToLedgers() const;
  absl::Status Logged(const absl::Status& status);

  const SessionDriverOptions& options_;
  std::optional<v1::RunRequest> expected_;
  v1::RunRequest survey_;
  v1::RunRequest rounds_;
  std::optional<v1::RecordedRun> approved_;
  std::optional<v1::Approval> rejection_;
  std::optional<RecordWriter> entry_;
  // The one of survey_ and rounds_ that entry_ and the ledgers have, or null.
  const v1::RunRequest* selected_ = nullptr;
  absl::Status last_logged_;
};

}  // namespace parley

#endif  // PARLEY_MODULES_GOVERNANCE_CLIENT_RUN_RECORDER_H_

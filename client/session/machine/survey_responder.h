// Answers what a run that has not begun yet asks about the client's data.
#ifndef PARLEY_CLIENT_SESSION_MACHINE_SURVEY_RESPONDER_H_
#define PARLEY_CLIENT_SESSION_MACHINE_SURVEY_RESPONDER_H_

#include <cstdint>
#include <optional>
#include <string>

#include "client/session/machine/coordinator_link.h"

namespace parley::session_internal {

// Keeps the latest request and its answer until Reset, so that a request that
// is repeated on a new connection is not computed twice. It accepts requests
// and sends answers only while the link is in kWaiting.
class SurveyResponder {
 public:
  SurveyResponder(StepContext* step, const CoordinatorLink* link)
      : step_(step), link_(link) {}

  // Describes a survey of `run` for the log.
  static std::string Describe(const std::string& run);

  void OnRequest(const std::string& run, v1::Survey request);
  // Sends the answer or the failure. Returns the error if the client cannot
  // take part in run(), and OK otherwise, also for an obsolete event.
  absl::Status OnSurveyed(session_event::Surveyed event);
  void Reset();

  // The run that is asking, or "" if there is none.
  const std::string& run() const { return run_; }

 private:
  void MaybeSendAnswer();

  StepContext* const step_;
  const CoordinatorLink* const link_;
  uint64_t number_ = 0;
  std::string run_;
  v1::Survey request_;
  std::optional<v1::Surveyed> answer_;
};

}  // namespace parley::session_internal

#endif  // PARLEY_CLIENT_SESSION_MACHINE_SURVEY_RESPONDER_H_

#include "client/session/machine/survey_responder.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "client/session/discretion.h"
#include "google/protobuf/util/message_differencer.h"

namespace parley::session_internal {

std::string SurveyResponder::Describe(const std::string& run) {
  return absl::StrCat(
      "run ", run,
      " is collecting column names and statistics from its clients");
}

void SurveyResponder::OnRequest(const std::string& run, v1::Survey request) {
  if (!link_->Is(LinkState::kWaiting)) return;
  if (run == run_ &&
      google::protobuf::util::MessageDifferencer::Equals(request, request_)) {
    return MaybeSendAnswer();
  }
  const bool is_new = std::exchange(run_, run) != run;
  request_ = std::move(request);
  answer_.reset();
  if (is_new || !request_.has_task())
    step_->Log(LogLevel::kInfo, Describe(run));
  step_->Emit(session_effect::Survey{++number_, request_});
}

absl::Status SurveyResponder::OnSurveyed(session_event::Surveyed event) {
  if (event.survey != number_ || run_.empty()) return absl::OkStatus();
  absl::Status status = event.answer.status();
  if (status.ok()) {
    answer_ = *std::move(event.answer);
    if (answer_->has_failed()) {
      step_->Log(LogLevel::kWarning, answer_->failed().reason());
    }
  } else {
    answer_.emplace().set_failure(
        WithoutValues(ReasonToReport(request_.config(), status)));
    step_->Log(LogLevel::kError, absl::StrCat("cannot take part in run ", run_,
                                              ": ", status.message()));
  }
  MaybeSendAnswer();
  return status;
}

void SurveyResponder::Reset() {
  run_.clear();
  request_.Clear();
  answer_.reset();
}

void SurveyResponder::MaybeSendAnswer() {
  if (!link_->Is(LinkState::kWaiting) || !answer_) return;
  v1::ClientMessage message;
  message.set_run(run_);
  *message.mutable_surveyed() = *answer_;
  step_->Emit(session_effect::Send{std::move(message)});
}

}  // namespace parley::session_internal

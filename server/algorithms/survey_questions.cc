#include "server/algorithms/survey_questions.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/algorithms/attendance.h"
#include "server/round/totals.h"

namespace parley {
namespace {

constexpr char kQuestionsActivity[] = "collecting column statistics";

}  // namespace

SurveyQuestions::SurveyQuestions(std::unique_ptr<Questionnaire> questionnaire,
                                 std::vector<std::string> clients,
                                 int32_t quorum, RoundContext* context)
    : context_(*context),
      questionnaire_(std::move(questionnaire)),
      clients_(std::move(clients)),
      quorum_(quorum) {}

std::optional<ProgramStep> SurveyQuestions::Next() {
  const std::optional<v1::SurveyQuestion> question = questionnaire_->Question();
  if (!question) return std::nullopt;
  const Attendance clients(clients_, quorum_, context_.registry);
  if (clients.suffices()) return Ask(*question, clients.present());
  return clients.Wait(absl::StrCat(
      kQuestionsActivity, ": waiting for ", NameSome(clients.missing()),
      ", because the survey must end with the clients that it began with"));
}

step::RunPhase SurveyQuestions::Ask(const v1::SurveyQuestion& question,
                                    std::vector<std::string> members) {
  sum_ = {};  // Discards an incomplete phase's answers.
  step::RunPhase phase;
  phase.name = phase.title = "survey";
  phase.activity = "reading its data";
  phase.purpose = "survey" + std::string(1, static_cast<char>('a' + answered_));
  phase.task.set_kind(v1::SURVEY);
  phase.task.set_question(question.SerializeAsString());
  phase.accumulator = &sum_;
  phase.policy = {.needed = static_cast<int32_t>(members.size()),
                  .quorum = quorum_,
                  .enough = quorum_,
                  .wait = true,
                  .impatient = true};
  if (const double seconds =
          context_.options.config.cohort().deadline_seconds();
      seconds > 0) {
    phase.policy.time_limit = absl::Seconds(seconds);
    phase.policy.deadline = context_.out.now + phase.policy.time_limit;
  }
  phase.members = std::move(members);
  return phase;
}

ProgramStep SurveyQuestions::AfterPhase(const Round& round,
                                        const PhaseOutcome& outcome) {
  const step::Wait begin_again = {.reason = kQuestionsActivity,
                                  .until = context_.out.now};
  if (outcome.hopeless) {
    return step::End{v1::FAILED,
                     absl::StrCat("the clients do not answer the survey: ",
                                  outcome.last_failure)};
  }
  if (!outcome.complete) return begin_again;

  clients_ = CountedClients(round.record);
  const auto clients = static_cast<int32_t>(clients_.size());
  quorum_ = context_.options.config.privacy().has_dp()
                ? std::min(quorum_, clients)
                : clients;
  ++answered_;
  const absl::Status taken = questionnaire_->Take(sum_.Take(), clients);
  if (!taken.ok()) return step::End{v1::FAILED, std::string(taken.message())};
  return begin_again;
}

}  // namespace parley

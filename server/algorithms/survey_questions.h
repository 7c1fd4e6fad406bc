// The part of a survey with `privacy` that follows the column names: one phase
// for each question, of which only the sum of the answers is used.
#ifndef PARLEY_SERVER_ALGORITHMS_SURVEY_QUESTIONS_H_
#define PARLEY_SERVER_ALGORITHMS_SURVEY_QUESTIONS_H_

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "common/survey/questionnaire.h"
#include "server/aggregators/tally_sum.h"
#include "server/round/round_context.h"
#include "server/round/round_program.h"

namespace parley {

// Later questions go to the clients that answered the first. Without noise, all
// of them must answer, because the difference between two sums would reveal the
// counts of a missing client. Not thread-safe.
class SurveyQuestions {
 public:
  // `clients` are asked first, and `quorum` of them must answer. Borrows
  // `context`.
  SurveyQuestions(std::unique_ptr<Questionnaire> questionnaire,
                  std::vector<std::string> clients, int32_t quorum,
                  RoundContext* context);

  // Returns whether a question has been answered. From then on, the survey must
  // not begin again.
  bool started() const { return answered_ > 0; }
  // Those that have answered the latest question.
  const std::vector<std::string>& clients() const { return clients_; }
  const Questionnaire& questionnaire() const { return *questionnaire_; }

  // Returns the next step, or nothing once all questions are answered. It must
  // be called from the program's Begin, so that a failed secure sum is planned
  // again here, and is not repeated without some of its clients.
  std::optional<ProgramStep> Next();
  // Returns a step that ends the run or leads to the program's Begin.
  ProgramStep AfterPhase(const Round& round, const PhaseOutcome& outcome);

 private:
  step::RunPhase Ask(const v1::SurveyQuestion& question,
                     std::vector<std::string> members);

  RoundContext& context_;
  const std::unique_ptr<Questionnaire> questionnaire_;
  std::vector<std::string> clients_;
  int32_t quorum_;
  int answered_ = 0;  // Questions.
  TallySum sum_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_ALGORITHMS_SURVEY_QUESTIONS_H_

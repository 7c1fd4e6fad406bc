// The questions of a survey with `privacy`, and the sums of their answers.
#include <vector>

#include "common/setup/load.h"
#include "modules/tables/survey/dp_counts.h"
#include "modules/tables/survey/secure_survey.h"
#include "modules/tables/survey/survey.h"
#include "tests/fuzz/memory_file.h"
#include "tests/fuzz/tape.h"
#include "tests/fuzz/target.h"

namespace parley {

PARLEY_FUZZ(survey_questions) {
  Tape tape(input);
  const bool dp = tape.Below(2) == 1;
  v1::RunConfig config = *LoadRunText(
      std::string(
          "model { logistic {} } data { prepare { auto {} min_rows: 1 } } "
          "local { gd {} step_size { initial: 1 } } cohort { min: 3 } "
          "stop { rounds: 1 } privacy { ") +
          (dp ? "dp { epsilon: 3 } }" : "secure_sum {} }"),
      "x.textproto");
  const MemoryFile file("age,sex,y\n30,f,0\n41,m,1\n?,m,1\n");
  const std::string data = "csv:" + file.path() + ",target=y";
  const v1::DataSummary summary = *SummarizeOwn(data, config);
  const std::vector<ClientSummary> names = {{"a", WithoutStatistics(summary)}};
  const auto questionnaire = *MakeQuestionnaire(names, config);
  while (auto question = questionnaire->Question()) {
    tape.Distort(&*question);
    absl::StatusOr<Tally> answer = TallySummary(*question, summary);
    if (const auto exact = CountOwn(data, config, *question); exact.ok()) {
      answer = exact->counts;
    }
    if (!answer.ok()) return;
    v1::Tally sent = answer->ToProto();
    tape.Distort(&sent);
    answer = Tally::FromProto(sent);
    if (!answer.ok() || !questionnaire->Take(*answer, 1).ok()) return;
  }
  ApplySurvey(names, &config, questionnaire.get()).IgnoreError();
}

}  // namespace parley

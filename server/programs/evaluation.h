// The phase in which clients evaluate the model on their own rows.
#ifndef PARLEY_SERVER_PROGRAMS_EVALUATION_H_
#define PARLEY_SERVER_PROGRAMS_EVALUATION_H_

#include <optional>

#include "server/aggregators/held_out_measures.h"
#include "server/round/round_context.h"
#include "server/round/round_program.h"

namespace parley {

class Evaluation {
 public:
  explicit Evaluation(RoundContext* context) : context_(*context) {}

  // Returns the phase for the model of that version, without members or policy.
  step::RunPhase Plan(const Round& round, int64_t version);
  // Puts the phase's results into `round`. Returns why the run has to fail, if
  // it has to.
  std::optional<step::End> Finish(Round& round, const PhaseOutcome& outcome);

 private:
  RoundContext& context_;
  HeldOutMeasures sum_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_PROGRAMS_EVALUATION_H_

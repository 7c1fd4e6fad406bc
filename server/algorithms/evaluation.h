// The phase in which clients evaluate the model on their own rows.
#ifndef PARLEY_SERVER_ALGORITHMS_EVALUATION_H_
#define PARLEY_SERVER_ALGORITHMS_EVALUATION_H_

#include <optional>

#include "common/features/dp_plan.h"
#include "server/aggregators/held_out_measures.h"
#include "server/aggregators/tally_sum.h"
#include "server/round/round_context.h"
#include "server/round/round_program.h"

namespace parley {

class Evaluation {
 public:
  explicit Evaluation(RoundContext* context) : context_(*context) {}

  // Returns the phase for the model of that version, without members or policy.
  step::RunPhase Plan(const Round& round, int64_t version);
  // The same with privacy.dp, under which clients answer with noised counts.
  step::RunPhase PlanNoised(const Round& round, int64_t version,
                            const DpPlan& plan);
  // Puts the phase's results into `round`. Returns why the run has to fail, if
  // it has to.
  std::optional<step::End> Finish(Round& round, const PhaseOutcome& outcome);

 private:
  void FinishNoised(Round& round, int32_t clients);

  RoundContext& context_;
  HeldOutMeasures sum_;
  TallySum noised_;
  double noise_multiplier_ = 0;  // 0 without privacy.dp.
};

}  // namespace parley

#endif  // PARLEY_SERVER_ALGORITHMS_EVALUATION_H_

// The phase in which clients evaluate the model on their own rows.
#ifndef PARLEY_SERVER_PROGRAMS_EVALUATION_H_
#define PARLEY_SERVER_PROGRAMS_EVALUATION_H_

#include <optional>
#include <string>

#include "common/measures/model_measures.h"
#include "server/round/round_context.h"
#include "server/round/round_program.h"

namespace parley {

// Sums the blob "measures" of the answers, in any order. It ignores those of a
// custom model, whose classes the coordinator does not know.
class Evaluation final : public Aggregator<const ModelMeasures&> {
 public:
  explicit Evaluation(RoundContext* context) : context_(*context) {}

  // Returns the phase for the model of that version, without members or policy.
  step::RunPhase Plan(const Round& round, int64_t version);
  // Puts the phase's results into `round`. Returns why the run has to fail, if
  // it has to.
  std::optional<step::End> Finish(Round& round, const PhaseOutcome& outcome);

  absl::Status Accumulate(const Contribution& contribution) override;
  void Merge(Aggregator& other) override;
  void Report(absl::FunctionRef<void(const ModelMeasures&)> take) override;

 private:
  absl::StatusOr<ModelMeasures> Parse(const v1::UpdateReady& answer) const;

  RoundContext& context_;
  ModelMeasures sum_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_PROGRAMS_EVALUATION_H_

#include "server/algorithms/evaluation.h"

#include <algorithm>
#include <cmath>
#include <numeric>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/config/dp_target.h"
#include "common/config/goals.h"
#include "common/config/model_options.h"
#include "common/measures/row_shares.h"
#include "common/privacy/noise.h"
#include "common/report/noised_scores.h"
#include "parley/v1/measures.pb.h"
#include "server/algorithms/cohort_selector.h"
#include "server/algorithms/programs.h"
#include "server/round/totals.h"

namespace parley {
namespace {

// The tally's entry with the counts {units, correct, loss} of UnitEvaluation.
constexpr char kNoisedCounts[] = "evaluation";

// evaluation.only: one round, in which the cohort evaluates the start model.
class EvaluationProgram final : public RoundProgram {
 public:
  explicit EvaluationProgram(RoundContext* context)
      : selector_(context), evaluation_(context) {}

  absl::Status Admits(const v1::Register& client) const override {
    if (absl::c_linear_search(client.kinds(), v1::EVALUATE)) {
      return absl::OkStatus();
    }
    return absl::FailedPreconditionError(
        "this run only evaluates a model, but the client does not support "
        "evaluation");
  }

  ProgramStep Begin(Round& round) override {
    if (auto wait = selector_.Gate(round.number)) return *std::move(wait);
    step::RunPhase phase = evaluation_.Plan(round, /*version=*/0);
    selector_.Select(round.number, phase);
    phase.policy.optional = true;
    return phase;
  }

  ProgramStep AfterPhase(Round& round, const PhaseOutcome& outcome) override {
    if (auto end = evaluation_.Finish(round, outcome)) return *std::move(end);
    if (outcome.complete && outcome.answered > 0) return step::Commit{};
    return step::End{v1::FAILED,
                     absl::StrCat("too few clients evaluated the model: ",
                                  outcome.answered, " of ", outcome.asked)};
  }

 private:
  CohortSelector selector_;
  Evaluation evaluation_;
};

// Adds the shares of row_shares.h, given a client's serialized v1::Measures.
void AddRowShares(const std::string& bytes,
                  google::protobuf::Map<std::string, double>& scalars) {
  v1::Measures measures;
  if (!measures.ParseFromString(bytes)) return;
  if (const auto& survival = measures.of_survival(); survival.examples() > 0) {
    scalars[kEventShare] = static_cast<double>(survival.events()) /
                           static_cast<double>(survival.examples());
  }
  const v1::ClassMeasures& counts = measures.of_classes();
  const auto& cells = counts.confusion();
  const int64_t classes = counts.classes();
  if (classes < 1 || counts.examples() == 0 || cells.empty()) return;
  uint64_t rarest = counts.examples();
  for (auto row = cells.begin(); cells.end() - row >= classes; row += classes) {
    const uint64_t rows = std::accumulate(row, row + classes, uint64_t{0});
    if (rows > 0) rarest = std::min(rarest, rows);
  }
  scalars[kRarestClassShare] =
      static_cast<double>(rarest) / static_cast<double>(counts.examples());
}

}  // namespace

std::unique_ptr<RoundProgram> MakeEvaluationProgram(RoundContext* context) {
  return std::make_unique<EvaluationProgram>(context);
}

step::RunPhase Evaluation::Plan(const Round& round, int64_t version) {
  step::RunPhase phase;
  phase.name = phase.purpose = "evaluate";
  phase.title = absl::StrCat("round ", round.number, ": evaluation");
  phase.activity = "evaluating";
  phase.task = ModelTask(context_, round, v1::EVALUATE, version);
  sum_ = {};
  phase.check = [this](v1::UpdateReady& answer) {
    auto blobs = std::exchange(*answer.mutable_blobs(), {});
    const v1::RunConfig& config = context_.options.config;
    const absl::Status taken = sum_.Take(config.model(), blobs[kMeasuresBlob],
                                         answer.mutable_scalars());
    if (taken.ok() && config.evaluation().only()) {
      AddRowShares(blobs[kMeasuresBlob], *answer.mutable_scalars());
    }
    return taken;
  };
  return phase;
}

step::RunPhase Evaluation::PlanNoised(const Round& round, int64_t version,
                                      const DpPlan& plan) {
  step::RunPhase phase = Plan(round, version);
  noise_multiplier_ = plan.evaluation_noise_multiplier;
  noised_ = {};
  phase.accumulator = &noised_;
  phase.check = [](v1::UpdateReady& answer) -> absl::Status {
    PARLEY_ASSIGN_OR_RETURN(const Tally tally,
                            Tally::FromProto(answer.tally()));
    if (tally.Counts(kNoisedCounts).size() == 3) return absl::OkStatus();
    return absl::InvalidArgumentError(
        "the evaluation lacks the three noised counts that privacy.dp "
        "requires");
  };
  return phase;
}

void Evaluation::FinishNoised(Round& round, int32_t clients) {
  // A total tells the reports that there are no results by client.
  if (TotalOf(round.record, v1::EVALUATE) == nullptr) {
    v1::TaskOutcome& total = *round.record.add_totals();
    total.set_kind(v1::EVALUATE);
    total.set_counted(true);
    total.set_weight(clients);
  }
  const std::vector<int64_t> counts = noised_.Take().Counts(kNoisedCounts);
  if (counts.empty()) return;
  // The shares in a secure sum add up to at most twice the variance, and
  // otherwise each client adds all of it.
  const v1::RunConfig& config = context_.options.config;
  const auto whole = [&](int i) {
    return static_cast<double>(counts[i]) / kCountScale;
  };
  const auto scores =
      NoisedScores(config, {whole(0), whole(1), whole(2)}, noise_multiplier_,
                   config.privacy().has_secure_sum() ? 2 : clients);
  if (scores.empty())
    return context_.out.Warn(
        absl::StrCat("round ", round.number, ": ", kTooNoisy));
  for (const auto& [name, value] : scores) round.measures[name] = value;
  round.record.mutable_held_out()->insert(round.measures.begin(),
                                          round.measures.end());
}

std::optional<step::End> Evaluation::Finish(Round& round,
                                            const PhaseOutcome& outcome) {
  if (!outcome.complete) {
    if (!outcome.hopeless &&
        context_.options.config.cohort().too_few() != v1::Cohort::FAIL) {
      return std::nullopt;
    }
    return step::End{
        v1::FAILED,
        absl::StrCat("round ", round.number,
                     ": too few clients evaluated the model",
                     outcome.last_failure.empty() ? "" : "; last error: ",
                     outcome.last_failure, HowToResume(context_, round.number)),
        outcome.last_cause};
  }
  if (outcome.asked == 0) {
    context_.out.Warn(absl::StrCat(
        "round ", round.number,
        ": none of the selected clients has rows to evaluate the model on"));
  }
  if (noise_multiplier_ > 0) {
    FinishNoised(round, outcome.answered);
    return std::nullopt;
  }
  round.measures = sum_.Numbers();
  // The accuracy is a mean that clients without measures report too.
  round.measures.erase("accuracy");
  round.confusion = sum_.confusion();
  round.record.mutable_held_out()->insert(round.measures.begin(),
                                          round.measures.end());
  round.measures.merge(WeightedMeans(round.record, v1::EVALUATE));
  return std::nullopt;
}

}  // namespace parley

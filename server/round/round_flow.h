// Runs a round program round after round, until a stop condition holds.
#ifndef PARLEY_SERVER_ROUND_ROUND_FLOW_H_
#define PARLEY_SERVER_ROUND_ROUND_FLOW_H_

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "absl/container/inlined_vector.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "server/round/buffered_phase.h"
#include "server/round/catch_up_phase.h"
#include "server/round/round_context.h"
#include "server/round/round_program.h"

namespace parley {

// Carries out the program's steps, has each new model measured, and commits
// rounds to the journal. The machine calls Advance after every event. Not
// thread-safe.
class RoundFlow {
 public:
  // Borrows both.
  RoundFlow(RoundContext* context, RoundProgram* program);

  void Begin();
  void Advance();
  void On(const event::Ready& ready);
  void On(const event::Aggregated& aggregated);
  void On(const event::CentrallyEvaluated& evaluated);
  void On(const event::Observed& observed);
  void On(const event::SumDone& done);
  void OnRegistered(Client& client, Admission::Kind kind);
  // Ends the run as soon as the model is consistent.
  void Stop(step::End end);

  // The phases that clients may be talking about; the current one is first.
  absl::InlinedVector<Phase*, 2> phases() const;
  // Returns the table that such a task would be in, or null.
  TaskTable* TasksOf(const v1::TaskId& task) const;
  // Null unless the flow waits for the program, or for a phase, respectively.
  const step::Wait* wait() const {
    return stage_ == Stage::kWaiting ? &wait_ : nullptr;
  }
  Phase* running() const { return stage_ == Stage::kPhase ? phase_ : nullptr; }

  int64_t round() const { return round_.number; }
  bool ended() const { return stage_ == Stage::kEnded; }
  bool ending() const { return end_.has_value(); }
  const step::End& end() const { return *end_; }

  absl::Time NextTimer() const;
  // Returns what the run is waiting for, or nothing once it has ended.
  std::string WaitsFor() const;
  // Returns the status without the clients' rows.
  v1::RunStatus Status() const;

 private:
  enum class Stage {
    kWaiting,
    kPhase,
    kSumming,  // The driver stores or opens a secure sum.
    kAggregating,
    kMeasuring,
    kHandingOver,
    kEnded
  };

  // The state of one round besides Round.
  struct Progress {
    effect::ReportRound report;
    int32_t phases = 0;
    bool changed = false;  // The model has been updated.
    bool untold = false;   // The clients do not know yet that they counted.
    bool measuring = false;
    bool test_set_pending = false;
    bool observers_pending = false;
    absl::Time section_start;
  };

  bool AdvanceOnce();
  void BeginProgram();
  void Follow(ProgramStep step);
  void Take(step::RunPhase& spec);
  void Take(step::ContinuePhase& standing);
  void Take(step::UpdateModel& update);
  void Take(step::Commit& commit);
  void Take(step::Wait& wait);
  void Take(step::End& end);
  void Take(step::HandOver& hand_over);
  void Take(step::SealSum& seal);
  void Take(step::OpenSum& open);
  void OpenRound(const step::RunPhase& first);
  void ClosePhase();
  void AbandonPhase(absl::string_view reason);
  void StartMeasuring();
  void Commit();
  bool MustRepeatEvaluation() const;
  std::optional<step::End> StopCondition() const;
  void NextRound();
  void WriteCheckpoint(bool last);
  void EndRun(step::End end, bool checkpoint = true);
  void EndSection(const std::string& name);
  bool IsReplay() const { return !context_.options.script.empty(); }

  RoundContext& context_;
  RoundProgram& program_;
  const v1::RunConfig& config_;

  Stage stage_ = Stage::kWaiting;
  bool ready_ = false;
  step::Wait wait_;
  std::optional<step::End> end_;  // Requested or reached.
  absl::Time wall_end_ = absl::InfiniteFuture();
  // When the first round without a checkpoint was opened.
  absl::Time unsaved_since_ = absl::InfiniteFuture();
  int64_t committed_;
  std::map<std::string, double> latest_measures_;
  MetricWatch watch_;
  bool warned_of_goal_ = false;  // That was reached without a site.

  Round round_;
  Progress progress_;
  std::unique_ptr<Phase> cohort_phase_;      // The round's latest.
  std::unique_ptr<BufferedPhase> buffered_;  // It outlives rounds.
  Phase* phase_ = nullptr;                   // One of the two.
  std::unique_ptr<CatchUpPhase> catch_up_;   // Null unless the run has `loop`.
};

}  // namespace parley

#endif  // PARLEY_SERVER_ROUND_ROUND_FLOW_H_

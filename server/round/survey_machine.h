// A round machine for the time before a run has a model.
#ifndef PARLEY_SERVER_ROUND_SURVEY_MACHINE_H_
#define PARLEY_SERVER_ROUND_SURVEY_MACHINE_H_

#include <map>
#include <set>
#include <string>
#include <vector>

#include "server/round/round_machine.h"

namespace parley {

// The blob of a SURVEY task's answer: a serialized v1::DataSummary.
inline constexpr char kSummaryBlob[] = "summary";

// Clients cannot be sent Registered before the model is known, so on the wire
// they are still waiting for a run: they send no heartbeats, expect a Notice
// every 10 s, and exchange Survey and Surveyed. This class translates between
// those messages and the tasks of the machine. It is pure and single-threaded.
class SurveyMachine {
 public:
  // `config` is what clients are asked about.
  SurveyMachine(v1::RunConfig config, const RoundMachineOptions& options,
                const ProgramFactory& make_program);

  // As RoundMachine::Step.
  std::vector<RoundEffect> Step(RoundEvent event, absl::Time now);

 private:
  void TranslateIn(event::MessageReceived& e, std::vector<RoundEffect>& out);
  // Returns false if the message is not to be sent.
  bool TranslateOut(effect::Send& e);
  v1::ServerMessage Notice() const;

  v1::RunConfig config_;
  const uint64_t term_;
  const uint64_t run_id_;
  const std::string submitted_by_;
  bool composes_ = false;  // As Survey.composes.
  RoundMachine machine_;
  std::map<SessionId, v1::TaskId> tasks_;  // The latest, by admitted session.
  std::string detail_;                     // Of the latest status.
  absl::Time machine_timer_ = absl::InfiniteFuture();
  absl::Time next_notice_ = absl::InfinitePast();
};

}  // namespace parley

#endif  // PARLEY_SERVER_ROUND_SURVEY_MACHINE_H_

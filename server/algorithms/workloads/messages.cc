// A run with `messages`: the app at the coordinator decides what the clients
// are sent, and when a round and the run end.
#include <algorithm>
#include <memory>
#include <utility>

#include "server/algorithms/cohort_selector.h"
#include "server/algorithms/workloads/protocols.h"
#include "server/round/message_phase.h"
#include "server/round/totals.h"

namespace parley {
namespace {

class MessagesProgram final : public RoundProgram {
 public:
  explicit MessagesProgram(RoundContext* context)
      : context_(*context), selector_(context), phase_(context) {}

  absl::Status Admits(const v1::Register& client) const override {
    if (std::ranges::count(client.kinds(), v1::TRAIN) > 0) {
      return absl::OkStatus();
    }
    return absl::FailedPreconditionError(
        "the client only evaluates, but the run's messages may ask for more");
  }

  ProgramStep Begin(Round& round) override {
    // Once the app has started, it decides which clients it needs.
    if (round.number == 1 && context_.app_steps.empty()) {
      if (auto wait = selector_.Gate(round.number)) return *std::move(wait);
    }
    phase_.Open(round.number);
    return step::ContinuePhase{&phase_};
  }

  ProgramStep AfterPhase(Round& round, const PhaseOutcome&) override {
    event::AppStep& taken = context_.app_steps.front();
    round.record.MergeFrom(*std::exchange(taken.end_round, std::nullopt));
    round.measures = WeightedMeans(round.record, v1::EVALUATE);
    if (taken.finish) {
      round.finished = "the app has finished";
      phase_.Abandon("the run ended", round.record);
      context_.app_steps.clear();
    }
    return step::Commit{};
  }

 private:
  RoundContext& context_;
  CohortSelector selector_;
  MessagePhase phase_;
};

}  // namespace

std::unique_ptr<RoundProgram> MakeMessagesProgram(RoundContext* context) {
  return std::make_unique<MessagesProgram>(context);
}

}  // namespace parley

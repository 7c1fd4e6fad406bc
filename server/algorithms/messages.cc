// A run with `messages`: the app at the coordinator decides what the clients
// are sent, what they sum, and when a round and the run end.
#include <algorithm>
#include <cmath>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/privacy/sum_graph.h"
#include "common/wire/protocol.h"
#include "server/algorithms/cohort_selector.h"
#include "server/algorithms/programs.h"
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
    if (auto wait = AwaitExpected(context_, round.number))
      return *std::move(wait);
    if (auto wait = AwaitHolders(round.number)) return *std::move(wait);
    // Once the app has started, it decides which clients it needs.
    if (round.number == 1 && context_.app_steps.empty()) {
      if (auto wait = selector_.Gate(round.number)) return *std::move(wait);
    }
    phase_.Open(round.number);
    return step::ContinuePhase{&phase_};
  }

  ProgramStep AfterPhase(Round& round, const PhaseOutcome& outcome) override {
    if (sum_) return EndSum(round, outcome);
    event::AppStep& taken = context_.app_steps.front();
    if (taken.sum) {
      sum_ = std::exchange(taken.sum, std::nullopt);
      return StartSum(round);
    }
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
  // An app may finish long before a site's administrator has decided.
  std::optional<step::Wait> AwaitHolders(int64_t round) const {
    const auto have = static_cast<int32_t>(context_.registry.size());
    const int32_t missing = context_.options.config.cohort().expected() - have;
    if (round > 1 || missing <= 0 ||
        context_.registry.misfits().HoldsText().empty())
      return std::nullopt;
    return step::Wait{.reason = absl::StrCat(
                          "to start without these sites, submit the app with "
                          "--set cohort.expected=",
                          std::max(1, context_.options.config.cohort().min())),
                      .awaited = missing};
  }

  ProgramStep StartSum(Round& round) {
    if (!context_.options.config.privacy().has_secure_sum()) {
      return step::End{v1::FAILED,
                       "the app asks for a sum, but the run does not set "
                       "privacy.secure_sum"};
    }
    phase_.ExpireAll();
    phase_.Close(round.record);
    first_outcome_ = round.record.outcomes_size();
    // Only the clients know whether two sums are about the same model.
    model_hash_ = std::exchange(round.model_hash, sum_->id);
    step::RunPhase phase;
    phase.name = "sum";
    phase.title = absl::StrCat("round ", round.number);
    phase.activity = "masking";
    phase.purpose = "replies";
    phase.task.set_kind(v1::MESSAGE);
    phase.task.set_question(sum_->question);
    phase.members = sum_->clients;
    if (sum_->elements > 0) phase.payloads = {kMessagePayload};
    phase.summed_bytes = sum_->elements * sizeof(double);
    phase.new_range = true;
    // The app decides what follows from a failure, so nobody is waited for.
    phase.policy = {.needed = static_cast<int32_t>(phase.members.size()),
                    .quorum = kMinSumClients,
                    .optional = true,
                    .time_limit = sum_->ttl};
    phase.check = [this](v1::UpdateReady& total) { return TakeScalars(total); };
    return phase;
  }

  absl::Status TakeScalars(const v1::UpdateReady& total) {
    scalars_.clear();
    for (size_t i = 0; i < sum_->scalars; ++i) {
      const auto mean = total.scalars().find(absl::StrCat(i));
      if (mean == total.scalars().end()) break;
      scalars_.push_back(mean->second * total.weight());
    }
    // The state counts as lost if a client has scaled its vector down.
    return scalars_.size() == sum_->scalars && !total.state_lost()
               ? absl::OkStatus()
               : absl::InvalidArgumentError(
                     "the clients did not send what the app asked for");
  }

  ProgramStep EndSum(Round& round, const PhaseOutcome& outcome) {
    v1::RoundCommitted& record = round.record;
    effect::DeliverSum result = {sum_->id, {}, std::move(scalars_)};
    std::string failure = "too few clients responded";
    for (int i = first_outcome_; i < record.outcomes_size(); ++i) {
      const v1::TaskOutcome& task = record.outcomes(i);
      if (task.counted()) result.clients.push_back(task.client());
    }
    if (!outcome.refusals.empty()) {
      failure = outcome.refusals.begin()->second;
    } else if (!outcome.last_failure.empty()) {
      failure = outcome.last_failure;
    }
    if (outcome.complete) {
      if (sum_->elements > 0) {
        result.unit = std::ldexp(1.0, record.scales(0).step());
      }
      context_.out.Add(std::move(result));
    } else {
      context_.out.Add(effect::Deliver{sum_->id, absl::AbortedError(failure)});
    }
    record.clear_totals();  // The app reports the round's metrics itself.
    record.clear_scales();
    round.model_hash = model_hash_;
    sum_.reset();
    return step::ContinuePhase{&phase_};
  }

  RoundContext& context_;
  CohortSelector selector_;
  MessagePhase phase_;

  // The sum in progress.
  std::optional<AppSum> sum_;
  int first_outcome_ = 0;    // Its place in the round's record.
  uint64_t model_hash_ = 0;  // The round's own.
  std::vector<double> scalars_;
};

}  // namespace

std::unique_ptr<RoundProgram> MakeMessagesProgram(RoundContext* context) {
  return std::make_unique<MessagesProgram>(context);
}

}  // namespace parley

#include "server/algorithms/secure/secure_program.h"

#include <cmath>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/features/aggregation_traits.h"
#include "common/features/dp_plan.h"
#include "common/features/pooled_answer.h"
#include "server/aggregators/masked_aggregator.h"
#include "server/algorithms/secure/secure_sum.h"

namespace parley {
namespace {

// Decides which sums a phase needs, and turns their results into the phase's.
class SecureProgram final : public RoundProgram {
 public:
  SecureProgram(std::unique_ptr<RoundProgram> program, RoundContext* context)
      : program_(std::move(program)),
        context_(*context),
        config_(context->options.config),
        layout_(SumLayoutOf(config_, context->options.spec)),
        sum_(context),
        limits_(context->options.checkpoint.sum_limits().begin(),
                context->options.checkpoint.sum_limits().end()),
        saved_limits_(limits_) {}

  absl::Status Admits(const v1::Register& client) const override {
    return program_->Admits(client);
  }

  ProgramStep Begin(Round& round) override {
    if (summing_) return Follow(round, sum_.Continue(round));
    sum_.UpdateBarred(round);
    return Plan(round, program_->Begin(round), /*begins=*/true);
  }

  ProgramStep AfterPhase(Round& round, const PhaseOutcome& outcome) override {
    if (summing_) return Follow(round, sum_.AfterPhase(round, outcome));
    return Plan(round, program_->AfterPhase(round, outcome));
  }

  ProgramStep AfterSum(Round& round,
                       const absl::StatusOr<Tally>& result) override {
    return Follow(round, sum_.AfterSum(round, result));
  }

  ProgramStep AfterUpdate(Round& round) override {
    sum_.UpdateBarred(round);
    return Plan(round, program_->AfterUpdate(round));
  }

  void Save(v1::Checkpoint& head) override {
    program_->Save(head);
    head.mutable_sum_limits()->Assign(saved_limits_.begin(),
                                      saved_limits_.end());
  }

 private:
  // Takes over if the program's next step is a phase with a purpose.
  ProgramStep Plan(Round& round, ProgramStep step, bool begins = false) {
    if (auto* update = std::get_if<step::UpdateModel>(&step)) {
      update->factors = std::move(factors_);
      SaveLimits(round.number);
    }
    auto* const phase = std::get_if<step::RunPhase>(&step);
    if (phase == nullptr || phase->purpose.empty()) return step;
    phase_ = std::move(*phase);
    begins_ = begins;
    // An app may sum several models in one round.
    if (std::exchange(model_hash_, round.model_hash) != round.model_hash) {
      measured_ = voided_ = 0;
    }
    SelectLimits(round.number);
    return StartSum(round, phase_.members);
  }

  // The updates of different fragments can differ greatly in size, so
  // saved_limits_ has the limits of each in turn.
  int64_t FirstLimit(int64_t round) const {
    return (round - 1) % std::ssize(context_.fragments) * layout_.groups;
  }
  void SelectLimits(int64_t round) {
    if (context_.fragments.size() == 1 ||
        std::exchange(selected_, round) == round)
      return;
    limits_.clear();
    if (FirstLimit(round) + layout_.groups > std::ssize(saved_limits_)) return;
    const auto first = saved_limits_.begin() + FirstLimit(round);
    limits_.assign(first, first + layout_.groups);
  }
  void SaveLimits(int64_t round) {
    if (context_.fragments.size() == 1) saved_limits_.clear();
    saved_limits_.resize(
        std::max(saved_limits_.size(), FirstLimit(round) + limits_.size()));
    std::ranges::copy(limits_, saved_limits_.begin() + FirstLimit(round));
  }

  int Scales() const {
    return static_cast<int>(phase_.payloads.size()) * layout_.groups;
  }

  ProgramStep StartSum(Round& round, std::vector<std::string> members) {
    SecureSum::Request request = {&phase_, phase_.purpose, std::move(members)};
    if (Scales() > 0 && !SharesNoise(config_)) {
      const bool known = std::ssize(limits_) == Scales() &&
                         (measured_ == round.number ||
                          (!phase_.new_range && voided_ != round.number &&
                           declined_ != round.number));
      if (round.recorded != nullptr) {
        request.scales = round.recorded->scales();
      } else if (known || sum_.IsStored(round, phase_.purpose)) {
        request.limits = limits_;
        request.may_void = voided_ != round.number;
      } else {
        request.purpose = kRangePurpose;
      }
    }
    request.may_measure =
        measured_ != round.number && declined_ != round.number;
    if (measured_ == round.number) request.norms = norms_;
    summing_ = true;
    return Follow(round, sum_.Start(round, std::move(request)));
  }

  ProgramStep Follow(Round& round, SecureSum::Step step) {
    if (auto* next = std::get_if<ProgramStep>(&step)) {
      summing_ = !std::holds_alternative<step::End>(*next);
      return std::move(*next);
    }
    summing_ = false;
    if (auto* opened = std::get_if<SecureSum::Opened>(&step)) {
      return Finish(round, *opened);
    }
    const auto& failed = std::get<SecureSum::Failed>(step);
    if (failed.needs_range) {
      declined_ = round.number;
      return StartSum(round, phase_.members);
    }
    if (failed.retry && begins_) return Begin(round);
    if (failed.awaited > 0 && begins_) {
      return step::Wait{
          .reason =
              absl::StrCat("waiting for ", failed.awaited, " more client",
                           failed.awaited == 1 ? "" : "s",
                           ": a secure sum needs at least ", kMinSumClients),
          .awaited = failed.awaited,
          .started = round.number > 1 || context_.options.started};
    }
    if (failed.retry && failed.attempts < kMaxAttempts) {
      return StartSum(round, phase_.members);
    }
    if (!std::exchange(warned_of_failure_, true)) {
      context_.out.Warn(absl::StrCat(
          phase_.title, ": too few clients responded for a secure sum"));
    }
    round.record.mutable_outcomes()->MergeFrom(failed.outcomes);
    return Plan(round, program_->AfterPhase(round, failed.outcome));
  }

  // Sets the limits from the sizes of the updates that a sum has counted.
  void AdaptLimits(const Round& round, const SecureSum::Opened& opened) {
    const bool measured = opened.sum.purpose() == kRangePurpose;
    const bool predicted = std::ssize(limits_) == Scales() && !phase_.new_range;
    bool fits = measured && predicted;
    bool exact = true;
    std::vector<int32_t> next;
    for (int i = 0; i < Scales(); ++i) {
      const std::vector<int64_t> counts =
          opened.tally.Counts(ExponentsEntry(i));
      next.push_back(
          NextLimit(counts, measured ? nullptr : &opened.sum.scales(i)));
      if (measured && predicted) {
        fits &= IsWithinLimit(counts, limits_[i]);
        if (std::ranges::count(counts, 0) == std::ssize(counts)) {
          next[i] = limits_[i];
        }
      }
      // The last count also stands for all higher exponents.
      exact &= measured || counts.empty() || counts.back() == 0;
    }
    if (!fits) limits_ = std::move(next);
    if (measured || opened.is_void) measured_ = exact ? round.number : 0;
  }

  ProgramStep Finish(Round& round, SecureSum::Opened& opened) {
    const v1::SealedSum& sum = opened.sum;
    const bool measured = sum.purpose() == kRangePurpose;
    if (measured || !sum.scales().empty()) AdaptLimits(round, opened);
    norms_.clear();
    for (const ExactSum& norm : opened.tally.Reals(kNormsEntry)) {
      norms_.push_back(norm.ToDouble());
    }
    if (measured || opened.is_void) {
      if (opened.is_void) voided_ = round.number;
      std::vector<std::string> members;
      for (const v1::TaskOutcome& outcome : sum.outcomes()) {
        if (outcome.counted()) members.push_back(outcome.client());
      }
      return StartSum(round, std::move(members));
    }
    if (const absl::Status taken = TakeTotal(round, opened); !taken.ok()) {
      return step::End{v1::FAILED, absl::StrCat(phase_.title,
                                                ": the secure sum is invalid: ",
                                                taken.message())};
    }
    round.record.mutable_outcomes()->MergeFrom(sum.outcomes());
    return Plan(round,
                program_->AfterPhase(
                    round, {.complete = true,
                            .asked = std::max<int32_t>(
                                static_cast<int32_t>(phase_.members.size()),
                                sum.survivors_size()),
                            .answered = sum.survivors_size()}));
  }

  // Gives the phase its one answer, and finds the factors of the payloads.
  absl::Status TakeTotal(Round& round, SecureSum::Opened& opened) {
    const v1::SealedSum& sum = opened.sum;
    const int32_t clients = sum.survivors_size();
    const auto clipped = opened.tally.Counts(kClippedEntry);
    const auto units = opened.tally.Reals(kUnitEntry);
    const auto remainders = opened.tally.Counts(kRemaindersEntry);
    Tally own;
    PARLEY_ASSIGN_OR_RETURN(
        v1::UpdateReady answer,
        AnswerOfTally(config_, std::move(opened.tally), clients, own));
    if (phase_.accumulator == nullptr || !phase_.accumulator->MaybeAdopt(own)) {
      *answer.mutable_tally() = own.ToProto();
    }
    if (!clipped.empty() && clipped[0] != 0) {
      context_.out.Warn(absl::StrCat(
          phase_.title, ": ", clipped[0], " of ", clients,
          " updates were scaled down, because they were over 16 times as large "
          "as any in the previous round"));
      answer.set_state_lost(true);  // Their clients' state has all of them.
    }
    if (phase_.check) PARLEY_RETURN_IF_ERROR(phase_.check(answer));
    if (phase_.accumulator != nullptr) {
      PARLEY_RETURN_IF_ERROR(phase_.accumulator->Accumulate(answer));
    }
    v1::TaskOutcome& total = *round.record.add_totals();
    total.set_kind(phase_.task.kind());
    total.set_counted(true);
    total.set_weight(answer.weight());
    total.set_local_steps(answer.local_steps());
    if (!norms_.empty()) total.set_norm(norms_[0]);
    *total.mutable_scalars() = answer.scalars();
    total.set_state_lost(answer.state_lost());
    if (Scales() == 0) return absl::OkStatus();

    *round.record.mutable_scales() = sum.scales();
    const double weight = TraitsOf(config_.aggregation()).clients_alike
                              ? clients
                              : answer.weight();
    factors_.clear();
    for (const v1::SumScale& scale : sum.scales()) {
      const bool divides =
          factors_.size() % layout_.groups == 0 && answer.step_divisor() > 0;
      factors_.push_back(std::ldexp(1.0, scale.step()) /
                         (divides ? weight / answer.step_divisor() : weight));
    }
    if (units.size() == 1) {
      factors_.resize(Scales(), units[0].ToDouble() / clients / clients);
    }
    if (std::ssize(factors_) != Scales()) {
      return absl::InvalidArgumentError(
          "protocol error (a bug or a Parley version mismatch): the scale of "
          "the summed updates is missing");
    }
    // The mean remainders of the model's buffers follow the factors.
    if (layout_.groups < 2 || remainders.empty()) return absl::OkStatus();
    const double unit = std::ldexp(factors_[1], -kRemainderBits);
    factors_.resize(kMaxSumFactors);
    for (const int64_t sum_of_one : remainders) {
      factors_.push_back(unit * static_cast<double>(sum_of_one));
    }
    return absl::OkStatus();
  }

  // Of a phase that the program cannot plan again.
  static constexpr int kMaxAttempts = 3;

  const std::unique_ptr<RoundProgram> program_;
  RoundContext& context_;
  const v1::RunConfig& config_;
  const SumLayout layout_;
  SecureSum sum_;

  step::RunPhase phase_;  // As the program has planned it.
  bool begins_ = false;   // It came from the program's Begin.
  bool summing_ = false;
  std::vector<int32_t> limits_;        // For the next sum of updates.
  std::vector<int32_t> saved_limits_;  // As of the latest update of the model.
  int64_t measured_ = 0;               // The round whose range was measured.
  int64_t voided_ = 0;                 // The latest round with a void sum.
  int64_t declined_ = 0;     // The latest one in which a sum needed a range.
  uint64_t model_hash_ = 0;  // The model of the first two.
  int64_t selected_ = 0;     // The round whose fragment limits_ is for.
  std::vector<double> factors_;
  std::vector<double> norms_;  // Of the latest sum.
  bool warned_of_failure_ = false;
};

}  // namespace

std::unique_ptr<RoundProgram> WithSecureSums(
    std::unique_ptr<RoundProgram> program, RoundContext* context) {
  if (!context->options.config.privacy().has_secure_sum()) return program;
  return std::make_unique<SecureProgram>(std::move(program), context);
}

}  // namespace parley

// The phases of one secure sum after another: keys, shares, masked answers,
// confirmation and unmasking. The first two usually travel with the previous
// sum, and the confirmation is needed only after a loss.
#ifndef PARLEY_SERVER_PROGRAMS_SECURE_SECURE_SUM_H_
#define PARLEY_SERVER_PROGRAMS_SECURE_SECURE_SUM_H_

#include <cstdint>
#include <deque>
#include <optional>
#include <set>
#include <string>
#include <variant>
#include <vector>

#include "server/programs/secure/key_exchange.h"
#include "server/programs/secure/masked_answers.h"
#include "server/programs/secure/opening.h"
#include "server/round/round_context.h"
#include "server/round/round_program.h"

namespace parley {

// Once a sum's survivors are decided, it is stored, and no other set of clients
// is ever summed for the same purpose and model. Not thread-safe.
class SecureSum {
 public:
  using Scales = google::protobuf::RepeatedPtrField<v1::SumScale>;
  using Outcomes = google::protobuf::RepeatedPtrField<v1::TaskOutcome>;

  struct Request {
    const step::RunPhase* phase;  // It must outlive the sum.
    std::string purpose;
    std::vector<std::string> members;
    // Either the limits of the payloads' groups, or their whole scales.
    std::vector<int32_t> limits = {};
    Scales scales = {};
  };
  struct Opened {
    v1::SealedSum sum;
    Tally tally;
  };
  // Nothing was opened.
  struct Failed {
    bool retry = false;   // A new attempt may succeed.
    int attempts = 0;     // In this round, for this purpose.
    int32_t awaited = 0;  // It takes this many more clients to start.
    PhaseOutcome outcome = {};
    Outcomes outcomes = {};
  };
  using Step = std::variant<ProgramStep, Opened, Failed>;

  // Borrows `context`.
  explicit SecureSum(RoundContext* context);

  // Returns whether an earlier coordinator has sealed this round's sum.
  bool IsStored(const Round& round, const std::string& purpose) const;

  // Each returns the next step: the first, and the ones after step::Wait, after
  // a phase, and after the driver has stored or opened the sum.
  Step Start(Round& round, Request request);
  Step Continue(Round& round);
  Step AfterPhase(Round& round, const PhaseOutcome& outcome);
  Step AfterSum(Round& round, const absl::StatusOr<Tally>& result);

 private:
  enum class Stage { kKeys, kShares, kMasks, kSeal, kConfirm, kUnmask, kOpen };
  // The clients that a model is bound to.
  struct Binding {
    std::string purpose;
    uint64_t model_hash;
    int64_t round;
    std::vector<std::string> survivors;
    Scales scales;
  };

  void Bind(const v1::SealedSum& sum);
  void LeaveOutFailing();
  // Returns a phase in which `members` answer without their data.
  step::RunPhase PhaseOf(Round& round, Stage stage,
                         std::vector<std::string> members);
  Step Collect(Round& round, Stage stage);
  PhasePolicy CollectingPolicy(int32_t threshold, bool masks) const;
  void AskForMasks(step::RunPhase& phase);
  Step Seal(Round& round);
  Step Reveal(Round& round, Stage stage);
  Step AfterRevealing(Round& round, const PhaseOutcome& outcome);
  Step Repeat(Round& round);
  Failed Fail(bool retry, PhaseOutcome outcome = {});

  RoundContext& context_;
  KeyExchange exchange_;
  std::vector<v1::SealedSum> stored_;  // By an earlier coordinator.
  std::deque<Binding> bindings_;       // The latest few.

  Request request_ = {};
  absl::Duration time_limit_;
  bool exact_ = false;  // All members must be in the sum.
  Stage stage_ = Stage::kKeys;
  std::vector<std::string> members_;  // Those that are still in the attempt.
  int first_outcome_ = 0;             // Of the current phase, in the record.
  Outcomes outcomes_;
  Scales scales_;
  MaskedAnswers answers_;
  std::optional<Opening> opening_;
  bool resumed_ = false;      // The opening is of a stored sum.
  bool deals_ahead_ = false;  // It carries the shares of the next sum.

  // These last over the attempts for one round and purpose.
  std::pair<int64_t, std::string> attempted_;
  int attempts_ = 0;
  std::set<std::string> failing_;
  bool warned_of_entries_ = false;
};

}  // namespace parley

#endif  // PARLEY_SERVER_PROGRAMS_SECURE_SECURE_SUM_H_

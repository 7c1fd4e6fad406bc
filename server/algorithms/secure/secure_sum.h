// The phases of one secure sum after another: keys, shares, masked answers,
// confirmation and unmasking. The first two usually travel with the previous
// sum, and the confirmation is needed only after a loss. A follow-up sum has
// only the masked answers.
#ifndef PARLEY_SERVER_ALGORITHMS_SECURE_SECURE_SUM_H_
#define PARLEY_SERVER_ALGORITHMS_SECURE_SECURE_SUM_H_

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <variant>
#include <vector>

#include "server/algorithms/secure/follow_up_sums.h"
#include "server/algorithms/secure/key_exchange.h"
#include "server/algorithms/secure/masked_answers.h"
#include "server/algorithms/secure/opening.h"
#include "server/round/round_context.h"
#include "server/round/round_program.h"

namespace parley {

// Once a sum's survivors are decided, it is stored, and no other set of clients
// is ever summed for the same purpose and model. A fleet may sum another set if
// it has no client in common with any earlier one. Not thread-safe.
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
    bool may_void = false;
    std::vector<double> norms = {};  // As in SecureTask.Mask.
    bool may_measure = false;        // The round has had no "range" sum.
  };
  struct Opened {
    v1::SealedSum sum;
    Tally tally;
    // An update exceeded the scale, so only the tally is of use. The next Start
    // repeats the sum with the same clients and with new limits.
    bool is_void = false;
  };
  // Nothing was opened.
  struct Failed {
    bool retry = false;   // A new attempt may succeed.
    int attempts = 0;     // In this round, for this purpose.
    int32_t awaited = 0;  // It takes this many more clients to start.
    PhaseOutcome outcome = {};
    Outcomes outcomes = {};
    // A client has declined, because its update is far beyond the earlier ones.
    // A "range" sum can show whether the others' updates have grown too.
    bool needs_range = false;
  };
  using Step = std::variant<ProgramStep, Opened, Failed>;

  // Borrows `context`.
  explicit SecureSum(RoundContext* context);

  // Returns whether an earlier coordinator has sealed this round's sum.
  bool IsStored(const Round& round, const std::string& purpose) const;

  // Keeps the clients of a fleet out of the pool while they cannot be summed.
  // Call it before a cohort is chosen, and after the model has been updated.
  void UpdateBarred(const Round& round);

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
    Scales scales;  // Empty once the sum has turned out to be void.
    bool may_void;
    bool opened;
  };

  void Bind(const v1::SealedSum& sum, bool opened);
  // Returns the latest binding of the request's purpose and the round's model.
  Binding* FindBinding(const Round& round);
  // Returns the step to take if the sum lacks one of its `members_`.
  std::optional<Step> AwaitMembers(const Round& round);
  // Whether a lost client is awaited without a limit, because the run file says
  // so or because no other run could do without it either.
  bool KeepsWaiting() const;
  // Ends the run, because no sum of this model can be opened any more.
  step::End GiveUp(const Round& round, absl::string_view why,
                   bool may_resume) const;
  void LeaveOutFailing();
  // Returns a fleet's sum of this model whose clients can all repeat it, or
  // null. Bars the clients of its other sums.
  const Binding* ChooseBinding(const Round& round);
  void ChargeRepeat();
  void Unbar(const std::string& name);
  Step StartWithOthers();
  // Returns a phase in which `members` answer without their data.
  step::RunPhase PhaseOf(Round& round, Stage stage,
                         std::vector<std::string> members);
  Step Collect(Round& round, Stage stage);
  PhasePolicy CollectingPolicy(int32_t threshold, bool masks) const;
  void AskForMasks(step::RunPhase& phase);
  Step StartFollowUp(Round& round);
  Step CollectFollowUp(Round& round);
  Step OpenFollowUp(const Round& round);
  // Returns `sum` with the fields that say what it is about.
  v1::SealedSum Describe(const Round& round, v1::SealedSum sum = {}) const;
  step::End EndWithError(const absl::Status& error) const;
  Step Seal(Round& round);
  Step Reveal(Round& round, Stage stage);
  Step AfterRevealing(Round& round, const PhaseOutcome& outcome);
  Step Reopen(Round& round);
  Step Repeat(Round& round);
  Failed Fail(bool retry, PhaseOutcome outcome = {});

  RoundContext& context_;
  KeyExchange exchange_;
  FollowUpSums follow_ups_;
  std::vector<v1::SealedSum> stored_;  // By an earlier coordinator.
  std::deque<Binding> bindings_;       // The latest few.

  // The sums that Fleet::barred is about.
  std::string barred_purpose_;
  uint64_t barred_model_ = 0;

  Request request_ = {};
  absl::Duration time_limit_;
  bool exact_ = false;       // All members must be in the sum.
  bool converged_ = false;   // An earlier round has summed the same model.
  bool follows_up_ = false;  // The attempt is a follow-up sum.
  Stage stage_ = Stage::kKeys;
  std::vector<std::string> members_;  // Those that are still in the attempt.
  int first_outcome_ = 0;             // Of the current phase, in the record.
  // Why clients have refused the current phase as a second sum, by client.
  std::map<std::string, v1::Cause> conflicts_;
  Outcomes outcomes_;
  Scales scales_;
  MaskedAnswers answers_;
  std::optional<Opening> opening_;
  bool resumed_ = false;      // The opening is of a stored sum.
  bool reopens_ = false;      // The opening waits for its clients to return.
  bool deals_ahead_ = false;  // It carries the shares of the next sum.

  // These last over the attempts for one round and purpose.
  std::pair<int64_t, std::string> attempted_;
  int attempts_ = 0;
  std::set<std::string> failing_;
  std::map<std::string, std::string> refusals_;        // As in PhaseOutcome.
  absl::Time awaited_since_ = absl::InfiniteFuture();  // The missing members.
  bool warned_of_others_ = false;
  bool warned_of_entries_ = false;
};

}  // namespace parley

#endif  // PARLEY_SERVER_ALGORITHMS_SECURE_SECURE_SUM_H_

#include "server/algorithms/secure/secure_sum.h"

#include <algorithm>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/features/dp_plan.h"
#include "common/features/outliers.h"
#include "common/features/pooled_answer.h"
#include "common/privacy/sum_names.h"
#include "server/algorithms/attendance.h"
#include "server/round/phase.h"

namespace parley {
namespace {

// Only a run that has converged, or has been resumed, sees a model again.
constexpr size_t kKeptBindings = 32;
// A converged run waits this long for a client that may only be restarting.
constexpr absl::Duration kConvergedPatience = absl::Seconds(3);

int32_t CountOf(const std::vector<std::string>& names) {
  return static_cast<int32_t>(names.size());
}

absl::Status MissingPart(absl::string_view part) {
  return absl::InvalidArgumentError(
      absl::StrCat("protocol error (a bug or a Parley version mismatch): the "
                   "response lacks the ",
                   part, " for the secure sum"));
}

bool IsAbout(const v1::SealedSum& sum, const Round& round,
             const std::string& purpose) {
  return sum.purpose() == purpose && sum.round() == round.number &&
         sum.subject() == round.model_hash;
}

}  // namespace

SecureSum::SecureSum(RoundContext* context)
    : context_(*context),
      exchange_(context),
      follow_ups_(context),
      stored_(context->options.sealed) {
  const bool skips =
      context->options.config.cohort().too_few() == v1::Cohort::SKIP;
  for (const v1::SealedSum& sum : stored_) {
    for (const v1::SealedSum::Earlier& earlier : sum.earlier()) {
      bindings_.push_front(
          {sum.purpose(),
           sum.subject(),
           earlier.round(),
           {earlier.survivors().begin(), earlier.survivors().end()},
           earlier.scales(),
           earlier.may_void(),
           /*opened=*/false});
    }
    Bind(sum, !skips && sum.round() <= context->options.committed_rounds);
  }
  // Of a follow-up sum, only the clients are stored.
  std::erase_if(stored_, [](const auto& sum) { return !sum.has_tally(); });
}

void SecureSum::Bind(const v1::SealedSum& sum, bool opened) {
  const bool may_void = absl::c_any_of(sum.tally().entries(), [](auto& entry) {
    return entry.name() == kVoidEntry;
  });
  std::vector<std::string> survivors = SurvivorsOf(sum);
  std::erase_if(bindings_, [&](const Binding& old) {
    return old.purpose == sum.purpose() && old.model_hash == sum.subject() &&
           old.survivors == survivors;
  });
  // A fleet must not forget any sum of the model that it is still training.
  while (bindings_.size() >= kKeptBindings &&
         !(context_.fleet &&
           (sum.round() <= context_.options.committed_rounds + 1 ||
            bindings_.back().model_hash == sum.subject()))) {
    bindings_.pop_back();
  }
  bindings_.push_front({sum.purpose(), sum.subject(), sum.round(),
                        std::move(survivors), sum.scales(), may_void, opened});
}

SecureSum::Binding* SecureSum::FindBinding(const Round& round) {
  const auto bound = absl::c_find_if(bindings_, [&](const Binding& binding) {
    return binding.purpose == request_.purpose &&
           binding.model_hash == round.model_hash;
  });
  return bound == bindings_.end() ? nullptr : &*bound;
}

bool SecureSum::IsStored(const Round& round, const std::string& purpose) const {
  return absl::c_any_of(stored_, [&](const v1::SealedSum& sum) {
    return IsAbout(sum, round, purpose);
  });
}

SecureSum::Step SecureSum::Start(Round& round, Request request) {
  request_ = std::move(request);
  time_limit_ = request_.phase->policy.time_limit;
  if (std::pair now(round.number, request_.purpose); now != attempted_) {
    attempted_ = std::move(now);
    attempts_ = 0;
    failing_.clear();
    refusals_.clear();
    awaited_since_ = absl::InfiniteFuture();
    converged_ = false;
  }
  const auto stored = absl::c_find_if(stored_, [&](const v1::SealedSum& sum) {
    return IsAbout(sum, round, request_.purpose);
  });
  resumed_ = stored != stored_.end();
  follows_up_ = false;
  if (!resumed_) return Continue(round);
  opening_.emplace(std::move(*stored));
  stored_.erase(stored);
  deals_ahead_ = false;
  return Reveal(round, Stage::kConfirm);
}

SecureSum::Step SecureSum::Continue(Round& round) {
  if (reopens_) return Reopen(round);
  members_ = request_.members;
  outcomes_.Clear();
  const Binding* bound = FindBinding(round);
  if (context_.fleet && !request_.phase->policy.optional) {
    barred_purpose_ = request_.purpose;
    barred_model_ = round.model_hash;
    bound = ChooseBinding(round);
    if (bound == nullptr && absl::c_any_of(members_, [this](const auto& name) {
          return context_.fleet->barred.contains(name);
        })) {
      return StartWithOthers();
    }
    // The barred devices would grow in number with each further round.
    const int64_t opened =
        absl::c_count_if(bindings_, [this](const Binding& sum) {
          return sum.opened && sum.purpose == barred_purpose_ &&
                 sum.model_hash == barred_model_;
        });
    converged_ = request_.purpose != kRangePurpose &&
                 std::cmp_greater_equal(opened, kKeptBindings);
    if (converged_) {
      return GiveUp(round, "with ever new devices", /*may_resume=*/false);
    }
  }
  exact_ = bound != nullptr || round.recorded != nullptr;
  if (bound != nullptr) {
    members_ = bound->survivors;
    if (bound->round == round.number) {
      request_.scales = bound->scales;
      request_.may_void = bound->may_void;
    } else if (bound->opened && !request_.phase->policy.optional) {
      converged_ = true;
    }
  }
  if (exact_) {
    if (auto step = AwaitMembers(round)) return *std::move(step);
  } else {
    std::erase_if(members_, [this](const std::string& name) {
      return context_.registry.Find(name) == nullptr;
    });
    LeaveOutFailing();
  }
  if (CountOf(members_) < kMinSumClients) {
    Failed failed = Fail(/*retry=*/false);
    failed.awaited = kMinSumClients - CountOf(members_);
    return failed;
  }
  if (bound != nullptr && bound->round == round.number) ChargeRepeat();
  ++attempts_;
  // Clients may have gone since the program chose them.
  const PhasePolicy& wanted = request_.phase->policy;
  if (!exact_ &&
      CountOf(members_) < (wanted.enough > 0 ? wanted.enough : wanted.quorum)) {
    return Fail(/*retry=*/true);
  }
  follows_up_ = request_.phase->same_clients && follow_ups_.Covers(members_);
  if (follows_up_) return StartFollowUp(round);
  follow_ups_.End();
  return Collect(round, exchange_.IsDealtBy(members_)   ? Stage::kMasks
                        : exchange_.HasKeysOf(members_) ? Stage::kShares
                                                        : Stage::kKeys);
}

bool SecureSum::KeepsWaiting() const {
  if (context_.fleet) return false;
  return context_.options.config.cohort().too_few() == v1::Cohort::WAIT ||
         std::cmp_less(context_.registry.size(), kMinSumClients) ||
         !context_.registry.misfits().HoldsText().empty();
}

step::End SecureSum::GiveUp(const Round& round, absl::string_view why,
                            bool may_resume) const {
  return {
      converged_ ? v1::FINISHED : v1::FAILED,
      absl::StrCat(
          request_.phase->title, ": ",
          converged_ ? "the model has stopped changing, and " : "",
          "the secure sum cannot be repeated ", why,
          may_resume && !converged_ ? HowToResume(context_, round.number) : "",
          HowToStartAnew(context_, round.number))};
}

std::optional<SecureSum::Step> SecureSum::AwaitMembers(const Round& round) {
  for (const std::string& name : members_) {
    if (const auto refusal = refusals_.find(name); refusal != refusals_.end()) {
      return GiveUp(round,
                    absl::StrCat("without ", name, ": ", refusal->second),
                    /*may_resume=*/false);
    }
    if (context_.registry.Find(name) != nullptr && failing_.contains(name) &&
        round.number > 0 && !KeepsWaiting()) {
      return GiveUp(round,
                    absl::StrCat("without ", name, ", which keeps failing"),
                    /*may_resume=*/true);
    }
  }
  const Attendance members(members_, CountOf(members_), context_.registry);
  if (members.suffices()) {
    awaited_since_ = absl::InfiniteFuture();
    std::vector<std::string> others = request_.members;
    std::erase_if(others, [this](const std::string& name) {
      return absl::c_binary_search(members_, name);
    });
    if (converged_ && round.recorded == nullptr && !others.empty() &&
        !std::exchange(warned_of_others_, true)) {
      context_.out.Warn(absl::StrCat(
          request_.phase->title,
          ": the model has stopped changing, and a secure sum of the same "
          "model must have the same clients, so it leaves out ",
          NameSome(std::move(others)), HowToStartAnew(context_, round.number)));
    }
    return std::nullopt;
  }
  if (request_.phase->policy.optional) return Fail(/*retry=*/false);
  const absl::Time now = context_.out.now;
  // StallWatch limits the wait of a survey.
  const bool waits = round.recorded != nullptr || round.number == 0 ||
                     (!converged_ && KeepsWaiting());
  awaited_since_ =
      waits ? absl::InfiniteFuture() : std::min(awaited_since_, now);
  // After a restart of the coordinator, clients need longer to reconnect.
  const bool resumed = round.number == context_.options.committed_rounds + 1;
  const absl::Time until =
      awaited_since_ +
      (converged_ && !resumed ? kConvergedPatience : Phase::kPatience);
  const std::string names = NameSome(members.missing());
  if (now >= until) {
    return GiveUp(round, absl::StrCat("without ", names), /*may_resume=*/true);
  }
  return members.Wait(
      absl::StrCat(
          request_.phase->title, ": waiting for ", names,
          ", because the secure sum can be repeated only with the same clients",
          ContinuesIn(until - now, "giving up on them")),
      until);
}

// A repeat has new shared noise, and a device that has restarted without its
// state would not count the first sum.
void SecureSum::ChargeRepeat() {
  if (!context_.fleet || request_.phase->policy.optional ||
      !SharesNoise(context_.options.config))
    return;
  DeviceTable& devices = context_.fleet->devices;
  for (const std::string& name : members_) {
    Client& client = *context_.registry.Find(name);
    if (!client.is_device) continue;
    devices.RaiseRounds(name, devices.RoundsOf(name) + 1);
    client.reported_updates = 0;  // Its next report must not count it again.
  }
}

void SecureSum::Unbar(const std::string& name) {
  if (context_.fleet->barred.erase(name) > 0 &&
      context_.registry.Find(name) != nullptr) {
    context_.pool.Add(name);
  }
}

void SecureSum::UpdateBarred(const Round& round) {
  if (!context_.fleet) return;
  if (std::exchange(barred_model_, round.model_hash) != round.model_hash) {
    for (const std::string& name : std::set(context_.fleet->barred))
      Unbar(name);
  }
  ChooseBinding(round);
}

// Two sums of one model reveal nothing more than each of them does if they have
// no client in common.
const SecureSum::Binding* SecureSum::ChooseBinding(const Round& round) {
  Fleet& fleet = *context_.fleet;
  const auto refuses = [&](const std::string& name) {
    if (SharesNoise(context_.options.config) &&
        fleet.devices.IsExhausted(name)) {
      return true;
    }
    return attempted_.first == round.number &&
           (refusals_.contains(name) || failing_.contains(name));
  };
  const Binding* chosen = nullptr;
  fleet.stranded = 0;
  for (const Binding& binding : bindings_) {
    if (binding.purpose != barred_purpose_ ||
        binding.model_hash != round.model_hash) {
      continue;
    }
    const std::vector<std::string>& names = binding.survivors;
    const bool refused = absl::c_any_of(names, refuses);
    if (chosen == nullptr && !refused &&
        Attendance(names, CountOf(names), context_.registry).suffices()) {
      chosen = &binding;
      for (const std::string& name : names) Unbar(name);
      continue;
    }
    for (const std::string& name : names) {
      fleet.barred.insert(name);
      context_.pool.Remove(name);
      if (!refused) continue;
      fleet.devices.Deselect(name);
      if (!fleet.devices.IsExhausted(name)) ++fleet.stranded;
    }
  }
  fleet.repeats_sum = chosen != nullptr;
  return chosen;
}

SecureSum::Step SecureSum::StartWithOthers() {
  ++attempts_;
  context_.out.Warn(absl::StrCat(
      request_.phase->title,
      ": devices of the secure sum have left, so it starts again with other "
      "devices only, or with the same ones if all of them return first"));
  return Fail(/*retry=*/true);
}

// A smaller roster has a lower threshold, which the other clients can meet.
void SecureSum::LeaveOutFailing() {
  std::vector<std::string> others = members_;
  std::erase_if(others,
                [this](const auto& name) { return failing_.contains(name); });
  const int32_t enough = request_.phase->policy.enough;
  if (enough > 0 && CountOf(others) >= std::max(enough, kMinSumClients)) {
    members_ = std::move(others);
  }
}

step::RunPhase SecureSum::PhaseOf(Round& round, Stage stage,
                                  std::vector<std::string> members) {
  stage_ = stage;
  conflicts_.clear();
  first_outcome_ = round.record.outcomes_size();
  step::RunPhase phase;
  phase.name = kSecureSumSection;
  phase.title = absl::StrCat(request_.phase->title, ": secure sum");
  phase.activity = stage < Stage::kMasks ? "exchanging keys" : "unmasking";
  phase.task.set_kind(v1::SECURE_SUM);
  phase.members = std::move(members);
  phase.serves = request_.phase;
  phase.is_final = [this](const v1::TaskFailed& failure) {
    if (const v1::Cause& cause = failure.cause();
        cause.code() == v1::Cause::SUM_OVER_OTHER_CLIENTS ||
        cause.code() == v1::Cause::SUM_WITH_OTHER_RESULT ||
        cause.code() == v1::Cause::OUTLIER) {
      conflicts_[failure.task().client()] = cause;
      return true;
    }
    return request_.phase->is_final && request_.phase->is_final(failure);
  };
  return phase;
}

PhasePolicy SecureSum::CollectingPolicy(int32_t threshold, bool masks) const {
  const PhasePolicy& wanted = request_.phase->policy;
  const int32_t members = CountOf(members_);
  const auto within = [&](int32_t count) {
    return exact_ ? members : std::max(threshold, std::min(count, members));
  };
  return {.needed = within(masks ? wanted.needed : members),
          .quorum = within(wanted.quorum),
          .enough = wanted.enough > 0 ? within(wanted.enough) : 0,
          .deadline = context_.out.now + time_limit_,
          .wait = wanted.wait,
          .optional = masks && wanted.optional,
          .threshold = within(0),
          .impatient = true,
          .patience = converged_ ? kConvergedPatience : Phase::kPatience};
}

SecureSum::Step SecureSum::Collect(Round& round, Stage stage) {
  // Clients may have gone since they answered the previous phase.
  const int32_t quorum = CollectingPolicy(kMinSumClients, false).quorum;
  std::erase_if(members_, [&](const std::string& name) {
    return stage == Stage::kShares ? !exchange_.HasKeysOf({name})
                                   : context_.registry.Find(name) == nullptr;
  });
  if (CountOf(members_) < quorum) return Fail(/*retry=*/true);
  if (stage == Stage::kShares) exchange_.NewRoster(members_);
  const int32_t threshold =
      stage == Stage::kKeys ? kMinSumClients : exchange_.graph().survivors;
  if (CountOf(members_) < threshold) return Fail(/*retry=*/true);

  step::RunPhase phase = PhaseOf(round, stage, members_);
  phase.policy = CollectingPolicy(threshold, stage == Stage::kMasks);
  if (stage == Stage::kMasks) {
    AskForMasks(phase);
    return phase;
  }
  if (stage == Stage::kKeys) {
    phase.task.mutable_secure()->set_wants_keys(true);
  } else {
    phase.customize = [this](const std::string& client, v1::Task& task) {
      *task.mutable_secure()->mutable_deal() = exchange_.ViewOf(client);
    };
  }
  phase.check = [this, stage](v1::UpdateReady& answer) {
    const v1::SecureAnswer secure = std::move(*answer.mutable_secure());
    if (stage == Stage::kKeys ? !secure.has_keys() : secure.dealt().empty()) {
      return MissingPart(stage == Stage::kKeys ? "keys" : "shares");
    }
    return exchange_.Take(answer.task().client(), secure);
  };
  return phase;
}

void SecureSum::AskForMasks(step::RunPhase& phase) {
  const step::RunPhase& wanted = *request_.phase;
  phase.name = wanted.name;
  phase.title = wanted.title;
  phase.activity = wanted.activity;
  phase.task = wanted.task;
  phase.observe = wanted.observe;
  if (request_.purpose != kRangePurpose) phase.payloads = wanted.payloads;
  if (!phase.payloads.empty()) context_.out.Add(effect::DiscardAggregate{});

  scales_ = request_.scales;
  for (size_t i = scales_.size(); i < request_.limits.size(); ++i) {
    *scales_.Add() = ScaleFor(request_.limits[i], exchange_.graph().size,
                              context_.options.spec.dtype());
  }
  v1::SecureTask& secure = *phase.task.mutable_secure();
  secure.set_wants_keys(!follows_up_);
  if (follows_up_) follow_ups_.AskForNext(*secure.mutable_mask());
  secure.mutable_mask()->set_purpose(request_.purpose);
  *secure.mutable_mask()->mutable_scales() = scales_;
  secure.mutable_mask()->set_may_void(request_.may_void);
  if (!exact_) {  // Nobody may decline a sum whose clients are fixed.
    secure.mutable_mask()->mutable_norms()->Assign(request_.norms.begin(),
                                                   request_.norms.end());
    secure.mutable_mask()->set_earlier_norm(
        wanted.largest_earlier_norm.value_or(0));
  }
  phase.customize = [this](const std::string& client, v1::Task& task) {
    if (request_.phase->customize) request_.phase->customize(client, task);
    if (follows_up_) return;
    exchange_.Address(client, *task.mutable_secure()->mutable_mask());
  };
  answers_ = {};
  phase.check = [this](v1::UpdateReady& answer) -> absl::Status {
    answer.mutable_secure()->clear_dealt();  // The dealers are decided.
    PARLEY_RETURN_IF_ERROR(
        exchange_.Take(answer.task().client(), answer.secure()));
    PARLEY_RETURN_IF_ERROR(answers_.Take(answer));
    answer.clear_secure();
    answer.clear_tally();
    return absl::OkStatus();
  };
}

SecureSum::Step SecureSum::AfterPhase(Round& round,
                                      const PhaseOutcome& outcome) {
  Outcomes& recorded = *round.record.mutable_outcomes();
  const Outcomes outcomes(recorded.begin() + first_outcome_, recorded.end());
  recorded.DeleteSubrange(first_outcome_, outcomes.size());
  if (stage_ > Stage::kMasks) return AfterRevealing(round, outcome);
  const bool has_outlier = absl::c_any_of(conflicts_, [](const auto& conflict) {
    return conflict.second.code() == v1::Cause::OUTLIER;
  });
  if (has_outlier && request_.may_measure) {
    Failed failed = Fail(/*retry=*/true);
    failed.needs_range = true;
    return failed;
  }

  members_.clear();
  for (const v1::TaskOutcome& task : outcomes) {
    if (task.counted()) members_.push_back(task.client());
    if (task.counted() && stage_ != Stage::kMasks) continue;
    v1::TaskOutcome& kept = *outcomes_.Add();
    kept.set_client(task.client());
    kept.set_kind(request_.phase->task.kind());
    kept.set_counted(task.counted());
    kept.set_reason(task.reason());
    if (task.has_cause()) *kept.mutable_cause() = task.cause();
  }
  if (!outcome.complete) {
    failing_.insert(outcome.failing.begin(), outcome.failing.end());
    const PhasePolicy& wanted = request_.phase->policy;
    if (!outcome.refusals.empty() && wanted.optional) {
      return Fail(/*retry=*/false, outcome);
    }
    for (const auto& [name, reason] : outcome.refusals) {
      refusals_[name] = reason;
      if (!conflicts_.contains(name)) continue;
      const v1::Cause& conflict = conflicts_[name];
      // The others are too few for this round, and a retry would be the same.
      if (conflict.code() == v1::Cause::OUTLIER) {
        return step::End{
            v1::FAILED,
            absl::StrCat(request_.phase->title, ": ",
                         OutlierFailure(name, "aggregation.leave_out_outliers"),
                         HowToResume(context_, round.number)),
            conflict.code()};
      }
      // A device's rows may well change, and other devices can take over.
      if (context_.fleet && exact_) continue;
      // Clients remember more of the earlier models than `bindings_` does.
      converged_ = round.number > 0 && conflict.round() != round.number &&
                   conflict.code() == v1::Cause::SUM_OVER_OTHER_CLIENTS;
      step::End end =
          GiveUp(round, absl::StrCat("because ", name, " refuses it: ", reason),
                 /*may_resume=*/false);
      end.cause = conflict.code();
      return end;
    }
    const bool retry = wanted.wait && !outcome.hopeless;
    if (retry && !wanted.optional && !converged_ && outcome.refusals.empty()) {
      context_.out.Warn(absl::StrCat(request_.phase->title,
                                     ": the secure sum starts again with new "
                                     "keys once there are enough clients"));
    }
    return Fail(retry, outcome);
  }
  if (stage_ != Stage::kMasks) {
    return Collect(round,
                   stage_ == Stage::kKeys ? Stage::kShares : Stage::kMasks);
  }
  if (follows_up_) return OpenFollowUp(round);
  if (exchange_.CanOpen(members_)) return Seal(round);
  // Sealing would bind the others to results that they may fail to reproduce.
  context_.out.Warn(absl::StrCat(
      request_.phase->title,
      ": too many clients have disconnected or restarted since they "
      "responded; the secure sum starts again with new keys once there are "
      "enough clients"));
  return Fail(/*retry=*/true);
}

SecureSum::Failed SecureSum::Fail(bool retry, PhaseOutcome outcome) {
  exchange_.DropRoster();
  follow_ups_.End();
  outcome.complete = false;
  if (outcome.asked == 0) outcome.asked = CountOf(request_.members);
  return {retry, attempts_, 0, std::move(outcome), std::move(outcomes_)};
}

// The last answer opens a follow-up sum, so its clients are stored beforehand.
// For the sums of training, the checkpoint or the run's first sum has them.
SecureSum::Step SecureSum::StartFollowUp(Round& round) {
  exact_ = true;
  if (request_.phase->task.kind() == v1::TRAIN) return CollectFollowUp(round);
  return step::SealSum{Describe(round, follow_ups_.base_sum())};
}

SecureSum::Step SecureSum::CollectFollowUp(Round& round) {
  step::RunPhase phase = PhaseOf(round, Stage::kMasks, members_);
  phase.policy = CollectingPolicy(CountOf(members_), /*masks=*/true);
  AskForMasks(phase);
  return phase;
}

SecureSum::Step SecureSum::OpenFollowUp(const Round& round) {
  absl::StatusOr<Tally> tally =
      answers_.OpenFollowUp(request_.phase->task, CountOf(members_));
  if (!tally.ok()) return EndWithError(tally.status());
  v1::SealedSum sum = Describe(round, follow_ups_.base_sum());
  *sum.mutable_outcomes() = std::move(outcomes_);
  Bind(sum, /*opened=*/true);
  return Opened{std::move(sum), *std::move(tally)};
}

step::End SecureSum::EndWithError(const absl::Status& error) const {
  return {v1::FAILED,
          absl::StrCat(request_.phase->title,
                       ": the secure sum failed: ", error.message())};
}

v1::SealedSum SecureSum::Describe(const Round& round, v1::SealedSum sum) const {
  sum.set_run_id(context_.options.run_id);
  sum.set_round(round.number);
  sum.set_purpose(request_.purpose);
  sum.set_subject(round.model_hash);
  return sum;
}

SecureSum::Step SecureSum::Seal(Round& round) {
  v1::SealedSum sum = Describe(round);
  *sum.mutable_scales() = scales_;
  if (request_.purpose != kRangePurpose) {
    const std::vector<std::string>& payloads = request_.phase->payloads;
    sum.mutable_payloads()->Assign(payloads.begin(), payloads.end());
  }
  *sum.mutable_outcomes() = std::move(outcomes_);
  exchange_.Seal(members_, sum);
  if (!answers_.Seal(members_, sum) &&
      !std::exchange(warned_of_entries_, true)) {
    context_.out.Warn(absl::StrCat(
        request_.phase->title,
        ": the secure sum leaves out metrics that only some clients report"));
  }
  Bind(sum, /*opened=*/false);
  for (const Binding& other : bindings_) {
    if (&other == &bindings_.front() || other.purpose != sum.purpose() ||
        other.model_hash != sum.subject()) {
      continue;
    }
    v1::SealedSum::Earlier& earlier = *sum.add_earlier();
    earlier.set_round(other.round);
    earlier.mutable_survivors()->Assign(other.survivors.begin(),
                                        other.survivors.end());
    *earlier.mutable_scales() = other.scales;
    earlier.set_may_void(other.may_void);
  }
  opening_.emplace(sum);
  resumed_ = false;
  // If everybody takes part, the next sum probably has the same clients.
  deals_ahead_ = members_.size() == context_.registry.size() &&
                 exchange_.HasKeysOf(members_);
  if (deals_ahead_) exchange_.NewRoster(members_);
  stage_ = Stage::kSeal;
  return step::SealSum{std::move(sum)};
}

SecureSum::Step SecureSum::Reveal(Round& round, Stage stage) {
  if (!opening_->needs_confirming()) stage = Stage::kUnmask;
  step::RunPhase phase = PhaseOf(round, stage, SurvivorsOf(opening_->sum()));
  const int32_t threshold = opening_->graph().survivors;
  const absl::Duration lease =
      absl::Seconds(context_.options.config.limits().lease_seconds());
  phase.policy = {.needed = CountOf(phase.members),
                  .quorum = threshold,
                  .deadline = context_.out.now + std::min(lease, time_limit_),
                  .wait = true,
                  .threshold = threshold,
                  .impatient = true};
  const bool confirms = stage == Stage::kConfirm;
  phase.customize = [this, confirms](const std::string& name, v1::Task& task) {
    v1::SecureTask& secure = *task.mutable_secure();
    *(confirms ? secure.mutable_confirm() : secure.mutable_unmask()) =
        opening_->RequestFor(name);
    if (deals_ahead_ && !confirms) {
      *secure.mutable_deal() = exchange_.ViewOf(name);
    }
  };
  phase.check = [this, confirms](v1::UpdateReady& answer) -> absl::Status {
    const std::string& client = answer.task().client();
    const v1::SecureAnswer secure = std::move(*answer.mutable_secure());
    if (confirms) return opening_->TakeConfirmations(client, secure);
    if (deals_ahead_) PARLEY_RETURN_IF_ERROR(exchange_.Take(client, secure));
    return opening_->TakeShares(client, secure);
  };
  return phase;
}

SecureSum::Step SecureSum::AfterRevealing(Round& round,
                                          const PhaseOutcome& outcome) {
  if (outcome.hopeless) {
    return step::End{
        v1::FAILED,
        absl::StrCat(
            request_.phase->title,
            ": the clients did not help to unmask the secure sum; last error: ",
            outcome.last_failure)};
  }
  if (!outcome.complete) {
    // Lost clients may return with their keys, which saves a repeat.
    reopens_ =
        outcome.timed_out && KeepsWaiting() && !request_.phase->policy.optional;
    return reopens_ ? Reopen(round) : Repeat(round);
  }
  if (stage_ == Stage::kConfirm || !opening_->HasAllShares()) {
    return Reveal(round, Stage::kUnmask);
  }
  stage_ = Stage::kOpen;
  return step::OpenSum{opening_->sum(), opening_->shares(), resumed_};
}

SecureSum::Step SecureSum::Reopen(Round& round) {
  const Attendance survivors(SurvivorsOf(opening_->sum()),
                             opening_->graph().survivors, context_.registry);
  reopens_ = !survivors.suffices() && KeepsWaiting();
  if (!reopens_) return Reveal(round, stage_);
  return survivors.Wait(absl::StrCat(request_.phase->title, ": waiting for ",
                                     NameSome(survivors.missing()),
                                     " to help open the secure sum"));
}

// The sealed sum cannot be opened. The same clients can compute it again.
SecureSum::Step SecureSum::Repeat(Round& round) {
  exchange_.DropRoster();
  if (request_.phase->policy.optional) return Fail(/*retry=*/true);
  context_.out.Warn(absl::StrCat(
      request_.phase->title,
      ": too few clients still have the keys of the secure sum; repeating it "
      "with the same clients"));
  return Continue(round);
}

SecureSum::Step SecureSum::AfterSum(Round& round,
                                    const absl::StatusOr<Tally>& result) {
  if (absl::IsNotFound(result.status())) {  // The stored sum is unreadable.
    context_.out.Warn(std::string(result.status().message()));
    return Continue(round);
  }
  if (!result.ok()) return EndWithError(result.status());
  if (follows_up_) return CollectFollowUp(round);
  if (stage_ == Stage::kSeal) return Reveal(round, Stage::kConfirm);
  const std::vector<int64_t> voided = result->Counts(kVoidEntry);
  const bool is_void = !voided.empty() && voided[0] != 0;
  if (Binding* const bound = FindBinding(round)) {
    bound->opened = !is_void;
    if (is_void) {
      bound->scales.Clear();
      bound->may_void = converged_ = false;
    }
  }
  // The clients may have had follow-up sums of an earlier coordinator's sum.
  if (!resumed_) follow_ups_.Begin(opening_->sum());
  return Opened{opening_->sum(), *result, is_void};
}

}  // namespace parley

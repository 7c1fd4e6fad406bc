#include "server/algorithms/cohort_selector.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "common/config/round_values.h"
#include "common/config/run_queries.h"
#include "common/config/workload.h"
#include "common/features/rules/offered_datasets.h"
#include "common/features/rules/strategy_rules.h"
#include "common/features/rules/wanted_clients.h"
#include "common/privacy/sum_graph.h"
#include "common/wire/encoding.h"
#include "common/wire/protocol.h"
#include "common/wire/spec.h"
#include "server/round/phase.h"

namespace parley {
namespace {

// The share of a cohort that suffices by default if the others never return.
constexpr double kEnough = 0.5;

}  // namespace

AlgorithmRequirements RequirementsOf(const v1::RunConfig& config) {
  return {.min_clients = std::max(
              {config.aggregation().fed_buff().size(),
               MinUpdates(config.aggregation()),
               config.privacy().has_secure_sum() ? kMinSumClients : 1}),
          .same_clients = NeedsSameClients(config),
          .accepts_start = WorkloadOf(config).accepts_start};
}

std::string AwaitedText(RoundContext& context) {
  const v1::RunConfig& config = context.options.config;
  v1::Cohort absent = config.cohort();
  absent.clear_clients();
  for (const std::string& name : config.cohort().clients()) {
    if (context.registry.Find(name) == nullptr) absent.add_clients(name);
  }
  return WantedText(absent) + DatasetText(WantedOffer(config));
}

std::optional<step::Wait> AwaitExpected(RoundContext& context, int64_t round) {
  const v1::Cohort& cohort = context.options.config.cohort();
  const auto have = static_cast<int32_t>(context.registry.size());
  const Misfits& misfits = context.registry.misfits();
  const int64_t declined =
      absl::c_count_if(context.options.declined, [&](const std::string& name) {
        return context.registry.Find(name) == nullptr &&
               !misfits.refusals().contains(name);
      });
  const int64_t missing =
      cohort.expected() - have - misfits.Unwilling() - declined;
  // A query has its site's own time limit.
  const bool querying = misfits.Querying() > 0;
  const absl::Time until =
      querying ? absl::InfiniteFuture() : context.begun_at + Phase::kPatience;
  if (missing <= 0 || round != context.options.committed_rounds + 1 ||
      context.gone_at > context.begun_at || context.out.now >= until) {
    return std::nullopt;
  }
  step::Wait wait;
  wait.started = round > 1 || context.options.started;
  wait.awaited = wait.started ? 0 : std::max(0, cohort.min() - have);
  wait.until = until;
  wait.reason = absl::StrCat(
      "waiting for ", missing, " more client", missing == 1 ? "" : "s", " (",
      have, " of ", cohort.expected(), " registered)",
      have >= cohort.min() && !querying ? ContinuesIn(until - context.out.now)
                                        : "");
  return wait;
}

const v1::RoundOpened* CohortSelector::Earlier(int64_t round) const {
  const auto it = context_.options.opened.find(round);
  return it == context_.options.opened.end() || it->second.cohort().empty()
             ? nullptr
             : &it->second;
}

int64_t CohortSelector::MissingFrom(const v1::RoundOpened& earlier) const {
  return absl::c_count_if(earlier.cohort(), [this](const auto& member) {
    return !context_.pool.Contains(member.client());
  });
}

int32_t CohortSelector::Floor() const {
  if (cohort_.has_min_to_continue()) return cohort_.min_to_continue();
  const v1::Data& data = context_.options.config.data();
  const int32_t min = std::max(1, cohort_.min());
  if (NeedsItsSites(context_.options.config)) return min;
  // A minimum below the number of clients is a deliberate floor.
  if (min < (data.has_train() ? data.partition().parts() : most_registered_)) {
    return min;
  }
  if (cohort_.quorum() < 1) return ShareOf(cohort_.quorum(), min);
  // By default a run outlasts the loss of a site, but not its refusal.
  // A loop that has had all its sites ignores the refusal of a further one.
  const auto counts = [&](const auto& refusal) {
    return std::ssize(loop_sites_) < min || loop_sites_.contains(refusal.first);
  };
  const bool refused =
      !data.has_train() &&
      absl::c_any_of(context_.registry.misfits().refusals(), counts);
  return refused || cohort_.too_few() == v1::Cohort::WAIT ||
                 cohort_.too_few() == v1::Cohort::FAIL
             ? min
             : ShareOf(kEnough, min);
}

std::optional<step::Wait> CohortSelector::Gate(int64_t round) {
  const absl::Time now = context_.out.now;
  const auto have = static_cast<int32_t>(context_.registry.size());
  most_registered_ = std::max<int64_t>(most_registered_, have);
  if (auto expected = AwaitExpected(context_, round)) return expected;
  step::Wait wait;
  if (const v1::RoundOpened* earlier = Earlier(round)) {
    const int64_t missing = MissingFrom(*earlier);
    if (missing == 0) return std::nullopt;
    wait.until = context_.begun_at + kReturnTime;
    if (now < wait.until) {
      wait.expects_return = true;
      wait.reason = absl::StrCat("waiting for ", missing, " of the ",
                                 earlier->cohort_size(), " clients of round ",
                                 round, " to reconnect");
      for (const auto& member : earlier->cohort()) {
        if (context_.pool.Contains(member.client())) continue;
        absl::StrAppend(&wait.reason, missing == 1 ? ": " : ", such as ",
                        member.client());
        break;
      }
      return wait;
    }
  }
  if (context_.fleet) return AwaitDevices(round);
  const int32_t min = std::max(1, cohort_.min());
  wait.started = round > 1 || context_.options.started;
  const int32_t floor = wait.started ? Floor() : min;
  if (cohort_.has_min_to_continue() || context_.options.config.has_loop()) {
    // Only a coordinator that has just started waits for the others.
    const bool first = round == context_.options.committed_rounds + 1;
    wait.until = first ? context_.begun_at + kReturnTime : now;
    if (first && context_.options.config.has_loop()) {
      // Restarted scripts may need minutes to load their models.
      if (have > 0) first_registration_ = std::min(first_registration_, now);
      wait.until = first_registration_ + Phase::kPatience;
    }
  } else {
    const double deadline = cohort_.deadline_seconds();
    wait.until =
        context_.gone_at +
        (deadline > 0 ? std::min(Phase::kPatience, absl::Seconds(deadline))
                      : Phase::kPatience);
  }
  const int32_t wanted = now < wait.until ? min : floor;
  if (have >= wanted && HasTrainers()) return std::nullopt;
  const v1::Aggregation& aggregation = context_.options.config.aggregation();
  const int32_t least = MinUpdates(aggregation);
  const int32_t lacking = least - static_cast<int32_t>(context_.pool.size());
  wait.awaited = std::max({0, lacking, floor - have});
  if (least > 1 && lacking > 0 && (wait.started || have >= wanted)) {
    wait.reason = absl::StrCat(
        "waiting for ", lacking, " more client", lacking == 1 ? "" : "s",
        " that can train: ", StrategyPath(aggregation), " needs ", least);
    return wait;
  }
  wait.reason =
      have >= wanted
          ? "waiting for a client that can train"
          : absl::StrCat(
                "waiting for ", wanted - have, " more client",
                wanted - have == 1 ? "" : "s", AwaitedText(context_), " (",
                have, " of ", wanted, " registered)",
                wait.awaited == 0 && have >= context_.requirements.min_clients
                    ? ContinuesIn(wait.until - now)
                    : "");
  return wait;
}

std::optional<step::Wait> CohortSelector::AwaitDevices(int64_t round) const {
  const int32_t min =
      std::max(cohort_.min(), context_.requirements.min_clients);
  if (context_.pool.size() >= min || context_.fleet->repeats_sum) {
    return std::nullopt;
  }
  const size_t barred = context_.fleet->barred.size();
  const int64_t have = context_.pool.size() + context_.fleet->waiting;
  const auto missing = static_cast<int32_t>(std::max<int64_t>(min - have, 1));
  return step::Wait{
      .reason = absl::StrCat(
          "waiting for ", missing, " more device", missing == 1 ? "" : "s",
          WantedText(context_.options.config), " (", have, " of ", min,
          " checked in)",
          barred == 0
              ? ""
              : absl::StrCat(
                    "; ", barred,
                    " others were in a secure sum of this model, and can take "
                    "part only if all of that sum's devices repeat it")),
      .awaited = missing,
      .started = round > 1};
}

bool CohortSelector::HasTrainers() const {
  return std::cmp_greater_equal(
      context_.pool.size(), MinUpdates(context_.options.config.aggregation()));
}

bool CohortSelector::Repeats(int64_t round) const {
  const v1::RoundOpened* earlier = Earlier(round);
  return earlier != nullptr && MissingFrom(*earlier) == 0;
}

bool CohortSelector::SufficesWithout(int64_t retired) const {
  const int64_t left = context_.pool.size();
  const PhasePolicy policy =
      PolicyFor(SizeCohort(cohort_, left + retired).needed);
  return left >= std::max(policy.enough > 0 ? policy.enough : policy.quorum,
                          context_.requirements.min_clients);
}

void CohortSelector::DropLaggingMembers(int64_t round,
                                        std::vector<std::string>& members) {
  constexpr int kMaxDoublings = 6;
  const auto in_step = [round](const Client& client) {
    return client.answered_version >= round - 2;
  };
  if (std::exchange(previous_round_, round) == round - 1) {
    for (const std::string& name : previous_members_) {
      Client* const client = context_.registry.Find(name);
      if (client == nullptr) continue;
      client->missed_rounds =
          in_step(*client) ? 0
                           : std::min(client->missed_rounds + 1, kMaxDoublings);
      if (client->missed_rounds > 0) {
        context_.out.Warn(absl::StrCat("round ", round - 1,
                                       " ended without the update of ", name));
      }
      client->excluded_until_round = round + (1 << client->missed_rounds) - 1;
    }
  }
  std::vector<std::string> ready = members;
  std::erase_if(ready, [&](const std::string& name) {
    const Client& client = *context_.registry.Find(name);
    return !in_step(client) || round < client.excluded_until_round;
  });
  if (std::ssize(ready) >=
      std::max(Floor(), context_.requirements.min_clients)) {
    members = std::move(ready);
  }
  previous_members_ = members;
}

void CohortSelector::Select(int64_t round, step::RunPhase& phase,
                            int64_t retired) {
  CohortSize size = SizeCohort(cohort_, context_.pool.size() + retired);
  const auto left = static_cast<int32_t>(context_.pool.size());
  size = {std::min(size.needed, left), std::min(size.asked, left)};
  const v1::RunConfig& config = context_.options.config;
  const int32_t updates = MinUpdates(config.aggregation());
  const int32_t least = std::min(
      left, config.privacy().has_secure_sum() ? kMinSumClients : updates);
  size = {std::max(size.needed, least), std::max(size.asked, least)};
  if (Repeats(round)) {
    const v1::RoundOpened* earlier = Earlier(round);
    for (const v1::CohortMember& member : earlier->cohort()) {
      phase.members.push_back(member.client());
    }
    size.needed = earlier->needed() > 0
                      ? earlier->needed()
                      : std::min(size.needed, earlier->cohort_size());
  } else if (context_.fleet) {
    // The devices have been selected already, and others fill the rest.
    phase.members = DrawCohort(context_.pool, left, config.seed(), round);
    absl::c_stable_partition(phase.members, [this](const std::string& name) {
      return context_.registry.Find(name)->is_device;
    });
    phase.members.resize(size.asked);
  } else {
    phase.members = DrawCohort(context_.pool, size.asked,
                               context_.options.config.seed(), round);
    if (config.has_loop()) {
      DropLaggingMembers(round, phase.members);
      size.needed = static_cast<int32_t>(phase.members.size());
    }
  }
  if (config.has_loop())
    loop_sites_.insert(phase.members.begin(), phase.members.end());
  phase.policy = PolicyFor(size.needed);
  if (updates == 1) return;
  PhasePolicy& policy = phase.policy;
  policy.needed = std::max(policy.needed, updates);
  policy.quorum = std::max(policy.quorum, updates);
  if (policy.enough > 0) policy.enough = std::max(policy.enough, updates);
}

PhasePolicy CohortSelector::PolicyFor(int32_t needed) const {
  PhasePolicy policy;
  policy.needed = needed;
  policy.quorum = ShareOf(cohort_.quorum(), needed);
  if (cohort_.has_min_to_continue() && cohort_.quorum() == 1) {
    policy.quorum = std::min(needed, cohort_.min_to_continue());
  }
  if (cohort_.too_few() == v1::Cohort::TOO_FEW_UNSPECIFIED) {
    const bool stated = cohort_.quorum() < 1 || cohort_.has_min_to_continue();
    policy.enough = stated ? policy.quorum : ShareOf(kEnough, needed);
    if (NeedsItsSites(context_.options.config)) {
      policy.enough = std::max(policy.enough, std::min(needed, cohort_.min()));
    }
    // The other sites' loops stand still while a round waits.
    if (context_.options.config.has_loop()) policy.quorum = policy.enough;
  }
  if (cohort_.deadline_seconds() > 0) {
    policy.time_limit = absl::Seconds(cohort_.deadline_seconds());
    policy.deadline = context_.out.now + policy.time_limit;
  }
  policy.wait = policy.replace = cohort_.too_few() != v1::Cohort::SKIP &&
                                 cohort_.too_few() != v1::Cohort::FAIL;
  return policy;
}

v1::Task ModelTask(const RoundContext& context, const Round& round,
                   v1::TaskKind kind, int64_t version) {
  const v1::RunConfig& config = context.options.config;
  const auto or_native = [&context](v1::Encoding encoding) {
    return encoding == v1::ENCODING_UNSPECIFIED
               ? NativeEncoding(context.options.spec.dtype())
               : encoding;
  };
  v1::Task task;
  task.set_kind(kind);
  task.set_model_version(version);
  task.set_model_hash(round.model_hash);
  *task.add_payloads() = PayloadFor(kModelPayload, context.options.spec,
                                    or_native(config.wire().down()));
  task.set_update_encoding(or_native(config.wire().up()));
  for (const v1::RoundValue& value : config.round_values()) {
    (*task.mutable_values())[value.name()] = ValueInRound(value, round.number);
  }
  return task;
}

}  // namespace parley

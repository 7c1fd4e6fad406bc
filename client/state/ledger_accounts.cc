#include "client/state/ledger_accounts.h"

#include <algorithm>
#include <cmath>
#include <limits>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "common/base/status_macros.h"
#include "common/config/saturating.h"
#include "common/privacy/accountant.h"
#include "common/wire/failure.h"

namespace parley {
namespace {

constexpr int kMaxLedgerOrder = 4096;
constexpr double kUnbounded = std::numeric_limits<double>::infinity();

// The parts of a whole may add up to slightly more than it.
bool IsWithin(double sum, double limit) { return sum <= limit * (1 + 1e-12); }

bool BudgetHolds(const v1::LedgerBudget& budget, double epsilon) {
  return budget.max_epsilon() == 0 || IsWithin(epsilon, budget.max_epsilon());
}

bool HasUnitOf(const v1::LedgerBudget& budget, const v1::LedgerPlan& plan) {
  return !plan.per_client() && plan.unit_column() == budget.unit_column();
}

AnswerCounts CountsOf(const v1::LedgerCharge& charge) {
  const bool survey = charge.kind() == v1::LedgerCharge::SURVEY;
  return {survey ? charge.share() : 0, survey,
          charge.kind() == v1::LedgerCharge::UPDATE,
          charge.kind() == v1::LedgerCharge::EVALUATION};
}

AnswerCounts LimitsOf(const v1::LedgerPlan& plan) {
  return {.survey_share = plan.survey_noise_multiplier() > 0 ? 1.0 : 0.0,
          .updates = plan.updates(),
          .evaluations = plan.evaluations()};
}

// Returns the divergence for adding or removing one unit of the budget.
double DivergenceOf(const v1::LedgerBudget& budget, const v1::LedgerPlan& plan,
                    const AnswerCounts& sent, int order) {
  const auto cost = [&](double times, GaussianSteps one) -> double {
    if (!(times > 0)) return 0;
    if (HasUnitOf(budget, plan)) return times * RenyiDivergence(one, order);
    // A person's rows may belong to any number of the plan's units.
    if (!plan.per_client() && !budget.unit_column().empty()) return kUnbounded;
    // Removing a part of the plan's unit replaces that unit by another. That
    // doubles the sensitivity. It is also a removal and an addition, to which
    // the weak triangle inequality applies (Mironov 2017, Proposition 11).
    const double doubled =
        RenyiDivergence({1, one.noise_multiplier / 2, one.steps}, order);
    const double triangle =
        (order - 0.5) / (order - 1) * RenyiDivergence(one, 2 * order) +
        RenyiDivergence(one, 2 * order - 1);
    return times * std::min(doubled, triangle);
  };
  return cost(sent.survey_share, {1, plan.survey_noise_multiplier(), 1}) +
         cost(static_cast<double>(sent.updates),
              {plan.sampling_rate(), plan.noise_multiplier(), plan.steps()}) +
         cost(static_cast<double>(sent.evaluations),
              {1, plan.evaluation_noise_multiplier(), 1});
}

bool IsValidAdmission(const v1::LedgerAdmission& admission) {
  const int order = admission.order();
  return (order == 0 || (order >= 2 && order <= kMaxLedgerOrder)) &&
         IsValidPlan(admission.plan());
}

absl::Status CheckPlanned(const v1::LedgerPlan& plan, AnswerCounts sent,
                          const v1::LedgerCharge& charge) {
  const AnswerCounts more = CountsOf(charge), limits = LimitsOf(plan);
  sent.Add(more);
  std::string planned;
  v1::Cause::Code cause = v1::Cause::OTHER;
  if (more.updates > 0 && sent.updates > limits.updates) {
    cause = v1::Cause::NO_UPDATES_LEFT;
    planned = absl::StrCat("updates (", limits.updates, ")");
  } else if (more.evaluations > 0 && sent.evaluations > limits.evaluations) {
    planned = absl::StrCat("evaluations (", limits.evaluations, ")");
  } else if (more.questions > 0 &&
             !IsWithin(sent.survey_share, limits.survey_share)) {
    planned = "answers to the survey";
  } else {
    return absl::OkStatus();
  }
  return WithCause(
      absl::FailedPreconditionError(absl::StrCat(
          "the run's privacy budget is spent: this client has sent all the ",
          planned, " that privacy.dp plans for")),
      cause);
}

}  // namespace

void AnswerCounts::Add(const AnswerCounts& other) {
  survey_share += other.survey_share;
  questions += other.questions;
  updates += other.updates;
  evaluations += other.evaluations;
}

bool IsValidPlan(const v1::LedgerPlan& plan) {
  return plan.epsilon() > 0 && plan.delta() > 0 && plan.steps() >= 1 &&
         plan.sampling_rate() > 0 && plan.sampling_rate() <= 1;
}

bool IsSameRun(const v1::LedgerRun& a, const v1::LedgerRun& b) {
  return a.id() == b.id() && a.name() == b.name() && a.client() == b.client();
}

absl::Status LedgerAccounts::Check(const v1::LedgerEntry& entry) const {
  const v1::LedgerAdmission& admission = entry.admission();
  const v1::LedgerCharge& charge = entry.charge();
  const v1::LedgerBudget& budget =
      entry.has_budget() ? entry.budget() : budget_;
  const AnswerCounts counts = CountsOf(charge);
  const bool valid_admission =
      IsValidAdmission(admission) && entry.has_charge() &&
      (admission.prepaid() ? admission.order() == 0
                           : order_ == 0 || admission.order() == order_);
  const bool valid_charge =
      charge.admission() < accounts_.size() + entry.has_admission() &&
      (counts.survey_share > 0 || counts.updates + counts.evaluations > 0);
  if (!(budget.max_epsilon() >= 0 && budget.delta() > 0) ||
      (entry.has_admission() && !valid_admission) ||
      (entry.has_charge() && !valid_charge) ||
      entry.has_charge() + entry.has_refusal() + entry.has_exception() != 1) {
    return absl::DataLossError("the ledger's entry is malformed");
  }
  return absl::OkStatus();
}

absl::Status LedgerAccounts::Apply(const v1::LedgerEntry& entry) {
  PARLEY_RETURN_IF_ERROR(Check(entry));
  const v1::LedgerAdmission& admission = entry.admission();
  const v1::LedgerCharge& charge = entry.charge();
  if (entry.has_budget()) budget_ = entry.budget();
  if (entry.has_admission()) {
    accounts_.push_back({admission, {}, entry.unix_seconds()});
  }
  if (entry.has_admission() && !admission.prepaid()) {
    order_ = admission.order();
    if (order_ == 0) {
      reserved_epsilon_ += admission.plan().epsilon();
      reserved_delta_ += admission.plan().delta();
    }
  }
  if (entry.has_charge()) {
    Account& account = accounts_[charge.admission()];
    account.sent.Add(CountsOf(charge));
    account.last_seconds = entry.unix_seconds();
    answers_[charge.noise()] = charge.answer();
  }
  if (entry.has_refusal()) refusals_.push_back(entry);
  if (entry.has_exception()) exceptions_.push_back(entry);
  return absl::OkStatus();
}

const std::string* LedgerAccounts::AnswerWith(const std::string& noise) const {
  const auto known = answers_.find(noise);
  return known == answers_.end() ? nullptr : &known->second;
}

AnswerCounts LedgerAccounts::SentIn(const v1::LedgerRun& run) const {
  AnswerCounts sent;
  for (const Account& account : accounts_) {
    if (IsSameRun(account.admission.plan().run(), run)) sent.Add(account.sent);
  }
  return sent;
}

const LedgerAccounts::Account* LedgerAccounts::Find(
    const v1::LedgerPlan& plan) const {
  const auto settings = [](v1::LedgerPlan copy) {
    copy.clear_run();
    return copy.SerializeAsString();
  };
  for (const Account& account : accounts_) {
    const v1::LedgerPlan& known = account.admission.plan();
    if (IsSameRun(known.run(), plan.run()) &&
        settings(known) == settings(plan)) {
      return &account;
    }
  }
  return nullptr;
}

// A run gets a new id after its survey, so only the names connect the two.
const LedgerAccounts::Account* LedgerAccounts::SurveyBefore(
    const v1::LedgerPlan& rounds) const {
  if (rounds.survey_noise_multiplier() > 0) return nullptr;
  const auto latest = std::find_if(
      accounts_.rbegin(), accounts_.rend(), [&rounds](const Account& account) {
        const v1::LedgerRun& run = account.admission.plan().run();
        return run.name() == rounds.run().name() &&
               run.client() == rounds.run().client();
      });
  return latest != accounts_.rend() && latest->sent.questions > 0 ? &*latest
                                                                  : nullptr;
}

bool LedgerAccounts::HasBegun(const v1::LedgerPlan& plan) const {
  return Find(plan) != nullptr || SurveyBefore(plan) != nullptr;
}

bool LedgerAccounts::IsPrepaid(const v1::LedgerPlan& rounds) const {
  const Account* const account = SurveyBefore(rounds);
  if (account == nullptr || account->admission.order() != 0) return false;
  const v1::LedgerPlan& survey = account->admission.plan();
  if (survey.rounds_mu() == 0 || survey.per_client() != rounds.per_client() ||
      survey.unit_column() != rounds.unit_column()) {
    return false;
  }
  const double mu = GaussianMu(
      {{rounds.sampling_rate(), rounds.noise_multiplier(),
        Times(rounds.steps(), rounds.updates())},
       {1, rounds.evaluation_noise_multiplier(), rounds.evaluations()}},
      survey.rounds_slack());
  return IsWithin(mu, survey.rounds_mu());
}

double LedgerAccounts::Need(const v1::LedgerBudget& budget,
                            const LedgerRequest& request, int order) const {
  const auto need = [&](const v1::LedgerPlan& plan) -> double {
    const Account* const known = Find(plan);
    if (known != nullptr && known->admission.order() == 0) return 0;
    const AnswerCounts sent = SentIn(plan.run());
    AnswerCounts rest = LimitsOf(plan);
    rest.Add({-sent.survey_share, 0, -sent.updates, -sent.evaluations});
    return DivergenceOf(budget, plan, rest, order);
  };
  double sum = need(request.plan);
  if (request.rounds && !(Find(request.plan) && IsPrepaid(*request.rounds))) {
    sum += need(*request.rounds);
  }
  for (const v1::LedgerPlan& plan : request.others) {
    if (!IsPrepaid(plan)) sum += need(plan);
  }
  return sum;
}

double LedgerAccounts::EpsilonWith(const v1::LedgerBudget& budget, int order,
                                   double divergence) const {
  if (!IsWithin(reserved_delta_, budget.delta())) return kUnbounded;
  for (const Account& account : accounts_) {
    if (account.admission.order() == 0) continue;
    divergence +=
        DivergenceOf(budget, account.admission.plan(), account.sent, order);
  }
  if (divergence == 0) return reserved_epsilon_;
  // What rounding leaves of a delta that was used up does not count.
  if (IsWithin(budget.delta(), reserved_delta_)) return kUnbounded;
  return reserved_epsilon_ +
         RenyiEpsilon(divergence, order, budget.delta() - reserved_delta_);
}

double LedgerAccounts::Capacity(double epsilon, double delta, int order) const {
  // RenyiEpsilon adds a constant to the divergence, unless the sum is negative.
  constexpr double kLarge = 10;
  return epsilon - reserved_epsilon_ -
         (RenyiEpsilon(kLarge, order, delta - reserved_delta_) - kLarge);
}

// Returns the order at which the budget holds the most requests like this one.
int LedgerAccounts::ChooseOrder(const v1::LedgerBudget& budget,
                                const LedgerRequest& request) const {
  const double epsilon =
      budget.max_epsilon() > 0
          ? budget.max_epsilon()
          : reserved_epsilon_ +
                2 * request.rounds.value_or(request.plan).epsilon();
  int best = 2;
  double most = 0;
  for (int order = 2; order <= kMaxLedgerOrder; order += 1 + order / 16) {
    const double capacity = Capacity(epsilon, budget.delta(), order);
    if (!(capacity > 0)) continue;
    const double requests = capacity / Need(budget, request, order);
    if (!(requests > most)) break;
    most = requests;
    best = order;
  }
  return best;
}

bool LedgerAccounts::CanReserve(const v1::LedgerBudget& budget,
                                const LedgerRequest& request) const {
  if (order_ != 0 || budget.max_epsilon() == 0 || !request.others.empty()) {
    return false;
  }
  double epsilon = reserved_epsilon_, delta = reserved_delta_;
  const auto add = [&](const v1::LedgerPlan& plan) {
    if (Find(plan) != nullptr) return;
    epsilon += HasUnitOf(budget, plan) ? plan.epsilon() : kUnbounded;
    delta += plan.delta();
  };
  add(request.plan);
  if (request.rounds && request.plan.rounds_mu() == 0) add(*request.rounds);
  return BudgetHolds(budget, epsilon) && IsWithin(delta, budget.delta());
}

absl::Status LedgerAccounts::Exceeded(const v1::LedgerBudget& budget,
                                      double epsilon) const {
  const std::string limit = absl::StrFormat(
      "max_epsilon %g at delta %g", budget.max_epsilon(), budget.delta());
  if (accounts_.empty()) {
    return absl::ResourceExhaustedError(absl::StrFormat(
        "the run exceeds this site's privacy budget: it would use epsilon %.4g "
        "for each %s, but the site file has %s",
        epsilon, budget.unit_column().empty() ? "row" : "person", limit));
  }
  return absl::ResourceExhaustedError(absl::StrFormat(
      "this site's privacy budget is spent: it has used epsilon %.4g of the %s "
      "in its site file, and %s",
      EpsilonWith(budget, order_, 0), limit,
      IsWithin(budget.delta(), reserved_delta_)
          ? "all of that delta"
          : absl::StrFormat("the run would bring it to %.4g", epsilon)));
}

absl::StatusOr<v1::LedgerAdmission> LedgerAccounts::Admit(
    const v1::LedgerBudget& budget, const LedgerRequest& request) const {
  if (!accounts_.empty() && budget.unit_column() != budget_.unit_column()) {
    return absl::FailedPreconditionError(absl::StrCat(
        "this site's privacy ledger was kept for unit_column \"",
        budget_.unit_column(), "\", but its site file now has \"",
        budget.unit_column(),
        "\"; change it back, or move the ledger away to forget its runs"));
  }
  v1::LedgerAdmission admission;
  *admission.mutable_plan() = request.plan;
  const Account* const known = Find(request.plan);
  admission.set_prepaid(known != nullptr ? known->admission.prepaid()
                                         : IsPrepaid(request.plan));
  if (admission.prepaid()) return admission;
  const int order = order_ != 0 ? order_ : ChooseOrder(budget, request);
  const double epsilon =
      EpsilonWith(budget, order, Need(budget, request, order));
  // An order that suits an estimate may not suit the rounds, so a ledger's
  // first survey leaves the choice to them.
  const bool defers = accounts_.empty() && request.rounds_estimated;
  if (CanReserve(budget, request) &&
      (defers || !BudgetHolds(budget, epsilon))) {
    return admission;
  }
  if (!BudgetHolds(budget, epsilon)) {
    if (request.others.empty()) return Exceeded(budget, epsilon);
    LedgerRequest alone = request;
    alone.others.clear();
    PARLEY_RETURN_IF_ERROR(Admit(budget, alone).status());
    return absl::ResourceExhaustedError(absl::StrFormat(
        "the run does not fit this site's privacy budget beside another run "
        "that is in progress: together they would exceed max_epsilon %g",
        budget.max_epsilon()));
  }
  admission.set_order(order);
  return known != nullptr ? known->admission : admission;
}

absl::StatusOr<v1::LedgerEntry> LedgerAccounts::Charge(
    const v1::LedgerBudget& budget, const LedgerRequest& request,
    const v1::LedgerCharge& charge) const {
  const v1::LedgerPlan& plan = request.plan;
  PARLEY_RETURN_IF_ERROR(CheckPlanned(plan, SentIn(plan.run()), charge));
  v1::LedgerEntry entry;
  *entry.mutable_charge() = charge;
  const Account* const known = Find(plan);
  if (known == nullptr) {
    PARLEY_ASSIGN_OR_RETURN(*entry.mutable_admission(), Admit(budget, request));
    entry.mutable_charge()->set_admission(accounts_.size());
    return entry;
  }
  entry.mutable_charge()->set_admission(known - accounts_.data());
  if (budget.max_epsilon() == 0) return entry;
  const double epsilon =
      EpsilonWith(budget, order_,
                  known->admission.order() == 0
                      ? 0
                      : DivergenceOf(budget, plan, CountsOf(charge), order_));
  if (!BudgetHolds(budget, epsilon)) return Exceeded(budget, epsilon);
  return entry;
}

double LedgerAccounts::ShareOf(const v1::LedgerBudget& budget,
                               const LedgerRequest& request) const {
  const double limit = budget.max_epsilon();
  const auto admission = Admit(budget, request);
  if (admission.ok() && admission->order() == 0)
    return request.plan.epsilon() / limit;
  const int order = order_ != 0 ? order_ : ChooseOrder(budget, request);
  const double capacity = Capacity(limit, budget.delta(), order);
  return capacity > 0 ? Need(budget, request, order) / capacity *
                            (1 - reserved_epsilon_ / limit)
                      : kUnbounded;
}

LedgerAccounts::Cost LedgerAccounts::CostOf(const v1::LedgerBudget& budget,
                                            const Account& account) const {
  const v1::LedgerPlan& plan = account.admission.plan();
  const double limit = budget.max_epsilon();
  if (account.admission.prepaid()) return {};
  if (account.admission.order() == 0) {
    return {plan.epsilon(), limit > 0 ? plan.epsilon() / limit : 0};
  }
  const double divergence = DivergenceOf(budget, plan, account.sent, order_);
  Cost cost = {RenyiEpsilon(divergence, order_, budget.delta())};
  // The ledger's order suits the whole budget, and overstates a small plan.
  for (int order = 2; order <= 256; order += 1 + order / 16) {
    cost.epsilon =
        std::min(cost.epsilon,
                 RenyiEpsilon(DivergenceOf(budget, plan, account.sent, order),
                              order, budget.delta()));
  }
  if (limit > 0) {
    const double capacity = Capacity(limit, budget.delta(), order_);
    cost.share = capacity > 0
                     ? divergence / capacity * (1 - reserved_epsilon_ / limit)
                     : kUnbounded;
  }
  return cost;
}

}  // namespace parley

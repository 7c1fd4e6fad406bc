// SCAFFOLD (Karimireddy et al. 2020, algorithm 1, option II); the client's side
// is client/tasks/scaffold.cc.
//
// The server's control variate is c = Σ n_i·c_i / Σ n_i over the clients that
// have counted so far, where n_i is a client's weight. With equal weights, and
// once every client has counted, that is the paper's c = (1/N)·Σ c_i. If a
// client loses its c_i or changes its weight, the sum can no longer be kept
// exact, so all control variates restart from zero. They also restart if a
// client stops taking part: only that client has the c_i that would have to be
// subtracted, and its old gradient would otherwise push every later step.
#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/wire/protocol.h"
#include "server/algorithms/programs.h"
#include "server/algorithms/training.h"
#include "server/round/totals.h"

namespace parley {
namespace {

class ScaffoldProgram final : public TrainingProgram {
 public:
  using TrainingProgram::TrainingProgram;

 private:
  void AdaptTraining(const Round& round, step::RunPhase& phase) override {
    if (std::exchange(planned_, round.number) != round.number) {
      restarts_ = PlanRestart(round, phase);
    }
    phase.restarts_states = restarts_;
    v1::Payload control = phase.task.payloads(0);
    control.set_name(kControlPayload);
    *phase.task.add_payloads() = std::move(control);
    phase.payloads.emplace_back(kControlPayload);
    // A client's first change of its variate is the whole variate.
    phase.new_range = std::ranges::any_of(
        phase.members, [this](auto& name) { return !states_.contains(name); });
    phase.check = [this, check = phase.check](v1::UpdateReady& answer) {
      const auto tally = Tally::FromProto(answer.tally()).value_or(Tally());
      const std::vector<ExactSum> weight = tally.Reals(kNewWeightEntry);
      new_weight_ = weight.empty() ? 0 : weight[0].ToDouble();
      return check ? check(answer) : absl::OkStatus();
    };
  }

  // Returns whether the control variates restart after this round. A round that
  // is repeated or replayed follows the journal.
  bool PlanRestart(const Round& round, const step::RunPhase& phase) {
    if (recorded() != nullptr) return recorded()->restarts_states();
    const CandidatePool& pool = context().pool;
    const double chance = static_cast<double>(phase.members.size()) /
                          static_cast<double>(pool.size());
    for (const auto& [client, state] : states_) {
      if (!pool.Contains(client)) missed_[client] += chance;
    }
    const auto& opened = context().options.opened;
    if (const auto earlier = opened.find(round.number);
        earlier != opened.end()) {
      return earlier->second.restarts_states();
    }
    return !Departed().empty();
  }

  std::set<std::string> Departed() const {
    std::set<std::string> names;
    for (const auto& [client, turns] : missed_) {
      if (turns >= patience_) names.insert(client);
    }
    return names;
  }

  void CountMisses(const Round& round) {
    std::set<std::string> counted;
    for (const v1::TaskOutcome& task : round.record.outcomes()) {
      if (task.counted()) {
        counted.insert(task.client());
      } else if (states_.contains(task.client())) {
        ++missed_[task.client()];
      }
    }
    for (const std::string& client : counted) {
      missed_.erase(client);
      // Clients that come and go must not cause one restart after another.
      if (departed_.contains(client)) {
        departed_.clear();
        patience_ *= 2;
      }
    }
  }

  step::UpdateModel Restart(const Round& round, absl::string_view why) {
    context().out.Warn(
        absl::StrCat("round ", round.number, ": ", why,
                     "; all SCAFFOLD control variates restart from zero"));
    states_.clear();
    missed_.clear();
    return {{{kControlPayload, 0, 0}}};
  }

  // A secure sum reveals only the new clients' total weight, which is all that
  // TotalWeight needs. So they are recorded with equal parts of it.
  step::UpdateModel PlanFromTotal(const Round& round,
                                  const v1::TaskOutcome& total) {
    if (total.state_lost()) {
      return Restart(round,
                     "a client has lost its control variate (start the clients "
                     "with --state to keep it), or has a different number of "
                     "examples");
    }
    const double before = TotalWeight();
    std::vector<v1::Checkpoint::ClientState*> added;
    for (const v1::TaskOutcome& task : round.record.outcomes()) {
      if (!task.counted() || task.kind() != v1::TRAIN) continue;
      v1::Checkpoint::ClientState& state = states_[task.client()];
      if (state.weight() == 0) added.push_back(&state);
    }
    for (auto* state : added) {
      state->set_weight(new_weight_ / static_cast<double>(added.size()));
    }
    const double after = TotalWeight();
    return {{{kControlPayload, before / after, total.weight() / after}}};
  }

  step::UpdateModel PlanUpdate(const Round& round) override {
    if (restarts_) {
      departed_ = Departed();
      return Restart(
          round,
          absl::StrCat(departed_.empty() ? "a client" : *departed_.begin(),
                       " has stopped taking part, so its control "
                       "variate is out of date"));
    }
    CountMisses(round);
    if (const v1::TaskOutcome* total = TotalOf(round.record, v1::TRAIN)) {
      return PlanFromTotal(round, *total);
    }
    const double before = TotalWeight();
    double counted = 0;
    for (const v1::TaskOutcome& task : round.record.outcomes()) {
      if (!task.counted()) continue;
      v1::Checkpoint::ClientState& state = states_[task.client()];
      if (task.state_lost() ||
          (state.weight() != 0 && state.weight() != task.weight())) {
        return Restart(
            round,
            absl::StrCat(task.client(),
                         task.state_lost()
                             ? " has lost its SCAFFOLD control variate (start "
                               "the client with --state to keep it)"
                             : " has a different number of examples than in "
                               "earlier rounds"));
      }
      state.set_weight(task.weight());
      counted += task.weight();
    }
    const double after = TotalWeight();
    return {{{kControlPayload, before / after, counted / after}}};
  }

  double TotalWeight() const {
    double total = 0;
    for (const auto& [client, state] : states_) total += state.weight();
    return total;
  }

  // A client's weight is 0 until its first update has counted.
  ClientStates::ByClient& states_ = client_states();
  double new_weight_ = 0;  // Of the latest secure sum.
  // The turns that clients with a control variate have missed in a row. A round
  // in which a client is away counts with its chance of being selected.
  std::map<std::string, double> missed_;
  double patience_ = 3;             // In such turns.
  std::set<std::string> departed_;  // They caused the latest restart.
  int64_t planned_ = 0;             // The round that `restarts_` is about.
  bool restarts_ = false;
};

}  // namespace

std::unique_ptr<RoundProgram> MakeScaffoldProgram(RoundContext* context) {
  return std::make_unique<ScaffoldProgram>(context);
}

}  // namespace parley

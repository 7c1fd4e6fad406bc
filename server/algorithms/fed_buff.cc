// FedBuff (Nguyen et al. 2022, "Federated Learning with Buffered Asynchronous
// Aggregation", algorithm 1).
//
// A round's change is Σ n_i·(1 + s_i)^-p·Δ_i / Σ n_i over the first K updates
// to arrive, where s_i is an update's staleness in rounds and n_i its weight.
// With equal weights, the divisor is the paper's K.
#include <algorithm>
#include <cmath>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "server/algorithms/programs.h"
#include "server/algorithms/training.h"

namespace parley {
namespace {

class FedBuffProgram final : public TrainingProgram {
 public:
  explicit FedBuffProgram(RoundContext* context)
      : TrainingProgram(context),
        settings_(context->options.config.aggregation().fed_buff()) {
    for (const v1::RoundOpened& round : context->options.script) {
      for (const v1::CohortMember& member : round.cohort()) {
        asked_in_[round.round() - member.staleness()].push_back(
            member.client());
      }
    }
  }

 private:
  void AdaptTraining(const Round& round, step::RunPhase& phase) override {
    Buffering& buffering = phase.buffering.emplace();
    buffering.scale = [power = settings_.staleness_power()](int64_t staleness) {
      return std::pow(1 + static_cast<double>(staleness), -power);
    };
    if (recorded() != nullptr) {
      buffering.order = std::exchange(phase.members, asked_in_[round.number]);
      return;
    }
    buffering.concurrency = std::max(phase.policy.needed, settings_.size());
    phase.members.clear();
    phase.policy.needed = settings_.size();
  }

  const v1::FedBuff& settings_;
  // For a replay: by round, the clients that got a task that counted later.
  std::map<int64_t, std::vector<std::string>> asked_in_;
};

}  // namespace

std::unique_ptr<RoundProgram> MakeFedBuffProgram(RoundContext* context) {
  return std::make_unique<FedBuffProgram>(context);
}

}  // namespace parley

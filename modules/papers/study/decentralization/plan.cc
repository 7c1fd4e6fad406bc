#include "modules/papers/study/decentralization/plan.h"

#include <google/protobuf/util/message_differencer.h>

#include <algorithm>
#include <cmath>
#include <cstdlib>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "common/config/defaults.h"

namespace parley::decentralization {
namespace {

constexpr int64_t kCurvePoints = 100;
constexpr int64_t kSharpnessPoints = 10;

int64_t ShareOfSteps(double share, int64_t steps) {
  return std::llround(share * static_cast<double>(steps));
}

std::string TagOf(Arm::Noise noise) {
  return absl::StrCat("twin-of-", absl::AsciiStrToLower(Arm::Noise_Name(noise)),
                      "-noise");
}

void SetGossip(const Arm& arm, v1::RunConfig* run) {
  // The paper's peers count equally, and exchange models during their step.
  run->mutable_gossip()->set_weights(v1::Gossip::EQUAL);
  if (!arm.has_topology()) {
    run->mutable_gossip()->mutable_exact_average();
    return;
  }
  *run->mutable_gossip()->mutable_topology() = arm.topology();
  *run->mutable_gossip()->mutable_d_sgd() = arm.d_sgd();
  if (arm.d_sgd().order() == v1::DSgd::ORDER_UNSPECIFIED) {
    run->mutable_gossip()->mutable_d_sgd()->set_order(
        v1::DSgd::ADAPT_WHILE_COMMUNICATING);
  }
}

void SetSchedule(const v1::Decentralization& sweep, int64_t steps,
                 v1::StepSize* step_size) {
  step_size->set_warmup_rounds(ShareOfSteps(sweep.warmup(), steps));
  int64_t round = 0;
  for (const double share : sweep.decay_at()) {
    round = std::max(round + 1, ShareOfSteps(share, steps));
    step_size->mutable_step_decay()->add_at_rounds(round);
  }
}

// The diagnostics use training rows, so that their loss is the training loss.
void SetDiagnostics(v1::RunConfig* run) {
  v1::AverageDirection& asked =
      *run->mutable_diagnostics()->mutable_average_direction();
  *asked.mutable_probe() = run->data().train();
  if (!asked.has_draws()) asked.set_draws(0);
  if (!asked.has_every() && !asked.has_per_decade()) {
    asked.set_every(
        std::max<int64_t>(1, run->stop().rounds() / kSharpnessPoints));
  }
}

}  // namespace

std::vector<Setting> SettingsOf(const v1::StudyConfig& study) {
  const v1::Decentralization& sweep = study.decentralization();
  const int64_t steps = study.run().stop().rounds();
  std::vector<Setting> settings;
  for (const int64_t batch : sweep.total_batch())
    settings.push_back({batch, steps});
  for (const int64_t batch : sweep.total_batch()) {
    const int64_t fewer =
        std::max<int64_t>(1, steps * sweep.total_batch(0) / batch);
    if (sweep.equal_epochs() && fewer < steps)
      settings.push_back({batch, fewer});
  }
  for (Setting& setting : settings) {
    setting.arms.emplace_back().set_label(kCentralized);
    for (const Arm& arm : sweep.arm()) {
      if (arm.total_batch().empty() ||
          absl::c_linear_search(arm.total_batch(), setting.batch)) {
        setting.arms.push_back(arm);
      }
    }
  }
  std::vector<Setting> all = sweep.tune() ? settings : std::vector<Setting>();
  if (!sweep.has_scaled_step_size()) return all;
  for (Setting& setting : settings) {
    const double exact = sweep.scaled_step_size() *
                         static_cast<double>(setting.batch) /
                         static_cast<double>(sweep.total_batch(0));
    // Rounded as in a run's name, so that equal names mean equal runs.
    setting.scaled = std::strtod(absl::StrCat(exact).c_str(), nullptr);
    all.push_back(std::move(setting));
  }
  return all;
}

std::vector<double> StepSizesOf(const v1::StudyConfig& study,
                                const Setting& setting) {
  if (setting.scaled) return {*setting.scaled};
  const auto& grid = study.decentralization().step_size();
  return {grid.begin(), grid.end()};
}

bool IsControl(const Arm& arm) { return arm.noise() != Arm::NOISE_UNSPECIFIED; }

bool IsGossip(const Arm& arm) { return arm.has_topology() && !IsControl(arm); }

bool IsTwinOf(const Arm& arm, const Arm& control) {
  if (!IsGossip(arm) || !IsControl(control)) return false;
  v1::RunConfig one, other;
  SetGossip(arm, &one);
  SetGossip(control, &other);
  FillDefaults(&one);
  FillDefaults(&other);
  return google::protobuf::util::MessageDifferencer::Equals(one, other);
}

v1::RunConfig RunOf(const v1::StudyConfig& study, const Setting& setting,
                    const Arm& arm, double step_size, int repeat) {
  v1::RunConfig run = study.run();
  run.set_seed(run.seed() + repeat);
  run.set_name(absl::StrCat(
      arm.label(), "-B", setting.batch, "-T", setting.steps, "-eta", step_size,
      repeat == 0 ? "-grid" : absl::StrCat("-seed", run.seed())));
  std::erase(*run.mutable_name(), '+');  // of an exponent
  run.mutable_stop()->set_rounds(setting.steps);
  run.mutable_evaluation()->set_every(0);
  v1::LocalAlgorithm& local = *run.mutable_local();
  local.mutable_sgd()->set_steps(1);
  local.mutable_sgd()->set_batch_size(setting.batch /
                                      run.data().partition().parts());
  local.mutable_step_size()->set_initial(step_size);
  SetSchedule(study.decentralization(), setting.steps,
              local.mutable_step_size());
  SetGossip(arm, &run);
  if (IsControl(arm)) run.add_tags(TagOf(arm.noise()));
  if (repeat > 0) {
    SetDiagnostics(&run);
    return run;
  }
  run.clear_diagnostics();
  run.mutable_data()->set_held_out(study.decentralization().validation());
  run.mutable_data()->clear_test();
  return run;
}

Arm::Noise NoiseOf(const v1::RunConfig& run) {
  for (const Arm::Noise noise : {Arm::SHAPED, Arm::ISOTROPIC}) {
    if (absl::c_linear_search(run.tags(), TagOf(noise))) return noise;
  }
  return Arm::NOISE_UNSPECIFIED;
}

bool IsCurveRound(const v1::RunConfig& run, int64_t round) {
  const int64_t rounds = run.stop().rounds();
  return round == rounds ||
         round % std::max<int64_t>(1, rounds / kCurvePoints) == 0;
}

}  // namespace parley::decentralization

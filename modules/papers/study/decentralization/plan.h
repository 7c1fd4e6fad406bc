// Expands a decentralization study into its runs.
#ifndef PARLEY_MODULES_PAPERS_STUDY_DECENTRALIZATION_PLAN_H_
#define PARLEY_MODULES_PAPERS_STUDY_DECENTRALIZATION_PLAN_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "modules/papers/study/pipeline/cell.h"
#include "parley/v1/decentralization.pb.h"
#include "parley/v1/study.pb.h"

namespace parley::decentralization {

using Arm = v1::Decentralization::Arm;

// The label of the baseline arm, which has no topology.
inline constexpr char kCentralized[] = "c_sgd";

// A batch size, a number of steps and a protocol at which arms are compared.
struct Setting {
  int64_t batch = 0;  // of all peers together
  int64_t steps = 0;
  std::vector<Arm> arms = {};  // C-SGD first
  // The step size of all arms under linear scaling. Unset if they are tuned.
  std::optional<double> scaled = {};

  const char* protocol() const { return scaled ? "linear scaling" : "tuned"; }
};

// The functions below require a validated study with its defaults filled in.

// Returns equal-step settings by increasing batch size, then equal-epoch ones:
// first for the tuned protocol, and then for linear scaling.
std::vector<Setting> SettingsOf(const v1::StudyConfig& study);
// Returns the step sizes that the runs of a setting can have.
std::vector<double> StepSizesOf(const v1::StudyConfig& study,
                                const Setting& setting);

// Both return false for C-SGD.
bool IsControl(const Arm& arm);
bool IsGossip(const Arm& arm);
// Returns true if `arm` is the D-SGD arm that supplies the noise of `control`.
bool IsTwinOf(const Arm& arm, const Arm& control);

// Returns an arm's run; for a control, its twin's run with a tag for the noise.
// `repeat` 0 is the tuning run, which holds out rows and has no test set. Names
// look like "ring-B1024-T6000-eta0.4-seed2" or "...-grid".
v1::RunConfig RunOf(const v1::StudyConfig& study, const Setting& setting,
                    const Arm& arm, double step_size, int repeat);
// Returns the kind of noise with which RunOf tagged `run`.
Arm::Noise NoiseOf(const v1::RunConfig& run);

// Returns true for the 100 or so rounds at which a run's curves have a point.
bool IsCurveRound(const v1::RunConfig& run, int64_t round);

}  // namespace parley::decentralization

#endif  // PARLEY_MODULES_PAPERS_STUDY_DECENTRALIZATION_PLAN_H_

// The results of a decentralization study, and statistics computed from them.
#ifndef PARLEY_MODULES_PAPERS_STUDY_DECENTRALIZATION_RESULTS_H_
#define PARLEY_MODULES_PAPERS_STUDY_DECENTRALIZATION_RESULTS_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "modules/papers/study/decentralization/plan.h"
#include "modules/papers/study/report/figure.h"
#include "modules/statistics/math/interval.h"

namespace parley::decentralization {

// Values at the peers' mean model w̄, on training rows; NaN if not measured.
struct Measured {
  double round = 0;
  double loss = kNoNumber;
  double hessian_trace = kNoNumber;
  double largest_eigenvalue = kNoNumber;
  double scale_free_sharpness = kNoNumber;
  double gap = kNoNumber;       // mean_j L(w_j) − L(w̄)
  double accuracy = kNoNumber;  // in percent
};

// Numbers are NaN unless the run has finished.
struct RunResult {
  // A failed run counts as open, because resuming the study repeats it.
  enum State { kOpen, kFinished, kDiverged, kFailed = kOpen };

  std::string cell = {};
  State state = kOpen;
  uint64_t hash = 0;  // of the last model
  // The last model's scores on the test set (tuning runs: the held-out rows).
  double accuracy = kNoNumber;  // in percent
  double loss = kNoNumber;
  // Tr Ξ by round, and its mean.
  std::map<int64_t, double> consensus_curve = {};
  double consensus = kNoNumber;
  std::vector<Measured> path = {};
};
using Runs = std::vector<RunResult>;

struct ArmResult {
  Arm arm;
  Runs grid = {};  // by step size; empty under linear scaling
  // The best step size, or that of linear scaling. Unset if tuning is
  // incomplete or every run diverged.
  std::optional<double> best = {};
  // Runs by step size: the arm's best, and that of any D-SGD arm it explains.
  std::map<double, Runs> seeds = {};

  // Returns an empty list if there are no runs at `step_size`.
  const Runs& At(std::optional<double> step_size) const;
  const Runs& Tuned() const { return At(best); }
};

struct SettingResult {
  Setting setting;
  std::vector<ArmResult> arms = {};  // as setting.arms

  const ArmResult& centralized() const { return arms.front(); }
  // Returns null if the setting has no arm with this label.
  const ArmResult* Find(const std::string& label) const;
  // Returns a name such as "total batch 1024, 6000 steps, linear scaling".
  std::string Name() const;
};

struct Results {
  v1::StudyConfig study;
  bool quick = false;
  std::vector<SettingResult> settings = {};  // as SettingsOf
  std::vector<Figure::Panel> surfaces = {};

  // Returns the label of the first gossip arm, which the report leads with.
  const std::string& LeadingArm() const;
  // Returns a protocol's settings that have that arm and all of the study's
  // steps, by increasing batch size.
  std::vector<const SettingResult*> ByBatch(bool scaled) const;
};

// Returns the Differences in accuracy, in percentage points.
std::vector<double> Gains(const Runs& a, const Runs& b);

// Returns the geometric mean over seeds of a's `measure` divided by b's, each
// linearly interpolated to where the run first reaches the lowest training loss
// that both reach. Skips seeds in which a run is already below that loss at its
// first measurement.
Interval RatioAtEqualLoss(const Runs& a, const Runs& b,
                          double Measured::*measure);

}  // namespace parley::decentralization

#endif  // PARLEY_MODULES_PAPERS_STUDY_DECENTRALIZATION_RESULTS_H_

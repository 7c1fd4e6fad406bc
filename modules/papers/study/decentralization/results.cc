#include "modules/papers/study/decentralization/results.h"

#include <algorithm>
#include <cmath>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"

namespace parley::decentralization {
namespace {

double LowestLoss(const RunResult& run) {
  double lowest = kNoNumber;
  for (const Measured& point : run.path) lowest = std::fmin(lowest, point.loss);
  return lowest;
}

double AtLoss(const RunResult& run, double loss, double Measured::*measure) {
  Measured before;
  for (const Measured& point : run.path) {
    if (point.loss == loss) return point.*measure;
    if (point.loss < loss) {
      const double way = (before.loss - loss) / (before.loss - point.loss);
      return before.*measure + way * (point.*measure - before.*measure);
    }
    before = point;
  }
  return kNoNumber;
}

}  // namespace

const Runs& ArmResult::At(std::optional<double> step_size) const {
  static const Runs& none = *new Runs;
  const auto found = step_size ? seeds.find(*step_size) : seeds.end();
  return found == seeds.end() ? none : found->second;
}

std::string SettingResult::Name() const {
  return absl::StrCat("total batch ", setting.batch, ", ", setting.steps,
                      " steps", setting.scaled ? ", linear scaling" : "");
}

const ArmResult* SettingResult::Find(const std::string& label) const {
  for (const ArmResult& arm : arms) {
    if (arm.arm.label() == label) return &arm;
  }
  return nullptr;
}

const std::string& Results::LeadingArm() const {
  return absl::c_find_if(study.decentralization().arm(), IsGossip)->label();
}

std::vector<const SettingResult*> Results::ByBatch(bool scaled) const {
  std::vector<const SettingResult*> found;
  for (const SettingResult& result : settings) {
    if (result.setting.scaled.has_value() == scaled &&
        result.setting.steps == study.run().stop().rounds() &&
        result.Find(LeadingArm()) != nullptr) {
      found.push_back(&result);
    }
  }
  return found;
}

std::vector<double> Gains(const Runs& a, const Runs& b) {
  return Differences(FieldOfRuns(a, &RunResult::accuracy),
                     FieldOfRuns(b, &RunResult::accuracy));
}

Interval RatioAtEqualLoss(const Runs& a, const Runs& b,
                          double Measured::*measure) {
  std::vector<double> ratios(std::min(a.size(), b.size()));
  for (size_t i = 0; i < ratios.size(); ++i) {
    const double loss = std::max(LowestLoss(a[i]), LowestLoss(b[i]));
    ratios[i] = AtLoss(a[i], loss, measure) / AtLoss(b[i], loss, measure);
  }
  return GeometricInterval(ratios);
}

}  // namespace parley::decentralization

#include "modules/papers/study/decentralization/claims.h"

#include <string>

#include "absl/strings/str_cat.h"
#include "modules/papers/study/decentralization/answers.h"

namespace parley::decentralization {
namespace {

std::string SharpnessInWords(const Interval& ratio) {
  if (ratio.count == 0) return "No pair of runs was measured at equal loss";
  return InWords(ratio) + " times C-SGD's sharpness at equal training loss";
}

// The paper's figures are from the result files in the authors' repository,
// Raiden-Zhu/ICML-2023-DSGD-and-SAM: CIFAR-10, a ring of 16 peers, one seed.
void AddProtocol(const std::string& arm,
                 const std::vector<const SettingResult*>& settings,
                 std::vector<Claim>* claims) {
  const SettingResult& small = *settings.front();
  const SettingResult& large = *settings.back();
  const auto add = [&](const char* claim, const char* evidence,
                       const std::string& measurement, Claim::Verdict verdict) {
    claims->push_back(
        {absl::StrCat(claim, " (", large.setting.protocol(), ")"),
         large.setting.scaled ? evidence : "None: SGD was not tuned",
         measurement, verdict});
  };
  const auto gains = [&arm](const SettingResult& setting) {
    return Gains(setting.Find(arm)->Tuned(), setting.centralized().Tuned());
  };
  const Runs& baseline = large.centralized().Tuned();
  const std::string at = absl::StrCat(" at batch ", large.setting.batch);
  const std::string growth = absl::StrCat(
      " points from batch ", small.setting.batch, " to ", large.setting.batch);

  const Interval gain = MeanInterval(gains(large));
  add("D-SGD is more accurate than C-SGD at a large batch",
      "ResNet-18 at batch 8192: +4.0 points if pretrained, +2.4 if not",
      absl::StrCat(PointsInWords(gain), " points", at),
      Claim::IfAbove(gain, 0));
  if (&small != &large) {
    const Interval cost =
        MeanInterval(Gains(baseline, small.centralized().Tuned()));
    add("A large batch costs C-SGD accuracy",
        "From batch 1024 to 8192: −5.7 points if pretrained, −3.6 if not",
        PointsInWords(cost) + growth, Claim::IfBelow(cost, 0));
    const Interval change =
        MeanInterval(Differences(gains(large), gains(small)));
    add("D-SGD's advantage grows with the batch",
        "From batch 1024 to 8192: +3.2 points if pretrained, +2.8 if not",
        PointsInWords(change) + growth, Claim::IfAbove(change, 0));
  }
  // C-SGD may pass the arm's lowest loss before its first measurement, so use
  // the largest batch at which the two can be compared.
  Interval ratio;
  int64_t batch = 0;
  for (const SettingResult* setting : settings) {
    const Interval found = RatioAtEqualLoss(setting->Find(arm)->Tuned(),
                                            setting->centralized().Tuned(),
                                            &Measured::scale_free_sharpness);
    if (ratio.has_ends() && !found.has_ends()) continue;
    ratio = found;
    batch = setting->setting.batch;
  }
  add("D-SGD finds flatter solutions", "Argued from the theorem below",
      absl::StrCat(SharpnessInWords(ratio), ", at batch ", batch),
      Claim::IfBelow(ratio, 1));
}

// Uses the last setting that has a control with the arm's shaped noise.
Claim NoiseClaim(const Results& results) {
  Claim claim = {"Noise with the peers' covariance Ξ flattens C-SGD's solution",
                 "Theorem: the peers' mean follows the gradient averaged over "
                 "N(0, Ξ), up to a third-order term",
                 "The study has no arm with noise: SHAPED"};
  for (const bool scaled : {false, true}) {
    for (const SettingResult* setting : results.ByBatch(scaled)) {
      const ArmResult& twin = *setting->Find(results.LeadingArm());
      for (const ArmResult& control : setting->arms) {
        if (control.arm.noise() != Arm::SHAPED ||
            !IsTwinOf(twin.arm, control.arm))
          continue;
        const Interval ratio = RatioAtEqualLoss(
            control.At(twin.best), setting->centralized().At(twin.best),
            &Measured::scale_free_sharpness);
        claim.measurement = absl::StrCat(SharpnessInWords(ratio), ", at batch ",
                                         setting->setting.batch, " (",
                                         setting->setting.protocol(), ")");
        claim.verdict = Claim::IfBelow(ratio, 1);
      }
    }
  }
  return claim;
}

}  // namespace

std::vector<Claim> ClaimsOf(const Results& results) {
  std::vector<Claim> claims;
  for (const bool scaled : {true, false}) {
    const std::vector<const SettingResult*> settings = results.ByBatch(scaled);
    if (settings.empty()) continue;
    AddProtocol(results.LeadingArm(), settings, &claims);
  }
  claims.push_back(NoiseClaim(results));
  return claims;
}

}  // namespace parley::decentralization

// Made-up results, of which the right sentences are known.
#include "modules/papers/study/decentralization/answers.h"

#include <gmock/gmock.h>

#include "absl/strings/str_join.h"
#include "modules/papers/study/decentralization/claims.h"
#include "modules/papers/tests/decentralization/small_study.h"

namespace parley::decentralization {
namespace {

using testing::HasSubstr;

class AnswersTest : public testing::Test {
 protected:
  enum { kSmall, kLarge, kEqualEpochs };
  enum { kCSgd, kRing, kGrid, kIsotropic, kShaped };

  // Seeds differ by far more than any effect below; arms by noise alone.
  AnswersTest() {
    double noise = 0;
    for (const Setting& setting : SettingsOf(results_.study)) {
      SettingResult& found =
          results_.settings.emplace_back(SettingResult{setting});
      for (const Arm& arm : setting.arms) {
        noise += 0.01;
        Runs runs;
        for (const double sign : {1, -1, 1, -1}) {
          runs.push_back(
              {.state = RunResult::kFinished,
               .accuracy = 80 + sign * (5 + noise),
               .consensus = arm.label() == "ring" ? 2.0 : 1.0,
               .path = {{1, 0.8, 10, 1, 100}, {2, 0.4, 30, 3, 300}}});
        }
        found.arms.push_back({.arm = arm, .best = 0.4, .seeds = {{0.4, runs}}});
      }
    }
  }

  ArmResult& ArmOf(int setting, int arm) {
    return results_.settings[setting].arms[arm];
  }
  Runs& RunsOf(int setting, int arm) { return ArmOf(setting, arm).seeds[0.4]; }
  void Raise(int setting, int arm, double points) {
    for (RunResult& run : RunsOf(setting, arm)) run.accuracy += points;
  }
  Sentence Lead(const std::string& claim) const {
    for (const Answer& answer : AnswersOf(results_)) {
      if (answer.leads && answer.sentence.claim == claim)
        return answer.sentence;
    }
    return {};
  }
  std::string Caveats() const {
    return absl::StrJoin(CaveatsOf(results_), "\n");
  }

  Results results_ = {SmallStudy().value()};
};

TEST_F(AnswersTest, NoiseTellsNothing) {
  for (const char* claim :
       {"generalisation", "batch", "epochs", "cause", "amount", "sharpness"}) {
    EXPECT_EQ(Lead(claim).condition, "open") << claim;
  }
  EXPECT_EQ(Caveats(), "");
}

TEST_F(AnswersTest, GeneralisationIsPairedAndOfTheFirstArmWhateverOthersDo) {
  Raise(kLarge, kGrid, 3);
  EXPECT_EQ(Lead("generalisation").condition, "open");
  Raise(kLarge, kRing, 0.5);
  // 3.182 · 0.01155 / √4 = 0.018.
  EXPECT_THAT(Lead("generalisation").words, HasSubstr("centralized SGD? Yes."));
  EXPECT_THAT(
      Lead("generalisation").words,
      HasSubstr("total batch 256, 800 steps: ring minus centralized SGD +0.50 "
                "[+0.48, +0.52] (4 seeds)."));
  Raise(kLarge, kRing, -1);
  EXPECT_EQ(Lead("generalisation").condition, "worse");
}

TEST_F(AnswersTest, EqualStepsAndEqualEpochsAreToldApart) {
  Raise(kSmall, kRing, 1);
  Raise(kLarge, kRing, 2);
  EXPECT_EQ(Lead("batch").condition, "gains");
  EXPECT_EQ(Lead("epochs").condition, "loses");
}

TEST_F(AnswersTest, ClaimsJudgeEachProtocolByItsOwnRuns) {
  for (const int setting : {kSmall, kLarge}) {
    SettingResult scaled = results_.settings[setting];
    scaled.setting.scaled = 0.4;
    results_.settings.push_back(std::move(scaled));
  }
  const int scaled_large = kEqualEpochs + 2;
  Raise(scaled_large, kCSgd, -2);
  Raise(kLarge, kCSgd, 1);
  for (const auto& [setting, arm] : {std::pair<int, int>(scaled_large, kRing),
                                     {scaled_large - 1, kShaped}}) {
    for (RunResult& run : RunsOf(setting, arm))
      run.path.back().scale_free_sharpness /= 2;
  }
  std::vector<Claim::Verdict> verdicts;
  for (const Claim& claim : ClaimsOf(results_))
    verdicts.push_back(claim.verdict);
  using enum Claim::Verdict;
  EXPECT_THAT(verdicts,
              testing::ElementsAre(kSupported, kSupported, kSupported,
                                   kSupported, kContradicted, kContradicted,
                                   kContradicted, kInconclusive, kSupported));
  EXPECT_EQ(Lead("batch").condition, "loses");
}

TEST_F(AnswersTest, TheCauseIsWhatFirstMakesTheDifference) {
  Raise(kSmall, kRing, 1);
  EXPECT_THAT(Lead("cause").words,
              HasSubstr("experiment, the remaining effect of gossip helps."));
  Raise(kSmall, kShaped, 1);
  EXPECT_THAT(
      Lead("cause").words,
      HasSubstr(
          "experiment, the direction of disagreement between peers helps."));
  Raise(kSmall, kIsotropic, 1);
  EXPECT_THAT(
      Lead("cause").words,
      HasSubstr("experiment, the amount of disagreement between peers helps."));
  ArmOf(kSmall, kCSgd).best = 0.2;
  ArmOf(kSmall, kCSgd).seeds[0.2] = RunsOf(kSmall, kCSgd);
  Raise(kSmall, kCSgd, 1);
  EXPECT_THAT(Lead("cause").words,
              HasSubstr("experiment, the step size helps."));
  results_.settings[kSmall].arms.resize(kIsotropic);
  EXPECT_EQ(Lead("cause").condition, "no controls");
}

TEST_F(AnswersTest, AmountsAreTakenInTheOrderOfTheirDisagreement) {
  const auto with = [&](double less, double more) {
    Raise(kLarge, kGrid, less);
    Raise(kLarge, kRing, more);
    std::string condition = Lead("amount").condition;
    Raise(kLarge, kGrid, -less);
    Raise(kLarge, kRing, -more);
    return condition;
  };
  EXPECT_EQ(with(1, 2), "more helps");
  EXPECT_EQ(with(1, 1), "some helps");
  EXPECT_EQ(with(2, 1), "only so much");
  EXPECT_EQ(with(0, -1), "hurts");
  EXPECT_EQ(with(-1, 0), "no order");
}

TEST_F(AnswersTest, SharpnessIsComparedAtEqualLossNotAtTheEnd) {
  const auto ending = [&](const Measured& last) {
    for (RunResult& run : RunsOf(kLarge, kRing)) run.path.back() = last;
    return Lead("sharpness").condition;
  };
  // C-SGD ends with 300, but has 200 at this loss.
  EXPECT_EQ(ending({2, 0.6, 25, 2.5, 250}), "sharper");
  EXPECT_THAT(Lead("sharpness").words, HasSubstr("scale-free sharpness 1.25"));
  EXPECT_EQ(ending({2, 0.6, 15, 1.5, 150}), "flatter");
  EXPECT_EQ(ending({2, 0.6, 15, 1.5, 250}), "measures differ");
  for (RunResult& run : RunsOf(kLarge, kRing)) run.path[0].loss = 2;
  EXPECT_EQ(ending({2, 0.9, 1, 1, 1}), "too few");
}

TEST_F(AnswersTest, WhatIsMissingIsSaid) {
  RunsOf(kLarge, kRing)[0] = {.state = RunResult::kDiverged};
  EXPECT_THAT(Lead("generalisation").words, HasSubstr("(3 seeds)"));
  EXPECT_THAT(Caveats(),
              HasSubstr("than they are: 1 seed of ring at total batch 256"));
  RunsOf(kLarge, kRing)[1] = RunsOf(kLarge, kCSgd)[2] = {};
  EXPECT_EQ(Lead("generalisation").condition, "too few");
  EXPECT_THAT(Caveats(), HasSubstr("Unfinished runs: 2."));
  ArmOf(kSmall, kGrid).best = 1.6;
  EXPECT_THAT(Caveats(),
              HasSubstr("outside that range: grid at total batch 32"));
}

}  // namespace
}  // namespace parley::decentralization

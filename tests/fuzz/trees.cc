// The messages of model.trees in both directions, its checkpoint, and a forest.
#include <algorithm>
#include <cmath>
#include <vector>

#include "common/base/json.h"
#include "common/base/log.h"
#include "modules/trees/model/booster.h"
#include "modules/trees/model/steps.h"
#include "modules/trees/model/tree_site.h"
#include "modules/trees/model/xgboost_json.h"
#include "tests/fuzz/tape.h"
#include "tests/fuzz/target.h"

namespace parley {
namespace {

// Distorts the booster's last step too, and gives the question its digest.
absl::StatusOr<Tally> AskDistorted(Tape& tape, const Booster& booster,
                                   TreeSite& site, v1::Tally* packed) {
  v1::TreeQuestion question;
  v1::TreeHistory history;
  PARLEY_CHECK(question.ParseFromString(booster.question()) &&
               history.ParseFromString(booster.HistoryFrom(0)));
  const auto distort_last = [&](auto step) {
    std::string& last = *history.mutable_steps()->rbegin();
    PARLEY_CHECK(step.ParseFromString(last));
    tape.Distort(&step);
    last = step.SerializeAsString();
  };
  if (history.steps_size() == 1) distort_last(v1::TreeStart());
  if (history.steps_size() > 1) distort_last(v1::TreeRound());
  std::string digest;
  for (const std::string& step : history.steps()) {
    digest = DigestAfterStep(digest, step);
  }
  tape.Distort(&history);
  tape.Distort(&question);
  const absl::Status followed = site.Follow(history, digest);
  if (!followed.ok()) return followed;
  site.Evaluate(nullptr);
  return site.Sum(question, packed);
}

void UseForest(const TreeSettings& settings, const std::vector<float>& forest,
               const Dataset<float>& rows) {
  std::vector<float> margins;
  const bool walked =
      Forest(settings, forest).AddMargins(0, rows.All(), margins).ok();
  const auto json = ForestToXgboost(settings, forest, {}, {});
  PARLEY_CHECK(!json.ok() || (walked && Json::Parse(*json).ok()));
}

}  // namespace

PARLEY_FUZZ(trees) {
  Tape tape(input);
  constexpr int kClasses[] = {2, 0, 3};
  TreeSettings settings = {.features = 2,
                           .classes = kClasses[tape.Below(3)],
                           .depth = 2,
                           .bins = 4,
                           .min_rows = 3,
                           .max_rounds = 2,
                           .min_child_weight = 0};
  if (tape.Below(2) == 1) settings.privacy = {.ranges = {{-1, 1}, {0, 9}}};
  const Dataset<float> rows(Examples<float>{
      .rows = 6,
      .features = 2,
      .dense = {-1e30F, 1, -1, NAN, -1e-30F, -3, 1e-30F, 0, 1, NAN, 1e30F, 9},
      .target = {0, 0, 1, 0, 1, 1}});
  TreeSite site(settings, rows, rows);
  Booster booster(settings);
  std::vector<float> forest(Forest::OffsetOf(settings, settings.max_rounds));
  while (booster.rounds() < settings.max_rounds) {
    for (booster.Restart(); !booster.done();) {
      v1::Tally answer;
      const absl::StatusOr<Tally> honest = AskDistorted(
          tape, booster, site, booster.rounds() == 0 ? &answer : nullptr);
      if (!honest.ok()) return;
      answer.MergeFrom(honest->ToProto());
      tape.Distort(&answer);
      const absl::StatusOr<Tally> sum = Tally::FromProto(answer);
      if (!booster.CheckAnswer(answer).ok() || !sum.ok() ||
          !booster.Take(*sum, 1).ok()) {
        return;
      }
    }
    const Booster::Change change = booster.Finish({}, 6);
    std::ranges::copy(change.values, forest.begin() + change.first);
    PARLEY_CHECK(Forest(settings, forest).Check().ok());
  }
  v1::TreesState state = booster.state();
  tape.Distort(&state);
  if (Booster resumed(settings); resumed.Restore(state.SerializeAsString())) {
    resumed.Restart();
  }
  do {
    UseForest(settings, forest, rows);
    forest[tape.Below(static_cast<int>(forest.size()))] =
        SaturateToFloat(tape.Real());
  } while (!tape.over());
}

}  // namespace parley

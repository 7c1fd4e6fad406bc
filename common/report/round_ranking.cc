#include "common/report/round_ranking.h"

#include <cmath>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "common/report/evaluations.h"

namespace parley {
namespace {

// Returns null if the round does not have the measure.
const double* FindMeasure(const BestRound& round, const char* name) {
  const auto it = round.found.find(name);
  return it == round.found.end() ? nullptr : &it->second;
}

// The measures that rank rounds; each breaks the ties of those before it. The
// loss leads by default because accuracy hardly moves if a class is rare.
std::vector<const MeasureKind*> RankingMeasures(const MeasureKind* by) {
  std::vector<const MeasureKind*> kinds;
  if (by != nullptr) kinds.push_back(by);
  for (const absl::string_view name :
       {"loss", "brier", "auc", "average_precision", "balanced_accuracy", "f1",
        "accuracy", "rmse", "r2", "mae"}) {
    for (const MeasureKind& kind : MeasureKinds()) {
      if (name == kind.name) kinds.push_back(&kind);
    }
  }
  return kinds;
}

bool IsBetter(const BestRound& a, const BestRound& than) {
  bool measured = false;
  for (const MeasureKind* const kind : RankingMeasures(a.by)) {
    const double* const x = FindMeasure(a, kind->name);
    const double* const y = FindMeasure(than, kind->name);
    if (x == nullptr && y == nullptr) continue;
    if (x == nullptr || y == nullptr) return x != nullptr;
    if (*x != *y) return kind->lower ? *x < *y : *x > *y;
    measured = true;
  }
  // An equal loss means that training has converged. Without a loss, a tie says
  // nothing, and the round with more training wins.
  const double* const loss = FindMeasure(a, "loss");
  return measured && (loss == nullptr || *loss == 0);
}

// Returns whether noise hides the difference in the measure that ranks first.
bool IsWithinNoise(const BestRound& a, const BestRound& b) {
  for (const MeasureKind* const kind : RankingMeasures(a.by)) {
    const double* const x = FindMeasure(a, kind->name);
    const double* const y = FindMeasure(b, kind->name);
    if (x == nullptr && y == nullptr) continue;
    return x != nullptr && y != nullptr &&
           std::abs(*x - *y) < NoiseMargin(a.found, kind->name);
  }
  return false;
}

BestRound RoundWith(int64_t round, SameSites::Numbers numbers,
                    const MeasureKind* by) {
  std::erase_if(numbers,
                [](const auto& item) { return !std::isfinite(item.second); });
  return {round, std::move(numbers), by};
}

}  // namespace

std::string ToText(const BestRound& best) {
  for (const MeasureKind* const kind : RankingMeasures(best.by)) {
    if (const double* const value = FindMeasure(best, kind->name)) {
      const double margin = NoiseMargin(best.found, kind->name);
      return absl::StrFormat(
          "round %d (%s %.4g%s)", best.round, kind->name, *value,
          margin > 0 ? absl::StrFormat(" ± %.3g", margin) : "");
    }
  }
  return absl::StrCat("round ", best.round);
}

RoundRanking::RoundRanking(const v1::RunConfig& config)
    : name_(std::make_shared<std::string>(RankingMeasure(config).name)),
      held_out_(PrefersHeldOut(config)),
      central_(EvaluatesCentrally(config) && !held_out_),
      sites_(config) {
  MeasureKind by = RankingMeasure(config);
  by.name = name_->c_str();
  by_ = std::make_shared<MeasureKind>(by);
  best_.by = by_.get();
}

bool RoundRanking::Add(const RoundReport& report) {
  if (held_out_ && report.has_test_scores()) return Add(WithoutTestSet(report));
  // The clients' results cannot be compared with the coordinator's.
  if (central_ ? report.test_set.empty() : report.quality().empty()) {
    return false;
  }
  const SameSites::Comparison comparison = sites_.Add(report);
  if (comparison.kind == SameSites::Comparison::kSkip ||
      comparison.kind == SameSites::Comparison::kInvalid) {
    return false;
  }
  BestRound round =
      RoundWith(report.round, NumbersOf(report.quality()), best_.by);
  BestRound now = round;
  BestRound then = peak_;
  if (comparison.shared) {
    now = RoundWith(now.round, comparison.shared->first, best_.by);
    then = RoundWith(then.round, comparison.shared->second, best_.by);
  } else if (comparison.kind == SameSites::Comparison::kRestart &&
             (now.found.contains(*name_) || !then.found.contains(*name_))) {
    then.found.clear();
  }
  if (IsBetter(now, then)) {
    peak_ = round;
    sites_.KeepLatest();
  } else if (!IsWithinNoise(now, then)) {
    return false;
  }
  best_ = std::move(round);
  return true;
}

void RoundRanking::Resume(BestRound best, const RoundReport* report) {
  best.by = best_.by;
  peak_ = best_ = std::move(best);
  const RoundReport known = report != nullptr ? *report : RoundReport();
  sites_.Add(held_out_ ? WithoutTestSet(known) : known);
  sites_.KeepLatest();
}

std::string RoundRanking::Caveat() const {
  const std::string caveat = sites_.Caveat();
  if (caveat.empty() || best_.round == 0) return "";
  return absl::StrCat(
      "the best round is round ", best_.round,
      ", but the evaluations did not all cover the same rows: ", caveat);
}

}  // namespace parley

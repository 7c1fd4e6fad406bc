// Finds a run's best round.
#ifndef PARLEY_COMMON_REPORT_ROUND_RANKING_H_
#define PARLEY_COMMON_REPORT_ROUND_RANKING_H_

#include <cstdint>
#include <map>
#include <memory>
#include <string>

#include "common/config/goals.h"
#include "common/report/round_report.h"
#include "common/report/same_sites.h"
#include "parley/v1/run.pb.h"

namespace parley {

inline constexpr char kBestFile[] = "best.safetensors";

struct BestRound {
  int64_t round = 0;                         // 0 if there is none.
  std::map<std::string, double> found = {};  // All are finite.
  // The measure that ranks rounds first; null means the loss.
  const MeasureKind* by = nullptr;
};

// Returns a text such as "round 12 (accuracy 0.9134)".
std::string ToText(const BestRound& best);

// Takes a run's rounds in order, and ranks them by RankingMeasure as far as
// SameSites lets them be compared. Pure and thread-compatible.
class RoundRanking {
 public:
  explicit RoundRanking(const v1::RunConfig& config);

  // Returns whether the round is the best so far.
  bool Add(const RoundReport& report);
  // Continues from a best round that was chosen earlier, perhaps by other
  // rules. `report` is that round's, or null if it is lost.
  void Resume(BestRound best, const RoundReport* report);

  // Its member `by` is valid as long as this object or a copy of it is.
  const BestRound& best() const { return best_; }
  // Returns a sentence on what the choice has left out, or an empty string.
  std::string Caveat() const;

 private:
  std::shared_ptr<const std::string> name_;  // Of `by_`.
  std::shared_ptr<const MeasureKind> by_;
  bool held_out_;  // As PrefersHeldOut.
  bool central_;
  SameSites sites_;
  // The round with the best result. If noise hides that a later round is worse,
  // that round wins for its additional training, but does not replace this one.
  BestRound peak_;
  BestRound best_;
};

}  // namespace parley

#endif  // PARLEY_COMMON_REPORT_ROUND_RANKING_H_

// Follows a run's evaluations, for stop.patience, the targets of `stop` and
// checkpoints.best_by_metric.
#ifndef PARLEY_SERVER_RUN_METRIC_WATCH_H_
#define PARLEY_SERVER_RUN_METRIC_WATCH_H_

#include <cstdint>
#include <optional>
#include <string>

#include "common/report/round_report.h"
#include "common/report/same_sites.h"
#include "parley/v1/run.pb.h"

namespace parley {

inline constexpr char kOutOfTime[] =
    "the time limit stop.wall_seconds was reached";

// Takes a run's evaluations in order, including those before a resume. Only a
// strictly better value at the same sites is an improvement. Pure and
// thread-compatible.
class MetricWatch {
 public:
  MetricWatch() = default;  // Watches nothing.
  explicit MetricWatch(const v1::RunConfig& config);

  // Returns whether the run has stop.patience or checkpoints.best_by_metric.
  bool active() const { return !setting_.empty(); }
  // Returns whether Add has any effect.
  bool needs_rounds() const { return active() || has_goals_; }

  // Records a round, which need not have been evaluated.
  void Add(const RoundReport& report);

  // Tells whether the latest evaluation may reach a target.
  const SameSites& sites() const { return sites_; }

  // Returns why the run has to stop early, if it has to.
  std::optional<std::string> OutOfPatience() const;
  // Returns the error if no evaluation so far has reported the metric.
  std::optional<std::string> Missing() const;

 private:
  std::string setting_;  // That needs the metric.
  std::string metric_;
  bool lower_ = false;
  bool held_out_ = false;  // As PrefersHeldOut.
  bool central_ = false;
  int64_t patience_ = 0;  // 0 if there is no limit.
  double min_improvement_ = 0;
  bool has_goals_ = false;

  SameSites sites_;
  int64_t best_round_ = 0;  // 0 until the metric is finite.
  double best_ = 0;
  int64_t unimproved_ = 0;  // Evaluations since best_round_.
  bool reported_ = false;
  std::string others_;  // The latest evaluation's metrics, until reported_.
};

}  // namespace parley

#endif  // PARLEY_SERVER_RUN_METRIC_WATCH_H_

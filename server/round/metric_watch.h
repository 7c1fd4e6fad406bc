// Follows the metric that ranks a run's rounds, for stop.patience and
// checkpoints.best_by_metric.
#ifndef PARLEY_SERVER_ROUND_METRIC_WATCH_H_
#define PARLEY_SERVER_ROUND_METRIC_WATCH_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "parley/v1/run.pb.h"

namespace parley {

// Takes a run's evaluations in order, including those before a resume. Only a
// strictly better value is an improvement. Pure and thread-compatible.
class MetricWatch {
 public:
  MetricWatch() = default;  // Watches nothing.
  explicit MetricWatch(const v1::RunConfig& config);

  // Returns whether the run has one of the two settings.
  bool active() const { return !setting_.empty(); }

  // Records a round's metrics, which are empty if it was not evaluated.
  void Add(int64_t round, const std::map<std::string, double>& metrics);

  // Returns why the run has to stop early, if it has to.
  std::optional<std::string> OutOfPatience() const;
  // Returns the error if no evaluation so far has reported the metric.
  std::optional<std::string> Missing() const;

 private:
  std::string setting_;  // That needs the metric.
  std::string metric_;
  bool lower_ = false;
  bool central_ = false;
  int64_t patience_ = 0;  // 0 if there is no limit.

  int64_t best_round_ = 0;  // 0 until the metric is finite.
  double best_ = 0;
  int64_t unimproved_ = 0;  // Evaluations since best_round_.
  bool reported_ = false;
  std::string others_;  // The latest evaluation's metrics, until reported_.
};

}  // namespace parley

#endif  // PARLEY_SERVER_ROUND_METRIC_WATCH_H_

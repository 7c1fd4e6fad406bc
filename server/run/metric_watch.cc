#include "server/run/metric_watch.h"

#include <cmath>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "common/base/map_lookup.h"
#include "common/base/printable.h"
#include "common/config/goals.h"
#include "common/report/evaluations.h"

namespace parley {

MetricWatch::MetricWatch(const v1::RunConfig& config)
    : setting_(config.checkpoints().has_best_by_metric()
                   ? "checkpoints.best_by_metric"
               : config.stop().has_patience() ? "stop.patience"
                                              : ""),
      metric_(RankingMeasure(config).name),
      lower_(RankingMeasure(config).lower),
      held_out_(PrefersHeldOut(config)),
      central_(EvaluatesCentrally(config) && !held_out_),
      patience_(config.stop().patience()),
      min_improvement_(config.stop().min_improvement()),
      has_goals_(!GoalsOf(config.stop()).empty()),
      sites_(config) {}

void MetricWatch::Add(const RoundReport& report) {
  if (held_out_ && report.has_test_scores()) return Add(WithoutTestSet(report));
  const SameSites::Numbers metrics =
      NumbersOf(central_ ? report.test_set : report.held_out);
  if (metrics.empty()) return;
  const SameSites::Comparison comparison = sites_.Add(report);
  if (!active()) return;
  const auto found = metrics.find(metric_);
  reported_ = reported_ || found != metrics.end();
  if (!reported_) {
    others_ =
        absl::StrJoin(metrics, ", ", [](std::string* out, const auto& metric) {
          out->append(metric.first);
        });
    return;
  }
  if (comparison.kind == SameSites::Comparison::kSkip) return;
  ++unimproved_;
  if (comparison.kind == SameSites::Comparison::kInvalid ||
      found == metrics.end() || !std::isfinite(found->second)) {
    return;
  }
  double now = found->second;
  double then = best_;
  if (comparison.shared) {
    now = FindValue(comparison.shared->first, metric_).value_or(NAN);
    then = FindValue(comparison.shared->second, metric_).value_or(NAN);
  }
  if (best_round_ == 0 || comparison.kind == SameSites::Comparison::kRestart ||
      (lower_ ? then - now : now - then) > min_improvement_ * std::abs(then)) {
    best_round_ = report.round;
    best_ = found->second;
    unimproved_ = 0;
    sites_.KeepLatest();
  }
  // A noised measure that is within its margin may well have improved.
  if (std::abs(now - then) < NoiseMargin(metrics, metric_)) unimproved_ = 0;
}

std::optional<std::string> MetricWatch::OutOfPatience() const {
  if (patience_ == 0 || unimproved_ < patience_) return std::nullopt;
  std::string wanted = "been finite";
  if (best_round_ > 0) {
    wanted = absl::StrFormat("improved on round %d (%.4g)", best_round_, best_);
    // Otherwise a slightly better later round would seem to contradict this.
    if (min_improvement_ > 0) {
      absl::StrAppendFormat(&wanted, " by over %g %% (stop.min_improvement)",
                            100 * min_improvement_);
    }
  }
  return absl::StrFormat(
      "stop.patience was reached: %s has not %s for %d evaluation%s",
      Printable(metric_), wanted, unimproved_, unimproved_ == 1 ? "" : "s");
}

std::optional<std::string> MetricWatch::Missing() const {
  if (!active() || reported_) return std::nullopt;
  const std::string need = absl::StrCat(setting_, " needs the metric \"",
                                        Printable(metric_), "\", but ");
  if (others_.empty()) return absl::StrCat(need, "no round was evaluated");
  return absl::StrCat(
      need, central_ ? "the coordinator's" : "the clients'",
      " evaluation reported only ", Printable(others_),
      "; report it, or name one of these in checkpoints.best_by_metric");
}

}  // namespace parley

#include "server/round/metric_watch.h"

#include <cmath>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "common/base/printable.h"
#include "common/config/goals.h"

namespace parley {

MetricWatch::MetricWatch(const v1::RunConfig& config)
    : setting_(config.checkpoints().has_best_by_metric()
                   ? "checkpoints.best_by_metric"
               : config.stop().has_patience() ? "stop.patience"
                                              : ""),
      metric_(RankingMeasure(config).name),
      lower_(RankingMeasure(config).lower),
      central_(EvaluatesCentrally(config)),
      patience_(config.stop().patience()) {}

void MetricWatch::Add(int64_t round,
                      const std::map<std::string, double>& metrics) {
  if (!active() || metrics.empty()) return;
  const auto found = metrics.find(metric_);
  reported_ = reported_ || found != metrics.end();
  if (!reported_) {
    others_ =
        absl::StrJoin(metrics, ", ", [](std::string* out, const auto& metric) {
          out->append(metric.first);
        });
    return;
  }
  ++unimproved_;
  if (found == metrics.end() || !std::isfinite(found->second)) return;
  const double value = found->second;
  if (best_round_ == 0 || (lower_ ? value < best_ : value > best_)) {
    best_round_ = round;
    best_ = value;
    unimproved_ = 0;
  }
  // A noised measure that is within its margin may well have improved.
  if (std::abs(value - best_) < NoiseMargin(metrics, metric_)) unimproved_ = 0;
}

std::optional<std::string> MetricWatch::OutOfPatience() const {
  if (patience_ == 0 || unimproved_ < patience_) return std::nullopt;
  return absl::StrFormat(
      "stop.patience was reached: %s has not %s for %d evaluation%s",
      Printable(metric_),
      best_round_ == 0
          ? "been finite"
          : absl::StrFormat("improved on round %d (%.4g)", best_round_, best_),
      unimproved_, unimproved_ == 1 ? "" : "s");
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

#include "server/rendezvous/gossip_judge.h"

#include <utility>

#include "common/config/goals.h"
#include "common/report/evaluations.h"

namespace parley {

GossipJudge::GossipJudge(const v1::RunConfig& config, bool of_average)
    : stop_(config.stop()),
      every_(config.evaluation().has_every() ? config.evaluation().every() : 1),
      of_average_(of_average),
      watch_(config),
      ranking_(config),
      convergence_(config) {}

std::string GossipJudge::Add(const RoundReport& report) {
  if (convergence_.Add(report.train_loss)) return kHasConverged;
  // A stop evaluates its last round too. That must neither use up patience nor
  // reach a target, or the resumed run would end before an undisturbed one.
  const bool is_scheduled = report.round == stop_.rounds() ||
                            (every_ > 0 && report.round % every_ == 0);
  if (!of_average_) {
    if (!is_scheduled || report.mean_evaluation().empty()) return "";
    own_models_.Add(report);
    std::string reached = own_models_.Reached(
        stop_, report.round, NumbersOf(report.mean_evaluation()));
    if (!reached.empty()) reached += ", by the mean over the peers' own models";
    return reached;
  }
  if (!ScoresAverage(report)) return "";
  ranking_.Add(report);
  if (!is_scheduled) return "";
  watch_.Add(report);
  std::string reached =
      watch_.sites().Reached(stop_, report.round, NumbersOf(report.quality()));
  return reached.empty() ? watch_.OutOfPatience().value_or("") : reached;
}

}  // namespace parley

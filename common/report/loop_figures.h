// The speed and the losses of each site's training loop, and what they suggest.
#ifndef PARLEY_COMMON_REPORT_LOOP_FIGURES_H_
#define PARLEY_COMMON_REPORT_LOOP_FIGURES_H_

#include <array>
#include <deque>
#include <map>
#include <string>
#include <vector>

#include "common/base/json.h"
#include "common/report/round_report.h"
#include "parley/v1/admin.pb.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Metrics that parley.torch.Site reports.
inline constexpr char kStepSeconds[] = "step_seconds";
inline constexpr char kIdleShare[] = "idle_share";
struct LoopFigure {
  const char *name, *title;
};
inline constexpr std::array<LoopFigure, 7> kLoopFigures = {
    {{"round", "round"},
     {"tokens_per_second", "tokens/s"},
     {kStepSeconds, "seconds/step"},
     {kIdleShare, "idle share"},
     {"loss", "loss"},
     {"validation_loss", "validation loss"},
     {"validation_round", "in round"}}};

// Returns a header and a row for each site, or nothing.
std::vector<std::vector<std::string>> SiteFiguresTable(
    const v1::RunStatus& status);

// Takes a run's rounds in order. It stays empty without `loop`.
class LoopFigures {
 public:
  explicit LoopFigures(const v1::RunConfig& config)
      : loop_(config.loop()), gossips_(config.has_gossip()) {}

  void Add(const RoundReport& report);

  std::string Advice() const;
  void Describe(
      v1::RunStatus& status) const;  // Sets the figures and the advice.
  Json ToJson() const;               // The same for the pages.

 private:
  v1::Loop loop_;
  bool gossips_;
  std::map<std::string, std::map<std::string, double>> sites_;
  // The smallest and the largest idle share in each of the latest rounds.
  std::deque<double> least_idle_, most_idle_;
};

}  // namespace parley

#endif  // PARLEY_COMMON_REPORT_LOOP_FIGURES_H_

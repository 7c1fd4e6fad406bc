// Decides which evaluations on held-out rows may be compared. A loss that lacks
// a site's rows says little about one that includes them.
#ifndef PARLEY_COMMON_REPORT_SAME_SITES_H_
#define PARLEY_COMMON_REPORT_SAME_SITES_H_

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "common/report/round_report.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Takes a run's evaluated rounds in order, and relates each to a reference
// round, which is the caller's best so far. WARNINGS.md states the rules.
// Pure and thread-compatible.
class SameSites {
 public:
  using Numbers = std::map<std::string, double>;
  struct Comparison {
    enum Kind {
      kCompare,
      kSkip,     // The round must not count, for better or for worse.
      kInvalid,  // A site has no finite result, so the round is worse.
      kRestart,  // The round cannot be compared, and replaces the reference.
    };
    Kind kind = kCompare;
    // If the two rounds share only some sites: the means over those sites in
    // this round and in the reference, to compare instead of the totals.
    std::optional<std::pair<Numbers, Numbers>> shared = {};
  };

  SameSites() = default;  // For a run that asks all of its clients.
  explicit SameSites(const v1::RunConfig& config);

  Comparison Add(const RoundReport& report);
  // Makes the latest round the reference.
  void KeepLatest();

  // Returns whether the latest round lacks no site that is likely to return,
  // so that it may reach a target of `stop`. Samples of the clients always may.
  bool complete() const { return complete_; }
  // Returns why the latest round, which is `round` and has found `numbers`,
  // ends the run: it is complete, and has reached a target of `stop`. Otherwise
  // returns an empty string.
  std::string Reached(const v1::Stop& stop, int64_t round,
                      const Numbers& numbers) const;

  // Returns what the comparisons have left out, or an empty string.
  std::string Caveat() const;

 private:
  struct Evaluated {
    int64_t round = 0;
    // Empty for a test set, or if the sites are not known.
    std::map<std::string, ClientEvaluation> sites;
    bool by_site = false;  // `sites` has their results, and not only names.
    double examples = 0;
  };
  struct Visit {
    int64_t evaluation = 0;
    double seconds = 0;
    std::set<std::string> reported;  // Those of `deciding_`, in any round.
  };

  static Evaluated EvaluatedOf(const RoundReport& report);
  // Returns whether a mean of the latest round leaves out a site that has
  // evaluated it, and that has reported that number before. Clients send no
  // number that is not finite.
  bool LacksResult() const;
  // Returns whether a mean of the reference has left out a site in that way.
  bool ReferenceLacksResult() const;
  Comparison Compare();
  // Returns a clause such as ", evaluated by 2 of 3 sites", or an empty string
  // if the latest round covers all sites.
  std::string Coverage() const;

  std::set<std::string> deciding_ = {"loss"};  // And the ranking measure.
  double fraction_ = 1;                        // As in v1::Cohort.
  int64_t max_ = 0;
  bool samples_ = false;  // Rounds ask different clients by design.

  Evaluated latest_;
  Evaluated reference_;
  std::map<std::string, Visit> visits_;  // The latest, unless the run samples.
  bool complete_ = true;
  int64_t evaluations_ = 0;
  int64_t compared_ = 0;  // Evaluations since the latest restart.
  int64_t lacking_ = 0;   // Evaluations in a row without the needed sites.
  int64_t skipped_ = 0;
  int64_t invalid_ = 0;
  int64_t partly_ = 0;     // Evaluations that were compared on shared sites.
  int64_t restarted_ = 0;  // The round of the latest restart, or 0.
};

}  // namespace parley

#endif  // PARLEY_COMMON_REPORT_SAME_SITES_H_

#include "common/report/same_sites.h"

#include <algorithm>
#include <cmath>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "common/config/goals.h"
#include "common/config/run_queries.h"
#include "common/report/evaluations.h"

namespace parley {
namespace {

// A site that has missed this many evaluations in a row may never return.
constexpr int64_t kMissedEvaluations = 10;
// Reaching a target ends the run for good, so that also waits for this long.
constexpr double kMissedSeconds = 60;
constexpr size_t kNamedSites = 5;

bool HasResult(const ClientEvaluation& site, const std::string& name) {
  return name == "loss"       ? site.loss.has_value()
         : name == "accuracy" ? site.accuracy.has_value()
                              : site.measures.contains(name);
}

bool AnyHasResult(const std::map<std::string, ClientEvaluation>& sites,
                  const std::string& name) {
  return std::ranges::any_of(
      sites, [&](const auto& site) { return HasResult(site.second, name); });
}

}  // namespace

SameSites::SameSites(const v1::RunConfig& config)
    : fraction_(config.cohort().has_fraction() ? config.cohort().fraction()
                                               : 1),
      max_(config.cohort().max()),
      samples_(ChecksIn(config) || config.aggregation().has_fed_buff()) {
  deciding_.insert(RankingMeasure(config).name);
}

SameSites::Evaluated SameSites::EvaluatedOf(const RoundReport& report) {
  Evaluated found;
  found.round = report.round;
  if (!report.test_set.empty() || !report.peers.empty()) return found;
  found.examples = report.evaluated_examples;
  for (const std::string& name : report.evaluators) found.sites[name] = {};
  if (!found.sites.empty() || report.evaluations.size() >= kMaxEvaluations) {
    return found;
  }
  found.by_site = true;
  for (const ClientEvaluation& site : report.evaluations) {
    found.sites[site.client] = site;
  }
  return found;
}

SameSites::Comparison SameSites::Add(const RoundReport& report) {
  latest_ = EvaluatedOf(report);
  samples_ = samples_ || (max_ > 0 && max_ < report.clients) ||
             std::ceil(fraction_ * report.clients) < report.clients;
  ++evaluations_;
  if (samples_ || latest_.sites.empty()) {
    complete_ = true;
  } else {
    for (const auto& [name, site] : latest_.sites) {
      Visit& visit = visits_[name];
      visit.evaluation = evaluations_;
      visit.seconds = report.elapsed_seconds;
      for (const std::string& measure : deciding_) {
        if (HasResult(site, measure)) visit.reported.insert(measure);
      }
    }
    complete_ = std::ranges::all_of(visits_, [&](const auto& visit) {
      const int64_t missed = evaluations_ - visit.second.evaluation;
      return missed == 0 ||
             (missed > kMissedEvaluations &&
              report.elapsed_seconds > visit.second.seconds + kMissedSeconds);
    });
  }
  if (LacksResult()) {
    ++invalid_;
    complete_ = false;
    return {Comparison::kInvalid};
  }
  Comparison comparison =
      ReferenceLacksResult() ? Comparison{Comparison::kRestart} : Compare();
  if (comparison.kind == Comparison::kRestart) {
    restarted_ = report.round;
    compared_ = lacking_ = skipped_ = partly_ = 0;
  }
  ++(comparison.kind == Comparison::kSkip ? skipped_ : compared_);
  if (comparison.shared) ++partly_;
  return comparison;
}

bool SameSites::LacksResult() const {
  for (const std::string& measure : deciding_) {
    if (!AnyHasResult(latest_.sites, measure)) continue;
    for (const auto& [name, site] : latest_.sites) {
      const auto visit = visits_.find(name);
      const auto then = reference_.sites.find(name);
      // A sampled client may be new, but every client has a loss.
      if (!HasResult(site, measure) &&
          ((samples_ && measure == "loss") ||
           (visit != visits_.end() &&
            visit->second.reported.contains(measure)) ||
           (then != reference_.sites.end() &&
            HasResult(then->second, measure)))) {
        return true;
      }
    }
  }
  return false;
}

bool SameSites::ReferenceLacksResult() const {
  for (const std::string& measure : deciding_) {
    if (!AnyHasResult(reference_.sites, measure)) continue;
    for (const auto& [name, site] : latest_.sites) {
      const auto then = reference_.sites.find(name);
      if (then != reference_.sites.end() && HasResult(site, measure) &&
          !HasResult(then->second, measure)) {
        return true;
      }
    }
  }
  return false;
}

SameSites::Comparison SameSites::Compare() {
  if (latest_.sites.empty() || reference_.sites.empty()) return {};
  const bool by_site = latest_.by_site && reference_.by_site;
  size_t present = 0;
  std::vector<ClientEvaluation> now, then;  // Of the sites with the same rows.
  for (const auto& [name, site] : reference_.sites) {
    const auto found = latest_.sites.find(name);
    if (found == latest_.sites.end()) continue;
    ++present;
    if (by_site && found->second.examples == site.examples) {
      now.push_back(found->second);
      then.push_back(site);
    }
  }
  const bool lacks = present < reference_.sites.size();
  const bool adds = present < latest_.sites.size();
  const bool waits = samples_ ? lacks && now.empty() : lacks;
  lacking_ = waits ? lacking_ + 1 : 0;
  if (!lacks && !adds &&
      (by_site ? now.size() == present
               : latest_.examples == reference_.examples)) {
    return {};
  }
  // While a site is away, the model drifts towards the others, so their results
  // alone would favour these rounds. A sample that was never compared with
  // another is not worth waiting for.
  if (waits && lacking_ <= std::min(compared_ - (samples_ ? 1 : 0),
                                    kMissedEvaluations)) {
    return {Comparison::kSkip};
  }
  // The reference may be poor at a site that has not evaluated it.
  if (now.empty() || (adds && !lacks && !samples_)) {
    return {Comparison::kRestart};
  }
  return {Comparison::kCompare,
          std::pair(NumbersOf(MeanOf(now)), NumbersOf(MeanOf(then)))};
}

void SameSites::KeepLatest() { reference_ = latest_; }

std::string SameSites::Reached(const v1::Stop& stop, int64_t round,
                               const Numbers& numbers) const {
  const MeasureKind* const goal = ReachedGoal(stop, numbers);
  if (goal == nullptr || !complete_) return "";
  return absl::StrCat("stop.", goal->name, " was reached in round ", round,
                      Coverage());
}

std::string SameSites::Coverage() const {
  const size_t sites = latest_.sites.size();
  if (sites == 0 || (!samples_ && sites == visits_.size())) return "";
  return samples_ ? absl::StrCat(", evaluated by a sample of the clients (",
                                 sites, ")")
                  : absl::StrCat(", evaluated by ", sites, " of ",
                                 visits_.size(), " sites");
}

std::string SameSites::Caveat() const {
  std::vector<std::string> absent, facts;
  for (const auto& [name, visit] : visits_) {
    if (!samples_ && !reference_.sites.empty() &&
        !reference_.sites.contains(name)) {
      absent.push_back(absent.size() < kNamedSites ? name : "others");
    }
    if (absent.size() > kNamedSites) break;
  }
  if (!absent.empty()) {
    facts.push_back(absl::StrCat("round ", reference_.round,
                                 " was evaluated without ",
                                 absl::StrJoin(absent, ", ")));
  }
  if (restarted_ > 0) {
    facts.push_back(absl::StrCat("the rounds before round ", restarted_,
                                 " were left out, because other sites or rows "
                                 "had evaluated them"));
  }
  if (skipped_ > 0) {
    facts.push_back(absl::StrCat("rounds that lacked a site were left out (",
                                 skipped_, ")"));
  }
  if (invalid_ > 0) {
    facts.push_back(absl::StrCat(
        "rounds in which a site had no finite result were left out (", invalid_,
        ")"));
  }
  for (const std::string& measure : deciding_) {
    if (!AnyHasResult(reference_.sites, measure)) continue;
    const auto lacking = std::ranges::count_if(
        reference_.sites,
        [&](const auto& site) { return !HasResult(site.second, measure); });
    if (lacking == 0) continue;
    facts.push_back(absl::StrCat("its ", measure, " lacks ", lacking, " of ",
                                 reference_.sites.size(),
                                 " sites, which reported no finite one"));
  }
  if (partly_ > 0) {
    facts.push_back(absl::StrCat(
        "rounds with other sites or rows were compared only at the sites that "
        "they shared with the best round (",
        partly_, ")"));
  }
  return absl::StrJoin(facts, "; ");
}

}  // namespace parley

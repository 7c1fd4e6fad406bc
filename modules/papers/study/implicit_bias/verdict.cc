#include "modules/papers/study/implicit_bias/verdict.h"

#include <algorithm>
#include <set>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "modules/papers/study/implicit_bias/findings.h"

namespace parley::implicit_bias {
namespace {

constexpr size_t kMostSentences = 5;
constexpr size_t kMostFailedNames = 3;

std::string FailureSentence(const StudyResults& results) {
  std::vector<std::string> names;  // of those with the first reason
  std::string reason;
  size_t others = 0;
  for (size_t i = 0; i < results.cells.size(); ++i) {
    const CellState& state = results.cells[i].state;
    if (state.kind != CellState::kFailed) continue;
    if (names.empty()) reason = state.reason;
    if (state.reason == reason && names.size() < kMostFailedNames) {
      names.push_back(results.plan->cells[i].name);
    } else {
      ++others;
    }
  }
  if (names.empty()) return "";
  return absl::StrCat(
      "Failed runs: ", absl::StrJoin(names, ", "), " (", reason, ")",
      others > 0 ? absl::StrCat(" and ", others,
                                " more, listed in the report's table of runs")
                 : "",
      "; failed runs are excluded from all results.");
}

}  // namespace

std::string DataSentence(const StudyResults& results) {
  const Arm* const arm = Foremost(results.arms);
  if (arm == nullptr) return "";
  const auto& facts = results.sets[results.cells[arm->cells[0]].set].facts;
  if (!facts.has_value()) return "";
  DirectionFacts shown = *facts;
  std::set<std::string> references;
  for (const StudySet& set : results.sets) {
    if (set.facts.has_value()) references.insert(set.facts->reference);
  }
  if (arm->limit == Limit::kMaxMargin) {
    shown.verdict = "separable with margin " + arm->Range("largest_margin");
  } else if (arm->limit == Limit::kMinimum) {
    shown.verdict = "not separable";
  } else if (arm->limit == Limit::kNone) {
    shown.verdict = "without a reference solution: " + shown.without;
  }
  if (references.size() > 1) {
    absl::StrAppend(&shown.verdict, " for ", arm->cells.size(),
                    " of the seeds; the other seeds are reported separately");
  }
  return SentencesOf(shown)[0];
}

std::vector<std::string> VerdictOf(const StudyResults& results) {
  const std::vector<Arm>& arms = results.arms;
  const auto first = [&arms](const char* claim) {
    return FindingOf(Foremost(arms), arms, claim).words;
  };
  std::vector<std::string> verdict = {
      FailureSentence(results),
      DataSentence(results),
      first("end"),
      first("predictions"),
      first("slope"),
      first("bias"),
      first("local steps"),
      FindingOf(Foremost(arms, Algorithm::kModifiedLocalGd), arms, "rounds")
          .words,
      first("loss")};
  std::erase(verdict, "");
  verdict.resize(std::min(verdict.size(), kMostSentences));
  return verdict;
}

std::vector<std::string> NotesOf(const StudyResults& results) {
  std::vector<std::string> notes = HowToRead();
  const size_t open = results.cells.size() -
                      results.Count(CellState::kFinished) -
                      results.Count(CellState::kFailed);
  if (open > 0) {
    notes.insert(notes.begin(), absl::StrCat(open, " of ", results.cells.size(),
                                             " runs have not finished yet."));
  }
  return notes;
}

std::vector<std::string> HowToRead() {
  return {
      "L is the number of local steps per round, and η is the step size. The "
      "distance between the directions of two weight vectors w and v is ‖w/‖w‖ "
      "− v/‖v‖‖, from 0 (same) to 2 (opposite). Their relative distance is ‖w "
      "− v‖/‖v‖. The loss is the mean of the clients' losses, weighted as in "
      "aggregation; it may differ from the loss on the pooled data. For "
      "FedProx with proximal weight μ, \"step size × steps\" means rounds × (1 "
      "− (1 − ημ)^L)/μ. PPM is the parallel projection method, which averages "
      "the clients' exact solutions.",
      "Brackets, bands and bars are 95 % confidence intervals (Student's t) "
      "for the mean over seeds, not corrected for multiple comparisons. "
      "Distances and ratios use the geometric mean. Differences and ratios are "
      "paired by seed; \"a to b\" is the range over seeds. The seed determines "
      "the partition, the batches and any synthetic data; if the data comes "
      "from a file, the intervals say nothing about other data. A single seed "
      "gives no interval; set implicit_bias.repeats to use more.",
      "Statements from the paper (arXiv 2412.07971) are attributed to it. "
      "Predictions and approximations called ours are not from the paper; we "
      "checked them numerically but have not proved them. Everything else is "
      "measured in these runs."};
}

}  // namespace parley::implicit_bias

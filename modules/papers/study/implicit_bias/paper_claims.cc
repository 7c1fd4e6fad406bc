#include "modules/papers/study/implicit_bias/paper_claims.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "absl/strings/str_cat.h"
#include "modules/papers/study/report/sentence_table.h"

namespace parley::implicit_bias {
namespace {

// A number of the arms that is below `threshold` if the claim is true.
struct ClaimTest {
  const char* number;
  const char* words;
  double threshold;
};

// A finite run cannot show a limit, only that the model still approaches it.
constexpr ClaimTest kStillApproaches = {
    "tenth_ratio",
    "the last 90 % of the rounds multiply the distance to the limit by", 1};
constexpr ClaimTest kReachesLimit = {
    "distance", "the relative distance to the minimum-norm fit is", kExact};

struct PaperClaim {
  const char* claim;
  const char* evidence;
  const char* part;
  Algorithm::KindCase kind;
  ClaimTest test;
  // A further number, of the Foremost arm. It does not affect the verdict.
  const char* number;
  const char* words;
};

// The sources are the abstracts of both versions and the reviews of version 1.
constexpr PaperClaim kPaperClaims[] = {
    {"On separable data, Local-GD converges in direction to the centralized "
     "model, for any number of local steps.",
     "Analysis with a rate (abstract of v2). We could not read the rate or its "
     "conditions.",
     "separable", Algorithm::kLocalGd, kStillApproaches,
     "centralized_steps_gap", "the distance to the centralized direction"},
    {"This also holds for heterogeneous data.",
     "The same analysis (abstract of v2).", "heterogeneity",
     Algorithm::kLocalGd, kStillApproaches, "", ""},
    {"The results extend to Local-SGD.", "A discussion (abstract of v2).",
     "batches", Algorithm::kLocalSgd, kStillApproaches, "", ""},
    {"Modified Local-GD converges in direction to the centralized model.",
     "Analysis and experiments on linear models (abstract of v1), with exact "
     "local solves (reviews). The aggregation rule here is our reconstruction.",
     "modified", Algorithm::kModifiedLocalGd, kStillApproaches, "gap",
     "the distance to the limit"},
    {"It does so with a learning rate independent of the number of local "
     "steps.",
     "Analysis (abstract of v2). The algorithm here is our reconstruction.",
     "steps", Algorithm::kModifiedSteps, kStillApproaches, "exact_distance",
     "the relative distance to the exact solve"},
    {"In overparameterized regression, Local-GD converges exactly to the "
     "centralized model.",
     "Analysis and experiments (abstract of v1), with a different true model "
     "for each client (reviews).",
     "true-models", Algorithm::kLocalGd, kReachesLimit, "", ""},
};

Claim Judge(const PaperClaim& paper, const StudyResults* results) {
  Claim claim = {paper.claim, paper.evidence,
                 absl::StrCat("The study ", paper.part,
                              " is incomplete or did not measure this.")};
  if (results == nullptr ||
      results->Count(CellState::kFinished) < results->cells.size()) {
    return claim;
  }
  const ClaimTest& test = paper.test;
  const auto rank = [&test](const Arm& arm) {
    const Interval of = arm.Of(test.number);
    return std::pair(of.Above(test.threshold), std::fmax(of.high, of.mean));
  };
  const Arm* worst = nullptr;
  int count = 0;
  for (const Arm& arm : results->arms) {
    if (arm.point.kind != paper.kind) continue;
    if (!arm.Has(test.number)) return claim;
    ++count;
    if (worst == nullptr || rank(arm) > rank(*worst)) worst = &arm;
  }
  if (worst == nullptr) return claim;
  const Interval measured = worst->Of(test.number);
  claim.verdict = Claim::IfBelow(measured, test.threshold);
  claim.measurement = absl::StrCat(
      "In the worst of ", count, " settings, ", test.words, " ",
      InWords(measured), " (threshold ", InWords(test.threshold), ").");
  const Arm& first = *Foremost(results->arms, paper.kind);
  if (first.Has(paper.number)) {
    absl::StrAppend(&claim.measurement, " With ", SpelledOut(first.level), ", ",
                    paper.words, " is ", first.Text(paper.number), ".");
  }
  return claim;
}

}  // namespace

std::vector<Claim> PaperClaims(
    const std::map<std::string, StudyResults>& results) {
  std::vector<Claim> claims;
  for (const PaperClaim& paper : kPaperClaims) {
    const auto it = results.find(paper.part);
    claims.push_back(Judge(paper, it == results.end() ? nullptr : &it->second));
  }
  return claims;
}

}  // namespace parley::implicit_bias

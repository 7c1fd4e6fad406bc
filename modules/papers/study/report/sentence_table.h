// Chooses a study's conclusions from a table, which lists for each claim the
// possible conditions on the evidence and the sentence for each.
#ifndef PARLEY_MODULES_PAPERS_STUDY_REPORT_SENTENCE_TABLE_H_
#define PARLEY_MODULES_PAPERS_STUDY_REPORT_SENTENCE_TABLE_H_

#include <set>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "common/base/json.h"
#include "modules/statistics/math/interval.h"

namespace parley {

struct Sentence {
  std::string claim;      // what is asked: "slope"
  std::string condition;  // what was found: "still falling"
  std::string words;
};

// A row of a table. The functions may be lambdas without captures.
template <typename Evidence>
struct SentenceRule {
  const char* claim;
  const char* condition;
  bool (*holds)(const Evidence&);  // null means that it always holds
  std::string (*words)(const Evidence&);
};

// Returns the first row that holds for each claim, if any, in table order.
template <typename Evidence>
std::vector<Sentence> Conclude(absl::Span<const SentenceRule<Evidence>> table,
                               const Evidence& evidence) {
  std::vector<Sentence> sentences;
  std::set<absl::string_view> answered;
  for (const SentenceRule<Evidence>& rule : table) {
    if (answered.contains(rule.claim)) continue;
    if (rule.holds != nullptr && !rule.holds(evidence)) continue;
    answered.insert(rule.claim);
    sentences.push_back({rule.claim, rule.condition, rule.words(evidence)});
  }
  return sentences;
}

// Formats three significant digits ("0.142", "2.5e-13"), or "–" if not finite.
std::string InWords(double x);
// Formats "0.142 [0.12, 0.164]", with more digits if the ends would otherwise
// equal the mean. Formats only the mean if the interval has no ends.
std::string InWords(const Interval& interval);

Json ToJson(const Interval& interval);  // {count, mean, low, high}
Json ToJson(const Sentence& sentence);  // {claim, condition, words}

}  // namespace parley

#endif  // PARLEY_MODULES_PAPERS_STUDY_REPORT_SENTENCE_TABLE_H_

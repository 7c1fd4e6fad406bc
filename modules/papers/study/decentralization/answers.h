// Answers the study's questions from its results, using tables of sentences.
#ifndef PARLEY_MODULES_PAPERS_STUDY_DECENTRALIZATION_ANSWERS_H_
#define PARLEY_MODULES_PAPERS_STUDY_DECENTRALIZATION_ANSWERS_H_

#include <string>
#include <utility>
#include <vector>

#include "modules/papers/study/decentralization/results.h"
#include "modules/papers/study/report/sentence_table.h"

namespace parley::decentralization {

using NamedInterval = std::pair<std::string, Interval>;

// The answer to one claim: "generalisation", "batch", "epochs", "cause",
// "amount" or "sharpness".
struct Answer {
  Sentence sentence;
  std::vector<NamedInterval> evidence = {};
  // True for the first answer to a claim. The study file, not the outcome,
  // decides which that is: the first arm at its largest batch size.
  bool leads = false;
};

std::vector<Answer> AnswersOf(const Results& results);

// Returns the caveats that a reader needs to interpret the answers.
std::vector<std::string> CaveatsOf(const Results& results);

// Formats a difference in accuracy, such as "+0.31 [−0.02, +0.64]".
std::string PointsInWords(const Interval& interval);

}  // namespace parley::decentralization

#endif  // PARLEY_MODULES_PAPERS_STUDY_DECENTRALIZATION_ANSWERS_H_

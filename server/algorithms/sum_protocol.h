// The coordinator's side of a workload that computes its model from sums over
// the sites' rows.
#ifndef PARLEY_SERVER_ALGORITHMS_SUM_PROTOCOL_H_
#define PARLEY_SERVER_ALGORITHMS_SUM_PROTOCOL_H_

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "common/privacy/tally.h"
#include "parley/v1/journal.pb.h"

namespace parley {

struct SumQuestion {
  std::string bytes;  // For Task.question.
  // The name of its secure sum, which must be unique within the round.
  std::string purpose;
  // For each site that gets other bytes. If there is any, the sum also has each
  // site's own answer, so the run must not have a secure sum.
  std::map<std::string, std::string> by_site = {};
};

// The answers to a question.
struct SiteSum {
  int64_t round = 0;
  Tally tally;
  std::map<std::string, Tally> by_site = {};  // See SumQuestion::by_site.
  std::vector<std::string> sites = {};        // Sorted.
  int64_t rows = 0;                           // 0 with privacy.dp.
  double loss = 0;                            // The mean over those rows.
  double noise = 0;  // Its deviation, as a multiple of the clipping norm.
};

// The parameters that a round has changed.
struct ModelChange {
  int64_t first = 0;
  std::vector<double> values;
};

// Where a protocol reports to. It outlives the protocol.
class SumHost {
 public:
  virtual ~SumHost() = default;
  virtual void Warn(std::string text) = 0;
  // Replaces a file in the run's folder.
  virtual void WriteResult(const char* file, std::string text) = 0;
  // Returns the sites that have joined, but are not in the sums.
  virtual std::vector<std::string> LateSites() const = 0;
};

// Lets the sites follow a model step by step, so that no task has to carry it.
class SumHistory {
 public:
  virtual ~SumHistory() = default;
  // Returns the number of steps on which the current question is based.
  virtual int64_t steps() const = 0;
  // Returns those from `first` on, for Task.history.
  virtual std::string From(int64_t first) const = 0;
  // Returns the size of the answer to a round's first question, in words.
  virtual int64_t FirstAnswerWords() const = 0;
};

// Knows which sums it needs and what to make of them, but nothing about lost
// sites, repeats or masks, which are SumProgram's. For each round, that calls
// Restart, then Take for each question until done(), and then Finish. It may
// call Restart again at any point. Pure and thread-compatible.
class SumProtocol {
 public:
  virtual ~SumProtocol() = default;

  // Continues after the checkpoint's round. Returns false if that is damaged.
  virtual bool Restore(const v1::Checkpoint& head) = 0;
  // Saves the rounds that have finished.
  virtual void Save(v1::Checkpoint& head) = 0;
  // Returns the sites of those rounds.
  virtual std::vector<std::string> sites() const = 0;
  // Returns why no further round is needed, or an empty string.
  virtual std::string finished() const = 0;
  // Returns null if each task has the whole model.
  virtual const SumHistory* history() const { return nullptr; }

  // Begins the next round, and forgets the sums that it has taken so far.
  virtual void Restart() = 0;
  virtual bool done() const = 0;
  // If done(), the question only names the model for an evaluation.
  virtual SumQuestion Question() const = 0;
  // Returns an error unless an answer, or a sum of them, fits the question.
  virtual absl::Status Check(const v1::Tally& answer) const = 0;
  // An error ends the run, and must not change what Save writes.
  virtual absl::Status Take(SiteSum sum) = 0;
  // `sites` and `rows` are those of each of the round's sums.
  virtual ModelChange Finish(const std::vector<std::string>& sites,
                             int64_t rows) = 0;
};

}  // namespace parley

#endif  // PARLEY_SERVER_ALGORITHMS_SUM_PROTOCOL_H_

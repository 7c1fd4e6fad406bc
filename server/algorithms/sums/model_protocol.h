// A sum protocol that computes a model, round by round.
#ifndef PARLEY_SERVER_ALGORITHMS_SUMS_MODEL_PROTOCOL_H_
#define PARLEY_SERVER_ALGORITHMS_SUMS_MODEL_PROTOCOL_H_

#include <cstdint>
#include <string>
#include <vector>

#include "parley/v1/journal.pb.h"
#include "server/algorithms/sums/sum_protocol.h"
#include "server/registry/registry.h"

namespace parley {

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

// Each round calls Restart, asks the questions, and calls Finish. It may call
// Restart again at any point. If Take fails, it must not change what Save
// writes. Once done(), Question only names the model for an evaluation.
class ModelProtocol : public SumProtocol {
 public:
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
  // `sites` and `rows` are those of each of the round's sums.
  virtual ModelChange Finish(const std::vector<std::string>& sites,
                             int64_t rows) = 0;
};

}  // namespace parley

#endif  // PARLEY_SERVER_ALGORITHMS_SUMS_MODEL_PROTOCOL_H_

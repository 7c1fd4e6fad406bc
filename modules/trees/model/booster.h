// The coordinator's side of model.trees: which sums it needs from the sites,
// and what it makes of them.
#ifndef PARLEY_MODULES_TREES_MODEL_BOOSTER_H_
#define PARLEY_MODULES_TREES_MODEL_BOOSTER_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/types/span.h"
#include "common/privacy/tally.h"
#include "modules/trees/model/bin_edges.h"
#include "modules/trees/model/grower.h"
#include "modules/trees/model/settings.h"
#include "parley/v1/trees.pb.h"

namespace parley {

// For each round, call Restart, then Take with the sum of the same sites'
// answers to each question until done(), and then Finish. The first round
// begins by finding the bins. After an error, only Restart may follow.
// Thread-compatible.
class Booster {
 public:
  // The parameters that a round has changed.
  struct Change {
    int64_t first;
    std::vector<double> values;
  };

  explicit Booster(TreeSettings settings);
  Booster(const Booster&) = delete;
  Booster& operator=(const Booster&) = delete;

  // Continues from a serialized state(). Returns false if that is damaged.
  bool Restore(const std::string& saved);
  // Describes the rounds that have finished.
  const v1::TreesState& state() const { return state_; }
  int64_t rounds() const;
  // Returns whether the history is too long for another round.
  bool full() const { return state_.ByteSizeLong() > kMaxHistoryBytes; }
  // Returns the words of a round's first histograms, once there are bins.
  int64_t RootWords() const;

  // Begins the next round, and forgets the sums that it has taken so far.
  void Restart();
  int sums_taken() const { return sums_taken_; }  // Since Restart.
  bool done() const { return words_ == 0; }

  // Returns a serialized TreeQuestion, which asks for no sums if done().
  const std::string& question() const { return question_; }
  int64_t words() const { return words_; }  // Of its answer.
  // Returns the number of steps on which the question is based.
  int64_t steps() const { return state_.steps_size(); }
  // Returns a serialized TreeHistory with those from `first` on.
  std::string HistoryFrom(int64_t first) const;

  // Returns InvalidArgument unless an answer has the entries that are needed.
  absl::Status CheckAnswer(const v1::Tally& answer) const;
  // Returns OutOfRange if the sums of so many rows with this mean loss could
  // overflow. `sum` is needed only with weights.
  absl::Status CheckRange(double rows, double loss,
                          const Tally& sum = {}) const;
  // Returns the bytes that hold each number of the round's further sums, given
  // the same facts about one of its sums. They hold only for the rows that the
  // bins were found from.
  uint32_t SumBytes(double rows, double loss, const Tally& sum) const;
  // Returns InvalidArgument unless all features of each histogram in `sum` have
  // the same totals. They differ if other rows have exceeded SumBytes.
  absl::Status CheckTotals(const Tally& sum) const;
  // Takes the sum of valid answers. `noise` is as in Grower::Take. Returns
  // InvalidArgument if the sums contradict each other or need too many bins.
  absl::Status Take(const Tally& sum, double noise = 0);

  // Adds the round's trees to the state. `rows` is 0 if it is not known.
  Change Finish(absl::Span<const std::string> sites, int64_t rows);

 private:
  absl::Status TakeTargets(const Tally& sum);
  void StartPrivately();
  void SetClassWeights(absl::Span<const int64_t> class_rows);
  void AddStep(std::string step);
  void StartGrowing();
  void Ask();

  const TreeSettings settings_;
  v1::TreesState state_;
  std::string digest_;  // Of the state's steps.
  v1::TreeStart start_;
  // At most one of these is at work.
  std::optional<EdgeFinder> edges_;
  std::unique_ptr<Grower> grower_;
  int64_t binned_rows_ = 0;  // Those that `edges_` counts.
  int sums_taken_ = 0;
  std::string question_;
  int64_t words_ = 0;
};

}  // namespace parley

#endif  // PARLEY_MODULES_TREES_MODEL_BOOSTER_H_

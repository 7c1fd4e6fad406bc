// Evaluates a peer's own models and the peers' average on data.test and on its
// held-out rows, beside the rounds.
#ifndef PARLEY_CLIENT_PROGRAM_PEER_EVALUATOR_H_
#define PARLEY_CLIENT_PROGRAM_PEER_EVALUATOR_H_

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "client/gossip/gossip_driver.h"
#include "client/sdk/trainer.h"
#include "common/base/executor.h"
#include "common/base/mutex.h"
#include "common/model/parameters.h"
#include "common/setup/central_evaluator.h"
#include "parley/v1/run.pb.h"

namespace parley {

// What a peer tells goes through here, so that it stays in order while rounds
// go on. Thread-safe; the destructor waits for what is under way.
class PeerEvaluator {
 public:
  // Empty where there was no evaluation.
  struct Findings {
    std::map<std::string, double> test_set = {};  // as CentralEvaluator
    std::vector<int64_t> confusion = {};          // likewise
    std::optional<TrainResult> held_out = {};
  };

  // `config` is filled and checked, its facts stated. `trainer`, which has the
  // held-out rows, is borrowed, and `client` the name that it knows. `work`
  // does the evaluations, one at a time. If the run `evaluates_average`, the
  // held-out rows are used for that alone.
  PeerEvaluator(v1::RunConfig config, std::string client, Trainer* trainer,
                Executor* work, bool evaluates_average);

  // Whether evaluation.every names the round and there is something to evaluate
  // on at all.
  bool Evaluates(int64_t round) const;
  bool evaluates() const {
    return config_.evaluation().test_set() || config_.evaluation().held_out();
  }

  // On `work`, in the order of the calls: evaluates a copy of the round's
  // `model`, where there is one, and calls `tell`. Where evaluating is slower
  // than the rounds, models that would pile up are let go. If an evaluation
  // follows the round, all this waits for OnAverage, whose model may be null.
  using Callback = absl::AnyInvocable<void(Findings own,
                                           std::optional<Findings> average) &&>;
  void Tell(const GossipRound& round, std::optional<ParameterVector> model,
            Callback tell);
  void OnAverage(std::shared_ptr<const ParameterVector> average);
  // After all that, to call these from.
  void Post(Closure f) { sequence_.Post(std::move(f)); }

  // Within what Post posted. Without what data.test would tell where it cannot
  // be read here, and held-out rows where there are none; the log says so once.
  // `on_held_out`: not on data.test alone.
  Findings Evaluate(int64_t round, const ParameterVector& model,
                    bool on_held_out = true);

  bool is_evaluating() const { return waiting_ > 0; }
  // What waits is told without an evaluation.
  void Stop() { stopped_ = true; }

 private:
  struct Pending {
    int64_t round = 0;
    std::optional<ParameterVector> model;
    Callback tell;
  };

  const v1::RunConfig config_;
  const bool evaluates_average_;
  Pending pending_;  // Used only on the node's sequence.
  const std::string client_;
  Trainer* const trainer_;
  std::atomic<bool> stopped_ = false;
  std::atomic<int> waiting_ = 0;  // models
  // Of the sequence.
  std::unique_ptr<CentralEvaluator> evaluator_;
  bool tried_ = false;
  bool has_rows_ = true;
  std::atomic<bool> said_ = false;

  Sequence sequence_;  // last: goes first
};

}  // namespace parley

#endif  // PARLEY_CLIENT_PROGRAM_PEER_EVALUATOR_H_

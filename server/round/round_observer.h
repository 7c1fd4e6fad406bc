// Watches the rounds of a run without deciding anything about them.
#ifndef PARLEY_SERVER_ROUND_ROUND_OBSERVER_H_
#define PARLEY_SERVER_ROUND_ROUND_OBSERVER_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "common/base/executor.h"
#include "common/base/log.h"
#include "common/model/parameters.h"
#include "common/report/round_report.h"
#include "parley/v1/admin.pb.h"
#include "parley/v1/journal.pb.h"
#include "server/strategies/update_view.h"

namespace parley {

using OnDone = std::function<void(const absl::Status&)>;

// What the driver does for its observers. Call it on the driver's sequence,
// where the `done` callbacks run too.
class ObserverHost {
 public:
  virtual ~ObserverHost() = default;
  virtual void Say(LogLevel level, std::string text) = 0;
  // Runs `job` on the compute lane. Without `done`, it may wait for a later
  // job.
  virtual void Compute(Closure job, Closure done) = 0;
  // Runs `write` in order with the run's other files, and keeps the model
  // unchanged meanwhile. Without `done`, an error fails the run.
  virtual void Write(std::function<absl::Status()> write, OnDone done) = 0;
  // Jobs and writes may call this too.
  virtual const ParameterVector& model() const = 0;
};

// Every hook is optional, and runs on the driver's sequence unless noted.
class RoundObserver {
 public:
  virtual ~RoundObserver() = default;

  // If this returns what the observer prepares, the first round waits for
  // Prepare and every commit waits for Measure.
  virtual std::string Preparation() const { return ""; }
  virtual void Prepare(const OnDone& done) { done(absl::OkStatus()); }
  // On the compute lane: an update is added to the round's aggregate.
  virtual void OnUpdate(int64_t /*round*/, const UpdateView&) {}
  // Adds to `findings`, which go into the round's record.
  virtual void Measure(int64_t /*round*/, bool /*model_changed*/,
                       v1::RoundCommitted* /*findings*/, const OnDone& done) {
    done(absl::OkStatus());
  }
  virtual void OnCommit(const v1::RoundCommitted&, const RoundReport&) {}
  // On the file lane, before and after a checkpoint is written.
  virtual absl::Status BeforeCheckpoint() { return absl::OkStatus(); }
  virtual void AfterCheckpoint() {}
  virtual void Describe(v1::RunStatus&) const {}
  // The round that would be the run's result now, or 0 for the last one.
  virtual int64_t ChosenRound() const { return 0; }
  virtual void OnEnd() {}
  // Makes running jobs end soon. Thread-safe.
  virtual void Cancel() {}
};

using Observers = std::vector<std::unique_ptr<RoundObserver>>;

}  // namespace parley

#endif  // PARLEY_SERVER_ROUND_ROUND_OBSERVER_H_

// The runs that a host knows.
#ifndef PARLEY_SERVER_HOST_PARTS_RUN_TABLE_H_
#define PARLEY_SERVER_HOST_PARTS_RUN_TABLE_H_

#include <deque>
#include <string>
#include <utility>

#include "absl/status/statusor.h"
#include "server/host/parts/hosted_run.h"

namespace parley {

// Owns the runs' records, in the order of submission. Not thread-safe: the
// host's mutex guards it.
class RunTable {
 public:
  static constexpr int kMaxEnded = 1000;

  const std::deque<RunPtr>& all() const { return runs_; }
  int Count(RunStage stage) const;
  // Returns null if there is no such run.
  RunPtr Find(const std::string& name) const;
  // Returns the run that StatusRequest.run means by `name`, or NotFound.
  absl::StatusOr<RunPtr> Choose(const std::string& name) const;

  void Add(RunPtr run) { runs_.push_back(std::move(run)); }
  void Erase(const RunPtr& run) { std::erase(runs_, run); }
  // Erases the oldest ended runs beyond kMaxEnded, unless they have a driver.
  void Trim();

  // Once the host shuts down, no run is added or started, and no client joins.
  void Close() { closed_ = true; }
  bool closed() const { return closed_; }

 private:
  std::deque<RunPtr> runs_;
  bool closed_ = false;
};

}  // namespace parley

#endif  // PARLEY_SERVER_HOST_PARTS_RUN_TABLE_H_

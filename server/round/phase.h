// One phase of a round: tasks for some clients, and the rule for which of their
// answers count.
#ifndef PARLEY_SERVER_ROUND_PHASE_H_
#define PARLEY_SERVER_ROUND_PHASE_H_

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "server/round/task_table.h"

namespace parley {

// After each event, the flow calls Pump and then looks at verdict(). A phase
// must be closed or abandoned before it is destroyed, unless the whole machine
// is. Not thread-safe.
class Phase : protected TaskTable::Listener {
 public:
  enum class Verdict { kOpen, kComplete, kTooFew };

  // A client is hopeless after this many failures in a row. With their
  // back-off, they take a minute and a half.
  static constexpr int kMaxFailures = 8;
  // How long lost clients are waited for once all others are done.
  static constexpr absl::Duration kPatience = absl::Minutes(1);

  TaskTable& tasks() { return tasks_; }
  const TaskTable& tasks() const { return tasks_; }
  const step::RunPhase& spec() const { return tasks_.spec(); }

  virtual void Pump() = 0;
  virtual absl::Time NextTimer() const = 0;
  virtual Verdict verdict() const = 0;
  // Folds the answers that count, and appends the outcomes to `record`.
  virtual void Close(v1::RoundCommitted& record) = 0;
  // Ends all tasks without counting any, and appends the outcomes to `record`.
  virtual void Abandon(absl::string_view reason,
                       v1::RoundCommitted& record) = 0;
  // Tells the clients whose answers counted. Call it after Close.
  virtual void TellCounted() = 0;

  // Whether no answer is good, and every client has failed kMaxFailures times.
  bool Hopeless() const;
  // Returns the clients that have failed kMaxFailures times.
  std::vector<std::string> Failing() const;
  // Whether no client is working on a task, other than hopeless ones.
  virtual bool Idle() const;
  bool IsBusy(const Client& client) const;
  // Whether there has been no space for a client's update kMaxFailures times.
  bool out_of_space() const { return out_of_space_; }
  // As in PhaseOutcome.
  const std::map<std::string, std::string>& refusals() const {
    return refusals_;
  }

  struct Counts {
    int32_t asked;
    int32_t answered;
    int32_t needed;
    int32_t awaited;  // The number of additional clients required.
  };
  virtual Counts counts() const = 0;
  // Returns how many further clients would get a task if they registered now.
  virtual int32_t Vacancies() const { return 0; }
  // When the phase will continue without the missing clients.
  virtual absl::Time continues_at() const { return absl::InfiniteFuture(); }
  // Whether the round proceeds then. If not, its program decides what follows.
  virtual bool proceeds() const { return true; }
  void DescribeClients(v1::RunStatus& status) const;
  virtual std::string WaitsFor() const;

 protected:
  using State = TaskTable::State;
  using Slot = TaskTable::Slot;
  static constexpr size_t kMaxNamed = 5;  // Clients in one message.

  Phase(step::RunPhase spec, RoundContext* context)
      : context_(*context), tasks_(std::move(spec), context, this) {}

  RoundContext& context() const { return context_; }
  const PhasePolicy& policy() const { return spec().policy; }
  std::string Describe(const Slot& slot) const;
  void RefuseForSpace(size_t i);
  // Ends the task and returns true if the program considers its failure final.
  bool TakeRefusal(size_t i, const v1::TaskFailed& failure);
  void ForgetRefusals() { refusals_.clear(); }

 private:
  RoundContext& context_;
  TaskTable tasks_;
  bool out_of_space_ = false;
  std::map<std::string, std::string> refusals_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_ROUND_PHASE_H_

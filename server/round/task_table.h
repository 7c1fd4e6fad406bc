// The tasks of one phase: sending them, validating the answers, and following
// each client through failures, disconnections and restarts.
#ifndef PARLEY_SERVER_ROUND_TASK_TABLE_H_
#define PARLEY_SERVER_ROUND_TASK_TABLE_H_

#include <array>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "server/round/round_context.h"
#include "server/round/round_program.h"

namespace parley {

// The table does not decide which answers count; its listener does. Clients are
// reported to it after the registry has changed. Not thread-safe.
class TaskTable final : private TransferScheduler::Listener {
 public:
  enum class State {
    kHeld,       // Gets its task once it is connected and its back-off is over.
    kAsked,      // Has its task.
    kAnnounced,  // Has answered, but its payloads are still to come.
    kComplete,
    kFailed,
    kFree,
  };
  struct Slot {
    std::string client;
    State state = State::kFree;
    std::optional<State> lost_in;  // The state to resume if the client returns.
    bool closed = false;           // It has failed for good.
    bool excused = false;
    bool with_chunks = false;  // The answer may contain its chunks.
    bool downloads = false;    // The task did not bring the model with it.
    // If the task has a chain of coded steps: where it starts, and its size.
    std::optional<int64_t> base_version;
    uint64_t chain_bytes = 0;
    // If it is not empty, these fragments are sent in place of the model.
    google::protobuf::RepeatedPtrField<v1::Payload> fragments;
    bool reported_missing = false;         // See TaskFailed.model_missing.
    std::shared_ptr<const v1::Task> task;  // Shared by the tasks of one round.
    std::optional<SharedBytes> message;    // The body of a MESSAGE task.
    int32_t attempt = 1;
    uint64_t incarnation = 0;  // Of the client that was asked.
    // How often the model changed before the client could download it.
    int32_t missed_models = 0;
    absl::Time asked_at;
    std::string reason;  // Of the latest failure.
    v1::Cause::Code cause =
        v1::Cause::OTHER;  // It applies if there is a reason.
    bool left = false;     // With CLIENT_GONE: the client was not lost.
    std::optional<double> progress;
    v1::UpdateReady answer;
    TransferScheduler::Lane lane;
  };

  // It may call back into the table.
  class Listener {
   public:
    virtual ~Listener() = default;
    virtual void OnComplete(size_t slot) = 0;
    virtual void OnFailed(size_t slot) = 0;
    // A client has registered that has no slot, or a failed one.
    virtual void OnAvailable(Client& client, std::optional<size_t> slot) = 0;
    // The slot's upload is waiting for staging space.
    virtual void OnStarved(size_t slot) = 0;
    // Returns true if the listener has dealt with the failure instead.
    virtual bool Excuse(size_t, Client&, const v1::TaskFailed&) {
      return false;
    }
  };

  TaskTable(step::RunPhase spec, RoundContext* context, Listener* listener);

  void OnRegistered(Client& client, Admission::Kind kind);
  void OnDisconnected(const Client& client);
  // A `lost` client may still be working. If it returns before its slot is
  // closed, its work counts.
  void OnGone(const std::string& name, absl::string_view reason, bool lost);
  void OnUpdateReady(Client& client, v1::UpdateReady update);
  void OnTaskFailed(Client& client, const v1::TaskFailed& failure);
  void OnProgress(const v1::TaskProgress& progress);
  void OnDownloadRequested(TransferId transfer,
                           const v1::DownloadRequest& request);
  void OnUploadRequested(TransferId transfer, const v1::TaskId& task);
  // Sends the tasks whose back-off is over.
  void Pump();
  absl::Time NextTimer() const;

  // Gives the client a task in a new slot.
  void Add(const std::string& client);
  // Gives the client a MESSAGE task of its own, and returns its slot. If the
  // client has a slot, that must be folded or closed, and is used again.
  size_t Assign(const std::string& client, v1::Task task, SharedBytes body);
  // Starts the slot's task again, as a new attempt.
  void Restart(size_t i);
  // Fails the slot and blames its client.
  void Refuse(size_t i, const absl::Status& error);
  // Stops waiting for the client of a failed slot.
  void Close(size_t i);
  // Ends a task without blame, and without calling the listener.
  void Cancel(size_t i, absl::string_view reason);
  // Frees the slot's staging space. Its client has to upload again.
  void Evict(size_t i);
  // Hands a complete slot's payloads to the aggregators.
  void Fold(size_t i, double scale = 1);
  void TellCounted(size_t i);
  // Makes a failed or folded slot available to Add.
  void Free(size_t i);

  // The model is about to change: no task is sent and no download starts until
  // Resume, which names the next round's task.
  void Hold();
  void Resume(step::RunPhase spec);

  const step::RunPhase& spec() const { return spec_; }
  size_t size() const { return slots_.size(); }
  Slot& operator[](size_t i) { return slots_[i]; }
  const Slot& operator[](size_t i) const { return slots_[i]; }
  // Returns the client's latest slot.
  std::optional<size_t> Find(absl::string_view client) const;
  v1::TaskId IdOf(size_t i) const;
  v1::TaskOutcome OutcomeOf(size_t i) const;
  int32_t complete() const { return Count(State::kComplete); }
  int32_t open() const {
    return Count(State::kHeld) + Count(State::kAsked) +
           Count(State::kAnnounced);
  }
  // The number of failures and refusals of clients that were registered.
  int64_t failures() const { return failures_; }
  const std::string& last_failure() const { return last_failure_; }
  v1::Cause::Code last_cause() const { return last_cause_; }
  int64_t progress_reports() const { return progress_reports_; }

 private:
  void OnUploaded(size_t i) override;
  void OnUploadRefused(size_t i, const absl::Status& error) override {
    Refuse(i, error);
  }
  void OnNoSpace(size_t i) override { listener_.OnStarved(i); }

  int32_t Count(State state) const {
    return counts_[static_cast<size_t>(state)];
  }
  void SetState(Slot& slot, State state);
  // Returns the slot whose current attempt has this id.
  std::optional<size_t> Match(const v1::TaskId& task) const;
  v1::Task TaskFor(size_t i) const;
  size_t NewSlot(const std::string& client);
  void AskOrHold(size_t i);
  void PlanTransfers(size_t i, const Client& client);
  // Nothing travels inline unless this is the `first` time.
  void Send(size_t i, const Client& client, bool first);
  // Records that the client holds the model of the slot's task.
  void NoteHeld(const Slot& slot);
  absl::Status Check(const Slot& slot, v1::UpdateReady& update) const;
  void Fail(size_t i, absl::string_view reason, v1::Cause::Code cause,
            bool lost = false);
  void TakeBack(Slot& slot);
  void Reset(Slot& slot);

  RoundContext& context_;
  TransferScheduler& transfers_;
  Listener& listener_;
  step::RunPhase spec_;
  std::shared_ptr<const v1::Task> task_;
  bool holding_ = false;

  std::deque<Slot> slots_;  // A deque, because lanes must not move.
  std::vector<size_t> free_;
  absl::flat_hash_map<std::string, size_t> slot_of_;
  std::array<int32_t, static_cast<size_t>(State::kFree) + 1> counts_ = {};
  std::set<std::pair<absl::Time, size_t>> due_;
  int64_t failures_ = 0;
  std::string last_failure_;
  v1::Cause::Code last_cause_ = v1::Cause::OTHER;
  int64_t progress_reports_ = 0;
};

}  // namespace parley

#endif  // PARLEY_SERVER_ROUND_TASK_TABLE_H_

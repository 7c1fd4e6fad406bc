// Records all that the clients of private runs send, whether or not it arrives,
// as a coordinator that never forgets could.
#ifndef PARLEY_TESTS_FAULTS_EAVESDROPPER_H_
#define PARLEY_TESTS_FAULTS_EAVESDROPPER_H_

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "common/privacy/shamir.h"
#include "tests/faults/farm_trainer.h"
#include "tests/faults/schedule.h"
#include "tests/faults/virtual_network.h"

namespace parley {

// What was sent under one roster of a secure sum.
struct HeardSum {
  struct Term {
    v1::UpdateReady answer;
    std::map<uint32_t, std::string> payloads;  // By their index.
    const void* memory;  // Whatever keeps the client's state.
    Training training;  // Only the test knows it. It is empty if there is none.
  };

  // Returns whether a threshold of clients have sent their shares, or all have
  // answered a follow-up sum.
  bool opened() const {
    return follows_up() ? holders.size() == survivors.size()
                        : 3 * holders.size() > 2 * roster.size();
  }
  bool follows_up() const { return task.secure().mask().follow_up() > 0; }

  v1::Roster roster;
  v1::Task task;                      // One that asked for a masked answer.
  std::map<std::string, Term> terms;  // By client.
  std::set<std::string> survivors;
  std::set<uint32_t> holders;
  std::vector<KeyShares> shares;  // By their owner's index.
};

// The methods that return a status return an error if
//  - a message has a row count, a loss, or a number that is not masked;
//  - a client masks two different answers with the same keys;
//  - shares of both secrets of one client's keys have been sent.
class Eavesdropper {
 public:
  explicit Eavesdropper(bool state_folders) : state_folders_(state_folders) {}

  // These two return the step that the message is part of, if any.
  std::optional<SumStep> OnReceive(const VirtualPort& port,
                                   const v1::ServerMessage& message);
  std::optional<SumStep> StepOf(const VirtualPort& port,
                                const v1::ClientMessage& message) const;

  void OnTrained(const VirtualPort& port, const std::string& run,
                 Training training);
  absl::Status OnSend(const VirtualPort& port,
                      const v1::ClientMessage& message);
  absl::Status OnChunk(const VirtualPort& port, const v1::TaskId& task,
                       const ChunkView& chunk);

  // Returns an error if two sums of one model and purpose can be opened that
  // have different survivors or, within one round, different results. Only a
  // client that has lost its state may change a result, through SCAFFOLD or new
  // noise: it has also lost its record of the first sum, and so cannot refuse
  // the second. In a `fleet`, sums without a common survivor are allowed.
  absl::Status CheckOpenedSums(bool repeatable, bool fleet = false) const;

  bool IsMasked(const VirtualPort& port, const v1::TaskId& task) const {
    return TaskOf(port, task)->has_secure();
  }
  // Returns what tells the message's noised update from others, or nothing if
  // it has none. A masked update's noise depends on its task and its sum's
  // clients.
  std::string NoiseOf(const VirtualPort& port,
                      const v1::ClientMessage& message) const;

  const std::map<std::string, HeardSum>& sums() const { return sums_; }

 private:
  using Key = std::pair<const VirtualPort*, std::string>;

  const v1::Task* TaskOf(const VirtualPort& port, const v1::TaskId& id) const;
  absl::Status OnMasked(const VirtualPort& port, const v1::Task& task,
                        const v1::UpdateReady& answer);
  absl::Status OnShares(const v1::Task& task, const v1::SecureAnswer& answer);

  const bool state_folders_;
  std::map<Key, v1::Task> tasks_;    // By their id.
  std::map<Key, Training> trained_;  // The latest, by run.
  // By their roster's id, and the number of a follow-up sum.
  std::map<std::string, HeardSum> sums_;
  // These two are by the owner's mask key: whether it is being unmasked as a
  // survivor, and what each holder has sent.
  std::map<std::string, bool> survived_;
  std::map<std::string, std::map<std::string, std::string>> released_;
};

}  // namespace parley

#endif  // PARLEY_TESTS_FAULTS_EAVESDROPPER_H_

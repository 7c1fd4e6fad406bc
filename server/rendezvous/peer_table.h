// The peers of a gossip run, from their registration to their end, and the
// membership epochs that they take part in.
#ifndef PARLEY_SERVER_RENDEZVOUS_PEER_TABLE_H_
#define PARLEY_SERVER_RENDEZVOUS_PEER_TABLE_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "parley/v1/admin.pb.h"
#include "parley/v1/coordinator.pb.h"

namespace parley {

struct PeerEntry {
  std::string name;
  std::string address;  // empty: it does not listen yet
  uint64_t incarnation = 0;
  std::optional<int32_t> part;
  int64_t since = 0;    // the epoch with which it came in
  bool joined = false;  // came in later, and told of a round with some of ω
  bool lost = false;    // its lease is over, it left, or was started anew
  std::string reason;   // why
  // What is known of its process. One that another has replaced may still live,
  // and take its name back.
  enum Process { kMayLive, kReplaced, kLeft } process = kMayLive;
  std::optional<v1::PeerDone> done;

  bool connected = false;  // It has a session with this coordinator.
  bool declined = false;   // Nobody waits for its return.
  absl::Time heard_at =
      absl::InfinitePast();  // Its arrival, or its latest message.
  absl::Time lost_at = absl::InfinitePast();
  v1::PeerStatus status;
  // The status is from the journal, which does not list the checkpoints.
  bool status_is_recorded = false;
  std::optional<v1::PeerCheckpoint> resumes_from;
  std::optional<int64_t> awaits_verdict;  // on that round

  bool keeps_checkpoints() const { return status.keeps_checkpoints(); }
  bool has_checkpoints() const { return status.checkpoint_size() > 0; }
  // One that joins has none before its first round.
  bool has_model() const { return since == 0 || joined; }
};

// Not thread-safe.
class PeerTable {
 public:
  // So many epochs are remembered.
  static constexpr size_t kMaxEpochs = 100;
  static constexpr int kMaxLosses = 10;

  // Of a run of `peers` peers; `membership`, and the rounds that all have told
  // of, where it has begun. Where it
  // `stays` there are no epochs to come: a process takes the place of an
  // earlier one of its name as it is, as long as nobody is done.
  PeerTable(int peers, bool stays,
            const std::optional<v1::Membership>& membership,
            int64_t told_rounds);

  // Of the present epoch; before the beginning: that it needs.
  int peers() const;
  bool begun() const { return begun_; }
  // Whether there is room for a peer of that name.
  bool Takes(const std::string& name) const;

  enum class Change {
    kNone,
    kMoved,  // A member has another address.
    kWaits,  // to be taken in by another epoch
  };
  // A client registered.
  Change Register(const v1::Register& request, std::optional<int32_t> part,
                  absl::Time time);
  // Returns the process that has registered last under this name, or null.
  PeerEntry* Find(const std::string& name);
  // Before the run begins, a peer gets another part. It is not ready until it
  // has loaded that part and registers again.
  void ChangePart(const std::string& name, int32_t part);
  // If the list of peers `stays`, takes back those that a final average has
  // gone without, because they could not join a resumed run.
  void RestoreFirstMembers();
  // Before the beginning it is forgotten, later noted. It may come back.
  void Lose(const std::string& name, const std::string& reason, absl::Time now);

  // Where all are there: gives each its index, by part or by name, and begins
  // epoch 0.
  bool Begin();
  // The next epoch. Whoever is not among `members` is gone; those that wait and
  // are among them come in with it.
  void Advance(std::vector<PeerEntry> members, int64_t first_round);
  // An epoch in which all `members` start again after the round of `cut`. If
  // that is `exact`, they keep its graph.
  void Resume(std::vector<PeerEntry> members, const v1::PeerCheckpoint& cut,
              bool exact);
  // Returns the membership as the journal has it.
  v1::Membership membership() const;
  // It grows whenever membership() may have changed.
  int64_t revision() const { return revision_; }
  int64_t graph_epoch() const { return graph_epoch_.value_or(epoch_); }
  int64_t epoch() const { return epoch_; }
  // Peers are told so with the membership. 0: after all rounds.
  void EndAfter(int64_t round, std::string reason = "", bool stopped = false);
  const v1::Membership::Notes& notes() const { return notes_; }
  // Records for the run's result what a restart has cost.
  void NoteLoss(int64_t round, std::string text);
  int64_t last_round() const { return last_round_; }

  // By index; of a run that has begun.
  std::vector<PeerEntry>& entries() { return entries_; }
  const std::vector<PeerEntry>& entries() const { return entries_; }
  int IndexOf(const std::string& name) const;  // -1: no member
  // That listen and want to be taken in, in the order in which they came.
  const std::vector<PeerEntry>& waiting() const { return waiting_; }
  bool Waits(const std::string& name) const;  // is one of those
  // That were dropped and are not back: the reason, by name.
  const std::map<std::string, std::string>& gone() const { return gone_; }

  // By index; null: that epoch is not known (any more).
  const std::vector<std::string>* NamesIn(int64_t epoch) const;
  // The members of the epoch that `round` belongs to, as far as is known.
  std::vector<std::string> MembersOf(int64_t round) const;
  // The first round that waits for this member.
  int64_t FirstRoundOf(const PeerEntry& entry) const;
  // Whether what the client tells of the round counts: not what a peer has done
  // beside the others, in an epoch that they had left without it.
  bool Counts(const std::string& name, const v1::PeerReport& report) const;

  // Peers that listen and can train.
  int ready() const;
  std::vector<std::string> ReadyNames() const;
  int done() const;
  int lost() const;  // and not done
  // Whether any that is not lost has the model.
  bool AnyHasModel() const;
  // The best that can be said of a process that has it.
  PeerEntry::Process BestWithModel() const;

 private:
  struct Epoch {
    int64_t first_round;
    std::vector<std::string> names;
  };

  void Note(int64_t first_round);  // the present epoch

  const int planned_;
  const bool stays_;
  bool begun_ = false;
  int64_t epoch_ = 0;
  int64_t revision_ = 0;
  std::optional<int64_t> graph_epoch_;
  int64_t last_round_ = 0;
  v1::Membership::Notes notes_;
  std::map<std::string, PeerEntry> gathering_;
  std::vector<PeerEntry> entries_;
  std::map<std::string, int> index_of_;
  std::vector<PeerEntry> waiting_;
  std::map<std::string, std::string> gone_;
  std::map<int64_t, Epoch> epochs_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_RENDEZVOUS_PEER_TABLE_H_

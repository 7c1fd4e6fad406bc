// What a journal says of its run: for replay, and for taking it up again.
#ifndef PARLEY_SERVER_STORE_RECORDED_RUN_H_
#define PARLEY_SERVER_STORE_RECORDED_RUN_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "parley/v1/journal.pb.h"
#include "server/store/journal.h"

namespace parley {

struct RecordedRound {
  v1::RoundOpened opened;
  std::optional<v1::RoundCommitted> committed;
  // The clients whose updates counted, in the order of aggregation.
  std::vector<v1::CohortMember> counted;
};

struct RecordedRun {
  v1::RunOpened opened;                      // of the latest start
  std::map<int64_t, RecordedRound> rounds;   // those that hold, by number
  std::optional<v1::RunEnded> ended;         // of the latest start
  std::optional<v1::Membership> membership;  // of a gossip run: the latest
  int64_t committed_rounds = 0;
};

// A round opened again takes back what was said of it and of later ones.
// InvalidArgument: no run was opened, or a round was committed unopened.
absl::StatusOr<RecordedRun> RecordedRunOf(
    absl::Span<const v1::JournalRecord> records);

// Of a run's folder. As ReadJournal and RecordedRunOf.
absl::StatusOr<RecordedRun> ReadRecordedRun(const std::string& folder);
// The same without `rounds`, in memory that does not grow with them.
absl::StatusOr<RecordedRun> ReadRunWithoutRounds(const std::string& folder);

// What a journal says beside its rounds.
struct RunOutline {
  std::optional<v1::RunOpened> opened;       // of the latest start
  std::optional<v1::RunEnded> ended;         // of the latest start
  std::optional<v1::Membership> membership;  // the latest
  uint64_t first_run_id = 0;                 // Of the earliest start.
  bool has_rounds = false;
  JournalHealth health;
};

// Of a run's folder, in the memory of its largest round. As ScanJournal.
absl::StatusOr<RunOutline> ReadRunOutline(const std::string& folder);

// Who has which part of data.train, by a journal's records in their order. A
// part is the last one's that it was given to, and a client has the last one
// that it was given.
class PartHolders {
 public:
  void Take(const v1::JournalRecord& record);
  void Give(const std::string& client, int32_t part);
  std::optional<int32_t> PartOf(const std::string& client) const;  // its last
  std::map<std::string, int32_t> parts() const;  // by their holders

 private:
  std::map<std::string, int32_t> part_of_;
  std::map<int32_t, std::string> holder_of_;
};

// What a start needs of the rounds before it.
struct EarlierRounds {
  int64_t last = 0;  // that was opened
  std::map<int64_t, v1::RoundOpened> opened;
  std::map<std::string, int32_t> parts;  // as PartHolders has them
};

// Returns the device_seen records of a run's folder. Fails like ScanJournal.
absl::StatusOr<std::vector<uint64_t>> ReadSeenDevices(
    const std::string& folder);

// Of a run's folder: `opened` are those after round `after`. As ScanJournal.
absl::StatusOr<EarlierRounds> ReadEarlierRounds(const std::string& folder,
                                                int64_t after);

// The committed rounds, each with those of its cohort whose updates counted:
// who must answer when the run is replayed.
std::vector<v1::RoundOpened> ReplayScript(const RecordedRun& run);

}  // namespace parley

#endif  // PARLEY_SERVER_STORE_RECORDED_RUN_H_

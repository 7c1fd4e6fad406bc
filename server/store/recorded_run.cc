#include "server/store/recorded_run.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "server/store/journal.h"
#include "server/store/run_store.h"

namespace parley {

namespace {

// Builds a RecordedRun from a journal's records, in their order.
class RunReader {
 public:
  explicit RunReader(bool keeps_rounds) : keeps_rounds_(keeps_rounds) {}

  void Take(const v1::JournalRecord& record) {
    holders_.Take(record);
    if (record.has_run_opened()) {
      run_.opened = record.run_opened();
      run_.ended.reset();
      is_opened_ = true;
    } else if (record.has_round_opened()) {
      const int64_t round = record.round_opened().round();
      run_.rounds.erase(run_.rounds.lower_bound(round), run_.rounds.end());
      run_.rounds[round].opened = record.round_opened();
      run_.committed_rounds = std::min(run_.committed_rounds, round - 1);
    } else if (record.has_round_committed()) {
      Commit(record.round_committed());
    } else if (record.has_run_ended()) {
      run_.ended = record.run_ended();
    } else if (record.has_membership()) {
      run_.membership = record.membership();
    }
  }

  absl::StatusOr<RecordedRun> Finish() && {
    PARLEY_RETURN_IF_ERROR(error_);
    if (is_opened_) return std::move(run_);
    return absl::InvalidArgumentError(
        "the run never started: its journal file records no run");
  }

 private:
  void Commit(const v1::RoundCommitted& committed) {
    const auto it = run_.rounds.find(committed.round());
    if (it == run_.rounds.end()) {
      return error_.Update(absl::InvalidArgumentError(absl::StrCat(
          "the run's journal file is damaged: it records the end of round ",
          committed.round(), " but not its start")));
    }
    run_.committed_rounds = std::max(run_.committed_rounds, committed.round());
    if (!keeps_rounds_) {
      run_.rounds.erase(run_.rounds.begin(), it);
      return;
    }
    it->second.committed = committed;
    for (const auto& outcome : committed.outcomes()) {
      if (outcome.kind() != v1::TRAIN || !outcome.counted()) continue;
      v1::CohortMember& member = it->second.counted.emplace_back();
      member.set_client(outcome.client());
      member.set_staleness(outcome.staleness());
      member.set_state_lost(outcome.state_lost());
      if (const auto part = holders_.PartOf(outcome.client()))
        member.set_part(*part);
    }
  }

  const bool keeps_rounds_;
  RecordedRun run_;
  PartHolders holders_;
  bool is_opened_ = false;
  absl::Status error_;
};

absl::StatusOr<RecordedRun> ReadFolder(const std::string& folder,
                                       bool keeps_rounds) {
  RunReader reader(keeps_rounds);
  v1::JournalRecord record;
  const auto take = [&](absl::string_view bytes) {
    if (record.ParseFromArray(bytes.data(), static_cast<int>(bytes.size())))
      reader.Take(record);
  };
  const absl::Status scanned =
      ScanJournal(absl::StrCat(folder, "/", kJournalFile), take).status();
  if (absl::IsNotFound(scanned)) {
    return absl::NotFoundError(
        absl::StrCat("there is no run in ", folder, "; see parley ls"));
  }
  PARLEY_RETURN_IF_ERROR(scanned);
  return std::move(reader).Finish();
}

}  // namespace

absl::StatusOr<RecordedRun> RecordedRunOf(
    absl::Span<const v1::JournalRecord> records) {
  RunReader reader(/*keeps_rounds=*/true);
  for (const v1::JournalRecord& record : records) reader.Take(record);
  return std::move(reader).Finish();
}

absl::StatusOr<RecordedRun> ReadRecordedRun(const std::string& folder) {
  return ReadFolder(folder, /*keeps_rounds=*/true);
}

absl::StatusOr<RecordedRun> ReadRunWithoutRounds(const std::string& folder) {
  PARLEY_ASSIGN_OR_RETURN(RecordedRun run,
                          ReadFolder(folder, /*keeps_rounds=*/false));
  run.rounds.clear();
  return run;
}

absl::StatusOr<RunOutline> ReadRunOutline(const std::string& folder) {
  RunOutline run;
  v1::JournalRecord record;
  const auto take = [&](absl::string_view bytes) {
    const v1::JournalRecord::KindCase kind = KindOf(bytes);
    if (kind == v1::JournalRecord::kRoundOpened) run.has_rounds = true;
    if (kind != v1::JournalRecord::kRunOpened &&
        kind != v1::JournalRecord::kRunEnded &&
        kind != v1::JournalRecord::kMembership) {
      return;
    }
    if (!record.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) {
      return;  // of a newer version
    }
    if (record.has_run_opened()) {
      run.opened = std::move(*record.mutable_run_opened());
      if (run.first_run_id == 0) run.first_run_id = run.opened->run_id();
      run.ended.reset();
    } else if (record.has_run_ended()) {
      run.ended = std::move(*record.mutable_run_ended());
    } else if (record.has_membership()) {
      run.membership = std::move(*record.mutable_membership());
    }
  };
  PARLEY_ASSIGN_OR_RETURN(
      run.health, ScanJournal(absl::StrCat(folder, "/", kJournalFile), take));
  return run;
}

void PartHolders::Take(const v1::JournalRecord& record) {
  if (record.has_part_given()) {
    Give(record.part_given().client(), record.part_given().part());
  }
  // Parley 0.1 recorded them here alone.
  for (const v1::CohortMember& member : record.round_opened().cohort()) {
    if (member.has_part()) Give(member.client(), member.part());
  }
}

void PartHolders::Give(const std::string& client, int32_t part) {
  part_of_[client] = part;
  holder_of_[part] = client;
}

std::optional<int32_t> PartHolders::PartOf(const std::string& client) const {
  const auto it = part_of_.find(client);
  return it == part_of_.end() ? std::nullopt : std::optional(it->second);
}

std::map<std::string, int32_t> PartHolders::parts() const {
  std::map<std::string, int32_t> parts;
  for (const auto& [client, part] : part_of_) {
    if (holder_of_.at(part) == client) parts[client] = part;
  }
  return parts;
}

absl::StatusOr<std::vector<uint64_t>> ReadSeenDevices(
    const std::string& folder) {
  std::vector<uint64_t> seen;
  v1::JournalRecord record;
  const auto take = [&](absl::string_view bytes) {
    if (KindOf(bytes) == v1::JournalRecord::kDeviceSeen &&
        record.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) {
      seen.push_back(record.device_seen());
    }
  };
  PARLEY_RETURN_IF_ERROR(
      ScanJournal(absl::StrCat(folder, "/", kJournalFile), take).status());
  return seen;
}

absl::StatusOr<EarlierRounds> ReadEarlierRounds(const std::string& folder,
                                                int64_t after) {
  EarlierRounds rounds;
  PartHolders holders;
  v1::JournalRecord record;
  const auto take = [&](absl::string_view bytes) {
    const v1::JournalRecord::KindCase kind = KindOf(bytes);
    if ((kind != v1::JournalRecord::kRoundOpened &&
         kind != v1::JournalRecord::kPartGiven) ||
        !record.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) {
      return;
    }
    holders.Take(record);
    if (!record.has_round_opened()) return;
    // It takes back what was said of it and of later ones.
    rounds.last = record.round_opened().round();
    rounds.opened.erase(rounds.opened.lower_bound(rounds.last),
                        rounds.opened.end());
    if (rounds.last > after) {
      rounds.opened[rounds.last] = std::move(*record.mutable_round_opened());
    }
  };
  PARLEY_RETURN_IF_ERROR(
      ScanJournal(absl::StrCat(folder, "/", kJournalFile), take).status());
  rounds.parts = holders.parts();
  return rounds;
}

std::vector<v1::RoundOpened> ReplayScript(const RecordedRun& run) {
  std::vector<v1::RoundOpened> script;
  for (const auto& [number, round] : run.rounds) {
    if (!round.committed.has_value()) continue;
    v1::RoundOpened& step = script.emplace_back();
    step.set_round(number);
    step.mutable_cohort()->Assign(round.counted.begin(), round.counted.end());
    step.set_restarts_states(round.opened.restarts_states());
    *step.mutable_scales() = round.committed->scales();
  }
  return script;
}

}  // namespace parley

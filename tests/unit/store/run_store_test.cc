#include "server/store/run_store.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>

#include "absl/base/config.h"
#include "common/config/defaults.h"
#include "common/report/metrics_log.h"
#include "common/wire/spec.h"
#include "tests/support/faulty_disk.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/store/folder.h"

namespace parley {
namespace {

using absl::StatusCode;
using testing::ElementsAre;
using testing::Pair;

v1::RunConfig Config() {
  v1::RunConfig config;
  config.set_name("test");
  config.set_seed(1);
  config.mutable_stop()->set_rounds(10);
  config.mutable_checkpoints()->set_keep(2);
  config.mutable_cohort()->set_min(3);
  return config;
}

absl::StatusOr<std::unique_ptr<RunStore>> Open(
    const std::string& folder, bool resume = false,
    v1::RunConfig config = Config()) {
  return RunStore::Open(
      {.folder = folder, .config = std::move(config), .resume = resume});
}

void OpenRun(RunStore& store, const v1::RunConfig& config = Config()) {
  v1::JournalRecord record;
  record.mutable_run_opened()->set_term(store.term());
  record.mutable_run_opened()->set_run_id(store.run_id());
  *record.mutable_run_opened()->mutable_config() = config;
  ASSERT_OK(store.Append(record));
  record.mutable_round_opened()->set_round(1);
  ASSERT_OK(store.Append(record));
}

void WriteCheckpoint(RunStore& store, int64_t round) {
  const ParameterSpec spec =
      *ParameterSpec::Create(DType::kFloat64, {{"w", {4}}});
  ParameterVector model(DType::kFloat64, 4);
  model.As<double>()[0] = static_cast<double>(round);
  v1::Checkpoint head;
  head.set_round(round);
  *head.mutable_spec() = SpecToProto(spec);
  (*head.mutable_next_values())["log_loss"] = -0.1 * round;
  v1::PartGiven& given = *head.add_parts();
  given.set_client("ada");
  given.set_part(2);
  ASSERT_OK(store.WriteCheckpoint(head, {{kModelSection, &model}}));
}

// What checkpoints of Parley 0.1 do not have.
void MakeOld(const std::string& checkpoint) {
  ParameterVector model(DType::kFloat64, 4);
  v1::Checkpoint head;
  {
    ASSERT_OK_AND_ASSIGN(const auto reader, CheckpointReader::Open(checkpoint));
    ASSERT_OK(reader->Read(kModelSection, model));
    head = reader->head();
  }
  head.clear_opened();
  head.clear_next_values();
  ASSERT_OK(
      parley::WriteCheckpoint(checkpoint, head, {{kModelSection, &model}}));
}

void AppendRound(RunStore& store, int64_t round) {
  v1::JournalRecord record;
  record.mutable_round_opened()->set_round(round);
  ASSERT_OK(store.Append(record));
  v1::RoundCommitted& committed = *record.mutable_round_committed();
  committed.set_round(round);
  (*committed.mutable_next_values())["log_loss"] = -0.1 * round;
  ASSERT_OK(store.Append(record));
}

void AppendMetrics(const RunStore& store, int64_t first, int64_t last) {
  ASSERT_OK_AND_ASSIGN(const auto log,
                       MetricsLog::Open(store.Path(kMetricsFile)));
  for (int64_t round = first; round <= last; ++round) {
    RoundReport report;
    report.round = round;
    report.elapsed_seconds = 2.0 * round;
    ASSERT_OK(log->Append(report));
  }
}

void FlipBit(const std::string& path, size_t at) {
  std::string bytes = ReadAll(path);
  bytes[at] = static_cast<char>(bytes[at] ^ 1);
  WriteAll(path, bytes);
}

TEST(RunStore, OneCoordinatorAFolder) {
  const std::string folder = TestFolder() + "/made/here";
  ASSERT_OK_AND_ASSIGN(auto store, Open(folder));
  EXPECT_EQ(store->term(), 1);
  EXPECT_EQ(store->committed_rounds(), 0);
  EXPECT_THAT(Open(folder), StatusIs(StatusCode::kFailedPrecondition,
                                     "another coordinator is running"));
  store.reset();
  EXPECT_OK(Open(folder));
}

TEST(RunStore, AUsedFolderNeedsResume) {
  const std::string folder = TestFolder();
  uint64_t run_id;
  {
    ASSERT_OK_AND_ASSIGN(const auto store, Open(folder));
    run_id = store->run_id();
    EXPECT_NE(run_id, 0);
    OpenRun(*store);
  }
  EXPECT_THAT(Open(folder), StatusIs(StatusCode::kAlreadyExists, "--resume"));
  v1::RunConfig other = Config();
  other.set_seed(2);
  EXPECT_THAT(Open(folder, true, other),
              StatusIs(StatusCode::kFailedPrecondition, "seed: 1 -> 2"));
  v1::RunConfig longer = Config();
  longer.mutable_stop()->set_rounds(20);
  longer.mutable_cohort()->set_min(2);  // for one that does not come back
  longer.mutable_cohort()->set_too_few(v1::Cohort::SKIP);
  longer.set_correct_drift(true);  // UpgradeStoredRun keeps such a default.
  ASSERT_OK_AND_ASSIGN(const auto store, Open(folder, true, longer));
  EXPECT_EQ(store->term(), 2);
  EXPECT_EQ(store->run_id(), run_id);
  ASSERT_OK_AND_ASSIGN(const auto fresh, Open(folder + "/other"));
  EXPECT_NE(fresh->run_id(), run_id);
}

TEST(RunStore, DpFixesTheNumberOfRounds) {
  const std::string folder = TestFolder();
  v1::RunConfig config = Config();
  config.mutable_privacy()->mutable_dp()->set_epsilon(3);
  {
    ASSERT_OK_AND_ASSIGN(const auto store, Open(folder, false, config));
    OpenRun(*store, config);
  }
  config.mutable_stop()->set_wall_seconds(60);
  EXPECT_OK(Open(folder, true, config));
  config.mutable_stop()->set_rounds(20);
  EXPECT_THAT(Open(folder, true, config),
              StatusIs(StatusCode::kFailedPrecondition, "rounds: 10 -> 20"));
}

// A journal does not have the fields that a later release adds.
TEST(RunStore, AFieldThatWasAddedSinceIsNoDifference) {
  const std::string folder = TestFolder();
  {
    ASSERT_OK_AND_ASSIGN(const auto store, Open(folder));
    OpenRun(*store);
  }
  v1::RunConfig filled = Config();
  FillDefaults(&filled);
  EXPECT_OK(Open(folder, true, filled));
  filled.mutable_aggregation()->mutable_plain()->set_step_size(2);
  EXPECT_THAT(Open(folder, true, filled),
              StatusIs(StatusCode::kFailedPrecondition,
                       "aggregation.plain.step_size: 1 -> 2"));
}

TEST(RunStore, ResumesWithTheValuesOfTheRoundThatItGoesOnFrom) {
  for (const bool old : {false, true}) {
    const std::string folder = TestFolder();
    {
      ASSERT_OK_AND_ASSIGN(const auto store, Open(folder));
      OpenRun(*store);
      for (int64_t round = 1; round <= 3; ++round) {
        AppendRound(*store, round);
        if (round == 2) WriteCheckpoint(*store, round);
      }
      EXPECT_TRUE(store->next_values().empty());
    }
    if (old) MakeOld(folder + "/" + CheckpointName(2));
    ASSERT_OK_AND_ASSIGN(const auto store, Open(folder, true));
    EXPECT_EQ(store->committed_rounds(), 2);
    EXPECT_EQ(store->next_values().at("log_loss"), -0.1 * 2);
    ASSERT_EQ(store->opened().size(), 1);
    EXPECT_EQ(store->opened().at(3).round(), 3);
  }
}

TEST(RunStore, ADamagedJournalCostsNoCheckpoint) {
  // Its first record, which says what the run is; its magic; all of it; nothing
  // is left of it.
  for (const int damage : {20, 0, -1, -2}) {
    SCOPED_TRACE(damage);
    const std::string folder = TestFolder();
    const std::string journal = folder + "/journal";
    uint64_t run_id;
    {
      ASSERT_OK_AND_ASSIGN(const auto store, Open(folder));
      run_id = store->run_id();
      OpenRun(*store);
      for (int64_t round = 1; round <= 5; ++round) AppendRound(*store, round);
      for (int64_t round : {2, 4}) WriteCheckpoint(*store, round);
      AppendMetrics(*store, 1, 5);
    }
    if (damage >= 0) FlipBit(journal, damage);
    if (damage == -1) WriteAll(journal, std::string(5000, 'x'));
    if (damage == -2) std::filesystem::remove(journal);
    const std::string before = ReadAll(journal);

    EXPECT_THAT(Open(folder), StatusIs(StatusCode::kAlreadyExists, "--resume"));
    v1::RunConfig other = Config();
    other.set_seed(2);
    EXPECT_THAT(Open(folder, true, other),
                StatusIs(StatusCode::kFailedPrecondition, "seed: 1 -> 2"));
    EXPECT_EQ(ReadAll(journal), before);

    ASSERT_OK_AND_ASSIGN(const auto store, Open(folder, true));
    EXPECT_EQ(store->committed_rounds(), 4);
    EXPECT_EQ(store->run_id(), run_id);
    EXPECT_EQ(store->term(), 2);
    EXPECT_EQ(store->next_values().at("log_loss"), -0.1 * 4);
    EXPECT_THAT(store->parts().parts(), ElementsAre(Pair("ada", 2)));
    EXPECT_EQ(store->elapsed(), absl::Seconds(8));
    EXPECT_EQ(ListCheckpoints(folder).size(), 2);
    EXPECT_EQ(ReadAll(journal + ".damaged-1"), before);
    ASSERT_OK_AND_ASSIGN(const JournalContents contents, ReadJournal(journal));
    EXPECT_EQ(contents.damaged_bytes + contents.torn_bytes, 0);
    EXPECT_EQ(contents.records.size(), damage == 20  ? 11
                                       : damage == 0 ? 12
                                                     : 0);
    // Round 5 is run again, and may come out otherwise.
    ASSERT_OK_AND_ASSIGN(const auto reports,
                         ReadMetrics(folder + "/metrics.jsonl"));
    EXPECT_EQ(reports.size(), 4);
    EXPECT_TRUE(std::filesystem::exists(folder + "/metrics.jsonl.damaged-1"));
  }
}

// In kB, by its name in /proc/self/status.
int64_t MemoryOf(const std::string& name) {
  std::ifstream status("/proc/self/status");
  for (std::string line; std::getline(status, line);) {
    if (line.rfind(name, 0) == 0) return std::atoll(line.c_str() + name.size());
  }
  return 0;
}

TEST(RunStore, TakesUpALongRunInLittleMemory) {
  constexpr int64_t kRounds = 100'000;
  const std::string folder = TestFolder();
  {
    ASSERT_OK_AND_ASSIGN(const auto store, Open(folder));
    OpenRun(*store);
    v1::JournalRecord opened, committed;
    for (int client = 0; client < 10; ++client) {
      opened.mutable_round_opened()->add_cohort()->set_client("somebody");
      v1::TaskOutcome& outcome =
          *committed.mutable_round_committed()->add_outcomes();
      outcome.set_client("somebody");
      outcome.set_weight(client);
    }
    for (int64_t round = 1; round <= kRounds; ++round) {
      opened.mutable_round_opened()->set_round(round);
      ASSERT_OK(store->Append(opened));
      committed.mutable_round_committed()->set_round(round);
      ASSERT_OK(store->Append(committed));
    }
    AppendMetrics(*store, 1, kRounds);
    WriteCheckpoint(*store, kRounds - 3);
  }
  ASSERT_GT(std::filesystem::file_size(folder + "/journal"), 30 << 20);
  std::ofstream("/proc/self/clear_refs") << "5";  // the peak begins anew
  const int64_t before = MemoryOf("VmRSS:");
  ASSERT_OK_AND_ASSIGN(const auto store, Open(folder, true));
#if !defined(ABSL_HAVE_ADDRESS_SANITIZER) && !defined(PARLEY_TSAN)
  EXPECT_LT(MemoryOf("VmHWM:") - before, 8 << 10);  // they keep what is freed
#else
  (void)before;
#endif
  EXPECT_EQ(store->committed_rounds(), kRounds - 3);
  EXPECT_EQ(store->opened().size(), 3);
  EXPECT_EQ(store->elapsed(), absl::Seconds(2 * (kRounds - 3)));
}

TEST(RunStore, APowerFailureCostsNoCheckpoint) {
  const std::string folder = TestFolder();
  FaultyDisk disk(folder);
  {
    ASSERT_OK_AND_ASSIGN(const auto store, Open(folder + "/run"));
    OpenRun(*store);
    AppendRound(*store, 1);
    AppendMetrics(*store, 1, 1);
    WriteCheckpoint(*store, 1);
    AppendRound(*store, 2);
    AppendMetrics(*store, 2, 2);
  }
  disk.PowerFailure();
  ASSERT_OK_AND_ASSIGN(const auto store, Open(folder + "/run", true));
  EXPECT_EQ(store->committed_rounds(), 1);
  EXPECT_EQ(store->term(), 2);
  EXPECT_EQ(store->elapsed(), absl::Seconds(2));
}

TEST(RunStore, KnowsThatTheRunHadFinished) {
  const std::string folder = TestFolder();
  const auto commit = [](RunStore& store) {  // round 1, opened by OpenRun
    v1::JournalRecord record;
    record.mutable_round_committed()->set_round(1);
    ASSERT_OK(store.Append(record));
    WriteCheckpoint(store, 1);
  };
  const auto end = [](RunStore& store, const std::string& state) {
    v1::JournalRecord record;
    record.mutable_run_ended()->set_state(state);
    record.mutable_run_ended()->set_reason("stop.accuracy was reached");
    ASSERT_OK(store.Append(record));
  };
  {
    ASSERT_OK_AND_ASSIGN(const auto store, Open(folder));
    OpenRun(*store);
    commit(*store);
    end(*store, "STOPPED");
  }
  {
    ASSERT_OK_AND_ASSIGN(const auto store, Open(folder, true));
    EXPECT_EQ(store->finished(), "");
    end(*store, "FINISHED");
  }
  {
    ASSERT_OK_AND_ASSIGN(const auto store, Open(folder, true));
    EXPECT_EQ(store->finished(), "stop.accuracy was reached");
  }
  v1::RunConfig longer = Config();
  longer.mutable_stop()->set_rounds(20);
  ASSERT_OK_AND_ASSIGN(const auto store, Open(folder, true, longer));
  EXPECT_EQ(store->finished(), "");
}

TEST(RunStore, ARunThatNeverCameToARoundIsBegunAnew) {
  const std::string folder = TestFolder();
  {
    ASSERT_OK_AND_ASSIGN(const auto store, Open(folder));
    v1::JournalRecord record;
    record.mutable_run_opened()->set_term(store->term());
    ASSERT_OK(store->Append(record));
  }
  ASSERT_OK_AND_ASSIGN(const auto store, Open(folder));
  EXPECT_EQ(store->term(), 2);
}

TEST(RunStore, ResumesFromTheLastGoodCheckpointAndCutsTheMetrics) {
  const std::string folder = TestFolder();
  {
    ASSERT_OK_AND_ASSIGN(const auto store, Open(folder));
    OpenRun(*store);
    for (int64_t round : {2, 4, 6}) WriteCheckpoint(*store, round);
    EXPECT_EQ(ListCheckpoints(folder).size(), 2);
    AppendMetrics(*store, 1, 7);
  }
  const std::string latest = folder + "/" + CheckpointName(6);
  FlipBit(latest, ReadAll(latest).size() - 1);
  const std::string damaged = ReadAll(latest);

  ASSERT_OK_AND_ASSIGN(const auto store, Open(folder, true));
  EXPECT_EQ(store->committed_rounds(), 4);
  EXPECT_FALSE(std::filesystem::exists(latest));
  EXPECT_EQ(ReadAll(latest + ".damaged-1"), damaged);
  ParameterVector model(DType::kFloat64, 4);
  ASSERT_OK(store->TakeCheckpoint()->Read(kModelSection, model));
  EXPECT_EQ(model.As<double>()[0], 4);
  ASSERT_OK_AND_ASSIGN(const auto reports,
                       ReadMetrics(folder + "/metrics.jsonl"));
  ASSERT_EQ(reports.size(), 4);
  EXPECT_EQ(reports.back().round, 4);
}

}  // namespace
}  // namespace parley

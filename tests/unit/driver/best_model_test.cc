#include "server/observers/best_model.h"

#include <algorithm>
#include <cmath>
#include <filesystem>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/files/parameter_file.h"
#include "common/files/safetensors.h"
#include "common/setup/facts.h"
#include "common/setup/load.h"
#include "common/setup/probe_data.h"
#include "server/observers/observers.h"
#include "tests/support/faulty_disk.h"
#include "tests/unit/driver/driver_bench.h"
#include "tests/unit/store/folder.h"

namespace parley {
namespace {

namespace fs = std::filesystem;

RoundReport Report(int64_t round, std::optional<double> loss,
                   std::optional<double> accuracy) {
  RoundReport report;
  report.round = round;
  report.held_out = {.loss = loss, .accuracy = accuracy};
  return report;
}

TEST(BestModelTest, TakesTheLowestLoss) {
  BestModel best({}, TestFolder(), 0);
  EXPECT_FALSE(best.Take(Report(1, std::nullopt, std::nullopt)));
  EXPECT_FALSE(best.Take(Report(2, NAN, std::nullopt)));
  EXPECT_TRUE(best.Take(Report(3, 2, 0.96)));
  EXPECT_FALSE(best.Take(Report(4, 2, 0.96)));
  EXPECT_TRUE(best.Take(Report(5, 1, 0.95)));
  EXPECT_EQ(ToText(best.best()), "round 5 (loss 1)");
  EXPECT_FALSE(best.Take(Report(6, 3, 0.99)));
  EXPECT_TRUE(best.Take(Report(7, 1, 0.97)));
  EXPECT_FALSE(best.Take(Report(8, std::nullopt, 1)));
  // Of the test set, where there is one.
  RoundReport report = Report(9, 0.1, 0.9);
  report.test_set.loss = 1.5;
  EXPECT_FALSE(best.Take(report));
  report.test_set.loss = 0.5;
  EXPECT_TRUE(best.Take(report));
  EXPECT_EQ(ToText(best.best()), "round 9 (loss 0.5)");
}

TEST(BestModelTest, PrefersTheLaterRoundWithinTheNoise) {
  BestModel best({}, TestFolder(), 0);
  const auto take = [&best](int64_t round, double loss) {
    RoundReport report = Report(round, loss, std::nullopt);
    report.held_out.measures["loss_dp_noise"] = 0.1;
    return best.Take(report);
  };
  EXPECT_TRUE(take(1, 0.5));
  EXPECT_TRUE(take(2, 0.6));
  EXPECT_FALSE(take(3, 0.9));
  EXPECT_EQ(ToText(best.best()), "round 2 (loss 0.6 ± 0.2)");
}

TEST(BestModelTest, UsesOtherMeasuresWithoutLoss) {
  BestModel best({}, TestFolder(), 0);
  EXPECT_TRUE(best.Take(Report(1, std::nullopt, 0.9)));
  EXPECT_TRUE(best.Take(Report(2, std::nullopt, 0.9)));
  EXPECT_FALSE(best.Take(Report(3, std::nullopt, 0.8)));
  EXPECT_EQ(ToText(best.best()), "round 2 (accuracy 0.9)");
}

TEST(BestModelTest, BreaksTiesOfTheNamedMeasureByLoss) {
  v1::RunConfig config;
  config.mutable_checkpoints()->set_best_by(v1::Checkpoints::ACCURACY);
  BestModel best(config, TestFolder(), 0);
  EXPECT_TRUE(best.Take(Report(1, 2, 0.96)));
  EXPECT_TRUE(best.Take(Report(2, 1, 0.96)));
  EXPECT_FALSE(best.Take(Report(3, 0.5, 0.95)));
  EXPECT_EQ(ToText(best.best()), "round 2 (accuracy 0.96)");
}

TEST(BestModelTest, GoesByTheMeasureOfTheRunFile) {
  const auto report = [](int64_t round, double accuracy, double ece) {
    RoundReport made = Report(round, 1, accuracy);
    made.held_out.measures["ece"] = ece;
    return made;
  };
  v1::RunConfig config;
  EXPECT_EQ(BestBy(config), nullptr);
  config.mutable_checkpoints()->set_best_by(v1::Checkpoints::ECE);
  const std::string folder = TestFolder();
  BestModel best(config, folder, 0);
  EXPECT_TRUE(best.Take(Report(1, 0.1, 0.9)));  // until the measure arrives
  EXPECT_EQ(ToText(best.best()), "round 1 (loss 0.1)");
  EXPECT_TRUE(best.Take(report(2, 0.5, 0.2)));
  EXPECT_FALSE(best.Take(report(3, 0.9, 0.3)));
  EXPECT_TRUE(best.Take(report(4, 0.4, 0.1)));
  EXPECT_EQ(ToText(best.best()), "round 4 (ece 0.1)");
  // A run that is taken up again goes on with it.
  const auto spec = ParameterSpec::Create(DType::kFloat32, {{"w", {1}}});
  ASSERT_OK(
      best.Write(best.best(), *spec, ParameterVector(DType::kFloat32, 1)));
  BestModel again(config, folder, 4);
  EXPECT_FALSE(again.Take(report(5, 0.9, 0.15)));
  EXPECT_TRUE(again.Take(report(6, 0.1, 0.05)));
}

TEST(BestModelTest, IsKeptOfSmallModelsOrWhereTheRunFileSaysSo) {
  const auto spec = [](int64_t mib) {
    return *ParameterSpec::Create(DType::kFloat32, {{"w", {mib << 18}}});
  };
  v1::RunConfig config;
  EXPECT_TRUE(KeepsBest(config, spec(64)));
  EXPECT_FALSE(KeepsBest(config, spec(65)));
  config.mutable_checkpoints()->set_best_by(v1::Checkpoints::AUC);
  EXPECT_TRUE(KeepsBest(config, spec(65)));
  config.mutable_checkpoints()->clear_best_by();
  config.mutable_stop()->set_patience(3);
  EXPECT_TRUE(KeepsBest(config, spec(65)));
  config.clear_stop();
  config.mutable_checkpoints()->set_best(true);
  EXPECT_TRUE(KeepsBest(config, spec(65)));
  config.mutable_checkpoints()->set_best(false);
  EXPECT_FALSE(KeepsBest(config, spec(1)));
}

TEST(BestModelTest, SaysWhyNoneWasChosen) {
  struct Host : ObserverHost {
    void Say(LogLevel level, std::string text) override {
      if (level == LogLevel::kWarning) warnings += text;
    }
    void Compute(Closure, Closure) override {}
    void Write(std::function<absl::Status()>, OnDone) override { ++writes; }
    const ParameterVector& model() const override { return zeros; }

    ParameterVector zeros{DType::kFloat32, 1};
    std::string warnings;
    int writes = 0;
  } host;
  v1::RunConfig config;
  config.mutable_checkpoints()->set_best(true);
  const auto spec = ParameterSpec::Create(DType::kFloat32, {{"w", {1}}});
  RoundReport report = Report(1, std::nullopt, std::nullopt);
  report.held_out.measures["dice"] = 0.9;
  for (const auto& observer :
       MakeObservers(config, {*spec, TestFolder(), {}}, &host)) {
    observer->OnCommit({}, report);
    observer->OnEnd();
  }
  EXPECT_EQ(host.writes, 0);
  EXPECT_THAT(host.warnings, ::testing::HasSubstr("best_by_metric"));
}

// Evaluated on data.test by the coordinator.
v1::RunConfig Evaluated(int rounds) {
  auto config = LoadRunText(
      absl::StrCat("model { linear_regression {} features: 3 }\n"
                   "data { test { regression { rows: 50 features: 3 } } }\n"
                   "local { gd {} step_size { initial: 0.1 } }\n"
                   "cohort { min: 3 } checkpoints { every: 4 }\n"
                   "stop { rounds: ",
                   rounds, " }"),
      "x.textproto");
  EXPECT_OK(config);
  const auto facts = ProbeData(*config);
  EXPECT_OK(facts);
  StateFacts(*facts, &*config);
  return *std::move(config);
}

// Rounds that get better and worse; the folder of a coordinator that dies in
// one of them is copied to `crashed`.
void Join(Bench& bench, const std::string& folder = "",
          const std::string& crashed = "", int64_t dies_in = 0) {
  for (const char* name : {"a", "b", "c"}) {
    bench.Join(name, nullptr, false,
               [=](int64_t round, const std::vector<float>& w) {
                 if (round == dies_in && !fs::exists(crashed)) {
                   fs::copy(folder, crashed);
                 }
                 Rng rng(11, name, round, "change");
                 std::vector<float> change(w.size());
                 for (size_t i = 0; i < w.size(); ++i) {
                   change[i] = 2 * static_cast<float>(rng.Normal()) - w[i];
                 }
                 return change;
               });
  }
}

int64_t BestOf(const std::vector<RoundReport>& reports) {
  return std::min_element(reports.begin(), reports.end(),
                          [](const RoundReport& a, const RoundReport& b) {
                            return a.test_set.loss < b.test_set.loss;
                          })
      ->round;
}

void ExpectBest(const std::string& folder,
                const std::vector<RoundReport>& reports) {
  const std::string path = absl::StrCat(folder, "/", kBestFile);
  const int64_t round = BestOf(reports);
  ASSERT_OK_AND_ASSIGN(const FileNotes notes, ReadFileNotes(path));
  EXPECT_EQ(notes.at(kRoundNote), absl::StrCat(round));
  ASSERT_OK_AND_ASSIGN(const NamedParameters model, ReadParameters(path));
  EXPECT_EQ(model.values.Hash(), reports[round - 1].model_hash);
  EXPECT_FALSE(fs::exists(absl::StrCat(folder, "/", kBestBeforeFile)));
}

TEST(BestModelTest, IsWrittenWhileTheRunGoesOn) {
  const std::string folder = TestFolder();
  Bench bench({.config = Evaluated(12), .folder = folder});
  Join(bench);
  bench.Run();
  ASSERT_TRUE(bench.end.has_value());
  EXPECT_EQ(bench.end->state(), v1::FINISHED);
  EXPECT_GT(BestOf(bench.reports), 1);
  EXPECT_LT(BestOf(bench.reports), 12);
  ExpectBest(folder, bench.reports);
  EXPECT_THAT(bench.said,
              ::testing::Contains(::testing::HasSubstr(absl::StrCat(
                  "the best model is from round ", BestOf(bench.reports)))));
}

TEST(BestModelTest, ResumesWithACustomMetric) {
  v1::RunConfig config;
  // The name of another note in the file.
  config.mutable_checkpoints()->mutable_best_by_metric()->set_name("round");
  const auto report = [](int64_t round, double value) {
    RoundReport made = Report(round, value, std::nullopt);
    made.held_out.measures["round"] = value;
    return made;
  };
  const std::string folder = TestFolder();
  BestModel best(config, folder, 0);
  ASSERT_TRUE(best.Take(report(2, 0.5)));
  const auto spec = ParameterSpec::Create(DType::kFloat32, {{"w", {65 << 18}}});
  EXPECT_TRUE(KeepsBest(config, *spec));
  ASSERT_OK(best.Write(best.best(),
                       *ParameterSpec::Create(DType::kFloat32, {{"w", {1}}}),
                       ParameterVector(DType::kFloat32, 1)));
  BestModel again(config, folder, 2);
  EXPECT_EQ(ToText(again.best()), "round 2 (round 0.5)");
  EXPECT_FALSE(again.Take(report(3, 0.4)));
  EXPECT_TRUE(again.Take(report(4, 0.6)));
}

TEST(BestModelTest, PatienceStopsInTheSameRoundAfterACrash) {
  v1::RunConfig config = Evaluated(100);
  config.mutable_stop()->set_patience(6);
  config.mutable_checkpoints()->set_best(false);
  const std::string whole = TestFolder() + "/whole";
  Bench uninterrupted({.config = config, .folder = whole});
  Join(uninterrupted);
  uninterrupted.Run();
  ASSERT_TRUE(uninterrupted.end.has_value());
  const int64_t last = uninterrupted.end->round();
  EXPECT_EQ(last, BestOf(uninterrupted.reports) + 6);
  for (int64_t dies_in = last - 6; dies_in <= last; ++dies_in) {
    const std::string folder = absl::StrCat(whole, "-", dies_in);
    const std::string crashed = folder + "-crashed";
    {
      Bench first({.config = config, .folder = folder});
      Join(first, folder, crashed, dies_in);
      first.Run();
    }
    Bench resumed({.config = config, .folder = crashed, .resume = true});
    Join(resumed);
    resumed.Run();
    ASSERT_TRUE(resumed.end.has_value());
    EXPECT_EQ(resumed.end->round(), last);
    EXPECT_EQ(resumed.end->detail(), uninterrupted.end->detail());
  }
}

TEST(BestModelTest, WaitsForRoomOnTheDisk) {
  std::vector<RoundReport> reports;
  for (int64_t room = 0; room < 20000; room += 1500) {
    SCOPED_TRACE(room);
    const std::string folder = TestFolder();
    FaultyDisk disk(folder);
    Bench bench({.config = Evaluated(12), .folder = folder});
    Join(bench);
    disk.SetRoom(room);
    bench.Run();
    disk.MakeRoom();
    bench.Advance(absl::Seconds(2));
    ASSERT_TRUE(bench.end.has_value());
    EXPECT_EQ(bench.end->state(), v1::FINISHED);
    ExpectBest(folder, bench.reports);
  }
}

TEST(BestModelTest, APowerFailureLeavesThatOfTheCheckpoint) {
  const std::string folder = TestFolder();
  const ParameterSpec spec =
      *ParameterSpec::Create(DType::kFloat32, {{"w", {1}}});
  const ParameterVector model(DType::kFloat32, 1);
  FaultyDisk disk(folder);
  {
    BestModel best({}, folder, 0);
    ASSERT_TRUE(best.Take(Report(1, 2, std::nullopt)));
    ASSERT_OK(best.Write(best.best(), spec, model));
    ASSERT_OK(best.Sync());
    ASSERT_OK(SyncFolder(folder));  // as its checkpoint does
    best.Settle();
    ASSERT_TRUE(best.Take(Report(3, 1, std::nullopt)));
    ASSERT_OK(best.Write(best.best(), spec, model));
    ASSERT_OK(SyncFolder(folder));
  }
  disk.PowerFailure();
  EXPECT_EQ(BestModel({}, folder, 2).best().round, 1);
  ASSERT_OK_AND_ASSIGN(const FileNotes notes,
                       ReadFileNotes(absl::StrCat(folder, "/", kBestFile)));
  EXPECT_EQ(notes.at(kRoundNote), "1");
}

// Whenever the coordinator died, and though the run may end sooner than the
// rounds that it had done.
TEST(BestModelTest, AResumedRunEndsWithTheOneOfAnUndisturbedRun) {
  const std::string folder = TestFolder();
  const std::string crashed = folder + "_crashed";
  for (int64_t dies_in = 2; dies_in <= 12; ++dies_in) {
    for (const int rounds : {12, 9, 5}) {
      if (rounds < (dies_in - 1) / 4 * 4) continue;  // they are done
      SCOPED_TRACE(absl::StrCat("in round ", dies_in, " of ", rounds));
      fs::remove_all(folder);
      fs::create_directory(folder);
      fs::remove_all(crashed);
      std::vector<RoundReport> reports;
      {
        Bench first({.config = Evaluated(12), .folder = folder});
        Join(first, folder, crashed, dies_in);
        first.Run();
        reports = first.reports;
      }
      Bench second(
          {.config = Evaluated(rounds), .folder = crashed, .resume = true});
      Join(second);
      second.Run();
      ASSERT_TRUE(second.end.has_value());
      reports.resize(rounds);
      ExpectBest(crashed, reports);
    }
  }
  fs::remove_all(crashed);
}

}  // namespace
}  // namespace parley

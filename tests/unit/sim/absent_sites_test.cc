// Each algorithm that keeps state, with a site that leaves, returns or is
// rarely selected, against least-squares solutions in closed form.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <Eigen/Dense>
#include <cstring>
#include <filesystem>

#include "common/features/personal.h"
#include "common/files/file_io.h"
#include "server/store/recorded_run.h"
#include "tests/unit/sim/runs.h"

namespace parley::absent_sites_test {
namespace {

using ::testing::HasSubstr;

constexpr int kSites = 5;
constexpr int64_t kNever = 1 << 30;
constexpr char kOneStep[] = "local { gd {} step_size { initial: 0.2 } } ";
constexpr char kScaffold[] =
    "local { gd { steps: 5 } step_size { initial: 0.05 } } "
    "aggregation { scaffold {} } ";
constexpr char kSecure[] = "privacy { secure_sum {} } ";

// A run of linear regression whose first site is away during some rounds.
class Federation final : public LinkFaults {
 public:
  // Unless the sites `agree` on one exact solution, each has its own.
  Federation(const std::string& settings, int rounds, bool agree = false) {
    const auto config = LoadRunText(
        absl::StrCat(
            "model { linear_regression { bias: ",
            settings.find("'bias'") != std::string::npos,
            " } } precision: FLOAT64 start { zeros {} } data { train { "
            "regression { rows: 300 features: 4 ",
            agree ? "noise: 0" : "true_models: 5",
            " } } partition { parts: 5 consecutive {} } } "
            "stop { rounds: ",
            rounds, " } ", settings),
        "run.textproto", {"cohort.min_to_continue=4"});
    EXPECT_OK(config);
    options.config = config.value_or(v1::RunConfig());
    options.folder = ::testing::TempDir() + "/parley_absent_sites_" +
                     std::to_string(getpid());
    std::filesystem::remove_all(options.folder);
    options.config.mutable_checkpoints()->set_every(1000);
    options.save_personal = options.config.personal().has_ditto();
    options.speed_spread = 1000;  // A round takes a second or more.
    options.faults = [this](int64_t site) {
      return site == 0 ? this : nullptr;
    };
    options.say = [this](LogLevel, const std::string& text) { log += text; };
    options.on_round = [this](const RoundReport& report) {
      round_ = report.round;
    };
    parts_ = PartsOf(options.config);
  }
  ~Federation() override { std::filesystem::remove_all(options.folder); }

  // The first site is away after round `leaves`, until round `returns` is over.
  Eigen::Vector4d Run(int64_t leaves = kNever, int64_t returns = kNever) {
    away_ = [=](int64_t round) { return round >= leaves && round < returns; };
    return RunAgain();
  }
  Eigen::Vector4d Run(std::function<bool(int64_t)> away) {
    away_ = std::move(away);
    return RunAgain();
  }

  // Minimizes the mean loss of some sites plus pull/2·|w − anchor|². With
  // `centred`, each site has an intercept of its own.
  Eigen::Vector4d Fit(int first, int end = kSites, bool centred = false,
                      double pull = 0,
                      const Eigen::Vector4d& anchor = {0, 0, 0, 0}) const {
    Eigen::Matrix4d xx = pull * Eigen::Matrix4d::Identity();
    Eigen::Vector4d xy = pull * anchor;
    for (int site = first; site < end; ++site) {
      const Dataset<double>& data = parts_[site];
      Eigen::MatrixXd x =
          Eigen::Map<const Eigen::Matrix<double, -1, 4, Eigen::RowMajor>>(
              data.All().dense, data.rows(), 4);
      if (centred) x = (x.rowwise() - x.colwise().mean()).eval();
      const auto rows = static_cast<double>(data.rows() * (end - first));
      xx += x.transpose() * x / rows;
      xy += x.transpose() *
            Eigen::Map<const Eigen::VectorXd>(data.targets().data(),
                                              data.rows()) /
            rows;
    }
    return xx.ldlt().solve(xy);
  }

  int Restarts() const {
    int count = 0;
    for (size_t at = 0; (at = log.find("restart from zero", at)) != log.npos;
         ++at) {
      ++count;
    }
    return count;
  }

  SimulatorOptions options;
  SimulatorResult result;
  std::string log;

 private:
  bool BreakSession() override { return away_(round_); }

  Eigen::Vector4d RunAgain() {
    auto simulated = Simulate(options);
    EXPECT_OK(simulated);
    if (!simulated.ok()) return Eigen::Vector4d::Zero();
    result = *std::move(simulated);
    EXPECT_EQ(result.status.state(), v1::FINISHED) << result.status.detail();
    return Eigen::Vector4d(result.model.As<double>().data());
  }

  std::vector<Dataset<double>> parts_;
  std::function<bool(int64_t)> away_;
  int64_t round_ = 0;
};

struct Algorithm {
  const char* name;
  std::string settings;
  // Of the distance between the fits with and without the first site.
  double tolerance = 1e-4;
  int rounds = 150;
};
void PrintTo(const Algorithm& algorithm, std::ostream* out) {
  *out << algorithm.name;
}

class AbsentSite : public ::testing::TestWithParam<Algorithm> {
 protected:
  static void ExpectFit(int64_t leaves, int64_t returns) {
    const Algorithm& algorithm = GetParam();
    Federation federation(algorithm.settings, algorithm.rounds);
    const Eigen::Vector4d model = federation.Run(leaves, returns);
    const bool centred = federation.options.config.personal().tensors_size();
    const Eigen::Vector4d all = federation.Fit(0, kSites, centred);
    const Eigen::Vector4d others = federation.Fit(1, kSites, centred);
    ASSERT_GT((all - others).norm(), 0.1);
    EXPECT_LT((model - (returns == kNever ? others : all)).norm(),
              algorithm.tolerance * (all - others).norm());
  }
};

TEST_P(AbsentSite, ThatLeavesGivesTheFitOfTheOthers) { ExpectFit(1, kNever); }

TEST_P(AbsentSite, ThatReturnsGivesTheFitOfAll) { ExpectFit(2, 12); }

TEST_P(AbsentSite, ThatIsRarelySelectedDoesNoHarm) {
  const Algorithm& algorithm = GetParam();
  // Overlap requires that all sites are selected.
  if (algorithm.settings.find("overlap") != std::string::npos) return;
  const bool secure = algorithm.settings.find(kSecure) != std::string::npos;
  Federation federation(
      absl::StrCat(algorithm.settings, "cohort { max: ", secure ? 3 : 1, " }"),
      secure ? 60 : 400, /*agree=*/true);
  const Eigen::Vector4d model = federation.Run();
  EXPECT_LT((model - federation.Fit(0)).norm(), 1e-3 * model.norm());
  EXPECT_EQ(federation.Restarts(), 0);
}

std::string OneStep(const char* more) { return absl::StrCat(kOneStep, more); }

INSTANTIATE_TEST_SUITE_P(
    All, AbsentSite,
    ::testing::Values(
        Algorithm{"scaffold", kScaffold},
        Algorithm{"secure_scaffold", absl::StrCat(kScaffold, kSecure), 1e-3,
                  70},
        Algorithm{"momentum",
                  OneStep("aggregation { momentum { momentum: 0.5 } } ")},
        Algorithm{"adam", OneStep("aggregation { adam { step_size: 0.03 } } "),
                  1e-2, 300},
        Algorithm{"yogi", OneStep("aggregation { yogi { step_size: 0.1 } } "),
                  1e-2, 300},
        Algorithm{"adagrad",
                  OneStep("aggregation { adagrad { step_size: 0.3 } } ")},
        Algorithm{"kept_momentum",
                  "local { gd {} step_size { initial: 0.05 } momentum: 0.5 "
                  "keep_optimizer_state: true } "},
        Algorithm{"ditto", OneStep("personal { ditto {} } ")},
        Algorithm{"personal_layers", OneStep("personal { tensors: 'bias' } ")},
        Algorithm{"compressed", OneStep("wire { compress { ratio: 4 } } "),
                  0.05},
        // A client trains from half of its own last update, which is a bias.
        Algorithm{"overlap", OneStep("wire { overlap: true } "), 0.1}),
    [](const auto& info) { return std::string(info.param.name); });

TEST(AbsentSites, FedBuffReachesTheFitOfThoseThatTakePart) {
  const std::string settings = OneStep("aggregation { fed_buff { size: 4 } } ");
  {
    Federation federation(settings, 150);
    EXPECT_LT((federation.Run(1) - federation.Fit(1)).norm(), 1e-4);
  }
  // The slowest site counts rarely, and with very stale updates.
  Federation federation(settings, 600, /*agree=*/true);
  federation.options.speed_spread = 50;
  EXPECT_LT((federation.Run(2, 5) - federation.Fit(0)).norm(), 1e-4);
}

TEST(AbsentSites, DittoReachesThePersonalModelOfASiteThatReturns) {
  Federation federation(OneStep("personal { ditto { pull: 0.5 } }"), 150);
  const Eigen::Vector4d shared = federation.Run(2, 12);
  ASSERT_OK_AND_ASSIGN(
      const std::string file,
      ReadWhole(PersonalModelPath(federation.options.folder, "client-0001")));
  Eigen::Vector4d own;
  std::memcpy(own.data(), file.data() + file.size() - sizeof own, sizeof own);
  EXPECT_LT((own - federation.Fit(0, 1, false, 0.5, shared)).norm(), 1e-4);
}

TEST(AbsentSites, ScaffoldRestartsOnceWithFewSitesPerRoundAndReplays) {
  Federation federation(absl::StrCat(kScaffold, "cohort { max: 2 }"), 300);
  EXPECT_LT((federation.Run(20) - federation.Fit(1)).norm(), 1e-4);
  EXPECT_EQ(federation.Restarts(), 1);
  ASSERT_OK_AND_ASSIGN(const RecordedRun run,
                       ReadRecordedRun(federation.options.folder));
  SimulatorOptions again;
  again.config = federation.options.config;
  again.script = ReplayScript(run);
  ASSERT_OK_AND_ASSIGN(const SimulatorResult replayed, Simulate(again));
  EXPECT_EQ(replayed.model.Hash(), federation.result.model.Hash());
}

TEST(AbsentSites, ScaffoldLearnsToWaitForASiteThatComesAndGoes) {
  Federation federation(kScaffold, 500);
  const Eigen::Vector4d model =
      federation.Run([](int64_t round) { return round % 20 >= 14; });
  EXPECT_LT((model - federation.Fit(0)).norm(), 1e-4);
  EXPECT_LE(federation.Restarts(), 3);
}

TEST(AbsentSites, AConvergedSecureRunFinishesIfASiteLeaves) {
  Federation federation(
      absl::StrCat("local { gd {} step_size { initial: 0.9 } } ", kSecure),
      200);
  EXPECT_LT((federation.Run(60) - federation.Fit(0)).norm(), 1e-12);
  EXPECT_LT(federation.result.status.round(), 63);
  EXPECT_THAT(federation.result.status.detail(), HasSubstr("client-0001"));
  EXPECT_THAT(federation.result.status.detail(), HasSubstr("start.run="));
}

TEST(StagingSpace, ARunWhoseUpdatesCannotFitIsRefused) {
  const auto run = [](const char* strategy, int disk_bytes) {
    Federation federation(
        absl::StrCat(kOneStep, "aggregation { ", strategy,
                     " {} } limits { staging_bytes: 0 staging_disk_bytes: ",
                     disk_bytes, " }"),
        1);
    federation.options.faults = nullptr;
    federation.options.config.mutable_cohort()->clear_min_to_continue();
    return Simulate(federation.options).status();
  };
  EXPECT_THAT(run("fed_avg", 4095).ToString(), HasSubstr("at least 4096"));
  EXPECT_OK(run("fed_avg", 4096));
  EXPECT_THAT(run("median", 4 * 4096).ToString(), HasSubstr("at least 20480"));
  EXPECT_OK(run("median", 5 * 4096));
}

}  // namespace
}  // namespace parley::absent_sites_test

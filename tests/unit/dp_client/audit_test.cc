// An audit with random canaries (Andrew et al. 2023, arXiv 2302.03098). Each
// canary is a protected unit that pushes the update in a random direction. A
// coordinator tells the directions that took part from others by their inner
// products with what it receives. Two normal distributions fitted to those give
// an empirical epsilon.
//
// A canary pushes forwards in the first task and backwards in the second. Both
// tasks claim to be round 1, so any noise that is reused cancels.
#include <bit>
#include <cmath>

#include "client/sdk/private_trainer.h"
#include "common/base/random.h"
#include "common/files/file_io.h"
#include "common/privacy/accountant.h"
#include "tests/unit/dp_client/dp_site.h"

namespace parley {
namespace {

constexpr int kCanaries = 300;
constexpr int kDimensions = 2400;
constexpr double kStatedEpsilon = 3;
constexpr double kCanaryNorm = 4;  // In clipping norms.

enum class Fault { kNone, kHalfNoise, kNoClipping, kReusedNoise };
using Direction = std::vector<double>;

// The first kCanaries of them take part.
const std::vector<Direction>& Directions() {
  static const auto& directions = *new auto([] {
    Rng rng(1, "canaries");
    std::vector<Direction> all(3 * kCanaries, Direction(kDimensions));
    for (Direction& direction : all) {
      rng.FillNormal(absl::MakeSpan(direction));
      double squares = 0;
      for (const double x : direction) squares += x * x;
      for (double& x : direction) x /= std::sqrt(squares);
    }
    return all;
  }());
  return directions;
}

// The estimate, and a bound that is three standard errors lower.
struct AuditResult {
  double epsilon;
  double at_least;
};

// Direction i is compared with one of the `views`, which take turns.
AuditResult AuditOf(const std::vector<Direction>& views) {
  double inside = 0, outside_squares = 0;
  for (int i = 0; i < 3 * kCanaries; ++i) {
    const Direction& received = views[i % views.size()];
    double score = 0;
    for (int j = 0; j < kDimensions; ++j) {
      score += Directions()[i][j] * received[j];
    }
    if (i < kCanaries) {
      inside += score / kCanaries;
    } else {
      outside_squares += score * score / (2 * kCanaries);
    }
  }
  const double shift = inside / std::sqrt(outside_squares);
  const double error = std::sqrt((1 + shift * shift / 4) / kCanaries);
  const auto epsilon = [](double mu) {
    return mu > 0 ? PlannedEpsilon({GaussianSteps{1, 1 / mu, 1}}, 1e-5) : 0;
  };
  return {epsilon(shift), epsilon(shift - 3 * error)};
}

void ExpectVerdict(const AuditResult& result, Fault fault) {
  testing::Test::RecordProperty("epsilon", absl::StrCat(result.epsilon));
  if (fault != Fault::kNone) {
    EXPECT_GT(result.at_least, kStatedEpsilon);
    return;
  }
  EXPECT_LT(result.at_least, kStatedEpsilon);
  // The canaries are the worst case, so the audit must come close.
  EXPECT_NEAR(result.epsilon, kStatedEpsilon, 1);
}

void Accumulate(const TaskOutput& output, double sign, Direction& received) {
  const Floats words = FloatsOf(output);
  for (int j = 0; j < kDimensions; ++j) {
    received[j] +=
        sign * (output.unit == 0
                    ? words[j]
                    : output.unit * std::bit_cast<int32_t>(words[j]));
  }
}

// The built-in trainer with a fault.
class FaultyRows final : public Trainer, PrivateTrainer {
 public:
  FaultyRows(std::unique_ptr<Trainer> trainer, Fault fault)
      : trainer_(std::move(trainer)),
        rows_(*trainer_->AsPrivate()),
        fault_(fault) {}

  absl::StatusOr<TrainResult> Train(const TrainTask& task,
                                    ParameterVector& w) override {
    return trainer_->Train(task, w);
  }
  absl::StatusOr<TrainResult> Evaluate(const TrainTask& task,
                                       const ParameterVector& w) override {
    return trainer_->Evaluate(task, w);
  }
  PrivateTrainer* AsPrivate() override { return this; }
  const std::string& RowsDigest() override { return rows_.RowsDigest(); }
  absl::Status TrainPrivately(const TrainTask& task, const PrivateSteps& steps,
                              ParameterVector& w) override {
    return rows_.TrainPrivately(task, Planted(steps), w);
  }
  absl::StatusOr<double> ShareStep(const TrainTask& task,
                                   const PrivateSteps& step,
                                   const ParameterVector& w,
                                   ParameterVector& change) override {
    return rows_.ShareStep(task, Planted(step), w, change);
  }
  absl::StatusOr<UnitEvaluation> EvaluateUnits(
      const TrainTask& task, const ParameterVector& w) override {
    return rows_.EvaluateUnits(task, w);
  }

 private:
  PrivateSteps Planted(PrivateSteps steps) const {
    if (fault_ == Fault::kHalfNoise) steps.mechanism.noise_multiplier /= 2;
    if (fault_ == Fault::kReusedNoise) steps.key = Sha256("always");
    if (fault_ == Fault::kNoClipping) {
      steps.mechanism.clip_norm *= 10;
      steps.mechanism.noise_multiplier /= 10;
    }
    return steps;
  }

  const std::unique_ptr<Trainer> trainer_;
  PrivateTrainer& rows_;
  const Fault fault_;
};

// The ledgers only fix the noise here.
class UnsyncedDisk final : public Disk {
 public:
  UnsyncedDisk() { SetDisk(this); }
  ~UnsyncedDisk() override { SetDisk(nullptr); }
  int Sync(int) override { return 0; }
};

// The second parameter says whether the noise is shared.
class DpAudit : public testing::TestWithParam<std::tuple<Fault, bool>> {
 protected:
  v1::RunConfig Config(const std::string& dp) const {
    Overrides overrides = {"stop.rounds=2",
                           absl::StrCat("model.features=", kDimensions)};
    if (shared_) overrides.push_back("privacy.secure_sum={}");
    return DpRun(dp, overrides);
  }

  const Fault fault_ = std::get<0>(GetParam());
  const bool shared_ = std::get<1>(GetParam());
  UnsyncedDisk disk_;
  TempFolder folder_;
  Direction received_ = Direction(kDimensions);
};

// A canary is a row with the target 0, so the model's bias is its residual.
TEST_P(DpAudit, Rows) {
  constexpr float kRowNorm = 40;
  const v1::RunConfig config = Config("epsilon: 3 rows: 100");
  for (int part = 0; part < 3; ++part) {
    RowsInMemory rows = {.features = kDimensions};
    for (int i = 0; i < kCanaries; ++i) {
      // Without sharing, one site's own noise must be enough.
      if (shared_ && i % 3 != part) continue;
      for (const double x : Directions()[i]) {
        rows.values.push_back(kRowNorm * static_cast<float>(x));
      }
      rows.targets.push_back(0);
    }
    DpSite site(folder_, absl::StrCat("site", part));
    site.sharing = {3, 3, "members"};
    site.UseRows(config, rows);
    site.bench.trainer =
        std::make_unique<FaultyRows>(std::move(site.bench.trainer), fault_);
    ASSERT_OK(site.Start(config));
    for (const float sign : {1.0f, -1.0f}) {
      ASSERT_OK_AND_ASSIGN(
          const TaskOutput output,
          site.Train(1, -sign * static_cast<float>(kCanaryNorm) / kRowNorm));
      Accumulate(output, sign, received_);
    }
    if (!shared_) break;
  }
  ExpectVerdict(AuditOf({received_}), fault_);
}

// A canary is a client. The faults are in its plan, or in what it sends.
TEST_P(DpAudit, Clients) {
  const double stated = PlanDp(Config(kClientDp))->noise_multiplier;
  const double clip_norm = fault_ == Fault::kNoClipping ? kCanaryNorm : 1;
  const double noise = stated / (fault_ == Fault::kHalfNoise ? 2 : clip_norm);
  const v1::RunConfig config = Config(absl::StrCat(
      "unit: CLIENT clip_norm: ", clip_norm, " epsilon: ",
      noise == stated ? kStatedEpsilon
                      : PlannedEpsilon({GaussianSteps{1, noise, 2}}, 1e-5)));
  // The coordinator sees the sum of the answers, or each client's own.
  std::vector<Direction> views(shared_ ? 1 : kCanaries, received_);
  for (int i = 0; i < kCanaries; ++i) {
    const Direction& canary = Directions()[i];
    DpSite site(folder_, absl::StrCat("device", i));
    site.sharing = {kCanaries, kCanaries, "members"};
    site.UseTrainer(
        [&canary](absl::Span<float> w) {
          for (int j = 0; j < kDimensions; ++j) {
            w[j] += static_cast<float>(kCanaryNorm * canary[j] * w.back());
          }
          return absl::OkStatus();
        },
        kDimensions + 1);
    ASSERT_OK(site.Start(config));
    Direction sent(kDimensions);
    for (const float sign : {1.0f, -1.0f}) {
      ASSERT_OK_AND_ASSIGN(const TaskOutput output, site.Train(1, sign));
      Accumulate(output, sign, sent);
      if (fault_ != Fault::kReusedNoise) continue;
      // The second answer is the first with the canary turned around.
      const Direction first = sent;
      for (int j = 0; j < kDimensions; ++j) {
        sent[j] -= first[j] - 2 * canary[j];
      }
      break;
    }
    for (int j = 0; j < kDimensions; ++j) views[i % views.size()][j] += sent[j];
  }
  ExpectVerdict(AuditOf(views), fault_);
}

INSTANTIATE_TEST_SUITE_P(
    , DpAudit,
    testing::Combine(testing::Values(Fault::kNone, Fault::kHalfNoise,
                                     Fault::kNoClipping, Fault::kReusedNoise),
                     testing::Bool()));

}  // namespace
}  // namespace parley

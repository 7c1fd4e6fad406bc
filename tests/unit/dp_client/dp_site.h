// A client with differential privacy, to which a test gives tasks by hand.
#ifndef PARLEY_TESTS_UNIT_DP_CLIENT_DP_SITE_H_
#define PARLEY_TESTS_UNIT_DP_CLIENT_DP_SITE_H_

#include <atomic>
#include <filesystem>
#include <fstream>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "client/privacy/run_privacy.h"
#include "client/session/config_trainer.h"
#include "common/setup/load.h"
#include "common/wire/checksum.h"
#include "common/wire/protocol.h"
#include "common/wire/spec.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/cli/temp_folder.h"

namespace parley {

using Overrides = std::vector<std::string>;  // As for --set.
using Floats = std::vector<float>;

// A linear regression of three features, in four rounds of one step.
inline v1::RunConfig DpRun(const std::string& dp, Overrides overrides = {}) {
  const auto config = LoadRunText(
      absl::StrCat("model { linear_regression {} features: 3 } "
                   "local { gd { steps: 1 } step_size { initial: 0.001 } } "
                   "cohort { min: 3 } stop { rounds: 4 } privacy { ",
                   dp.empty() ? "" : absl::StrCat("dp { ", dp, " }"), " }"),
      "run.textproto", overrides);
  EXPECT_OK(config);
  return config.value();
}

inline constexpr char kRowDp[] = "epsilon: 3 rows: 40";
inline constexpr char kClientDp[] = "epsilon: 3 unit: CLIENT";

inline RowsInMemory SomeRows(int count = 40) {
  RowsInMemory rows = {.features = 3};
  for (int i = 0; i < count; ++i) {
    const auto x = static_cast<float>(i);
    rows.values.insert(rows.values.end(), {x, 1 - x, 0.5f});
    rows.targets.push_back(x / 10);
  }
  return rows;
}

// A trainer of the site's own, which reports all that it can.
class OwnTrainer final : public Trainer {
 public:
  using Change = std::function<absl::Status(absl::Span<float> parameters)>;

  explicit OwnTrainer(Change change) : change_(std::move(change)) {}

  absl::StatusOr<TrainResult> Train(const TrainTask&,
                                    ParameterVector& parameters) override {
    PARLEY_RETURN_IF_ERROR(change_(parameters.As<float>()));
    return TrainResult{17, 5, {{"loss", 0.25}}, {{"note", "secret"}}};
  }
  absl::StatusOr<TrainResult> Evaluate(const TrainTask&,
                                       const ParameterVector&) override {
    return TrainResult{17, 0, {{"loss", 0.25}}};
  }

 private:
  const Change change_;
};

inline Floats FloatsOf(const TaskOutput& output) {
  const auto values = output.payloads.at(0).values.As<float>();
  return {values.begin(), values.end()};
}

// Writes a ledger's header as FORMAT.md specifies it, to fix the noise.
inline void SeedLedger(const std::string& path, const std::string& seed) {
  const std::string head = "PRLYLDG1" + Sha256(seed);
  const uint64_t checksum = Checksum(std::string(8, '\0') + head);
  std::ofstream(path, std::ios::binary)
      << head << std::string(reinterpret_cast<const char*>(&checksum), 8);
}

class DpSite {
 public:
  // The client keeps a ledger with a fixed secret in `folder`.
  explicit DpSite(const TempFolder& folder, const std::string& name = "ann") {
    setup = {.client = name,
             .state_folder = folder.path(),
             .run = "run",
             .run_id = 7,
             .submitted_by = "bob"};
    ledger = folder.Path(name + kLedgerSuffix);
    if (!std::filesystem::exists(ledger)) SeedLedger(ledger, name);
  }

  void Limit(double max_epsilon) {
    setup.site.set_max_epsilon(max_epsilon);
    setup.site.set_ledger(ledger);
  }

  void UseTensors(std::vector<TensorSpec> tensors) {
    bench.spec =
        ParameterSpec::Create(DType::kFloat32, std::move(tensors)).value();
    const int64_t local =
        bench.spec.elements() - TravellingSpec(bench.spec).elements();
    bench.local = LocalTensors::Open({}, DType::kFloat32, local).value();
  }
  void UseRows(const v1::RunConfig& config, const RowsInMemory& rows) {
    UseTensors({{"weight", {rows.features}}, {"bias", {1}}});
    bench.trainer = MakeRowsTrainer(config, rows).value();
  }
  void UseTrainer(OwnTrainer::Change change, int64_t elements = 4) {
    UseTensors({{"w", {elements}}});
    bench.trainer = std::make_unique<OwnTrainer>(std::move(change));
  }

  // As a new process does. Without a trainer, it is for the survey.
  absl::Status Start(const v1::RunConfig& config) {
    PARLEY_ASSIGN_OR_RETURN(privacy.dp, DpClient::Create(setup));
    return Configure(config);
  }
  absl::Status Configure(const v1::RunConfig& config) {
    return privacy.dp->Configure(config, bench.trainer.get());
  }

  // `last` is the model's last number; the others are 0.
  absl::StatusOr<TaskOutput> Answer(v1::TaskKind kind, int64_t round,
                                    float last = 0,
                                    const std::vector<std::string>& names = {
                                        kModelPayload}) {
    v1::Task task;
    task.set_kind(kind);
    for (const std::string& name : names) task.add_payloads()->set_name(name);
    task.mutable_task()->set_round(round);
    task.set_update_encoding(v1::ENCODING_FLOAT32);
    std::vector<ParameterVector> payloads;
    payloads
        .emplace_back(DType::kFloat32, TravellingSpec(bench.spec).elements())
        .As<float>()
        .back() = last;
    TaskInput input{task,
                    payloads,
                    {round, setup.client, values, &cancelled},
                    bench,
                    spares_};
    PARLEY_ASSIGN_OR_RETURN(input.handler, FindTaskHandler(task));
    input.sharing = sharing;
    return privacy.dp->Run(input, [&] { return input.handler.run(input); });
  }
  absl::StatusOr<TaskOutput> Train(int64_t round, float last = 0) {
    return Answer(v1::TRAIN, round, last);
  }
  absl::StatusOr<Tally> Count(const std::string& question, double share,
                              std::vector<int64_t> counts = {kCountScale}) {
    SurveyCounts exact = {.question = question, .share = share};
    exact.counts.SetCounts("n", counts);
    return privacy.dp->Release(std::move(exact), sharing);
  }

  // In all runs.
  int64_t ChargedUpdates() const {
    const LedgerAccounts read = Ledger::Read(ledger).value();
    int64_t updates = 0;
    for (const auto& account : read.accounts()) updates += account.sent.updates;
    return updates;
  }

  PrivacySetup setup;
  std::string ledger;
  Workbench bench;
  PrivacyStages privacy;
  NoiseSharing sharing;
  std::map<std::string, double> values;
  std::atomic<bool> cancelled = false;

 private:
  SpareVectors spares_;
};

}  // namespace parley

#endif  // PARLEY_TESTS_UNIT_DP_CLIENT_DP_SITE_H_

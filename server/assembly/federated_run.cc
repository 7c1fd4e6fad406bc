#include "server/assembly/federated_run.h"

#include <algorithm>
#include <filesystem>
#include <string>
#include <system_error>
#include <utility>

#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/config/local_options.h"
#include "common/config/run_queries.h"
#include "common/config/run_text.h"
#include "common/config/workload.h"
#include "common/features/aggregation_traits.h"
#include "common/features/compression.h"
#include "common/features/personal.h"
#include "common/features/pooled_answer.h"
#include "common/setup/model_notes.h"
#include "common/wire/encoding.h"
#include "common/wire/protocol.h"
#include "server/aggregators/fragment_aggregator.h"
#include "server/aggregators/masked_aggregator.h"
#include "server/aggregators/script_aggregator.h"
#include "server/aggregators/step_coder.h"
#include "server/aggregators/strategy_aggregator.h"
#include "server/aggregators/variance_reflector.h"
#include "server/algorithms/programs.h"
#include "server/assembly/installed_app.h"
#include "server/assembly/masked_sum_store.h"
#include "server/observers/observers.h"
#include "server/round/message_relay.h"
#include "server/round/personal_start.h"
#include "server/round/run_model.h"
#include "server/selection/selection.h"
#include "server/store/recorded_run.h"
#include "server/store/resumed_run.h"
#include "server/store/sealed_sum_file.h"

namespace parley {
namespace {

// Returns the notes of the model's file. Parley 0.1 did not keep the run file
// as it was written, and a run that it began ends with the file that it would
// have written.
FileNotes NotesFor(const v1::RunConfig& config, const std::string& folder) {
  const auto exists = [&folder](const char* file) {
    std::error_code error;
    return std::filesystem::exists(absl::StrCat(folder, "/", file), error);
  };
  FileNotes notes = ModelNotes(config);
  if (exists(kRunFile) && !exists(kWrittenFile)) notes.erase(kModelNote);
  return notes;
}

// Refuses a run in which no round could complete for lack of staging space.
absl::Status CheckStagingSpace(const FederatedRunOptions& options,
                               const ModelStore& store) {
  const v1::RunConfig& config = options.config;
  if (config.evaluation().only() || SendsNoUpdates(config) ||
      !options.script.empty()) {
    return absl::OkStatus();
  }
  // A compressed update is decoded in its staging space.
  const v1::Encoding up = config.wire().up() == v1::ENCODING_UNSPECIFIED
                              ? NativeEncoding(store.spec().dtype())
                              : config.wire().up();
  const uint64_t bytes = TraitsOf(config.aggregation()).payloads *
                         LargestFragment(FragmentsOf(config, store.spec())) *
                         EncodedSize(up);
  const v1::Cohort& cohort = config.cohort();
  int32_t kept = 1;
  if (!store.settles()) {
    kept = ShareOf(cohort.quorum(), SizeCohort(cohort, cohort.min()).needed);
    if (cohort.has_min_to_continue()) {
      kept = std::min(kept, cohort.min_to_continue());
    }
  }
  const v1::Limits& limits = config.limits();
  const uint64_t capacity = RegionPool::Capacity(
      {static_cast<uint64_t>(limits.staging_bytes()),
       static_cast<uint64_t>(limits.staging_disk_bytes()), options.folder},
      bytes);
  if (std::cmp_greater_equal(capacity, kept)) return absl::OkStatus();
  return absl::InvalidArgumentError(absl::StrCat(
      "the coordinator must buffer ", kept, kept == 1 ? " update" : " updates",
      " of ", bytes, " bytes, but limits.staging_bytes (",
      limits.staging_bytes(), ") and limits.staging_disk_bytes (",
      limits.staging_disk_bytes(), ") have space for ", capacity,
      "; raise limits.staging_disk_bytes to at least ",
      kept * RegionPool::RegionSize(bytes + 64)));
}

// Sets up everything that an update passes through after staging: decoding,
// aggregator, server optimizer and encoding. `script` may be null.
absl::Status AddPipeline(const FederatedRunOptions& options, RunModel& model,
                         const std::shared_ptr<ScriptFunctions>& script,
                         RoundDriverOptions& driver) {
  const v1::RunConfig& config = options.config;
  const v1::Aggregation& aggregation = config.aggregation();
  const bool scripted = ScriptAggregates(config, options.strategies);
  driver.upload_codecs = UploadCodecs(config, model.shared);

  AggregationPipeline pipeline;
  PARLEY_ASSIGN_OR_RETURN(pipeline.strategy,
                          scripted
                              ? MakeFedAvg(aggregation)
                              : MakeStrategy(aggregation, options.strategies));
  const Strategy* const strategy = pipeline.strategy.get();
  pipeline.buffers = SharedBuffersOf(config, model.spec);
  if (const SumLayout layout = SumLayoutOf(config, model.spec);
      !RangesOf(layout, /*learned=*/false).empty()) {
    pipeline.watched = RangesOf(layout, /*learned=*/true);
  }
  pipeline.fragments = FragmentsOf(config, model.spec);
  const std::vector<std::string> states = StateTensorsOf(config);
  auto& aggregators = pipeline.aggregators;
  if (scripted) {
    aggregators[kModelPayload] = std::make_unique<ScriptAggregator>(
        script, aggregation, strategy, model.shared, options.parallel);
  } else if (config.privacy().has_secure_sum()) {
    auto sums = std::make_unique<MaskedSumStore>(
        options.folder, options.durable,
        MaskedSum(SumLayoutOf(config, model.spec), pipeline.fragments));
    aggregators[kModelPayload] = std::make_unique<FragmentAggregator>(
        pipeline.fragments,
        [sum = sums->sum(), parallel = options.parallel,
         noised = config.privacy().has_dp()](const Fragment& fragment,
                                             int64_t round) {
          sum->SelectRound(round);
          return std::make_unique<MaskedAggregator>(
              sum, 0, parallel, noised ? nullptr : &fragment);
        },
        /*settles=*/true);
    for (size_t i = 0; i < states.size(); ++i) {
      aggregators[states[i]] = std::make_unique<MaskedAggregator>(
          sums->sum(), i + 1, options.parallel);
    }
    driver.sums = std::move(sums);
  } else if (config.has_loop()) {
    // A sum in float64 would double the coordinator's memory.
    aggregators[kModelPayload] = std::make_unique<FragmentAggregator>(
        pipeline.fragments,
        [strategy, parallel = options.parallel, buffers = pipeline.buffers,
         norm = aggregation.max_update_norm()](const Fragment& fragment,
                                               int64_t) {
          return std::make_unique<StrategyAggregator>(
              strategy, fragment.spec, parallel, fragment.Restrict(buffers),
              norm);
        },
        /*settles=*/false);
  } else {
    aggregators[kModelPayload] = std::make_unique<StrategyAggregator>(
        strategy, model.shared, options.parallel, pipeline.buffers,
        aggregation.max_update_norm());
    for (const std::string& name : states) {
      aggregators[name] = std::make_unique<StrategyAggregator>(
          strategy, model.shared, options.parallel);
    }
  }

  pipeline.optimizer =
      config.local().has_lbfgs()
          ? MakeLbfgsOptimizer(LbfgsOptionsOf(config), model.start.elements())
          : MakeServerOptimizer(aggregation, model.start);
  pipeline.travels_rounded = config.wire().up() == v1::ENCODING_BFLOAT16 ||
                             config.wire().down() == v1::ENCODING_BFLOAT16;
  if (config.privacy().has_dp()) {
    pipeline.filters.push_back(
        std::make_unique<VarianceReflector>(model.shared));
  }
  const std::vector<Codec> codecs = DownloadCodecs(config, model.shared);
  for (size_t i = 0; i < codecs.size(); ++i) {
    // A round needs the residual of only one fragment.
    pipeline.filters.push_back(std::make_unique<StepCoder>(
        codecs[i], i, codecs.size() > 1 ? options.folder : ""));
  }
  driver.model = std::make_unique<ModelStore>(
      model.shared, std::move(model.start), std::move(pipeline));
  return absl::OkStatus();
}

// Returns the evaluation on data.test, or else the script's, or else null.
CentralEvaluation ChooseEvaluation(
    const v1::RunConfig& config, std::unique_ptr<CentralEvaluator> evaluator,
    const std::shared_ptr<ScriptFunctions>& script) {
  if (evaluator != nullptr) {
    return [evaluator = std::move(evaluator)](int64_t,
                                              const ParameterVector& model) {
      return event::CentrallyEvaluated{evaluator->Evaluate(model),
                                       evaluator->confusion()};
    };
  }
  if (!config.evaluation().custom()) return nullptr;
  return [script](int64_t round, const ParameterVector& model) {
    return event::CentrallyEvaluated{script->Evaluate(round, model)};
  };
}

}  // namespace

absl::StatusOr<std::unique_ptr<RoundDriver>> AssembleFederatedRun(
    FederatedRunOptions options) {
  const v1::RunConfig& config = options.config;
  if (config.has_gossip()) {
    return absl::InvalidArgumentError(
        "internal error (a bug in Parley): a gossip run was started as a "
        "federated run");
  }
  // A replay only compares models. It has no evaluations or observers.
  const bool replay = !options.script.empty();
  const bool has_app = WorkloadOf(config).has_app;
  const bool needs_script = ScriptAggregates(config, options.strategies) ||
                            (config.evaluation().custom() && !replay);
  if ((needs_script || (has_app && options.apps.empty())) &&
      options.bridge == nullptr) {
    PARLEY_RETURN_IF_ERROR(CheckNeedsNoScript(config, options.strategies));
  }

  RoundDriverOptions driver;
  if (has_app && HasBegun(options.folder)) {
    return absl::AbortedError(absl::StrCat(
        "a run with messages cannot be resumed, because its app's state is in "
        "no checkpoint; ",
        options.apps.empty() ? "use a new folder" : "submit it again"));
  }
  std::unique_ptr<CheckpointReader> checkpoint;
  if (!options.folder.empty()) {
    PARLEY_ASSIGN_OR_RETURN(driver.store,
                            RunStore::Open({.folder = options.folder,
                                            .config = config,
                                            .resume = options.resume,
                                            .durable = options.durable}));
    checkpoint = driver.store->TakeCheckpoint();
  }
  if (has_app) {
    std::unique_ptr<AppProcess> app;
    if (options.bridge == nullptr) {
      PARLEY_ASSIGN_OR_RETURN(app,
                              StartInstalledApp(options.apps, options.folder));
    }
    driver.relay = std::make_shared<MessageRelay>(
        std::move(app), options.bridge, OpenVectorSum);
  }
  const bool observes_start =
      config.diagnostics().has_direction_gap() && !replay;
  PARLEY_ASSIGN_OR_RETURN(
      RunModel model,
      MakeRunModel(config, checkpoint == nullptr || observes_start,
                   options.parallel));
  driver.notes = NotesFor(config, options.folder);
  if (!replay && !has_app) {
    ObserverOptions observers = {.spec = model.shared,
                                 .folder = options.folder,
                                 .notes = driver.notes,
                                 .parallel = options.parallel};
    if (observes_start) observers.start = model.start.Clone();
    if (driver.store != nullptr) {
      observers.committed_rounds = driver.store->committed_rounds();
      observers.next_values = driver.store->next_values();
    }
    driver.make_observers = [observers = std::move(observers)](
                                const v1::RunConfig& own,
                                ObserverHost* host) mutable {
      return MakeObservers(own, std::move(observers), host);
    };
  }

  std::shared_ptr<ScriptFunctions> script;
  if (needs_script) {
    PARLEY_ASSIGN_OR_RETURN(
        script, ScriptFunctions::Create(options.bridge, model.shared,
                                        options.parallel));
    driver.prepare = [script](const v1::RunConfig& own) {
      return script->Begin(own);
    };
  }
  driver.evaluate =
      ChooseEvaluation(config, std::move(model.evaluator), script);
  PARLEY_RETURN_IF_ERROR(AddPipeline(options, model, script, driver));
  PARLEY_RETURN_IF_ERROR(CheckStagingSpace(options, *driver.model));

  driver.make_program = MakeProgram;
  RoundMachineOptions& machine = driver.machine;
  if (checkpoint != nullptr) {
    PARLEY_RETURN_IF_ERROR(driver.model->Restore(*checkpoint));
    machine.checkpoint = checkpoint->head();
  }
  if (driver.store != nullptr && options.resume && ChecksIn(config) &&
      config.privacy().has_dp()) {
    PARLEY_ASSIGN_OR_RETURN(machine.seen_devices,
                            ReadSeenDevices(options.folder));
  }
  if (driver.store != nullptr && driver.sums != nullptr) {
    machine.sealed = ReadSealedSums(options.folder);
    std::erase_if(machine.sealed, [&driver](const v1::SealedSum& sum) {
      return sum.run_id() != driver.store->run_id();
    });
  }
  PARLEY_ASSIGN_OR_RETURN(
      machine.start_file,
      KeepPersonalStart(config, model.spec, options.folder, options.resume));
  machine.spec = model.spec;
  machine.script = std::move(options.script);
  machine.linger = options.linger;
  machine.started = options.started;
  machine.declined = std::move(options.declined);
  driver.on_round = std::move(options.on_round);
  static_cast<BasicDriverOptions&>(driver) =
      std::move<BasicDriverOptions&>(options);
  return RoundDriver::Create(std::move(driver));
}

}  // namespace parley

#include "client/session/session_setup.h"

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "client/session/disclosure_rules.h"
#include "client/session/model_file.h"
#include "client/session/personal_setup.h"
#include "client/session/private_peer.h"
#include "client/session/run_data.h"
#include "client/session/site.h"
#include "client/stages/stage_table.h"
#include "client/state/local_tensors.h"
#include "client/tasks/drift_correction.h"
#include "client/tasks/exchanged_classes.h"
#include "client/tasks/held_model.h"
#include "client/tasks/loop_model.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/config/hooks.h"
#include "common/config/run_queries.h"
#include "common/features/client_features.h"
#include "common/features/client_state.h"
#include "common/features/compression.h"
#include "common/features/descriptors/feature.h"
#include "common/features/personal.h"
#include "common/files/file_io.h"
#include "common/model/shared_loss.h"
#include "common/privacy/sum_names.h"
#include "common/setup/start.h"
#include "common/wire/check_in.h"
#include "common/wire/final_model.h"
#include "common/wire/offer.h"
#include "common/wire/protocol.h"
#include "common/wire/spec.h"

namespace parley {
namespace {

// Whether the run's LOCAL tensors are kept in a file. A run that has no id
// cannot be told from others of its name.
bool IsKept(const v1::Registered& registered,
            const SessionDriverOptions& options) {
  return !options.state_folder.empty() && registered.run_id() != 0;
}

int64_t LocalElements(const ParameterSpec& spec) {
  return spec.elements() - TravellingSpec(spec).elements();
}

// Calls Trainer::Begin, and takes the first values of LOCAL tensors from it,
// unless they are personal layers.
absl::Status BeginTrainer(const v1::RunConfig& config, Workbench& bench,
                          std::string state_folder) {
  const ParameterSpec& spec = bench.spec;
  const bool initializes = LocalElements(spec) > 0 &&
                           bench.local.round() == 0 &&
                           !HasPersonalLayers(config);
  ParameterVector all(spec.dtype(), initializes ? spec.elements() : 0);
  PARLEY_RETURN_IF_ERROR(
      bench.trainer->Begin({.spec = spec,
                            .state_folder = std::move(state_folder),
                            .initial = initializes ? &all : nullptr}));
  if (!initializes) return absl::OkStatus();
  if (all.dtype() != spec.dtype() || all.elements() != spec.elements()) {
    return absl::InternalError("the trainer changed the parameters' shape");
  }
  bench.local.StartFrom(LocalPart(spec, all));
  return absl::OkStatus();
}

absl::Status ConfigurePrivacy(const v1::RunConfig& config,
                              const PrivacyStages& stages, Workbench& bench) {
  const auto& [dp, secure] = stages;
  if (dp == nullptr && secure == nullptr) return absl::OkStatus();
  // The run file's hash of the model could be forged.
  std::string model_file;
  if (bench.model_file != nullptr) {
    PARLEY_ASSIGN_OR_RETURN(model_file, ReadWhole(bench.model_file->path()));
  }
  if (secure != nullptr) secure->Configure(config, bench.spec, model_file);
  if (dp == nullptr) return absl::OkStatus();
  return dp->Configure(config, bench.trainer.get(), model_file);
}

// Returns null if the initial model must be downloaded.
HeldModel::DeriveStart StartDeriver(const v1::RunConfig& config,
                                    const Workbench& bench) {
  // Unless the model was fetched, its path names a file of the coordinator.
  if (!ClientsDeriveStart(config) ||
      (config.model().has_exported() && bench.model_file == nullptr)) {
    return nullptr;
  }
  return [config, spec = bench.spec]() -> absl::StatusOr<ParameterVector> {
    PARLEY_ASSIGN_OR_RETURN(const ParameterSpec described, ModelSpecOf(config));
    if (described != spec) {
      return absl::InvalidArgumentError("the run file describes another model");
    }
    return StartOf(config);
  };
}

// A script states that among its features.
bool ScoresTrainingRows(const SessionDriverOptions& options) {
  const auto has_it = [](const auto& features) {
    return features && absl::c_linear_search(*features, kFinalLoss);
  };
  return options.has_final_loss || has_it(options.trainer_features) ||
         has_it(options.only_features);
}

}  // namespace

PrivacySetup PrivacySetupOf(const SessionDriverOptions& options,
                            const v1::RunConfig& config, uint64_t run_id,
                            const std::string& submitted_by) {
  v1::Site site = options.site;
  if (const int32_t others = RulesFor(site, config).required_partners;
      others > site.secure_sum().min_other_sites())
    site.mutable_secure_sum()->set_min_other_sites(others);
  return {options.name,     std::move(site),    options.state_folder,
          options.identity, config.name(),      run_id,
          submitted_by,     options.may_restart};
}

SessionMachineOptions MachineOptions(const SessionDriverOptions& options,
                                     bool gossips) {
  SessionMachineOptions result;
  v1::Register& hello = result.hello;
  hello.set_protocol_version(kProtocolVersion);
  hello.set_name(options.name);
  hello.set_incarnation(options.incarnation);
  hello.mutable_labels()->insert(options.labels.begin(), options.labels.end());
  for (v1::Encoding encoding :
       {v1::ENCODING_FLOAT32, v1::ENCODING_FLOAT64, v1::ENCODING_BFLOAT16}) {
    hello.add_encodings(encoding);
  }
  if (!options.evaluate_only) hello.add_kinds(v1::TRAIN);
  if (!options.train_only) hello.add_kinds(v1::EVALUATE);
  const bool all = !options.trainer_features.has_value();
  // Chunks within a task would arrive at full speed.
  if (!options.site.has_max_megabits_per_second()) {
    hello.add_features(kInlineFeature);
  }
  // A query runs during the review, before any deadline of the run applies.
  result.reviews = ReviewsRuns(options.site) ||
                   std::ranges::any_of(options.site.dataset(), IsQuery);
  if (result.reviews) hello.add_features(kReviewsFeature);
  result.hours = TrainingHours(options.site);
  if (gossips) hello.add_features(kGossipFeature);
  if (all) hello.add_features(kTablesFeature);
  if (options.survey) hello.add_features(kSurveyFeature);
  if (options.has_final_loss) hello.add_features(kFinalLoss);
  hello.add_features(kPartChangeFeature);
  // A follow-up sum is repeated after a crash, and only a client that remembers
  // it can refuse to contribute another result.
  if (!options.state_folder.empty() || !options.may_restart) {
    hello.add_features(kFollowUpSumsFeature);
  }
  hello.add_features(kCheckInFeature);
  hello.add_features(kPulseFeature);
  if (options.refresh_kit) hello.add_features(kKitOutdatedFeature);
  hello.set_once(options.once);
  result.pace = options.pace;
  if (options.saves_final_model) hello.add_features(kFinalModelFeature);
  const auto add = [&hello](const std::vector<std::string>& names) {
    hello.mutable_features()->Add(names.begin(), names.end());
  };
  if (options.only_features) {
    add(*options.only_features);
  } else if (all) {
    add(ClientFeatureNames());
  } else {
    add(TrainerIndependentFeatureNames());
  }
  if (!all) add(*options.trainer_features);
  if (HooksOf<RunHooks>().find_unavailable)
    hello.add_features(kNoModulesFeature);
  hello.set_software(options.software);
  *hello.mutable_datasets() = OffersOf(options.site);
  for (const v1::SiteApp& app : options.site.app())
    hello.add_apps(app.resolved().name());
  hello.set_only_datasets(HasOnlyDatasets(options));
  hello.set_wants_part(options.wants_part);
  if (options.part) hello.set_part(*options.part);
  hello.mutable_except_runs()->Add(options.except_runs.begin(),
                                   options.except_runs.end());
  result.retry_runs = options.retry_runs;
  result.servers = options.servers;
  result.max_offline = options.max_offline;
  result.report_every = options.report_every;
  return result;
}

absl::StatusOr<std::shared_ptr<Workbench>> MakeBench(
    const v1::Registered& registered, const ParameterSpec& spec,
    const SessionDriverOptions& options, const TrainerFactory& factory,
    CoordinatorTransport& transport, RunPrivacy& privacy,
    std::function<bool()> goes_on) {
  auto bench = std::make_shared<Workbench>();
  std::optional<int32_t> part;
  if (registered.has_part()) part = registered.part();
  v1::RunConfig config = registered.config();
  const ModelFileOptions fetch = {.state_folder = options.state_folder,
                                  .max_bytes = options.max_model_bytes,
                                  .goes_on = std::move(goes_on)};
  if (registered.has_start_file() && options.personal_start == nullptr) {
    PARLEY_ASSIGN_OR_RETURN(bench->start_file,
                            FetchStartFile(transport, registered, fetch));
  }
  if (config.model().has_exported() && options.fetches_model) {
    PARLEY_ASSIGN_OR_RETURN(bench->model_file,
                            FetchModelFile(transport, config, fetch));
    config.mutable_model()->mutable_exported()->set_path(
        bench->model_file->path());
  }
  PARLEY_ASSIGN_OR_RETURN(bench->trainer, factory(config, part));
  bench->trainer = WithDriftCorrection(std::move(bench->trainer), config);
  if (ScoresTrainingRows(options)) {
    bench->trainer = WithCheckOfClasses(std::move(bench->trainer), config);
  }
  PARLEY_RETURN_IF_ERROR(bench->trainer->Accepts(spec));
  if (config.has_loop() && bench->trainer->AsLoop() == nullptr) {
    return absl::FailedPreconditionError(
        "the run has `loop`, so it needs a training script with "
        "parley.torch.Site");
  }
  PARLEY_RETURN_IF_ERROR(AllowsSteps(options.site, config.loop().steps()));
  const auto state_path = [&](const char* kind) -> std::string {
    if (!IsKept(registered, options)) return "";
    return absl::StrCat(options.state_folder, "/", kind, "-", options.name, "-",
                        absl::Hex(registered.run_id(), absl::kZeroPad16));
  };
  if (IsKept(registered, options)) {
    bench->state = VersionedState(state_path("state"));
  }
  const int64_t local = LocalElements(spec);
  LocalTensors::Options keep = {
      .path = {}, .run_id = registered.run_id(), .spec_hash = spec.Hash()};
  if (local > 0 && IsKept(registered, options) &&
      !VersionsPersonalLayers(config)) {
    keep.path = LocalTensorsPath(options.state_folder, options.name,
                                 registered.run_id());
  }
  PARLEY_ASSIGN_OR_RETURN(
      bench->local, LocalTensors::Open(std::move(keep), spec.dtype(), local));
  bench->spec = spec;
  if (config.has_loop() && !config.has_gossip()) {
    PARLEY_ASSIGN_OR_RETURN(
        bench->loop, LoopModel::Create(config, spec, state_path("updates")));
  } else if (auto codecs = DownloadCodecs(config, spec); !codecs.empty()) {
    bench->held_model = std::make_shared<HeldModel>(
        std::move(codecs[0]), StartDeriver(config, *bench));
  }
  std::string personal_file = options.save_model;
  if (personal_file.empty() && IsKept(registered, options)) {
    personal_file = state_path("personal") + ".safetensors";
  }
  PARLEY_RETURN_IF_ERROR(SetUpPersonal(config, options, personal_file, *bench));
  PARLEY_RETURN_IF_ERROR(BeginTrainer(config, *bench, state_path("trainer")));
  if (!options.evaluate_only) {
    const int64_t models = 1 + features::CostOf(config).trained_models;
    PARLEY_RETURN_IF_ERROR(
        AllowsSteps(options.site, models * bench->trainer->PlannedSteps()));
    PARLEY_RETURN_IF_ERROR(AllowsSums(options.site, config, *bench->trainer));
  }
  PARLEY_ASSIGN_OR_RETURN(
      const PrivacyStages stages,
      privacy.StagesFor(config,
                        PrivacySetupOf(options, config, registered.run_id(),
                                       registered.submitted_by())));
  PARLEY_RETURN_IF_ERROR(ConfigurePrivacy(registered.config(), stages, *bench));
  if (config.has_gossip() && stages.dp != nullptr) {
    PARLEY_ASSIGN_OR_RETURN(
        bench->trainer, ProtectPeer(std::move(bench->trainer), stages.dp,
                                    config, spec, part && options.wants_part));
    return bench;  // Without stages, it answers no task.
  }
  SetUpStages({config, stages, *bench});
  return bench;
}

absl::StatusOr<ParameterSpec> ReadSpec(const v1::Registered& registered,
                                       int64_t max_bytes) {
  absl::StatusOr<ParameterSpec> spec = SpecFromProto(registered.spec());
  if (!spec.ok()) {
    return absl::FailedPreconditionError(
        absl::StrCat("cannot read the coordinator's model (is the coordinator "
                     "a different Parley version?): ",
                     spec.status().message()));
  }
  if (spec->Hash() != registered.spec_hash()) {
    return absl::FailedPreconditionError(absl::StrCat(
        "the coordinator's model ", Printable(spec->ToString()),
        " has the hash ", absl::Hex(spec->Hash(), absl::kZeroPad16),
        " on this client but ",
        absl::Hex(registered.spec_hash(), absl::kZeroPad16),
        " on the coordinator; use the same Parley version on both"));
  }
  const int64_t size = static_cast<int64_t>(SizeOf(spec->dtype()));
  if (spec->elements() > max_bytes / size) {
    return absl::FailedPreconditionError(absl::StrCat(
        "the run's model needs ", spec->elements() * size,
        " bytes, but this client's limit is ", max_bytes,
        "; raise --max-model-bytes if there is memory for several copies"));
  }
  return spec;
}

std::optional<std::pair<LogLevel, std::string>> LocalTensorsNote(
    const Workbench& bench) {
  const int64_t local = LocalElements(bench.spec);
  if (local == 0 || bench.personal.versioned_layers) return std::nullopt;
  const LocalTensors& tensors = bench.local;
  if (tensors.path().empty()) {
    return std::pair(
        LogLevel::kWarning,
        absl::StrCat(
            "this client's LOCAL (never shared) tensors (", local,
            " values) will be lost when it exits; use --state to keep them"));
  }
  const std::string from =
      tensors.round() == 0
          ? ", starting from their initial values"
          : absl::StrCat(", resuming from round ", tensors.round());
  return std::pair(
      LogLevel::kInfo,
      absl::StrCat("keeping this client's LOCAL (never shared) tensors in ",
                   tensors.path(), from));
}

}  // namespace parley

#include "client/session/personal_setup.h"

#include <filesystem>
#include <system_error>
#include <utility>

#include "absl/strings/str_cat.h"
#include "client/session/final_model.h"
#include "client/session/model_file.h"
#include "client/session/personal_model_file.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/config/local_options.h"
#include "common/config/run_queries.h"
#include "common/features/client_state.h"
#include "common/features/personal.h"
#include "common/files/file_io.h"
#include "common/files/parameter_file.h"
#include "common/files/safetensors.h"
#include "common/setup/model_notes.h"
#include "common/setup/start.h"

namespace parley {
namespace {

// Returns the notes with which `parley predict` can use the file at `path`. An
// exported model's download may be temporary, so it is copied beside that file.
absl::StatusOr<FileNotes> PreparePersonalFile(v1::RunConfig config,
                                              const Workbench& bench,
                                              const std::string& path) {
  std::error_code error;
  const std::filesystem::path file = std::filesystem::absolute(path, error);
  PARLEY_RETURN_IF_ERROR(
      PrepareModelFile(file, bench.model_file ? bench.model_file->path() : ""));
  if (bench.model_file != nullptr) {
    config.mutable_model()->mutable_exported()->set_path(file.string() +
                                                         ".onnx");
  }
  config.clear_personal();  // The file has the whole model.
  config.clear_privacy();   // It was trained without noise.
  return ModelNotes(config);
}

absl::StatusOr<PersonalSettings> PersonalSettingsOf(
    const v1::RunConfig& config, const SessionDriverOptions& options,
    const Workbench& bench, const std::string& path) {
  if (options.evaluate_only && HasPersonalLayers(config)) {
    return absl::FailedPreconditionError(
        "the run has personal layers, which a client with --evaluate-only "
        "never trains, so it has no whole model to evaluate");
  }
  PersonalSettings settings = {.versioned_layers =
                                   VersionsPersonalLayers(config)};
  if (config.personal().has_ditto()) {
    settings.ditto_pull = config.personal().ditto().pull();
  }
  if (config.local().keep_optimizer_state()) {
    settings.optimizer_vectors =
        OptimizerVectors(SolverOptionsOf(config.local()));
  }
  if (!HasPersonalModels(config) || path.empty() || options.evaluate_only) {
    return settings;
  }
  PARLEY_ASSIGN_OR_RETURN(FileNotes notes,
                          PreparePersonalFile(config, bench, path));
  notes[kPersonalRunNote] = config.name();
  settings.path = path;
  settings.save = [path, spec = bench.spec, notes = std::move(notes)](
                      const ParameterVector& parameters,
                      int64_t round) mutable {
    notes[kRoundNote] = absl::StrCat(round);
    const absl::Status saved =
        WriteSafetensors(path, spec, parameters, notes, /*durable=*/false);
    // The run does not need the file, and the next round tries again.
    if (!saved.ok()) {
      LogError("cannot save the personal model: ", saved.message());
    }
  };
  return settings;
}

absl::StatusOr<ParameterVector> InitialPersonalLayers(
    const v1::RunConfig& config, const SessionDriverOptions& options,
    const Workbench& bench) {
  if (options.personal_start != nullptr) return options.personal_start->Clone();
  if (bench.start_file != nullptr) {
    return LoadParameters(bench.start_file->path(), LocalSpec(bench.spec));
  }
  PARLEY_ASSIGN_OR_RETURN(const ParameterSpec spec, ModelSpecOf(config));
  if (spec != bench.spec) {
    return absl::FailedPreconditionError(
        "the coordinator's tensors do not match the run's personal layers; use "
        "the same Parley version as the coordinator");
  }
  return UntrainedPersonalLayers(config);
}

// Tells the site where its personal model is, or that it can be lost.
void LogPersonalFile(const SessionDriverOptions& options,
                     const std::string& path) {
  const auto say = [&options](LogLevel level, const std::string& text) {
    options.log ? options.log(level, text) : Log(level, text);
  };
  if (!path.empty()) {
    say(LogLevel::kInfo,
        absl::StrCat("saving this client's personal model to ", path));
  }
  if (!options.state_folder.empty() || !options.may_restart) return;
  say(LogLevel::kWarning,
      path.empty() ? "this client's personal model will be lost when it exits; "
                     "use --state to keep it"
                   : "this client's personal model starts anew if the client "
                     "is restarted; use --state to keep it");
}

}  // namespace

absl::Status SetUpPersonal(const v1::RunConfig& config,
                           const SessionDriverOptions& options,
                           const std::string& path, Workbench& bench) {
  PARLEY_ASSIGN_OR_RETURN(bench.personal,
                          PersonalSettingsOf(config, options, bench, path));
  if (HasPersonalLayers(config) && bench.local.round() == 0) {
    PARLEY_ASSIGN_OR_RETURN(ParameterVector initial,
                            InitialPersonalLayers(config, options, bench));
    bench.local.StartFrom(std::move(initial));
  }
  if (HasPersonalModels(config) && !options.evaluate_only) {
    LogPersonalFile(options, path);
  }
  return absl::OkStatus();
}

}  // namespace parley

#include "tools/shared/model_source.h"

#include <google/protobuf/text_format.h>

#include <cstdlib>
#include <filesystem>
#include <system_error>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "common/base/json.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/config/goals.h"
#include "common/config/model_options.h"
#include "common/config/run_queries.h"
#include "common/config/run_text.h"
#include "common/config/workload.h"
#include "common/features/personal.h"
#include "common/files/file_io.h"
#include "common/files/safetensors.h"
#include "common/model/model.h"
#include "common/model/moments.h"
#include "common/report/description_file.h"
#include "common/report/metrics_log.h"
#include "common/setup/build.h"
#include "common/setup/load.h"
#include "common/setup/model_notes.h"
#include "common/setup/probe_data.h"
#include "common/wire/spec.h"
#include "parley/v1/fit.pb.h"
#include "server/observers/best_model.h"
#include "server/store/checkpoint.h"
#include "server/store/run_store.h"
#include "tools/shared/admin_target.h"
#include "tools/shared/run_files.h"

namespace parley {
namespace {

bool IsFolder(const std::string& path) {
  std::error_code error;
  return std::filesystem::is_directory(path, error);
}

FileNotes LimitsInNotes(FileNotes notes) {
  std::erase_if(notes, [](const auto& note) {
    return note.first != kUnfinishedNote && note.first != kMeanInterceptNote &&
           note.first != kWarningsNote;
  });
  return notes;
}

absl::StatusOr<SourcedModel> ReadCheckpoint(const std::string& path) {
  PARLEY_ASSIGN_OR_RETURN(const auto reader, CheckpointReader::Open(path));
  ParameterVector values(reader->spec().dtype(), reader->spec().elements());
  PARLEY_RETURN_IF_ERROR(reader->Read(kModelSection, values));
  SourcedModel model = {path,
                        reader->head().round(),
                        {reader->spec(), std::move(values)},
                        std::nullopt};
  if (reader->head().has_opened()) {
    model.model = ModelPart(reader->head().opened().config());
    model.privacy = PrivacyNotes(reader->head().opened().config());
    model.limits = LimitsInNotes(ModelNotes(reader->head().opened().config()));
  }
  if (v1::NewtonState fit; !reader->head().newton_state().empty() &&
                           fit.ParseFromString(reader->head().newton_state()) &&
                           !fit.converged()) {
    model.limits[kUnfinishedNote] = kUnfinishedFit;
  }
  if (!model.privacy.empty()) {
    // Without the run's metrics, the whole budget remains as the bound.
    ForEachRound(std::filesystem::path(path).replace_filename(kMetricsFile),
                 [&model](const RoundReport& round) {
                   if (round.round != model.round || !round.epsilon) return;
                   model.privacy[kEpsilonNote] =
                       Json(*round.epsilon).ToString();
                 })
        .IgnoreError();
  }
  return model;
}

absl::StatusOr<SourcedModel> ReadFile(const std::string& path) {
  PARLEY_ASSIGN_OR_RETURN(NamedParameters parameters, ReadParameters(path));
  SourcedModel model = {path, std::nullopt, std::move(parameters),
                        std::nullopt};
  const auto notes = ReadFileNotes(path);
  if (!notes.ok()) return model;  // another format has none
  if (auto part = ModelOfNotes(*notes); part.ok()) {
    model.model = *std::move(part);
  } else if (!absl::IsNotFound(part.status())) {
    return part.status();
  }
  model.privacy = PrivacyNotesIn(*notes);
  model.limits = LimitsInNotes(*notes);
  model.best = notes->contains(kBestNote);
  const auto round = notes->find(kRoundNote);
  int64_t number;
  if (round != notes->end() && absl::SimpleAtoi(round->second, &number)) {
    model.round = number;
  }
  return model;
}

// Only a client of one's own can use the moments that its run has stored.
void DropMoments(SourcedModel& model) {
  if (!model.model || model.model->model().has_custom()) return;
  NamedParameters& all = model.parameters;
  ParameterSpec weights = WithoutMoments(all.spec);
  if (weights == all.spec) return;
  all.values = WithoutMoments(all.spec, all.values);
  all.spec = std::move(weights);
}

// Of another machine, or the best one: it comes as a file.
absl::StatusOr<SourcedModel> ReadSent(RunFiles& files, bool best) {
  std::error_code error;
  std::string folder =
      (std::filesystem::temp_directory_path(error) / "parley-XXXXXX").string();
  if (mkdtemp(folder.data()) == nullptr) return FileError("make", folder);
  const std::string path = absl::StrCat(folder, "/", kModelFile);
  const std::shared_ptr<void> removal(nullptr, [folder](void*) {
    std::error_code ignored;
    std::filesystem::remove_all(folder, ignored);
  });
  const auto fetch = [&](v1::RunFile which, const std::string& to) {
    const auto file = FileAppender::Open(to);
    if (!file.ok()) return file.status();
    return files.Read(which, 0, [&](absl::string_view bytes) {
      return (*file)->Append(bytes);
    });
  };
  absl::Status fetched =
      fetch(best ? v1::RUN_FILE_BEST_MODEL : v1::RUN_FILE_MODEL, path);
  const bool denied = absl::IsPermissionDenied(fetched);
  if (denied) {
    // A site may still read the final model of a run that it took part in.
    const absl::Status as_site = fetch(v1::RUN_FILE_FINAL_MODEL, path);
    if (as_site.ok() || absl::IsPermissionDenied(as_site)) fetched = as_site;
  }
  PARLEY_RETURN_IF_ERROR(fetched);
  PARLEY_ASSIGN_OR_RETURN(SourcedModel model, ReadFile(path));
  if (best && denied && !model.best) {
    return absl::PermissionDeniedError(
        "a site may read only the run's final model, which is its last one, "
        "because the run did not choose a best round; omit --best");
  }
  model.best = model.best || best;
  DropMoments(model);
  if (model.model && model.model->model().has_exported()) {
    const std::string exported = absl::StrCat(folder, "/", kExportedFile);
    PARLEY_RETURN_IF_ERROR(fetch(v1::RUN_FILE_EXPORTED, exported));
    model.model->mutable_model()->mutable_exported()->set_path(exported);
    model.files = removal;
  }
  return model;
}

// Returns false also if the run file cannot be read, as by a site, which gets
// the chosen model in any case.
bool HasChosenBest(RunFiles& files) {
  std::string text;
  const absl::Status read =
      files.Read(v1::RUN_FILE_CONFIG, 0, [&text](absl::string_view bytes) {
        absl::StrAppend(&text, bytes);
        return absl::OkStatus();
      });
  google::protobuf::TextFormat::Parser parser;
  parser.AllowUnknownField(true);  // The run may be of another release.
  v1::RunConfig config;
  return read.ok() && parser.ParseFromString(WithCurrentNames(text), &config) &&
         ChoosesBest(config);
}

// The model files of Parley 0.5 and earlier do not state their limits.
void AddLimitsOfRun(const std::filesystem::path& folder, SourcedModel& model) {
  const auto run = ReadWrittenRun(folder / kRunFile);
  std::error_code error;
  if (!run.ok() || !WorkloadOf(run->written).is_exact_analysis ||
      run->written.evaluation().only() ||
      !std::filesystem::exists(folder / kJournalFile, error))
    return;
  model.limits.merge(LimitsInNotes(ModelNotes(run->written)));
  if (!std::filesystem::exists(folder / kFitFile, error))
    model.limits[kUnfinishedNote] = kUnfinishedFit;
}

bool IsLatestCheckpoint(const std::filesystem::path& folder,
                        const std::filesystem::path& file) {
  const std::vector<std::string> checkpoints = ListCheckpoints(folder);
  return !checkpoints.empty() &&
         std::filesystem::path(checkpoints[0]).filename() == file.filename();
}

// Adds what the run's folder knows of the model.
void CompleteFrom(const std::filesystem::path& folder, SourcedModel* model) {
  if (std::filesystem::path(model->file).filename() == kModelFile)
    AddLimitsOfRun(folder, *model);
  // A checkpoint does not know how its run has ended, but the last model does.
  if (std::error_code error;
      !IsParameterFile(model->file) &&
      std::filesystem::exists(folder / kStatusFile, error) &&
      IsLatestCheckpoint(folder, model->file)) {
    model->limits.merge(LimitsInNotes(
        ReadFileNotes(folder / kModelFile).value_or(FileNotes())));
  }
  if (!model->model) {
    // Gossip's peers and Parley 0.1 write it into the run's folder alone.
    const auto run = LoadRunFile((folder / kRunFile).string());
    if (run.ok()) model->model = ModelPart(*run);
  }
  DropMoments(*model);
  if (!model->model || !model->model->model().has_exported()) return;
  // A run has its own copy of an exported model, wherever that came from.
  // So has a personal model.
  std::error_code error;
  std::filesystem::path own = model->file + ".onnx";
  if (!std::filesystem::exists(own, error)) own = folder / kExportedFile;
  if (std::filesystem::exists(own, error)) {
    model->model->mutable_model()->mutable_exported()->set_path(own.string());
  }
}

template <typename T>
absl::StatusOr<ParameterSpec> SpecOfModel(const v1::RunConfig& config,
                                          const DataFacts& facts) {
  PARLEY_ASSIGN_OR_RETURN(const auto model, MakeModelOf<T>(config, facts));
  return model->spec();
}

absl::StatusOr<ParameterSpec> SpecOfConfig(const v1::RunConfig& config) {
  if (config.model().has_custom()) {
    return SpecFromProto(config.model().custom().spec());
  }
  PARLEY_ASSIGN_OR_RETURN(const DataFacts facts, ProbeData(config));
  return DTypeOf(config) == DType::kFloat32
             ? SpecOfModel<float>(config, facts)
             : SpecOfModel<double>(config, facts);
}

absl::StatusOr<SourcedModel> ReadLatest(const std::string& source) {
  if (!IsFolder(source)) {
    return IsParameterFile(source) ? ReadFile(source) : ReadCheckpoint(source);
  }
  absl::Status damaged;  // the latest checkpoint
  for (const std::string& path : ListCheckpoints(source)) {
    absl::StatusOr<SourcedModel> model = ReadCheckpoint(path);
    if (model.ok()) return model;
    damaged.Update(model.status());
  }
  absl::StatusOr<SourcedModel> model =
      ReadFile(absl::StrCat(source, "/", kModelFile));
  if (!absl::IsNotFound(model.status())) return model;
  PARLEY_RETURN_IF_ERROR(damaged);
  return absl::NotFoundError(absl::StrCat(
      source, " contains no model: found neither a checkpoint nor ",
      kModelFile));
}

absl::Status OnlyBestModel(const std::string& source) {
  return absl::InvalidArgumentError(absl::StrCat(
      source,
      " provides only the model of the run's best round; omit --latest"));
}

// A file holds one model, so `choice` can only confirm it.
absl::StatusOr<SourcedModel> ReadChosenFile(const std::string& path,
                                            const ModelChoice& choice) {
  PARLEY_ASSIGN_OR_RETURN(SourcedModel model, ReadModel(path));
  // Parley 0.4 and earlier did not mark the file.
  model.best =
      model.best || std::filesystem::path(path).filename() == kBestFile;
  if (model.best && choice.latest) return OnlyBestModel(path);
  if (model.best || !choice.best) return model;
  return absl::InvalidArgumentError(absl::StrCat(
      path,
      " holds a single model, which is not marked as its run's best; "
      "omit --best, or name the run's folder"));
}

}  // namespace

absl::StatusOr<SourcedModel> ReadModel(const std::string& source) {
  PARLEY_ASSIGN_OR_RETURN(SourcedModel model, ReadLatest(source));
  CompleteFrom(std::filesystem::path(model.file).parent_path(), &model);
  return model;
}

absl::StatusOr<SourcedModel> ReadModelOfRun(const std::string& file,
                                            const std::string& run) {
  PARLEY_ASSIGN_OR_RETURN(SourcedModel model, ReadFile(file));
  CompleteFrom(run, &model);
  return model;
}

absl::Status CheckWholeModel(const SourcedModel& model) {
  if (model.limits.contains(kUnfinishedNote))
    return absl::FailedPreconditionError(
        absl::StrCat(model.file, ": ", model.limits.at(kUnfinishedNote)));
  if (!model.model || !HasPersonalLayers(*model.model)) return absl::OkStatus();
  return absl::FailedPreconditionError(absl::StrCat(
      model.file,
      " has only the shared tensors of a run with personal layers; use a "
      "site's personal model, which parley-client writes with --save-model, "
      "and `parley run` and `parley simulate` as ",
      PersonalModelPath("RUN_FOLDER", "CLIENT")));
}

void AddModelFlags(Flags& flags, ModelChoice* choice) {
  flags.Add("best", &choice->best, "",
            "Use the model from the run's best round, even if the run\n"
            "has not chosen that as its result.");
  flags.Add("latest", &choice->latest, "",
            "Use the run's latest model, even if the run has chosen\n"
            "its best round as its result.");
  AddRunFlag(flags, &choice->run);
  AddSecurityFlags(flags, &choice->security);
}

absl::StatusOr<SourcedModel> ReadModel(const AdminTarget& target,
                                       const ModelChoice& choice) {
  const std::string& source = target.name;
  std::error_code error;
  const bool here =
      std::filesystem::exists(source, error) || !absl::StrContains(source, ':');
  if (choice.best && choice.latest) {
    return absl::InvalidArgumentError(
        "--best cannot be combined with --latest");
  }
  const bool local = here && choice.run.empty();
  if (local && std::filesystem::is_regular_file(source, error)) {
    return ReadChosenFile(source, choice);
  }
  if (local && !choice.best &&
      !std::filesystem::exists(absl::StrCat(source, "/", kRunFile), error)) {
    return ReadModel(source);
  }
  auto files = RunFiles::Of(target, choice.run);
  const bool chosen =
      !choice.best && !choice.latest && files.ok() && HasChosenBest(*files);
  const auto read = [&](bool best) -> absl::StatusOr<SourcedModel> {
    if (local && !best) return ReadModel(source);
    PARLEY_RETURN_IF_ERROR(files.status());
    PARLEY_ASSIGN_OR_RETURN(SourcedModel model, ReadSent(*files, best));
    if (model.best && choice.latest) return OnlyBestModel(source);
    model.file = absl::StrCat(best ? "the best model of " : "", source,
                              choice.run.empty() ? "" : ", run ", choice.run);
    return model;
  };
  if (chosen) {
    absl::StatusOr<SourcedModel> model = read(true);
    if (!absl::IsNotFound(model.status())) return model;
    LogWarning("using the latest model, because ", model.status().message());
  }
  return read(choice.best);
}

absl::StatusOr<ParameterSpec> SpecOfRun(const std::string& run) {
  if (IsFolder(run)) {
    absl::StatusOr<SourcedModel> model = ReadModel(run);
    if (model.ok()) return model->parameters.spec;
  }
  PARLEY_ASSIGN_OR_RETURN(
      const v1::RunConfig config,
      LoadRunFile(IsFolder(run) ? absl::StrCat(run, "/", kRunFile) : run));
  return SpecOfConfig(config);
}

}  // namespace parley

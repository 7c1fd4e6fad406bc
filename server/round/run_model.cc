#include "server/round/run_model.h"

#include <algorithm>
#include <filesystem>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "common/base/log.h"
#include "common/base/queue_models.h"
#include "common/base/status_macros.h"
#include "common/config/goals.h"
#include "common/config/run_queries.h"
#include "common/config/workload.h"
#include "common/features/personal.h"
#include "common/files/parameter_file.h"
#include "common/files/safetensors.h"
#include "common/model/moments.h"
#include "common/report/round_ranking.h"
#include "common/setup/earlier_model.h"
#include "common/setup/load.h"
#include "common/setup/model_notes.h"
#include "common/setup/start.h"
#include "common/wire/encoding.h"
#include "common/wire/spec.h"
#include "server/round/start_privacy.h"
#include "server/store/checkpoint.h"
#include "server/store/run_store.h"

namespace parley {
namespace {

// A checkpoint's model, which may be of the other dtype.
absl::StatusOr<ParameterVector> LoadCheckpoint(const std::string& path,
                                               const ParameterSpec& spec) {
  PARLEY_ASSIGN_OR_RETURN(auto file, FileReader::OpenData(path));
  PARLEY_ASSIGN_OR_RETURN(const auto reader,
                          CheckpointReader::Open(std::move(file)));
  const ParameterSpec& stored = reader->spec();
  const bool is_same = stored.tensors() == spec.tensors();
  // Only one of them may have moments. The first round does not read those.
  const ParameterSpec from = is_same ? stored : WithoutMoments(stored);
  const bool fits =
      is_same || (from.tensors() == WithoutMoments(spec).tensors() &&
                  std::equal(from.tensors().begin(), from.tensors().end(),
                             spec.tensors().begin()));
  if (!fits) {
    return absl::InvalidArgumentError(absl::StrCat(
        path, " contains a different model: it has ", from.ToString(),
        ", but the run expects ", spec.ToString()));
  }
  ParameterVector values(stored.dtype(), stored.elements());
  PARLEY_RETURN_IF_ERROR(reader->Read(kModelSection, values));
  if (stored == spec) return values;
  if (!is_same) values = WithoutMoments(stored, values);
  ParameterVector converted(spec.dtype(), spec.elements());
  Encode(from.dtype(), values.data(), from.elements(),
         NativeEncoding(spec.dtype()), converted.data());
  if (!converted.AllFinite()) {
    return absl::InvalidArgumentError(absl::StrCat(
        path, " contains values that are too large for ", Name(spec.dtype())));
  }
  return converted;
}

absl::StatusOr<ParameterVector> MakeStart(const v1::RunConfig& config,
                                          const ParameterSpec& spec) {
  const ReadingStartModel reading;
  const v1::Start& start = config.start();
  if (start.kind_case() == v1::Start::kRun) {
    return LoadRunModel(start.run(), spec);
  }
  if (start.kind_case() == v1::Start::kFile && !IsParameterFile(start.file())) {
    return LoadCheckpoint(start.file(), spec);
  }
  return StartOf(config);
}

// A run with personal layers can start from a whole model, or from the shared
// tensors alone.
absl::StatusOr<ParameterVector> MakeSharedStart(const v1::RunConfig& config,
                                                const RunModel& model) {
  if (!HasPersonalLayers(config)) return MakeStart(config, model.shared);
  const absl::StatusOr<ParameterVector> whole = WholeStartOf(config);
  if (whole.ok()) return SharedPart(model.spec, *whole);
  PARLEY_ASSIGN_OR_RETURN(ParameterVector shared,
                          MakeStart(config, model.shared));
  LogWarning(
      "the personal layers start untrained, because the initial model has no "
      "valid values for them");
  return shared;
}

}  // namespace

absl::StatusOr<ParameterVector> WholeStartOf(v1::RunConfig config) {
  config.clear_personal();
  PARLEY_ASSIGN_OR_RETURN(const ParameterSpec spec, ModelSpecOf(config));
  return MakeStart(config, spec);
}

absl::StatusOr<RunModel> MakeRunModel(const v1::RunConfig& config, bool start,
                                      Executor* executor) {
  RunModel made;
  PARLEY_ASSIGN_OR_RETURN(made.spec, ModelSpecOf(config));
  made.shared = TravellingSpec(made.spec);
  if (start) {
    PARLEY_ASSIGN_OR_RETURN(made.start, MakeSharedStart(config, made));
  } else {
    made.start = ParameterVector(made.shared.dtype(), made.shared.elements());
  }
  if (config.evaluation().test_set()) {
    PARLEY_ASSIGN_OR_RETURN(made.evaluator,
                            MakeTestEvaluator(config, executor));
  }
  return made;
}

absl::StatusOr<ParameterVector> LoadRunModel(const std::string& folder,
                                             const ParameterSpec& spec) {
  const std::string best = absl::StrCat(folder, "/", kBestFile);
  const auto run = ReadWrittenRun(absl::StrCat(folder, "/", kRunFile));
  const std::string model = absl::StrCat(folder, "/", kModelFile);
  const bool is_best =
      run.ok() && ChoosesBest(run->written) && std::filesystem::exists(best);
  // A fit may continue from one that has not finished.
  if (run.ok() && !WorkloadOf(run->written).is_exact_analysis) {
    const FileNotes notes =
        ReadFileNotes(is_best ? best : model).value_or(FileNotes());
    if (const auto why = notes.find(kUnfinishedNote); why != notes.end()) {
      return absl::FailedPreconditionError(
          absl::StrCat("start.run ", folder, ": ", why->second));
    }
  }
  if (is_best) return LoadParameters(best, spec);
  for (const std::string& path : ListCheckpoints(folder)) {
    absl::StatusOr<ParameterVector> values = LoadCheckpoint(path, spec);
    if (!absl::IsDataLoss(values.status())) return values;
  }
  if (std::filesystem::exists(model)) return LoadParameters(model, spec);
  return absl::NotFoundError(absl::StrCat(
      folder, " has no model: found neither a checkpoint nor ", kModelFile));
}

absl::Status MatchStartModel(v1::RunConfig* config) {
  const v1::Start& start = config->start();
  std::optional<EarlierModel> earlier = ReadEarlierModel(start);
  if (!earlier && start.has_file() && !IsParameterFile(start.file())) {
    const ReadingStartModel reading;
    auto file = FileReader::OpenData(start.file());
    // MakeRunModel reports a checkpoint that cannot be read.
    if (!file.ok()) return absl::OkStatus();
    const auto reader = CheckpointReader::Open(*std::move(file));
    if (reader.ok() && (*reader)->head().has_opened()) {
      earlier = EarlierModel{ModelPart((*reader)->head().opened().config())};
    }
  }
  PARLEY_RETURN_IF_ERROR(MatchEarlierModel(earlier, config));
  StateStartPrivacy(config);
  return absl::OkStatus();
}

}  // namespace parley

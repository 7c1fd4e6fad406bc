#include <cmath>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "client/gossip/exact_average.h"
#include "common/base/flags.h"
#include "common/base/json.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/base/visible_text.h"
#include "common/config/model_options.h"
#include "common/config/workload.h"
#include "common/files/file_io.h"
#include "common/files/output.h"
#include "common/files/parameter_file.h"
#include "common/files/safetensors.h"
#include "common/setup/hooks.h"
#include "common/setup/model_notes.h"
#include "common/setup/start.h"
#include "common/topology/topology.h"
#include "modules/onnx/model/exported_file.h"
#include "tools/cli/command.h"
#include "tools/shared/admin_target.h"
#include "tools/shared/model_source.h"
#include "tools/shared/run_files.h"

namespace parley {
namespace {

constexpr char kSources[] =
    "SOURCE is a run folder (its latest model is used), a checkpoint, or\n"
    "a .safetensors or .npz file.\n";

constexpr char kElsewhere[] = "SOURCE may also be a coordinator's HOST:PORT.\n";

// Euclidean norm of some elements.
double NormOf(const ParameterVector& values, int64_t begin, int64_t count) {
  double sum = 0;
  for (int64_t i = begin; i < begin + count; ++i) {
    const double x = values.dtype() == DType::kFloat32
                         ? double{values.As<float>()[i]}
                         : values.As<double>()[i];
    sum += x * x;
  }
  return std::sqrt(sum);
}

struct Guarantee {
  double epsilon = 0;
  double delta = 0;
  std::string unit;
  std::string not_covered;
};

// Returns nothing unless the model was trained with privacy.dp.
std::optional<Guarantee> GuaranteeOf(FileNotes notes) {
  Guarantee guarantee = {.unit = notes[kUnitNote],
                         .not_covered = notes[kNotCoveredNote]};
  if (absl::SimpleAtod(notes[kEpsilonNote], &guarantee.epsilon) &&
      absl::SimpleAtod(notes[kDeltaNote], &guarantee.delta)) {
    return guarantee;
  }
  return std::nullopt;
}

Json ToJson(const SourcedModel& model) {
  const ParameterSpec& spec = model.parameters.spec;
  const ParameterVector& values = model.parameters.values;
  Json tensors = Json::Array();
  for (size_t i = 0; i < spec.tensors().size(); ++i) {
    const TensorSpec& tensor = spec.tensors()[i];
    Json one = Json::Object();
    one.Set("name", tensor.name)
        .Set("shape", Json::Array(tensor.shape))
        .Set("norm", NormOf(values, spec.offset(i), tensor.elements()));
    tensors.Add(std::move(one));
  }
  Json json = Json::Object();
  json.Set("file", model.file)
      .Set("round", model.round)
      .Set("dtype", Name(spec.dtype()))
      .Set("parameters", spec.elements())
      .Set("norm", NormOf(values, 0, spec.elements()))
      .Set("hash", absl::StrFormat("%016x", values.Hash()))
      .Set("tensors", std::move(tensors));
  if (const auto guarantee = GuaranteeOf(model.privacy)) {
    json.Set(kEpsilonNote, guarantee->epsilon)
        .Set(kDeltaNote, guarantee->delta)
        .Set(kUnitNote, guarantee->unit);
    if (!guarantee->not_covered.empty()) {
      json.Set(kNotCoveredNote, guarantee->not_covered);
    }
  }
  return json;
}

void Print(const SourcedModel& model) {
  const ParameterSpec& spec = model.parameters.spec;
  const ParameterVector& values = model.parameters.values;
  absl::PrintF("%s%s\n%s, %d parameters, norm %.6g, hash %016x\n", model.file,
               model.round.has_value()
                   ? absl::StrCat(", after round ", *model.round)
                   : "",
               Name(spec.dtype()), spec.elements(),
               NormOf(values, 0, spec.elements()), values.Hash());
  if (const auto guarantee = GuaranteeOf(model.privacy)) {
    absl::PrintF("differential privacy for each %s: epsilon %.4g, delta %g\n",
                 VisibleText(guarantee->unit), guarantee->epsilon,
                 guarantee->delta);
    if (!guarantee->not_covered.empty()) {
      absl::PrintF("this epsilon does not cover %s\n",
                   VisibleText(guarantee->not_covered));
    }
  }
  size_t width = 0;
  for (const TensorSpec& tensor : spec.tensors()) {
    width = std::max(width, tensor.name.size());
  }
  for (size_t i = 0; i < spec.tensors().size(); ++i) {
    const TensorSpec& tensor = spec.tensors()[i];
    absl::PrintF("  %-*s  %-16s  norm %.6g\n", static_cast<int>(width),
                 tensor.name,
                 absl::StrCat("[", absl::StrJoin(tensor.shape, ","), "]"),
                 NormOf(values, spec.offset(i), tensor.elements()));
  }
}

int Show(int argc, const char* const* argv) {
  bool json = false;
  ModelChoice choice;
  Flags flags(
      {"parley model show", "SOURCE",
       absl::StrCat(
           "Lists the tensors of a model, with their shapes and norms.\n",
           kSources, kElsewhere),
       "Example:\n  $ parley model show runs/fashion_fedavg-1\n", 0, 1});
  flags.Add("json", &json, "", "Print one JSON object.");
  AddModelFlags(flags, &choice);
  if (const std::optional<int> code = flags.ParseMain(argc, argv)) return *code;
  const auto source = TargetArgument(flags, choice.security, "SOURCE");
  if (!source.ok()) return flags.UsageError(source.status());
  const auto model = ReadModel(*source, choice);
  if (!model.ok()) return Complain(model.status());
  if (json) {
    absl::PrintF("%s\n", ToJson(*model).ToString());
  } else {
    Print(*model);
  }
  return kExitOk;
}

// Before a model is read, which may take long.
absl::Status CheckOut(const std::string& path) {
  if (IsParameterFile(path)) return CheckOutputFile(path);
  return SaveParameters(path, {}, {});  // says which endings there are
}

// `notes` are written if the format has room for them.
int Save(const std::string& path, const ParameterSpec& spec,
         const ParameterVector& values, const FileNotes& notes = {}) {
  const absl::Status status =
      !notes.empty() && absl::EndsWith(path, ".safetensors")
          ? WriteSafetensors(path, spec, values, notes)
          : SaveParameters(path, spec, values);
  if (!status.ok()) return Complain(status);
  if (const auto model = ModelOfNotes(notes);
      path.ends_with(".npz") && model.ok() &&
      (model->data().has_prepare() || !model->data().columns().empty())) {
    LogWarning(
        "the weights need the model's order and preparation of the columns, "
        "which an .npz file lacks; to predict with the model, write a "
        ".safetensors file");
  }
  absl::PrintF("wrote %s: %d parameters, %s\n", path, spec.elements(),
               Name(spec.dtype()));
  return kExitOk;
}

FileNotes NotesToExport(const SourcedModel& model) {
  FileNotes notes = model.privacy;
  notes.insert(model.limits.begin(), model.limits.end());
  if (model.model) notes.merge(ModelNotes(*model.model));
  if (model.best && model.round) {
    notes[kRoundNote] = absl::StrCat(*model.round);
    notes[kBestNote] = "true";
  }
  return notes;
}

absl::Status SavePredictor(const std::string& path, const SourcedModel& model) {
  if (!model.model || !model.model->model().has_exported()) {
    return absl::InvalidArgumentError(absl::StrCat(
        path,
        ": only a model that was exported from PyTorch (model.exported in the "
        "run file) can be written as .onnx; use .safetensors or .npz"));
  }
  PARLEY_RETURN_IF_ERROR(CheckWholeModel(model));
  PARLEY_ASSIGN_OR_RETURN(
      const auto file,
      ExportedFile::Read(model.model->model().exported().path()));
  if (file->spec().elements() != model.parameters.values.elements()) {
    return absl::InvalidArgumentError(
        absl::StrCat(model.file,
                     " has a different number of parameters than the run's "
                     "ONNX model (model.exported.path)"));
  }
  return ReplaceFile(path, file->Predictor(model.parameters.values));
}

absl::Status SaveJsonModel(const std::string& path, const SourcedModel& model) {
  const auto to_json =
      model.model ? WorkloadModelOf(*model.model).to_json : nullptr;
  if (to_json == nullptr) {
    return absl::InvalidArgumentError(absl::StrCat(
        path,
        ": only model.trees can be written as .json; use .safetensors or "
        ".npz"));
  }
  const v1::RunConfig& run = *model.model;
  PARLEY_ASSIGN_OR_RETURN(const ParameterSpec spec, ModelSpecOf(run));
  if (spec != model.parameters.spec) {
    return absl::InvalidArgumentError(
        absl::StrCat(model.file, " does not have the tensors of its ",
                     WorkloadOf(run).setting));
  }
  PARLEY_ASSIGN_OR_RETURN(
      const std::string json,
      to_json(run, model.parameters.values.As<float>(), NotesToExport(model)));
  return ReplaceFile(path, json);
}

absl::Status SaveAppFiles(const AdminTarget& source, const ModelChoice& choice,
                          const std::string& path) {
  if (choice.best || choice.latest)
    return absl::InvalidArgumentError(
        "--best and --latest do not apply to the files of an app");
  PARLEY_ASSIGN_OR_RETURN(RunFiles files, RunFiles::Of(source, choice.run));
  PARLEY_ASSIGN_OR_RETURN(const auto out, FileReplacer::Create(path));
  PARLEY_RETURN_IF_ERROR(files.Read(
      v1::RUN_FILE_APP, 0,
      [&out](absl::string_view bytes) { return out->Write(bytes); }));
  return out->Commit();
}

int Export(int argc, const char* const* argv) {
  ModelChoice choice;
  Flags flags(
      {"parley model export", "SOURCE OUT",
       absl::StrCat(
           "Writes a model to OUT, a .safetensors or .npz file. For a model\n"
           "that was exported from PyTorch, OUT may also be an .onnx file\n"
           "for inference with ONNX Runtime. For boosted trees, it may be a\n"
           ".json file, which xgboost and shap load. For a submitted Flower\n"
           "app, OUT is a .tar file, which gets all files that the app has "
           "saved.\n",
           kSources, kElsewhere,
           "If the run file has stop.patience or asks for a best model, the\n"
           "model of the best round is written instead of the latest.\n"),
       "Examples:\n"
       "  $ parley model export runs/fashion_fedavg-1 model.npz\n"
       "  $ parley model export localhost:7070 best.npz --run mine-1 --best\n"
       "  $ parley model export runs/fashion_fedavg-1/checkpoint-00000010 "
       "ten.safetensors\n",
       1, 2});
  AddModelFlags(flags, &choice);
  if (const std::optional<int> code = flags.ParseMain(argc, argv)) return *code;
  const auto source = TargetArgument(flags, choice.security, "SOURCE OUT", 1);
  if (!source.ok()) return flags.UsageError(source.status());
  const std::string& path = flags.arguments().back();
  if (path.ends_with(".tar")) {
    if (const absl::Status saved = SaveAppFiles(*source, choice, path);
        !saved.ok())
      return Complain(saved);
    absl::PrintF("wrote %s\n", path);
    return kExitOk;
  }
  const bool onnx = absl::EndsWith(path, ".onnx");
  const bool other = onnx || absl::EndsWith(path, ".json");
  if (const absl::Status out = other ? CheckOutputFile(path) : CheckOut(path);
      !out.ok()) {
    return Complain(out);
  }
  const auto model = ReadModel(*source, choice);
  if (!model.ok()) return Complain(model.status());
  if (model->best && model->round) {
    LogInfo("exporting the model of round ", *model->round, ", the run's best");
  }
  if (other) {
    const absl::Status written =
        onnx ? SavePredictor(path, *model) : SaveJsonModel(path, *model);
    if (!written.ok()) return Complain(written);
    absl::PrintF("wrote %s\n", path);
    return kExitOk;
  }
  if (const absl::Status whole = CheckWholeModel(*model); !whole.ok()) {
    LogWarning(whole.message());
  }
  // The weights of an exported model predict only together with its graph.
  if (model->model && model->model->model().has_exported() &&
      path.ends_with(".safetensors")) {
    const auto graph = ReadWhole(model->model->model().exported().path());
    if (graph.ok()) {
      const absl::Status written = ReplaceFile(path + ".onnx", *graph);
      if (!written.ok()) return Complain(written);
      absl::PrintF("wrote %s.onnx, which must stay beside the weights\n", path);
    } else {
      LogWarning("writing only the weights: ", graph.status().message());
    }
  }
  return Save(path, model->parameters.spec, model->parameters.values,
              NotesToExport(*model));
}

int Import(int argc, const char* const* argv) {
  std::string run;
  Flags flags(
      {"parley model import", "FILE OUT",
       "Checks that the tensors in FILE (.safetensors or .npz) match a run's\n"
       "model, and writes them to OUT in that model's order and precision.\n"
       "To start a run from OUT, add start { file: \"OUT\" } to its run "
       "file.\n",
       "Example:\n"
       "  $ parley model import edited.npz start.safetensors --run-file "
       "examples/median.textproto\n"
       "  $ parley run examples/median.textproto --set "
       "start.file=start.safetensors\n",
       2, 2});
  flags.Add("run-file", &run, "FILE",
            "Run file that defines the model, or a run's folder.\n"
            "Required.");
  if (const std::optional<int> code = flags.ParseMain(argc, argv)) return *code;
  if (run.empty()) {
    return Complain(absl::InvalidArgumentError(
                        "parley model import: --run-file FILE is missing"),
                    kExitUsage);
  }
  if (const absl::Status out = CheckOut(flags.arguments()[1]); !out.ok()) {
    return Complain(out);
  }
  const auto spec = SpecOfRun(run);
  if (!spec.ok()) return Complain(spec.status());
  const auto values = LoadParameters(flags.arguments()[0], *spec);
  if (!values.ok()) return Complain(values.status());
  return Save(flags.arguments()[1], *spec, *values);
}

// What differs between two models' tensors; empty: nothing.
std::string DifferenceOf(const ParameterSpec& a, const ParameterSpec& b) {
  if (a.dtype() != b.dtype()) {
    return absl::StrCat("their data types are ", Name(a.dtype()), " and ",
                        Name(b.dtype()));
  }
  if (a.tensors().size() != b.tensors().size()) {
    return absl::StrCat("they have ", a.tensors().size(), " and ",
                        b.tensors().size(), " tensors");
  }
  for (size_t i = 0; i < a.tensors().size(); ++i) {
    const TensorSpec& x = a.tensors()[i];
    const TensorSpec& y = b.tensors()[i];
    if (x.name == y.name && x.shape == y.shape) continue;
    return absl::StrCat("tensor ", i + 1, " is \"", x.name, "\" [",
                        absl::StrJoin(x.shape, ","), "] in the first but \"",
                        y.name, "\" [", absl::StrJoin(y.shape, ","),
                        "] in the second");
  }
  return "";
}

int Average(int argc, const char* const* argv) {
  std::string out;
  Flags flags(
      {"parley model average", "SOURCE...",
       absl::StrCat(
           "Averages several models into one .safetensors or .npz file. Use\n"
           "it if the peers of a gossip run failed to average their models\n"
           "at the end. If the files are listed by peer number, the result\n"
           "is exactly the model that the peers would have computed.\n",
           kSources),
       "Examples:\n"
       "  $ parley model average runs/ring-1/model.*.safetensors --out "
       "runs/ring-1/model.safetensors\n"
       "  $ parley model average peer-0 peer-1 peer-2 --out model.npz\n",
       1, static_cast<int>(kMostPeers)});
  flags.Add("out", &out, "FILE",
            "Output file (.safetensors or .npz). Required.");
  if (const std::optional<int> code = flags.ParseMain(argc, argv)) return *code;
  if (out.empty()) {
    return flags.UsageError(
        absl::InvalidArgumentError("--out FILE is missing"));
  }
  if (const absl::Status fits = CheckOut(out); !fits.ok()) {
    return Complain(fits);
  }
  const std::vector<std::string>& sources = flags.arguments();
  std::optional<ParameterSpec> spec;
  std::optional<v1::RunConfig> of;
  const auto read = [&](int i) -> absl::StatusOr<WeightedModel> {
    PARLEY_ASSIGN_OR_RETURN(SourcedModel model, ReadModel(sources[i]));
    NamedParameters& found = model.parameters;
    if (model.model && !WorkloadOf(*model.model).averages) {
      return absl::InvalidArgumentError(
          absl::StrCat(model.file, " has ", WorkloadOf(*model.model).setting,
                       ", which cannot be averaged"));
    }
    if (!spec) spec = found.spec;
    if (!of) of = std::move(model.model);
    if (const std::string differs = DifferenceOf(*spec, found.spec);
        !differs.empty()) {
      return absl::InvalidArgumentError(
          absl::StrCat(sources[0], " and ", sources[i],
                       " belong to different models: ", differs));
    }
    if (!found.values.AllFinite()) {
      return absl::InvalidArgumentError(
          absl::StrCat(model.file, " has parameters that are not finite"));
    }
    return WeightedModel{std::move(found.values), found.weight};
  };
  const auto mean = ExactAverage(static_cast<int>(sources.size()), read);
  if (!mean.ok()) return Complain(mean.status());
  return Save(out, *spec, *mean, of ? ModelNotes(*of) : FileNotes());
}

constexpr Command kModelCommands[] = {
    {"show", "List the tensors of a model, with shapes and norms.", Show},
    {"export", "Write a model as .safetensors, .npz, .onnx or .json.", Export},
    {"import", "Convert a parameter file into a run's initial model.", Import},
    {"average", "Average several models, such as those of gossip peers.",
     Average},
};

}  // namespace

int ModelCommand(int argc, const char* const* argv) {
  return Dispatch("parley model", kModelCommands,
                  "Inspects, exports, imports and averages models.\n", kSources,
                  argc, argv);
}

}  // namespace parley

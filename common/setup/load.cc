#include "common/setup/load.h"

#include <google/protobuf/descriptor.h>

#include <algorithm>
#include <filesystem>
#include <iterator>
#include <optional>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "common/base/data_root.h"
#include "common/base/queue_models.h"
#include "common/base/status_macros.h"
#include "common/config/config_errors.h"
#include "common/config/config_text.h"
#include "common/config/defaults.h"
#include "common/config/hooks.h"
#include "common/config/survey_needs.h"
#include "common/config/workload.h"
#include "common/data/encoding.h"
#include "common/data/input/line_reader.h"
#include "common/data/whole_number.h"
#include "common/features/rules/image_rules.h"
#include "common/features/rules/validate.h"
#include "common/files/file_io.h"
#include "common/files/parameter_file.h"
#include "common/files/safetensors.h"
#include "common/setup/earlier_model.h"
#include "common/setup/hooks.h"
#include "common/setup/sources.h"

namespace parley {
namespace {

namespace fs = std::filesystem;

using google::protobuf::FieldDescriptor;
using google::protobuf::Message;
using google::protobuf::Reflection;

// Fields of these names hold paths, wherever they are; no other text does.
constexpr absl::string_view kPathFields[] = {"path",   "paths", "images",
                                             "labels", "file",  "run"};

bool HoldsPaths(const FieldDescriptor& field) {
  return field.cpp_type() == FieldDescriptor::CPPTYPE_STRING &&
         std::find(std::begin(kPathFields), std::end(kPathFields),
                   field.name()) != std::end(kPathFields);
}

std::string Absolute(const fs::path& folder, const std::string& path) {
  if (path.empty() || fs::path(path).is_absolute()) return path;
  return (folder / path).lexically_normal().string();
}

// Puts what `f` makes of it in the place of each path in the message. Fields
// are told as "data.train.csv.path", behind `above`.
void ReplacePaths(Message* message, const std::string& above,
                  absl::FunctionRef<std::string(const std::string& field,
                                                const std::string& path)>
                      f) {
  const Reflection& fields = *message->GetReflection();
  std::vector<const FieldDescriptor*> set;
  fields.ListFields(*message, &set);
  for (const FieldDescriptor* field : set) {
    if (field->is_map()) continue;  // of strings: a plug-in's own business
    const bool list = field->is_repeated();
    const int size = list ? fields.FieldSize(*message, field) : 1;
    const std::string name = above + std::string(field->name());
    for (int i = 0; i < size; ++i) {
      const std::string place = list ? absl::StrCat(name, "[", i, "]") : name;
      if (field->cpp_type() == FieldDescriptor::CPPTYPE_MESSAGE) {
        ReplacePaths(list ? fields.MutableRepeatedMessage(message, field, i)
                          : fields.MutableMessage(message, field),
                     place + ".", f);
      } else if (HoldsPaths(*field) && list) {
        fields.SetRepeatedString(
            message, field, i,
            f(place, fields.GetRepeatedString(*message, field, i)));
      } else if (HoldsPaths(*field)) {
        fields.SetString(message, field,
                         f(place, fields.GetString(*message, field)));
      }
    }
  }
}

// What the run names outside of the data root, whoever would open it.
std::vector<Problem> FindOutside(v1::RunConfig* config) {
  std::vector<Problem> problems;
  ReplacePaths(config, "",
               [&](const std::string& field, const std::string& path) {
                 std::optional<ReadingStartModel> reading;
                 if (field.starts_with("start.")) reading.emplace();
                 const absl::Status found = DataPath::Find(path).status();
                 if (absl::IsPermissionDenied(found)) {
                   problems.push_back(
                       {Problem::Kind::kValue, field,
                        absl::StrCat("cannot be used: ", found.message())});
                 }
                 return path;
               });
  return problems;
}

// The highest part that an index file names, plus one.
absl::StatusOr<int32_t> CountIndexed(const std::string& path) {
  PARLEY_ASSIGN_OR_RETURN(LineReader lines, LineReader::Open(path));
  int32_t parts = 0;
  for (;;) {
    PARLEY_ASSIGN_OR_RETURN(const bool more, lines.Next());
    if (!more) return parts;
    const absl::string_view line = absl::StripAsciiWhitespace(lines.line());
    if (line.empty()) continue;
    const int64_t part = ParseWholeNumber(line).value_or(-1);
    if (part < 0 || part >= 1000000) {
      return lines.Error("expected a partition number from 0 to 999999");
    }
    parts = std::max(parts, static_cast<int32_t>(part) + 1);
  }
}

// How many values the column has that tells the parts of a CSV file.
absl::StatusOr<int32_t> CountValues(v1::RunConfig config) {
  // A formula determines the outcome and the columns.
  if (!config.data().formula().empty()) FillDefaults(&config);
  PARLEY_ASSIGN_OR_RETURN(
      const SourceTargets targets,
      LoadTargets(SourceOf(config, config.data().train(), "train")));
  return static_cast<int32_t>(
      *std::max_element(targets.groups.begin(), targets.groups.end()) + 1);
}

// Returns InvalidArgument, with the Python line that converts the file, if
// torch.save wrote it. A checkpoint may have any name, so the first bytes
// decide: those of a zip archive or, before PyTorch 1.6, of a pickle.
absl::Status RefusePyTorchFile(const std::string& file) {
  fs::path path(file);
  const fs::path ending = path.extension();
  if (ending != ".pt" && ending != ".pth" && ending != ".bin") {
    return absl::OkStatus();
  }
  // An unreadable file is reported when the run loads it.
  const auto reader = FileReader::OpenData(file);
  if (!reader.ok()) return absl::OkStatus();
  const std::string begin = (*reader)->Read(0, 2).value_or("");
  if (begin != "PK" && !absl::StartsWith(begin, "\x80")) {
    return absl::OkStatus();
  }
  const std::string npz = path.replace_extension(".npz").string();
  return absl::InvalidArgumentError(absl::StrCat(
      file,
      " is a PyTorch file, but a run starts from a .safetensors or .npz file. "
      "Convert the state dict with this line of Python, and set start.file to "
      "the result: import numpy, torch; numpy.savez(\"",
      absl::Utf8SafeCEscape(npz),
      "\", **{k: (v.float() if v.dtype == torch.bfloat16 else v).numpy("
      "force=True) for k, v in torch.load(\"",
      absl::Utf8SafeCEscape(file),
      "\", \"cpu\", weights_only=True).items()})"));
}

// Takes the tensors of a custom model from the file that it starts from, where
// the run file lists none, and the precision, where the run file says nothing
// of it. Tensors of types that no run has are told to the clients, as the
// parameter "dtype.NAME" of the model; whole numbers are counters, and not
// averaged.
absl::Status TakeSpec(v1::RunConfig* config) {
  const ReadingStartModel reading;
  const std::string file = config->has_loop() && config->start().has_run()
                               ? config->start().run() + "/model.safetensors"
                               : config->start().file();
  PARLEY_RETURN_IF_ERROR(RefusePyTorchFile(file));
  const bool is_custom = config->model().has_custom() ||
                         (config->has_loop() && config->model().kind_case() ==
                                                    v1::Model::KIND_NOT_SET);
  if (!is_custom || !IsParameterFile(file) ||
      config->model().custom().spec().tensors_size() > 0) {
    return absl::OkStatus();
  }
  PARLEY_ASSIGN_OR_RETURN(const auto opened, OpenTensorFile(file));
  const std::vector<FileTensor>& tensors = opened->tensors();
  v1::Custom* const custom = config->mutable_model()->mutable_custom();
  // parley.torch.save notes the fingerprint of the weights that do not travel.
  const FileNotes notes = ReadFileNotes(file).value_or(FileNotes());
  for (const char* const key : {"frozen_weights", "frozen_tensors"}) {
    if (notes.contains(key))
      custom->mutable_params()->insert({key, notes.at(key)});
  }
  const bool takes_precision = config->precision() == v1::DTYPE_UNSPECIFIED &&
                               custom->spec().dtype() == v1::DTYPE_UNSPECIFIED;
  const bool wide = std::any_of(
      tensors.begin(), tensors.end(),
      [](const FileTensor& t) { return t.dtype == DType::kFloat64; });
  if (takes_precision && wide) config->set_precision(v1::FLOAT64);
  for (const FileTensor& tensor : tensors) {
    v1::TensorSpec* added = custom->mutable_spec()->add_tensors();
    added->set_name(tensor.name);
    added->mutable_shape()->Add(tensor.shape.begin(), tensor.shape.end());
    const NumberType& type = *tensor.type;
    const bool matched = std::any_of(
        custom->merge().begin(), custom->merge().end(),
        [&](const v1::MergeOf& m) { return Matches(m, tensor.name); });
    if (type.whole && !matched) added->set_merge(v1::COPY);
    const bool known = type.name == Name(tensor.dtype);  // float32 or float64
    if (!known || (takes_precision && wide && type.name != "float64")) {
      (*custom->mutable_params())["dtype." + tensor.name] =
          std::string(type.name);
    }
  }
  return absl::OkStatus();
}

// Sets the number of parts where it is the data that tells it.
void TakeParts(v1::RunConfig* config, std::vector<Problem>* problems) {
  v1::Data* data = config->mutable_data();
  const v1::Partition& partition = data->partition();
  if (partition.has_parts()) return;
  const char* field;
  absl::StatusOr<int32_t> parts;
  if (!partition.index_file().path().empty()) {
    field = "data.partition.index_file.path";
    parts = CountIndexed(partition.index_file().path());
  } else if (!partition.by_column().column().empty() &&
             !data->train().csv().path().empty() &&
             (!data->train().csv().target().empty() ||
              !data->outcome().empty() || !data->formula().empty())) {
    field = "data.partition.by_column.column";
    parts = CountValues(*config);
  } else {
    return;
  }
  if (parts.ok()) {
    data->mutable_partition()->set_parts(*parts);
  } else {
    problems->push_back(
        {Problem::Kind::kValue, field,
         absl::StrCat("cannot be used: ", parts.status().message())});
  }
}

absl::StatusOr<WrittenRun> ReadRun(absl::string_view text,
                                   const std::string& path,
                                   absl::Span<const std::string> overrides,
                                   const std::string& folder, bool complete,
                                   const PathCheck& check = nullptr) {
  std::string decoded = DecodeMarkedText(std::string(text));
  const fs::path file = fs::path(path).filename();
  if (file == kRunFile || file == kWrittenFile)
    decoded = WithCurrentNames(decoded);
  text = decoded;
  PARLEY_RETURN_IF_ERROR(CheckConfigText(text, path));
  const ConfigText parsed =
      ConfigText::Parse(text, v1::RunConfig::default_instance());
  ConfigErrors errors(path, parsed);
  WrittenRun run;
  run.text = std::string(text);
  run.written.CopyFrom(parsed.message());
  std::error_code ignored;
  const fs::path here =
      folder.empty() ? fs::current_path(ignored) : fs::path(folder);
  MakePathsAbsolute((here / path).parent_path(), &run.written);
  errors.Apply(overrides, &run.written);
  MakePathsAbsolute(here, &run.written);
  if (run.written.name().empty()) run.written.set_name(NameOfFile(path));
  if (check) {
    ReplacePaths(
        &run.written, "",
        [&](const std::string& field, const std::string& named) {
          if (const absl::Status s = check(run.written, named); !s.ok()) {
            errors.AddProblem({Problem::Kind::kValue, field,
                               absl::StrCat("cannot be used: ", s.message())});
            complete = false;  // Further errors could quote the file.
          }
          return named;
        });
  }
  if (complete) {
    for (const Problem& problem : FindOutside(&run.written)) {
      errors.AddProblem(problem);
    }
    run.config = run.written;
    for (const Problem& problem : CompleteRun(&run.config)) {
      errors.AddProblem(problem);
    }
  }
  PARLEY_RETURN_IF_ERROR(errors.ToStatus());
  return run;
}

}  // namespace

std::string NameOfFile(const std::string& path) {
  std::string name = fs::path(path).stem().string();
  for (char& c : name) {
    if (!absl::ascii_isalnum(c) && c != '.' && c != '_') c = '-';
  }
  name.erase(0, name.find_first_not_of('.'));
  name.resize(std::min<size_t>(name.size(), 64));
  return name.empty() ? "run" : name;
}

void MakePathsAbsolute(const std::string& folder, Message* message) {
  ReplacePaths(message, "",
               [&folder](const std::string&, const std::string& path) {
                 return Absolute(folder, path);
               });
}

void ChangePaths(Message* message,
                 const std::function<std::string(const std::string&)>& change) {
  ReplacePaths(message, "",
               [&change](const std::string&, const std::string& path) {
                 return change(path);
               });
}

absl::StatusOr<v1::RunConfig> LoadRunFile(
    const std::string& path, absl::Span<const std::string> overrides) {
  PARLEY_ASSIGN_OR_RETURN(WrittenRun run, LoadWrittenRun(path, overrides));
  return std::move(run.config);
}

absl::StatusOr<v1::RunConfig> LoadRunText(
    absl::string_view text, const std::string& path,
    absl::Span<const std::string> overrides, const std::string& folder) {
  PARLEY_ASSIGN_OR_RETURN(WrittenRun run,
                          LoadWrittenText(text, path, overrides, folder));
  return std::move(run.config);
}

absl::StatusOr<WrittenRun> LoadWrittenRun(
    const std::string& path, absl::Span<const std::string> overrides) {
  PARLEY_ASSIGN_OR_RETURN(const std::string text, ReadConfigFile(path));
  return LoadWrittenText(text, path, overrides);
}

absl::StatusOr<WrittenRun> LoadWrittenText(
    absl::string_view text, const std::string& path,
    absl::Span<const std::string> overrides, const std::string& folder,
    const PathCheck& check) {
  return ReadRun(text, path, overrides, folder, /*complete=*/true, check);
}

absl::StatusOr<WrittenRun> ReadWrittenRun(
    const std::string& path, absl::Span<const std::string> overrides) {
  PARLEY_ASSIGN_OR_RETURN(const std::string text, ReadConfigFile(path));
  return ReadRun(text, path, overrides, "", /*complete=*/false);
}

std::vector<Problem> CompleteRun(v1::RunConfig* config) {
  std::vector<Problem> problems = HooksOf<RunHooks>().find_unavailable(*config);
  if (!problems.empty()) return problems;
  HooksOf<SetupHooks>().apply_plan(*config);
  // TakeParts must know whether the columns are prepared by default.
  if (WorkloadOf(*config).prepares_columns && !config->data().has_prepare()) {
    v1::RunConfig filled = *config;
    FillDefaults(&filled);
    if (filled.data().has_prepare()) {
      config->mutable_data()->mutable_prepare()->mutable_auto_();
    }
  }
  TakeParts(config, &problems);
  if (absl::Status status = TakeSpec(config); !status.ok()) {
    problems.push_back({Problem::Kind::kValue, "start.file",
                        absl::StrCat("cannot be used: ", status.message())});
  }
  if (config->model().has_exported()) {
    if (const absl::Status status =
            HooksOf<SetupHooks>().exported.complete(config);
        !status.ok()) {
      problems.push_back({Problem::Kind::kValue, "model.exported.path",
                          absl::StrCat("cannot be used: ", status.message())});
    }
  }
  TakeImageSizes(config);
  const bool has_survey_share = config->privacy().dp().has_survey_share();
  const bool has_clip_norm = config->privacy().dp().has_clip_norm();
  FillDefaults(config);
  // Columns that the initial model has prepared need no privacy budget.
  if (config->privacy().has_dp() && InheritPreparation(config) &&
      !has_survey_share) {
    config->mutable_privacy()->mutable_dp()->clear_survey_share();
    FillDefaults(config);
  }
  if (!has_clip_norm && CanMeasureTarget(*config)) {
    config->mutable_privacy()->mutable_dp()->mutable_target();
  }
  for (Problem& problem : ValidateRun(*config)) {
    problems.push_back(std::move(problem));
  }
  return problems;
}

}  // namespace parley

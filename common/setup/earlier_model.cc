#include "common/setup/earlier_model.h"

#include <google/protobuf/util/message_differencer.h>

#include <algorithm>
#include <filesystem>
#include <set>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "common/base/data_root.h"
#include "common/base/log.h"
#include "common/base/printable.h"
#include "common/base/queue_models.h"
#include "common/base/status_macros.h"
#include "common/config/defaults.h"
#include "common/config/dp_target.h"
#include "common/config/model_options.h"
#include "common/config/run_queries.h"
#include "common/config/text_format.h"
#include "common/config/workload.h"
#include "common/data/csv/csv_number.h"
#include "common/data/csv/syntax.h"
#include "common/features/rules/validate.h"
#include "common/setup/facts.h"
#include "common/setup/load.h"
#include "common/setup/model_notes.h"
#include "common/setup/positive_class.h"
#include "common/setup/sources.h"

namespace parley {
namespace {

using google::protobuf::util::MessageDifferencer;

bool FileExists(const std::filesystem::path& path) {
  std::error_code error;
  return std::filesystem::exists(path, error);
}

std::optional<EarlierModel> ReadFromNotes(const std::string& path) {
  const absl::StatusOr<DataPath> file = DataPath::Find(path);
  if (!file.ok()) return std::nullopt;
  const absl::StatusOr<FileNotes> notes = ReadFileNotes(file->place());
  if (!notes.ok()) return std::nullopt;
  absl::StatusOr<v1::RunConfig> part = ModelOfNotes(*notes);
  if (!part.ok()) return std::nullopt;
  return EarlierModel{*std::move(part)};
}

std::optional<v1::RunConfig> ReadRunOfFolder(
    const std::filesystem::path& folder) {
  // Without metrics it is not a run's folder, and the run file is a user's.
  if (!FileExists(folder / "metrics.jsonl")) return std::nullopt;
  const absl::StatusOr<DataPath> file =
      DataPath::Find(folder / "run.textproto");
  if (!file.ok()) return std::nullopt;
  const absl::StatusOr<WrittenRun> run = ReadWrittenRun(file->place());
  if (!run.ok()) return std::nullopt;
  return run->written;
}

std::optional<EarlierModel> ReadFromFolder(
    const std::filesystem::path& folder) {
  const std::optional<v1::RunConfig> run = ReadRunOfFolder(folder);
  if (!run) return std::nullopt;
  return EarlierModel{ModelPart(*run),
                      FileExists(folder / "written.textproto")};
}

// Another split would hold out rows on which the initial model was trained.
void KeepEarlierSplit(v1::RunConfig* config) {
  const ReadingStartModel reading;
  const v1::Start& start = config->start();
  const std::optional<v1::RunConfig> earlier = ReadRunOfFolder(
      start.has_run() ? std::filesystem::path(start.run())
                      : std::filesystem::path(start.file()).parent_path());
  if (earlier && earlier->data().held_out() > 0 &&
      !earlier->data().has_train() && !ProtectsRows(*earlier)) {
    StateSplit(earlier->data().held_out_by_content(), config);
  }
}

std::string FirstNames(const std::vector<std::string>& names) {
  constexpr size_t kFew = 10;
  return absl::StrCat(
      absl::StrJoin(absl::MakeConstSpan(names).subspan(0, kFew), ", "),
      names.size() > kFew ? ", ..." : "");
}

template <typename Messages>
bool SameMessages(const Messages& a, const Messages& b) {
  return std::equal(a.begin(), a.end(), b.begin(), b.end(),
                    [](const auto& x, const auto& y) {
                      return MessageDifferencer::Equals(x, y);
                    });
}

absl::Status MatchPreparation(const v1::Data& earlier, v1::Data* data) {
  if (!earlier.has_prepare()) {
    if (!data->has_prepare()) return absl::OkStatus();
    return absl::InvalidArgumentError(
        "was trained without data.prepare: remove data.prepare from this run, "
        "or the model would get differently scaled inputs");
  }
  const v1::Prepare& then = earlier.prepare();
  const v1::Prepare& now = data->prepare();
  if (!now.column().empty() && (now.has_auto_() != then.has_auto_() ||
                                !SameMessages(now.column(), then.column()))) {
    return absl::InvalidArgumentError(
        "was trained with different data.prepare.column settings: remove "
        "data.prepare.column from this run to reuse the model's settings");
  }
  if (!now.prepared().empty() &&
      !SameMessages(now.prepared(), then.prepared())) {
    return absl::InvalidArgumentError(
        "was trained with different column scaling or encoding: remove "
        "data.prepare.prepared from this run or, if the model was still being "
        "trained, submit this run again");
  }
  *data->mutable_prepare() = then;
  return absl::OkStatus();
}

// Returns the right-hand side of a formula in R's spelling, or "" for none.
std::string PredictorsOf(const std::string& formula) {
  const absl::StatusOr<Syntax> syntax = ParseSyntax(formula);
  return syntax.ok() && !syntax->args.empty() ? Deparse(syntax->args.back())
                                              : "";
}

// Like MatchPreparation, and takes over the earlier model's formula.
absl::Status MatchFeatures(const v1::Data& earlier, v1::RunConfig* config) {
  v1::Data* const data = config->mutable_data();
  if (data->formula().empty()) {
    data->set_formula(earlier.formula());
    if (!earlier.formula().empty() && data->outcome().empty()) {
      data->set_outcome(earlier.outcome());
    }
    return MatchPreparation(earlier, data);
  }
  if (PredictorsOf(data->formula()) != PredictorsOf(earlier.formula())) {
    return absl::InvalidArgumentError(absl::StrCat(
        "has other terms than data.formula: remove data.formula to use ",
        earlier.formula().empty() ? "its columns"
                                  : Printable(earlier.formula())));
  }
  // The entries that a formula implies depend on the run's privacy settings.
  v1::RunConfig implied = *config;
  implied.mutable_data()->mutable_prepare()->clear_column();
  FillDefaults(&implied);
  if (SameMessages(implied.data().prepare().column(),
                   data->prepare().column())) {
    data->mutable_prepare()->clear_column();
  }
  return MatchPreparation(earlier, data);
}

absl::Status MatchImages(const v1::Data& earlier, v1::Data* data) {
  if (!earlier.has_images()) return absl::OkStatus();
  if (!data->has_images()) {
    if (data->has_train()) {
      LogWarning(
          "data.train must already be scaled like the pictures that the "
          "initial "
          "model was trained on: values from 0 to 1, then ",
          OneLineText(earlier.images()));
    } else {
      *data->mutable_images() = earlier.images();
    }
    return absl::OkStatus();
  }
  if (MessageDifferencer::Equals(earlier.images(), data->images())) {
    return absl::OkStatus();
  }
  return absl::InvalidArgumentError(absl::StrCat(
      "was trained on differently resized or normalized pictures: set data { "
      "images { ",
      OneLineText(earlier.images()), " } } in this run"));
}

// For an earlier model that does not record the names of its columns.
absl::Status MatchUnnamedColumns(const v1::Data& earlier, v1::Data* data) {
  if (!data->columns().empty()) return absl::OkStatus();
  const bool alphabetical = earlier.by_name() && !earlier.test().has_csv();
  const v1::Source& source = data->has_train() ? data->train() : data->test();
  if (alphabetical && source.has_csv()) {
    return absl::InvalidArgumentError(
        "does not record its columns: list them in data.columns in the order "
        "used in training (alphabetical, if it was trained on the clients' own "
        "CSV files)");
  }
  // It took columns by position, so clients must not sort them by name.
  if (!alphabetical && !data->has_train()) data->set_by_name(false);
  return absl::OkStatus();
}

absl::Status MatchColumns(const v1::Data& earlier, v1::Data* data) {
  if (earlier.columns().empty()) return MatchUnnamedColumns(earlier, data);
  const std::set<std::string> then(earlier.columns().begin(),
                                   earlier.columns().end());
  const std::set<std::string> now(data->columns().begin(),
                                  data->columns().end());
  // Preparation may have left out some of the columns that a run file lists.
  const bool same =
      earlier.has_prepare()
          ? std::includes(now.begin(), now.end(), then.begin(), then.end())
          : now == then;
  if (!now.empty() && !same) {
    return absl::InvalidArgumentError(absl::StrCat(
        "has the columns ",
        FirstNames({earlier.columns().begin(), earlier.columns().end()}),
        ", but data.columns lists different ones"));
  }
  *data->mutable_columns() = earlier.columns();
  return absl::OkStatus();
}

// Takes over the derived columns that the earlier model needs, and its outcome
// unless the run names one.
absl::Status MatchQuestion(const v1::RunConfig& earlier, v1::Data* data) {
  const v1::Data& then = earlier.data();
  std::set<std::string> needed(then.columns().begin(), then.columns().end());
  needed.insert(DurationColumnOf(earlier.model()));
  if (data->outcome().empty() && data->train().csv().target().empty()) {
    data->set_outcome(then.outcome());
  }
  needed.insert(data->outcome());
  if (const auto formula = ParseSyntax(then.formula()); formula.ok()) {
    for (const std::string& name : ColumnsOf(*formula)) needed.insert(name);
  }
  const bool has_own = !data->where().empty() || !data->derive().empty();
  for (int i = then.derive_size(); i-- > 0;) {
    const v1::DerivedColumn& column = then.derive(i);
    if (!then.columns().empty() && !needed.contains(column.name())) continue;
    PARLEY_ASSIGN_OR_RETURN(const Syntax syntax,
                            ParseSyntax(column.expression()));
    const std::vector<std::string> inputs = ColumnsOf(syntax);
    needed.insert(inputs.begin(), inputs.end());
    auto& derive = *data->mutable_derive();
    auto own =
        std::ranges::find(derive, column.name(), &v1::DerivedColumn::name);
    // Replacing a file's column would change what the run's expressions mean.
    const bool conflicts =
        own == derive.end()
            ? has_own && std::ranges::count(inputs, column.name()) > 0
            : own->model() != column.model() ||
                  Deparse(ParseSyntax(own->expression()).value_or(Syntax())) !=
                      Deparse(syntax);
    if (conflicts) {
      return absl::InvalidArgumentError(absl::StrCat(
          "derives ", Printable(column.name()), " as \"",
          Printable(column.expression()), "\": data.derive must do the same"));
    }
    if (own == derive.end()) {
      *derive.Add() = column;
      own = derive.end() - 1;
    }
    std::rotate(derive.begin(), own, own + 1);
  }
  return absl::OkStatus();
}

absl::Status MatchAlphabet(const v1::Data& earlier, v1::Data* data) {
  const std::string& then = earlier.test().text().alphabet();
  const v1::Source& source = data->has_train() ? data->train() : data->test();
  if (then.empty() || !source.has_text()) return absl::OkStatus();
  const std::string& now = source.text().alphabet();
  if (now.empty()) {  // only data.train may leave it out
    data->mutable_train()->mutable_text()->set_alphabet(then);
  } else if (std::set<char>(now.begin(), now.end()) !=
             std::set<char>(then.begin(), then.end())) {
    return absl::InvalidArgumentError(
        "was trained with a different text alphabet (set of characters) than "
        "this run's text.alphabet");
  }
  return absl::OkStatus();
}

// The earlier model's classes are 0, 1, ...; data.train must not rename them.
absl::Status CheckNumberedLabels(const v1::RunConfig& config) {
  const v1::Model& model = config.model();
  const v1::Source& train = config.data().train();
  if (!config.data().has_train() || train.has_text() ||
      model.has_embedding_mlp() || !model.class_names().empty()) {
    return absl::OkStatus();
  }
  const absl::StatusOr<SourceTargets> targets =
      LoadTargets(SourceOf(config, train, "train"));
  if (!targets.ok()) return absl::OkStatus();  // ProbeData reports it
  const std::vector<std::string> names =
      ClassNamesOf(TargetKindOf(model), *targets, model.classes());
  const bool no_and_yes = names.size() == 2 &&
                          !TruthOf(names[0]).value_or(true) &&
                          TruthOf(names[1]).value_or(false);
  if (names.empty() || no_and_yes) return absl::OkStatus();
  return absl::InvalidArgumentError(absl::StrCat(
      "has numbered classes, but the labels of data.train are ",
      FirstNames(names),
      ": list them in model.class_names in the order of the model's classes"));
}

// Reordering the classes would reverse the meaning of the parameters.
absl::Status KeepPositiveClass(const EarlierModel& earlier, v1::Model* model) {
  const v1::Model& then = earlier.part.model();
  const bool numbered = then.class_names().empty();
  if (model->positive_class().empty() ||
      (numbered && !earlier.records_labels)) {
    return absl::OkStatus();
  }
  // The run's own names, if it has any, say what numbered classes are called.
  const bool renames = numbered && !model->class_names().empty();
  const std::string positive = PositiveClassOf(renames ? *model : then);
  const bool same = IsSameLabel(positive, model->positive_class()) &&
                    !(numbered && (IsSameLabel(positive, "0") ||
                                   IsSameLabel(positive, "-1")));
  // OrderClasses reports a model that does not have two classes.
  if (!same && !positive.empty()) {
    return absl::InvalidArgumentError(absl::StrCat(
        "has the positive class ", positive, ", but model.positive_class is ",
        model->positive_class()));
  }
  return model->class_names().empty() ? absl::OkStatus() : OrderClasses(*model);
}

absl::Status MatchClasses(const EarlierModel& earlier, v1::RunConfig* config) {
  const v1::Model& then = earlier.part.model();
  v1::Model* const model = config->mutable_model();
  if (TargetKindOf(*model) == TargetKind::kReal) return absl::OkStatus();
  if (!model->has_classes() && then.has_classes()) {
    model->set_classes(then.classes());
  }
  PARLEY_RETURN_IF_ERROR(KeepPositiveClass(earlier, model));
  if (then.class_names().empty()) {
    return earlier.records_labels ? CheckNumberedLabels(*config)
                                  : absl::OkStatus();
  }
  if (!model->class_names().empty() &&
      ClassNamesOf(*model) != ClassNamesOf(then)) {
    return absl::InvalidArgumentError(absl::StrCat(
        "has the classes ", FirstNames(ClassNamesOf(then)),
        ", but model.class_names is ", FirstNames(ClassNamesOf(*model))));
  }
  *model->mutable_class_names() = then.class_names();
  return absl::OkStatus();
}

absl::Status MatchAll(const EarlierModel& earlier, v1::RunConfig* config) {
  const v1::RunConfig& then = earlier.part;
  if (const auto inherit = WorkloadOf(*config).inherit) inherit(then, config);
  PARLEY_RETURN_IF_ERROR(MatchFeatures(then.data(), config));
  // No survey will measure columns that the earlier model has prepared.
  if (then.data().has_prepare() && MeasuresTarget(config->privacy().dp())) {
    config->mutable_privacy()->mutable_dp()->clear_target();
  }
  PARLEY_RETURN_IF_ERROR(MatchImages(then.data(), config->mutable_data()));
  PARLEY_RETURN_IF_ERROR(MatchColumns(then.data(), config->mutable_data()));
  PARLEY_RETURN_IF_ERROR(MatchQuestion(then, config->mutable_data()));
  PARLEY_RETURN_IF_ERROR(MatchAlphabet(then.data(), config->mutable_data()));
  if (!config->model().has_features() && then.model().has_features()) {
    config->mutable_model()->set_features(then.model().features());
  }
  if (const absl::Status valid = CheckRun(*config); !valid.ok()) {
    return absl::InvalidArgumentError(absl::StrCat(
        "has settings that conflict with this run: ", valid.message()));
  }
  return MatchClasses(earlier, config);
}

}  // namespace

std::optional<EarlierModel> ReadEarlierModel(const v1::Start& start) {
  const ReadingStartModel reading;
  if (!start.has_run() && !start.has_file()) return std::nullopt;
  const std::filesystem::path file =
      start.has_run() ? start.run() + "/model.safetensors" : start.file();
  std::optional<EarlierModel> earlier = ReadFromNotes(file);
  const std::string name = file.filename();
  if (!earlier &&
      (name == "model.safetensors" || absl::StartsWith(name, "checkpoint-"))) {
    earlier = ReadFromFolder(file.parent_path());
  }
  // A custom model's own trainers decide what its inputs are.
  if (earlier && earlier->part.model().has_custom()) return std::nullopt;
  return earlier;
}

bool InheritPreparation(v1::RunConfig* config) {
  const std::optional<EarlierModel> earlier = ReadEarlierModel(config->start());
  return earlier && !config->model().has_custom() &&
         !earlier->part.data().prepare().prepared().empty() &&
         MatchFeatures(earlier->part.data(), config).ok();
}

absl::Status MatchEarlierModel(const std::optional<EarlierModel>& earlier,
                               v1::RunConfig* config) {
  const v1::Start& start = config->start();
  if (!start.has_run() && !start.has_file()) return absl::OkStatus();
  KeepEarlierSplit(config);
  if (config->model().has_custom()) return absl::OkStatus();
  const std::string model = start.has_run()
                                ? absl::StrCat("start.run ", start.run())
                                : absl::StrCat("start.file ", start.file());
  const v1::Data& data = config->data();
  const bool unprepared =
      data.has_prepare() && data.prepare().prepared().empty();
  if (!earlier) {
    if (unprepared) {
      LogWarning(model,
                 " does not record how its columns were prepared: data.prepare "
                 "will compute new scaling from the current data");
    }
    return absl::OkStatus();
  }
  const bool unnamed = data.columns().empty();
  if (const absl::Status matched = MatchAll(*earlier, config); !matched.ok()) {
    return absl::InvalidArgumentError(
        absl::StrCat("the model in ", model, " ", matched.message()));
  }
  const auto& columns = config->data().columns();
  if ((unprepared || unnamed) && !columns.empty()) {
    LogInfo("using the input columns of the model in ", model, ": ",
            FirstNames({columns.begin(), columns.end()}));
  }
  return absl::OkStatus();
}

}  // namespace parley

#include "modules/tables/cli/unlabelled_rows.h"

#include <algorithm>
#include <filesystem>
#include <limits>
#include <system_error>
#include <utility>
#include <variant>

#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/base/text_mark.h"
#include "common/config/model_options.h"
#include "common/data/images/picture_files.h"
#include "common/features/rules/image_rules.h"
#include "common/setup/facts.h"
#include "common/setup/own_data.h"
#include "common/setup/sources.h"
#include "modules/tables/cli/csv_argument.h"
#include "modules/tables/csv/csv_rows.h"
#include "modules/tables/question/column_model.h"
#include "modules/tables/question/question.h"
#include "modules/tables/sources/table_file.h"
#include "modules/tables/survey/data_warnings.h"

namespace parley {
namespace {

template <typename T>
using TakeRows = absl::FunctionRef<absl::Status(const UnlabelledRows<T>&)>;

// Every row gets a prediction, whichever rows the model was trained on.
absl::Status AskEveryRow(const v1::RunConfig& run, CsvOptions& csv) {
  PARLEY_RETURN_IF_ERROR(ApplyQuestion(run, csv));
  csv.where.reset();
  csv.required.clear();
  csv.auxiliary.clear();
  csv.without_target = true;
  return absl::OkStatus();
}

CsvStyle StyleOfInput(const CsvLayout& layout) {
  return {layout.separator, layout.decimal == Decimal::kComma};
}

std::string InputHeader(const CsvOptions& csv, const CsvLayout& layout) {
  std::string header;
  for (size_t i = 0; i < layout.file_columns; ++i) {
    std::string name = layout.names[i];
    for (const auto& [from, to] : csv.renamed) {
      if (name == to) name = from;
    }
    AddCell(StyleOfInput(layout), name, &header);
  }
  return header;
}

std::string InputLine(const CsvRows& rows) {
  std::string line;
  for (const absl::string_view field : rows.written()) {
    const bool missing = !rows.layout().declared.empty() && field == "NA";
    AddCell(StyleOfInput(rows.layout()),
            missing ? "" : std::string(absl::StripPrefix(field, kTextMark)),
            &line);
  }
  return line;
}

void LogUnusedEdits(const std::string& path, const CsvRows& rows) {
  for (const Warning& one : rows.UnusedEdits())
    LogWarning(path, ": ", one.text);
}

template <typename T>
absl::Status ReadUnlabelledCsv(const v1::RunConfig& run,
                               const DataToPredict& data, TakeRows<T> take) {
  PARLEY_ASSIGN_OR_RETURN(CsvOptions csv,
                          ReadCsvArgument(data.data, data.target));
  PARLEY_RETURN_IF_ERROR(AskEveryRow(run, csv));
  csv.maker = MakerOf(run);
  // Training leaves out a row that lacks a variable of the formula, also with
  // privacy.dp. Only this maker refuses it.
  v1::RunConfig without_privacy = run;
  without_privacy.clear_privacy();
  const auto strict = MakerOf(without_privacy);
  // An expected count depends on the exposure, but a hazard ratio not on time.
  csv.duration = run.model().poisson().exposure();
  if (csv.lenient && csv.duration.empty()) {
    // Expressions are lenient as in training, but no row may be left out.
    csv.lenient = CsvLeniency();
    csv.target.clear();
    csv.outcome_column.clear();
  } else {
    csv.lenient.reset();
  }
  const int durations = DurationColumnOf(run.model()).empty() ? 0 : 1;
  csv.columns = {run.data().columns().begin(), run.data().columns().end()};
  csv.by_name = run.data().by_name();
  PARLEY_ASSIGN_OR_RETURN(CsvRows rows, CsvRows::Open(csv));
  const CsvLayout& layout = rows.layout();
  const int64_t features = csv.maker
                               ? csv.maker->features()
                               : static_cast<int64_t>(layout.features.size());
  PARLEY_RETURN_IF_ERROR(CheckFacts(run, features, 0));
  if (!data.is_unfamiliar) PARLEY_RETURN_IF_ERROR(CheckRowsToPredict(csv, run));
  UnlabelledRows<T> some;
  some.style = StyleOfInput(layout);
  if (!data.alone) some.header = InputHeader(csv, layout);

  std::vector<T> dense;
  std::vector<double> row(features + durations);
  const std::vector<T> targets(kRowsAtOnce, T{1});
  const auto hand_over = [&]() -> absl::Status {
    some.batch.rows = std::ssize(some.lines);
    some.batch.features = std::ssize(row);
    some.batch.dense = dense.data();
    some.batch.target = targets.data();
    PARLEY_RETURN_IF_ERROR(take(some));
    dense.clear();
    some.lines.clear();
    return absl::OkStatus();
  };
  while (true) {
    PARLEY_ASSIGN_OR_RETURN(const bool more, rows.Next());
    if (!more) {
      LogUnusedEdits(csv.path, rows);
      return hand_over();
    }
    for (size_t i = 0; i < layout.features.size(); ++i) {
      const TableCell cell = rows.row()[layout.features[i]];
      const auto& maker = cell.WithNone(false).missing() ? strict : csv.maker;
      const char* const wrong =
          maker ? maker->Make(i, cell, row.data()) : cell.ToNumber(row[i]);
      if (wrong == nullptr) continue;
      return rows.Error(absl::StrCat("column ",
                                     layout.names[layout.features[i]], ": '",
                                     cell.field().substr(0, 40), "' ", wrong));
    }
    if (layout.duration) {
      const TableCell cell = rows.row()[*layout.duration];
      if (cell.ToNumber(row.back()) || row.back() <= 0) {
        return rows.Error(absl::StrCat("column ", csv.duration, ": '",
                                       cell.field().substr(0, 40),
                                       "' is not a positive exposure"));
      }
    }
    dense.insert(dense.end(), row.begin(), row.end());
    some.lines.push_back(data.alone ? "" : InputLine(rows));
    if (some.lines.size() == kRowsAtOnce) PARLEY_RETURN_IF_ERROR(hand_over());
  }
}

// Reads one picture, or all below a folder, whether or not they have a class.
template <typename T>
absl::Status ReadUnlabelledPictures(const v1::RunConfig& run,
                                    const ImageFolderOptions& given, bool alone,
                                    TakeRows<T> take) {
  constexpr size_t kPicturesAtOnce = 32;
  const std::string& path = given.path;
  PARLEY_ASSIGN_OR_RETURN(ImageFolderOptions folder,
                          OwnFolderOptions(run.data(), given));
  const ImageShape& shape = folder.transform.shape;
  const int64_t features = shape.channels * shape.height * shape.width;
  PARLEY_RETURN_IF_ERROR(CheckFacts(run, features, 0));
  PictureFiles files;
  if (std::error_code error; std::filesystem::is_regular_file(path, error)) {
    const std::filesystem::path file = std::filesystem::path(".") / path;
    folder.path = file.parent_path();
    files.pictures = {file.filename()};
  } else {
    PARLEY_ASSIGN_OR_RETURN(files, ListPictures(path));
    if (!files.others.empty())
      LogWarning(path, ": ", DescribeOtherFiles(files));
  }
  if (folder.skip_damaged) {
    PARLEY_ASSIGN_OR_RETURN(const std::string skipped,
                            RemoveDamagedPictures(folder.path, files.pictures));
    if (!skipped.empty()) LogWarning(path, ": ", skipped);
  }
  UnlabelledRows<T> some;
  if (!alone) AddCell(some.style, "file", &some.header);
  std::vector<T> dense;
  const std::vector<T> targets(kPicturesAtOnce, T{1});
  for (size_t begin = 0; begin < files.pictures.size();
       begin += kPicturesAtOnce) {
    const auto names =
        absl::MakeConstSpan(files.pictures).subspan(begin, kPicturesAtOnce);
    dense.resize(names.size() * features);
    some.lines.assign(names.size(), "");
    for (size_t i = 0; i < names.size(); ++i) {
      const absl::StatusOr<Picture> picture =
          ReadPicture(folder.path, names[i], shape.channels);
      if (!picture.ok()) return SuggestSkipping(picture.status());
      TransformPicture(*picture, folder.transform, &dense[i * features]);
      if (!alone) AddCell(some.style, std::string(names[i]), &some.lines[i]);
    }
    some.batch.rows = std::ssize(names);
    some.batch.features = features;
    some.batch.dense = dense.data();
    some.batch.target = targets.data();
    PARLEY_RETURN_IF_ERROR(take(some));
  }
  return absl::OkStatus();
}

// A run that loads the same rows but takes any number for a label, so that the
// file may have classes that the model does not know.
v1::RunConfig WithAnyLabels(v1::RunConfig run, const DataSource& source) {
  // Here the model has a say in what the features are.
  if (std::holds_alternative<TextOptions>(source.kind) ||
      (std::holds_alternative<ArraysOptions>(source.kind) &&
       run.model().has_exported())) {
    return run;
  }
  run.mutable_model()->mutable_linear_regression();
  run.mutable_model()->clear_classes();
  run.mutable_model()->clear_class_names();
  run.mutable_model()->clear_positive_class();
  return run;
}

}  // namespace

std::optional<ImageFolderOptions> PicturesOf(const std::string& data) {
  if (const auto form = ReadOwnDataForm(data); form.ok()) {
    const auto* const folder = std::get_if<ImageFolderOptions>(&*form);
    if (folder == nullptr) return std::nullopt;
    return *folder;
  }
  std::error_code error;
  if (HasPictureExtension(data) ||
      (std::filesystem::is_directory(data, error) && !IsParquetFolder(data)))
    return ImageFolderOptions{data};
  return std::nullopt;
}

absl::Status CheckPredictionInputs(const v1::RunConfig& run,
                                   const DataToPredict& data) {
  PARLEY_ASSIGN_OR_RETURN(CsvOptions csv,
                          ReadCsvArgument(data.data, data.target));
  PARLEY_RETURN_IF_ERROR(ApplyQuestion(run, csv));
  PARLEY_ASSIGN_OR_RETURN(
      const v1::ColumnModel model,
      DecodeColumnModel(run.data().derive().rbegin()->model()));
  const auto [prediction, call] = csv.derived.back();
  csv.derived.pop_back();
  csv.required.clear();
  csv.without_target = csv.by_name = true;
  // The model's inputs become the features.
  for (int i = 0; i < model.run().data().prepare().prepared_size(); ++i) {
    csv.columns.push_back(absl::StrCat(prediction, " input ", i));
    csv.derived.emplace_back(csv.columns.back(), call.args[i]);
  }
  v1::RunConfig trained = model.run();
  ReadAsNewRows(trained);
  return CheckRowsToPredict(csv, trained);
}

absl::Status WritePredictionColumn(
    const v1::RunConfig& run, const DataToPredict& data,
    absl::FunctionRef<absl::Status(absl::string_view)> write) {
  PARLEY_RETURN_IF_ERROR(CheckPredictionInputs(run, data));
  PARLEY_ASSIGN_OR_RETURN(CsvOptions csv,
                          ReadCsvArgument(data.data, data.target));
  PARLEY_RETURN_IF_ERROR(AskEveryRow(run, csv));
  csv.columns = {csv.derived.back().first};
  csv.by_name = true;
  PARLEY_ASSIGN_OR_RETURN(CsvRows rows, CsvRows::Open(csv));
  const CsvLayout& layout = rows.layout();
  const CsvStyle style = StyleOfInput(layout);
  std::string line = data.alone ? "" : InputHeader(csv, layout);
  AddCell(style, "prediction", &line);
  int64_t unknown = 0;
  while (true) {
    PARLEY_RETURN_IF_ERROR(write(line + "\n"));
    PARLEY_ASSIGN_OR_RETURN(const bool more, rows.Next());
    if (!more) break;
    line = data.alone ? "" : InputLine(rows);
    double value = 0;
    if (rows.row()[layout.features[0]].ToNumber(value)) {
      AddCell(style, "NA", &line);
      ++unknown;
    } else {
      AddCell(style, value, &line, std::numeric_limits<double>::digits10);
    }
  }
  LogUnusedEdits(csv.path, rows);
  if (unknown > 0) {
    LogWarning(csv.path, ": the prediction is NA in ", unknown,
               unknown == 1 ? " row" : " rows",
               ", because of a missing value or an unknown category");
  }
  return absl::OkStatus();
}

template <typename T>
absl::Status ReadUnlabelled(const v1::RunConfig& run, const DataToPredict& data,
                            TakeRows<T> take) {
  if (const auto pictures = PicturesOf(data.data)) {
    return ReadUnlabelledPictures<T>(run, *pictures, data.alone, take);
  }
  const auto form = ReadOwnDataForm(data.data);
  if (!form.ok() || std::holds_alternative<CsvOptions>(*form)) {
    return ReadUnlabelledCsv<T>(run, data, take);
  }
  DataSource source;
  source.kind = *form;
  PARLEY_RETURN_IF_ERROR(CheckImages(run, source));
  PARLEY_ASSIGN_OR_RETURN(const PartData<T> part,
                          LoadOwn<T>(data.data, WithAnyLabels(run, source)));
  const Dataset<T>& rows = part.train;
  const std::vector<T> targets(kRowsAtOnce, T{1});
  UnlabelledRows<T> some;
  for (int64_t begin = 0; begin < rows.rows(); begin += kRowsAtOnce) {
    some.batch =
        rows.Slice(begin, std::min(begin + kRowsAtOnce, rows.rows())).All();
    some.batch.target = targets.data();
    some.lines.resize(some.batch.rows);
    PARLEY_RETURN_IF_ERROR(take(some));
  }
  return absl::OkStatus();
}

template absl::Status ReadUnlabelled<float>(const v1::RunConfig&,
                                            const DataToPredict&,
                                            TakeRows<float>);
template absl::Status ReadUnlabelled<double>(const v1::RunConfig&,
                                             const DataToPredict&,
                                             TakeRows<double>);

}  // namespace parley

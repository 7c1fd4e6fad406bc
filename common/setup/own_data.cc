#include "common/setup/own_data.h"

#include <algorithm>
#include <cmath>
#include <numeric>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/base/log.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/config/model_options.h"
#include "common/config/ranges.h"
#include "common/config/run_queries.h"
#include "common/config/survey_needs.h"
#include "common/config/weights_column.h"
#include "common/data/csv/csv_number.h"
#include "common/data/index_base.h"
#include "common/data/splits/stable_split.h"
#include "common/features/rules/image_rules.h"
#include "common/setup/class_labels.h"
#include "common/setup/facts.h"
#include "common/setup/own_data_form.h"
#include "common/setup/positive_class.h"
#include "common/setup/sources.h"

namespace parley {
namespace {

using Kind = decltype(DataSource::kind);

// Whether they are yes and no, or true and false, and so 1 and 0.
bool AreTruths(const std::vector<std::string>& labels) {
  return std::all_of(
      labels.begin(), labels.end(),
      [](const std::string& label) { return TruthOf(label).has_value(); });
}

// Adds what the run's configuration says of all clients' data.
absl::Status Complete(const v1::RunConfig& config, Kind& kind) {
  const v1::Data& data = config.data();
  const auto complete_libsvm = [&](LibsvmOptions& libsvm) {
    libsvm.features = config.model().features();
    libsvm.dense = data.train().libsvm().dense();
    // If the base were detected, one row could shift the features of all.
    if (ProtectsRows(config) && !libsvm.zero_based) {
      const v1::Source& run = data.has_train() ? data.train() : data.test();
      libsvm.zero_based =
          FileSaysZeroBased(libsvm.path).value_or(run.libsvm().zero_based());
    }
    return absl::OkStatus();
  };
  const auto complete_text = [&](TextOptions& text) {
    const bool train = data.has_train();
    const v1::Text& like = train ? data.train().text() : data.test().text();
    if (like.alphabet().empty()) {
      return absl::InvalidArgumentError(absl::StrCat(
          "clients with their own text data need a shared alphabet: set data.",
          train ? "train" : "test", ".text.alphabet in the run file"));
    }
    text.alphabet = like.alphabet();
    text.stride = like.stride();
    text.context = config.model().features();
    return absl::OkStatus();
  };
  // Without a list each client's columns stand in the order of their names,
  // unless data.train has another one that did not fit into the run.
  const auto complete_csv = [&](CsvOptions& csv) {
    // No survey compares the devices' columns.
    if (ChecksIn(config) && ComparesColumns(config)) {
      return absl::InvalidArgumentError(
          "the devices' CSV files could have different columns: list them in "
          "data.columns in the run file");
    }
    csv.columns = {data.columns().begin(), data.columns().end()};
    csv.by_name = data.by_name() && !data.has_train();
    csv.maker = MakerOf(config);
    ReadOutcomes(config, csv);
    csv.group = data.held_out_by_column();
    csv.keys_rows = SplitsByContent(data);
    csv.finds_persons = config.has_choice();
    csv.unit = config.privacy().dp().unit_column();
    return absl::OkStatus();
  };
  const auto complete_arrays = [&](ArraysOptions& arrays) {
    const auto& inputs = config.model().exported().inputs();
    arrays.inputs = {inputs.begin(), inputs.end()};
    return absl::OkStatus();
  };
  const auto complete_images = [&](ImageFolderOptions& folder) -> absl::Status {
    PARLEY_ASSIGN_OR_RETURN(folder, OwnFolderOptions(data, folder));
    return absl::OkStatus();
  };
  return std::visit(
      KindVisitor{
          complete_libsvm, complete_text, complete_csv, complete_arrays,
          complete_images,
          [](const OneOf<IdxOptions, Cifar10Options> auto&) {
            return absl::OkStatus();
          },
          [](const GeneratorOptions auto&) { return absl::OkStatus(); }},
      kind);
}

// Whether a LIBSVM file that does not state its index base was read as
// one-based in a run whose own data is zero-based.
bool MayBeShifted(const v1::Data& data, const DataSource& source,
                  const SourceTargets& read) {
  const auto* const own = std::get_if<LibsvmOptions>(&source.kind);
  const v1::Source& run = data.has_train() ? data.train() : data.test();
  return own != nullptr && run.libsvm().zero_based() && !read.zero_based &&
         !own->zero_based && !FileSaysZeroBased(own->path);
}

template <typename T>
absl::StatusOr<RowSplit> SplitExamples(const v1::RunConfig& config,
                                       const Examples<T>& examples,
                                       const SourceTargets& targets) {
  const v1::Data& data = config.data();
  if (!ProtectsRows(config)) return SplitOwn(config, targets);
  std::vector<int64_t> rows(examples.rows);
  std::iota(rows.begin(), rows.end(), 0);
  return SplitStably(examples, rows, data.held_out(), config.seed());
}

}  // namespace

bool SplitsByContent(const v1::Data& data) {
  return data.held_out_by_content() && data.held_out() > 0;
}

absl::StatusOr<RowSplit> SplitOwn(const v1::RunConfig& config,
                                  const SourceTargets& targets) {
  const v1::Data& data = config.data();
  if (!data.held_out_by_column().empty() && targets.groups.empty()) {
    return absl::InvalidArgumentError(
        "the run sets data.held_out_by_column, which requires CSV data");
  }
  const HeldOutRule rule = {
      .share = data.held_out(),
      .by_class = data.held_out_by_class(),
      .groups = targets.groups,
      .seed = config.seed(),
      .keys_are_persons = targets.keys_are_persons,
      .fewest_of_class = HidesRareClasses(config) ? kFewestOfClass : 0};
  if (SplitsByContent(data)) {
    PARLEY_CHECK(targets.row_keys.size() == targets.values.size());
    return SplitByKeys(targets.row_keys, targets.values, rule);
  }
  std::vector<int64_t> rows(targets.values.size());
  std::iota(rows.begin(), rows.end(), 0);
  return SplitParts({std::move(rows)}, targets.values, rule)[0];
}

absl::StatusOr<TargetMap> MapOfOwn(const v1::RunConfig& config,
                                   const DataSource& source,
                                   const SourceTargets& told) {
  if (!config.model().positive_class().empty()) {
    v1::Model model = config.model();
    PARLEY_RETURN_IF_ERROR(OrderClasses(model));
  }
  if (std::holds_alternative<ImageFolderOptions>(source.kind)) {
    PARLEY_RETURN_IF_ERROR(CheckFacts(config, told.features, 0));
    return MapOfSubfolders(config.model(), told);
  }
  const TargetKind kind = TargetKindOf(config.model());
  std::vector<std::string> names = ClassNamesOf(config.model());
  // The alphabet of text is the run file's.
  if (!std::holds_alternative<TextOptions>(source.kind) &&
      !told.labels.empty() && names.empty()) {
    if (kind == TargetKind::kReal) {
      return absl::InvalidArgumentError(absl::StrCat(
          "the model's outcome must be a number, but the labels are text, such "
          "as ",
          QuoteValue(Printable(told.labels[0], 40)),
          "; for two classes, use `logistic` or parley fit --family "
          "binomial"));
    }
    if (!AreTruths(told.labels)) {
      return absl::InvalidArgumentError(absl::StrCat(
          "the labels are text, such as ",
          QuoteValue(told.labels[0].substr(0, 40)),
          ", which each client could number differently: use the same integer "
          "labels on all clients, or list them in model.class_names in the run "
          "file"));
    }
    names = {"0", "1"};
  }
  const bool named = !names.empty() && kind != TargetKind::kReal;
  PARLEY_RETURN_IF_ERROR(
      CheckFacts(config, told.features, named ? 0 : told.classes));
  if (named) return TargetMap::CreateFor(kind, told, names);
  const std::vector<double>& targets = told.values;
  if (LabelKindOf(config.model(), source) == TargetKind::kReal) {
    return TargetMap::CreateFor(TargetKind::kReal, told);
  }
  const auto refuse = [&](size_t row, const std::string& allowed) {
    return absl::InvalidArgumentError(absl::StrCat(
        "row ", row + 1, ": the label is ",
        QuoteValue(FormatNumber(targets[row])), ", but labels must be ",
        allowed, "; ", kRegressionAdvice));
  };
  if (kind == TargetKind::kSign) {
    const bool zero =
        std::find(targets.begin(), targets.end(), 0.0) != targets.end();
    const double low = zero ? 0 : -1;
    for (size_t row = 0; row < targets.size(); ++row) {
      if (targets[row] != low && targets[row] != 1) {
        return refuse(row, "-1 and +1, or 0 and 1");
      }
    }
    return TargetMap::Create(kind, {low, 1.0});
  }
  const int64_t classes = config.model().classes();
  for (size_t row = 0; row < targets.size(); ++row) {
    if (targets[row] != std::floor(targets[row]) || targets[row] < 0 ||
        targets[row] >= static_cast<double>(classes)) {
      return refuse(row,
                    absl::StrCat("integers from 0 to ", classes - 1,
                                 " because the run has ", classes, " classes"));
    }
  }
  return TargetMap::Create(kind, {static_cast<double>(classes - 1)});
}

template <typename T>
absl::StatusOr<PartData<T>> TakeOwn(const v1::RunConfig& config,
                                    const DataSource& source,
                                    Examples<T> examples,
                                    const SourceTargets& targets) {
  const auto* const csv = std::get_if<CsvOptions>(&source.kind);
  if (!config.privacy().dp().unit_column().empty() && csv == nullptr) {
    return absl::InvalidArgumentError(
        "the run sets privacy.dp.unit_column, which requires CSV data");
  }
  for (const std::string& column :
       {DurationColumnOf(config.model()), WeightsColumnOf(config),
        config.local().newton().cluster()}) {
    if (column.empty() || csv != nullptr) continue;
    return absl::InvalidArgumentError(
        absl::StrCat("the run's model reads the column ", column,
                     ", which requires CSV data"));
  }
  if (csv != nullptr && csv->lenient && examples.rows == 0) {
    const Dataset<T> none(std::move(examples));
    return PartData<T>{none, none};
  }
  PARLEY_ASSIGN_OR_RETURN(const TargetMap map,
                          MapOfOwn(config, source, targets));
  // As in the survey, the keys are those of the labels before they are mapped.
  std::optional<SourceTargets> keyed;
  if (SplitsByContent(config.data()) && targets.row_keys.empty()) {
    keyed.emplace(targets).row_keys = KeysOfRows(examples);
  }
  PARLEY_RETURN_IF_ERROR(map.Apply(absl::MakeSpan(examples.target)));
  if (config.data().held_out() == 0) {
    const Dataset<T> all(std::move(examples));
    return PartData<T>{all, all.Slice(0, 0)};  // without a copy
  }
  PARLEY_ASSIGN_OR_RETURN(
      const RowSplit split,
      SplitExamples(config, examples, keyed ? *keyed : targets));
  const Partitioned<T> in_place(std::move(examples), {split}, {});
  return PartData<T>{in_place.train(0), in_place.held_out(0)};
}

template <typename T>
absl::StatusOr<PartData<T>> LoadOwn(const std::string& spec,
                                    const v1::RunConfig& config) {
  if (!config.model().has_features() && !config.model().has_custom()) {
    return absl::InvalidArgumentError(
        "model.features is unknown: set it in the run file, so that each "
        "client's data can be checked against it");
  }
  DataSource source;
  source.seed = config.seed();
  PARLEY_ASSIGN_OR_RETURN(source.kind, ReadOwnDataForm(spec));
  if (!std::holds_alternative<CsvOptions>(source.kind) &&
      HasQuestion(config.data())) {
    return absl::InvalidArgumentError(
        "data.outcome, data.where and data.derive require CSV data");
  }
  PARLEY_RETURN_IF_ERROR(Complete(config, source.kind));
  PARLEY_RETURN_IF_ERROR(CheckImages(config, source));
  PARLEY_ASSIGN_OR_RETURN(auto loaded, LoadWhole<T>(source));
  auto& [examples, targets] = loaded;
  if (MayBeShifted(config.data(), source, targets)) {
    targets.doubts.push_back(
        "assuming that this file's feature indices start at 1, although those "
        "of the run file's data start at 0: add zero_based=yes to --data if "
        "they start at 0, or zero_based=no to confirm");
  }
  if (std::string doubt =
          DoubtClassNames(targets, ClassNamesOf(config.model()));
      !doubt.empty()) {
    targets.doubts.push_back(std::move(doubt));
  }
  LogNotes(absl::StrCat("--data ", spec), targets);
  return TakeOwn<T>(config, source, std::move(examples), targets);
}

template absl::StatusOr<PartData<float>> TakeOwn(const v1::RunConfig&,
                                                 const DataSource&,
                                                 Examples<float>,
                                                 const SourceTargets&);
template absl::StatusOr<PartData<double>> TakeOwn(const v1::RunConfig&,
                                                  const DataSource&,
                                                  Examples<double>,
                                                  const SourceTargets&);
template absl::StatusOr<PartData<float>> LoadOwn(const std::string&,
                                                 const v1::RunConfig&);
template absl::StatusOr<PartData<double>> LoadOwn(const std::string&,
                                                  const v1::RunConfig&);

}  // namespace parley

#include "common/setup/facts.h"

#include <algorithm>
#include <cmath>
#include <optional>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/config/describe_rules.h"
#include "common/config/newton_rules.h"
#include "common/prepare/preparer.h"
#include "common/setup/build.h"
#include "common/setup/exported_rules.h"
#include "common/setup/layout_check.h"
#include "common/setup/positive_class.h"
#include "common/survey/data_warnings.h"
#include "common/survey/survey.h"

namespace parley {
namespace {

// Returns the column that groups rows and is no feature, or an empty string.
const std::string& IdColumnOf(const v1::RunConfig& config) {
  const std::string& unit = config.privacy().dp().unit_column();
  return unit.empty() ? config.data().held_out_by_column() : unit;
}

}  // namespace

TargetKind TargetKindOf(const v1::Model& model) {
  switch (model.kind_case()) {
    case v1::Model::kPoisson:
    case v1::Model::kCox:
      return TargetKind::kReal;
    case v1::Model::kLogistic:
      return TargetKind::kSign;
    case v1::Model::kSoftmax:
    case v1::Model::kCnn:
    case v1::Model::kEmbeddingMlp:
      return TargetKind::kClass;
    case v1::Model::kMlp:
      return model.mlp().loss() == v1::Mlp::SQUARED ? TargetKind::kReal
                                                    : TargetKind::kClass;
    case v1::Model::kExported:  // the file tells them
      return model.has_classes() ? TargetKind::kClass : TargetKind::kReal;
    case v1::Model::kLinearRegression:
    case v1::Model::kCustom:
    case v1::Model::KIND_NOT_SET:
      return TargetKind::kReal;
  }
  return TargetKind::kReal;
}

std::optional<char> SeparatorOf(v1::Csv::Separator separator) {
  switch (separator) {
    case v1::Csv::COMMA:
      return ',';
    case v1::Csv::SEMICOLON:
      return ';';
    case v1::Csv::TAB:
      return '\t';
    case v1::Csv::PIPE:
      return '|';
    default:
      return std::nullopt;
  }
}

std::vector<std::string> ClassNamesOf(const v1::Model& model) {
  return {model.class_names().begin(), model.class_names().end()};
}

std::shared_ptr<const FeatureMaker> MakerOf(const v1::RunConfig& config) {
  const v1::Data& data = config.data();
  if (DescribesOnly(config)) return NoFeatures();
  if (!data.has_prepare()) return nullptr;
  if (data.prepare().prepared().empty()) return NoFeatures();
  return std::make_shared<Preparer>(data.prepare().prepared(),
                                    config.privacy().has_dp());
}

const std::string& DurationColumnOf(const v1::Model& model) {
  return model.has_cox() ? model.cox().time() : model.poisson().exposure();
}

void ReadOutcomes(const v1::RunConfig& config, CsvOptions& csv) {
  if (config.model().has_cox()) csv.outcome = CsvOptions::Outcome::kEvent;
  if (config.model().has_poisson()) csv.outcome = CsvOptions::Outcome::kCount;
  csv.duration = DurationColumnOf(config.model());
  if (TargetKindOf(config.model()) != TargetKind::kReal) {
    // A run that has begun has by_name, and gets names only from its survey.
    const bool named = !config.model().class_names().empty() ||
                       !config.data().has_by_name() || NeedsSurvey(config);
    csv.numerals = named ? CsvOptions::Numerals::kClassNames
                         : CsvOptions::Numerals::kClassIndices;
  }
  // A saved model has no `local`, but keeps its references.
  csv.marks_imputed =
      config.local().has_newton() ||
      std::ranges::any_of(config.data().prepare().prepared(),
                          [](const v1::PreparedColumn& column) {
                            return !column.text().reference().empty();
                          });
}

ImageTransform TransformOf(const v1::Images& images) {
  return {
      .shape = {images.grayscale() ? 1 : 3, images.height(), images.width()},
      .shorter_side = images.shorter_side(),
      .mean = {images.mean().begin(), images.mean().end()},
      .std = {images.std().begin(), images.std().end()}};
}

DataSource SourceOf(const v1::RunConfig& config, const v1::Source& source,
                    const char* split) {
  DataSource result;
  result.seed = config.seed();
  result.split = split;
  switch (source.kind_case()) {
    case v1::Source::kLibsvm: {
      LibsvmOptions options;
      options.path = source.libsvm().path();
      options.features = source.libsvm().has_features()
                             ? source.libsvm().features()
                             : config.model().features();
      options.dense = source.libsvm().dense();
      if (source.libsvm().has_zero_based()) {
        options.zero_based = source.libsvm().zero_based();
      }
      options.skip_others = &source == &config.data().test() &&
                            config.data().has_train() &&
                            !source.libsvm().has_features();
      result.kind = std::move(options);
      break;
    }
    case v1::Source::kIdx:
      result.kind =
          IdxOptions{source.idx().images(),
                     source.idx().labels(),
                     {source.idx().only().begin(), source.idx().only().end()}};
      break;
    case v1::Source::kSeparable:
      result.kind = SeparableOptions{source.separable().rows(),
                                     source.separable().features(),
                                     source.separable().margin()};
      break;
    case v1::Source::kMixture:
      result.kind = MixtureOptions{
          source.mixture().rows(), source.mixture().features(),
          source.mixture().classes(), source.mixture().separation(),
          source.mixture().noise()};
      break;
    case v1::Source::kRegression:
      result.kind = RegressionOptions{
          source.regression().rows(), source.regression().features(),
          source.regression().noise(),
          std::max(source.regression().true_models(), 1)};
      break;
    case v1::Source::kCsv: {
      CsvOptions options;
      options.path = source.csv().path();
      options.target = source.csv().target();
      options.ignore = {source.csv().ignore().begin(),
                        source.csv().ignore().end()};
      options.separator = SeparatorOf(source.csv().separator());
      if (source.csv().has_decimal_comma()) {
        options.decimal_comma = source.csv().decimal_comma();
      }
      // Runs that began before there was a choice have one.
      const bool before =
          config.data().has_by_name() && !config.data().by_name();
      if (source.csv().has_header() || before) {
        options.header = before || source.csv().header();
      }
      options.skip_missing = source.csv().skip_missing();
      if (source.csv().dates() != v1::Csv::DATES_UNSPECIFIED) {
        options.dates = source.csv().dates() == v1::Csv::DAY_FIRST
                            ? DateOrder::kDay
                            : DateOrder::kMonth;
      }
      options.columns = ColumnsToRead(config.data());
      options.maker = MakerOf(config);
      ReadOutcomes(config, options);
      if (&source == &config.data().train()) {
        options.group = config.data().partition().by_column().column();
        if (const std::string& ids = IdColumnOf(config); !ids.empty()) {
          options.ignore.push_back(ids);
        }
      }
      result.kind = std::move(options);
      break;
    }
    case v1::Source::kCifar10:
      result.kind = Cifar10Options{
          {source.cifar10().paths().begin(), source.cifar10().paths().end()}};
      break;
    case v1::Source::kText:
      result.kind =
          TextOptions{source.text().path(), source.text().context(),
                      source.text().stride(), source.text().alphabet()};
      break;
    case v1::Source::kArrays:
      result.kind = ArraysOptions{source.arrays().path(),
                                  source.arrays().target(),
                                  {config.model().exported().inputs().begin(),
                                   config.model().exported().inputs().end()}};
      break;
    case v1::Source::kImageFolder:
      result.kind = ImageFolderOptions{
          .path = source.image_folder().path(),
          .transform = TransformOf(config.data().images()),
          .skip_damaged = source.image_folder().skip_damaged()};
      break;
    case v1::Source::KIND_NOT_SET:
      break;  // refused by ValidateRun; the loader refuses its empty path
  }
  return result;
}

DataFacts StatedFacts(const v1::Model& model) {
  const bool signs = TargetKindOf(model) == TargetKind::kSign;
  return {.features = model.features(),
          .classes = signs ? 2 : model.classes(),
          .image = {.channels = model.cnn().channels(),
                    .height = model.cnn().height(),
                    .width = model.cnn().width()}};
}

void LogNotes(absl::string_view file, const SourceTargets& read) {
  for (const std::string& note : read.notes) LogInfo(file, ": ", note);
  for (const std::string& doubt : read.doubts) LogWarning(file, ": ", doubt);
}

namespace {

// A run is sent to clients in one message, and read back from one file.
constexpr size_t kMostNames = 128 << 10;  // bytes

bool Fit(const std::vector<std::string>& names) {
  size_t bytes = 0;
  for (const std::string& name : names) bytes += name.size() + 16;
  return bytes <= kMostNames;
}

bool GoesByName(const v1::Data& data) {
  return !data.has_by_name() || data.by_name();
}

void LogTestNotes(const SourceTargets& test,
                  const std::vector<std::string>& class_names) {
  LogNotes("data.test", test);
  const std::string doubt = DoubtClassNames(test, class_names);
  if (!doubt.empty()) LogWarning("data.test: ", doubt);
}

// What data.test tells where clients bring all other data.
void TakeNamesOfTest(const v1::RunConfig& config, DataFacts* facts) {
  const v1::Data& data = config.data();
  const bool has_names =
      data.test().has_csv() || data.test().has_image_folder();
  if (!has_names || !GoesByName(data)) return;
  const absl::StatusOr<SourceTargets> test =
      LoadTargets(SourceOf(config, data.test(), "test"));
  if (!test.ok()) return;  // whoever evaluates says why
  LogTestNotes(*test, ClassNamesOf(config.model()));
  if (data.columns().empty() && Fit(test->columns)) {
    facts->columns = test->columns;
    std::erase(facts->columns, IdColumnOf(config));
  }
  if (!config.model().class_names().empty()) return;
  if (config.model().has_exported() && test->labels.empty()) return;
  std::vector<std::string> names =
      ClassNamesOf(TargetKindOf(config.model()), *test, facts->classes);
  // With fewer it lacks some that clients may have.
  if (Fit(names) && static_cast<int64_t>(names.size()) == facts->classes) {
    facts->class_names = std::move(names);
  }
}

absl::StatusOr<int64_t> CountPersons(const v1::RunConfig& config) {
  PARLEY_ASSIGN_OR_RETURN(const DataPlan plan, DataPlanOf(config));
  PARLEY_ASSIGN_OR_RETURN(
      const PlannedData planned,
      PlanData(plan, LabelKindOf(config.model(), plan.source)));
  int64_t persons = 0;
  for (const auto& rows : planned.partition) {
    std::set<int64_t> of_part;
    for (const int64_t row : rows) {
      of_part.insert(planned.groups.empty() ? row : planned.groups[row]);
    }
    persons += std::ssize(of_part);
  }
  return persons;
}

absl::Status CheckPositiveClass(const DataFacts& facts,
                                const v1::RunConfig& config) {
  if (config.model().positive_class().empty()) return absl::OkStatus();
  v1::RunConfig stated = config;
  StateFacts(facts, &stated);
  return NeedsSurvey(stated) ? absl::OkStatus()
                             : OrderClasses(*stated.mutable_model());
}

void StateDpRows(const DataFacts& facts, v1::RunConfig* config) {
  const v1::Dp& dp = config->privacy().dp();
  if (!ProtectsRows(*config) || dp.has_rows() || facts.parts == 0) return;
  const int64_t units = dp.unit_column().empty() ? facts.rows : facts.persons;
  const double rows = static_cast<double>(units) *
                      (1 - config->data().held_out()) /
                      static_cast<double>(facts.parts);
  config->mutable_privacy()->mutable_dp()->set_rows(
      std::llround(std::clamp(rows, 1.0, 1e9)));
}

}  // namespace

absl::StatusOr<DataFacts> ProbeData(const v1::RunConfig& given) {
  if (DescribesOnly(given)) return DataFacts();
  const v1::Data& stated = given.data();
  if (stated.has_train() && stated.has_prepare() &&
      stated.prepare().prepared().empty()) {
    v1::RunConfig config = given;
    PARLEY_ASSIGN_OR_RETURN(const std::vector<std::string> notes,
                            PrepareTrain(&config));
    for (const std::string& note : notes) LogWarning("data.train: ", note);
    PARLEY_ASSIGN_OR_RETURN(DataFacts facts, ProbeData(config));
    const auto& prepared = config.data().prepare().prepared();
    facts.prepared = {prepared.begin(), prepared.end()};
    if (config.privacy().has_dp()) facts.surveyed_dp = config.privacy().dp();
    return facts;
  }
  const v1::RunConfig& config = given;
  const v1::Model& model = config.model();
  DataFacts facts = StatedFacts(model);
  if (!config.data().has_train()) {
    if (!model.has_custom()) TakeNamesOfTest(config, &facts);
    PARLEY_RETURN_IF_ERROR(CheckPositiveClass(facts, config));
    return facts;
  }

  DataSource train = SourceOf(config, config.data().train(), "train");
  // The reader then warns of identifiers that may be one person's.
  if (auto* csv = std::get_if<CsvOptions>(&train.kind))
    csv->unit = IdColumnOf(config);
  PARLEY_RETURN_IF_ERROR(CheckImages(config, train));
  if (model.has_cnn()) {
    PARLEY_ASSIGN_OR_RETURN(const std::optional<ImageShape> image,
                            ImageShapeOf(train));
    if (image) facts.image = *image;
  }
  PARLEY_ASSIGN_OR_RETURN(const SourceTargets targets, LoadTargets(train));
  LogNotes("data.train", targets);
  for (const std::string& warning : TrainWarnings(config)) LogWarning(warning);
  // An exported model gets numbers unchanged, but text labels need names.
  const TargetKind kind =
      targets.labels.empty() ? LabelKindOf(model, train) : TargetKindOf(model);
  std::vector<std::string> names = ClassNamesOf(model);
  // Symbols have the same numbers as features and as labels.
  if (names.empty() && GoesByName(config.data()) &&
      !config.data().train().has_text() && !model.has_embedding_mlp()) {
    names = ClassNamesOf(kind, targets, model.classes());
    if (!Fit(names)) {
      if (config.data().train().has_image_folder()) {
        return absl::InvalidArgumentError(
            "data.train: the subfolders' names are too long in total to be the "
            "run's class names; use fewer classes or shorter names");
      }
      names.clear();
    }
    facts.class_names = names;
    if (kind == TargetKind::kClass && !names.empty() &&
        targets.labels.empty()) {
      LogInfo("data.train: treating the labels ", names.front(), " to ",
              names.back(), " as the names of ", names.size(),
              " classes; to use them as class indices, set model.classes above "
              "the largest label");
    }
  }
  PARLEY_ASSIGN_OR_RETURN(const TargetMap map,
                          TargetMap::CreateFor(kind, targets, names));
  if (const std::string doubt = DoubtClassNames(targets, names); !doubt.empty())
    LogWarning("data.train: ", doubt);
  if (const v1::Source& source = config.data().test();
      source.has_image_folder() ||
      (source.has_csv() && kind != TargetKind::kReal)) {
    // Whoever evaluates reports an error.
    const auto test = LoadTargets(SourceOf(config, source, "test"));
    if (test.ok()) LogTestNotes(*test, names);
  }
  PARLEY_RETURN_IF_ERROR(CheckFacts(config, targets.features, map.classes()));
  if (model.has_exported()) {
    PARLEY_RETURN_IF_ERROR(CheckExportedTargets(model, names, targets.values));
  }
  facts.features = targets.features;
  // The data may lack a class; the model still has an output for it.
  facts.classes = std::max(facts.classes, map.classes());
  facts.rows = static_cast<int64_t>(targets.values.size());
  facts.parts = config.data().partition().parts();
  if (!config.privacy().dp().unit_column().empty()) {
    PARLEY_ASSIGN_OR_RETURN(facts.persons, CountPersons(config));
  }
  if (GoesByName(config.data()) && Fit(targets.columns)) {
    facts.columns = targets.columns;
  }
  PARLEY_RETURN_IF_ERROR(CheckPositiveClass(facts, config));
  return facts;
}

void StateFacts(const DataFacts& facts, v1::RunConfig* config) {
  if (config->model().has_custom() || DescribesOnly(*config)) return;
  if (facts.surveyed_dp) {
    *config->mutable_privacy()->mutable_dp() = *facts.surveyed_dp;
  }
  StateDpRows(facts, config);
  if (facts.features > 0) config->mutable_model()->set_features(facts.features);
  if (facts.classes > 0) config->mutable_model()->set_classes(facts.classes);
  if (config->model().has_cnn() && facts.image.height > 0) {
    v1::Cnn* cnn = config->mutable_model()->mutable_cnn();
    cnn->set_channels(static_cast<int32_t>(facts.image.channels));
    cnn->set_height(static_cast<int32_t>(facts.image.height));
    cnn->set_width(static_cast<int32_t>(facts.image.width));
  }
  if (!facts.class_names.empty()) {
    config->mutable_model()->mutable_class_names()->Assign(
        facts.class_names.begin(), facts.class_names.end());
  }
  v1::Data* data = config->mutable_data();
  if (!facts.columns.empty()) {
    data->mutable_columns()->Assign(facts.columns.begin(), facts.columns.end());
  }
  if (!facts.prepared.empty()) {
    data->mutable_prepare()->mutable_prepared()->Assign(facts.prepared.begin(),
                                                        facts.prepared.end());
  }
  // ProbeData reports a failure, and so does MapOfOwn.
  if (!NeedsSurvey(*config)) {
    OrderClasses(*config->mutable_model()).IgnoreError();
  }
  // Earlier releases go on with runs that do not say it, and go by numbers, as
  // all do that were begun without names.
  if (data->has_by_name() && !data->by_name()) {
    // The rule on privacy.dp.survey_share recognizes a surveyed run by it.
    const bool marks = config->privacy().has_dp() && !data->has_train();
    if (!marks) data->clear_by_name();
  } else if (!data->has_train() || data->columns_size() > 0 ||
             config->model().class_names_size() > 0) {
    data->set_by_name(true);
  }
}

absl::Status CheckFacts(const v1::RunConfig& config, int64_t features,
                        int64_t classes) {
  const v1::Model& model = config.model();
  PARLEY_RETURN_IF_ERROR(CheckFitSize(config, features));
  if (model.has_features() && features != model.features()) {
    return absl::InvalidArgumentError(absl::StrCat(
        "the data has ", features,
        " features, but the run's model.features is ", model.features()));
  }
  if (model.has_classes() && classes > model.classes()) {
    return absl::InvalidArgumentError(absl::StrCat(
        "the data has ", classes, " classes, but the run's model.classes is ",
        model.classes()));
  }
  return absl::OkStatus();
}

absl::Status CheckImages(const v1::RunConfig& config,
                         const DataSource& source) {
  const v1::Images& images = config.data().images();
  if ((images.mean_size() > 0 || images.std_size() > 0) &&
      (std::holds_alternative<IdxOptions>(source.kind) ||
       std::holds_alternative<Cifar10Options>(source.kind))) {
    return absl::InvalidArgumentError(
        "the run normalizes pictures with data.images.mean and std, which do "
        "not apply to idx and cifar10 data; supply a folder of pictures");
  }
  const ImageShape stated = StatedFacts(config.model()).image;
  if (stated.height == 0) return CheckLayout(config, source);
  PARLEY_ASSIGN_OR_RETURN(const std::optional<ImageShape> image,
                          ImageShapeOf(source));
  if (!image || *image == stated) return CheckLayout(config, source);
  const auto print = [](const ImageShape& s) {
    return absl::StrCat(s.channels, " × ", s.height, " × ", s.width,
                        " (channels, height, width)");
  };
  return absl::InvalidArgumentError(
      absl::StrCat("the data's images are ", print(*image),
                   ", but the run's model.cnn takes ", print(stated)));
}

}  // namespace parley

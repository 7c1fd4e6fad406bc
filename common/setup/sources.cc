#include "common/setup/sources.h"

#include <algorithm>
#include <utility>

#include "common/base/log.h"
#include "common/config/model_options.h"
#include "common/config/run_queries.h"
#include "common/config/survey_needs.h"
#include "common/config/weights_column.h"
#include "common/config/workload.h"
#include "common/features/rules/image_rules.h"
#include "common/setup/hooks.h"

namespace parley {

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

std::shared_ptr<const FeatureMaker> MakerOf(const v1::RunConfig& config) {
  const v1::Data& data = config.data();
  if (!HasModel(config)) return NoFeatures();
  if (!data.has_prepare()) return nullptr;
  if (data.prepare().prepared().empty()) return NoFeatures();
  return HooksOf<SetupHooks>().tables.make_features(config);
}

void ReadAsNewRows(v1::RunConfig& trained) {
  if (trained.data().has_prepare())
    trained.mutable_data()->mutable_prepare()->set_for_new_rows(true);
}

const std::string& IdColumnOf(const v1::RunConfig& config) {
  const std::string& unit = config.privacy().dp().unit_column();
  return unit.empty() ? config.data().held_out_by_column() : unit;
}

void ReadOutcomes(const v1::RunConfig& config, CsvOptions& csv) {
  if (config.model().has_cox()) csv.outcome = CsvOptions::Outcome::kEvent;
  if (config.model().has_poisson()) csv.outcome = CsvOptions::Outcome::kCount;
  csv.duration = DurationColumnOf(config.model());
  HooksOf<SetupHooks>().tables.apply_question(config, csv);
  if (TargetKindOf(config.model()) != TargetKind::kReal) {
    // A run that has begun has by_name, and gets names only from its survey.
    const bool named = !config.model().class_names().empty() ||
                       !config.data().has_by_name() || NeedsSurvey(config);
    csv.numerals = named ? CsvOptions::Numerals::kClassNames
                         : CsvOptions::Numerals::kClassIndices;
  }
  // A saved model has no `local`, but keeps its references.
  csv.marks_imputed =
      WorkloadOf(config).coding == Workload::Coding::kReference ||
      std::ranges::any_of(config.data().prepare().prepared(),
                          [](const v1::PreparedColumn& column) {
                            return !column.text().reference().empty();
                          });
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
      options.table = source.csv().table();
      options.header_row = source.csv().header_row();
      if (options.header_row > 0) options.header = true;
      options.target = source.csv().target();
      options.encoding = source.csv().encoding();
      if (source.csv().has_totals()) options.totals = source.csv().totals();
      options.confirmed = {source.csv().confirm().begin(),
                           source.csv().confirm().end()};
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
      if (absl::string_view(split) == "test") {
        std::erase(options.auxiliary, WeightsColumnOf(config));
      }
      // These files determine the classes.
      if (options.lenient) {
        options.lenient = {options.lenient->numeric_features, false};
      }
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

void LogNotes(absl::string_view file, const SourceTargets& read) {
  for (const std::string& note : read.notes) LogInfo(file, ": ", note);
  for (const std::string& doubt : read.doubts) LogWarning(file, ": ", doubt);
}

TargetKind LabelKindOf(const v1::Model& model, const DataSource& source) {
  const bool unchanged = model.has_exported() && model.class_names().empty() &&
                         !std::holds_alternative<TextOptions>(source.kind);
  return unchanged ? TargetKind::kReal : TargetKindOf(model);
}

}  // namespace parley

#include "common/features/rules/data_rules.h"

#include <cmath>
#include <set>
#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "common/config/model_options.h"
#include "common/config/run_queries.h"
#include "common/data/images/cifar10.h"
#include "common/features/rules/image_rules.h"

namespace parley {
namespace {

// What a source has by its configuration alone; 0: unknown.
struct Stated {
  int64_t features = 0;
  int64_t classes = 0;
  bool real = false;  // its targets are real numbers, not labels
};

Stated StatedBy(const v1::Source& source) {
  switch (source.kind_case()) {
    case v1::Source::kLibsvm:
      return {.features = source.libsvm().features()};
    case v1::Source::kSeparable:
      return {.features = source.separable().features(), .classes = 2};
    case v1::Source::kMixture:
      return {.features = source.mixture().features(),
              .classes = source.mixture().classes()};
    case v1::Source::kRegression:
      return {.features = source.regression().features(), .real = true};
    case v1::Source::kCifar10:
      return {.features = kCifar10Features, .classes = kCifar10Classes};
    case v1::Source::kText:
      return {.features = source.text().context()};
    case v1::Source::kIdx:
    case v1::Source::kCsv:
    case v1::Source::kArrays:
    case v1::Source::kImageFolder:
    case v1::Source::KIND_NOT_SET:
      return {};
  }
  return {};
}

class DataRules {
 public:
  DataRules(const v1::RunConfig& config, Complaints& complaints)
      : config_(config), complaints_(complaints) {}

  void Check() {
    const v1::Data& data = config_.data();
    if (data.has_train()) CheckSource("data.train", data.train());
    if (data.has_test()) CheckSource("data.test", data.test());
    const v1::AverageDirection& asked =
        config_.diagnostics().average_direction();
    if (asked.has_probe() && !ProbesTrainingRows(config_)) {
      CheckSource("diagnostics.average_direction.probe", asked.probe());
    }
    CheckNames("data.columns", data.columns());
    CheckNames("model.class_names", config_.model().class_names());
    CheckHeldOut();
    CheckDeclaredClasses();
    CheckPositiveClassApplies();
    CheckImageRules(config_, complaints_);
    if (!data.has_train()) {
      // With gossip it says how many peers there are.
      if (data.has_partition() && !config_.has_gossip()) {
        complaints_.Conflict("data.partition",
                             "must not be set without data.train");
      }
      return;
    }
    const v1::Partition& partition = data.partition();
    const bool by_label = partition.has_dirichlet() || partition.has_shards();
    if (by_label && StatedBy(data.train()).real) {
      complaints_.Conflict(
          "data.partition." + KindOf(partition),
          absl::StrCat("must not be set with data.train.", KindOf(data.train()),
                       ", which has no labels"));
    }
    if (partition.has_index_file()) {
      complaints_.NotEmpty("data.partition.index_file.path",
                           partition.index_file().path());
    }
    if (partition.has_by_column()) {
      complaints_.NotEmpty("data.partition.by_column.column",
                           partition.by_column().column());
      if (!data.train().has_csv()) {
        complaints_.Conflict("data.partition.by_column",
                             "requires data.train.csv");
      }
    }
  }

 private:
  // A name that is there twice would stand for two things.
  void CheckNames(
      const std::string& path,
      const google::protobuf::RepeatedPtrField<std::string>& names) {
    std::set<absl::string_view> known;
    for (int i = 0; i < names.size(); ++i) {
      const std::string at = absl::StrCat(path, "[", i, "]");
      complaints_.NotEmpty(at, names[i]);
      if (!known.insert(names[i]).second) {
        complaints_.Conflict(
            at, absl::StrCat("is \"", names[i],
                             "\", which duplicates an earlier entry"));
      }
    }
  }

  void CheckDeclaredClasses() {
    const v1::Model& model = config_.model();
    if (config_.privacy().has_dp() && !config_.data().has_train() &&
        TargetKindOf(model) == TargetKind::kClass && !model.has_classes() &&
        model.class_names().empty()) {
      complaints_.Missing("model.classes",
                          "with privacy.dp, clients do not report their "
                          "labels; set it if they are 0, 1, 2, ..., or else "
                          "list them in model.class_names; a quantity needs a "
                          "regression model, such as trees with loss: SQUARED");
    }
  }

  void CheckPositiveClassApplies() {
    const v1::Model& model = config_.model();
    const bool classifies = model.has_logistic() || model.has_softmax() ||
                            model.has_mlp() || model.has_cnn() ||
                            model.has_trees();
    const bool symbols =
        config_.data().train().has_text() || config_.data().test().has_text();
    if (model.positive_class().empty() ||
        (classifies && !symbols && TargetKindOf(model) != TargetKind::kReal)) {
      return;
    }
    complaints_.Conflict(
        "model.positive_class",
        "requires a logistic, softmax, mlp, cnn or trees model of two "
        "classes; other models take the second class, or the "
        "label 1, as positive");
  }

  void CheckHeldOut() {
    const v1::Data& data = config_.data();
    const std::string& column = data.held_out_by_column();
    const std::string path = "data.held_out_by_column";
    if (data.held_out() == 0) {
      if (!column.empty())
        complaints_.Conflict(path, "needs data.held_out > 0");
      if (data.held_out_by_class()) {
        complaints_.Conflict("data.held_out_by_class",
                             "is true: needs data.held_out > 0");
      }
    }
    if (config_.model().has_custom()) {
      if (!column.empty()) {
        complaints_.Conflict(path,
                             "must not be set with a custom model, whose "
                             "clients choose their own held-out rows");
      }
      return;
    }
    if (data.held_out_by_class() &&
        TargetKindOf(config_.model()) == TargetKind::kReal &&
        config_.model().kind_case() != v1::Model::KIND_NOT_SET) {
      complaints_.Conflict("data.held_out_by_class",
                           "is true: must be false for a regression model");
    }
    if (column.empty() || !data.has_train()) return;
    if (!data.train().has_csv()) {
      complaints_.Conflict(path, "requires data.train.csv");
    } else if (column == data.train().csv().target()) {
      complaints_.Conflict(
          path,
          absl::StrCat("is \"", column, "\": must not be the target column"));
    } else if (column == data.partition().by_column().column()) {
      complaints_.Conflict(
          path, absl::StrCat(
                    "is \"", column,
                    "\": must differ from data.partition.by_column, "
                    "because each client has only one value of that column"));
    }
  }

  void CheckCsv(const std::string& path, const v1::Csv& csv) {
    complaints_.NotEmpty(path + ".path", csv.path());
    if (config_.data().outcome().empty()) {
      complaints_.NotEmpty(path + ".target", csv.target());
    }
    for (int i = 0; i < csv.ignore_size(); ++i) {
      if (csv.ignore(i) != csv.target() || csv.target().empty()) continue;
      complaints_.Conflict(
          absl::StrCat(path, ".ignore[", i, "]"),
          absl::StrCat("is \"", csv.target(),
                       "\": the target column cannot be ignored"));
    }
  }

  void CheckCifar10(const std::string& path, const v1::Cifar10& cifar10) {
    if (cifar10.paths().empty()) {
      complaints_.Missing(path + ".paths", "must list at least one file");
    }
    for (int i = 0; i < cifar10.paths_size(); ++i) {
      complaints_.NotEmpty(absl::StrCat(path, ".paths[", i, "]"),
                           cifar10.paths(i));
    }
  }

  void CheckText(const std::string& path, const v1::Text& text) {
    complaints_.NotEmpty(path + ".path", text.path());
    if (path == "data.train.text") return;
    const v1::Data& data = config_.data();
    if (data.has_train() && !text.alphabet().empty()) {
      complaints_.Conflict(
          path + ".alphabet",
          "must not be set: the alphabet of data.train.text is used");
    } else if (!data.has_train() && text.alphabet().empty()) {
      complaints_.Missing(path + ".alphabet",
                          "must be set if there is no data.train");
    }
    if (data.has_train() && !data.train().has_text()) {
      complaints_.Conflict(path, "requires data.train.text");
    }
  }

  void CheckSource(const std::string& path, const v1::Source& source) {
    switch (source.kind_case()) {
      case v1::Source::kLibsvm:
        complaints_.NotEmpty(path + ".libsvm.path", source.libsvm().path());
        break;
      case v1::Source::kIdx:
        complaints_.NotEmpty(path + ".idx.images", source.idx().images());
        complaints_.NotEmpty(path + ".idx.labels", source.idx().labels());
        break;
      case v1::Source::kCsv:
        CheckCsv(path + ".csv", source.csv());
        break;
      case v1::Source::kCifar10:
        CheckCifar10(path + ".cifar10", source.cifar10());
        break;
      case v1::Source::kText:
        CheckText(path + ".text", source.text());
        break;
      case v1::Source::kArrays:
        complaints_.NotEmpty(path + ".arrays.path", source.arrays().path());
        break;
      case v1::Source::kImageFolder:
        complaints_.NotEmpty(path + ".image_folder.path",
                             source.image_folder().path());
        break;
      case v1::Source::kRegression:
        if (const auto& data = source.regression();
            data.rows() > 0 && data.true_models() > data.rows()) {
          complaints_.Conflict(path + ".regression.true_models",
                               absl::StrCat("is ", data.true_models(),
                                            ": must be at most the number of "
                                            "rows, ",
                                            data.rows()));
        }
        break;
      case v1::Source::kSeparable:
      case v1::Source::kMixture:
        break;
      case v1::Source::KIND_NOT_SET:
        complaints_.MissingKind(path, *v1::Source::descriptor());
        return;
    }
    CheckFeatures(path, source);
    CheckClasses(path, source);
  }

  // All that states a number of columns must state the same.
  void CheckFeatures(const std::string& path, const v1::Source& source) {
    const int64_t features = StatedBy(source).features;
    const int64_t of_model = config_.model().features();
    const int64_t of_train = StatedBy(config_.data().train()).features;
    if (features <= 0) return;
    if (of_model > 0 && features != of_model) {
      complaints_.Conflict(
          path, absl::StrCat("has ", features,
                             " features, but model.features is ", of_model));
    } else if (of_train > 0 && features != of_train) {
      complaints_.Conflict(
          path, absl::StrCat("has ", features, " features, but data.train has ",
                             of_train));
    }
  }

  // 0: unknown, or out of range.
  int64_t StatedClasses(const std::string& path, const v1::Source& source) {
    const int64_t classes = StatedBy(source).classes;
    if (classes == 0) return 0;
    const std::string field =
        absl::StrCat(path, ".", KindOf(source), ".classes");
    return complaints_.InRange(field) ? classes : 0;
  }

  void CheckClasses(const std::string& path, const v1::Source& source) {
    const v1::Model& model = config_.model();
    const TargetKind kind = TargetKindOf(model);
    if (kind == TargetKind::kReal) return;
    if (StatedBy(source).real) {
      complaints_.Conflict(absl::StrCat(path, ".", KindOf(source)),
                           "has real-valued targets and requires "
                           "linear_regression, or mlp or trees with loss "
                           "SQUARED");
    }
    const int64_t classes = StatedClasses(path, source);
    if (classes == 0) return;
    const int64_t of_train =
        StatedClasses("data.train", config_.data().train());
    if (kind == TargetKind::kSign && classes != 2) {
      complaints_.Conflict(
          path, absl::StrCat("has ", classes,
                             " classes, but exactly 2 are required by model.",
                             KindOf(model)));
    } else if (model.has_classes() && classes > model.classes() &&
               complaints_.InRange("model.classes")) {
      complaints_.Conflict(
          path,
          absl::StrCat("has ", classes, " classes, but model.classes is only ",
                       model.classes()));
    } else if (of_train > 0 && classes != of_train) {
      complaints_.Conflict(
          path, absl::StrCat("has ", classes, " classes, but data.train has ",
                             of_train));
    }
  }

  const v1::RunConfig& config_;
  Complaints& complaints_;
};

}  // namespace

void CheckDataRules(const v1::RunConfig& config, Complaints& complaints) {
  DataRules(config, complaints).Check();
}

}  // namespace parley

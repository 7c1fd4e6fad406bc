#include "common/features/rules/rules.h"

#include <algorithm>
#include <set>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "common/config/complaints.h"
#include "common/config/defaults.h"
#include "common/config/goals.h"
#include "common/config/hooks.h"
#include "common/config/model_options.h"
#include "common/config/run_queries.h"
#include "common/config/workload.h"
#include "common/features/combinations.h"
#include "common/features/rules/data_rules.h"
#include "common/features/rules/diagnostics_rules.h"
#include "common/features/rules/fault_rules.h"
#include "common/features/rules/local_rules.h"
#include "common/features/rules/loop_rules.h"
#include "common/features/rules/message_rules.h"
#include "common/features/rules/offered_datasets.h"
#include "common/features/rules/personal_rules.h"
#include "common/features/rules/privacy_rules.h"
#include "common/features/rules/program_rules.h"
#include "common/features/rules/strategy_rules.h"
#include "common/features/rules/wanted_clients.h"
#include "common/features/run_gossip.h"
#include "common/features/run_topology.h"

namespace parley {
namespace {

constexpr int kMaxTags = 16;

bool IsTag(const std::string& tag) {
  return !tag.empty() && tag.size() <= 64 &&
         std::all_of(tag.begin(), tag.end(), IsNameCharacter);
}

bool IsValueName(const std::string& name) {
  if (name.empty() || !absl::ascii_islower(name[0])) return false;
  for (char c : name) {
    if (!absl::ascii_islower(c) && !absl::ascii_isdigit(c) && c != '_') {
      return false;
    }
  }
  return true;
}

// Of a custom model its clients know; that there is none is reported.
bool MayHaveAccuracy(const v1::Model& model) {
  return model.has_custom() || model.kind_case() == v1::Model::KIND_NOT_SET ||
         TargetKindOf(model) != TargetKind::kReal;
}

class Rules : private Complaints {
 public:
  Rules(const v1::RunConfig& config, std::vector<Problem>* problems)
      : Complaints(problems), config_(config) {}

  void CheckAll() {
    const RunHooks& hooks = HooksOf<RunHooks>();
    CheckName();
    const bool trains = !DescribesOnly(config_);
    if (trains) CheckModel();
    CheckDataRules(config_, *this);
    for (const auto check : hooks.data_rules) check(config_, *this);
    if (trains) CheckLocalRules(config_, *this);
    CheckCombinations(config_, *this);
    for (const auto check : hooks.method_rules) check(config_, *this);
    CheckWorkloads();
    CheckAggregation();
    CheckStrategyRules(config_, *this);
    CheckProgramRules(config_, *this);
    CheckPersonalRules(config_, *this);
    CheckTopologyRules(config_, *this);
    CheckGossipRules(config_, *this);
    if (!config_.has_gossip()) CheckCohort();
    CheckWantedRules(config_, *this);
    CheckDatasetRules(config_, *this);
    for (const auto check : hooks.question_rules) check(config_, *this);
    CheckEvaluation();
    if (trains && !config_.has_messages()) CheckStop();
    CheckCheckpoints();
    CheckStart();
    CheckRoundValues();
    CheckTags();
    CheckDiagnosticsRules(config_, *this);
    CheckPrivacyRules(config_, *this);
    CheckWire("wire.down", config_.wire().down());
    CheckWire("wire.up", config_.wire().up());
    CheckFaultRules(config_, *this);
    CheckLoopRules(config_, *this);
    CheckMessageRules(config_, *this);
  }

 private:
  void CheckName() {
    if (IsRunName(config_.name())) return;
    Value("name", absl::StrCat("is \"", config_.name(),
                               "\": must be 1 to 64 characters from A-Z a-z "
                               "0-9 . _ - and not start with a dot"));
  }

  // An invalid run may select several.
  void CheckWorkloads() {
    for (const Workload& workload : AllWorkloads()) {
      if (workload.check != nullptr && workload.is_selected(config_)) {
        workload.check(config_, *this);
      }
    }
  }

  void CheckTags() {
    if (config_.tags_size() > kMaxTags) {
      Value("tags", absl::StrCat("has ", config_.tags_size(),
                                 " entries: must have at most ", kMaxTags));
    }
    for (int i = 0; i < config_.tags_size(); ++i) {
      if (IsTag(config_.tags(i))) continue;
      Value(absl::StrCat("tags[", i, "]"),
            absl::StrCat(
                "is \"", config_.tags(i),
                "\": must be 1 to 64 characters from A-Z a-z 0-9 . _ -"));
    }
  }

  void CheckMerge(const v1::ParameterSpec& spec, const v1::MergeOf& merge,
                  const std::string& path) {
    if (merge.rule() == v1::MERGE_UNSPECIFIED) {
      Missing(path + ".rule", "must be MEAN, LOCAL, COPY or BUFFER");
    }
    for (const v1::TensorSpec& tensor : spec.tensors()) {
      if (Matches(merge, tensor.name())) return;
    }
    if (spec.tensors().empty()) return;
    Value(path + ".tensors", absl::StrCat("is \"", merge.tensors(),
                                          "\": must match a tensor's name"));
  }

  void CheckRunningStatistics(const v1::ParameterSpec& spec) {
    const auto buffer = absl::c_find_if(spec.tensors(), [](const auto& tensor) {
      return tensor.merge() == v1::BUFFER;
    });
    if (buffer == spec.tensors().end()) return;
    const auto remover =
        WhatRemoves(config_, features::Property::kRunningStatistics);
    if (!remover.has_value()) return;
    Conflict("model.custom.spec",
             absl::StrCat("has running statistics, such as ", buffer->name(),
                          ", which cannot be combined with ", *remover));
  }

  void CheckModel() {
    const v1::Model& model = config_.model();
    if (model.kind_case() == v1::Model::KIND_NOT_SET) {
      MissingKind("model", *v1::Model::descriptor());
      return;
    }
    if (model.has_custom()) {
      const v1::Custom& custom = model.custom();
      NotEmpty("model.custom.name", custom.name());
      if (config_.has_messages()) return;  // The app holds the model.
      if (custom.spec().tensors().empty()) {
        Missing("model.custom.spec.tensors",
                "list the custom model's tensors, or set start.file to a "
                ".safetensors or .npz file that contains them");
      } else if (custom.spec().dtype() != config_.precision()) {
        Conflict("model.custom.spec.dtype",
                 absl::StrCat("is ", v1::DType_Name(custom.spec().dtype()),
                              ": must match precision, which is ",
                              v1::DType_Name(config_.precision())));
      }
      for (int i = 0; i < custom.merge_size(); ++i) {
        CheckMerge(custom.spec(), custom.merge(i),
                   absl::StrCat("model.custom.merge[", i, "]"));
      }
      return CheckRunningStatistics(custom.spec());
    }
    if (model.has_exported()) return CheckExported(model.exported());
    const TargetKind kind = TargetKindOf(model);
    if (model.has_classes() && kind == TargetKind::kReal) {
      Conflict("model.classes",
               absl::StrCat("is ", model.classes(),
                            ": must not be set for a regression model"));
    }
    if (model.has_classes() && kind == TargetKind::kSign &&
        model.classes() != 2 && InRange("model.classes")) {
      Conflict(
          "model.classes",
          absl::StrCat("is ", model.classes(), ": must be 2 for model.",
                       KindOf(model),
                       config_.data().formula().empty()
                           ? ""
                           : ". Each level of the outcome counts, even if a "
                             "filter leaves out its rows; write the outcome as "
                             "a condition, such as status == \"dead\""));
    }
    if (model.has_cnn()) CheckCnn(model);
    // Of other models the clients' data tells, which is asked for it.
    const bool surveyed = !model.has_cnn() && !model.has_embedding_mlp();
    if (config_.data().has_train() || surveyed) return;
    constexpr char kWhy[] = "must be set if there is no data.train";
    if (!model.has_features() && !model.has_cnn()) {
      Missing("model.features", kWhy);
    }
    if (!model.has_classes() && kind == TargetKind::kClass) {
      Missing("model.classes", kWhy);
    }
  }

  void CheckExported(const v1::Exported& exported) {
    NotEmpty("model.exported.path", exported.path());
    if (config_.precision() != v1::FLOAT32) {
      Conflict("model.exported", "requires precision: FLOAT32");
    }
  }

  void CheckCnn(const v1::Model& model) {
    const v1::Cnn& cnn = model.cnn();
    if (cnn.conv().empty()) {
      Missing("model.cnn.conv", "must list at least one convolution");
    }
    for (int i = 0; i < cnn.conv_size(); ++i) {
      const std::string path = absl::StrCat("model.cnn.conv[", i, "]");
      if (cnn.conv(i).padding() >= cnn.conv(i).kernel() &&
          InRange(path + ".padding") && InRange(path + ".kernel")) {
        Conflict(path + ".padding",
                 absl::StrCat("is ", cnn.conv(i).padding(),
                              ": must be < kernel, which is ",
                              cnn.conv(i).kernel()));
      }
    }
    const bool some = cnn.has_channels() || cnn.has_height() || cnn.has_width();
    if (some || !config_.data().has_train()) {
      const char* const why =
          some ? "channels, height and width must be set together"
               : "must be set if there is no data.train";
      if (!cnn.has_channels()) Missing("model.cnn.channels", why);
      if (!cnn.has_height()) Missing("model.cnn.height", why);
      if (!cnn.has_width()) Missing("model.cnn.width", why);
    }
    const int64_t features = FeaturesOf(cnn);
    if (features > 0 && features != model.features() &&
        InRange("model.features")) {
      Conflict("model.features",
               absl::StrCat("is ", model.features(),
                            ": must be channels × height × width of model.cnn, "
                            "which is ",
                            features));
    }
  }

  void CheckAggregation() {
    if (!config_.aggregation().has_custom()) return;
    const v1::Custom& custom = config_.aggregation().custom();
    NotEmpty("aggregation.custom.name", custom.name());
    if (custom.has_spec()) {
      Conflict("aggregation.custom.spec",
               "must not be set: it applies only to model.custom");
    }
    if (custom.merge_size() > 0) {
      Conflict("aggregation.custom.merge",
               "must not be set: it applies only to model.custom");
    }
  }

  void CheckCohort() {
    const v1::Cohort& cohort = config_.cohort();
    if (!cohort.has_min()) {
      if (!config_.data().has_train()) {
        Missing(
            "cohort.min",
            "without data.train, set it to the number of clients to wait for");
      }
      return;
    }
    const int32_t parts = config_.data().partition().parts();
    // Where they are to be counted but cannot be, that was reported.
    const bool known =
        config_.data().has_train() && config_.data().partition().has_parts();
    if (known && cohort.min() > parts && InRange("cohort.min") &&
        InRange("data.partition.parts")) {
      Conflict(
          "cohort.min",
          absl::StrCat("is ", cohort.min(),
                       ": must be <= data.partition.parts, which is ", parts));
    } else if (cohort.min() > config_.limits().clients() &&
               InRange("cohort.min") && InRange("limits.clients")) {
      Conflict("cohort.min",
               absl::StrCat("is ", cohort.min(),
                            ": must be <= limits.clients, which is ",
                            config_.limits().clients()));
    }
  }

  void CheckEvaluation() {
    const v1::Evaluation& evaluation = config_.evaluation();
    const bool custom = config_.model().has_custom();
    if (evaluation.test_set()) {
      if (evaluation.custom()) {
        Conflict("evaluation.test_set",
                 "is true: must be false with evaluation.custom, which "
                 "replaces the evaluation on data.test");
      } else if (custom) {
        Conflict("evaluation.test_set",
                 "is true: must be false with a custom model, which the "
                 "coordinator cannot evaluate");
      } else if (!config_.data().has_test()) {
        Conflict("evaluation.test_set", "is true: needs data.test");
      }
    }
    if (evaluation.held_out() && !custom && !evaluation.only() &&
        config_.data().held_out() == 0) {
      Conflict("evaluation.held_out", "is true: needs data.held_out > 0");
    }
  }

  void CheckStop() {
    if (!config_.has_stop()) {
      Missing("stop.rounds", "must be >= 1");
      return;
    }
    for (const MeasureKind* const goal : GoalsOf(config_.stop())) {
      CheckMeasured(absl::StrCat("stop.", goal->name), *goal);
    }
    if (config_.stop().has_patience()) CheckEvaluated("stop.patience");
  }

  // A stop condition, and the choice of the best round, need somebody who
  // measures while the run goes on.
  bool CheckEvaluated(const std::string& path) {
    const v1::Evaluation& evaluation = config_.evaluation();
    if (!EvaluatesCentrally(config_) && !evaluation.held_out()) {
      Conflict(
          path,
          config_.model().has_custom()
              ? "needs an evaluation: set evaluation.held_out or "
                "evaluation.custom (in Python, pass evaluate or "
                "evaluate_central)"
          : HasPersonalLayers(config_)
              ? "needs an evaluation: set data.held_out > 0"
              : "needs an evaluation: set data.test, or data.held_out > 0");
      return false;
    }
    if (evaluation.every() != 0) return true;
    Conflict(path, "needs evaluation.every >= 1");
    return false;
  }

  void CheckMeasured(const std::string& path, const MeasureKind& kind) {
    const bool evaluated = CheckEvaluated(path);
    if (config_.evaluation().custom()) return;  // It may report any measure.
    if (evaluated && !kind.always && !Measures(config_) &&
        !config_.model().has_custom()) {
      Conflict(path, "needs evaluation.measures: true");
    }
    if (kind.of == MeasureKind::kClasses && !MayHaveAccuracy(config_.model())) {
      Conflict(path,
               "needs a classification model, but this is a regression model");
    } else if (kind.of == MeasureKind::kReals &&
               MayHaveAccuracy(config_.model()) &&
               !config_.model().has_custom() &&
               config_.model().kind_case() != v1::Model::KIND_NOT_SET) {
      Conflict(path,
               "needs a regression model, but this is a classification model");
    }
  }

  void CheckCheckpoints() {
    const v1::Checkpoints& checkpoints = config_.checkpoints();
    const MeasureKind* const by = BestBy(config_);
    if (by == nullptr && !checkpoints.has_best_by_metric()) return;
    const std::string path = checkpoints.has_best_by_metric()
                                 ? "checkpoints.best_by_metric"
                                 : "checkpoints.best_by";
    if (!checkpoints.has_best_by_metric()) {
      CheckMeasured(path, *by);
    } else if (by != nullptr) {
      Conflict(path,
               "must not be set with checkpoints.best_by, because both choose "
               "the best round");
    } else {
      CheckBestByMetric(path, checkpoints.best_by_metric());
    }
    if (checkpoints.has_best() && !checkpoints.best() &&
        !config_.stop().has_patience()) {
      Conflict(path,
               "must not be set with best: false, which disables saving the "
               "best model");
    }
  }

  void CheckBestByMetric(const std::string& path,
                         const v1::BestByMetric& metric) {
    NotEmpty(path + ".name", metric.name());
    for (const MeasureKind& kind : MeasureKinds()) {
      if (metric.name() != kind.name) continue;
      if (metric.lower_is_better() != kind.lower) {
        Conflict(path, absl::StrCat("names ", kind.name, ", for which ",
                                    kind.lower ? "lower" : "higher",
                                    " is better: lower_is_better must be ",
                                    kind.lower ? "true" : "false"));
      }
      return CheckMeasured(path, kind);
    }
    if (metric.name() == "calibration_error" && !metric.lower_is_better()) {
      Conflict(path,
               "names calibration_error, for which lower is better: "
               "lower_is_better must be true");
    }
    CheckEvaluated(path);
  }

  void CheckStart() {
    const v1::Start& start = config_.start();
    switch (start.kind_case()) {
      case v1::Start::kFile:
        return NotEmpty("start.file", start.file());
      case v1::Start::kRun:
        return NotEmpty("start.run", start.run());
      case v1::Start::kRandom:
        if (start.random().per_peer() && !config_.has_gossip()) {
          Conflict("start.random.per_peer",
                   "requires gossip: in a federated run, all clients start "
                   "each round from the coordinator's model");
        }
        if (!config_.model().has_custom()) return;
        return Conflict("start.random",
                        "must not be set with a custom model: use start.zeros, "
                        "start.file or start.run");
      case v1::Start::kZeros:
      case v1::Start::KIND_NOT_SET:
        return;
    }
  }

  void CheckRoundValues() {
    std::set<std::string> names;
    for (int i = 0; i < config_.round_values_size(); ++i) {
      const v1::RoundValue& value = config_.round_values(i);
      const std::string path = absl::StrCat("round_values[", i, "]");
      if (!IsValueName(value.name())) {
        Value(path + ".name",
              absl::StrCat("is \"", value.name(),
                           "\": must start with a lower-case letter and "
                           "contain only a-z, 0-9 and _"));
      } else if (!names.insert(value.name()).second) {
        Conflict(path + ".name",
                 absl::StrCat("is \"", value.name(),
                              "\", which duplicates an earlier entry"));
      } else if (value.name() == "log_loss") {
        Conflict(path + ".name",
                 "is \"log_loss\": this name is reserved for "
                 "local.step_size.loss_normalised");
      } else if (value.name() == "step_size" &&
                 config_.local().step_size().has_loss_normalised()) {
        Conflict(
            path + ".name",
            "is \"step_size\": must not be set with "
            "local.step_size.loss_normalised, because both set the step size");
      }
      if (value.name() != "step_size") continue;
      if (value.initial() <= 0) {
        Conflict(path + ".initial", absl::StrCat("is ", value.initial(),
                                                 ": must be > 0 for "
                                                 "step_size"));
      }
      if (value.factor() <= 0) {
        Conflict(path + ".factor", absl::StrCat("is ", value.factor(),
                                                ": must be > 0 for "
                                                "step_size"));
      }
    }
  }

  void CheckWire(const std::string& path, v1::Encoding encoding) {
    if (encoding == v1::ENCODING_FLOAT64 &&
        config_.precision() == v1::FLOAT32) {
      Conflict(path,
               "is ENCODING_FLOAT64: must be ENCODING_FLOAT32 or "
               "ENCODING_BFLOAT16 with precision FLOAT32");
    }
  }

  const v1::RunConfig& config_;
};

}  // namespace

bool IsRunName(const std::string& name) {
  return IsTag(name) && name[0] != '.';
}

void CheckRules(const v1::RunConfig& config, std::vector<Problem>* problems) {
  Rules(config, problems).CheckAll();
}

}  // namespace parley

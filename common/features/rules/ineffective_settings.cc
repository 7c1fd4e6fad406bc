#include "common/features/rules/ineffective_settings.h"

#include <google/protobuf/descriptor.h>
#include <google/protobuf/message.h>
#include <google/protobuf/util/message_differencer.h>

#include <initializer_list>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/string_view.h"
#include "common/base/log.h"
#include "common/config/defaults.h"
#include "common/config/goals.h"
#include "common/config/run_queries.h"
#include "common/config/workload.h"
#include "common/features/rules/privacy_rules.h"
#include "common/features/rules/strategy_rules.h"

namespace parley {
namespace {

// Returns whether the field at `path` has another value than the one that it
// would get if the run file left it out.
bool DiffersFromDefault(const v1::RunConfig& config, absl::string_view path) {
  v1::RunConfig without = config;
  google::protobuf::Message* holder = &without;
  const google::protobuf::FieldDescriptor* field = nullptr;
  for (const absl::string_view name : absl::StrSplit(path, '.')) {
    if (field != nullptr) {
      if (!holder->GetReflection()->HasField(*holder, field)) return false;
      holder = holder->GetReflection()->MutableMessage(holder, field);
    }
    field = holder->GetDescriptor()->FindFieldByName(std::string(name));
    PARLEY_CHECK(field != nullptr);
  }
  holder->GetReflection()->ClearField(holder, field);
  v1::RunConfig with = config;
  FillDefaults(&with);
  FillDefaults(&without);
  return !google::protobuf::util::MessageDifferencer::Equals(with, without);
}

class SettingWarnings {
 public:
  explicit SettingWarnings(const v1::RunConfig& config)
      : config_(config), warnings_(PrivacyWarnings(config)) {}

  std::vector<std::string> Find() && {
    for (const std::string& warning : StrategyWarnings(config_)) {
      warnings_.push_back(warning);
    }
    CheckData();
    if (DescribesOnly(config_)) {
      WarnIfSet({"aggregation", "wire", "evaluation", "checkpoints",
                 "cohort.fraction", "cohort.max", "cohort.over_selection",
                 "cohort.min_to_continue"},
                "in a run that only describes the data");
      return std::move(warnings_);
    }
    if (config_.evaluation().only()) {
      WarnIfSet({"local", "aggregation", "round_values", "wire.up"},
                "with evaluation.only, which does not train");
    } else {
      CheckSchedules();
      CheckSingleStep();
    }
    if (config_.model().has_trees() && config_.privacy().has_dp()) {
      WarnIfSet({"model.trees.min_rows", "model.trees.min_child_weight",
                 "privacy.dp.rows"},
                "on the random trees of privacy.dp");
    }
    const v1::Loop& loop = config_.loop();
    WarnIf(loop.delay() > 0 && loop.fragments() == 1 && loop.keep() == 0,
           "training during loop.delay",
           "without loop.fragments or loop.keep, because each round's result "
           "replaces it");
    CheckEvaluation();
    config_.has_gossip() ? CheckGossip() : CheckRounds();
    return std::move(warnings_);
  }

 private:
  void WarnIf(bool condition, absl::string_view setting,
              absl::string_view why) {
    if (!condition) return;
    warnings_.push_back(absl::StrCat(setting, " has no effect ", why));
  }

  void WarnIfSet(std::initializer_list<absl::string_view> paths,
                 absl::string_view why) {
    for (const absl::string_view path : paths) {
      WarnIf(DiffersFromDefault(config_, path), path, why);
    }
  }

  void CheckData() {
    const v1::Data& data = config_.data();
    // A run inherits the preparation of the model that it starts from.
    if (!data.has_prepare() && !Describes(config_) &&
        !config_.start().has_file() && !config_.start().has_run()) {
      WarnIfSet({"data.train.csv.dates", "data.test.csv.dates"},
                "without data.prepare, which converts dates to numbers");
    }
    WarnIf(!data.has_train() &&
               data.partition().kind_case() != v1::Partition::KIND_NOT_SET &&
               !data.partition().has_iid(),
           "the kind of data.partition",
           "without data.train, because each peer has its own data");
  }

  void CheckSchedules() {
    const v1::StepSize& step_size = config_.local().step_size();
    const bool scheduled =
        !step_size.has_constant() || step_size.warmup_rounds() > 0;
    for (const v1::RoundValue& value : config_.round_values()) {
      if (config_.model().has_custom()) break;
      const bool used =
          value.name() == "step_size" && !config_.local().has_exact_prox();
      WarnIf(!used, absl::StrCat("round_values \"", value.name(), "\""),
             "on the built-in trainer; only your own trainer can read it");
      WarnIf(used && scheduled, "the schedule of local.step_size",
             "because round_values \"step_size\" replaces it");
    }
    for (const auto& [path, decay] :
         {std::pair("local.step_size", &step_size.step_decay()),
          std::pair("aggregation.schedule",
                    &config_.aggregation().schedule().step_decay())}) {
      const auto late =
          absl::c_lower_bound(decay->at_rounds(), config_.stop().rounds());
      if (late == decay->at_rounds().end()) continue;
      WarnIf(true, absl::StrCat(path, ".step_decay at round ", *late),
             absl::StrCat("because stop.rounds is ", config_.stop().rounds()));
    }
  }

  void CheckSingleStep() {
    const v1::LocalAlgorithm& local = config_.local();
    // A custom trainer may count its steps in another way.
    if (config_.model().has_custom() ||
        (local.gd().steps() != 1 && local.sgd().steps() != 1)) {
      return;
    }
    WarnIfSet({"local.proximal"},
              "with one local step per round, which starts at the model that "
              "it pulls towards");
    if (!local.keep_optimizer_state()) {
      WarnIfSet({"local.momentum", "local.adam_w.beta1", "local.adam_w.beta2"},
                "with one local step per round, because the optimizer starts "
                "anew in each round");
    }
    WarnIf(config_.aggregation().has_scaffold() &&
               config_.cohort().fraction() == 1 && config_.cohort().max() == 0,
           "aggregation.scaffold",
           "if all clients take one local step in every round, because their "
           "corrections cancel");
  }

  void CheckEvaluation() {
    const v1::Evaluation& evaluation = config_.evaluation();
    if (!EvaluatesCentrally(config_) && !evaluation.held_out()) {
      constexpr char kWhy[] = "without data.test or data.held_out";
      WarnIf(evaluation.every() > 1, "evaluation.every", kWhy);
      WarnIf(evaluation.measures(), "evaluation.measures", kWhy);
      WarnIf(config_.checkpoints().best(), "checkpoints.best", kWhy);
    }
    if (config_.data().has_test()) {
      WarnIf(evaluation.custom(), "data.test",
             "on the evaluations, because evaluation.custom replaces it");
      WarnIf(HasPersonalLayers(config_), "data.test",
             "with personal layers, because the coordinator has no whole "
             "model");
    }
    // The first evaluation always improves, and the last round ends the run.
    const v1::Stop& stop = config_.stop();
    WarnIf(stop.has_patience() &&
               (stop.patience() + 1) * evaluation.every() >= stop.rounds(),
           "stop.patience",
           "because the run has too few evaluations to use it up");
    WarnIf(!config_.site_files().empty() && config_.data().has_train(),
           "site_files", "with data.train");
    WarnIf(stop.min_improvement() > 0 && !stop.has_patience(),
           "stop.min_improvement", "without stop.patience");
    if (evaluation.every() < stop.rounds()) return;
    constexpr char kWhy[] = "because only the last round is evaluated";
    for (const MeasureKind* const goal : GoalsOf(stop)) {
      WarnIf(true, absl::StrCat("stop.", goal->name), kWhy);
    }
    WarnIf(BestBy(config_) != nullptr, "checkpoints.best_by", kWhy);
    WarnIf(config_.checkpoints().has_best_by_metric(),
           "checkpoints.best_by_metric", kWhy);
  }

  void CheckRounds() {
    const v1::Cohort& cohort = config_.cohort();
    // Without data.train, any number of further clients may join.
    const PlannedCohort planned = PlanCohort(config_);
    if (config_.data().has_train() && planned.needed == planned.registered) {
      WarnIfSet({"cohort.fraction", "cohort.max", "cohort.over_selection"},
                absl::StrCat("because every round needs all ", planned.needed,
                             " clients"));
    } else if (cohort.fraction() == 1 && cohort.max() == 0) {
      WarnIfSet({"cohort.over_selection"},
                "without cohort.fraction or cohort.max, because every round "
                "needs all clients");
    }
    WarnIf(cohort.expected() > 0 && cohort.expected() < cohort.min(),
           "cohort.expected", "because it is below cohort.min");
    if (config_.checkpoints().every() == 0) {
      WarnIfSet({"checkpoints.keep"},
                "because only the last round is saved (checkpoints.every)");
    }
    if (config_.privacy().has_dp() && config_.limits().max_weight() >= 1) {
      WarnIfSet({"limits.max_weight"},
                "with privacy.dp, because every client has the weight 1");
    }
    CheckAggregation();
  }

  void CheckAggregation() {
    const v1::Aggregation& aggregation = config_.aggregation();
    if (aggregation.q_fed_avg().q() == 0) {
      WarnIfSet({"aggregation.q_fed_avg.lipschitz"}, "if q is 0");
    }
    if (config_.data().has_train() &&
        aggregation.fed_buff().size() == config_.data().partition().parts()) {
      WarnIfSet({"aggregation.fed_buff.staleness_power"},
                "because every round waits for all clients");
    }
    if (aggregation.momentum().momentum() == 0) {
      WarnIfSet({"aggregation.momentum.nesterov"}, "with a momentum of 0");
    }
  }

  void CheckGossip() {
    const v1::Model& model = config_.model();
    if (model.has_linear_regression() || model.has_logistic() ||
        model.has_softmax() || model.has_poisson()) {
      WarnIfSet({"start.random.per_peer"},
                "on a linear model, which always starts at zero");
    }
    WarnIf(config_.gossip().average_every() > config_.stop().rounds(),
           "gossip.average_every", "because it exceeds stop.rounds");
    if (config_.gossip().outer().momentum() == 0) {
      WarnIfSet({"gossip.outer.nesterov"}, "with a momentum of 0");
    }
    WarnIfSet({"limits.staging_bytes", "limits.staging_disk_bytes",
               "limits.transfers", "limits.max_weight"},
              "with gossip, because the coordinator receives no updates");
  }

  const v1::RunConfig& config_;
  std::vector<std::string> warnings_;
};

}  // namespace

std::vector<std::string> IneffectiveSettings(const v1::RunConfig& config) {
  return SettingWarnings(config).Find();
}

}  // namespace parley

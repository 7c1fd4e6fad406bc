#include "modules/papers/study/implicit_bias/plan.h"

#include <map>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/config/complaints.h"
#include "common/config/field_path.h"
#include "common/config/stated_defaults.h"
#include "common/setup/load.h"
#include "modules/papers/study/implicit_bias/variants.h"
#include "modules/papers/study/pipeline/study_file.h"

namespace parley::implicit_bias {
namespace {

using StepRule = v1::ImplicitBias::StepRule;
using Split = v1::ImplicitBias::Split;

std::string LabelOf(const Split& split) {
  if (!split.label().empty()) return split.label();
  v1::Partition partition = split.partition();
  FillStatedDefaults(&partition);
  const std::string kind = KindOf(partition);
  switch (partition.kind_case()) {
    case v1::Partition::kDirichlet:
      return Numbered(kind, partition.dirichlet().alpha());
    case v1::Partition::kShards:
      return absl::StrCat(kind, partition.shards().per_part());
    case v1::Partition::kPowerLaw:
      return Numbered(kind, partition.power_law().exponent());
    case v1::Partition::kFeatureShift:
      return Numbered(kind, partition.feature_shift().strength());
    default:
      return kind;
  }
}

void SetSteps(int64_t steps, v1::LocalAlgorithm* local) {
  switch (local->kind_case()) {
    case v1::LocalAlgorithm::kGd:
      return local->mutable_gd()->set_steps(steps);
    case v1::LocalAlgorithm::kSgd:
      return local->mutable_sgd()->set_steps(steps);
    case v1::LocalAlgorithm::kNewton:
    case v1::LocalAlgorithm::kExactProx:
    case v1::LocalAlgorithm::KIND_NOT_SET:
      return;  // it takes none
  }
}

void SetRule(const StepRule& rule, int64_t steps, v1::LocalAlgorithm* local) {
  v1::StepSize* step_size = local->mutable_step_size();
  if (rule.has_over_steps()) {
    step_size->set_initial(rule.over_steps());
    // c/1 is a fixed c: one cell.
    if (steps != 1) step_size->mutable_over_steps();
  } else {
    step_size->set_initial(rule.fixed());
  }
}

std::string NameOf(const StepRule& rule) {
  return rule.has_over_steps() ? Numbered("over_steps", rule.over_steps())
                               : Numbered("fixed", rule.fixed());
}

class Expansion {
 public:
  Expansion(const v1::StudyConfig& config, std::vector<Problem>* problems)
      : config_(config),
        sweep_(config.implicit_bias()),
        problems_(*problems),
        complaints_(problems) {}

  Plan Expand() {
    CheckStudy();
    sweep_is_wrong_ = !problems_.empty();
    if (!config_.has_implicit_bias()) {
      CheckRunAlone();
      return {};
    }
    for (int i = 0; i < sweep_.algorithm_size(); ++i) {
      for (const Variant& variant : VariantsOf(sweep_.algorithm(i))) {
        OverSteps(i, variant);
      }
    }
    if (result_.cells.empty()) CheckRunAlone();
    CheckRunCount("implicit_bias", static_cast<double>(result_.cells.size()),
                  complaints_);
    return std::move(result_);
  }

 private:
  void CheckStudy() {
    if (!config_.has_implicit_bias()) {
      complaints_.Missing("implicit_bias",
                          "it lists the algorithms and settings that the study "
                          "compares");
      return;
    }
    const v1::RunConfig& run = config_.run();
    if (!run.data().has_train()) {
      complaints_.Missing(
          "run.data.train",
          "the study partitions this data set among the clients");
    }
    Unset(!run.name().empty(), "run.name", "the study names each run itself");
    Unset(run.has_local(), "run.local",
          "the study sets it from implicit_bias.algorithm, local_steps and "
          "step_size");
    if (run.aggregation().has_schedule() ||
        run.aggregation().optimizer_case() !=
            v1::Aggregation::OPTIMIZER_NOT_SET) {
      complaints_.Conflict(
          "run.aggregation",
          "must not set a server optimizer or its "
          "schedule: the study chooses it from implicit_bias.algorithm");
    }
    Unset(sweep_.seed_size() > 0 && run.has_seed(), "run.seed",
          "implicit_bias.seed already lists the seeds");
    Unset(sweep_.seed_size() > 0 && sweep_.has_repeats(),
          "implicit_bias.repeats",
          "implicit_bias.seed already lists the seeds");
    Unset(sweep_.partition_size() > 0 && run.data().has_partition(),
          "run.data.partition",
          "implicit_bias.partition already lists the partitions");
    if (sweep_.algorithm().empty()) {
      complaints_.Missing("implicit_bias.algorithm",
                          "add at least one algorithm");
    }
    for (int i = 0; i < sweep_.algorithm_size(); ++i) CheckAlgorithm(i);
    for (int i = 0; i < sweep_.step_size_size(); ++i) {
      if (sweep_.step_size(i).kind_case() != StepRule::KIND_NOT_SET) continue;
      complaints_.Missing(
          absl::StrCat("implicit_bias.step_size[", i, "]"),
          "set either fixed (the step size itself) or over_steps (a value to "
          "divide by the number of local steps)");
    }
    std::set<std::string> labels;
    for (int i = 0; i < sweep_.partition_size(); ++i) {
      CheckLabel(absl::StrCat("implicit_bias.partition[", i, "]"),
                 LabelOf(sweep_.partition(i)), "partition", &labels,
                 complaints_);
    }
  }

  // Says what is wrong with the run where there is no cell that would.
  void CheckRunAlone() {
    v1::RunConfig run = config_.run();
    run.set_name("cell");
    run.mutable_local()->Clear();
    run.mutable_local()->mutable_gd();
    run.mutable_local()->mutable_step_size()->set_initial(1);
    for (const Problem& problem : CompleteRun(&run)) {
      AddOfCell(-1, -1, "", problem);
    }
  }

  void Unset(bool set, const std::string& path, const std::string& why) {
    if (!set) return;
    complaints_.Conflict(path, absl::StrCat("must not be set: ", why));
  }

  void CheckAlgorithm(int i) {
    const Algorithm& algorithm = sweep_.algorithm(i);
    const std::string path = absl::StrCat("implicit_bias.algorithm[", i, "]");
    if (algorithm.kind_case() == Algorithm::KIND_NOT_SET) {
      complaints_.MissingKind(path, *Algorithm::descriptor());
    }
    if (algorithm.has_loss_normalised() &&
        algorithm.loss_normalised().step_size().empty()) {
      complaints_.Missing(path + ".loss_normalised.step_size",
                          "add at least one value");
    }
    if (algorithm.has_fed_prox() && algorithm.fed_prox().mu().empty()) {
      complaints_.Missing(path + ".fed_prox.mu", "add at least one value");
    }
    if (algorithm.has_one_shot() && algorithm.has_rounds()) {
      complaints_.Conflict(
          path + ".rounds",
          "must not be set with one_shot, which always runs one round");
    }
    if ((algorithm.has_local_gd() || algorithm.has_local_sgd() ||
         algorithm.has_fed_prox() || algorithm.has_anchored_local_gd() ||
         algorithm.has_modified_steps()) &&
        sweep_.step_size().empty()) {
      complaints_.Missing("implicit_bias.step_size",
                          "add at least one, such as step_size { fixed: 0.1 }");
    }
  }

  void OverSteps(int algorithm, const Variant& variant) {
    if (!variant.takes_steps) return OverSplits(algorithm, variant, "");
    for (const int64_t steps : sweep_.local_steps()) {
      Variant with = variant;
      with.point.local_steps = steps;
      SetSteps(steps, &with.local);
      const std::string name = absl::StrCat("-L", steps);
      if (!variant.takes_rules) {
        OverSplits(algorithm, with, name);
        continue;
      }
      for (const StepRule& rule : sweep_.step_size()) {
        with.local = variant.local;
        SetSteps(steps, &with.local);
        SetRule(rule, steps, &with.local);
        with.point.rule = NameOf(rule);
        OverSplits(algorithm, with,
                   absl::StrCat(name, "-",
                                steps == 1 && rule.has_over_steps()
                                    ? Numbered("fixed", rule.over_steps())
                                    : with.point.rule));
      }
    }
  }

  void OverSplits(int algorithm, const Variant& variant,
                  const std::string& name) {
    if (sweep_.partition().empty())
      return OverSeeds(algorithm, -1, variant, name);
    for (int i = 0; i < sweep_.partition_size(); ++i) {
      Variant with = variant;
      with.point.partition = LabelOf(sweep_.partition(i));
      OverSeeds(algorithm, i, with,
                absl::StrCat(name, "-", with.point.partition));
    }
  }

  void OverSeeds(int algorithm, int split, const Variant& variant,
                 const std::string& name) {
    v1::RunConfig run = config_.run();
    *run.mutable_local() = variant.local;
    run.mutable_aggregation()->MergeFrom(variant.aggregation);
    if (variant.rounds.has_value()) {
      run.mutable_stop()->set_rounds(*variant.rounds);
    }
    const bool modified_steps = variant.point.kind == Algorithm::kModifiedSteps;
    if ((variant.local.has_exact_prox() || modified_steps) &&
        run.model().has_logistic()) {
      run.mutable_model()->mutable_logistic()->set_loss(
          v1::Logistic::EXPONENTIAL);
    }
    // The baseline of modified_steps is the exact solve, not centralized steps.
    if ((variant.local.has_sgd() || modified_steps) &&
        run.diagnostics().has_direction_gap() &&
        !run.diagnostics().direction_gap().has_centralized()) {
      run.mutable_diagnostics()->mutable_direction_gap()->set_centralized(
          !modified_steps);
    }
    if (split >= 0) {
      *run.mutable_data()->mutable_partition() =
          sweep_.partition(split).partition();
    }
    StudyPoint point = variant.point;
    const std::string cell = absl::StrCat(variant.point.algorithm, name);
    point.seed = run.has_seed() ? run.seed() : 1;
    std::vector<uint64_t> seeds(sweep_.seed().begin(), sweep_.seed().end());
    if (seeds.empty() && sweep_.repeats() <= kMaxCells) {
      for (int i = 0; i < sweep_.repeats(); ++i)
        seeds.push_back(point.seed + i);
    }
    if (seeds.empty()) {
      return AddCell(algorithm, split, cell, std::move(run), point);
    }
    for (const uint64_t seed : seeds) {
      point.seed = seed;
      run.set_seed(seed);
      AddCell(algorithm, split, absl::StrCat(cell, "-seed", seed), run, point);
    }
  }

  void AddCell(int algorithm, int split, const std::string& name,
               v1::RunConfig run, StudyPoint point) {
    if (result_.cells.size() > kMaxCells) return;
    const auto [it, fresh] =
        by_name_.emplace(name, static_cast<int>(result_.cells.size()));
    point.cell = it->second;
    if (!fresh) {
      for (const StudyPoint& other : result_.points) {
        if (other.cell == point.cell && other.rule == point.rule) {
          return complaints_.Conflict(
              absl::StrCat("implicit_bias.algorithm[", algorithm, "]"),
              absl::StrCat("produces the duplicate run ", name,
                           "; remove the repeated algorithm or value"));
        }
      }
      result_.points.push_back(std::move(point));
      return;
    }
    run.set_name(name);
    std::vector<Problem> problems;
    result_.cells.push_back(MakeCell(std::move(run), &problems));
    for (const Problem& problem : problems) {
      AddOfCell(algorithm, split, name, problem);
    }
    result_.points.push_back(std::move(point));
  }

  // Puts a cell's problem down to the field of the study that it comes from.
  void AddOfCell(int algorithm, int split, const std::string& name,
                 Problem problem) {
    if (IsWithin(problem.path, "local") || problem.path == "name") {
      // Of several cells the first; and none where it is the sweep's own
      // numbers and labels that are wrong, which was said.
      if (sweep_is_wrong_ && problem.kind == Problem::Kind::kValue) return;
      if (!told_.emplace(algorithm, problem.path + problem.text).second) return;
      problem.text = absl::StrCat("produces the invalid run ", name, ": ",
                                  problem.path, " ", problem.text);
      problem.path = absl::StrCat("implicit_bias.algorithm[", algorithm, "]");
    } else if (split >= 0 && IsWithin(problem.path, "data.partition")) {
      problem.path = absl::StrCat(
          "implicit_bias.partition[", split, "].partition",
          problem.path.substr(std::string("data.partition").size()));
    } else {
      problem.path = absl::StrCat("run.", problem.path);
    }
    problems_.push_back(std::move(problem));
  }

  const v1::StudyConfig& config_;
  const v1::ImplicitBias& sweep_;
  std::vector<Problem>& problems_;
  Complaints complaints_;  // adds to problems_
  bool sweep_is_wrong_ = false;
  std::set<std::pair<int, std::string>> told_;  // algorithm, path and text
  std::map<std::string, int> by_name_;
  Plan result_;
};

void FillStudyDefaults(v1::StudyConfig* config) {
  v1::RunConfig* run = config->mutable_run();
  if (run->model().kind_case() == v1::Model::KIND_NOT_SET) {
    run->mutable_model()->mutable_logistic();
  }
  if (run->model().has_logistic() && !run->model().logistic().has_bias()) {
    run->mutable_model()->mutable_logistic()->set_bias(false);
  }
  if (run->precision() == v1::DTYPE_UNSPECIFIED) {
    run->set_precision(v1::FLOAT64);
  }
  if (run->aggregation().strategy_case() == v1::Aggregation::STRATEGY_NOT_SET) {
    run->mutable_aggregation()->mutable_uniform();
  }
  if (run->start().kind_case() == v1::Start::KIND_NOT_SET) {
    run->mutable_start()->mutable_zeros();
  }
  FillCellDefaults(run);
  if (!run->has_diagnostics()) {
    run->mutable_diagnostics()->mutable_direction_gap();
  }
  if (run->diagnostics().has_direction_gap() &&
      run->model().has_linear_regression() &&
      !run->model().linear_regression().has_bias()) {
    run->mutable_model()->mutable_linear_regression()->set_bias(false);
  }
  if (!config->has_implicit_bias()) return;
  v1::ImplicitBias* sweep = config->mutable_implicit_bias();
  FillStatedDefaults(sweep, /*skip=*/{"ImplicitBias.partition"});
  if (sweep->local_steps().empty()) sweep->add_local_steps(1);
  for (Algorithm& algorithm : *sweep->mutable_algorithm()) {
    if (algorithm.has_ppm() && algorithm.ppm().log_lambda().empty()) {
      algorithm.mutable_ppm()->add_log_lambda(-100);
    }
    if (algorithm.has_modified_local_gd() &&
        algorithm.modified_local_gd().log_lambda().empty()) {
      algorithm.mutable_modified_local_gd()->add_log_lambda(-100);
    }
  }
}

}  // namespace

absl::StatusOr<Plan> LoadPlan(absl::string_view text, const std::string& path,
                              absl::Span<const std::string> overrides) {
  Plan plan;
  const auto complete = [&plan](v1::StudyConfig* config,
                                std::vector<Problem>* problems) {
    FillStudyDefaults(config);
    plan = Expansion(*config, problems).Expand();
  };
  PARLEY_ASSIGN_OR_RETURN(plan.config,
                          LoadStudyConfig(text, path, overrides, complete));
  return plan;
}

}  // namespace parley::implicit_bias

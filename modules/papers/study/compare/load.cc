#include "modules/papers/study/compare/load.h"

#include <cstdint>
#include <filesystem>
#include <functional>
#include <map>
#include <set>
#include <system_error>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/config/complaints.h"
#include "common/config/field_path.h"
#include "common/config/model_options.h"
#include "common/config/overrides.h"
#include "common/config/run_queries.h"
#include "common/config/stated_defaults.h"
#include "common/setup/load.h"
#include "modules/papers/study/pipeline/study_file.h"

namespace parley::compare {
namespace {

constexpr size_t kLongestId = 120;
constexpr size_t kMostGrids = 6;  // keeps a cell's name within a file name

// Returns the settings that determine the rows and clients on which a run is
// scored, serialized.
std::string ConditionsOf(const v1::RunConfig& run) {
  v1::RunConfig conditions;
  v1::Data& data = *conditions.mutable_data();
  data = run.data();
  data.clear_columns();
  data.clear_prepare();
  data.clear_images();
  *conditions.mutable_faults() = run.faults();
  return conditions.SerializeAsString();
}

// A method, a scenario or one value of an axis.
struct Choice {
  std::string path = "", label = "";
  // Pairs of a place in the study file and the override that stands there.
  std::vector<std::pair<std::string, std::string>> settings = {};
  std::vector<v1::Compare::Grid> tune = {};
  bool runs = false;         // whether any of its combinations is valid
  std::string refusal = "";  // of its first refused combination
};

// Fills in a Plan's candidates and measure, and reports what is wrong. Borrows
// its arguments; call Expand once.
class Planner {
 public:
  Planner(const v1::StudyConfig& study, Plan* plan,
          std::vector<Problem>* problems)
      : study_(study),
        compare_(study.compare()),
        plan_(*plan),
        problems_(*problems),
        complaints_(problems) {}

  void Expand() {
    CheckAscending("compare.step_size", compare_.step_size());
    if (!compare_.tune_step_size() && !compare_.step_size().empty()) {
      complaints_.Conflict("compare.step_size",
                           "has no effect if tune_step_size is false");
    }
    if (compare_.method().empty() && compare_.vary().empty()) {
      complaints_.Missing("compare.method", "list methods, or values in vary");
    }
    AddMethods("compare.scenario", compare_.scenario());
    AddMethods("compare.method", compare_.method());
    for (int i = 0; i < compare_.vary_size(); ++i) AddAxis(i);
    double count = 1;
    for (const auto& choices : dimensions_) {
      count *= static_cast<double>(choices.size());
    }
    if (!CountRuns(count * compare_.repeats()) || !problems_.empty()) return;

    v1::RunConfig base = study_.run();
    for (const Problem& problem : CompleteRun(&base)) {
      base_problems_.emplace(problem.path, problem.text);
    }
    for (int index = 0; index < count && runs_ <= kMaxCells; ++index) {
      std::vector<Choice*> choices(dimensions_.size());
      for (size_t i = choices.size(), rest = index; i-- > 0;) {
        choices[i] = &dimensions_[i][rest % dimensions_[i].size()];
        rest /= dimensions_[i].size();
      }
      AddCandidate(choices);
    }
    if (problems_.empty()) CheckAllChoicesRun();
    if (problems_.empty() && !plan_.measure.lower && compare_.target() > 1) {
      complaints_.Value("compare.target",
                        absl::StrCat("must be at most 1, the best possible ",
                                     plan_.measure.name));
    }
  }

 private:
  void CheckAscending(const std::string& path,
                      const google::protobuf::RepeatedField<double>& values) {
    if (absl::c_adjacent_find(values, std::greater_equal<>()) != values.end()) {
      complaints_.Value(path, "must be in ascending order, without repeats");
    }
  }

  bool CountRuns(double more) {
    runs_ += more;
    return CheckRunCount("compare", runs_, complaints_);
  }

  void AddMethods(
      const std::string& list,
      const google::protobuf::RepeatedPtrField<v1::Compare::Method>& methods) {
    std::vector<Choice>& choices = dimensions_.emplace_back();
    if (methods.empty()) choices.emplace_back();
    std::set<std::string> labels;
    for (const v1::Compare::Method& method : methods) {
      Choice choice = {.path = absl::StrCat(list, "[", choices.size(), "]"),
                       .label = method.label(),
                       .tune = {method.tune().begin(), method.tune().end()}};
      if (FileNameOf(choice.label).empty() ||
          choice.label.size() > kLongestStudyLabel) {
        complaints_.Value(choice.path + ".label",
                          absl::StrCat("must have a letter or digit, and at "
                                       "most ",
                                       kLongestStudyLabel, " bytes"));
      }
      if (!labels.insert(choice.label).second) {
        complaints_.Value(choice.path + ".label", "repeats an earlier label");
      }
      for (int i = 0; i < method.set_size(); ++i) {
        choice.settings.emplace_back(absl::StrCat(choice.path, ".set[", i, "]"),
                                     method.set(i));
      }
      for (int i = 0; i < method.tune_size(); ++i) {
        const std::string path = absl::StrCat(choice.path, ".tune[", i, "]");
        CheckAscending(path + ".value", method.tune(i).value());
        if (method.tune(i).value().empty()) {
          complaints_.Missing(path + ".value", "list the values to try");
        }
      }
      choices.push_back(std::move(choice));
    }
  }

  void AddAxis(int index) {
    const v1::Compare::Axis& axis = compare_.vary(index);
    const std::string path = absl::StrCat("compare.vary[", index, "]");
    if (axis.value().empty()) {
      complaints_.Missing(path + ".value", "list the values to compare");
    }
    std::vector<Choice>& choices = dimensions_.emplace_back();
    for (const std::string& value : axis.value()) {
      const std::string place =
          absl::StrCat(path, ".value[", choices.size(), "]");
      const std::string setting = absl::StrCat(axis.field(), "=", value);
      choices.push_back({.path = place,
                         .label = setting.substr(axis.field().rfind('.') + 1),
                         .settings = {{place, setting}}});
    }
  }

  // Applies a setting, and records that its field was last set at `place`.
  bool Apply(const std::string& place, const std::string& setting,
             v1::RunConfig* run) {
    const std::string conditions = ConditionsOf(*run);
    const absl::StatusOr<std::string> field = ApplyOverride(setting, run);
    if (!field.ok()) {
      complaints_.Value(place,
                        absl::StrCat("is invalid: ", field.status().message()));
    } else if (*field == "seed" || *field == "name") {
      complaints_.Value(
          place, "cannot change " + *field + ", which all methods share");
    } else if (!absl::StartsWith(place, "compare.scenario") &&
               ConditionsOf(*run) != conditions) {
      complaints_.Value(place, "cannot change " + *field +
                                   ", because methods are scored on the same "
                                   "rows and clients; set it in a scenario");
    } else {
      places_[*field] = place;
      if (IsWithin(kStepSizeField, *field)) {
        sets_step_size_ = run->local().step_size().has_initial();
      }
      return true;
    }
    return false;
  }

  bool AddGrid(const std::string& place, Grid grid, Candidate* candidate) {
    if (absl::c_any_of(candidate->grids, [&](const Grid& other) {
          return other.field == grid.field;
        })) {
      complaints_.Value(place, "tunes " + grid.field + " a second time");
      return false;
    }
    if (candidate->grids.size() == kMostGrids) {
      complaints_.Value(place, absl::StrCat("exceeds the maximum of ",
                                            kMostGrids, " tuned fields"));
      return false;
    }
    v1::RunConfig run = candidate->run;
    for (const double value : grid.values) {
      if (!Apply(place, grid.field + "=" + ValueText(value), &run))
        return false;
    }
    candidate->grids.push_back(std::move(grid));
    return true;
  }

  bool AddStepSizeGrid(Candidate* candidate) {
    const v1::LocalAlgorithm& local = candidate->run.local();
    if (!compare_.tune_step_size() || sets_step_size_ ||
        local.has_exact_prox() || SendsNoUpdates(candidate->run)) {
      return true;
    }
    Grid grid = {kStepSizeField,
                 {compare_.step_size().begin(), compare_.step_size().end()}};
    const double own = local.step_size().initial();
    if (grid.values.empty() && !local.step_size().has_initial()) {
      grid.values = {0.01, 0.03, 0.1};
    } else if (grid.values.empty()) {
      if (!(own > 0)) return true;  // The run's own check reports it.
      grid.values = {RoundedValue(own / 3), own, RoundedValue(own * 3)};
    }
    if (!AddGrid("compare.step_size", std::move(grid), candidate)) return false;
    absl::c_rotate(candidate->grids, candidate->grids.end() - 1);
    return true;
  }

  // Applies the choices, the first of which is the scenario.
  bool Build(const std::vector<Choice*>& choices, Candidate* candidate) {
    places_.clear();
    sets_step_size_ = false;
    v1::RunConfig& run = candidate->run;
    run = study_.run();
    for (const Choice* choice : choices) {
      if (choice != choices[0] && !choice->label.empty()) {
        absl::StrAppend(&candidate->label, candidate->label.empty() ? "" : ", ",
                        choice->label);
      }
      for (const auto& [place, setting] : choice->settings) {
        if (!Apply(place, setting, &run)) return false;
      }
    }
    MakePathsAbsolute(compare_.path(), &run);
    if (run.name().empty()) run.set_name(study_.name());
    if (!run.has_seed()) run.set_seed(1);
    if (run.data().held_out() == 0) run.mutable_data()->set_held_out(0.1);
    if (compare_.has_target() && !run.evaluation().has_every()) {
      run.mutable_evaluation()->set_every(1);
    }
    for (const Choice* choice : choices) {
      for (size_t i = 0; i < choice->tune.size(); ++i) {
        const v1::Compare::Grid& grid = choice->tune[i];
        if (!AddGrid(absl::StrCat(choice->path, ".tune[", i, "]"),
                     {grid.field(), {grid.value().begin(), grid.value().end()}},
                     candidate)) {
          return false;
        }
      }
    }
    return AddStepSizeGrid(candidate);
  }

  void AddCandidate(const std::vector<Choice*>& choices) {
    Candidate candidate;
    candidate.scenario = choices[0]->label;
    if (!Build(choices, &candidate)) return;
    candidate.id = FileNameOf(candidate.scenario + " " + candidate.label)
                       .substr(0, kLongestId);
    if (!ids_.insert(candidate.id).second) {
      complaints_.Conflict(
          choices.back()->path,
          absl::StrCat(
              "gives two combinations the name ", candidate.id,
              "; remove the repeat, or use methods with other labels"));
    }
    double points = 1;
    for (const Grid& grid : candidate.grids) {
      points *= static_cast<double>(grid.values.size());
    }
    if (!CountRuns(points)) return;
    bool has_valid_point = false;
    for (const Point& point : PointsOf(candidate.grids)) {
      const absl::StatusOr<v1::RunConfig> run = RunAt(candidate, point);
      if (!run.ok()) {
        return complaints_.Value(
            choices[1]->path,
            absl::StrCat("is invalid: ", run.status().message()));
      }
      bool valid = true;
      for (const int repeat : {1, 0}) {
        std::vector<Problem> found;
        const Cell cell = MakeCell(RunOfRepeat(*run, repeat), &found);
        if (found.empty()) CheckComparable(cell, candidate, &found);
        valid &= found.empty();
        for (Problem& problem : found)
          Attribute(std::move(problem), &candidate);
      }
      has_valid_point |= valid;
    }
    if (has_valid_point) candidate.refusal.clear();
    for (Choice* choice : choices) {
      choice->runs |= candidate.refusal.empty();
      if (choice->refusal.empty()) choice->refusal = candidate.refusal;
    }
    plan_.candidates.push_back(std::move(candidate));
  }

  // Adds what keeps a valid run from being compared with the others.
  void CheckComparable(const Cell& cell, const Candidate& candidate,
                       std::vector<Problem>* found) {
    const v1::RunConfig& run = cell.config;
    const auto refuse = [found](bool wrong, const char* path, std::string text,
                                Problem::Kind kind = Problem::Kind::kValue) {
      if (wrong) found->push_back({kind, path, std::move(text)});
    };
    refuse(!run.data().has_train() || run.model().has_custom(), "data.train",
           "and a built-in or exported model are required, because the study "
           "simulates the clients");
    refuse(!run.has_model() || run.evaluation().only() ||
               run.evaluation().custom() || !run.evaluation().held_out(),
           "evaluation",
           "must evaluate a trained model on the clients' held-out rows");
    v1::Stop others = cell.written.stop();
    others.clear_rounds();
    refuse(others.ByteSizeLong() > 0, "stop",
           "must have only rounds: methods are compared at equal rounds");
    const int64_t rounds =
        rounds_.emplace(candidate.scenario, run.stop().rounds()).first->second;
    refuse(run.stop().rounds() != rounds, "stop.rounds",
           "differs between methods, which are compared at equal rounds; use a "
           "scenario for each number of rounds");

    const bool classifies = TargetKindOf(run.model()) != TargetKind::kReal;
    if (plan_.measure.name == nullptr) {
      v1::RunConfig ranked;
      ranked.mutable_checkpoints()->set_best_by(
          compare_.measure() != v1::Checkpoints::MEASURE_UNSPECIFIED
              ? compare_.measure()
          : classifies                ? v1::Checkpoints::ACCURACY
          : LearnsTables(run.model()) ? v1::Checkpoints::RMSE
                                      : v1::Checkpoints::LOSS);
      plan_.measure = RankingMeasure(ranked);
    }
    const MeasureKind& measure = plan_.measure;
    const std::string lacks =
        absl::StrCat("does not give ", measure.name,
                     "; set compare.measure to another score, such as LOSS");
    refuse(measure.of ==
               (classifies ? MeasureKind::kReals : MeasureKind::kClasses),
           "model", lacks);
    refuse(!measure.always && !Measures(run), "evaluation.measures",
           "is false and " + lacks);
    refuse(!measure.always && run.personal().has_ditto(), "personal.ditto",
           lacks, Problem::Kind::kConflict);

    if (!compare_.has_target()) return;
    refuse(run.evaluation().every() == 0, "evaluation.every",
           "must be at least 1 with compare.target");
    refuse(run.data().has_test() && !EvaluatesCentrally(run), "data.test",
           "is not evaluated, but compare.target applies to it",
           Problem::Kind::kConflict);
    const v1::Gossip& gossip = run.gossip();
    const bool scores_average = gossip.has_evaluate_average()
                                    ? gossip.evaluate_average()
                                    : candidate.run.data().has_test();
    refuse(run.has_gossip() && !scores_average, "gossip.evaluate_average",
           "must be true, or unset in a run with data.test, because "
           "compare.target applies to the peers' average",
           Problem::Kind::kConflict);
  }

  // Reports a run's problem at the place in the study file that causes it, or
  // records it as the candidate's refusal if the combination causes it.
  void Attribute(Problem problem, Candidate* candidate) {
    const std::string text = absl::StrCat(problem.path, " ", problem.text);
    const bool conflict = problem.kind == Problem::Kind::kConflict;
    if (!base_problems_.contains({problem.path, problem.text})) {
      if (conflict) {
        if (candidate->refusal.empty()) candidate->refusal = text;
        return;
      }
      // Prefer the innermost setting around the field to a setting within it.
      const std::string* place = nullptr;
      for (const auto& [field, at] : places_) {
        if (IsWithin(problem.path, field) ||
            (place == nullptr && IsWithin(field, problem.path))) {
          place = &at;
        }
      }
      if (place != nullptr) {
        return complaints_.Value(*place, "is invalid: " + text);
      }
    }
    problem.path = "run." + problem.path;
    problems_.push_back(std::move(problem));
  }

  // Blames only the last dimension with an unusable choice, because the others
  // may be unusable for that reason alone.
  void CheckAllChoicesRun() {
    for (size_t i = dimensions_.size(); i-- > 0 && problems_.empty();) {
      for (const Choice& choice : dimensions_[i]) {
        if (choice.runs || choice.path.empty()) continue;
        complaints_.Conflict(choice.path, "cannot run: " + choice.refusal);
      }
    }
  }

  const v1::StudyConfig& study_;
  const v1::Compare& compare_;
  Plan& plan_;
  std::vector<Problem>& problems_;
  Complaints complaints_;                        // adds to problems_
  std::vector<std::vector<Choice>> dimensions_;  // scenarios, methods, axes
  std::set<std::pair<std::string, std::string>> base_problems_;
  std::map<std::string, std::string> places_;  // of the current candidate
  bool sets_step_size_ = false;                // of the current candidate
  std::map<std::string, int64_t> rounds_;      // by scenario
  std::set<std::string> ids_;
  double runs_ = 0;
};

}  // namespace

absl::StatusOr<Plan> LoadPlan(absl::string_view text, const std::string& path,
                              absl::Span<const std::string> overrides) {
  Plan plan;
  const auto complete = [&](v1::StudyConfig* study,
                            std::vector<Problem>* problems) {
    if (!study->has_compare()) {
      return Complaints(problems).Missing(
          "compare", "see examples/compare_quick.textproto");
    }
    v1::Compare& compare = *study->mutable_compare();
    FillStatedDefaults(&compare);
    if (compare.path().empty()) {
      std::error_code ignored;
      compare.set_path(std::filesystem::absolute(path, ignored).parent_path());
    }
    Planner(*study, &plan, problems).Expand();
  };
  PARLEY_ASSIGN_OR_RETURN(plan.config,
                          LoadStudyConfig(text, path, overrides, complete));
  return plan;
}

}  // namespace parley::compare

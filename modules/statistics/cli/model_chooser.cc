#include "modules/statistics/cli/model_chooser.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <optional>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "common/base/map_lookup.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "modules/governance/rules/model_choice.h"
#include "modules/statistics/cli/file_sites.h"
#include "modules/statistics/report/sections.h"
#include "modules/tables/cli/starter_plan.h"
#include "modules/tables/survey/outcome_kind.h"

namespace parley {
namespace {

constexpr char kLinearTitle[] = "linear model";
constexpr char kTreesTitle[] = "boosted trees";

// Fewer rows cannot tell two models apart, and the simpler one is then right.
constexpr int64_t kFewestRowsForTrees = 100;
constexpr int64_t kMostTreeRounds = 1000;
// Each evaluation that is the best so far also saves all trees.
constexpr int64_t kRoundsPerEvaluation = 4;
constexpr int64_t kTreePatience = 3;
// Trees can go on for hundreds of rounds with gains that no test would show.
constexpr double kLeastImprovement = 0.005;
// The last run has a quarter more rows, which bear a few more trees.
constexpr double kMoreRounds = 1.15;
constexpr int64_t kRowsPerLeaf = 64;
constexpr int kLeastDepth = 3;
constexpr int kMostDepth = 6;
// A round grows a tree for each class. Beyond this, larger steps save time.
constexpr size_t kManyClasses = 10;
constexpr double kAssumedVisits = 5;
// Each site alone takes another run.
constexpr size_t kMostSitesAlone = 8;

class ModelChooser {
 public:
  ModelChooser(const AnalysisSites& sites, const ChoiceOutcome& outcome,
               v1::RunConfig config, std::vector<std::string> names)
      : sites_(sites),
        outcome_(outcome),
        base_(std::move(config)),
        names_(std::move(names)) {}

  absl::StatusOr<ChosenModel> Choose() && {
    const auto linear = Try(kLinearTitle, "linear", Linear(outcome_.rows));
    // Files have no rules, so only their data can be at fault.
    if (!linear.ok() && (sites_.are_files() || !MayBeRefusal(linear.status())))
      return WithAdvice(linear.status());
    if (linear.ok()) {
      PARLEY_ASSIGN_OR_RETURN(classes_, linear->Classes());
      if (outcome_.may_be_quantity && classes_.size() > kMostClasses) {
        outcome_.kind = ChoiceOutcome::Kind::kNumbers;
        outcome_.may_be_quantity = false;
        return std::move(*this).Choose();
      }
      has_unknown_persons_ =
          !sites_.are_files() && linear->HasRepeatedPersons();
    }
    const auto trees = TryTrees(linear);
    if (absl::IsCancelled(trees.status())) return trees.status();
    if (!trees.ok() && !linear.ok()) {
      // A site may refuse a model of fewer rows, and accept one of all.
      if (!IsForRareValues(linear.status())) return WithAdvice(linear.status());
      NoteChoice(/*takes_trees=*/false);
      Note("It has no score, because ", FirstLine(linear.status()));
      return TrainOnAllRows(Linear(outcome_.rows));
    }

    const bool takes_trees =
        trees.ok() &&
        (!linear.ok() || AreBetter(trees->Score(), linear->Score()));
    const ChoiceRun& winner = takes_trees ? *trees : *linear;
    v1::RunConfig config = takes_trees ? Trees() : Linear(outcome_.rows);
    if (takes_trees) {
      config.mutable_stop()->set_rounds(
          std::llround(kMoreRounds * static_cast<double>(winner.Round())));
    }
    NoteChoice(takes_trees);
    if (!outcome_.grouping.empty()) {
      Note("Persons seem to have several rows, so ", outcome_.grouping,
           " were held out together.");
    }
    NoteScores(takes_trees, linear, trees);
    PARLEY_ASSIGN_OR_RETURN(const auto columns, winner.MainColumns());
    if (!columns.empty() && outcome_.doubtful.contains(columns[0])) {
      return absl::FailedPreconditionError(absl::StrCat(
          "the model would rest on the column ", Printable(columns[0]),
          ", which seems to number persons with several rows each; leave it "
          "out of each file with csv:FILE,ignore=COLUMN or, if it is a "
          "measurement, add confirm=COLUMN"));
    }
    PARLEY_RETURN_IF_ERROR(CompareSitesAlone(winner, takes_trees));
    if (!columns.empty())
      Note("The columns that matter most: ", absl::StrJoin(columns, ", "), ".");
    return TrainOnAllRows(std::move(config));
  }

 private:
  template <typename... Parts>
  void Note(const Parts&... parts) {
    findings_.push_back(absl::StrCat(parts...));
  }

  static bool MayBeRefusal(const absl::Status& failure) {
    return !absl::IsCancelled(failure) && !absl::IsInvalidArgument(failure);
  }

  // The penalty is scikit-learn's default: a standard normal prior.
  v1::RunConfig Linear(int64_t rows) const {
    v1::RunConfig config = base_;
    v1::Model& model = *config.mutable_model();
    switch (outcome_.kind) {
      case ChoiceOutcome::Kind::kNumbers:
        model.mutable_linear_regression();
        break;
      case ChoiceOutcome::Kind::kTwoClasses:
        model.mutable_logistic();
        break;
      case ChoiceOutcome::Kind::kClasses:
        model.mutable_softmax();
    }
    config.mutable_local()->mutable_lbfgs()->set_ridge(RidgeFor(rows));
    return config;
  }

  v1::RunConfig Trees() const {
    v1::RunConfig config = base_;
    v1::Trees& trees = *config.mutable_model()->mutable_trees();
    const bool has_many_classes = classes_.size() > kManyClasses;
    trees.set_learning_rate(has_many_classes ? 0.3 : 0.2);
    // Deep trees overfit few rows, but many classes take depth to tell apart.
    const int depth = std::bit_width(
        static_cast<uint64_t>(outcome_.rows / kRowsPerLeaf) >> 1);
    trees.set_depth(has_many_classes
                        ? kMostDepth
                        : std::clamp(depth, kLeastDepth, kMostDepth));
    if (outcome_.kind == ChoiceOutcome::Kind::kNumbers)
      trees.set_loss(v1::Mlp::SQUARED);
    if (outcome_.kind == ChoiceOutcome::Kind::kTwoClasses)
      config.mutable_model()->set_classes(2);
    // The model has room for so many trees, whatever the number of classes.
    const auto trees_per_round = std::max<int64_t>(std::ssize(classes_), 10);
    config.mutable_stop()->set_rounds(
        std::max<int64_t>(kMostTreeRounds * 10 / trees_per_round, 10));
    return config;
  }

  v1::RunConfig TreesThatStopEarly() const {
    v1::RunConfig config = Trees();
    config.mutable_evaluation()->set_every(kRoundsPerEvaluation);
    config.mutable_stop()->set_patience(kTreePatience);
    config.mutable_stop()->set_min_improvement(kLeastImprovement);
    // Runs on files have no folder from which they could be resumed, but a
    // secure sum requires checkpoints.
    if (sites_.are_files() && !config.privacy().has_secure_sum())
      config.mutable_checkpoints()->set_every(0);
    return config;
  }

  v1::RunConfig WithHeldOutRows(v1::RunConfig config, const char* step) const {
    config.set_name(absl::StrCat(base_.choice().name(), "-", step));
    config.mutable_data()->set_held_out(kChoiceHeldOut);
    return config;
  }

  absl::StatusOr<ChoiceRun> Try(const char* title, const char* step,
                                v1::RunConfig config) const {
    sites_.events().Progress(absl::StrCat("trying: ", title));
    PARLEY_ASSIGN_OR_RETURN(
        RunPlace place,
        sites_.RunAt(names_, WithHeldOutRows(std::move(config), step)));
    return ChoiceRun::Read(std::move(place));
  }

  absl::StatusOr<ChoiceRun> TryTrees(
      const absl::StatusOr<ChoiceRun>& linear) const {
    if (base_.has_gossip())
      return absl::FailedPreconditionError("gossip grows no trees");
    if (linear.ok() &&
        (outcome_.rows < kFewestRowsForTrees || linear->Score().empty())) {
      return absl::FailedPreconditionError(
          "there are too few rows to compare two models");
    }
    return Try(kTreesTitle, "trees", TreesThatStopEarly());
  }

  // Returns the persons behind a score. Real sites do not say how many they
  // have.
  std::optional<double> Independent(const HeldOutScore& score) const {
    if (has_unknown_persons_) return std::nullopt;
    return std::max(static_cast<double>(score.rows) / outcome_.rows_per_person,
                    2.0);
  }

  // The difference of two mean losses of n rows is uncertain by about half
  // their size over the root of n. The trees must lead by that, and by what
  // they may owe to their round, which was picked on the same rows.
  bool AreBetter(const HeldOutScore& trees, const HeldOutScore& linear) const {
    if (trees.empty()) return false;
    const double rows = Independent(trees).value_or(
        static_cast<double>(trees.rows) / kAssumedVisits);
    const double margin = 0.5 / std::sqrt(rows) + 3 / rows;
    return trees.numbers.at("loss") < (1 - margin) * linear.numbers.at("loss");
  }

  static bool IsForRareValues(const absl::Status& failure) {
    const absl::string_view why = failure.message();
    return absl::StrContains(why, "min_rows") ||
           absl::StrContains(why, "max_leverage") ||
           absl::StrContains(why, "twentieth");
  }

  // A run's own message knows neither the target nor this command.
  absl::Status WithAdvice(const absl::Status& failure) const {
    const absl::string_view why = failure.message();
    if (const size_t end = why.find("far larger than all others");
        end != why.npos) {
      return absl::Status(
          failure.code(),
          absl::StrCat(why.substr(0, why.find(';', end)),
                       ", so that site has extreme values of ",
                       base_.data().outcome(),
                       " or of another column. `parley data FILE` shows them. "
                       "Correct them or, if they are right, add --set "
                       "aggregation.leave_out_outliers=false"));
    }
    std::string advised(why);
    if (!sites_.are_files() && IsForRareValues(failure)) {
      advised +=
          "\nSmall sites can take part once all sites have pinned "
          "each other's keys (parley pin). To go on without a site, "
          "name the others with --site.";
    }
    if (outcome_.may_be_quantity && !absl::IsCancelled(failure))
      advised += "\nIf the target is a quantity, add --family gaussian.";
    return advised == why ? failure : absl::Status(failure.code(), advised);
  }

  static std::string FirstLine(const absl::Status& failure) {
    return std::string(
        failure.message().substr(0, failure.message().find('\n')));
  }

  void NoteChoice(bool takes_trees) {
    Note("Chosen for ", base_.data().outcome(), ": ",
         takes_trees ? kTreesTitle : "the linear model",
         ", trained on all rows of ", names_.size(),
         names_.size() == 1 ? " site." : " sites.");
    const auto is_number = [](const std::string& name) {
      double number = 0;
      return absl::SimpleAtod(name, &number);
    };
    if (classes_.size() <= 2 || !std::ranges::all_of(classes_, is_number))
      return;
    Note("Its ", classes_.size(),
         " values are taken for classes; for a quantity, add --family "
         "gaussian.");
  }

  void NoteScore(const std::string& title, const HeldOutScore& score) {
    Note("  ", title, ": ", score.ToText(Independent(score)));
    scores_.Set(title, score.ToJson());
  }

  void NoteScores(bool takes_trees, const absl::StatusOr<ChoiceRun>& linear,
                  const absl::StatusOr<ChoiceRun>& trees) {
    const HeldOutScore best = (takes_trees ? trees : linear)->Score();
    if (best.empty()) {
      Note("It has no score, because the sites can hold out too few rows.");
    } else {
      Note("On ", best.rows, " rows that were held out for this, ",
           has_unknown_persons_ ? "of an unknown number of persons:"
                                : "with 95 % intervals:");
      NoteScore(takes_trees ? kTreesTitle : kLinearTitle, best);
    }
    const auto& other = takes_trees ? linear : trees;
    const char* const title = takes_trees ? kLinearTitle : kTreesTitle;
    if (other.ok()) {
      if (other->Score().empty()) return;
      NoteScore(title, other->Score());
      if (other->Score().numbers.at("loss") <
          FindValue(best.numbers, "loss").value_or(0))
        Note("The trees' lead may be chance, so the simpler model is chosen.");
    } else if (absl::StrContains(other.status().message(),
                                 "with pinned sites")) {
      Note(
          "  ", title,
          ": refused. They often predict better, and sites grow them once they "
          "have pinned each other's keys (parley pin).");
    } else {
      Note("  ", title, ": no result, because ", FirstLine(other.status()));
    }
  }

  // Real sites share no results of their own, and do not get each other's
  // model.
  absl::Status CompareSitesAlone(const ChoiceRun& winner, bool takes_trees) {
    if (!sites_.are_files() || names_.size() < 2 ||
        names_.size() > kMostSitesAlone || winner.Score().empty())
      return absl::OkStatus();
    sites_.events().Progress("trying: each site alone");
    PARLEY_ASSIGN_OR_RETURN(const FileSites files,
                            NameFileSites(sites_.files()));
    std::vector<std::string> all;
    for (const auto& [name, data] : files) all.push_back(data);
    const Json& provenance = MemberOrNull(winner.report, "provenance");
    for (const Json& site : MemberOrNull(provenance, "sites").items()) {
      const Json& rows = MemberOrNull(MemberOrNull(site, "flow"), "used");
      v1::RunConfig config =
          takes_trees ? TreesThatStopEarly()
                      : Linear(rows.AsInt64().value_or(outcome_.rows));
      config.clear_gossip();
      config.clear_privacy();
      // A site may lack a class that the others have.
      if (classes_.size() > 2) {
        config.mutable_model()->mutable_class_names()->Assign(classes_.begin(),
                                                              classes_.end());
      }
      const std::string name = site.TextOf("name");
      const auto place = sites_.RunAt({name}, WithHeldOutRows(config, "alone"));
      if (absl::IsCancelled(place.status())) return place.status();
      const auto score =
          place.ok() ? ScoreOnFiles(*place, all) : place.status();
      if (score.ok()) {
        NoteScore(name + " alone", *score);
      } else {
        Note("  ", name, " alone: no result, because ",
             score.status().message());
      }
    }
    return absl::OkStatus();
  }

  absl::StatusOr<ChosenModel> TrainOnAllRows(v1::RunConfig config) {
    sites_.events().Progress("training on all rows");
    config.mutable_choice()->mutable_findings()->Assign(findings_.begin(),
                                                        findings_.end());
    if (sites_.are_files()) {
      PARLEY_ASSIGN_OR_RETURN(const auto files,
                              AbsoluteSiteFiles(sites_.files()));
      config.mutable_site_files()->Assign(files.begin(), files.end());
    } else {
      config.mutable_cohort()->clear_min();
      config.mutable_cohort()->mutable_clients()->Assign(names_.begin(),
                                                         names_.end());
    }
    absl::StatusOr<RunPlace> place = sites_.Run(config);
    if (!place.ok()) return WithAdvice(place.status());
    PARLEY_ASSIGN_OR_RETURN(ChoiceRun run, ChoiceRun::Read(*std::move(place)));
    return ChosenModel{std::move(run), std::move(config), std::move(scores_)};
  }

  const AnalysisSites& sites_;
  ChoiceOutcome outcome_;
  const v1::RunConfig base_;
  const std::vector<std::string> names_;  // Of the sites.
  std::vector<std::string> classes_;      // As the first run has found them.
  bool has_unknown_persons_ = false;
  std::vector<std::string> findings_;
  Json scores_ = Json::Object();
};

}  // namespace

absl::StatusOr<ChosenModel> ChooseModel(const AnalysisSites& sites,
                                        const ChoiceOutcome& outcome,
                                        const v1::RunConfig& config) {
  PARLEY_ASSIGN_OR_RETURN(std::vector<std::string> names, sites.Names(config));
  return ModelChooser(sites, outcome, config, std::move(names)).Choose();
}

}  // namespace parley

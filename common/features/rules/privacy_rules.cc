#include "common/features/rules/privacy_rules.h"

#include <algorithm>
#include <cmath>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "common/config/dp_target.h"
#include "common/config/goals.h"
#include "common/config/privacy_text.h"
#include "common/config/ranges.h"
#include "common/config/run_queries.h"
#include "common/config/survey_needs.h"
#include "common/privacy/sum_graph.h"

namespace parley {
namespace {

class PrivacyRules {
 public:
  PrivacyRules(const v1::RunConfig& config, Complaints& complaints)
      : config_(config), dp_(config.privacy().dp()), complaints_(complaints) {}

  void Check() {
    const v1::Privacy& privacy = config_.privacy();
    if (!privacy.has_secure_sum() && !privacy.has_dp()) {
      return complaints_.Conflict("privacy",
                                  "must have secure_sum, dp or both");
    }
    // CheckCombinations refuses it.
    if (config_.has_gossip() && privacy.has_secure_sum()) return;
    feature_ = privacy.has_secure_sum() ? "privacy.secure_sum" : "privacy.dp";
    CheckBoth();
    if (privacy.has_secure_sum()) CheckClients();
    feature_ = "privacy.dp";
    if (privacy.has_dp()) CheckDp();
  }

 private:
  // `why` gives the reason and the way out.
  void Refuse(bool present, const std::string& path, absl::string_view why) {
    if (present) complaints_.Incompatible(path, feature_, why);
  }

  void CheckBoth() {
    const int64_t every = config_.checkpoints().every();
    if (every != 1 && !config_.has_gossip() &&
        complaints_.InRange("checkpoints.every")) {
      complaints_.Conflict(
          "checkpoints.every",
          absl::StrCat("is ", every, ": must be 1 with ", feature_,
                       config_.privacy().has_secure_sum()
                           ? ", because a resumed run must not repeat a round "
                             "whose sum was opened"
                           : ", because a resumed run must know how much of "
                             "the budget its clients have used"));
    }
    if (!FitsToSums(config_)) return;
    const auto& columns = config_.data().prepare().column();
    for (int i = 0; i < columns.size(); ++i) {
      const v1::PrepareNumber& number = columns[i].number();
      if (DeclaresRange(number)) continue;
      const std::string path =
          absl::StrCat("data.prepare.column[", i, "].number.");
      Refuse(number.scale() == v1::PrepareNumber::MIN_MAX ||
                 number.scale() == v1::PrepareNumber::ROBUST,
             path + "scale",
             "minima, maxima and quantiles are not sums; declare the column's "
             "low and high, or use STANDARDIZE");
      Refuse(number.missing() == v1::PrepareNumber::MEDIAN, path + "missing",
             "a median is not a sum; declare the column's low and high, or use "
             "MEAN or CONSTANT");
    }
  }

  // Reports the first setting that leaves a round with too few clients.
  void CheckClients() {
    const auto refuse = [this](const std::string& path, double value,
                               absl::string_view rule) {
      if (!complaints_.InRange(path)) return;
      complaints_.Conflict(
          path, absl::StrCat("is ", FormatNumber(value), ": ", rule,
                             " with privacy.secure_sum, because each of two "
                             "clients could subtract its own update from the "
                             "sum"));
    };
    constexpr char kRule[] = "must be >= 3";
    const v1::Cohort& cohort = config_.cohort();
    const v1::Partition& partition = config_.data().partition();
    if (partition.has_parts() && partition.parts() < kMinSumClients) {
      return refuse("data.partition.parts", partition.parts(), kRule);
    }
    if (!cohort.has_min()) return;  // That is reported.
    if (cohort.min() < kMinSumClients) {
      return refuse("cohort.min", cohort.min(), kRule);
    }
    if (cohort.max() != 0 && cohort.max() < kMinSumClients) {
      return refuse("cohort.max", cohort.max(), "must be 0 or >= 3");
    }
    if (const PlannedCohort planned = PlanCohort(config_);
        planned.needed < kMinSumClients) {
      refuse("cohort.fraction", cohort.fraction(),
             absl::StrCat("must select at least 3 of ", planned.registered,
                          " clients"));
    }
  }

  void CheckGossip() {
    const v1::Evaluation& evaluation = config_.evaluation();
    Refuse(dp_.has_rounds_per_client(), "privacy.dp.rounds_per_client",
           "gossip peers train in every round; remove it");
    Refuse(evaluation.test_set() && !config_.data().has_train(), "data.test",
           "gossip peers would read it at their sites, and report exact "
           "scores; use data.held_out");
    if (!evaluation.held_out()) return;
    Refuse(config_.gossip().has_clipped_gossip(), "gossip.clipped_gossip",
           "private peers evaluate only their average on held-out rows; set "
           "evaluation.held_out: false");
    Refuse(evaluation.every() > 0 && !config_.gossip().evaluate_average(),
           "evaluation.every",
           "gossip peers spend their budget only on evaluating their average; "
           "set gossip.evaluate_average, or remove it");
  }

  void CheckDp() {
    if (config_.has_gossip()) CheckGossip();
    CheckSurvey();
    CheckMeasures();
    if (dp_.has_target()) CheckTarget();
    ProtectsRows(config_) ? CheckRowLevel() : CheckClientLevel();
  }

  void CheckSurvey() {
    const v1::Data& data = config_.data();
    for (int i = 0; i < data.prepare().column_size(); ++i) {
      const v1::PrepareColumn& column = data.prepare().column(i);
      if (FitsToSums(config_) && column.has_text() &&
          column.text().categories().empty()) {
        complaints_.Missing(
            absl::StrCat("data.prepare.column[", i, "].text.categories"),
            "with privacy.dp, list the column's values, because clients do "
            "not report theirs");
      }
    }
    const std::string path = "privacy.dp.survey_share";
    if (!complaints_.InRange(path)) return;
    const bool measures = DefaultSurveyShare(config_) > 0;
    // A run that has begun has by_name, and may hold its survey's results.
    const bool surveyed = data.has_train() ? !data.prepare().prepared().empty()
                                           : data.has_by_name();
    if (measures && dp_.survey_share() == 0) {
      complaints_.Conflict(
          path, NeedsColumnStatistics(config_)
                    ? "is 0: must be > 0, unless every column has a declared "
                      "range (low and high) or declared categories"
                    : "is 0: must be > 0, unless privacy.dp.rows is set");
    } else if (!measures && !surveyed && dp_.survey_share() > 0) {
      complaints_.Conflict(
          path,
          "must not be set, because this run measures neither row counts nor "
          "column statistics at its clients");
    }
  }

  void CheckTarget() {
    const v1::DpTarget& target = dp_.target();
    if (!HasSquaredLoss(config_.model())) {
      complaints_.Conflict("privacy.dp.target",
                           "requires model.linear_regression, or model.mlp "
                           "or model.trees with loss: SQUARED");
    } else if (target.has_mean() != target.has_deviation() ||
               !(target.has_mean() || CanMeasureTarget(config_))) {
      complaints_.Conflict("privacy.dp.target",
                           "must have mean and deviation; it may be empty only "
                           "if the survey measures the columns of rows");
    }
  }

  void CheckMeasures() {
    constexpr char kNoEvaluation[] =
        "must not be set, because the clients do not evaluate on held-out rows";
    const v1::Evaluation& evaluation = config_.evaluation();
    if (!evaluation.held_out() &&
        dp_.evaluation_share() != kDefaultEvaluationShare &&
        complaints_.InRange("privacy.dp.evaluation_share")) {
      complaints_.Conflict("privacy.dp.evaluation_share", kNoEvaluation);
    }
    if (!evaluation.held_out() && dp_.has_max_loss() &&
        complaints_.InRange("privacy.dp.max_loss")) {
      complaints_.Conflict("privacy.dp.max_loss", kNoEvaluation);
    }
    if (!evaluation.held_out() || EvaluatesCentrally(config_)) return;
    constexpr char kWhy[] =
        "clients report only their accuracy and loss; use one of these, or set "
        "data.test";
    Refuse(evaluation.measures(), "evaluation.measures", kWhy);
    for (const MeasureKind* const goal : GoalsOf(config_.stop())) {
      Refuse(!goal->always, absl::StrCat("stop.", goal->name), kWhy);
    }
    const std::string ranking = RankingMeasure(config_).name;
    Refuse(ranking != "loss" && ranking != "accuracy",
           config_.checkpoints().has_best_by_metric()
               ? "checkpoints.best_by_metric"
               : "checkpoints.best_by",
           kWhy);
  }

  void CheckRowLevel() {
    const v1::Data& data = config_.data();
    const std::string& column = dp_.unit_column();
    if (!data.held_out_by_column().empty() &&
        data.held_out_by_column() != column) {
      complaints_.Conflict(
          "data.held_out_by_column",
          absl::StrCat("is \"", data.held_out_by_column(),
                       "\": with privacy.dp, rows are held out by protected "
                       "unit; set privacy.dp.unit_column to this column, or "
                       "remove it"));
    }
    if (!column.empty()) CheckUnitColumn(column);
    if (config_.model().has_custom() && !config_.has_local()) {
      complaints_.Missing(
          "local",
          "privacy.dp protects the rows of clients from parley.torch.client, "
          "and needs gd or sgd, and step_size, to plan their noise; any other "
          "training code needs privacy.dp.unit: CLIENT");
    }
  }

  void CheckUnitColumn(const std::string& column) {
    const v1::Data& data = config_.data();
    const auto refuse = [&](absl::string_view rule) {
      complaints_.Conflict("privacy.dp.unit_column",
                           absl::StrCat("is \"", column, "\": ", rule));
    };
    const bool prepared =
        absl::c_any_of(data.prepare().column(),
                       [&](const auto& way) { return way.name() == column; });
    if (prepared || absl::c_linear_search(data.columns(), column)) {
      refuse("must not be a feature in data.columns or data.prepare.column");
    } else if (data.has_images() ||
               (data.has_train() && !data.train().has_csv())) {
      refuse("requires CSV data");
    } else if (column == data.train().csv().target()) {
      refuse("must not be the target column");
    } else if (column == data.partition().by_column().column()) {
      refuse(
          "must differ from data.partition.by_column; to protect whole "
          "partitions, set privacy.dp.unit: CLIENT");
    }
  }

  void CheckClientLevel() {
    feature_ = "privacy.dp.unit: CLIENT";
    constexpr char kWhy[] = "it applies only if rows are protected; remove it";
    Refuse(!dp_.unit_column().empty(), "privacy.dp.unit_column", kWhy);
    Refuse(dp_.has_rows(), "privacy.dp.rows", kWhy);
    Refuse(config_.data().has_train() && NeedsColumnStatistics(config_),
           "data.prepare",
           "the columns of data.train are not measured by partition; declare "
           "each column's low and high, or its categories");
  }

  const v1::RunConfig& config_;
  const v1::Dp& dp_;
  Complaints& complaints_;
  const char* feature_ = "";  // The setting whose rules are being checked.
};

void WarnOfSecureSum(const v1::RunConfig& config,
                     std::vector<std::string>& warnings) {
  const v1::Cohort& cohort = config.cohort();
  if (cohort.has_min_to_continue() &&
      cohort.min_to_continue() < kMinSumClients) {
    warnings.push_back(absl::StrCat(
        "cohort.min_to_continue is ", cohort.min_to_continue(),
        ", but with privacy.secure_sum the run waits for 3 clients"));
  }
  const PlannedCohort planned = PlanCohort(config);
  if (const int64_t threshold = 2 * planned.asked / 3 + 1;
      threshold > planned.needed) {
    warnings.push_back(absl::StrCat(
        "cohort.over_selection asks ", planned.asked, " clients for ",
        planned.needed, " answers, but with privacy.secure_sum a round of ",
        planned.asked, " clients waits for ", threshold));
  }
}

void WarnOfDp(const v1::RunConfig& config, std::vector<std::string>& warnings) {
  const v1::Dp& dp = config.privacy().dp();
  const bool rows = ProtectsRows(config);
  const PlannedCohort cohort = PlanCohort(config);
  const double units = static_cast<double>(cohort.registered) *
                       static_cast<double>(rows ? dp.rows() : 1);
  if (dp.delta() * units >= 1) {
    warnings.push_back(absl::StrCat(
        "privacy.dp.delta is ", dp.delta(), ", but should be well below ",
        1 / units, ", because the run protects about ", FormatNumber(units),
        " ", ProtectedUnit(dp), "s"));
  }
  // An initial model that has not been read yet may supply the target's scale.
  const bool unread = !dp.has_start() &&
                      (config.start().has_run() || config.start().has_file());
  // Another clipping norm may suit the target, which an evaluation would show.
  const bool evaluates =
      config.evaluation().held_out() || config.data().has_test();
  if (HasSquaredLoss(config.model()) && !dp.has_target() && !unread &&
      (dp.clip_norm() == 1 || !evaluates)) {
    warnings.push_back(absl::StrCat(
        "steps that are clipped to privacy.dp.clip_norm ", dp.clip_norm(),
        " cannot reach large targets; ", kStateTarget));
  }
  // The steps follow the target's scale, but the hidden layers' weights do not.
  const double deviation = std::sqrt(TargetVariance(dp));
  if (config.model().has_mlp() && (deviation < 0.5 || deviation > 50)) {
    warnings.push_back(absl::StrFormat(
        "with privacy.dp, model.mlp may not learn a target whose deviation is "
        "%.3g; express the target in units that bring this between 0.5 and 50, "
        "or use model.linear_regression",
        deviation));
  }
  // A custom model nearly always starts from a file of untrained weights.
  if (!dp.start().not_covered().empty() &&
      !(config.model().has_custom() && config.start().has_file())) {
    warnings.push_back(absl::StrCat(
        "the epsilon of this run does not cover ", dp.start().not_covered(),
        "; the result is private only if that was made from public data"));
  }
  if (dp.has_compose_survey() && dp.survey_share() == 0) {
    warnings.push_back(
        "privacy.dp.compose_survey has no effect because the run has no "
        "survey");
  }
  if (dp.rounds_per_client() > config.stop().rounds()) {
    warnings.push_back(
        "privacy.dp.rounds_per_client has no effect because it exceeds "
        "stop.rounds");
  }
  const bool knows_clients = !ChecksIn(config) || config.data().has_train();
  if (const int64_t rounds =
          dp.rounds_per_client() * cohort.registered / cohort.asked;
      dp.has_rounds_per_client() && knows_clients &&
      rounds < config.stop().rounds()) {
    warnings.push_back(absl::StrCat(
        "with privacy.dp.rounds_per_client, ", cohort.registered,
        " clients have budget for about ", rounds, " of the ",
        config.stop().rounds(), " rounds; the run finishes when it is spent"));
  }
}

}  // namespace

void CheckPrivacyRules(const v1::RunConfig& config, Complaints& complaints) {
  if (config.has_privacy()) PrivacyRules(config, complaints).Check();
}

std::vector<std::string> PrivacyWarnings(const v1::RunConfig& config) {
  std::vector<std::string> warnings;
  const v1::Privacy& privacy = config.privacy();
  if (privacy.has_secure_sum()) WarnOfSecureSum(config, warnings);
  if (privacy.has_dp()) WarnOfDp(config, warnings);
  if (!privacy.has_secure_sum() && !privacy.has_dp()) return warnings;
  const auto& tensors = config.model().custom().spec().tensors();
  const auto copied = absl::c_find_if(
      tensors, [](const auto& tensor) { return tensor.merge() == v1::COPY; });
  if (copied != tensors.end()) {
    warnings.push_back(absl::StrCat(
        "tensors with merge: COPY, such as ", copied->name(),
        ", keep their initial values, because `privacy` hides each client's "
        "own values"));
  }
  return warnings;
}

}  // namespace parley

#include "common/features/rules/newton_rules.h"

#include <string>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "common/config/goals.h"
#include "common/config/model_options.h"
#include "common/config/run_queries.h"
#include "common/statistics/derivatives.h"

namespace parley {
namespace {

class NewtonRules {
 public:
  NewtonRules(const v1::RunConfig& config, Complaints& complaints)
      : config_(config), model_(config.model()), complaints_(complaints) {}

  void CheckAll() {
    CheckOutcomes();
    if (!FitsExactly(config_)) return CheckWithoutNewton();
    if (config_.has_gossip()) {
      return complaints_.Conflict(
          "local.newton",
          "must not be set with gossip: a coordinator must sum the Hessians");
    }
    CheckModel();
    CheckSteps();
    CheckSites();
    CheckEnd();
    Refuse(config_.privacy().has_dp(), "privacy.dp",
           "exact derivatives have no noise; privacy.secure_sum works");
  }

 private:
  void Refuse(bool set, const std::string& path, absl::string_view why) {
    if (!set || !complaints_.InRange(path)) return;
    complaints_.Conflict(
        path, absl::StrCat("cannot be used with local.newton: ", why));
  }

  void CheckOutcomes() {
    const std::string path =
        model_.has_cox() ? "model.cox.time" : "model.poisson.exposure";
    if (model_.has_cox()) complaints_.NotEmpty(path, model_.cox().time());
    if (model_.has_poisson() && ProtectsRows(config_)) {
      complaints_.Conflict("model.poisson",
                           "cannot clip single rows, so privacy.dp requires "
                           "unit: CLIENT");
    }
    const std::string& column = DurationColumnOf(model_);
    if (column.empty()) return;
    const v1::Data& data = config_.data();
    if ((data.has_train() && !data.train().has_csv()) ||
        (data.has_test() && !data.test().has_csv())) {
      complaints_.Conflict(path, "names a column, which requires CSV data");
    }
    const auto names_it = [&](const auto& way) { return way.name() == column; };
    if (absl::c_linear_search(data.columns(), column) ||
        absl::c_any_of(data.prepare().column(), names_it)) {
      complaints_.Conflict(
          path, absl::StrCat("is \"", column,
                             "\", which is not a feature: remove it from "
                             "data.columns and data.prepare.column"));
    }
  }

  void CheckWithoutNewton() {
    if (config_.evaluation().only()) return;
    if (model_.has_cox() && config_.has_local()) {
      complaints_.Conflict("model.cox", "requires local { newton {} }");
    }
    const auto& columns = config_.data().prepare().column();
    for (int i = 0; i < columns.size() && config_.has_local(); ++i) {
      if (columns[i].text().reference().empty()) continue;
      complaints_.Conflict(
          absl::StrCat("data.prepare.column[", i, "].text.reference"),
          "requires local { newton {} }");
    }
  }

  void CheckModel() {
    if (model_.kind_case() == v1::Model::KIND_NOT_SET) return;
    if (!model_.has_linear_regression() && !model_.has_logistic() &&
        !model_.has_poisson() && !model_.has_cox()) {
      return Refuse(true, "model." + KindOf(model_),
                    "it fits linear_regression, logistic, poisson and cox");
    }
    Refuse(model_.logistic().loss() == v1::Logistic::EXPONENTIAL,
           "model.logistic.loss", "the exponential loss is not a likelihood");
    if (const absl::Status size = CheckFitSize(config_, model_.features());
        !size.ok() && complaints_.InRange("model.features")) {
      complaints_.Conflict("model.features",
                           absl::StrCat("is too large: ", size.message()));
    }
    const bool bias = model_.linear_regression().bias() ||
                      model_.logistic().bias() || model_.poisson().bias();
    if (config_.local().newton().intercept_per_site() && !bias) {
      complaints_.Conflict("local.newton.intercept_per_site",
                           model_.has_cox()
                               ? "must not be set with model.cox, which gives "
                                 "each site its own baseline hazard"
                               : "must not be set with bias: false");
    }
    const v1::Prepare& prepare = config_.data().prepare();
    const auto is_centred = [](const v1::PrepareColumn& column) {
      return !column.has_text() &&
             column.number().scale() != v1::PrepareNumber::NONE;
    };
    if (!bias && !model_.has_cox() &&
        (prepare.has_auto_() || absl::c_any_of(prepare.column(), is_centred))) {
      complaints_.Conflict(
          absl::StrCat("model.", KindOf(model_), ".bias"),
          "must be true with local.newton if data.prepare centres columns, "
          "which would shift the origin; or list them with scale: NONE");
    }
  }

  void CheckSteps() {
    constexpr char kNoSteps[] = "it chooses its own steps";
    const v1::LocalAlgorithm& local = config_.local();
    Refuse(local.has_step_size(), "local.step_size", kNoSteps);
    Refuse(local.momentum() != 0, "local.momentum", kNoSteps);
    Refuse(local.proximal() != 0, "local.proximal", kNoSteps);
    Refuse(local.has_clip_norm(), "local.clip_norm", kNoSteps);
    Refuse(local.has_adam_w(), "local.adam_w", kNoSteps);
    Refuse(local.weight_decay() != 0, "local.weight_decay",
           "set local.newton.ridge instead");
    constexpr char kUnweighted[] = "weights would falsify the standard errors";
    Refuse(local.class_weight() != 0, "local.class_weight", kUnweighted);
    Refuse(!local.class_weights().empty(), "local.class_weights", kUnweighted);
    const v1::Aggregation& aggregation = config_.aggregation();
    Refuse(!aggregation.has_fed_avg() || !aggregation.has_plain() ||
               aggregation.has_schedule() ||
               aggregation.plain().step_size() != 1,
           "aggregation", "it sums derivatives instead of combining models");
    Refuse(!config_.round_values().empty(), "round_values", kNoSteps);
    Refuse(config_.has_diagnostics(), "diagnostics",
           "clients send no models to measure");
    Refuse(!config_.start().has_zeros(), "start", "it starts at zeros");
    constexpr char kDoubles[] = "an exact fit needs FLOAT64";
    Refuse(config_.precision() != v1::FLOAT64, "precision", kDoubles);
    if (config_.precision() != v1::FLOAT64) return;
    Refuse(config_.wire().down() != v1::ENCODING_FLOAT64, "wire.down",
           kDoubles);
    Refuse(config_.wire().up() != v1::ENCODING_FLOAT64, "wire.up", kDoubles);
  }

  void CheckSites() {
    constexpr char kWhy[] = "it needs every site in every round";
    const v1::Cohort& cohort = config_.cohort();
    Refuse(cohort.fraction() != 1, "cohort.fraction", kWhy);
    Refuse(cohort.max() != 0, "cohort.max", kWhy);
    Refuse(cohort.over_selection() != 0, "cohort.over_selection", kWhy);
    Refuse(cohort.quorum() != 1, "cohort.quorum", kWhy);
    Refuse(cohort.has_min_to_continue(), "cohort.min_to_continue", kWhy);
    Refuse(cohort.too_few() == v1::Cohort::SKIP, "cohort.too_few", kWhy);
    Refuse(
        cohort.deadline_seconds() > 0 && cohort.too_few() != v1::Cohort::FAIL,
        "cohort.deadline_seconds",
        "it waits for every site, unless cohort.too_few is FAIL");
  }

  void CheckEnd() {
    constexpr char kWhy[] = "its only result is the model that has converged";
    for (const MeasureKind* const goal : GoalsOf(config_.stop())) {
      Refuse(true, absl::StrCat("stop.", goal->name), kWhy);
    }
    Refuse(config_.stop().has_patience(), "stop.patience", kWhy);
    Refuse(config_.stop().wall_seconds() > 0, "stop.wall_seconds", kWhy);
    const v1::Checkpoints& checkpoints = config_.checkpoints();
    Refuse(checkpoints.best(), "checkpoints.best", kWhy);
    Refuse(checkpoints.best_by() != 0, "checkpoints.best_by", kWhy);
    Refuse(checkpoints.has_best_by_metric(), "checkpoints.best_by_metric",
           kWhy);
  }

  const v1::RunConfig& config_;
  const v1::Model& model_;
  Complaints& complaints_;
};

}  // namespace

void CheckNewtonRules(const v1::RunConfig& config, Complaints& complaints) {
  NewtonRules(config, complaints).CheckAll();
}

absl::Status CheckFitSize(const v1::RunConfig& config, int64_t features) {
  if (!FitsExactly(config) || features <= kMaxFitFeatures) {
    return absl::OkStatus();
  }
  return absl::InvalidArgumentError(absl::StrCat(
      "local.newton fits at most ", kMaxFitFeatures,
      " features, but there are ", features,
      ", with one for each category; list fewer columns in data.columns"));
}

}  // namespace parley

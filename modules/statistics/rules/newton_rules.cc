#include "modules/statistics/rules/newton_rules.h"

#include <string>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "common/config/model_options.h"
#include "common/config/run_queries.h"
#include "common/config/workload.h"
#include "modules/statistics/fit/derivatives.h"
#include "modules/statistics/fit/fit_options.h"
#include "modules/statistics/rules/workloads.h"
#include "modules/tables/expressions/formula.h"

namespace parley {
namespace {

constexpr int kMaxHorizons = 10;

class NewtonRules {
 public:
  NewtonRules(const v1::RunConfig& config, Complaints& complaints)
      : config_(config), model_(config.model()), complaints_(complaints) {}

  void CheckAll() {
    CheckOutcomes();
    CheckAuxiliaryColumns();
    CheckColumn("model.trees.weights", model_.trees().weights());
    if (!FitsExactly(config_)) return CheckWithoutNewton();
    CheckModel();
    CheckAnalyses();
    CheckHorizons();
    CheckLacking();
    if (config_.has_diagnostics()) {
      Refuse("diagnostics", "clients send no models to measure");
    }
    if (!config_.start().has_zeros()) Refuse("start", "it starts at zeros");
    if (config_.precision() != v1::FLOAT64) {
      Refuse("precision", "an exact fit needs FLOAT64");
    }
  }

 private:
  void Refuse(const std::string& path, absl::string_view why) {
    complaints_.Incompatible(path, "local.newton", why);
  }

  void CheckOutcomes() {
    const std::string path =
        model_.has_cox() ? "model.cox.time" : "model.poisson.exposure";
    if (model_.has_cox() && config_.data().formula().empty()) {
      complaints_.NotEmpty(path, model_.cox().time());
    }
    CheckColumn(path, DurationColumnOf(model_));
  }

  // Checks a column that the likelihood reads besides the features.
  void CheckColumn(const std::string& path, const std::string& column) {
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
          path, absl::StrCat("is \"", column, "\", which is not a feature: ",
                             data.formula().empty()
                                 ? "remove it from data.columns and "
                                   "data.prepare.column"
                                 : "remove it from the formula's terms, or "
                                   "name a derived copy of it here"));
    }
  }

  void CheckAuxiliaryColumns() {
    const absl::Status evaluable = CheckEvaluable(config_);
    if (evaluable.ok()) return;
    const std::string& weights = config_.local().newton().weights();
    // As in R, the weights may also be a variable of a formula.
    if (config_.data().formula().empty()) {
      CheckColumn("local.newton.weights", weights);
      CheckColumn("local.newton.cluster", config_.local().newton().cluster());
    }
    const auto refuse = [&](const char* path) {
      complaints_.Conflict(
          path, absl::StrCat("must not be set: ", evaluable.message()));
    };
    if (config_.evaluation().only()) {
      refuse("evaluation.only");
    } else if (config_.has_local() && !config_.local().has_newton()) {
      complaints_.Conflict("data.formula",
                           "has an offset, an entry time or strata, which "
                           "require local { newton {} }");
    } else if (config_.data().held_out() > 0) {
      refuse("data.held_out");
    } else if (config_.data().has_test()) {
      refuse("data.test");
    }
  }

  void CheckAnalyses() {
    const v1::Newton& newton = config_.local().newton();
    if (newton.hazards_test() != 0 && !model_.has_cox()) {
      complaints_.Conflict("local.newton.hazards_test", "requires model.cox");
    }
    for (const auto& [name, set] :
         {std::pair("robust", newton.robust()),
          std::pair("cluster", !newton.cluster().empty()),
          std::pair("by_site", newton.by_site()),
          std::pair("term_tests", newton.term_tests()),
          std::pair("hazards_test", newton.hazards_test() != 0)}) {
      if (!set || newton.ridge() == 0) continue;
      complaints_.Incompatible(absl::StrCat("local.newton.", name),
                               "local.newton.ridge",
                               "it is valid only without a penalty");
    }
  }

  void CheckHorizons() {
    const std::string path = "local.newton.horizons";
    const auto& times = config_.local().newton().horizons();
    if (times.empty() || !complaints_.InRange(path)) return;
    if (!model_.has_cox()) {
      complaints_.Conflict(path, "requires model.cox");
    } else if (times.size() > kMaxHorizons ||
               absl::c_any_of(times, [&times](double time) {
                 return absl::c_count(times, time) > 1;
               })) {
      complaints_.Value(path, absl::StrCat("must have at most ", kMaxHorizons,
                                           " times, all different"));
    }
  }

  void CheckLacking() {
    const std::string path = "local.newton.lacking";
    const v1::Newton& newton = config_.local().newton();
    const v1::Data& data = config_.data();
    if (newton.lacking() == 0) return;
    if (!newton.by_site())
      complaints_.Conflict(path, "requires local.newton.by_site");
    if (const auto formula = ParseFormula(data.formula());
        data.formula().empty() || (formula.ok() && !formula->intercept)) {
      complaints_.Conflict(path,
                           "requires data.formula with an intercept or Surv()");
    }
    for (const auto& [other, set] :
         {std::pair("data.train", data.has_train()),
          std::pair("data.test", data.has_test()),
          std::pair("evaluation.held_out", config_.evaluation().held_out()),
          std::pair("data.held_out", data.held_out() > 0),
          std::pair("describe", config_.has_describe())}) {
      if (!set) continue;
      complaints_.Incompatible(
          path, other,
          "only a fit to the sites' own data can do without a covariate");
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
      return Refuse("model." + KindOf(model_),
                    "it fits linear_regression, logistic, poisson and cox");
    }
    if (model_.logistic().loss() == v1::Logistic::EXPONENTIAL) {
      Refuse("model.logistic.loss", "the exponential loss is not a likelihood");
    }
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
    if (!bias && !model_.has_cox() && config_.data().formula().empty() &&
        (prepare.has_auto_() || absl::c_any_of(prepare.column(), is_centred))) {
      complaints_.Conflict(
          absl::StrCat("model.", KindOf(model_), ".bias"),
          "must be true with local.newton if data.prepare centres columns, "
          "which would shift the origin; or list them with scale: NONE");
    }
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

#include "modules/governance/rules/model_choice.h"

#include <algorithm>
#include <set>
#include <string>

#include "common/config/defaults.h"
#include "modules/governance/rules/run_needs.h"

namespace parley {
namespace {

// A description has at least one column besides the outcome.
constexpr char kConstantColumn[] = "all_rows";

// The models lack the other rows. If the description had them, it could differ
// from the models by a few rows, and a site would hold them.
std::string HasOutcome(const v1::Data& data) {
  return *ConditionsOf("!is.na(`" + data.outcome() + "`)").begin();
}

bool DescribesOnlyOutcome(const v1::RunConfig& config) {
  const v1::Data& data = config.data();
  v1::Describe rest = config.describe();
  rest.clear_min_rows();
  if (rest.categorical_size() == 1 && rest.categorical(0) == data.outcome())
    rest.clear_categorical();
  return !config.has_model() && rest.ByteSizeLong() == 0 &&
         data.columns_size() == 1 && data.columns(0) == kConstantColumn &&
         !data.derive().empty() &&
         data.derive().rbegin()->name() == kConstantColumn &&
         data.derive().rbegin()->expression() == "1";
}

bool TrainsCandidate(const v1::RunConfig& config) {
  const v1::Model& model = config.model();
  const double held_out = config.data().held_out();
  const bool is_candidate = model.has_trees() ? model.trees().weights().empty()
                                              : config.local().has_lbfgs();
  // Only a split by content keeps a few rows of a class from being held out.
  const bool splits_by_position = config.data().has_held_out_by_content() &&
                                  !config.data().held_out_by_content();
  return is_candidate && !splits_by_position && !config.has_describe() &&
         config.start().has_zeros() && config.local().class_weights().empty() &&
         !config.evaluation().only() &&
         (held_out == 0 || held_out == kChoiceHeldOut);
}

}  // namespace

v1::RunConfig OutcomeRunOf(v1::RunConfig config) {
  config.set_name(config.choice().name() + "-outcome");
  config.clear_gossip();
  config.clear_model();
  config.clear_local();
  v1::Data& data = *config.mutable_data();
  data.clear_prepare();
  data.clear_columns();
  config.mutable_describe()->add_categorical(data.outcome());
  // A plan allows no other derived columns than its own.
  if (!config.study().covariates().empty()) {
    data.add_columns(config.study().covariates(0));
    return config;
  }
  std::set<std::string> conditions = ConditionsOf(data.where());
  conditions.insert(HasOutcome(data));
  data.set_where(JoinConditions(conditions));
  data.add_columns(kConstantColumn);
  v1::DerivedColumn& constant = *data.add_derive();
  constant.set_name(kConstantColumn);
  constant.set_expression("1");
  return config;
}

std::optional<v1::RunConfig> WholeChoiceOf(v1::RunConfig config) {
  if (!config.has_choice() || config.choice().on_own_files() ||
      config.has_study() || config.privacy().has_dp())
    return std::nullopt;
  v1::Data& data = *config.mutable_data();
  if (DescribesOnlyOutcome(config)) {
    data.clear_columns();
    data.mutable_derive()->RemoveLast();
    data.mutable_prepare()->mutable_auto_();
  } else if (!TrainsCandidate(config)) {
    return std::nullopt;
  }
  // These are the settings in which the runs differ. All others remain, and a
  // decision covers only their values.
  config.set_name(config.choice().name());
  std::set<std::string> conditions = ConditionsOf(data.where());
  conditions.erase(HasOutcome(data));
  data.set_where(JoinConditions(conditions));
  config.mutable_model()->Clear();
  config.mutable_model()->mutable_softmax();
  config.mutable_local()->Clear();
  config.mutable_local()->mutable_lbfgs();
  config.clear_describe();
  config.clear_stop();
  config.clear_start();
  config.clear_evaluation();
  config.mutable_checkpoints()->clear_every();
  config.mutable_checkpoints()->clear_best();
  config.clear_precision();
  config.clear_aggregation();
  config.clear_wire();
  data.set_held_out(kChoiceHeldOut);
  data.clear_held_out_by_content();
  if (data.has_prepare()) data.mutable_prepare()->clear_prepared();
  FillDefaults(&config);
  return config;
}

}  // namespace parley

// Adds the defaults and rules of tables to run files.
#include "common/config/hooks.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "common/config/default_macros.h"
#include "common/config/model_options.h"
#include "common/features/descriptors/tables.h"
#include "modules/tables/prepare/formula_columns.h"
#include "modules/tables/rules/formula_rules.h"
#include "modules/tables/rules/prepare_rules.h"
#include "modules/tables/rules/question_rules.h"
#include "tools/modules/table.h"

namespace parley {
namespace {

// Fills in what data.formula implies. An invalid formula implies nothing.
void DeriveFromFormula(v1::RunConfig* config) {
  if (config->data().formula().empty()) return;
  v1::Data* const data = config->mutable_data();
  const absl::StatusOr<FormulaColumns> columns = FormulaColumns::Create(*data);
  if (!columns.ok() || !config->has_model()) return;
  const Formula& formula = columns->formula();
  if (data->outcome().empty()) data->set_outcome(OutcomeColumn(formula));
  const bool lists_columns = !data->columns().empty();
  for (size_t i = 0; i < formula.variables.size(); ++i) {
    const v1::PrepareColumn implied = columns->Implied(i, config->privacy());
    if (!lists_columns) data->add_columns(implied.name());
    if (std::ranges::count(data->prepare().column(), implied.name(),
                           &v1::PrepareColumn::name) == 0) {
      *data->mutable_prepare()->add_column() = implied;
    }
  }
  v1::Model* const model = config->mutable_model();
  if (model->has_cox() && model->cox().time().empty()) {
    model->mutable_cox()->set_time(TimeColumn(formula));
  }
  if (model->class_names().empty() &&
      TargetKindOf(*model) != TargetKind::kReal) {
    model->mutable_class_names()->Assign(columns->outcome_levels().begin(),
                                         columns->outcome_levels().end());
  }
  const auto imply_bias = [&formula](auto* kind) {
    DEFAULT(kind, bias, formula.intercept);
  };
  if (model->has_linear_regression()) {
    imply_bias(model->mutable_linear_regression());
  }
  if (model->has_logistic()) imply_bias(model->mutable_logistic());
  if (model->has_poisson()) imply_bias(model->mutable_poisson());
  if (model->has_softmax()) imply_bias(model->mutable_softmax());
}

}  // namespace

void TablesModule::AddTo(RunHooks& hooks) {
  hooks.features.emplace_back(kName, [](std::vector<features::Feature>& all) {
    InsertBefore("data.images", features::PrepareFeatures(), all);
    for (auto& one : features::QuestionFeatures())
      all.push_back(std::move(one));
  });
  hooks.imply_settings = DeriveFromFormula;
  hooks.data_rules.push_back(CheckPrepareRules);
  hooks.data_rules.push_back(CheckFormulaRules);
  hooks.question_rules.push_back(CheckQuestionRules);
}

}  // namespace parley

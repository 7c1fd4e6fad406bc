#include "modules/tables/rules/question_rules.h"

#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/config/model_options.h"
#include "common/config/run_queries.h"
#include "common/config/survey_needs.h"
#include "common/config/workload.h"
#include "common/data/csv/syntax.h"
#include "common/data/spelling.h"
#include "modules/tables/csv/csv_evaluator.h"
#include "modules/tables/expressions/expression.h"
#include "modules/tables/question/column_model.h"

namespace parley {
namespace {

constexpr size_t kLongestColumnName = 200;

absl::StatusOr<Expression> CheckText(const v1::RunConfig& config,
                                     const std::string& text, bool condition,
                                     absl::Span<const DerivedColumn> derived) {
  PARLEY_ASSIGN_OR_RETURN(const Syntax syntax, ParseSyntax(text));
  PARLEY_ASSIGN_OR_RETURN(Expression expression,
                          condition ? CheckCondition(syntax, derived)
                                    : CheckExpression(syntax, derived));
  PARLEY_RETURN_IF_ERROR(CheckCsvTexts(expression, KeepsNone(config)));
  return expression;
}

std::string IsBecause(const std::string& value, absl::string_view why) {
  return absl::StrCat("is \"", Printable(value, 100), "\": ", why);
}

// Returns whether a model would take the column's categories for numbers.
bool LosesCategories(const v1::RunConfig& config, const DerivedColumn& column) {
  const v1::Data& data = config.data();
  const std::vector<std::string> listed = ColumnsToRead(data);
  return column.expression.is_factor &&
         column.expression.type != Expression::Type::kText &&
         column.expression.type != Expression::Type::kLogical &&
         data.formula().empty() && !DescribesOnly(config) &&
         data.prepare().prepared().empty() && column.name != data.outcome() &&
         (listed.empty() || absl::c_linear_search(listed, column.name)) &&
         absl::c_none_of(data.prepare().column(), [&](const auto& way) {
           return way.name() == column.name && way.has_text();
         });
}

std::vector<DerivedColumn> CheckDerived(const v1::RunConfig& config,
                                        Complaints& complaints) {
  std::vector<DerivedColumn> derived;
  std::set<std::string> names;
  for (const v1::DerivedColumn& column : config.data().derive()) {
    const std::string path = absl::StrCat("data.derive[", derived.size(), "]");
    const std::string& name = column.name();
    complaints.NotEmpty(path + ".name", name);
    complaints.NotEmpty(path + ".expression", column.expression());
    const char* wrong = nullptr;
    if (Printable(name, kLongestColumnName) != name) {
      wrong = "must be printable text of at most 200 bytes";
    } else if (!names.insert(NameKey(name)).second) {
      wrong = "an earlier derived column has that name";
    } else if (NameKey(name) == NameKey(config.privacy().dp().unit_column())) {
      wrong = "privacy.dp.unit_column must be a column of the file";
    }
    if (wrong != nullptr && !name.empty()) {
      complaints.Value(path + ".name", IsBecause(name, wrong));
    }
    const auto checked = CheckText(config, column.expression(), false, derived);
    if (!checked.ok() && !column.expression().empty()) {
      complaints.Value(
          path + ".expression",
          IsBecause(column.expression(), checked.status().message()));
    }
    derived.push_back(
        {name, checked.value_or(Expression{.type = Expression::Type::kField})});
    if (LosesCategories(config, derived.back())) {
      complaints.Conflict(
          path + ".expression",
          absl::StrCat("is a factor, but without data.formula its values may "
                       "be taken for numbers: give it labels, or add column { "
                       "name: \"",
                       Printable(name), "\" text {} } to data.prepare"));
    }
  }
  return derived;
}

// Each call of predict() must be in a derived column that has a model.
void CheckPredictions(const v1::Data& data, Complaints& complaints) {
  const auto predicts = [](const std::string& text) {
    return FindCall(ParseSyntax(text).value_or(Syntax()), "predict") != nullptr;
  };
  for (const auto& [path, text] : {std::pair("data.where", data.where()),
                                   std::pair("data.formula", data.formula())}) {
    if (predicts(text))
      complaints.Value(
          path,
          "must not call predict(); derive a column with it, and use that");
  }
  int models = 0;
  size_t bytes = 0;
  for (int i = 0; i < data.derive_size(); ++i) {
    const v1::DerivedColumn& column = data.derive(i);
    const bool has_model = !column.model().empty();
    models += has_model ? 1 : 0;
    bytes += column.model().size();
    if (has_model == predicts(column.expression())) continue;
    complaints.Value(
        absl::StrCat("data.derive[", i, "].expression"),
        IsBecause(
            column.expression(),
            has_model
                ? "a column with a model must call predict()"
                : absl::StrCat(
                      "its model is missing; derive ", Printable(column.name()),
                      " with predict(\"RUN\") in parley fit, describe, "
                      "validate or submit, which attach the run's model")));
  }
  if (models > kMaxColumnModels || bytes > kMaxColumnModelBytes) {
    complaints.Value("data.derive",
                     absl::StrCat("has ", models, " models of ", bytes,
                                  " bytes: the limits are ", kMaxColumnModels,
                                  " and ", kMaxColumnModelBytes));
  }
}

void CheckOutcomeRoles(const v1::RunConfig& config, Complaints& complaints) {
  const v1::Data& data = config.data();
  const std::string& outcome = data.outcome();
  const std::pair<const char*, bool> roles[] = {
      {"a feature in data.columns or data.prepare.column",
       absl::c_linear_search(data.columns(), outcome) ||
           absl::c_any_of(
               data.prepare().column(),
               [&](const auto& way) { return way.name() == outcome; })},
      {"the model's time or exposure",
       outcome == DurationColumnOf(config.model())},
      {"data.held_out_by_column", outcome == data.held_out_by_column()},
      {"privacy.dp.unit_column",
       outcome == config.privacy().dp().unit_column()}};
  for (const auto& [role, has] : roles) {
    if (!has) continue;
    complaints.Conflict(
        "data.outcome",
        IsBecause(outcome, absl::StrCat("must not also be ", role)));
  }
}

}  // namespace

void CheckQuestionRules(const v1::RunConfig& config, Complaints& complaints) {
  const v1::Data& data = config.data();
  if (data.derive_size() > kMaxDerivedColumns) {
    complaints.Value("data.derive", absl::StrCat("has ", data.derive_size(),
                                                 " columns: the limit is ",
                                                 kMaxDerivedColumns));
    return;
  }
  const std::vector<DerivedColumn> derived = CheckDerived(config, complaints);
  CheckPredictions(data, complaints);
  if (!data.where().empty()) {
    const auto where = CheckText(config, data.where(), true, derived);
    if (!where.ok()) {
      complaints.Value("data.where",
                       IsBecause(data.where(), where.status().message()));
    }
  }
  if (!data.outcome().empty()) CheckOutcomeRoles(config, complaints);
  const char* const used = !data.where().empty()     ? "data.where"
                           : !derived.empty()        ? "data.derive"
                           : !data.outcome().empty() ? "data.outcome"
                                                     : nullptr;
  if (used != nullptr &&
      (data.has_images() || (data.has_train() && !data.train().has_csv()) ||
       (data.has_test() && !data.test().has_csv()))) {
    complaints.Conflict(used, "requires CSV data, also in data.test");
  }
}

}  // namespace parley

// The data set, the formula, the outcome, the row filter and derived columns.
#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "common/features/descriptors/tables.h"
#include "modules/tables/question/column_model.h"
#include "modules/tables/rules/formula_rules.h"
#include "modules/tables/rules/question_rules.h"

namespace parley::features {
namespace {

// These settings choose rows and columns, and add nothing to what a site sends.
// For a formula, that is declared by data.prepare, which it implies.
Feature QuestionOption(Setting setting, Claim claim) {
  Feature feature = ClientOption(std::move(setting), {By::kTrainer});
  feature.needs = Claims{claim};
  return feature;
}

bool HasKnots(Run r) {
  return std::ranges::any_of(
      r.data().prepare().prepared(),
      [](const auto& column) { return !column.number().knots().empty(); });
}

// A function of expressions that clients of Parley 0.4 do not have.
Feature FunctionOption(const char* name) {
  return ClientOption({std::string(name) + "()",
                       [name](Run r) { return CallsFunction(r.data(), name); }},
                      {By::kTrainer});
}

}  // namespace

static_assert(ReviewedForProperties(31));

std::vector<Feature> QuestionFeatures() {
  static constexpr Claim kReadsCsv = {
      kBuiltinTrainer, "it applies as Parley reads a CSV file",
      "choose the rows and columns in your own code"};
  Feature predict = FunctionOption("predict");
  predict.needs = Claims{
      {kNoiselessReports,
       "it puts an earlier model, which no epsilon covers, into the result",
       "write a published model as an expression"}};
  return {
      QuestionOption(
          {"data.dataset", [](Run r) { return !r.data().dataset().empty(); }},
          {kBuiltinTrainer, "only parley-client reads a site's data sets",
           "give each client its data with --data"}),
      QuestionOption(
          {"data.formula", [](Run r) { return !r.data().formula().empty(); }},
          {kBuiltinTrainer, "it computes the model's features"}),
      ClientOption({"study", [](Run r) { return r.has_study(); }},
                   {.by = By::kProgram, .advice = kNativeClient}),
      ClientOption(
          {"study.query", [](Run r) { return !r.study().query().empty(); }},
          {.by = By::kProgram, .advice = kNativeClient}),
      ClientOption({"purpose", [](Run r) { return !r.purpose().empty(); }},
                   {.by = By::kProgram, .advice = kNativeClient}),
      ClientOption({"data.prepare.knots", HasKnots}, {By::kTrainer}),
      FunctionOption("startsWith"),
      FunctionOption("year"),
      FunctionOption("month"),
      FunctionOption("plogis"),
      FunctionOption("qlogis"),
      std::move(predict),
      ClientOption(
          {"predict()", [](Run r) { return PredictsByGroup(r.data()); },
           "by site or stratum"},
          {.by = By::kTrainer, .name = "predict.by_group"}),
      FunctionOption("fold"),
      FunctionOption("site"),

      QuestionOption(
          {"data.outcome", [](Run r) { return !r.data().outcome().empty(); }},
          kReadsCsv),
      QuestionOption(
          {"data.where", [](Run r) { return !r.data().where().empty(); }},
          kReadsCsv),
      QuestionOption(
          {"data.derive", [](Run r) { return !r.data().derive().empty(); }},
          kReadsCsv)};
}

}  // namespace parley::features

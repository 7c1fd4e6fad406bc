// The data set, the formula, the outcome, the row filter and derived columns.
#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "common/config/survey_needs.h"
#include "common/config/workload.h"
#include "common/features/descriptors/tables.h"
#include "common/wire/protocol.h"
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

// A function of expressions that only Parley's own reader evaluates.
Feature FunctionOption(const char* name) {
  return ClientOption({std::string(name) + "()",
                       [name](Run r) { return CallsFunction(r.data(), name); }},
                      {By::kTrainer});
}

// These texts must agree with "What leaves a site" in docs/columns.md.

std::string PooledCategories(const Request& request) {
  const int64_t own = request.pools ? 0 : request.min_rows;
  const int64_t usual =
      std::max(request.run.data().prepare().min_rows(), request.min_rows);
  if (!PoolsCategories(request.run) || own >= usual) return "";
  return absl::StrCat(
      " In a secure sum, also the names of categories with at least ",
      std::max(own, RowsToNameCategory(request.run)),
      " rows here, and the counts of those that any site names",
      own > 1 ? absl::StrCat(", from ", own, " rows") : ", however small",
      ". The coordinator sees the totals before it withholds the small ones, "
      "and all sites get hashes of the names.");
}

std::string ColumnStatistics(const Request& request) {
  if (!request.surveys || DescribesOnly(request.run)) return "";
  if (request.noised) return "A noisy histogram of each numeric column.";
  return absl::StrCat(
      "For each column, including the outcome and any time or exposure: how "
      "many values are missing; the sum, sum of squares, "
      "trimmed range and histogram of its numbers; and its frequent values, "
      "with their counts. Each of these but the first covers at least ",
      std::max(request.run.data().prepare().min_rows(), request.min_rows),
      " rows.", PooledCategories(request));
}

bool DeclaresARange(Run r) {
  return absl::c_any_of(r.data().prepare().column(),
                        [](const auto& x) { return x.number().has_low(); });
}

bool DeclaresCategories(Run r) {
  return absl::c_any_of(r.data().prepare().column(), [](const auto& x) {
    return !x.text().categories().empty();
  });
}

bool HasReferenceCategories(Run r) {
  return absl::c_any_of(r.data().prepare().prepared(), [](const auto& x) {
    return !x.text().reference().empty();
  });
}

bool HasCodeColumns(Run r) {
  return absl::c_any_of(r.data().prepare().prepared(),
                        [](const auto& x) { return x.text().as_written(); });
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

std::vector<Feature> PrepareFeatures() {
  return {{.setting = {"data.prepare",
                       [](Run r) { return r.data().has_prepare(); }},
           .needs = kNone,
           .removes = kNone,
           .capability = Capability{By::kTrainer},
           .sends = Disclosures{{Topic::kStatistics, ColumnStatistics}},
           .keeps_state = kNone,
           .cost = kNone},

          ClientOption({"data.prepare.range", DeclaresARange}, {By::kTrainer}),
          ClientOption({"data.prepare.categories", DeclaresCategories},
                       {By::kTrainer}),
          // A run that starts from an exact fit keeps its references.
          ClientOption({"data.prepare.reference", HasReferenceCategories},
                       {By::kTrainer}),
          ClientOption({"data.prepare.codes", HasCodeColumns}, {By::kTrainer})};
}

}  // namespace parley::features

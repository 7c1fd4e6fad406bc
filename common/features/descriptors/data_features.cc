// Models, the description of the data, and the options for reading data.
#include <algorithm>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "common/config/run_queries.h"
#include "common/config/survey_needs.h"
#include "common/config/workload.h"
#include "common/features/descriptors/tables.h"
#include "common/wire/protocol.h"

namespace parley::features {
namespace {

static_assert(ReviewedForProperties(31));

// These texts must agree with "What leaves a site" in docs/columns.md.

std::string SurveyAnswer(const Request& request) {
  if (!request.surveys) return "";
  if (request.noised && request.run.model().has_custom()) {
    return "A noisy number of rows or persons.";
  }
  return request.noised
             ? "The names of the columns and the outcome, and a noisy number "
               "of rows."
             : "The names of the columns and the outcome; the numbers of rows "
               "that are offered, filtered out, incomplete, held out and used; "
               "and, for a classifier, every distinct label.";
}

std::string ModelUpdate(const Request& request) {
  if (!request.trains) return "";
  return absl::StrCat("The change to the model's parameters",
                      UpdateDetails(request));
}

std::string EvaluationResults(const Request& request) {
  Run r = request.run;
  // A client answers any request to evaluate, if it has the rows.
  const bool evaluates = !request.trains || r.data().held_out() > 0 ||
                         r.model().has_custom() || r.evaluation().federated();
  if (!evaluates) return "";
  if (request.noised && r.model().has_custom()) {
    return r.evaluation().federated()
               ? "The loss, the accuracy and the number of held-out rows or "
                 "persons, with noise."
               : "";
  }
  return absl::StrCat(
      "The loss and the accuracy",
      !r.evaluation().has_measures() || r.evaluation().measures()
          ? ", and counts by class and by predicted probability, or sums of "
            "errors"
          : "",
      request.noised ? ", with noise." : ".");
}

std::string OwnMetrics(const Request& request) {
  if (request.noised || request.run.has_messages()) return "";
  return "Those that your own code returns.";
}

using Source = const v1::Source&;

// Adds an option of a data source. Clients read data.train if they take a part
// of it, and data.test if they are gossip peers. An option of Parley 0.2 is in
// that release's bundle; a later one also has a name for the diagnostics'
// probe.
void AddSourceOption(const char* path, bool of_02, bool (*used)(Source),
                     std::vector<Feature>& table) {
  std::vector<std::string> bundles;
  if (of_02) bundles = {kMeasuresFeature};
  table.push_back(ClientOption(
      {absl::StrCat("data.train.", path),
       [used](Run r) { return used(r.data().train()); }},
      {.by = By::kTrainer, .bundles = bundles, .only_with_part = true}));
  table.push_back(ClientOption(
      {absl::StrCat("data.test.", path),
       [used](Run r) { return r.has_gossip() && used(r.data().test()); }},
      {By::kProgram, bundles}));
  if (of_02) return;
  table.push_back(
      ClientOption({absl::StrCat("diagnostics.average_direction.probe.", path),
                    [used](Run r) {
                      return used(r.diagnostics().average_direction().probe());
                    }},
                   {By::kTrainer}));
}

void AddSourceOptions(std::vector<Feature>& table) {
  const struct {
    const char* path;
    bool of_02;
    bool (*used)(Source);
  } options[] = {
      {"image_folder", false, [](Source s) { return s.has_image_folder(); }},
      {"image_folder.skip_damaged", false,
       [](Source s) { return s.image_folder().skip_damaged(); }},
      {"regression.true_models", false,
       [](Source s) { return s.regression().true_models() > 1; }},
      {"csv.table", false, [](Source s) { return !s.csv().table().empty(); }},
      {"csv.header_row", false,
       [](Source s) { return s.csv().header_row() > 0; }},
      {"arrays", true, [](Source s) { return s.has_arrays(); }},
      {"libsvm.zero_based", true,
       [](Source s) { return s.libsvm().zero_based(); }},
      {"csv.separator", true,
       [](Source s) { return s.csv().separator() > v1::Csv::COMMA; }},
      {"csv.decimal_comma", true,
       [](Source s) { return s.csv().decimal_comma(); }},
      {"csv.header", true,
       [](Source s) { return s.csv().has_header() && !s.csv().header(); }},
      {"csv.skip_missing", true,
       [](Source s) { return s.csv().skip_missing(); }},
      {"csv.dates", true, [](Source s) { return s.csv().dates() != 0; }}};
  for (const auto& option : options) {
    AddSourceOption(option.path, option.of_02, option.used, table);
  }
}

}  // namespace

std::vector<Feature> DataFeatures() {
  std::vector<Feature> table = {
      {.setting = {"model",
                   [](Run r) {
                     return !DescribesOnly(r) && !r.has_messages();
                   }},
       .needs = kNone,
       .removes = kNone,
       .capability = kNone,
       .sends = Disclosures{{Topic::kSurvey, SurveyAnswer},
                            {Topic::kEachRound, ModelUpdate},
                            {Topic::kEvaluation, EvaluationResults}},
       .keeps_state = kNone,
       .cost = kNone},

      {.setting = {"model.custom",
                   [](Run r) { return r.model().has_custom(); }},
       .needs = kNone,
       .removes =
           Claims{{kBuiltinTrainer,
                   "a custom model's clients read their data and train with "
                   "your own code"},
                  {kBuiltinLoss, "a custom model's clients compute their own"}},
       .capability = kNone,
       .sends = Disclosures{{Topic::kMetrics, OwnMetrics}},
       .keeps_state = kNone,
       .cost = kNone},

      {.setting = {"model.exported",
                   [](Run r) { return r.model().has_exported(); }},
       .needs = kNone,
       .removes = Claims{{kBuiltinLoss, "an exported model includes its loss",
                          "add the weights to the loss before exporting"},
                         {kRowGradients,
                          "an exported model gives only a batch's gradient",
                          "train it with parley.torch.client, or protect whole "
                          "clients with privacy.dp.unit: CLIENT"}},
       .capability = Capability{By::kTrainer, {kMeasuresFeature}},
       .sends = kNone,
       .keeps_state = kNone,
       .cost = kNone},

      {.setting = {"model.poisson",
                   [](Run r) { return r.model().has_poisson(); }},
       .needs = kNone,
       .removes = Claims{{kRowGradients, "this model cannot clip single rows"}},
       .capability = Capability{By::kTrainer},
       .sends = kNone,
       .keeps_state = kNone,
       .cost = kNone},

      ClientOption({"model.cox", [](Run r) { return r.model().has_cox(); }},
                   {By::kTrainer}),
      // Clients of 0.1 ignore the order of model.class_names.
      ClientOption({"model.positive_class",
                    [](Run r) { return !r.model().positive_class().empty(); }},
                   {By::kTrainer}),

      ClientOption({"data.images", [](Run r) { return r.data().has_images(); }},
                   {By::kTrainer}),
      ClientOption(
          {"data.partition.consecutive",
           [](Run r) { return r.data().partition().has_consecutive(); }},
          {.by = By::kTrainer, .only_with_part = true}),
      ClientOption(
          {"data.held_out_by_column",
           [](Run r) { return !r.data().held_out_by_column().empty(); }},
          {By::kTrainer, {kMeasuresFeature}}),

      {.setting = {"data.held_out_by_class",
                   [](Run r) { return r.data().held_out_by_class(); }},
       .needs = Claims{{kRawRows,
                        "one row could move others between training and "
                        "evaluation",
                        "remove it"},
                       {kBuiltinTrainer, "it chooses the held-out rows"}},
       .removes = kNone,
       .capability = Capability{By::kTrainer, {kMeasuresFeature}},
       .sends = kNone,
       .keeps_state = kNone,
       .cost = kNone}};
  AddSourceOptions(table);
  return table;
}

}  // namespace parley::features

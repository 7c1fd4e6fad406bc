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
  return absl::StrCat(
      "The change to the model's parameters",
      request.run.local().adam_w().share_moments()
          ? " and to the averages of their gradients and squared gradients"
          : "",
      UpdateDetails(request));
}

std::string EvaluationResults(const Request& request) {
  Run r = request.run;
  // A client answers any request to evaluate, if it has the rows.
  const bool evaluates = !request.trains || r.data().held_out() > 0 ||
                         r.model().has_custom() || r.evaluation().held_out();
  if (!evaluates) return "";
  if (request.noised && r.model().has_custom()) {
    return r.evaluation().held_out()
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
// of it, and data.test if they are gossip peers.
void AddSourceOption(const char* path, bool (*used)(Source),
                     std::vector<Feature>& table) {
  table.push_back(
      ClientOption({absl::StrCat("data.train.", path),
                    [used](Run r) { return used(r.data().train()); }},
                   {.by = By::kTrainer, .only_with_part = true}));
  table.push_back(ClientOption(
      {absl::StrCat("data.test.", path),
       [used](Run r) { return r.has_gossip() && used(r.data().test()); }},
      {By::kProgram}));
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
    bool (*used)(Source);
  } options[] = {
      {"image_folder", [](Source s) { return s.has_image_folder(); }},
      {"image_folder.skip_damaged",
       [](Source s) { return s.image_folder().skip_damaged(); }},
      {"regression.true_models",
       [](Source s) { return s.regression().true_models() > 1; }},
      {"csv.table", [](Source s) { return !s.csv().table().empty(); }},
      {"csv.header_row", [](Source s) { return s.csv().header_row() > 0; }},
      {"csv.encoding", [](Source s) { return !s.csv().encoding().empty(); }},
      {"csv.totals", [](Source s) { return s.csv().has_totals(); }},
      {"csv.confirm", [](Source s) { return !s.csv().confirm().empty(); }},
      {"arrays", [](Source s) { return s.has_arrays(); }},
      {"libsvm.zero_based", [](Source s) { return s.libsvm().zero_based(); }},
      {"csv.separator",
       [](Source s) { return s.csv().separator() > v1::Csv::COMMA; }},
      {"csv.decimal_comma", [](Source s) { return s.csv().decimal_comma(); }},
      {"csv.header",
       [](Source s) { return s.csv().has_header() && !s.csv().header(); }},
      {"csv.skip_missing", [](Source s) { return s.csv().skip_missing(); }},
      {"csv.dates", [](Source s) { return s.csv().dates() != 0; }}};
  for (const auto& option : options) {
    AddSourceOption(option.path, option.used, table);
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
       .capability = Capability{By::kTrainer},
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
          {By::kTrainer}),

      {.setting = {"data.held_out_by_class",
                   [](Run r) { return r.data().held_out_by_class(); }},
       .needs = Claims{{kRawRows,
                        "one row could move others between training and "
                        "evaluation",
                        "remove it"},
                       {kBuiltinTrainer, "it chooses the held-out rows"}},
       .removes = kNone,
       .capability = Capability{By::kTrainer},
       .sends = kNone,
       .keeps_state = kNone,
       .cost = kNone}};
  AddSourceOptions(table);
  return table;
}

}  // namespace parley::features
